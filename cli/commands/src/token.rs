//! Bytes as words of a command line: contexts in base64url, keys and values that are not text in
//! base64, request ids as hexadecimal digits.

use std::ffi::OsStr;

use bytes::Bytes;
pub use driftkv_json::encoding::{of_bytes, of_context, of_request_id, to_bytes, to_context};
use driftkv_proto::REQUEST_ID_BYTES;

use crate::error::Failure;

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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use driftkv_json::encoding::of_read_context;

    use super::{new_request_id, of_context, of_request_id, to_context, to_request_id};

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
