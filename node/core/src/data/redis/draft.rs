//! A key while the commands of a transaction work on it: its plain value, and the edits that have led there.
//!
//! Invariant: a method that fails changes nothing.
//! Not here: the items that the edits become (`apply`).

use std::collections::BTreeMap;

use bytes::Bytes;
use twox_hash::XxHash3_64;

use super::decimal::{Decimal, Unfit};
use super::{Fields, Frame, Interrupt, Type, Value, integer};
use crate::base::config::Limits;
use crate::base::planted::{Bug, planted};
use crate::data::map::COUNT_MAX;

const BEYOND_COUNT_MAX: &str = "increment or decrement would overflow the limit of driftkv, which is 2^53";

/// The value of a key as the next command finds it.
#[derive(Clone, Debug)]
pub(super) struct Draft {
    pub(super) value: Option<Value>,
    pub(super) edits: Edits,
    /// One moment holds for the whole transaction.
    pub(super) wall_ms: u64,
    pub(super) limits: Limits,
    /// Whether a write may be concurrent with others. It is then written even if it changes nothing here.
    pub(super) has_rivals: bool,
    /// Whether a hash, a set, a list or a sorted set has the limits of a large key.
    pub(super) may_be_large: bool,
    /// How much larger its state is than if a single write had made it, as with counts.
    pub(super) extra_bytes: usize,
    /// Whether it has written a field or a count, even if that is gone again.
    pub(super) has_written: bool,
    /// Whether it has run a pop.
    pub(super) has_popped: bool,
    /// The limit that a command has met. Redis would have run it, so the others must not take effect without it.
    pub(super) interrupt: Option<Interrupt>,
    /// An upper bound of the steps that the patterns of its scans have taken so far.
    pub(super) match_steps: usize,
    /// The expiry for a key that a command creates or replaces without one.
    pub(super) default_expires_ms: Option<u64>,
    /// Whether the running command has replaced the key, or has found none.
    pub(super) is_new: bool,
    /// What its scripts have published, and the size of that.
    pub(super) messages: Vec<Frame>,
    pub(super) message_bytes: usize,
    /// It is in the names of the elements that it pushes, and no concurrent write has the same.
    pub(super) tag: u64,
    /// The state of its random choices.
    pub(super) seed: u64,
    /// The fields of a missing key.
    no_fields: Fields,
}

/// What a transaction has done to the value that it found.
#[derive(Clone, Debug, Default)]
pub(super) struct Edits {
    /// All that it found is gone. What it has written since belongs to a new generation.
    pub(super) is_cleared: bool,
    pub(super) names: BTreeMap<Bytes, Edit>,
    pub(super) has_chosen_expiry: bool,
}

/// What it has done to one name, in this order.
#[derive(Clone, Debug, Default)]
pub(super) struct Edit {
    pub(super) removes: bool,
    pub(super) field: Option<Bytes>,
    pub(super) amount: Option<i64>,
    /// The decimal places that go with the amount, as [`Decimal::parts`] has them.
    pub(super) fraction: Option<i64>,
    /// Whether the transaction has brought the name. Its remove then leaves no edit, so edits stay within the limits too.
    is_new: bool,
}

impl Edits {
    fn of(&mut self, name: Bytes, is_known: bool) -> &mut Edit {
        self.names.entry(name).or_insert(Edit { is_new: !is_known, ..Edit::default() })
    }

    /// A delete is an edit even if it has found no key.
    pub(super) fn is_empty(&self) -> bool {
        !self.is_cleared && self.names.is_empty() && !self.has_chosen_expiry
    }

    /// Whether they write a field or a count.
    pub(super) fn adds_items(&self) -> bool {
        self.names.values().any(|edit| edit.field.is_some() || edit.amount.is_some())
    }
}

impl Draft {
    pub(super) fn new(value: Option<Value>, wall_ms: u64, limits: Limits, has_rivals: bool) -> Draft {
        Draft {
            value,
            edits: Edits::default(),
            wall_ms,
            limits,
            has_rivals,
            may_be_large: false,
            extra_bytes: 0,
            has_written: false,
            has_popped: false,
            interrupt: None,
            match_steps: 0,
            default_expires_ms: None,
            is_new: false,
            messages: Vec::new(),
            message_bytes: 0,
            tag: 0,
            seed: 0,
            no_fields: Fields::default(),
        }
    }

    /// The fields, of which a missing key has none. Errors: the key has another type.
    pub(super) fn fields(&self, kind: Type) -> Result<&Fields, Frame> {
        match &self.value {
            None => Ok(&self.no_fields),
            Some(value) if value.kind == kind => Ok(&value.fields),
            Some(_) => Err(Frame::Error(Bytes::from_static(
                b"WRONGTYPE Operation against a key holding the wrong kind of value",
            ))),
        }
    }

