//! The metrics of Redis pub/sub. All of them exist from the start, so recording a message looks nothing up.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::Labels;

/// What pub/sub records. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct PubSubMetrics {
    /// The connections that have subscriptions.
    pub subscribers: Gauge,
    /// Their subscriptions.
    pub subscriptions: Gauge,
    /// The messages that clients have published at this node.
    pub published: Counter,
    /// The messages that were queued for subscribers, once for each subscription.
    pub delivered: Counter,
    /// The messages that were not sent to a peer, once for each such peer.
    pub unsent: Counter,
    closed: Family<Labels<1>, Counter>,
    peers: Family<Labels<1>, Gauge>,
}

/// Why a subscriber was closed.
#[derive(Clone, Copy, Debug)]
pub enum Closure {
    /// Messages of a peer were lost.
    Gap,
    /// It has left too many messages unread.
    Slow,
    /// Its user may no longer read the database.
    Revoked,
}

/// How a publisher treats a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerState {
    /// It waits for its answer.
    Awaited,
    /// The peer has missed a deadline. It gets the messages that fit into its queue, and nobody waits for it.
    Late,
    /// The peer has no stream, and gets nothing.
    Down,
}

impl PubSubMetrics {
    /// The count of the subscribers that were closed for this reason.
    pub fn closed(&self, why: Closure) -> Counter {
        let reason = match why {
            Closure::Gap => "gap",
            Closure::Slow => "slow",
            Closure::Revoked => "revoked",
        };
        self.closed.get_or_create_owned(&[("reason", reason)])
    }

    /// The number of peers in this state.
    pub fn peers(&self, state: PeerState) -> Gauge {
        let state = match state {
            PeerState::Awaited => "awaited",
            PeerState::Late => "late",
            PeerState::Down => "down",
        };
        self.peers.get_or_create_owned(&[("state", state)])
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        drop([Closure::Gap, Closure::Slow, Closure::Revoked].map(|why| self.closed(why)));
        drop([PeerState::Awaited, PeerState::Late, PeerState::Down].map(|state| self.peers(state)));
        let registry = registry.sub_registry_with_prefix("pubsub");
        registry.register("subscribers", "Redis connections that have subscriptions", self.subscribers.clone());
        registry.register("subscriptions", "Their channels and patterns", self.subscriptions.clone());
        registry.register("published", "Messages that clients have published at this node", self.published.clone());
        registry.register("delivered", "Messages queued for the subscribers of this node", self.delivered.clone());
        registry.register("unsent", "Messages that were not sent to a peer", self.unsent.clone());
        registry.register("subscribers_closed", "Subscribers that this node has closed", self.closed.clone());
        registry.register("peers", "Peers by how publishers treat them", self.peers.clone());
    }
}
