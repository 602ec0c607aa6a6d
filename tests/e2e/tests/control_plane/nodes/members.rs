//! How the nodes in memory join, leave, replace each other and hold still for a backup.
//! Each stage of a change takes one step of the machines, so the operator sees all of them.

use driftkv_operator::controller::nodes::NodeError;
use driftkv_proto::v1::{
    BackupHold, Duty, EditLayoutReply, EditLayoutRequest, FormerMember, HoldRequest, Layout, RestoreRequest, SlotMove,
};
use serde_json::Value;

use super::{Nodes, State, Volume, ordinal, owners};

impl Volume {
    pub(super) fn state(&self) -> &'static str {
        match &self.layout {
            None if self.is_copy => "restoring",
            None => "empty",
            Some(layout) if layout.members.iter().any(|member| member.incarnation == self.incarnation) => "serving",
            Some(_) if self.is_retired => "retired",
            Some(_) => "retiring",
        }
    }
}

impl Nodes {
    /// Changes the layout of all members, if the operator knows the newest version.
    pub fn edit_layout(&self, address: &str, request: &EditLayoutRequest) -> Result<EditLayoutReply, NodeError> {
        let mut state = self.state.lock().unwrap();
        let old = state.at(address)?.2.layout.clone().ok_or_else(|| NodeError("no layout".to_owned()))?;
        if old.version != request.expected_version {
            return Err(NodeError(format!("the layout has version {} now", old.version)));
        }
        let mut layout = old.clone();
        for edit in &request.edits {
            let member = layout.members.iter_mut().find(|member| member.incarnation == edit.incarnation).unwrap();
            member.zone = edit.zone.clone().unwrap_or(member.zone.clone());
            if edit.duty.is_some() {
                layout.leaving.retain(|leaver| *leaver != edit.incarnation);
                layout.leaving.extend((edit.duty() == Duty::Leave).then_some(edit.incarnation));
                layout.slots_left = 1;
            }
        }
        dismiss(&mut layout, &request.lost, true);
        for new in &request.newcomers {
            layout.members.push(new.clone());
            layout.slots_left = 1;
            layout.moves.extend(request.lost.iter().map(|_| SlotMove { to: new.incarnation, ..SlotMove::default() }));
        }
        let is_alive = state.volumes.values().any(|volume| request.lost.contains(&volume.incarnation));
        let is_used = request.newcomers.iter().any(|new| state.volumes[&new.name].layout.is_some());
        if layout == old || is_alive || is_used || request.accept_loss {
            state.breaches.push(format!("an edit changes nothing, or gives up data: {request:?}"));
        }
        state.adopt(layout);
        Ok(EditLayoutReply { version: old.version + 1, is_new: true, ..EditLayoutReply::default() })
    }

    /// Empties the directory of a retired node.
    pub fn start_anew(&self, address: &str, incarnation: u64) -> Result<(), NodeError> {
        let mut state = self.state.lock().unwrap();
        let (pod, _, volume) = state.at(address)?;
        let pod = pod.to_owned();
        match (volume.state(), volume.incarnation == incarnation) {
            ("retired", true) => state.wipe(&pod),
            other => state.breaches.push(format!("{pod} was told to start anew, but is {other:?}")),
        }
        Ok(())
    }

    /// Begins or ends a hold.
    pub fn hold(&self, address: &str, request: HoldRequest) -> Result<(), NodeError> {
        let mut state = self.state.lock().unwrap();
        let pod = state.at(address)?.0.to_owned();
        let hold = BackupHold { id: request.id, until_ms: u64::MAX };
        state.volumes.get_mut(&pod).unwrap().hold = (request.for_ms > 0).then_some(hold);
        Ok(())
    }

    /// Gives a pod the copy of a backup.
    pub fn give_copy(&self, pod: &str) {
        let copy = Volume { incarnation: 0x1000 + ordinal(pod), is_copy: true, ..Volume::default() };
        self.state.lock().unwrap().volumes.insert(pod.to_owned(), copy);
    }

