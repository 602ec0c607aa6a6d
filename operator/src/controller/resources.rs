//! Builds every object of a cluster from its spec and its [`Shape`].
//! Invariants: the same inputs give the same bytes. Every object has an owner reference, so
//! Kubernetes deletes it together with the KVCluster, even without an operator. Volumes have none,
//! because they must outlive the KVCluster.
//! Not here: whether an object must be written (`plan/drift.rs`).

mod config;
mod folder;
mod network;
mod statefulset;
mod templates;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use kube::Resource;
use serde_json::{Value, json};
use twox_hash::XxHash3_64;

use super::error::Error;
use super::kind::Kind;
use super::names::{ANNOTATION_APPLIED, Names};
use super::reason::Reason;
use crate::crd::KVCluster;
use crate::spec::{KVClusterSpec, Optional};

pub use config::{config_name, config_text, has_database, has_write_quorum_of_one};
pub use folder::{FOLDER, has_folder};

/// An object as it should be.
#[derive(Clone, Debug, PartialEq)]
pub struct Wanted {
    /// The kind of the object.
    pub kind: Kind,
    /// The name of the object.
    pub name: String,
    /// Everything that is asked for, ready for server-side apply.
    pub body: Value,
}

/// What the builders need besides the KVCluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Defaults {
    /// The image for nodes whose spec names none.
    pub image: String,
    /// Whether pods run as the user and group of the image. If not, Kubernetes chooses them.
    pub fixed_user: bool,
    /// Labels for each ServiceMonitor, by which Prometheus selects it.
    pub monitor_labels: BTreeMap<String, String>,
}

impl Defaults {
    /// Pods with this image and its user, and no additional labels.
    pub fn new(image: impl Into<String>) -> Defaults {
        Defaults { image: image.into(), fixed_user: true, monitor_labels: BTreeMap::new() }
    }
}

/// What the objects depend on besides the spec, while members come and go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// The number of pods. It is more than `spec.replicas` until the other nodes have left, and 0 while
    /// the cluster sleeps.
    pub pods: u32,
    /// The setting `replicas` of the nodes, which only matters for the bootstrap.
    pub founders: u32,
    /// Whether pods are being removed whose nodes hold nothing.
    pub is_shedding: bool,
    /// Whether no ready pod may be evicted, because one of them is sick or still lacks data.
    pub forbids_evictions: bool,
    /// Whether pods mount the folder with certificates and rights. They keep it for a while after the spec has
    /// turned off security for the cluster.
    pub has_folder: bool,
    /// What tells the backup of `spec.restoreFrom` from others of its name. Restores of earlier releases have none.
    pub backup_id: Option<u64>,
}

impl Shape {
    /// The shape of a new cluster with this spec.
    pub fn of(spec: &KVClusterSpec) -> Shape {
        Shape { has_folder: spec.wants_credentials(), ..Shape::new(spec.replicas) }
    }

    /// The shape of a new, unsecured cluster.
    pub fn new(pods: u32) -> Shape {
        Shape { pods, founders: pods, is_shedding: false, forbids_evictions: false, has_folder: false, backup_id: None }
    }
}

/// Builds every object of a new `cluster`, in the order of creation.
///
/// Errors: a template changes what it must not.
pub fn build(cluster: &KVCluster, defaults: &Defaults) -> Result<Vec<Wanted>, Error> {
    build_in(cluster, defaults, Shape::of(&cluster.spec))
}

/// Like [`build`], for a cluster that has this shape.
pub fn build_in(cluster: &KVCluster, defaults: &Defaults, shape: Shape) -> Result<Vec<Wanted>, Error> {
    let (wanted, objections) = draft(cluster, defaults, shape)?;
    match objections.into_iter().next() {
        Some(Objection { reason, message, .. }) => Err(Error::Declined { reason, why: message }),
        None => Ok(wanted),
    }
}

