//! Clients of a cluster with a leader, and their history. Each key is a register with
//! compare-and-set, and its history must be linearizable.
//! Contexts come from strict and from eventual reads. Eventual reads promise only the age that their answers
//! state.
//! Invariant: nothing here looks at a node, a disk or a message.

use std::collections::BTreeMap;

use bytes::Bytes;
use driftkv_core::effect::{Failure, Get, Intent, Put, ReadMode, Reply, Request, Write};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::time::Time;
use rand::RngExt;

use super::key;
use super::shape::Shape;
use crate::invariants::Invariant;
use crate::run::linearizable::{self, Linearizable};
use crate::world::World;
use crate::world::watchers::WatchRead;

const BEGIN_MS: u64 = 150;
/// The search for an order has room for so many operations of clients, and as many of watchers.
const OPERATIONS_MAX: usize = 60;

/// The put whose value a key has; `None` if it has none.
type Value = Option<RequestId>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OpKind {
    /// A strict read that saw this.
    Read(Value),
    Write(Value),
    /// Writes the second if the first is there.
    Swap(Value, Value),
    /// A swap that was refused, although this may have been there.
    Differs(Value),
}

#[derive(Clone, Copy, Debug)]
struct Operation {
    start: Time,
    /// `None`: the outcome is unknown.
    end: Option<Time>,
    did: OpKind,
}

/// What an eventual read has shown.
#[derive(Clone, Copy, Debug)]
struct Aged {
    value: Value,
    /// It misses nothing that was acknowledged before this time.
    complete_at: Time,
}

#[derive(Debug, Default)]
struct Client {
    /// The token, the request, and its place in the history if it is judged.
    doing: Option<(u64, Request, Option<usize>)>,
    asked_at: Time,
    /// What it last read of each key, with the context.
    read: BTreeMap<Key, (Bytes, Value)>,
}

/// All clients of a run, and what they saw.
#[derive(Debug)]
pub struct Led {
    /// How many requests were answered.
    pub answered: usize,
    clients: Vec<Client>,
    keys: u32,
    /// Whether values are deleted and expire. Clients then do not retry, because keys are forgotten at once.
    reaps: bool,
    next: u64,
    history: BTreeMap<Key, Vec<Operation>>,
    aged: BTreeMap<Key, Vec<Aged>>,
}

impl Led {
    /// Clients that have seen nothing yet.
    pub fn new(shape: Shape) -> Led {
        let clients = (0..shape.clients).map(|_| Client::default()).collect();
        let (history, aged) = (BTreeMap::new(), BTreeMap::new());
        Led { answered: 0, clients, keys: shape.keys, reaps: shape.tuning.reaps, next: 0, history, aged }
    }

    /// Takes the answers. A client retries some puts of unknown outcome, through any node.
    pub fn hear(&mut self, world: &mut World, may_retry: bool) {
        for (token, outcome) in std::mem::take(&mut world.replies) {
            let is_his = |client: &Client| client.doing.as_ref().is_some_and(|(known, ..)| *known == token);
            let Some(c) = self.clients.iter().position(is_his) else { continue };
            let Some((_, request, place)) = self.clients[c].doing.take() else { continue };
            self.answered += usize::from(outcome.is_ok());
            match (request, outcome) {
                (Request::Get(get), Ok(Reply::Get { siblings, context, by, .. })) => {
                    assert!(siblings.len() < 2, "a leader leaves no siblings");
                    let value = siblings.first().map(|payload| payload.request);
                    self.end(&get.key, place, world.now, OpKind::Read(value));
                    // An age is a length of time, which a clock that stands still cannot measure.
                    let is_aged = get.mode == ReadMode::Eventual && !world.has_stopped_clock() && !self.reaps;
                    if let Some(age_ms) = by.and_then(|by| by.age_ms).filter(|_| is_aged) {
                        let complete_at = Time(self.clients[c].asked_at.0.saturating_sub(age_ms));
                        self.aged.entry(get.key.clone()).or_default().push(Aged { value, complete_at });
                    }
                    self.clients[c].read.insert(get.key, (context, value));
                }
                (Request::Put(put), Ok(Reply::Put { context, .. })) => {
                    let did = place.map(|place| self.history[&put.key][place].did);
                    did.into_iter().for_each(|did| self.end(&put.key, place, world.now, did));
                    self.clients[c].read.insert(put.key, (context, put.write.bytes().map(|_| put.request)));
                }
                (Request::Put(put), Err(Failure::Conflict | Failure::AlreadyExists { .. })) => {
                    if let Some(OpKind::Swap(from, _)) = place.map(|place| self.history[&put.key][place].did) {
                        self.end(&put.key, place, world.now, OpKind::Differs(from));
                    }
                }
                (Request::Put(put), Err(failure))
                    if may_retry && !self.reaps && is_unknown(&failure) && world.rng.random_range(0..100) < 60 =>
                {
                    self.send(world, c, Request::Put(Put { is_retry: true, ..put }), place);
                }
                // A put that certainly changed nothing may also stand as one of unknown outcome.
                _ => {}
            }
        }
    }

