//! Runs the usual reads of one engine batch as one operation, with one message to each owner that is asked.
//! See `docs/design.md`, Batched reads.
//!
//! Such a read ends only if R owners have the same synced state. Whatever else happens, it begins anew as a read of
//! its own (`get`), which merges, repairs and turns to fallbacks.
//!
//! Invariants: all answers of a read were given under its row. A put runs only on the record that it has compared.
//! Not here: the answers (`replica/digests`).

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{Read, Reader, large, reply};
use crate::base::feature::Feature;
use crate::base::id::{Incarnation, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{RecordId, Store, StoreError};
use crate::base::time::Time;
use crate::data::applied::Covered;
use crate::data::causality::{State, state_hash};
use crate::data::tree::item_hash;
use crate::serve::coordinator::Role;
use crate::serve::coordinator::put::PutStart;
use crate::serve::hedge::Hedge;
use crate::serve::replica::{Local, digest_of, load_at};
use crate::serve::watch;
use crate::shared::Shared;
use crate::shared::effect::{Achieved, Origin};
use crate::shared::message::{BatchAnswer, BatchQuestion, Message, Wanted};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

/// For so long, all reads prefer the same owners. They then share their messages, and the writes to a socket.
const TURN_MS: u64 = 64;
/// For so long after it was late, an owner is asked only if the others are too few.
const AVOID_MS: u64 = 2_000;
/// A get with R=1 compares no owners. So those of one batch in so many ask all, for the sake of read repair.
const ASKS_ALL_ONE_IN: u64 = 32;
/// A batch waits one more hedge delay for each so many reads under way. Their answers queue, and beginning them all
/// anew would make a busy node busier still.
const READS_PER_DELAY: usize = 32;
const DELAYS_MAX: usize = 3;
/// A read that begins anew has lost that time, so its request must have the time for so many delays.
const HEDGE_DELAYS_MIN: u64 = 10;

/// The batched reads that this node coordinates.
#[derive(Debug, Default)]
pub(crate) struct ReadBatches {
    /// Whether the cluster has no leader, and all its members know these messages.
    pub(crate) is_available: bool,
    /// How many transactions share the read of another one (`join`).
    pub(super) joined_count: usize,
    open: Batch,
    /// What the open batch will ask each owner.
    questions: BTreeMap<Incarnation, Vec<BatchQuestion>>,
    sent: BTreeMap<u64, Batch>,
    /// The owners that were late, and until when they are avoided.
    late: BTreeMap<Incarnation, Time>,
    /// How many reads are under way, and how many engine batches have begun.
    count: usize,
    serial: u64,
    first_op: u64,
}

#[derive(Debug, Default)]
struct Batch {
    /// A read that has ended leaves a gap.
    reads: Vec<Option<Pending>>,
    /// The owners that have not answered, each with the indices of its reads.
    awaited: BTreeMap<Incarnation, Vec<usize>>,
    sent_at: Time,
}

#[derive(Debug)]
struct Pending {
    read: Read,
    place: Bytes,
    id: RecordId,
    row: u64,
    /// The owners that have answered, and the digest that all of them have.
    owners: Vec<Incarnation>,
    digest: u64,
    /// This node's record, or the state that an owner has sent.
    found: Option<Local>,
}

/// What is left to do for a read.
#[derive(Debug)]
pub(crate) enum Next {
    /// R owners have this record, on which the put can run.
    Write(Box<PutStart>, Local),
    /// It must run as an operation of its own.
    Alone(Read),
    /// The same, but its partition has taken a step.
    Restart(Read),
}

impl ReadBatches {
    pub(crate) fn begin_batch(&mut self, shared: &Shared) {
        self.is_available = shared.leader().is_none() && shared.members_level() >= Feature::BatchedReads.level();
        (self.serial, self.first_op) = (self.serial + 1, shared.outbox.next_op());
        self.late.retain(|_, until| shared.now() < *until);
    }

    /// The number of the first operation of this engine batch, if reads may be shared.
    pub(super) fn first_op(&self) -> Option<u64> {
        self.is_available.then_some(self.first_op)
    }

    /// Lets `read` join the open batch, unless it is unusual or needs no other node.
    pub(super) fn add(
        &mut self,
        store: &dyn Store,
        (shared, covered, hedge): (&mut Shared, &Covered, &Hedge),
        mut read: Read,
    ) -> Result<Option<Next>, StoreError> {
        let (partition, me) = (shared.partition_of(&read.key), shared.me());
        if !self.is_available || !is_usual(shared, hedge, &read, partition) {
            return Ok(Some(Next::Alone(read)));
        }
        let (place, is_owner) = (read.key.storage_key(), shared.is_primary(partition, me));
        let (id, row) = (store.id_of(&place), shared.outbox.rows.of_partition(partition));
        // The owners of a key that is being written would seldom agree.
        if store.is_paged(id) || shared.read_gate(store, id) > shared.outbox.synced {
            return Ok(Some(Next::Alone(read)));
        }
        let compares_nothing = read.needed == 1 && matches!(read.reader, Reader::Client { .. });
        if compares_nothing && shared.mixed(self.serial).is_multiple_of(ASKS_ALL_ONE_IN) {
            return Ok(Some(Next::Alone(Read { asks_all: true, ..read })));
        }
        let Ok(found) = is_owner.then(|| load_at(store, &place)).transpose()?.transpose() else {
            return Ok(Some(Next::Alone(read)));
        };
        let digest = found.as_ref().map_or(0, |local| item_hash(&place, local.hash));
        let mut owners = Vec::with_capacity(read.needed as usize);
        owners.extend(is_owner.then_some(me));
        if let Reader::Put(start) = &mut read.reader
            && let (Origin::Forwarded { from, .. }, Some(theirs)) = (start.origin, start.sender_digest.take())
        {
            owners.extend(agree(digest, theirs).then_some(from));
        }
        let pending = Pending { read, place, id, row, owners, digest, found };
        if pending.lacking() == 0 {
            return Ok(pending.finish(store, shared));
        }
        self.ask(shared, covered, partition, pending);
        Ok(None)
    }

    fn ask(&mut self, shared: &Shared, covered: &Covered, partition: PartitionId, pending: Pending) {
        let (mut others, turn) = (shared.primaries(partition), shared.mixed(shared.now().0 / TURN_MS));
        others.retain(|owner| !pending.owners.contains(owner));
        others.sort_unstable_by_key(|owner| (self.late.contains_key(owner), shared.mixed(turn ^ owner.0)));
        let request = pending.read.reader.request().filter(|_| covered.is_kept_for(&pending.read.key));
        for (rank, owner) in others.into_iter().take(pending.lacking()).enumerate() {
            let (place, wants_state) = (pending.place.clone(), rank == 0 && pending.found.is_none());
            self.questions.entry(owner).or_default().push(BatchQuestion { place, request, wants_state });
            self.open.awaited.entry(owner).or_default().push(self.open.reads.len());
        }
        self.open.reads.push(Some(pending));
        self.count += 1;
    }

    /// Sends the questions of the open batch.
    pub(crate) fn end_batch(&mut self, shared: &mut Shared, hedge: &Hedge) {
        if self.open.reads.is_empty() {
            return;
        }
        let op = shared.outbox.new_op(Owner::ReadBatch);
        for (owner, questions) in std::mem::take(&mut self.questions) {
            if !shared.has_left(owner) && !shared.is_former() {
                shared.outbox.send(Release::Now, owner, Message::FetchBatch { op: op.number, questions });
            }
        }
        let delays = (1 + self.count / READS_PER_DELAY).min(DELAYS_MAX);
        shared.timers.set(op, shared.now().plus(hedge.delay_ms() * delays as u64));
        self.sent.insert(op.number, Batch { sent_at: shared.now(), ..std::mem::take(&mut self.open) });
    }

    /// Takes the answers of `from`, and returns the reads that they decide. Order: [`Decided::next`] must be called
    /// for one of them only when the one before has run, because two puts may have the same key.
    pub(crate) fn on_answers(
        &mut self,
        (shared, hedge): (&mut Shared, &mut Hedge),
        (from, op): (Incarnation, u64),
        answers: Vec<BatchAnswer>,
    ) -> Vec<Decided> {
        let Some(batch) = self.sent.get_mut(&op) else { return Vec::new() };
        let indices = batch.awaited.remove(&from).unwrap_or_default();
        let (mut decided, mut answers) = (Vec::with_capacity(indices.len()), answers.into_iter());
        let took_ms = batch.sent_at.until(shared.now());
        self.late.extend((took_ms > hedge.delay_ms()).then_some((from, shared.now().plus(AVOID_MS))));
        hedge.answered(took_ms);
        for index in indices {
            let answer = answers.next().unwrap_or(BatchAnswer::Declined);
            let Some(slot) = batch.reads.get_mut(index) else { continue };
            shared.pace.answered(took_ms);
            let verdict = slot.as_mut().and_then(|pending| pending.count(from, answer));
            decided.extend(verdict.and_then(|verdict| Some(Decided(slot.take()?, verdict))));
        }
        if batch.awaited.is_empty() {
            self.sent.remove(&op);
            shared.timers.remove(Owner::ReadBatch.op(op));
        }
        self.count -= decided.len();
        decided
    }

    /// Gives up a batch whose answers are late.
    pub(crate) fn on_timer(&mut self, now: Time, op: u64) -> Vec<Decided> {
        let batch = self.sent.remove(&op).unwrap_or_default();
        self.late.extend(batch.awaited.into_keys().map(|owner| (owner, now.plus(AVOID_MS))));
        let reads = batch.reads.into_iter().flatten();
        let decided = Vec::from_iter(reads.map(|pending| Decided(pending, Verdict::AskAll)));
        self.count -= decided.len();
        decided
    }

    /// Lets the next tick give up the batches that wait for `peer`, which is gone.
    pub(crate) fn on_peer_lost(&self, shared: &mut Shared, peer: Incarnation) {
        for (op, _) in self.sent.iter().filter(|(_, batch)| batch.awaited.contains_key(&peer)) {
            shared.timers.set(Owner::ReadBatch.op(*op), shared.now());
        }
    }

    /// How many reads are under way that are no operation of their own.
    pub(crate) fn count(&self) -> usize {
        self.count + self.joined_count
    }

    /// The reads that are under way.
    pub(crate) fn reads(&self) -> impl Iterator<Item = &Read> {
        self.sent.values().chain([&self.open]).flat_map(|batch| batch.reads.iter().flatten()).map(|it| &it.read)
    }
}

/// A read that has left its batch.
#[derive(Debug)]
pub(crate) struct Decided(Pending, Verdict);

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Agreed,
    /// An owner is late, or has another state.
    AskAll,
    Declined,
    Large,
}

