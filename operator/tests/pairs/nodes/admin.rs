//! The admin ports of the model's nodes. They refuse what real nodes refuse.

use std::sync::{Arc, Mutex, MutexGuard};

use driftkv_operator::controller::nodes::{FaultsError, NodeAdmin, NodeError, Speaker};
use driftkv_proto::PEER_PORT;
use driftkv_proto::v1::{
    BackupHold, BootstrapReply, BootstrapRequest, Duty, EditLayoutReply, EditLayoutRequest, FaultStatus, HoldRequest,
    Layout, LeadRequest, MeetRequest, Member, MoveStatus, PeerStatus, RestoreRequest, SecurityStatus, SlotMove,
    StartedWith, StatusReply,
};

use super::{Disk, dismiss};
use crate::world::{NAMESPACE, World, stem};

/// How many steps of the model a move takes.
const MOVE_STEPS: u32 = 2;

pub struct Admin(pub Arc<Mutex<World>>, pub Speaker);

fn ensure(holds: bool, refusal: &str) -> Result<(), NodeError> {
    if holds { Ok(()) } else { Err(NodeError(refusal.to_owned())) }
}

impl Admin {
    /// The world and the pod at `address`, if its node lets the speaker in.
    fn connect<'a>(&self, address: &'a str) -> Result<(MutexGuard<'_, World>, &'a str), NodeError> {
        let (world, speaker, (pod, _)) = (self.0.lock().unwrap(), &self.1, address.split_once(':').unwrap());
        ensure(world.processes.contains_key(pod), "connection refused")?;
        let mounts = &world.processes[pod].mounts;
        match &speaker.trust {
            Some(trust) => ensure(trust.may_fall_back || mounts.folder.is_some(), "the node speaks no TLS")?,
            None => ensure(!world.disk(pod).is_secured, "the node needs TLS")?,
        }
        let age = speaker.tokens.all().iter().position(|token| mounts.accepted.contains(token));
        speaker.note_accepted(age.ok_or_else(|| NodeError("the token is refused".to_owned()))?);
        Ok((world, pod))
    }
}

fn peer(world: &World, pod: &str, member: &Member) -> PeerStatus {
    let is_up =
        world.processes.contains_key(&member.name) && world.disk(&member.name).incarnation == member.incarnation;
    PeerStatus {
        incarnation: member.incarnation,
        name: member.name.clone(),
        is_connected: is_up,
        is_reachable: is_up,
        rumour: if is_up { "alive" } else { "down" }.to_owned(),
        anti_entropy_rounds: world.processes[pod].is_synced.into(),
        boot: if is_up { world.disk(&member.name).boot } else { 0 },
        ..PeerStatus::default()
    }
}

#[tonic::async_trait]
impl NodeAdmin for Admin {
    fn spoken_to_by(&self, speaker: &Speaker) -> Arc<dyn NodeAdmin> {
        Arc::new(Admin(Arc::clone(&self.0), speaker.clone()))
    }

    async fn status(&self, address: &str) -> Result<StatusReply, NodeError> {
        let (world, pod) = self.connect(address)?;
        let (disk, folder) = (world.disk(pod), world.processes[pod].mounts.folder.as_ref());
        let layout = disk.layout.clone().unwrap_or_default();
        let peer_address = format!("{pod}.{}-nodes.{NAMESPACE}.svc:{PEER_PORT}", stem(pod));
        let security = |folder_hash| SecurityStatus { is_required: disk.is_secured, folder_hash, ..Default::default() };
        Ok(StatusReply {
            incarnation: disk.incarnation,
            name: pod.to_owned(),
            boot: disk.boot,
            layout_version: layout.version,
            state: disk.state().to_owned(),
            restored_from: disk.copy_of.unwrap_or_default(),
            moves: Some(MoveStatus::default()),
            hold: disk.hold,
            security: folder.map(|folder| security(folder.hash())),
            peers: layout.members.iter().filter(|it| it.name != pod).map(|it| peer(&world, pod, it)).collect(),
            cluster_id: layout.cluster_id,
            started_with: Some(StartedWith { peer_address, ..StartedWith::default() }),
            ..StatusReply::default()
        })
    }

    async fn refuses(&self, address: &str, token: &str) -> bool {
        self.connect(address).is_ok_and(|(world, pod)| !world.processes[pod].mounts.accepted.contains(token))
    }

