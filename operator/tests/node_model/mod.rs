//! The nodes of one namespace, in memory. `pairs` and `tests/e2e/tests/control_plane` both include
//! this module. `layouts` changes the members, and `admin` answers the operator.
//! Invariant: a disk keeps what a real one keeps, whatever happens to pods.
//! Not here: pods, TLS and calls that fail, which each suite adds.

mod admin;
mod faults;
mod layouts;
mod regions;

use std::collections::BTreeMap;

use driftkv_operator::controller::nodes::NodeError;
use driftkv_proto::PEER_PORT;
use driftkv_proto::security::folder::{ACCESS, Files};
use driftkv_proto::security::{Access, Mode};
use driftkv_proto::v1::{
    BackupHold, DiskStatus, Health, HintStatus, Layout, Member, MoveStatus, PeerStatus, SecurityStatus, StartedWith,
    StatusReply, TokenUse,
};

pub use admin::{Admin, Network};

pub type Answer<T> = Result<T, NodeError>;

#[derive(Clone, Default, PartialEq)]
pub struct NodeModel {
    pub namespace: String,
    /// By the name of their volume.
    pub disks: BTreeMap<String, Disk>,
    /// By the name of their pod.
    pub processes: BTreeMap<String, Process>,
    /// Whether a user of the suite ever consents to a restore that lacks a copy.
    pub may_accept_loss: bool,
    /// Whether a user of the suite has asked for an experiment. Only then may the operator ask about faults.
    pub has_experiment: bool,
    /// The pod whose node runs, but is full or cut off.
    pub sick: Option<(String, Health)>,
    /// The requests that the operator should never have sent. The suite takes them after each call.
    pub breaches: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Disk {
    pub incarnation: u64,
    pub boot: u64,
    pub layout: Option<Layout>,
    pub bootstraps: u32,
    pub hold: Option<BackupHold>,
    /// Whether it has all data that its node should have.
    pub has_data: bool,
    pub is_secured: bool,
    is_retired: bool,
    /// The last value of `--restore`.
    restore: String,
    /// The incarnation of its original, until a layout names this copy.
    copy_of: Option<u64>,
}

#[derive(Clone, PartialEq)]
pub struct Process {
    volume: String,
    pub mount: Mount,
    /// Whether it has compared its data with the others, and nobody owes it hints.
    pub is_synced: bool,
    /// When each experiment ends, by its id.
    pub experiments: BTreeMap<String, u64>,
}

/// The Secrets that one pod has mounted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mount {
    pub folder: Option<Files>,
    /// The admin tokens.
    pub accepted: Vec<String>,
}

impl Disk {
    pub fn new(incarnation: u64) -> Disk {
        Disk { incarnation, ..Disk::default() }
    }

    pub fn state(&self) -> &'static str {
        match &self.layout {
            None => "empty",
            Some(_) if self.copy_of.is_some() => "restoring",
            Some(layout) if self.is_member_of(layout) => "serving",
            Some(_) if self.is_retired => "retired",
            Some(_) => "retiring",
        }
    }

    /// Does what `--restore` does, which acts once on each value.
    pub fn open_as_copy(&mut self, restore: &str, incarnation: u64) {
        if restore != self.restore {
            self.copy_of = self.layout.as_ref().map(|_| self.incarnation);
            (self.restore, self.incarnation) = (restore.to_owned(), incarnation);
        }
    }

    /// Drops the data, and takes an incarnation that no other disk has.
    pub fn wipe(&mut self) {
        let Disk { incarnation, boot, is_secured, restore, .. } = std::mem::take(self);
        *self = Disk { boot, is_secured, restore, ..Disk::new(incarnation + (1 << 32)) };
    }

    fn is_member_of(&self, layout: &Layout) -> bool {
        layout.members.iter().any(|member| member.incarnation == self.incarnation)
    }

    fn has_left(&self, layout: &Layout) -> bool {
        layout.former.iter().any(|former| former.incarnation == self.incarnation)
    }
}

impl Mount {
    pub fn is_required(&self) -> bool {
        self.folder.as_ref().is_some_and(|folder| access(folder).mode == Mode::Required)
    }
}

impl NodeModel {
    pub fn new(namespace: &str) -> NodeModel {
        NodeModel { namespace: namespace.to_owned(), ..NodeModel::default() }
    }

