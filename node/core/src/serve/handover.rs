//! Chooses the owner that runs a transaction. One whose replies depend on what it finds goes to the *first owner*: the
//! first of the healthiest readers in its row that are not stopping. They are exact while all nodes agree who that is.
//!
//! Nodes learn of a new first owner at different times, whatever its cause. So that owner asks all members before
//! it begins. Each answers once it knows as much, and has finished the transactions that are no longer its own. A
//! stopping node asks too, so that no forward is under way when it ends.
//!
//! Invariant: a transaction that must wait is refused before it has any effect, and its listener sends it again.
//! No promise about data rests on this. A member that does not answer is passed over in the end.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::feature::Feature;
use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::Store;
use crate::base::time::Time;
use crate::serve::admission::DiskAdmission;
use crate::serve::coordinator::{Role, Route, any_owner, keeps_put};
use crate::shared::Shared;
use crate::shared::effect::{Coordinator, Health, Origin, Put};
use crate::shared::message::{ForwardDigest, Handover as Note, Message};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

/// A round waits for its answers for so many replica timeouts. A node that has sent transactions here for as long
/// cannot reach their first owner, so they run here after all.
const PATIENCE: u64 = 4;
/// How soon a round asks again.
const AGAIN_MS: u64 = 10;
/// A dispute about the first owner is over when no transaction has come for so long.
const DISPUTE_PAUSE_MS: u64 = 10_000;

/// What this node knows about who runs ordered transactions.
#[derive(Debug, Default)]
pub(crate) struct Handover {
    /// The version of the layout under which the last round began. It holds for all rows that are not newer.
    settled: Option<u64>,
    round: Option<Round>,
    /// How often the health of this node and that of its peers had changed at the last look.
    health_changes: (u64, u64),
    /// Whether that of a peer has changed since the last round began.
    has_peer_changed: bool,
    /// Whether a round has ended in this boot. The first one also waits for the members that have no link yet.
    has_waited: bool,
    /// When a round of this node last ended, or one of another node asked it.
    changed_at: Time,
    /// The peers that have said that they are stopping.
    stopping: BTreeSet<Incarnation>,
    /// When each peer first and last sent a transaction that seemed to belong to another owner.
    disputes: BTreeMap<Incarnation, (Time, Time)>,
}

#[derive(Debug)]
struct Round {
    op: u64,
    version: u64,
    awaited: BTreeSet<Incarnation>,
    ask_at: Time,
    until: Time,
}

impl Handover {
    /// Where the transaction in `put` runs.
    pub(crate) fn route(&mut self, shared: &mut Shared, admission: &DiskAdmission, origin: Origin, put: &Put) -> Route {
        let (partition, me) = (shared.partition_of(&put.key), shared.me());
        let is_owner = shared.is_primary(partition, me);
        let is_ordered = put.write.coordinator() == Coordinator::FirstOwner && !planted(Bug::AnyOwnerIncrements);
        let answers = |owner: &Incarnation| *owner == me || shared.peers.is_answering(*owner, shared.now());
        let chosen = match is_ordered {
            true => self.first_owner(shared, partition),
            false if is_owner && keeps_put(shared, partition, put) => Some(me),
            false => any_owner(shared, admission, partition, self.owners(shared, partition).filter(answers)),
        };
        let Some((chosen, answers)) = chosen.map(|owner| (owner, answers(&owner))) else { return Route::Nowhere };
        match origin {
            _ if chosen == me && (!is_ordered || self.is_settled(shared, partition)) => Route::Here(Role::Primary),
            _ if chosen == me => Route::Later,
            Origin::Forwarded { from, .. } if is_owner && self.dispute(shared, from) => Route::Here(Role::Primary),
            // If that owner is silent for good, a forward would end with an unknown outcome.
            _ if !answers => Route::Later,
            _ => Route::Forward(chosen),
        }
    }

    /// Sends a client's write of a large key to its first owner, where `route` would run it at another one. The short
    /// patches of two coordinators would seldom fit.
    pub(crate) fn prefer_first_owner(
        &self,
        store: &dyn Store,
        shared: &Shared,
        (origin, put): (Origin, &Put),
        route: Route,
    ) -> Route {
        let is_own = matches!((origin, &route), (Origin::Client(_), Route::Here(Role::Primary)));
        if !is_own || !put.key.has_items() || !store.is_paged(store.id_of(&put.key.storage_key())) {
            return route;
        }
        let is_better = |first: &Incarnation| {
            *first != shared.me()
                && shared.peers.is_answering(*first, shared.now())
                && shared.health() == Health::Working
        };
        self.first_owner(shared, shared.partition_of(&put.key)).filter(is_better).map_or(route, Route::Forward)
    }

