//! Greets each declared region once an interval, and keeps what the answers say: who is there, whether it may be
//! linked, and how far behind both sides are.
//!
//! Invariants: only answers change anything. A greeting that a stranger or a restored copy sends does not. A node makes
//! a report only after its last one was answered or given up, so it is newer than the arrival of that one.
//! Not here: the rules of joining (`layout/regions/joining`).

use std::collections::BTreeMap;

use super::partner::Partner;
use super::{caches, levels, redial, refill};
use crate::base::config::REPLICAS_MAX;
use crate::base::id::RegionId;
use crate::base::time::Time;
use crate::placement::layout::{Greeting, Identity, Layout, MEMBER_TEXT_BYTES_MAX, Region, Regions};
use crate::repair::hints::Hints;
use crate::repair::reap::Reaping;
use crate::shared::Shared;
use crate::shared::effect::RegionStatus;
use crate::shared::links::Link;
use crate::shared::message::{FencingToken, Progress, RegionAnswer, RegionRequest};
use crate::shared::outbox::Release;

/// While a bucket is being linked, greetings come so many times as often.
const JOINING_SPEED: u64 = 4;
/// Members propose what the greetings allow one after the other, up to so many intervals apart.
const TURNS_MAX: usize = 4;

/// The greetings that this node sends and gets.
#[derive(Debug, Default)]
pub(super) struct Greetings {
    of: BTreeMap<String, Greeter>,
    /// Whether an answer has come since the layout was last compared with them.
    has_news: bool,
    /// When it is this node's turn to propose what they allow.
    propose_at: Option<Time>,
}

#[derive(Debug, Default)]
struct Greeter {
    greet_at: Time,
    /// The greeting with the last report, if it has no answer, and when it was sent.
    unanswered: Option<(u64, Time)>,
    /// When the last such greeting that has an answer was sent.
    answered: Option<Time>,
    /// When a call of that region has last arrived.
    called_at: Option<Time>,
    /// What the nodes of that region have reported, by their names, and when.
    reports: BTreeMap<String, (Progress, Time)>,
}

impl Greetings {
    /// Keeps a link for each declared region. One whose address or cluster has changed begins anew.
    pub(super) fn follow_layout(&mut self, shared: &mut Shared, before: Option<&Layout>) {
        let (others, now) = (shared.regions().map(|regions| regions.others.clone()).unwrap_or_default(), shared.now());
        let is_same = |name: &String| {
            let old = before.and_then(|before| before.regions.others.get(name));
            old.zip(others.get(name)).is_some_and(|(old, new)| {
                old.address == new.address && (old.identity.is_none() || old.identity == new.identity)
            })
        };
        shared.links.of.retain(|name, _| is_same(name));
        self.of.retain(|name, _| is_same(name));
        let has_changed = before.is_none_or(|before| Some(&before.regions) != shared.regions());
        for name in others.into_keys() {
            shared.links.of.entry(name.clone()).or_insert_with(|| Link { answered_at: now, ..Link::default() });
            let greeter = self.of.entry(name).or_default();
            greeter.greet_at = if has_changed { now } else { greeter.greet_at };
        }
    }

    pub(super) fn wake(&self) -> Option<Time> {
        self.of.values().map(|greeter| greeter.greet_at).chain(self.propose_at).min()
    }

    pub(super) fn tick(&mut self, shared: &mut Shared, partners: &BTreeMap<RegionId, Partner>, hints: &Hints) {
        let (now, timeout_ms) = (shared.now(), shared.region_timeout_ms());
        for (name, greeter) in self.of.iter_mut().filter(|(_, greeter)| greeter.greet_at <= now) {
            let partner = partners.values().find(|partner| partner.name == *name);
            let progress = progress(shared, name, partner, hints);
            caches::confirm_horizons(shared, name, &progress);
            let progress = caches::with_horizons(shared, name, progress);
            if let Some(link) = shared.links.of.get_mut(name) {
                // Two full regions refuse each other's keys, and only reaping can end that. So it must not wait for them.
                let is_catching_up = partner.is_some_and(|partner| partner.is_catching_up(now));
                link.is_behind = is_catching_up && (progress.is_filling || progress.lag_ms >= timeout_ms);
            }
            // Behind a large state, a greeting is late although the stream works.
            if greeter.unanswered.take_if(|(_, at)| at.until(now) >= timeout_ms).is_some()
                && partner.is_none_or(|partner| partner.calls.is_idle())
            {
                redial::give_up(shared, name);
            }
            let speed = if is_joining(shared, name) { JOINING_SPEED } else { 1 };
            greeter.greet_at = now.plus(shared.settings.region_interval_ms / speed);
            greeter.reports.retain(|_, (_, at)| at.until(now) < timeout_ms);
            // On a slow link, a row of old reports would look like new ones, and end a drain before its last writes.
            let report = if greeter.unanswered.is_none() { progress } else { Progress::default() };
            let op = shared.call_region_by_name(Release::Now, name.clone(), RegionRequest::Greet(report));
            greeter.unanswered.get_or_insert((op, now));
        }
    }

