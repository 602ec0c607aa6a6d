//! Sends each operation to an owner of its key or to the leader, as the clients do (`Routing::Ring`).
//! Each endpoint is asked for the ring again and again. Its answer also says which node it is, so
//! this works where the nodes' own addresses cannot be reached.
//!
//! Invariant: an operation only ever goes to one of the run's endpoints, which its history names.

use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use driftkv_client::v1::RingReply;
use driftkv_client::{Client, Connector, Destination};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;

const ASK_EVERY: Duration = Duration::from_millis(500);
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// Knows the ring, and which endpoints answer. Dropping it ends the questions.
pub(super) struct Router {
    known: Arc<RwLock<Known>>,
    _askers: JoinSet<()>,
}

struct Known {
    ring: RingReply,
    /// The node at each endpoint. `None` while it does not answer.
    names: Vec<Option<String>>,
}

impl Router {
    /// Returns when each endpoint has answered or failed once.
    pub(super) async fn start(connector: &Connector, endpoints: &[String]) -> Self {
        let known = Arc::new(RwLock::new(Known { ring: RingReply::default(), names: vec![None; endpoints.len()] }));
        let (mut askers, (first_round, mut ended)) = (JoinSet::new(), mpsc::channel(1));
        for (index, endpoint) in endpoints.iter().enumerate() {
            if let Ok(client) = connector.client([endpoint]) {
                askers.spawn(ask(client.once(), index, Arc::clone(&known), first_round.clone()));
            }
        }
        drop(first_round);
        ended.recv().await;
        Self { known, _askers: askers }
    }

    /// Whether any node has sent a ring.
    pub(super) fn has_ring(&self) -> bool {
        !self.known.read().unwrap_or_else(PoisonError::into_inner).ring.nodes.is_empty()
    }

    /// The endpoint of the best node for `destination` that answers.
    pub(super) fn target(&self, destination: Destination) -> Option<usize> {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        let mut best = destination.nodes(&known.ring, None).into_iter().filter_map(|node| known.ring.nodes.get(node));
        best.find_map(|node| known.names.iter().position(|name| name.as_ref() == Some(&node.name)))
    }
}

/// Keeps asking one endpoint. It drops `first_round` after the first outcome.
async fn ask(client: Client, index: usize, known: Arc<RwLock<Known>>, first_round: mpsc::Sender<()>) {
    let mut first_round = Some(first_round);
    loop {
        let ring = client.ring(ASK_TIMEOUT).await.ok();
        known.write().unwrap_or_else(PoisonError::into_inner).note(index, ring);
        drop(first_round.take());
        sleep(ASK_EVERY).await;
    }
}

impl Known {
    fn note(&mut self, index: usize, ring: Option<RingReply>) {
        if let Some(name) = self.names.get_mut(index) {
            *name = ring.as_ref().map(|ring| ring.answered_by.clone());
        }
        if let Some(ring) = ring.filter(|ring| ring.version >= self.ring.version) {
            self.ring = ring;
        }
    }
}
