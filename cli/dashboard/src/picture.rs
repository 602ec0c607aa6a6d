//! What the nodes have said last, and what follows from that at once.
//! Invariant: each member of the layout has exactly one node in a picture, even if nobody knows its address.

use std::collections::BTreeMap;
use std::sync::Arc;

use driftkv_admin::health::{Finding, findings, is_apart, unanswered};
use driftkv_admin::{AdminClient, AdminEndpoint, Error, NodeState, view};
use driftkv_client::Client;
use driftkv_proto::faults::Experiment;
use driftkv_proto::v1::{DigestsReply, FaultStatus, Layout, Mode, StatusReply};

use crate::Endpoint;
use crate::phrases::natural;
use crate::plans::Active;

/// The state of a node whose first answer is awaited.
const ASKED: &str = "asked";
pub const NO_ANSWER: &str = "no answer";

/// The cluster at one moment.
#[derive(Clone, Debug, Default)]
pub struct ClusterView {
    pub now_ms: u64,
    /// The newest that any node has shown.
    pub layout: Option<Arc<Layout>>,
    /// In the natural order of their names.
    pub nodes: Vec<WatchedNode>,
    pub plans: Vec<Active>,
    /// R and W, for nodes that do not report them.
    pub default_quorums: Option<[u32; 2]>,
}

/// One node. It answers if `poll` says so. Otherwise its status is old.
#[derive(Clone, Debug, Default)]
pub struct WatchedNode {
    pub name: String,
    pub endpoint: Option<Endpoint>,
    /// The connections to its two ports.
    pub admin: Option<AdminClient>,
    pub client: Option<Client>,
    pub poll: Poll,
    pub status: Option<Dated<StatusReply>>,
    pub digests: Option<Dated<DigestsReply>>,
    /// Even a paused node reports them.
    pub faults: Option<Dated<FaultStatus>>,
}

/// How the last question to a node has ended.
#[derive(Clone, Debug, Default)]
pub enum Poll {
    #[default]
    Awaited,
    Answered,
    Failed(Error),
}

/// An answer, and when it came.
#[derive(Clone, Debug)]
pub struct Dated<T> {
    pub at_ms: u64,
    pub it: Arc<T>,
}

/// Which of the members that serve do not reach each other.
#[derive(Debug, Default)]
pub struct Reach<'a> {
    /// Those outside the largest group that hangs together.
    pub cut_off: Vec<&'a str>,
    /// The pairs within that group.
    pub broken: Vec<[&'a str; 2]>,
}

impl Poll {
    /// Nobody can ask this node.
    pub fn out_of_reach(name: &str) -> Poll {
        Poll::Failed(Error::OutOfReach { node: name.to_owned() })
    }
}

impl<T> Dated<T> {
    pub fn new(at_ms: u64, it: T) -> Dated<T> {
        Dated { at_ms, it: Arc::new(it) }
    }
}

impl WatchedNode {
    /// What it said last, however long ago.
    pub fn last(&self) -> Option<&StatusReply> {
        self.status.as_ref().map(|status| &*status.it)
    }

    /// Its status, if it answers.
    pub fn answer(&self) -> Option<&StatusReply> {
        self.last().filter(|_| matches!(self.poll, Poll::Answered))
    }

    pub fn state(&self) -> &str {
        match &self.poll {
            Poll::Failed(error) => unanswered::<()>(&Err(error.clone())),
            _ => self.answer().map_or(ASKED, |status| &status.state),
        }
    }

    pub fn serves(&self) -> bool {
        self.answer().is_some_and(|status| status.state() == NodeState::Serving)
    }

    pub fn has_failed(&self) -> bool {
        matches!(self.poll, Poll::Failed(_))
    }

    pub fn is_awaited(&self) -> bool {
        matches!(self.poll, Poll::Awaited)
    }

    /// The peers that it did not reach when it answered last.
    pub fn unreached(&self) -> impl Iterator<Item = &str> {
        let found = self.last().filter(|status| !is_apart(status)).into_iter().flat_map(findings);
        found.filter_map(|finding| if let Finding::PeerUnreachable(peer) = finding { Some(peer) } else { None })
    }

    /// Whether either of the two does not reach the other.
    pub fn misses(&self, other: &WatchedNode) -> bool {
        self.unreached().any(|name| name == other.name) || other.unreached().any(|name| name == self.name)
    }
}

impl ClusterView {
    /// Puts together what was seen. Of several `nodes` of one name, one that answers is kept.
    pub fn new(now_ms: u64, layout: Option<Arc<Layout>>, mut nodes: Vec<WatchedNode>) -> ClusterView {
        let members = layout.iter().flat_map(|layout| &layout.members);
        nodes.extend(members.map(|it| WatchedNode {
            name: it.name.clone(),
            poll: Poll::out_of_reach(&it.name),
            ..WatchedNode::default()
        }));
        let is_outsider = |status: &StatusReply| layout.as_ref().is_some_and(|it| !view::has(it, status.incarnation));
        let rank = |node: &WatchedNode| (node.answer().is_none(), node.answer().is_some_and(is_outsider));
        nodes.sort_by(|a, b| (natural(&a.name), rank(a)).cmp(&(natural(&b.name), rank(b))));
        nodes.dedup_by(|a, b| a.name == b.name);
        let plans = active_plans(&nodes, now_ms);
        ClusterView { now_ms, layout, nodes, plans, default_quorums: None }
    }

