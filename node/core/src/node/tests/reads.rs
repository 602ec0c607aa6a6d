//! How much nodes read: after a start, for repairs, and for requests.

use bytes::Bytes;

use super::counted::Counts;
use super::{Net, five, put_of};
use crate::base::config::{ClusterConfig, Mode};
use crate::base::id::Key;
use crate::data::store::{Flaw, Space, Store};
use crate::shared::effect::{AdminReply, AdminRequest, Input, Intent, Put, Write};
use crate::shared::message::Message;

pub(super) fn three(mode: Mode) -> Net {
    let mut net = Net::new(3, ClusterConfig { mode, replicas: 3, partitions: 16, ..ClusterConfig::default() });
    net.pass(1_000);
    net
}

impl Net {
    /// Has `node` replace all that `key` holds. `put` has the value.
    pub(super) fn overwrite(&mut self, node: usize, key: &Key, put: Put) {
        let token = self.replies.last_key_value().map_or(1, |(token, _)| token + 1);
        let request = crate::base::id::RequestId(token.into());
        self.put(node, token, Put { key: key.clone(), request, ..put }.with_intent(Intent::OverwriteAll));
        if !self.replies.contains_key(&token) {
            self.pass(50);
        }
        assert!(self.replies[&token].is_ok(), "{:?}", self.replies[&token]);
    }

    /// Writes `count` keys, and returns them in the order of the ring.
    pub(super) fn fill(&mut self, bucket: &'static str, count: usize, put: Put) -> Vec<Key> {
        let mut keys: Vec<Key> = (0..count).map(|number| Key::new(bucket, number.to_string())).collect();
        keys.iter().for_each(|key| self.overwrite(0, key, put.clone()));
        keys.sort();
        keys
    }

    fn restart_all(&mut self) {
        (0..self.nodes.len()).for_each(|node| self.restart(node, self.stores[node].clone()));
    }
}

pub(super) fn sized(bytes: usize) -> Put {
    Put { write: Write::value(Some(Bytes::from(vec![7; bytes]))), ..put_of("", 0) }
}

pub(super) fn delete() -> Put {
    Put { write: Write::value(None), ..put_of("", 0) }
}

/// Gives `node` an earlier record of `key`, or none, and starts it again.
pub(super) fn set_back(net: &mut Net, node: usize, key: &Key, record: Option<Bytes>) {
    match record {
        Some(record) => net.stores[node].put(Space::Data, key.storage_key(), record),
        None => net.stores[node].delete(Space::Data, key.storage_key()),
    }
    net.restart(node, net.stores[node].clone());
}

#[test]
fn a_start_its_trees_and_the_status_read_no_lasting_value() {
    for mode in [Mode::Leaderless, Mode::Leader] {
        let mut net = three(mode);
        for key in net.fill("b", 40, sized(1_000)) {
            net.overwrite(1, &key, sized(1_000));
        }
        net.pass(1_000);
        let digests = |net: &Net| net.nodes[0].antientropy.trees.digests().collect::<Vec<_>>();
        let before = digests(&net);
        net.counts = Counts::default();
        net.restart_all();
        net.pass(3_000);
        net.input(0, Input::Admin { token: 7, request: AdminRequest::Status });
        let AdminReply::Status(status) = &net.admin_replies[&7] else { panic!() };
        assert!((40_000..60_000).contains(&status.moves.bytes_stored), "{status:?}");
        assert_eq!((digests(&net), status.keys, net.counts.bytes), (before, 40, 0), "{mode:?}");
    }
}

#[test]
fn a_start_reads_what_may_need_reaping_a_little_at_a_time_and_that_is_reaped() {
    let mut net = three(Mode::Leaderless);
    net.fill("lasting", 50, sized(10));
    net.fill("deleted", 150, delete());
    net.fill("expiring", 50, Put { ttl_ms: Some(5_000), ..sized(10) });
    net.nodes.iter_mut().for_each(|node| node.shared.settings.reap_after_ms = 2_000);
    net.counts = Counts::default();
    net.restart_all();
    net.pass(1_000);
    assert!(net.counts.records == 3 * 200 && net.counts.batch_max <= 64, "{:?}", net.counts);
    net.pass(12_000);
    assert!(net.stores.iter().all(|store| store.written(Space::Data).len() == 50));
}

