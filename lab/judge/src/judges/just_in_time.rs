//! Linearizability of registers with compare-and-set, exactly, within a budget (just-in-time
//! linearization, Lowe 2017).
//! Operations end one after the other, and each must have taken effect by its end. Nothing takes
//! effect earlier than necessary: whatever does so before an end makes the ending operation
//! possible. The search goes depth first and remembers configurations by step and state
//! (`timeline`, `config`).
//!
//! These rules keep it small and change no verdict:
//! - An operation that would change nothing takes effect at once. So does every other pending write
//!   right before a write, because nobody can notice it. Such a write may also take effect later,
//!   where it shows.
//! - A configuration is skipped if a remembered one owes no more operations and has no fewer left
//!   to use. Whatever is possible from the former is possible from the latter. An unused write of
//!   unknown outcome can replace a swap to the same value.
//! - Among operations with the same effect, the one that ends first takes effect first, and those
//!   of unknown outcome last. They are interchangeable.
//! - A write, or anything of unknown outcome, takes effect only if its new state is needed: by an
//!   operation that must be over, or on the way to such a state.
//!
//! The witness (`Stuck`) shows where the longest order ends, with the first read that nothing then
//! explains, in at most ten operations. It explains the verdict; unlike the witness of `zones` it
//! is not a proof by itself.
//! Invariant: `Ordered` and `Impossible` are exact.
//! Not here: other models, and more than 128 known operations at once (`search`).

use std::collections::BTreeMap;
use std::time::Instant;

use super::account::{Key, OpKind, Operation, Value};
use super::search::{Limit, Searched, Stuck};

mod config;
mod needed;
mod timeline;

use config::{Config, Target};
use foldhash::{HashMap, HashMapExt};
use needed::Needed;
use timeline::{Effect, Step, Timeline};

/// How many operations that could come next `Stuck` names.
const SHOWN_MAX: usize = 5;

/// Searches for an order of `key`'s operations. `None` if this judge does not apply to the key.
/// `name` gives the names of values.
pub fn check(key: &Key, deadline: Instant, memory_bytes: usize, name: &dyn Fn(Value) -> String) -> Option<Searched> {
    let mut search = Search::new(Timeline::new(key)?);
    // A configuration counts the used operations of each class in 16 bits.
    if search.timeline.classes.iter().any(|class| class.members.len() > usize::from(u16::MAX)) {
        return None;
    }
    Some(match search.run(deadline, memory_bytes) {
        Ok(true) => Searched::Ordered,
        Ok(false) => Searched::Impossible(search.stuck(key, name)),
        Err(limit) => Searched::GaveUp(limit),
    })
}

struct Search {
    timeline: Timeline,
    targets: BTreeMap<u32, Target>,
    /// The classes of swaps of unknown outcome, by the state that they expect.
    swaps_from: HashMap<u32, Vec<usize>>,
    visited: HashMap<(usize, u32), Vec<Config>>,
    bytes: usize,
    /// The configurations that are left to try, each with its step. The most promising is the last.
    left: Vec<(usize, Config)>,
    /// The first configuration that got furthest, with its step.
    furthest: Option<(usize, Config)>,
}

impl Search {
    fn new(timeline: Timeline) -> Self {
        let mut targets: BTreeMap<u32, Target> = BTreeMap::new();
        let mut swaps_from: HashMap<u32, Vec<usize>> = HashMap::new();
        for (number, class) in timeline.classes.iter().enumerate() {
            match class.effect {
                Effect::Write(to) => targets.entry(to).or_default().write = Some(number),
                Effect::Swap(from, to) => {
                    targets.entry(to).or_default().swaps.push(number);
                    swaps_from.entry(from).or_default().push(number);
                }
                Effect::Sees(_) | Effect::Differs(_) => {}
            }
        }
        let left = vec![(0, Config::new(timeline.initial, timeline.classes.len()))];
        Self { timeline, targets, swaps_from, visited: HashMap::new(), bytes: 0, left, furthest: None }
    }

