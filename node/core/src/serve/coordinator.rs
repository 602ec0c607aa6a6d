//! Runs client requests: who coordinates, what is valid, and when an operation looks at the clock.
//! Follows Dynamo (SOSP 2007) 4.5. Puts, gets and forwards each have their own file below.
//!
//! - Any node coordinates a get. A put is coordinated by a node on the key's preference list: by a
//!   primary, or in sloppy mode, if none is reachable, by the first live fallback. Any other node
//!   forwards it there, and so does a sick primary if a healthier one is reachable.
//! - A request whose time is over is refused before it costs a disk access.
//! - A context that covers writes which cannot have happened is refused.
//!
//! Invariant: every operation has a deadline, and its client has an answer by then.

use std::collections::BTreeSet;

use crate::base::id::{Incarnation, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::node::Node;
use crate::serve::admission::DiskAdmission;
use crate::serve::quorum::Quorum;
use crate::shared::Shared;
use crate::shared::effect::{Failure, Health, Origin, Put, Request};

mod checks;
mod forward;
mod get;
mod put;
mod waiting;
pub use checks::check_key;
pub(crate) use forward::Forwards;
pub(crate) use get::{FetchOp, ReadBatches};
pub(crate) use put::PutOp;
pub(crate) use waiting::Waiting;

/// The limit on all operations, as a multiple of the limit on those whose client still waits.
const ANSWERED_FACTOR: usize = 4;

/// The role in which this node coordinates a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Primary,
    Fallback,
}

/// Where a put should be coordinated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    Here(Role),
    Forward(Incarnation),
    /// The first owner of its Redis key is late, or the last one may not have finished.
    Later,
    Nowhere,
}

/// The failure of a request whose time was over before it began; `None` if there is time left.
pub(crate) fn expired(shared: &Shared, at: Time, request: &Request) -> Option<Failure> {
    let cluster = &shared.settings.cluster;
    let (timeout_ms, asked, default) = match request {
        Request::Get(get) => (get.timeout_ms, get.r, cluster.read_quorum),
        Request::Put(put) => (put.timeout_ms, put.w, cluster.write_quorum),
    };
    let needed = if asked == 0 { default } else { asked };
    (shared.now() >= shared.deadline(at, timeout_ms)).then(|| Quorum::new(needed, true).failure(true, false))
}

/// The owners that this node suspects, if the quorum cannot be reached in time without them.
/// They may only be slow: where nodes share a disk, it can stop all of them for a second.
fn last_hopes(
    shared: &Shared,
    owners: Vec<Incarnation>,
    quorum: &Quorum,
    waiting: &Waiting,
    here: impl IntoIterator<Item = (Incarnation, Option<Incarnation>)>,
) -> Vec<Incarnation> {
    if quorum.is_reached_with(waiting.hopeful().chain(here)) {
        return Vec::new();
    }
    let may_help = |owner: &Incarnation| !waiting.waits_for(*owner) && shared.peers.may_be_slow(*owner);
    owners.into_iter().filter(may_help).collect()
}

/// Where a put runs that any replica may coordinate.
fn route(shared: &Shared, admission: &DiskAdmission, origin: Origin, put: &Put) -> Route {
    let (me, partition) = (shared.me(), shared.partition_of(&put.key));
    let is_owner = shared.is_primary(partition, me) || (planted(Bug::JoinerMints) && shared.stores(partition));
    if is_owner && (keeps_put(shared, partition, put) || matches!(origin, Origin::Forwarded { .. })) {
        return Route::Here(Role::Primary);
    }
    let reachable = shared.primaries(partition).into_iter().filter(|owner| shared.reaches(*owner));
    match any_owner(shared, admission, partition, reachable) {
        Some(owner) if owner == me => return Route::Here(Role::Primary),
        Some(owner) => return Route::Forward(owner),
        None if !shared.is_sloppy() => return Route::Nowhere,
        None => {}
    }
    let live = shared.fallbacks(partition).into_iter().filter(|node| shared.reaches(*node));
    match live.min_by_key(|node| shared.health_of(*node).is_sick()) {
        Some(node) if node != me => Route::Forward(node),
        Some(_) => Route::Here(Role::Fallback),
        None => Route::Nowhere,
    }
}

