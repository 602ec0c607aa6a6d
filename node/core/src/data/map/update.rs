//! What a client asks of a map. It travels in a put, so forwards and retries need nothing new.
//!
//! `1 (u8) | grows (u8) | count (u32) | changes`. A change is `name | 0, value`, `name | 1, amount (i64)` or
//! `name | 2`. An import is `name | 3, overwrites (u8), value` or `name | 4, overwrites (u8), count (i64)`.
//! `clear` has the count `u32::MAX`.

use std::collections::BTreeSet;

use bytes::{BufMut, Bytes, BytesMut};

use super::{Content, Refusal};
use crate::base::codec::{Malformed, Reader};
use crate::base::config::Limits;
use crate::base::planted::{Bug, planted};

/// The most changes of one update.
pub const CHANGES_MAX: usize = 1_000;
/// How far amounts and counts may be from 0. Sums have 64 bits, which leaves room for concurrent increments.
pub const COUNT_MAX: u64 = 1 << 53;

const VERSION: u8 = 1;
const CLEAR: u32 = u32::MAX;

/// Changes of a map that take effect together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Update {
    /// Each of them is for another name.
    Changes(Vec<Change>),
    /// Removes all names.
    Clear,
}

/// An [`Update`] as a put carries it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedUpdate(pub(crate) Bytes);

/// What an update does to one name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// It may be empty.
    pub name: Bytes,
    /// What happens to it.
    pub edit: Edit,
}

/// What happens to a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edit {
    /// Replaces its field.
    Put(Bytes),
    /// Adds to its counter.
    Add(i64),
    /// Removes its field and its counter.
    Remove,
    /// Gives it a field or a count from an export. Equal imports of a count that miss each other count once.
    Import {
        /// What it gets.
        content: Content,
        /// Whether that replaces what it has of the same kind. Otherwise that stays.
        overwrites: bool,
    },
}

impl Update {
    /// The canonical encoding: equal updates have equal bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(64);
        out.put_u8(VERSION);
        out.put_u8(u8::from(self.grows()));
        out.put_u32(if *self == Update::Clear { CLEAR } else { self.changes().len() as u32 });
        for Change { name, edit } in self.changes() {
            out.put_u32(name.len() as u32);
            out.put_slice(name);
            match edit {
                Edit::Put(value) => {
                    out.put_u8(0);
                    out.put_u32(value.len() as u32);
                    out.put_slice(value);
                }
                Edit::Add(amount) => {
                    out.put_u8(1);
                    out.put_i64(*amount);
                }
                Edit::Remove => out.put_u8(2),
                Edit::Import { content: Content::Value(value), overwrites } => {
                    out.put_slice(&[3, u8::from(*overwrites)]);
                    out.put_u32(value.len() as u32);
                    out.put_slice(value);
                }
                Edit::Import { content: Content::Count(count), overwrites } => {
                    out.put_slice(&[4, u8::from(*overwrites)]);
                    out.put_i64(*count);
                }
            }
        }
        out.freeze()
    }

    /// Reads an encoding. Names and values share the buffer.
    pub fn decode(bytes: Bytes) -> Result<Update, Malformed> {
        let mut r = Reader::new(bytes);
        if r.u8()? != VERSION {
            return Err(Malformed("unknown version of an update"));
        }
        let grows = r.flag()?;
        let update = match r.u32()? {
            CLEAR => Update::Clear,
            count => Update::Changes((0..count).map(|_| Change::read(&mut r)).collect::<Result<_, _>>()?),
        };
        r.end()?;
        if grows == update.grows() { Ok(update) } else { Err(Malformed("an update contradicts itself")) }
    }

    /// Refuses an update that no map would take.
    pub(crate) fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        let Update::Changes(changes) = self else { return Ok(()) };
        if !(1..=CHANGES_MAX).contains(&changes.len()) {
            return Err(Refusal::ChangeCount(changes.len()));
        }
        let (mut names, mut bytes) = (BTreeSet::new(), 0);
        for (index, Change { name, edit }) in changes.iter().enumerate() {
            // A retry could otherwise remove its own first attempt, and then be cancelled by it.
            if !names.insert(name) && !planted(Bug::RemoveAndCountTogether) {
                return Err(Refusal::NamedTwice { index });
            }
            // A name that is too long by now can still be removed.
            if name.len() > limits.key_bytes_max as usize && *edit != Edit::Remove {
                return Err(Refusal::NameTooLong { bytes: name.len() as u64 });
            }
            match edit {
                Edit::Put(value) | Edit::Import { content: Content::Value(value), .. } => {
                    bytes += (name.len() + value.len()) as u64
                }
                Edit::Add(amount) if amount.unsigned_abs() > COUNT_MAX => return Err(Refusal::Amount { index }),
                Edit::Add(_) | Edit::Import { .. } => bytes += name.len() as u64,
                Edit::Remove => {}
            }
        }
        if bytes > limits.value_bytes_max.into() { Err(Refusal::TooLarge { bytes }) } else { Ok(()) }
    }

    pub(super) fn changes(&self) -> &[Change] {
        if let Update::Changes(changes) = self { changes } else { &[] }
    }

    /// The names of the counters that it adds to.
    pub(super) fn counters(&self) -> BTreeSet<&Bytes> {
        self.changes().iter().filter(|change| matches!(change.edit, Edit::Add(_))).map(|change| &change.name).collect()
    }

    /// Whether any of its changes is an import.
    pub(crate) fn imports(&self) -> bool {
        self.changes().iter().any(|change| matches!(change.edit, Edit::Import { .. }))
    }

    pub(super) fn grows(&self) -> bool {
        self.changes().iter().any(|change| change.edit != Edit::Remove)
    }
}

impl EncodedUpdate {
    /// Errors: another node has sent bytes that are no update.
    pub fn decode(&self) -> Result<Update, Malformed> {
        Update::decode(self.0.clone())
    }

    /// Whether it does nothing but remove.
    pub(crate) fn only_removes(&self) -> bool {
        self.0.get(1) == Some(&0)
    }
}

impl Change {
    fn read(r: &mut Reader) -> Result<Change, Malformed> {
        let name = r.bytes()?;
        let edit = match r.u8()? {
            0 => Edit::Put(r.bytes()?),
            1 => Edit::Add(r.u64()?.cast_signed()),
            2 => Edit::Remove,
            3 => Edit::Import { overwrites: r.flag()?, content: Content::Value(r.bytes()?) },
            4 => Edit::Import { overwrites: r.flag()?, content: Content::Count(r.u64()?.cast_signed()) },
            _ => return Err(Malformed("unknown change")),
        };
        Ok(Change { name, edit })
    }
}
