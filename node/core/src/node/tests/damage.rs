//! Damaged records: what requests and operators see of them, and what heals them. The simulator adds faults.

use super::*;
use crate::base::config::Mode;
use crate::base::store::Space;
use crate::data::part::cursor_at;
use crate::data::store::Flaw;
use crate::placement::layout::Order;
use crate::shared::effect::{DamagedKey, List};
use crate::shared::message::Move;

/// Makes a question of healing look as release 0.3.0 sees it.
pub(super) fn drop_healing(message: &mut Message) {
    if let Message::Move(Move::HealAsk { op, partition, from, .. }) = message {
        *message =
            Message::Move(Move::CopyAsk { op: *op, partition: *partition, cursor: cursor_at(from), bytes_max: 1 });
    }
}

fn three(mode: Mode) -> Net {
    let mut net = Net::new(3, ClusterConfig { replicas: 3, partitions: 16, mode, ..ClusterConfig::default() });
    net.pass(500);
    net.put(0, 1, put_of("a", 1));
    net.pass(50);
    net
}

impl Net {
    fn damage(&mut self, node: usize, flaw: Flaw) {
        assert!(self.stores[node].damage(Space::Data, &key().storage_key(), flaw));
    }

    fn is_whole(&self, node: usize) -> bool {
        self.stores[node].flawed().next().is_none()
    }

    fn scrub(&mut self, node: usize) {
        self.stores[node].scrub();
        self.input(node, Input::Tick);
    }

    fn counter(&self, node: usize, name: &str) -> u64 {
        self.nodes[node].shared.outbox.counters.get(name).copied().unwrap_or(0)
    }

    /// The values that a read shows within a second.
    fn read_soon(&mut self, node: usize, mode: ReadMode) -> Result<Vec<Option<Bytes>>, Failure> {
        let get = Get { key: key(), mode, max_age_ms: 0, r: 0, timeout_ms: 0, wanted: Default::default() };
        self.input(node, Input::Client { token: 99, has_priority: false, at: self.now, request: Request::Get(get) });
        self.pass(1_000);
        let Reply::Get { siblings, .. } = self.replies.remove(&99).unwrap()? else { panic!("no values") };
        Ok(siblings.into_iter().map(|sibling| sibling.value).collect())
    }

    fn operate(&mut self, node: usize, request: AdminRequest) -> AdminReply {
        self.input(node, Input::Admin { token: 98, request });
        self.pass(1_000);
        self.admin_replies.remove(&98).unwrap()
    }

    fn damaged_keys(&mut self, node: usize) -> Vec<DamagedKey> {
        let AdminReply::Damage { keys, .. } = self.operate(node, AdminRequest::Damage) else { panic!("no list") };
        keys
    }
}

#[test]
fn one_equal_copy_heals_a_record_whose_key_is_gone_even_if_it_comes_from_the_last_release() {
    for is_old in [false, true] {
        let mut net = three(Mode::Leaderless);
        net.drops_filters = is_old;
        net.cut(2);
        net.damage(0, Flaw::KeyAndValue);
        net.scrub(0);
        assert!(net.is_whole(0) && net.counter(0, "records_healed") == 1);
        assert_eq!(load(&net.stores[0], &key()).unwrap().unwrap().record.own_epoch, None);
        assert_eq!(net.get(0, 2, true).0, [value("a")]);
    }
}

#[test]
fn a_put_succeeds_although_its_coordinator_or_leader_is_damaged() {
    for (mode, node) in [Mode::Leaderless, Mode::Leader].into_iter().flat_map(|mode| (0..3).map(move |n| (mode, n))) {
        let mut net = three(mode);
        net.damage(node, Flaw::Value);
        net.put(node, 2, put_of("b", 2).with_intent(Intent::OverwriteAll));
        net.pass(200);
        assert!(net.replies[&2].is_ok() && net.is_whole(node), "{mode:?} n{node}: {:?}", net.replies[&2]);
        assert_eq!(net.read_soon(node, ReadMode::Monotonic), Ok(vec![value("b")]));
    }
}

