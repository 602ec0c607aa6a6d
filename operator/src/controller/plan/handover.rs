//! Keeps the leader of a cluster in office as long as possible during a rollout. Its pod is replaced last,
//! after another node has taken over. So writes pause once, and only for as long as the nodes vote.
//! Not here: clusters without a leader, and those where nobody votes.

use driftkv_proto::v1::{LeadRequest, Mode};

use super::Inputs;
use crate::controller::observe::PodView;

/// A change of the leader, and whom to ask for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandOver {
    /// The name of the pod that leads now.
    pub from: String,
    /// The name of the pod that should lead.
    pub to: String,
    /// The IP of that pod.
    pub ip: String,
    /// The version of the layout that this is meant for.
    pub expected_version: u64,
}

impl HandOver {
    /// The request for the node that should lead.
    pub fn request(&self) -> LeadRequest {
        LeadRequest { expected_version: self.expected_version }
    }
}

/// The ordinal of the node that leads.
fn leader(inputs: &Inputs<'_>) -> Option<u32> {
    let layout = inputs.observed.layout.as_ref().filter(|layout| layout.mode() == Mode::Leader)?;
    let reported = inputs.observed.nodes.values().filter_map(|node| node.leadership.as_ref());
    let newest = reported.max_by_key(|reported| reported.term).map_or(layout.leader, |reported| reported.leader);
    let member = layout.members.iter().find(|member| member.incarnation == newest)?;
    inputs.names.ordinal(&member.name)
}

/// The next pod of `outdated`: a sick one, or else the last one, but the leader only if it is alone.
pub(super) fn candidate<'a>(inputs: &Inputs<'_>, outdated: &[&'a PodView]) -> Option<&'a PodView> {
    let leader = leader(inputs);
    let follower = outdated.iter().rev().find(|pod| Some(pod.ordinal) != leader);
    let sick = outdated.iter().filter(|pod| inputs.observed.sickness(pod.ordinal).is_some());
    sick.max_by_key(|pod| (inputs.observed.sickness(pod.ordinal), !pod.is_ready))
        .or(follower)
        .or(outdated.last())
        .copied()
}

/// What must happen before the healthy pod `candidate` is replaced, if it leads.
pub(super) fn before(inputs: &Inputs<'_>, candidate: &PodView) -> Option<HandOver> {
    if leader(inputs) != Some(candidate.ordinal) {
        return None;
    }
    let others = inputs.observed.pods.values().filter(|pod| pod.ordinal != candidate.ordinal && pod.ip.is_some());
    let heir = others.min_by_key(|pod| inputs.observed.sickness(pod.ordinal))?;
    let expected_version = inputs.observed.nodes.values().map(|node| node.layout_version).max()?;
    Some(HandOver { from: candidate.name.clone(), to: heir.name.clone(), ip: heir.ip.clone()?, expected_version })
}
