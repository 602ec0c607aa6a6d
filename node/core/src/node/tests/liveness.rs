//! Operations end in time, and as well as the answers allow.

use super::{Net, envelope_of, five, key, put_of, value};
use crate::base::config::ClusterConfig;
use crate::base::id::Incarnation;
use crate::serve::replica::load;
use crate::shared::effect::{Failure, Get, Input, Put, ReadMode, Reply, Request};
use crate::shared::message::{Class, Message, Purpose};

fn three() -> Net {
    Net::new(3, ClusterConfig { partitions: 16, ..ClusterConfig::default() })
}

fn ask(net: &mut Net, node: usize, token: u64, is_monotonic: bool) {
    let get = Get {
        key: key(),
        mode: ReadMode::monotonic_if(is_monotonic),
        max_age_ms: 0,
        r: 0,
        timeout_ms: 0,
        wanted: Default::default(),
    };
    net.input(node, Input::Client { token, has_priority: false, at: net.now, request: Request::Get(get) });
}

#[test]
fn disks_that_stall_for_less_than_the_deadline_fail_nothing() {
    for is_monotonic in [false, true] {
        let mut net = three();
        net.unsynced.extend([1, 2]);
        net.put(0, 1, put_of("v", 1));
        ask(&mut net, 0, 2, is_monotonic);
        net.pass(900);
        assert!(net.replies.is_empty(), "{:?}", net.replies);
        net.sync(2);
        assert!(matches!(net.replies[&1], Ok(Reply::Put { .. })), "{:?}", net.replies[&1]);
        assert!(matches!(net.replies[&2], Ok(Reply::Get { .. })), "{:?}", net.replies[&2]);
    }
}

#[test]
fn a_coordinator_whose_own_disk_stalls_says_so_at_the_deadline() {
    let mut net = five();
    let (owners, _) = net.owners();
    net.unsynced.insert(owners[0]);
    net.put(owners[0], 1, Put { timeout_ms: 1_000, ..put_of("v", 1) });
    ask(&mut net, owners[0], 2, false);
    net.pass(990);
    assert!(net.replies.is_empty(), "{:?}", net.replies);
    net.pass(20);
    assert!(matches!(net.replies[&1], Err(Failure::DeadlineExceeded { maybe_applied: true, .. })));
    net.sync(owners[0]);
    assert!(matches!(net.replies[&2], Ok(Reply::Get { .. })), "{:?}", net.replies[&2]);
    net.pass(1_000);
    assert!(net.nodes.iter().all(|node| node.is_idle()));
}

#[test]
fn a_primary_that_hangs_beyond_a_short_deadline_is_suspected_and_gets_a_hint() {
    let mut net = five();
    let (owners, _) = net.owners();
    net.cut.insert(owners[2]);
    net.put(owners[0], 1, Put { timeout_ms: 100, ..put_of("v", 1) });
    assert!(net.replies[&1].is_ok());
    net.pass(600);
    let hung = Incarnation(owners[2] as u64 + 1);
    assert!(!net.nodes[owners[0]].shared.peers.is_reachable(hung));
    let held = net.nodes.iter().flat_map(|node| node.hints.iter()).filter(|(target, ..)| *target == hung);
    assert_eq!(held.count(), 1);
    net.cut.clear();
    net.pass(3_000);
    let record = load(&net.stores[owners[2]], &key()).unwrap().unwrap().record;
    assert_eq!(record.state.live_count(0), 1);
}

#[test]
fn one_lost_message_makes_no_suspect_of_a_primary_that_answers_others() {
    let mut net = five();
    let (owners, _) = net.owners();
    net.cut.insert(owners[2]);
    net.put(owners[0], 1, put_of("v", 1));
    net.cut.clear();
    net.pass(10);
    net.put(owners[0], 2, put_of("w", 2));
    let lost = Incarnation(owners[2] as u64 + 1);
    for _ in 0..60 {
        net.pass(10);
        // This is checked at every step, because a suspect is probed and soon reachable again.
        assert!(net.nodes[owners[0]].shared.peers.is_reachable(lost), "it has answered the second put");
    }
    net.pass(3_000);
    let record = load(&net.stores[owners[2]], &key()).unwrap().unwrap().record;
    assert_eq!(record.state.live_count(0), 2, "the lost write came by a hint");
}

