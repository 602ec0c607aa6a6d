//! The clients of a run with regions. Each request goes to any region, with a context or bookmark from any other.
//! Each seed has its own mix. Long pauses let the regions reap between the writes.

use std::collections::BTreeMap;

use bytes::Bytes;
use driftkv_core::effect::{
    AdminRequest, Get, Input, Intent, Put, ReadMode, RegionWait, Reply, Request, Watch, Watched, Write,
};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::map::{Change, Edit, Update};
use driftkv_core::time::Time;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::chance;
use super::world::{Answer, SHARED, World};
use crate::invariants::Invariant;
use crate::invariants::redis::model::transaction;
use crate::invariants::watches::Shown;
use crate::trace;

/// The counter whose increments are sent once and may be removed, and the one whose increments are retried.
pub const COUNTED: &str = "c";
pub const RETRIED: &str = "r";
/// The Redis key that only counts.
pub const HITS: &str = "hits";
/// So many powers of four fit into a count.
const ADDS_MAX: u32 = 30;
/// What is sent to the other Redis key. `$t` becomes a deadline.
const SESSION: [&str; 7] =
    ["SET v", "SET v PXAT $t", "DEL", "DEL", "PEXPIREAT $t", "HSET a v", "INCRBY 1; PEXPIREAT $t NX"];
/// How long a watch waits. A watcher must learn of the final state sooner.
const WAIT_MS: u32 = 4_000;

/// A key of the bucket that no region shares.
pub fn local_key() -> Key {
    Key::new("local", "local")
}

/// Two plain keys, a map, and two Redis keys.
pub fn shared_keys() -> [Key; 5] {
    let redis = |name| Key::redis(SHARED.as_bytes(), name);
    [Key::new(SHARED, "k0"), Key::new(SHARED, "k1"), Key::map(SHARED, "m"), redis(HITS), redis("session")]
}

/// Makes and sends requests that the oracle can tell apart.
#[derive(Debug, Default)]
pub struct Writer {
    /// The last token, which also numbers the writes.
    pub next: u64,
    adds: BTreeMap<&'static str, u32>,
}

