//! Deleted keys and expired values, with the usual two minutes of waiting.

use super::*;
use crate::base::config::Mode;
use crate::base::id::Process;
use crate::base::store::Space;
use crate::placement::layout::Order;
use crate::shared::effect::Blocker;
use crate::shared::message::Mark;

fn seconds(net: &mut Net, count: u64) {
    for _ in 0..count * 4 {
        net.now = net.now.plus(240);
        net.pass(10);
    }
}

fn records(net: &Net) -> usize {
    net.stores.iter().map(|store| store.scan(Space::Data, b"", None, usize::MAX).unwrap().len()).sum()
}

fn deleted() -> Net {
    let mut net = five();
    net.put(0, 1, put_of("old", 1));
    net.put(0, 2, Put { write: Write::value(None), ..put_of("", 2) }.with_intent(Intent::OverwriteAll));
    net
}

fn forget_mark(net: &mut Net, node: usize) {
    let Node { reaping, shared, .. } = &mut net.nodes[node];
    reaping.forget_mark(&mut net.stores[node], shared);
}

#[test]
fn a_deleted_key_stays_for_retries_whatever_the_clock_does_and_then_nothing_is_left() {
    let mut net = deleted();
    net.now = net.now.plus(3_600_000);
    seconds(&mut net, 110);
    net.put(1, 3, Put { is_retry: true, ..put_of("old", 1) });
    assert!(matches!(net.replies[&3], Ok(Reply::Put { was_applied: true, .. })), "{:?}", net.replies[&3]);
    seconds(&mut net, 20);
    assert_eq!(records(&net), 0);
    assert!(net.stores.iter().all(|store| store.scan(Space::Meta, b"note", Some(b"notf"), 1).unwrap().is_empty()));
    net.sent.clear();
    seconds(&mut net, 150);
    assert!(!net.sent.iter().any(|(.., message)| matches!(message, Message::Reap(_))), "at rest nothing is asked");
}

#[test]
fn reaping_goes_by_the_mode_of_the_layout_whatever_the_settings_say() {
    let mut net = five();
    let owner = net.owners().0.into_iter().min().unwrap();
    net.put(owner, 1, put_of("old", 1));
    let (_, context) = net.get(owner, 2, false);
    net.put(owner, 3, put_of("kept", 3).with_context(context.clone()));
    // Under a leader, the newest of these tombstones would beat the value.
    for (token, node) in (4..).zip(net.owners().0.into_iter().filter(|node| *node != owner)) {
        net.put(
            node,
            token,
            Put { write: Write::value(None), ..put_of("", token.into()) }.with_context(context.clone()),
        );
    }
    for node in 0..5 {
        net.nodes[node].shared.settings.cluster.mode = Mode::Leader;
        net.restart(node, net.stores[node].clone());
    }
    seconds(&mut net, 260);
    assert!(net.get(0, 9, false).0.contains(&value("kept")));
    assert!(net.nodes.iter().all(|node| node.shared.fits_settings(node.layout().unwrap())));
}

#[test]
fn a_copy_from_before_the_delete_is_refused_also_after_a_restart() {
    let mut net = deleted();
    let (from, to, message) = net.sent.iter().find(|(.., sent)| matches!(sent, Message::Replicate(_))).unwrap().clone();
    seconds(&mut net, 130);
    let to = to.0 as usize - 1;
    net.restart(to, net.stores[to].clone());
    let envelope = Envelope { synced: CommitNo(0), ..envelope_of(1, message) };
    net.input(to, Input::Peer { from: Incarnation(from as u64 + 1), at: net.now, envelope });
    assert_eq!(records(&net), 0);
}

#[test]
fn the_requests_of_a_node_that_has_missed_a_mark_succeed_soon() {
    let mut net = deleted();
    seconds(&mut net, 130);
    for node in 0..5 {
        let token = 10 + node as u64;
        forget_mark(&mut net, node);
        net.put(node, token, Put { w: 3, ..put_of("new", token.into()) });
        assert!(!net.replies.contains_key(&token), "its stamp is refused");
        net.pass(60);
        assert!(net.replies[&token].as_ref().is_ok_and(|reply| reply.achieved().primaries == 3));
    }
    let (owners, others) = net.owners();
    forget_mark(&mut net, owners[0]);
    let request = Request::Get(Get {
        key: key(),
        mode: ReadMode::Monotonic,
        max_age_ms: 0,
        r: 3,
        timeout_ms: 0,
        wanted: Default::default(),
    });
    net.input(others[0], Input::Client { token: 20, has_priority: false, at: net.now, request });
    assert!(!net.replies.contains_key(&20), "the stamp of an answer is refused");
    net.pass(80);
    assert!(matches!(&net.replies[&20], Ok(Reply::Get { siblings, .. }) if siblings.len() == 5));
}

#[test]
fn a_hold_of_one_member_keeps_deleted_keys_until_it_ends() {
    let mut net = deleted();
    net.input(4, Input::Admin { token: 1, request: AdminRequest::Hold { id: 1, for_ms: 150_000 } });
    seconds(&mut net, 149);
    assert!(records(&net) == 3 && matches!(net.nodes[4].status().reaping.blocked_by[..], [(_, Blocker::Hold, _)]));
    seconds(&mut net, 25);
    assert_eq!(records(&net), 0);
}

