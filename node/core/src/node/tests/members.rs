//! Members come and go, lose their disks, and are restored from copies. The simulator adds faults to this.

use super::*;
use crate::base::id::Process;
use crate::placement::layout::{Duty, Edit, Order, Restored, Slot};
use crate::shared::effect::{List, NodeState};

fn filled(count: usize) -> Net {
    let mut net = Net::new(count, ClusterConfig { replicas: count as u32, partitions: 16, ..ClusterConfig::default() });
    for n in 0..100 {
        net.put(0, 1_000 + n, Put { key: Key::new("b", n.to_string()), ..put_of("v", (1_000 + n).into()) });
    }
    net.pass(1_500);
    net
}

fn duty(node: usize, duty: Duty) -> Order {
    Edit { incarnation: member(node).incarnation, duty: Some(duty), ..Edit::default() }.into()
}

fn refusal(reply: AdminReply) -> String {
    let AdminReply::Refused(why) = reply else { panic!("{reply:?}") };
    why
}

impl Net {
    /// Starts one more node, on an empty disk or on a copy of another one's.
    pub(super) fn start(&mut self, copy: Option<(usize, MemStore)>) -> Member {
        let new = self.nodes.len();
        let mut settings = Settings::new(member(new).incarnation, self.nodes[0].shared.settings.cluster);
        settings.restored_from = copy.iter().map(|(of, _)| member(*of).incarnation).collect();
        let mut store = copy.map(|(_, store)| store).unwrap_or_default();
        self.nodes.push(Node::open(settings, &mut store, self.now).unwrap());
        self.stores.push(MemStore::default());
        self.restart(new, store);
        member(new)
    }

    fn admin(&mut self, node: usize, request: AdminRequest) -> AdminReply {
        self.input(node, Input::Admin { token: 7, request });
        for _ in 0..600 {
            if let Some(reply) = self.admin_replies.remove(&7) {
                return reply;
            }
            self.pass(10);
        }
        panic!("no answer");
    }

    pub(super) fn order(&mut self, order: Order) -> AdminReply {
        let expected_version = self.nodes[0].layout().unwrap().decided;
        self.admin(0, AdminRequest::Propose { expected_version, order, at_ms: 1 })
    }

    fn keys(&self) -> Vec<u64> {
        self.nodes.iter().map(|node| node.status().keys).collect()
    }

    fn list(&mut self, node: usize, is_local: bool) -> Vec<Key> {
        let (mut keys, mut next) = (Vec::new(), Some(Bytes::new()));
        while let Some(from) = next {
            let reply = self.admin(node, AdminRequest::List(List { from, is_local, ..List::default() }));
            let AdminReply::Listed(Ok(listed)) = reply else { panic!("{reply:?}") };
            keys.extend(listed.keys.into_iter().map(|(key, _)| key));
            next = listed.next;
        }
        keys
    }
}

#[test]
fn a_member_that_has_left_holds_nothing_and_never_returns_but_its_contexts_stay_good() {
    let mut net = filled(3);
    net.put(2, 1, put_of("old", 1));
    let context = net.get(2, 2, false).1;
    assert!(refusal(net.order(duty(2, Duty::Leave))).contains("3 members are needed"));
    let newcomers = vec![net.start(None)];
    net.order(Order { newcomers, ..duty(2, Duty::Leave) });
    net.pass(5_000);
    assert_eq!((net.keys(), net.nodes[2].status().state), (vec![101, 101, 0, 101], NodeState::Retired));
    net.put(3, 3, put_of("new", 3).with_context(context));
    assert_eq!(net.get(0, 4, false).0, [value("new")]);
    assert!(refusal(net.order(Order { newcomers: vec![member(2)], ..Order::default() })).contains("for good"));
    let commits = |net: &Net| net.stores.iter().map(Store::last_commit).collect::<Vec<_>>();
    net.pass(3_000);
    let before = commits(&net);
    net.pass(5_000);
    assert_eq!(commits(&net), before, "the cluster is at rest again");
}

#[test]
fn moves_keep_to_their_limit_and_name_who_blocks_them() {
    let mut net = filled(3);
    let newcomers = vec![net.start(None)];
    net.order(Order { newcomers, move_rate: Some(1_024), ..Order::default() });
    net.pass(3_000);
    let moves = net.nodes[3].status().moves;
    assert!((1_000..4_000).contains(&moves.bytes_copied) && moves.slots_left > 0, "{moves:?}");
    net.cut(1);
    net.order(Order { move_rate: Some(1 << 20), ..Order::default() });
    net.pass(3_000);
    assert_eq!(net.nodes[0].status().moves.blocked_by, [member(1).incarnation]);
    net.heal(1);
    net.pass(6_000);
    assert_eq!((net.nodes[0].status().moves.slots_left, net.keys().iter().sum()), (0, 300_u64));
}

