//! Decides whether the volume of a member is lost, and tells a person what to do if that is not certain.
//! It is certain if the pod of the member has an empty directory on another claim than before. An empty
//! directory on the same claim may be a disk that is not mounted, and its data may come back.
//! Invariant: the operator suggests giving up a volume only while all other members serve.

use driftkv_admin::NodeState;
use driftkv_proto::v1::{Layout, Member, StatusReply};

use super::Inputs;
use super::members::serving;
use crate::controller::observe::PodView;

/// The members in whose pods another incarnation answers, each with its ordinal and that answer.
pub(super) fn strangers<'a>(inputs: &Inputs<'a>) -> impl Iterator<Item = (u32, &'a Member, &'a StatusReply)> {
    let nodes = inputs.observed.nodes.iter();
    let named = nodes.filter_map(|(ordinal, node)| Some((*ordinal, inputs.member(*ordinal)?, node)));
    named.filter(|(_, member, node)| member.incarnation != node.incarnation)
}

/// The UID of the claim on which the member was last seen.
pub(super) fn home(inputs: &Inputs<'_>, ordinal: u32) -> Option<String> {
    let both = inputs.member(ordinal).zip(inputs.observed.nodes.get(&ordinal));
    let is_there = both.is_some_and(|(member, node)| member.incarnation == node.incarnation);
    claim(inputs, ordinal).filter(|_| is_there).or_else(|| {
        let name = inputs.names.node(ordinal);
        inputs.cluster.status.as_ref()?.nodes.iter().find(|node| node.name == name)?.claim_uid.clone()
    })
}

fn claim(inputs: &Inputs<'_>, ordinal: u32) -> Option<String> {
    Some(inputs.observed.volumes.as_ref()?.get(&ordinal)?.uid.clone())
}

/// What a person must decide. `None`: every stranger can replace its member.
pub(super) fn doubt(inputs: &Inputs<'_>, layout: &Layout) -> Option<String> {
    if let Some(ordinal) = unknown(inputs, layout) {
        return Some(format!(
            "The volume of {} is another one than the cluster knows. Nothing was changed. Put its old volume back, \
             or give this one up: {}",
            inputs.names.node(ordinal),
            give_up(inputs, ordinal)
        ));
    }
    let empty: Vec<&str> = strangers(inputs).map(|(_, member, _)| member.name.as_str()).collect();
    let (first, all) = (empty.first()?, empty.join(", "));
    let (namespace, cluster) = (&inputs.names.namespace, &inputs.names.cluster);
    let command = |name: &str| format!("kubectl driftkv -n {namespace} --cluster {cluster} layout replace {name}");
    if empty.len() * 2 >= layout.members.len() {
        return Some(format!(
            "The volumes of {all} are empty, and the other members are no majority that could replace them. Put the \
             old volumes back, restore a backup, or save what is left with kubectl driftkv export --node POD, for each pod \
             that has its data."
        ));
    }
    let is_empty =
        |owner: &&u32| layout.members.get(**owner as usize).is_some_and(|m| empty.contains(&m.name.as_str()));
    let mut rows = layout.owners.chunks(layout.replication_factor.max(1) as usize);
    if rows.any(|row| row.iter().filter(is_empty).count() >= row.len().min(2)) {
        return Some(format!(
            "The volumes of {all} are empty, and acknowledged writes may have been only there. Nothing was changed. \
             Put the old volumes back, or go on without those writes: {} --accept-loss",
            command(first)
        ));
    }
    let is_new = |ordinal| home(inputs, ordinal).zip(claim(inputs, ordinal)).is_some_and(|(old, new)| old != new);
    let (_, Member { name, .. }, _) = strangers(inputs).find(|(ordinal, ..)| !is_new(*ordinal))?;
    Some(format!(
        "The volume of {name} is empty, but its claim is not known to be a new one, so the data may come back. \
         Nothing was changed. Put the data back, or have it copied from the other nodes: {}",
        command(name)
    ))
}

/// A node with data that is neither the member of its name nor on its way out.
fn unknown(inputs: &Inputs<'_>, layout: &Layout) -> Option<u32> {
    let is_known = |ordinal: u32, node: &StatusReply| match inputs.member(ordinal) {
        Some(member) => member.incarnation == node.incarnation,
        None => {
            node.state() == NodeState::Retired
                || layout.former.iter().any(|former| former.incarnation == node.incarnation)
        }
    };
    let mut nodes = inputs.observed.nodes.iter();
    nodes.find(|(ordinal, node)| !node.cluster_id.is_empty() && !is_known(**ordinal, node)).map(|(ordinal, _)| *ordinal)
}

/// Whether the other members have every write that this one acknowledged, and can replace it.
pub(super) fn is_dispensable(inputs: &Inputs<'_>, ordinal: u32) -> bool {
    let Some(layout) = &inputs.observed.layout else { return false };
    let others = serving(inputs).filter(|(other, _)| *other != ordinal).count();
    let [_, _, write_quorum] = inputs.cluster.spec.quorums();
    let is_whole = others + 1 == layout.members.len() && layout.moves.iter().all(|slot| slot.from != 0);
    is_whole && others >= 2 && write_quorum >= 2 && inputs.member(ordinal).is_some()
}

/// The commands that give a pod a new, empty volume. Once the claim is deleted, the operator may delete the
/// pod before the second command does.
pub(super) fn give_up(inputs: &Inputs<'_>, ordinal: u32) -> String {
    let (namespace, claim, pod) = (&inputs.names.namespace, inputs.names.claim(ordinal), inputs.names.node(ordinal));
    let kubectl = format!("kubectl -n {namespace}");
    format!("{kubectl} delete pvc {claim} --wait=false && {kubectl} delete pod {pod} --ignore-not-found")
}

/// A sentence to append for a pod that may have lost its machine or its data. It is empty for other pods.
pub(super) fn advice(inputs: &Inputs<'_>, pod: &PodView) -> String {
    let has_given_up = |why: &str| ["exit code 1)", "exit code 3)"].iter().any(|code| why.contains(code));
    let (case, flag) = match &pod.stuck {
        _ if !is_dispensable(inputs, pod.ordinal) => return String::new(),
        Some(why) if has_given_up(why) => ("its log says that its data is damaged or was set back", ""),
        Some(_) if pod.machine.is_none() => ("its volume was on a machine that is gone for good", ""),
        // No kubelet will confirm that this pod has ended.
        None if inputs.observed.silent.contains_key(&pod.ordinal) => {
            ("its machine is gone for good, and its volume with it", " --force")
        }
        _ => return String::new(),
    };
    format!(" If {case}, this has {} replaced: {}{flag}", pod.name, give_up(inputs, pod.ordinal))
}