    pub fn node(&self, name: &str) -> Option<&WatchedNode> {
        self.nodes.iter().find(|node| node.name == name)
    }

    /// Whether the first answer of some node is still awaited.
    pub fn is_awaited(&self) -> bool {
        self.nodes.iter().any(WatchedNode::is_awaited)
    }

    /// The nodes that have the name of a member.
    pub fn members(&self) -> impl Iterator<Item = &WatchedNode> {
        let members = self.layout.as_ref().map(|layout| layout.members.as_slice()).unwrap_or_default();
        self.nodes.iter().filter(|node| members.iter().any(|member| member.name == node.name))
    }

    pub fn member_names(&self) -> Vec<String> {
        self.members().map(|node| node.name.clone()).collect()
    }

    /// The admin ports of the members, under their names.
    pub fn member_ports(&self) -> Vec<AdminEndpoint> {
        let port = |node: &WatchedNode| Some(AdminEndpoint { name: node.name.clone(), ..node.endpoint.clone()?.admin });
        self.members().filter_map(port).collect()
    }

    /// The statuses of the nodes that answer, and are in service.
    pub fn answers(&self) -> impl Iterator<Item = &StatusReply> {
        self.nodes.iter().filter_map(WatchedNode::answer).filter(|status| !is_apart(status))
    }

    pub fn mode(&self) -> Option<Mode> {
        self.layout.as_ref().map(|layout| layout.mode())
    }

    /// The nodes that say that they lead, with their terms.
    pub fn leaders(&self) -> Vec<(&str, u64)> {
        let term = |status: &StatusReply| status.leadership.as_ref().filter(|it| it.leads).map(|it| it.term);
        self.answers().filter_map(|status| Some((status.name.as_str(), term(status)?))).collect()
    }

    /// A setting such as `--read-quorum`. A node that answers is believed before one that does not.
    pub fn setting(&self, flag: &str) -> Option<&str> {
        let mut statuses = self.answers().chain(self.nodes.iter().filter_map(WatchedNode::last));
        statuses.find_map(|status| status.settings.get(flag)).map(String::as_str)
    }

    /// N, R and W. With a leader, both quorums are a majority.
    pub fn quorums(&self) -> Option<[u32; 3]> {
        let layout = self.layout.as_ref()?;
        let n = layout.replication_factor;
        let reported = |flag| self.setting(flag)?.parse().ok();
        let [r, w] = match layout.mode() {
            Mode::Leaderless => reported("--read-quorum")
                .zip(reported("--write-quorum"))
                .map(<[u32; 2]>::from)
                .or(self.default_quorums)?,
            Mode::Leader | Mode::UnsafeLeader => [n / 2 + 1; 2],
        };
        Some([n, r, w])
    }

    /// Whether all members that have said so allow faults. `None`: none has.
    pub fn allows_faults(&self) -> Option<bool> {
        self.members().filter_map(|node| Some(node.faults.as_ref()?.it.is_allowed)).min()
    }

    /// The hints at the nodes that answer, by the node that they wait for.
    pub fn hints(&self) -> BTreeMap<&str, u64> {
        let mut waiting = BTreeMap::new();
        for finding in self.answers().flat_map(findings) {
            if let Finding::HintsWaiting(hint) = finding {
                *waiting.entry(hint.name.as_str()).or_default() += hint.hints;
            }
        }
        waiting
    }

    pub fn reach(&self) -> Reach<'_> {
        let serving: Vec<&WatchedNode> = self.members().filter(|node| node.serves()).collect();
        let (mut left, mut largest) = (serving.clone(), Vec::new());
        while !left.is_empty() {
            let (mut group, mut visited) = (vec![left.remove(0)], 0);
            while let Some(node) = group.get(visited).copied() {
                group.extend(left.extract_if(.., |other| !node.misses(other)));
                visited += 1;
            }
            if group.len() > largest.len() {
                largest = group;
            }
        }
        let (inside, outside): (Vec<&WatchedNode>, Vec<&WatchedNode>) =
            serving.into_iter().partition(|node| largest.iter().any(|other| other.name == node.name));
        let pairs = inside.iter().enumerate().flat_map(|(at, a)| inside.iter().skip(at + 1).map(move |b| (*a, *b)));
        Reach {
            cut_off: outside.into_iter().map(|node| node.name.as_str()).collect(),
            broken: pairs.filter(|(a, b)| a.misses(b)).map(|(a, b)| [a.name.as_str(), b.name.as_str()]).collect(),
        }
    }
}

/// The plans that have time left at `now_ms`, in the order of their ids.
fn active_plans(nodes: &[WatchedNode], now_ms: u64) -> Vec<Active> {
    let mut plans: Vec<Active> = Vec::new();
    for report in nodes.iter().filter_map(|node| node.faults.as_ref()) {
        for reported in report.it.experiments.iter().filter(|reported| reported.state == "active") {
            let remaining_ms = (report.at_ms + reported.remaining_ms).saturating_sub(now_ms);
            if let Some(known) = plans.iter_mut().find(|plan| plan.id == reported.id) {
                known.remaining_ms = known.remaining_ms.max(remaining_ms);
            } else if let Ok(experiment) = Experiment::parse(&reported.text) {
                plans.push(Active { id: reported.id.clone(), remaining_ms, experiment });
            }
        }
    }
    plans.retain(|plan| plan.remaining_ms > 0);
    plans.sort_by(|a, b| a.id.cmp(&b.id));
    plans
}

#[cfg(test)]
pub mod scene;
