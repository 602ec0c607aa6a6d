//! Whether the counts that increments and reads returned are linearizable. Each counter is judged alone.
//! This is the search of Wing and Gong (1993), which remembers the configurations that it has tried.
//! A retried increment takes effect once, but its answer may have the count of a later moment. So it
//! is a *free* increment, like one without an answer, and a read.
//! Each increment has a bit of its own, which leaves few choices:
//! - A read that fits the present count is taken at once, because it changes nothing.
//! - A free increment is taken only when a count needs it, or when it is the next to end.
//! - Of several removes, the one that ends first is taken. It also takes the free increments that no
//!   later count shows.

use std::time::Instant;

use foldhash::HashSet;

use super::{Map, Maps, Name, Witness};
use crate::history::Status;
use crate::judges::account::NEVER;
use crate::judges::linearizable::Shown;

/// How many witnesses are kept, and how many operations each of them shows.
const WITNESSES_MAX: usize = 3;
const OPERATIONS_MAX: usize = 10;

/// The verdict on the counters of a run.
#[derive(Debug, Default)]
pub struct Ordered {
    /// Counters that are linearizable.
    pub valid: u64,
    /// Counters that are not.
    pub invalid: u64,
    /// Counters that could not be decided within the budget.
    pub unknown: u64,
    /// Some counters that are not linearizable.
    pub witnesses: Vec<Witness>,
}

/// An operation on one counter.
struct Step {
    shown: Shown,
    effect: Effect,
    /// The count after it, if its answer says so.
    leaves: Option<i64>,
}

#[derive(Clone, Copy, PartialEq)]
enum Effect {
    Nothing,
    Add(i64),
    Remove,
}

/// How far an order has come. All steps before `next` are in it, except those that are `open`.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Config {
    next: usize,
    open: Vec<usize>,
    count: i64,
    /// The increments that are in the order, also those that were removed.
    spent: i64,
}

enum Searched {
    Valid,
    /// No order goes beyond this one, whose last step is given too.
    Stuck(Config, Option<usize>),
    Unknown,
}

impl Maps {
    /// Judges all counters within a deadline and an amount of memory. Unless `with_all_reads`, only the
    /// reads count that a leader confirmed.
    pub fn judge_order(&self, with_all_reads: bool, deadline: Instant, memory_bytes: usize) -> Ordered {
        let mut ordered = Ordered::default();
        for (key, map) in &self.keys {
            for (place, name) in map.names.iter().enumerate().filter(|(_, name)| name.is_counter) {
                if map.is_ambiguous || Instant::now() >= deadline {
                    ordered.unknown += 1;
                    continue;
                }
                let steps = steps(map, place, name, with_all_reads);
                match search(&steps, deadline, memory_bytes) {
                    Searched::Valid => ordered.valid += 1,
                    Searched::Unknown => ordered.unknown += 1,
                    Searched::Stuck(config, last) => {
                        ordered.invalid += 1;
                        let has_space = ordered.witnesses.len() < WITNESSES_MAX;
                        ordered.witnesses.extend(has_space.then(|| witness(key, name, &steps, &config, last)));
                    }
                }
            }
        }
        ordered
    }
}

/// The operations on one counter, in the order of their starts.
fn steps(map: &Map, place: usize, name: &Name, with_all_reads: bool) -> Vec<Step> {
    let reads = map.reads.iter().filter(|read| with_all_reads || read.request.is_by_leader);
    let look = |shown, count| Step { shown, effect: Effect::Nothing, leaves: Some(count) };
    let mut steps: Vec<Step> =
        reads.map(|read| look(name.show_read(&read.request, read.count(place)), read.count(place))).collect();
    for change in name.changes.iter().filter(|change| change.request.status != Status::Fail) {
        let (sent, effect) = (&change.request, Effect::Add(change.amount()));
        let (exact, later) = if sent.attempts > 1 { (None, change.returned) } else { (change.returned, None) };
        steps.push(Step { shown: name.show_change(change), effect, leaves: exact });
        steps.extend(later.map(|count| look(name.show_change(change), count)));
    }
    let remove = |remove| Step { shown: name.show_remove(remove), effect: Effect::Remove, leaves: None };
    steps.extend(name.removes.iter().map(remove));
    steps.sort_by_key(|step| step.shown.start);
    steps
}

