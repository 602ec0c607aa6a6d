//! Writes one update into the state of a map. See `docs/design.md`, Maps.
//!
//! - A put covers the fields of its name, and adds one with a later time.
//! - An increment covers the author's own tally, and adds it again with the new sum. A retry adds a doubt instead.
//! - A remove covers the field and the shares of its name, and leaves a baseline for each tally.
//!
//! Invariants: an update leaves at least one item, so that its retry is recognised. A refused one changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::{Baselines, COUNT_MAX, Content, Edit, Update, counts, entries, expiry, items, part_of, payload, tally_of};
use crate::base::config::Limits;
use crate::base::id::RequestId;
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::data::causality::{Actor, Dot, Item, Part, Payload, State, Sum, next_time};

/// The most doubts that one writer has in a map. The oldest stay, because real doubles arise when a fault begins.
pub(super) const DOUBTS_MAX: usize = 256;

/// Who writes an update, and when.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Author {
    /// The state must know all its earlier events.
    pub(crate) actor: Actor,
    pub(crate) request: RequestId,
    pub(crate) update_hash: u64,
    /// Whether an earlier attempt may exist, of which nothing was found.
    pub(crate) is_retry: bool,
    pub(crate) wall_ms: u64,
    /// The expiry of new fields and counters.
    pub(crate) expires_ms: Option<u64>,
    pub(crate) doubting: Doubting,
}

/// The clock by which a writer knows the age of its doubts.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Doubting {
    pub(crate) now: Time,
    /// Repair has had enough time to settle the doubts from before this time.
    pub(crate) old_before: Time,
}

/// An update that was written.
#[derive(Debug)]
pub(crate) struct Applied {
    pub(crate) state: State,
    pub(crate) has_added_doubts: bool,
    /// Whether a retry went into a tally, because the author has too many doubts.
    pub(crate) has_lacked_room: bool,
}

/// Why an update is not written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    ChangeCount(usize),
    NamedTwice { index: usize },
    NameTooLong { bytes: u64 },
    Amount { index: usize },
    Count { count: i64 },
    TooManyNames { names: u32 },
    TooLarge { bytes: u64 },
}

/// The items of one name.
type Named = Vec<(Dot, Payload)>;

/// The state after `update`, which has passed [`Update::check`].
/// Errors: it would let the map or one of its counts grow beyond a limit.
pub(crate) fn apply(before: &State, update: &Update, author: Author, limits: &Limits) -> Result<Applied, Refusal> {
    let (mut state, mut writing) = (before.clone(), Writing::new(before, author));
    let mut named: BTreeMap<&Bytes, Named> = update.changes().iter().map(|change| (&change.name, Vec::new())).collect();
    let mut stays = BTreeSet::new();
    for (dot, payload, item) in items(before).filter(|(_, payload, _)| writing.is_needed(payload)) {
        if *update == Update::Clear {
            named.entry(&item.name).or_default();
        }
        match named.get_mut(&item.name) {
            Some(items) => items.push((dot, payload.clone())),
            None => drop(stays.insert(dot)),
        }
    }
    if *update == Update::Clear {
        named.iter_mut().for_each(|(name, items)| writing.remove(name, items));
    }
    for change in update.changes() {
        let items = named.entry(&change.name).or_default();
        match &change.edit {
            Edit::Put(value) => writing.put(&change.name, items, value),
            Edit::Add(amount) => writing.add(&change.name, items, *amount),
            Edit::Remove => writing.remove(&change.name, items),
        }
    }
    let (old, mut new): (Named, Named) = named.into_values().flatten().partition(|(dot, _)| before.knows(*dot));
    stays.extend(old.iter().map(|(dot, _)| *dot));
    state.retain(|dot, _| stays.contains(&dot));
    new.sort_unstable_by_key(|(dot, _)| *dot);
    new.into_iter().for_each(|(dot, payload)| state.add(dot, payload));
    writing.finish(&mut state, before);
    if update.grows() {
        check_size(before, &state, author.wall_ms, limits)?;
        check_counts(before, &state, author.wall_ms, update)?;
    }
    Ok(Applied { state, has_added_doubts: writing.has_added_doubts, has_lacked_room: writing.has_lacked_room })
}

