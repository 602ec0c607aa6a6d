//! Shortcuts for the usual state of a string or counter, which needs no [`View`](super::View).
//! Invariant: each gives what the general rules would. A property test compares them.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::generation::{Generation, is_fraction};
use super::view::version_of;
use super::{Snapshot, Type, Value};
use crate::data::causality::{Dot, Part, Payload, State};
use crate::data::map::{expiry, is_wasteful};

/// A state with only two items of one generation: a field or a whole count, and an expiry entry.
pub(super) struct Plain<'a> {
    dot: Dot,
    payload: &'a Payload,
    count: Option<i64>,
    until_ms: u64,
    writers_without_dots: usize,
}

impl Plain<'_> {
    pub(super) fn of(state: &State) -> Option<Plain<'_>> {
        let mut dots = state.dots();
        let ((dot, payload), (entry_dot, entry)) = (dots.next()?, dots.next()?);
        let (item, entry) = (payload.item()?, entry.item()?);
        let (count, until_ms) = match (item.part, entry.part) {
            (Part::Field { .. }, Part::Expiry(entry)) => (None, entry.until_ms),
            (Part::ActorCount(count), Part::Expiry(entry)) => (Some(count.total), entry.until_ms),
            _ => return None,
        };
        let is_string =
            item.name == entry.name && Generation::of(&item.name)?.kind == Type::String && !is_fraction(&item.name);
        let writers_without_dots = state.writer_count() - 1 - usize::from(dot.actor != entry_dot.actor);
        (is_string && payload.lives_until() == u64::MAX && dots.next().is_none()).then_some(Plain {
            dot,
            payload,
            count,
            until_ms,
            writers_without_dots,
        })
    }

    /// The same as [`super::read`].
    pub(super) fn read(&self, wall_ms: u64) -> Snapshot {
        let text = self.count.map(|count| count.to_string().into()).or_else(|| self.payload.value.clone());
        let value_of = |text| Value::new(Type::String, BTreeMap::from([(Bytes::new(), text)]), expiry(self.until_ms));
        let value = text.filter(|_| self.until_ms > wall_ms).map(value_of);
        Snapshot {
            version: value.as_ref().map_or(0, |value| version_of(value, [self.dot].iter(), &[])),
            value,
            wall_ms,
        }
    }

    /// The same as [`super::reap::reapable_at`].
    pub(super) fn reapable_at(&self, garbage_max: usize) -> Option<u64> {
        if is_wasteful(self.writers_without_dots, 2, garbage_max) { Some(0) } else { expiry(self.until_ms) }
    }
}