    /// Errors: the key is no string.
    pub(super) fn string(&self) -> Result<Option<&Bytes>, Frame> {
        Ok(self.fields(Type::String)?.values().next())
    }

    /// Notes a limit, and returns the error for the command that has met it.
    pub(super) fn exceed(&mut self, why: impl std::fmt::Display) -> Frame {
        self.interrupt.get_or_insert(Interrupt::Limit(why.to_string()));
        Frame::error(why)
    }

    /// A random number below `count`, which is not 0.
    pub(super) fn random_below(&mut self, count: usize) -> usize {
        self.seed = XxHash3_64::oneshot(&self.seed.to_be_bytes());
        (self.seed % count as u64) as usize
    }

    pub(super) fn expires_ms(&self) -> Option<u64> {
        self.value.as_ref()?.expires_ms
    }

    /// Writes fields, and returns how many of their names are new.
    pub(super) fn put(&mut self, kind: Type, fields: BTreeMap<Bytes, Bytes>) -> Result<usize, Frame> {
        let added = self.make_room(kind, &fields)?;
        for (name, field) in fields {
            let old = self.fields_mut(kind).insert(name.clone(), field.clone());
            let is_same = matches!(kind, Type::Set | Type::SortedSet) && old.as_ref() == Some(&field);
            if !is_same || self.has_rivals {
                let edit = self.edits.of(name, old.is_some());
                (edit.removes, edit.field, edit.amount, edit.fraction) = (true, Some(field), None, None);
                self.has_written = true;
            }
        }
        Ok(added)
    }

    /// Begins a new generation with this value. To have no expiry is a choice too, which wins against older ones.
    pub(super) fn replace(
        &mut self,
        kind: Type,
        fields: BTreeMap<Bytes, Bytes>,
        expires_ms: Option<u64>,
    ) -> Result<(), Frame> {
        let mut next = Draft::new(None, self.wall_ms, self.limits, self.has_rivals);
        next.may_be_large = self.may_be_large;
        next.clear();
        next.put(kind, fields).inspect_err(|_| self.interrupt = next.interrupt.take())?;
        if expires_ms.is_some() || !planted(Bug::SetChoosesNoExpiry) {
            next.expire(expires_ms);
        }
        self.has_written |= next.value.is_some();
        (self.value, self.edits, self.is_new) = (next.value, next.edits, true);
        Ok(())
    }

    /// Adds to a number, and returns the sum. `no_number` is the error for a field that is none.
    pub(super) fn add(&mut self, kind: Type, name: &Bytes, amount: i64, no_number: &str) -> Result<i64, Frame> {
        let count = self.fields(kind)?.get(name).map_or(Some(0), |field| integer(field));
        let sum = count.ok_or_else(|| Frame::error(no_number))?.checked_add(amount);
        let sum = sum.ok_or_else(|| Frame::error("increment or decrement would overflow"))?;
        if sum.unsigned_abs().max(amount.unsigned_abs()) > COUNT_MAX {
            return Err(self.exceed(BEYOND_COUNT_MAX));
        }
        let added = self.store_sum(kind, name, sum.to_string().into())?.amount.get_or_insert(0);
        *added = added.wrapping_add(amount);
        Ok(sum)
    }

    /// The same for the text of a number that may have decimal places.
    pub(super) fn add_decimal(
        &mut self,
        kind: Type,
        name: &Bytes,
        amount: &[u8],
        no_number: &str,
    ) -> Result<Bytes, Frame> {
        let old = self.fields(kind)?.get(name).map_or(Ok(Decimal::default()), |field| Decimal::parse(field));
        let (sum, amount) = match (old, Decimal::parse(amount)) {
            (Err(Unfit::NoNumber), _) | (_, Err(Unfit::NoNumber)) => return Err(Frame::error(no_number)),
            (Err(Unfit::Infinite), _) | (_, Err(Unfit::Infinite)) => {
                return Err(Frame::error("increment would produce NaN or Infinity"));
            }
            (Ok(old), Ok(amount)) if amount.is_within(COUNT_MAX) && old.plus(amount).is_within(COUNT_MAX) => {
                (Bytes::from(old.plus(amount).to_string()), amount)
            }
            _ => return Err(self.exceed(BEYOND_COUNT_MAX)),
        };
        if self.has_rivals {
            let edit = self.store_sum(kind, name, sum.clone())?;
            let (whole, fraction) =
                Decimal::new(edit.amount.unwrap_or(0), edit.fraction.unwrap_or(0)).plus(amount).parts();
            (edit.amount, edit.fraction) = (Some(whole), Some(fraction));
        } else {
            self.put(kind, BTreeMap::from([(name.clone(), sum.clone())]))?;
        }
        Ok(sum)
    }

