//! Turns processes into a cluster: all live, one layout, all serving.
//! Follows docs/design.md, Layouts: there is one bootstrap, fenced by the cluster id, and nodes
//! answer a repeated request as before. So an interrupted bootstrap is finished with the layout
//! that some nodes already have.
//! Invariant: a directory that was emptied or swapped never gets a layout that names another
//! incarnation.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use driftkv_proto::v1::{
    BootstrapRequest, EditLayoutRequest, Layout, MeetRequest, Member, MemberEdit, Mode, PeerAddress, StatusReply,
};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout_at};

use crate::view::View;
use crate::{AdminClient, AdminEndpoint, Error, NodeState, ask};

/// How long a node may take to answer after its start.
pub const LIVE_MAX: Duration = Duration::from_secs(30);
/// How long it may then take to serve.
pub const SERVING_MAX: Duration = Duration::from_secs(30);
const LOOK_MAX: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(50);

/// A node on its way into a cluster.
pub trait Candidate: Clone {
    /// Its admin port, and the name to print.
    fn admin_endpoint(&self) -> AdminEndpoint;
    /// Its entry in a new layout.
    fn member(&self, incarnation: u64) -> Member;
    /// Where its data is, in words.
    fn place(&self) -> String;
    /// Its log, if that is a file on this machine.
    fn log(&self) -> Option<&Path>;
    /// Whether its zone is another one than before, so that the layout must learn it. An operator may have
    /// set the zone since then.
    fn has_new_zone(&self) -> bool;
    /// Whether it knows itself at which addresses others reach it.
    fn knows_its_addresses(&self) -> bool;
}

/// How the nodes became a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Settled {
    /// They were empty and became the new cluster with this id.
    Bootstrapped(Bytes),
    /// They already belonged to the cluster with this id. The layout has learnt this about nodes that
    /// have moved.
    Adopted(Bytes, Vec<MemberEdit>),
}

/// What a cluster keeps for its whole life.
#[derive(Clone, Copy, Debug)]
pub struct Fixed {
    /// Who orders the writes.
    pub mode: Mode,
    /// The number of partitions.
    pub partitions: u32,
    /// N, the number of owners of each key.
    pub replication_factor: u32,
}

/// Waits until all nodes are live, gives them their layout if they have none, and waits until all
/// of them serve.
pub async fn settle<N: Candidate>(nodes: &[N], fixed: Fixed) -> Result<Settled, Error> {
    let statuses = wait_for(nodes, LIVE_MAX, "answers", |_| true).await?;
    let settled = match common_cluster(nodes, &statuses)? {
        None => {
            let id = Bytes::copy_from_slice(&rand::random::<u128>().to_be_bytes());
            let members = nodes.iter().zip(&statuses).map(|(node, status)| node.member(status.incarnation)).collect();
            let Fixed { mode, partitions, replication_factor } = fixed;
            let (cluster_id, mode) = (id.clone(), mode.into());
            let request = BootstrapRequest { cluster_id, partitions, replication_factor, members, mode };
            bootstrap(&admin_endpoints(nodes), &request).await?;
            Settled::Bootstrapped(id)
        }
        Some(id) => {
            let layout = ask::layout(&admin_endpoints(nodes)).await?;
            check_members(nodes, &statuses, &layout)?;
            let edits = edits(nodes, &statuses, &layout);
            meet(nodes, &edits).await?;
            let pairs = nodes.iter().zip(&statuses);
            let empty = pairs.filter(|(_, status)| status.cluster_id.is_empty()).map(|(node, _)| node.clone());
            // Later versions come from the peers.
            if layout.version == 1 {
                bootstrap(&admin_endpoints(&empty.collect::<Vec<_>>()), &request_of(layout)).await?;
            }
            if !edits.is_empty() {
                update(nodes, &statuses).await?;
            }
            Settled::Adopted(id, edits)
        }
    };
    wait_for(nodes, SERVING_MAX, "serves", |status| status.state() == NodeState::Serving).await?;
    Ok(settled)
}

