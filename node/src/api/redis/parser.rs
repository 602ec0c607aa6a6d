//! Reads the requests of RESP: arrays of bulk strings, and the inline commands that people type.
//!
//! It goes on where the last bytes have ended, so no byte is read twice. Requests are never nested.
//! Invariant: a request beyond a limit is refused as soon as its lengths say so. Memory grows only with what arrives.

use bytes::{Buf, Bytes, BytesMut};
use driftkv_core::redis::integer;

/// The longest inline command.
const LINE_BYTES_MAX: usize = 64 << 10;
/// The longest line with a length.
const HEADER_BYTES_MAX: usize = 32;

/// How large one request may be.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) words: usize,
    pub(super) bytes: usize,
}

/// Why the bytes of a connection cannot be read any further.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ProtocolError {
    #[error("invalid multibulk length")]
    ArrayLength,
    #[error("invalid bulk length")]
    BulkLength,
    #[error("expected '$', got '{}'", .0.escape_ascii())]
    NoBulk(u8),
    #[error("a bulk string does not end where its length says")]
    BulkEnd,
    #[error("unbalanced quotes in request")]
    Quotes,
    #[error("too big inline request")]
    LongLine,
    #[error("the request is beyond the limit of driftkv, which is {} words and {} bytes", .0, .1)]
    TooLarge(usize, usize),
    /// The end of what [`Parser::skip_request`] drops. Unlike after the others, the next request can be read.
    #[error("the request is beyond the limit of driftkv, which is {} words and {} bytes", .0, .1)]
    Skipped(usize, usize),
}

/// The request that is being read.
#[derive(Debug, Default)]
pub(super) struct Parser {
    words: Vec<Bytes>,
    /// How many more words it has, and the length of the next one if that is known.
    missing: usize,
    length: Option<usize>,
    bytes: usize,
    /// How many bytes at the front of the input have no line end.
    searched: usize,
    is_skipping: bool,
    is_delete: bool,
}

