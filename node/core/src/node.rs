//! The one loop of a node. It steps inputs against the store, commits once a batch, and holds back
//! every effect that must wait for the disk.
//!
//! Invariant: an effect that may reveal store data leaves only when the newest commit it could have
//! seen is synced. That is the commit of its own batch, or an earlier one if the batch wrote
//! nothing. The read of one record waits only for the last change of that record (`Shared::read_gate`).
//!
//! Effects that reveal no such data leave at once: SWIM messages, read requests, forwards, deadline
//! errors, and refusals. So does the `Replicate` of a fresh put by its own coordinator, so that a
//! put waits for the slower of the local and the remote syncs, not for both in a row. That is safe
//! because a write event that a crash loses here is never minted again (`minting`), and because the
//! coordinator counts its own copy only once it is synced.
//!
//! Nothing at all leaves before the commit with this boot's count is synced.
//!
//! This file has this rule and the loop. `node/inbound` hands each message to its protocol, and
//! `node/operations` each timer, sync and answer to its operation. See `docs/design.md`, Durability.
//!
//! A protocol owns its state. It borrows `Shared`, or `Replica` if it writes records, and returns what other
//! protocols must hear. `node/leader`, `node/rebalancing` and `node/reaping` pass that on. Only
//! `coordinator`, `replica`, `bootstrap`, `backup` and `admin` have methods of `Node` in files of their own.

mod inbound;
mod leader;
mod operations;
mod preload;
mod reads;
mod reaping;
mod rebalancing;
mod requests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::base::id::{CommitNo, Incarnation, Process};
use crate::base::planted::{Bug, planted};
use crate::base::quota::UserQuota;
use crate::base::recent::Recent;
pub use crate::base::settings::Settings;
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::cluster::backup;
use crate::cluster::bootstrap::settings_by_layout;
use crate::cluster::change::LayoutChanges;
use crate::cluster::fence::RollbackFence;
use crate::cluster::rebalancing::Rebalancing;
use crate::cluster::survey::Surveys;
use crate::data::applied::Covered;
use crate::data::minting::Minting;
use crate::placement::layout::Layout;
use crate::placement::membership::Membership;
use crate::repair::antientropy::AntiEntropy;
use crate::repair::eviction::Eviction;
use crate::repair::healing::Healing;
use crate::repair::hints::Hints;
use crate::repair::reap::Reaping;
use crate::repair::reclaim::Reclaiming;
use crate::repair::regions::Regions;
use crate::serve::admission::DiskAdmission;
use crate::serve::catch_up::CatchUps;
use crate::serve::coordinator::{FetchOp, Forwards, PutOp, ReadBatches};
use crate::serve::handover::Handover;
use crate::serve::hedge::Hedge;
use crate::serve::lead::{self, Lead};
use crate::serve::listing::Listings;
use crate::serve::quotas::Quotas;
use crate::serve::watch::Watches;
use crate::shared::Shared;
use crate::shared::effect::{BackupHold, Effect, Health, Input, Request};
use crate::shared::learned::Learned;
use crate::shared::operation::Operation;
use crate::shared::outbox::{Outbox, Release};
use crate::shared::peers::Peers;
pub use preload::{Preload, Preloaded};
pub use reads::{Reads, Wanted};

/// About the most that one tick writes to remove old deduplication records.
const DEDUP_RECORDS_REMOVAL_BYTES: usize = 16 << 10;

