//! The clients of a run with maps. They update and read maps, and put, delete and read a plain key. Each seed has its
//! own mix of requests, so that rare combinations come up.
//!
//! A write of unknown outcome is often retried through any node. Some writes are ambushed (`ambush`).
//! Other first attempts are held up on their way, and arrive after their retry and later writes.

use std::collections::BTreeMap;

use bytes::Bytes;
use driftkv_core::effect::{Get, Intent, Put, ReadMode, Request, Write};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::map::{Change, Edit, NameRange, Update};
use driftkv_core::message::Wanted;
use driftkv_core::time::Time;
use rand::RngExt;

use super::led::History;
use crate::invariants::values::{ADDS_MAX, NAMES, SENDS_MAX, WRITES_MAX, amount};
use crate::run::ambush::{Ambush, chance};
use crate::run::sequel::Audience;
use crate::run::shape::Shape;
use crate::world::World;

/// The clients wait until this time, so that the cluster can start.
const BEGIN_MS: u64 = 150;

/// Makes requests that the oracle can tell apart.
#[derive(Debug, Default)]
pub struct Writer {
    writes: u64,
    adds: BTreeMap<(Key, usize), u32>,
}

/// What a client wants to do to a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wish {
    Put,
    Add,
    Remove,
}

impl Writer {
    /// A put of a new value that has no context.
    pub fn put(&mut self, key: &Key) -> Put {
        self.writes += 1;
        Put {
            key: key.clone(),
            write: Write::value(Some(format!("v{}", self.writes).into())),
            ttl_ms: None,
            request: RequestId(u128::from(self.writes) << 64 | 0x5eed),
            is_retry: false,
            user: Bytes::new(),
            r: 0,
            w: 0,
            timeout_ms: 0,
        }
    }

    /// An update of these names. Without any, it clears the map. A counter that has all its increments gets a field.
    pub fn update(&mut self, key: &Key, wishes: &[(usize, Wish)]) -> Put {
        let put = self.put(key);
        let change = |(name, wish): &(usize, Wish)| {
            let adds = self.adds.entry((key.clone(), *name)).or_default();
            let edit = match wish {
                Wish::Add if *adds < ADDS_MAX => Edit::Add(amount(*name, std::mem::replace(adds, *adds + 1))),
                Wish::Add | Wish::Put => Edit::Put(put.write.bytes().cloned().unwrap_or_default()),
                Wish::Remove => Edit::Remove,
            };
            Change { name: NAMES[*name].into(), edit }
        };
        let update =
            if wishes.is_empty() { Update::Clear } else { Update::Changes(wishes.iter().map(change).collect()) };
        Put { write: Write::update(&update), ..put }
    }
}

/// How many percent of the requests are of each kind, and how the clients behave.
#[derive(Clone, Copy, Debug)]
struct Mix {
    plain: u32,
    fields: u32,
    removes: u32,
    mortal: u32,
    ambushed: u32,
    delayed: u32,
    names: usize,
    pause_ms: u64,
}

#[derive(Debug, Default)]
struct Client {
    /// The token and the request, and how often that has been sent.
    doing: Option<(u64, Request, u32)>,
    /// When it gives up waiting, or sends its next request.
    until: Time,
}

/// All clients of a run.
#[derive(Debug)]
pub struct Clients {
    /// What they have seen under a leader.
    pub history: History,
    shape: Shape,
    mix: Mix,
    /// The keys, each with the number of its requests that the judges have to keep apart.
    keys: Vec<(Key, usize)>,
    clients: Vec<Client>,
    writer: Writer,
    next: u64,
    /// The first attempts that are on their way, each with the time of its arrival.
    delayed: Vec<(Time, Put)>,
    ambush: Ambush,
}

impl Clients {
    /// Clients that have sent nothing yet.
    pub fn new(shape: Shape, keys: Vec<Key>, world: &mut World) -> Clients {
        let mut pick = |choices: [u32; 4]| choices[world.rng.random_range(0..4)];
        let mix = Mix {
            plain: pick([0, 0, 20, 60]),
            fields: pick([0, 0, 25, 70]),
            removes: pick([0, 10, 20, 35]),
            mortal: pick([0, 0, 20, 60]),
            ambushed: pick([0, 15, 30, 60]),
            delayed: pick([0, 0, 10, 30]),
            names: pick([1, 1, 2, 3]) as usize,
            pause_ms: pick([40, 100, 100, 250]).into(),
        };
        Clients {
            history: History::default(),
            shape,
            mix,
            keys: keys.into_iter().map(|key| (key, 0)).collect(),
            clients: (0..shape.clients).map(|_| Client { doing: None, until: Time(BEGIN_MS) }).collect(),
            writer: Writer::default(),
            next: 0,
            delayed: Vec::new(),
            ambush: Ambush::default(),
        }
    }

    /// Takes the answers. Now and then a client misses a success, and retries as after a failure.
    pub fn hear(&mut self, world: &mut World, may_retry: bool) {
        for (token, outcome) in std::mem::take(&mut world.replies) {
            if let Ok(reply) = &outcome {
                self.history.heard(token, reply, world.now);
            }
            let is_his = |client: &Client| client.doing.as_ref().is_some_and(|(known, ..)| *known == token);
            let Some(c) = self.clients.iter().position(is_his) else { continue };
            let is_heard = outcome.is_ok() && !chance(world, 5);
            self.go_on(world, c, may_retry && !is_heard);
        }
    }

