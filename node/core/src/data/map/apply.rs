//! Writes one update into the state of a map. See `docs/design.md`, Maps.
//!
//! - A put covers the fields of its name, and adds one with a later time. All fields of an update share that time.
//! - An increment covers the author's own per-actor count, and adds it again with the new sum. A retry
//!   adds a provisional increment instead.
//! - A remove covers the field and the shares of its name, and leaves a baseline for each per-actor count.
//! - An imported count is a provisional increment whose id is made from its name and amount, so that
//!   equal ones cancel each other.
//!
//! Invariants: an update leaves at least one item, so that its retry is recognised. A refused one changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use twox_hash::XxHash3_128;

use super::whole::LEADER;
use super::{
    Baselines, COUNT_MAX, Content, Edit, Update, actor_count_of, counts, entries, expiry, items, part_of, payload,
};
use crate::base::config::Limits;
use crate::base::id::RequestId;
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::data::causality::{Actor, Dot, HybridClock, Item, Part, Payload, State, Sum};

/// The most young provisional increments that one writer has in a map. The oldest stay, because real
/// doubles arise when a fault begins.
pub(super) const PROVISIONALS_MAX: usize = 256;
/// A counter with so many provisional increments and no per-actor count gets an empty one with the next.
const LONE_PROVISIONALS_MAX: usize = 3;
/// The `update_hash` of an imported count. No update has it.
pub(crate) const IMPORTED: u64 = 0;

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
    pub(crate) provisional_clock: ProvisionalClock,
    pub(crate) clock: HybridClock,
}

/// The clock by which a writer knows the age of its provisional increments.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ProvisionalClock {
    pub(crate) now: Time,
    /// Repair has had enough time to settle the provisional increments from before this time.
    pub(crate) old_before: Time,
    /// Whether the dedup record of a first attempt may be on its way with a move, or be in another region. No
    /// provisional increment joins a per-actor count then.
    pub(crate) may_lack_attempts: bool,
}

/// An update that was written.
#[derive(Debug)]
pub(crate) struct Applied {
    pub(crate) state: State,
    pub(crate) has_added_provisionals: bool,
    /// Whether a retry went into a per-actor count, because the author has too many provisional increments.
    pub(crate) has_lacked_space: bool,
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
    StateTooLarge { bytes: u64 },
}

/// The items of one name.
type Named = Vec<(Dot, Payload)>;

/// The state after `update`, which has passed [`Update::check`].
/// Errors: it would let the map or one of its counts grow beyond a limit.
pub(crate) fn apply(before: &State, update: &Update, author: Author, limits: &Limits) -> Result<Applied, Refusal> {
    let applied = write(before, update, author)?;
    if let Some(limits) = limits_for(update, limits) {
        check_size(before, &applied.state, author.wall_ms, &limits)?;
    }
    Ok(applied)
}

/// The same for a map that may be large. It is marked as such if it passes the limits of a small one.
pub(crate) fn apply_up_to_large(
    before: &State,
    update: &Update,
    author: Author,
    limits: &Limits,
) -> Result<Applied, Refusal> {
    let mut applied = write(before, update, author)?;
    let Some(limits) = limits_for(update, limits) else { return Ok(applied) };
    let is_small = check_size(before, &applied.state, author.wall_ms, &limits).is_ok();
    let names = |state: &State| if is_small { 0 } else { size_of(state, author.wall_ms).0 as usize };
    check_large_size((names(before), before.size()), (names(&applied.state), applied.state.size()), &limits)?;
    if !is_small {
        applied.state.mark_large();
    }
    Ok(applied)
}

/// The limits within which `update` must stay; `None` if it only removes.
pub(super) fn limits_for(update: &Update, limits: &Limits) -> Option<Limits> {
    let is_import = update.imports() && !planted(Bug::ImportKeepsLimits);
    update.grows().then(|| if is_import { limits.for_imports() } else { *limits })
}

/// Refuses to let a large map grow from so many names and bytes of state to so many.
pub(super) fn check_large_size(before: (usize, usize), after: (usize, usize), limits: &Limits) -> Result<(), Refusal> {
    match after {
        (names, _) if names > before.0.max(limits.members_max as usize) => {
            Err(Refusal::TooManyNames { names: names as u32 })
        }
        (_, bytes) if bytes > before.1.max(limits.state_bytes_max as usize) => {
            Err(Refusal::StateTooLarge { bytes: bytes as u64 })
        }
        _ => Ok(()),
    }
}

