//! Decodes the text files that editors, shells and spreadsheets save.
//! Other encodings are refused instead of guessed, because a wrong guess changes words silently.

use std::fmt;

/// So many zeros in a row are a hole, and no part of another format.
const ZEROS_MIN: usize = 16;

/// Why a file is not text that can be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotText {
    /// The file is compressed by this program.
    Compressed(&'static str),
    /// The file is a tar archive.
    Archive,
    /// Zeros stand where the text should go on, as a crash or an interrupted copy leaves them.
    Zeros,
    /// The file begins like text in this encoding, but is damaged or cut short.
    Damaged(&'static str),
    /// The file is in another encoding, or no text at all. `line` counts from 1.
    Unknown {
        /// The first line that is not text in UTF-8.
        line: usize,
    },
}

impl fmt::Display for NotText {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NotText::Compressed(program) => write!(out, "is compressed by {program}: unpack it first"),
            NotText::Archive => write!(out, "is a tar archive: unpack it with `tar -xf`, and name the file in it"),
            NotText::Zeros => write!(
                out,
                "has zero bytes in place of text, as a crash or an interrupted copy leaves them: use a whole copy"
            ),
            NotText::Damaged(encoding) => write!(out, "begins as text in {encoding}, but is damaged: save it as UTF-8"),
            NotText::Unknown { line } => write!(out, "is not text in UTF-8 (see line {line}): save it as UTF-8"),
        }
    }
}

impl std::error::Error for NotText {}

/// Returns the text of a file, with `\n` at the end of each line and without byte order marks.
///
/// UTF-8, UTF-16 and UTF-32 are read. UTF-16 without a mark is recognised if the file begins with
/// two ASCII characters.
pub fn decode(bytes: Vec<u8>) -> Result<String, NotText> {
    let text = match bytes.as_slice() {
        // Order: an archive begins with a name and zeros, which may look like UTF-16.
        archive if is_tar(archive) => return Err(NotText::Archive),
        // Order: the mark of UTF-32 begins with that of UTF-16.
        [0xFF, 0xFE, 0, 0, letters @ ..] => of_letters(letters, u32::from_le_bytes)?,
        [0, 0, 0xFE, 0xFF, letters @ ..] => of_letters(letters, u32::from_be_bytes)?,
        [0xFF, 0xFE, units @ ..] => of_units(units, u16::from_le_bytes)?,
        [0xFE, 0xFF, units @ ..] => of_units(units, u16::from_be_bytes)?,
        [1..0x80, 0, 1..0x80, 0, ..] => of_units(&bytes, u16::from_le_bytes)?,
        [0, 1..0x80, 0, 1..0x80, ..] => of_units(&bytes, u16::from_be_bytes)?,
        [0x1F, 0x8B, ..] => return Err(NotText::Compressed("gzip")),
        [0x28, 0xB5, 0x2F, 0xFD, ..] => return Err(NotText::Compressed("zstd")),
        [0xFD, b'7', b'z', b'X', b'Z', ..] => return Err(NotText::Compressed("xz")),
        [b'B', b'Z', b'h', _, 0x31, 0x41, 0x59, ..] => return Err(NotText::Compressed("bzip2")),
        [b'P', b'K', 3, 4, ..] => return Err(NotText::Compressed("zip")),
        _ => String::from_utf8(bytes).map_err(|error| unknown(error.as_bytes(), error.utf8_error().valid_up_to()))?,
    };
    match text.find('\0') {
        Some(end) => Err(unknown(text.as_bytes(), end)),
        None => Ok(without_marks(with_plain_ends(text))),
    }
}

/// Whether the first header has the mark of POSIX or that of GNU.
fn is_tar(bytes: &[u8]) -> bool {
    bytes.get(257..).is_some_and(|mark| mark.starts_with(b"ustar\0") || mark.starts_with(b"ustar  \0"))
}

/// The first `end` of `bytes` are text, and the next one is not.
fn unknown(bytes: &[u8], end: usize) -> NotText {
    // The zeros may begin within a letter.
    let letter = bytes.iter().skip(end).take(3).take_while(|byte| !byte.is_ascii()).count();
    let rest = bytes.get(end + letter..).unwrap_or_default();
    if !rest.is_empty() && rest.iter().take(ZEROS_MIN).all(|byte| *byte == 0) {
        return NotText::Zeros;
    }
    NotText::Unknown { line: bytes.iter().take(end).filter(|byte| **byte == b'\n').count() + 1 }
}