    /// The driver has closed a stream. If that was for its age or its gateway, the next one is opened at once.
    pub(super) fn replace_stream(&mut self, shared: &mut Shared, name: &str) {
        let is_redial = shared.links.of.get_mut(name).is_some_and(|link| std::mem::take(&mut link.redial.is_closing));
        let was_well = shared.links.of.get(name).is_some_and(|link| shared.is_live(link) && link.trouble.is_none());
        if let Some(greeter) = self.of.get_mut(name).filter(|_| was_well || is_redial) {
            (greeter.greet_at, greeter.unanswered) = (shared.now(), None);
        }
    }

    /// Takes the answer of the cluster at the address of `name`. Returns whether there is no objection to it.
    pub(super) fn on_greeting(
        &mut self,
        shared: &mut Shared,
        name: &str,
        op: u64,
        greeting: Box<Greeting>,
        token: FencingToken,
    ) -> bool {
        note_answer(shared, name, op);
        let (now, objection) = (shared.now(), objection(shared, name, &greeting));
        if objection.is_none()
            && shared.regions().is_some_and(|regions| regions.name_of(greeting.identity.id).is_some())
        {
            let wall_ms = shared.wall_ms();
            shared.learned.hear_greeting(&greeting, wall_ms);
        }
        let asked = self.of.get(name).and_then(|greeter| greeter.unanswered).zip(greeting.wall_ms);
        let clock_offset_ms = asked.map(|((_, sent_at), wall_ms)| shared.clock_offset_ms(sent_at, wall_ms));
        let (Some(greeter), Some(link)) = (self.of.get_mut(name), shared.links.of.get_mut(name)) else { return false };
        if let Some((_, sent_at)) =
            greeter.unanswered.take_if(|(oldest, _)| *oldest <= op).filter(|(oldest, _)| *oldest == op)
        {
            (link.round_trip_ms, link.clock_offset_ms) = (sent_at.until(now), clock_offset_ms);
            greeter.answered = objection.is_none().then_some(sent_at);
        }
        if link.greeting.is_none() {
            link.steady_since = now;
        }
        let is_accepted = objection.is_none();
        (link.greeting, link.objection, link.trouble) = (is_accepted.then_some(greeting), objection, None);
        self.has_news = true;
        hear(shared, name, token);
        is_accepted
    }

    /// Notes a sign of life, if `from` is the cluster that was accepted as `caller`.
    pub(super) fn note_call(&mut self, shared: &Shared, caller: &str, from: RegionId) {
        if let Some(greeter) = self.of_accepted(shared, caller, from) {
            greeter.called_at = Some(shared.now());
        }
    }

    fn of_accepted(&mut self, shared: &Shared, caller: &str, from: RegionId) -> Option<&mut Greeter> {
        let is_accepted = shared.regions()?.name_of(from).is_some_and(|name| name == caller);
        self.of.get_mut(caller).filter(|_| is_accepted)
    }