    async fn layout(&self, address: &str) -> Result<Layout, NodeError> {
        self.connect(address).map(|(world, pod)| world.disk(pod).layout.clone().unwrap_or_default())
    }

    async fn bootstrap(&self, address: &str, request: BootstrapRequest) -> Result<BootstrapReply, NodeError> {
        let (mut world, pod) = self.connect(address)?;
        let BootstrapRequest { cluster_id, partitions, replication_factor, members, mode } = request;
        let is_first = world.copies.is_empty();
        world.require(is_first, || format!("{pod} was bootstrapped, although its cluster had data"));
        world.decide(
            stem(pod),
            Layout { cluster_id, partitions, replication_factor, members, mode, ..Layout::default() },
        );
        world.disk_mut(pod).has_data = true;
        Ok(BootstrapReply::default())
    }

    async fn edit_layout(&self, address: &str, request: EditLayoutRequest) -> Result<EditLayoutReply, NodeError> {
        let (mut world, pod) = self.connect(address)?;
        let mut layout = world.disk(pod).layout.clone().unwrap_or_default();
        ensure(layout.version == request.expected_version, "another change came first")?;
        ensure(world.running_members(stem(pod), &layout).len() * 2 > layout.members.len(), "no majority")?;
        world.require(!request.accept_loss, || "the operator accepted a loss".to_owned());
        for edit in request.edits.iter().filter(|edit| edit.duty.is_some()) {
            layout.leaving.retain(|leaver| *leaver != edit.incarnation);
            layout.leaving.extend((edit.duty() == Duty::Leave).then_some(edit.incarnation));
        }
        dismiss(&mut layout, &request.lost, true);
        for new in request.newcomers {
            layout.moves.extend(request.lost.iter().map(|_| SlotMove { to: new.incarnation, ..SlotMove::default() }));
            layout.members.push(new);
        }
        world.decide(stem(pod), Layout { slots_left: MOVE_STEPS, ..layout });
        Ok(EditLayoutReply::default())
    }

    async fn start_anew(&self, address: &str, incarnation: u64) -> Result<(), NodeError> {
        let (mut world, pod) = self.connect(address)?;
        world.version += 1;
        let (fresh, disk) = (Disk::new(world.version), world.disk_mut(pod));
        ensure(disk.incarnation == incarnation && disk.state() != "serving", "this node has not retired")?;
        *disk = Disk { is_secured: disk.is_secured, restore: disk.restore.clone(), ..fresh };
        Ok(())
    }

    async fn hold(&self, address: &str, request: HoldRequest) -> Result<(), NodeError> {
        let (mut world, pod) = self.connect(address)?;
        let (until_ms, disk) = (world.now.as_millisecond().unsigned_abs() + request.for_ms, world.disk_mut(pod));
        ensure(disk.state() == "serving", "this node cannot hold")?;
        ensure(disk.hold.is_none_or(|other| other.id == request.id), "another hold lasts")?;
        disk.hold = (request.for_ms > 0).then_some(BackupHold { id: request.id, until_ms });
        Ok(())
    }

    async fn restore(&self, address: &str, request: RestoreRequest) -> Result<(), NodeError> {
        let (mut world, pod) = self.connect(address)?;
        let (layout, copies) = (world.disk(pod).layout.clone().unwrap(), request.members);
        let has_copy = |old: &Member| copies.iter().any(|copy| copy.restored_from == old.incarnation);
        ensure(layout.members.iter().all(has_copy), "a member has no copy")?;
        ensure(copies.iter().all(|copy| copy.hold != 0 && copy.hold == copies[0].hold), "the copies lack one hold")?;
        world.decide(
            stem(pod),
            Layout { members: copies.into_iter().filter_map(|copy| copy.member).collect(), ..layout },
        );
        Ok(())
    }

    async fn lead(&self, _: &str, _: LeadRequest) -> Result<EditLayoutReply, NodeError> {
        panic!("no cluster here has a leader")
    }

    async fn meet(&self, _: &str, _: MeetRequest) -> Result<(), NodeError> {
        panic!("no cluster here has moved")
    }

    async fn faults(&self, _: &str) -> Result<FaultStatus, FaultsError> {
        panic!("no cluster here has an experiment")
    }

    async fn apply_faults(&self, address: &str, _: &str, _: u64) -> Result<FaultStatus, FaultsError> {
        self.faults(address).await
    }

    async fn clear_faults(&self, address: &str, _: &str) -> Result<(), FaultsError> {
        self.faults(address).await.map(drop)
    }
}
