//! The whole state of the model: the objects of one namespace, the disks, the processes and the time.
//! Invariant: a clone goes on independently, so cases can share what happened before them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};
use twox_hash::XxHash3_64;

pub use crate::node_model::stem;
use crate::node_model::{Disk, NodeModel};
use crate::rules::Memory;
use crate::sickness::Sickness;

pub const NAMESPACE: &str = "db";
pub const CLUSTERS: &str = "kvclusters";
pub const BACKUPS: &str = "kvbackups";
pub const SETS: &str = "statefulsets";
pub const PODS: &str = "pods";
pub const SECRETS: &str = "secrets";
pub const CLAIMS: &str = "persistentvolumeclaims";
pub const VOLUMES: &str = "persistentvolumes";
pub const SNAPSHOTS: &str = "volumesnapshots";
pub const POD_PROTECTION: &str = "kubernetes.io/pvc-protection";
/// Stands for the grace period of a pod.
pub const KUBELET: &str = "kubelet";

/// Something that does not work until it is repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    Scheduling,
    Provisioning,
    Termination,
    Moves,
    SecretUpdates,
    /// Snapshots from this time are never taken. The controller does not get as far as its finalizer.
    SnapshotClass,
    /// Snapshots from this time are never taken.
    Snapshots,
    /// Snapshots from this time are taken, and never become ready.
    Uploads,
}

#[derive(Clone, Default)]
pub struct World {
    pub now: Timestamp,
    pub seed: u64,
    pub outage: Option<Outage>,
    pub sickness: Option<Sickness>,
    /// How many writes the operator has sent, also those that changed nothing.
    pub writes: u64,
    /// Grows with each change of an object.
    pub version: u64,
    /// By the plural of their kind, and by name.
    pub objects: BTreeMap<String, BTreeMap<String, Arc<Value>>>,
    pub nodes: NodeModel,
    /// The content of each snapshot by its UID, with the class of its volume.
    pub copies: BTreeMap<String, (String, Disk)>,
    pub memory: Memory,
    pub breaches: BTreeSet<String>,
}

impl World {
    pub fn get(&self, kind: &str, name: &str) -> Option<Arc<Value>> {
        self.objects.get(kind)?.get(name).cloned()
    }

    pub fn all(&self, kind: &str) -> Vec<Arc<Value>> {
        self.objects.get(kind).map(|all| all.values().cloned().collect()).unwrap_or_default()
    }

    /// Stores a new object, with what the API server adds to it.
    pub fn create(&mut self, kind: &str, mut object: Value) -> Arc<Value> {
        let uid = format!("00000000-0000-0000-0000-{:012x}", self.version + 1);
        let metadata = json!({"uid": uid, "namespace": NAMESPACE, "generation": 1, "creationTimestamp": self.now});
        json_patch::merge(&mut object["metadata"], &metadata);
        match kind {
            CLAIMS => object["metadata"]["finalizers"] = json!([POD_PROTECTION]),
            CLUSTERS => object["status"] = json!({"replicas": 0}),
            SNAPSHOTS => object["outage"] = json!(self.outage.map(|outage| format!("{outage:?}"))),
            _ => {}
        }
        self.put(kind, object)
    }

    /// Stores the next version of an object. One that was deleted goes with its last finalizer.
    pub fn put(&mut self, kind: &str, mut object: Value) -> Arc<Value> {
        match self.get(kind, name(&object)) {
            Some(old) if *old == object => return old,
            Some(old) if old["spec"] != object["spec"] => {
                object["metadata"]["generation"] = json!(number(&old["metadata"]["generation"]) + 1);
            }
            _ => {}
        }
        self.version += 1;
        object["metadata"]["resourceVersion"] = json!(self.version.to_string());
        let (object, all) = (Arc::new(object), self.objects.entry(kind.to_owned()).or_default());
        match is_deleting(&object) && finalizers(&object).is_empty() {
            true => all.remove(name(&object)),
            false => all.insert(name(&object).to_owned(), Arc::clone(&object)),
        };
        object
    }

    pub fn merge(&mut self, kind: &str, name: &str, patch: &Value) {
        if let Some(mut object) = self.get(kind, name).map(Arc::unwrap_or_clone) {
            json_patch::merge(&mut object, patch);
            self.put(kind, object);
        }
    }

    pub fn delete(&mut self, kind: &str, name: &str) {
        if self.get(kind, name).is_some_and(|object| !is_deleting(&object)) {
            self.merge(kind, name, &json!({"metadata": {"deletionTimestamp": self.now}}));
        }
    }

    pub fn set_finalizer(&mut self, kind: &str, name: &str, finalizer: &str, is_set: bool) {
        let Some(object) = self.get(kind, name).filter(|it| finalizers(it).contains(&finalizer) != is_set) else {
            return;
        };
        let others = finalizers(&object).into_iter().filter(|other| *other != finalizer);
        let all: Vec<&str> = others.chain(is_set.then_some(finalizer)).collect();
        self.merge(kind, name, &json!({"metadata": {"finalizers": all}}));
    }

    /// A number below `count` that depends only on the seed, the time and `what`.
    pub fn draw(&self, what: &str, count: u64) -> u64 {
        XxHash3_64::oneshot_with_seed(self.seed ^ (self.now.as_second().unsigned_abs() << 20), what.as_bytes()) % count
    }

    pub fn require(&mut self, holds: bool, breach: impl FnOnce() -> String) {
        self.breaches.extend((!holds).then(breach));
    }
}

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_default()
}

pub fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

pub fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

pub fn uid(object: &Value) -> &str {
    text(&object["metadata"]["uid"])
}

pub fn is_deleting(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

pub fn finalizers(object: &Value) -> Vec<&str> {
    list(&object["metadata"]["finalizers"]).iter().map(text).collect()
}

pub fn condition<'a>(object: &'a Value, kind: &str) -> &'a Value {
    list(&object["status"]["conditions"]).iter().find(|it| it["type"] == kind).unwrap_or(&Value::Null)
}

/// Whether a condition is true for the newest spec.
pub fn holds(object: &Value, kind: &str) -> bool {
    let said = condition(object, kind);
    said["status"] == "True" && said["observedGeneration"] == object["metadata"]["generation"]
}
