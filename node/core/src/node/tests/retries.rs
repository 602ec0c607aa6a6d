//! Which puts are recognised as retries, and which are refused because another put has their
//! request id.

use super::{Net, five, put_of, value};
use crate::serve::replica::load;
use crate::shared::effect::{Failure, Intent, Put, Reply, Write};

fn retry(value: &'static str, request: u128) -> Put {
    Put { is_retry: true, ..put_of(value, request) }
}

/// Kills and restarts one node after the other. Each keeps only what was synced.
fn restart_all(net: &mut Net) {
    for node in 0..net.nodes.len() {
        let mut store = net.stores[node].clone();
        store.crash(0);
        net.restart(node, store);
        net.pass(200);
    }
}

/// Reads the key and deletes what it shows.
fn delete(net: &mut Net, node: usize, token: u64, request: u128) {
    let context = net.get(node, token, false).1;
    net.put(node, token + 1, Put { write: Write::value(None), ..put_of("", request) }.with_context(context));
    assert!(net.replies[&(token + 1)].is_ok(), "{:?}", net.replies[&(token + 1)]);
}

fn assert_recognised(net: &mut Net, node: usize, token: u64, put: Put) {
    net.put(node, token, put);
    let reply = &net.replies[&token];
    assert!(matches!(reply, Ok(Reply::Put { was_applied: true, .. })), "through node {node}: {reply:?}");
}

#[test]
fn a_retry_after_all_nodes_restarted_does_not_bring_a_deleted_value_back() {
    let mut net = five();
    net.put(0, 1, put_of("v", 1));
    delete(&mut net, 1, 2, 2);
    restart_all(&mut net);
    for node in 0..5 {
        assert_recognised(&mut net, node, 10 + node as u64, retry("v", 1));
    }
    assert!(net.get(0, 20, true).0.is_empty());
}

#[test]
fn an_owner_that_knows_a_deleted_value_only_from_a_hint_recognises_its_retry() {
    let mut net = five();
    let (owners, _) = net.owners();
    net.cut(owners[1]);
    net.cut(owners[2]);
    net.put(owners[0], 1, put_of("v", 1));
    delete(&mut net, owners[0], 2, 2);
    net.heal(owners[1]);
    net.heal(owners[2]);
    net.pass(5_000);
    restart_all(&mut net);
    for owner in [owners[1], owners[2]] {
        assert_recognised(&mut net, owner, 10 + owner as u64, Put { r: 1, ..retry("v", 1) });
    }
    assert!(net.get(0, 20, true).0.is_empty());
}

#[test]
fn whoever_confirms_a_retry_recognises_the_next_one() {
    let mut net = five();
    let (owners, _) = net.owners();
    // Only the first owner ever sees the value. The others learn of it when it is covered.
    net.cut.extend([owners[1], owners[2]]);
    net.put(owners[0], 1, Put { w: 1, ..put_of("v", 1) });
    let record = load(&net.stores[owners[0]], &super::key()).unwrap().unwrap().record;
    let context = record.state.context().to_token(crate::base::id::ClusterId(9), &super::key());
    net.cut.clear();
    net.put(owners[1], 2, Put { write: Write::value(None), ..put_of("", 2) }.with_context(context));
    assert_recognised(&mut net, owners[0], 3, retry("v", 1));
    for owner in [owners[1], owners[2]] {
        assert_recognised(&mut net, owner, 10 + owner as u64, Put { r: 1, ..retry("v", 1) });
    }
}

#[test]
fn a_request_id_that_wrote_one_value_writes_no_other() {
    for is_covered in [false, true] {
        let mut net = five();
        net.put(0, 1, put_of("a", 1));
        if is_covered {
            net.put(1, 2, put_of("b", 2).with_intent(Intent::OverwriteAll));
        }
        let shown = net.get(0, 3, true).0;
        assert_eq!(shown, [value(if is_covered { "b" } else { "a" })]);
        net.put(2, 4, put_of("c", 1));
        assert_eq!(net.replies[&4], Err(Failure::RequestIdReused), "it does not even claim to be a retry");
        restart_all(&mut net);
        for node in 0..5 {
            let token = 10 * (1 + node as u64);
            for (token, put) in [(token, retry("c", 1)), (token + 1, Put { write: Write::value(None), ..retry("", 1) })]
            {
                net.put(node, token, put);
                assert_eq!(net.replies[&token], Err(Failure::RequestIdReused), "through node {node}");
            }
            assert_recognised(&mut net, node, token + 2, retry("a", 1));
        }
        assert_eq!(net.get(0, 5, true).0, shown);
    }
}

#[test]
fn one_request_id_may_write_several_keys() {
    let mut net = five();
    for (token, name) in [(1, "x"), (2, "y"), (3, "z")] {
        let put = Put { key: crate::base::id::Key::new("b", name), ..put_of(name, 1) };
        net.put(0, token, put);
        assert!(matches!(net.replies[&token], Ok(Reply::Put { was_applied: false, .. })), "{:?}", net.replies[&token]);
    }
}