/// One node's protocol state. Drive it with [`Node::run_batch`] and [`Node::synced`].
pub struct Node {
    pub(crate) shared: Shared,
    pub(crate) fence: RollbackFence,
    pub(crate) minting: Minting,
    pub(crate) covered: Covered,
    pub(crate) changes: LayoutChanges,
    pub(crate) lead: Lead,
    pub(crate) rebalancing: Rebalancing,
    pub(crate) reaping: Reaping,
    eviction: Eviction,
    reclaiming: Reclaiming,
    pub(crate) regions: Regions,
    pub(crate) surveys: Surveys,
    pub(crate) listings: Listings,
    pub(crate) watches: Watches,
    pub(crate) handover: Handover,
    pub(crate) catch_ups: CatchUps,
    pub(crate) hints: Hints,
    pub(crate) antientropy: AntiEntropy,
    pub(crate) healing: Healing,
    pub(crate) fetches: BTreeMap<u64, Box<FetchOp>>,
    pub(crate) read_batches: ReadBatches,
    pub(crate) puts: BTreeMap<u64, Box<PutOp>>,
    pub(crate) forwards: Forwards,
    /// The newest forwards that arrived here, to recognise one that the network doubled.
    pub(crate) forwarded_here: Recent<(Incarnation, u64)>,
    /// Operations whose client has its answer, and which go on until every replica has the write or
    /// the repair.
    pub(crate) answered: BTreeSet<u64>,
    pub(crate) hedge: Hedge,
    pub(crate) admission: DiskAdmission,
    pub(crate) quotas: Quotas,
    /// The operations that wait for the sync of a commit.
    pub(crate) local_acks: VecDeque<(CommitNo, Operation)>,
    /// The effects that wait for the sync of a commit.
    pub(crate) held: Vec<(CommitNo, Effect)>,
}

impl Node {
    /// Opens the node on its store. This raises the boot count, reads the layout and what is
    /// remembered of each peer, and counts the hints.
    ///
    /// No effect leaves before the caller has synced that commit and called [`Node::synced`].
    /// Errors: the store failed.
    pub fn open(settings: Settings, store: &mut dyn Store, now: Time) -> Result<Node, StoreError> {
        let settings = settings_by_layout(settings, store)?;
        let commit_at_boot = store.last_commit();
        let minting = Minting::boot(settings.incarnation, settings.seed, store)?;
        let fence = RollbackFence::open(store, minting.boot, settings.seed, commit_at_boot)?;
        let process = Process { boot: minting.boot, nonce: settings.seed };
        let mut node = Node {
            covered: Covered::open(store, &settings, now)?,
            hints: Hints::open(store, &settings)?,
            antientropy: AntiEntropy::new(&settings),
            reaping: Reaping::new(&settings, now),
            quotas: Quotas::new(&settings.buckets),
            shared: Shared::new(settings, Outbox::new(process, commit_at_boot, now), Peers::open(store)?),
            minting,
            fence,
            changes: LayoutChanges::default(),
            lead: Lead::default(),
            healing: Healing::default(),
            eviction: Eviction::default(),
            reclaiming: Reclaiming::default(),
            rebalancing: Rebalancing::default(),
            regions: Regions::default(),
            surveys: Surveys::default(),
            listings: Listings::default(),
            watches: Watches::default(),
            handover: Handover::default(),
            catch_ups: CatchUps::default(),
            fetches: BTreeMap::new(),
            read_batches: ReadBatches::default(),
            puts: BTreeMap::new(),
            forwards: Forwards::default(),
            forwarded_here: Recent::default(),
            answered: BTreeSet::new(),
            hedge: Hedge::default(),
            admission: DiskAdmission::default(),
            local_acks: VecDeque::new(),
            held: Vec::new(),
        };
        node.shared.learned = Learned::open(store, process.boot)?;
        node.shared.hold = BackupHold::load(store)?;
        node.shared.halted = RollbackFence::why_halted(store)?;
        node.reaping.load_mark(store, &mut node.shared)?;
        node.load_layout(store)?;
        node.rebalancing.load(store, &mut node.shared)?;
        node.regions.load(store, &mut node.shared)?;
        node.plan_trees();
        node.changes.load(store, &node.shared)?;
        if node.shared.restoring().is_some() {
            // The reason stays on the disk until the restore is done, because that may be given up.
            node.shared.halted = None;
            node.reaping.check_restore_floor(store)?;
        }
        node.shared.boot_commit = store.commit()?;
        if let Some(why) = node.shared.halted.clone() {
            node.shared.outbox.push(Release::Now, Effect::Halt(why));
        }
        Ok(node)
    }

