//! Small parts of English sentences.

/// How many names a sentence spells out.
const NAMED_MAX: usize = 4;

/// `a`, `a and b`, or `a, b, c and 5 more`.
pub fn list(names: &[impl AsRef<str>]) -> String {
    let mut parts: Vec<String> = names.iter().map(|name| name.as_ref().to_owned()).collect();
    if parts.len() > NAMED_MAX {
        parts.truncate(NAMED_MAX - 1);
        parts.push(format!("{} more", names.len() - parts.len()));
    }
    match parts.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => parts.concat(),
    }
}

/// The names with the form of a verb that fits them.
pub fn they(names: &[impl AsRef<str>], singular: &str, plural: &str) -> String {
    format!("{} {}", list(names), if names.len() == 1 { singular } else { plural })
}

/// `1 hint waits` or `2 hints wait`.
pub fn count(number: u64, singular: &str, plural: &str) -> String {
    format!("{number} {}", if number == 1 { singular } else { plural })
}

/// Orders names so that `demo-2` comes before `demo-10`.
pub fn natural(name: &str) -> (&str, usize, &str) {
    (name.trim_end_matches(|c: char| c.is_ascii_digit()), name.len(), name)
}
