//! Clusters with a leader, where a write stays unfinished because the leader is cut off.

use std::collections::BTreeSet;

use super::{Net, envelope_of, put_of};
use crate::base::config::{ClusterConfig, Mode};
use crate::base::id::Incarnation;
use crate::base::store::Store;
use crate::shared::effect::{Failure, Input, Put, Reply};
use crate::shared::message::{Envelope, Message};

fn five_led() -> Net {
    let factor = ClusterConfig { replicas: 5, partitions: 16, replication_factor: 5, ..ClusterConfig::default() };
    let mut net = Net::new(5, ClusterConfig { mode: Mode::Leader, ..factor });
    net.pass(1_000);
    net
}

#[test]
fn a_retry_is_recognised_although_an_unfinished_write_has_covered_it() {
    let mut net = five_led();
    net.put(0, 1, put_of("first", 1));
    assert!(net.replies[&1].is_ok(), "{:?}", net.replies[&1]);
    // The next write reaches only one follower, which gives it to the others after the leader is gone.
    net.cut.extend([2, 3, 4]);
    net.put(0, 2, put_of("second", 2));
    net.cut.clear();
    net.cut(0);
    net.pass(10_000);
    net.cut(1);
    net.pass(10_000);
    net.put(2, 3, Put { is_retry: true, ..put_of("first", 1) });
    net.pass(1_000);
    assert!(matches!(net.replies[&3], Ok(Reply::Put { was_applied: true, .. })), "{:?}", net.replies[&3]);
    assert_eq!(net.get(2, 4, true).0, [super::value("second")]);
}

#[test]
fn a_swap_that_never_counted_is_not_done_because_an_unfinished_write_has_covered_it() {
    let mut net = Net::new(3, ClusterConfig { mode: Mode::Leader, partitions: 16, ..ClusterConfig::default() });
    net.pass(1_000);
    net.put(0, 1, put_of("first", 1));
    let context = net.get(0, 2, true).1;
    let swap = |value, request| Put { timeout_ms: 50, ..put_of(value, request) }.with_context(context.clone());
    // The swap stays on the leader. The next put reads a majority, but what it writes stays there too.
    net.cut.extend([1, 2]);
    net.unsynced.insert(0);
    net.put(0, 3, swap("lost", 3));
    net.pass(60);
    net.cut.remove(&1);
    net.put(0, 4, Put { timeout_ms: 50, ..put_of("unfinished", 4) });
    net.cut.clear();
    net.cut(0);
    net.sync(0);
    net.pass(10_000);
    net.put(1, 5, swap("won", 5));
    net.pass(100);
    assert!(net.replies[&5].is_ok(), "{:?}", net.replies[&5]);
    net.heal(0);
    net.pass(10_000);
    net.put(1, 6, Put { is_retry: true, ..swap("lost", 3) });
    net.pass(100);
    assert_eq!(net.replies[&6], Err(Failure::Conflict), "two swaps of one value cannot both succeed");
}

#[test]
fn a_retry_is_recognised_although_repair_covers_it_while_the_leader_reads() {
    let mut net = Net::new(3, ClusterConfig { mode: Mode::Leader, partitions: 16, ..ClusterConfig::default() });
    net.pass(1_000);
    net.put(0, 1, put_of("first", 1));
    net.cut(0);
    net.sent.clear();
    net.put(0, 2, put_of("unfinished", 2));
    let (_, _, message) = net.sent.drain(..).find(|(_, _, sent)| matches!(sent, Message::Replicate(_))).unwrap();
    net.pass(10_000);
    let elected = net.nodes[1].shared.leader().unwrap();
    let (leader, term) = (elected.incarnation.0 as usize - 1, elected.term);
    net.cut.insert(3 - leader);
    net.put(leader, 3, Put { is_retry: true, ..put_of("first", 1) });
    let envelope = Envelope { layout_version: term, row: term, ..envelope_of(1, message) };
    net.input(leader, Input::Peer { from: Incarnation(1), at: net.now, envelope });
    // The follower must answer before anti-entropy gives it the dedup record too.
    net.pass(490);
    net.cut.remove(&(3 - leader));
    net.pass(1_000);
    assert!(matches!(net.replies[&3], Ok(Reply::Put { was_applied: true, .. })), "{:?}", net.replies[&3]);
}

#[test]
fn a_node_that_is_alone_counts_no_member_whose_link_is_open_but_silent() {
    let mut net = five_led();
    net.cut.extend([1, 2, 3, 4]);
    net.pass(4_000);
    net.put(0, 1, put_of("refused", 1));
    net.pass(100);
    let alone = Failure::QuorumNotReached { needed: 3, primaries: 1, fallbacks: 0, maybe_applied: false };
    assert_eq!(net.replies[&1], Err(alone));
}

#[test]
fn a_leader_is_elected_although_each_sync_takes_longer_than_a_fast_round() {
    for (count, sync_ms) in [3, 5].into_iter().flat_map(|count| (600..=1_500).step_by(100).map(move |ms| (count, ms))) {
        let cluster =
            ClusterConfig { replicas: count as u32, mode: Mode::Leader, partitions: 16, ..Default::default() };
        let mut net = Net::new(count, ClusterConfig { replication_factor: count as u32, ..cluster });
        net.pass(1_000);
        net.cut(0);
        net.unsynced.extend(1..count);
        // The sync that runs at each node, with its end. A later commit waits for the next one.
        let mut syncs: Vec<_> = (1..count).map(|node| (node, net.stores[node].last_commit(), None)).collect();
        for _ in 0..3_000 {
            net.pass(10);
            for (node, commit, end) in &mut syncs {
                if end.take_if(|end| *end <= net.now).is_some() {
                    net.sync_to(*node, *commit);
                }
                if end.is_none() && net.stores[*node].last_commit() > *commit {
                    (*commit, *end) = (net.stores[*node].last_commit(), Some(net.now.plus(sync_ms)));
                }
            }
        }
        let leaders: BTreeSet<_> =
            net.nodes[1..].iter().map(|node| node.shared.leader().unwrap().incarnation).collect();
        assert!(leaders.len() == 1 && !leaders.contains(&Incarnation(1)), "{count} nodes, {sync_ms} ms: {leaders:?}");
    }
}