/// What the layout must learn about nodes that have moved.
pub fn edits<N: Candidate>(nodes: &[N], statuses: &[StatusReply], layout: &Layout) -> Vec<MemberEdit> {
    let edit = |(node, status): (&N, &StatusReply)| {
        let now = node.member(status.incarnation);
        let known = layout.members.iter().find(|member| member.incarnation == status.incarnation)?;
        let changed = |known: &str, now: &str| (known != now && node.knows_its_addresses()).then(|| now.to_owned());
        let edit = MemberEdit {
            incarnation: status.incarnation,
            zone: (known.zone != now.zone && node.has_new_zone()).then(|| now.zone.clone()),
            capacity: None,
            duty: None,
            client_address: changed(&known.client_address, &now.client_address),
            peer_address: changed(&known.peer_address, &now.peer_address),
            admin_address: changed(&known.admin_address, &now.admin_address),
        };
        let unchanged = MemberEdit { incarnation: status.incarnation, ..MemberEdit::default() };
        (edit != unchanged).then_some(edit)
    };
    nodes.iter().zip(statuses).filter_map(edit).collect()
}

/// Tells all nodes where those are that have moved. Until then nobody can dial them, and they dial nobody.
/// The nodes refuse while an original still answers.
pub async fn meet<N: Candidate>(nodes: &[N], edits: &[MemberEdit]) -> Result<(), Error> {
    let address = |edit: &MemberEdit| {
        Some(PeerAddress { incarnation: edit.incarnation, peer_address: edit.peer_address.clone()? })
    };
    let peers: Vec<PeerAddress> = edits.iter().filter_map(address).collect();
    if peers.is_empty() {
        return Ok(());
    }
    let question = move |mut client: AdminClient| {
        let request = MeetRequest { peers: peers.clone() };
        async move { client.meet(request).await }
    };
    for (_, answer) in ask::ask_all(&admin_endpoints(nodes), question).await {
        answer?;
    }
    Ok(())
}

/// Has the members agree on where all nodes are now.
async fn update<N: Candidate>(nodes: &[N], statuses: &[StatusReply]) -> Result<(), Error> {
    let is_linked = |status: &StatusReply| status.peers.iter().all(|peer| peer.is_connected);
    let may_propose = |status: &StatusReply| status.state() == NodeState::Serving && is_linked(status);
    // Order: a node that does not serve is the cause, and not those that lack their links to it.
    wait_for(nodes, SERVING_MAX, "serves", |status| status.state() == NodeState::Serving).await?;
    wait_for(nodes, SERVING_MAX, "is connected to all others", may_propose).await?;
    let view = View::look(&admin_endpoints(nodes)).await?;
    view.propose(EditLayoutRequest { edits: edits(nodes, statuses, &view.layout), ..Default::default() }).await?;
    Ok(())
}

/// Tells the nodes that answer where those are that have moved, while others are away. Returns whether all
/// that answer serve with that.
pub async fn reunite<N: Candidate>(nodes: &[N], statuses: &[StatusReply]) -> Result<bool, Error> {
    if common_cluster(nodes, statuses)?.is_none() {
        return Ok(false);
    }
    let layout = ask::layout(&admin_endpoints(nodes)).await?;
    check_members(nodes, statuses, &layout)?;
    meet(nodes, &edits(nodes, statuses, &layout)).await?;
    Ok(wait_for(nodes, SERVING_MAX, "serves", |status| status.state() == NodeState::Serving).await.is_ok())
}

/// Polls until every node's status passes, and returns the statuses in the nodes' order.
pub async fn wait_for<N: Candidate>(
    nodes: &[N],
    limit: Duration,
    what: &'static str,
    passes: impl Fn(&StatusReply) -> bool,
) -> Result<Vec<StatusReply>, Error> {
    let passed = gather(nodes, limit, passes).await;
    match nodes.iter().zip(&passed).find(|(_, status)| status.is_none()) {
        None => Ok(passed.into_iter().flatten().collect()),
        Some((node, _)) => Err(overdue(node, limit, what)),
    }
}

/// Polls until every node's status passes, or `limit` is over. Returns those that pass, in the nodes' order.
pub async fn gather<N: Candidate>(
    nodes: &[N],
    limit: Duration,
    passes: impl Fn(&StatusReply) -> bool,
) -> Vec<Option<StatusReply>> {
    let endpoints = admin_endpoints(nodes);
    let deadline = Instant::now() + limit;
    // A dead node must not use up the time in which the others could be heard.
    let look_max = LOOK_MAX.min(limit / 2);
    let mut ticks = poll_ticks();
    let mut passed: Vec<Option<StatusReply>> = vec![None; nodes.len()];
    loop {
        ticks.tick().await;
        // Of the last look, which the deadline may cut off, only whole answers count.
        if let Ok(answers) = timeout_at(deadline, ask::statuses_soon(&endpoints, look_max)).await {
            passed = answers.into_iter().map(|(_, answer)| answer.ok().filter(|status| passes(status))).collect();
        }
        if passed.iter().all(Option::is_some) || Instant::now() >= deadline {
            return passed;
        }
    }
}

