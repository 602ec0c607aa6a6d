//! Sums up what the members of a cluster report about each other region.
//! Invariant: a region is current only if that is known for both directions.
//! Not here: whether a certain write has arrived (`drain`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bytes::Bytes;
use driftkv_proto::v1::{RegionProgress, RegionReport, RegionStatus, StatusReply};

use super::refill;

/// A region is behind when a key has been pending for longer, in either direction.
pub const BEHIND_MS: u64 = 10_000;
/// A node that has known of a region for less time may not have had its first answer yet.
pub(super) const FIRST_ANSWER_MS: u64 = 5_000;

/// How a region stands with this one. Where several states apply, the first one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// It answers, but nothing is exchanged until a person acts. The problem says why.
    Refused,
    /// It answers none of the members.
    Unreachable,
    /// No bucket is exchanged with it yet.
    Linking,
    /// One of the two has not finished the first full sync of a bucket, or the one after a lost node.
    Filling,
    /// The lag is high, a full sync runs, or too few of its nodes say what they have yet to send.
    Behind,
    /// Both have all but the latest writes of the other.
    Current,
}

/// What one region has yet to send to the other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// The age of the oldest pending key.
    pub lag_ms: u64,
    /// About how many keys are pending, each counted once. Keys that a full sync has not reached are not included.
    pub keys: u64,
    /// About how many partitions are in a full sync, each counted once.
    pub partitions_syncing: u64,
    /// Writes that wait for a node of the sending region, and are not pending yet.
    pub hints: u64,
    /// The first full sync of a bucket, or the one after a lost node, is not finished.
    pub is_filling: bool,
    /// The nodes of the sending region that these figures are from.
    pub nodes: u32,
    /// The members of the sending region.
    pub members: u32,
}

/// One other region, as all members that have answered see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// What this cluster calls it.
    pub name: String,
    /// Where it is called.
    pub address: String,
    /// Empty until a cluster has been accepted under this name.
    pub cluster_id: Bytes,
    /// How it stands.
    pub state: State,
    /// Whether all members exchange at least one bucket with it, as soon as it answers.
    pub is_linked: bool,
    /// What this region has yet to send there.
    pub sending: Backlog,
    /// What that region has yet to send here. It is unknown if none of its nodes has reported lately.
    pub receiving: Option<Backlog>,
    /// What a member says is wrong, with what to do. It can quote the other region, so escape it for a terminal.
    pub problem: Option<String>,
    /// The time since its last answer to any member.
    pub silent_ms: u64,
    /// The shortest round trip of the members that reach it.
    pub round_trip_ms: Option<u64>,
    /// The lowest protocol level of its nodes, if a member knows it.
    pub level: Option<u32>,
    /// The members that do not reach it.
    pub unreached_by: Vec<String>,
}

impl State {
    /// The word for people and for JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            State::Refused => "refused",
            State::Unreachable => "unreachable",
            State::Linking => "linking",
            State::Filling => "filling",
            State::Behind => "behind",
            State::Current => "current",
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.as_str())
    }
}

impl Backlog {
    /// Every owner of a key counts it, so sums are divided by the `replicas` of a key.
    fn of(nodes: &[&RegionProgress], replicas: u32) -> Backlog {
        let members = nodes.iter().map(|node| node.members).max().unwrap_or(0);
        let owners = u64::from(replicas.min(members).max(1));
        let sum = |count: fn(&RegionProgress) -> u64| nodes.iter().map(|node| count(node)).fold(0, u64::saturating_add);
        let most = |count: fn(&RegionProgress) -> u64| nodes.iter().map(|node| count(node)).max().unwrap_or(0);
        let once = |count: fn(&RegionProgress) -> u64| sum(count).div_ceil(owners).max(most(count));
        Backlog {
            lag_ms: most(|node| node.lag_ms),
            keys: once(|node| node.keys_pending),
            partitions_syncing: once(|node| node.partitions_syncing.into()),
            hints: sum(|node| node.hints),
            is_filling: nodes.iter().any(|node| node.is_filling),
            nodes: u32::try_from(nodes.len()).unwrap_or(u32::MAX),
            members,
        }
    }

    fn is_behind(&self) -> bool {
        self.lag_ms > BEHIND_MS || self.partitions_syncing > 0
    }
}