    /// Steps `inputs` at `now` and commits once. Returns the effects that may leave at once, and
    /// the number of the newest commit.
    ///
    /// The caller makes that commit durable and then calls [`Node::synced`].
    /// Errors: the store failed, and the node must stop.
    pub fn run_batch(
        &mut self,
        store: &mut dyn Store,
        now: Time,
        inputs: impl IntoIterator<Item = Input>,
    ) -> Result<(Vec<Effect>, CommitNo), StoreError> {
        self.shared.outbox.now = self.shared.now().max(now);
        self.shared.assess_health(self.admission.health());
        self.reaping.begin_batch(&self.shared);
        self.read_batches.begin_batch(&self.shared);
        self.covered.do_nodes_repeat = !self.read_batches.is_available;
        for input in inputs {
            self.step(store, input)?;
            for early in self.rebalancing.take_early(&self.shared) {
                self.step(store, early)?;
            }
        }
        for waiting in self.reaping.take_resumed(self.shared.now()) {
            self.begin_request(store, waiting)?;
        }
        for (token, get) in self.watches.take_due(&self.shared, store) {
            self.on_client(store, token, true, self.shared.now(), Request::Get(get))?;
        }
        for (origin, merge) in self.regions.take_merges(store, &mut self.shared, &mut self.reaping) {
            self.start_put(store, origin, self.shared.now(), merge)?;
        }
        self.read_batches.end_batch(&mut self.shared, &self.hedge);
        self.heal(store)?;
        self.regions.end_batch(store, &mut self.shared, &mut self.reaping);
        self.surveys.end_batch(store, &mut self.shared);
        self.watches.interests.notify(&mut self.shared);
        self.covered.save(store);
        let commit = store.commit()?;
        self.shared.watch_sync(commit);
        self.reaping.end_batch(&self.shared, commit);
        for (op, gate) in std::mem::take(&mut self.shared.opened) {
            let gate = gate.unwrap_or(commit);
            self.set_gate(op, gate);
            self.local_acks.insert(self.local_acks.partition_point(|(other, _)| *other <= gate), (gate, op));
        }
        self.count_local_acks();
        let mut leaving = self.release(commit);
        self.watches.answer(&self.shared, &mut leaving);
        Ok((leaving, commit))
    }

    /// Notes that `commit` and all commits before it are durable. Returns the effects that waited
    /// for this.
    pub fn synced(&mut self, commit: CommitNo) -> Vec<Effect> {
        self.shared.outbox.synced = self.shared.outbox.synced.max(commit);
        let synced = self.shared.outbox.synced;
        let due = self.held.extract_if(.., |(at, _)| *at <= synced).map(|(_, effect)| effect);
        let is_halted = self.shared.halted.is_some();
        let mut leaving: Vec<Effect> = due.filter(|effect| !is_halted || may_leave_halted(effect)).collect();
        self.count_local_acks();
        leaving.extend(self.release(synced));
        self.watches.answer(&self.shared, &mut leaving);
        leaving
    }

    /// The latest time at which the node wants its next `Tick`.
    pub fn next_wake(&self) -> Time {
        let operation = self.shared.timers.next().filter(|_| !planted(Bug::NoWakeForDeadlines));
        let housekeeping = self
            .antientropy
            .next_wake(self.shared.now())
            .min(self.shared.now().plus(self.shared.settings.probe_interval_ms));
        let housekeeping = self.handover.wake().map_or(housekeeping, |at| at.min(housekeeping));
        // A timer that no tick runs would stay due, and keep the driver busy.
        if !self.runs_timers() && !planted(Bug::HaltedNodeSpins) {
            return housekeeping;
        }
        let swim = self.shared.peers.membership.as_ref().and_then(Membership::next_timer);
        [
            operation,
            swim,
            self.changes.wake(&self.shared).filter(|_| !planted(Bug::NoWakeForVotes)),
            self.lead.wake(&self.shared).filter(|_| !planted(Bug::NoWakeForHeartbeats)),
            self.watches.wake(&self.shared).filter(|_| !planted(Bug::NoWakeForWatches)),
            self.regions.wake(&self.shared),
            self.surveys.wake(&self.shared),
            self.eviction.wake(&self.shared),
            self.reclaiming.wake(&self.shared),
            self.rebalancing.wake(&self.shared, &self.admission),
            self.reaping.wake(&self.shared, &self.admission),
        ]
        .into_iter()
        .flatten()
        .chain(self.quotas.wake(&self.shared))
        .chain(self.healing.wake(&self.shared))
        .fold(housekeeping, Time::min)
    }