/// The error because `node` did not do `what` in time.
pub fn overdue<N: Candidate>(node: &N, limit: Duration, what: &'static str) -> Error {
    Error::Overdue { node: node.admin_endpoint().name, what, limit, log: node.log().map(Path::to_owned) }
}

fn admin_endpoints<N: Candidate>(nodes: &[N]) -> Vec<AdminEndpoint> {
    nodes.iter().map(N::admin_endpoint).collect()
}

/// How often conditions are checked.
pub fn poll_ticks() -> tokio::time::Interval {
    let mut ticks = interval(POLL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

/// The cluster that the nodes belong to; `None` if all are empty.
pub fn common_cluster<N: Candidate>(nodes: &[N], statuses: &[StatusReply]) -> Result<Option<Bytes>, Error> {
    let mut ids: Vec<&Bytes> = statuses.iter().map(|status| &status.cluster_id).filter(|id| !id.is_empty()).collect();
    ids.sort();
    ids.dedup();
    match ids.as_slice() {
        [] => Ok(None),
        [one] => Ok(Some((*one).clone())),
        _ => {
            let places = nodes.iter().zip(statuses).map(|(node, status)| (node.place(), status.cluster_id.clone()));
            Err(Error::MixedDirectories { places: places.collect() })
        }
    }
}

/// Refuses nodes whose data directory is not the one that the layout names.
fn check_members<N: Candidate>(nodes: &[N], statuses: &[StatusReply], layout: &Layout) -> Result<(), Error> {
    for (node, status) in nodes.iter().zip(statuses) {
        let now = node.member(status.incarnation);
        if status.state() == NodeState::Restoring {
            return Err(Error::Restoring { node: now.name });
        }
        let Some(expected) = layout.members.iter().find(|member| member.name == now.name) else {
            return Err(Error::NoMember { node: now.name });
        };
        if expected.incarnation != status.incarnation {
            return Err(match status.cluster_id.is_empty() {
                true => Error::EmptiedDirectory { node: now.name, place: node.place() },
                false => Error::SwappedDirectory { node: now.name, place: node.place() },
            });
        }
        // A copy that claims the address of its original has no new address to declare.
        if let Some(copy) = status.displacement.as_ref().filter(|it| it.is_original_running)
            && expected.peer_address == now.peer_address
        {
            return Err(Error::Displaced { advice: copy.advice(&now.name) });
        }
        if expected.peer_address != now.peer_address && !node.knows_its_addresses() {
            return Err(Error::Moved { node: now.name, known: expected.peer_address.clone(), now: now.peer_address });
        }
    }
    Ok(())
}

async fn bootstrap(nodes: &[AdminEndpoint], request: &BootstrapRequest) -> Result<(), Error> {
    let request = request.clone();
    let question = move |mut client: AdminClient| {
        let request = request.clone();
        async move { client.bootstrap(request).await }
    };
    let mut hashes = Vec::new();
    // Each node syncs its layout first, which takes long if many share a busy disk.
    for (_, answer) in ask::ask_all_within(nodes, SERVING_MAX, question).await {
        hashes.push(answer?.layout_hash);
    }
    hashes.dedup();
    match hashes.len() {
        0 | 1 => Ok(()),
        _ => Err(Error::DifferentLayouts),
    }
}

/// The bootstrap that made this layout.
fn request_of(layout: Layout) -> BootstrapRequest {
    BootstrapRequest {
        cluster_id: layout.cluster_id,
        partitions: layout.partitions,
        replication_factor: layout.replication_factor,
        members: layout.members,
        mode: layout.mode,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::{AdminEndpoint, BootstrapRequest, Error, ask, bootstrap};

    #[tokio::test]
    async fn a_bootstrap_still_waits_when_two_other_questions_have_given_up() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let nodes = [AdminEndpoint::new(&Default::default(), "n0", silent.local_addr().unwrap().to_string())];
        let request = BootstrapRequest::default();
        let others = async {
            for _ in 0..2 {
                let answers = ask::statuses(&nodes).await;
                assert!(answers.iter().all(|(_, answer)| matches!(answer, Err(Error::Silent { .. }))));
            }
        };
        let has_given_up = tokio::select! {
            _ = bootstrap(&nodes, &request) => true,
            () = others => false,
        };
        assert!(!has_given_up);
    }
}