#[test]
fn a_late_answer_counts_until_the_deadline() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    net.cut.extend([owners[1], owners[2]]);
    net.cut.extend(fallbacks);
    net.put(owners[0], 1, put_of("v", 1));
    net.pass(1_000);
    assert!(net.replies.is_empty());
    let to = owners[1] as u64 + 1;
    let sent = net.sent.iter().find(|(_, node, m)| node.0 == to && matches!(m, Message::Replicate(_)));
    let (_, _, message) = sent.unwrap().clone();
    net.cut.clear();
    let envelope = envelope_of(1, message);
    let from = Incarnation(owners[0] as u64 + 1);
    net.input(owners[1], Input::Peer { from, at: net.now, envelope });
    assert!(matches!(net.replies[&1], Ok(Reply::Put { .. })), "{:?}", net.replies[&1]);
}

/// Nodes that share a disk can all stop for a second, and then all suspect each other.
#[test]
fn nodes_that_pause_together_fail_nothing() {
    let mut net = three();
    net.cut.extend([1, 2]);
    net.put(0, 1, put_of("v", 1));
    net.pass(600);
    assert!([2, 3].iter().all(|peer| !net.nodes[0].shared.peers.is_reachable(Incarnation(*peer))));
    net.sent.clear();
    net.put(0, 2, put_of("w", 2));
    ask(&mut net, 0, 3, false);
    net.pass(1_000);
    assert!(net.replies.is_empty(), "{:?}", net.replies);
    net.cut.clear();
    for (_, to, message) in net.sent.clone() {
        let envelope = envelope_of(1, message);
        net.input(to.0 as usize - 1, Input::Peer { from: Incarnation(1), at: net.now, envelope });
    }
    assert!(matches!(net.replies[&2], Ok(Reply::Put { .. })), "{:?}", net.replies[&2]);
    assert!(matches!(net.replies[&3], Ok(Reply::Get { .. })), "{:?}", net.replies[&3]);
}

#[test]
fn nobody_waits_for_nodes_that_the_cluster_reports_down() {
    let mut net = three();
    net.pass(2_000);
    net.cut.extend([1, 2]);
    net.pass(10_000);
    net.put(0, 1, put_of("v", 1));
    ask(&mut net, 0, 2, false);
    assert!(matches!(net.replies[&1], Err(Failure::QuorumNotReached { .. })), "{:?}", net.replies.get(&1));
    assert!(matches!(net.replies[&2], Err(Failure::QuorumNotReached { .. })), "{:?}", net.replies.get(&2));
}

#[test]
fn a_forward_to_a_node_that_hears_nothing_fails_soon_and_the_next_goes_elsewhere() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    net.cut.insert(owners[0]);
    net.put(fallbacks[0], 1, put_of("v", 1));
    net.pass(1_100);
    assert!(matches!(net.replies[&1], Err(Failure::QuorumNotReached { maybe_applied: true, .. })), "{:?}", net.replies);
    net.put(fallbacks[0], 2, Put { is_retry: true, ..put_of("v", 1) });
    assert!(matches!(net.replies[&2], Ok(Reply::Put { .. })), "{:?}", net.replies[&2]);
    assert_eq!(net.get(fallbacks[0], 3, true).0, [value("v")]);
}

/// If each owner were probed only when its turn comes, a put behind a cut from all three owners
/// would have to be sent four times, over three seconds.
#[test]
fn a_forward_into_a_cut_finds_out_about_all_owners_at_once() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    net.cut.extend(owners);
    net.put(fallbacks[0], 1, put_of("v", 1));
    net.pass(1_100);
    assert!(matches!(net.replies[&1], Err(Failure::QuorumNotReached { maybe_applied: true, .. })), "{:?}", net.replies);
    net.put(fallbacks[0], 2, put_of("w", 2));
    assert!(matches!(net.replies[&2], Ok(Reply::Put { .. })), "both fallbacks stand in: {:?}", net.replies);
}

#[test]
fn a_forward_to_a_slow_node_that_answers_probes_waits_for_its_deadline() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    net.unsynced.extend(owners.iter().copied());
    net.put(fallbacks[0], 1, put_of("v", 1));
    net.pass(3_000);
    assert!(net.replies.is_empty(), "{:?}", net.replies);
    owners.iter().for_each(|owner| net.sync(*owner));
    assert!(matches!(net.replies[&1], Ok(Reply::Put { .. })), "{:?}", net.replies[&1]);
}

#[test]
fn a_monotonic_read_repairs_on_the_foreground_stream_within_its_deadline() {
    let mut net = three();
    net.cut.insert(2);
    net.put(0, 1, put_of("v", 1));
    net.cut.clear();
    net.cut(1);
    net.sent.clear();
    assert_eq!(net.get(2, 2, false).0, [value("v")], "an eventual read does not wait for its repair");
    net.sent.clear();
    let mut net = three();
    net.cut.insert(2);
    net.put(0, 1, put_of("v", 1));
    net.cut.clear();
    net.cut.insert(1);
    assert_eq!(net.get(0, 2, true).0, [value("v")]);
    let repairs: Vec<_> = net.sent.iter().map(|(_, _, m)| m).filter(|m| is_repair(m)).collect();
    assert!(!repairs.is_empty() && repairs.iter().all(|m| m.class() == Class::Foreground));
}

