//! What scripts do to regions. Each step lets the run go on until it has had its effect.

use driftkv_core::id::Key;
use driftkv_core::message::RegionRequest;

use super::clients::CountedPut;
use super::ending::unconverged;
use super::operator::{NAMES, order_for, order_to_share, start_region};
use crate::run::stage::{AGAIN_MS, PATIENCE_MS, Stage};
use crate::world::clusters::Region;
use crate::world::regions::RegionTuning;
use crate::world::wan::Held;

/// The settings with which the regions of a script begin.
pub const SCRIPTED: RegionTuning = RegionTuning {
    delay_ms: 10,
    reap_after_ms: 10,
    pending_keys_max: 1_000,
    full_sync_interval_ms: u64::MAX,
    keys_max: None,
};

impl Stage {
    /// Starts regions of these sizes, and links them.
    pub fn start_regions(&mut self, sizes: &[(u32, u32)]) {
        for (name, size) in NAMES.into_iter().zip(sizes) {
            self.start_region(name, *size);
        }
        self.rest();
        self.wait(700);
    }

    /// Starts a region that nobody has declared yet.
    pub fn start_region(&mut self, name: &'static str, size: (u32, u32)) -> usize {
        start_region(&mut self.world, Region { name, ..Region::default() }, size, true)
    }

    /// Lets a cluster declare just these others, and give all else up.
    pub fn share(&mut self, cluster: usize, others: &[usize]) {
        self.order(cluster, |world| order_to_share(world, cluster, others));
    }

    /// Ends all faults, links the wanted regions, and waits until they agree and have reaped.
    pub fn rest(&mut self) {
        self.world.recover();
        for cluster in self.world.wanted() {
            self.order(cluster, |world| order_for(world, cluster));
        }
        for _ in 0..PATIENCE_MS / AGAIN_MS {
            self.wait(AGAIN_MS);
            if unconverged(&self.world).is_none() {
                return;
            }
        }
        if let Some((invariant, what)) = unconverged(&self.world) {
            self.expect(invariant, false, &format!("the regions come to rest, but {what}"));
        }
    }

    /// Sends a write, which must succeed.
    pub fn write_shared(&mut self, node: usize, write: CountedPut) {
        let token = self.shared.write(&mut self.world, node, write);
        self.wait_until("a write succeeds", |stage| stage.world.replies.iter().any(|it| it.0 == token && it.1.is_ok()));
    }

    pub fn put_shared(&mut self, node: usize, key: &Key) {
        let put = self.shared.put(key);
        self.write_shared(node, (put, None));
    }

    pub fn delete_shared(&mut self, node: usize, key: &Key) {
        let put = self.shared.delete(key);
        self.write_shared(node, (put, None));
    }

    pub fn add(&mut self, node: usize, counter: &'static str) {
        let write = self.shared.add(counter).expect("scripts add seldom");
        self.write_shared(node, write);
    }

    /// Waits until such calls of a cluster are held up, and takes them.
    pub fn held(&mut self, cluster: usize, is_wanted: fn(&RegionRequest) -> bool) -> Vec<Held> {
        let nodes = self.world.present_in(cluster);
        let is_one = |(from, _, call): &Held| nodes.contains(from) && is_wanted(&call.request);
        self.wait_until("a call is held up", |Stage { world, .. }| world.wan.held.iter().any(is_one));
        self.world.wan.held.extract_if(.., |held| is_one(held)).collect()
    }

    /// Lets a call arrive that was held up. Nobody hears the reply.
    pub fn deliver(&mut self, held: Held) {
        self.world.deliver_late(held, 0);
        self.wait(60);
    }
}
