//! Whether this node and its peers can work, and who gets a job that one node must do. See `docs/design.md`, Health.
//!
//! A node that answers may still be full, cut off or stalled. Only the node itself can tell, so each judges its own
//! health, and names it in every message. A job goes to the first candidate among those with the best health.
//!
//! Invariants: no promise about data rests on this. A node that was sick gets its jobs back only after it has been
//! well for a while, and one that is merely slow never loses them.
//! Not here: whether a peer answers at all (`peers`).

use std::collections::BTreeMap;

use super::Shared;
use super::effect::Event;
use super::message::Message;
use super::outbox::Release;
use crate::base::feature::Feature;
use crate::base::id::{CommitNo, Incarnation, Process};
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;

/// Gossip brings a message every second. A node that gets none for so long has lost all its peers.
const SILENCE_MS: u64 = 3_000;
/// For so many replica timeouts a node must lack its peers before it is cut off. Links that restart are back sooner.
const ALONE_TIMEOUTS: u64 = 2;
/// A suspected peer keeps its jobs for so many replica timeouts. One that is only slow answers a probe by then.
const SUSPECT_TIMEOUTS: u64 = 3;

/// How well a node can work, from the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// It can do every job.
    #[default]
    Working,
    /// It works, but was sick a moment ago.
    Recovering,
    /// It reaches enough members for a quorum, but no majority. So it may lack the owners of some keys.
    InMinority,
    /// It has no memory for new keys.
    IndexFull,
    /// It has no space for new values.
    DiskFull,
    /// It reaches too few members for a quorum.
    CutOff,
    /// Its disk ends no sync in time.
    Stalled,
}

impl Health {
    /// All of them.
    pub const ALL: [Health; 7] = [
        Health::Working,
        Health::Recovering,
        Health::InMinority,
        Health::IndexFull,
        Health::DiskFull,
        Health::CutOff,
        Health::Stalled,
    ];

    /// Whether something keeps the node from working now.
    pub fn is_sick(self) -> bool {
        self > Health::Recovering
    }

    /// Whether the node can serve requests, or at least pass them on.
    pub fn can_serve(self) -> bool {
        self < Health::CutOff
    }
}

/// What a message says about the health of its sender.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HealthReport {
    /// How often the health has changed in this boot. Messages overtake each other, and the highest count holds.
    pub changes: u64,
    /// The health after the last change.
    pub health: Health,
}

/// The evidence for this node's health, and the reports of its peers.
#[derive(Debug, Default)]
pub(crate) struct HealthMonitor {
    /// Only peers whose health has ever changed have an entry.
    reports: BTreeMap<Incarnation, (Process, HealthReport)>,
    /// Counts the events after which another peer may have a job.
    pub(crate) peer_changes: u64,
    /// Whether a member runs a release that knows no health. All must choose alike, so then nobody goes by it.
    is_ignored: bool,
    assessed_at: Option<Time>,
    heard_at: Time,
    /// Since when this node reaches no majority, and what that means for it now.
    alone: Option<(Time, Health)>,
    sync: Option<RunningSync>,
    sick_at: Option<Time>,
}

/// The disk is on its way from the commit `synced` to `newest`.
#[derive(Clone, Copy, Debug)]
struct RunningSync {
    synced: CommitNo,
    newest: CommitNo,
    since: Time,
    /// How long the sync before it has taken, if commits have waited through both.
    last_ms: u64,
}

impl HealthMonitor {
    /// What `peer` has last said of itself.
    pub(crate) fn reported(&self, peer: Incarnation) -> Health {
        self.reports.get(&peer).map_or(Health::Working, |(_, report)| report.health)
    }
}

impl Shared {
    /// The health of this node.
    pub(crate) fn health(&self) -> Health {
        self.outbox.health.health
    }

    /// The health by which a member gets jobs.
    pub(crate) fn health_of(&self, member: Incarnation) -> Health {
        match member == self.me() {
            _ if self.monitor.is_ignored => Health::Working,
            true => self.health(),
            false => self.monitor.reported(member),
        }
    }

