//! Which refusals are certain, and which say that an earlier attempt may have been applied.

use super::*;
use crate::base::config::Mode;

fn three_led() -> Net {
    let mut net = Net::new(3, ClusterConfig { mode: Mode::Leader, partitions: 16, ..ClusterConfig::default() });
    net.pass(1_000);
    net
}

/// The first leader has the put from node 1 on all disks, but is cut off before it hears that. Then node 2 leads.
fn put_across_an_election(net: &mut Net, put: Put) -> Failure {
    net.unsynced.extend([1, 2]);
    net.put(1, 9, put);
    net.cut.insert(0);
    net.sync(1);
    net.sync(2);
    net.input(2, Input::Admin { token: 1, request: AdminRequest::Lead { expected_version: 1 } });
    net.pass(6_000);
    net.replies[&9].clone().unwrap_err()
}

#[test]
fn a_put_that_the_next_leader_refuses_may_have_been_applied_by_the_last_one() {
    let full = |node: &mut Node| node.look_at_disk(750_000, 1_000_000);
    let busy = |node: &mut Node| node.shared.settings.in_flight_max = 0;
    let strict = |node: &mut Node| node.shared.settings.cluster.limits.value_bytes_max = 1;
    for hinder in [&full as &dyn Fn(&mut Node), &busy, &strict] {
        let mut net = three_led();
        net.put(0, 1, put_of("old", 1));
        net.pass(20);
        hinder(&mut net.nodes[2]);
        let failure = put_across_an_election(&mut net, put_of("new", 2));
        assert!(matches!(failure, Failure::InDoubt(_)), "{failure:?}");
        assert_eq!(net.get(1, 10, false).0, [value("new")]);
    }
}

#[test]
fn the_conflict_of_a_retry_is_certain_only_if_no_late_attempt_can_succeed() {
    let mut net = three_led();
    let missing = net.get(0, 1, false).1;
    net.put(0, 2, put_of("first", 2));
    net.pass(50);
    let first = net.get(0, 3, false).1;
    net.put(0, 4, put_of("second", 4));
    let mut refusal = |token: u64, context: &Bytes, is_retry| {
        net.put(1, token, Put { is_retry, ..put_of("late", token.into()) }.with_context(context.clone()));
        net.pass(50);
        net.replies[&token].clone().unwrap_err()
    };
    assert_eq!(refusal(5, &first, true), Failure::Conflict);
    assert_eq!(refusal(6, &missing, false), Failure::Conflict);
    assert_eq!(refusal(7, &missing, true), Failure::InDoubt(Box::new(Failure::Conflict)), "it may be deleted again");
}

#[test]
fn the_refusal_of_a_retry_speaks_for_its_earlier_attempts_too() {
    let mut net = five();
    let (owners, others) = net.owners();
    net.put(owners[0], 1, put_of("v", 1));
    owners.iter().for_each(|owner| net.nodes[*owner].look_at_disk(750_000, 1_000_000));
    net.nodes[others[1]].begin_stop();
    for (token, node) in [(10, owners[0]), (20, others[0]), (30, others[1])] {
        net.put(node, token, Put { is_retry: true, ..put_of("v", 1) });
        net.put(node, token + 1, put_of("w", token.into()));
        let provisionals = [token, token + 1].map(|token| net.replies[&token].as_ref().unwrap_err().maybe_applied());
        assert_eq!(provisionals, [true, false], "through node {node}");
    }
}