    /// Whether an order exists.
    fn run(&mut self, deadline: Instant, memory_bytes: usize) -> Result<bool, Limit> {
        while let Some((mut at, mut config)) = self.left.pop() {
            if !config.has_begun && self.is_over(&mut at, &mut config) {
                return Ok(true);
            }
            if Instant::now() >= deadline {
                return Err(Limit::Time);
            }
            if self.bytes + self.left.len() * config.bytes() > memory_bytes {
                return Err(Limit::Memory);
            }
            if self.is_new(at, &config) {
                if self.furthest.as_ref().is_none_or(|(furthest, _)| *furthest < at) {
                    self.furthest = Some((at, config.clone()));
                }
                self.branch(at, &config);
            }
        }
        Ok(false)
    }

    /// Advances while there is no choice. Returns whether it reached the end.
    fn is_over(&self, at: &mut usize, config: &mut Config) -> bool {
        while let Some(step) = self.timeline.steps.get(*at) {
            for begun in &step.begun {
                config.free |= if begun.effect.is_idle_in(config.state) { begun.bit() } else { 0 };
                config.left |= if begun.effect.has_effect() { begun.bit() } else { 0 };
            }
            let bit = step.goal.bit();
            if config.free & bit == 0 || config.left & bit != 0 {
                config.has_begun = true;
                return false;
            }
            config.free &= !bit;
            *at += 1;
        }
        true
    }

    fn is_new(&mut self, at: usize, config: &Config) -> bool {
        let known = self.visited.entry((at, config.state)).or_default();
        if known.iter().any(|known| config::covers(known, config, self.targets.values())) {
            return false;
        }
        let before = known.len();
        known.retain(|known| !config::covers(config, known, self.targets.values()));
        self.bytes = self.bytes + config.bytes() - (before - known.len()) * config.bytes();
        known.push(config.clone());
        true
    }

    /// Adds the configurations that may come next.
    fn branch(&mut self, at: usize, config: &Config) {
        let Some(step) = self.timeline.steps.get(at) else { return };
        let (bit, effect) = (step.goal.bit(), step.goal.effect);
        let mut over = Vec::new();
        if config.free & bit != 0 {
            over.push(config.clone());
        }
        if let Some(state) = effect.after(config.state) {
            let mut next = config.after(step, effect, state, step.goal.place, 0);
            next.settle(step, 0);
            over.push(next);
        }
        let mut next = Vec::new();
        let needed = Needed::new(step, at, config, &self.timeline.classes, &self.targets);
        add_known(step, config, &needed, &mut next);
        self.add_unknown(step, at, config, &needed, &mut next);
        // A read is over as soon as the state agrees with it. An ending write or swap must itself
        // come last.
        let (agrees, mut others): (Vec<_>, Vec<_>) =
            next.into_iter().partition(|next| !effect.has_effect() && next.free & bit != 0);
        over.extend(agrees);
        others.sort_by_cached_key(|config| self.worth(config));
        over.sort_by_cached_key(|config| self.worth(config));
        self.left.extend(others.into_iter().map(|config| (at, config)));
        self.left.extend(over.into_iter().map(|mut config| {
            (config.free, config.left, config.has_begun) = (config.free & !bit, config.left & !bit, false);
            (at + 1, config)
        }));
    }
    /// Adds moves of unknown outcome. They are tried only where no known operation has the same
    /// effect, and a swap is preferred to a write.
    fn add_unknown(&self, step: &Step, at: usize, config: &Config, needed: &Needed, next: &mut Vec<Config>) {
        let held = step.goal.bit() & step.writes;
        let has_known = |effect: Effect| {
            step.pending.iter().any(|pending| pending.effect == effect && config.left & pending.bit() != 0)
        };
        let swaps = self.swaps_from.get(&config.state).into_iter().flatten().copied();
        let mut swapped = Vec::new();
        let mut add = |class: usize, state: u32, effect: Effect| {
            let Some(place) = config.next_of(&self.timeline.classes, class, at) else { return false };
            if has_known(effect) || !is_change(step, config, state) {
                return false;
            }
            let mut after = config.after(step, effect, state, place, held);
            after.used.get_mut(class).into_iter().for_each(|used| *used += 1);
            after.settle(step, held);
            next.push(after);
            true
        };
        for class in swaps {
            let Some(Effect::Swap(from, to)) = self.timeline.classes.get(class).map(|class| class.effect) else {
                continue;
            };
            if needed.is_by_way(to) && add(class, to, Effect::Swap(from, to)) {
                swapped.push(to);
            }
        }
        let is_owed = owes_writes(step, config);
        for (state, target) in &self.targets {
            // A swap does as well as a write, unless the write would hide other writes.
            let has_swap = swapped.contains(state) || has_known(Effect::Swap(config.state, *state));
            if let Some(class) = target.write
                && needed.is_at_once(*state)
                && (is_owed || !has_swap)
            {
                add(class, *state, Effect::Write(*state));
            }
        }
    }

