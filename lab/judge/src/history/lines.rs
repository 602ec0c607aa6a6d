//! Opens the files of a run as lines of UTF-8. People compress them, and some editors save them
//! with a byte order mark, in UTF-16, with other ends of lines, or with empty lines.
//! Invariant: the file is read as a stream, and at most one line of it is in memory.

use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytes;
use flate2::bufread::MultiGzDecoder;

/// The longest line that is read. It is far longer than a line with all siblings that a key may
/// have.
const LINE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// How files begin that are compressed, but not by gzip.
const COMPRESSED: [(&[u8], &str); 4] =
    [(b"\x28\xB5\x2F\xFD", "zstd"), (b"\xFD7zXZ", "xz"), (b"BZh", "bzip2"), (b"PK\x03\x04", "zip")];

/// The lines of a file whose writer may have been killed.
pub(crate) struct Lines {
    text: Box<dyn BufRead + Send>,
    /// The last byte of each line.
    end: u8,
    /// The number of the last line that was read, from 1.
    number: u64,
}

/// A line of a file whose writer may have been killed.
pub(crate) enum Line {
    /// A line with its end, which is a line feed alone.
    Whole(Vec<u8>),
    /// Bytes without an end of line; none at the end of the file.
    Torn(Vec<u8>),
    /// A line longer than any may be.
    TooLong,
}

impl Lines {
    /// Opens the file at `path`.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let mut file = BufReader::new(File::open(path)?);
        let head = file.fill_buf()?;
        if let Some((_, program)) = COMPRESSED.iter().find(|(mark, _)| head.starts_with(mark)) {
            let why = format!("is compressed by {program}: unpack it, or compress it by gzip");
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        }
        let is_packed = head.starts_with(&[0x1F, 0x8B]);
        if is_packed { decoded(BufReader::new(MultiGzDecoder::new(file))) } else { decoded(file) }
    }

    /// The next line that is not empty.
    pub(crate) fn next_line(&mut self) -> io::Result<Line> {
        loop {
            self.number += 1;
            let line = self.any_line()?;
            let is_empty = match &line {
                Line::Whole(bytes) | Line::Torn(bytes) => !bytes.is_empty() && bytes.trim_ascii().is_empty(),
                Line::TooLong => false,
            };
            if !is_empty {
                return Ok(line);
            }
        }
    }

    /// The number of the last line that was read, from 1. Empty lines count.
    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    fn any_line(&mut self) -> io::Result<Line> {
        let mut bytes = Vec::new();
        self.text.by_ref().take(LINE_BYTES_MAX).read_until(self.end, &mut bytes)?;
        if bytes.last() != Some(&self.end) {
            let is_too_long = bytes.len() as u64 >= LINE_BYTES_MAX;
            return Ok(if is_too_long { Line::TooLong } else { Line::Torn(bytes) });
        }
        bytes.pop();
        if bytes.last() == Some(&b'\r') {
            bytes.pop();
        }
        bytes.push(b'\n');
        Ok(Line::Whole(bytes))
    }
}

impl fmt::Debug for Lines {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Lines")
    }
}

fn decoded(mut text: impl BufRead + Send + 'static) -> io::Result<Lines> {
    let head = text.fill_buf()?;
    let has_mark = head.starts_with(&[0xEF, 0xBB, 0xBF]);
    let is_utf_16 = head.starts_with(&[0xFF, 0xFE]) || head.starts_with(&[0xFE, 0xFF]);
    // A history begins with two ASCII characters. In UTF-16, one half of each is zero.
    let missing_mark: Option<[u8; 2]> = match head {
        [1..0x80, 0, 1..0x80, 0, ..] => Some([0xFF, 0xFE]),
        [0, 1..0x80, 0, 1..0x80, ..] => Some([0xFE, 0xFF]),
        _ => None,
    };
    if has_mark {
        text.consume(3);
    }
    match missing_mark {
        Some(mark) => lines(BufReader::new(DecodeReaderBytes::new(io::Cursor::new(mark).chain(text)))),
        None if is_utf_16 => lines(BufReader::new(DecodeReaderBytes::new(text))),
        None => lines(text),
    }
}

/// The lines of `text`, which all end as the first one does.
fn lines(mut text: impl BufRead + Send + 'static) -> io::Result<Lines> {
    let head = text.fill_buf()?;
    let first = head.iter().position(|byte| matches!(byte, b'\r' | b'\n')).unwrap_or(head.len());
    let end = match head.get(first..) {
        // Old programs end lines with a carriage return alone.
        Some([b'\r', next, ..]) if *next != b'\n' => b'\r',
        _ => b'\n',
    };
    Ok(Lines { text: Box::new(text), end, number: 0 })
}
