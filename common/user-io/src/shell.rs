//! Quotes words for a command that somebody may paste into a shell.
//! Invariants: a shell reads the word back unchanged. The quoted word has no character that a
//! terminal obeys instead of showing it.

/// Whether a terminal obeys the character. Control characters move the cursor or begin a sequence.
/// The others break lines, or turn the direction of the text around them.
pub fn is_command(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}' | '\u{2029}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Text for one line of a terminal.
pub fn one_line(text: &str) -> String {
    text.chars().flat_map(|c| if is_command(c) { c.escape_default().collect() } else { vec![c] }).collect()
}

/// Quotes a word so that a shell reads it back unchanged.
///
/// What a terminal would obey, or what is not UTF-8, is written as `$'\033'`. Bash, zsh and ksh
/// read that, and so does every shell that follows POSIX of 2024.
pub fn quoted(word: impl AsRef<[u8]>) -> String {
    let word = word.as_ref();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=@%+,".contains(c);
    match std::str::from_utf8(word) {
        // zsh takes a word with `=` at its beginning for the path of a program.
        Ok(text) if !text.is_empty() && !text.starts_with('=') && text.chars().all(is_plain) => text.to_owned(),
        Ok(text) if !text.contains(is_command) => format!("'{}'", text.replace('\'', r"'\''")),
        _ => format!("$'{}'", word.utf8_chunks().map(escaped).collect::<String>()),
    }
}

/// Text and other bytes as they stand between `$'` and `'`.
fn escaped(chunk: std::str::Utf8Chunk<'_>) -> String {
    let octal = |bytes: &[u8]| bytes.iter().map(|byte| format!("\\{byte:03o}")).collect::<String>();
    let character = |c: char| match c {
        '\\' | '\'' => format!("\\{c}"),
        _ if is_command(c) => octal(c.encode_utf8(&mut [0; 4]).as_bytes()),
        _ => c.to_string(),
    };
    chunk.valid().chars().map(character).collect::<String>() + &octal(chunk.invalid())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::quoted;

    #[test]
    fn words_are_quoted_only_where_a_shell_needs_it() {
        assert_eq!([quoted("user:1"), quoted("it's"), quoted("")], ["user:1", r"'it'\''s'", "''"]);
        assert_eq!([quoted("=ls"), quoted("ü"), quoted("a\x1b'")], ["'=ls'", "'ü'", r"$'a\033\''"]);
    }

    #[test]
    fn words_come_out_of_a_shell_as_they_were() {
        let words: [&[u8]; 7] =
            [b"a b", b"it's $HOME `ls` \\ !", b"\x1b[2J", b"\xff0", "ü\u{202e}\n7".as_bytes(), b"\\n'", b"a\\\x07'7"];
        for word in words {
            let quoted = quoted(word);
            assert!(!quoted.contains(char::is_control), "{quoted:?}");
            let said = Command::new("bash").args(["-c", &format!("printf %s {quoted}")]).output().unwrap();
            assert_eq!(said.stdout, word, "{quoted}");
        }
    }
}