    /// Gives a name the result of an increment, and returns the edit that must get the amount.
    fn store_sum(&mut self, kind: Type, name: &Bytes, sum: Bytes) -> Result<&mut Edit, Frame> {
        let is_known = self.make_room(kind, &BTreeMap::from([(name.clone(), sum.clone())]))? == 0;
        self.fields_mut(kind).insert(name.clone(), sum);
        self.has_written = true;
        Ok(self.edits.of(name.clone(), is_known))
    }

    /// Removes names, and returns how many of them were there.
    pub(super) fn remove(&mut self, kind: Type, names: &[Bytes]) -> Result<usize, Frame> {
        let count = self.fields(kind)?.len();
        let Some(Value { fields, .. }) = &mut self.value else { return Ok(0) };
        for name in names {
            if fields.remove(name).is_some() && self.edits.names.remove(name).is_none_or(|edit| !edit.is_new) {
                self.edits.names.insert(name.clone(), Edit { removes: true, ..Edit::default() });
            }
        }
        let left = fields.len();
        if left == 0 {
            self.clear();
        }
        Ok(count - left)
    }

    pub(super) fn clear(&mut self) {
        (self.value, self.edits, self.extra_bytes) = (None, Edits { is_cleared: true, ..Edits::default() }, 0);
    }

    /// Chooses when a key that exists is gone; `None` is never.
    pub(super) fn expire(&mut self, expires_ms: Option<u64>) {
        if expires_ms.is_some_and(|at_ms| at_ms <= self.wall_ms) {
            return self.clear();
        }
        if let Some(value) = self.value.as_mut().filter(|it| self.has_rivals || expires_ms.or(it.expires_ms).is_some())
        {
            (value.expires_ms, self.edits.has_chosen_expiry) = (expires_ms, true);
            let edit = |field: &Bytes| Edit { removes: true, field: Some(field.clone()), ..Edit::default() };
            let again = value.fields.iter().take_while(|_| planted(Bug::ExpireWritesFields));
            self.edits.names.extend(again.map(|(name, field)| (name.clone(), edit(field))));
        }
    }

    fn fields_mut(&mut self, kind: Type) -> &mut Fields {
        &mut self.value.get_or_insert_with(|| Value::new(kind, BTreeMap::new(), None)).fields
    }

    /// Checks that `new` fits, and returns how many of its names are new. Merges may have made a key too large, so only
    /// growth is refused.
    fn make_room(&mut self, kind: Type, new: &BTreeMap<Bytes, Bytes>) -> Result<usize, Frame> {
        let fields = self.fields(kind)?;
        let (mut added, mut bytes) = (0, fields.size());
        for (name, field) in new {
            let old = fields.get(name);
            added += usize::from(old.is_none());
            bytes = bytes + name.len() + field.len() - old.map_or(0, |old| name.len() + old.len());
        }
        let (before, after) = ((fields.len(), fields.size()), (fields.len() + added, bytes));
        let [before, after] = [before, after].map(|(count, bytes)| (count, bytes + self.extra_bytes));
        let longest = new.iter().map(|(name, field)| name.len().max(field.len())).max().unwrap_or(0);
        let is_large = self.may_be_large && kind != Type::String;
        why_too_large(self.limits, is_large.then_some(longest), before, after)
            .map_or(Ok(added), |why| Err(self.exceed(why)))
    }
}

/// The size of a state with so many names and so many bytes in its names and fields, if a single write had made it.
pub(super) fn state_bytes((count, bytes): (usize, usize)) -> usize {
    const STATE_BYTES: usize = 109;
    const FIELD_BYTES: usize = 67;
    STATE_BYTES + FIELD_BYTES * count + bytes
}

/// Why a key may not grow from so many names and bytes to so many. `longest` is the size of the longest name or field
/// that it gets, if it has the limits of a large key.
fn why_too_large(
    limits: Limits,
    longest: Option<usize>,
    before: (usize, usize),
    after: (usize, usize),
) -> Option<String> {
    let Limits { value_bytes_max, state_bytes_max, .. } = limits;
    let (names_max, state) =
        (if longest.is_some() { limits.members_max } else { limits.names_max }, state_bytes(after));
    Some(match longest {
        _ if after.0 > before.0.max(names_max as usize) => {
            format!("the key would have more than {names_max} fields or members (limits.namesMax)")
        }
        None if after.1 > before.1.max(value_bytes_max as usize) => {
            format!("the key would have {} bytes; allowed are {value_bytes_max} (limits.valueBytesMax)", after.1)
        }
        Some(bytes) if bytes > value_bytes_max as usize => {
            format!("a field or member has {bytes} bytes; allowed are {value_bytes_max} (limits.valueBytesMax)")
        }
        Some(_) if state > state_bytes(before).max(state_bytes_max as usize) => {
            format!("the key would take {state} bytes; allowed are {state_bytes_max} (limits.stateBytesMax)")
        }
        _ => return None,
    })
}
