//! From the moment in which the first reader drops a writer, no member stores a value that this writer had
//! covered, and no read shows one. No read shows a value that had expired when it began.
//! Source: docs/design.md, Reaping.

use std::collections::BTreeMap;

use driftkv_core::causality::{Context, Dot, State};
use driftkv_core::effect::{Failure, Reply};
use driftkv_core::id::Key;
use driftkv_core::store::Space;
use driftkv_core::time::Time;

use crate::facts::{Facts, hides, state_of};
use crate::trace;
use crate::world::disk::Write;
use crate::world::{PARTITIONS, incarnation};

/// Finds out from the disks what is reaped.
#[derive(Debug, Default)]
pub struct Reaps {
    /// How many records were removed, and how many lost writers and stayed.
    pub counts: [usize; 2],
    /// For each request, the clock of its node when it was sent.
    asked_at: BTreeMap<u64, Time>,
}

impl Reaps {
    /// If a reader drops whole writers with this write: the key, its state before, and what is dropped of that.
    pub fn wrote(&mut self, node: usize, write: &Write, facts: &mut Facts) -> Option<(Key, State, State)> {
        let (key, old) =
            state_of(write.space, &write.key, write.old.as_ref()).filter(|_| write.space == Space::Data)?;
        facts
            .layout_of(node)?
            .row(key.partition(PARTITIONS))
            .iter()
            .find(|slot| slot.reader() == Some(incarnation(node)))?;
        let new = state_of(write.space, &write.key, write.new.as_ref()).map(|(_, new)| new).unwrap_or_default();
        let mut dropped = State::default();
        for (writer, top) in old.context().0.into_iter().filter(|(writer, _)| new.top(*writer) == 0) {
            let shown = || old.dots().filter(|(dot, _)| dot.actor == writer);
            dropped.cover(&Context([(writer, shown().next().map_or(top, |(dot, _)| dot.counter - 1))].into()));
            shown().for_each(|(dot, payload)| dropped.add(dot, payload.clone()));
            // In a map or a Redis key, covered events may also follow the last one that shows.
            if let Some((last, payload)) = shown().last().filter(|(last, _)| last.counter < top) {
                dropped.add(Dot { counter: top, ..last }, payload.clone());
                dropped.retain(|dot, _| old.shows(dot));
            }
        }
        if dropped.is_empty() {
            return None;
        }
        self.counts[usize::from(!new.is_empty())] += 1;
        facts.reaped.entry(key.clone()).or_default().merge(&dropped);
        Some((key, old, dropped))
    }

    /// Records a request.
    pub fn asked(&mut self, token: u64, clock: Time) {
        self.asked_at.insert(token, clock);
    }

    /// What the answer to a get must not show, if anything.
    pub fn replies(&self, node: usize, token: u64, outcome: &Result<Reply, Failure>, facts: &Facts) -> Option<String> {
        let (get, Ok(Reply::Get { siblings, .. })) = (facts.get_of(token)?, outcome) else { return None };
        let gone = siblings.iter().find(|payload| {
            let is_gone =
                |dots: &std::collections::BTreeSet<Dot>| dots.iter().all(|dot| is_reaped(node, &get.key, *dot, facts));
            payload.is_expired(self.asked_at[&token].0) || facts.dots_of.get(&payload.request).is_some_and(is_gone)
        })?;
        Some(format!("n{node} shows {:?}, which is gone", gone.value))
    }
}

/// The value that a write brings back, if any. A disk that was rolled back has its old values until its node halts.
/// That node must still not show them or hand them on.
pub fn check(node: usize, write: &Write, facts: &Facts) -> Option<String> {
    if facts.rolled_back.is_some_and(|(rolled_back, _)| rolled_back == node) {
        return None;
    }
    let (key, new) = state_of(write.space, &write.key, write.new.as_ref().filter(|_| !facts.reaped.is_empty()))?;
    let (dot, payload) =
        new.dots().find(|(dot, payload)| payload.value.is_some() && is_reaped(node, &key, *dot, facts))?;
    Some(format!("{:?} ({}) is back on n{node}, after its key was reaped", payload.value, trace::dot(dot)))
}

/// A node that is no member any more was not asked, and may hold anything.
fn is_reaped(node: usize, key: &Key, dot: Dot, facts: &Facts) -> bool {
    facts.layout.member(incarnation(node)).is_some() && facts.reaped.get(key).is_some_and(|reaped| hides(reaped, dot))
}