    /// Greets a node of the region `caller`, which says that it is `from`.
    pub(super) fn answer(
        &mut self,
        shared: &Shared,
        reaping: &Reaping,
        caller: &str,
        from: RegionId,
        progress: Progress,
    ) -> RegionAnswer {
        let none = Regions::default();
        let (regions, settings) = (shared.regions().unwrap_or(&none), &shared.settings);
        if let Some(greeter) = self.of_accepted(shared, caller, from)
            && (1..=MEMBER_TEXT_BYTES_MAX).contains(&progress.node.len())
            && greeter.reports.len() < 2 * REPLICAS_MAX as usize
        {
            greeter.reports.insert(progress.node.clone(), (progress, shared.now()));
        }
        RegionAnswer::Greeting(Box::new(Greeting {
            name: regions.name.clone(),
            identity: Identity { cluster: shared.cluster_id(), id: regions.id },
            key_bytes_max: settings.cluster.limits.key_bytes_max,
            value_bytes_max: settings.cluster.limits.value_bytes_max,
            reap_after_ms: settings.reap_after_ms,
            has_given_up: regions.gone.iter().any(|(_, identity)| identity.id == from),
            is_current: !reaping.is_blocked() && shared.links.of.get(caller).is_some_and(|link| !link.is_behind),
            buckets: regions.greeted_buckets(caller),
            level: shared.members_level(),
            wall_ms: Some(shared.wall_ms()),
            syncs: refill::reasons_for(shared, from),
            predecessors: regions.gone.iter().map(|(_, it)| it.cluster).chain(shared.learned.predecessors()).collect(),
            reap_blockers: reaping.blocker_names(shared),
            caches: caches::greeted(shared, caller),
        }))
    }

    /// The layout that the greetings allow, if it is this node's turn to propose it.
    pub(super) fn next_layout(&mut self, shared: &Shared) -> Option<Layout> {
        let (now, interval_ms) = (shared.now(), shared.settings.region_interval_ms);
        if !std::mem::take(&mut self.has_news) && self.propose_at.is_none_or(|at| now < at) {
            return None;
        }
        let (layout, turn_at) = (shared.layout.as_ref()?, self.propose_at.take());
        let live = shared.links.of.iter().filter(|(_, link)| shared.is_live(link));
        let greetings = live.filter_map(|(name, link)| Some((name.as_str(), link.greeting.as_deref()?)));
        // The layout may have changed since a greeting came.
        let greetings = greetings.filter(|(name, greeting)| objection(shared, name, greeting).is_none());
        let linkable: Vec<_> = greetings.map(|(name, greeting)| (name, levels::linkable(shared, greeting))).collect();
        let greetings = linkable.iter().map(|(name, greeting)| (*name, greeting)).collect();
        let joined = Some(layout.regions.joined(&greetings))
            .filter(|joined| *joined != layout.regions && shared.hold.is_none())?;
        let turn = layout.members.iter().take_while(|member| member.incarnation != shared.me()).count().min(TURNS_MAX);
        let turn_at = turn_at.unwrap_or(now.plus(turn as u64 * interval_ms));
        self.propose_at =
            Some(if now < turn_at { turn_at } else { now.plus(interval_ms / JOINING_SPEED * (turn as u64 + 1)) });
        layout.with_regions(joined, shared.wall_ms()).ok().filter(|_| now >= turn_at)
    }

    pub(super) fn status(
        &self,
        shared: &Shared,
        partners: &BTreeMap<RegionId, Partner>,
        hints: &Hints,
    ) -> Vec<RegionStatus> {
        let one = |(name, region): (&String, &Region)| {
            let (link, now) = (shared.links.of.get(name)?, shared.now());
            let partner = partners.values().find(|partner| partner.name == *name);
            let Greeter { reports, called_at, answered, .. } = self.of.get(name)?;
            let reports = reports.values().map(|(it, at)| (it.clone(), at.until(now)));
            let called_ms = called_at.map(|at| at.until(now));
            Some(RegionStatus {
                name: name.clone(),
                address: region.address.clone(),
                cluster: region.identity.map(|identity| identity.cluster),
                is_linked: partner.is_some(),
                is_reachable: shared.is_live(link),
                is_refused: link.objection.is_some() || (shared.is_live(link) && levels::is_refused(shared, name)),
                problem: problem(shared, name, link, partner).unwrap_or_default(),
                silent_ms: link.answered_at.until(now),
                round_trip_ms: link.round_trip_ms,
                sending: caches::with_horizons(shared, name, progress(shared, name, partner, hints)),
                receiving: reports.filter(|(_, age_ms)| *age_ms < shared.region_timeout_ms()).collect(),
                states_sent: partner.map_or(0, |partner| partner.calls.states_sent),
                state_bytes_sent: partner.map_or(0, |partner| partner.calls.state_bytes_sent),
                hashes_sent: partner.map_or(0, |partner| partner.calls.hashes_sent),
                clock_ms: now.0,
                owes_refill: partner.is_some_and(|partner| refill::is_open(shared, partner.id)),
                level: shared.region_level(name),
                clock_offset_ms: link.clock_offset_ms.filter(|_| shared.is_live(link)),
                losses_known_ms: refill::may_refill(shared, name)
                    .then(|| answered.map_or(u64::MAX, |at| at.until(now))),
                is_crossing: partner.is_some_and(|partner| partner.calls.is_crossing(shared)),
                called_ms: called_ms.filter(|age_ms| *age_ms < shared.region_timeout_ms()),
            })
        };
        shared.regions().into_iter().flat_map(|regions| &regions.others).filter_map(one).collect()
    }
}

