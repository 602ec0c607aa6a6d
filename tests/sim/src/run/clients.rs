//! The clients of a run. Each has one request at a time and keeps the contexts that it receives. If
//! the outcome of a put is unknown, a client may retry it through any node. Now and then a client
//! repeats a put that succeeded long ago.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use driftkv_core::effect::{Failure, Get, Intent, Put, ReadMode, Reply, Request, ValueWrite, Write};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::time::Time;
use rand::RngExt;

use super::ambush::chance;
use super::history::History;
use super::key;
use super::shape::Shape;
use crate::world::World;

/// The clients wait until this time, so that the cluster can start.
const BEGIN_MS: u64 = 150;

/// What a client last received for a key: the context, and the puts that it covers.
type Read = (Bytes, BTreeSet<RequestId>);

#[derive(Debug, Default)]
struct Client {
    doing: Option<(u64, Request, Time)>,
    read: BTreeMap<Key, Read>,
}

/// All clients of a run.
#[derive(Debug)]
pub struct Clients {
    /// The number of gets that were answered.
    pub gets_answered: usize,
    /// The requests and answers of all clients.
    pub history: History,
    shape: Shape,
    clients: Vec<Client>,
    next: u64,
    /// The puts that succeeded.
    done: Vec<Put>,
    /// The tokens of repeated puts that change nothing if the store keeps its promises.
    repeats: BTreeSet<u64>,
}

impl Clients {
    /// Clients that have seen nothing yet.
    pub fn new(shape: Shape) -> Clients {
        let clients = (0..shape.clients).map(|_| Client::default()).collect();
        let history = History::new(&shape.config);
        Clients { gets_answered: 0, history, shape, clients, next: 0, done: Vec::new(), repeats: BTreeSet::new() }
    }

    /// Takes the answers. A client often retries a put with an unknown outcome, through any node.
    pub fn hear(&mut self, world: &mut World) {
        for (token, outcome) in std::mem::take(&mut world.replies) {
            let Some((c, request)) = self.heard_by(token) else { continue };
            if self.repeats.remove(&token) {
                continue;
            }
            self.history.heard(token, &outcome, world.now);
            if let (Request::Put(put), Ok(_)) = (&request, &outcome) {
                self.done.push(put.clone());
            }
            match (request, outcome) {
                (Request::Get(get), Ok(Reply::Get { siblings, context, .. })) => {
                    self.gets_answered += 1;
                    let shown = siblings.iter().map(|p| p.request).collect();
                    self.clients[c].read.insert(get.key, (context, shown));
                }
                (Request::Put(put), Ok(Reply::Put { context, .. })) if !context.is_empty() => {
                    self.clients[c].read.insert(put.key, (context, BTreeSet::from([put.request])));
                }
                (Request::Put(put), Err(failure)) if is_unknown(&failure) && chance(world, 60) => {
                    self.retry(world, c, put);
                }
                _ => {}
            }
        }
    }

    /// Takes the answers, but sends no new requests.
    pub fn only_hear(&mut self, world: &mut World) {
        for (token, outcome) in std::mem::take(&mut world.replies) {
            if self.heard_by(token).is_none() {
                continue;
            }
            self.history.heard(token, &outcome, world.now);
            self.gets_answered += usize::from(matches!(outcome, Ok(Reply::Get { .. })));
        }
    }

    /// The client that waits for this answer, and its request. `None` if the client has given up.
    /// The judge sees such an answer too.
    fn heard_by(&mut self, token: u64) -> Option<(usize, Request)> {
        let is_his = |client: &Client| client.doing.as_ref().is_some_and(|(t, ..)| *t == token);
        let c = self.clients.iter().position(is_his)?;
        self.clients[c].doing.take().map(|(_, request, _)| (c, request))
    }

    fn retry(&mut self, world: &mut World, c: usize, put: Put) {
        if let Some(sent) = world.judge_mut().facts.sent.get_mut(&put.request) {
            sent.attempts += 1;
        }
        self.ask(world, c, Request::Put(Put { is_retry: true, ..put }));
    }

    /// Repeats a put that succeeded, as somebody does who runs a command again. If it must be
    /// recognised, it has another value by mistake now and then. Returns whether there was one.
    fn repeat(&mut self, world: &mut World, c: usize) -> bool {
        if self.done.is_empty() {
            return false;
        }
        let put = self.done[world.rng.random_range(0..self.done.len())].clone();
        // A put that reads must also be recognised if it is a first attempt that comes late.
        let reads = matches!(put.write.intent(), Some(Intent::OverwriteAll | Intent::CreateOnly));
        let put = Put { is_retry: !reads || self.next.is_multiple_of(2), ..put };
        let facts = world.facts();
        if facts.sent.get(&put.request).is_some_and(|sent| facts.must_recognise(&put, sent)) {
            let value = if chance(world, 30) { Some(self.value(world)) } else { put.write.bytes().cloned() };
            self.repeats.insert(self.next + 1);
            let Write::Value(write) = put.write else { unreachable!("these clients put only values") };
            self.send(world, c, Request::Put(Put { write: Write::Value(ValueWrite { value, ..write }), ..put }));
        } else if put.write.intent() != Some(Intent::OverwriteAll) {
            // If an overwrite ran again, it would hide newer values.
            self.retry(world, c, put);
        }
        true
    }

