//! Writes the edits of a transaction into the state of its key. See `docs/design.md`, Redis keys.
//!
//! - A write covers all that does not show, and leaves a baseline for each count, also for an expired one. Otherwise a
//!   concurrent extension would bring them back.
//! - A transaction without edits is no write. What has expired here may have been prolonged elsewhere.
//! - `expiries` has the rules for expiry entries.
//!
//! Invariant: a state that changes gets at least one item with the id of the request.

pub(super) mod expiries;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::decimal::Decimal;
use super::draft::{Draft, Edit};
use super::generation::Generation;
use super::horizon::{birth_of, newest_birth};
use super::view::View;
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Actor, Dot, Item, Part, Payload, State, Sum, Timestamp};
use crate::data::map::{Author, Baselines, items, payload};

/// A writer drops the baselines of its own counts, but only if it hears of them. So others keep them for only so many of
/// its generations. It could go on with an earlier count only if all these had shown together with that.
const BASELINE_GENERATIONS_MAX: usize = 3;

/// The state after the edits of `draft`, which began as the value of `view`; `None` if nothing changes.
/// `is_joint`: whether all who hold the key know joint generations and end markers.
pub(super) fn apply(before: &State, view: &View, draft: &Draft, author: Author, is_joint: bool) -> Option<State> {
    if draft.edits.is_empty() && draft.has_rivals && !planted(Bug::IdleCommandCovers) {
        return None;
    }
    let latest = if planted(Bug::RedisTimeOnlyFromClock) { 0 } else { view.time };
    let (counter, time) = (before.top(author.actor), Timestamp::stored_after(latest, author.clock.wall_ms));
    let mut writing =
        Writing { before, view, author, is_joint, counter, time, stays: BTreeSet::new(), new: Vec::new() };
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
    writing.write_expiries(&kept().map(|(_, (generation, _))| *generation).chain(joined).collect(), joined, chosen);
    writing.finish(draft.has_rivals)
}

/// A transaction that is being written.
struct Writing<'a> {
    before: &'a State,
    view: &'a View,
    author: Author,
    is_joint: bool,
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
        Generation::new(self.time, Dot { actor: self.author.actor, counter: self.counter + 1 }, kind, self.is_joint)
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
        for (name, field) in names.iter().filter_map(|(name, edit)| Some((name, edit.field.clone()?))) {
            self.mint(generation.qualify(name), Part::Field { time: self.time }, field);
        }
        let mut continued = BTreeSet::new();
        for (name, amount) in amounts(generation, names, &own) {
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
        let outdated = self.outdated_generations();
        for (dot, _, item) in items(self.before) {
            if let Part::Baseline(seen) = item.part
                && !renewed.contains(&seen.start)
                && (running.contains(&seen.start)
                    || (seen.start.actor != self.author.actor
                        && !outdated.contains(&(seen.start.actor, Generation::of(&item.name)))))
            {
                self.stays.insert(dot);
            }
        }
    }

    /// The generations with baselines that each writer has left long ago.
    fn outdated_generations(&self) -> BTreeSet<(Actor, Option<Generation>)> {
        let (mut by_age, mut outdated) = (BTreeSet::new(), BTreeSet::new());
        for (_, _, item) in items(self.before).take_while(|_| self.is_joint && !planted(Bug::BaselinesPileUp)) {
            if let Part::Baseline(seen) = item.part {
                by_age.insert((seen.start.actor, seen.upto, Generation::of(&item.name)));
            }
        }
        let mut recent = BTreeMap::<Actor, BTreeSet<_>>::new();
        for (actor, _, generation) in by_age.into_iter().rev() {
            let recent = recent.entry(actor).or_default();
            if recent.len() < BASELINE_GENERATIONS_MAX {
                recent.insert(generation);
            } else if !recent.contains(&generation) {
                outdated.insert((actor, generation));
            }
        }
        outdated
    }

    fn finish(mut self, has_rivals: bool) -> Option<State> {
        // A receipt alone is not worth a write, or a repeated delete would replace it for ever.
        let goes = |(dot, _, item): (Dot, &Payload, &Item)| !self.stays.contains(&dot) && item.part != Part::Receipt;
        if self.new.is_empty() {
            items(self.before).any(goes).then_some(())?;
        }
        // An old item would not do as the witness of this birth, because a concurrent write may cover it.
        let mut born = newest_birth(self.before).filter(|_| has_rivals);
        if planted(Bug::ReceiptIgnoresState) {
            born = born.min(Some(Timestamp::stored_after(0, self.author.wall_ms)));
        }
        if !self.new.iter().any(|(_, payload)| payload.item().and_then(birth_of) >= born) {
            let name = born.map(|born| Bytes::copy_from_slice(&born.to_be_bytes()));
            self.mint(name.unwrap_or_default(), Part::Receipt, Bytes::new());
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

/// What the edits add to each of the author's `own` counts. Its fraction carries over into its whole part, and so stays
/// below one. It must leave the fractions of others alone, because concurrent writers would all carry them.
fn amounts(
    generation: Generation,
    names: &BTreeMap<Bytes, Edit>,
    own: &BTreeMap<&Bytes, (Dot, Sum)>,
) -> Vec<(Bytes, i64)> {
    let mut amounts = Vec::new();
    for (name, edit) in names {
        let Some(mut amount) = edit.amount else { continue };
        if let Some(fraction) = edit.fraction {
            let name = generation.qualify_fraction(name);
            let old = own.get(&name).filter(|_| !planted(Bug::FractionsNotCarried)).map_or(0, |(_, sum)| sum.total);
            let (carry, new) = Decimal::new(0, old).plus(Decimal::new(0, fraction)).parts();
            amount = amount.wrapping_add(carry);
            amounts.push((name, new.wrapping_sub(old)));
        }
        amounts.push((generation.qualify(name), amount));
    }
    amounts
}