impl Parser {
    /// Takes the next request off `input`, or as much of it as is there. A request has at least one word.
    pub(super) fn next(&mut self, input: &mut BytesMut, limits: Limits) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        if self.is_skipping {
            return if self.skip(input)? { Err(ProtocolError::Skipped(limits.words, limits.bytes)) } else { Ok(None) };
        }
        while self.missing == 0 {
            let Some(&first) = input.first() else { return Ok(None) };
            if first == b'*' {
                let Some(count) = self.header(input, ProtocolError::ArrayLength)? else { return Ok(None) };
                (self.missing, self.bytes, self.is_delete) = (usize::try_from(count).unwrap_or(0), 0, false);
                limits.check(self.missing, 0)?;
                continue;
            }
            let Some(end) = self.line_end(input, LINE_BYTES_MAX.min(limits.bytes), ProtocolError::LongLine)? else {
                return Ok(None);
            };
            let words = split_inline(&input.split_to(end + 1))?;
            limits.check(words.len(), 0)?;
            if !words.is_empty() {
                return Ok(Some(words));
            }
        }
        while self.missing > 0 {
            let Some(word) = self.bulk(input, limits)? else { return Ok(None) };
            self.is_delete |=
                self.words.is_empty() && (word.eq_ignore_ascii_case(b"DEL") || word.eq_ignore_ascii_case(b"UNLINK"));
            self.words.push(word);
            self.missing -= 1;
        }
        Ok(Some(std::mem::take(&mut self.words)))
    }

    /// How many bytes of an unfinished request it has taken.
    pub(super) fn held_bytes(&self) -> usize {
        if self.missing > 0 { self.bytes + size_of_val(self.words.as_slice()) } else { 0 }
    }

    /// Whether the last array is known to be a `DEL` or an `UNLINK`.
    pub(super) fn is_delete(&self) -> bool {
        self.is_delete
    }

    /// Drops the rest of a request that was [`ProtocolError::TooLarge`], as it arrives.
    pub(super) fn skip_request(&mut self) {
        (self.words, self.bytes, self.is_skipping) = (Vec::new(), 0, true);
    }

    /// Returns whether the request has ended.
    fn skip(&mut self, input: &mut BytesMut) -> Result<bool, ProtocolError> {
        while self.missing > 0 {
            let Some(length) = self.bulk_length(input)? else { return Ok(false) };
            let dropped = length.min(input.len());
            input.advance(dropped);
            self.length = Some(length - dropped);
            let Some(end) = input.get(..2) else { return Ok(false) };
            if end != b"\r\n" {
                return Err(ProtocolError::BulkEnd);
            }
            input.advance(2);
            (self.length, self.missing) = (None, self.missing - 1);
        }
        self.is_skipping = false;
        Ok(true)
    }

    fn bulk_length(&mut self, input: &mut BytesMut) -> Result<Option<usize>, ProtocolError> {
        match (self.length, input.first()) {
            (Some(_), _) | (None, None) => {}
            (None, Some(b'$')) => {
                let length = self.header(input, ProtocolError::BulkLength)?;
                self.length = length.map(usize::try_from).transpose().map_err(|_| ProtocolError::BulkLength)?;
            }
            (None, Some(other)) => return Err(ProtocolError::NoBulk(*other)),
        }
        Ok(self.length)
    }

    fn bulk(&mut self, input: &mut BytesMut, limits: Limits) -> Result<Option<Bytes>, ProtocolError> {
        let Some(length) = self.bulk_length(input)? else { return Ok(None) };
        limits.check(0, self.bytes.saturating_add(length))?;
        let Some((word, end)) = input.get(..length + 2).map(|all| all.split_at(length)) else { return Ok(None) };
        if end != b"\r\n" {
            return Err(ProtocolError::BulkEnd);
        }
        // A word that shared the buffer would keep all of it alive.
        let word = Bytes::copy_from_slice(word);
        input.advance(length + 2);
        (self.length, self.bytes) = (None, self.bytes + length);
        Ok(Some(word))
    }

    /// Takes a line with a sign and a number.
    fn header(&mut self, input: &mut BytesMut, error: ProtocolError) -> Result<Option<i64>, ProtocolError> {
        let Some(end) = self.line_end(input, HEADER_BYTES_MAX, error.clone())? else { return Ok(None) };
        let number = input.get(1..end).and_then(|line| line.strip_suffix(b"\r")).and_then(integer);
        input.advance(end + 1);
        number.map(Some).ok_or(error)
    }

    fn line_end(&mut self, input: &[u8], most: usize, error: ProtocolError) -> Result<Option<usize>, ProtocolError> {
        let fresh = input.get(self.searched..input.len().min(most)).unwrap_or_default();
        let end = fresh.iter().position(|byte| *byte == b'\n').map(|at| self.searched + at);
        self.searched = if end.is_some() { 0 } else { input.len() };
        if end.is_none() && input.len() >= most { Err(error) } else { Ok(end) }
    }
}

impl Limits {
    fn check(self, words: usize, bytes: usize) -> Result<(), ProtocolError> {
        if words > self.words || bytes > self.bytes {
            Err(ProtocolError::TooLarge(self.words, self.bytes))
        } else {
            Ok(())
        }
    }
}

/// Splits a line at white space. Quotes keep a word together, and double ones know the escapes of C.
fn split_inline(mut line: &[u8]) -> Result<Vec<Bytes>, ProtocolError> {
    let mut words = Vec::new();
    loop {
        line = line.trim_ascii_start();
        if line.is_empty() {
            return Ok(words);
        }
        let (mut word, mut quote) = (Vec::new(), None);
        loop {
            let (byte, rest) = match (quote, line) {
                (Some(_), []) => return Err(ProtocolError::Quotes),
                (None, []) => break,
                (None, [space, ..]) if space.is_ascii_whitespace() => break,
                (None, [mark @ (b'"' | b'\''), rest @ ..]) => {
                    quote = Some(*mark);
                    (None, rest)
                }
                (Some(mark), [end, rest @ ..]) if *end == mark => {
                    rest.first().is_none_or(u8::is_ascii_whitespace).then_some(()).ok_or(ProtocolError::Quotes)?;
                    quote = None;
                    (None, rest)
                }
                (Some(b'"'), [b'\\', escaped, rest @ ..]) => unescape(*escaped, rest),
                (Some(b'\''), [b'\\', byte @ b'\'', rest @ ..]) | (_, [byte, rest @ ..]) => (Some(*byte), rest),
            };
            word.extend(byte);
            line = rest;
        }
        words.push(word.into());
    }
}