/// The state after `update`, whatever its size. Errors: a count would pass its limit.
pub(super) fn write(before: &State, update: &Update, author: Author) -> Result<Applied, Refusal> {
    let (mut state, mut writing) = (before.clone(), Writing::new(before, author));
    let mut named: BTreeMap<&Bytes, Named> = update.changes().iter().map(|change| (&change.name, Vec::new())).collect();
    let mut piled = if update.grows() { writing.names_with_old_provisionals(before) } else { BTreeSet::new() };
    piled.retain(|name| !named.contains_key(name));
    named.extend(piled.iter().map(|name| (*name, Vec::new())));
    let mut goes = BTreeSet::new();
    for (dot, payload, item) in items(before).filter(|(_, payload, _)| writing.is_needed(payload)) {
        if *update == Update::Clear {
            named.entry(&item.name).or_default();
        }
        if let Some(items) = named.get_mut(&item.name) {
            items.push((dot, payload.clone()));
            goes.insert(dot);
        }
    }
    if *update == Update::Clear {
        named.iter_mut().for_each(|(name, items)| writing.remove(name, items));
    }
    for name in piled {
        writing.add(name, named.entry(name).or_default(), None);
    }
    // With a time for each field, two concurrent updates could each win one of them.
    let replaced = update.changes().iter().filter_map(|change| named.get(&change.name)).flatten();
    writing.time = author.clock.after(replaced.map(|(_, payload)| payload));
    for change in update.changes() {
        let items = named.entry(&change.name).or_default();
        match &change.edit {
            Edit::Put(value) => writing.put(&change.name, items, value),
            Edit::Add(amount) => writing.add(&change.name, items, Some(*amount)),
            Edit::Import { content, overwrites } => writing.import(&change.name, items, content, *overwrites),
            Edit::Remove => writing.remove(&change.name, items),
        }
    }
    let (old, mut new): (Named, Named) = named.into_values().flatten().partition(|(dot, _)| before.knows(*dot));
    for (dot, _) in &old {
        goes.remove(dot);
    }
    state.retain(|dot, payload| writing.is_needed(payload) && !goes.contains(&dot));
    new.sort_unstable_by_key(|(dot, _)| *dot);
    new.into_iter().for_each(|(dot, payload)| state.add(dot, payload));
    writing.finish(&mut state, before);
    if update.grows() {
        check_counts(before, &state, author.wall_ms, update)?;
    }
    Ok(Applied {
        state,
        has_added_provisionals: writing.has_added_provisionals,
        has_lacked_space: writing.has_lacked_space,
    })
}

/// An update that is being written.
struct Writing {
    author: Author,
    baselines: Baselines,
    /// The counter of the author's last dot.
    counter: u64,
    /// The time of the new fields.
    time: u64,
    /// How many young provisional increments of retries the author has.
    provisionals: usize,
    has_added_provisionals: bool,
    has_lacked_space: bool,
}

impl Writing {
    fn new(state: &State, mut author: Author) -> Writing {
        // Under the same id, one dot of a retry would pass for the first attempt, and cancel the others.
        if author.is_retry && !planted(Bug::RetryKeepsRequestId) && !planted(Bug::RetryJoinsActorCount) {
            author.request = author.request.inverted();
        }
        let is_own_provisional = |(dot, payload, item): &(Dot, &Payload, &Item)| {
            let Part::Provisional { at, .. } = item.part else { return false };
            let is_young = at >= author.provisional_clock.old_before || planted(Bug::OldProvisionalsKeepSpace);
            dot.actor == author.actor && is_young && item.update_hash != IMPORTED && payload.lives(author.wall_ms)
        };
        let (counter, provisionals) = (state.top(author.actor), items(state).filter(is_own_provisional).count());
        let baselines = Baselines::of(state);
        Writing {
            author,
            baselines,
            counter,
            time: 0,
            provisionals,
            has_added_provisionals: false,
            has_lacked_space: false,
        }
    }

    /// Any update covers receipts, and what has expired or is dead.
    fn is_needed(&self, payload: &Payload) -> bool {
        matches!(part_of(payload), Some(Part::Baseline(_))) || self.baselines.lives_until(payload) > self.author.wall_ms
    }

    fn put(&mut self, name: &Bytes, items: &mut Named, value: &Bytes) {
        let own_time = || self.author.clock.after(items.iter().map(|(_, payload)| payload));
        let time = if planted(Bug::TimeForEachField) { own_time() } else { self.time };
        items.retain(|(_, payload)| payload.time().is_none());
        items.push(self.mint(name, Part::Field { time }, value.clone(), self.author.expires_ms));
    }

