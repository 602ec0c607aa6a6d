//! One field or counter of a map, for people and for programs. An export has the same JSON as a read.

use bytes::Bytes;
use driftkv_proto::v1::Entry;
use driftkv_proto::v1::entry::What;
use serde_json::Value;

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
    driftkv_json::fields(&driftkv_json::Entry::new(entry)).into()
}