#[test]
fn two_damaged_copies_heal_from_a_third_that_has_only_superseded_them() {
    let mut net = three(Mode::Leaderless);
    net.damage(1, Flaw::Value);
    net.damage(2, Flaw::KeyAndValue);
    net.put(0, 2, put_of("b", 2));
    assert!(matches!(net.replies[&2], Err(Failure::Damaged { maybe_applied: true, .. })));
    assert!(net.is_whole(1) && net.is_whole(2));
    assert_eq!(net.get(1, 3, true).0.len(), 2);
}

#[test]
fn neither_a_stale_owner_nor_stand_ins_make_up_for_a_damaged_one() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    let [damaged, away, stale] = owners[..] else { panic!("three owners") };
    [stale, fallbacks[0], fallbacks[1]].into_iter().for_each(|node| net.cut(node));
    net.put(away, 1, put_of("a", 1));
    net.cut(away);
    [stale, fallbacks[0], fallbacks[1]].into_iter().for_each(|node| net.heal(node));
    net.cut(away);
    net.damage(damaged, Flaw::Value);
    for node in [damaged, stale, fallbacks[0]] {
        let failure = net.read_soon(node, ReadMode::Eventual).unwrap_err();
        assert!(matches!(failure, Failure::Damaged { .. }) && failure.to_string().contains("`driftkv damage`"));
    }
    let (position, waits_for) = ((key().position() >> 64) as u64, vec![member(away).incarnation]);
    assert_eq!(net.damaged_keys(damaged), [DamagedKey { position, key: Some(key()), is_lost: false, waits_for }]);
    net.heal(away);
    assert_eq!(net.read_soon(damaged, ReadMode::Eventual), Ok(vec![value("a")]));
    assert!(net.is_whole(damaged));
}

#[test]
fn a_stale_record_is_replaced_by_the_merge_of_all_other_readers_of_either_release() {
    for is_old in [false, true] {
        let mut net = three(Mode::Leaderless);
        net.drops_filters = is_old;
        net.cut(0);
        net.put(1, 2, put_of("b", 2));
        net.damage(0, Flaw::KeyAndValue);
        net.stores[0].scrub();
        (1..3).for_each(|node| net.nodes[node].healing.forget_superseded());
        net.heal(0);
        (1..3).for_each(|node| net.link(0, node));
        net.pass(1_000);
        assert!(net.is_whole(0) && net.counter(0, "records_merged") == 1);
        let roots: BTreeSet<String> = (0..3).map(|n| format!("{:?}", net.operate(n, AdminRequest::Digests))).collect();
        assert_eq!(roots.len(), 1);
    }
}

#[test]
fn a_key_without_a_good_copy_fails_until_it_is_given_up() {
    for mode in [Mode::Leaderless, Mode::Leader] {
        let mut net = three(mode);
        (0..3).for_each(|node| net.damage(node, Flaw::KeyAndValue));
        for node in 0..3 {
            assert!(matches!(net.read_soon(node, ReadMode::Eventual), Err(Failure::Damaged { .. })), "{mode:?}");
        }
        let list = List { from: key().storage_key().slice(..1), ..List::default() };
        net.input(0, Input::Admin { token: 97, request: AdminRequest::List(list) });
        net.pass(6_000);
        assert!(
            matches!(net.admin_replies[&97], AdminReply::Listed(Err(Failure::Damaged { .. }))),
            "{:?}",
            net.admin_replies[&97]
        );
        let position = (key().position() >> 64) as u64;
        for node in 0..3 {
            assert_eq!(net.damaged_keys(node), [DamagedKey { position, key: None, is_lost: true, waits_for: vec![] }]);
            let AdminReply::Status(status) = net.operate(node, AdminRequest::Status) else { panic!("no status") };
            assert_eq!((status.keys_damaged, status.keys_lost), (1, 1));
        }
        for node in 0..2 {
            assert!(matches!(net.operate(node, AdminRequest::GiveUp(vec![position, 7])), AdminReply::GaveUp(1)));
        }
        net.pass(4_000);
        assert_eq!((net.damaged_keys(2), net.read_soon(2, ReadMode::Monotonic)), (vec![], Ok(vec![])));
    }
}

#[test]
fn hints_are_counted_anew_when_one_is_lost() {
    let mut net = three(Mode::Leaderless);
    net.cut(2);
    net.put(0, 2, put_of("b", 2));
    let place = net.stores[0].written(Space::Hints).keys().next().unwrap().clone();
    assert!(net.stores[0].damage(Space::Hints, &place, Flaw::Value));
    assert_eq!(net.nodes[0].status().hints.len(), 1);
    net.scrub(0);
    assert_eq!(net.nodes[0].status().hints, []);
}

