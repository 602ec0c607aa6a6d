//! The clients of a run with Redis keys. Each seed has its own mix of commands, so that rare combinations come up.
//!
//! They act as the listener of a node does. They repeat a write that certainly had no effect under a new id, and never
//! one whose outcome is unknown. Under a leader, some of them watch the key that they have read.

use driftkv_core::effect::{Get, Put, ReadMode, Reply, Request};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::redis::{Outcome, Snapshot, Transaction};
use driftkv_core::time::Time;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::history::History;
use crate::invariants::Invariant;
use crate::invariants::redis::model::transaction;
use crate::invariants::values::ADDS_MAX;
use crate::run::ambush::{Ambush, chance};
use crate::run::shape::Shape;
use crate::world::World;

/// The clients wait until this time, so that the cluster can start.
const BEGIN_MS: u64 = 150;
/// The most requests for a key that the judges must keep apart.
const REQUESTS_MAX: usize = 100;

/// In these, `$v` becomes a new text, `$n` a new power of four, and `$t` a deadline.
const SHARED: &[&str] = &["DEL", "PEXPIREAT $t", "PEXPIREAT $t", "PEXPIREAT $t NX", "PERSIST"];
const TEXTS: &[&str] = &["SET $v", "SET $v PXAT $t", "SET $v PXAT $t", "SET $v KEEPTTL", "SET $v NX PXAT $t"];
const COUNTS: &[&str] = &["INCRBY $n", "INCRBY $n", "INCRBY $n; PEXPIREAT $t NX", "SET $n PXAT $t", "DEL; INCRBY $n"];
const HITS: &[&str] = &["INCRBY $n"];
const HASHES: &[&str] =
    &["HSET a $v", "HSET a $v; PEXPIREAT $t", "HINCRBY n $n", "HINCRBY n $n", "HSET n $n", "HDEL a", "HDEL n"];
const SETS: &[&str] = &["SADD x", "SADD y", "SADD x; PEXPIREAT $t", "SREM x", "SREM y"];
const QUEUES: &[&str] = &["RPUSH $v", "RPUSH $v", "RPUSH $v; PEXPIREAT $t", "LPUSH $v", "LPOP", "LPOP", "RPOP"];
const RANKINGS: &[&str] = &["ZADD $n x", "ZADD $n y", "ZADD $n z; PEXPIREAT $t", "ZREM x", "ZPOPMIN"];
const LOCKS: &[&str] = &["SET $v NX", "SET $v NX", "DEL"];
/// A seed takes its writes from one of these.
const MENUS: [&[&[&str]]; 13] = [
    &[QUEUES],
    &[RANKINGS],
    &[QUEUES, RANKINGS, SETS],
    &[HITS],
    &[LOCKS],
    &[HASHES],
    &[SETS],
    &[TEXTS],
    &[TEXTS, LOCKS],
    &[COUNTS],
    &[COUNTS, HITS],
    &[COUNTS, TEXTS],
    &[TEXTS, COUNTS, HASHES, SETS],
];

/// What a client asks for.
#[derive(Clone, Debug)]
pub struct Wish {
    /// The place of its key.
    pub key: usize,
    /// `None` for a read.
    pub transaction: Option<Transaction>,
    /// The read with which it began to watch.
    pub watched: Option<Snapshot>,
}

#[derive(Debug, Default)]
struct Client {
    /// The token of the request that it waits for.
    token: Option<u64>,
    /// What it waits for, or sends next.
    wish: Option<Wish>,
    /// When it gives up waiting, or sends its next request.
    until: Time,
}

/// All clients of a run.
#[derive(Debug)]
pub struct Clients {
    shape: Shape,
    menu: &'static [&'static [&'static str]],
    /// How many percent of the writes remove or expire, and how many are ambushed.
    shared: u32,
    ambushed: u32,
    /// Whether even a plain `SET` goes to the first owner, as in a database that allows counters.
    is_ordered: bool,
    pause_ms: u64,
    ttl_ms: u64,
    /// The keys, each with the number of its requests and of its numbers.
    keys: Vec<(Key, usize, u32)>,
    clients: Vec<Client>,
    history: History,
    ambush: Ambush,
    next: u64,
}

impl Clients {
    /// Clients that have sent nothing yet.
    pub fn new(shape: Shape, keys: Vec<Key>, world: &mut World) -> Clients {
        let menu = MENUS[world.rng.random_range(0..MENUS.len())];
        let mut pick = |choices: [u32; 4]| choices[world.rng.random_range(0..4)];
        Clients {
            shape,
            menu,
            shared: pick([0, 15, 30, 50]),
            ambushed: if shape.is_calm() { 0 } else { pick([0, 15, 30, 60]) },
            is_ordered: shape.is_calm() || pick([0, 0, 0, 1]) == 1,
            pause_ms: pick(if shape.is_calm() { [20, 40, 60, 100] } else { [60, 100, 150, 250] }).into(),
            ttl_ms: pick([60, 200, 400, 900]).into(),
            keys: keys.into_iter().map(|key| (key, 0, 0)).collect(),
            clients: (0..shape.clients).map(|_| Client { until: Time(BEGIN_MS), ..Client::default() }).collect(),
            history: History::default(),
            ambush: Ambush::default(),
            next: 0,
        }
    }

