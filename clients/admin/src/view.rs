//! One look at a cluster whose members may be changing: the newest layout, and the nodes that answer.
//! A name does not identify a member, because an empty or a retired node may have it too. An incarnation does.
//! Not here: which changes to ask for (`order`, `replace`).

use std::time::Duration;

use driftkv_proto::v1::{EditLayoutReply, EditLayoutRequest, Layout, Member, StatusReply};

use crate::admin;
use crate::endpoints::{AdminEndpoint, Endpoints};
use crate::error::Failure;
use crate::program;
use crate::style::one_line;

/// How much later than the first node the others may answer.
const GRACE: Duration = Duration::from_secs(2);

/// A node that has answered.
pub type Node = (AdminEndpoint, StatusReply);

/// What was found out at one moment.
pub struct View {
    /// The nodes that were asked.
    pub asked: Vec<AdminEndpoint>,
    /// Those that answered, under the names that they report.
    pub nodes: Vec<Node>,
    /// The newest layout among them.
    pub layout: Layout,
}

impl View {
    /// Asks the nodes of `endpoints`, and the members that only the layout names.
    pub async fn of(endpoints: &Endpoints) -> Result<View, Failure> {
        let view = View::look(&endpoints.admin).await?;
        // The layout of a copy has the addresses of the original cluster, which is not meant.
        if let Some((copy, _)) = view.nodes.iter().find(|(_, status)| status.state == "restoring") {
            return Err(Failure::failed(format!("{} waits to be restored; nothing was changed", copy.name))
                .hint("Finish the restore first."));
        }
        let is_new = |member: &&Member| {
            view.node(member.incarnation).is_none() && view.asked.iter().all(|at| at.address != member.admin_address)
        };
        let more: Vec<AdminEndpoint> = view.layout.members.iter().filter(is_new).map(AdminEndpoint::from).collect();
        // The addresses of pods mean nothing on the machine of the plugin.
        if more.is_empty() || program::is_plugin() {
            return Ok(view);
        }
        View::look(&[view.asked, more].concat()).await
    }

    /// Asks these nodes.
    ///
    /// Errors: none of them has a layout, or they belong to different clusters.
    pub async fn look(asked: &[AdminEndpoint]) -> Result<View, Failure> {
        let (mut nodes, mut failures) = (Vec::<Node>::new(), Vec::new());
        for (node, answer) in admin::statuses_soon(asked, GRACE).await {
            match answer {
                Ok(status) if nodes.iter().any(|(_, known)| known.incarnation == status.incarnation) => {}
                Ok(status) => nodes.push((AdminEndpoint { name: one_line(&status.name), ..node }, status)),
                Err(failure) => failures.push(failure),
            }
        }
        let Some((newest, _)) = nodes.iter().max_by_key(|(_, status)| status.layout_version) else {
            return Err(admin::nobody(failures));
        };
        let layout = admin::layout(std::slice::from_ref(newest)).await?;
        let is_foreign = |(_, status): &&Node| !status.cluster_id.is_empty() && status.cluster_id != layout.cluster_id;
        if let Some((other, _)) = nodes.iter().find(is_foreign) {
            return Err(Failure::usage(format!(
                "{} and {} belong to different clusters",
                newest.address, other.address
            )));
        }
        Ok(View { asked: asked.to_vec(), nodes, layout })
    }

    /// The node with this incarnation, if it has answered.
    pub fn node(&self, incarnation: u64) -> Option<&Node> {
        self.nodes.iter().find(|(_, status)| status.incarnation == incarnation)
    }

    /// Whether the node with this incarnation has answered that it serves.
    pub fn serves(&self, incarnation: u64) -> bool {
        self.node(incarnation).is_some_and(|(_, status)| status.state == "serving")
    }

    /// The members that have answered.
    pub fn members(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|(_, status)| super::has(&self.layout, status.incarnation))
    }

    /// The nodes that have answered and are no members.
    pub fn outsiders(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|(_, status)| !super::has(&self.layout, status.incarnation))
    }

    /// How many nodes can join at once. The members that serve must remain a majority.
    pub fn room(&self) -> usize {
        let serving = self.members().filter(|(_, status)| status.state == "serving").count();
        (serving * 2).saturating_sub(self.layout.members.len() + 1).max(1)
    }

    /// Has the members agree on a change of this layout, unless the request expects another version. Asks the
    /// member that reaches most others.
    pub async fn propose(&self, mut request: EditLayoutRequest) -> Result<EditLayoutReply, Failure> {
        let stays = |(_, status): &&Node| status.state == "serving" && !request.lost.contains(&status.incarnation);
        let rank = |(_, status): &&Node| {
            let reached = status.peers.iter().filter(|peer| peer.is_connected).count();
            (status.layout_version >= self.layout.decided, reached, status.partitions_owned)
        };
        let Some((node, status)) = self.members().filter(stays).max_by_key(rank) else {
            let states = self.nodes.iter().map(|(node, status)| format!("{} is {}", node.name, status.state));
            let message = format!("no member can change the layout: {}", states.collect::<Vec<_>>().join(", "));
            return Err(Failure::unavailable(message).hint("A majority of the members must run with their data."));
        };
        // An older release would ignore the fields that it does not know, and carry out a dry run.
        if status.moves.is_none() {
            return Err(Failure::admin(&node.name, &tonic::Status::unimplemented("")));
        }
        if request.expected_version == 0 {
            // That node may not have heard of the last steps of moves yet.
            request.expected_version = self.layout.decided.max(1);
        }
        admin::ask(node, |mut client| async move { client.edit_layout(request).await }).await
    }
}