#[test]
fn a_move_waits_for_space_in_the_index() {
    let mut net = filled(3);
    let newcomers = vec![net.start(None)];
    net.nodes[3].look_at_index(1_000, 1_000);
    net.order(Order { newcomers, ..Order::default() });
    net.pass(5_000);
    assert!(net.keys()[3] == 0 && !net.nodes[0].layout().unwrap().is_settled());
    net.nodes[3].look_at_index(0, 1_000);
    net.pass(6_000);
    assert_eq!((net.nodes[0].status().moves.slots_left, net.keys().iter().sum()), (0, 300_u64));
}

#[test]
fn a_lost_member_is_replaced_beyond_the_limit_of_the_index() {
    let mut net = filled(3);
    net.cut(2);
    let heir = Member { incarnation: net.start(None).incarnation, ..member(2) };
    net.nodes[3].look_at_index(1_000, 1_000);
    net.order(Order { lost: vec![member(2).incarnation], newcomers: vec![heir], ..Order::default() });
    net.pass(10_000);
    assert!(net.nodes[0].layout().unwrap().is_settled());
    assert_eq!(net.keys()[3], 100);
}

#[test]
fn a_higher_limit_counts_at_once() {
    let mut net = filled(3);
    for n in 0..32 {
        let (key, value) = (Key::new("large", n.to_string()), Some(vec![0; 100_000].into()));
        net.put(0, n, Put { key, write: Write::value(value), ..put_of("", n.into()) });
    }
    let newcomers = vec![net.start(None)];
    net.order(Order { newcomers, move_rate: Some(1_024), ..Order::default() });
    net.pass(5_000);
    assert!(net.nodes[3].status().moves.bytes_copied > 100_000);
    net.order(Order { move_rate: Some(32 << 20), ..Order::default() });
    net.pass(5_000);
    assert!(net.nodes[0].layout().unwrap().is_settled());
}

#[test]
fn a_second_missing_copy_needs_consent_and_newcomers_must_not_be_the_majority() {
    let mut net = filled(5);
    let many = Order { newcomers: (10..15).map(member).collect(), ..Order::default() };
    assert!(refusal(net.order(many)).contains("no majority of 10"));
    net.cut(3);
    net.cut(4);
    let heir = Member { incarnation: net.start(None).incarnation, ..member(4) };
    let order = Order { lost: vec![member(4).incarnation], newcomers: vec![heir], ..Order::default() };
    let why = refusal(net.order(order.clone()));
    assert!(why.contains("n3 and n4") && why.contains("--accept-loss"), "{why}");
    assert!(matches!(net.order(Order { accepts_loss: true, ..order }), AdminReply::Proposed { is_new: true, .. }));
}

#[test]
fn a_cluster_restarts_without_another_member_as_soon_as_a_replacement_is_complete() {
    let mut net = filled(3);
    net.cut(2);
    let heir = Member { incarnation: net.start(None).incarnation, ..member(2) };
    // The newcomer has just probed, so its copies arrive long before it does that again.
    net.nodes[3].shared.settings.probe_interval_ms = 5_000;
    net.pass(300);
    net.order(Order { lost: vec![member(2).incarnation], newcomers: vec![heir], ..Order::default() });
    // Its own links come up once the layout has told it whom to call.
    for peer in [0, 1].map(|node| member(node).incarnation) {
        net.input(3, Input::LinkUp { peer, process: Process { boot: 1, nonce: 0 }, synced: CommitNo(0), level: LEVEL });
    }
    let is_complete = (0..1_000).any(|_| {
        net.pass(10);
        net.nodes[0].layout().unwrap().is_settled()
    });
    assert!(is_complete);
    net.cut(1);
    for node in [3, 0] {
        net.restart(node, net.stores[node].clone());
    }
    net.pass(12_000);
    assert_eq!([0, 3].map(|node| net.nodes[node].status().state), [NodeState::Serving; 2]);
}

