//! The leader of a cluster that has one: it orders all writes, and answers the strict reads. See
//! `docs/design.md`, Leader.
//!
//! - The layout names the leader, and the members choose it as they choose every layout (`chain`). A new
//!   leader is a new row, so a replica refuses whoever leads by an older version (`rows`).
//! - If a majority has not heard the leader for a while (`lead/heartbeat`), one of them proposes itself. A full
//!   leader asks another member to.
//! - The *winner* of a state is its newest dot, by term, boot, epoch and counter. Others are left-overs of
//!   earlier leaders, and the next write covers them.
//! - The leader works on one request for a key at a time (`lead/task`). Before it shows a winner that
//!   another boot wrote, it writes that value again. Otherwise two unfinished writes of two old leaders
//!   could surface one after the other.
//!
//! A put goes through these steps:
//! 1. Any node forwards it to the leader, or keeps it while there is none (`lead/follow`).
//! 2. The leader reads a majority, unless it wrote the key last. It compares the put's context with the winner
//!    (`lead/version`).
//! 3. It mints a dot in its *term*, which is the version of the layout that named it. The ids of the covered puts
//!    travel with the write, so that late retries are recognised (`lead/lineage`).
//! 4. It answers when a majority has the write on disk, and remembers who lacks it (`lead/catch_up`).
//!
//! Invariant: what a strict answer shows is on the disks of a majority, in the term of that answer.
//! Not here: clusters whose leader nobody votes for (`lead/unvoted`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::data::causality::State;
use crate::data::minting::Minting;
use crate::placement::layout::Leader;
use crate::serve::coordinator::Forwards;
use crate::shared::Shared;
use crate::shared::effect::Origin;
use crate::shared::message::Message;
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

mod answer;
mod catch_up;
mod expiry;
mod follow;
mod heartbeat;
mod lineage;
mod request;
mod task;
mod unvoted;
mod version;
use catch_up::CatchUps;
pub(crate) use expiry::tombstone_for;
pub(crate) use follow::hand_over;
use heartbeat::{Heartbeats, RootOf};
pub(crate) use request::{Task, What};
use task::Op;
pub(crate) use version::from_token;

/// How long this node does not hear the leader before it wants to lead, and how much longer at most. Two that
/// wait equally long could outvote each other.
const ELECTION_TIMEOUT_MS: (u64, u64) = (600, 900);
/// How many keys the leader remembers as its own. It reads others before it writes them.
const OWN_KEYS_MAX: usize = 65_536;

/// What a node knows as the leader of its cluster, or as a follower of it.
#[derive(Debug, Default)]
pub(crate) struct Lead {
    ops: BTreeMap<u64, Op>,
    /// The operation on each key that is being worked on.
    busy: BTreeMap<Key, u64>,
    /// The requests that wait for their key, in order, and how many they are.
    waiting: BTreeMap<Key, VecDeque<Task>>,
    waiting_count: usize,
    /// Keys whose newest write this leader knows, because it was its own and succeeded.
    own: BTreeSet<Key>,
    /// When this boot learnt of the present term.
    term_since: Time,
    catch_ups: CatchUps,
    heartbeats: Heartbeats,
    /// Requests that wait for a leader, and when they are tried again.
    parked: Vec<Task>,
    retry_at: Time,
    /// Since when this node does not hear the leader.
    lost_since: Option<Time>,
    /// When a full leader next asks another member to take over.
    resign_at: Time,
    /// Since when this node reaches too few others for any leader.
    alone_since: Option<Time>,
}

impl Lead {
    /// How many requests are under way, or wait.
    pub(crate) fn in_flight(&self) -> usize {
        self.ops.len() + self.waiting_count + self.parked.len()
    }

    /// How many requests wait for a leader.
    pub(crate) fn parked_count(&self) -> usize {
        self.parked.len()
    }

    /// Whether this operation is one of the leader.
    pub(crate) fn has(&self, op: u64) -> bool {
        self.ops.contains_key(&op) || self.catch_ups.has(op)
    }

    /// The keys of all requests that are under way, or wait.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.busy.keys().chain(self.parked.iter().map(|task| &task.key))
    }

    /// The states for which the leader collects a majority.
    pub(crate) fn states_under_way(&self) -> impl Iterator<Item = (&Key, &State)> {
        self.ops.values().filter_map(Op::state_under_way)
    }

    /// The key was reaped or healed. The next put reads it first, because another member may have another record.
    pub(crate) fn forget(&mut self, key: &Key) {
        self.own.remove(key);
    }

    fn know(&mut self, key: Key) {
        if self.own.len() >= OWN_KEYS_MAX {
            self.own.clear();
        }
        self.own.insert(key);
    }

    /// Another leader may be in office than `before`. What was asked of that one is asked of the new one.
    pub(crate) fn begin_term(
        &mut self,
        shared: &mut Shared,
        minting: &mut Minting,
        forwards: &mut Forwards,
        before: Option<Leader>,
    ) {
        let Some(leader) = shared.leader().filter(|leader| Some(*leader) != before) else { return };
        self.lost_since = None;
        if !planted(Bug::PutOutlivesItsTerm) {
            // Other nodes ask the next leader by themselves, also for what waits for a damaged record here.
            self.parked.retain(|task| matches!(task.origin, Origin::Client(_)));
            let own = self.end_tasks(shared);
            let forwarded = forwards.take_back_tasks(shared);
            own.into_iter().chain(forwarded).for_each(|task| self.park(shared, task));
        }
        self.retry_at = shared.now();
        self.catch_ups.clear().into_iter().for_each(|op| shared.timers.remove(Owner::Lead.op(op)));
        self.forget_heard(shared, before.is_some_and(|before| before.incarnation == shared.me()));
        if leader.incarnation == shared.me() {
            minting.begin_term(leader.term);
        }
    }

    /// Listens for the leader, and looks for a new one if it is gone. Returns whether this node should propose
    /// itself.
    pub(crate) fn watch(
        &mut self,
        shared: &mut Shared,
        minting: &mut Minting,
        forwards: &mut Forwards,
        root_of: &RootOf,
        leader: Leader,
    ) -> bool {
        self.ask_members_about_leader(shared, root_of);
        self.note_isolation(shared);
        let is_lost = self.has_leader_timed_out(shared, leader);
        if leader.is_unsafe {
            self.choose_unvoted(shared, minting, forwards, is_lost);
        } else if is_lost && self.is_leader_lost(shared) && !shared.is_stopping {
            self.lost_since = Some(shared.now());
            return true;
        } else if leader.incarnation == shared.me()
            && shared.now() >= self.resign_at
            && let Some(successor) = self.successor(shared)
        {
            self.resign_at = shared.now().plus(ELECTION_TIMEOUT_MS.0);
            shared.outbox.send(Release::Now, successor, Message::LeadTake);
        }
        false
    }

    /// Whether this node has not heard the leader for long enough.
    fn has_leader_timed_out(&mut self, shared: &Shared, leader: Leader) -> bool {
        if self.hears_leader(shared) {
            self.lost_since = None;
            return false;
        }
        let now = shared.now();
        if self.lost_since.is_none() {
            self.lost_since = Some(now);
            self.ask_who_hears(shared);
        }
        let timeout_ms = ELECTION_TIMEOUT_MS.0 + shared.mixed(leader.term) % ELECTION_TIMEOUT_MS.1;
        // A sick node lets all others go first.
        let delay_ms = if shared.health().is_sick() { ELECTION_TIMEOUT_MS.1 } else { 0 };
        self.lost_since.is_some_and(|since| now >= since.plus(timeout_ms + delay_ms))
    }
}
