//! The keys of the Redis API. A key is a state with the items of a map. See `docs/design.md`, Redis keys.
//!
//! - Each item belongs to a `generation` of its key. Concurrent ones form a `life`, which one *expiry entry* ends.
//! - `view` says what a read shows of a state. `commands` work on a `draft` of that, and `apply` writes their edits.
//! - `plain` spares the usual string the search for its view.
//! - A `value` has `fields` under names. Those of a `list` are positions, and the fields of a sorted set are a `score`.
//! - A `transaction` has the commands for one key. Its coordinator reads R replicas, runs it, and writes once.
//! - A large key has an `index`, with which a transaction touches only a slice of its state.
//! - `whole` holds a key in one value, for a leader. `reap` says what reaping leaves of a key, and `horizon` what eviction does.
//!
//! All functions here are pure. Invariant: states merge as bags of dots, so no rule here takes part in a merge.

mod apply;
mod commands;
mod decimal;
mod draft;
mod fields;
mod generation;
mod horizon;
mod index;
mod life;
mod list;
mod pattern;
mod plain;
pub(crate) mod reap;
mod score;
mod transaction;
mod value;
mod view;
pub(crate) mod whole;

use bytes::{BufMut, BytesMut};

pub use commands::{COMMANDS, Call, Combine, Command, Pop, integer, memory_usage};
pub use driftkv_config::redis::{Allowance, Database, Databases};
pub use fields::Fields;
pub(crate) use horizon::newest_birth;
pub use horizon::{is_evicted, without_evicted};
pub(crate) use index::Index;
pub(crate) use life::heeds_later_entries;
pub use pattern::{Pattern, ScanOptions};
pub(crate) use transaction::{Context, Ran};
pub use transaction::{EncodedTransaction, SCRIPTS_MAX, STEPS_MAX, Step, Transaction};
pub use value::{Type, Value};
pub(crate) use view::{View, describe, fraction_in};

use crate::base::codec::{Malformed, Reader, put_bytes};
use crate::base::feature::Feature;
pub use crate::base::frame::Frame;
pub use crate::base::script::{Interpreter, Interrupt, Invocation, Script};
use crate::data::causality::{Item, Part, State};
use generation::Generation;
use plain::Plain;

/// The answer to a read, from which commands make their replies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// `None` if the key is missing.
    pub value: Option<Value>,
    /// The wall clock by which it has not expired.
    pub wall_ms: u64,
    /// This changes with each write. `WATCH` and `RENAME` compare it. Without a leader it stands for the items that
    /// show, so reaping can change it too, and all missing keys have the same.
    pub version: u128,
}

/// What became of a request for a Redis key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was a read.
    Read(Snapshot),
    /// The transaction has run. There is one reply for each of its steps, and then a [`Frame::Push`] for each message
    /// that its scripts have published.
    Ran(Vec<Frame>),
    /// The transaction has not run, because its key has changed since it was watched.
    Aborted,
    /// An earlier attempt has applied the transaction, and nobody knows its replies.
    AppliedBefore,
    /// The read has found a large key, which only its first owner reads for such a get.
    Large,
}

/// What a read at `wall_ms` shows of a key. `is_leader_mode`: whether the cluster has a leader.
pub fn read(state: &State, is_leader_mode: bool, wall_ms: u64) -> Snapshot {
    if is_leader_mode {
        return whole::read(state, wall_ms);
    }
    if let Some(plain) = Plain::of(state) {
        return plain.read(wall_ms);
    }
    let view = View::of(state, wall_ms);
    Snapshot { version: view.version(), value: view.value, wall_ms }
}

/// The feature without which a node would skip this item, and cover it with its next write.
pub(crate) fn feature_needed(item: &Item) -> Option<Feature> {
    match item.part {
        Part::ActorCount(_) if generation::is_fraction(&item.name) => Some(Feature::FloatCounts),
        Part::Whole => whole::type_named(item)?.feature(),
        _ => Generation::of(&item.name)?.kind.feature(),
    }
}

impl Outcome {
    /// About how much memory it takes.
    pub fn size(&self) -> usize {
        match self {
            Outcome::Read(snapshot) => snapshot.value.as_ref().map_or(0, Value::size),
            Outcome::Ran(replies) => replies.iter().map(Frame::size).sum(),
            Outcome::Aborted | Outcome::AppliedBefore | Outcome::Large => 0,
        }
    }

    /// Appends its form in the answer to a forward.
    pub(crate) fn write(&self, out: &mut BytesMut) {
        match self {
            Outcome::Read(Snapshot { value, wall_ms, version }) => {
                out.put_u8(0);
                Value::write(value.as_ref(), out);
                out.put_u64(*wall_ms);
                out.put_u128(*version);
            }
            Outcome::Ran(replies) => {
                out.put_u8(1);
                Frame::write_all(replies, out);
            }
            Outcome::Aborted => out.put_u8(2),
            Outcome::AppliedBefore => out.put_u8(3),
            Outcome::Large => out.put_u8(4),
        }
    }

    pub(crate) fn read(r: &mut Reader) -> Result<Outcome, Malformed> {
        match r.u8()? {
            0 => Ok(Outcome::Read(Snapshot { value: Value::read(r)?, wall_ms: r.u64()?, version: r.u128()? })),
            1 => Ok(Outcome::Ran(Frame::read_all(r, 0)?)),
            2 => Ok(Outcome::Aborted),
            3 => Ok(Outcome::AppliedBefore),
            4 => Ok(Outcome::Large),
            _ => Err(Malformed("unknown outcome of a transaction")),
        }
    }
}

#[cfg(test)]
mod tests;