impl Decided {
    /// Answers a get, or says what else is to be done.
    pub(super) fn next(self, store: &dyn Store, shared: &mut Shared) -> Option<Next> {
        let Decided(pending, verdict) = self;
        let row = shared.outbox.rows.of_partition(shared.partition_of(&pending.read.key));
        if (row != pending.row && !planted(Bug::BatchOutlivesItsRow)) || shared.is_former() {
            return Some(Next::Restart(pending.read));
        }
        match (verdict, &pending.read.reader) {
            (Verdict::Agreed, _) => pending.finish(store, shared),
            (Verdict::Large, Reader::Client { token, wanted: Wanted::Nothing, .. }) => {
                large::answer(shared, *token);
                None
            }
            (verdict, _) => Some(Next::Alone(Read { asks_all: verdict == Verdict::AskAll, ..pending.read })),
        }
    }
}

impl Pending {
    fn lacking(&self) -> usize {
        (self.read.needed as usize).saturating_sub(self.owners.len())
    }

    /// Counts the answer of `owner`. Returns `None` if further ones are needed.
    fn count(&mut self, owner: Incarnation, answer: BatchAnswer) -> Option<Verdict> {
        let digest = match answer {
            BatchAnswer::Digest(digest) => digest,
            BatchAnswer::State(bytes) if self.found.is_none() => {
                let Ok(state) = State::decode(bytes.clone()) else { return Some(Verdict::AskAll) };
                self.found.get_or_insert_default().record.state = state;
                item_hash(&self.place, state_hash(&bytes))
            }
            BatchAnswer::Large => return Some(Verdict::Large),
            BatchAnswer::State(_) | BatchAnswer::Declined => return Some(Verdict::Declined),
        };
        if self.owners.is_empty() {
            self.digest = digest;
        } else if !agree(self.digest, digest) {
            return Some(Verdict::AskAll);
        }
        self.owners.push(owner);
        (self.lacking() == 0).then_some(Verdict::Agreed)
    }

