//! The names and labels of a cluster's objects, and the addresses of its nodes.
//! Invariant: the address of a node is a DNS name with its ordinal, so a pod may change its IP.

use std::collections::BTreeMap;

use driftkv_proto::security::region_user;
use driftkv_proto::{ADMIN_PORT, CLIENT_PORT, PEER_PORT};
use kube::ResourceExt;

use crate::crd::{Endpoints, KVCluster, snapshot};

/// The field manager of every write, and the value of `app.kubernetes.io/managed-by`.
pub const MANAGER: &str = "driftkv-operator";
/// The label with the name of the cluster, on each of its objects.
pub const LABEL_CLUSTER: &str = snapshot::LABEL_CLUSTER;
/// The label on the headless Service, by which a ServiceMonitor selects it.
pub const LABEL_SERVICE: &str = "driftkv.io/service";
/// The annotation with a hash of everything that was asked for, on each object. It shows when a
/// field is no longer set.
pub const ANNOTATION_APPLIED: &str = "driftkv.io/applied";
/// The annotation that pauses a KVCluster: its objects and nodes are not changed, but its status is
/// updated. Every value except `"false"` pauses.
pub const ANNOTATION_PAUSED: &str = "driftkv.io/paused";
/// The annotation that declares that a cluster has moved with its volumes. Its value is the new namespace, so
/// that a later copy of the KVCluster declares nothing.
pub const ANNOTATION_MOVED: &str = "driftkv.io/moved-to";
/// The annotation that has the operator replace all volumes with ones of `storage.className`. Its value is
/// that class, so that a later change of the class is not covered.
pub const ANNOTATION_REPLACE: &str = "driftkv.io/replace-volumes";
/// The annotation with the text of an experiment, on a KVCluster.
pub const ANNOTATION_EXPERIMENT: &str = "chaos.driftkv.io/experiment";
/// The label that allows experiments in a namespace, if it is `"true"`.
pub const LABEL_CHAOS: &str = "chaos.driftkv.io/allowed";
/// The annotation that asks for a new admin token, on its Secret. Each new value makes a new token.
pub const ANNOTATION_ROTATE: &str = "driftkv.io/rotate";
/// The last value of [`ANNOTATION_ROTATE`] that was obeyed.
pub const ANNOTATION_ROTATED: &str = "driftkv.io/rotated";
/// The annotation on the admin Secret with the time of securing after which its token was rotated.
pub const ANNOTATION_CLOSED_AT: &str = "driftkv.io/closed-at";
/// The annotation on the Secret of the credentials that names removed users until their Secrets are deleted.
pub const ANNOTATION_FORMER_USERS: &str = "driftkv.io/former-users";
/// The annotation on kept credentials whose new KVCluster has not named its users yet.
pub const ANNOTATION_KEPT: &str = "driftkv.io/kept";
/// The annotation on kept credentials that lets a new KVCluster drop the users and tokens that its spec lacks.
pub const ANNOTATION_REVOKE: &str = "driftkv.io/revoke-unlisted";
/// The annotation on a user's Secret with what its template has set, so that it can be removed again.
pub const ANNOTATION_TEMPLATE: &str = "driftkv.io/template";
/// The annotation on the claims of a restored cluster that tells its backup from others of the same name.
pub const ANNOTATION_BACKUP_ID: &str = "driftkv.io/backup-id";
/// The annotation on a claim that lists finalizers which their controllers remove after its deletion.
pub const ANNOTATION_IGNORED_FINALIZERS: &str = "driftkv.io/ignore-finalizers";
/// The annotation on a restored claim that needs the StorageClass of its snapshot. It has the class of the spec.
pub const ANNOTATION_WANTED_CLASS: &str = "driftkv.io/wanted-class";
/// The annotation by which the operator knows a KVBackup as its own until the status says so.
pub const ANNOTATION_SIGNATURE: &str = "driftkv.io/signature";
/// The annotation that asks for a backup of this name, on a KVCluster, and the label of its snapshots.
pub const BACKUP: &str = snapshot::LABEL_BACKUP;
/// The label with the zone of a machine or pod, as Kubernetes defines it.
pub const LABEL_ZONE: &str = "topology.kubernetes.io/zone";

/// The value of the annotation that pauses `cluster`. `None`: it is not paused.
///
/// An unknown value pauses too, because the person who wrote it wanted to stop something.
pub fn pause(cluster: &KVCluster) -> Option<&str> {
    cluster.annotations().get(ANNOTATION_PAUSED).map(String::as_str).filter(|value| *value != "false")
}

/// The name of the volume in a pod. With the name of the pod, it makes the name of the
/// PersistentVolumeClaim.
pub const CLAIM: &str = "data";
/// The label with the application that an object belongs to. Argo CD may use it for that purpose.
const LABEL_INSTANCE: &str = "app.kubernetes.io/instance";

