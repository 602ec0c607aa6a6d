//! The nodes that a cluster's handles can reach, and the way of a request through them.
//!
//! Invariants: no request waits for the ring. A node's own address gets requests only while it is
//! well, which only its answer to `GetRing` can make it (`ring_refresher`). The given addresses are always
//! among the candidates.
//! Not here: the rules of retries (`Attempts`), how long an attempt waits (`attempt`), and which nodes own a
//! key (`ring`).

mod attempt;
mod batch;
mod blame;
mod node;
mod ring_refresher;
mod watch_route;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::v1::{Answerer, RingReply};
use crate::{Attempts, Connector, Destination, KvError};
pub(crate) use attempt::Attempt;
pub(crate) use batch::{Batch, Turn};
use blame::Blame;
use node::Node;
pub(crate) use watch_route::WatchRoute;

/// How many other nodes stand behind the owners and the given addresses.
const RESERVES_MAX: usize = 2;

/// What the handles of one cluster share. Dropping it ends the tasks in the background.
#[derive(Debug)]
pub(crate) struct Nodes {
    known: Arc<Known>,
    zone: Option<String>,
    /// A node that had less time than this does not count as failed.
    fair_time: Duration,
    has_leader: AtomicBool,
    _refresher: JoinSet<()>,
}

/// What the requests share with the ring refresher.
#[derive(Debug)]
struct Known {
    connector: Connector,
    given: Vec<Arc<Node>>,
    view: RwLock<View>,
    /// The highest version of the layout that a reply has named.
    version_heard: AtomicU64,
    outdated: Notify,
    /// Whether the first ring is still expected.
    awaits_ring: AtomicBool,
}

/// A ring, which is empty at first.
#[derive(Debug, Default)]
struct View {
    ring: RingReply,
    /// For each node of the ring. `None` if it has no valid address.
    own: Vec<Option<Arc<Node>>>,
}

/// What a request is, as far as its attempts care.
#[derive(Clone, Debug)]
pub(crate) struct RequestInfo {
    /// `None` if any node will do.
    pub(crate) destination: Option<Destination>,
    pub(crate) is_write: bool,
    /// Whether it is a write that waits for other regions.
    pub(crate) waits_for_regions: bool,
    /// The size of what a write stores.
    pub(crate) payload_bytes: usize,
    pub(crate) timeout: Duration,
    /// `None` for a single call.
    pub(crate) batch: Option<Arc<Turn>>,
}

impl RequestInfo {
    /// A single read that any node can answer.
    pub(crate) fn of_any_node(timeout: Duration) -> Self {
        Self { destination: None, is_write: false, waits_for_regions: false, payload_bytes: 0, timeout, batch: None }
    }
}

impl Nodes {
    pub(crate) fn new(
        connector: Connector,
        addresses: Vec<String>,
        zone: Option<String>,
        timeout: Duration,
        is_routing: bool,
    ) -> Result<Self, KvError> {
        let given = addresses.into_iter().map(|address| Node::given(&connector, address)).collect::<Result<_, _>>()?;
        let (view, version_heard, outdated) = Default::default();
        let awaits_ring = AtomicBool::new(is_routing);
        let known = Arc::new(Known { connector, given, view, version_heard, outdated, awaits_ring });
        let mut refresher = JoinSet::new();
        if is_routing {
            refresher.spawn(ring_refresher::run(Arc::clone(&known)));
        }
        let fair_time = blame::fair_time(timeout);
        Ok(Self { known, zone, fair_time, has_leader: AtomicBool::new(false), _refresher: refresher })
    }

