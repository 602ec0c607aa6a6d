//! The identities of the protocol: data directories, clusters, keys, partitions and requests.
//! Positions on the ring follow Dynamo (SOSP 2007) 4.2, with fixed partitions as in strategy 3 of
//! 6.2. The hash is MD5.
//!
//! Invariant: a storage key begins with the MD5 of bucket and key. So a partition is one range of
//! storage keys, and so is each leaf of its hash tree.

use std::sync::Arc;

use bytes::Bytes;
use md5::{Digest, Md5};

use crate::base::config::KEY_BYTES_CEILING;

/// The identity of a data directory. It is random, made and synced with the directory, and never
/// reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Incarnation(pub u64);

impl std::fmt::Display for Incarnation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// One run of a node. It tells a node from a copy of its disk, which has the same incarnation and may have
/// the same boot count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Process {
    /// The boot count.
    pub boot: u32,
    /// The random number of this boot; 0 if it is not known.
    pub nonce: u64,
}

impl Process {
    /// Whether nothing tells the two apart.
    pub fn may_be(self, other: Process) -> bool {
        self.boot == other.boot && (self.nonce == other.nonce || self.nonce == 0 || other.nonce == 0)
    }
}

/// The identity of a cluster, chosen at bootstrap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ClusterId(pub u128);

impl std::fmt::Display for ClusterId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// The identity of a cluster as a region. It is chosen when the region gets its name, and anew in a restore. 0 is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct RegionId(pub u64);

/// The identity of one client put, the same in all its retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct RequestId(pub u128);

impl RequestId {
    /// The id of what is written in this request's place: a retried update, or the tombstone of an expired value.
    pub fn inverted(self) -> RequestId {
        RequestId(!self.0)
    }
}

/// The number of a store commit. It grows by 1 with each commit, also across restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct CommitNo(pub u64);

/// One of Q fixed slices of the MD5 ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct PartitionId(pub u32);

impl PartitionId {
    /// The partition of the positions that begin with these 32 bits.
    pub(crate) fn at(position: u32, partitions: u32) -> PartitionId {
        PartitionId(((u64::from(position) * u64::from(partitions)) >> 32) as u32)
    }
}

/// The name of one round of reaping. Later rounds have higher marks, and none is made twice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark {
    /// The version of the layout whose members are asked.
    pub version: u64,
    /// An operation number of its first member.
    pub op: u64,
}

/// A bucket and a key in it, with the MD5 of both. It is cheap to move and to clone, and keeps no message alive.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(Arc<KeyParts>);

/// The bucket and the key are slices of the storage key.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct KeyParts {
    ring: [u8; 16],
    bucket: Bytes,
    key: Bytes,
    storage_key: Bytes,
}

/// The longest storage key: the position, a length, the byte of its kind, and the longest bucket and key that can be
/// configured.
const STORAGE_KEY_BYTES_MAX: usize = 21 + 2 * KEY_BYTES_CEILING as usize;

impl Key {
    /// Hashes `bucket` and `key`, each prefixed with its length (u32, big endian).
    pub fn new(bucket: impl Into<Bytes>, key: impl Into<Bytes>) -> Self {
        Key::with_prefix(&[], &bucket.into(), &key.into())
    }

    /// The same for a bucket whose stored bytes are `prefix` and then `name`.
    pub(super) fn with_prefix(prefix: &[u8], name: &[u8], key: &[u8]) -> Key {
        let bucket_len = prefix.len() + name.len();
        let [bucket_header, key_header] = [bucket_len, key.len()].map(|len| (len as u32).to_be_bytes());
        let mut md5 = Md5::new();
        [&bucket_header, prefix, name, &key_header, key].into_iter().for_each(|part| md5.update(part));
        let ring: [u8; 16] = md5.finalize().into();
        let storage_key = Bytes::from([&ring[..], &bucket_header, prefix, name, key].concat());
        let (bucket, key) = (storage_key.slice(20..20 + bucket_len), storage_key.slice(20 + bucket_len..));
        Key(Arc::new(KeyParts { ring, bucket, key, storage_key }))
    }

    /// The bucket's bytes, as they are stored and hashed.
    pub fn bucket(&self) -> &Bytes {
        &self.0.bucket
    }

    /// The key's bytes.
    pub fn key(&self) -> &Bytes {
        &self.0.key
    }

    /// The position on the ring.
    pub fn position(&self) -> u128 {
        u128::from_be_bytes(self.0.ring)
    }

    /// The partition that holds this key, out of `partitions` (a power of two). The top bits of the
    /// position name it.
    pub fn partition(&self, partitions: u32) -> PartitionId {
        PartitionId::at((self.position() >> 96) as u32, partitions)
    }

    /// The key by which the store orders records: `md5 (16) | bucket length (u32) | bucket | key`.
    pub fn storage_key(&self) -> Bytes {
        self.0.storage_key.clone()
    }

    /// Reads a storage key back. Returns `None` if it is too short, longer than any key may be, or
    /// does not match its MD5.
    pub fn from_storage_key(bytes: &Bytes) -> Option<Self> {
        let bucket_len = u32::from_be_bytes(bytes.get(16..20)?.try_into().ok()?) as usize;
        let split = 20usize.checked_add(bucket_len)?;
        if bytes.len() < split || bytes.len() > STORAGE_KEY_BYTES_MAX {
            return None;
        }
        let key = Key::with_prefix(&[], bytes.get(20..split)?, bytes.get(split..)?);
        (bytes.get(..16)? == key.0.ring).then_some(key)
    }
}

/// The shortest position that is above the storage key `last`, and not above the greater one `next`. It is padded
/// with zeros. A listing goes on there, so that its client learns neither of the two keys.
pub fn position_between(last: &[u8], next: &[u8]) -> Bytes {
    let equal_count = last.iter().zip(next).take_while(|(a, b)| a == b).count();
    let mut position: Vec<u8> = next.iter().take(equal_count).copied().collect();
    position.push(match (last.get(equal_count), next.get(equal_count)) {
        // The bits after the first one that differs are dropped.
        (Some(a), Some(b)) => b & (u8::MAX << (a ^ b).ilog2()),
        _ => 0,
    });
    position.resize(position.len().max(16), 0);
    position.into()
}