#[test]
fn a_listing_has_each_live_key_once_although_its_replicas_differ() {
    let mut net = filled(3);
    net.nodes.iter_mut().for_each(|node| node.shared.settings.part_bytes = 1_000);
    net.cut.insert(0);
    for n in 90..130 {
        let (key, value) = (Key::new("b", n.to_string()), value("v").filter(|_| n >= 100));
        net.put(
            1,
            n,
            Put { key, write: Write::value(value), ..put_of("", n.into()) }.with_intent(Intent::OverwriteAll),
        );
    }
    net.cut.clear();
    let wanted: BTreeSet<Key> = (0..90).chain(100..130).map(|n| Key::new("b", n.to_string())).collect();
    assert_eq!(net.list(0, false), Vec::from_iter(wanted));
    net.cut.extend([1, 2]);
    net.restart(0, net.stores[0].clone());
    assert_eq!((net.nodes[0].is_serving(), net.list(0, true).len()), (false, 100));
}

/// Copies the disk of a joiner first, and those of the others after it could have taken over their partitions.
fn copies_taken_apart(is_held: bool) -> (Net, Vec<Restored>) {
    let mut net = filled(3);
    let newcomers = vec![net.start(None)];
    net.order(Order { newcomers, move_rate: Some(1_024), ..Order::default() });
    net.pass(1_500);
    for node in (0..4).filter(|_| is_held) {
        assert!(matches!(net.admin(node, AdminRequest::Hold { id: 5, for_ms: 60_000 }), AdminReply::Held(Some(_))));
    }
    let mut copies = vec![(3, net.stores[3].clone())];
    net.pass(15_000);
    copies.extend((0..3).map(|node| (node, net.stores[node].clone())));
    net.cut.extend(0..4);
    let restored = |copy| {
        let (member, status) = (net.start(Some(copy)), net.nodes.last().unwrap().status());
        let hold = status.hold.map_or(0, |hold| hold.id);
        Restored {
            member,
            from: status.restoring,
            hold,
            layout_version: status.layout_version,
            mark: status.mark,
            restore_floor: status.restore_floor,
        }
    };
    let nodes = copies.into_iter().map(restored).collect();
    (net, nodes)
}

#[test]
fn copies_of_one_hold_are_a_whole_cluster_even_in_the_middle_of_a_move() {
    let (mut net, nodes) = copies_taken_apart(true);
    let some = AdminRequest::Restore { nodes: nodes[1..].to_vec(), accepts_loss: false };
    assert!(refusal(net.admin(5, some)).contains("no copy of n3"));
    let all = AdminRequest::Restore { nodes, accepts_loss: false };
    assert!(matches!(net.admin(5, all.clone()), AdminReply::Proposed { is_new: true, .. }));
    net.pass(20_000);
    assert!(matches!(net.admin(6, all), AdminReply::Proposed { is_new: false, .. }));
    assert_eq!((net.list(4, false).len(), net.keys()[4..].iter().sum()), (100, 300_u64));
    assert!(net.nodes[4].layout().unwrap().is_settled());
}

#[test]
fn copies_without_a_hold_are_refused() {
    let (mut net, nodes) = copies_taken_apart(false);
    assert!(refusal(net.admin(5, AdminRequest::Restore { nodes, accepts_loss: false })).contains("one hold"));
}

#[test]
fn a_node_that_is_lost_in_any_step_of_a_move_can_be_removed() {
    let joins = |slot: &Slot| matches!(slot, Slot::Joining(..));
    let leaves = |slot: &Slot| matches!(slot, Slot::Leaving(..));
    for is_the_step in [&joins as &dyn Fn(&Slot) -> bool, &leaves] {
        let mut net = filled(3);
        let newcomers = vec![net.start(None)];
        net.order(Order { newcomers, ..Order::default() });
        let lost = member(2).incarnation;
        let is_beside = |row: &[Slot]| row.contains(&Slot::Held(lost)) && row.iter().any(is_the_step);
        assert!((0..500).any(|_| {
            net.pass(10);
            net.nodes[0].layout().unwrap().rows().any(|(_, row)| is_beside(row))
        }));
        net.cut(2);
        let reply = net.order(Order { lost: vec![lost], ..Order::default() });
        assert!(matches!(reply, AdminReply::Proposed { is_new: true, .. }), "{reply:?}");
        net.pass(5_000);
        assert!(net.nodes[0].layout().unwrap().is_settled());
        assert_eq!([0, 1, 3].map(|node| net.keys()[node]), [100; 3]);
    }
}

#[test]
fn a_copy_of_the_last_release_without_maps_fits_copies_of_any_age() {
    use crate::base::store::{Space, Store};
    let mut net = filled(3);
    let mut copy = net.stores[0].clone();
    copy.put(Space::Meta, "reap_mark".into(), [1, 7].map(u64::to_be_bytes).concat().into());
    net.start(Some((0, copy)));
    let status = net.nodes[3].status();
    assert_eq!((status.mark.op, status.restore_floor), (7, Default::default()));
}