/// An update that is being written.
struct Writing {
    author: Author,
    baselines: Baselines,
    /// The counter of the author's last dot.
    counter: u64,
    /// How many doubts the author has.
    doubts: usize,
    has_added_doubts: bool,
    has_lacked_room: bool,
}

impl Writing {
    fn new(state: &State, mut author: Author) -> Writing {
        // Under the same id, one dot of a retry would pass for the first attempt, and cancel the others.
        if author.is_retry && !planted(Bug::RetryKeepsRequestId) && !planted(Bug::RetryJoinsTally) {
            author.request = author.request.inverted();
        }
        let is_own_doubt = |(dot, payload, item): &(Dot, &Payload, &Item)| {
            dot.actor == author.actor && matches!(item.part, Part::Doubt { .. }) && payload.lives(author.wall_ms)
        };
        let (counter, doubts) = (state.top(author.actor), items(state).filter(is_own_doubt).count());
        let baselines = Baselines::of(state);
        Writing { author, baselines, counter, doubts, has_added_doubts: false, has_lacked_room: false }
    }

    /// Any update covers receipts, and what has expired or is dead.
    fn is_needed(&self, payload: &Payload) -> bool {
        matches!(part_of(payload), Some(Part::Baseline(_))) || self.baselines.lives_until(payload) > self.author.wall_ms
    }

    fn put(&mut self, name: &Bytes, items: &mut Named, value: &Bytes) {
        let time = next_time(items.iter().map(|(_, payload)| payload), self.author.wall_ms);
        items.retain(|(_, payload)| payload.time().is_none());
        items.push(self.mint(name, Part::Field { time }, value.clone(), self.author.expires_ms));
    }

    fn remove(&mut self, name: &Bytes, items: &mut Named) {
        let tallies: Vec<Sum> = items.iter().filter_map(|(_, payload)| tally_of(payload)).collect();
        let is_renewed = |seen: Sum| tallies.iter().any(|tally| tally.start == seen.start);
        items.retain(|(_, payload)| matches!(part_of(payload), Some(Part::Baseline(seen)) if !is_renewed(seen)));
        for tally in tallies.into_iter().filter(|_| !planted(Bug::NoBaseline)) {
            items.push(self.mint(name, Part::Baseline(tally), Bytes::new(), None));
        }
    }

    fn add(&mut self, name: &Bytes, items: &mut Named, amount: i64) {
        let own = items.iter().find(|(dot, payload)| self.may_continue(*dot) && tally_of(payload).is_some()).cloned();
        let shares = items.iter().filter(|(_, p)| matches!(part_of(p), Some(Part::Tally(_) | Part::Doubt { .. })));
        let latest = shares.map(|(_, payload)| payload.lives_until()).max().map(expiry);
        let known = own.as_ref().map(|(_, payload)| payload.expires_ms).or(latest);
        let expires_ms = known.filter(|_| !planted(Bug::ExpirySlides)).unwrap_or(self.author.expires_ms);

        let joined = self.take_old_doubts(items, expires_ms);
        let doubts = self.author.is_retry && !planted(Bug::RetryJoinsTally);
        let is_doubt = doubts && self.doubts < DOUBTS_MAX;
        if joined.is_some() || !is_doubt {
            let more = joined.unwrap_or(0).wrapping_add(if is_doubt { 0 } else { amount });
            let next = Dot { actor: self.author.actor, counter: self.counter + 1 };
            let so_far = own.as_ref().and_then(|(_, payload)| tally_of(payload));
            let (start, total) = so_far.map_or((next, 0), |sum| (sum.start, sum.total));
            items.retain(|item| Some(item) != own.as_ref());
            let tally = Part::Tally(Sum { start, upto: next.counter, total: total.wrapping_add(more) });
            items.push(self.mint(name, tally, Bytes::new(), expires_ms));
        }
        if is_doubt {
            items.push(self.mint(name, Part::Doubt { amount, at: self.author.doubting.now }, Bytes::new(), expires_ms));
            self.doubts += 1;
        }
        self.has_added_doubts |= is_doubt;
        self.has_lacked_room |= doubts && !is_doubt;
    }

    /// A tally ends with its epoch, because only within an epoch does a node know whether it is over.
    fn may_continue(&self, dot: Dot) -> bool {
        dot.actor == self.author.actor
            || (planted(Bug::TallyOutlivesEpoch) && dot.actor.incarnation == self.author.actor.incarnation)
    }

