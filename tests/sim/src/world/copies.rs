//! Copies of disks that somebody starts at another address, and disks that are put back unnoticed.
//! A copy dials the members as a node of an old release does, and nobody dials it. It is no part of the
//! cluster, so the judge sees only what it does to the others.
//! Not here: when that happens (`run/stale_copies.rs`).

use driftkv_core::causality::State;
use driftkv_core::effect::{Effect, Input};
use driftkv_core::id::Key;
use driftkv_core::store::{Space, Store};
use rand::RngExt;

use super::machine::Machine;
use super::{World, incarnation, index};
use crate::facts::state_of;

/// A copy of the disk of a node, on a machine of its own.
pub struct Twin {
    of: usize,
    machine: Machine,
}

impl World {
    /// Takes a snapshot of the disk of `node`.
    pub fn copy_disk(&mut self, node: usize) -> Twin {
        let mut disk = self.machines[node].disk.clone();
        disk.crash(0);
        self.trace.note(self.now, || format!("the disk of n{node} is copied"));
        Twin { of: node, machine: Machine { disk, ..Machine::default() } }
    }

    /// Starts the node on a copy, or restarts it.
    pub fn start_twin(&mut self, twin: &mut Twin) {
        let mut settings = self.settings(twin.of);
        settings.seed = self.rng.random();
        twin.machine.crash(usize::MAX);
        twin.machine.start(settings, self.now);
        self.trace.note(self.now, || format!("a copy of n{} starts", twin.of));
    }

    /// Lets a copy that runs dial the nodes that are up, and delivers what it sends.
    pub fn step_twin(&mut self, twin: &mut Twin) {
        let Twin { of, machine } = twin;
        let Some(node) = &mut machine.node else { return };
        machine.links.retain(|to| self.is_up(*to));
        let dialled = self.peers(*of).into_iter().filter(|to| self.is_up(*to) && machine.links.insert(*to));
        let inputs: Vec<Input> = dialled.map(|to| self.link_to(to)).chain([Input::Tick]).collect();
        let (mut effects, commit) = node.run_batch(&mut machine.disk, self.now, inputs).expect("the store works");
        machine.disk.sync_to(commit);
        effects.extend(node.synced(commit));
        for effect in effects {
            if let Effect::Send { to, envelope, .. } = effect {
                let at = self.machines[index(to)].clock.read(self.now);
                self.input(index(to), Input::Peer { from: incarnation(*of), at, envelope });
            }
        }
    }

    /// Whether the disk of `witness` remembers the running boot of `node`.
    pub fn remembers_boot(&self, witness: usize, node: usize) -> bool {
        let Some(boot) = self.machines[node].node.as_ref().map(driftkv_core::node::Node::boot) else { return false };
        let place = [b"seen/", &incarnation(node).0.to_be_bytes()[..]].concat();
        self.machines[witness].disk.durable(Space::Meta, &place).is_some_and(|seen| seen[1..5] == boot.to_be_bytes())
    }

    /// Crashes a node, and puts a copy in the place of its disk.
    pub fn put_back(&mut self, twin: Twin) {
        let node = twin.of;
        self.crash(node);
        self.machines[node].disk = twin.machine.disk;
        self.judge_of_mut(node).facts.set_back = Some(node);
        self.trace.note(self.now, || format!("a copy takes the place of the disk of n{node}"));
    }

    /// What all disks but that of `without` know of a key, as owners or in hints.
    pub fn known_elsewhere(&self, key: &Key, without: usize) -> State {
        let mut all = State::default();
        for node in (0..self.count()).filter(|node| *node != without) {
            for space in [Space::Data, Space::Hints] {
                let records = self.machines[node].disk.scan(space, b"", None, usize::MAX).expect("the store works");
                let states = records.iter().filter_map(|(place, value)| state_of(space, place, Some(value)));
                for (_, state) in states.filter(|(of, _)| of == key) {
                    all.merge(&state);
                }
            }
        }
        all
    }
}
