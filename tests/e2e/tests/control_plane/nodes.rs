//! The nodes of one site, in memory. They answer and refuse like real nodes on their admin ports.
//! Invariants: a volume keeps its incarnation and layout, whatever happens to pods. A node takes
//! one first layout, and refuses any other.
//! The nodes also judge every write of the operator, and keep each breach of a rule for `verdict`.
//! Not here: pods and their states on the API server (`machines`).

mod members;
pub mod security;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use bytes::Bytes;
use driftkv_operator::controller::nodes::NodeError;
use driftkv_proto::PEER_PORT;
use driftkv_proto::v1::{
    BackupHold, BootstrapReply, BootstrapRequest, HintStatus, Layout, MoveStatus, PeerStatus, StartedWith, StatusReply,
};
use serde_json::{Value, json};
use tonic::codegen::http::{Method, Uri};

/// The data of a node, which outlives its pods.
#[derive(Clone, Debug, Default)]
pub struct Volume {
    incarnation: u64,
    boot: u64,
    layout: Option<Layout>,
    bootstraps: u32,
    is_retired: bool,
    hold: Option<BackupHold>,
    /// Whether it is the copy of a backup, and no layout names it yet.
    is_copy: bool,
}

/// The process in a pod.
#[derive(Clone, Debug)]
struct Machine {
    uid: String,
    ip: String,
    is_ready: bool,
    /// Whether the node has compared its data with the others since it started, and nobody owes it
    /// hints.
    is_synced: bool,
}

#[derive(Default)]
struct State {
    volumes: BTreeMap<String, Volume>,
    machines: BTreeMap<String, Machine>,
    doomed: BTreeSet<String>,
    deletions: Vec<String>,
    image: String,
    breaches: Vec<String>,
    may_sleep: bool,
    guards: security::Guards,
    /// The incarnation on each PersistentVolume that is kept, by the name of its pod.
    kept: BTreeMap<String, u64>,
}

/// The nodes of one cluster.
pub struct Nodes {
    namespace: String,
    state: Mutex<State>,
}

impl Nodes {
    /// A cluster in this namespace that has no nodes yet.
    pub fn new(namespace: &str) -> Nodes {
        Nodes { namespace: namespace.to_owned(), state: Mutex::default() }
    }

    /// Starts the process of a pod that got a machine.
    pub fn start(&self, pod: &str, uid: &str, ip: &str) {
        let mut state = self.state.lock().unwrap();
        let fresh = Volume { incarnation: 0x1000 + ordinal(pod), ..Volume::default() };
        state.volumes.entry(pod.to_owned()).or_insert(fresh).boot += 1;
        let machine = Machine { uid: uid.to_owned(), ip: ip.to_owned(), is_ready: false, is_synced: false };
        state.machines.insert(pod.to_owned(), machine);
    }

    /// How many processes the node of this pod has had.
    pub fn boots(&self, pod: &str) -> u32 {
        self.state.lock().unwrap().volumes.get(pod).map_or(0, |volume| volume.boot as u32)
    }

    /// Ends the process of a pod.
    pub fn stop(&self, pod: &str, uid: &str) {
        let mut state = self.state.lock().unwrap();
        if state.machines.get(pod).is_some_and(|machine| machine.uid == uid) {
            state.machines.remove(pod);
        }
    }

    /// Whether this very pod has a process.
    pub fn runs(&self, pod: &str, uid: &str) -> bool {
        self.state.lock().unwrap().machines.get(pod).is_some_and(|machine| machine.uid == uid)
    }

    /// Whether the readiness probe of the pod would succeed.
    pub fn serves(&self, pod: &str) -> bool {
        self.state.lock().unwrap().volumes.get(pod).is_some_and(|volume| volume.state() == "serving")
    }

    /// Records that the readiness probe succeeded.
    pub fn set_ready(&self, pod: &str) {
        if let Some(machine) = self.state.lock().unwrap().machines.get_mut(pod) {
            machine.is_ready = true;
        }
    }

    /// Lets ready nodes compare their data and hand over their hints. Returns whether there was
    /// anything to do.
    pub fn sync(&self) -> bool {
        let mut state = self.state.lock().unwrap();
        let has_moved = state.move_on();
        let behind = state.machines.values_mut().filter(|machine| machine.is_ready && !machine.is_synced);
        behind.map(|machine| machine.is_synced = true).count() > 0 || has_moved
    }