    pub fn start(&mut self, pod: &str, volume: &str, mount: Mount) {
        let process = Process {
            volume: volume.to_owned(),
            mount: Mount::default(),
            is_synced: false,
            experiments: BTreeMap::new(),
        };
        self.processes.insert(pod.to_owned(), process);
        self.disk_mut(pod).boot += 1;
        self.mount(pod, mount);
    }

    /// Gives a running node these Secrets. Returns whether they are new to it.
    pub fn mount(&mut self, pod: &str, mount: Mount) -> bool {
        let is_new = self.processes[pod].mount != mount;
        if is_new {
            self.disk_mut(pod).is_secured = mount.is_required();
            self.processes.get_mut(pod).unwrap().mount = mount;
        }
        is_new
    }

    /// The disk of the node that runs in `pod`.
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

    pub fn health(&self, pod: &str) -> Health {
        self.sick.as_ref().filter(|(sick, _)| sick == pod && self.serves(pod)).map_or(Health::Working, |it| it.1)
    }

    /// Whether the node takes requests.
    pub fn serves(&self, pod: &str) -> bool {
        self.processes.contains_key(pod) && self.disk(pod).state() == "serving"
    }

    fn is_up(&self, member: &Member) -> bool {
        self.processes.contains_key(&member.name)
            && self.disk(&member.name).incarnation == member.incarnation
            && self.health(&member.name) != Health::CutOff
    }

    fn layout(&self, pod: &str) -> Layout {
        self.disk(pod).layout.clone().unwrap_or_default()
    }

    fn status(&self, pod: &str) -> StatusReply {
        let (disk, layout) = (self.disk(pod), self.layout(pod));
        let others = layout.members.iter().filter(|member| member.name != pod);
        let peers: Vec<_> = others.map(|member| self.peer(pod, member)).collect();
        let returned = peers.iter().filter(|peer| peer.boot > 1 && !self.processes[&peer.name].is_synced);
        let hint = |to: &PeerStatus| HintStatus {
            target: to.incarnation,
            name: to.name.clone(),
            hints: 1,
            ..Default::default()
        };
        let peer_address = format!("{pod}.{}-nodes.{}.svc:{PEER_PORT}", stem(pod), self.namespace);
        StatusReply {
            incarnation: disk.incarnation,
            name: pod.to_owned(),
            version: "test".to_owned(),
            boot: disk.boot,
            health: self.health(pod).into(),
            disk: Some(DiskStatus { is_full: self.health(pod) == Health::DiskFull, ..DiskStatus::default() }),
            regions: regions::statuses(&layout),
            cluster_id: layout.cluster_id,
            layout_version: layout.version,
            state: disk.state().to_owned(),
            restored_from: disk.copy_of.unwrap_or_default(),
            moves: Some(MoveStatus::default()),
            hold: disk.hold,
            security: self.processes[pod].mount.folder.as_ref().map(security),
            hints: returned.map(hint).collect(),
            peers,
            started_with: Some(StartedWith { peer_address, ..StartedWith::default() }),
            ..StatusReply::default()
        }
    }

    fn peer(&self, pod: &str, member: &Member) -> PeerStatus {
        let is_up = self.is_up(member) && self.health(pod) != Health::CutOff;
        PeerStatus {
            incarnation: member.incarnation,
            name: member.name.clone(),
            is_connected: is_up,
            is_reachable: is_up,
            rumour: if is_up { "alive" } else { "down" }.to_owned(),
            anti_entropy_rounds: self.processes[pod].is_synced.into(),
            boot: if is_up { self.disk(&member.name).boot } else { 0 },
            ..PeerStatus::default()
        }
    }
}

fn security(folder: &Files) -> SecurityStatus {
    let Access { mode, users, .. } = access(folder);
    let tokens = users.iter().flat_map(|user| user.tokens.iter().map(|token| (user.name.clone(), token.number)));
    let tokens = tokens.map(|(user, number)| TokenUse { user, number, ..TokenUse::default() }).collect();
    SecurityStatus { is_required: mode == Mode::Required, folder_hash: folder.hash(), tokens, ..Default::default() }
}

pub fn access(folder: &Files) -> Access {
    serde_json::from_str(folder.get(ACCESS).unwrap()).unwrap()
}

/// A name without its ordinal: the cluster of a pod, or the backup of a snapshot.
pub fn stem(name: &str) -> &str {
    name.rsplit_once('-').unwrap().0
}

pub fn ensure(holds: bool, refusal: &str) -> Answer<()> {
    if holds { Ok(()) } else { Err(NodeError(refusal.to_owned())) }
}