fn search(steps: &[Step], deadline: Instant, memory_bytes: usize) -> Searched {
    let (mut tried, mut bytes) = (HashSet::default(), 0);
    let mut waiting = vec![(Config::default(), None)];
    let mut furthest = (Config::default(), None);
    // The increments that the steps from each place on show.
    let mut shown: Vec<i64> = steps
        .iter()
        .rev()
        .scan(0, |later, step| {
            *later |= step.leaves.unwrap_or(0);
            Some(*later)
        })
        .collect();
    shown.reverse();
    while let Some((mut config, last)) = waiting.pop() {
        config.advance(steps);
        if config.open(steps).all(|(_, step)| step.shown.end.is_none()) {
            return Searched::Valid;
        }
        if !tried.insert(config.clone()) {
            continue;
        }
        bytes += 2 * size_of::<Config>() + size_of_val(config.open.as_slice());
        if bytes > memory_bytes || Instant::now() >= deadline {
            return Searched::Unknown;
        }
        if !config.is_hopeless(steps) {
            waiting.extend(config.choices(steps, shown.get(config.next).copied().unwrap_or(0)));
        }
        if config.next > furthest.0.next
            || (config.next == furthest.0.next && config.open.len() < furthest.0.open.len())
        {
            furthest = (config, last);
        }
    }
    Searched::Stuck(furthest.0, furthest.1)
}

impl Config {
    /// Opens every step that began before an open one ended, and takes the reads that fit.
    fn advance(&mut self, steps: &[Step]) {
        let count = self.count;
        let fits = |step: &Step| step.effect == Effect::Nothing && step.leaves == Some(count);
        self.open.retain(|place| !steps.get(*place).is_some_and(fits));
        let mut first_end = self.open(steps).filter_map(|(_, step)| step.shown.end).min().unwrap_or(NEVER);
        while let Some(step) = steps.get(self.next).filter(|step| step.shown.start <= first_end) {
            if !fits(step) {
                self.open.push(self.next);
                first_end = first_end.min(step.shown.end.unwrap_or(NEVER));
            }
            self.next += 1;
        }
    }

    /// Whether an open step shows an increment that is gone, or that must go before its count can fit.
    fn is_hopeless(&self, steps: &[Step]) -> bool {
        let Self { count, spent, .. } = *self;
        let mut wanted = self.open(steps).filter_map(|(_, step)| step.leaves);
        wanted.any(|leaves| leaves & spent & !count != 0 || (leaves & count != 0 && count & !leaves != 0))
    }

    /// The ways to go on, each with the step that it takes. `later` has the increments that the steps
    /// show which are not open yet.
    fn choices(&self, steps: &[Step], later: i64) -> Vec<(Self, Option<usize>)> {
        let by_end = |(_, step): &(usize, &Step)| step.shown.end.unwrap_or(NEVER);
        let free = self.open(steps).fold(0, |free, (_, step)| free | step.free());
        let mut choices = Vec::new();
        let mut take = |place: usize, with: i64, count: i64| {
            let is_left = |(other, step): &(usize, &Step)| *other != place && step.free() & with == 0;
            let open = self.open(steps).filter(is_left).map(|(other, _)| other).collect();
            choices.push((Self { next: self.next, open, count, spent: self.spent | with | count }, Some(place)));
        };
        if let Some((place, step)) = self.open(steps).min_by_key(by_end).filter(|(_, step)| step.free() != 0) {
            take(place, 0, self.count | step.free());
        }
        if let Some((place, _)) = self.open(steps).filter(|(_, step)| step.effect == Effect::Remove).min_by_key(by_end)
        {
            let shown = self.open(steps).filter_map(|(_, step)| step.leaves).fold(later, |all, leaves| all | leaves);
            take(place, free & !shown, 0);
        }
        for (place, step) in self.open(steps) {
            let Some(leaves) = step.leaves else { continue };
            let own = if let Effect::Add(amount) = step.effect { amount } else { 0 };
            if self.count | own | (leaves & free) == leaves {
                take(place, leaves & free, leaves);
            }
        }
        choices
    }

    fn open<'a>(&'a self, steps: &'a [Step]) -> impl Iterator<Item = (usize, &'a Step)> {
        self.open.iter().filter_map(|place| Some((*place, steps.get(*place)?)))
    }
}

impl Step {
    /// What it adds if it is a free increment, and otherwise 0.
    fn free(&self) -> i64 {
        match (self.effect, self.leaves) {
            (Effect::Add(amount), None) => amount,
            _ => 0,
        }
    }
}

