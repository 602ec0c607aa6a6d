//! What a key of the Redis API holds, as an export, a listing and a read show it.

use driftkv_proto::v1::{self, RedisType};
use serde::Serialize;

use crate::Entry;

/// What a key of the Redis API holds.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RedisValue {
    r#type: RedisTypeName,
    /// Of a string: its value, if that is text.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    /// Of a string: its value in base64, if that is not text.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    /// The fields of a hash, or the members of a set, which have only names. The members of a sorted set have their
    /// scores as values, and the elements of a list have only values.
    #[serde(skip_serializing_if = "Option::is_none")]
    entries: Option<Vec<Entry>>,
    /// When the key expires, in milliseconds since 1970. Missing: never.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at_ms: Option<u64>,
}

/// The type of a key, as the command `TYPE` names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[allow(missing_docs)]
pub enum RedisTypeName {
    String,
    Hash,
    Set,
    List,
    Zset,
}

impl RedisValue {
    /// The key that has these entries on the wire. `None` if it is missing.
    pub fn new(redis_type: RedisType, entries: &[v1::Entry]) -> Option<RedisValue> {
        let (name, first) = (RedisTypeName::of(redis_type)?, entries.first()?);
        let Entry { value, value_base64, expires_at_ms, .. } = Entry::new(first);
        let bare = RedisValue { r#type: name, value: None, value_base64: None, entries: None, expires_at_ms };
        let entry = |entry: &v1::Entry| {
            let what = entry.what.clone().filter(|_| name != RedisTypeName::Set);
            let mut entry = Entry::new(&v1::Entry { name: entry.name.clone(), what, expires_at_ms: 0 });
            entry.name.take_if(|_| name == RedisTypeName::List);
            entry
        };
        Some(match name {
            RedisTypeName::String => RedisValue { value, value_base64, ..bare },
            _ => RedisValue { entries: Some(entries.iter().map(entry).collect()), ..bare },
        })
    }
}

impl RedisTypeName {
    /// `None` for a missing key.
    pub fn of(redis_type: RedisType) -> Option<RedisTypeName> {
        match redis_type {
            RedisType::Unspecified => None,
            RedisType::String => Some(RedisTypeName::String),
            RedisType::Hash => Some(RedisTypeName::Hash),
            RedisType::Set => Some(RedisTypeName::Set),
            RedisType::List => Some(RedisTypeName::List),
            RedisType::SortedSet => Some(RedisTypeName::Zset),
        }
    }

    /// Its word in JSON and in text.
    pub fn word(self) -> &'static str {
        match self {
            RedisTypeName::String => "string",
            RedisTypeName::Hash => "hash",
            RedisTypeName::Set => "set",
            RedisTypeName::List => "list",
            RedisTypeName::Zset => "zset",
        }
    }
}
