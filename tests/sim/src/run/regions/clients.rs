//! The clients of a run with regions. Each request goes to any region, with a context from any other.
//! Each seed has its own mix. Long pauses let the regions reap between the writes.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use driftkv_core::effect::{Get, Intent, Put, ReadMode, RegionWait, Reply, Request, Write};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::map::{Change, Edit, Update};
use driftkv_core::time::Time;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::chance;
use crate::invariants::redis::model::transaction;
use crate::invariants::regions::{COUNTED, HITS, RETRIED, local_key};
use crate::world::World;
use crate::world::buckets::BUCKET;

/// So many powers of four fit into a count.
const ADDS_MAX: u32 = 30;
/// What is sent to the other Redis key. `$t` becomes a deadline.
const SESSION: [&str; 10] = [
    "SET v",
    "SET v PXAT $t",
    "DEL",
    "DEL",
    "PEXPIREAT $t",
    "HSET a v",
    "HSET b v; PEXPIREAT $t",
    "HDEL a",
    "INCRBY 1",
    "INCRBY 1; PEXPIREAT $t NX",
];

/// Two plain keys, a map, and two Redis keys.
pub fn shared_keys() -> [Key; 5] {
    let redis = |name| Key::redis(BUCKET.as_bytes(), name);
    [Key::new(BUCKET, "k0"), Key::new(BUCKET, "k1"), Key::map(BUCKET, "m"), redis(HITS), redis("session")]
}

/// Makes and sends requests that the oracle can tell apart.
#[derive(Debug, Default)]
pub struct Writer {
    /// The last token, which also numbers the writes.
    pub next: u64,
    adds: BTreeMap<&'static str, u32>,
    /// The last context of each key, with the puts whose values came with it.
    reads: BTreeMap<Key, (Bytes, BTreeSet<RequestId>)>,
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

    pub fn command(&mut self, key: &Key, text: &str) -> Put {
        Put::of_transaction(key.clone(), &transaction(text), self.put(key).request).at_first_owner()
    }

    /// Returns the token.
    pub fn write(&mut self, world: &mut World, node: usize, (put, adds): CountedPut) -> u64 {
        world.oracle.asked(self.next + 1, world.cluster_of(node), &put, adds);
        // The attempts of a retried increment may be in different regions, so only the oracle can follow them.
        if adds.is_none_or(|(name, _)| name != RETRIED) {
            world.announce(&put, &self.reads.get(&put.key).cloned().unwrap_or_default().1);
        }
        self.ask(world, node, Request::Put(put))
    }

    fn ask(&mut self, world: &mut World, node: usize, request: Request) -> u64 {
        self.next += 1;
        world.ask(node, self.next, request);
        self.next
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
    errands: BTreeMap<u64, Errand>,
    /// Each with its time and its node.
    retries: Vec<(Time, usize, CountedPut)>,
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
            errands: BTreeMap::new(),
            retries: Vec::new(),
            keys,
        }
    }

    /// A key that clients write and that can be watched, if there is one.
    pub fn watched_key(&self) -> Key {
        self.keys.iter().find(|key| !key.is_redis()).unwrap_or(&shared_keys()[0]).clone()
    }

    pub fn hear(&mut self, world: &mut World) {
        for (token, outcome) in std::mem::take(&mut world.replies) {
            match (self.errands.remove(&token), outcome) {
                (Some(Errand::KeepContext(key)), Ok(Reply::Get { context, siblings, .. })) => {
                    self.writer.reads.insert(key, (context, siblings.iter().map(|it| it.request).collect()));
                }
                (Some(Errand::Wait(node, put)), Ok(reply)) => self.wait(world, node, &put, &reply),
                _ => {}
            }
        }
        for (token, outcome) in std::mem::take(&mut world.waits) {
            if let (Some(Errand::Confirm(request, cluster)), Ok(())) = (self.errands.remove(&token), outcome) {
                world.oracle.delivered(request, cluster);
            }
        }
    }

    fn wait(&mut self, world: &mut World, node: usize, put: &Put, reply: &Reply) {
        let partners = world.layout_of(node).map(|layout| world.partners(layout));
        let Some(&other) = partners.unwrap_or_default().choose(&mut world.rng) else { return };
        let (regions, holders) =
            (vec![world.clusters[other].region.name.to_owned()], Some(reply.achieved().nodes.clone()));
        let wait = RegionWait { key: put.key.clone(), regions, holders, timeout_ms: 0 };
        self.writer.next += 1;
        self.errands.insert(self.writer.next, Errand::Confirm(put.request, other));
        world.wait_for_regions(node, self.writer.next, wait);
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
        let key = self.keys.choose(&mut world.rng).cloned().filter(|_| chance(world, 90)).unwrap_or_else(local_key);
        let node = any_node(world);
        let copies = world.judge_of(node).facts.config.replication_factor;
        if chance(world, 20) {
            let mode = ReadMode::monotonic_if(!key.is_redis() && chance(world, 40));
            let get = Get {
                key: key.clone(),
                mode,
                max_age_ms: 0,
                r: world.rng.random_range(0..=copies),
                timeout_ms: 0,
                wanted: Default::default(),
            };
            let token = self.writer.ask(world, node, Request::Get(get));
            // A restored copy has the id of its original, which would take its context even for a local key.
            if key != local_key() || !world.judge_of(node).was_restored() {
                self.errands.insert(token, Errand::KeepContext(key));
            }
        } else if let Some((put, adds)) = self.choose(world, node, &key) {
            let put = Put { w: if chance(world, 10) { copies } else { 0 }, ..put };
            if adds.is_some_and(|(name, _)| name == RETRIED) {
                let at = world.now.plus(world.rng.random_range(1..400));
                self.retries.push((at, any_node(world), (Put { is_retry: true, w: 0, ..put.clone() }, adds)));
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
                let deadline = world.clock(node).plus(life_ms).0.to_string();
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
            _ => Put { ttl_ms, ..self.writer.put(key) }
                .with_context(self.writer.reads.get(key).cloned().unwrap_or_default().0),
        };
        Some((put, None))
    }
}

/// A member of any cluster that runs, also of one that was given up or restored.
fn any_node(world: &mut World) -> usize {
    let running: Vec<usize> =
        (0..world.clusters.len()).filter(|cluster| !world.present_in(*cluster).is_empty()).collect();
    let cluster = *running.choose(&mut world.rng).expect("a region is left");
    world.any_member(cluster)
}