    fn remove(&mut self, name: &Bytes, items: &mut Named) {
        let actor_counts: Vec<Sum> = items.iter().filter_map(|(_, payload)| actor_count_of(payload)).collect();
        let is_renewed = |seen: Sum| actor_counts.iter().any(|actor_count| actor_count.start == seen.start);
        items.retain(|(_, payload)| matches!(part_of(payload), Some(Part::Baseline(seen)) if !is_renewed(seen)));
        for actor_count in actor_counts.into_iter().filter(|_| !planted(Bug::NoBaseline)) {
            items.push(self.mint(name, Part::Baseline(actor_count), Bytes::new(), None));
        }
    }

    fn import(&mut self, name: &Bytes, items: &mut Named, content: &Content, overwrites: bool) {
        let lacks = |is_kind: fn(&Payload) -> bool| overwrites || !items.iter().any(|(_, payload)| is_kind(payload));
        match content {
            Content::Value(value) if lacks(|payload| payload.time().is_some()) => self.put(name, items, value),
            Content::Count(count) if lacks(is_share) => self.import_count(name, items, *count),
            _ => {}
        }
    }

    /// Replaces the counter. Its life is never shortened.
    fn import_count(&mut self, name: &Bytes, items: &mut Named, count: i64) {
        let request = RequestId(XxHash3_128::oneshot_with_seed(count.cast_unsigned(), name));
        let request =
            if planted(Bug::ImportNamedByRequest) { RequestId(request.0 ^ self.author.request.0) } else { request };
        let ends = items.iter().filter(|(_, payload)| is_share(payload)).map(|(_, payload)| payload.lives_until());
        let expires_ms = expiry(ends.fold(self.author.expires_ms.unwrap_or(u64::MAX), u64::max));
        // An equal import stays as it is, because a third one may have been cancelled in its favour.
        let is_equal = |payload: &Payload| (payload.request, payload.expires_ms) == (request, expires_ms);
        let kept: Named = items.extract_if(.., |(_, payload)| payload.time().is_some() || is_equal(payload)).collect();
        self.remove(name, items);
        if self.author.actor == LEADER {
            items.push(self.mint_actor_count(name, None, count, expires_ms));
        } else if !kept.iter().any(|(_, payload)| is_equal(payload)) {
            let part = Part::Provisional { amount: count, at: self.author.provisional_clock.now };
            let item = Item { name: name.clone(), update_hash: IMPORTED, part };
            items.push((self.next_dot(), payload(request, item, Bytes::new(), expires_ms)));
        }
        items.extend(kept);
    }

    /// Moves the author's old provisional increments into its per-actor count, and adds `amount` if there is one.
    fn add(&mut self, name: &Bytes, items: &mut Named, amount: Option<i64>) {
        let own =
            items.iter().find(|(dot, payload)| self.may_continue(*dot) && actor_count_of(payload).is_some()).cloned();
        let shares = items.iter().filter(|(_, payload)| is_share(payload));
        let latest = shares.map(|(_, payload)| payload.lives_until()).max().map(expiry);
        let known = own.as_ref().map(|(_, payload)| payload.expires_ms).or(latest);
        let expires_ms = known.filter(|_| !planted(Bug::ExpirySlides)).unwrap_or(self.author.expires_ms);

        let joined = self.take_old_provisionals(items, expires_ms);
        let provisionals = amount.is_some() && self.author.is_retry && !planted(Bug::RetryJoinsActorCount);
        let is_provisional = provisionals && self.provisionals < PROVISIONALS_MAX;
        let joined = joined.or((is_provisional && needs_actor_count(items, expires_ms)).then_some(0));
        if let Some(more) = joined.into_iter().chain(amount.filter(|_| !is_provisional)).reduce(i64::wrapping_add) {
            items.retain(|item| Some(item) != own.as_ref());
            items.push(self.mint_actor_count(
                name,
                own.and_then(|(_, payload)| actor_count_of(&payload)),
                more,
                expires_ms,
            ));
        }
        if let Some(amount) = amount.filter(|_| is_provisional) {
            items.push(self.mint(
                name,
                Part::Provisional { amount, at: self.author.provisional_clock.now },
                Bytes::new(),
                expires_ms,
            ));
            self.provisionals += 1;
        }
        self.has_added_provisionals |= is_provisional;
        self.has_lacked_space |= provisionals && !is_provisional;
    }

    /// A per-actor count ends with its epoch, because only within an epoch does a node know whether it is over.
    fn may_continue(&self, dot: Dot) -> bool {
        dot.actor == self.author.actor
            || (planted(Bug::ActorCountOutlivesEpoch) && dot.actor.incarnation == self.author.actor.incarnation)
    }