    /// Makes attempts with `call` until one succeeds or no further one can help.
    pub(crate) async fn send<T, Call>(&self, info: RequestInfo, call: impl Fn(Attempt) -> Call) -> Result<T, KvError>
    where
        Call: Future<Output = Result<T, KvError>>,
    {
        if info.timeout.is_zero() {
            let why = "the timeout of the call was over before this request was sent";
            return Err(KvError::no_answer(crate::Code::DeadlineExceeded, why, false));
        }
        let mut attempts = match info.is_write {
            true => Attempts::of_write(info.timeout, 1, false),
            false => Attempts::of_read(info.timeout, 1),
        };
        let mut candidates = Vec::new();
        self.add_candidates(info.destination, &mut candidates, &mut attempts);
        while let Some(node) = candidates.get(attempts.index()) {
            let (began, time) = (Instant::now(), attempts.timeout());
            let error = match attempt::make(node, &info, &attempts, self.fair_time, &call).await {
                Ok(reply) => {
                    node.has_answered();
                    return Ok(reply);
                }
                Err(error) => error,
            };
            // A node that has waited in vain for another region may be perfectly well.
            if !(info.waits_for_regions && error.code == crate::v1::ErrorCode::DeadlineExceeded) {
                self.note_failure(node, Blame::of(&error, time, began.elapsed(), self.fair_time));
            }
            if let Some(turn) = &info.batch {
                turn.note_failure(&error);
                attempts.extend(turn.progress().saturating_duration_since(began));
            }
            // The first requests of a client begin before it knows the ring.
            self.add_candidates(info.destination, &mut candidates, &mut attempts);
            attempts.after_failure(error).await?;
        }
        Err(KvError::invalid_argument("no address was given"))
    }

    fn add_candidates(
        &self,
        destination: Option<Destination>,
        candidates: &mut Vec<Arc<Node>>,
        attempts: &mut Attempts,
    ) {
        let is_discovering = self.append_nodes(destination, candidates);
        attempts.grow(candidates.len(), is_discovering);
    }

    /// Appends the nodes to ask, in order and each address once. Returns whether more may be found soon.
    fn append_nodes(&self, destination: Option<Destination>, candidates: &mut Vec<Arc<Node>>) -> bool {
        let view = self.known.view.read().unwrap_or_else(PoisonError::into_inner);
        // Order: this comes first, or a node that is found meanwhile would be neither expected nor added.
        let is_discovering =
            self.known.awaits_ring.load(Ordering::Relaxed) || view.own.iter().flatten().any(|node| !node.is_probed());
        let best = destination.map(|to| to.nodes(&view.ring, self.zone.as_deref())).unwrap_or_default();
        let owners = best.iter().filter_map(|index| view.own.get(*index)?.as_ref());
        let others = view.own.iter().enumerate().filter(|(index, _)| !best.contains(index));
        let reserves = others.filter_map(|(_, node)| node.as_ref().filter(|node| node.is_well())).take(RESERVES_MAX);
        let well = owners.chain(&self.known.given).filter(|node| node.is_well()).chain(reserves);
        for node in well.chain(&self.known.given) {
            if candidates.iter().all(|earlier| earlier.address != node.address) {
                candidates.push(Arc::clone(node));
            }
        }
        is_discovering
    }

    fn note_failure(&self, node: &Arc<Node>, blame: Blame) {
        match blame {
            Blame::Nobody => {}
            Blame::Node => self.known.avoid(node),
            // Without this check, a program whose calls all have short deadlines would never leave a paused node.
            Blame::Unclear => {
                let (known, node, time) = (Arc::clone(&self.known), Arc::clone(node), self.fair_time);
                tokio::spawn(async move {
                    if node.is_found_unwell(time).await {
                        known.avoid(&node);
                    }
                });
            }
        }
    }

    /// Notes what a reply says about the cluster.
    pub(crate) fn learn(&self, layout_version: u64, by: Option<&Answerer>) {
        self.has_leader.store(by.is_some(), Ordering::Relaxed);
        if self.known.version_heard.fetch_max(layout_version, Ordering::Relaxed) < layout_version {
            self.known.outdated.notify_one();
        }
    }

    /// Whether the last reply came from a cluster with a leader.
    pub(crate) fn has_leader(&self) -> bool {
        self.has_leader.load(Ordering::Relaxed)
    }
}

impl Known {
    fn avoid(&self, node: &Node) {
        node.has_failed();
        self.outdated.notify_one();
    }
}
