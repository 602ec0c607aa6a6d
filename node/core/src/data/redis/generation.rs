//! The generations of a Redis key. The name of each item begins with one: `born (8) | id (8) | type (1)`.
//!
//! The id also says by which rules the key expires (`life`). So a state means the same to all nodes, whatever they
//! know of each other's releases, and an upgrade changes no stored key.
//! Invariant: release 0.4.0 can read all these names but those of fractions, lists and sorted sets.

use bytes::{BufMut, Bytes, BytesMut};
use twox_hash::XxHash3_64;

use super::Type;
use crate::data::causality::{Dot, put_actor};

/// The upper half of the id of a joint generation.
const JOINT: u64 = (u32::from_be_bytes(*b"join") as u64) << 32;
/// The name of a fraction has this bit in its type.
const FRACTION: u8 = 0x80;

/// What one side has made of a key. `SET` begins a generation, and so does any write that finds no key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Generation {
    /// The time of its first write, as fields have it.
    pub(super) born: u64,
    /// It comes from the hash of its first dot.
    pub(super) id: u64,
    pub(super) kind: Type,
}

/// How a key has ended. Its *end marker* is a generation that has only the last expiry entry of the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Expired = 0,
    Deleted = 1,
}

impl Generation {
    const BYTES: usize = 17;

    /// `is_joint`: whether it shares one expiry with concurrent generations.
    pub(super) fn new(born: u64, first: Dot, kind: Type, is_joint: bool) -> Generation {
        let hash = dot_hash(first);
        Generation { born, id: if is_joint { JOINT | (hash >> 32).max(End::Deleted as u64 + 1) } else { hash }, kind }
    }

    /// The end marker of a key whose last moment was `born`.
    pub(super) fn marker(end: End, born: u64) -> Generation {
        Generation { born, id: JOINT | end as u64, kind: Type::String }
    }

    pub(super) fn marks(self, end: End) -> bool {
        self.id == JOINT | end as u64
    }

    pub(super) fn is_joint(self) -> bool {
        self.id >> 32 == JOINT >> 32
    }

    /// The generation of an item.
    pub(super) fn of(name: &[u8]) -> Option<Generation> {
        let (born, rest) = name.split_first_chunk()?;
        let (id, rest) = rest.split_first_chunk()?;
        let kind = Type::from_number(rest.first()? & !FRACTION)?;
        Some(Generation { born: u64::from_be_bytes(*born), id: u64::from_be_bytes(*id), kind })
    }

    /// The generation of an item, and the name that clients know.
    pub(super) fn split(name: &Bytes) -> Option<(Generation, Bytes)> {
        Some((Generation::of(name)?, name.slice(Generation::BYTES..)))
    }

    /// What the items of `name` are called in this generation. Its expiry entry has the empty name.
    pub(super) fn qualify(self, name: &[u8]) -> Bytes {
        self.prefix(name, 0)
    }

    /// What the counts are called that hold the decimal places of `name`.
    pub(super) fn qualify_fraction(self, name: &[u8]) -> Bytes {
        self.prefix(name, FRACTION)
    }

    fn prefix(self, name: &[u8], flags: u8) -> Bytes {
        let mut out = BytesMut::with_capacity(Generation::BYTES + name.len());
        out.put_u64(self.born);
        out.put_u64(self.id);
        out.put_u8(self.kind as u8 | flags);
        out.put_slice(name);
        out.freeze()
    }
}

/// A number that no concurrent write has.
pub(super) fn dot_hash(dot: Dot) -> u64 {
    let mut bytes = BytesMut::new();
    put_actor(&mut bytes, dot.actor);
    bytes.put_u64(dot.counter);
    XxHash3_64::oneshot(&bytes)
}

/// Whether a count or baseline of this name holds decimal places.
pub(super) fn is_fraction(name: &[u8]) -> bool {
    name.get(Generation::BYTES - 1).is_some_and(|kind| kind & FRACTION != 0)
}