    /// Starts a new operation, after which all pods should have this image. Forgets earlier
    /// breaches and deletions.
    pub fn expect(&self, image: &str) {
        let mut state = self.state.lock().unwrap();
        state.image = image.to_owned();
        state.deletions.clear();
        state.breaches.clear();
    }

    /// The rules that the operator has broken since the operation started.
    pub fn breaches(&self) -> Vec<String> {
        self.state.lock().unwrap().breaches.clone()
    }

    /// The names of the pods that the operator has deleted since the operation started.
    pub fn deletions(&self) -> Vec<String> {
        self.state.lock().unwrap().deletions.clone()
    }

    /// How many bootstraps each volume took, and all cluster ids.
    pub fn formation(&self) -> (Vec<u32>, BTreeSet<Bytes>) {
        let state = self.state.lock().unwrap();
        let ids = state.volumes.values().filter_map(|volume| Some(volume.layout.as_ref()?.cluster_id.clone()));
        (state.volumes.values().map(|volume| volume.bootstraps).collect(), ids.collect())
    }

    /// Judges a request that the operator sends to the API server.
    pub fn judge(&self, method: &Method, uri: &Uri, body: &[u8]) {
        if method == Method::GET {
            return;
        }
        let (path, query) = (uri.path(), uri.query().unwrap_or_default());
        let body: Value = serde_json::from_slice(body).unwrap_or_default();
        if query.split('&').any(|field| field == "dryRun=All") || body["dryRun"] == json!(["All"]) {
            return;
        }
        let mut state = self.state.lock().unwrap();
        if path.contains("/kvclusters") && !path.ends_with("/status") {
            state
                .breaches
                .push(format!("{method} {path}: the operator must not write a KVCluster, which belongs to its user"));
        }
        let is_ours = query.split('&').any(|field| field == "fieldManager=driftkv-operator");
        if method == Method::PATCH && !path.contains("/events/") && !is_ours {
            state.breaches.push(format!("{method} {path}: not as driftkv-operator but {query:?}"));
        }
        let size = &body["spec"]["resources"]["requests"]["storage"];
        let is_growth = body == json!({"spec": {"resources": {"requests": {"storage": size}}}});
        let is_restore = method == Method::POST && body["spec"]["dataSource"]["kind"] == "VolumeSnapshot";
        if let Some((_, volume)) = path.split_once("/persistentvolumes/") {
            state.judge_policy(volume, &body);
        }
        let is_given_up = method == Method::DELETE && state.is_kept(path, &body);
        if path.contains("/persistentvolumeclaims") && !is_growth && !is_given_up && !is_restore {
            state.breaches.push(format!("{method} {path}: the operator may only enlarge volume claims"));
        }
        if path.contains("/statefulsets/") && method == Method::PATCH {
            state.judge_size(&body);
            let image = body.pointer("/spec/template/spec/containers/0/image").and_then(Value::as_str);
            if body["spec"].get("template").is_some() && image != Some(state.image.as_str()) {
                let breach = format!("a StatefulSet with image {image:?} was applied, wanted is {}", state.image);
                state.breaches.push(breach);
            }
        }
        match path.split_once("/pods/") {
            Some((_, pod)) if method == Method::DELETE => state.judge_deletion(pod, &body),
            _ => {}
        }
    }

    /// The status that the node at `address` reports.
    pub fn status(&self, address: &str) -> Result<StatusReply, NodeError> {
        let state = self.state.lock().unwrap();
        let (pod, machine, volume) = state.at(address)?;
        let layout = volume.layout.as_ref();
        let peer_address = format!("{pod}.demo-nodes.{}.svc:{PEER_PORT}", self.namespace);
        Ok(StatusReply {
            incarnation: volume.incarnation,
            name: pod.to_owned(),
            version: "test".to_owned(),
            boot: volume.boot,
            cluster_id: layout.map(|layout| layout.cluster_id.clone()).unwrap_or_default(),
            layout_version: layout.map_or(0, |layout| layout.version),
            state: volume.state().to_owned(),
            moves: Some(MoveStatus::default()),
            hold: volume.hold,
            security: state.guards.status(pod),
            peers: state.peers(pod, machine),
            hints: state.hints(pod),
            started_with: Some(StartedWith { peer_address, ..StartedWith::default() }),
            ..StatusReply::default()
        })
    }

    /// The layout that the node at `address` holds.
    pub fn layout(&self, address: &str) -> Result<Layout, NodeError> {
        let state = self.state.lock().unwrap();
        Ok(state.at(address)?.2.layout.clone().unwrap_or_default())
    }

