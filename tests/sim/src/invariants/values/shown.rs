//! Compares what a read shows with the attempts that it has merged.
//! - A change shows unless a remove or a put has seen it, or it has expired (`ChangesStay`).
//! - What a remove or a put has seen does not show, unless a retry wrote it again (`RemovedForGood`).
//! - An increment counts no more often than it was written, and once in the end (`CountedOnce`).
//! - One value with a time shows. It has lost neither to a value that lives, nor to one that such a value has
//!   replaced (`LastWriteWins`).
//! - Nothing shows that has expired by the reader's clock. By a faster one, it may or may not (`ExpiriesAreKept`).
//!
//! Source: docs/values.md.

use bytes::Bytes;
use driftkv_core::causality::Payload;
use driftkv_core::map::{Content, Entry};
use driftkv_core::time::Time;

use super::attempts::fastest;
use super::story::{Attempts, NAMES, Story, Written, amount, place_of};
use super::{Broken, ValueCounts};
use crate::facts::Facts;
use crate::invariants::Invariant;
use crate::world::index;

/// What a read shows under each name.
#[derive(Debug, Default)]
pub(super) struct Shown {
    values: [Vec<Bytes>; NAMES.len()],
    counts: [i64; NAMES.len()],
}

impl Shown {
    pub fn of_map(entries: &[Entry]) -> Shown {
        let mut shown = Shown::default();
        for entry in entries {
            let name = place_of(&entry.name).expect("a map has only names that were sent");
            match &entry.content {
                Content::Value(value) => shown.values[name].push(value.clone()),
                Content::Count(count) => shown.counts[name] += count,
            }
        }
        shown
    }

    pub fn of_values(siblings: &[Payload]) -> Shown {
        let mut shown = Shown::default();
        shown.values[0] = siblings.iter().filter_map(|payload| payload.value.clone()).collect();
        shown
    }

    /// How often the increment with this digit counts.
    fn times(&self, name: usize, digit: u32) -> u32 {
        (self.counts[name] / amount(name, digit)).rem_euclid(4) as u32
    }
}

/// What is known of a read.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    /// The attempts that it has certainly merged, and those that it may have.
    pub least: Attempts,
    pub most: Attempts,
    /// The writes of which it has certainly merged one attempt or another.
    pub owed: &'a [usize],
    /// The clock of the reader, and the fastest one.
    pub slow_ms: u64,
    pub fast_ms: u64,
    /// Whether all repair is over.
    pub is_final: bool,
    pub facts: &'a Facts,
}

impl<'a> View<'a> {
    /// A read that has merged exactly these attempts.
    pub fn of(seen: Attempts, clock: Time, facts: &'a Facts) -> View<'a> {
        View { least: seen, most: seen, owed: &[], slow_ms: clock.0, fast_ms: fastest(facts), is_final: false, facts }
    }
}

impl Story {
    /// What is wrong with a read, if anything.
    pub fn check(&mut self, shown: &Shown, view: View<'_>) -> Option<Broken> {
        (0..NAMES.len()).find_map(|name| {
            let broken = self.check_count(name, shown, view).or_else(|| self.check_values(name, shown, view));
            let (invariant, what) = broken.or_else(|| self.check_winner(name, shown, view))?;
            Some((invariant, format!("{what} under {:?}", NAMES[name])))
        })
    }

    /// The attempts that a remove of this name among `seen` had seen.
    pub fn removed(&self, name: usize, seen: Attempts) -> Attempts {
        let removes = self.each(seen).filter(|(_, attempt)| self.writes[attempt.write].removes(name));
        removes.fold(0, |set, (_, attempt)| set | attempt.covers & !self.writes[attempt.write].attempts)
    }

    /// The same for removes and puts.
    fn replaced(&self, name: usize, seen: Attempts) -> Attempts {
        let replaces = |write: &Written| write.removes(name) || write.value(name).is_some();
        let attempts = self.each(seen).filter(|(_, attempt)| replaces(&self.writes[attempt.write]));
        attempts.fold(0, |set, (_, attempt)| set | attempt.covers)
    }

    pub fn expired(&self, name: usize, set: Attempts, wall_ms: u64) -> Attempts {
        self.which(set, |attempt| attempt.expires_ms[name] <= wall_ms)
    }

    /// The attempts among `seen` whose values live by every clock.
    pub fn certain_values(&self, name: usize, seen: Attempts, fast_ms: u64) -> Attempts {
        self.which(seen & !self.replaced(name, seen), |attempt| {
            attempt.expires_ms[name] > fast_ms && self.writes[attempt.write].value(name).is_some()
        })
    }

    /// Whether a plain key has several values with a time.
    pub fn is_contested(&self, seen: Attempts) -> bool {
        self.which(self.certain_values(0, seen, 0), |attempt| attempt.is_timed).count_ones() > 1
    }

