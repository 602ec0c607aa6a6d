//! Maps and the settings of buckets, in single steps.

use super::*;
use crate::base::buckets::{Bucket, Buckets, Conflicts};
use crate::base::feature::Feature;
use crate::base::id::Process;
use crate::data::map::{Change, Content, Edit, Update};

fn three() -> Net {
    Net::new(3, ClusterConfig { partitions: 16, ..ClusterConfig::default() })
}

fn update(edit: Edit, request: u128) -> Put {
    let write = Write::update(&Update::Changes(vec![Change { name: Bytes::new(), edit }]));
    Put { key: Key::map("b", "k"), write, ..put_of("", request) }
}

fn count(net: &mut Net, node: usize, token: u64) -> Vec<Content> {
    let get = Get {
        key: Key::map("b", "k"),
        mode: ReadMode::Eventual,
        max_age_ms: 0,
        r: 3,
        timeout_ms: 0,
        wanted: Default::default(),
    };
    net.input(node, Input::Client { token, has_priority: false, at: net.now, request: Request::Get(get) });
    match &net.replies[&token] {
        Ok(Reply::Map { entries, .. }) => entries.iter().map(|entry| entry.content.clone()).collect(),
        other => panic!("{other:?}"),
    }
}

fn declare(net: &mut Net, bucket: Bucket) {
    let buckets = Buckets::new(vec![Bucket { name: "b".to_owned(), ..bucket }], &ClusterConfig::default()).unwrap();
    net.nodes.iter_mut().for_each(|node| node.shared.settings.buckets = buckets.clone());
}

fn last_write_wins() -> Bucket {
    Bucket { conflicts: Conflicts::LastWriteWins, ..Bucket::default() }
}

#[test]
fn an_increment_that_is_retried_on_the_other_side_of_a_cut_counts_once() {
    let mut net = three();
    net.cut(0);
    (1..3).for_each(|other| net.input(0, Input::LinkDown { peer: Incarnation(other + 1) }));
    for (token, amount) in [(1, 1), (2, 10)] {
        net.put(0, token, Put { r: 1, w: 1, ..update(Edit::Add(amount), token.into()) });
    }
    net.put(1, 3, Put { is_retry: true, ..update(Edit::Add(1), 1) });
    assert!(matches!(net.replies[&3], Ok(Reply::Map { was_applied: false, .. })), "{:?}", net.replies[&3]);
    net.heal(0);
    (1..3).for_each(|other| net.link(0, other));
    net.pass(10_000);
    assert_eq!(count(&mut net, 2, 4), [Content::Count(11)]);
    net.put(2, 5, Put { is_retry: true, ..update(Edit::Add(2), 1) });
    assert_eq!(net.replies[&5], Err(Failure::RequestIdReused));
}

#[test]
fn a_map_and_a_value_of_one_key_know_nothing_of_each_other() {
    let mut net = three();
    net.put(0, 1, update(Edit::Add(3), 1));
    net.put(0, 2, put_of("v", 2).with_intent(Intent::OverwriteAll));
    net.put(0, 3, Put { key: Key::map("b", "k"), ..put_of("v", 3) }.with_intent(Intent::OverwriteAll));
    assert!(matches!(net.replies[&3], Err(Failure::InvalidArgument(_))));
    assert_eq!((net.get(1, 4, false).0, count(&mut net, 1, 5)), (vec![value("v")], vec![Content::Count(3)]));
}

#[test]
fn a_full_disk_takes_removes_and_no_increments() {
    let mut net = three();
    net.put(0, 1, update(Edit::Add(3), 1));
    net.nodes.iter_mut().for_each(|node| node.admission.look(0, 1 << 20));
    net.put(1, 2, update(Edit::Add(3), 2));
    assert!(matches!(net.replies[&2], Err(Failure::DiskFull { .. })), "{:?}", net.replies[&2]);
    net.put(1, 3, Put { w: 3, ..update(Edit::Remove, 3) });
    assert!(net.replies[&3].is_ok(), "{:?}", net.replies[&3]);
    assert_eq!(count(&mut net, 2, 4), []);
}

#[test]
fn a_slow_clock_loses_no_later_write_and_old_siblings_stay_until_the_next_put() {
    let mut net = three();
    net.put(0, 1, put_of("a", 1));
    net.put(1, 2, put_of("b", 2));
    declare(&mut net, last_write_wins());
    assert_eq!(net.get(2, 3, false).0.len(), 2);
    net.nodes[0].shared.settings.wall_at_zero_ms = 3_600_000;
    net.put(0, 4, put_of("early", 4));
    net.put(1, 5, put_of("late", 5));
    assert_eq!(net.get(2, 6, false).0, [value("late")]);
    net.put(2, 7, put_of("beside", 7).with_intent(Intent::AddSibling));
    assert_eq!(net.get(2, 8, false).0, [value("late"), value("beside")]);
}

#[test]
fn a_request_comes_before_its_bucket() {
    let mut net = three();
    declare(&mut net, Bucket { write_quorum: Some(3), ..Bucket::default() });
    net.cut(2);
    net.put(0, 1, put_of("v", 1));
    net.put(0, 2, Put { w: 2, ..put_of("v", 2) });
    net.put(0, 3, Put { key: Key::new("other", "k"), ..put_of("v", 3) });
    net.pass(6_000);
    assert_eq!([1, 2, 3].map(|token| net.replies[&token].is_ok()), [false, true, true]);
}

#[test]
fn beside_a_member_without_maps_nothing_is_written_that_it_cannot_read() {
    let mut net = three();
    declare(&mut net, Bucket { default_ttl_ms: Some(5_000), ..last_write_wins() });
    let process: Process = net.nodes[2].process();
    net.input(0, Input::LinkUp { peer: Incarnation(3), process, synced: CommitNo(0), level: Feature::Reaping.level() });
    net.put(0, 1, update(Edit::Add(1), 1));
    let refusal = Failure::InvalidArgument("n2 runs a release without maps; upgrade all nodes first".to_owned());
    assert_eq!(net.replies[&1], Err(refusal));
    net.put(0, 2, put_of("a", 2));
    net.put(0, 3, put_of("b", 3));
    let state = load(&net.stores[2], &key()).unwrap().unwrap().record.state;
    let live = state.live(0);
    assert_eq!((state.encode()[0], live.len(), live[0].expires_ms), (1, 1, Some(5_001)));
}

#[test]
fn a_leader_that_has_restarted_recognises_an_increment_that_comes_after_its_retry() {
    let mode = crate::base::config::Mode::Leader;
    let mut net = Net::new(3, ClusterConfig { mode, partitions: 16, ..ClusterConfig::default() });
    net.pass(1_000);
    net.put(0, 1, Put { is_retry: true, ..update(Edit::Add(1), 1) });
    net.put(0, 2, update(Edit::Add(10), 2));
    net.restart(0, net.stores[0].clone());
    net.pass(1_000);
    for (token, put) in [(3, update(Edit::Add(100), 3)), (4, update(Edit::Add(1), 1))] {
        net.put(0, token, put);
        net.pass(100);
    }
    let Ok(Reply::Map { entries, was_applied, .. }) = &net.replies[&4] else { panic!("{:?}", net.replies[&4]) };
    assert_eq!((&entries[0].content, *was_applied), (&Content::Count(111), true));
}