    /// Whether this node would only forward a client's `put`, to the leader or the first owner.
    pub(crate) fn runs_elsewhere(&self, shared: &Shared, put: &Put) -> bool {
        match shared.leader() {
            Some(leader) => leader.incarnation != shared.me(),
            None => put.write.coordinator() == Coordinator::FirstOwner && !self.is_first_owner(shared, &put.key),
        }
    }

    pub(crate) fn is_first_owner(&self, shared: &Shared, key: &Key) -> bool {
        self.first_owner(shared, shared.partition_of(key)) == Some(shared.me())
    }

    /// The digest in a forward, if it counts as an answer to the read. One from before a handover may lack the last
    /// transactions of the earlier first owner. An old one may be from before a takeover that this node has missed.
    pub(crate) fn accept_digest(
        &self,
        shared: &Shared,
        key: &Key,
        ForwardDigest { digest, after }: ForwardDigest,
    ) -> Option<u64> {
        let is_recent = self.changed_at < after
            && after <= shared.now()
            && after.until(shared.now()) < shared.settings.replica_timeout_ms;
        ((is_recent || planted(Bug::DigestFromBeforeHandover)) && self.is_first_owner(shared, key)).then_some(digest)
    }

    /// The readers that are not stopping, in the order of their row.
    fn owners<'a>(&'a self, shared: &'a Shared, partition: PartitionId) -> impl Iterator<Item = Incarnation> + 'a {
        shared.primaries(partition).into_iter().filter(move |owner| match *owner == shared.me() {
            true => !shared.is_stopping,
            false => !self.stopping.contains(owner),
        })
    }

    fn first_owner(&self, shared: &Shared, partition: PartitionId) -> Option<Incarnation> {
        let present = self.owners(shared, partition).filter(|owner| shared.is_present(*owner));
        shared.healthiest(present.take(if planted(Bug::SickFirstOwnerStays) { 1 } else { usize::MAX }))
    }

    /// Whether nobody else runs the transactions of this partition. If that is not known, a round finds out.
    fn is_settled(&mut self, shared: &mut Shared, partition: PartitionId) -> bool {
        self.follow_health(shared);
        let since = shared.layout.as_ref().map_or(0, |layout| layout.since(partition));
        // The head of a row keeps it while it works, whatever becomes of the others.
        let may_inherit = self.has_peer_changed
            && (shared.health() != Health::Working || shared.primaries(partition).first() != Some(&shared.me()));
        let holds = |it: &Handover| it.settled >= Some(since) && !(may_inherit && it.has_peer_changed);
        if !holds(self) && self.round.is_none() {
            self.begin_round(shared);
        }
        holds(self) || planted(Bug::FirstOwnerAsksNobody)
    }

    /// A change of health may give rows to this node. Answers from before it say nothing about those.
    fn follow_health(&mut self, shared: &Shared) {
        let changes = (shared.outbox.health.changes, shared.monitor.peer_changes);
        let before = std::mem::replace(&mut self.health_changes, changes);
        if before != changes && !planted(Bug::TakeoverAsksNobody) {
            (self.has_peer_changed, self.round) = (true, None);
            self.settled.take_if(|_| before.0 != changes.0);
            self.disputes.clear();
        }
    }

    /// Notes that `from` takes this node for the first owner. Returns whether that has gone on for too long.
    fn dispute(&mut self, shared: &Shared, from: Incarnation) -> bool {
        let now = shared.now();
        let (first, last) = self.disputes.entry(from).or_insert((now, now));
        if std::mem::replace(last, now).until(now) > DISPUTE_PAUSE_MS {
            *first = now;
        }
        first.until(now) >= PATIENCE * shared.settings.replica_timeout_ms
    }

    /// Tells the members that this node takes no more transactions.
    pub(crate) fn begin_stop(&mut self, shared: &mut Shared) {
        if must_announce_stop(shared) {
            self.has_waited = true;
            self.begin_round(shared);
        }
    }

    fn begin_round(&mut self, shared: &mut Shared) {
        let (op, version, now) =
            (shared.outbox.new_op(Owner::Round).number, shared.outbox.layout_version, shared.now());
        let awaited = shared.other_members().into_iter().collect();
        self.round = Some(Round {
            op,
            version,
            awaited,
            ask_at: now,
            until: now.plus(PATIENCE * shared.settings.replica_timeout_ms),
        });
        self.tick(shared);
    }

