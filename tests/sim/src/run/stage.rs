//! The means of a script: real nodes, a network without chance, and requests that are sent one by one. The judges
//! watch as in a random run, and the run ends in the same way.

use std::collections::BTreeSet;

use driftkv_core::causality::State;
use driftkv_core::config::{ClusterConfig, Mode};
use driftkv_core::effect::{Failure, Get, Intent, Put, ReadMode, Reply, Request, Write};
use driftkv_core::id::Key;
use driftkv_core::layout::Order;
use driftkv_core::map::{self, Change, Content, Edit, Update};

use super::churn::Churn;
use super::maps::clients::{Wish, Writer};
use super::maps::come_to_rest;
use super::{begin, converge, end, regions, room, stale_copies};
use crate::invariants::Invariant;
use crate::run::shape::Shape;
use crate::run::{Options, Outcome};
use crate::world::buckets::{BUCKET, MapTuning};
use crate::world::{PARTITIONS, Tuning, World, is_node};

/// How long a key must be unchanged before it is reaped.
pub const REAP_AFTER_MS: u64 = 3_000;
/// How long the values live whose requests do not say.
pub const TTL_MS: u64 = 500;
/// How long a script waits for a condition.
pub const PATIENCE_MS: u64 = 20_000;
/// How long it waits before it repeats an order.
pub const AGAIN_MS: u64 = 100;

