//! Judges what nodes report. `driftkv status` and the dashboard share these rules, so that they agree.
//! Invariant: what was not compared is reported as such, never as agreement.
//! Not here: words and advice for people.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_proto::Opening;
use driftkv_proto::v1::{DigestsReply, IndexStatus, Layout, StatusReply};

use crate::{Error, NodeState, Refusal};

/// A renewal is overdue when the certificate ends this soon.
pub const RENEWAL_OVERDUE_MS: u64 = 60 * 86_400_000;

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
        let mut told: BTreeMap<u32, Vec<(u64, u64)>> = BTreeMap::new();
        for digest in answers.flat_map(|digests| &digests.partitions).filter(|digest| digest.is_built) {
            told.entry(digest.partition).or_default().push((digest.root, digest.keys));
        }
        let mut found = Divergence::default();
        for partition in 0..partitions {
            let owners = told.get(&partition).map(Vec::as_slice).unwrap_or_default();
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

/// The state of a node that has not told its status.
pub fn unanswered<T>(answer: &Result<T, Error>) -> &'static str {
    match answer.as_ref().err().and_then(Error::opening) {
        Some(Opening::UnderWay(_)) => "opening",
        Some(Opening::CannotConvert(_)) => "stuck",
        None if answer.as_ref().err().and_then(Refusal::of_admin).is_some() => "refused",
        None => "no answer",
    }
}

/// Whether a node has a reason to talk to nobody. What it says about peers and hints then means nothing.
pub fn is_apart(status: &StatusReply) -> bool {
    matches!(status.state(), NodeState::Retiring | NodeState::Retired | NodeState::Restoring | NodeState::Displaced)
}

/// The index of a node, if it takes more than three quarters of its limit.
pub fn tight_index(status: &StatusReply) -> Option<IndexStatus> {
    status.index.filter(|index| index.is_full || index.bytes > index.bytes_max / 4 * 3)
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
