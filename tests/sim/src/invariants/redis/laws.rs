//! The laws of expiries that need no story of the key. The judge of regions checks them too.
//! Source: docs/partitions.md, Redis keys, and docs/formats.md for the names of generations.

use driftkv_core::causality::{Expiry, Part, State};
use driftkv_core::effect::{Put, Reply, Write};
use driftkv_core::redis::{self, Frame, Outcome, Step};

use crate::invariants::Invariant;
use crate::invariants::values::Broken;

/// The bytes with which the name of an item begins. A newer generation has higher ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Generation([u8; 16]);

impl Generation {
    /// That of the item with this name.
    pub fn of(name: &[u8]) -> Generation {
        Generation(*name.first_chunk().expect("the name begins with a generation"))
    }

    /// The time of its first write.
    pub fn born(self) -> u64 {
        (u128::from_be_bytes(self.0) >> 64) as u64
    }

    /// Whether it shares its expiry with concurrent generations, which none of release 0.4.0 does.
    pub fn is_joint(self) -> bool {
        self.0[8..].starts_with(b"join")
    }

    /// Whether it is the end marker of a key that has expired.
    pub fn marks_expiry(self) -> bool {
        self.0.ends_with(b"join\0\0\0\0")
    }
}

/// All expiry entries of a state.
pub fn entries(state: &State) -> impl Iterator<Item = (Generation, Expiry)> {
    state.dots().filter_map(|(_, payload)| payload.item()).filter_map(|item| match item.part {
        Part::Expiry(entry) => Some((Generation::of(&item.name), entry)),
        _ => None,
    })
}

/// The key shows one value until its deadline, and nothing afterwards. No older expiry wins against that of the newest
/// generation, which may be an end marker.
pub fn check(state: &State) -> Result<(), Broken> {
    let Some((_, last)) = entries(state).max().filter(|(generation, _)| generation.is_joint()) else { return Ok(()) };
    let read = |wall_ms| redis::read(state, false, wall_ms).value;
    let Some(value) = read(0) else { return Ok(()) };
    let until_ms = value.expires_ms.unwrap_or(u64::MAX);
    let why = if read(until_ms - 1) != Some(value) {
        "a part of the key ends before its deadline"
    } else if read(until_ms).is_some() {
        "something shows after the deadline of the key"
    } else if !entries(state).any(|(_, entry)| entry.until_ms == until_ms && entry.time >= last.time) {
        "an older expiry wins against a newer one"
    } else {
        return Ok(());
    };
    Err((Invariant::ExpiriesAreKept, why.to_owned()))
}

/// Whether the replies say that a transaction has changed nothing. It must not have written then.
pub fn is_idle(put: &Put, reply: &Reply) -> bool {
    let (Write::Transaction(sent), Reply::Redis { outcome: Outcome::Ran(replies), .. }) = (&put.write, reply) else {
        return false;
    };
    let is_idle = |(step, reply): (&Step, &Frame)| match (step, reply) {
        (Step::Command(command, _), Frame::Integer(0)) => matches!(command.name, "PEXPIRE" | "PEXPIREAT" | "HDEL"),
        _ => matches!(reply, Frame::Error(_)),
    };
    sent.decode().is_ok_and(|sent| sent.steps.iter().zip(replies).all(is_idle))
}