    /// Asks the members that have not answered, or ends the round.
    pub(crate) fn tick(&mut self, shared: &mut Shared) {
        // A member that has joined since must learn of the stop too, or its forward could be under way at the end.
        let Some(round) = &mut self.round else {
            let is_outdated = self.settled < Some(shared.outbox.layout_version);
            if is_outdated && must_announce_stop(shared) && !planted(Bug::StopForgetsNewcomers) {
                self.has_waited = false;
                self.begin_round(shared);
            }
            return;
        };
        if let Some(newer) = shared.layout.as_ref().filter(|it| shared.is_stopping && it.version > round.version)
            && !planted(Bug::StopForgetsNewcomers)
        {
            (round.version, self.has_waited) = (newer.version, false);
            round.awaited.extend(shared.other_members());
        }
        // A member that only this node suspects does not know that, and may send a forward just before the end.
        let may_forward = |member| shared.peers.may_be_slow(member) && !planted(Bug::StopForgetsSuspects);
        round.awaited.retain(|member| match shared.peer_has(*member, Feature::Redis) {
            Some(true) if shared.is_stopping => {
                shared.peers.is_answering(*member, shared.now()) || may_forward(*member)
            }
            Some(true) => shared.is_present(*member),
            Some(false) => false,
            None => !self.has_waited,
        });
        if round.awaited.is_empty() || shared.now() >= round.until {
            (self.settled, self.round, self.has_waited) = (Some(round.version), None, true);
            (self.has_peer_changed, self.changed_at) = (false, shared.now());
        } else if shared.now() >= round.ask_at {
            round.ask_at = shared.now().plus(AGAIN_MS);
            let note = Note::Ask { op: round.op, is_stopping: shared.is_stopping };
            for member in round.awaited.iter().filter(|member| shared.peers.is_linked(**member)) {
                shared.outbox.send(Release::Now, *member, Message::Handover(note));
            }
        }
    }

    /// Takes a message that was sent under the layout `version`. `running`: the partitions of the ordered transactions
    /// that this node has begun. `is_forwarding`: whether it waits for the sender to answer a forward.
    pub(crate) fn on_message(
        &mut self,
        shared: &mut Shared,
        (from, version, note): (Incarnation, u64, Note),
        mut running: impl Iterator<Item = PartitionId>,
        is_forwarding: bool,
    ) {
        let (op, is_stopping) = match note {
            Note::Ask { op, is_stopping } => (op, is_stopping),
            Note::Done { op } => {
                // A newer layout may have a newcomer, who must hear of the stop too. So that layout comes first.
                let is_ahead =
                    |round: &Round| shared.is_stopping && version > round.version && !planted(Bug::StopOutrunsLayout);
                self.round
                    .iter_mut()
                    .filter(|round| round.op == op && !is_ahead(round))
                    .for_each(|round| _ = round.awaited.remove(&from));
                return self.tick(shared);
            }
        };
        self.disputes.clear();
        self.changed_at = shared.now();
        // This node may be the next first owner of some rows, and answers that came earlier say nothing about those.
        if is_stopping && shared.is_member(from) && self.stopping.insert(from) && !shared.is_stopping {
            (self.settled, self.round) = (None, None);
        }
        let is_own = |partition| self.first_owner(shared, partition) == Some(shared.me());
        let is_done = match is_stopping {
            true => !is_forwarding,
            false => {
                shared.outbox.layout_version >= version
                    && shared.peers.is_answering(from, shared.now())
                    && running.all(is_own)
            }
        };
        if is_done {
            shared.outbox.send(Release::Now, from, Message::Handover(Note::Done { op }));
        }
    }

    /// The link to `peer` is new, so it leads to a process that has not said that it stops.
    pub(crate) fn on_link_up(&mut self, peer: Incarnation) {
        self.stopping.remove(&peer);
        self.disputes.clear();
    }

    /// When the round that is under way asks again.
    pub(crate) fn wake(&self) -> Option<Time> {
        self.round.as_ref().map(|round| round.ask_at)
    }
}

/// Whether this node stops while others may send it transactions.
fn must_announce_stop(shared: &Shared) -> bool {
    shared.is_stopping && shared.settings.serves_redis && shared.leader().is_none() && shared.not_ready().is_none()
}
