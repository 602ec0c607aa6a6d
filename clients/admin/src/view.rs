//! One look at a cluster whose members may be changing: the newest layout, and the nodes that answer.
//! A name does not identify a member, because an empty or a retired node may have it too. An incarnation does.
//! Not here: which changes to ask for (`cli/commands/src/layout/`).

use std::time::Duration;

use driftkv_client::Connector;
use driftkv_proto::v1::{EditLayoutReply, EditLayoutRequest, Layout, Member, StatusReply};
use driftkv_user_io::shell::one_line;
use tonic::Status;

use crate::{AdminEndpoint, Error, NodeState, ask, membership};

/// How much later than the first node the others may answer.
const GRACE: Duration = Duration::from_secs(2);

/// A node that has answered.
pub type Node = (AdminEndpoint, StatusReply);

/// What was found out at one moment.
#[derive(Debug)]
pub struct View {
    /// The nodes that were asked.
    pub asked: Vec<AdminEndpoint>,
    /// Those that answered, under the names that they report.
    pub nodes: Vec<Node>,
    /// The newest layout among them.
    pub layout: Layout,
}

impl View {
    /// Asks the nodes `named`, before a change. With a connector for `others`, it also asks the members that only
    /// the layout names, if a named node has passed the fence.
    ///
    /// Errors: as for [`View::look`], a node waits for a restore, or all are displaced.
    pub async fn of(named: &[AdminEndpoint], others: Option<&Connector>) -> Result<View, Error> {
        let view = View::look(named).await?;
        // The layout of a copy has the addresses of the original cluster, which is not meant.
        if let Some((copy, _)) = view.nodes.iter().find(|(_, status)| status.state() == NodeState::Restoring) {
            return Err(Error::Restoring { node: copy.name.clone() });
        }
        let mut with_layouts = view.nodes.iter().filter(|(_, status)| status.layout_version > 0);
        if let Some(advice) =
            with_layouts.clone().find_map(|(at, status)| Some(status.displacement.as_ref()?.advice(&at.name)))
            && with_layouts.all(|(_, status)| status.state() == NodeState::Displaced)
        {
            return Err(Error::Displaced { advice });
        }
        let has_guide = view.nodes.iter().any(|(_, status)| status.layout_version > 0 && ask::may_guide(status));
        let Some(connector) = others.filter(|_| has_guide) else { return Ok(view) };
        let is_new = |member: &&Member| {
            view.node(member.incarnation).is_none() && view.asked.iter().all(|at| at.address != member.admin_address)
        };
        let more = view.layout.members.iter().filter(is_new).map(|member| AdminEndpoint::of(connector, member));
        let more: Vec<AdminEndpoint> = more.collect();
        if more.is_empty() {
            return Ok(view);
        }
        View::look(&[view.asked, more].concat()).await
    }

    /// Asks these nodes.
    ///
    /// Errors: none of them has a layout, or they belong to different clusters.
    pub async fn look(asked: &[AdminEndpoint]) -> Result<View, Error> {
        let (mut nodes, mut failures) = (Vec::<Node>::new(), Vec::new());
        for (node, answer) in ask::statuses_soon(asked, GRACE).await {
            match answer {
                Ok(status) if nodes.iter().any(|(_, known)| known.incarnation == status.incarnation) => {}
                Ok(status) => nodes.push((AdminEndpoint { name: one_line(&status.name), ..node }, status)),
                Err(failure) => failures.push(failure),
            }
        }
        let Some((newest, _)) = nodes.iter().max_by_key(|(_, status)| status.layout_version) else {
            return Err(Error::Nobody(failures));
        };
        let layout = ask::layout(std::slice::from_ref(newest)).await?;
        let is_foreign = |(_, status): &&Node| !status.cluster_id.is_empty() && status.cluster_id != layout.cluster_id;
        if let Some((other, _)) = nodes.iter().find(is_foreign) {
            return Err(Error::DifferentClusters { one: newest.address.clone(), other: other.address.clone() });
        }
        Ok(View { asked: asked.to_vec(), nodes, layout })
    }

    /// The node with this incarnation, if it has answered.
    pub fn node(&self, incarnation: u64) -> Option<&Node> {
        self.nodes.iter().find(|(_, status)| status.incarnation == incarnation)
    }

    /// Whether the node with this incarnation has answered that it serves.
    pub fn serves(&self, incarnation: u64) -> bool {
        self.node(incarnation).is_some_and(|(_, status)| status.state() == NodeState::Serving)
    }

    /// The members that have answered.
    pub fn members(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|(_, status)| has(&self.layout, status.incarnation))
    }

    /// The members that have answered that they serve.
    pub fn serving(&self) -> impl Iterator<Item = &Node> {
        self.members().filter(|(_, status)| status.state() == NodeState::Serving)
    }

    /// Whether a member that serves reaches a majority of the members.
    pub fn has_majority(&self) -> bool {
        let reached = |status: &StatusReply| status.peers.iter().filter(|peer| peer.is_connected).count() + 1;
        self.serving().any(|(_, status)| reached(status) * 2 > self.layout.members.len())
    }

    /// The nodes that have answered and are no members.
    pub fn outsiders(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|(_, status)| !has(&self.layout, status.incarnation))
    }

    /// How many nodes can join at once. The members that serve must remain a majority.
    pub fn room(&self) -> usize {
        membership::joiners_max(&self.layout, self.serving().count()).max(1)
    }

    /// Has the members agree on a change of this layout, unless the request expects another version. Asks the
    /// member that reaches most others.
    pub async fn propose(&self, mut request: EditLayoutRequest) -> Result<EditLayoutReply, Error> {
        let stays = |(_, status): &&Node| !request.lost.contains(&status.incarnation);
        let rank = |(_, status): &&Node| {
            // The links of a node may stay open although nothing passes them.
            let reached = status.peers.iter().filter(|peer| peer.is_reachable).count();
            // A member judges a loss by its own W. While that differs, the one with the most to lose must judge.
            let risks_most = !request.lost.is_empty()
                && !request.accept_loss
                && status.settings.get("--write-quorum").is_some_and(|w| w == "1");
            let is_current = status.layout_version >= self.layout.decided;
            (is_current, risks_most, reached, !status.health().is_sick(), status.partitions_owned)
        };
        let Some((node, status)) = self.serving().filter(stays).max_by_key(rank) else {
            let states = self.nodes.iter().map(|(node, status)| (node.name.clone(), status.state()));
            return Err(Error::NoProposer { states: states.collect() });
        };
        // An older release would ignore the fields that it does not know, and carry out a dry run.
        if status.moves.is_none() {
            return Err(Error::Call { node: node.name.clone(), status: Status::unimplemented("") });
        }
        if request.expected_version == 0 {
            // That node may not have heard of the last steps of moves yet.
            request.expected_version = self.layout.decided.max(1);
        }
        ask::ask(node, |mut client| async move { client.edit_layout(request).await }).await
    }
}

/// Whether the node with this incarnation was a member, and can never be one again.
pub fn had(layout: &Layout, incarnation: u64) -> bool {
    layout.former.iter().any(|former| former.incarnation == incarnation)
}

/// Whether the node with this incarnation is a member.
pub fn has(layout: &Layout, incarnation: u64) -> bool {
    layout.members.iter().any(|member| member.incarnation == incarnation)
}