    /// Ends a read on which enough owners agree.
    fn finish(self, store: &dyn Store, shared: &mut Shared) -> Option<Next> {
        let Pending { read, id, mut owners, digest, found, .. } = self;
        let is_unchanged = || digest_of(store, id) == Some(digest) || planted(Bug::BatchMissesOwnWrite);
        match (read.reader, found) {
            (Reader::Client { token, .. }, Some(found)) => {
                owners.sort_unstable();
                let achieved =
                    Achieved { primaries: owners.len() as u32, fallbacks: 0, is_strict: true, nodes: owners };
                let reply = reply::shown(shared, &read.key, &found.record.state, achieved);
                shared.respond(Origin::Client(token), Release::Now, Ok(reply));
                None
            }
            (Reader::Put(start), Some(local)) if is_unchanged() => Some(Next::Write(start, local)),
            (reader, _) => Some(Next::Alone(Read { reader, ..read })),
        }
    }
}

fn agree(digest: u64, other: u64) -> bool {
    digest == other || planted(Bug::DigestsNotCompared)
}

/// Whether any R owners will do for `read`, all are there, and it has the time to begin anew. A traced request needs
/// messages of its own for its spans.
fn is_usual(shared: &Shared, hedge: &Hedge, read: &Read, partition: PartitionId) -> bool {
    let (settings, owners) = (&shared.settings, shared.ring.as_ref().map_or(&[][..], |ring| ring.primaries(partition)));
    let is_owner = owners.contains(&shared.me());
    let is_plain = match &read.reader {
        // Only an owner knows without asking whether the map of a range is large.
        Reader::Client { token, is_monotonic, wanted } => {
            !is_monotonic && !watch::is_read(*token) && (is_owner || !matches!(wanted, Wanted::Names(_)))
        }
        // A put that reads although it has a context has named writes that this node lacks.
        Reader::Put(start) => {
            !start.put.is_retry && start.context.0.is_empty() && start.role == Role::Primary && is_owner
        }
        Reader::Reclaim(_) => false,
    };
    is_plain
        && !(settings.gets_ask_all || settings.is_traced || hedge.is_slow())
        && shared.moving(partition).is_empty()
        && owners.len() >= read.needed as usize
        && owners.iter().all(|owner| *owner == shared.me() || shared.peers.is_reachable(*owner))
        && shared.now().plus(HEDGE_DELAYS_MIN * hedge.delay_ms()) < read.deadline
}
