//! Splits a stream of text into JSON objects, whether each has one line or is indented.
//! Invariant: the memory is bounded. What cannot be a record is refused as soon as that shows.
//! Not here: whether an object is valid JSON (`record`).

use std::io::{self, BufRead, ErrorKind};

/// The most bytes of one record.
const RECORD_BYTES_MAX: usize = 512 << 20;
/// The most bytes of one string or number. No cluster takes values above 16 MiB, which base64 makes a third longer.
const WORD_BYTES_MAX: usize = 24 << 20;
/// The most objects and commas in one record. Each part takes far more memory than its text once it is parsed.
const PARTS_MAX: usize = 1 << 20;
/// The record of a Redis key has an object with a list, which has objects.
const DEPTH_MAX: usize = 4;

/// Why no more objects can be read.
#[derive(Debug)]
pub enum Flaw {
    /// The file ends early. All before this place is good.
    Cut(&'static str),
    /// The file holds something else.
    Wrong(String),
    /// The file cannot be read.
    Io(io::Error),
}

/// The objects of a stream.
pub struct Objects {
    text: Box<dyn BufRead>,
    /// The line in which the last object began, or in which the next one was expected.
    pub first_line: usize,
    line: usize,
    previous: u8,
}

/// An object that is being read. Runs of white space in it become one space.
#[derive(Default)]
struct Object {
    bytes: Vec<u8>,
    depth: usize,
    parts: usize,
    word_bytes: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl From<io::Error> for Flaw {
    fn from(error: io::Error) -> Flaw {
        match error.kind() {
            ErrorKind::UnexpectedEof => Flaw::Cut("the file was cut short"),
            ErrorKind::InvalidData | ErrorKind::InvalidInput => Flaw::Wrong(format!("the file is damaged: {error}")),
            _ => Flaw::Io(error),
        }
    }
}

impl Objects {
    /// Begins at the first line.
    pub fn new(text: Box<dyn BufRead>) -> Objects {
        Objects { text, first_line: 1, line: 1, previous: 0 }
    }

    /// The text of the next object, or as much of it as shows that it is wrong.
    pub fn next(&mut self) -> Result<Option<String>, Flaw> {
        let (mut object, mut is_over) = (Object::default(), false);
        while !is_over {
            let part = self.text.fill_buf()?;
            match (part.is_empty(), object.bytes.is_empty()) {
                (true, true) => return Ok(None),
                (true, false) => return Err(Flaw::Cut("the file was cut short within this record")),
                _ => object.reserve(part.len())?,
            }
            let mut count = 0;
            while let (false, Some(&byte)) = (is_over, part.get(count)) {
                count += 1;
                self.line += usize::from(byte == b'\r' || (byte == b'\n' && self.previous != b'\r'));
                self.previous = byte;
                if object.bytes.is_empty() {
                    self.first_line = self.line;
                }
                is_over = object.take(byte)?;
            }
            self.text.consume(count);
        }
        let text = String::from_utf8(object.bytes);
        text.map(Some).map_err(|_| Flaw::Wrong("this is not text in UTF-8: save the file as UTF-8".to_owned()))
    }
}

impl Object {
    fn reserve(&mut self, bytes: usize) -> Result<(), Flaw> {
        if self.bytes.len() + bytes > RECORD_BYTES_MAX || self.parts > PARTS_MAX {
            let mebibytes = RECORD_BYTES_MAX >> 20;
            return Err(Flaw::Wrong(format!("a record has at most {mebibytes} MiB and {PARTS_MAX} fields and values")));
        }
        if self.word_bytes > WORD_BYTES_MAX {
            return Err(Flaw::Wrong("a key or a value is above 16 MiB, which no cluster takes".to_owned()));
        }
        self.bytes.try_reserve(bytes).map_err(|_| Flaw::Wrong("the record is too large for the memory".to_owned()))
    }

    /// Takes the next byte of the stream, and returns whether the object is over.
    fn take(&mut self, byte: u8) -> Result<bool, Flaw> {
        match byte {
            0 => return Err(Flaw::Cut("the file has zero bytes here, as after a crash")),
            b'\n' | b'\r' if self.is_in_string => return Ok(true),
            _ if self.is_in_string => self.take_in_string(byte),
            b'{' => (self.depth, self.parts) = (self.depth + 1, self.parts + 1),
            _ if self.bytes.is_empty() => return between(byte).map(|()| false),
            b'[' => self.depth += 1,
            b',' => self.parts += 1,
            b'}' | b']' => self.depth -= 1,
            b'"' => (self.is_in_string, self.word_bytes) = (true, 0),
            b' ' | b'\t' | b'\n' | b'\r' => {
                self.bytes.extend((self.bytes.last() != Some(&b' ')).then_some(b' '));
                return Ok(false);
            }
            _ => self.word_bytes += 1,
        }
        self.bytes.push(byte);
        Ok(self.depth == 0 || self.depth > DEPTH_MAX)
    }

    fn take_in_string(&mut self, byte: u8) {
        match (std::mem::take(&mut self.is_escaped), byte) {
            (false, b'"') => self.is_in_string = false,
            (false, b'\\') => self.is_escaped = true,
            // The four digits that follow may stand for one byte.
            (true, b'u') => self.word_bytes = self.word_bytes.saturating_sub(3),
            _ => self.word_bytes += 1,
        }
    }
}

/// Allows white space between two objects, and the byte order marks of files that were joined.
fn between(byte: u8) -> Result<(), Flaw> {
    match byte {
        b' ' | b'\t' | b'\n' | b'\r' | 0xEF | 0xBB | 0xBF => Ok(()),
        b'[' => {
            Err(Flaw::Wrong("this is a JSON array; `jq -c '.[]'` makes one line of each of its objects".to_owned()))
        }
        _ => Err(Flaw::Wrong("each record must be one JSON object".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::{BufReader, Read, repeat};

    use super::Objects;

    #[test]
    fn objects_are_found_with_their_first_lines_however_they_are_laid_out() {
        let text = "\u{feff}{\"a\":\"}\\\"\\\\\"}{}\r\n\r{\n\t\"b\": [ {} ]\n}\n";
        let mut objects = Objects::new(Box::new(text.as_bytes()));
        for (line, expected) in [(1, r#"{"a":"}\"\\"}"#), (1, "{}"), (3, r#"{ "b": [ {} ] }"#)] {
            assert_eq!((objects.next().unwrap().unwrap().as_str(), objects.first_line), (expected, line));
        }
        assert_eq!(objects.next().unwrap(), None);
    }

    #[test]
    fn a_long_list_is_refused_before_it_is_parsed() {
        let text = format!(r#"{{"expiresAtMs":[{}1]}}"#, "1,".repeat(2 * super::PARTS_MAX));
        let flaw = Objects::new(Box::new(BufReader::new(std::io::Cursor::new(text)))).next().unwrap_err();
        assert!(format!("{flaw:?}").contains("fields and values"), "{flaw:?}");
    }

    #[test]
    fn input_without_an_end_is_refused() {
        for (head, byte, why) in [("[", b'1', "array"), ("", 0, "zero"), ("", b'x', "object"), ("{\"", b'x', "16 MiB")]
        {
            let flaw = Objects::new(Box::new(BufReader::new(head.as_bytes().chain(repeat(byte))))).next().unwrap_err();
            assert!(format!("{flaw:?}").contains(why), "{flaw:?}");
        }
        assert_eq!(Objects::new(Box::new(BufReader::new(repeat(b'{')))).next().unwrap().unwrap(), "{{{{{");
    }
}
