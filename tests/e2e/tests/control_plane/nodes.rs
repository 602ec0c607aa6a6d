//! Runs the nodes of `node_model` in the pods of one site. Each disk has the name of its pod.
//! The nodes also judge every write of the operator, and keep each breach of a rule for `verdict`.
//! Not here: pods and their states on the API server (`machines`).

pub mod security;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use bytes::Bytes;
use driftkv_operator::controller::nodes::NodeError;
use driftkv_proto::v1::{BackupHold, Layout, Member};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};
use tonic::codegen::http::{Method, Uri};

use crate::node_model::{Answer, Disk, Mount, NodeModel};

/// A pod in which a node runs.
#[derive(Clone, Debug)]
struct Machine {
    uid: String,
    ip: String,
    is_ready: bool,
}

#[derive(Default)]
struct State {
    model: NodeModel,
    machines: BTreeMap<String, Machine>,
    doomed: BTreeSet<String>,
    deletions: Vec<String>,
    image: String,
    breaches: Vec<String>,
    may_sleep: bool,
    is_guarded: bool,
    /// The admin tokens that have travelled in clear text.
    exposed: BTreeSet<String>,
    /// The incarnation on each PersistentVolume that is kept, by the name of its pod.
    kept: BTreeMap<String, u64>,
}

/// The nodes of one cluster.
pub struct Nodes {
    state: Mutex<State>,
}

impl Nodes {
    /// A cluster in this namespace that has no nodes yet.
    pub fn new(namespace: &str) -> Nodes {
        let model = NodeModel { may_accept_loss: true, ..NodeModel::new(namespace) };
        Nodes { state: Mutex::new(State { model, ..State::default() }) }
    }

    /// Starts the process of a pod that got a machine.
    pub fn start(&self, pod: &str, uid: &str, ip: &str, mount: Mount) {
        let mut state = self.state.lock().unwrap();
        let disk = state.model.disks.entry(pod.to_owned()).or_insert(Disk::new(0x1000 + ordinal(pod)));
        if disk.is_secured && mount.folder.is_none() {
            state.breaches.push(format!("{pod} was started on closed data without a folder"));
        }
        state.model.start(pod, pod, mount);
        state.machines.insert(pod.to_owned(), Machine { uid: uid.to_owned(), ip: ip.to_owned(), is_ready: false });
    }

    /// How many processes the node of this pod has had.
    pub fn boots(&self, pod: &str) -> u32 {
        self.state.lock().unwrap().model.disks.get(pod).map_or(0, |disk| disk.boot as u32)
    }

    /// Ends the process of a pod.
    pub fn stop(&self, pod: &str, uid: &str) {
        let mut state = self.state.lock().unwrap();
        if state.machines.get(pod).is_some_and(|machine| machine.uid == uid) {
            state.machines.remove(pod);
            state.model.processes.remove(pod);
        }
    }

    /// Whether this very pod has a process.
    pub fn runs(&self, pod: &str, uid: &str) -> bool {
        self.state.lock().unwrap().machines.get(pod).is_some_and(|machine| machine.uid == uid)
    }

    /// Whether the readiness probe of the pod would succeed.
    pub fn serves(&self, pod: &str) -> bool {
        self.state.lock().unwrap().model.serves(pod)
    }

    /// Records that the readiness probe succeeded.
    pub fn set_ready(&self, pod: &str) {
        if let Some(machine) = self.state.lock().unwrap().machines.get_mut(pod) {
            machine.is_ready = true;
        }
    }

    /// Takes the nodes one stage further. Returns whether there was anything to do.
    pub fn step(&self) -> bool {
        let model = &mut self.state.lock().unwrap().model;
        let before = model.clone();
        model.step(now_ms(), true);
        *model != before
    }

    /// Gives a pod its copy from a backup of three nodes.
    pub fn give_copy(&self, pod: &str) {
        let member = |at: u64| Member { incarnation: 1 + at, name: format!("demo-{at}"), ..Member::default() };
        let (cluster_id, members) = (vec![7; 16].into(), (0..3).map(member).collect());
        let mut disk = Disk::new(1 + ordinal(pod));
        disk.layout = Some(Layout {
            version: 1_000,
            cluster_id,
            partitions: 4,
            replication_factor: 3,
            members,
            ..Layout::default()
        });
        (disk.hold, disk.has_data) = (Some(BackupHold { id: 1, until_ms: 0 }), true);
        disk.open_as_copy("backup", 0x1000 + ordinal(pod));
        self.state.lock().unwrap().model.disks.insert(pod.to_owned(), disk);
    }

    /// Allows a StatefulSet without pods, if it keeps their claims.
    pub fn allow_sleep(&self) {
        self.state.lock().unwrap().may_sleep = true;
    }

    /// Gives a pod a new, empty volume.
    pub fn lose_volume(&self, pod: &str) {
        self.state.lock().unwrap().model.disks.get_mut(pod).unwrap().wipe();
    }

    /// How many nodes serve, and how many are under a hold.
    pub fn census(&self) -> (usize, usize) {
        let state = self.state.lock().unwrap();
        let serving = state.model.disks.values().filter(|disk| disk.state() == "serving").count();
        (serving, state.model.disks.values().filter(|disk| disk.hold.is_some()).count())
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
        let ids = state.model.disks.values().filter_map(|disk| Some(disk.layout.as_ref()?.cluster_id.clone()));
        (state.model.disks.values().map(|disk| disk.bootstraps).collect(), ids.collect())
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

    /// Runs `act` with the nodes and the name of the pod at `address`.
    pub fn at<T>(&self, address: &str, act: impl FnOnce(&mut NodeModel, &str) -> Answer<T>) -> Answer<T> {
        let State { model, machines, breaches, .. } = &mut *self.state.lock().unwrap();
        let found = machines.iter().find(|(_, machine)| address.split(':').next() == Some(&machine.ip));
        let (pod, _) = found.ok_or_else(|| NodeError(format!("{address}: no route to host")))?;
        let answer = act(model, pod);
        breaches.append(&mut model.breaches);
        answer
    }
}

impl State {
    /// Judges the size of a StatefulSet that is applied.
    fn judge_size(&mut self, set: &Value) {
        let size = set["spec"]["replicas"].as_u64().unwrap();
        if self.may_sleep && size == 0 && set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Retain"
        {
            return;
        }
        for (pod, disk) in self.model.disks.iter().filter(|(pod, _)| ordinal(pod) >= size) {
            if self.machines.contains_key(pod) && !matches!(disk.state(), "retired" | "empty") {
                self.breaches.push(format!("pod {pod} was removed while its node was {}", disk.state()));
            }
        }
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
        for other in self.model.disks.keys().filter(|other| *other != pod) {
            let is_well = self.machines.get(other).is_some_and(|m| m.is_ready && !self.doomed.contains(&m.uid));
            if !is_well || !self.model.processes[other].is_synced {
                self.breaches.push(format!("pod {pod} was deleted while {other} was not well"));
            }
        }
    }
}

fn ordinal(pod: &str) -> u64 {
    pod.rsplit_once('-').and_then(|(_, ordinal)| ordinal.parse().ok()).unwrap()
}

pub fn now_ms() -> u64 {
    Timestamp::now().as_millisecond().unsigned_abs()
}
