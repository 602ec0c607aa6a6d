//! Decides whether the volume of a member is lost, and tells a person what to do if that is not certain.
//! It is certain if the pod of the member has an empty directory on another claim than before. An empty
//! directory on the same claim may be a disk that is not mounted, and its data may come back.
//! Invariants:
//! - The operator suggests giving up a volume only while all other members serve, or in a restore have their copies.
//! - It names every harmless way first, and says what is lost.

use driftkv_admin::NodeState;
use driftkv_proto::v1::{Layout, Member, StatusReply};

use super::Inputs;
use super::conditions::was_formed;
use super::members::serving;
use super::restore::ACCEPT;
use crate::controller::observe::PodView;

/// The members in whose pods another incarnation answers, each with its ordinal and that answer.
pub(super) fn successors<'a>(inputs: &Inputs<'a>) -> impl Iterator<Item = (u32, &'a Member, &'a StatusReply)> {
    let nodes = inputs.observed.nodes.iter();
    let named = nodes.filter_map(|(ordinal, node)| Some((*ordinal, inputs.member(*ordinal)?, node)));
    named.filter(|(_, member, node)| member.incarnation != node.incarnation)
}

/// The UID of the claim on which the member was last seen.
pub(super) fn claim_uid(inputs: &Inputs<'_>, ordinal: u32) -> Option<String> {
    let both = inputs.member(ordinal).zip(inputs.observed.nodes.get(&ordinal));
    let is_there = both.is_some_and(|(member, node)| member.incarnation == node.incarnation);
    claim(inputs, ordinal).filter(|_| is_there).or_else(|| recorded_claim_uid(inputs, ordinal))
}

/// Like [`claim_uid`], as the last status has it.
pub(super) fn recorded_claim_uid(inputs: &Inputs<'_>, ordinal: u32) -> Option<String> {
    let name = inputs.names.node(ordinal);
    inputs.cluster.status.as_ref()?.nodes.iter().find(|node| node.name == name)?.claim_uid.clone()
}

fn claim(inputs: &Inputs<'_>, ordinal: u32) -> Option<String> {
    Some(inputs.observed.volumes.as_ref()?.get(&ordinal)?.uid.clone())
}

