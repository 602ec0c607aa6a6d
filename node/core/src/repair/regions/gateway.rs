//! Takes the calls of other regions. It puts each foreign state like any other write, and confirms it after W copies.
//! Grants, notes and wishes for keys go on to the members that they are for.
//!
//! Invariants: only a linked region is heard, and only about the buckets that it shares. A state is refused if its
//! token is from before this node's last grant of its key, or from another process.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::{Post, levels, redial};
use crate::base::id::{Incarnation, Key, RegionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::Store;
use crate::base::time::Time;
use crate::repair::healing::partition_at;
use crate::repair::reap::{Reaping, reap_coordinator};
use crate::shared::Shared;
use crate::shared::effect::{Origin, Put, RegionEffect};
use crate::shared::message::{
    Delivery, FencingToken, Grant, Note, RegionAnswer, RegionCall, RegionReply, RegionRequest,
};
use crate::shared::message::{Relay, RelayKind};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

/// How many states may wait for their puts, and how large they may be together. One call always may.
const QUEUED_KEYS_MAX: usize = 65_536;
const QUEUED_BYTES_MAX: usize = 64 << 20;
/// This part of the operations that a node takes may be puts of foreign states. The rest is for its own clients.
const RUNNING_SHARE: usize = 16;
/// How many begin in one step.
const STEP_KEYS: usize = 128;

/// Who waits for the reply to a call.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asker {
    pub(super) token: u64,
    pub(super) op: u64,
}

impl Asker {
    pub(super) fn answer(self, shared: &mut Shared, release: Release, answer: RegionAnswer) {
        let token = FencingToken { process: process(shared), mark: shared.outbox.mark };
        let is_sick = redial::is_poor_gateway(shared);
        shared.tell_driver(
            release,
            RegionEffect::Reply { token: self.token, reply: RegionReply { op: self.op, token, is_sick, answer } },
        );
    }
}

/// The states that have come and are not confirmed yet.
#[derive(Debug, Default)]
pub(super) struct Gateway {
    calls: BTreeMap<u64, Call>,
    queue: VecDeque<Queued>,
    queued_bytes: usize,
    running: usize,
    /// Whether the first of the queue wait for the disk. A tick follows then.
    is_prefetching: bool,
}

#[derive(Debug)]
struct Call {
    asker: Asker,
    region: RegionId,
    level: u32,
    token: FencingToken,
    outcomes: Vec<Delivery>,
    /// How many of them are not decided.
    open: usize,
    problem: String,
    note: Option<Note>,
}

#[derive(Debug)]
struct Queued {
    call: u64,
    index: u32,
    key: Key,
    state: Bytes,
}

/// Why this node takes no such call now.
pub(super) fn refusal(shared: &Shared, caller: &str, call: &RegionCall) -> Option<String> {
    let stall = shared.is_stalled_alone().then_some("its disk is stalled");
    if let Some(why) = shared.not_ready().or(shared.is_stopping.then_some("it is stopping")).or(stall) {
        return Some(format!("the node that answers is not ready: {why}"));
    }
    let knows_both = shared
        .regions()
        .is_some_and(|regions| regions.id == call.to && regions.name_of(call.from).is_some_and(|name| name == caller));
    let is_taken = knows_both || matches!(call.request, RegionRequest::Greet(_));
    (!is_taken).then(|| format!("the cluster that answers does not know this one as {caller}"))
}

impl Gateway {
    pub(super) fn take(
        &mut self,
        shared: &mut Shared,
        asker: Asker,
        (region, level, token): (RegionId, u32, FencingToken),
        states: Vec<(Key, Bytes)>,
        note: Option<Note>,
    ) {
        let outcomes = vec![Delivery::Missing; states.len()];
        if states.is_empty() || self.queue.len() >= QUEUED_KEYS_MAX || self.queued_bytes >= QUEUED_BYTES_MAX {
            let problem = "too many states wait at the node that answers".to_owned();
            return asker.answer(shared, Release::Now, RegionAnswer::Outcomes(outcomes, problem));
        }
        let call = shared.outbox.new_op(Owner::Region).number;
        // A busy map is paused meanwhile, so it must not wait behind a backlog.
        let is_urgent = note.is_some();
        self.calls.insert(
            call,
            Call { asker, region, level, token, outcomes, open: states.len(), problem: String::new(), note },
        );
        for (index, (key, state)) in (0..).zip(states) {
            self.queued_bytes += state.len();
            let queued = Queued { call, index, key, state };
            if is_urgent { self.queue.push_front(queued) } else { self.queue.push_back(queued) }
        }
    }

    fn room(&self, shared: &Shared) -> usize {
        (shared.settings.in_flight_max as usize / RUNNING_SHARE).max(1).saturating_sub(self.running).min(STEP_KEYS)
    }

    pub(super) fn wake(&self, shared: &Shared) -> Option<Time> {
        let may_begin = !self.queue.is_empty() && !self.is_prefetching && self.room(shared) > 0;
        (may_begin || !shared.links.merged.is_empty()).then(|| shared.now())
    }

