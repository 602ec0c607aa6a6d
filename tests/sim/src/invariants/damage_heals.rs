//! Damage costs a node one record for a while, and no more.
//! - What replaces a damaged record knows every event of it that another slot had at the time of the damage.
//! - A reader grants no key whose record is damaged.
//! - A key is reported as lost only if its only copy or a second one was damaged, or a disk was lost.
//! - All damage is gone once the faults have ended and the lost keys are given up (`run/converge.rs`).
//!
//! Source: docs/design.md, Damage.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use driftkv_core::causality::{Dot, State};
use driftkv_core::effect::Event;
use driftkv_core::id::Key;
use driftkv_core::message::{Candidate, Mark, Message, Reap};
use driftkv_core::store::Space;

use crate::facts::{Facts, state_of};
use crate::trace;
use crate::world::disk::Write;
use crate::world::{PARTITIONS, incarnation, index};

/// The damaged records of a run.
#[derive(Debug, Default)]
pub struct Damage {
    /// How many records were damaged, healed from one copy, merged and given up, and how many hints and
    /// groups of dedup records were lost.
    pub counts: [usize; 6],
    /// Whether some write may have one copy fewer than it was promised, so that no disk may be lost on top.
    pub is_thin: bool,
    /// By node and key, until the replacement is synced.
    hits: BTreeMap<(usize, Key), Hit>,
    /// The keys of which two records were damaged at the same time.
    doubled: BTreeSet<Key>,
    /// The node and position of each record that was ever damaged.
    ever_hit: BTreeSet<(usize, u64)>,
    asked: BTreeMap<Mark, Vec<Candidate>>,
    before: BTreeMap<(usize, Bytes), Bytes>,
}

#[derive(Debug)]
struct Hit {
    /// The events that must come back.
    owed: Vec<Dot>,
    /// The newest round of reaping that had begun.
    mark: Mark,
}

impl Damage {
    /// The record of `node`, which held `state`, is damaged.
    pub fn hit(&mut self, node: usize, key: &Key, state: &State, facts: &Facts) {
        self.counts[0] += 1;
        let owed = tops(state).filter(|dot| self.has_spare(node, key, *dot, facts)).collect();
        self.note_hit(node, key, owed);
    }

    /// `node` starts from a backup in which the records of these keys are damaged. They are no spare copies.
    pub fn restored(&mut self, node: usize, keys: &[Key]) {
        keys.iter().for_each(|key| self.note_hit(node, key, Vec::new()));
    }

    fn note_hit(&mut self, node: usize, key: &Key, owed: Vec<Dot>) {
        if self.hit_nodes(key).next().is_some() {
            self.doubled.insert(key.clone());
        }
        self.ever_hit.insert((node, (key.position() >> 64) as u64));
        self.hits.insert((node, key.clone()), Hit { owed, mark: self.asked.keys().max().copied().unwrap_or_default() });
    }

    /// The nodes whose record of `key` is damaged, or would be again after a crash.
    pub fn hit_nodes(&self, key: &Key) -> impl Iterator<Item = usize> {
        self.hits.keys().filter(move |(_, of)| of == key).map(|(node, _)| *node)
    }

    /// The keys whose records are damaged on the synced disk of `node`.
    pub fn hit_keys(&self, node: usize) -> Vec<Key> {
        self.hits.keys().filter(|(of, _)| *of == node).map(|(_, key)| key.clone()).collect()
    }

    /// Whether a disk may be lost now without breaking a promise.
    pub fn allows_loss(&self) -> bool {
        !self.is_thin && self.hits.is_empty()
    }

    /// Whether a slot without `node` has this event on whole disks, or nobody needs it any more.
    pub fn has_spare(&self, node: usize, key: &Key, dot: Dot, facts: &Facts) -> bool {
        let has = |other: usize| {
            let is_whole = other != node && !facts.is_lost(other) && !self.hits.contains_key(&(other, key.clone()));
            is_whole && facts.stores_now(other, key, dot)
        };
        let mut slots = facts.layout.row(key.partition(PARTITIONS)).iter().filter(|slot| slot.reader().is_some());
        slots.any(|slot| slot.nodes().map(index).all(has)) || facts.is_reaped(key, dot)
    }