/// Like [`build_in`], but a refused template is an objection to its object, which must then not be applied.
pub fn draft(cluster: &KVCluster, defaults: &Defaults, shape: Shape) -> Result<(Vec<Wanted>, Vec<Objection>), Error> {
    let names = Names::new(cluster);
    let objects = plain(cluster, defaults, shape);
    let objects =
        objects.map_err(|error| Error::Unreadable { what: "build objects".to_owned(), why: error.to_string() })?;
    let is_omitted = |kind: Kind| cluster.spec.omit.iter().any(|omitted| kind_of(*omitted) == kind);
    let (mut all, mut objections) = (Vec::new(), Vec::new());
    for (kind, plain) in objects.into_iter().filter(|(kind, _)| !is_omitted(*kind)) {
        let (mut body, templates) = (plain.clone(), &cluster.spec.templates);
        let refusal = templates::customise(templates, &names, kind, &mut body).err();
        if refusal.is_some() {
            body = plain;
        }
        if kind == Kind::PodDisruptionBudget {
            network::settle_budget(&mut body, &templates.pod_disruption_budget, shape.forbids_evictions);
        }
        if kind == Kind::NetworkPolicy && cluster.spec.redis.is_some() {
            network::admit_redis_clients(&mut body);
        }
        let wanted = finish(cluster, &names, kind, body);
        objections.extend(refusal.map(|message| Objection::new(&wanted, Reason::InvalidSpec, message)));
        all.push(wanted);
    }
    Ok((all, objections))
}

fn kind_of(optional: Optional) -> Kind {
    match optional {
        Optional::NetworkPolicy => Kind::NetworkPolicy,
        Optional::PodDisruptionBudget => Kind::PodDisruptionBudget,
        Optional::ServiceMonitor => Kind::ServiceMonitor,
    }
}

/// The objects without the templates of the user.
fn plain(cluster: &KVCluster, defaults: &Defaults, shape: Shape) -> Result<[(Kind, Value); 8], serde_json::Error> {
    let names = Names::new(cluster);
    let config = config::map(&cluster.spec, &names, shape);
    Ok([
        (Kind::ServiceAccount, serde_json::to_value(network::service_account(&names))?),
        (Kind::ConfigMap, serde_json::to_value(config)?),
        (Kind::Service, serde_json::to_value(network::nodes_service(&names, shape.has_folder))?),
        (Kind::Service, serde_json::to_value(network::client_service(&names, &cluster.spec, shape.has_folder))?),
        (Kind::NetworkPolicy, serde_json::to_value(network::policy(&names, cluster.spec.allow_faults))?),
        (Kind::PodDisruptionBudget, serde_json::to_value(network::disruption_budget(&names))?),
        (Kind::ServiceMonitor, network::monitor(&names, &defaults.monitor_labels)),
        (Kind::StatefulSet, serde_json::to_value(statefulset::stateful_set(cluster, &names, defaults, shape))?),
    ])
}

/// Adds what every object has: namespace, labels, owner, and a hash of its content.
fn finish(cluster: &KVCluster, names: &Names, kind: Kind, mut body: Value) -> Wanted {
    let resource = kind.resource();
    let common = json!({
        "apiVersion": resource.api_version,
        "kind": resource.kind,
        "metadata": {
            "namespace": names.namespace,
            "labels": names.labels(),
            "ownerReferences": [cluster.controller_owner_ref(&())],
        },
    });
    merge(&mut body, common);
    let hash = hash(body.to_string().as_bytes());
    merge(&mut body, json!({"metadata": {"annotations": {ANNOTATION_APPLIED: hash}}}));
    let name = body.pointer("/metadata/name").and_then(Value::as_str).unwrap_or_default().to_owned();
    Wanted { kind, name, body }
}

/// Merges `more` into `body`. The value of `more` wins where both have one.
pub(super) fn merge(body: &mut Value, more: Value) {
    match (body, more) {
        (Value::Object(body), Value::Object(more)) => {
            more.into_iter().for_each(|(key, value)| merge(body.entry(key).or_insert(Value::Null), value));
        }
        (body, more) => *body = more,
    }
}

/// A hash of sixteen hexadecimal digits. It must be the same in every version of the operator.
fn hash(bytes: &[u8]) -> String {
    format!("{:016x}", XxHash3_64::oneshot(bytes))
}

/// Why an object cannot be as the spec says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Objection {
    /// The kind of the object.
    pub kind: Kind,
    /// The name of the object.
    pub name: String,
    /// `InvalidSpec`, `ApplyRejected` or `FieldDropped`, or why the first pods have no folder.
    pub reason: Reason,
    /// The message, which names the field.
    pub message: String,
    /// Whether the object has everything that the API server keeps, so that applying it changes nothing.
    pub is_settled: bool,
}

impl Objection {
    /// An objection to `wanted`.
    pub fn new(wanted: &Wanted, reason: Reason, message: String) -> Objection {
        Objection { kind: wanted.kind, name: wanted.name.clone(), reason, message, is_settled: false }
    }

    /// Whether the object must not be applied.
    pub fn is_refusal(&self) -> bool {
        self.reason != Reason::FieldDropped
    }
}
