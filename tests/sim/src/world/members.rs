//! Machines that come and go, and disks that are lost or rolled back.
//! Not here: when that happens (`run/churn.rs`).

use driftkv_core::id::Key;
use driftkv_core::store::Space;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::machine::Machine;
use super::{World, incarnation, index};

impl World {
    /// The members of all wanted clusters.
    pub fn members(&self) -> Vec<usize> {
        self.wanted().into_iter().flat_map(|cluster| self.members_of(cluster)).collect()
    }

    /// The members of the newest layout of a cluster.
    pub fn members_of(&self, cluster: usize) -> Vec<usize> {
        self.layout(cluster).members.iter().map(|member| index(member.incarnation)).collect()
    }

    /// One of them at random.
    pub fn any_member(&mut self, cluster: usize) -> usize {
        *self.members_of(cluster).choose(&mut self.rng).expect("a cluster has members")
    }

    /// The other machines that the cluster of `node` has ever had.
    pub fn peers(&self, node: usize) -> Vec<usize> {
        (0..self.count()).filter(|other| *other != node && self.cluster_of(*other) == self.cluster_of(node)).collect()
    }

    /// The machines of a cluster that still exist, whether they run or not.
    pub fn present_in(&self, cluster: usize) -> Vec<usize> {
        (0..self.count()).filter(|node| self.cluster_of(*node) == cluster && !self.machines[*node].is_gone).collect()
    }

    /// The same for all wanted clusters.
    pub fn present(&self) -> Vec<usize> {
        self.wanted().into_iter().flat_map(|cluster| self.present_in(cluster)).collect()
    }

    /// One of them at random.
    pub fn any_node(&mut self) -> usize {
        let present = self.present();
        present[self.rng.random_range(0..present.len())]
    }

    /// Starts one more node with an empty disk, for the first cluster.
    pub fn add_machine(&mut self) -> usize {
        self.install(0, Machine::default())
    }

    /// Starts the node of a new machine, for any cluster.
    pub fn install(&mut self, cluster: usize, mut machine: Machine) -> usize {
        if machine.boot == 0 {
            machine.clock.jump(self.clusters[cluster].region.skew_ms);
        }
        self.machines.push(Machine { cluster, ..machine });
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
        if !self.present_in(self.cluster_of(node)).iter().all(remembers) {
            return false;
        }
        self.crash(node);
        self.machines[node].disk = self.machines[node].snapshot.clone();
        self.judge_of_mut(node).facts.rolled_back = Some((node, self.count()));
        self.trace.note(self.now, || format!("the disk of n{node} is rolled back"));
        true
    }

    /// The layout, if partitions still have to move or a lost node is still a member.
    pub fn unmoved(&self) -> Option<String> {
        self.wanted().into_iter().find_map(|cluster| {
            let facts = &self.clusters[cluster].judge.facts;
            let has_lost = self.members_of(cluster).into_iter().any(|node| facts.is_lost(node));
            (has_lost || !facts.layout.is_settled()).then(|| format!("the layout is not settled: {:?}", facts.layout))
        })
    }

    /// What else has not come to rest of the changes of members, if anything.
    pub fn unsettled(&self) -> Option<String> {
        if let Some(node) = self.present().into_iter().find(|node| {
            self.layout_of(*node).is_some() && !self.is_serving(*node) && self.judge_of(*node).facts.lost != Some(*node)
        }) {
            return Some(format!("n{node} neither serves nor has retired"));
        }
        self.members().into_iter().find_map(|node| {
            let records = self.disk(node).written(Space::Data);
            let is_owned = |key: &Key| self.owners(self.cluster_of(node), key).contains(&node);
            let left = records.keys().filter_map(Key::from_storage_key).find(|key| !is_owned(key))?;
            Some(format!("n{node} keeps {:?}, which it does not own", left.key()))
        })
    }
}