    /// The amount of a provisional increment that may join the author's per-actor count. Two nodes must
    /// not take the same one.
    fn old_provisional(&self, dot: Dot, payload: &Payload) -> Option<i64> {
        let Part::Provisional { amount, at } = part_of(payload)? else { return None };
        let is_own = dot.actor == self.author.actor || planted(Bug::ForeignProvisionalsJoin);
        (is_own && at < self.author.provisional_clock.old_before && !self.author.provisional_clock.may_lack_attempts)
            .then_some(amount)
    }

    /// The counters with several such provisional increments. A single one is no larger than the
    /// per-actor count that it would become.
    fn names_with_old_provisionals<'a>(&self, state: &'a State) -> BTreeSet<&'a Bytes> {
        let old = items(state).filter(|(dot, payload, _)| self.old_provisional(*dot, payload).is_some());
        let mut seen = BTreeSet::new();
        old.map(|(_, _, item)| &item.name).filter(|name| !seen.insert(*name)).collect()
    }

    /// Takes out those of this expiry, and returns their sum.
    fn take_old_provisionals(&self, items: &mut Named, expires_ms: Option<u64>) -> Option<i64> {
        let amount = |(dot, p): &(Dot, Payload)| self.old_provisional(*dot, p).filter(|_| p.expires_ms == expires_ms);
        items.extract_if(.., |item| amount(item).is_some()).filter_map(|item| amount(&item)).reduce(i64::wrapping_add)
    }

    /// Covers the baselines of the author's per-actor counts that are over, and leaves a receipt if
    /// nothing else is new.
    fn finish(&mut self, state: &mut State, before: &State) {
        let running: BTreeSet<Dot> = state.dots().filter_map(|(_, p)| actor_count_of(p)).map(|sum| sum.start).collect();
        state.retain(|dot, payload| {
            let Some(Part::Baseline(seen)) = part_of(payload) else { return true };
            // Only the writer of a per-actor count knows that it is over.
            let knows =
                seen.start.actor == self.author.actor || (planted(Bug::BaselineCoveredByAnyone) && before.knows(dot));
            running.contains(&seen.start) || !knows
        });
        let is_named = state.dots().any(|(dot, payload)| payload.request == self.author.request && !before.knows(dot));
        if !is_named && !planted(Bug::NoReceipt) {
            let (dot, receipt) = self.mint(&Bytes::new(), Part::Receipt, Bytes::new(), None);
            state.add(dot, receipt);
        }
    }

    fn mint(&mut self, name: &Bytes, part: Part, value: Bytes, expires_ms: Option<u64>) -> (Dot, Payload) {
        let item = Item { name: name.clone(), update_hash: self.author.update_hash, part };
        (self.next_dot(), payload(self.author.request, item, value, expires_ms))
    }

    fn mint_actor_count(
        &mut self,
        name: &Bytes,
        so_far: Option<Sum>,
        more: i64,
        expires_ms: Option<u64>,
    ) -> (Dot, Payload) {
        let next = Dot { actor: self.author.actor, counter: self.counter + 1 };
        let (start, total) = so_far.map_or((next, 0), |sum| (sum.start, sum.total));
        let actor_count = Part::ActorCount(Sum { start, upto: next.counter, total: total.wrapping_add(more) });
        self.mint(name, actor_count, Bytes::new(), expires_ms)
    }

    fn next_dot(&mut self) -> Dot {
        self.counter += 1;
        Dot { actor: self.author.actor, counter: self.counter }
    }
}

/// Whether a counter has several provisional increments and no per-actor count. Reaping combines provisional
/// increments only with a per-actor count, and those of a writer that has restarted never become one.
fn needs_actor_count(items: &Named, expires_ms: Option<u64>) -> bool {
    let shares = || items.iter().map(|(_, payload)| payload).filter(|p| is_share(p) && p.expires_ms == expires_ms);
    shares().count() >= LONE_PROVISIONALS_MAX
        && shares().all(|p| actor_count_of(p).is_none())
        && !planted(Bug::ProvisionalsGetNoActorCount)
}

fn is_share(payload: &Payload) -> bool {
    matches!(part_of(payload), Some(Part::ActorCount(_) | Part::Provisional { .. }))
}

/// Merges may have made a map too large, so only growth is refused. Per-actor counts are exempt, or
/// crashes could block a counter.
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
pub(super) fn size_of(state: &State, wall_ms: u64) -> (u32, u64) {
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
        if !matches!(had, Some(Content::Count(had)) if (had.min(0)..=had.max(0)).contains(&count)) {
            return Err(Refusal::Count { count });
        }
    }
    Ok(())
}