fn is_repair(message: &Message) -> bool {
    matches!(message, Message::Replicate(r) if r.purpose == Purpose::Repair && r.remaining_ms > 0)
}

#[test]
fn two_fallbacks_alone_read_and_write_while_all_owners_are_away() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    owners.iter().for_each(|owner| net.cut(*owner));
    net.put(fallbacks[0], 1, Put { is_retry: true, ..put_of("v", 1) });
    let Ok(Reply::Put { achieved, .. }) = &net.replies[&1] else { panic!("{:?}", net.replies[&1]) };
    assert_eq!((achieved.primaries, achieved.fallbacks), (0, 2));
    assert_eq!(net.get(fallbacks[1], 2, false).0, [value("v")]);
}

/// Sets up a read at the third owner. It missed a write with W = 2. The first owner has that write
/// and is away, and the second has it and is slow.
fn missed_by_one(r: u32, timeout_ms: u32) -> (Net, Vec<usize>) {
    let mut net = five();
    let (owners, _) = net.owners();
    net.cut.insert(owners[2]);
    net.put(owners[0], 1, put_of("v", 1));
    assert!(net.replies[&1].is_ok());
    net.cut.clear();
    net.cut(owners[0]);
    net.cut.insert(owners[1]);
    let get = Get { key: key(), mode: ReadMode::Eventual, max_age_ms: 0, r, timeout_ms, wanted: Default::default() };
    net.input(owners[2], Input::Client { token: 2, has_priority: false, at: net.now, request: Request::Get(get) });
    (net, owners)
}

/// Without this rule, reads miss acknowledged writes when a link loses messages.
#[test]
fn a_stand_in_that_holds_nothing_does_not_outrun_an_owner_that_has_the_write() {
    let (mut net, owners) = missed_by_one(0, 0);
    assert!(!net.replies.contains_key(&2), "{:?}", net.replies[&2]);
    let to = Incarnation(owners[1] as u64 + 1);
    let sent = net.sent.iter().rev().find(|(_, node, m)| *node == to && matches!(m, Message::Fetch(_)));
    let (_, _, message) = sent.unwrap().clone();
    net.cut.remove(&owners[1]);
    let envelope = envelope_of(1, message);
    let from = Incarnation(owners[2] as u64 + 1);
    net.input(owners[1], Input::Peer { from, at: net.now, envelope });
    let Ok(Reply::Get { siblings, achieved, .. }) = &net.replies[&2] else { panic!("{:?}", net.replies[&2]) };
    assert_eq!((siblings.len(), achieved.primaries), (1, 2));
}

#[test]
fn a_stand_in_that_holds_nothing_counts_when_every_owner_left_is_late() {
    let (mut net, owners) = missed_by_one(0, 0);
    let late_after_ms = net.nodes[owners[2]].shared.settings.replica_timeout_ms;
    net.pass(late_after_ms + 20);
    let Ok(Reply::Get { siblings, achieved, .. }) = &net.replies[&2] else { panic!("{:?}", net.replies.get(&2)) };
    assert_eq!((siblings.len(), achieved.primaries), (0, 1));
}

#[test]
fn a_stand_in_that_holds_nothing_counts_at_once_where_there_is_no_time_to_wait() {
    let late_after_ms = five().nodes[0].shared.settings.replica_timeout_ms as u32;
    let (net, _) = missed_by_one(0, late_after_ms);
    assert!(net.replies[&2].is_ok(), "{:?}", net.replies.get(&2));
    let (mut net, _) = missed_by_one(0, late_after_ms + 30);
    assert!(!net.replies.contains_key(&2));
    net.pass(40);
    assert!(net.replies[&2].is_ok(), "{:?}", net.replies.get(&2));
}

/// After the answer nothing more is counted, so no timer may be set for it. While the clock stands
/// still, such a timer would be set and fire again and again.
#[test]
fn an_answered_read_waits_for_late_owners_and_for_nothing_else() {
    let late_after_ms = five().nodes[0].shared.settings.replica_timeout_ms;
    let (net, owners) = missed_by_one(1, late_after_ms as u32 + 30);
    assert!(net.replies[&2].is_ok());
    assert_eq!(net.nodes[owners[2]].shared.timers.next(), Some(net.now.plus(late_after_ms)));
}
