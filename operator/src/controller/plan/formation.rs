//! Decides whether the nodes form one cluster, get their first layout, or must be left alone.
//! Rules:
//! - A cluster is bootstrapped only when every node answers and is empty.
//! - Nodes that report a cluster id are adopted, so a KVCluster that is applied again finds its
//!   data.
//! - An interrupted bootstrap is finished with the layout that some nodes already have, if that
//!   layout names the others.
//! - Nodes on the copies of a backup become a cluster when all of them answer.
//! - Volumes that do not fit together are never touched. A person must decide.
//!
//! Invariant: the id of a new cluster is the UID of its KVCluster, so two operators at once would
//! make the same cluster.

use std::collections::BTreeSet;

use bytes::Bytes;
use driftkv_admin::NodeState;
use driftkv_proto::v1::{BootstrapRequest, Layout, Member, Mode, RestoreRequest, RestoredMember, StatusReply};
use driftkv_proto::{ADMIN_PORT, CLIENT_PORT, PEER_PORT};

use super::restore::ACCEPT;
use super::{Bootstrap, Inputs, Request, Step, lost, moved, volumes};
use crate::controller::names::hex;
use crate::controller::reason::Reason;

/// How far the nodes are on their way to one cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum Formation {
    /// Some nodes do not answer yet, so nothing can be decided. The text names them.
    Waiting(String),
    /// All nodes are empty, or some still are after an interrupted bootstrap.
    Bootstrap(Bootstrap),
    /// Nodes run on copies, which become a cluster of their own or take the place of their originals.
    Restoring(Step),
    /// All nodes that answer are members of one cluster, have left it, or can join it.
    Formed,
    /// The volumes do not fit together, and a person must decide what to do.
    Refused(Reason, String),
}

pub(super) fn form(inputs: &Inputs<'_>) -> Formation {
    let nodes = &inputs.observed.nodes;
    let mut ids: Vec<String> = nodes.values().map(|node| hex(&node.cluster_id)).filter(|id| !id.is_empty()).collect();
    ids.extend(inputs.cluster.status.as_ref().and_then(|status| status.cluster_id.clone()));
    ids.sort();
    ids.dedup();
    let has_data = nodes.values().any(|node| !node.cluster_id.is_empty());
    match (ids.as_slice(), has_data) {
        ([] | [_], _) if nodes.values().any(|node| node.state() == NodeState::Restoring) => {
            without_copy(inputs).unwrap_or_else(|| Formation::Restoring(restore(inputs)))
        }
        ([], _) => first(inputs),
        ([_], true) => match &inputs.observed.layout {
            Some(layout) => moved::displaced(inputs, layout).unwrap_or_else(|| adopt(inputs, layout)),
            None => Formation::Waiting("No node reports its layout yet. The operator keeps asking.".to_owned()),
        },
        ([id], false) => gone(inputs, id),
        _ => {
            let of = |(ordinal, node): (&u32, &StatusReply)| {
                let id = hex(&node.cluster_id);
                format!("{}: {}", inputs.names.node(*ordinal), if id.is_empty() { "empty" } else { &id })
            };
            let all: Vec<String> = nodes.iter().map(of).collect();
            let message = format!(
                "The volumes hold data of different clusters, or of another cluster than status.clusterId says ({}). \
                 Nothing was changed. Put back the volumes that belong together.",
                all.join(", ")
            );
            Formation::Refused(Reason::MixedClusters, message)
        }
    }
}

