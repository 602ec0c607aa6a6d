//! Decides whether all that was acknowledged before some moment has reached another region, and whether a region can
//! be given up without loss. All times count from that moment.
//!
//! A write that only a hint holds is not pending yet. It becomes pending, with a new age, when the hint is handed over.
//! So the hints must be gone first, and only the ages that are seen afterwards prove anything.
//!
//! Invariant: a region is not taken for lost while it calls this one, nor soon after a sign of life during its drain.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use driftkv_proto::v1::{Layout, RegionProgress, StatusReply, SyncReasons};

use super::summary::{FIRST_ANSWER_MS, State, reports, summary, view_of};
use super::{buckets_with, named, refill};
use crate::caches::ring_version;

/// For how long a region may be silent in the middle of its drain.
const SILENCE_MAX: Duration = Duration::from_secs(600);
/// How often in a row all nodes of a region must report that nothing is left. A node makes a report after its last one
/// has arrived, so only every second round is known to be new. The second shows that the hints are gone, and the fourth
/// that their writes have arrived.
const EMPTY_ROUNDS: u8 = 4;

/// Why it is too early. Nothing is wrong with the caller, which should look again later.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its sentence")]
pub enum Obstacle {
    #[error("no bucket is declared with it")]
    NothingShared,
    #[error("the bucket {bucket} is not linked with it yet")]
    NotLinked { bucket: String },
    #[error("it has declared a bucket with this region that is not linked yet")]
    Linking,
    #[error("the member {node} does not report its backlog")]
    MemberSilent { node: String },
    #[error("partitions are moving between the members")]
    Moving,
    #[error("{node} still holds {hints} hints for other members")]
    Hints { node: String, hints: u64 },
    #[error("the backlogs have not been looked at since the hints were handed over")]
    Unconfirmed,
    #[error("{node} has {keys} pending keys for it, and {partitions} partitions in a full sync")]
    Sending { node: String, keys: u64, partitions: u32 },
    #[error("it has yet to say whether it has lost a node")]
    LossesUnknown,
    #[error("some of its nodes have yet to offer their keys again, after this region has lost a node")]
    Refilling,
    #[error("it has stopped answering while the backlogs drained, and counts as lost after ten minutes of silence")]
    Interrupted,
    #[error("only {reported} of its nodes have reported their backlog lately")]
    Unreported { reported: usize },
    #[error("its node {node} has {keys} pending keys, {partitions} partitions in a full sync and {hints} hints")]
    Receiving { node: String, keys: u64, partitions: u32, hints: u64 },
    #[error("its node {node} has yet to pass on {keys} keys that came from elsewhere")]
    Relaying { node: String, keys: u64 },
}

/// Whether a region may be given up now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GiveUp {
    /// Nothing is exchanged with it, so waiting would not help. What it has not sent is lost.
    AtOnce,
    /// It cannot be called, but all its writes have arrived.
    Received,
    /// Both backlogs have drained.
    Drained,
    /// Its backlog has drained, but it is too old to send again what this region has lost with a node.
    Unrefilled,
    /// It still answers, and writes are on their way.
    Wait(Obstacle),
}

/// Follows, over several looks, the writes that were acknowledged before the caller began to wait.
#[derive(Clone, Debug, Default)]
pub struct Arrival {
    region: String,
    layout_version: u64,
    /// A full sync that begins later has old writes with a new age. So new reasons begin the wait anew.
    reasons: Vec<SyncReasons>,
    /// The members that have been seen without hints under that layout.
    without_hints: BTreeSet<u64>,
    /// Runs from the look after the one at which the last of them was.
    since_hints: Option<Stopwatch>,
    /// How often in a row all nodes of the region have reported no hints and no backlog.
    empty_rounds: u8,
    /// When the last of those rounds has ended.
    emptied_at: Option<Duration>,
    /// Runs from then, or else from the first look.
    since_emptied: Stopwatch,
    /// When the region has last answered or called, if that was during the wait.
    heard_at: Option<Duration>,
}

