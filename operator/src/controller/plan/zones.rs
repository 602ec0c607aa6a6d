//! Finds nodes whose pods have moved to a machine in another zone, so that the layout can say so.
//! Rules:
//! - Nothing changes before every pod matches the spec. Until then, pods may move again, and old releases
//!   may take part that cannot change the layout.
//! - A zone never gives way to a worse name for it. Otherwise an operator that lost the right to read
//!   machines would turn zones into names of machines.
//!
//! Not here: partitions. The nodes move them, so that their copies are in different zones again.

use driftkv_admin::NodeState;
use driftkv_admin::caches::ring_version;
use driftkv_proto::v1::{EditLayoutRequest, Member, MemberEdit};

use super::{Formation, Inputs, Rollout};
use crate::crd::ZoneSource;

/// A change of the layout, and whom to ask for it.
#[derive(Clone, Debug, PartialEq)]
pub struct Rezoning {
    /// The change. Any node can propose it.
    pub request: EditLayoutRequest,
    /// The IPs of the nodes that serve.
    pub ips: Vec<String>,
    /// What changes, for the event.
    pub message: String,
}

/// The change that the layout needs, if its zones are not those of the pods.
pub(super) fn next(inputs: &Inputs<'_>, formation: &Formation, rollout: &Rollout) -> Option<Rezoning> {
    let layout = inputs.observed.layout.as_ref()?;
    if !matches!((formation, rollout), (Formation::Formed, Rollout::Done)) {
        return None;
    }
    let moved: Vec<(&Member, &str)> =
        layout.members.iter().filter_map(|member| Some((member, moved_to(inputs, member)?))).collect();
    let edit = |(member, zone): &(&Member, &str)| MemberEdit {
        incarnation: member.incarnation,
        zone: Some((*zone).to_owned()),
        ..MemberEdit::default()
    };
    let word = |(member, zone): &(&Member, &str)| format!("{} moved from {} to {zone}", member.name, member.zone);
    let observed = inputs.observed;
    let serving = observed.nodes.iter().filter(|(_, node)| node.state() == NodeState::Serving);
    (!moved.is_empty()).then(|| Rezoning {
        request: EditLayoutRequest {
            expected_version: ring_version(layout),
            edits: moved.iter().map(edit).collect(),
            ..EditLayoutRequest::default()
        },
        ips: serving.filter_map(|(ordinal, _)| observed.pods.get(ordinal)?.ip.clone()).collect(),
        message: moved.iter().map(word).collect::<Vec<_>>().join(", "),
    })
}

/// Whether the layout has the zone of each pod, as far as zones were read.
pub(super) fn are_known(inputs: &Inputs<'_>) -> bool {
    let layout = inputs.observed.layout.as_ref();
    layout.is_some_and(|layout| layout.members.iter().all(|member| moved_to(inputs, member).is_none()))
}

/// The zone of the member's pod, if the layout should say that instead of another.
fn moved_to<'a>(inputs: &Inputs<'a>, member: &Member) -> Option<&'a str> {
    let zone = inputs.observed.zones.get(&inputs.names.ordinal(&member.name)?)?;
    let known = inputs.cluster.status.as_ref().and_then(|status| status.zones_from);
    let is_worse = zone.source > known.unwrap_or(ZoneSource::Pods);
    (zone.name != member.zone && !is_worse).then_some(zone.name.as_str())
}
