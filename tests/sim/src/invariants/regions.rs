//! Judges what the disks and the clients of all regions see. It knows nothing of backlogs, grants or tokens.
//! The rules within one region are left to the judge of its cluster.
//!
//! Each increment of a counter has a power of four of its own, so a count says how often it has each one.
//! A write is *sure* if it was acknowledged in a cluster that is still wanted at the end.

use std::collections::BTreeMap;

use driftkv_core::causality::{Dot, Kind, Part, Payload, State};
use driftkv_core::config::ClusterConfig;
use driftkv_core::effect::{self, Failure, Put, Reply};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::layout::Layout;
use driftkv_core::map::{self, Change, Content, Edit, Entry, Update};
use driftkv_core::message::RegionRequest;
use driftkv_core::redis;
use driftkv_core::store::Space;
use driftkv_core::time::Time;

use super::{deleted_values_stay_away, one_dot_one_value, unseen_siblings_stay};
use crate::facts::{Facts, hides, state_of};
use crate::invariants::redis::laws;
use crate::invariants::redis::model::number;
use crate::invariants::{Breach, Invariant};
use crate::trace;
use crate::world::disk::Write;
use crate::world::{MACHINES_MAX, incarnation};

/// The counter whose increments are sent once, and which may be removed.
pub const COUNTED: &str = "c";
/// The counter whose increments are retried.
pub const RETRIED: &str = "r";
/// The Redis key that only counts.
pub const HITS: &str = "hits";

/// A key of the bucket that no region shares.
pub fn local_key() -> Key {
    Key::new("local", "local")
}

/// How often the interesting things have happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RegionCounts {
    /// Writes that were acknowledged, and of these the ones that have waited for another region.
    pub writes: [usize; 2],
    /// States that have crossed.
    pub states: usize,
    /// Shared records that were reaped, and that lost writers and stayed.
    pub reaped: [usize; 2],
    /// Watches that have reported a change.
    pub watches: usize,
    /// Changes of members, lost disks, damaged entries, regions that were lost, and restores.
    pub events: [usize; 5],
}

impl RegionCounts {
    /// All numbers, in the order of the fields.
    pub fn all(&mut self) -> impl Iterator<Item = &mut usize> {
        let singles = [&mut self.states].into_iter().chain(&mut self.reaped).chain([&mut self.watches]);
        self.writes.iter_mut().chain(singles).chain(&mut self.events)
    }
}

impl std::fmt::Display for RegionCounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let RegionCounts { writes: [writes, waits], states, reaped: [removed, thinned], watches, events } = self;
        let [moves, disks, damaged, lost, restores] = events;
        write!(
            f,
            "{writes} writes acknowledged, {waits} of them by another region too; {states} states crossed; {removed} shared records reaped, {thinned} thinned; {watches} watches reported a change; {moves} changes of members, {disks} disks lost, {damaged} entries damaged, {lost} regions lost, {restores} restores"
        )
    }
}

/// A node that has made a commit.
pub(crate) struct Site<'a> {
    pub node: usize,
    pub cluster: usize,
    pub layout: &'a Layout,
    /// Its cluster and those that it has linked.
    pub sharers: Vec<usize>,
    /// The slowest clock of these.
    pub wall_ms: u64,
    /// The fastest clock of all regions.
    pub fastest: Time,
    /// Whether reaping has asked its disk. A former member or a disk that was rolled back may hold anything.
    pub was_asked: bool,
}

