//! What one write event has written, and its bytes: a value, a tombstone, or an item of a map.
//!
//! Invariant: a plain payload has the bytes that it had in every earlier release.
//! Not here: what the items of a map mean together (`map`).

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};

use super::{Dot, Timestamp, put_actor, read_actor};
use crate::base::codec::{Malformed, Reader};
use crate::base::id::RequestId;
use crate::base::time::Time;

/// The first byte after the request id says with these bits what follows.
pub(super) const HAS_VALUE: u8 = 1;
pub(super) const HAS_EXPIRING_VALUE: u8 = 2;
pub(super) const IS_TIMED: u8 = 4;
pub(super) const IS_ITEM: u8 = 8;
/// The most bytes that an item needs besides its name.
const ITEM_BYTES: usize = 4 + 8 + 1 + 44;

/// What one write event has written.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Payload {
    /// The client put that asked for it.
    pub request: RequestId,
    /// The value; `None` is a tombstone. It is empty in the items of a map that count.
    pub value: Option<Bytes>,
    /// When the value expires, in milliseconds since 1970; `None` if it never does, and for tombstones.
    pub expires_ms: Option<u64>,
    /// How it relates to the other payloads of its key.
    pub kind: Kind,
}

/// How a payload relates to the others of its key.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// It is a sibling of all others.
    #[default]
    Plain,
    /// It has this stored [`Timestamp`], and hides the values that have an earlier one.
    Timed(u64),
    /// It is a part of a map.
    Item(Arc<Item>),
}

/// A part of a map.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item {
    /// The field or counter that it belongs to.
    pub name: Bytes,
    /// The hash of the update that wrote it. A retry must have the same.
    pub update_hash: u64,
    /// What it says.
    pub part: Part,
}

/// What an item says.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The field has the value of the payload, unless another one has a later time.
    Field {
        /// As in [`Kind::Timed`].
        time: u64,
    },
    /// A per-actor count: one writer has added so much to the counter.
    ActorCount(Sum),
    /// A remove saw so much of a per-actor count.
    Baseline(Sum),
    /// A provisional increment: a retry added an amount, and its first attempt may exist elsewhere.
    Provisional {
        /// What it added.
        amount: i64,
        /// When, by a clock that only its writer can read.
        at: Time,
    },
    /// An update took place that left no other item of its request. Reaping uses one as a checkpoint.
    Receipt,
    /// The value of the payload is the state of a whole map, as a leader writes it.
    Whole,
    /// Until when the items of one generation of a Redis key show.
    Expiry(Expiry),
}

/// The time to live of one generation of a Redis key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expiry {
    /// When it was chosen, as in [`Kind::Timed`]. If nobody chose it, it is just after the entries that its writer saw, or 0.
    pub time: u64,
    /// In milliseconds since 1970; `u64::MAX` is never.
    pub until_ms: u64,
    /// Whether the generation was ever stored without a time to live.
    pub was_endless: bool,
}

impl Expiry {
    /// That of a generation for which nobody has chosen one.
    pub(crate) const NONE: Expiry = Expiry { time: 0, until_ms: u64::MAX, was_endless: true };
}

/// How far a per-actor count has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sum {
    /// The first dot of the per-actor count, which names it.
    pub start: Dot,
    /// The counter of its newest dot.
    pub upto: u64,
    /// All that was added up to there. It wraps around.
    pub total: i64,
}

impl Payload {
    /// The item, if this is a part of a map.
    pub fn item(&self) -> Option<&Item> {
        match &self.kind {
            Kind::Item(item) => Some(item),
            Kind::Plain | Kind::Timed(_) => None,
        }
    }

    /// The time of a value or field for which the last write wins.
    pub fn time(&self) -> Option<Timestamp> {
        match (&self.kind, self.item().map(|item| item.part)) {
            (&Kind::Timed(time), _) | (_, Some(Part::Field { time })) => Some(Timestamp::from_stored(time)),
            _ => None,
        }
    }

    /// An estimate of the length of the encoding with its counter, in bytes, that is never too low.
    pub(super) fn size(&self) -> usize {
        let kind = match &self.kind {
            Kind::Plain => 0,
            Kind::Timed(_) => 8,
            Kind::Item(item) => ITEM_BYTES + item.name.len(),
        };
        40 + kind + self.value.as_ref().map_or(0, Bytes::len)
    }