    /// How promising a configuration is. Those that owe less and have more left are better.
    fn worth(&self, config: &Config) -> i64 {
        let cost = |effect: Effect| if effect.is_write() { 3 } else { 2 };
        let used = self.timeline.classes.iter().zip(&config.used);
        let used: i64 = used.map(|(class, used)| cost(class.effect) * i64::from(*used)).sum();
        i64::from(config.free.count_ones() + config.left.count_ones()) - used
    }
}

impl Search {
    /// Describes where the longest order ends: at an operation that must be over and cannot be.
    fn stuck(&self, key: &Key, name: &dyn Fn(Value) -> String) -> Stuck {
        let Some((at, config)) = &self.furthest else { return Stuck::default() };
        let Some(step) = self.timeline.steps.get(*at) else { return Stuck::default() };
        let last = config.last();
        let written = last.last().and_then(|place| key.operations.get(*place)).and_then(written);
        let others = step.pending.iter().filter(|pending| config.free & pending.bit() == 0);
        let mut next: Vec<usize> = others.map(|pending| pending.place).collect();
        next.truncate(SHOWN_MAX);
        let used: usize = config.used.iter().map(|used| usize::from(*used)).sum();
        let ordered = at + config.free.count_ones() as usize + used;
        Stuck { ordered, last, state: name(written.unwrap_or(key.initial)), next }
    }
}

fn written(operation: &Operation) -> Option<Value> {
    match operation.did {
        OpKind::Write(value) | OpKind::Swap { to: value, .. } => Some(value),
        _ => None,
    }
}

/// Whether a pending write, other than the ending operation, still needs a place.
fn owes_writes(step: &Step, config: &Config) -> bool {
    step.writes & !config.free & !step.goal.bit() != 0
}

/// Whether a move to `state` changes anything. A write of the current value may still hide other
/// writes.
fn is_change(step: &Step, config: &Config, state: u32) -> bool {
    state != config.state || owes_writes(step, config)
}

/// Adds known operations that may come before the one that ends.
fn add_known(step: &Step, config: &Config, needed: &Needed, next: &mut Vec<Config>) {
    let held = step.goal.bit() & step.writes;
    let mut tried = vec![step.goal.effect];
    for pending in step.pending.iter().filter(|pending| config.left & pending.bit() != 0) {
        if tried.contains(&pending.effect) {
            continue;
        }
        tried.push(pending.effect);
        let Some(state) = pending.effect.after(config.state) else { continue };
        if pending.effect.is_write() && !needed.is_by_way(state) || !is_change(step, config, state) {
            continue;
        }
        let mut after = config.after(step, pending.effect, state, pending.place, held);
        (after.free, after.left) = (after.free | pending.bit(), after.left & !pending.bit());
        after.settle(step, held);
        next.push(after);
    }
}