/// Measures time by the clocks of the members, because only that can be compared with the ages that they report. The
/// caller's clock may run faster or jump, and a member's may stand still. It has the first reading of each boot.
#[derive(Clone, Debug, Default)]
struct Stopwatch(BTreeMap<(u64, u64), u64>);

impl Stopwatch {
    /// The least time that has passed for any member. For one that has started anew, it begins anew.
    fn read(&mut self, members: &[&StatusReply], region: &str) -> Duration {
        let passed_ms = members.iter().filter_map(|member| {
            let clock_ms = view_of(member, region)?.clock_ms;
            Some(clock_ms.saturating_sub(*self.0.entry((member.incarnation, member.boot)).or_insert(clock_ms)))
        });
        Duration::from_millis(passed_ms.min().unwrap_or(0))
    }
}

impl Arrival {
    /// Begins to wait for `region`.
    pub fn new(region: &str) -> Arrival {
        Arrival { region: region.to_owned(), ..Arrival::default() }
    }

    /// Counts the region as alive at this time, because its silence until then proves nothing.
    pub fn presume_alive(&mut self, at: Duration) {
        self.heard_at = self.heard_at.max(Some(at));
    }

    /// Whether the region has counted as alive during the wait. A caller that starts anew must presume that again.
    pub fn was_alive(&self) -> bool {
        self.heard_at.is_some()
    }

    /// Takes one look at the `members`. It takes at least two looks until all has arrived.
    ///
    /// Errors: what it still waits for.
    pub fn look(&mut self, layout: &Layout, members: &[&StatusReply]) -> Result<(), Obstacle> {
        let buckets = buckets_with(layout, &self.region);
        if let Some((bucket, _)) = buckets.iter().find(|(_, is_linked)| !is_linked) {
            return Err(Obstacle::NotLinked { bucket: (*bucket).to_owned() });
        }
        if buckets.is_empty() {
            return Err(Obstacle::NothingShared);
        }
        self.look_at_ours(layout, members)?;
        let age = self.since_hints.as_mut().map(|stopwatch| stopwatch.read(members, &self.region));
        refill::refilled(members, &self.region)?;
        refill::losses_known(members, &self.region, age.unwrap_or_default())
    }

    fn look_at_ours(&mut self, layout: &Layout, members: &[&StatusReply]) -> Result<(), Obstacle> {
        if ring_version(layout) != self.layout_version {
            *self =
                Arrival { layout_version: ring_version(layout), heard_at: self.heard_at, ..Arrival::new(&self.region) };
        }
        let backlogs = backlogs(layout, members, &self.region)?;
        let reasons = refill::reasons(members, &self.region);
        if reasons != self.reasons {
            (self.reasons, self.since_hints) = (reasons, None);
        }
        if let Some(stopwatch) = &mut self.since_hints {
            return all_younger(&backlogs, stopwatch.read(members, &self.region));
        }
        self.without_hints.extend(backlogs.iter().filter(|(_, it)| it.hints == 0).map(|(it, _)| it.incarnation));
        no_hints(backlogs.iter().filter(|(member, _)| !self.without_hints.contains(&member.incarnation)))?;
        self.since_hints = Some(Stopwatch::default());
        Err(Obstacle::Unconfirmed)
    }

