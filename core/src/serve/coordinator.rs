//! Runs client requests: who coordinates, what is valid, and when an operation looks at the clock.
//! Follows Dynamo (SOSP 2007) 4.5. Puts, gets and forwards each have their own file below.
//!
//! - Any node coordinates a get. A put is coordinated by a node on the key's preference list: by a
//!   primary, or in sloppy mode, if none is reachable, by the first live fallback. Any other node
//!   forwards it there.
//! - A request whose time is over is refused before it costs a disk access.
//! - A context that covers writes which cannot have happened is refused.
//!
//! Invariant: every operation has a deadline, and its client has an answer by then.

use crate::base::config::TTL_MS_MAX;
use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::data::causality::Context;
use crate::data::minting::COUNTER_MAX;
use crate::node::Node;
use crate::placement::chain::{LEVEL, MAP_LEVEL};
use crate::serve::maps;
use crate::serve::quorum::Quorum;
use crate::shared::effect::{Failure, Intent, Put, Request};

mod forward;
mod get;
mod put;
mod waiting;
pub(crate) use forward::Forwards;
pub(crate) use get::FetchOp;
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
    Nowhere,
}

impl Node {
    pub(crate) fn route(&self, partition: PartitionId) -> Route {
        if self.shared.is_primary(partition, self.shared.me())
            || (planted(Bug::JoinerMints) && self.shared.stores(partition))
        {
            return Route::Here(Role::Primary);
        }
        let reachable = self.shared.primaries(partition).into_iter().filter(|p| self.shared.peers.is_reachable(*p));
        // The first one with space is taken. One whose slot moves may be no primary when the put arrives.
        let moves = |primary| self.shared.moving(partition).iter().any(|slot| slot.names(primary));
        if let Some(primary) = reachable.min_by_key(|p| (self.admission.is_full_at(*p, self.shared.now()), moves(*p))) {
            return Route::Forward(primary);
        }
        if !self.shared.is_sloppy() {
            return Route::Nowhere;
        }
        let live = |node: &Incarnation| *node == self.shared.me() || self.shared.peers.is_reachable(*node);
        match self.shared.fallbacks(partition).into_iter().find(live) {
            Some(node) if node != self.shared.me() => Route::Forward(node),
            Some(_) => Route::Here(Role::Fallback),
            None => Route::Nowhere,
        }
    }

    /// The failure of a request whose time was over before it began; `None` if there is time left.
    pub(crate) fn expired(&self, at: Time, request: &Request) -> Option<Failure> {
        let cluster = &self.shared.settings.cluster;
        let (timeout_ms, asked, default) = match request {
            Request::Get(get) => (get.timeout_ms, get.r, cluster.read_quorum),
            Request::Put(put) => (put.timeout_ms, put.w, cluster.write_quorum),
        };
        let needed = if asked == 0 { default } else { asked };
        (self.shared.now() >= self.shared.deadline(at, timeout_ms))
            .then(|| Quorum::new(needed, true).failure(true, false))
    }

    pub(crate) fn check_key(&self, key: &Key) -> Result<(), Failure> {
        if key.key().is_empty() {
            return Err(Failure::InvalidArgument("the key is empty; it needs at least one byte".to_owned()));
        }
        let bytes_max = u64::from(self.shared.settings.cluster.limits.key_bytes_max);
        for (what, part) in [("the key", key.key()), ("the bucket", &key.bucket_name())] {
            if part.len() as u64 > bytes_max {
                return Err(Failure::TooLarge { what: what.to_owned(), bytes: part.len() as u64, bytes_max });
            }
        }
        Ok(())
    }

    pub(crate) fn check_put(&self, put: &mut Put) -> Result<Context, Failure> {
        self.check_key(&put.key)?;
        let limits = self.shared.settings.cluster.limits;
        let bytes = put.value.as_ref().map_or(0, |v| v.len() as u64);
        let bytes_max = u64::from(limits.value_bytes_max);
        if bytes > bytes_max && put.intent != Intent::Update {
            return Err(Failure::TooLarge { what: "the value".to_owned(), bytes, bytes_max });
        }
        maps::check(&self.shared, put)?;
        // A setting that comes with an upgrade must not stop all puts until the last node has it.
        if put.is_timed && self.shared.member_below(MAP_LEVEL).is_some() {
            put.is_timed = false;
            put.intent = if put.intent == Intent::CreateOnly { Intent::CreateOnly } else { Intent::OverwriteAll };
        }
        // A member of an earlier release could not read the forward.
        if (!put.user.is_empty() || put.intent == Intent::Import) && self.shared.member_below(LEVEL).is_some() {
            put.intent = if put.intent == Intent::Import { Intent::AddSibling } else { put.intent };
            put.user.clear();
        }
        put.ttl_ms = Some(self.ttl_of(put)?);
        put.r = self.shared.quorum_of("r", put.r, self.shared.settings.cluster.read_quorum)?;
        put.w = self.shared.quorum_of("w", put.w, self.shared.settings.cluster.write_quorum)?;
        if self.shared.leader().is_some() {
            if matches!(put.intent, Intent::AddSibling | Intent::Import) {
                let why = "intent: with a leader, a key has one value, and no other can stand beside it; put with a context, or overwrite";
                return Err(Failure::InvalidArgument(why.to_owned()));
            }
            // The tokens of leaders are of another kind (`lead`).
            return Ok(Context::default());
        }
        let context = Context::from_token(&put.context, self.shared.cluster_id(), &put.key);
        let context = context.map_err(|e| Failure::BadContext(e.0.to_owned()))?;
        self.check_context(&context).map_err(|why| Failure::BadContext(why.to_owned()))?;
        Ok(context)
    }