    /// Follows the wall clock, which may be set while the driver's time goes on evenly. See
    /// [`Settings::wall_at_zero_ms`].
    pub fn set_wall_at_zero(&mut self, wall_ms: u64) {
        self.shared.settings.wall_at_zero_ms = wall_ms;
    }

    /// The count of this boot. The first boot of a data directory is 1.
    pub fn boot(&self) -> u32 {
        self.minting.boot
    }

    /// What tells this run from all others of its incarnation.
    pub fn process(&self) -> Process {
        Process { boot: self.minting.boot, nonce: self.shared.settings.seed }
    }

    /// Notes whether the driver keeps this node from its peers, because it does not run at its address.
    pub fn set_displaced(&mut self, is_displaced: bool) {
        self.shared.is_displaced = is_displaced;
    }

    /// The layout this node uses, if it has one.
    pub fn layout(&self) -> Option<&Layout> {
        self.shared.layout.as_ref()
    }

    /// Its [`Layout::ring_version`], or 0.
    pub fn ring_version(&self) -> u64 {
        self.shared.ring_version
    }

    /// What this node knows of the space on disks.
    pub fn admission(&self) -> &DiskAdmission {
        &self.admission
    }

    /// Notes how many bytes are free on the volume now, and how many must stay free.
    pub fn look_at_disk(&mut self, free: u64, limit: u64) {
        self.admission.look(free, limit);
    }

    /// Notes how many bytes the log still takes for certain. That is `u64::MAX` while the volume has space.
    pub fn look_at_log(&mut self, space_bytes: u64) {
        self.admission.log.look(space_bytes);
    }

    /// Notes how much memory the index of the store takes now, and how much it may take.
    pub fn look_at_index(&mut self, bytes: u64, bytes_max: u64) {
        self.admission.index.look(bytes, bytes_max);
    }

    /// Replaces the quotas of users. Those of buckets are among the settings.
    pub fn set_user_quotas(&mut self, users: &[UserQuota]) {
        self.quotas.set_users(users);
    }

    /// Whether the node takes client requests: it has a layout that names it, has passed the
    /// rollback fence, and is not stopping.
    pub fn is_serving(&self) -> bool {
        !self.shared.is_stopping && self.shared.not_ready().is_none()
    }

    /// How well the node can work.
    pub fn health(&self) -> Health {
        self.shared.health()
    }

    /// Whether balancers should send clients to other nodes, because this one is sick or about to leave.
    /// A node that is cut off cannot know that.
    pub fn should_drain(&self) -> bool {
        self.is_leaving() || self.shared.is_sick_and_dispensable()
    }

    /// Whether this node has handed everything over, and will soon leave its cluster.
    pub fn is_leaving(&self) -> bool {
        self.rebalancing.is_draining()
    }

    /// Whether this data directory can never serve again, because it was rolled back or has left its cluster.
    pub fn is_spent(&self) -> bool {
        self.shared.halted.is_some() || self.rebalancing.is_retired()
    }

    /// Stops taking client requests, and ends all watches. Operations under way go on until [`Node::is_idle`]; then call
    /// [`Node::finish`].
    pub fn begin_stop(&mut self) {
        if !std::mem::replace(&mut self.shared.is_stopping, true) {
            lead::hand_over(&mut self.shared);
            self.watches.end_all(&mut self.shared);
            self.handover.begin_stop(&mut self.shared);
        }
    }

    /// Whether no operation is under way.
    pub fn is_idle(&self) -> bool {
        self.operations() == 0 && self.handover.wake().is_none()
    }

    /// Writes what was last seen of the peers as the last commit. Nothing may be stepped afterwards.
    pub fn finish(&mut self, store: &mut dyn Store) -> Result<CommitNo, StoreError> {
        self.shared.peers.save(store);
        store.commit()
    }

    fn count_local_acks(&mut self) {
        while self.local_acks.front().is_some_and(|(commit, _)| *commit <= self.shared.outbox.synced) {
            if let Some((_, op)) = self.local_acks.pop_front() {
                self.on_local_ack(op);
            }
        }
    }