/// Plans the first bootstrap: no node has data, and the status knows of none.
fn first(inputs: &Inputs<'_>) -> Formation {
    if let Some(missing) = missing(inputs) {
        return Formation::Waiting(missing);
    }
    let (spec, nodes) = (&inputs.cluster.spec, &inputs.observed.nodes);
    if let Some(backup) = &spec.restore_from {
        let message = format!(
            "All volumes are empty, so they were not filled with backup {backup}. Restore it again into a KVCluster \
             with another name, and with a storage.className of the storage driver that took the snapshots."
        );
        return Formation::Refused(Reason::RestoreRefused, message);
    }
    // A node refuses a first layout of another size than it was started for.
    let mut sizes = nodes.values().filter_map(|node| node.started_with.as_ref()).map(|with| with.replicas);
    if nodes.len() != spec.replicas as usize || sizes.any(|size| size != 0 && size != spec.replicas) {
        return Formation::Waiting("Waiting for pods that match spec.replicas.".to_owned());
    }
    let id = inputs.uid().replace('-', "");
    let parsed = u128::from_str_radix(&id, 16);
    let Ok(id) = parsed else { return Formation::Waiting(format!("The UID of the KVCluster is not a UUID: {id:?}")) };
    let members = inputs.observed.nodes.iter().map(|(ordinal, node)| member(inputs, *ordinal, node));
    let request = BootstrapRequest {
        cluster_id: Bytes::copy_from_slice(&id.to_be_bytes()),
        partitions: inputs.cluster.spec.partitions,
        replication_factor: inputs.cluster.spec.replication_factor,
        members: members.collect(),
        mode: inputs.cluster.spec.wire_mode().into(),
    };
    let ips = inputs.observed.pods.values().filter_map(|pod| pod.ip.clone()).collect();
    Formation::Bootstrap(Bootstrap { request, ips, is_resumed: false })
}

/// Refuses a restore in which a node has an empty volume, unless the spec accepts that.
fn without_copy(inputs: &Inputs<'_>) -> Option<Formation> {
    let is_open = inputs.observed.layout.is_none() && !inputs.cluster.spec.restore_accepts_loss;
    let mut nodes = inputs.observed.nodes.iter().filter(|_| is_open);
    let (ordinal, _) = nodes.find(|(at, node)| node.state() == NodeState::Empty && Some(**at) != absentee(inputs))?;
    let message = format!(
        "The volume of {} has no copy on it. Restore the backup again into a KVCluster with another name. {ACCEPT}.",
        inputs.names.node(*ordinal)
    );
    Some(Formation::Refused(Reason::RestoreRefused, message))
}

/// The ordinal of the member that the restored backup was made without.
fn absentee(inputs: &Inputs<'_>) -> Option<u32> {
    inputs.observed.volumes.as_ref()?.values().find_map(|claim| claim.backup_absentee)
}

/// Whether only that member lacks a copy, and all copies are from one hold. Then no write is lost.
fn lacks_only_absentee(inputs: &Inputs<'_>) -> bool {
    let Some(absentee) = absentee(inputs) else { return false };
    let copies = inputs.observed.nodes.iter().filter(|(ordinal, _)| **ordinal != absentee);
    let holds: BTreeSet<Option<u64>> = copies.map(|(_, node)| node.hold.map(|hold| hold.id)).collect();
    holds.len() == 1 && !holds.contains(&None)
}

fn restore(inputs: &Inputs<'_>) -> Step {
    if let Some(missing) = missing(inputs) {
        return Step::wait(Reason::Restoring, missing);
    }
    if inputs.observed.layout.is_some() {
        return Step::wait(Reason::Restoring, "Some nodes have yet to learn the layout of the restored cluster.");
    }
    let nodes = &inputs.observed.nodes;
    let members = nodes.iter().map(|(ordinal, node)| RestoredMember {
        member: Some(member(inputs, *ordinal, node)),
        restored_from: node.restored_from,
        hold: node.hold.map_or(0, |hold| hold.id),
        layout_version: node.layout_version,
        age: node.age,
    });
    let accept_loss = inputs.cluster.spec.restore_accepts_loss || lacks_only_absentee(inputs);
    let request = Request::Restore(RestoreRequest { members: members.collect(), accept_loss });
    let newest = nodes
        .iter()
        .max_by_key(|(_, node)| node.layout_version)
        .filter(|(_, node)| node.state() == NodeState::Restoring);
    let request = newest.and_then(|(ordinal, _)| inputs.ip(*ordinal)).map(|ip| (ip, request));
    Step { reason: Reason::Restoring, message: "The copies of the backup become a cluster.".to_owned(), request }
}