/// A summary of each region that the `members` report, in the order of the names.
///
/// `replicas` is the replication factor of their layout. That of another region is taken to be the same.
pub fn summarize(members: &[&StatusReply], replicas: u32) -> Vec<Summary> {
    let names: BTreeSet<&str> = members.iter().flat_map(|member| &member.regions).map(|it| it.name.as_str()).collect();
    names.into_iter().filter_map(|name| summary(members, name, replicas)).collect()
}

pub(super) fn summary(members: &[&StatusReply], name: &str, replicas: u32) -> Option<Summary> {
    let views: Vec<(&StatusReply, &RegionStatus)> =
        members.iter().filter_map(|member| Some((*member, view_of(member, name)?))).collect();
    let (_, newest) = views.iter().max_by_key(|(member, _)| member.layout_version)?;
    let all = || views.iter().map(|(_, view)| *view);
    let sending: Vec<&RegionProgress> = all().filter_map(|view| view.sending.as_ref()).collect();
    let reported: Vec<&RegionProgress> = reports(members, name).into_iter().map(|(progress, _)| progress).collect();
    let worst = all().filter(|view| !view.problem.is_empty()).min_by_key(|view| (!view.is_refused, view.is_reachable));
    let unreached = views.iter().filter(|(_, view)| !view.is_reachable);
    let mut summary = Summary {
        name: name.to_owned(),
        address: newest.address.clone(),
        cluster_id: newest.cluster_id.clone(),
        state: State::Refused,
        is_linked: all().all(|view| view.is_linked),
        sending: Backlog::of(&sending, replicas),
        receiving: (!reported.is_empty()).then(|| Backlog::of(&reported, replicas)),
        problem: worst.map(|view| view.problem.clone()).or_else(|| refill::missed_refill(members, name)),
        silent_ms: all().map(|view| view.silent_ms).min().unwrap_or(0),
        round_trip_ms: all().filter(|view| view.is_reachable).map(|view| view.round_trip_ms).min(),
        level: all().map(|view| view.level).filter(|level| *level > 0).min(),
        unreached_by: unreached.map(|(member, _)| member.name.clone()).collect(),
    };
    if !all().any(|view| view.is_refused) {
        summary.state = state_unless_refused(&summary);
    }
    if refill::refilled(members, name).is_err() {
        summary.state = summary.state.min(State::Filling);
    }
    if all().any(|view| view.has_outdated_ca) {
        summary.problem.get_or_insert_with(|| {
            format!(
                "{name} has replaced its CA, and this region still trusts the old one; once that replacement is complete, \
                 copy what `kubectl driftkv region secret` prints there, or what `driftkv secure` writes there"
            )
        });
    }
    Some(summary)
}

fn state_unless_refused(summary: &Summary) -> State {
    let is_new = !summary.is_linked && summary.problem.is_none() && summary.silent_ms < FIRST_ANSWER_MS;
    // The other owners of its partitions speak for one node that is down.
    let is_known = |theirs: &Backlog| theirs.nodes.saturating_add(1) >= theirs.members;
    if summary.round_trip_ms.is_none() && !is_new {
        State::Unreachable
    } else if !summary.is_linked {
        State::Linking
    } else if summary.sending.is_filling || summary.receiving.is_some_and(|theirs| theirs.is_filling) {
        State::Filling
    } else if summary.sending.is_behind() || summary.receiving.is_none_or(|it| it.is_behind() || !is_known(&it)) {
        State::Behind
    } else {
        State::Current
    }
}

pub(super) fn view_of<'a>(member: &'a StatusReply, region: &str) -> Option<&'a RegionStatus> {
    member.regions.iter().find(|view| view.name == region)
}

/// The newest report of each node of `region`, with its age in milliseconds. A node that has changed its gateway is
/// known to two members for a while.
pub(super) fn reports<'a>(members: &[&'a StatusReply], region: &str) -> Vec<(&'a RegionProgress, u64)> {
    let mut newest: BTreeMap<&str, (&RegionProgress, u64)> = BTreeMap::new();
    let all = members.iter().filter_map(|member| view_of(member, region)).flat_map(|view| &view.receiving);
    for RegionReport { progress, age_ms } in all {
        let Some(progress) = progress else { continue };
        if newest.get(progress.node.as_str()).is_none_or(|(_, known_ms)| age_ms < known_ms) {
            newest.insert(&progress.node, (progress, *age_ms));
        }
    }
    newest.into_values().collect()
}
