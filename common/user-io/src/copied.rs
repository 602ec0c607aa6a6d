//! Explains why a YAML text cannot be read, where the message of a parser does not help: a copy from
//! a web page or a chat left marks that nobody sees, or a `*` stands without quotes.

/// Spaces that look like a plain one, but are letters to YAML.
const SPACES: [char; 4] = ['\u{a0}', '\u{2007}', '\u{202f}', '\u{3000}'];
/// Letters that nobody sees, because they have no width.
const HIDDEN: [char; 4] = ['\u{ad}', '\u{200b}', '\u{2060}', '\u{feff}'];

/// Adds to `why` what else is wrong with `text`, if it is one of these things. A limit of the
/// parser is put into plain words.
pub fn explained(why: String, text: &str) -> String {
    let why = limit(&why).map_or(why, str::to_owned);
    let found = (1_usize..).zip(text.lines()).find_map(|(number, line)| Some((number, mark(line)?)));
    match found {
        Some((number, what)) => format!("{why}; line {number} {what}"),
        None => why,
    }
}

/// Which limit the parser's message `why` is about, if any.
fn limit(why: &str) -> Option<&'static str> {
    let (_, breach) = why.split_once("budget breached: ").or_else(|| why.split_once("limits breached: "))?;
    Some(match breach.split(' ').next() {
        Some("Depth") => "lists and fields are nested too deeply; allowed are 64 levels",
        _ if breach.contains("Alias") || breach.contains("Anchor") || breach.contains("Merge") => {
            "there are too many anchors (&) and references (*); write the values out"
        }
        _ => "the document has too many values, or too long ones",
    })
}

fn mark(line: &str) -> Option<&'static str> {
    let text = without_comment(line).trim_matches(' ');
    let is_between = SPACES.iter().any(|space| [':', '-'].iter().any(|sign| text.contains(&format!("{sign}{space}"))));
    if text.starts_with(SPACES) || text.ends_with(SPACES) || is_between {
        Some("has a no-break space, as web pages do: type a plain one")
    } else if text.contains(HIDDEN) {
        Some("has a letter without width, as web pages do: type the line again")
    } else if text.starts_with("```") {
        Some("is the fence of a code block: delete it")
    } else if text.match_indices('*').any(|(at, _)| is_bare(text, at)) {
        Some("has a * that YAML takes for a reference: write it in quotes")
    } else if text.contains(": {{") {
        Some("has a placeholder of a template: put the value there")
    } else {
        None
    }
}

/// A comment begins at the start of a line or behind a space.
fn without_comment(line: &str) -> &str {
    if line.trim_start_matches([' ', '\t']).starts_with('#') {
        return "";
    }
    line.split_once(" #").map_or(line, |(text, _)| text)
}

/// Whether the `*` at `at` is a whole value without quotes.
fn is_bare(text: &str, at: usize) -> bool {
    let before = text.get(..at).unwrap_or_default();
    let after = text.get(at + 1..).unwrap_or_default().trim_start_matches(' ');
    let is_begin = before.ends_with([' ', '[', ',']) && before.trim_end_matches(' ').ends_with([':', '-', '[', ',']);
    is_begin && (after.is_empty() || after.starts_with([',', ']', '}']))
}

#[cfg(test)]
mod tests {
    use super::explained;

    #[test]
    fn what_a_copy_leaves_is_named_with_its_line() {
        let why = |text: &str| explained("wrong".to_owned(), text);
        for text in ["a: 1\n\u{a0}\u{a0}b: 2\n", "a: 1\nb:\u{a0}2\n", "a:\n-\u{202f}2\n"] {
            assert_eq!(why(text), "wrong; line 2 has a no-break space, as web pages do: type a plain one");
        }
        assert_eq!(why("```yaml\na: 1\n```\n"), "wrong; line 1 is the fence of a code block: delete it");
        assert_eq!(why("a: 5\u{a0}\n"), "wrong; line 1 has a no-break space, as web pages do: type a plain one");
        for text in ["a\u{200b}: 1\n", "a: 1\u{feff}\n"] {
            let said = "wrong; line 1 has a letter without width, as web pages do: type the line again";
            assert_eq!(why(text), said);
        }
        for text in ["a: 5\u{a0}km # a\u{a0}b\n", "# a\u{200b}: *\n", "a: 1 # \u{a0}\n"] {
            assert_eq!(why(text), "wrong");
        }
    }

    #[test]
    fn a_star_without_quotes_and_a_placeholder_are_named() {
        let why = |text: &str| explained("wrong".to_owned(), text);
        for text in ["to: *\n", "{to: *, mean: 5ms}\n", "groups: [[a], [*]]\n", "groups: [a, *]\n", "- *\n"] {
            assert_eq!(
                why(text),
                "wrong; line 1 has a * that YAML takes for a reference: write it in quotes",
                "{text}"
            );
        }
        for text in ["to: \"*\"\n", "a: *b\n", "a: b * c\n", "a: [\"*\"]\n", "a: {b: 1}\n"] {
            assert_eq!(why(text), "wrong", "{text}");
        }
        assert_eq!(why("a: {{ .b }}\n"), "wrong; line 1 has a placeholder of a template: put the value there");
    }
}