    /// Takes the answers.
    pub fn hear(&mut self, world: &mut World) {
        for (token, outcome) in std::mem::take(&mut world.replies) {
            self.history.heard(token, &outcome, world);
            let Some(c) = self.clients.iter().position(|client| client.token == Some(token)) else { continue };
            let (wish, mut pause_ms) = (self.clients[c].wish.take(), self.pause_ms);
            let wish = wish.and_then(|wish| match outcome {
                Err(failure) if !failure.maybe_applied() && wish.transaction.is_some() => {
                    (self.keys[wish.key].1, pause_ms) = (self.keys[wish.key].1 - 1, 50);
                    Some(wish)
                }
                Ok(Reply::Redis { outcome: Outcome::Read(read), .. }) if self.shape.is_leader_mode => {
                    let transaction = Some(Transaction { watched: Some(read.version), ..self.write(world, wish.key) });
                    Some(Wish { transaction, watched: Some(read), ..wish }).filter(|_| chance(world, 50))
                }
                _ => None,
            });
            self.clients[c] = Client { token: None, wish, until: world.now.plus(world.rng.random_range(1..pause_ms)) };
        }
    }

    /// Lets each free client send a request. A client that has waited too long gives up.
    pub fn act(&mut self, world: &mut World) {
        self.ambush.spring(world);
        for c in 0..self.clients.len() {
            if world.now >= self.clients[c].until {
                let Client { token, wish, .. } = std::mem::take(&mut self.clients[c]);
                let wish = wish.filter(|_| token.is_none()).unwrap_or_else(|| self.choose(world));
                self.clients[c] = self.send(world, wish);
            }
        }
    }

    /// Judges the history, if it must be linearizable. Returns how many operations were answered then.
    pub fn judge(&self, world: &mut World) -> usize {
        if self.shape.is_calm() {
            self.history.require_outcomes(world);
            self.history.judge(world, Invariant::RepliesAreExact)
        } else if self.shape.is_leader_mode {
            self.history.judge(world, Invariant::Linearizable)
        } else {
            0
        }
    }

    fn send(&mut self, world: &mut World, wish: Wish) -> Client {
        let (node, (key, requests, _)) = (self.ambush.choose_node(world, true), &mut self.keys[wish.key]);
        // The port of a node is open only while it serves.
        if *requests >= REQUESTS_MAX || !world.is_serving(node) {
            return Client { token: None, wish: Some(wish), until: world.now.plus(10) };
        }
        (self.next, *requests) = (self.next + 1, *requests + 1);
        let (key, id) = (key.clone(), RequestId(u128::from(self.next) << 64 | 0x5eed));
        let mode = if self.shape.is_leader_mode { ReadMode::Linearizable } else { ReadMode::Eventual };
        let request = match &wish.transaction {
            None => Request::Get(Get { key, mode, max_age_ms: 0, r: 0, timeout_ms: 0, wanted: Default::default() }),
            Some(transaction) => {
                self.ambush.lay(world, node, self.ambushed);
                let put = Put::of_transaction(key, transaction, id);
                Request::Put(if self.is_ordered { put.at_first_owner() } else { put })
            }
        };
        let mut patience_ms = world.rng.random_range(if self.shape.is_impatient { 10..150 } else { 100..500 });
        if self.shape.is_leader_mode || self.shape.is_calm() {
            self.history.asked(self.next, id, wish.clone(), world.now);
            // Too many requests at once would make the search for their order too long.
            patience_ms += 300;
        }
        world.ask(node, self.next, request);
        Client { token: Some(self.next), wish: Some(wish), until: world.now.plus(patience_ms) }
    }

    /// Without a leader, a read may see a write that a later read misses. So there are none in a rollout.
    fn choose(&mut self, world: &mut World) -> Wish {
        let key = world.rng.random_range(0..self.keys.len());
        let is_read = !self.shape.is_calm() && chance(world, if self.shape.is_leader_mode { 40 } else { 20 });
        Wish { key, transaction: (!is_read).then(|| self.write(world, key)), watched: None }
    }

    /// Once the powers of four of a key are used up, a shared command takes the place of one that needs a number.
    fn write(&mut self, world: &mut World, key: usize) -> Transaction {
        let own = self.menu.choose(&mut world.rng).and_then(|texts| texts.choose(&mut world.rng));
        let numbers = &mut self.keys[key].2;
        let own = own.filter(|text| !chance(world, self.shared) && (*numbers < ADDS_MAX || !text.contains("$n")));
        let text = own.or_else(|| SHARED.choose(&mut world.rng)).expect("there are commands");
        let node = world.any_node();
        let deadline_ms = world.facts().clocks[node].0 + world.rng.random_range(1..self.ttl_ms);
        let filled = text.replace("$n", &(1u64 << (2 * *numbers)).to_string()).replace("$t", &deadline_ms.to_string());
        (self.next, *numbers) = (self.next + 1, *numbers + u32::from(text.contains("$n")));
        transaction(&filled.replace("$v", &format!("v{}", self.next)))
    }
}