    pub(super) fn write(&self, out: &mut BytesMut) {
        out.put_u128(self.request.0);
        let kind = match self.kind {
            Kind::Plain => 0,
            Kind::Timed(_) => IS_TIMED,
            Kind::Item(_) => IS_ITEM,
        };
        match &self.value {
            None => out.put_u8(kind),
            Some(value) => {
                out.put_u8(kind | if self.expires_ms.is_some() { HAS_EXPIRING_VALUE } else { HAS_VALUE });
                self.expires_ms.into_iter().for_each(|at| out.put_u64(at));
                out.put_u32(value.len() as u32);
                out.put_slice(value);
            }
        }
        match &self.kind {
            Kind::Plain => {}
            Kind::Timed(time) => out.put_u64(*time),
            Kind::Item(item) => item.write(out),
        }
    }

    pub(super) fn read(r: &mut Reader) -> Result<Payload, Malformed> {
        let (request, bits) = (RequestId(r.u128()?), r.u8()?);
        let (expires_ms, value) = match bits & (HAS_VALUE | HAS_EXPIRING_VALUE) {
            0 => (None, None),
            HAS_VALUE => (None, Some(r.bytes()?)),
            HAS_EXPIRING_VALUE => (Some(r.u64()?), Some(r.bytes()?)),
            _ => return Err(Malformed("unknown payload kind")),
        };
        let kind = match bits & !(HAS_VALUE | HAS_EXPIRING_VALUE) {
            0 => Kind::Plain,
            IS_TIMED => Kind::Timed(r.u64()?),
            IS_ITEM => Kind::Item(Arc::new(Item::read(r)?)),
            _ => return Err(Malformed("unknown payload kind")),
        };
        Ok(Payload { request, value, expires_ms, kind })
    }
}

impl Item {
    fn write(&self, out: &mut BytesMut) {
        out.put_u32(self.name.len() as u32);
        out.put_slice(&self.name);
        out.put_u64(self.update_hash);
        match self.part {
            Part::Field { time } => {
                out.put_u8(0);
                out.put_u64(time);
            }
            Part::ActorCount(sum) => sum.write(1, out),
            Part::Baseline(sum) => sum.write(2, out),
            Part::Provisional { amount, at } => {
                out.put_u8(3);
                out.put_i64(amount);
                out.put_u64(at.0);
            }
            Part::Receipt => out.put_u8(4),
            Part::Whole => out.put_u8(5),
            Part::Expiry(Expiry { time, until_ms, was_endless }) => {
                out.put_u8(6);
                out.put_u64(until_ms);
                out.put_u64(time);
                out.put_u8(was_endless.into());
            }
        }
    }

    fn read(r: &mut Reader) -> Result<Item, Malformed> {
        let (name, update_hash) = (r.bytes()?, r.u64()?);
        let part = match r.u8()? {
            0 => Part::Field { time: r.u64()? },
            1 => Part::ActorCount(Sum::read(r)?),
            2 => Part::Baseline(Sum::read(r)?),
            3 => Part::Provisional { amount: r.u64()?.cast_signed(), at: Time(r.u64()?) },
            4 => Part::Receipt,
            5 => Part::Whole,
            6 => Part::Expiry(Expiry { until_ms: r.u64()?, time: r.u64()?, was_endless: r.flag()? }),
            _ => return Err(Malformed("unknown kind of item")),
        };
        Ok(Item { name, update_hash, part })
    }
}

impl Sum {
    fn write(self, kind: u8, out: &mut BytesMut) {
        out.put_u8(kind);
        put_actor(out, self.start.actor);
        out.put_u64(self.start.counter);
        out.put_u64(self.upto);
        out.put_i64(self.total);
    }

    fn read(r: &mut Reader) -> Result<Sum, Malformed> {
        let start = Dot { actor: read_actor(r)?, counter: r.u64()? };
        Ok(Sum { start, upto: r.u64()?, total: r.u64()?.cast_signed() })
    }
}
