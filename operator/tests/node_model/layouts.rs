//! How nodes form a cluster, join, leave, replace each other and hold still for a backup.
//! Each stage of a change takes one `step`, so the operator sees all of them.
//! Unlike real nodes, these do not pass on the first layout. So the tests see whether the operator
//! finishes an interrupted bootstrap.

use driftkv_operator::spec::TARGET_REFUSED;
use driftkv_proto::v1::{
    BackupHold, BootstrapReply, BootstrapRequest, Cache, CacheEdit, Duty, EditLayoutReply, EditLayoutRequest,
    FormerMember, Health, HoldRequest, Layout, Member, RestoreRequest, SlotMove,
};

use super::{Answer, Disk, NodeModel, ensure, regions, stem};

/// How many steps a move takes.
const MOVE_STEPS: u32 = 2;

impl NodeModel {
    /// Lets the running nodes do the next stage of what they do by themselves.
    pub fn step(&mut self, now_ms: u64, can_move: bool) {
        let mut pods = Vec::from_iter(self.processes.keys().cloned());
        pods.retain(|pod| !matches!(self.disk(pod).state(), "empty" | "restoring"));
        for pod in &pods {
            self.processes.get_mut(pod).unwrap().is_synced = true;
            let disk = self.disk_mut(pod);
            disk.hold.take_if(|hold| hold.until_ms <= now_ms);
            disk.is_retired = disk.state() != "serving";
        }
        for pod in &pods {
            let mut layout = self.layout(pod);
            if can_move && self.health(pod) != Health::CutOff && regions::link(&mut layout) {
                layout = next(layout);
            }
            self.spread(pod, &layout);
            if can_move && layout.slots_left > 0 && layout.members[0].name == *pod {
                self.move_partitions(pod, layout);
            }
        }
    }

    pub(super) fn bootstrap(&mut self, pod: &str, request: BootstrapRequest) -> Answer<BootstrapReply> {
        let BootstrapRequest { cluster_id, partitions, replication_factor, members, mode } = request;
        let first = next(Layout { cluster_id, partitions, replication_factor, members, mode, ..Layout::default() });
        let was_adopted = self.disk(pod).layout.is_none();
        self.require(was_adopted || self.layout(pod) == first, format!("{pod} got a second, different bootstrap"))?;
        let disk = self.disk_mut(pod);
        (disk.layout, disk.has_data) = (Some(first), true);
        disk.bootstraps += u32::from(was_adopted);
        Ok(BootstrapReply { version: 1, was_adopted, ..BootstrapReply::default() })
    }

    /// Each node holds the only keys of the bucket that has the name of its pod.
    pub(super) fn edit_layout(&mut self, pod: &str, request: &EditLayoutRequest) -> Answer<EditLayoutReply> {
        let old = self.layout(pod);
        if !request.caches.is_empty() {
            ensure(self.disk(pod).hold.is_none(), "a backup holds the members")?;
            let is_slip = |edit: &CacheEdit| edit.bucket == pod && !edit.include_existing;
            ensure(!request.caches.iter().any(is_slip), TARGET_REFUSED)?;
        }
        if request.dry_run {
            return Ok(EditLayoutReply { preview: Some(edited(old, request)), ..EditLayoutReply::default() });
        }
        ensure(old.version == request.expected_version, "another change came first")?;
        let layout = edited(old.clone(), request);
        let is_change = (&layout.members, &layout.leaving, &layout.regions, &layout.caches)
            != (&old.members, &old.leaving, &old.regions, &old.caches);
        let mut lost = old.members.iter().filter(|member| request.lost.contains(&member.incarnation));
        let are_replaced = lost.all(|member| self.processes.contains_key(&member.name) && !self.is_up(member));
        let are_empty = request.newcomers.iter().all(|new| self.disk(&new.name).layout.is_none());
        let is_sound = is_change && are_replaced && are_empty && !request.accept_loss;
        self.require(is_sound, format!("an edit changes nothing, or gives up data: {request:?}"))?;
        ensure(old.members.iter().filter(|member| self.is_up(member)).count() * 2 > old.members.len(), "no majority")?;
        self.spread(pod, &next(layout));
        Ok(EditLayoutReply { version: old.version + 1, is_new: true, ..EditLayoutReply::default() })
    }

    pub(super) fn start_anew(&mut self, pod: &str, incarnation: u64) -> Answer<()> {
        let (disk, state) = (self.disk(pod), self.disk(pod).state());
        let was_removed = self.disks.values().flat_map(|other| &other.layout).any(|layout| disk.has_left(layout));
        let is_due = disk.incarnation == incarnation && was_removed && matches!(state, "retired" | "empty");
        self.require(is_due, format!("{pod} is {state}, and was told to start anew as {incarnation:x}"))?;
        self.disk_mut(pod).wipe();
        Ok(())
    }

