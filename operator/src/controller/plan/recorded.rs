//! Decides what the snapshots of a backup record about their cluster.
//! Invariant: a cluster with the recorded spec can start on them. So it describes the volumes and the nodes as they
//! are, also while the spec of the KVCluster asks for something else.

use k8s_openapi::jiff::Timestamp;
use kube::api::ObjectMeta;
use serde_json::{Value, json};

use super::rollout::revision;
use super::{Inputs, Plan, is_less};
use crate::controller::kind::Kind;
use crate::controller::names::hex;
use crate::controller::observe::VolumeView;
use crate::crd::snapshot::{self, Snapshots, Stage};
use crate::spec::{KVClusterSpec, SecurityMode, SecuritySpec};

/// Whether pods are just getting a new spec, with which they may not be able to run.
pub(super) fn is_untried(inputs: &Inputs<'_>, plan: &Plan) -> bool {
    let applied = plan.apply.iter().map(|change| change.wanted.kind);
    let is_written = applied.chain(plan.sweep.iter().map(|doomed| doomed.kind)).any(|kind| kind == Kind::StatefulSet);
    let is_unseen = inputs.observed.object(Kind::StatefulSet, &inputs.names.cluster).and_then(revision).is_none();
    let is_replacing = inputs.observed.pods.range(..inputs.replicas()).any(|(_, pod)| pod.is_deleting && pod.is_ready);
    let is_next = plan.replace.is_some() || plan.hand_over.is_some();
    inputs.observed.layout.is_some() && (is_written || is_unseen || is_replacing || is_next)
}

/// The metadata of the snapshot of one node. `claims` may include those of others.
pub fn metadata(inputs: &Inputs<'_>, claims: &[VolumeView], backup: &str, hold: u64, ordinal: u32) -> ObjectMeta {
    let (names, layout) = (inputs.names, inputs.observed.layout.as_ref());
    let claim = |ordinal| claims.iter().find(|claim| claim.claim == names.claim(ordinal));
    let nodes = layout.map_or(inputs.cluster.spec.replicas, |layout| layout.members.len() as u32);
    let spec = KVClusterSpec { replicas: nodes, ..spec(inputs, &(0..nodes).filter_map(claim).collect::<Vec<_>>()) };
    let until_ms = inputs.observed.nodes.values().filter_map(|node| Some(node.hold?.until_ms)).min();
    let until = until_ms.and_then(|ms| Timestamp::from_millisecond(ms.try_into().ok()?).ok());
    let labels = [(snapshot::LABEL_BACKUP, backup), (snapshot::LABEL_CLUSTER, &names.cluster)];
    let facts = [
        (snapshot::NODES, Some(nodes.to_string())),
        (snapshot::CLUSTER_ID, layout.map(|layout| hex(&layout.cluster_id))),
        (snapshot::HOLD, Some(format!("{hold:016x}"))),
        (snapshot::HOLD_UNTIL, until.map(|until| until.to_string())),
        (snapshot::STAGE, Some(format!("{:?}", Stage::Requested))),
        (snapshot::CLASS, claim(ordinal).and_then(|claim| claim.class.clone())),
        (snapshot::SPEC, Some(Value::from(snapshot::inherited(&json!(spec))).to_string())),
    ];
    ObjectMeta {
        name: Some(snapshot::name(backup, ordinal)),
        namespace: Some(names.namespace.clone()),
        labels: Some(labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into()),
        annotations: Some(facts.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()),
        ..ObjectMeta::default()
    }
}

fn spec(inputs: &Inputs<'_>, claims: &[&VolumeView]) -> KVClusterSpec {
    let mut spec = inputs.cluster.spec.clone();
    let storage = &mut spec.storage;
    if let Some(first) = claims.first().filter(|_| claims.iter().all(|claim| claim.class != storage.class_name)) {
        storage.class_name.clone_from(&first.class);
    }
    // Volumes are often larger than what was asked for, and a restore takes that from the snapshots.
    if let Some(size) = snapshot::largest_size(claims.iter().map(|claim| claim.size.as_str()))
        && is_less(&size, &storage.size)
    {
        storage.size = size;
    }
    let pods = || inputs.observed.pods.values();
    let wanted = inputs.observed.object(Kind::StatefulSet, &inputs.names.cluster).and_then(revision);
    let is_refused = inputs.observed.objections.iter().any(|it| it.kind == Kind::StatefulSet && it.is_refusal());
    let running = || pods().filter(|pod| inputs.observed.nodes.contains_key(&pod.ordinal));
    if spec.image.is_some() && (is_refused || !pods().any(|pod| pod.is_ready && Some(pod.revision.as_str()) == wanted))
    {
        spec.image = running().find_map(|pod| pod.image.clone()).or(spec.image);
    }
    // A restored cluster has new Secrets, whose URLs must lead to the same data.
    for database in spec.redis.iter_mut().flat_map(|redis| &mut redis.databases) {
        for (user, number) in &inputs.observed.kept_databases {
            database.default_for.retain(|name| name != user);
            database.default_for.extend((*number == database.number).then(|| user.clone()));
        }
    }
    // Secured volumes need TLS. A spec that is stricter than the nodes stays so, and can use their volumes.
    let mode = mode_of_nodes(inputs);
    if mode == SecurityMode::Required || (mode == SecurityMode::Optional && !spec.wants_credentials()) {
        spec.security.get_or_insert_with(|| SecuritySpec { users: Vec::new(), ..SecuritySpec::default() }).mode = mode;
    }
    spec
}

/// The strictest mode that a node reports.
fn mode_of_nodes(inputs: &Inputs<'_>) -> SecurityMode {
    match inputs.observed.nodes.values().filter_map(|node| Some(node.security.as_ref()?.is_required)).max() {
        Some(true) => SecurityMode::Required,
        Some(false) => SecurityMode::Optional,
        None => SecurityMode::Disabled,
    }
}

/// Whether `snapshots` record an unsecured cluster, and may yet copy a secured volume.
pub(super) fn is_secured_since(inputs: &Inputs<'_>, snapshots: &Snapshots) -> bool {
    let mut specs = snapshots.values().filter_map(|snapshot| snapshot.spec.as_ref());
    let is_unsecured =
        |security: Option<&Value>| security.and_then(|it| it.get("mode")).is_none_or(|mode| mode == "Disabled");
    mode_of_nodes(inputs) == SecurityMode::Required && specs.any(|spec| is_unsecured(spec.get("security")))
}