/// The clusters of a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Set {
    /// Three nodes, which all own every key.
    Three,
    /// The same without space for hints. No handoff then carries the dedup records of a coordinator to the others.
    Hintless,
    /// Three owners and a fallback.
    Four,
    /// Three nodes whose maps have at most two names.
    Limited,
    /// Three nodes whose keys become large with their second name.
    Large,
    /// Three nodes that reap only what is worth it, as real ones do.
    Usual,
    /// Three nodes with a leader.
    Led,
    /// Three owners and a fallback. They have only the plain key, keep its siblings, and reap at once.
    PlainFour,
    /// Five nodes with only the plain key. They have strict quorums and no space for hints, and never reap.
    PlainFive,
    /// Linked regions, each with so many nodes and so many copies of each key.
    Regions(&'static [(u32, u32)]),
    /// The same, but they evict and reclaim.
    Room(&'static [(u32, u32)]),
    /// The same again, and their keys become large with their second name.
    LargeRoom(&'static [(u32, u32)]),
}

/// A world with one map and one plain key. A Redis key or the plain key takes the place of the map in their scripts.
pub struct Stage {
    pub world: World,
    pub map: Key,
    pub plain: Key,
    /// Makes the writes in the scripts for regions.
    pub shared: regions::Writer,
    shape: Shape,
    writer: Writer,
    /// The token of the last request.
    pub token: u64,
}

impl Stage {
    /// Clusters that serve.
    pub fn new(set: Set, serves_redis: bool, options: Options) -> Stage {
        Stage::start(0, set, Stage::shape(set, serves_redis), serves_redis, options)
    }

    /// The same with the timers of real nodes, for runs that measure how long something takes.
    pub fn with_default_timers(seed: u64, set: Set, serves_redis: bool, options: Options) -> Stage {
        let mut shape = Stage::shape(set, serves_redis);
        shape.tuning.has_default_timers = true;
        Stage::start(seed, set, shape, serves_redis, options)
    }

    fn start(seed: u64, set: Set, shape: Shape, serves_redis: bool, options: Options) -> Stage {
        let plain = Key::new(BUCKET, "k0");
        let map = match set {
            Set::PlainFour | Set::PlainFive => plain.clone(),
            _ if serves_redis => Key::redis(BUCKET.as_bytes(), "k0"),
            _ => Key::map(BUCKET, "k0"),
        };
        let options = Options {
            has_large_keys: options.has_large_keys || matches!(set, Set::Large | Set::LargeRoom(_)),
            ..options
        };
        let (world, (writer, shared)) = (begin(seed, shape, options), Default::default());
        let mut stage = Stage { world, map, plain, shared, shape, writer, token: 0 };
        if let Set::Regions(sizes) | Set::Room(sizes) | Set::LargeRoom(sizes) = set {
            stage.start_regions(sizes);
        }
        stage.wait(300);
        stage
    }

    fn shape(set: Set, serves_redis: bool) -> Shape {
        let replicas = match set {
            Set::Four | Set::PlainFour => 4,
            Set::PlainFive => 5,
            _ => 3,
        };
        let mut config = ClusterConfig { replicas, partitions: PARTITIONS, sloppy: true, ..ClusterConfig::default() };
        match set {
            Set::Hintless => config.limits.hint_bytes_max = 1,
            Set::Limited => config.limits = config.limits.with_names_max(Some(2)),
            Set::Led => (config.mode, config.sloppy) = (Mode::Leader, false),
            Set::PlainFive => (config.sloppy, config.limits.hint_bytes_max) = (false, 1),
            Set::Three | Set::Large | Set::Four | Set::Usual | Set::PlainFour => {}
            Set::Regions(_) | Set::Room(_) | Set::LargeRoom(_) => {}
        }
        let maps = MapTuning {
            reap_after_ms: REAP_AFTER_MS,
            dead_writers_max: if set == Set::Usual { 32 } else { 1 },
            quota: Default::default(),
            ttl_ms: 0,
            cluster_ttl_ms: TTL_MS,
            write_quorum_min: 1,
            serves_redis,
            is_calm: false,
        };
        let usual = Shape::with_maps(0);
        let plain =
            Tuning { sync_ms: 2, tree_interval_ms: 20, reaps: true, maps: None, is_scripted: true, ..usual.tuning };
        let tuning = match set {
            Set::PlainFour => plain,
            Set::PlainFive => Tuning { reaps: false, ..plain },
            Set::Regions(_) => Tuning { tree_interval_ms: 300, regions: Some(regions::SCRIPTED), ..plain },
            Set::Room(_) | Set::LargeRoom(_) => {
                Tuning { makes_room: true, ..Stage::shape(Set::Regions(&[]), serves_redis).tuning }
            }
            _ => Tuning { maps: Some(maps), ..plain },
        };
        Shape { config, tuning, keys: 1, is_leader_mode: set == Set::Led, ..usual }
    }

    /// The owners of the map, and the node that is none.
    pub fn roles(&self) -> ([usize; 3], usize) {
        let mut owners: Vec<usize> = self.world.stored(&self.map).into_iter().map(|(node, _)| node).collect();
        owners.sort_unstable();
        ([owners[0], owners[1], owners[2]], (0..).find(|node| !owners.contains(node)).unwrap_or(0))
    }

    /// An update that needs no other node, and whose entries never expire.
    pub fn update(&mut self, wishes: &[(usize, Wish)]) -> Put {
        Put { r: 1, w: 1, ttl_ms: Some(0), ..self.writer.update(&self.map, wishes) }
    }

    /// The same for the plain key.
    pub fn put(&mut self) -> Put {
        Put { r: 1, w: 1, ttl_ms: Some(0), ..self.writer.put(&self.plain) }
    }

    /// An update of any names, with the usual quorums. The oracle cannot follow it, so the script must judge the map.
    pub fn edit(&mut self, edits: impl IntoIterator<Item = (usize, Edit)>) -> Put {
        self.world.judge_mut().values = None;
        let changes = edits.into_iter().map(|(name, edit)| Change { name: format!("name{name:03}").into(), edit });
        Put { write: Write::update(&Update::Changes(changes.collect())), r: 0, w: 0, ..self.update(&[]) }
    }

    /// Sends a write, which must succeed.
    pub fn write(&mut self, node: usize, put: &Put) {
        let outcome = self.send(node, put);
        let what = format!("a write succeeds, and it ends with {outcome:?}");
        self.expect(Invariant::EveryRequestEnds, matches!(outcome, Some(Ok(_))), &what);
    }

    /// What an owner shows of the map, in the order of the names.
    pub fn contents(&self, node: usize) -> Vec<Content> {
        map::entries(&self.state(node), 0).into_iter().map(|entry| entry.content).collect()
    }

    /// Sends a write, and does not wait.
    pub fn post(&mut self, node: usize, put: &Put) {
        self.token += 1;
        if self.shape.tuning.maps.is_none() && !put.is_retry {
            self.world.announce(put, &BTreeSet::new());
        }
        self.world.ask(node, self.token, Request::Put(put.clone()));
    }

    /// Sends a write, and waits for its answer and a little longer.
    pub fn send(&mut self, node: usize, put: &Put) -> Option<Result<Reply, Failure>> {
        self.post(node, put);
        self.answer()
    }

    /// Sends a write as a retry.
    pub fn retry(&mut self, node: usize, put: &Put) -> Option<Result<Reply, Failure>> {
        self.send(node, &Put { is_retry: true, ..put.clone() })
    }

    /// Has `node` change the first name, which must succeed. Returns the update.
    pub fn change(&mut self, node: usize, wish: Wish) -> Put {
        let put = self.update(&[(0, wish)]);
        self.write(node, &put);
        put
    }

    /// Has `node` replace all values of the plain key with the usual quorums, which must succeed. Returns the put.
    pub fn overwrite(&mut self, node: usize) -> Put {
        let put = Put { r: 0, w: 0, ..self.put() }.with_intent(Intent::OverwriteAll);
        self.write(node, &put);
        put
    }

    /// Has `node` delete the plain key, and waits until no owner has a record of it.
    pub fn delete_and_reap(&mut self, node: usize) {
        let delete = Put { write: Write::value(None), r: 0, w: 0, ..self.put() }.with_intent(Intent::OverwriteAll);
        self.write(node, &delete);
        self.wait_until("the key is reaped", |stage| stage.world.stored(&stage.plain).iter().all(|it| it.1.is_empty()));
    }

    /// Reads all three owners.
    pub fn read(&mut self, node: usize, key: &Key) -> Option<Result<Reply, Failure>> {
        self.read_some(node, key, 3)
    }

    /// Reads `r` replicas.
    pub fn read_some(&mut self, node: usize, key: &Key, r: u32) -> Option<Result<Reply, Failure>> {
        let mode = if self.shape.is_leader_mode { ReadMode::Linearizable } else { ReadMode::Eventual };
        self.get(node, Get { key: key.clone(), mode, max_age_ms: 0, r, timeout_ms: 0, wanted: Default::default() })
    }

    /// Sends any read, and does not wait.
    pub fn post_get(&mut self, node: usize, get: Get) {
        self.token += 1;
        self.world.ask(node, self.token, Request::Get(get));
    }

    /// Sends any read, and waits for its answer.
    pub fn get(&mut self, node: usize, get: Get) -> Option<Result<Reply, Failure>> {
        self.post_get(node, get);
        self.answer()
    }

    /// Waits for the answer to the last request, and a little longer.
    pub fn answer(&mut self) -> Option<Result<Reply, Failure>> {
        let token = self.token;
        self.wait_until("an answer comes", |stage| stage.world.replies.iter().any(|(to, _)| *to == token));
        self.wait(20);
        std::mem::take(&mut self.world.replies).into_iter().find(|(to, _)| *to == token).map(|(_, outcome)| outcome)
    }

    /// Lets so many milliseconds pass.
    pub fn wait(&mut self, ms: u64) {
        self.world.pass(ms);
    }

    /// Lets time pass until a condition holds. A script whose condition never holds proves nothing, so it fails.
    pub fn wait_until(&mut self, what: &str, holds: impl Fn(&Stage) -> bool) {
        let until = self.world.now.plus(PATIENCE_MS);
        while !holds(self) && self.world.now < until && self.world.advance() {}
        let invariant = if self.world.has_regions() { Invariant::RegionsConverge } else { Invariant::EveryRequestEnds };
        self.expect(invariant, holds(self), what);
    }

    /// Gives the members of a cluster the `next` order, until there is none left.
    pub fn order(&mut self, cluster: usize, next: impl Fn(&World) -> Option<Order>) {
        for _ in 0..PATIENCE_MS / AGAIN_MS {
            let (Some(order), node) = (next(&self.world), self.world.any_member(cluster)) else { return };
            self.world.propose(node, order);
            self.wait(AGAIN_MS);
        }
        self.expect(Invariant::MovesEnd, false, &format!("cluster {cluster} takes an order"));
    }

    /// Crashes a node, and takes its last boot off its disk. It is replaced when the script has ended.
    pub fn roll_back(&mut self, node: usize) {
        let is_done = self.world.roll_back(node);
        self.expect(Invariant::EveryRequestEnds, is_done, "all others remember the last boot");
        self.world.judge_mut().facts.lost = Some(node);
    }

    /// Ends all cuts, and waits until the owners agree on the map and no hint is left.
    pub fn heal(&mut self) {
        self.world.heal();
        self.wait_until("the owners agree", |stage| {
            stage.world.stored(&stage.map).windows(2).all(|pair| pair[0].1 == pair[1].1)
                && stage.world.hints().is_empty()
        });
        self.wait(300);
    }

    /// What an owner stores of the map.
    pub fn state(&self, node: usize) -> State {
        self.world.stored(&self.map).into_iter().find(|(of, _)| *of == node).map(|(_, state)| state).unwrap_or_default()
    }

    /// Whether an owner has a per-actor count that reaping has combined.
    pub fn has_combined(&self, node: usize) -> bool {
        self.state(node).dots().any(|(dot, payload)| !is_node(dot.actor.incarnation) && payload.value.is_some())
    }

    /// Reports a violation unless what the script expects is true.
    pub fn expect(&mut self, invariant: Invariant, is_true: bool, what: &str) {
        if !is_true && self.world.is_sound() {
            self.world.breach(invariant, format!("the script expects that {what}"));
        }
    }

    /// Ends all faults, lets the clusters come to rest, and judges them.
    pub fn end(mut self) -> Outcome {
        self.world.recover();
        let mut churn = Churn::new(Shape { changes_members: true, ..self.shape });
        if self.world.makes_room() {
            room::come_to_rest(&mut self.world, |_| {});
        } else if self.world.has_regions() {
            self.rest();
            regions::converge(&mut self.world, |_| {});
        } else if let Some(node) = self.world.facts().set_back {
            stale_copies::judge_without(&mut self.world, node, 1, |_| {});
        } else if self.shape.tuning.maps.is_some() {
            come_to_rest(&mut self.world, self.shape, |world| churn.repair(world));
        } else {
            converge::converge(&mut self.world, 1, |world| churn.repair(world));
        }
        end(self.world)
    }
}