    /// Makes the nodes of the request a cluster.
    pub fn restore(&self, address: &str, request: &RestoreRequest) -> Result<(), NodeError> {
        let mut state = self.state.lock().unwrap();
        if state.at(address)?.2.state() != "restoring" {
            return Err(NodeError(format!("{address}: this node runs on no copy")));
        }
        let members: Vec<_> = request.members.iter().filter_map(|node| node.member.clone()).collect();
        let copies = members.iter().filter(|member| state.volumes[&member.name].is_copy).count();
        if request.accept_loss != (copies < 3) {
            state.breaches.push(format!("a restore of {copies} copies: {request:?}"));
        }
        let cluster_id = vec![7; 16].into();
        state.adopt(Layout {
            version: 1_000,
            cluster_id,
            partitions: 4,
            replication_factor: 3,
            members,
            ..Layout::default()
        });
        Ok(())
    }

    /// Allows a StatefulSet without pods, if it keeps their claims.
    pub fn allow_sleep(&self) {
        self.state.lock().unwrap().may_sleep = true;
    }

    /// Gives a pod a new, empty volume.
    pub fn lose_volume(&self, pod: &str) {
        self.state.lock().unwrap().wipe(pod);
    }

    /// How many nodes serve, and how many are under a hold.
    pub fn census(&self) -> (usize, usize) {
        let state = self.state.lock().unwrap();
        let serving = state.volumes.values().filter(|volume| volume.state() == "serving").count();
        (serving, state.volumes.values().filter(|volume| volume.hold.is_some()).count())
    }
}

impl State {
    fn wipe(&mut self, pod: &str) {
        let volume = self.volumes.get_mut(pod).unwrap();
        *volume = Volume { incarnation: volume.incarnation + 0x1000, boot: volume.boot, ..Volume::default() };
    }

    /// Makes `layout` the next version of the old members and the new ones.
    fn adopt(&mut self, mut layout: Layout) {
        layout.version += 1;
        layout.owners = owners(layout.partitions, layout.replication_factor, layout.members.len());
        for volume in self.volumes.values_mut() {
            if volume.state() == "serving" || layout.members.iter().any(|it| it.incarnation == volume.incarnation) {
                volume.layout = Some(layout.clone());
            }
        }
    }

    /// Takes a change of members one stage further. Returns whether there was one.
    pub(super) fn move_on(&mut self) -> bool {
        let retiring = self.volumes.values_mut().filter(|volume| volume.state() == "retiring");
        let has_retired = retiring.map(|volume| volume.is_retired = true).count() > 0;
        let newest = self.volumes.values().filter_map(|volume| volume.layout.clone()).max_by_key(|it| it.version);
        let Some(mut layout) = newest.filter(|layout| layout.slots_left > 0) else { return has_retired };
        let leavers = std::mem::take(&mut layout.leaving);
        dismiss(&mut layout, &leavers, false);
        self.adopt(Layout { slots_left: 0, moves: Vec::new(), ..layout });
        true
    }

    /// Judges the size of a StatefulSet that is applied.
    pub(super) fn judge_size(&mut self, set: &Value) {
        let size = set["spec"]["replicas"].as_u64().unwrap();
        if self.may_sleep && size == 0 && set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Retain"
        {
            return;
        }
        for (pod, volume) in self.volumes.iter().filter(|(pod, _)| ordinal(pod) >= size) {
            if self.machines.contains_key(pod) && !matches!(volume.state(), "retired" | "empty") {
                self.breaches.push(format!("pod {pod} was removed while its node was {}", volume.state()));
            }
        }
    }
}

fn dismiss(layout: &mut Layout, nodes: &[u64], is_lost: bool) {
    layout.members.retain(|member| !nodes.contains(&member.incarnation));
    let version = layout.version + 1;
    layout.former.extend(nodes.iter().map(|node| FormerMember { incarnation: *node, version, is_lost }));
}