/// A write, with the counter that it adds to and the amount.
pub type CountedPut = (Put, Option<(&'static str, i64)>);

impl Writer {
    /// A put of a new value beside the others.
    pub fn put(&mut self, key: &Key) -> Put {
        self.next += 1;
        let write = Write::value(Some(format!("v{}", self.next).into()));
        Put::new(key.clone(), write, RequestId(u128::from(self.next) << 64 | 0x5eed))
    }

    pub fn delete(&mut self, key: &Key) -> Put {
        Put { write: Write::value(None), ..self.put(key) }.with_intent(Intent::OverwriteAll)
    }

    pub fn update(&mut self, name: &'static str, edit: Edit) -> Put {
        let update = Update::Changes(vec![Change { name: name.into(), edit }]);
        Put { write: Write::update(&update), ..self.put(&shared_keys()[2]) }
    }

    /// The next increment of a counter, unless it has had all.
    pub fn add(&mut self, name: &'static str) -> Option<CountedPut> {
        let count = self.adds.entry(name).or_default();
        let amount = (*count < ADDS_MAX).then(|| 1 << (2 * std::mem::replace(count, *count + 1)))?;
        let put = match name {
            HITS => self.command(&shared_keys()[3], &format!("INCRBY {amount}")),
            _ => self.update(name, Edit::Add(amount)),
        };
        Some((put, Some((name, amount))))
    }

    fn command(&mut self, key: &Key, text: &str) -> Put {
        Put::of_transaction(key.clone(), &transaction(text), self.put(key).request).at_first_owner()
    }

    /// Returns the token.
    pub fn write(&mut self, world: &mut World, node: usize, (put, adds): CountedPut) -> u64 {
        world.oracle.asked(self.next + 1, world.hosts[node].cluster, &put, adds);
        self.ask(world, node, Request::Put(put))
    }

    fn ask(&mut self, world: &mut World, node: usize, request: Request) -> u64 {
        self.next += 1;
        let (token, at) = (self.next, world.clock(world.hosts[node].cluster));
        world.note(|| format!("client {token} asks n{node}: {}", trace::request(&request)));
        world.input(node, Input::Client { token, has_priority: false, at, request });
        token
    }
}

/// What a client does with an answer.
#[derive(Debug)]
enum Errand {
    KeepContext(Key),
    /// It waits at this node until another region has the write.
    Wait(usize, Put),
    /// It has asked for that. The number is that of the other cluster.
    Confirm(RequestId, usize),
}

#[derive(Debug)]
struct Watcher {
    key: Key,
    last: Option<Watched>,
    /// The token of its call, with the node and its boot.
    call: Option<(u64, usize, u32)>,
    /// When it last heard a read that needed a fallback, because the answer of an owner was lost or late.
    sloppy_at: Time,
}

/// All clients of a run.
#[derive(Debug)]
pub struct Clients {
    writer: Writer,
    keys: Vec<Key>,
    /// How many percent of the writes remove, expire and are retried.
    removes: u32,
    mortal: u32,
    retried: u32,
    pause_ms: u64,
    next: Time,
    contexts: BTreeMap<Key, Bytes>,
    errands: BTreeMap<u64, Errand>,
    /// Each with its time and its node.
    retries: Vec<(Time, usize, CountedPut)>,
    watcher: Watcher,
}

impl Clients {
    pub fn new(world: &mut World) -> Clients {
        let all = shared_keys();
        let places: [&[usize]; 6] = [&[0], &[0, 1], &[2], &[2], &[3, 4], &[0, 1, 2, 2, 3, 4]];
        let places = places.choose(&mut world.rng).expect("there are choices");
        let keys: Vec<Key> = places.iter().map(|place| all[*place].clone()).collect();
        let mut pick = |choices: [u32; 4]| choices[world.rng.random_range(0..4)];
        Clients {
            writer: Writer::default(),
            removes: pick([10, 25, 40, 50]),
            mortal: pick([0, 0, 20, 60]),
            retried: pick([0, 0, 30, 70]),
            pause_ms: pick([60, 150, 300, 600]).into(),
            next: Time(150),
            contexts: BTreeMap::new(),
            errands: BTreeMap::new(),
            retries: Vec::new(),
            watcher: Watcher {
                key: keys.iter().find(|key| !key.is_redis()).unwrap_or(&all[0]).clone(),
                last: None,
                call: None,
                sloppy_at: Time(0),
            },
            keys,
        }
    }

    pub fn hear(&mut self, world: &mut World) {
        for (token, answer) in std::mem::take(&mut world.answers) {
            match (self.errands.remove(&token), answer) {
                (Some(Errand::KeepContext(key)), Answer::Reply(Ok(Reply::Get { context, .. }))) => {
                    self.contexts.insert(key, context);
                }
                (Some(Errand::Wait(node, put)), Answer::Reply(Ok(reply))) => self.wait(world, node, &put, &reply),
                (Some(Errand::Confirm(request, cluster)), Answer::Delivered(Ok(()))) => {
                    world.oracle.delivered(request, cluster)
                }
                (_, Answer::Watched(outcome)) if self.watcher.call.take_if(|(of, ..)| *of == token).is_some() => {
                    self.on_watched(world, outcome.ok());
                }
                _ => {}
            }
        }
    }

    fn wait(&mut self, world: &mut World, node: usize, put: &Put, reply: &Reply) {
        let partners = world.node(node).and_then(|node| node.layout()).map(|layout| world.partners(layout));
        let Some(&other) = partners.unwrap_or_default().choose(&mut world.rng) else { return };
        let (regions, holders) = (vec![world.clusters[other].name.to_owned()], Some(reply.achieved().nodes.clone()));
        let wait = RegionWait { key: put.key.clone(), regions, holders, timeout_ms: 0 };
        self.writer.next += 1;
        self.errands.insert(self.writer.next, Errand::Confirm(put.request, other));
        world.note(|| format!("the wait {} begins at n{node}, for cluster {other}", self.writer.next));
        world.input(
            node,
            Input::Admin { token: self.writer.next, request: AdminRequest::WaitForRegions(Box::new(wait)) },
        );
    }

    fn on_watched(&mut self, world: &mut World, watched: Option<Watched>) {
        let shown = |watched: &Option<Watched>| watched.as_ref().map(|watched| Shown::of(&watched.reply));
        let is_changed = watched.as_ref().is_some_and(|watched| watched.is_changed);
        world.oracle.counts.watches += usize::from(is_changed);
        if is_changed && shown(&watched) == shown(&self.watcher.last) {
            world
                .oracle
                .breach(Invariant::WatchesReportChanges, format!("a watch reports {:?} again", shown(&watched)));
        }
        if watched.as_ref().is_some_and(|watched| !watched.reply.achieved().is_strict) {
            self.watcher.sloppy_at = world.now;
        }
        // A bookmark may be refused, because its region is not linked yet.
        self.watcher.last = watched;
    }

    /// Lets the watcher call again, if its call has ended or its node is gone.
    fn watch(&mut self, world: &mut World) {
        let is_open = |(_, node, boot): (u64, usize, u32)| {
            let host = &world.hosts[node];
            let is_member = world.clusters[host.cluster].is_wanted && world.members(host.cluster).contains(&node);
            is_member && host.machine.node.is_some() && host.machine.boot == boot
        };
        if self.watcher.call.is_some_and(is_open) {
            return;
        }
        let cluster = *world.wanted().choose(&mut world.rng).expect("a region is left");
        let (node, since) = (world.any_member(cluster), self.watcher.last.as_ref().map(|last| last.bookmark.clone()));
        self.writer.next += 1;
        self.watcher.call = Some((self.writer.next, node, world.hosts[node].machine.boot));
        world.note(|| format!("watcher {} asks n{node}", self.writer.next));
        let watch = Watch { get: get(&self.watcher.key), since: since.unwrap_or_default(), wait_ms: WAIT_MS };
        world.input(node, Input::Watch { token: self.writer.next, at: world.clock(cluster), watch });
    }

    /// Sends what is due.
    pub fn act(&mut self, world: &mut World) {
        for (_, node, write) in self.retries.extract_if(.., |(at, ..)| *at <= world.now).collect::<Vec<_>>() {
            self.writer.write(world, node, write);
        }
        if world.now < self.next {
            return;
        }
        let pause_ms = if chance(world, 40) { 30 } else { self.pause_ms };
        self.next = world.now.plus(world.rng.random_range(1..pause_ms));
        self.watch(world);
        let key = self.keys.choose(&mut world.rng).cloned().filter(|_| chance(world, 90)).unwrap_or_else(local_key);
        let node = any_node(world);
        if chance(world, 20) {
            let token = self.writer.ask(world, node, Request::Get(get(&key)));
            self.errands.insert(token, Errand::KeepContext(key));
        } else if let Some((put, adds)) = self.choose(world, node, &key) {
            if adds.is_some_and(|(name, _)| name == RETRIED) {
                let at = world.now.plus(world.rng.random_range(1..400));
                self.retries.push((at, any_node(world), (Put { is_retry: true, ..put.clone() }, adds)));
                // Some first attempts never arrive.
                if chance(world, 30) {
                    return;
                }
            }
            let token = self.writer.write(world, node, (put.clone(), adds));
            if !key.is_redis() && key != local_key() && chance(world, 15) {
                self.errands.insert(token, Errand::Wait(node, put));
            }
        }
    }

    fn choose(&mut self, world: &mut World, node: usize, key: &Key) -> Option<CountedPut> {
        let (removes, life_ms) = (chance(world, self.removes), world.rng.random_range(1..8) * 100);
        let ttl_ms = chance(world, self.mortal).then_some(life_ms);
        let put = match (key.is_redis(), key.is_map()) {
            (true, _) if key.key() == HITS => return self.writer.add(HITS),
            (true, _) => {
                let deadline = world.clock(world.hosts[node].cluster).plus(life_ms).0.to_string();
                self.writer.command(key, &SESSION.choose(&mut world.rng)?.replace("$t", &deadline))
            }
            (_, true) if removes => self.writer.update([COUNTED, COUNTED, "f"].choose(&mut world.rng)?, Edit::Remove),
            (_, true) if ttl_ms.is_some() || chance(world, 10) => {
                let (name, edit) = [("f", Edit::Put("v".into())), ("t", Edit::Add(1))].choose(&mut world.rng)?.clone();
                Put { ttl_ms, ..self.writer.update(name, edit) }
            }
            // Clusters that are not linked yet would each count a request.
            (_, true) if chance(world, self.retried) && world.is_linked() => return self.writer.add(RETRIED),
            (_, true) => return self.writer.add(COUNTED),
            _ if removes => self.writer.delete(key),
            _ => {
                Put { ttl_ms, ..self.writer.put(key) }.with_context(self.contexts.get(key).cloned().unwrap_or_default())
            }
        };
        Some((put, None))
    }

    /// Lets regions that agree go on, until the watcher has seen what a get shows. Messages are still lost by chance,
    /// so a sloppy read within the first two waits gives it two more.
    pub fn judge_watchers(&mut self, world: &mut World) {
        let (began, patience_ms, mut shown, mut look_at) = (world.now, 2 * u64::from(WAIT_MS), None, world.now);
        let cluster = world.wanted()[0];
        let (mut node, mut token) = (world.any_member(cluster), 0);
        while world.advance() {
            if let Some((_, Answer::Reply(Ok(reply)))) = world.answers.iter().find(|(to, _)| *to == token) {
                shown = Some(Shown::of(reply));
            }
            self.hear(world);
            let seen = self.watcher.last.as_ref().map(|last| Shown::of(&last.reply));
            if shown.is_some() && seen == shown {
                return;
            }
            if world.now >= self.watcher.sloppy_at.clamp(began, began.plus(patience_ms)).plus(patience_ms) {
                return world
                    .oracle
                    .breach(Invariant::WatchersLearn, format!("a watcher ends with {seen:?}, not {shown:?}"));
            }
            if world.now >= look_at {
                look_at = world.now.plus(200);
                self.watch(world);
                // An order that was under way when the regions agreed may have removed the node.
                if !world.members(cluster).contains(&node) {
                    node = world.any_member(cluster);
                }
                token = self.writer.ask(world, node, Request::Get(get(&self.watcher.key)));
            }
        }
    }
}

fn get(key: &Key) -> Get {
    Get { key: key.clone(), mode: ReadMode::Eventual, max_age_ms: 0, r: 0, timeout_ms: 0 }
}

/// A member of any cluster that runs, also of one that was given up or restored.
fn any_node(world: &mut World) -> usize {
    let running: Vec<usize> = (0..world.clusters.len()).filter(|cluster| !world.present(*cluster).is_empty()).collect();
    let cluster = *running.choose(&mut world.rng).expect("a region is left");
    world.any_member(cluster)
}
