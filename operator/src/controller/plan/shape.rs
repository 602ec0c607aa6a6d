//! Decides what the objects of a cluster need to know besides the spec, above all the number of pods.
//! Invariants:
//! - Every member has a pod, whatever `spec.replicas` says.
//! - A pod that runs goes only after its node has reported that it holds nothing.
//! - Another number of replicas does not change the pod template, so it restarts no pod.

use driftkv_admin::NodeState;
use driftkv_proto::v1::Layout;
use serde_json::Value;

use super::restore;
use crate::controller::kind::Kind;
use crate::controller::names::{ANNOTATION_BACKUP_ID, Names, pause};
use crate::controller::observe::{Found, Observed};
use crate::controller::resources::{Shape, config_name, has_folder};
use crate::crd::KVCluster;
use crate::spec::KVClusterSpec;

/// The most nodes that a spec can ask for.
const REPLICAS_MAX: u32 = 1024;

/// The shape that `cluster` should have now, on its way to its spec.
pub fn shape(cluster: &KVCluster, names: &Names, observed: &Observed) -> Shape {
    let (spec, layout) = (&cluster.spec, observed.layout.as_ref());
    let was_formed = layout.is_some() || cluster.status.as_ref().is_some_and(|last| last.layout_version > 0);
    let replicas = restore::nodes(cluster, observed).filter(|_| !was_formed).unwrap_or(spec.replicas).min(REPLICAS_MAX);
    let field = |kind, path| observed.object(kind, &names.cluster)?.body.pointer(path)?.as_u64();
    let running = observed.pods.keys().next_back().map_or(0, |last| last.saturating_add(1));
    let present = field(Kind::StatefulSet, "/spec/replicas").and_then(|count| u32::try_from(count).ok());
    let may_go = |ordinal: u32| match layout {
        Some(layout) => holds_nothing(observed, layout, ordinal),
        None => !was_formed && observed.nodes.get(&ordinal).is_none_or(|node| node.cluster_id.is_empty()),
    };
    let kept = (replicas..present.unwrap_or(running).min(REPLICAS_MAX)).rfind(|ordinal| !may_go(*ordinal));
    let members = layout.iter().flat_map(|layout| &layout.members).filter_map(|member| names.ordinal(&member.name));
    let pods = members.chain(kept).map(|ordinal| ordinal.saturating_add(1)).fold(replicas, u32::max);
    let were_forbidden = field(Kind::PodDisruptionBudget, "/spec/maxUnavailable") == Some(0);
    let set = observed.object(Kind::StatefulSet, &names.cluster);
    let policy = set.and_then(|set| set.body.pointer("/spec/persistentVolumeClaimRetentionPolicy/whenScaled"));
    // A claim that another cluster left behind is not ours to delete, and only its node can say whose it is.
    let are_ours = |layout: &Layout| {
        observed.nodes.values().all(|node| node.cluster_id.is_empty() || node.cluster_id == layout.cluster_id)
    };
    let sheds = match present.filter(|present| *present > pods) {
        Some(present) => layout.is_some_and(are_ours) && (pods..present).all(|at| observed.nodes.contains_key(&at)),
        None => policy.is_some_and(|policy| policy == "Delete"),
    };
    Shape {
        pods,
        founders: was_formed.then(|| founders(spec, names, observed)).flatten().unwrap_or(replicas),
        is_shedding: running > pods && sheds,
        forbids_evictions: layout.map_or(were_forbidden, |layout| is_readiness_misleading(observed, layout)),
        has_folder: keeps_folder(cluster, set, observed),
        backup_id: spec.restore_from.as_ref().and_then(|_| backup_id(set, observed)),
    }
}

/// Whether the disruption budget would count on a pod that is ready, but lacks data or takes no writes.
///
/// A sick node is ready only if its release is old, or if the others cannot do without it. If no node works, there is
/// no quorum to protect.
fn is_readiness_misleading(observed: &Observed, layout: &Layout) -> bool {
    let has_sick = observed.pods.values().any(|pod| pod.is_ready && observed.sickness(pod.ordinal).is_some());
    layout.moves.iter().any(|slot| slot.from == 0)
        || (has_sick && observed.pods.values().any(|pod| observed.works(pod)))
}

/// The id of the restored backup. It must never change, or the nodes would take their data for new copies.
fn backup_id(set: Option<&Found>, observed: &Observed) -> Option<u64> {
    let Some(set) = set else { return observed.volumes.as_ref()?.values().find_map(|claim| claim.backup_id) };
    let annotations = set.body.pointer("/spec/volumeClaimTemplates/0/metadata/annotations")?;
    u64::from_str_radix(annotations.get(ANNOTATION_BACKUP_ID)?.as_str()?, 16).ok()
}

/// Whether pods have the folder, unless the step of `security` says otherwise.
fn keeps_folder(cluster: &KVCluster, set: Option<&Found>, observed: &Observed) -> bool {
    let had_keys = cluster.status.as_ref().is_some_and(|last| last.ca_generation.is_some());
    match set {
        // A paused cluster is not changed, but its status says whether it differs from its spec.
        Some(set) => has_folder(&set.body) || (pause(cluster).is_some() && cluster.spec.wants_credentials()),
        None => cluster.spec.wants_credentials() || had_keys || observed.pods.values().any(|pod| pod.has_folder),
    }
}

/// Whether the cluster can do without this pod, provided that it is no member.
fn holds_nothing(observed: &Observed, layout: &Layout, ordinal: u32) -> bool {
    if let Some(node) = observed.nodes.get(&ordinal) {
        return node.state() == NodeState::Retired || node.cluster_id != layout.cluster_id;
    }
    // A pod that cannot run reports nothing. Members remove a node only when it holds nothing, and it is
    // needed only until a majority of them knows that.
    let cannot_report =
        observed.pods.get(&ordinal).is_none_or(|pod| pod.ip.is_none() || pod.stuck.is_some() || pod.is_deleting);
    let removed_at = layout.former.iter().map(|former| former.version).max().unwrap_or(1);
    let knowing = observed.nodes.values().filter(|node| {
        node.layout_version >= removed_at && layout.members.iter().any(|member| member.incarnation == node.incarnation)
    });
    cannot_report && knowing.count() * 2 > layout.members.len()
}

/// The setting `replicas` that the pods have now.
fn founders(spec: &KVClusterSpec, names: &Names, observed: &Observed) -> Option<u32> {
    let set = observed.object(Kind::StatefulSet, &names.cluster);
    let volumes = set.and_then(|set| set.body.pointer("/spec/template/spec/volumes")?.as_array());
    let volume = volumes.into_iter().flatten().find(|volume| volume.get("name").is_some_and(|name| name == "config"));
    let used = volume.and_then(|volume| volume.pointer("/configMap/name")).and_then(Value::as_str);
    let mut maps = observed.objects.iter().filter(|found| found.kind == Kind::ConfigMap);
    match maps.find(|map| used.is_none_or(|used| used == map.name)) {
        Some(map) => {
            let text = map.body.pointer("/data/node.yaml")?.as_str()?;
            let count = text.lines().find_map(|line| line.strip_prefix("replicas: ")?.parse().ok());
            count.filter(|count| *count >= spec.replication_factor)
        }
        // Somebody deleted the ConfigMap, but its name has a hash of the number.
        None => {
            let has_folder = set.is_some_and(|set| has_folder(&set.body));
            let name = |count: &u32| config_name(spec, names, Shape { has_folder, ..Shape::new(*count) });
            used.and_then(|used| (1..=REPLICAS_MAX).find(|count| name(count) == used))
        }
    }
}