#[test]
fn a_member_with_an_old_release_meets_no_mark_and_no_value_that_expires() {
    let mut net = deleted();
    for node in 0..4 {
        net.nodes[node].shared.settings.default_ttl_ms = 1_000;
        net.input(
            node,
            Input::LinkUp {
                peer: Incarnation(5),
                process: Process { boot: 1, nonce: 0 },
                synced: CommitNo(0),
                level: 0,
            },
        );
    }
    seconds(&mut net, 130);
    assert!(net.nodes.iter().all(|node| node.shared.outbox.mark == Mark::default()));
    net.put(0, 3, Put { ttl_ms: Some(1_000), ..put_of("v", 3) });
    assert!(matches!(&net.replies[&3], Err(Failure::InvalidArgument(why)) if why.contains("n4 runs")));
    net.put(0, 4, put_of("stays", 4));
    seconds(&mut net, 2);
    assert_eq!(net.get(0, 5, false).0, [value("stays")]);
}

#[test]
fn expired_siblings_do_not_fill_the_cap_even_behind_a_value_that_lives_longer() {
    let mut net = five();
    net.put(0, 1, Put { ttl_ms: Some(3_600_000), ..put_of("stays", 1) });
    for token in 2..250 {
        net.put(0, token, Put { ttl_ms: Some(10), ..put_of("short", token.into()) }.with_intent(Intent::AddSibling));
        assert!(matches!(net.replies[&token], Ok(Reply::Put { siblings: 2, .. })), "{:?}", net.replies[&token]);
        net.pass(10);
    }
    assert_eq!(net.get(1, 300, false).0, [value("stays")]);
}

#[test]
fn a_key_that_lives_drops_its_dead_writers_and_old_contexts_still_work() {
    let mut net = five();
    let owner = net.owners().0[0];
    for token in 1..40 {
        net.restart(owner, net.stores[owner].clone());
        net.put(owner, token, put_of("v", token.into()).with_intent(Intent::OverwriteAll));
    }
    let (_, long) = net.get(0, 50, false);
    seconds(&mut net, 130);
    let (values, short) = net.get(0, 51, false);
    assert_eq!((values, long.len(), short.len()), (vec![value("v")], 13 + 39 * 28, 13 + 28));
    net.put(1, 52, put_of("next", 52).with_context(long));
    assert_eq!(net.get(0, 53, false).0, [value("next")]);
}

#[test]
fn a_key_that_lives_remembers_the_puts_of_the_writers_that_it_drops_also_after_a_move() {
    let mut net = Net::new(3, ClusterConfig { partitions: 16, ..ClusterConfig::default() });
    let delete = Put { write: Write::value(None), ..put_of("", 2) }.with_intent(Intent::OverwriteAll);
    let puts = [put_of("replaced", 1), delete, Put { ttl_ms: Some(10), ..put_of("expired", 3) }];
    for (token, node) in [(0, 0), (1, 0), (2, 1)] {
        net.put(node, token, puts[token as usize].clone());
    }
    net.put(2, 3, put_of("lives", 4));
    seconds(&mut net, 130);
    assert!((0..3).all(|node| load(&net.stores[node], &key()).unwrap().unwrap().record.state.writer_count() == 1));
    net.cut(0);
    let heir = Member { incarnation: net.start(None).incarnation, ..member(0) };
    let order = Order { lost: vec![member(0).incarnation], newcomers: vec![heir], ..Order::default() };
    net.input(1, Input::Admin { token: 1, request: AdminRequest::Propose { expected_version: 1, order, at_ms: 1 } });
    net.pass(5_000);
    for (token, (node, put)) in (10..).zip([3, 1].into_iter().flat_map(|node| puts.clone().map(|put| (node, put)))) {
        net.put(node, token, Put { is_retry: true, r: 1, ..put });
        net.pass(100);
        assert!(matches!(net.replies[&token], Ok(Reply::Put { was_applied: true, .. })), "{:?}", net.replies[&token]);
    }
    assert_eq!(net.get(2, 20, true).0, [value("lives")]);
}

#[test]
fn a_leader_recognises_a_retry_after_the_writer_of_its_put_was_dropped() {
    let mut net = Net::new(3, ClusterConfig { mode: Mode::Leader, partitions: 16, ..ClusterConfig::default() });
    net.pass(1_000);
    for token in 1..40 {
        let expected_version = net.nodes[0].layout().unwrap().version;
        net.input(token as usize % 3, Input::Admin { token, request: AdminRequest::Lead { expected_version } });
        net.put(0, token, put_of("old", token.into()));
        net.pass(300);
    }
    net.put(0, 50, put_of("lives", 50));
    seconds(&mut net, 130);
    assert_eq!(load(&net.stores[0], &key()).unwrap().unwrap().record.state.writer_count(), 1);
    net.put(0, 51, Put { is_retry: true, ..put_of("old", 1) });
    net.pass(100);
    assert!(matches!(net.replies[&51], Ok(Reply::Put { was_applied: true, .. })), "{:?}", net.replies[&51]);
}