    /// Does the same as [`Arrival::look`], and also looks at the backlog of the other region. The `members` were asked
    /// at `asked_at`, and had all answered at `answered_at`.
    pub fn look_to_give_up(
        &mut self,
        layout: &Layout,
        members: &[&StatusReply],
        asked_at: Duration,
        answered_at: Duration,
    ) -> GiveUp {
        let ours = self.look_at_ours(layout, members);
        let ours = no_open_offer(layout, &self.region).and(ours);
        if named(layout, &self.region).is_none() || !buckets_with(layout, &self.region).iter().any(|(_, it)| *it) {
            return GiveUp::AtOnce;
        }
        let Some(summary) = summary(members, &self.region, layout.replication_factor) else {
            return GiveUp::Wait(ours.err().unwrap_or(Obstacle::Unreported { reported: 0 }));
        };
        self.note_signs_of_life(members, asked_at);
        let round_trip = Duration::from_millis(summary.round_trip_ms.unwrap_or(0));
        let theirs = self.look_at_theirs(members, asked_at.saturating_sub(round_trip), answered_at);
        let theirs = theirs.and(refill::refilled(members, &self.region));
        let drained = |how| refill::missed_refill(members, &self.region).map_or(how, |_| GiveUp::Unrefilled);
        // Members that have just started have not had the time to reach it, and no answer comes behind a large state.
        let is_crossing = members.iter().filter_map(|member| view_of(member, &self.region)).any(|it| it.is_crossing);
        let is_silent = summary.state == State::Unreachable && summary.silent_ms >= FIRST_ANSWER_MS && !is_crossing;
        if !is_silent && summary.state != State::Refused {
            return ours.and(theirs).map_or_else(GiveUp::Wait, |()| drained(GiveUp::Drained));
        }
        // Our calls do not get through, but what can be lost depends on its calls. Reports are rare on a slow link.
        if summary.receiving.is_some() || called_ms(members, &self.region).is_some() {
            return theirs.map_or_else(GiveUp::Wait, |()| drained(GiveUp::Received));
        }
        if self.heard_at.is_some_and(|at| asked_at < at + SILENCE_MAX) {
            return GiveUp::Wait(Obstacle::Interrupted);
        }
        // Its calls may all go to that member.
        if let Some(node) = unseen(layout, members) {
            return GiveUp::Wait(Obstacle::MemberSilent { node });
        }
        // One look proves no silence. Members may have just started, or the one that the region has called may be gone.
        let has_listened = asked_at >= Duration::from_millis(FIRST_ANSWER_MS);
        if has_listened { GiveUp::AtOnce } else { GiveUp::Wait(Obstacle::Unreported { reported: 0 }) }
    }

    fn note_signs_of_life(&mut self, members: &[&StatusReply], asked_at: Duration) {
        let views = members.iter().filter_map(|member| view_of(member, &self.region));
        let answers = views.filter(|view| view.is_reachable).map(|view| view.silent_ms);
        let reports = reports(members, &self.region).into_iter().map(|(_, age_ms)| age_ms);
        let age_ms = answers.chain(reports).chain(called_ms(members, &self.region)).min();
        let heard_at = age_ms.and_then(|age_ms| asked_at.checked_sub(Duration::from_millis(age_ms)));
        self.heard_at = self.heard_at.max(heard_at.filter(|at| !at.is_zero()));
    }

    /// All its nodes must report an empty backlog several times in a row, because one may hand a hint to another
    /// between their reports. `made_at` allows for the usual way of a report.
    fn look_at_theirs(&mut self, members: &[&StatusReply], made_at: Duration, now: Duration) -> Result<(), Obstacle> {
        let age = made_at.saturating_sub(self.emptied_at.unwrap_or_default());
        let outcome = theirs_empty(members, &self.region, age.min(self.since_emptied.read(members, &self.region)));
        if outcome.is_ok() && self.empty_rounds + 1 < EMPTY_ROUNDS {
            self.empty_rounds += 1;
            (self.emptied_at, self.since_emptied) = (Some(now), Stopwatch::default());
            self.since_emptied.read(members, &self.region);
            return Err(Obstacle::Unconfirmed);
        }
        if matches!(outcome, Err(Obstacle::Receiving { .. })) {
            (self.empty_rounds, self.emptied_at) = (0, None);
        }
        outcome
    }
}

/// The time since the last call of `region` to any member, if that was lately.
fn called_ms(members: &[&StatusReply], region: &str) -> Option<u64> {
    members.iter().filter_map(|member| view_of(member, region)?.called_ms).min()
}

/// A member that has not answered the caller, although it runs, because others are connected to it.
fn unseen(layout: &Layout, members: &[&StatusReply]) -> Option<String> {
    let peers = || members.iter().flat_map(|member| &member.peers).filter(|peer| peer.is_connected);
    let mut absent =
        layout.members.iter().filter(|member| members.iter().all(|it| it.incarnation != member.incarnation));
    absent.find(|member| peers().any(|peer| peer.incarnation == member.incarnation)).map(|member| member.name.clone())
}

