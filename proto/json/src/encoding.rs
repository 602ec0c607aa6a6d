//! Bytes as words: contexts in base64url, keys and values that are not text in base64, and request ids as
//! hexadecimal digits.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;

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

/// A request id as it is printed.
pub fn of_request_id(id: &[u8]) -> String {
    id.iter().map(|byte| format!("{byte:02x}")).collect()
}