#[test]
fn a_lost_key_is_not_given_up_without_a_reader_that_had_answered() {
    let mut net = three(Mode::Leaderless);
    net.cut(2);
    net.put(0, 2, put_of("b", 2));
    net.pass(1_000);
    (0..2).for_each(|node| net.damage(node, Flaw::Value));
    let hint = net.stores[0].written(Space::Hints).keys().next().unwrap().clone();
    net.stores[0].damage(Space::Hints, &hint, Flaw::Value);
    net.heal(2);
    (0..2).for_each(|node| net.scrub(node));
    net.pass(2_000);
    let lost = net.damaged_keys(0).remove(0);
    assert!(lost.is_lost);
    net.cut(2);
    assert!(matches!(net.operate(0, AdminRequest::GiveUp(vec![lost.position])), AdminReply::GaveUp(0)));
    assert_eq!(net.damaged_keys(0)[0].waits_for, [member(2).incarnation]);
    assert!(matches!(net.operate(0, AdminRequest::GiveUp(vec![lost.position])), AdminReply::GaveUp(1)));
}

#[test]
fn a_late_cure_leaves_a_record_alone_that_was_readable_after_all() {
    let mut net = three(Mode::Leaderless);
    let other = net.fill("other", 1, put_of("v", 0)).remove(0);
    net.cut(2);
    // The answer of this reader waits for its disk.
    net.unsynced.insert(1);
    net.put(1, 7, Put { key: Key::new("b", "slow"), ..put_of("v", 7) });
    net.damage(0, Flaw::Value);
    net.scrub(0);
    net.stores[0].recover(&key().storage_key());
    net.input(0, Input::Tick);
    net.unsynced.remove(&1);
    net.sync(1);
    net.put(0, 8, put_of("b", 8));
    assert!(net.replies[&8].is_ok() && net.stores[0].damage(Space::Data, &other.storage_key(), Flaw::Value));
    let written = net.stores[0].record(&key().storage_key());
    net.scrub(0);
    assert_eq!((net.stores[0].record(&key().storage_key()), net.is_whole(0)), (written, true));
}

#[test]
fn a_lost_key_that_is_readable_after_all_is_no_longer_listed() {
    let mut net = three(Mode::Leaderless);
    (0..3).for_each(|node| net.damage(node, Flaw::Value));
    net.scrub(0);
    assert_eq!(net.nodes[0].healing.lost().count(), 1);
    net.stores[0].recover(&key().storage_key());
    net.pass(100);
    assert_eq!((net.damaged_keys(0), net.nodes[0].healing.lost().count()), (vec![], 0));
}

#[test]
fn many_lost_keys_do_not_keep_others_from_healing() {
    let mut net = three(Mode::Leaderless);
    for (number, key) in net.fill("many", 3_000, put_of("v", 0)).iter().enumerate() {
        let holders = if number % 30 == 29 { 1 } else { 3 };
        assert!(net.stores[..holders].iter_mut().all(|store| store.damage(
            Space::Data,
            &key.storage_key(),
            Flaw::Value
        )));
    }
    net.scrub(0);
    net.pass(6_000);
    assert_eq!((net.counter(0, "records_healed"), net.nodes[0].healing.lost().count()), (100, 2_900));
}

#[test]
fn lost_keys_hold_up_only_the_moves_of_their_partitions() {
    let mut net = three(Mode::Leaderless);
    let (lost, whole): (Vec<_>, Vec<_>) =
        net.fill("many", 200, put_of("v", 0)).into_iter().partition(|key| key.partition(16).0 < 8);
    net.pass(1_500);
    for key in &lost {
        assert!(net.stores.iter_mut().all(|store| store.damage(Space::Data, &key.storage_key(), Flaw::Value)));
    }
    net.cut(2);
    let newcomers = vec![net.start(None)];
    let reply = net.order(Order { lost: vec![member(2).incarnation], newcomers, ..Order::default() });
    assert!(matches!(reply, AdminReply::Proposed { .. }), "{reply:?}");
    net.pass(5_000);
    assert!(whole.iter().all(|key| net.stores[3].written(Space::Data).contains_key(&key.storage_key())));
}