/// The node in this pod, as a layout would name it.
pub(super) fn member(inputs: &Inputs<'_>, ordinal: u32, node: &StatusReply) -> Member {
    let name = inputs.names.node(ordinal);
    let address = |port| inputs.names.address(&name, port);
    Member {
        incarnation: node.incarnation,
        zone: inputs.observed.zones.get(&ordinal).map(|zone| zone.name.clone()).unwrap_or_default(),
        capacity: 1,
        client_address: address(CLIENT_PORT),
        peer_address: address(PEER_PORT),
        admin_address: address(ADMIN_PORT),
        name,
    }
}

/// Names the nodes that do not answer, each with the reason.
fn missing(inputs: &Inputs<'_>) -> Option<String> {
    let observed = inputs.observed;
    let absent = (0..inputs.replicas()).filter(|ordinal| !observed.nodes.contains_key(ordinal));
    let parts: Vec<String> = absent
        .map(|ordinal| {
            let name = inputs.names.node(ordinal);
            let silent = observed.silent.get(&ordinal).cloned();
            let pod = observed.pods.get(&ordinal);
            let why = pod.and_then(|pod| pod.stuck.clone()).or(silent);
            match why {
                Some(why) => format!("{name} ({why})"),
                None if pod.is_none() => {
                    let why = observed.absent.get(&ordinal).map(|why| format!(": {why}")).unwrap_or_default();
                    format!("{name} (no pod yet{why})")
                }
                None => {
                    let claim = pod.and_then(|pod| volumes::awaited(inputs, pod));
                    format!("{name} ({})", claim.unwrap_or_else(|| "its container does not run yet".to_owned()))
                }
            }
        })
        .collect();
    (!parts.is_empty()).then(|| format!("Waiting for {}", parts.join(", ")))
}

/// Adopts the data of one cluster. Its layout must know every node that has data.
fn adopt(inputs: &Inputs<'_>, layout: &Layout) -> Formation {
    let replicas = inputs.cluster.spec.replicas;
    let is_fixed = layout.mode() != Mode::Leaderless;
    if replicas < layout.replication_factor || (is_fixed && layout.members.len() != replicas as usize) {
        let message = format!(
            "The volumes hold data of a cluster of {0} nodes, but spec.replicas is {replicas}. Nothing was changed. \
             Delete the KVCluster, which keeps the volumes, and apply it again with replicas: {0}.",
            layout.members.len()
        );
        return Formation::Refused(Reason::OtherSize, message);
    }
    if layout.mode() != inputs.cluster.spec.wire_mode() {
        let message = "The volumes hold data of a cluster with another spec.mode. Nothing was changed. Delete the \
                     KVCluster, which keeps the volumes, and apply it again with the mode that it had.";
        return Formation::Refused(Reason::OtherSize, message.to_owned());
    }
    if let Some(message) = lost::needs_decision(inputs, layout) {
        return Formation::Refused(Reason::UnknownNodes, message);
    }
    let is_named = |node: &StatusReply| layout.members.iter().any(|member| member.incarnation == node.incarnation);
    let empty = inputs.observed.nodes.iter().filter(|(_, node)| node.cluster_id.is_empty() && is_named(node));
    let empty: Vec<String> = empty.filter_map(|(ordinal, _)| inputs.ip(*ordinal)).collect();
    // Later versions come from the peers. The members of such a layout would make another first one.
    if empty.is_empty() || layout.version > 1 {
        return Formation::Formed;
    }
    let request = BootstrapRequest {
        cluster_id: layout.cluster_id.clone(),
        partitions: layout.partitions,
        replication_factor: layout.replication_factor,
        members: layout.members.clone(),
        mode: layout.mode,
    };
    Formation::Bootstrap(Bootstrap { request, ips: empty, is_resumed: true })
}

/// Refuses to bootstrap: the status says that the cluster had data, but no node has any.
fn gone(inputs: &Inputs<'_>, id: &str) -> Formation {
    if let Some(missing) = missing(inputs) {
        return Formation::Waiting(missing);
    }
    let message = format!(
        "All volumes are empty, but cluster {id} had data. Nothing was changed. Put its volumes back, or restore \
         a backup. To start without any of that data instead, delete the KVCluster and apply it again."
    );
    Formation::Refused(Reason::DataGone, message)
}