fn of_units(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, NotText> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text = char::decode_utf16(pairs.iter().map(|pair| unit(*pair))).collect::<Result<String, _>>();
    text.ok().filter(|_| rest.is_empty()).ok_or(NotText::Damaged("UTF-16"))
}

fn of_letters(bytes: &[u8], letter: fn([u8; 4]) -> u32) -> Result<String, NotText> {
    let (fours, rest) = bytes.as_chunks::<4>();
    let text: Option<String> = fours.iter().map(|four| char::from_u32(letter(*four))).collect();
    text.filter(|_| rest.is_empty()).ok_or(NotText::Damaged("UTF-32"))
}

fn with_plain_ends(text: String) -> String {
    if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n") } else { text }
}

/// Files that were joined have a mark at the beginning of each part.
fn without_marks(text: String) -> String {
    const MARK: char = '\u{FEFF}';
    if !text.contains(MARK) {
        return text;
    }
    let lines = text.split_inclusive('\n').map(|line| line.trim_start_matches(MARK));
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::{NotText, decode};

    const TEXT: &str = "name: höhe\nsize: 5\n";

    /// `text` in UTF-16.
    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    /// `text` in UTF-32.
    fn utf32(text: &str, letter: fn(u32) -> [u8; 4]) -> Vec<u8> {
        text.chars().map(u32::from).flat_map(letter).collect()
    }

    #[test]
    fn the_usual_encodings_give_the_same_text() {
        let windows = TEXT.replace('\n', "\r\n");
        let marked = format!("\u{FEFF}{windows}");
        let saved = [
            TEXT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            TEXT.replace('\n', "\r").into_bytes(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
            utf16(TEXT, u16::to_le_bytes),
            utf16(TEXT, u16::to_be_bytes),
            utf32(&marked, u32::to_le_bytes),
            utf32(&marked, u32::to_be_bytes),
        ];
        for bytes in saved {
            assert_eq!(decode(bytes.clone()).unwrap(), TEXT, "{bytes:x?}");
        }
        assert_eq!(decode(Vec::new()).unwrap(), "");
        let joined = format!("{marked}{marked}a: \u{FEFF}b");
        assert_eq!(decode(joined.into_bytes()).unwrap(), format!("{TEXT}{TEXT}a: \u{FEFF}b"));
    }

    #[test]
    fn zeros_and_archives_are_not_taken_for_another_encoding() {
        let zeros = [0; 512].as_slice();
        let cut_in_a_letter = TEXT.as_bytes().split_at(8).0;
        let wide = utf16(TEXT, u16::to_le_bytes);
        for parts in [[TEXT.as_bytes(), &[0]], [cut_in_a_letter, zeros], [zeros, TEXT.as_bytes()], [&wide, zeros]] {
            assert_eq!(decode(parts.concat()), Err(NotText::Zeros), "{parts:x?}");
        }
        for mark in ["ustar\u{0}00", "ustar  \0"] {
            let archive = [b"a.yaml", zeros.split_at(251).0, mark.as_bytes(), zeros].concat();
            assert_eq!(decode(archive), Err(NotText::Archive));
        }
    }

    #[test]
    fn what_is_no_text_is_refused_with_its_kind() {
        assert_eq!(decode(b"a: 1\nb: h\xF6he\n".to_vec()), Err(NotText::Unknown { line: 2 }));
        assert_eq!(decode(b"a: 1\n\nb: \0\n".to_vec()), Err(NotText::Unknown { line: 3 }));
        let packed: [(&[u8], &str); 4] =
            [(b"\x1F\x8B\x08", "gzip"), (b"\xFD7zXZ\0", "xz"), (b"BZh91AY&SY", "bzip2"), (b"PK\x03\x04", "zip")];
        for (head, program) in packed {
            assert_eq!(decode(head.to_vec()), Err(NotText::Compressed(program)));
        }
        for (mut cut, encoding) in
            [(utf16("\u{FEFF}name", u16::to_le_bytes), "UTF-16"), (utf32("\u{FEFF}name", u32::to_be_bytes), "UTF-32")]
        {
            cut.pop();
            assert_eq!(decode(cut), Err(NotText::Damaged(encoding)));
        }
    }
}