    pub fn check_count(&self, name: usize, shown: &Shown, view: View<'_>) -> Option<Broken> {
        let (removed, maybe_removed) = (self.removed(name, view.least), self.removed(name, view.most));
        let mut rest = shown.counts[name];
        for (at, write) in self.writes.iter().enumerate() {
            let Some(digit) = write.digit(name) else { continue };
            let (times, seen) = (shown.times(name, digit), write.attempts & view.most);
            rest -= i64::from(times) * amount(name, digit);
            let (over, unsure) = (self.expired(name, seen, view.slow_ms), self.expired(name, seen, view.fast_ms));
            let may_return = unsure | self.which(seen, |attempt| attempt.has_joined);
            let most = (seen & !over & (!removed | may_return)).count_ones();
            let is_due = seen & view.least != 0 || view.owed.contains(&at);
            let (invariant, what) = match times {
                0 if is_due && seen & (maybe_removed | unsure) == 0 => (Invariant::ChangesStay, "is lost"),
                1.. if most == 0 && seen != 0 && seen == over => (Invariant::ExpiriesAreKept, "has expired and counts"),
                1.. if most == 0 && seen != 0 => (Invariant::RemovedForGood, "was removed and counts"),
                _ if times > most => (Invariant::CountedOnce, "counts more often than it was written"),
                2.. if view.is_final && !self.is_excused(write, view.facts) => {
                    (Invariant::CountedOnce, "counts more than once in the end")
                }
                _ => continue,
            };
            return Some((invariant, format!("the increment of write {} {what}", write.number())));
        }
        (rest != 0).then(|| (Invariant::CountedOnce, format!("the count {} was never added", shown.counts[name])))
    }

    /// Whether an increment may stay counted more than once. A retry was late, or the first coordinator has lost its
    /// disk, or repair stalled until a provisional increment joined its per-actor count. No run has so
    /// many provisional increments or dedup records that any are lost.
    fn is_excused(&self, write: &Written, facts: &Facts) -> bool {
        let excuses = self.which(write.attempts, |attempt| {
            let has_lost_disk = attempt.is_after_hold || facts.is_lost(index(attempt.dot.actor.incarnation));
            attempt.has_joined || (!attempt.is_retry && has_lost_disk)
        });
        write.is_late || excuses != 0
    }

    /// Counts how the increments have ended of which `seen` has several attempts.
    pub fn count_repeated(&self, seen: Attempts, shown: &Shown, counts: &mut ValueCounts) {
        for write in self.writes.iter().filter(|write| (write.attempts & seen).count_ones() > 1) {
            let times = (0..NAMES.len()).filter_map(|name| Some(shown.times(name, write.digit(name)?))).max();
            counts.repeated_once += usize::from(times == Some(1));
            counts.repeated_excused += usize::from(times > Some(1));
        }
    }

    fn check_values(&self, name: usize, shown: &Shown, view: View<'_>) -> Option<Broken> {
        let (replaced, maybe_replaced) = (self.replaced(name, view.least), self.replaced(name, view.most));
        let (mut found, mut only_timed, mut has_timed, mut due_timed) = (0, 0, false, None);
        for (at, write) in self.writes.iter().enumerate() {
            let Some(value) = write.value(name) else { continue };
            let (seen, number) = (write.attempts & view.most, write.number());
            let may = seen & !replaced & !self.expired(name, seen, view.slow_ms);
            let sure = seen & !maybe_replaced & !self.expired(name, seen, view.fast_ms);
            let due = if sure == seen && view.owed.contains(&at) { sure } else { sure & view.least };
            let timed = self.which(seen, |attempt| attempt.is_timed);
            if shown.values[name].contains(value) {
                if may == 0 {
                    let invariant =
                        if seen & !replaced == 0 { Invariant::RemovedForGood } else { Invariant::ExpiriesAreKept };
                    return Some((invariant, format!("the value of write {number} is gone and shows")));
                }
                (found, only_timed) = (found + 1, only_timed + usize::from(may & !timed == 0));
                has_timed |= may & timed != 0;
            } else if due & !timed != 0 {
                return Some((Invariant::ChangesStay, format!("the sibling of write {number} is hidden")));
            }
            due_timed = due_timed.or((due & timed != 0).then_some(number));
        }
        match due_timed {
            _ if found != shown.values[name].len() => Some((Invariant::CountedOnce, "a value is too many".to_owned())),
            _ if only_timed > 1 => Some((Invariant::LastWriteWins, format!("{only_timed} values with a time show"))),
            Some(number) if !has_timed => {
                Some((Invariant::ChangesStay, format!("the value of write {number} is lost")))
            }
            _ => None,
        }
    }

    /// Notes which values have lost to the one that shows, and checks that no earlier read contradicts that.
    fn check_winner(&mut self, name: usize, shown: &Shown, view: View<'_>) -> Option<Broken> {
        let is_shown = |write: &&Written| write.value(name).is_some_and(|value| shown.values[name].contains(value));
        // The value of a write with several attempts does not tell which of them has won.
        let writes = self.writes.iter().filter(is_shown).filter(|write| write.attempts.count_ones() == 1);
        let (bit, winner) = writes.flat_map(|write| self.each(write.attempts)).find(|(_, attempt)| attempt.is_timed)?;
        let live = self.certain_values(name, view.most, view.fast_ms) & view.least;
        let losers = self.which(live & !bit, |attempt| attempt.is_timed);
        if let Some((_, loser)) = self.each(losers).find(|(bit, it)| winner.lost_to[name] & (bit | it.found[name]) != 0)
        {
            let (winner, loser) = (self.writes[winner.write].number(), self.writes[loser.write].number());
            return Some((Invariant::LastWriteWins, format!("write {winner} had lost, and now beats write {loser}")));
        }
        for (_, loser) in self.attempts.iter_mut().enumerate().filter(|(at, _)| losers >> at & 1 == 1) {
            loser.lost_to[name] |= bit;
        }
        None
    }
}
