//! Brings the members of the layout in line with `spec.replicas`, one request at a time.
//! Rules, in their order:
//! 1. A member whose volume is certainly lost is replaced by the empty node in its pod (`lost`).
//! 2. Members beyond `spec.replicas` leave. The others stay, also if they were told to leave before.
//! 3. A node that has left and is needed again starts anew.
//! 4. Empty nodes join, but so few at once that the serving members stay a majority.
//!
//! Invariants: each step follows from the newest layout alone, and can be repeated. The operator never
//! accepts a loss of data.
//! Not here: the number of pods (`shape`). The nodes move the partitions by themselves.

use driftkv_admin::caches::ring_version;
use driftkv_admin::membership::{Changes, joiners_max};
use driftkv_admin::view::had;
use driftkv_admin::{NodeState, health};
use driftkv_proto::v1::{Duty, EditLayoutRequest, Layout, MeetRequest, Member, RestoreRequest, StatusReply};

use super::formation::member;
use super::{Formation, Inputs, lost, moved};
use crate::controller::reason::Reason;
use crate::controller::releases::Feature;

/// A change of the members or of the regions that is under way.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// The reason for the condition Progressing, and for the event.
    pub reason: Reason,
    /// What happens now, or what it waits for.
    pub message: String,
    /// What to ask for, with the IP of the node to ask. `None`: the operator only waits.
    pub request: Option<(String, Request)>,
}

/// What a node is asked for.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// Another layout.
    Edit(EditLayoutRequest),
    /// An empty data directory in place of this retired incarnation.
    StartAnew(u64),
    /// A cluster from the copies of a backup.
    Restore(RestoreRequest),
    /// New addresses of members that have moved.
    Meet(MeetRequest),
}

impl Step {
    pub(super) fn wait(reason: Reason, message: impl Into<String>) -> Step {
        Step { reason, message: message.into(), request: None }
    }
}

/// The next step. `None`: the members are as the spec says, or the nodes form no cluster.
pub(super) fn next(inputs: &Inputs<'_>, formation: &Formation) -> Option<Step> {
    let layout = match formation {
        Formation::Restoring(step) => return Some(step.clone()),
        Formation::Formed => inputs.observed.layout.as_ref()?,
        _ => return None,
    };
    let wanted: Vec<String> = (0..inputs.cluster.spec.replicas).map(|ordinal| inputs.names.node(ordinal)).collect();
    let changes = Changes::plan(layout, &wanted, |name| inputs.names.ordinal(name));
    let step = moved::readdress(inputs, layout)
        .or_else(|| replace(inputs, layout))
        .or_else(|| assign_duties(inputs, layout, &changes))
        .or_else(|| start_anew(inputs, layout, &changes.missing))
        .or_else(|| add(inputs, layout, &changes.missing))
        .or_else(|| moves(inputs, layout))
        .or_else(|| retirement(inputs))?;
    Some(match hindrance(inputs).or_else(|| too_old(inputs, layout, &step)) {
        Some(why) => Step::wait(step.reason, format!("{} This waits, because {why}.", step.message)),
        None => step,
    })
}

/// Why the layout must not change now.
pub(super) fn hindrance(inputs: &Inputs<'_>) -> Option<String> {
    let nodes = || inputs.observed.nodes.values();
    if let Some(old) = nodes().find(|node| node.moves.is_none() && node.state() == NodeState::Serving) {
        return Some(format!("{} runs a release whose members cannot change. Update spec.image first", old.name));
    }
    if let Some(held) = nodes().find(|node| inputs.hold_of(node).is_some()) {
        return Some(format!("{} is under a hold for a backup", held.name));
    }
    inputs.experiment().map(|id| format!("experiment {id} is under way"))
}

/// Why a newcomer of `step` could never join: its release cannot read a layout with regions.
fn too_old(inputs: &Inputs<'_>, layout: &Layout, step: &Step) -> Option<String> {
    let (Some(_), Some((_, Request::Edit(request)))) = (&layout.regions, &step.request) else { return None };
    let is_new = |node: &&StatusReply| request.newcomers.iter().any(|new| new.incarnation == node.incarnation);
    let is_old = |node: &&StatusReply| !Feature::Regions.is_in(&node.version);
    let StatusReply { name, version, .. } = inputs.observed.nodes.values().filter(is_new).find(is_old)?;
    Some(format!(
        "{name} runs release {version}, and the cluster has declared regions, now or earlier. Set a newer spec.image. \
         Such a cluster can go back only with a backup or an export"
    ))
}

/// The members that serve, by ordinal.
pub(super) fn serving<'a>(inputs: &Inputs<'a>) -> impl Iterator<Item = (u32, &'a StatusReply)> {
    let nodes = inputs.observed.nodes.iter().map(|(ordinal, node)| (*ordinal, node));
    nodes.filter(|(ordinal, node)| {
        node.state() == NodeState::Serving
            && inputs.member(*ordinal).is_some_and(|member| member.incarnation == node.incarnation)
    })
}

/// Asks the member that reaches the most peers.
pub(super) fn edit(inputs: &Inputs<'_>, layout: &Layout, mut step: Step, request: EditLayoutRequest) -> Step {
    let reach = |node: &StatusReply| node.peers.iter().filter(|peer| peer.is_reachable).count();
    let stays = |ordinal: u32| ordinal < inputs.cluster.spec.replicas;
    let best = serving(inputs)
        .max_by_key(|(ordinal, node)| (reach(node), !node.health().is_sick(), stays(*ordinal), node.layout_version));
    let request = Request::Edit(EditLayoutRequest { expected_version: ring_version(layout), ..request });
    step.request = best.and_then(|(ordinal, _)| inputs.ip(ordinal)).map(|ip| (ip, request));
    step
}