    /// Whether a member may have jobs. It answers, or has been suspected only for a moment.
    pub(crate) fn is_present(&self, member: Incarnation) -> bool {
        let timeouts = if planted(Bug::SuspectLosesJobs) { 0 } else { SUSPECT_TIMEOUTS };
        member == self.me() || self.peers.is_present(member, self.now(), timeouts * self.settings.replica_timeout_ms)
    }

    /// Who of these members gets a job. Among equals, it is the first.
    pub(crate) fn healthiest(&self, members: impl IntoIterator<Item = Incarnation>) -> Option<Incarnation> {
        members.into_iter().filter(|member| self.is_present(*member)).min_by_key(|member| self.health_of(*member))
    }

    /// Whether a member answers also the questions that wait for its disk.
    pub(crate) fn reaches_disk(&self, member: Incarnation) -> bool {
        self.reaches(member) && self.health_of(member) != Health::Stalled
    }

    /// Whether clients should be sent away, because this node is stalled while a quorum of others is not.
    pub(crate) fn is_stalled_alone(&self) -> bool {
        let serves = |member: &Incarnation| self.is_present(*member) && self.monitor.reported(*member).can_serve();
        self.health() == Health::Stalled && self.other_members().into_iter().filter(serves).count() >= self.quorum()
    }

    /// Whether this node is sick, and knows that clients can do without it. That needs a member that works, and a
    /// quorum of members that serve and rank before this one. So sick nodes never all count on each other.
    /// A full node still holds copies for reads, and may be evicted once it drains. So it needs all other members.
    pub(crate) fn is_sick_and_dispensable(&self) -> bool {
        if self.health() <= Health::InMinority || self.health() == Health::CutOff {
            return false;
        }
        let ranks_before = |rank| rank < (self.health(), self.me()) || planted(Bug::SickNodesAllDrain);
        let present = self.other_members().into_iter().filter(|member| self.is_present(*member));
        let ranks = present.map(|member| (self.monitor.reported(member), member));
        let serving: Vec<_> = ranks.filter(|rank| rank.0.can_serve() && ranks_before(*rank)).collect();
        let needed = if self.health().can_serve() { self.other_members().len() } else { 0 };
        serving.len() >= needed.max(self.quorum()) && serving.iter().any(|(health, _)| !health.is_sick())
    }

    /// How many members are present, this one included.
    pub(crate) fn count_present(&self) -> usize {
        let members = self.layout.iter().flat_map(|layout| &layout.members);
        members.filter(|member| self.is_present(member.incarnation)).count()
    }

    /// How many members the usual requests need. A majority is never cut off, whatever they ask for.
    fn quorum(&self) -> usize {
        let cluster = &self.settings.cluster;
        let usual = if self.leader().is_some() { u32::MAX } else { cluster.read_quorum.max(cluster.write_quorum) };
        self.majority_of_members().min(usual as usize)
    }

    /// Takes the report in a message of a peer.
    pub(crate) fn hear_health(&mut self, from: Incarnation, process: Process, report: HealthReport) {
        self.monitor.heard_at = self.now();
        let is_new = match self.monitor.reports.get(&from) {
            Some((_, last)) if planted(Bug::OldHealthReportHolds) => report != *last,
            Some((known, last)) => *known != process || report.changes > last.changes,
            None => report.changes > 0 && self.is_member(from),
        };
        if is_new {
            self.monitor.reports.insert(from, (process, report));
            self.monitor.peer_changes += 1;
        }
    }

    /// Notes the newest commit at the end of a batch.
    pub(crate) fn watch_sync(&mut self, newest: CommitNo) {
        let (synced, since) = (self.outbox.synced, self.now());
        let first = || RunningSync { synced, newest, since, last_ms: 0 };
        self.monitor.sync =
            (newest > synced).then(|| RunningSync { newest, ..self.running_sync().unwrap_or_else(first) });
    }

    fn running_sync(&self) -> Option<RunningSync> {
        let (synced, now) = (self.outbox.synced, self.now());
        let sync = self.monitor.sync.filter(|sync| sync.newest > synced)?;
        let next = RunningSync { synced, since: now, last_ms: sync.since.until(now), ..sync };
        Some(if sync.synced == synced || planted(Bug::SlowDiskIsStalled) { sync } else { next })
    }

