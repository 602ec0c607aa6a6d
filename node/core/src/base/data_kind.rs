//! The kinds of data, the address that each has, and the properties in which protocols treat them differently.
//!
//! A byte before the name of the bucket states the kind. No text begins with such a byte, so no client can send it.
//! Protocols ask for a property and never for a kind, so a new kind does not change them.
//! Not here: what reads and writes of each kind do (`serve/kinds`).

use bytes::Bytes;
use strum::VariantArray;

use super::id::Key;

/// What a key holds. Keys of different kinds have different records, even if their buckets and names are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
pub(crate) enum DataKind {
    /// Opaque values, of which concurrent ones are siblings.
    Value,
    /// Fields and counters that merge.
    Map,
    /// A key of the Redis API, of any type.
    Redis,
}

impl DataKind {
    /// The kind of the record with the storage key `place`.
    pub(crate) fn at(place: &[u8]) -> DataKind {
        DataKind::of_prefix(place.get(20).copied().filter(|_| place.get(16..20) != Some(&[0; 4])))
    }

    /// Whether its state is made of items, which a write changes after it has read them.
    pub(crate) fn has_items(self) -> bool {
        match self {
            DataKind::Map | DataKind::Redis => true,
            DataKind::Value => false,
        }
    }

    /// Whether a retry is written under the inverted id of its request, and its increments are provisional.
    pub(crate) fn has_provisionals(self) -> bool {
        match self {
            DataKind::Map => true,
            DataKind::Value | DataKind::Redis => false,
        }
    }

    /// Whether fallbacks alone must not answer, because its protocol cannot say that an answer is not strict.
    pub(crate) fn needs_owner(self) -> bool {
        match self {
            DataKind::Redis => true,
            DataKind::Value | DataKind::Map => false,
        }
    }

    /// Whether clients may repeat a write whose outcome is unknown.
    pub(crate) fn is_retriable(self) -> bool {
        match self {
            DataKind::Value | DataKind::Map => true,
            DataKind::Redis => false,
        }
    }

    fn prefix(self) -> Option<u8> {
        match self {
            DataKind::Value => None,
            DataKind::Map => Some(0xFF),
            DataKind::Redis => Some(0xFE),
        }
    }

    fn of_prefix(first: Option<u8>) -> DataKind {
        DataKind::VARIANTS.iter().copied().find(|kind| kind.prefix() == first).unwrap_or(DataKind::Value)
    }

    fn stored_bucket(self, name: &[u8]) -> Vec<u8> {
        [self.prefix().as_slice(), name].concat()
    }
}

impl Key {
    /// The address of a map.
    pub fn map(bucket: impl Into<Bytes>, key: impl Into<Bytes>) -> Self {
        Key::with_prefix(DataKind::Map.prefix().as_slice(), &bucket.into(), &key.into())
    }

    /// The address of a Redis key.
    pub fn redis(bucket: &[u8], key: impl Into<Bytes>) -> Self {
        Key::with_prefix(DataKind::Redis.prefix().as_slice(), bucket, &key.into())
    }

    /// What [`Key::bucket`] is for each kind of data in a bucket.
    pub(crate) fn stored_buckets(name: &[u8]) -> impl Iterator<Item = Vec<u8>> {
        DataKind::VARIANTS.iter().map(move |kind| kind.stored_bucket(name))
    }

    pub(crate) fn kind(&self) -> DataKind {
        DataKind::of_prefix(self.bucket().first().copied())
    }

    /// Whether this is the address of a map.
    pub fn is_map(&self) -> bool {
        self.kind() == DataKind::Map
    }

    /// Whether this is the address of a Redis key.
    pub fn is_redis(&self) -> bool {
        self.kind() == DataKind::Redis
    }

    /// Whether its state is made of items, as those of maps and Redis keys are.
    pub fn has_items(&self) -> bool {
        self.kind().has_items()
    }

    /// The name of the bucket, as clients know it.
    pub fn bucket_name(&self) -> Bytes {
        self.bucket().slice(usize::from(self.kind().prefix().is_some())..)
    }
}
