//! What scripts do to regions. Each step lets the run go on until it has had its effect.

use driftkv_core::id::Key;
use driftkv_core::layout::Order;
use driftkv_core::message::RegionRequest;

use super::clients::{CountedPut, Writer};
use super::ending::{converge, unconverged};
use super::faults::recover;
use super::operator::{NAMES, order_for, order_to_share};
use super::wan::Held;
use super::world::{Answer, Tuning, World};
use crate::invariants::Invariant;
use crate::run::{Options, Outcome};

/// How long a script waits for anything.
const PATIENCE_MS: u64 = 20_000;
/// How long it lets the run go on between two looks.
const LOOK_MS: u64 = 100;

/// A world without chance.
pub struct Stage {
    pub world: World,
    pub writer: Writer,
}

impl Stage {
    /// Starts regions of these sizes, and links them.
    pub fn new(sizes: &[(u32, u32)], options: Options) -> Stage {
        let mut world = World::new(0, options);
        world.tuning = Tuning {
            delay_ms: 10,
            sync_ms: 2,
            reap_after_ms: 10,
            pending_keys_max: 1_000,
            full_sync_interval_ms: u64::MAX,
            is_scripted: true,
        };
        for (name, size) in NAMES.into_iter().zip(sizes) {
            world.add_cluster(name, *size, 0);
        }
        let mut stage = Stage { world, writer: Writer::default() };
        stage.rest();
        stage.pass(1_000);
        stage
    }

    pub fn pass(&mut self, ms: u64) {
        let until = self.world.now.plus(ms);
        while self.world.now < until && self.world.advance() {}
    }

    pub fn expect(&mut self, invariant: Invariant, holds: bool, what: impl FnOnce() -> String) {
        if !holds && self.world.oracle.breaches.is_empty() {
            self.world.oracle.breach(invariant, format!("the scene expects in vain: {}", what()));
        }
    }

    pub fn until(&mut self, what: &str, holds: impl Fn(&World) -> bool) {
        let until = self.world.now.plus(PATIENCE_MS);
        while !holds(&self.world) && self.world.now < until && self.world.advance() {}
        self.expect(Invariant::RegionsConverge, holds(&self.world), || what.to_owned());
    }

    /// Repeats an order until there is none left.
    pub fn order(&mut self, cluster: usize, next: impl Fn(&World) -> Option<Order>) {
        for _ in 0..PATIENCE_MS / LOOK_MS {
            let Some(order) = next(&self.world) else { return };
            self.world.propose(cluster, order);
            self.pass(LOOK_MS);
        }
        self.expect(Invariant::MovesEnd, false, || format!("cluster {cluster} takes an order"));
    }

    /// Lets a cluster declare just these others, and give all else up.
    pub fn share(&mut self, cluster: usize, others: &[usize]) {
        self.order(cluster, |world| order_to_share(world, cluster, others));
    }

    /// Ends all faults, links the wanted regions, and waits until they agree and have reaped.
    pub fn rest(&mut self) {
        recover(&mut self.world);
        for cluster in self.world.wanted() {
            self.order(cluster, |world| order_for(world, cluster));
        }
        for _ in 0..PATIENCE_MS / LOOK_MS {
            self.pass(LOOK_MS);
            self.world.hosts.iter().for_each(|host| host.machine.disk.scrub());
            if unconverged(&self.world).is_none() {
                return;
            }
        }
    }

    /// Sends a write, which must succeed.
    pub fn write(&mut self, node: usize, write: CountedPut) {
        let token = self.writer.write(&mut self.world, node, write);
        let is_done = |(to, answer): &(u64, Answer)| *to == token && matches!(answer, Answer::Reply(Ok(_)));
        self.until("a write succeeds", |world| world.answers.iter().any(is_done));
    }

    pub fn put(&mut self, node: usize, key: &Key) {
        let put = self.writer.put(key);
        self.write(node, (put, None));
    }

    pub fn delete(&mut self, node: usize, key: &Key) {
        let put = self.writer.delete(key);
        self.write(node, (put, None));
    }

    pub fn add(&mut self, node: usize, counter: &'static str) {
        let write = self.writer.add(counter).expect("scripts add seldom");
        self.write(node, write);
    }

    /// Waits until such calls of a cluster are held up, and takes them.
    pub fn held(&mut self, cluster: usize, is_wanted: fn(&RegionRequest) -> bool) -> Vec<Held> {
        let nodes = self.world.present(cluster);
        let is_one = |(from, _, call): &Held| nodes.contains(from) && is_wanted(&call.request);
        self.until("a call is held up", |world| world.wan.held.iter().any(is_one));
        self.world.wan.held.extract_if(.., |held| is_one(held)).collect()
    }

    /// Lets a call arrive that was held up. Nobody hears the reply.
    pub fn deliver(&mut self, held: Held) {
        self.world.deliver_late(held, 0);
        self.pass(60);
    }

    /// Lets the wanted regions agree, and judges that.
    pub fn end(mut self) -> Outcome {
        self.rest();
        converge(&mut self.world, |_| {});
        super::outcome(self.world)
    }
}