#[derive(Debug)]
struct Sent {
    key: Key,
    /// The counter that it adds to, and how much.
    adds: Option<(&'static str, i64)>,
    removes_counter: bool,
    /// The clusters that have acknowledged it.
    acknowledged: Vec<usize>,
    /// The first state on a disk that has shown it.
    minted: Option<State>,
    /// The first event that it has written.
    first: Option<Dot>,
}

/// Everything that is known of a run.
#[derive(Default)]
pub struct Oracle {
    /// All violations so far.
    pub breaches: Vec<Breach>,
    /// How often the interesting things have happened.
    pub counts: RegionCounts,
    /// The write events of the shared keys in all regions, from the first commit on.
    events: Option<Facts>,
    /// The newest layout on the disks of each cluster.
    versions: BTreeMap<usize, u64>,
    only: Option<Invariant>,
    writes: BTreeMap<RequestId, Sent>,
    /// For each token of a write, its request and its cluster.
    asked: BTreeMap<u64, (RequestId, usize)>,
    /// The merge of all states that were ever on the disks of a cluster.
    seen: BTreeMap<(usize, Key), State>,
    /// The merge of the states that a cluster or its partners have reaped. What that covers must never show there again.
    buried: BTreeMap<(usize, Key), State>,
    /// The increments in each per-actor count of the counter that may be removed.
    actor_counts: BTreeMap<Dot, i64>,
}

impl Oracle {
    pub(crate) fn new(only: Option<Invariant>) -> Oracle {
        Oracle { only, ..Oracle::default() }
    }

    pub(crate) fn breach(&mut self, invariant: Invariant, what: String) {
        self.breaches.extend(self.only.is_none_or(|only| only == invariant).then_some(Breach { invariant, what }));
    }

    pub(crate) fn note_damage(&mut self) {
        self.counts.events[2] += 1;
    }

    /// Notes that a layout is on a disk of `cluster`. Returns whether all before it were older.
    pub(crate) fn is_newest(&mut self, cluster: usize, version: u64) -> bool {
        let newest = self.versions.entry(cluster).or_default();
        std::mem::replace(newest, version.max(*newest)) < version
    }

