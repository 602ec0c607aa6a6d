//! The keys of the Redis API. A key is a state with the items of a map. See `docs/design.md`, Redis keys.
//!
//! - Each item belongs to a `generation` of its key. Concurrent ones form a `life`, which one *expiry entry* ends.
//! - `view` says what a read shows of a state. `commands` work on a `draft` of that, and `apply` writes their edits.
//! - A `transaction` has the commands for one key. Its coordinator reads R replicas, runs it, and writes once.
//! - `whole` holds a key in one value, for a leader. `reap` says what reaping leaves of a key, and `horizon` what eviction does.
//!
//! All functions here are pure. Invariant: states merge as bags of dots, so no rule here takes part in a merge.

mod apply;
mod commands;
mod decimal;
mod draft;
mod generation;
mod horizon;
mod life;
mod pattern;
pub(crate) mod reap;
mod transaction;
mod view;
pub(crate) mod whole;

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};

pub use commands::{COMMANDS, Call, Combine, Command, integer, memory_usage};
pub use driftkv_config::redis::{Allowance, Database, Databases};
pub(crate) use horizon::newest_birth;
pub use horizon::{is_evicted, without_evicted};
pub(crate) use life::heeds_later_entries;
pub use pattern::{Pattern, ScanOptions};
pub(crate) use transaction::{Context, Ran};
pub use transaction::{EncodedTransaction, SCRIPTS_MAX, STEPS_MAX, Step, Transaction};
pub(crate) use view::{View, describe, fraction_in};

use crate::base::codec::{Malformed, Reader, put_bytes};
pub use crate::base::frame::Frame;
pub use crate::base::script::{Interpreter, Interrupt, Invocation, Script};
use crate::data::causality::{Part, State};
use crate::data::map::{Content, Entry, items};

/// What kind of data a key holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Type {
    /// One field with the empty name.
    String,
    /// Fields with names.
    Hash,
    /// Names, whose fields are empty.
    Set,
}

/// What a read shows of a key that exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Value {
    /// Its type.
    pub kind: Type,
    /// There is at least one.
    pub fields: BTreeMap<Bytes, Bytes>,
    /// When it is gone, in milliseconds since 1970; `None` if it never expires.
    pub expires_ms: Option<u64>,
}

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
}

/// What a read at `wall_ms` shows of a key. `is_leader_mode`: whether the cluster has a leader.
pub fn read(state: &State, is_leader_mode: bool, wall_ms: u64) -> Snapshot {
    if is_leader_mode {
        return whole::read(state, wall_ms);
    }
    let view = View::of(state, wall_ms);
    Snapshot { version: view.version(), value: view.value, wall_ms }
}

/// Whether the key counts decimal places. Release 0.4.0 would skip those items, and its next write would cover them.
pub(crate) fn has_fractions(state: &State) -> bool {
    items(state).any(|(_, _, item)| matches!(item.part, Part::ActorCount(_)) && generation::is_fraction(&item.name))
}

impl Type {
    const ALL: [Type; 3] = [Type::String, Type::Hash, Type::Set];

    /// What `TYPE` calls it.
    pub fn name(self) -> &'static str {
        match self {
            Type::String => "string",
            Type::Hash => "hash",
            Type::Set => "set",
        }
    }

    fn from_number(number: u8) -> Option<Type> {
        Type::ALL.get(usize::from(number)).copied()
    }
}

impl Value {
    /// Its fields as the other APIs show those of a map.
    pub fn entries(&self) -> Vec<Entry> {
        let entry = |(name, value): (&Bytes, &Bytes)| Entry {
            name: name.clone(),
            content: Content::Value(value.clone()),
            expires_ms: self.expires_ms,
        };
        self.fields.iter().map(entry).collect()
    }

    /// Whether commands could have made it.
    pub fn is_valid(&self) -> bool {
        match self.kind {
            Type::String => self.fields.len() == 1 && self.fields.contains_key(&Bytes::new()),
            Type::Hash => !self.fields.is_empty(),
            Type::Set => !self.fields.is_empty() && self.fields.values().all(Bytes::is_empty),
        }
    }

    /// The bytes of its names and fields.
    pub fn size(&self) -> usize {
        self.fields.iter().map(|(name, value)| name.len() + value.len()).sum()
    }

    fn write(value: Option<&Value>, out: &mut BytesMut) {
        out.put_u8(u8::from(value.is_some()));
        let Some(Value { kind, fields, expires_ms }) = value else { return };
        out.put_u8(*kind as u8);
        out.put_u64(expires_ms.unwrap_or(u64::MAX));
        out.put_u32(fields.len() as u32);
        fields.iter().flat_map(|(name, value)| [name, value]).for_each(|bytes| put_bytes(out, bytes));
    }

    fn read(r: &mut Reader) -> Result<Option<Value>, Malformed> {
        if !r.flag()? {
            return Ok(None);
        }
        let kind = Type::from_number(r.u8()?).ok_or(Malformed("unknown type of a Redis key"))?;
        let expires_ms = Some(r.u64()?).filter(|at_ms| *at_ms < u64::MAX);
        let fields = (0..r.count(8)?).map(|_| Ok((r.bytes()?, r.bytes()?))).collect::<Result<_, _>>()?;
        let value = Value { kind, fields, expires_ms };
        if value.is_valid() { Ok(Some(value)) } else { Err(Malformed("the fields of a Redis key do not fit its type")) }
    }
}

impl Outcome {
    /// About how much memory it takes.
    pub fn size(&self) -> usize {
        match self {
            Outcome::Read(snapshot) => snapshot.value.as_ref().map_or(0, Value::size),
            Outcome::Ran(replies) => replies.iter().map(Frame::size).sum(),
            Outcome::Aborted | Outcome::AppliedBefore => 0,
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
        }
    }

    pub(crate) fn read(r: &mut Reader) -> Result<Outcome, Malformed> {
        match r.u8()? {
            0 => Ok(Outcome::Read(Snapshot { value: Value::read(r)?, wall_ms: r.u64()?, version: r.u128()? })),
            1 => Ok(Outcome::Ran(Frame::read_all(r, 0)?)),
            2 => Ok(Outcome::Aborted),
            3 => Ok(Outcome::AppliedBefore),
            _ => Err(Malformed("unknown outcome of a transaction")),
        }
    }
}

#[cfg(test)]
mod tests;