    /// Gives the node at `address` its first layout. The same layout again is accepted, any other
    /// is refused.
    pub fn bootstrap(&self, address: &str, request: &BootstrapRequest) -> Result<BootstrapReply, NodeError> {
        let mut state = self.state.lock().unwrap();
        let pod = state.at(address)?.0.to_owned();
        let first = first_layout(request);
        let volume = state.volumes.get_mut(&pod).unwrap();
        let was_adopted = volume.layout.is_none();
        match &volume.layout {
            Some(layout) if *layout != first => {
                let words = format!("{pod} got a second bootstrap that differs from its first");
                state.breaches.push(words.clone());
                return Err(NodeError(words));
            }
            Some(_) => {}
            None => (volume.layout, volume.bootstraps) = (Some(first), volume.bootstraps + 1),
        }
        Ok(BootstrapReply { version: 1, was_adopted, ..BootstrapReply::default() })
    }
}

impl State {
    fn at(&self, address: &str) -> Result<(&str, &Machine, &Volume), NodeError> {
        let is_it =
            |machine: &Machine| address.strip_prefix(machine.ip.as_str()).is_some_and(|rest| rest.starts_with(':'));
        let found = self.machines.iter().find(|(_, machine)| is_it(machine));
        let (pod, machine) = found.ok_or_else(|| NodeError(format!("{address}: no route to host")))?;
        Ok((pod, machine, &self.volumes[pod]))
    }

    /// What `pod` knows about the other nodes.
    fn peers(&self, pod: &str, machine: &Machine) -> Vec<PeerStatus> {
        let Some(layout) = &self.volumes[pod].layout else { return Vec::new() };
        let others = layout.members.iter().filter(|member| member.name != pod);
        let peer = |member: &driftkv_proto::v1::Member| {
            let is_up = self.machines.contains_key(&member.name);
            PeerStatus {
                incarnation: member.incarnation,
                name: member.name.clone(),
                is_connected: is_up,
                is_reachable: is_up,
                rumour: if is_up { "alive" } else { "down" }.to_owned(),
                anti_entropy_rounds: u64::from(machine.is_synced),
                boot: self.volumes[&member.name].boot,
                ..PeerStatus::default()
            }
        };
        others.map(peer).collect()
    }

    /// The hints that `pod` holds for nodes that were away.
    fn hints(&self, pod: &str) -> Vec<HintStatus> {
        let owed = self
            .machines
            .iter()
            .filter(|(name, machine)| name.as_str() != pod && machine.is_ready && !machine.is_synced);
        let hint = |name: &String| HintStatus {
            target: self.volumes[name].incarnation,
            name: name.clone(),
            hints: u64::from(self.volumes[name].boot > 1),
            ..HintStatus::default()
        };
        owed.map(|(name, _)| hint(name)).collect()
    }

    fn judge_deletion(&mut self, pod: &str, body: &Value) {
        let Some(uid) = body.pointer("/preconditions/uid").and_then(Value::as_str) else {
            return self.breaches.push(format!("the operator deleted pod {pod} without naming its UID"));
        };
        if self.machines.get(pod).is_none_or(|machine| machine.uid != uid) || !self.doomed.insert(uid.to_owned()) {
            // The pod is gone or being deleted already, so this request changes nothing.
            return;
        }
        self.deletions.push(pod.to_owned());
        for other in self.volumes.keys().filter(|other| *other != pod) {
            let is_well =
                self.machines.get(other).is_some_and(|m| m.is_ready && m.is_synced && !self.doomed.contains(&m.uid));
            if !is_well {
                self.breaches.push(format!("pod {pod} was deleted while {other} was not well"));
            }
        }
    }
}

fn ordinal(pod: &str) -> u64 {
    pod.rsplit_once('-').and_then(|(_, ordinal)| ordinal.parse().ok()).unwrap()
}

fn owners(partitions: u32, copies: u32, members: usize) -> Vec<u32> {
    (0..partitions).flat_map(|partition| (0..copies).map(move |copy| (partition + copy) % members as u32)).collect()
}

fn first_layout(request: &BootstrapRequest) -> Layout {
    let copies = request.replication_factor;
    Layout {
        version: 1,
        cluster_id: request.cluster_id.clone(),
        partitions: request.partitions,
        replication_factor: copies,
        members: request.members.clone(),
        mode: request.mode,
        owners: owners(request.partitions, copies, request.members.len()),
        ..Layout::default()
    }
}
