//! Shortcuts for the usual state of a string or counter, which needs no search for its [`View`].
//! Invariant: each gives what the general rules would. A property test compares them.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::generation::{Generation, is_fraction};
use super::life::Life;
use super::view::{View, version_of};
use super::{Fields, Snapshot, Type, Value};
use crate::data::causality::{Dot, Expiry, Item, Part, Payload, State};
use crate::data::map::{expiry, is_wasteful};

/// A state with only two items of one generation: a field or a whole count, and an expiry entry.
pub(super) struct Plain<'a> {
    dot: Dot,
    payload: &'a Payload,
    generation: Generation,
    count: Option<i64>,
    /// The time of the field, or 0 for a count.
    time: u64,
    entry: Expiry,
    writers_without_dots: usize,
}

impl Plain<'_> {
    pub(super) fn of(state: &State) -> Option<Plain<'_>> {
        let mut dots = state.dots();
        let ((dot, payload), (entry_dot, entry)) = (dots.next()?, dots.next()?);
        let (item, Item { name, part: Part::Expiry(entry), .. }) = (payload.item()?, entry.item()?) else {
            return None;
        };
        let (count, time) = match item.part {
            Part::Field { time } => (None, time),
            Part::ActorCount(count) => (Some(count.total), 0),
            _ => return None,
        };
        let generation = Generation::of(name)?;
        let is_string = item.name == name && generation.kind == Type::String && !is_fraction(name);
        let writers_without_dots = state.writer_count() - 1 - usize::from(dot.actor != entry_dot.actor);
        let plain = Plain { dot, payload, generation, count, time, entry: *entry, writers_without_dots };
        (is_string && payload.lives_until() == u64::MAX && dots.next().is_none()).then_some(plain)
    }

    /// The same as [`super::read`].
    pub(super) fn read(&self, wall_ms: u64) -> Snapshot {
        let value = self.value(wall_ms);
        Snapshot {
            version: value.as_ref().map_or(0, |value| version_of(value, [self.dot].iter(), &[])),
            value,
            wall_ms,
        }
    }

    /// The same as [`View::of`]; `None` if the key has expired.
    pub(super) fn view(&self, wall_ms: u64) -> Option<View> {
        let (&Plain { dot, generation, entry, .. }, mut view) = (self, View::default());
        view.value = Some(self.value(wall_ms)?);
        view.shown.insert(dot, (generation, Bytes::new()));
        view.expiries.insert(generation, entry);
        let mut filled = BTreeSet::new();
        filled.insert(generation);
        view.life = Life::of(&view.expiries, &filled);
        (view.current, view.last_expiry) = (Some(generation), Some(entry));
        view.time = self.time.max(generation.born).max(entry.time);
        Some(view)
    }

    fn value(&self, wall_ms: u64) -> Option<Value> {
        let text = self.count.map(|count| count.to_string().into()).or_else(|| self.payload.value.clone());
        let fields = Fields::of_string(text.filter(|_| self.entry.until_ms > wall_ms)?);
        Some(Value { kind: Type::String, fields, expires_ms: expiry(self.entry.until_ms) })
    }

    /// The same as [`super::reap::reapable_at`].
    pub(super) fn reapable_at(&self, garbage_max: usize) -> Option<u64> {
        if is_wasteful(self.writers_without_dots, 2, garbage_max) { Some(0) } else { expiry(self.entry.until_ms) }
    }
}