    /// Takes out the author's old doubts of this expiry, and returns their sum. Two nodes must not take the same one.
    fn take_old_doubts(&mut self, items: &mut Named, expires_ms: Option<u64>) -> Option<i64> {
        let mut sum = None;
        items.retain(|(dot, payload)| {
            let Some(Part::Doubt { amount, at }) = part_of(payload) else { return true };
            let is_own = dot.actor == self.author.actor;
            let is_old = at < self.author.doubting.old_before && payload.expires_ms == expires_ms;
            let joins = is_old && (is_own || planted(Bug::ForeignDoubtsJoin));
            if joins {
                sum = Some(amount.wrapping_add(sum.unwrap_or(0)));
                self.doubts -= usize::from(is_own);
            }
            !joins
        });
        sum
    }

    /// Covers the baselines of the author's tallies that are over, and leaves a receipt if nothing else is new.
    fn finish(&mut self, state: &mut State, before: &State) {
        let running: BTreeSet<Dot> = state.dots().filter_map(|(_, p)| tally_of(p)).map(|sum| sum.start).collect();
        state.retain(|dot, payload| {
            let Some(Part::Baseline(seen)) = part_of(payload) else { return true };
            // Only the writer of a tally knows that it is over.
            let knows =
                seen.start.actor == self.author.actor || (planted(Bug::BaselineCoveredByAnyone) && before.knows(dot));
            running.contains(&seen.start) || !knows
        });
        if state.dots().all(|(dot, _)| before.knows(dot)) && !planted(Bug::NoReceipt) {
            let (dot, receipt) = self.mint(&Bytes::new(), Part::Receipt, Bytes::new(), None);
            state.add(dot, receipt);
        }
    }

    fn mint(&mut self, name: &Bytes, part: Part, value: Bytes, expires_ms: Option<u64>) -> (Dot, Payload) {
        let Author { actor, request, update_hash, .. } = self.author;
        self.counter += 1;
        let item = Item { name: name.clone(), update_hash, part };
        (Dot { actor, counter: self.counter }, payload(request, item, value, expires_ms))
    }
}

/// Merges may have made a map too large, so only growth is refused. Tallies do not count, or crashes could block a
/// counter.
fn check_size(before: &State, after: &State, wall_ms: u64, limits: &Limits) -> Result<(), Refusal> {
    let (names_max, bytes_max) = (limits.names_max, u64::from(limits.value_bytes_max));
    if after.dots().count() <= names_max as usize && after.size() as u64 <= bytes_max {
        return Ok(());
    }
    let (names, bytes) = size_of(after, wall_ms);
    if names <= names_max && bytes <= bytes_max {
        return Ok(());
    }
    match size_of(before, wall_ms) {
        (had, _) if names > had.max(names_max) => Err(Refusal::TooManyNames { names }),
        (_, had) if bytes > had.max(bytes_max) => Err(Refusal::TooLarge { bytes }),
        _ => Ok(()),
    }
}

/// How many names a read shows, and how many bytes they and their fields have.
fn size_of(state: &State, wall_ms: u64) -> (u32, u64) {
    let mut entries = entries(state, wall_ms);
    entries.dedup_by(|a, b| a.name == b.name);
    let field_bytes = |content: &Content| if let Content::Value(value) = content { value.len() } else { 0 };
    (entries.len() as u32, entries.iter().map(|entry| (entry.name.len() + field_bytes(&entry.content)) as u64).sum())
}

/// Concurrent increments may have taken a count too far, so a step back is allowed.
fn check_counts(before: &State, after: &State, wall_ms: u64, update: &Update) -> Result<(), Refusal> {
    for entry in counts(after, wall_ms, update) {
        let Content::Count(count) = entry.content else { continue };
        if count.unsigned_abs() <= COUNT_MAX {
            continue;
        }
        let had = counts(before, wall_ms, update).into_iter().find(|had| had.name == entry.name).map(|had| had.content);
        if !matches!(had, Some(Content::Count(had)) if had.unsigned_abs() >= count.unsigned_abs()) {
            return Err(Refusal::Count { count });
        }
    }
    Ok(())
}