    pub(crate) fn asked(&mut self, token: u64, cluster: usize, put: &Put, adds: Option<(&'static str, i64)>) {
        self.asked.insert(token, (put.request, cluster));
        let removal = Update::Changes(vec![Change { name: COUNTED.into(), edit: Edit::Remove }]);
        let removes_counter = put.write == effect::Write::update(&removal);
        self.writes.entry(put.request).or_insert(Sent {
            key: put.key.clone(),
            adds,
            removes_counter,
            acknowledged: Vec::new(),
            minted: None,
            first: None,
        });
    }

    /// A client receives an answer from the cluster with these facts.
    pub(crate) fn replied(&mut self, token: u64, outcome: &Result<Reply, Failure>, facts: &Facts) {
        if let Some((invariant, what)) = outcome.as_ref().ok().and_then(|reply| self.check_reply(token, reply, facts)) {
            self.breach(invariant, format!("client {token} {what}"));
        }
        if let Some((request, cluster)) = self.asked.remove(&token).filter(|_| outcome.is_ok()) {
            self.counts.writes[0] += 1;
            self.writes.entry(request).and_modify(|sent| sent.acknowledged.push(cluster));
        }
        if let Ok(Reply::Map { entries, .. }) = outcome {
            self.check_digits(count_of(entries, COUNTED), || format!("client {token}"));
        }
    }

    fn check_reply(&self, token: u64, reply: &Reply, facts: &Facts) -> Option<(Invariant, &'static str)> {
        match (reply, facts.put_of(token)) {
            (Reply::Get { siblings, .. }, _) => {
                let timed = siblings.iter().filter(|payload| matches!(payload.kind, Kind::Timed(_)));
                (timed.count() > 1).then_some((Invariant::LastWriteWins, "sees two values with a time"))
            }
            (Reply::Redis { achieved, .. }, None) => {
                (achieved.primaries == 0).then_some((Invariant::OwnersAnswer, "has read no owner"))
            }
            (_, put) => {
                let (put, sent) = (put?, self.writes.get(&put?.request)?);
                if sent.first.is_some() && laws::is_idle(put, reply) {
                    return Some((Invariant::ChangesStay, "has changed nothing, and yet has written"));
                }
                // The first attempt of a retried increment may be in another region.
                let dot = sent.first.filter(|_| sent.adds.is_none_or(|(name, _)| name != RETRIED))?;
                let holders = (0..MACHINES_MAX).filter(|it| facts.has_on_disk(*it, &put.key, dot.actor, dot.counter));
                let w = if put.w == 0 { facts.config.write_quorum } else { put.w };
                (holders.count() < w as usize)
                    .then_some((Invariant::RepliesAreDurable, "has written fewer than W disks"))
            }
        }
    }

    /// A client has heard that `cluster` has its write too.
    pub(crate) fn delivered(&mut self, request: RequestId, cluster: usize) {
        self.counts.writes[1] += 1;
        let Some(sent) = self.writes.get_mut(&request) else { return };
        let own = sent.acknowledged.first().copied().unwrap_or(cluster);
        sent.acknowledged.push(cluster);
        // A round from before the link may have reaped the write, also when only the other side had linked.
        let known = [(&self.seen, cluster), (&self.buried, cluster), (&self.buried, own)]
            .map(|(states, of)| states.get(&(of, sent.key.clone())));
        let is_known = |dot: &Dot| known.iter().flatten().any(|state| state.knows(*dot));
        let missing = own_dots(sent, request).map(|(dot, _)| dot).find(|dot| !is_known(dot));
        if let Some(dot) = missing {
            self.breach(
                Invariant::WaitsAreTrue,
                format!("a wait ends, but cluster {cluster} lacks {}", trace::dot(dot)),
            );
        }
    }

    pub(crate) fn crosses(&mut self, node: usize, request: &RegionRequest) {
        let is_local = |position: u64| position == (local_key().position() >> 64) as u64;
        let leaks = match request {
            RegionRequest::Offer(records) => records.iter().any(|record| is_local(record.position)),
            RegionRequest::Want(positions) => positions.iter().copied().any(is_local),
            RegionRequest::Grants(grants) => grants.iter().any(|grant| grant.candidate.key == local_key()),
            RegionRequest::States { states, .. } => {
                self.counts.states += states.len();
                states.iter().any(|(key, _)| *key == local_key())
            }
            RegionRequest::Greet(_) | RegionRequest::Note(_) => false,
        };
        if leaks {
            self.breach(Invariant::OnlySharedKeysLeave, format!("n{node} names a local key in {request:?}"));
        }
    }

    /// `cluster` now stands for what these others have reaped.
    pub(crate) fn linked(&mut self, cluster: usize, partners: &[usize]) {
        let theirs = self.buried.iter().filter(|((of, key), _)| partners.contains(of) && *key != local_key());
        for (key, state) in theirs.map(|((_, key), state)| (key.clone(), state.clone())).collect::<Vec<_>>() {
            self.buried.entry((cluster, key)).or_default().merge(&state);
        }
    }

    pub(crate) fn wrote(&mut self, site: &Site, writes: &[Write]) {
        for write in writes {
            let new = state_of(write.space, &write.key, write.new.as_ref());
            new.iter().for_each(|(key, new)| self.note_events(site, key, new, write.space));
            if !site.was_asked {
                continue;
            }
            if let Some((key, new)) = &new {
                self.check_stored(site, key, new);
            }
            if write.space == Space::Data
                && !write.was_damaged
                && let Some((key, old)) = state_of(write.space, &write.key, write.old.as_ref())
            {
                self.note_drop(site, &key, &old, &new.map(|(_, new)| new).unwrap_or_default());
            }
        }
    }

    fn note_events(&mut self, site: &Site, key: &Key, state: &State, space: Space) {
        for (dot, payload) in state.dots() {
            let Some(sent) = self.writes.get_mut(&payload.request).filter(|sent| sent.first.is_none()) else {
                continue;
            };
            sent.first = Some(dot);
            if key.is_redis() && space == Space::Hints {
                self.breach(Invariant::OwnersAnswer, format!("n{} runs a transaction as a fallback", site.node));
            }
        }
        if *key != local_key() {
            let events = self.events.get_or_insert_with(|| Facts::new(site.layout.clone(), ClusterConfig::default()));
            let broken = one_dot_one_value::check(key, state, events);
            events.clocks[site.node] = site.fastest;
            events.note_state(key, state);
            broken.into_iter().for_each(|what| self.breach(Invariant::OneDotOneValue, what));
        }
    }

    /// Judges all that any disk has covered of a plain key, and its `last` state. `facts` has the puts of all regions.
    pub(crate) fn check_siblings(&mut self, key: &Key, last: &State, facts: &Facts) {
        let all = self.ever_seen(key);
        let Some(events) = &mut self.events else { return };
        events.inherit_puts(facts);
        let (unseen, (back, _)) =
            (unseen_siblings_stay::check(key, &all, events), deleted_values_stay_away::check(key, last, events));
        unseen.into_iter().for_each(|what| self.breach(Invariant::UnseenSiblingsStay, what));
        back.into_iter().for_each(|what| self.breach(Invariant::DeletedValuesStayAway, what));
    }

    fn ever_seen(&self, key: &Key) -> State {
        let mut all = State::default();
        for (_, state) in self.seen.iter().filter(|((_, of), _)| of == key) {
            all.merge(state);
        }
        all
    }

    fn check_stored(&mut self, site: &Site, key: &Key, state: &State) {
        let buried = self.buried.get(&(site.cluster, key.clone()));
        let is_back =
            |(dot, payload): &(Dot, &Payload)| payload.value.is_some() && buried.is_some_and(|it| hides(it, *dot));
        if let Some((dot, _)) = state.dots().find(is_back) {
            let what = format!("{} of {:?} is back on n{}, after it was reaped", trace::dot(dot), key.key(), site.node);
            self.breach(Invariant::NothingIsRevived, what);
        }
        if let Some((invariant, why)) = key.is_redis().then(|| laws::check(state).err()).flatten() {
            self.breach(invariant, format!("{why} on n{}: {}", site.node, trace::state(state)));
        }
        if key.is_map() {
            let count = count_of(&map::entries(state, site.wall_ms), COUNTED);
            self.check_digits(count, || format!("n{} with {}", site.node, trace::state(state)));
        }
    }

    fn check_digits(&mut self, count: i64, who: impl FnOnce() -> String) {
        if count & !0x1555_5555_5555_5555 != 0 {
            self.breach(Invariant::CountedOnce, format!("{} counts an increment twice: {count:#x}", who()));
        }
    }

    /// A reader that forgets a writer has reaped.
    fn note_drop(&mut self, site: &Site, key: &Key, old: &State, new: &State) {
        let row = site.layout.row(key.partition(site.layout.partitions));
        let is_reader = row.iter().any(|slot| slot.reader() == Some(incarnation(site.node)));
        if !is_reader || old.context().0.into_keys().all(|writer| new.top(writer) > 0) {
            return;
        }
        let sharers = if *key == local_key() { &[site.cluster][..] } else { &site.sharers };
        self.counts.reaped[usize::from(!new.is_empty())] += usize::from(sharers.len() > 1);
        for cluster in sharers {
            self.buried.entry((*cluster, key.clone())).or_default().merge(old);
        }
        let lacks = |entry: &&Entry| entry.name != RETRIED && !map::entries(new, site.wall_ms).contains(entry);
        if let Some(entry) = key.is_map().then(|| map::entries(old, site.wall_ms)).iter().flatten().find(lacks) {
            let what = format!("n{} reaps {entry:?}, although a region's clock shows {}", site.node, site.wall_ms);
            self.breach(Invariant::ExpiriesAreKept, what);
        }
    }

    pub(crate) fn synced(&mut self, cluster: usize, durable: &[Write]) {
        for (key, state) in durable.iter().filter_map(|write| state_of(write.space, &write.key, write.new.as_ref())) {
            for (dot, payload) in state.dots() {
                if let Some(sent) = self.writes.get_mut(&payload.request) {
                    sent.minted.get_or_insert_with(|| state.clone());
                }
                if let Some(Part::ActorCount(sum)) =
                    payload.item().filter(|item| item.name == COUNTED).map(|item| item.part)
                {
                    self.actor_counts.insert(dot, sum.total);
                }
            }
            self.seen.entry((cluster, key)).or_default().merge(&state);
        }
    }

    /// The increments that a remove has seen.
    fn removed_by(&self, sent: &Sent) -> i64 {
        let Some(minted) = sent.minted.as_ref().filter(|_| sent.removes_counter) else { return 0 };
        self.actor_counts.iter().filter(|(dot, _)| minted.knows(**dot)).fold(0, |seen, (_, total)| seen | total)
    }

    /// Judges the state on which the `wanted` clusters have agreed.
    pub(crate) fn ended(&mut self, key: &Key, last: &State, wanted: &[usize], wall_ms: u64) {
        let all = self.ever_seen(key);
        let is_sure = |sent: &Sent| sent.acknowledged.iter().any(|cluster| wanted.contains(cluster));
        let mut broken = Vec::new();
        for (request, sent) in self.writes.iter().filter(|(_, sent)| sent.key == *key) {
            let counted =
                sent.adds.map(|(name, amount)| (name, amount, count_in(key, last, name, wall_ms) / amount % 4));
            if let Some((name, amount, times)) = counted {
                // A retry is only recognised while the region of its first attempt remembers that.
                let is_remembered = name != RETRIED || self.counts.events[1..].iter().all(|count| *count == 0);
                let is_removed =
                    name == COUNTED && self.writes.values().any(|other| self.removed_by(other) & amount != 0);
                if times > 1 && is_remembered {
                    broken.push((Invariant::CountedOnce, format!("{amount:#x} counts {times} times in {name:?}")));
                } else if times == 0 && is_sure(sent) && !is_removed {
                    broken.push((Invariant::ChangesStay, format!("{amount:#x} is missing in {name:?}")));
                }
            }
            // The first attempt of a retried increment may be in a region that was lost.
            if is_sure(sent) && sent.adds.is_none_or(|(name, _)| name != RETRIED) {
                // The first durable state of a remove may be that of a replica, with increments that it has not seen.
                let later = sent.minted.as_ref().map_or(0, |minted| count_in(key, minted, COUNTED, wall_ms));
                let back = self.removed_by(sent) & !later & count_in(key, last, COUNTED, wall_ms);
                broken.extend((back != 0).then(|| (Invariant::RemovedForGood, format!("{back:#x} was removed"))));
                broken.extend(check_write(sent, *request, last, &all));
            }
        }
        for (invariant, what) in broken {
            self.breach(invariant, format!("{what}, and {:?} ends as {}", key.key(), trace::state(last)));
        }
    }
}

/// A sure write shows unless some disk has covered it, and nothing shows that it has covered.
fn check_write(sent: &Sent, request: RequestId, last: &State, all: &State) -> Option<(Invariant, String)> {
    let minted = sent.minted.as_ref()?;
    if let Some((dot, _)) = last.dots().find(|(dot, payload)| payload.value.is_some() && hides(minted, *dot)) {
        return Some((Invariant::DeletedValuesStayAway, format!("{} was replaced", trace::dot(dot))));
    }
    let lasts = |payload: &Payload| {
        let is_field = sent.key.is_map() && matches!(payload.item().map(|item| item.part), Some(Part::Field { .. }));
        payload.value.is_some() && payload.expires_ms.is_none() && (is_field || payload.kind == Kind::Plain)
    };
    let (dot, _) =
        own_dots(sent, request).find(|(dot, payload)| lasts(payload) && all.shows(*dot) && !last.shows(*dot))?;
    Some((Invariant::AcknowledgedWritesStay, format!("{} is lost", trace::dot(dot))))
}

fn own_dots(sent: &Sent, request: RequestId) -> impl Iterator<Item = (Dot, &Payload)> {
    sent.minted.iter().flat_map(State::dots).filter(move |(_, payload)| payload.request == request)
}

fn count_of(entries: &[Entry], name: &str) -> i64 {
    let count = |entry: &Entry| if let Content::Count(count) = entry.content { Some(count) } else { None };
    entries.iter().filter(|entry| entry.name == name).find_map(count).unwrap_or(0)
}

fn count_in(key: &Key, state: &State, name: &str, wall_ms: u64) -> i64 {
    if name != HITS {
        return count_of(&map::entries(state, wall_ms), name);
    }
    let value = redis::read(state, false, wall_ms).value.filter(|_| key.is_redis());
    value.and_then(|value| number(value.fields.values().next()?)).unwrap_or(0)
}