    /// For how long the running sync has lasted, or 0 without one.
    pub(crate) fn sync_wait_ms(&self) -> u64 {
        self.running_sync().map_or(0, |sync| sync.since.until(self.now()))
    }

    /// Under load, a write waits for two syncs. Those may take only a third longer than one, or it would time out.
    /// A stall lasts until a sync has been quick enough for that, or until nothing waits for the disk.
    fn is_disk_stalled(&self) -> bool {
        let (wait_ms, stall_ms) = (self.sync_wait_ms(), self.settings.stall_ms);
        let last_ms = self.running_sync().filter(|_| !planted(Bug::OnlyOneSyncCounts)).map_or(0, |sync| sync.last_ms);
        let was_stalled = self.health() == Health::Stalled && !planted(Bug::StallEndsWithEachSync);
        let expected_ms = if was_stalled { wait_ms.max(last_ms) } else { wait_ms };
        wait_ms >= stall_ms || last_ms + expected_ms >= stall_ms / 3 * 4
    }

    /// Counts the peers. That costs too much for every batch, so ticks do it.
    pub(crate) fn watch_peers(&mut self) {
        let (now, is_ignored) = (self.now(), self.member_without(Feature::Health).is_some());
        let present = if self.monitor.heard_at.until(now) < SILENCE_MS { self.count_present() } else { 1 };
        let is_cut_off = present < self.quorum() && !planted(Bug::CutOffUnnoticed);
        let is_alone = is_cut_off || (present < self.majority_of_members() && !planted(Bug::MinorityUnnoticed));
        let health = if is_cut_off { Health::CutOff } else { Health::InMinority };
        let Shared { monitor, layout, .. } = self;
        monitor.alone = is_alone.then(|| (monitor.alone.map_or(now, |(since, _)| since), health));
        monitor.reports.retain(|peer, _| layout.as_ref().is_some_and(|layout| layout.member(*peer).is_some()));
        if monitor.is_ignored != is_ignored && !planted(Bug::HealthBesideOldRelease) {
            monitor.is_ignored = is_ignored;
            monitor.peer_changes += 1;
        }
    }

    /// Judges this node, and tells the members of a change. `of_space`: its health as far as disk and index decide it.
    pub(crate) fn assess_health(&mut self, of_space: Health) {
        if self.not_ready().is_some() {
            // Its state says more. A node that has left while it was stalled must report that state again.
            self.outbox.health.health = Health::Working;
            return;
        }
        let mut is_stalled = self.is_disk_stalled() && !planted(Bug::StallUnnoticed);
        let (now, Shared { monitor, settings, .. }) = (self.now(), &mut *self);
        // A process that stood still has lost its jobs without knowing it, and its disk had no chance to answer.
        if monitor.assessed_at.replace(now).is_some_and(|at| at.until(now) >= settings.stall_ms) {
            (is_stalled, monitor.sync, monitor.alone, monitor.heard_at) = (false, None, None, now);
            monitor.sick_at = Some(now).filter(|_| !planted(Bug::PauseUnnoticed));
        }
        let has_lasted = |since: Time, ms: u64| since.until(now) >= ms;
        let alone = monitor.alone.filter(|(since, _)| has_lasted(*since, ALONE_TIMEOUTS * settings.replica_timeout_ms));
        let found = if is_stalled { Health::Stalled } else { alone.map_or(of_space, |(_, it)| it.max(of_space)) };
        monitor.sick_at.take_if(|at| has_lasted(*at, settings.recovery_ms) || planted(Bug::JobsReturnAtOnce));
        monitor.sick_at = found.is_sick().then_some(now).or(monitor.sick_at);
        let health = if monitor.sick_at.is_some() { found.max(Health::Recovering) } else { found };
        if health != self.health() {
            self.outbox.health = HealthReport { changes: self.outbox.health.changes + 1, health };
            self.outbox.observe(Event::HealthChanged(health));
            // Any envelope carries the news, and this message asks for nothing.
            self.other_members().into_iter().for_each(|to| self.outbox.send(Release::Now, to, Message::LayoutHave));
        }
    }
}