    /// The record that `node` had at `place` before the present one.
    pub fn version_before(&self, node: usize, place: &Bytes) -> Option<&Bytes> {
        self.before.get(&(node, place.clone()))
    }

    /// A node reports an event.
    pub fn observes(&mut self, event: Event) {
        let kinds = ["records_healed", "records_merged", "records_given_up"];
        kinds
            .iter()
            .zip(&mut self.counts[1..])
            .for_each(|(kind, count)| *count += usize::from(*kind == event.counter()));
    }

    /// Checks the writes of one commit. Returns what a replacement lacks, if anything.
    pub fn wrote(&self, node: usize, writes: &[Write], facts: &Facts) -> Option<String> {
        writes.iter().filter(|write| write.was_damaged).find_map(|write| {
            let key = Key::from_storage_key(&write.key)?;
            let row = facts.layout_of(node)?.row(key.partition(PARTITIONS));
            // A cleanup needs nothing of the record, and a member that was declared lost is not heard.
            row.iter().find(|slot| slot.reader() == Some(incarnation(node)) && !facts.is_lost(node))?;
            let last = writes.iter().rfind(|last| (last.space, &last.key) == (Space::Data, &write.key))?;
            let state = state_of(Space::Data, &last.key, last.new.as_ref()).map(|(_, state)| state).unwrap_or_default();
            let mut owed = self.hits.get(&(node, key.clone()))?.owed.iter();
            let dot = owed.find(|dot| !state.knows(**dot) && !facts.is_reaped(&key, **dot))?;
            Some(format!("n{node} heals {:?} without {}", key.key(), trace::dot(*dot)))
        })
    }

    /// These writes are durable.
    pub fn synced(&mut self, node: usize, writes: &[Write]) {
        for write in writes.iter().filter(|write| write.space == Space::Data) {
            self.before.extend(write.old.clone().map(|old| ((node, write.key.clone()), old)));
            if write.was_damaged {
                self.hits.retain(|(of, key), _| *of != node || key.storage_key() != write.key);
            }
        }
    }

    /// Records a message. Returns what is wrong with it, if anything.
    pub fn sends(&mut self, from: usize, message: &Message, facts: &Facts) -> Option<String> {
        if let Message::Reap(Reap::Ask { mark, keys }) = message {
            self.asked.entry(*mark).or_insert_with(|| keys.clone());
        }
        let Message::Reap(Reap::Free { mark, granted }) = message else { return None };
        let is_wrong = |key: &&Key| {
            let row = facts.layouts[&mark.version].row(key.partition(PARTITIONS));
            let was_hit = self.hits.get(&(from, (*key).clone())).is_some_and(|hit| hit.mark < *mark);
            was_hit && row.iter().any(|slot| slot.reader() == Some(incarnation(from)))
        };
        let keys = self.asked.get(mark)?.iter().zip(granted).filter(|(_, is_granted)| **is_granted);
        let key = keys.map(|(candidate, _)| &candidate.key).find(is_wrong)?;
        Some(format!("n{from} grants {:?} while it is damaged", key.key()))
    }

    /// What is wrong if a node reports the key at this position as lost, if anything.
    pub fn lost(&self, node: usize, position: u64, facts: &Facts) -> Option<String> {
        let is_doubled = self.doubled.iter().any(|key| (key.position() >> 64) as u64 == position);
        let has_second_copy = facts.layout.rows().all(|(_, row)| row.len() > 1);
        let is_only_copy_hit = !has_second_copy && self.ever_hit.contains(&(node, position));
        (!is_only_copy_hit && !is_doubled && facts.lost.is_none())
            .then(|| format!("n{node} reports {position:x} as lost for no reason"))
    }
}

/// The newest event of each writer of a state.
pub fn tops(state: &State) -> impl Iterator<Item = Dot> {
    state.context().0.into_iter().map(|(actor, counter)| Dot { actor, counter })
}