/// An offer that cannot be withdrawn does not count. If the region still wants that bucket, its reports say so.
fn no_open_offer(layout: &Layout, region: &str) -> Result<(), Obstacle> {
    let has = |names: &[String]| names.iter().any(|name| name == region);
    let mut buckets = layout.regions.iter().flat_map(|wire| &wire.buckets);
    let open = buckets.find(|bucket| has(&bucket.regions) && !has(&bucket.committed));
    open.map_or(Ok(()), |bucket| Err(Obstacle::NotLinked { bucket: bucket.name.clone() }))
}

type MemberBacklog<'a> = (&'a StatusReply, &'a RegionProgress);

/// The backlog of every member. One with an older layout may not have begun a full sync that this layout demands.
fn backlogs<'a>(layout: &Layout, members: &[&'a StatusReply], name: &str) -> Result<Vec<MemberBacklog<'a>>, Obstacle> {
    if layout.slots_left > 0 || !layout.moves.is_empty() {
        return Err(Obstacle::Moving);
    }
    let backlog_of = |incarnation: u64| {
        let member =
            *members.iter().find(|it| it.incarnation == incarnation && it.layout_version >= ring_version(layout))?;
        Some((member, view_of(member, name)?.sending.as_ref()?))
    };
    let silent = |node: &String| Obstacle::MemberSilent { node: node.clone() };
    layout.members.iter().map(|member| backlog_of(member.incarnation).ok_or_else(|| silent(&member.name))).collect()
}

fn no_hints<'a>(mut backlogs: impl Iterator<Item = &'a MemberBacklog<'a>>) -> Result<(), Obstacle> {
    let holder = backlogs.find(|(_, backlog)| backlog.hints > 0);
    holder.map_or(Ok(()), |(member, backlog)| Err(Obstacle::Hints { node: member.name.clone(), hints: backlog.hints }))
}

fn all_younger(backlogs: &[MemberBacklog<'_>], age: Duration) -> Result<(), Obstacle> {
    let is_old = |backlog: &RegionProgress| !is_empty(backlog) && Duration::from_millis(backlog.oldest_ms) >= age;
    let Some((member, backlog)) = backlogs.iter().find(|(_, backlog)| is_old(backlog)) else { return Ok(()) };
    let (keys, partitions) = (backlog.keys_pending, backlog.partitions_syncing);
    Err(Obstacle::Sending { node: member.name.clone(), keys, partitions })
}

/// Only reports that are younger than `age` count. While a third region writes, there are always keys to pass on. That
/// region sends the new ones here itself, so only those that are older than `age` are waited for.
fn theirs_empty(members: &[&StatusReply], region: &str, age: Duration) -> Result<(), Obstacle> {
    let is_young = |age_ms: u64| Duration::from_millis(age_ms) < age;
    let mut fresh = reports(members, region);
    fresh.retain(|(_, age_ms)| is_young(*age_ms));
    let has_own = |it: &RegionProgress| it.partitions_syncing > 0 || (it.keys_pending > 0 && !it.is_relaying);
    if let Some((busy, _)) = fresh.iter().find(|(progress, _)| has_own(progress) || progress.hints > 0) {
        let (keys, partitions, hints) = (busy.keys_pending, busy.partitions_syncing, busy.hints);
        return Err(Obstacle::Receiving { node: busy.node.clone(), keys, partitions, hints });
    }
    if fresh.iter().any(|(progress, _)| progress.is_linking) {
        return Err(Obstacle::Linking);
    }
    if let Some((late, _)) =
        fresh.iter().find(|(it, age_ms)| !is_empty(it) && !is_young(age_ms.saturating_add(it.oldest_ms)))
    {
        return Err(Obstacle::Relaying { node: late.node.clone(), keys: late.keys_pending });
    }
    let is_complete = !fresh.is_empty() && fresh.iter().all(|(progress, _)| progress.members as usize <= fresh.len());
    if is_complete { Ok(()) } else { Err(Obstacle::Unreported { reported: fresh.len() }) }
}

fn is_empty(backlog: &RegionProgress) -> bool {
    backlog.keys_pending == 0 && backlog.partitions_syncing == 0
}