    /// The time to live of a put, with the default of its bucket or the cluster in place of none.
    fn ttl_of(&self, put: &Put) -> Result<u64, Failure> {
        let settings = &self.shared.settings;
        let of_bucket = || settings.buckets.get(&put.key.bucket_name())?.default_ttl_ms;
        let ttl_ms = put.ttl_ms.or_else(of_bucket).unwrap_or(settings.default_ttl_ms);
        if ttl_ms == 0 || put.value.is_none() {
            return Ok(0);
        }
        if ttl_ms > TTL_MS_MAX {
            return Err(Failure::InvalidArgument(format!(
                "ttl_ms: it is {ttl_ms}; allowed is at most {TTL_MS_MAX}, a hundred years"
            )));
        }
        let mut members = self.shared.layout.iter().flat_map(|layout| &layout.members);
        match members.find(|member| self.shared.runs_old_release(member.incarnation)) {
            None => Ok(ttl_ms),
            // A default that comes with an upgrade must not stop all puts until the last node has it.
            Some(_) if put.ttl_ms.is_none() => Ok(0),
            Some(old) => Err(Failure::InvalidArgument(format!(
                "ttl_ms: {} runs a release whose values cannot expire; upgrade all nodes first",
                old.name
            ))),
        }
    }

    /// Refuses a context that covers writes which were never made. Anybody can compute the checksum
    /// of a token, and such a context would hide the writes that are made next. How many writers it
    /// may name depends on what replicas know, so the coordinator checks that later. A writer need not be a
    /// member: it may have left, or have joined in a version that this node has not heard of.
    fn check_context(&self, context: &Context) -> Result<(), &'static str> {
        for (actor, top) in &context.0 {
            if actor.incarnation == self.shared.me() && self.minting.is_coming(actor.epoch) {
                return Err("it covers writes of this node that were never made");
            }
            if *top > COUNTER_MAX {
                return Err("it covers more writes than can have been made");
            }
        }
        Ok(())
    }

    /// The owners that this node suspects, if the quorum cannot be reached in time without them.
    /// They may only be slow: where nodes share a disk, it can stop all of them for a second.
    pub(crate) fn last_hopes(
        &self,
        owners: Vec<Incarnation>,
        quorum: &Quorum,
        waiting: &Waiting,
        here: impl IntoIterator<Item = (Incarnation, Option<Incarnation>)>,
    ) -> Vec<Incarnation> {
        if quorum.is_reached_with(waiting.hopeful().chain(here)) {
            return Vec::new();
        }
        let may_help = |owner: &Incarnation| !waiting.waits_for(*owner) && self.shared.peers.may_be_slow(*owner);
        owners.into_iter().filter(may_help).collect()
    }

    /// Lets the operations that wait for `peer` turn to other nodes. Forwards to it fail.
    pub(crate) fn on_peer_lost(&mut self, store: &mut dyn Store, peer: Incarnation) -> Result<(), StoreError> {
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

    /// The number of operations whose client still waits.
    pub(crate) fn in_flight(&self) -> usize {
        self.operations().saturating_sub(self.answered.len())
    }

    /// The number of all operations for clients, answered or not.
    pub(crate) fn operations(&self) -> usize {
        self.fetches.len()
            + self.puts.len()
            + self.forwards.count()
            + self.lead.in_flight()
            + self.reaping.paused_count()
    }

    /// Whether the node takes no further request: too many clients wait, or far too many operations
    /// go on for the sake of a slow replica.
    pub(crate) fn is_overloaded(&self) -> bool {
        let most = self.shared.settings.in_flight_max as usize;
        self.in_flight() >= most || self.operations() >= most.saturating_mul(ANSWERED_FACTOR)
    }
}
