//! Bytes as words of a command line: contexts in base64url, keys and values that are not text in
//! base64, request ids as hexadecimal digits.

use std::ffi::OsStr;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use driftkv_proto::REQUEST_ID_BYTES;

use crate::error::Failure;
use crate::style::hex;

/// The context of a key that was never written, which has no bytes. An empty word would not do,
/// because a script that lost its context gives one too. No context is encoded as this word: base64
/// never has 5 characters.
const EMPTY: &str = "empty";

/// A context as it is printed. Nothing is printed for an empty one.
pub fn of_context(context: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(context)
}

/// The context of a read as it is printed.
pub fn of_read_context(context: &[u8]) -> String {
    if context.is_empty() { EMPTY.to_owned() } else { of_context(context) }
}

/// The context that was printed as `text`.
pub fn to_context(text: &str) -> Result<Bytes, base64::DecodeError> {
    let text = text.trim();
    if text == EMPTY {
        return Ok(Bytes::new());
    }
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).map(Bytes::from)
}

/// The bytes of a key or value where they are not text.
pub fn of_bytes(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// The bytes that were printed as `text`. The alphabet of contexts is read too.
pub fn to_bytes(text: &str) -> Result<Bytes, base64::DecodeError> {
    URL_SAFE_NO_PAD.decode(text.trim().trim_end_matches('=').replace('+', "-").replace('/', "_")).map(Bytes::from)
}

/// The key that was printed as `word`.
pub fn to_key(word: &OsStr) -> Result<Bytes, Failure> {
    to_bytes(&word.to_string_lossy()).map_err(|error| {
        Failure::usage(format!("--key-base64: the key {} is not base64: {error}", word.display()))
            .hint("Write it like `keyBase64` in the output of `-o json`.")
    })
}

/// A fresh trace id, and the W3C `traceparent` that starts this trace and asks for it to be
/// recorded.
pub fn new_trace() -> (String, String) {
    let trace = format!("{:032x}", rand::random_range(1..=u128::MAX));
    let traceparent = format!("00-{trace}-{:016x}-01", rand::random_range(1..=u64::MAX));
    (trace, traceparent)
}

/// A fresh request id.
pub fn new_request_id() -> Bytes {
    Bytes::copy_from_slice(&rand::random::<u128>().to_be_bytes())
}

/// The request id that was printed as `text`.
pub fn to_request_id(text: &str) -> Result<Bytes, Failure> {
    let number = u128::from_str_radix(text, 16).ok().filter(|_| text.len() == 2 * REQUEST_ID_BYTES);
    match number {
        Some(number) if !text.starts_with('+') => Ok(Bytes::copy_from_slice(&number.to_be_bytes())),
        _ => Err(Failure::usage(format!("--request-id has {} hexadecimal digits", 2 * REQUEST_ID_BYTES))),
    }
}

/// A request id as it is printed.
pub fn of_request_id(id: &[u8]) -> String {
    hex(id)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{new_request_id, of_context, of_read_context, of_request_id, to_context, to_request_id};

    #[test]
    fn tokens_are_read_as_printed() {
        let context = [0xfb, 0xff, 0x00, 0x01];
        assert_eq!(of_context(&context), "-_8AAQ");
        assert_eq!(to_context("-_8AAQ").unwrap(), context.as_slice());
        assert_eq!(to_context(" -_8AAQ==\n").unwrap(), context.as_slice());
        let id = new_request_id();
        assert_eq!(to_request_id(&of_request_id(&id)).unwrap(), id);
    }

    #[test]
    fn a_key_that_was_never_written_has_a_context_that_can_be_given_back() {
        let word = of_read_context(b"");
        assert!(!word.is_empty());
        assert_eq!(to_context(&word).unwrap(), b"".as_slice());
        assert_eq!(of_read_context(&[0xfb]), of_context(&[0xfb]));
    }

    #[test]
    fn damaged_tokens_are_refused() {
        assert!(to_context("a+b").is_err());
        for wrong in ["", "12", "+1234567890123456789012345678901", "g0000000000000000000000000000000"] {
            assert!(to_request_id(wrong).is_err(), "{wrong}");
        }
    }
}
