//! Heartbeats. The nodes of a cluster with a leader ask each other all the time who hears the leader, and how old
//! the data of a follower is.
//!
//! A node says that it misses nothing that was acknowledged before some moment. Two things prove that:
//! - *Since the leader took over*, it sent everything that it acknowledged, and it knows what this node has
//!   not confirmed (`catch_up`).
//! - *Before that*, whatever was acknowledged is on a majority. So this node once compares the roots of its
//!   hash trees with those of so many members that they are a majority together.
//!
//! Invariant: all times are by the clock of the node that asks. So no clock has to agree with another.
//! Not here: what happens if nobody hears the leader (`lead`).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};

use super::Lead;
use crate::base::id::{Incarnation, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::placement::layout::Leader;
use crate::shared::Shared;
use crate::shared::effect::Health;
use crate::shared::message::{LeadTell, Message};
use crate::shared::outbox::Release;

/// How often a node asks.
const ASK_MS: u64 = 200;
/// A leader that has not answered for so long is not heard any more. It is longer than the second for which
/// a busy disk can hold up all answers.
const SILENCE_MS: u64 = 1_500;
/// While its sync has lasted so long, the leader also answers at once.
const SLOW_SYNC_MS: Range<u64> = ASK_MS..1_000;
/// Partitions that have been open for so long differ. So they are repaired, and not only compared.
const OPEN_MS: u64 = 400;
/// How many hash trees one question compares.
const ROOTS_MAX: usize = 1_024;

/// Returns the root of a partition's hash tree, once that is built.
pub(super) type RootOf<'a> = dyn Fn(PartitionId) -> Option<u64> + 'a;

/// What one node has heard from the others in this term.
#[derive(Debug, Default)]
pub(super) struct Heartbeats {
    next_ask: Time,
    /// When this node asked the newest question that each member has answered.
    heard: BTreeMap<Incarnation, Time>,
    /// The members that do not hear the leader either.
    suspecting: BTreeSet<Incarnation>,
    /// Partitions in which older writes may be missing here, with the members that have the same data.
    open: BTreeMap<PartitionId, BTreeSet<Incarnation>>,
    /// When they were opened. Answers to earlier questions prove nothing.
    opened_at: Time,
    /// The last partition that a question named.
    cursor: PartitionId,
    /// The leader's books of this node. If they change, the leader has lost track of it.
    books: u64,
    /// This node misses nothing that was acknowledged before this time.
    complete_at: Option<Time>,
}

impl Lead {
    /// Begins anew, because a new leader knows nothing of what this node has. `has_led`: this node was the
    /// last leader.
    pub(super) fn forget_heard(&mut self, shared: &Shared, has_led: bool) {
        let now = shared.now();
        let others = shared.other_members();
        // Order: this looks at who was heard until now.
        let complete_at = match has_led && self.heartbeats.open.is_empty() {
            true => Some(self.confirmed_at(shared)),
            false => self.heartbeats.complete_at,
        };
        // Each member has some time to answer. Without votes, nobody else looks after that: a leader that is
        // cut off would be taken for heard again at once.
        let is_unsafe = shared.leader().is_some_and(|leader| leader.is_unsafe);
        let last = std::mem::take(&mut self.heartbeats.heard);
        let heard = |member| last.get(&member).copied().filter(|_| is_unsafe).unwrap_or(now);
        let heard = others.into_iter().map(|member| (member, heard(member))).collect();
        self.heartbeats = Heartbeats { heard, complete_at, next_ask: now, ..Heartbeats::default() };
        self.open_partitions(shared);
    }

    fn open_partitions(&mut self, shared: &Shared) {
        let partitions = shared.layout.as_ref().map_or(0, |layout| layout.partitions);
        let is_alone = shared.majority_of_members() <= 1;
        let heartbeats = &mut self.heartbeats;
        heartbeats.opened_at = shared.outbox.now;
        heartbeats.open = match is_alone {
            true => BTreeMap::new(),
            false => (0..partitions).map(|partition| (PartitionId(partition), BTreeSet::new())).collect(),
        };
    }

    /// Whether this node leads, or has heard the leader lately.
    pub(super) fn hears_leader(&self, shared: &Shared) -> bool {
        let Some(Leader { incarnation: leader, .. }) = shared.leader() else { return false };
        leader == shared.me() || (shared.peers.is_reachable(leader) && self.hears(shared, leader))
    }

    /// Whether a member has answered a question of the last moments.
    pub(super) fn hears(&self, shared: &Shared, member: Incarnation) -> bool {
        let heard = self.heartbeats.heard.get(&member).copied().unwrap_or_default();
        shared.now() < heard.plus(SILENCE_MS)
    }

    /// Whether this node leads, and a majority has confirmed that lately.
    pub(crate) fn leads(&self, shared: &Shared) -> bool {
        let is_leader = shared.leader().is_some_and(|leader| leader.incarnation == shared.me());
        is_leader && shared.now() < self.confirmed_at(shared).plus(SILENCE_MS)
    }

    /// Whether a majority does not hear the leader, this node included.
    pub(super) fn is_leader_lost(&self, shared: &Shared) -> bool {
        self.heartbeats.suspecting.len() + 1 >= shared.majority_of_members()
    }

    /// This node has just lost the leader, and wants to know who else has.
    pub(super) fn ask_who_hears(&mut self, shared: &Shared) {
        self.heartbeats.suspecting.clear();
        self.heartbeats.next_ask = shared.now();
    }

    /// When the next questions are due, if the cluster has a leader.
    pub(crate) fn wake(&self, shared: &Shared) -> Option<Time> {
        let parked = (!self.parked.is_empty()).then_some(self.retry_at);
        let ask = shared.leader().filter(|_| shared.not_ready().is_none()).map(|_| self.heartbeats.next_ask);
        ask.into_iter().chain(parked).min()
    }

    /// Asks the leader whether it is there. Asks the others too if this node leads, has lost the leader, or
    /// does not know what it lacks.
    pub(super) fn ask_members_about_leader(&mut self, shared: &mut Shared, root_of: &RootOf) {
        let now = shared.now();
        let Some(leader) = shared.leader().filter(|_| now >= self.heartbeats.next_ask) else { return };
        self.heartbeats.next_ask = now.plus(ASK_MS);
        let is_for_all = leader.incarnation == shared.me()
            || leader.is_unsafe
            || self.lost_since.is_some()
            || !self.heartbeats.open.is_empty();
        for to in shared.other_members().into_iter().filter(|to| is_for_all || *to == leader.incarnation) {
            let roots = self.open_roots(root_of, to);
            shared.outbox.send(Release::Now, to, Message::LeadAsk { at: now, roots });
        }
    }

    /// Writes that this node has missed while it was away, or that an earlier leader did not bring to an end,
    /// reach it only by anti-entropy. Returns the partitions to repair before the next questions, and with whom.
    pub(crate) fn to_repair(
        &self,
        shared: &Shared,
        leader: Incarnation,
    ) -> Option<(Vec<PartitionId>, Vec<Incarnation>)> {
        let Heartbeats { open, opened_at, next_ask, .. } = &self.heartbeats;
        if open.is_empty() || shared.now() < opened_at.plus(OPEN_MS).max(*next_ask) {
            return None;
        }
        let peers = if leader == shared.me() { shared.other_members() } else { vec![leader] };
        Some((open.keys().copied().take(ROOTS_MAX).collect(), peers))
    }

    /// The roots of open partitions that `peer` has not compared yet. Each question goes on where the last
    /// one stopped.
    fn open_roots(&mut self, root_of: &RootOf, peer: Incarnation) -> Vec<(PartitionId, u64)> {
        let Heartbeats { open, cursor, .. } = &mut self.heartbeats;
        let following = open.range((Bound::Excluded(*cursor), Bound::Unbounded)).chain(open.range(..=*cursor));
        let unknown = following.filter(|(_, agreed)| !agreed.contains(&peer));
        let roots = unknown.filter_map(|(partition, _)| Some((*partition, root_of(*partition)?)));
        let roots: Vec<(PartitionId, u64)> = roots.take(ROOTS_MAX).collect();
        if open.len() > ROOTS_MAX {
            *cursor = roots.last().map_or(*cursor, |(partition, _)| *partition);
        }
        roots
    }

    pub(crate) fn on_ask(
        &self,
        shared: &mut Shared,
        root_of: &RootOf,
        from: Incarnation,
        at: Time,
        roots: &[(PartitionId, u64)],
    ) {
        let Some(leader) = shared.leader().filter(|_| shared.not_ready().is_none() && !shared.is_stopping) else {
            return;
        };
        let is_same = |(partition, root): &&(PartitionId, u64)| root_of(*partition) == Some(*root);
        // A node that still copies a partition is no part of a majority for it.
        let both_read =
            |partition: &PartitionId| [from, shared.me()].iter().all(|node| shared.is_primary(*partition, *node));
        let same = roots.iter().filter(is_same).map(|(partition, _)| *partition).filter(both_read).collect();
        let books =
            (leader.incarnation == shared.me()).then(|| (self.books_of(shared, from), self.lag_of(shared, from)));
        // Under load, the answer below waits for two syncs. A leader whose disk is only slow must be heard sooner.
        let is_stalled = shared.health() == Health::Stalled && !planted(Bug::StalledLeaderHeard);
        let is_only_slow = SLOW_SYNC_MS.contains(&shared.sync_wait_ms()) && !is_stalled;
        if books.is_some() && is_only_slow && !planted(Bug::SlowLeaderReplaced) {
            let sign = LeadTell { at, hears_leader: true, books: None, same: Vec::new() };
            shared.outbox.send(Release::Now, from, Message::LeadTell(sign));
        }
        let report = LeadTell { at, hears_leader: self.hears_leader(shared), books, same };
        // Order: the answer waits for the disk. A leader whose disk stands still is not heard.
        shared.outbox.send(Release::AfterSync, from, Message::LeadTell(report));
    }

    /// Names the books of a follower. A restart of the leader opens new ones.
    fn books_of(&self, shared: &Shared, follower: Incarnation) -> u64 {
        let term = shared.leader().map_or(0, |leader| leader.term);
        shared.mixed(term).wrapping_add(self.catch_ups.losses(follower))
    }

    /// For how long a follower may have missed something that was acknowledged.
    fn lag_of(&self, shared: &Shared, follower: Incarnation) -> u64 {
        if planted(Bug::FollowerNeverLags) {
            return 0;
        }
        let confirmed = self.confirmed_at(shared);
        let since = self.catch_ups.oldest(follower).map_or(confirmed, |oldest| oldest.min(confirmed));
        since.until(shared.now())
    }

    /// At this time a majority still followed this leader. So nobody else had acknowledged a write.
    fn confirmed_at(&self, shared: &Shared) -> Time {
        let Some(others) = shared.majority_of_members().checked_sub(2) else { return shared.now() };
        if planted(Bug::LostMajorityIgnored) {
            return shared.now();
        }
        let mut heard: Vec<Time> = self.heartbeats.heard.values().copied().collect();
        heard.sort_unstable_by(|a, b| b.cmp(a));
        heard.get(others).copied().unwrap_or_default()
    }

    pub(crate) fn on_report(&mut self, shared: &Shared, from: Incarnation, report: LeadTell) {
        let LeadTell { at, hears_leader, books, same } = report;
        let Some(leader) = shared.leader() else { return };
        let majority = shared.majority_of_members();
        let heartbeats = &mut self.heartbeats;
        if let Some(heard) = heartbeats.heard.get_mut(&from) {
            *heard = at.max(*heard);
        }
        match hears_leader {
            true => heartbeats.suspecting.remove(&from),
            false => heartbeats.suspecting.insert(from),
        };
        let reported = books.filter(|_| from == leader.incarnation);
        if let Some((books, _)) = reported
            && books != heartbeats.books
        {
            heartbeats.books = books;
            self.open_partitions(shared);
        }
        let heartbeats = &mut self.heartbeats;
        for partition in same.into_iter().filter(|_| at > heartbeats.opened_at) {
            if let Some(agreed) = heartbeats.open.get_mut(&partition) {
                agreed.insert(from);
                if agreed.len() + 1 >= majority {
                    heartbeats.open.remove(&partition);
                }
            }
        }
        if let Some((_, lag_ms)) = reported
            && heartbeats.open.is_empty()
        {
            let complete_at = Time(at.0.saturating_sub(lag_ms));
            heartbeats.complete_at = Some(heartbeats.complete_at.map_or(complete_at, |known| known.max(complete_at)));
        }
    }

    /// What is stored here misses nothing that was acknowledged longer ago than this. `None`: nobody knows.
    pub(crate) fn age_ms(&self, shared: &Shared) -> Option<u64> {
        let is_leader = shared.leader()?.incarnation == shared.me();
        let complete_at = match is_leader && self.heartbeats.open.is_empty() {
            true => Some(self.confirmed_at(shared)),
            false => self.heartbeats.complete_at,
        };
        complete_at.map(|at| at.until(shared.now()))
    }
}
