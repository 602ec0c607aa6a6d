//! Copies of disks: those that run beside their originals, and those that are put back.

use bytes::Bytes;

use super::{Net, envelope_of, put_of, value};
use crate::base::config::ClusterConfig;
use crate::base::feature::LEVEL;
use crate::base::id::{CommitNo, Incarnation};
use crate::data::store::MemStore;
use crate::node::Node;
use crate::shared::effect::{Effect, Input, Intent};
use crate::shared::message::{Envelope, Message};

fn three() -> Net {
    let mut net = Net::new(3, ClusterConfig { replicas: 3, partitions: 16, ..ClusterConfig::default() });
    net.pass(1_500);
    net
}

impl Net {
    /// Starts `store` as node 0 at another address, where it dials the others and is dialled by nobody.
    fn start_copy(&mut self, mut store: MemStore) {
        let mut settings = self.nodes[0].shared.settings.clone();
        settings.seed += 1_000;
        let mut copy = Node::open(settings, &mut store, self.now).unwrap();
        let link = |to: usize| Input::LinkUp {
            peer: Incarnation(to as u64 + 1),
            process: self.nodes[to].process(),
            synced: CommitNo(0),
            level: LEVEL,
        };
        let (_, commit) = copy.run_batch(&mut store, self.now, [link(1), link(2)]).unwrap();
        for effect in copy.synced(commit) {
            if let Effect::Send { to, envelope, .. } = effect {
                self.input(to.0 as usize - 1, Input::Peer { from: Incarnation(1), at: self.now, envelope });
            }
        }
    }

    fn restart_first(&mut self) {
        self.restart(0, self.stores[0].clone());
        self.pass(1_500);
        assert!(self.nodes[0].is_serving());
    }
}

#[test]
fn a_copy_with_the_boot_count_of_its_original_does_not_halt_it() {
    let mut net = three();
    let copy = net.stores[0].clone();
    net.restart_first();
    net.start_copy(copy);
    assert!(net.nodes[0].is_serving());
    assert_eq!(net.nodes[1].shared.outbox.counters.get("other_processes_ignored").map(|count| *count > 0), Some(true));
}

#[test]
fn the_boot_of_a_copy_is_not_held_against_an_original_that_was_down_meanwhile() {
    let mut net = three();
    net.cut(0);
    net.cut.clear();
    net.start_copy(net.stores[0].clone());
    net.restart_first();
}

#[test]
fn the_commits_of_a_copy_are_not_held_against_its_original() {
    for nonce in [0, 77] {
        let mut net = three();
        let envelope = Envelope { nonce, synced: CommitNo(1_000), ..envelope_of(1, Message::LayoutHave) };
        net.input(1, Input::Peer { from: Incarnation(1), at: net.now, envelope });
        net.restart_first();
    }
}

#[test]
fn a_write_after_a_missed_rollback_is_not_covered_by_one_that_the_disk_has_lost() {
    for is_key_known in [false, true] {
        let mut net = three();
        let replacing = |text, request| put_of(text, request).with_intent(Intent::OverwriteAll);
        if is_key_known {
            net.put(0, 1, replacing("zero", 1));
        }
        net.nodes[0].finish(&mut net.stores[0]).unwrap();
        let older = net.stores[0].clone();
        net.cut(2);
        net.restart(0, older.clone());
        net.pass(600);
        for (token, text) in [(2, "first"), (3, "second")] {
            net.put(0, token, replacing(text, token.into()));
            // Its read may ask the silent owner first.
            net.pass(20);
        }

        net.cut.clear();
        net.cut(1);
        net.restart(0, older);
        net.heal(2);
        net.pass(600);
        net.put(0, 4, put_of("precious", 4));
        net.pass(600);
        assert!([2, 3, 4].iter().all(|token| net.replies[token].is_ok()), "{:?}", net.replies);

        net.cut(0);
        net.heal(1);
        net.pass(600);
        let mut values: Vec<Option<Bytes>> = net.get(2, 5, false).0;
        values.sort();
        assert_eq!(values, [value("precious"), value("second")]);
    }
}
