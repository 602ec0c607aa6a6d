//! Damages records, hints and dedup records on the disks, and lets operators ask about it.
//! Not here: which damage a cluster must outlive, and when it happens (`run/damage.rs`).

use bytes::Bytes;
use driftkv_core::effect::{AdminRequest, Input};
use driftkv_core::id::Key;
use driftkv_core::store::{Flaw, Space};

use super::disk::{Disk, Write};
use super::{BOOTSTRAP, World, planted};
use crate::facts::state_of;

impl World {
    /// The disk of a node.
    pub fn disk(&self, node: usize) -> &Disk {
        &self.machines[node].disk
    }

    /// Whether the record that `node` has of `key` is damaged, noticed or not.
    pub fn is_damaged(&self, node: usize, key: &Key) -> bool {
        self.disk(node).flawed().any(|place| *place == key.storage_key())
    }

    /// Damages the record of `key`, unless it is not on the disk yet. Returns whether it did.
    pub fn damage_record(&mut self, node: usize, key: &Key, flaw: Flaw) -> bool {
        let judge = &mut self.clusters[self.machines[node].cluster].judge;
        let (place, disk) = (key.storage_key(), &mut self.machines[node].disk);
        if !disk.damage(Space::Data, &place, flaw) {
            return false;
        }
        let (_, state) = state_of(Space::Data, &place, disk.durable(Space::Data, &place)).expect("a record");
        planted::show_version_before(disk, &place, judge.damage.version_before(node, &place));
        judge.facts.unrecorded.extend(state.dots().map(|(_, payload)| (node, payload.request)));
        judge.damage.hit(node, key, &state, &judge.facts);
        self.oracle.note_damage();
        self.trace.note(self.now, || format!("the record of {:?} on n{node} is damaged: {flaw:?}", key.key()));
        true
    }

    /// The same for a hint, a pending key or a group of dedup records, which are simply gone.
    pub fn damage_other(&mut self, node: usize, space: Space, place: &Bytes) -> bool {
        let old = self.disk(node).durable(space, place).cloned();
        if !self.machines[node].disk.damage(space, place, Flaw::KeyAndValue) {
            return false;
        }
        self.judge_of_mut(node)
            .facts
            .note_synced(node, &[Write { space, key: place.clone(), old, was_damaged: true, new: None }]);
        self.oracle.note_damage();
        self.trace.note(self.now, || format!("n{node} loses an entry of {space:?} to damage"));
        true
    }

    /// Holds up the prefetches of one node, if any, and lets those of all others end.
    pub fn cool_disk(&mut self, cold: Option<usize>) {
        for node in 0..self.count() {
            // The driver steps a node when one of its reads has ended.
            if std::mem::replace(&mut self.machines[node].disk.is_cold, cold == Some(node)) {
                self.wake(node);
            }
        }
    }

    /// Sends the request of an operator. Lists of damaged keys come back in [`World::damage_lists`].
    pub fn operate(&mut self, node: usize, request: AdminRequest) {
        self.input(node, Input::Admin { token: BOOTSTRAP + 1, request });
    }
}
