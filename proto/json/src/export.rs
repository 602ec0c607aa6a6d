//! One line of an export, as `driftkv export` and `driftkv-node salvage` write it.
//! Invariants: the key comes first and the mark last, for scripts that find fields by their place in the line.
//! A Redis key has a field of its own, so that an older `import` refuses it instead of writing a map.
//! Not here: reading such lines (`cli/commands/src/transfer/record.rs`).

use bytes::Bytes;
use driftkv_proto::v1;
use serde_json::{Map, Value};

use crate::{Entry, Key, RedisValue, encoding, fields, printable};

/// A key with its values, with its map, or of the Redis API. Exactly one of the two lists is empty.
#[derive(Debug)]
pub struct ExportLine<'a> {
    /// The key and its bucket.
    pub key: Key,
    /// Its siblings, each with its expiry in milliseconds since 1970, or 0.
    pub values: &'a [(Bytes, u64)],
    /// The fields and counters of its map, or the entries of the Redis key.
    pub entries: &'a [v1::Entry],
    /// Unspecified, unless it is a Redis key.
    pub redis_type: v1::RedisType,
    /// Whether the line begins an export.
    pub is_first: bool,
    /// The number of keys in the export that this line ends.
    pub key_count: Option<u64>,
}

impl ExportLine<'_> {
    /// The line, with its end.
    pub fn text(&self) -> String {
        let mut head = fields(&self.key);
        if self.entries.is_empty() {
            head.insert("siblings".to_owned(), self.values.iter().map(sibling).collect());
        }
        let mut text = Value::from(head).to_string();
        let mut append = |field: &str, value: Value| {
            text.pop();
            text += &format!(",\"{field}\":{value}}}");
        };
        if let Some(redis) = RedisValue::new(self.redis_type, self.entries) {
            append("redis", fields(&redis).into());
        } else if !self.entries.is_empty() {
            append("entries", self.entries.iter().map(|entry| fields(&Entry::new(entry))).collect());
        }
        let mut mark = Map::new();
        mark.extend(self.is_first.then(|| ("isFirst".to_owned(), true.into())));
        mark.extend(self.key_count.map(|count| ("keyCount".to_owned(), count.into())));
        if !mark.is_empty() {
            append("export", mark.into());
        }
        printable(&(text + "\n")).into_owned()
    }
}

fn sibling((value, expires_at_ms): &(Bytes, u64)) -> Map<String, Value> {
    let (field, text) = match std::str::from_utf8(value) {
        Ok(text) if !text.contains('\0') => ("value", text.to_owned()),
        _ => ("valueBase64", encoding::of_bytes(value)),
    };
    let mut fields = Map::from_iter([(field.to_owned(), text.into())]);
    fields.extend((*expires_at_ms > 0).then(|| ("expiresAtMs".to_owned(), (*expires_at_ms).into())));
    fields
}
