//! The nodes of the model. A disk keeps what a real one keeps, and a snapshot copies all of that.
//! Partitions move in one step, which needs all members and no hold.

mod admin;

use driftkv_proto::security::folder::{ACCESS, Files};
use driftkv_proto::security::{Access, Mode};
use driftkv_proto::v1::{BackupHold, FormerMember, Layout};

use crate::world::{Outage, World, stem};
pub use admin::Admin;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Disk {
    pub incarnation: u64,
    pub layout: Option<Layout>,
    pub hold: Option<BackupHold>,
    /// Whether it has all data that its node should have.
    pub has_data: bool,
    pub is_secured: bool,
    boot: u64,
    /// The last value of `--restore`.
    restore: String,
    /// The incarnation of its original, until a layout names this copy.
    copy_of: Option<u64>,
}

#[derive(Clone, PartialEq)]
pub struct Process {
    pub volume: String,
    pub mounts: Mounts,
    /// Whether it has compared its data with the others since it started.
    pub is_synced: bool,
}

#[derive(Clone, PartialEq)]
pub struct Mounts {
    pub folder: Option<Files>,
    /// The admin tokens, one on each line.
    pub accepted: String,
}

impl Disk {
    pub fn new(incarnation: u64) -> Disk {
        Disk { incarnation, ..Disk::default() }
    }

    pub fn state(&self) -> &'static str {
        match &self.layout {
            None => "empty",
            Some(_) if self.copy_of.is_some() => "restoring",
            Some(layout) if has_member(layout, self.incarnation) => "serving",
            Some(_) => "retired",
        }
    }
}

pub fn access(folder: &Files) -> Access {
    serde_json::from_str(folder.get(ACCESS).unwrap()).unwrap()
}

fn has_member(layout: &Layout, incarnation: u64) -> bool {
    layout.members.iter().any(|member| member.incarnation == incarnation)
}

fn dismiss(layout: &mut Layout, nodes: &[u64], is_lost: bool) {
    let version = layout.version + 1;
    layout.members.retain(|member| !nodes.contains(&member.incarnation));
    layout.leaving.retain(|node| !nodes.contains(node));
    layout.former.extend(nodes.iter().map(|node| FormerMember { incarnation: *node, version, is_lost }));
}

impl World {
    pub fn disk(&self, pod: &str) -> &Disk {
        &self.disks[&self.processes[pod].volume]
    }

    fn disk_mut(&mut self, pod: &str) -> &mut Disk {
        self.disks.get_mut(&self.processes[pod].volume).unwrap()
    }

    /// The pods of `cluster` in which a node runs.
    pub fn running(&self, cluster: &str) -> Vec<String> {
        self.processes.keys().filter(|pod| stem(pod) == cluster).cloned().collect()
    }

    /// Those of them whose nodes are members of `layout`.
    pub fn running_members(&self, cluster: &str, layout: &Layout) -> Vec<String> {
        self.running(cluster).into_iter().filter(|pod| has_member(layout, self.disk(pod).incarnation)).collect()
    }

    pub fn start_node(&mut self, pod: &str, process: Process, restore: Option<&str>) {
        self.processes.insert(pod.to_owned(), process.clone());
        self.mount(pod, process.mounts);
        self.version += 1;
        let (fresh, disk) = (self.version, self.disk_mut(pod));
        disk.boot += 1;
        if let Some(restore) = restore.filter(|restore| *restore != disk.restore) {
            (disk.restore, disk.copy_of) = (restore.to_owned(), disk.layout.as_ref().map(|_| disk.incarnation));
            disk.incarnation = fresh;
        }
    }

    pub fn mount(&mut self, pod: &str, mounts: Mounts) {
        self.disk_mut(pod).is_secured =
            mounts.folder.as_ref().is_some_and(|folder| access(folder).mode == Mode::Required);
        self.processes.get_mut(pod).unwrap().mounts = mounts;
    }

    pub fn run_nodes(&mut self) {
        let now_ms = self.now.as_millisecond().unsigned_abs();
        for pod in Vec::from_iter(self.processes.keys().cloned()) {
            let Some(layout) = self.disk(&pod).layout.clone().filter(|_| self.disk(&pod).copy_of.is_none()) else {
                continue;
            };
            self.disk_mut(&pod).hold.take_if(|hold| hold.until_ms <= now_ms);
            self.processes.get_mut(&pod).unwrap().is_synced = true;
            self.spread(stem(&pod), &layout);
            if layout.slots_left > 0 && layout.members[0].name == pod && self.outage != Some(Outage::Moves) {
                self.move_partitions(stem(&pod), layout);
            }
        }
    }

    fn move_partitions(&mut self, cluster: &str, mut layout: Layout) {
        let members = self.running_members(cluster, &layout);
        let is_free = |pod: &String| self.disk(pod).hold.is_none() && self.disk(pod).layout.as_ref() == Some(&layout);
        if members.len() < layout.members.len() || !members.iter().all(is_free) {
            return;
        }
        layout.slots_left -= 1;
        if layout.slots_left == 0 {
            members.iter().for_each(|pod| self.disk_mut(pod).has_data = true);
            let leavers = layout.leaving.clone();
            dismiss(&mut layout, &leavers, false);
            layout.moves.clear();
        }
        self.decide(cluster, layout);
    }

    /// Makes `layout` the next version.
    fn decide(&mut self, cluster: &str, mut layout: Layout) {
        let (count, copies) = (layout.members.len() as u32, layout.replication_factor);
        layout.version += 1;
        layout.owners = (0..layout.partitions).flat_map(|at| (at..at + copies).map(move |at| at % count)).collect();
        self.spread(cluster, &layout);
    }

    fn spread(&mut self, cluster: &str, layout: &Layout) {
        for pod in self.running(cluster) {
            let disk = self.disk_mut(&pod);
            let has_left = layout.former.iter().any(|former| former.incarnation == disk.incarnation);
            let is_change = disk.layout.as_ref().is_none_or(|own| own.version < layout.version);
            if is_change && (has_left || has_member(layout, disk.incarnation)) {
                disk.layout = Some(layout.clone());
                disk.hold.take_if(|_| disk.copy_of.is_some());
                disk.copy_of = None;
            }
        }
    }
}
