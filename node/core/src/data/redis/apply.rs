//! Writes the edits of a transaction into the state of its key. See `docs/design.md`, Redis keys.
//!
//! - A write covers all that does not show, and leaves a baseline for each count, also for an expired one. Otherwise a
//!   concurrent extension would bring them back.
//! - A write that adds an item copies its expiry entry, with the old time. So no item travels without its time to live,
//!   and `INCR` never undoes an `EXPIRE`.
//! - `EXPIRE` and `PERSIST` write only expiry entries, so a session's touch never undoes a logout.
//! - The expiry entry of a generation that was once stored without a time to live outlasts its items. Otherwise a
//!   replica that has missed it would bring the generation back for ever.
//!
//! Invariant: a state that changes gets at least one item with the id of the request.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};
use twox_hash::XxHash3_64;

use super::draft::{Draft, Edit};
use super::view::{Generation, View};
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Dot, Expiry, Item, Part, Payload, State, Sum, Timestamp, put_actor};
use crate::data::map::whole::LEADER;
use crate::data::map::{Author, Baselines, items, payload};

/// The most expiry entries that outlast their items until reaping. The oldest stay, because a cut begins at their time.
pub(super) const LONE_EXPIRIES_MAX: usize = 256;

/// The state after the edits of `draft`, which began as the value of `view`; `None` if nothing changes.
pub(super) fn apply(before: &State, view: &View, draft: &Draft, author: Author) -> Option<State> {
    let latest = if planted(Bug::RedisTimeOnlyFromClock) { 0 } else { view.time };
    let (counter, time) = (before.top(author.actor), Timestamp::stored_after(latest, author.clock.wall_ms));
    let mut writing = Writing { before, view, author, counter, time, stays: BTreeSet::new(), new: Vec::new() };
    let edits = &draft.edits;
    let is_kept = |name: &Bytes| !edits.is_cleared && edits.names.get(name).is_none_or(|edit| !edit.removes);
    let kept = || view.shown.iter().filter(|(_, (_, name))| is_kept(name));
    writing.stays.extend(kept().map(|(dot, _)| *dot));
    if planted(Bug::WritesLeaveTheExpired) {
        writing.stays.extend(items(before).map(|(dot, ..)| dot).filter(|dot| !view.shows(*dot)));
    }
    let joined = draft.value.as_ref().filter(|_| edits.adds_items()).map(|value| {
        let current = view.current.filter(|_| !edits.is_cleared);
        current.unwrap_or_else(|| writing.new_generation(value.kind))
    });
    let continued = joined.map(|generation| writing.write_names(generation, &edits.names)).unwrap_or_default();
    writing.write_baselines(&continued);
    let chosen = edits.has_chosen_expiry.then(|| draft.expires_ms().unwrap_or(u64::MAX));
    writing.write_expiries(kept().map(|(_, (generation, _))| *generation).chain(joined).collect(), joined, chosen);
    writing.finish()
}

/// A transaction that is being written.
struct Writing<'a> {
    before: &'a State,
    view: &'a View,
    author: Author,
    /// The counter of the author's last dot.
    counter: u64,
    /// The time of all that is new.
    time: u64,
    /// The old items that are not covered.
    stays: BTreeSet<Dot>,
    new: Vec<(Dot, Payload)>,
}

