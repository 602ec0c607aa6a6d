//! Holds, copies of disks, and machines that start from them.
//! Not here: when that happens (`run/backup.rs`).

use driftkv_core::effect::{AdminRequest, Input};
use driftkv_core::id::Key;
use driftkv_core::layout::{Layout, Restored};
use driftkv_core::store::Space;

use super::disk::{Disk, MARK, Write, read_mark};
use super::machine::Machine;
use super::{BOOTSTRAP, World, incarnation, member};

/// The id of the hold, and how long it lasts. No clock jumps that far.
const HOLD: u64 = 5;
const HOLD_MS: u64 = 3_600_000;

/// What the disk of a node had synced at one moment.
pub struct Snapshot {
    /// The node.
    pub of: usize,
    /// The layout on it.
    pub layout: Layout,
    disk: Disk,
    boot: u32,
    damaged: Vec<Key>,
}

impl World {
    /// Asks `node` to begin the hold, or to end it.
    pub fn set_hold(&mut self, node: usize, is_on: bool) {
        let request = AdminRequest::Hold { id: HOLD, for_ms: if is_on { HOLD_MS } else { 0 } };
        self.input(node, Input::Admin { token: BOOTSTRAP + 1, request });
    }

    /// Whether the hold is on the disk of `node`.
    pub fn is_held(&self, node: usize) -> bool {
        self.machines[node].disk.durable(Space::Meta, b"hold").is_some()
    }

    /// Copies the disk of a node. The node may be running.
    pub fn take_snapshot(&mut self, of: usize) -> Snapshot {
        let (mut disk, boot) = (self.machines[of].disk.clone(), self.machines[of].boot);
        disk.crash(0);
        let layout = disk.durable(Space::Meta, b"layout").expect("only disks with a layout are copied");
        self.trace.note(self.now, || format!("the disk of n{of} is copied for a backup"));
        let layout = Layout::decode(layout.clone()).expect("a node stores whole layouts");
        Snapshot { of, layout, disk, boot, damaged: self.judge_of(of).damage.hit_keys(of) }
    }

    /// Starts one more node of a cluster on a snapshot. It waits for the restore.
    pub fn start_from(&mut self, cluster: usize, Snapshot { of, layout, disk, boot, damaged }: Snapshot) -> Restored {
        let node = self.count();
        let contents = [Space::Meta, Space::Data, Space::Hints].into_iter().flat_map(|space| {
            let pairs = disk.written(space).clone();
            pairs.into_iter().map(move |(key, value)| Write {
                space,
                key,
                old: None,
                was_damaged: false,
                new: Some(value),
            })
        });
        self.clusters[cluster].judge.copied(node, &contents.collect::<Vec<_>>());
        self.clusters[cluster].judge.damage.restored(node, &damaged);
        let marks = [MARK, b"restore_floor"].map(|place| read_mark(disk.durable(Space::Meta, place)?));
        let [mark, restore_floor] = marks.map(Option::unwrap_or_default);
        let hold = disk.durable(Space::Meta, b"hold").map_or(0, |_| HOLD);
        let clock = self.machines[of].clock;
        self.install(cluster, Machine { disk, boot, clock, restored_from: Some(of), ..Machine::default() });
        Restored {
            member: member(node),
            from: Some(incarnation(of)),
            hold,
            layout_version: layout.version,
            mark,
            restore_floor,
        }
    }

    /// Asks `node` to make a cluster of these nodes.
    pub fn restore(&mut self, node: usize, nodes: Vec<Restored>, accepts_loss: bool) {
        let request = AdminRequest::Restore { nodes, accepts_loss };
        self.input(node, Input::Admin { token: BOOTSTRAP + 1, request });
    }
}
