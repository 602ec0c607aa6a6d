//! The conditions about quorums. Available says whether they are reached now, and AtRisk whether they
//! would be after the loss of a machine.
//! Invariant: AtRisk depends only on where the pods are. It has no effect on Ready, because a cluster on
//! a laptop has only one machine.

use std::collections::{BTreeMap, BTreeSet};

use super::Inputs;
use super::conditions::{ConditionDraft, count, draft, was_formed};
use super::degraded::describe_sickness;
use crate::controller::reason::Reason;
use crate::spec::Mode;

/// Whether every key has enough working owners for the quorums of the spec.
pub(super) fn available(inputs: &Inputs<'_>) -> ConditionDraft {
    let mut condition = quorums(inputs);
    let sentence = |ordinal| Some(format!(" {}.", describe_sickness(inputs, ordinal)?));
    condition.message.extend((0..inputs.replicas()).filter_map(sentence));
    condition
}

fn quorums(inputs: &Inputs<'_>) -> ConditionDraft {
    let spec = &inputs.cluster.spec;
    let [n, r, w] = spec.quorums();
    let needed = r.max(w);
    // The pods of nodes that have left are still ready for a moment.
    let pods = inputs.observed.pods.range(..inputs.replicas()).map(|(_, pod)| pod);
    let serving: Vec<u32> = pods.filter(|pod| inputs.observed.works(pod)).map(|pod| pod.ordinal).collect();
    let (ready, all) = (serving.len(), inputs.replicas());
    let Some(layout) = &inputs.observed.layout else {
        // The probes of Kubernetes still tell how many nodes serve. The cluster is available only
        // if the quorums survive the loss of the others, whichever keys those own.
        let away = all.saturating_sub(count(ready));
        let message = format!("{ready} of {all} nodes are ready, but none reports its layout to the operator.");
        return match (was_formed(inputs), away <= n.saturating_sub(needed)) {
            (false, _) => draft(
                "Available",
                false,
                Reason::NotBootstrapped,
                "The cluster has no layout yet, so it takes no requests.",
            ),
            (true, true) => draft("Available", true, Reason::QuorumServing, message),
            (true, false) => draft("Available", false, Reason::QuorumLost, message),
        };
    };
    let filling: BTreeSet<(u32, u64)> =
        layout.moves.iter().filter(|slot| slot.from == 0).map(|slot| (slot.partition, slot.to)).collect();
    let is_serving = |partition: u32, owner: u32| {
        let member = layout.members.get(owner as usize).filter(|it| !filling.contains(&(partition, it.incarnation)));
        member.and_then(|member| inputs.names.ordinal(&member.name)).is_some_and(|ordinal| serving.contains(&ordinal))
    };
    let rows = (0..).zip(layout.owners.chunks(layout.replication_factor.max(1) as usize));
    let copies = rows.map(|(partition, row)| row.iter().filter(|owner| is_serving(partition, **owner)).count());
    let short = copies.filter(|copies| *copies < needed as usize).count();
    if short == 0 {
        return draft("Available", true, Reason::QuorumServing, format!("{ready} of {all} nodes serve."));
    }
    if spec.sloppy && spec.mode == Mode::Leaderless && ready >= needed as usize {
        let message = format!(
            "{ready} of {all} nodes serve. For {short} partitions, other nodes stand in for owners that are away."
        );
        return draft("Available", true, Reason::QuorumServing, message);
    }
    let message = format!(
        "{ready} of {all} nodes serve. {short} partitions have fewer than {needed} serving owners, so requests for \
         their keys can fail. status.nodes shows which nodes are away."
    );
    draft("Available", false, Reason::QuorumLost, message)
}

/// Whether one machine has so many copies of a partition that the others make no quorum. `None`: the
/// layout or the machines are not known.
pub(super) fn at_risk(inputs: &Inputs<'_>) -> Option<ConditionDraft> {
    let layout = inputs.observed.layout.as_ref()?;
    let [_, r, w] = inputs.cluster.spec.quorums();
    let needed = r.max(w) as usize;
    let mut machines: BTreeMap<&str, BTreeSet<u32>> = BTreeMap::new();
    for (index, member) in (0..).zip(&layout.members) {
        let pod = inputs.names.ordinal(&member.name).and_then(|ordinal| inputs.observed.pods.get(&ordinal));
        if let Some(machine) = pod.and_then(|pod| pod.machine.as_deref()) {
            machines.entry(machine).or_default().insert(index);
        }
    }
    let short = |lost: &BTreeSet<u32>| {
        let rows = layout.owners.chunks(layout.replication_factor.max(1) as usize);
        rows.filter(|row| row.iter().filter(|owner| !lost.contains(owner)).count() < needed).count()
    };
    let (short, machine, lost) = machines.iter().map(|(machine, lost)| (short(lost), machine, lost)).max()?;
    if short == 0 {
        let message = "Every key keeps its quorum if any one machine is lost.";
        return Some(draft("AtRisk", false, Reason::CopiesSpread, message));
    }
    let nodes: Vec<&str> =
        lost.iter().filter_map(|index| Some(layout.members.get(*index as usize)?.name.as_str())).collect();
    let advice = match layout.replication_factor as usize > needed {
        true => "Spread the pods over more machines.",
        false => "The quorums of the spec need every copy.",
    };
    let message = format!(
        "If machine {machine} is lost with {}, {short} partitions have fewer than {needed} owners. {advice}",
        nodes.join(", ")
    );
    Some(draft("AtRisk", true, Reason::QuorumAtRisk, message))
}