impl Writing<'_> {
    fn new_generation(&self, kind: super::Type) -> Generation {
        if planted(Bug::OneGenerationForEver) {
            return Generation { born: 0, id: 0, kind };
        }
        let mut dot = BytesMut::new();
        put_actor(&mut dot, self.author.actor);
        dot.put_u64(self.counter + 1);
        Generation { born: self.time, id: XxHash3_64::oneshot(&dot), kind }
    }

    /// Returns the dots of the author's counts that go on under new ones.
    fn write_names(&mut self, generation: Generation, names: &BTreeMap<Bytes, Edit>) -> BTreeSet<Dot> {
        let own = items(self.before).filter(|(dot, ..)| dot.actor == self.author.actor && self.stays.contains(dot));
        let own: BTreeMap<&Bytes, (Dot, Sum)> = own
            .filter_map(
                |(dot, _, item)| {
                    if let Part::ActorCount(sum) = item.part { Some((&item.name, (dot, sum))) } else { None }
                },
            )
            .collect();
        let mut continued = BTreeSet::new();
        for (name, Edit { field, amount, .. }) in names {
            let name = generation.qualify(name);
            if let Some(field) = field {
                self.mint(name.clone(), Part::Field { time: self.time }, field.clone());
            }
            let Some(amount) = *amount else { continue };
            let next = Dot { actor: self.author.actor, counter: self.counter + 1 };
            let (start, total) = own.get(&name).map_or((next, 0), |(_, sum)| (sum.start, sum.total));
            continued.extend(own.get(&name).map(|(dot, _)| *dot));
            let sum = Sum { start, upto: next.counter, total: total.wrapping_add(amount) };
            self.mint(name, Part::ActorCount(sum), Bytes::new());
        }
        self.stays.retain(|dot| !continued.contains(dot));
        continued
    }

    /// Leaves a baseline for each count that goes. Only the writer of a count knows that it is over, and needs none.
    fn write_baselines(&mut self, continued: &BTreeSet<Dot>) {
        let (baselines, mut running, mut renewed) = (Baselines::of(self.before), BTreeSet::new(), BTreeSet::new());
        for (dot, _, item) in items(self.before) {
            let Part::ActorCount(sum) = item.part else { continue };
            let is_skipped = planted(Bug::NoBaselineAtExpiry) && !self.view.shows(dot);
            if self.stays.contains(&dot) || continued.contains(&dot) {
                running.insert(sum.start);
            } else if sum.start.actor != self.author.actor && baselines.share(item).is_some() && !is_skipped {
                renewed.insert(sum.start);
                self.mint(item.name.clone(), Part::Baseline(sum), Bytes::new());
            }
        }
        for (dot, _, item) in items(self.before) {
            if let Part::Baseline(seen) = item.part
                && !renewed.contains(&seen.start)
                && (seen.start.actor != self.author.actor || running.contains(&seen.start))
            {
                self.stays.insert(dot);
            }
        }
    }

    /// `living`: the generations that have items now. `joined`: that of the new ones. `chosen`: their new deadline.
    fn write_expiries(&mut self, living: BTreeSet<Generation>, joined: Option<Generation>, chosen: Option<u64>) {
        let mut renewed = BTreeSet::new();
        for generation in living.iter().copied() {
            let old = self.view.expiry_of(generation);
            let is_new = Some(generation) == joined && joined != self.view.current;
            let entry = match chosen {
                Some(until_ms) => {
                    let was_endless = until_ms == u64::MAX || (old.was_endless && !is_new);
                    Expiry { time: self.time, until_ms, was_endless }
                }
                None if is_new => Expiry::NONE,
                None if Some(generation) != joined || planted(Bug::ExpiryEntryNotCopied) => continue,
                None => Expiry { time: if planted(Bug::CopiedExpiryIsNewer) { self.time } else { old.time }, ..old },
            };
            renewed.insert(generation);
            self.mint(generation.qualify(&[]), Part::Expiry(entry), Bytes::new());
        }
        let may_outlast = self.author.actor != LEADER && !planted(Bug::LoneExpiryCovered);
        let lone = self.view.expiries.iter().filter(|(generation, entry)| {
            may_outlast && entry.was_endless && entry.until_ms < u64::MAX && !living.contains(generation)
        });
        let lone: BTreeSet<Generation> = lone.map(|(generation, _)| *generation).take(LONE_EXPIRIES_MAX).collect();
        for (dot, _, item) in items(self.before).filter(|(_, _, item)| matches!(item.part, Part::Expiry(_))) {
            let Some((generation, _)) = Generation::split(&item.name) else { continue };
            if lone.contains(&generation) || (living.contains(&generation) && !renewed.contains(&generation)) {
                self.stays.insert(dot);
            }
        }
    }

    fn finish(mut self) -> Option<State> {
        // A receipt alone is not worth a write, or a repeated delete would replace it for ever.
        let goes = |(dot, _, item): (Dot, &Payload, &Item)| !self.stays.contains(&dot) && item.part != Part::Receipt;
        if self.new.is_empty() {
            items(self.before).any(goes).then_some(())?;
            self.mint(Bytes::new(), Part::Receipt, Bytes::new());
        }
        let mut state = self.before.clone();
        state.retain(|dot, _| self.stays.contains(&dot));
        self.new.into_iter().for_each(|(dot, payload)| state.add(dot, payload));
        Some(state)
    }

    fn mint(&mut self, name: Bytes, part: Part, value: Bytes) {
        self.counter += 1;
        let item = Item { name, update_hash: self.author.update_hash, part };
        let dot = Dot { actor: self.author.actor, counter: self.counter };
        self.new.push((dot, payload(self.author.request, item, value, None)));
    }
}
