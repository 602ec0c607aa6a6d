//! The three kinds of records. One bucket and key may have a record of each, and each has its own place on the ring.

use driftkv_client::Destination;

/// Which record of a key is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordKind {
    /// What a put writes.
    Value,
    /// A counter, a set or a map.
    Map,
    /// A key of the Redis API.
    Redis,
}

impl RecordKind {
    /// The kind that these fields of a message, or these flags, name.
    pub fn of(is_map: bool, is_redis: bool) -> RecordKind {
        match (is_map, is_redis) {
            (_, true) => RecordKind::Redis,
            (true, false) => RecordKind::Map,
            (false, false) => RecordKind::Value,
        }
    }

    /// The position on the ring of this record of a key.
    pub fn position(self, bucket: &str, key: &[u8]) -> u128 {
        let destination = match self {
            RecordKind::Value => Destination::of_value,
            RecordKind::Map => Destination::of_map,
            RecordKind::Redis => Destination::of_redis,
        };
        destination(bucket, key).position()
    }

    /// The flag by which `inspect` and `ring` choose it, with a space in front. A value needs none.
    pub fn flag(self) -> &'static str {
        match self {
            RecordKind::Value => "",
            RecordKind::Map => " --map",
            RecordKind::Redis => " --redis",
        }
    }
}