    pub(super) fn take_merges(
        &mut self,
        store: &dyn Store,
        shared: &mut Shared,
        reaping: &mut Reaping,
    ) -> Vec<(Origin, Put)> {
        let count = self.room(shared).min(self.queue.len());
        if count == 0 {
            return Vec::new();
        }
        let places = self.queue.iter().take(count).map(|queued| queued.key.storage_key());
        let unread = places.filter(|place| shared.paged.get(place).is_none());
        let entries = unread.filter_map(|place| store.entry(store.id_of(&place)));
        self.is_prefetching = !store.prefetch(&entries.map(|entry| entry.id).collect::<Vec<_>>());
        let mut merges = Vec::new();
        for Queued { call: number, index, key, state } in
            self.queue.drain(..if self.is_prefetching { 0 } else { count })
        {
            self.queued_bytes -= state.len();
            let Some(call) = self.calls.get_mut(&number) else { continue };
            let is_ours = call.token.process == process(shared) || planted(Bug::TokenAtAnyProcess);
            if shared.not_ready().is_some() || shared.is_stopping {
                call.decide(index, Delivery::Missing, "the node that answers is not ready".to_owned());
            } else if !shared.is_shared_with(&key, call.region) {
                call.decide(index, Delivery::Missing, "it has not linked the bucket yet".to_owned());
            } else if shared.is_too_old_for(call.level, &key.bucket_name()) && !planted(Bug::TakenFromOlderRegion) {
                call.decide(index, Delivery::Missing, levels::TOO_OLD.to_owned());
            } else if !is_ours || reaping.refuses_token(shared, &key, call.token.mark) {
                call.decide(index, Delivery::StaleToken, String::new());
            } else {
                self.running += 1;
                let w = shared.settings.buckets.get(&key.bucket_name()).and_then(|bucket| bucket.write_quorum);
                let w = if planted(Bug::MergeNeedsOneCopy) { Some(1) } else { w };
                merges.push((
                    Origin::Region { call: number, index },
                    Put::of_merge(key, state, call.region, w.unwrap_or(0)),
                ));
            }
        }
        merges
    }

    /// Answers the calls whose puts have all ended.
    pub(super) fn finish_merges(&mut self, shared: &mut Shared, post: &mut Post) {
        for (number, index, outcome) in std::mem::take(&mut shared.links.merged) {
            self.running -= 1;
            if let Some(call) = self.calls.get_mut(&number) {
                match outcome {
                    Ok(()) => call.decide(index, Delivery::Stored, String::new()),
                    Err(failure) => call.decide(index, Delivery::Missing, failure.to_string()),
                }
            }
        }
        for (_, call) in self.calls.extract_if(.., |_, call| call.open == 0) {
            if let Some(note) = call.note.filter(|_| call.outcomes.iter().all(|outcome| *outcome == Delivery::Stored)) {
                pass_note(shared, post, call.region, note);
            }
            call.asker.answer(shared, Release::Now, RegionAnswer::Outcomes(call.outcomes, call.problem));
        }
    }
}

impl Call {
    fn decide(&mut self, index: u32, outcome: Delivery, problem: String) {
        self.outcomes.get_mut(index as usize).into_iter().for_each(|slot| *slot = outcome);
        self.open -= 1;
        if !problem.is_empty() {
            self.problem = problem;
        }
    }
}

pub(super) fn pass_grants(shared: &mut Shared, post: &mut Post, region: RegionId, grants: Vec<Grant>) {
    if let Some(first) = reap_coordinator(shared) {
        post.send(shared, Release::Now, first, Relay { op: 0, region, kind: RelayKind::Grants(grants) });
    }
}

pub(super) fn pass_note(shared: &mut Shared, post: &mut Post, region: RegionId, note: Note) {
    if let Some(first) = shared.primaries(shared.partition_of(&note.key)).first().copied() {
        post.send(shared, Release::Now, first, Relay { op: 0, region, kind: RelayKind::Note(note) });
    }
}

pub(super) fn pass_want(shared: &mut Shared, post: &mut Post, region: RegionId, positions: &[u64]) {
    for (reader, places) in by_reader(shared, positions.iter().copied()) {
        let wanted = places.into_iter().filter_map(|place| positions.get(place).copied()).collect();
        post.send(shared, Release::Now, reader, Relay { op: 0, region, kind: RelayKind::Want(wanted) });
    }
}

/// For each reachable member, the places of the `positions` that it reads.
pub(super) fn by_reader(shared: &Shared, positions: impl Iterator<Item = u64>) -> BTreeMap<Incarnation, Vec<usize>> {
    let mut places: BTreeMap<Incarnation, Vec<usize>> = BTreeMap::new();
    for (place, position) in positions.enumerate() {
        let readers = shared.ring.iter().flat_map(|ring| ring.primaries(partition_at(shared, position)));
        readers
            .filter(|reader| shared.reaches_disk(**reader))
            .for_each(|reader| places.entry(*reader).or_default().push(place));
    }
    places
}

/// What tells this boot from all others, and reveals nothing of its seed.
fn process(shared: &Shared) -> u64 {
    shared.mixed(u64::MAX)
}
