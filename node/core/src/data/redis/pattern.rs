//! The glob patterns of `KEYS` and `MATCH`, and the other options of the commands that scan.
//!
//! Invariant: matching takes at most as many steps as the lengths of pattern and text multiplied. It goes back only to
//! the last star, and never recurses.

use bytes::Bytes;

use super::Frame;
use super::commands::number;

/// The longest pattern.
const BYTES_MAX: usize = 1_024;

/// A pattern with `*`, `?`, `[a-c]`, `[^a]` and `\` before a byte that stands for itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern(Vec<Token>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Token {
    Star,
    Byte(u8),
    /// One bit for each byte that fits.
    Class(Box<[u128; 2]>),
}

/// What follows the cursor of `SCAN`, `HSCAN`, `SSCAN` or `ZSCAN`.
#[derive(Clone, Debug, Default)]
pub struct ScanOptions {
    /// `MATCH`.
    pub pattern: Option<Pattern>,
    /// `COUNT`.
    pub count: Option<u64>,
    /// `TYPE`.
    pub kind: Option<Bytes>,
    /// `NOVALUES`.
    pub omits_values: bool,
    /// `NOSCORES`.
    pub omits_scores: bool,
}

impl Pattern {
    /// Errors: the pattern is too long.
    pub fn new(mut text: &[u8]) -> Result<Pattern, Frame> {
        if text.len() > BYTES_MAX {
            return Err(Frame::error(format_args!(
                "the pattern is beyond the limit of driftkv, which is {BYTES_MAX} bytes"
            )));
        }
        let mut tokens = Vec::new();
        loop {
            let (token, rest) = match text {
                [] => return Ok(Pattern(tokens)),
                [b'*', rest @ ..] => (Token::Star, rest),
                [b'?', rest @ ..] => (Token::Class(Box::new([u128::MAX; 2])), rest),
                [b'[', b'^', rest @ ..] => class(rest, true),
                [b'[', rest @ ..] => class(rest, false),
                [b'\\', byte, rest @ ..] | [byte, rest @ ..] => (Token::Byte(*byte), rest),
            };
            tokens.push(token);
            text = rest;
        }
    }

    /// What all matching texts begin with.
    pub fn prefix(&self) -> Bytes {
        self.0.iter().map_while(|token| if let Token::Byte(byte) = token { Some(*byte) } else { None }).collect()
    }

    /// The most steps that a text of this length can take.
    pub(super) fn cost(&self, bytes: usize) -> usize {
        if self.0.contains(&Token::Star) { self.0.len().min(bytes) * bytes } else { self.0.len() }
    }

    /// Whether all of `text` fits.
    pub fn matches(&self, text: &[u8]) -> bool {
        let (mut token, mut at, mut after_star) = (0, 0, None);
        while let Some(byte) = text.get(at) {
            (token, at) = match (self.0.get(token), &mut after_star) {
                (Some(Token::Star), _) => *after_star.insert((token + 1, at)),
                (Some(wanted), _) if wanted.takes(*byte) => (token + 1, at + 1),
                (_, Some((first, from))) => {
                    *from += 1;
                    (*first, *from)
                }
                (_, None) => return false,
            };
        }
        self.0.iter().skip(token).all(|token| *token == Token::Star)
    }
}

impl Token {
    fn takes(&self, byte: u8) -> bool {
        match self {
            Token::Star => true,
            Token::Byte(own) => *own == byte,
            Token::Class(bits) => bits.get(usize::from(byte / 128)).is_some_and(|bits| bits >> (byte % 128) & 1 == 1),
        }
    }
}

/// Reads a class after its bracket. One that is not closed ends with the pattern.
fn class(mut text: &[u8], is_negated: bool) -> (Token, &[u8]) {
    let mut bits = [0u128; 2];
    let rest = loop {
        let (first, last, rest) = match text {
            [b'\\', byte, rest @ ..] => (*byte, *byte, rest),
            [b']', rest @ ..] | rest @ [] => break rest,
            [first, b'-', last, rest @ ..] => (*first.min(last), *first.max(last), rest),
            [byte, rest @ ..] => (*byte, *byte, rest),
        };
        for byte in first..=last {
            bits.iter_mut().skip(usize::from(byte / 128)).take(1).for_each(|half| *half |= 1 << (byte % 128));
        }
        text = rest;
    };
    (Token::Class(Box::new(bits.map(|half| if is_negated { !half } else { half }))), rest)
}

impl ScanOptions {
    /// Reads a cursor, which is a number without a sign.
    pub fn cursor(word: &[u8]) -> Result<u64, Frame> {
        let number = str::from_utf8(word.trim_ascii_start()).ok().and_then(|word| word.parse().ok());
        number.ok_or_else(|| Frame::error("invalid cursor"))
    }

    /// Reads the options. Which of them its command takes is for the caller to check.
    pub fn parse(words: &[Bytes]) -> Result<ScanOptions, Frame> {
        let (mut options, mut words) = (ScanOptions::default(), words.iter());
        while let Some(word) = words.next() {
            let mut argument = || words.next().ok_or_else(Frame::syntax_error);
            match &word.to_ascii_uppercase()[..] {
                b"MATCH" => options.pattern = Some(Pattern::new(argument()?)?),
                b"COUNT" => {
                    let count = u64::try_from(number(argument()?)?).ok().filter(|count| *count > 0);
                    options.count = Some(count.ok_or_else(Frame::syntax_error)?);
                }
                b"TYPE" => options.kind = Some(argument()?.clone()),
                b"NOVALUES" => options.omits_values = true,
                b"NOSCORES" => options.omits_scores = true,
                _ => return Err(Frame::syntax_error()),
            }
        }
        Ok(options)
    }

    /// Whether `MATCH` lets this name through.
    pub fn takes(&self, name: &[u8]) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| pattern.matches(name))
    }
}