    pub(super) fn hold(&mut self, pod: &str, HoldRequest { id, for_ms }: HoldRequest, now_ms: u64) -> Answer<()> {
        let disk = self.disk_mut(pod);
        ensure(disk.state() == "serving", "this node cannot hold")?;
        ensure(disk.hold.is_none_or(|other| other.id == id), "another hold lasts")?;
        disk.hold = (for_ms > 0).then_some(BackupHold { id, until_ms: now_ms + for_ms });
        Ok(())
    }

    pub(super) fn restore(&mut self, pod: &str, request: &RestoreRequest) -> Answer<()> {
        ensure(self.disk(pod).state() == "restoring", "this node runs on no copy")?;
        let layout = self.layout(pod);
        let copies: Vec<_> = request.members.iter().filter(|node| node.restored_from != 0).collect();
        let is_whole = layout.members.iter().all(|old| copies.iter().any(|copy| copy.restored_from == old.incarnation));
        let is_sound = is_whole != request.accept_loss && (is_whole || self.may_accept_loss);
        self.require(is_sound, format!("a restore is wrong about its loss: {request:?}"))?;
        ensure(copies.iter().all(|copy| copy.hold != 0 && copy.hold == copies[0].hold), "the copies lack one hold")?;
        let slots_left = if is_whole { layout.slots_left } else { MOVE_STEPS };
        let members = request.members.iter().filter_map(|node| node.member.clone()).collect();
        self.spread(pod, &next(Layout { members, slots_left, regions: None, ..layout }));
        Ok(())
    }

    /// Refuses like `ensure`, and also records the breach.
    fn require(&mut self, holds: bool, breach: String) -> Answer<()> {
        ensure(holds, &breach).inspect_err(|_| self.breaches.push(breach))
    }

    /// A move goes on only while all members run, know of it and have no hold.
    fn move_partitions(&mut self, pod: &str, mut layout: Layout) {
        let is_free = |disk: &Disk| disk.hold.is_none() && disk.layout.as_ref() == Some(&layout);
        if !layout.members.iter().all(|member| self.is_up(member) && is_free(self.disk(&member.name))) {
            return;
        }
        layout.slots_left -= 1;
        if layout.slots_left == 0 {
            for Member { name, .. } in &layout.members {
                // A newcomer has yet to compare the data that it has just received.
                let had_data = std::mem::replace(&mut self.disk_mut(name).has_data, true);
                self.processes.get_mut(name).unwrap().is_synced &= had_data;
            }
            let leavers = layout.leaving.clone();
            dismiss(&mut layout, &leavers, false);
            layout.moves.clear();
        }
        self.spread(pod, &next(layout));
    }

    /// Gives `layout` to the running nodes that it names, in the cluster of the pod `from`.
    fn spread(&mut self, from: &str, layout: &Layout) {
        for pod in self.running(stem(from)) {
            if [from, &pod].iter().any(|end| self.health(end) == Health::CutOff) {
                continue;
            }
            let disk = self.disk_mut(&pod);
            let is_newer = layout.version > disk.layout.as_ref().map_or(1, |own| own.version);
            if is_newer && (disk.is_member_of(layout) || disk.has_left(layout)) {
                disk.hold.take_if(|_| disk.copy_of.is_some());
                (disk.layout, disk.copy_of) = (Some(layout.clone()), None);
            }
        }
    }
}

fn edited(mut layout: Layout, request: &EditLayoutRequest) -> Layout {
    for edit in &request.edits {
        let member = layout.members.iter_mut().find(|member| member.incarnation == edit.incarnation).unwrap();
        member.zone = edit.zone.clone().unwrap_or(member.zone.clone());
        if edit.duty.is_some() {
            layout.leaving.retain(|leaver| *leaver != edit.incarnation);
            layout.leaving.extend((edit.duty() == Duty::Leave).then_some(edit.incarnation));
            layout.slots_left = MOVE_STEPS;
        }
    }
    for CacheEdit { bucket, target, .. } in request.caches.clone() {
        layout.caches.retain(|cache| cache.bucket != bucket);
        layout.caches.push(Cache { bucket, target, horizon_ms: 0 });
        layout.decided = layout.version + 1;
    }
    layout.regions = request.regions.clone().or(layout.regions);
    dismiss(&mut layout, &request.lost, true);
    for new in &request.newcomers {
        layout.members.push(new.clone());
        layout.moves.extend(request.lost.iter().map(|_| SlotMove { to: new.incarnation, ..SlotMove::default() }));
        layout.slots_left = MOVE_STEPS;
    }
    layout
}

fn dismiss(layout: &mut Layout, nodes: &[u64], is_lost: bool) {
    let version = layout.version + 1;
    layout.members.retain(|member| !nodes.contains(&member.incarnation));
    layout.leaving.retain(|node| !nodes.contains(node));
    layout.former.extend(nodes.iter().map(|node| FormerMember { incarnation: *node, version, is_lost }));
}

/// Raises the version, and deals the partitions to the members.
fn next(layout: Layout) -> Layout {
    let (count, copies) = (layout.members.len() as u32, layout.replication_factor);
    let owners = (0..layout.partitions).flat_map(|at| (at..at + copies).map(move |at| at % count)).collect();
    Layout { version: layout.version + 1, owners, ..layout }
}