    /// Returns the new effects that may leave now, and holds back the others.
    fn release(&mut self, newest: CommitNo) -> Vec<Effect> {
        let (synced, effects) = (self.shared.outbox.synced, self.shared.outbox.take());
        let mut leaving = Vec::with_capacity(effects.len());
        for (release, effect) in effects {
            let gate = match release {
                Release::Now => synced,
                Release::AfterSync => newest,
                Release::After(commit) => commit,
            };
            if self.shared.halted.is_some() && !may_leave_halted(&effect) {
                continue;
            }
            let gate = gate.max(self.shared.boot_commit);
            if gate <= synced || planted(Bug::EffectBeforeSync) {
                leaving.push(effect);
            } else {
                self.held.push((gate, effect));
            }
        }
        leaving
    }

    fn step(&mut self, store: &mut dyn Store, input: Input) -> Result<(), StoreError> {
        match input {
            Input::Client { token, has_priority, at, request } => {
                self.on_client(store, token, has_priority, at, request)
            }
            Input::Watch { token, at, watch } => {
                self.watches.add(&mut self.shared, token, at, watch);
                Ok(())
            }
            Input::Region(input) => {
                self.regions.on_input(store, &mut self.shared, &self.reaping, *input);
                Ok(())
            }
            Input::Unwatch { token } => {
                self.watches.cancel(self.shared.now(), token);
                Ok(())
            }
            Input::Peer { from, at, envelope } => self.on_peer(store, from, at, envelope),
            Input::LinkUp { peer, process, synced, level } => self.on_link_up(store, peer, process, synced, level),
            Input::LinkDown { peer } => self.on_link_down(store, peer),
            Input::Admin { token, request } => self.on_admin(store, token, request),
            Input::Tick => self.on_tick(store),
        }
    }

    fn runs_timers(&self) -> bool {
        self.shared.halted.is_none() && self.shared.restoring().is_none()
    }

    fn on_tick(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        self.handover.tick(&mut self.shared);
        if !self.runs_timers() {
            return Ok(());
        }
        backup::tick_hold(store, &mut self.shared);
        self.hints.notice_losses(store)?;
        for (op, to) in self.reaping.tick_stamps(store, &mut self.shared) {
            self.repeat_request(op, to);
        }
        while let Some(op) = self.shared.timers.pop(self.shared.now()) {
            self.on_timer(store, op)?;
        }
        self.shared.peers.tick(store, &mut self.shared.outbox);
        self.tick_lead(store)?;
        if let Some(chosen) = self.changes.count_own_answer(store, &mut self.shared)? {
            self.adopt(store, chosen)?;
        }
        self.changes.tick(store, &mut self.shared);
        // While the log has no space for their removal, old dedup records do not age.
        if self.admission.log.takes(DEDUP_RECORDS_REMOVAL_BYTES) {
            self.covered.tick(store, self.shared.outbox.now);
        }
        self.rebalancing.tick_retirement(store, &mut self.shared);
        if !self.shared.is_former() {
            self.fence.tick(&mut self.shared);
        }
        let is_ready = self.shared.not_ready().is_none();
        let Some(ring) = &self.shared.ring else { return Ok(()) };
        if (is_ready || (self.shared.is_former() && planted(Bug::LostNodeHandsOver))) && self.shared.hold.is_none() {
            self.hints.tick(store, &mut self.shared.outbox, (&self.shared.peers, ring, &self.covered))?;
        }
        if !is_ready {
            return Ok(());
        }
        self.antientropy.tick(store, &mut self.shared.outbox, &self.shared.peers, ring);
        self.shared.watch_peers();
        self.surveys.tick(&mut self.shared);
        self.take_own_handoffs(store)?;
        self.tick_rebalancing(store)?;
        self.quotas.tick(store, &self.shared)?;
        let joined = self.regions.tick(store, &mut self.shared, (&self.admission, &self.hints, &self.healing))?;
        if let Some(next) = joined.filter(|_| self.changes.is_idle()) {
            self.changes.propose_steps(store, &mut self.shared, next);
        }
        self.make_room(store)?;
        self.tick_reaping(store)
    }
}

/// Whether a halted node may still let this out: only what does not rest on its disk.
fn may_leave_halted(effect: &Effect) -> bool {
    match effect {
        Effect::Send { .. } | Effect::Region(_) => false,
        Effect::Reply { outcome, .. } => outcome.is_err(),
        _ => true,
    }
}

#[cfg(test)]
pub(crate) mod tests;
