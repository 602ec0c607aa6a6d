//! Turns a file into a stream of UTF-8. It may be packed by gzip, and may be in UTF-16 or UTF-32.
//! Its first bytes decide, as in `driftkv_user_io::text`, which reads whole files. Its name does not count.
//! Invariant: damage is an error, and is never replaced by another character.

use std::io::{self, BufRead, BufReader, Cursor, ErrorKind, Read};

use driftkv_user_io::text::{NotText, decode};
use flate2::read::MultiGzDecoder;

/// How many bytes show the format. It is the header of a tar archive.
const HEAD_BYTES: u64 = 512;

/// Text with two or four bytes for each unit.
struct Wide {
    from: BufReader<Box<dyn Read>>,
    unit_bytes: usize,
    is_big_endian: bool,
}

/// The end of a stream that was read ahead, with the error that ended it.
struct End(Option<io::Error>);

/// The text in `file`.
pub fn open(file: impl Read + 'static) -> Result<Box<dyn BufRead>, NotText> {
    let (mut head, mut from) = peek(Box::new(file));
    if head.starts_with(&[0x1F, 0x8B]) {
        (head, from) = peek(Box::new(MultiGzDecoder::new(from)));
    }
    let (unit_bytes, is_big_endian) = match head.as_slice() {
        // Order: the mark of UTF-32 begins with that of UTF-16.
        [0xFF, 0xFE, 0, 0, ..] => (4, false),
        [0, 0, 0xFE, 0xFF, ..] => (4, true),
        [0xFF, 0xFE, ..] | [1..0x80, 0, 1..0x80, 0, ..] => (2, false),
        [0xFE, 0xFF, ..] | [0, 1..0x80, 0, 1..0x80, ..] => (2, true),
        _ => {
            return match decode(head) {
                Err(packed @ (NotText::Compressed(_) | NotText::Archive)) => Err(packed),
                _ => Ok(Box::new(BufReader::new(from))),
            };
        }
    };
    Ok(Box::new(BufReader::new(Wide { from: BufReader::new(from), unit_bytes, is_big_endian })))
}

/// The first bytes, and a reader of all bytes. An error comes after the bytes before it, which may be whole records.
fn peek(mut from: Box<dyn Read>) -> (Vec<u8>, Box<dyn Read>) {
    let mut head = Vec::new();
    let rest: Box<dyn Read> = match from.by_ref().take(HEAD_BYTES).read_to_end(&mut head) {
        Ok(count) if count as u64 == HEAD_BYTES => from,
        // It is not read again, because a terminal would wait for its end a second time.
        ended => Box::new(End(ended.err())),
    };
    (head.clone(), Box::new(Cursor::new(head).chain(rest)))
}

impl Read for End {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        self.0.take().map_or(Ok(0), Err)
    }
}

impl Wide {
    fn unit(&mut self) -> io::Result<u32> {
        let mut bytes = [0; 4];
        let (unit, _) = bytes.split_at_mut(self.unit_bytes);
        self.from.read_exact(unit)?;
        if self.is_big_endian {
            unit.reverse();
        }
        Ok(u32::from_le_bytes(bytes))
    }

    fn character(&mut self) -> io::Result<char> {
        let found = match self.unit()? {
            first @ 0xD800..0xDC00 if self.unit_bytes == 2 => {
                char::decode_utf16([first as u16, self.unit()? as u16]).next().and_then(Result::ok)
            }
            unit => char::from_u32(unit),
        };
        found.ok_or_else(|| io::Error::new(ErrorKind::InvalidData, format!("no text in UTF-{}", self.unit_bytes * 8)))
    }
}

impl Read for Wide {
    /// Reads one character, so that all before a damaged one is delivered. A `BufReader` has room for it.
    fn read(&mut self, mut buffer: &mut [u8]) -> io::Result<usize> {
        if self.from.fill_buf()?.is_empty() {
            return Ok(0);
        }
        io::Write::write(&mut buffer, self.character()?.encode_utf8(&mut [0; 4]).as_bytes())
    }
}
