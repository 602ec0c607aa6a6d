//! One field or counter of a map, for people and for programs. An export has the same JSON as a read.

use bytes::Bytes;
use driftkv_proto::v1::Entry;
use driftkv_proto::v1::entry::What;
use serde_json::{Map, Value};

use crate::{show, token};

/// The bytes of a field. `None` for a counter.
pub fn value(entry: &Entry) -> Option<&Bytes> {
    match &entry.what {
        Some(What::Value(value)) => Some(value),
        _ => None,
    }
}

/// The count of a counter. `None` for a field.
pub fn count(entry: &Entry) -> Option<i64> {
    match entry.what {
        Some(What::Count(count)) => Some(count),
        _ => None,
    }
}

/// The word for what it is.
pub fn kind(entry: &Entry) -> &'static str {
    if count(entry).is_some() { "counter" } else { "field" }
}

/// `name` with `value` or `count`, and `expiresAtMs` if it expires. What is not text is in base64.
pub fn json(entry: &Entry) -> Value {
    let text = |field: &str, bytes: &Bytes| match std::str::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => (field.to_owned(), text.into()),
        _ => (format!("{field}Base64"), token::of_bytes(bytes).into()),
    };
    let mut fields = Map::from_iter([text("name", &entry.name)]);
    fields.extend(value(entry).map(|value| text("value", value)));
    fields.extend(count(entry).map(|count| ("count".to_owned(), count.into())));
    show::with_expiry(fields.into(), entry.expires_at_ms)
}