fn replace(inputs: &Inputs<'_>, layout: &Layout) -> Option<Step> {
    let (ordinal, old, node) = lost::successors(inputs).next()?;
    let new = Member { capacity: old.capacity, ..member(inputs, ordinal, node) };
    let message = format!("{} has a new, empty volume, and takes the place of its lost one.", old.name);
    let request = EditLayoutRequest { lost: vec![old.incarnation], newcomers: vec![new], ..Default::default() };
    Some(edit(inputs, layout, Step::wait(Reason::ReplacingNode, message), request))
}

fn assign_duties(inputs: &Inputs<'_>, layout: &Layout, changes: &Changes<'_>) -> Option<Step> {
    let verb = |duty: Duty| if duty == Duty::Leave { "leaves" } else { "stays" };
    let parts: Vec<String> =
        changes.duties.iter().map(|(member, duty)| format!("{} {}", member.name, verb(*duty))).collect();
    let mut step = Step::wait(Reason::Scaling, format!("{}.", parts.join(", ")));
    let stays = |member: &&Member| inputs.names.ordinal(&member.name) < Some(inputs.cluster.spec.replicas);
    let (drained, owners): (Vec<&Member>, Vec<&Member>) =
        layout.members.iter().filter(stays).partition(|member| layout.draining.contains(&member.incarnation));
    if let Some(Member { name, .. }) = drained.first().filter(|_| owners.len() < layout.replication_factor as usize) {
        let (namespace, cluster) = (&inputs.names.namespace, &inputs.names.cluster);
        step.message += &format!(
            " Too few owners would remain, because {name} is drained (kubectl driftkv -n {namespace} --cluster {cluster} layout drain {name} --undo)."
        );
    }
    let edits = changes.edits();
    (!edits.is_empty()).then(|| edit(inputs, layout, step, EditLayoutRequest { edits, ..Default::default() }))
}

/// The node of a pod that is there to stay, if it is in this state.
fn in_state<'a>(inputs: &Inputs<'a>, ordinal: u32, state: NodeState) -> Option<&'a StatusReply> {
    inputs.observed.pods.get(&ordinal).filter(|pod| !pod.is_deleting)?;
    inputs.observed.nodes.get(&ordinal).filter(|node| node.state() == state)
}

fn start_anew(inputs: &Inputs<'_>, layout: &Layout, missing: &[u32]) -> Option<Step> {
    missing.iter().find_map(|&ordinal| {
        // A node that was removed before it ever got a layout is still empty.
        let unaware = in_state(inputs, ordinal, NodeState::Empty).filter(|node| had(layout, node.incarnation));
        let node = in_state(inputs, ordinal, NodeState::Retired).or(unaware)?;
        let message = format!("{} was removed earlier, and starts anew in order to join.", node.name);
        let request = Some((inputs.ip(ordinal)?, Request::StartAnew(node.incarnation)));
        Some(Step { reason: Reason::Scaling, message, request })
    })
}

fn add(inputs: &Inputs<'_>, layout: &Layout, missing: &[u32]) -> Option<Step> {
    let (mut newcomers, mut awaited) = (Vec::new(), Vec::new());
    for &ordinal in missing {
        match in_state(inputs, ordinal, NodeState::Empty) {
            Some(node) => newcomers.push(member(inputs, ordinal, node)),
            None => awaited.push(ordinal),
        }
    }
    // Nodes that join together cause fewer moves. But one that cannot start holds nobody up.
    let is_near = |ordinal: &u32| match inputs.observed.pods.get(ordinal) {
        Some(pod) => pod.stuck.is_none() && !pod.is_late,
        None => !inputs.observed.absent.contains_key(ordinal),
    };
    if newcomers.is_empty() || awaited.iter().any(is_near) {
        let names: Vec<String> = awaited.iter().map(|ordinal| inputs.names.node(*ordinal)).collect();
        let message = format!("Waiting for new nodes to start: {}.", names.join(", "));
        return (!names.is_empty()).then(|| Step::wait(Reason::Scaling, message));
    }
    let (serving, all) = (serving(inputs).count(), layout.members.len());
    newcomers.truncate(joiners_max(layout, serving));
    if newcomers.is_empty() {
        let message = format!("No node can join while only {serving} of {all} members serve.");
        return Some(Step::wait(Reason::Scaling, message));
    }
    let parts: Vec<String> = newcomers.iter().map(|member| format!("{} joins", member.name)).collect();
    let step = Step::wait(Reason::Scaling, format!("{}.", parts.join(", ")));
    Some(edit(inputs, layout, step, EditLayoutRequest { newcomers, ..Default::default() }))
}

fn moves(inputs: &Inputs<'_>, layout: &Layout) -> Option<Step> {
    let members: Vec<&StatusReply> = serving(inputs).map(|(_, node)| node).collect();
    let blockers = health::blockers(&members);
    let mut message = format!("{} copies of partitions still have to move.", layout.slots_left);
    if !blockers.is_empty() {
        message += &format!(" They wait for nodes that are away: {}.", blockers.join(", "));
    }
    (layout.slots_left > 0).then(|| Step::wait(Reason::MovingData, message))
}

fn retirement(inputs: &Inputs<'_>) -> Option<Step> {
    let last = inputs.replicas().checked_sub(1).filter(|last| *last >= inputs.cluster.spec.replicas)?;
    let message = format!("The pod {} stays until its node reports that it holds nothing.", inputs.names.node(last));
    Some(Step::wait(Reason::Scaling, message))
}