/// The region has answered, with this token.
pub(super) fn hear(shared: &mut Shared, name: &str, token: FencingToken) {
    let (now, timeout_ms) = (shared.now(), shared.region_timeout_ms());
    if let Some(link) = shared.links.of.get_mut(name).filter(|link| link.greeting.is_some()) {
        if link.answered_at.until(now) >= timeout_ms {
            link.steady_since = now;
        }
        (link.answered_at, link.offered) = (now, Some(token));
    }
}

/// The call `op` has its answer, which may make room for grants.
pub(super) fn note_answer(shared: &mut Shared, name: &str, op: u64) {
    let (now, timeout_ms) = (shared.now(), shared.region_timeout_ms());
    if let Some(link) = shared.links.of.get_mut(name) {
        link.grants.on_answer(op, now, timeout_ms);
    }
}

fn objection(shared: &Shared, name: &str, greeting: &Greeting) -> Option<String> {
    shared.regions()?.objection(shared.cluster_id(), &shared.settings.cluster.limits, name, greeting)
}

fn is_joining(shared: &Shared, name: &str) -> bool {
    let is_live = shared.links.of.get(name).is_some_and(|link| shared.is_live(link));
    is_live && shared.regions().is_some_and(|regions| regions.is_linking(name))
}

fn progress(shared: &Shared, name: &str, partner: Option<&Partner>, hints: &Hints) -> Progress {
    // A region that is accepted here may link first. It must not take the lack of a backlog for an empty one.
    let unlinked = || {
        let is_accepted = shared.regions().and_then(|regions| regions.others.get(name)?.identity).is_some();
        Progress { is_linking: is_accepted, is_filling: is_accepted, ..Progress::default() }
    };
    let buckets = shared.regions().into_iter().flat_map(|regions| regions.buckets_of(name));
    let quorums = buckets.filter_map(|bucket| shared.settings.buckets.get(bucket.as_bytes())?.write_quorum);
    let members = shared.layout.iter().flat_map(|layout| &layout.members);

    Progress {
        node: members
            .clone()
            .find(|member| member.incarnation == shared.me())
            .map(|it| it.name.clone())
            .unwrap_or_default(),
        members: members.count() as u32,
        write_quorum: quorums.fold(shared.settings.cluster.write_quorum, u32::min),
        hints: hints.iter().map(|(_, count, _)| count).sum(),
        ..partner.map_or_else(unlinked, |partner| partner.progress(shared))
    }
}

fn problem(shared: &Shared, name: &str, link: &Link, partner: Option<&Partner>) -> Option<String> {
    let Some(greeting) = link.greeting.as_ref().filter(|_| shared.is_live(link)) else {
        let is_late = link.answered_at.until(shared.now()) >= shared.region_timeout_ms();
        let silence = || is_late.then(|| format!("{name} has not answered; check its address and the network"));
        return link.objection.clone().or_else(|| link.trouble.clone()).or_else(silence);
    };
    let reached = shared.other_members().into_iter().filter(|member| shared.reaches(*member)).count();
    if link.token.is_none() && reached + 1 < shared.majority_of_members() {
        return Some(format!("nothing is sent to {name} without a majority of this region's nodes; bring them back"));
    }
    let unlinkable = levels::problem(shared, name).or_else(|| caches::problem(shared, greeting));
    unlinkable.or_else(|| shared.regions()?.obstacle(name, greeting)).or_else(|| {
        partner?.calls.problem(shared.now()).map(|why| format!("{name} has not taken some keys: {why:.400}"))
    })
}