    fn ask(&mut self, world: &mut World, c: usize, request: Request) {
        let seen = match &request {
            Request::Put(put) => world.facts().sent.get(&put.request).map(|sent| sent.seen.clone()),
            Request::Get(_) => None,
        };
        self.history.asked(self.next + 1, c, &request, &seen.unwrap_or_default(), world.now);
        self.send(world, c, request);
    }

    fn send(&mut self, world: &mut World, c: usize, request: Request) {
        self.next += 1;
        let node = world.any_node();
        let patience = if self.shape.is_impatient { world.rng.random_range(20..800) } else { 1_500 };
        self.clients[c].doing = Some((self.next, request.clone(), world.now.plus(patience)));
        world.ask(node, self.next, request);
    }

    /// Lets each free client send a new request. A client that has waited too long gives up or
    /// retries.
    pub fn act(&mut self, world: &mut World) {
        for c in 0..self.clients.len() {
            let now = world.now;
            let given_up = self.clients[c].doing.take_if(|(_, _, until)| *until <= now);
            if let Some((token, Request::Put(put), _)) = given_up
                && !self.repeats.remove(&token)
                && chance(world, 60)
            {
                self.retry(world, c, put);
            }
            if now < Time(BEGIN_MS)
                || self.clients[c].doing.is_some()
                || !chance(world, if self.shape.tuning.reaps { 2 } else { 6 })
            {
                continue;
            }
            // A put that is repeated after its key was reaped runs again.
            if chance(world, 8) && !self.shape.tuning.reaps && self.repeat(world, c) {
                continue;
            }
            let key = self.key(world);
            if chance(world, 45) { self.get(world, c, key) } else { self.put(world, c, key) }
        }
    }

    /// A random key. All clients share the keys. Now and then it is a key that is too long.
    fn key(&self, world: &mut World) -> Key {
        if world.rng.random_range(0..200) == 0 {
            return Key::new("b", "long".repeat(5));
        }
        key(world.rng.random_range(0..self.shape.keys))
    }

    /// A quorum for a request. 0 stands for the cluster's own.
    fn quorum(&self, world: &mut World) -> u32 {
        if self.shape.has_own_quorums { world.rng.random_range(0..4) } else { 0 }
    }

    fn get(&mut self, world: &mut World, c: usize, key: Key) {
        let is_monotonic = chance(world, 40);
        let r = self.quorum(world);
        self.ask(
            world,
            c,
            Request::Get(Get {
                key,
                mode: ReadMode::monotonic_if(is_monotonic),
                max_age_ms: 0,
                r,
                timeout_ms: 0,
                wanted: Default::default(),
            }),
        );
    }

    fn put(&mut self, world: &mut World, c: usize, key: Key) {
        let request = RequestId(u128::from(self.next + 1) << 64 | u128::from(world.rng.random::<u64>()));
        let intent = match world.rng.random_range(0..20) {
            0 => Intent::OverwriteAll,
            1 => Intent::CreateOnly,
            2..5 => Intent::AddSibling,
            5..13 if self.shape.tuning.reaps => Intent::OverwriteAll,
            _ => Intent::WithContext,
        };
        let read = self.clients[c].read.get(&key).cloned().unwrap_or_default();
        let (token, seen) = if intent == Intent::WithContext { read } else { Read::default() };
        let value = (!chance(world, if self.shape.tuning.reaps { 45 } else { 20 })).then(|| self.value(world));
        let ttl_ms = (self.shape.tuning.reaps && chance(world, 40)).then(|| world.rng.random_range(1..400));
        let (r, w) = (self.quorum(world), self.quorum(world));
        let put = Put {
            key,
            write: Write::value(value),
            ttl_ms,
            request,
            is_retry: false,
            user: Bytes::new(),
            r,
            w,
            timeout_ms: 0,
        }
        .with_intent(intent)
        .with_context(token);
        world.announce(&put, &seen);
        self.ask(world, c, Request::Put(put));
    }

    /// A new value that no other put writes. Now and then it is too large.
    fn value(&self, world: &mut World) -> Bytes {
        let value = format!("v{}", self.next + 1);
        let is_large = world.rng.random_range(0..100) == 0;
        Bytes::from(if is_large { value.repeat(33) } else { value })
    }
}

/// Whether a client retries after this failure. The outcome may be unknown, or only this node may
/// be unable to help.
fn is_unknown(failure: &Failure) -> bool {
    matches!(
        failure.cause(),
        Failure::QuorumNotReached { .. }
            | Failure::DeadlineExceeded { .. }
            | Failure::Damaged { .. }
            | Failure::NotReady(_)
            | Failure::ShuttingDown { .. }
            | Failure::NotResponsible
    )
}
