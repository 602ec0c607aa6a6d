//! The expiry entries that a transaction writes and keeps. See `docs/design.md`, Expiries of Redis keys.
//!
//! - A write that adds an item copies the key's entry, with the old time. So no item travels without its time to live,
//!   and `INCR` never undoes an `EXPIRE`. Generations that show together all get that entry.
//! - `EXPIRE` and `PERSIST` write only entries, so a session's touch never undoes a logout.
//! - A key that has expired or is deleted leaves its entry as an *end marker*. Otherwise a replica that has missed the
//!   `EXPIRE` would bring it back for ever. A marker counts for all older generations, so the newest is enough.
//! - Release 0.4.0 heeds no markers. Beside it, each generation that was once endless keeps its own entry instead.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::Writing;
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Expiry, Part};
use crate::data::map::items;
use crate::data::map::whole::LEADER;
use crate::data::redis::generation::{End, Generation};
use crate::data::redis::life::end_of;

/// The most entries that outlast their items without an end marker. The oldest stay, because a cut begins at their time.
pub(in crate::data::redis) const LONE_EXPIRIES_MAX: usize = 256;

impl Writing<'_> {
    /// `living`: the generations that have items now. `joined`: that of the new ones. `chosen`: their new deadline.
    pub(super) fn write_expiries(
        &mut self,
        living: &BTreeSet<Generation>,
        joined: Option<Generation>,
        chosen: Option<u64>,
    ) {
        let renewed = |it: &Generation| Some((*it, self.next_entry(*it, Some(*it) == joined, chosen)?));
        let mut new: Vec<(Generation, Expiry)> = living.iter().filter_map(renewed).collect();
        let markers = if self.is_joint { self.markers(living.is_empty()) } else { Vec::new() };
        let mut kept = self.lone_entries(living, &markers);
        kept.extend(living.iter().chain(markers.iter().map(|(marker, _)| marker)));
        // An entry that had lost a tie against the key's would win it, once the generation after it has gone.
        let time = self.view.life.and(self.view.last_expiry).map(|entry| entry.time);
        let is_later = |it: &Generation| living.first().is_some_and(|oldest| oldest < it) && !living.contains(it);
        kept.retain(|it| !is_later(it) || Some(self.view.entry_of(*it).time) != time);
        new.extend(markers.into_iter().filter(|(marker, entry)| self.view.expiries.get(marker) != Some(entry)));
        for (generation, entry) in new {
            kept.remove(&generation);
            self.mint(generation.qualify(&[]), Part::Expiry(entry), Bytes::new());
        }
        for (dot, _, item) in items(self.before).filter(|(_, _, item)| matches!(item.part, Part::Expiry(_))) {
            self.stays.extend(Generation::of(&item.name).filter(|it| kept.contains(it)).map(|_| dot));
        }
    }

    /// The entry that replaces those of a living generation; `None` if they stay.
    fn next_entry(&self, generation: Generation, gains_items: bool, chosen: Option<u64>) -> Option<Expiry> {
        let view = self.view;
        let (own, is_new) = (view.entry_of(generation), gains_items && Some(generation) != view.current);
        let entry = |time, until_ms| Expiry {
            time,
            until_ms,
            was_endless: until_ms == u64::MAX || (own.was_endless && !is_new),
        };
        if let Some(until_ms) = chosen {
            return Some(entry(self.time, until_ms));
        }
        if is_new {
            // It wins against the expiries of the key's earlier lives, and loses against all that were chosen since.
            let seen = view.expiries.values().map(|it| it.time).max().filter(|_| !planted(Bug::NewKeyInheritsExpiry));
            return Some(entry(seen.map_or(0, |time| time.saturating_add(1)), u64::MAX));
        }
        let is_shared = (self.is_joint || view.life.is_some()) && !planted(Bug::JointExpiryNotCopied);
        let Expiry { time, until_ms, .. } = view.current.filter(|_| is_shared).map_or(own, |it| view.expiry_of(it));
        let differs = (time, until_ms) != (own.time, own.until_ms);
        (differs || (gains_items && !planted(Bug::ExpiryEntryNotCopied)))
            .then(|| entry(if planted(Bug::CopiedExpiryIsNewer) { self.time } else { time }, until_ms))
    }

    /// The newest end marker of each kind, among the stored ones and those for what this write covers.
    fn markers(&self, is_gone: bool) -> Vec<(Generation, Expiry)> {
        let view = self.view;
        let expired = view.last_expiry.filter(|_| view.value.is_none()).or(view.life.and_then(|life| life.previous));
        let expired = expired.filter(|_| !planted(Bug::ExpiryLeavesNoMarker));
        let deleted = view.current.filter(|_| is_gone && !planted(Bug::DeleteLeavesNoMarker));
        let deleted = deleted.map(|current| view.expiry_of(current)).filter(|entry| entry.until_ms < u64::MAX);
        let newest = |(end, new): (End, Option<(u64, Expiry)>)| {
            // With this flag, a write by the rules of 0.4.0 keeps the marker.
            let new = new.map(|(born, entry)| (Generation::marker(end, born), Expiry { was_endless: true, ..entry }));
            let stored = view.expiries.iter().filter(|(it, _)| it.marks(end)).map(|(it, entry)| (*it, *entry));
            stored.chain(new).max_by_key(|(marker, entry)| (entry.time, *marker))
        };
        let ends = [
            (End::Expired, expired.map(|entry| (end_of(entry) - 1, entry))),
            (End::Deleted, deleted.map(|entry| (self.time, entry))),
        ];
        ends.into_iter().filter_map(newest).collect()
    }

    /// The generations without items whose own entries must stay, because no marker stands for them.
    fn lone_entries(&self, living: &BTreeSet<Generation>, markers: &[(Generation, Expiry)]) -> BTreeSet<Generation> {
        let may_outlast = self.author.actor != LEADER && !planted(Bug::LoneExpiryCovered);
        let is_replaced = |it: &Generation| {
            let is_marked = markers.iter().any(|(marker, _)| marker.marks(End::Expired) && marker > it);
            self.is_joint && (it.is_joint() || is_marked) && !planted(Bug::EachWindowKeepsItsExpiry)
        };
        let lone = self.view.expiries.iter().filter(|(it, entry)| {
            may_outlast && entry.was_endless && entry.until_ms < u64::MAX && !living.contains(it) && !is_replaced(it)
        });
        lone.map(|(generation, _)| *generation).take(LONE_EXPIRIES_MAX).collect()
    }
}
