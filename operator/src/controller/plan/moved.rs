//! Volumes that were copied to another namespace, as a tool for backups leaves them. Their layout has the
//! addresses of the original, so the nodes are displaced and talk to nobody.
//!
//! Invariant: the copies take the place of their originals only if a person declares that for this namespace.

use driftkv_proto::v1::{EditLayoutRequest, Layout, MeetRequest, Member, MemberEdit, PeerAddress};
use driftkv_proto::{ADMIN_PORT, CLIENT_PORT};
use kube::ResourceExt;

use super::{Formation, Inputs, Request, Step, members};
use crate::controller::names::ANNOTATION_MOVED;
use crate::controller::reason::Reason;

/// What follows from a node that is displaced, if there is one.
pub(super) fn displaced(inputs: &Inputs<'_>, layout: &Layout) -> Option<Formation> {
    let mut nodes = inputs.observed.nodes.iter();
    let (ordinal, displacement) = nodes.find_map(|(ordinal, node)| Some((*ordinal, node.displacement.as_ref()?)))?;
    let (namespace, cluster) = (&inputs.names.namespace, &inputs.names.cluster);
    if !is_declared(inputs) {
        let message = format!(
            "The volume of {} is a copy of that of {}, so its node talks to nobody. Nothing was changed. To run a copy \
             beside its original, use spec.restoreFrom. If the original is gone, declare the move: \
             kubectl -n {namespace} annotate --overwrite kvcluster/{cluster} {ANNOTATION_MOVED}={namespace}",
            inputs.names.node(ordinal),
            displacement.member_address
        );
        return Some(Formation::Refused(Reason::CopiedVolumes, message));
    }
    let here = |member: &Member| PeerAddress {
        incarnation: member.incarnation,
        peer_address: inputs.names.peer_address(&member.name),
    };
    let request = Request::Meet(MeetRequest { peers: layout.members.iter().map(here).collect() });
    let message = "The cluster has moved here, and its nodes learn their new addresses.".to_owned();
    let request = inputs.ip(ordinal).map(|ip| (ip, request));
    Some(Formation::Restoring(Step { reason: Reason::Relocating, message, request }))
}

/// Has the members write their new addresses into the layout, because a restart forgets what they were told.
/// A single member needs no declaration, because it talks to nobody. It takes no newcomers under its old address.
pub(super) fn readdress(inputs: &Inputs<'_>, layout: &Layout) -> Option<Step> {
    let names = &inputs.names;
    let may_move = is_declared(inputs) || layout.members.len() == 1;
    let has_moved = |member: &&Member| may_move && member.peer_address != names.peer_address(&member.name);
    let edit = |member: &Member| MemberEdit {
        incarnation: member.incarnation,
        client_address: Some(names.address(&member.name, CLIENT_PORT)),
        peer_address: Some(names.peer_address(&member.name)),
        admin_address: Some(names.address(&member.name, ADMIN_PORT)),
        ..MemberEdit::default()
    };
    let edits: Vec<MemberEdit> = layout.members.iter().filter(has_moved).map(edit).collect();
    let step = Step::wait(Reason::Relocating, "The layout learns the new addresses of the nodes.");
    (!edits.is_empty()).then(|| members::edit(inputs, layout, step, EditLayoutRequest { edits, ..Default::default() }))
}

fn is_declared(inputs: &Inputs<'_>) -> bool {
    inputs.cluster.annotations().get(ANNOTATION_MOVED) == Some(&inputs.names.namespace)
}
