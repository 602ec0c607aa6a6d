//! Other people's text as a terminal or a program may safely get it. Keys, values, names and
//! messages come from anybody, and a terminal obeys some characters instead of showing them.
//! Invariant: what is written here has no such character but line breaks of ours.
//! Not here: the quoting of a shell (`driftkv_user_io::shell`).

use std::fmt::Write as _;

pub use driftkv_json::printable as json;
pub use driftkv_user_io::shell::one_line;
use driftkv_user_io::shell::quoted as shell;

use super::{bytes as size, count};
pub use crate::escape::lines;

/// How a quoted name begins.
const QUOTE: &str = "$'";

/// Bytes that usually are text, for one line of a terminal. Other bytes look like `\xff`.
pub fn name(bytes: &[u8]) -> String {
    let mut out = String::new();
    for chunk in bytes.utf8_chunks() {
        out += &one_line(chunk.valid());
        for byte in chunk.invalid() {
            let _ = write!(out, "\\x{byte:02x}");
        }
    }
    out
}

/// Whether [`word`] leaves these bytes as they are.
pub fn is_plain(bytes: &[u8]) -> bool {
    name(bytes).as_bytes() == bytes && !bytes.starts_with(QUOTE.as_bytes())
}

/// A name as it is, or quoted so that a shell reads it back.
pub fn word(bytes: &[u8]) -> String {
    match name(bytes) {
        text if text.as_bytes() != bytes => shell(bytes),
        text if text.starts_with(QUOTE) => format!("{QUOTE}{}'", text.replace('\\', r"\\").replace('\'', r"\'")),
        text => text,
    }
}

/// A value for a person: text with escaped control characters, or hexadecimal digits if it is no
/// text.
///
/// Lines after the first are indented by `indent`. At most 4096 characters are shown.
pub fn value(bytes: &[u8], indent: usize) -> String {
    const CHARS_MAX: usize = 4096;
    let Ok(text) = std::str::from_utf8(bytes) else {
        let shown = hex(bytes.get(..64).unwrap_or(bytes));
        let more = if bytes.len() > 64 { "…" } else { "" };
        return format!("{shown}{more}  ({}, not text)", count(bytes.len() as u64, "byte"));
    };
    if text.is_empty() {
        return "(empty)".to_owned();
    }
    let shown: String = text.chars().take(CHARS_MAX).collect();
    let mut out = lines(&shown).replace('\n', &format!("\n{}", " ".repeat(indent)));
    if shown.len() < text.len() {
        out += &format!("…  ({} in all)", size(text.len() as u64));
    }
    out
}

/// Lower-case hexadecimal digits.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut out, byte| {
        let _ = write!(out, "{byte:02x}");
        out
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{json, lines, name, one_line, value};

    #[test]
    fn a_value_cannot_command_the_terminal() {
        assert_eq!(one_line("a\x1b[2Jb\n"), "a\\u{1b}[2Jb\\n");
        assert_eq!(one_line("\u{9b}31m \u{202e}txt.exe é 日本"), "\\u{9b}31m \\u{202e}txt.exe é 日本");
        assert_eq!(lines("a\tb\r\nc\x1b"), "a    b\\r\nc\\u{1b}");
        assert_eq!(value(b"one\ntwo\x07", 2), "one\n  two\\u{7}");
        assert_eq!(value(&[0xff, 0x00], 0), "ff00  (2 bytes, not text)");
        assert_eq!(value(b"", 0), "(empty)");
        assert_eq!(name(b"caf\xe9 \x1b[m"), "caf\\xe9 \\u{1b}[m");
    }

    #[test]
    fn json_means_the_same_and_commands_nothing() {
        let value = serde_json::json!({ "a": "\u{9b}2J\u{7f}\u{202e}", "b": ["\x1b", "é"] });
        let written = format!("{value:#}\n");
        let text = json(&written);
        assert_eq!(serde_json::from_str::<serde_json::Value>(&text).unwrap(), value);
        assert!(text.chars().all(|c| c == '\n' || (!c.is_control() && c != '\u{202e}')), "{text:?}");
    }
}