/// The names of all objects that belong to one cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Names {
    /// `metadata.name`.
    pub cluster: String,
    /// `metadata.namespace`.
    pub namespace: String,
}

impl Names {
    /// The names of all objects that belong to `cluster`.
    pub fn new(cluster: &KVCluster) -> Names {
        Names { cluster: cluster.name_any(), namespace: cluster.namespace().unwrap_or_default() }
    }

    /// The headless Service, which gives each node its DNS name.
    pub fn nodes_service(&self) -> String {
        format!("{}-nodes", self.cluster)
    }

    /// The Secret with the admin token.
    pub fn admin_secret(&self) -> String {
        format!("{}-admin", self.cluster)
    }

    /// The Secret with the CA's key and all tokens of users. No pod mounts it.
    pub fn keys_secret(&self) -> String {
        format!("{}-keys", self.cluster)
    }

    /// The Secret with the folder of the nodes.
    pub fn node_secret(&self) -> String {
        format!("{}-node", self.cluster)
    }

    /// The Secret that the applications of one user mount, or that is given to another region.
    pub fn user_secret(&self, user: &str) -> String {
        match user.strip_prefix(&region_user("")) {
            Some(region) => format!("{}-region-{region}", self.cluster),
            None => format!("{}-user-{user}", self.cluster),
        }
    }

    /// The host of the Service for clients.
    pub fn client_host(&self) -> String {
        format!("{}.{}.svc", self.cluster, self.namespace)
    }

    /// The hosts by which clients may dial the cluster or one of its nodes.
    pub fn hosts(&self) -> Vec<String> {
        let whole = [self.client_host(), format!("*.{}.{}.svc", self.nodes_service(), self.namespace)];
        let whole = whole.into_iter().flat_map(|host| [format!("{host}.cluster.local"), host]);
        [self.cluster.clone(), format!("{}.{}", self.cluster, self.namespace)].into_iter().chain(whole).collect()
    }

    /// The name of a node, which is also the name of its pod.
    pub fn node(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.cluster)
    }

    /// The ordinal in the name of a pod. `None`: the pod does not belong to this cluster.
    pub fn ordinal(&self, pod: &str) -> Option<u32> {
        pod.strip_prefix(&self.cluster)?.strip_prefix('-')?.parse().ok()
    }

    /// The PersistentVolumeClaim of a node.
    pub fn claim(&self, ordinal: u32) -> String {
        format!("{CLAIM}-{}", self.node(ordinal))
    }

    /// The ordinal in the name of a PersistentVolumeClaim. `None`: it does not belong to this
    /// cluster.
    pub fn ordinal_of_claim(&self, claim: &str) -> Option<u32> {
        self.ordinal(claim.strip_prefix(CLAIM)?.strip_prefix('-')?)
    }

    /// `host:port` of a node.
    ///
    /// The host has no cluster domain, because resolvers add their own to names that end in `.svc`.
    pub fn address(&self, node: &str, port: u16) -> String {
        format!("{node}.{}.{}.svc:{port}", self.nodes_service(), self.namespace)
    }

    /// The peer address of a node. It proves that the process at an IP is this very node.
    pub fn peer_address(&self, node: &str) -> String {
        self.address(node, PEER_PORT)
    }

    /// The addresses that the status shows to clients.
    pub fn endpoints(&self, replicas: u32) -> Endpoints {
        let all = |port| (0..replicas).map(|ordinal| self.address(&self.node(ordinal), port)).collect();
        let client = format!("{}:{CLIENT_PORT}", self.client_host());
        Endpoints { client, nodes: all(CLIENT_PORT), admin: all(ADMIN_PORT) }
    }

    /// The labels by which Services and the StatefulSet select the pods.
    pub fn selector(&self) -> BTreeMap<String, String> {
        let pairs = [("app.kubernetes.io/name", "driftkv"), (LABEL_CLUSTER, &self.cluster)];
        pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    /// The label query that finds the pods.
    pub fn pod_query(&self) -> String {
        self.selector().iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",")
    }

    /// The labels of every object.
    pub fn labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.selector();
        labels.insert(LABEL_INSTANCE.to_owned(), self.cluster.clone());
        labels.insert("app.kubernetes.io/managed-by".to_owned(), MANAGER.to_owned());
        labels
    }

    /// The labels of the volumes.
    ///
    /// They do not name an application, because volumes outlive it. Argo CD deletes objects that
    /// have the label of an application, but no owner and no place in its repository.
    pub fn volume_labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.labels();
        labels.remove(LABEL_INSTANCE);
        labels
    }

    /// The label query that finds every object of the cluster.
    pub fn query(&self) -> String {
        format!("app.kubernetes.io/managed-by={MANAGER},{LABEL_CLUSTER}={}", self.cluster)
    }
}

/// The hexadecimal digits of `bytes`.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