/// Whether this owner coordinates a put of its own client, and does not look for a healthier one.
pub(crate) fn keeps_put(shared: &Shared, partition: PartitionId, put: &Put) -> bool {
    match shared.health() {
        // When a cut heals, the other side may lack what this node's clients have written and now want to remove.
        Health::InMinority | Health::CutOff if !planted(Bug::MinorityForwardsAll) => {
            let reachable = shared.primaries(partition).into_iter().filter(|owner| shared.reaches(*owner));
            reachable.count() >= put.r.max(put.w) as usize
        }
        health => !health.is_sick(),
    }
}

/// The one of `owners` that suits a put best.
pub(crate) fn any_owner(
    shared: &Shared,
    admission: &DiskAdmission,
    partition: PartitionId,
    owners: impl Iterator<Item = Incarnation>,
) -> Option<Incarnation> {
    // An owner whose slot moves may be none when the put arrives.
    let moves = |owner| shared.moving(partition).iter().any(|slot| slot.names(owner));
    owners.min_by_key(|&owner| {
        let health = Some(shared.health_of(owner)).filter(|_| !planted(Bug::SickOwnerCoordinates));
        (health, owner != shared.me(), admission.is_full_at(owner, shared.now()), moves(owner))
    })
}

impl Node {
    /// Lets the operations that wait for `peer` turn to other nodes. Forwards to it fail.
    pub(crate) fn on_peer_lost(&mut self, store: &mut dyn Store, peer: Incarnation) -> Result<(), StoreError> {
        self.catch_ups.on_peer_lost(&mut self.shared, peer);
        self.read_batches.on_peer_lost(&mut self.shared, peer);
        let puts: Vec<u64> = self.puts.iter().filter(|(_, p)| p.waiting.waits_for(peer)).map(|(op, _)| *op).collect();
        for op in puts {
            self.replace_in_put(store, op, peer, true)?;
        }
        let fetches: Vec<u64> =
            self.fetches.iter().filter(|(_, f)| f.waiting.waits_for(peer)).map(|(op, _)| *op).collect();
        for op in fetches {
            self.replace_in_fetch(store, op, peer, true)?;
        }
        self.fail_forwards_to(peer);
        Ok(())
    }

    /// The partitions of the ordered transactions that are under way.
    pub(crate) fn ordered_partitions(&self) -> BTreeSet<PartitionId> {
        let batched = self.read_batches.reads().filter(|read| read.is_ordered() && !planted(Bug::BatchIsNotRunning));
        let puts = self.puts.values().filter_map(|op| op.ordered_partition());
        let fetches = self.fetches.values().filter_map(|op| op.ordered_partition());
        batched.map(|read| self.shared.partition_of(&read.key)).chain(puts).chain(fetches).collect()
    }

    /// The number of operations whose client still waits.
    pub(crate) fn in_flight(&self) -> usize {
        self.operations().saturating_sub(self.answered.len())
    }

    /// The number of all operations for clients, answered or not.
    pub(crate) fn operations(&self) -> usize {
        self.fetches.len()
            + self.read_batches.count()
            + self.puts.len()
            + self.forwards.count()
            + self.lead.in_flight()
            + self.reaping.paused_count()
    }

    /// Whether the node takes no further request: too many clients wait, or far too many operations
    /// go on for the sake of a slow replica. With shares, each node limits its own clients, user by user.
    /// A limit on all who wait here would let the forwards of one user take the places of the others.
    pub(crate) fn is_overloaded(&self) -> bool {
        let (most, has_shares) = (self.shared.settings.in_flight_max as usize, self.shared.settings.has_shares);
        (self.in_flight() >= most && !has_shares) || self.operations() >= most.saturating_mul(ANSWERED_FACTOR)
    }
}