    /// Lets each free client send a new request. A client that has waited too long gives up or retries.
    pub fn act(&mut self, world: &mut World) {
        self.ambush.spring(world);
        for (_, put) in self.delayed.extract_if(.., |(at, _)| *at <= world.now).collect::<Vec<_>>() {
            let node = world.any_node();
            self.ask(world, node, Request::Put(put));
        }
        for c in 0..self.clients.len() {
            if world.now < self.clients[c].until {
                continue;
            }
            if self.clients[c].doing.is_some() {
                self.go_on(world, c, true);
            } else if let Some(request) = self.choose(world) {
                self.begin(world, c, request);
            } else {
                self.go_on(world, c, false);
            }
        }
    }

    /// Spreads the remaining writes over a longer time.
    pub fn slow_down(&mut self) {
        self.mix.pause_ms = 600;
    }

    /// A leader that reaps forgets the writes of an empty map.
    fn may_retry(&self) -> bool {
        !(self.shape.is_leader_mode && self.shape.tuning.reaps)
    }

    fn begin(&mut self, world: &mut World, c: usize, request: Request) {
        match request {
            Request::Put(put) if self.may_retry() && chance(world, self.mix.delayed) => {
                self.delayed.push((world.now.plus(world.rng.random_range(1..700)), put.clone()));
                self.send(world, c, Request::Put(Put { is_retry: true, ..put }), 2);
            }
            request => self.send(world, c, request, 1),
        }
    }

    /// Ends the request of a client, or sends it again.
    fn go_on(&mut self, world: &mut World, c: usize, may_retry: bool) {
        let may_retry = may_retry && self.may_retry();
        self.clients[c].until = world.now.plus(world.rng.random_range(1..self.mix.pause_ms));
        if let Some((_, Request::Put(put), sends)) = self.clients[c].doing.take()
            && may_retry
            && sends < SENDS_MAX
            && chance(world, 85)
        {
            self.send(world, c, Request::Put(Put { is_retry: true, ..put }), sends + 1);
        }
    }

    fn send(&mut self, world: &mut World, c: usize, request: Request, sends: u32) {
        // A node that is cut off covers its own increments with later ones, so that only its dedup
        // records know of them.
        let node = self.ambush.choose_node(world, sends == 1);
        let patience_ms = world.rng.random_range(if self.shape.is_impatient { 10..150 } else { 100..500 });
        if matches!(request, Request::Put(_)) {
            self.ambush.lay(world, node, self.mix.ambushed);
        }
        self.ask(world, node, request.clone());
        self.clients[c] = Client { doing: Some((self.next, request, sends)), until: world.now.plus(patience_ms) };
    }

    fn ask(&mut self, world: &mut World, node: usize, request: Request) {
        self.next += 1;
        if self.shape.is_leader_mode {
            self.history.asked(self.next, &request, world.terms(node, &request), world.now);
        }
        world.ask(node, self.next, request);
    }

    /// A new request, unless its key has had enough.
    fn choose(&mut self, world: &mut World) -> Option<Request> {
        let first_map = usize::from(!self.shape.is_leader_mode);
        let is_plain = first_map == 1 && chance(world, self.mix.plain);
        let at = if is_plain { 0 } else { world.rng.random_range(first_map..self.keys.len()) };
        let (key, is_read) = (self.keys[at].0.clone(), chance(world, if is_plain { 45 } else { 25 }));
        self.keys[at].1 += usize::from(!is_read || self.shape.is_leader_mode);
        if self.keys[at].1 > WRITES_MAX {
            return None;
        }
        let [r, w] =
            [(); 2].map(|()| if self.shape.has_own_quorums { [0, 1, 1, 2][world.rng.random_range(0..4)] } else { 0 });
        if is_read {
            let mode = if self.shape.is_leader_mode {
                ReadMode::Linearizable
            } else {
                ReadMode::monotonic_if(chance(world, 20))
            };
            // A range with all names is read in slices, and the oracle can still judge it.
            let wants_slices = world.patches.is_some() && key.is_map() && chance(world, 70);
            let wanted = if wants_slices { Wanted::Names(NameRange::default()) } else { Wanted::State };
            return Some(Request::Get(Get { key, mode, max_age_ms: 0, r, timeout_ms: 0, wanted }));
        }
        let put = if is_plain { self.plain(world, &key) } else { self.update(world, &key) };
        let ttl_ms = chance(world, self.mix.mortal).then(|| world.rng.random_range(0..8) * 100);
        Some(Request::Put(Put { ttl_ms, r, w, ..put }))
    }

    fn plain(&mut self, world: &mut World, key: &Key) -> Put {
        let put = self.writer.put(key);
        if chance(world, self.mix.removes) {
            Put { write: Write::value(None), ..put }.with_intent(Intent::OverwriteAll)
        } else {
            put
        }
    }

    fn update(&mut self, world: &mut World, key: &Key) -> Put {
        let first = world.rng.random_range(0..NAMES.len().min(self.mix.names));
        let count = match world.rng.random_range(0..100) {
            roll if roll < self.mix.removes / 4 => 0,
            70.. => world.rng.random_range(1..=self.mix.names),
            _ => 1,
        };
        let mut wish = || match chance(world, self.mix.removes) {
            true => Wish::Remove,
            false if chance(world, self.mix.fields) => Wish::Put,
            false => Wish::Add,
        };
        let wishes: Vec<(usize, Wish)> = (0..count).map(|n| ((first + n) % self.mix.names, wish())).collect();
        self.writer.update(key, &wishes)
    }
}

impl Audience for Clients {
    fn go_on(&mut self, world: &mut World) {
        self.hear(world, true);
        self.act(world);
    }

    fn listen(&mut self, world: &mut World) {
        self.hear(world, false);
    }

    /// Without a leader, these clients keep no history. The node that they were about to ambush is destroyed.
    fn rewind(&mut self, _: &mut World, _: Time) {
        self.ambush.call_off();
    }
}
