//! Diagnoses what nodes report. `driftkv status`, the dashboard and the operator share these rules, so that they agree.
//! A [`Finding`] follows from the status of one node. The other rules also need the layout, the time or several nodes.
//! Invariant: what was not compared is reported as such, never as agreement.
//! Not here: messages, advice, and which finding is shown first.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_proto::Opening;
use driftkv_proto::v1::{DigestsReply, DiskStatus, Health, HintStatus, IndexStatus, Layout, StatusReply, StoreStatus};

use crate::{Error, NodeState, Refusal, view};

/// A renewal is overdue when the certificate ends this soon.
pub const RENEWAL_OVERDUE_MS: u64 = 60 * 86_400_000;

/// Something in the status of one node that deserves a look.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Finding<'a> {
    /// The node refuses puts, because its volume lacks space.
    DiskFull(&'a DiskStatus),
    /// The node refuses new keys, because its index lacks memory.
    IndexFull(IndexStatus),
    /// The index still accepts new keys, but takes more than three quarters of its limit.
    IndexNearlyFull(IndexStatus),
    /// Some keys have a damaged record.
    KeysDamaged(&'a StoreStatus),
    /// Some of the damaged keys cannot heal.
    KeysLost,
    /// The node cannot use its newest certificates or tokens, for this reason.
    CredentialsUnusable(&'a str),
    /// The node reaches too few others for a quorum.
    CutOff,
    /// The node does not reach the peer of this name.
    PeerUnreachable(&'a str),
    /// The node keeps hints for another one.
    HintsWaiting(&'a HintStatus),
    /// Some partitions have no hash tree yet, so anti-entropy cannot compare them.
    BuildingTrees,
}

/// All findings about one node. A healthy node has none.
pub fn findings(status: &StatusReply) -> impl Iterator<Item = Finding<'_>> {
    let index = tight_index(status)
        .map(|index| if index.is_full { Finding::IndexFull(index) } else { Finding::IndexNearlyFull(index) });
    let problem = status.security.as_ref().map(|security| security.problem.as_str());
    let own = [
        status.disk.as_ref().filter(|disk| disk.is_full).map(Finding::DiskFull),
        index,
        (status.health() == Health::CutOff).then_some(Finding::CutOff),
        status.store.as_ref().filter(|store| store.keys_damaged > 0).map(Finding::KeysDamaged),
        status.store.as_ref().is_some_and(|store| store.keys_lost > 0).then_some(Finding::KeysLost),
        problem.filter(|problem| !problem.is_empty()).map(Finding::CredentialsUnusable),
        (status.partitions_built < status.partitions_owned).then_some(Finding::BuildingTrees),
    ];
    let peers = status.peers.iter().filter(|peer| !peer.is_reachable).map(|peer| Finding::PeerUnreachable(&peer.name));
    let hints = status.hints.iter().filter(|hint| hint.hints > 0).map(Finding::HintsWaiting);
    own.into_iter().flatten().chain(peers).chain(hints)
}

/// How well a node can work. Releases before 0.5.0 do not say that, but they say whether they are full.
pub fn health_of(status: &StatusReply) -> Health {
    let disk = status.disk.as_ref().filter(|disk| disk.is_full).map(|_| Health::DiskFull);
    let index = status.index.filter(|index| index.is_full).map(|_| Health::IndexFull);
    disk.or(index).unwrap_or_default().max(status.health())
}

/// The findings about all `nodes` in their order, each with the name of its node.
pub fn diagnose<'a>(nodes: &[&'a StatusReply]) -> Vec<(&'a str, Finding<'a>)> {
    let of_node = |status: &'a StatusReply| findings(status).map(move |finding| (status.name.as_str(), finding));
    nodes.iter().copied().flat_map(of_node).collect()
}

/// Whether the owners of each partition hold the same data.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Divergence {
    /// Partitions whose owners all answered, and hold the same data.
    pub alike: u64,
    /// Partitions whose owners hold different data. A write that has reached only some of them counts too.
    pub differing: Vec<u32>,
    /// Keys that are certain to be missing at one of their owners.
    pub keys_missing: u64,
    /// Partitions that could not be compared, because an owner did not answer or is still building
    /// its hash tree.
    pub not_compared: Vec<u32>,
}

