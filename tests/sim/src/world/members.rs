//! Machines that come and go, and disks that are lost or rolled back.
//! Not here: when that happens (`run/churn.rs`).

use driftkv_core::id::Key;
use driftkv_core::store::Space;
use rand::RngExt;

use super::machine::Machine;
use super::{PARTITIONS, World, incarnation, index};

impl World {
    /// The members of the newest layout.
    pub fn members(&self) -> Vec<usize> {
        self.judge.facts.layout.members.iter().map(|member| index(member.incarnation)).collect()
    }

    /// The machines that still exist, whether they run or not.
    pub fn present(&self) -> Vec<usize> {
        (0..self.count()).filter(|node| !self.machines[*node].is_gone).collect()
    }

    /// One of them at random.
    pub fn any_node(&mut self) -> usize {
        let present = self.present();
        present[self.rng.random_range(0..present.len())]
    }

    /// Starts one more node, with an empty disk.
    pub fn add_machine(&mut self) -> usize {
        self.machines.push(Machine::default());
        self.start(self.count() - 1);
        self.count() - 1
    }

    /// Takes a machine away for good, with its disk.
    pub fn destroy(&mut self, node: usize) {
        self.crash(node);
        self.machines[node].is_gone = true;
        self.trace.note(self.now, || format!("n{node} is gone for good"));
    }

    /// Takes away the machines whose nodes have retired or halted.
    pub fn switch_off_spent(&mut self) {
        while let Some(node) = self.machines.iter().position(|machine| machine.is_spent && !machine.is_gone) {
            self.destroy(node);
        }
    }

    /// Crashes a node, and sets its disk back to before its last start. Returns whether it did. It does only if
    /// all others remember that start, because the fence can find nothing that nobody has seen.
    pub fn roll_back(&mut self, node: usize) -> bool {
        let (place, boot) = ([b"seen/", &incarnation(node).0.to_be_bytes()[..]].concat(), self.machines[node].boot);
        let remembers = |other: &usize| {
            let seen = self.machines[*other].disk.durable(Space::Meta, &place);
            *other == node || seen.is_some_and(|seen| seen[1..5] == boot.to_be_bytes())
        };
        if !self.present().iter().all(remembers) {
            return false;
        }
        self.crash(node);
        self.machines[node].disk = self.machines[node].snapshot.clone();
        self.judge.facts.rolled_back = Some((node, self.count()));
        self.trace.note(self.now, || format!("the disk of n{node} is rolled back"));
        true
    }

    /// The layout, if partitions still have to move or a lost node is still a member.
    pub fn unmoved(&self) -> Option<String> {
        let facts = &self.judge.facts;
        let is_done = facts.layout.is_settled() && !self.members().into_iter().any(|node| facts.is_lost(node));
        (!is_done).then(|| format!("the layout is not settled: {:?}", facts.layout))
    }

    /// What else has not come to rest of the changes of members, if anything.
    pub fn unsettled(&self) -> Option<String> {
        let layout = &self.judge.facts.layout;
        if let Some(node) = self.present().into_iter().find(|node| {
            self.layout_of(*node).is_some() && !self.is_serving(*node) && self.judge.facts.lost != Some(*node)
        }) {
            return Some(format!("n{node} neither serves nor has retired"));
        }
        self.members().into_iter().find_map(|node| {
            let records = self.disk(node).written(Space::Data);
            let is_owned =
                |key: &Key| layout.owners_of(key.partition(PARTITIONS)).any(|m| index(m.incarnation) == node);
            let left = records.keys().filter_map(Key::from_storage_key).find(|key| !is_owned(key))?;
            Some(format!("n{node} keeps {:?}, which it does not own", left.key()))
        })
    }
}