fn unescape(escaped: u8, rest: &[u8]) -> (Option<u8>, &[u8]) {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let byte = match (escaped, rest) {
        (b'x', [high, low, after @ ..]) => match digit(high).zip(digit(low)) {
            Some((high, low)) => return (Some((high * 16 + low) as u8), after),
            None => escaped,
        },
        (b'n', _) => b'\n',
        (b'r', _) => b'\r',
        (b't', _) => b'\t',
        (b'b', _) => 8,
        (b'a', _) => 7,
        _ => escaped,
    };
    (Some(byte), rest)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    const LIMITS: Limits = Limits { words: 8, bytes: 100 };

    /// The requests in `bytes`, which arrive in pieces of this size, and the error that ends them.
    fn parse(bytes: &[u8], piece: usize) -> (Vec<Vec<Bytes>>, Option<ProtocolError>) {
        let (mut parser, mut input, mut requests) = (Parser::default(), BytesMut::new(), Vec::new());
        for piece in bytes.chunks(piece) {
            input.extend_from_slice(piece);
            loop {
                match parser.next(&mut input, LIMITS) {
                    Ok(Some(words)) => requests.push(words),
                    Ok(None) => break,
                    Err(error) => return (requests, Some(error)),
                }
            }
            assert!(input.len() <= LIMITS.bytes + 2 && parser.held_bytes() <= LIMITS.bytes + 32 * LIMITS.words);
        }
        (requests, None)
    }

    fn encode(words: &[Vec<u8>]) -> Vec<u8> {
        let bulk = |word: &Vec<u8>| [format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat();
        format!("*{}\r\n", words.len()).into_bytes().into_iter().chain(words.iter().flat_map(bulk)).collect()
    }

    fn requests() -> impl Strategy<Value = Vec<Vec<Vec<u8>>>> {
        vec(vec(vec(any::<u8>(), 0..12), 1..8), 1..5)
    }

    proptest! {
        #[test]
        fn requests_are_read_back_however_they_arrive(requests in requests(), piece in 1..40usize) {
            let bytes: Vec<u8> = requests.iter().flat_map(|words| encode(words)).collect();
            let (read, error) = parse(&bytes, piece);
            prop_assert!(error.is_none() && read == requests);
        }

        #[test]
        fn decoders_of_resp_agree_on_mutated_input_however_it_arrives(
            requests in requests(),
            edits in vec((any::<prop::sample::Index>(), "[*$\r\n\"'\\\\x0-9 -]{0,4}", 0..3usize), 1..6),
            piece in 1..40usize,
        ) {
            let mut bytes: Vec<u8> = requests.iter().flat_map(|words| encode(words)).collect();
            for (at, text, removed) in edits {
                let at = at.index(bytes.len() + 1);
                bytes.splice(at..bytes.len().min(at + removed), text.bytes());
            }
            let whole = parse(&bytes, bytes.len() + 1);
            prop_assert!(whole.0.iter().all(|words| (1..=LIMITS.words).contains(&words.len())));
            prop_assert_eq!(whole, parse(&bytes, piece));
        }
    }

    #[test]
    fn inline_commands_know_quotes_and_escapes() {
        let (read, error) = parse(b"\r\n*0\r\n*-1\r\nset  \"a b\\x41\\n\" 'it\\'s' \"\"\nPING\r\n", 1);
        assert_eq!(
            (read, error),
            (vec![vec!["set".into(), "a bA\n".into(), "it's".into(), "".into()], vec!["PING".into()]], None)
        );
    }

    #[test]
    fn a_request_is_refused_before_its_body_arrives() {
        for (bytes, error) in [
            (&b"*9\r\n"[..], ProtocolError::TooLarge(8, 100)),
            (b"*1\r\n$101\r\n", ProtocolError::TooLarge(8, 100)),
            (b"*1\r\n*1\r\n", ProtocolError::NoBulk(b'*')),
            (b"*1\r\n$-1\r\n", ProtocolError::BulkLength),
            (b"*1\r\n$1\r\nabc", ProtocolError::BulkEnd),
            (b"*99999999999999999999\r\n", ProtocolError::ArrayLength),
            (b"get \"a\"b\n", ProtocolError::Quotes),
            (&[b'a'; 100], ProtocolError::LongLine),
        ] {
            assert_eq!(parse(bytes, 3), (Vec::new(), Some(error)));
        }
    }
}