    fn end(&mut self, key: &Key, place: Option<usize>, now: Time, did: OpKind) {
        let history = self.history.entry(key.clone()).or_default();
        if let Some(operation) = place.and_then(|place| history.get_mut(place)) {
            (operation.end, operation.did) = (Some(now), did);
        }
    }

    fn send(&mut self, world: &mut World, c: usize, request: Request, place: Option<usize>) {
        self.next += 1;
        let node = world.any_node();
        self.clients[c].doing = Some((self.next, request.clone(), place));
        self.clients[c].asked_at = world.now;
        world.ask(node, self.next, request);
    }

    /// Lets each free client send a new request.
    pub fn act(&mut self, world: &mut World) {
        for c in 0..self.clients.len() {
            // A crashed node never answers. Its client gives up.
            let patience = world.rng.random_range(0..400);
            if world.now < Time(BEGIN_MS) || (self.clients[c].doing.is_some() && patience > 0) {
                continue;
            }
            if world.rng.random_range(0..100) >= if self.reaps { 2 } else { 6 } {
                continue;
            }
            let key = key(world.rng.random_range(0..self.keys));
            let place = self.history.get(&key).map_or(0, Vec::len);
            if place >= OPERATIONS_MAX {
                continue;
            }
            if world.rng.random_range(0..100) < 45 {
                let is_monotonic = world.rng.random_range(0..4) > 0;
                let mode = if is_monotonic { ReadMode::Linearizable } else { ReadMode::Eventual };
                let get =
                    Get { key: key.clone(), mode, max_age_ms: 0, r: 0, timeout_ms: 0, wanted: Default::default() };
                if is_monotonic {
                    self.begin(&key, world.now, OpKind::Read(None));
                }
                self.send(world, c, Request::Get(get), is_monotonic.then_some(place));
            } else {
                self.put(world, c, key, place);
            }
        }
    }

    fn begin(&mut self, key: &Key, start: Time, did: OpKind) {
        self.history.entry(key.clone()).or_default().push(Operation { start, end: None, did });
    }

    fn put(&mut self, world: &mut World, c: usize, key: Key, place: usize) {
        let request = RequestId(u128::from(self.next + 1) << 64 | u128::from(world.rng.random::<u64>()));
        let written = (!self.reaps || world.rng.random_range(0..3) > 0).then_some(request);
        let known = self.clients[c].read.get(&key).cloned();
        let (intent, context, did) = match (world.rng.random_range(0..10), known) {
            (0, _) => (Intent::CreateOnly, Bytes::new(), OpKind::Swap(None, written)),
            (1, _) => (Intent::OverwriteAll, Bytes::new(), OpKind::Write(written)),
            (2.., Some((context, value))) => (Intent::WithContext, context, OpKind::Swap(value, written)),
            _ => (Intent::WithContext, Bytes::new(), OpKind::Write(written)),
        };
        self.begin(&key, world.now, did);
        let value = written.map(|_| Bytes::from(format!("v{}", self.next + 1)));
        let ttl_ms = (self.reaps && value.is_some() && world.rng.random_range(0..2) == 0)
            .then(|| world.rng.random_range(1..600));
        if ttl_ms.is_some() {
            // The value may go at any time, because clocks jump. But it goes only once.
            self.begin(&key, world.now, OpKind::Swap(written, None));
        }
        let put = Put {
            key,
            write: Write::value(value),
            ttl_ms,
            request,
            is_retry: false,
            user: Bytes::new(),
            r: 0,
            w: 0,
            timeout_ms: 0,
        }
        .with_intent(intent)
        .with_context(context);
        self.send(world, c, Request::Put(put), Some(place));
    }

    /// Forgets all answers from `since` on. Their puts have an unknown outcome again.
    pub fn forget(&mut self, since: Time) {
        for operation in self.history.values_mut().flatten() {
            operation.end.take_if(|end| *end >= since);
        }
        self.aged.clear();
    }