/// What a person must decide. `None`: every successor can replace its member.
pub(super) fn needs_decision(inputs: &Inputs<'_>, layout: &Layout) -> Option<String> {
    if let Some(ordinal) = unknown(inputs, layout) {
        let is_free = is_dispensable(inputs, ordinal) || inputs.is_outsider(ordinal);
        let last = is_free
            .then(|| format!(" If that is gone, and nobody needs this one, give it up. {}", give_up(inputs, ordinal)));
        return Some(format!(
            "The volume of {} is another one than the cluster knows. Nothing was changed. Put its old volume back.{}",
            inputs.names.node(ordinal),
            last.unwrap_or_default()
        ));
    }
    let empty: Vec<&str> = successors(inputs).map(|(_, member, _)| member.name.as_str()).collect();
    let (first, all) = (empty.first()?, empty.join(", "));
    let (namespace, cluster) = (&inputs.names.namespace, &inputs.names.cluster);
    let command = |name: &str| format!("kubectl driftkv -n {namespace} --cluster {cluster} layout replace {name}");
    if empty.len() * 2 >= layout.members.len() {
        return Some(format!(
            "The volumes of {all} are empty, and the other members are no majority that could replace them. Put the \
             old volumes back. Otherwise save what is left with kubectl driftkv export --node POD, for each pod that \
             has its data, before you restore a backup."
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
    let is_new = |ordinal| claim_uid(inputs, ordinal).zip(claim(inputs, ordinal)).is_some_and(|(old, new)| old != new);
    let (_, Member { name, .. }, _) = successors(inputs).find(|(ordinal, ..)| !is_new(*ordinal))?;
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

/// What is lost with the volume of a pod, and the commands that give the pod a new, empty one. Once the
/// claim is deleted, the operator may delete the pod before the second command does.
pub(super) fn give_up(inputs: &Inputs<'_>, ordinal: u32) -> String {
    let (namespace, claim, pod) = (&inputs.names.namespace, inputs.names.claim(ordinal), inputs.names.node(ordinal));
    let kubectl = format!("kubectl -n {namespace}");
    format!(
        "All data on {claim} is then lost, with any write that no other node has (W=1). If you accept that, this has \
         {pod} replaced: {kubectl} delete pvc {claim} --wait=false && {kubectl} delete pod {pod} --ignore-not-found"
    )
}

/// Sentences to append for a pod that may have lost its machine or its data. They are empty for other pods.
pub(super) fn advice(inputs: &Inputs<'_>, pod: &PodView) -> String {
    let (namespace, name) = (&inputs.names.namespace, &pod.name);
    let last = |case: &str, flag: &str| match is_dispensable(inputs, pod.ordinal) {
        true => format!(" Give up the volume only if {case}. {}{flag}", give_up(inputs, pod.ordinal)),
        false => String::new(),
    };
    // The message about any other container begins with its name.
    let has_failed = |why: &str| why.starts_with("CrashLoopBackOff") && matches!(pod.last_exit_code, Some(1 | 3));
    let is_restore =
        inputs.cluster.spec.restore_from.is_some() && inputs.observed.layout.is_none() && !was_formed(inputs);
    let claim = inputs.observed.volumes.as_ref().and_then(|claims| claims.get(&pod.ordinal));
    let has_old_claim = claim.is_some_and(|claim| claim.created_at.as_second() + 1 < pod.made_s);
    let has_regions = inputs.observed.layout.as_ref().is_some_and(|layout| layout.regions.is_some());
    let has_other_image = inputs.observed.pods.values().any(|other| other.is_ready && other.image != pod.image);
    match &pod.stuck {
        Some(why) if has_failed(why) && is_restore => advice_for_a_copy(inputs, pod),
        Some(why) if has_failed(why) && has_regions && has_other_image => format!(
            " Its log says why (kubectl -n {namespace} logs {name} -c node --previous). If its image is older than \
             0.4.0, keep the volume and set the newer spec.image again. A cluster that has declared regions can go \
             back only with a backup or an export.{}",
            last("the log says that its data is damaged or was set back", "")
        ),
        Some(why) if has_failed(why) => format!(
            " Its log says why (kubectl -n {namespace} logs {name} -c node --previous). Correct a wrong setting, or put \
             the right volume back.{}",
            last("the log says that its data is damaged or was set back", "")
        ),
        Some(_) if is_restore && pod.last_exit_code == Some(2) && !pod.has_folder => format!(
            " It refuses its settings, and its log says which (kubectl -n {namespace} logs {name} -c node --previous). \
             If its copy is of a secured cluster, set spec.security.mode to Optional."
        ),
        Some(_)
            if has_old_claim && inputs.is_outsider(pod.ordinal) && pod.last_exit_code == Some(2) && !pod.has_folder =>
        {
            format!(
                " Its claim is left from an earlier node. If that left while the cluster was secured, its log says so \
             (kubectl -n {namespace} logs {name} -c node --previous), and it has handed over all its data. {}",
                give_up(inputs, pod.ordinal)
            )
        }
        Some(why) if why.starts_with("CrashLoopBackOff") && pod.last_exit_code == Some(2) => format!(
            " It refuses its settings, and its log says which (kubectl -n {namespace} logs {name} -c node --previous). \
             If its image is too old for a field such as spec.buckets, remove that field or set a newer spec.image."
        ),
        Some(why) if pod.machine.is_none() && is_about_a_volume(why) => format!(
            " If its volume is on one machine, start or uncordon that machine, or make room on it.{}",
            last("that machine is gone for good", "")
        ),
        None if inputs.observed.silent.contains_key(&pod.ordinal) => {
            let machine = pod.machine.as_deref().unwrap_or("MACHINE");
            // No kubelet will confirm that this pod has ended, so deleting it needs force.
            format!(
                " If its machine is down, start it again. If it stays off, a taint lets a network volume move to \
                 another machine with its data (kubectl taint node {machine} \
                 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute).{}",
                last("it was on the disk of a machine that is gone for good", " --force")
            )
        }
        _ => String::new(),
    }
}

/// What helps if a node fails on the copy of a backup. No cluster exists yet that could replace it.
fn advice_for_a_copy(inputs: &Inputs<'_>, pod: &PodView) -> String {
    let (namespace, name, spec) = (&inputs.names.namespace, &pod.name, &inputs.cluster.spec);
    let harmless = format!(
        " Its log says why (kubectl -n {namespace} logs {name} -c node --previous). Correct a wrong setting. If its \
         copy is damaged, restore this backup or another one into a KVCluster with another name."
    );
    let copies = inputs.observed.nodes.values().filter(|node| node.state() == NodeState::Restoring).count();
    if copies + 1 != spec.replicas as usize || spec.replication_factor < 2 || spec.unsafe_leadership {
        return harmless;
    }
    format!("{harmless} {ACCEPT}, and give up the copy. {}", give_up(inputs, pod.ordinal))
}

/// Whether the scheduler blames the place of a volume. Its messages differ between versions of Kubernetes.
fn is_about_a_volume(why: &str) -> bool {
    ["volume node affinity", "PersistentVolume's node affinity", "volume zone", "[VolumeBinding]", "nodeinfo not found"]
        .iter()
        .any(|words| why.contains(words))
}