fn witness(key: &str, name: &Name, steps: &[Step], config: &Config, last: Option<usize>) -> Witness {
    let mut open: Vec<&Step> = config.open(steps).map(|(_, step)| step).collect();
    open.sort_by_key(|step| step.shown.end.unwrap_or(NEVER));
    let shown = last.and_then(|place| steps.get(place)).into_iter().chain(open).take(OPERATIONS_MAX);
    let after = if last.is_some() {
        "after the first of these operations, and none of the others"
    } else {
        "and none of these operations"
    };
    let why = format!(
        "the counts of {} are not linearizable: the longest order ends at {} {after} leads further",
        name.text, config.count
    );
    Witness {
        key: key.to_owned(),
        name: name.text.clone(),
        why,
        operations: shown.map(|step| step.shown.clone()).collect(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{Effect, Searched, Shown, Step, search};
    use crate::judges::tests::random::Random;

    fn step(start: usize, end: Option<usize>, effect: Effect, leaves: Option<i64>) -> Step {
        let (start, end) = (start as i64, end.map(|end| end as i64));
        Step { shown: Shown { process: 0, source: 0, start, end, what: String::new(), asked: None }, effect, leaves }
    }

    /// `None` if the search needs more than 16 MiB.
    fn is_valid(steps: &[Step]) -> Option<bool> {
        match search(steps, Instant::now() + Duration::from_secs(3_600), 16 << 20) {
            Searched::Valid => Some(true),
            Searched::Stuck(..) => Some(false),
            Searched::Unknown => None,
        }
    }

    /// Tries every order.
    fn has_order(left: &[&Step], count: i64) -> bool {
        let Some(first_end) = left.iter().filter_map(|step| step.shown.end).min() else { return true };
        left.iter().enumerate().filter(|(_, step)| step.shown.start <= first_end).any(|(place, step)| {
            let count = match step.effect {
                Effect::Nothing => count,
                Effect::Add(amount) => count + amount,
                Effect::Remove => 0,
            };
            let mut rest = left.to_vec();
            rest.remove(place);
            step.leaves.is_none_or(|leaves| leaves == count) && has_order(&rest, count)
        })
    }

    #[test]
    fn the_search_agrees_with_trying_every_order() {
        let mut valid = 0;
        for seed in 0..20_000 {
            let (mut random, mut count, mut steps) = (Random(seed), 0, Vec::new());
            for digit in 0..7 {
                let effect = match random.below(6) {
                    0 => Effect::Remove,
                    1 | 2 => Effect::Nothing,
                    _ => Effect::Add(1 << (2 * digit)),
                };
                count = if let Effect::Add(amount) = effect {
                    count + amount
                } else {
                    count * i64::from(effect != Effect::Remove)
                };
                let lie = i64::from(random.chance(25)) << (2 * random.below(digit + 2));
                let has_count = effect == Effect::Nothing || (effect != Effect::Remove && random.chance(40));
                let end = (has_count || random.chance(80)).then(|| 10 + 2 * digit + random.below(8));
                steps.push(step(10 + 2 * digit - random.below(8), end, effect, has_count.then_some(count ^ lie)));
            }
            steps.sort_by_key(|step| step.shown.start);
            let expected = has_order(&steps.iter().collect::<Vec<_>>(), 0);
            assert_eq!(is_valid(&steps), Some(expected), "seed {seed}");
            valid += u32::from(expected);
        }
        assert!((4_000..16_000).contains(&valid), "{valid} histories are valid");
    }

    /// While a cluster has no leader, all clients retry at the same time.
    #[test]
    fn many_retries_at_once_are_decided_in_little_memory() {
        let (mut steps, mut count) = (Vec::new(), 0);
        for digit in 0..26 {
            count = (1 << (2 * digit)) + if digit == 13 { 0 } else { count };
            let effects =
                [(Effect::Add(1 << (2 * digit)), None), (Effect::Nothing, Some(count)), (Effect::Remove, None)];
            steps.extend(effects.map(|(effect, leaves)| step(0, Some(100 - digit), effect, leaves)));
        }
        assert_eq!(is_valid(&steps), Some(true));
        steps.push(step(200, Some(201), Effect::Nothing, Some(1 << 50)));
        assert_eq!(is_valid(&steps), Some(false));
    }
}