#[test]
fn a_repair_reads_whole_only_what_it_sends_and_foresees_that() {
    let mut net = three(Mode::Leaderless);
    let keys = net.fill("b", 30, sized(100_000));
    keys.iter().take(10).for_each(|key| set_back(&mut net, 2, key, None));
    net.counts = Counts::default();
    net.sent.clear();
    net.pass(5_000);
    assert_eq!(net.stores[2].written(Space::Data).len(), 30);
    let pushes = net.sent.iter().filter(|(.., message)| matches!(message, Message::Replicate(_))).count();
    assert!(net.counts.records <= 2 * pushes && pushes <= 30 && net.counts.unforeseen == 0, "{:?}", net.counts);
}

#[test]
fn owners_that_differ_only_in_a_damaged_record_come_to_rest() {
    for flaw in [Flaw::Value, Flaw::KeyAndValue] {
        let mut net = three(Mode::Leaderless);
        let key = net.fill("b", 1, sized(10)).remove(0);
        // Without the third owner, nothing can heal the record.
        net.cut(2);
        set_back(&mut net, 1, &key, None);
        assert!(net.stores[0].damage(Space::Data, &key.storage_key(), flaw));
        net.pass(10_000);
        net.sent.clear();
        net.pass(10_000);
        let repairs = |message: &Message| matches!(message, Message::TreeWant { .. } | Message::Replicate(_));
        assert!(net.sent.iter().any(|(.., message)| matches!(message, Message::TreeKeys { .. })));
        assert!(!net.sent.iter().any(|(.., message)| repairs(message)), "{flaw:?}");
    }
}

#[test]
fn the_reads_of_requests_are_foreseen_and_an_equal_replica_reads_nothing_for_a_get() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    net.put(owners[0], 1, put_of("a", 1));
    net.counts = Counts::default();
    let context = net.get(owners[0], 2, false).1;
    assert_eq!((net.counts.records, net.counts.foreseen), (1, 1));
    net.get(fallbacks[0], 3, false);
    net.put(fallbacks[0], 4, put_of("b", 4).with_context(context));
    assert!(net.replies[&4].is_ok() && net.counts.records == 5 && net.counts.unforeseen == 0, "{:?}", net.counts);
}

#[test]
fn reaping_waits_for_a_cold_disk_without_reading_and_then_goes_on() {
    // The cold store stops the scan after a start, an offer, and the round of another node's offer.
    for (restarts, cold) in [(true, 0..3), (false, 0..3), (false, 0..1)] {
        let mut net = three(Mode::Leaderless);
        net.nodes.iter_mut().for_each(|node| node.shared.settings.reap_after_ms = 1_000);
        net.restart_all();
        net.pass(1_000);
        net.fill("deleted", 20, delete());
        net.stores[cold.clone()].iter_mut().for_each(|store| store.is_cold = true);
        if restarts {
            net.restart_all();
        }
        net.counts = Counts::default();
        net.pass(5_000);
        assert!(net.counts.records == 0 || cold.len() == 1, "{:?}", net.counts);
        assert!(net.stores.iter().all(|store| store.written(Space::Data).len() == 20));
        net.stores.iter_mut().for_each(|store| store.is_cold = false);
        net.pass(5_000);
        assert!(net.stores.iter().all(|store| store.written(Space::Data).is_empty()));
    }
}

#[test]
fn a_handoff_waits_for_a_cold_disk_and_goes_on_at_the_next_tick() {
    let mut net = five();
    let (owners, _) = net.owners();
    net.cut(owners[2]);
    net.put(owners[0], 1, put_of("a", 1));
    net.pass(1_000);
    net.stores.iter_mut().for_each(|store| store.is_cold = true);
    net.heal(owners[2]);
    net.pass(3_000);
    let holder = net.stores.iter().position(|store| !store.written(Space::Hints).is_empty()).unwrap();
    net.stores[holder].is_cold = false;
    net.input(holder, Input::Tick);
    assert!(net.stores[holder].written(Space::Hints).is_empty());
}