impl Divergence {
    /// Compares the digests of the nodes that answered. Each of the `partitions` has `replicas` owners.
    pub fn of<'a>(answers: impl Iterator<Item = &'a DigestsReply>, partitions: u32, replicas: u32) -> Divergence {
        let mut reported: BTreeMap<u32, Vec<(u64, u64)>> = BTreeMap::new();
        for digest in answers.flat_map(|digests| &digests.partitions).filter(|digest| digest.is_built) {
            reported.entry(digest.partition).or_default().push((digest.root, digest.keys));
        }
        let mut found = Divergence::default();
        for partition in 0..partitions {
            let owners = reported.get(&partition).map(Vec::as_slice).unwrap_or_default();
            let is_alike = owners.windows(2).all(|pair| pair.first() == pair.last());
            if !is_alike {
                let keys = || owners.iter().map(|(_, keys)| *keys);
                found.keys_missing += keys().max().unwrap_or(0) - keys().min().unwrap_or(0);
                found.differing.push(partition);
            } else if owners.len() < replicas as usize {
                found.not_compared.push(partition);
            } else {
                found.alike += 1;
            }
        }
        found
    }
}

/// The state of a node that has not reported its status.
pub fn unanswered<T>(answer: &Result<T, Error>) -> &'static str {
    match answer.as_ref().err().and_then(Error::opening) {
        Some(Opening::UnderWay(_)) => "opening",
        Some(Opening::CannotConvert(_)) => "stuck",
        None if answer.as_ref().err().and_then(Refusal::of_admin).is_some() => "refused",
        None if answer.as_ref().is_err_and(Error::is_stall) => "stalled",
        None => "no answer",
    }
}

/// Whether a node is out of service on purpose. What it says about peers and hints then means nothing.
pub fn is_apart(status: &StatusReply) -> bool {
    matches!(status.state(), NodeState::Retiring | NodeState::Retired | NodeState::Restoring | NodeState::Displaced)
}

/// The index of a node, if it takes more than three quarters of its limit.
pub fn tight_index(status: &StatusReply) -> Option<IndexStatus> {
    status.index.filter(|index| index.is_full || index.bytes > index.bytes_max / 4 * 3)
}

/// Whether a node belongs to another cluster than the one with this id.
pub fn is_foreign(status: &StatusReply, cluster_id: &[u8]) -> bool {
    !status.cluster_id.is_empty() && *status.cluster_id != *cluster_id
}

/// Whether a node that has the name of a member has come back without that member's data.
pub fn has_lost_its_data(layout: &Layout, status: &StatusReply) -> bool {
    status.state() == NodeState::Empty && !view::has(layout, status.incarnation)
}

/// Whether a certificate that ends at `ends_ms` should have been renewed by now.
pub fn is_renewal_overdue(ends_ms: u64, now_ms: u64) -> bool {
    ends_ms < now_ms + RENEWAL_OVERDUE_MS
}

/// Whether all partitions are in place, and nobody waits to be removed.
pub fn is_settled(layout: &Layout) -> bool {
    layout.slots_left == 0 && layout.leaving.is_empty()
}

/// The members that moves wait for.
pub fn blockers<'a>(members: &[&'a StatusReply]) -> Vec<&'a str> {
    // A node that is starting reaches nobody yet.
    let moves =
        members.iter().filter(|status| status.state() == NodeState::Serving).filter_map(|status| status.moves.as_ref());
    let names: BTreeSet<&str> = moves.flat_map(|moves| &moves.blocked_by).map(String::as_str).collect();
    names.into_iter().collect()
}

/// For each setting that should be equal on all nodes, the names of the nodes with each value.
pub fn by_flag<'a>(nodes: &[&'a StatusReply]) -> BTreeMap<&'a str, BTreeMap<&'a str, Vec<&'a str>>> {
    let mut flags: BTreeMap<&str, BTreeMap<&str, Vec<&str>>> = BTreeMap::new();
    for node in nodes {
        for (flag, value) in &node.settings {
            flags.entry(flag).or_default().entry(value).or_default().push(&node.name);
        }
    }
    flags
}
