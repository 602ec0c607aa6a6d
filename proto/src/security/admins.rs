//! Decides which admin tokens count on a secured node, where they give every right.
//!
//! Invariant: a file with one line that is no token gives none. It may be a certificate or another public text, whose
//! other lines look like tokens.

use std::collections::BTreeSet;

/// A shorter token could be guessed, and so could one of fewer different characters.
const TOKEN_BYTES_MIN: usize = 16;
const ALPHABET_MIN: usize = 5;

/// The tokens among `lines`, which have no white space at their ends. `known`: those in use.
///
/// Errors: what is wrong with the file. It never quotes a line.
pub fn tokens(mut lines: Vec<Vec<u8>>, known: &[Vec<u8>]) -> Result<Vec<Vec<u8>>, String> {
    lines.retain(|line| !line.starts_with(b"#"));
    for line in &lines {
        if !known.contains(line) && known.iter().any(|token| token.starts_with(line) || token.ends_with(line)) {
            return Err("one of its tokens is cut short".to_owned());
        }
        let is_varied = BTreeSet::from_iter(line).len() >= ALPHABET_MIN;
        if line.len() < TOKEN_BYTES_MIN || !is_varied || !line.iter().all(u8::is_ascii_graphic) {
            return Err(format!("each token needs {TOKEN_BYTES_MIN} or more random characters, without spaces"));
        }
        if is_placeholder(line) {
            return Err("it has a template or an error page in place of a token".to_owned());
        }
    }
    if lines.is_empty() { Err("it has no token".to_owned()) } else { Ok(lines) }
}

/// Whether `line` is a variable that nobody has expanded, JSON or HTML.
fn is_placeholder(line: &[u8]) -> bool {
    match line {
        [b'$', b'{', .., b'}'] | [b'$', b'(', .., b')'] | [b'%', .., b'%'] | [b'{', .., b'}'] | [b'<', .., b'>'] => {
            true
        }
        [b'$', name @ ..] => name.iter().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_')),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_file_of_whole_tokens_and_comments_counts() {
        let token = "0123456789abcdefghijklmnopqrstuv";
        let read = |text: &str| super::tokens(text.lines().map(Vec::from).collect(), &[token.into()]);
        assert_eq!(read(&format!("#-the-admin-tokens\n{token}")), Ok(vec![token.into()]));
        let certificate = "-----BEGIN CERTIFICATE-----\nMIIBkTCB+wIJAKHHIG0aBcDe";
        for damaged in [
            "",
            "x",
            "${DRIFTKV_ADMIN_TOKEN}",
            "$DRIFTKV_ADMIN_TOKEN",
            "$(DRIFTKV_ADMIN_TOKEN)",
            "%DRIFTKV_ADMIN_TOKEN%",
            "{\"error\":\"forbidden\"}",
            "# admin tokens",
            "0123456789abcdefghijklmnop",
            "====================",
            certificate,
        ] {
            assert!(read(damaged).is_err(), "{damaged}");
        }
    }
}