    /// Reports each key whose history has no order.
    pub fn judge(&self, world: &mut World) {
        for (key, history) in &self.history {
            if let Err(verdict) = linearizable::check(history) {
                let lines: Vec<String> = history.iter().map(|operation| format!("\n  {operation:?}")).collect();
                let what = format!("{:?} {verdict}:{}", key.key(), lines.concat());
                world.breach(Invariant::Linearizable, what);
            }
            let reads: Vec<WatchRead> = world.watchers.reads.extract_if(.., |read| read.key == *key).collect();
            for reads in reads.chunks(OPERATIONS_MAX) {
                let as_operation = |read: &WatchRead| Operation {
                    start: read.during.0,
                    end: Some(read.during.1),
                    did: OpKind::Read(read.value),
                };
                let all: Vec<Operation> = history.iter().copied().chain(reads.iter().map(as_operation)).collect();
                if linearizable::check(&all).is_err() {
                    world.breach(Invariant::Linearizable, format!("no get could have shown {reads:?}"));
                }
            }
            for aged in self.aged.get(key).into_iter().flatten() {
                if let Some(missed) = missed(history, *aged) {
                    let what = format!("{:?}: {aged:?} misses {missed:?}", key.key());
                    world.breach(Invariant::AgesAreTrue, what);
                }
            }
        }
    }
}

/// A write that was acknowledged before the time that a read names, and that the read has missed.
fn missed(history: &[Operation], aged: Aged) -> Option<Operation> {
    let written = |operation: &Operation| match operation.did {
        OpKind::Write(value) | OpKind::Swap(_, value) => value,
        OpKind::Read(_) | OpKind::Differs(_) => None,
    };
    // A write of unknown outcome may have come at any later time.
    let shown_at = match aged.value {
        None => Time(0),
        Some(value) => history.iter().find(|operation| written(operation) == Some(value))?.end?,
    };
    let is_missed = |operation: &&Operation| {
        let is_due = operation.end.is_some_and(|end| end < aged.complete_at);
        written(operation).is_some() && is_due && operation.start > shown_at
    };
    history.iter().find(is_missed).copied()
}

impl Linearizable for Operation {
    type State = Value;
    type Id = Value;

    fn id_of(value: &Value) -> Value {
        *value
    }

    fn span(&self) -> (Time, Option<Time>) {
        (self.start, self.end)
    }

    fn only_reads(&self, value: &Value) -> bool {
        matches!(self.did, OpKind::Read(_) | OpKind::Differs(_)) && !self.successors(value).is_empty()
    }

    fn successors(&self, &value: &Value) -> Vec<Value> {
        let next = match self.did {
            OpKind::Read(seen) => (seen == value).then_some(value),
            OpKind::Write(to) => Some(to),
            OpKind::Swap(from, to) => (from == value).then_some(to),
            OpKind::Differs(from) => (from != value).then_some(value),
        };
        // An operation of unknown outcome that would change nothing can be left out.
        next.filter(|next| self.end.is_some() || *next != value).into_iter().collect()
    }
}

fn is_unknown(failure: &Failure) -> bool {
    matches!(
        failure.cause(),
        Failure::QuorumNotReached { .. }
            | Failure::DeadlineExceeded { .. }
            | Failure::Damaged { .. }
            | Failure::NotReady(_)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(start: u64, end: u64, did: OpKind) -> Operation {
        Operation { start: Time(start), end: (end > 0).then_some(Time(end)), did }
    }

    #[test]
    fn a_read_may_miss_only_what_its_age_allows() {
        let (a, b) = (RequestId(1), RequestId(2));
        let history = [operation(1, 2, OpKind::Write(Some(a))), operation(3, 5, OpKind::Write(Some(b)))];
        let misses = |value, complete_at| missed(&history, Aged { value, complete_at: Time(complete_at) }).is_some();
        assert!(misses(Some(a), 6) && misses(None, 3));
        assert!(!misses(Some(a), 5) && !misses(Some(b), 9) && !misses(None, 2));
    }

    #[test]
    fn the_judge_tells_orders_from_none() {
        let (a, b) = (RequestId(1), RequestId(2));
        let written = [operation(1, 2, OpKind::Write(Some(a))), operation(3, 0, OpKind::Swap(Some(a), Some(b)))];
        let judge = |more: &[Operation]| linearizable::check(written.iter().chain(more)).is_ok();
        assert!(judge(&[operation(4, 5, OpKind::Read(Some(a))), operation(6, 7, OpKind::Read(Some(b)))]));
        assert!(!judge(&[operation(4, 5, OpKind::Read(Some(b))), operation(6, 7, OpKind::Read(Some(a)))]));
        assert!(!judge(&[operation(4, 5, OpKind::Read(None))]));
        assert!(!judge(&[operation(4, 5, OpKind::Differs(Some(a))), operation(6, 7, OpKind::Read(Some(a)))]));
    }
}
