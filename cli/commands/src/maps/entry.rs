//! One field or counter of a map.

use bytes::Bytes;
use driftkv_proto::v1::Entry;
use driftkv_proto::v1::entry::What;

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
