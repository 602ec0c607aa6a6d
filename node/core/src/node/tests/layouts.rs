//! The members change their layout while they serve.

use crate::base::id::Process;
use bytes::Bytes;

use super::{Net, envelope_of, key, put_of, value};
use crate::base::config::{ClusterConfig, Mode};
use crate::base::id::{CommitNo, Incarnation, PartitionId};
use crate::placement::layout::Edit;
use crate::shared::effect::{AdminReply, AdminRequest, Input, Reply};
use crate::shared::message::{Fetch, Message, Refusal};

fn three() -> Net {
    Net::new(3, ClusterConfig { partitions: 16, ..ClusterConfig::default() })
}

fn zone(node: usize, zone: &str) -> Edit {
    Edit { incarnation: Incarnation(node as u64 + 1), zone: Some(zone.to_owned()), ..Edit::default() }
}

fn propose(net: &mut Net, node: usize, token: u64, expected_version: u64, edit: Edit) {
    let request = AdminRequest::Propose { expected_version, order: edit.into(), at_ms: 5 };
    net.input(node, Input::Admin { token, request });
}

fn versions(net: &Net) -> Vec<u64> {
    net.nodes.iter().map(|node| node.layout().unwrap().version).collect()
}

#[test]
fn an_edit_reaches_every_member_and_moves_nothing() {
    let mut net = three();
    let before = net.nodes[0].layout().unwrap().clone();
    propose(&mut net, 1, 1, 1, zone(2, "there"));
    net.pass(300);
    assert!(
        matches!(net.admin_replies[&1], AdminReply::Proposed { version: 2, is_new: true, .. }),
        "{:?}",
        net.admin_replies
    );
    assert_eq!(versions(&net), [2, 2, 2]);
    let after = net.nodes[0].layout().unwrap();
    assert_eq!((after.member(Incarnation(3)).unwrap().zone.as_str(), after.proposed_at_ms), ("there", 5));
    for partition in (0..16).map(PartitionId) {
        let owners = |layout: &crate::placement::layout::Layout| {
            layout.owners_of(partition).map(|m| m.incarnation).collect::<Vec<_>>()
        };
        assert_eq!((owners(&before), after.since(partition)), (owners(after), 1));
    }
    propose(&mut net, 0, 2, 2, zone(2, "there"));
    assert!(
        matches!(net.admin_replies[&2], AdminReply::Proposed { version: 2, is_new: false, .. }),
        "{:?}",
        net.admin_replies
    );
    let layouts = net.nodes[0].layouts(&net.stores[0]).unwrap();
    assert_eq!(layouts.iter().map(|layout| layout.version).collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn of_two_changes_at_once_one_wins_and_the_other_hears_of_it() {
    let mut net = three();
    net.unsynced.extend([0, 1, 2]);
    propose(&mut net, 0, 1, 1, zone(0, "first"));
    propose(&mut net, 1, 2, 1, zone(1, "second"));
    (0..3).for_each(|node| net.sync(node));
    net.pass(3_000);
    let is_won = |token: u64| matches!(net.admin_replies.get(&token), Some(AdminReply::Proposed { version: 2, .. }));
    let is_lost = |token: u64| matches!(net.admin_replies.get(&token), Some(AdminReply::Outrun { version: 2 }));
    assert!((is_won(1) && is_lost(2)) || (is_won(2) && is_lost(1)), "{:?}", net.admin_replies);
    assert_eq!(versions(&net), [2, 2, 2]);
    propose(&mut net, 2, 3, 1, zone(2, "late"));
    assert!(is_lost_at(&net, 3), "{:?}", net.admin_replies);
}

/// Otherwise an operator could hear that a change is done, and lose it with one disk.
#[test]
fn a_change_is_confirmed_only_once_a_majority_has_it() {
    let mut net = Net::new(5, ClusterConfig { replicas: 5, partitions: 16, ..ClusterConfig::default() });
    propose(&mut net, 0, 1, 1, zone(0, "new"));
    net.unsynced.extend([1, 2, 3, 4]);
    let layout = net.nodes[0].layout().unwrap().edited(&zone(1, "newer").into(), 0).unwrap();
    let gift = Message::LayoutGive(layout.encode());
    let envelope = super::Envelope { layout_version: 3, ..envelope_of(1, gift) };
    net.input(0, Input::Peer { from: Incarnation(2), at: net.now, envelope });
    assert_eq!(versions(&net)[0], 3);
    propose(&mut net, 0, 2, 3, zone(1, "newer"));
    net.pass(100);
    assert!(!net.admin_replies.contains_key(&2), "only one disk has it: {:?}", net.admin_replies);
    (1..5).for_each(|node| net.sync(node));
    net.pass(300);
    assert!(
        matches!(net.admin_replies[&2], AdminReply::Proposed { version: 3, is_new: false, .. }),
        "{:?}",
        net.admin_replies
    );
}

/// The second one waits until the first is decided, and a change that was made can be repeated.
#[test]
fn two_changes_at_one_node_both_get_an_answer() {
    let mut net = three();
    net.unsynced.extend([0, 1, 2]);
    propose(&mut net, 0, 1, 1, zone(0, "first"));
    propose(&mut net, 0, 2, 1, zone(1, "second"));
    (0..3).for_each(|node| net.sync(node));
    net.pass(300);
    assert!(
        matches!(net.admin_replies[&1], AdminReply::Proposed { version: 2, is_new: true, .. }),
        "{:?}",
        net.admin_replies
    );
    assert!(is_lost_at(&net, 2), "{:?}", net.admin_replies);
    propose(&mut net, 1, 3, 1, zone(0, "first"));
    assert!(
        matches!(net.admin_replies[&3], AdminReply::Proposed { version: 2, is_new: false, .. }),
        "{:?}",
        net.admin_replies
    );
}

#[test]
fn an_address_belongs_to_one_port() {
    let mut net = three();
    let edit = Edit { incarnation: Incarnation(1), client_address: Some("p1:1".to_owned()), ..Edit::default() };
    propose(&mut net, 0, 1, 1, edit);
    assert!(
        matches!(&net.admin_replies[&1], AdminReply::Refused(why) if why.contains("p1:1")),
        "{:?}",
        net.admin_replies
    );
}

#[test]
fn the_bootstrap_can_be_repeated_after_many_changes() {
    let mut net = three();
    let first = net.nodes[0].layout().unwrap().clone();
    for version in 1..40 {
        propose(&mut net, 0, version, version, zone(0, &format!("z{version}")));
        net.pass(300);
    }
    assert_eq!(versions(&net), [40, 40, 40]);
    let kept = net.nodes[1].layouts(&net.stores[1]).unwrap();
    assert_eq!((kept.len(), kept[0].version, kept[1].version), (33, 1, 9));
    net.input(1, Input::Admin { token: 99, request: AdminRequest::Bootstrap(first) });
    assert!(
        matches!(net.admin_replies[&99], AdminReply::Bootstrapped { was_adopted: false, .. }),
        "{:?}",
        net.admin_replies
    );
}

fn is_lost_at(net: &Net, token: u64) -> bool {
    matches!(net.admin_replies.get(&token), Some(AdminReply::Outrun { version: 2 }))
}

#[test]
fn a_member_that_missed_a_change_still_serves_and_soon_learns_of_it() {
    let mut net = three();
    net.cut.insert(2);
    propose(&mut net, 0, 1, 1, zone(0, "new"));
    net.pass(300);
    assert_eq!(versions(&net), [2, 2, 1]);
    net.cut.clear();
    net.put(2, 1, put_of("v", 1));
    assert!(matches!(net.replies[&1], Ok(Reply::Put { .. })), "the rows are the same: {:?}", net.replies);
    assert_eq!(net.get(0, 2, false).0, [value("v")]);
    net.pass(600);
    assert_eq!(versions(&net), [2, 2, 2]);
}

fn fetch() -> Fetch {
    Fetch {
        wanted: Default::default(),
        op: 5,
        key: key(),
        known_hash: 0,
        request: None,
        is_first_attempt: false,
        remaining_ms: 0,
        as_fallback: false,
        is_watched: false,
    }
}

#[test]
fn a_request_that_is_ahead_waits_for_its_row_and_one_that_is_behind_is_refused() {
    let mut net = three();
    let fetch = fetch();
    let next = net.nodes[0].layout().unwrap().next([0, 1, 3].map(super::member).into()).unwrap();
    let mut answers = |row, message| {
        net.sent.clear();
        let envelope = super::Envelope { layout_version: row, row, ..envelope_of(1, message) };
        net.input(0, Input::Peer { from: Incarnation(2), at: net.now, envelope });
        net.sent.drain(..).map(|(_, _, message)| message).filter(Message::is_answer).collect::<Vec<_>>()
    };
    assert_eq!(answers(2, Message::Fetch(fetch.clone())), []);
    assert!(matches!(answers(2, Message::LayoutGive(next.encode()))[..], [Message::FetchReply(_)]));
    assert_eq!(answers(1, Message::Fetch(fetch)), [Message::FetchRefused { op: 5, reason: Refusal::NewerRow }]);
}

#[test]
fn a_forward_that_was_refused_for_its_row_is_never_run() {
    let mut net = Net::new(3, ClusterConfig { partitions: 16, mode: Mode::Leader, ..ClusterConfig::default() });
    let put = Bytes::from_static(b"never read");
    for (row, answers) in [(2, 1), (1, 0)] {
        net.sent.clear();
        let message = Message::Forward { op: 5, put: put.clone(), remaining_ms: 100, receiver: 0, digest: None };
        let envelope = super::Envelope { layout_version: 2, row, ..envelope_of(1, message) };
        net.input(0, Input::Peer { from: Incarnation(2), at: net.now, envelope });
        let replies = net.sent.iter().filter(|(_, _, message)| matches!(message, Message::ForwardReply { .. }));
        assert_eq!(replies.count(), answers, "row {row}: {:?}", net.sent);
    }
}

/// Each kind of request finds its row, also where partitions differ.
#[test]
fn requests_name_the_row_of_their_partition() {
    let members: Vec<_> = (0..5).map(super::member).collect();
    let first = crate::placement::layout::Layout::first(super::ClusterId(9), 16, 3, members[..4].to_vec()).unwrap();
    let grown = first.next(members).unwrap();
    let (rows, partition) = (crate::shared::rows::Rows::new(&grown), key().partition(16));
    let fetch = fetch();
    assert_eq!(rows.of(&Message::Fetch(fetch)), grown.since(partition));
    let versions = (0..16).map(PartitionId).map(|partition| {
        assert_eq!(rows.of(&Message::TreeSame { partition, round: 1 }), grown.since(partition));
        grown.since(partition)
    });
    assert_eq!(versions.collect::<std::collections::BTreeSet<_>>().len(), 2, "some partitions moved and some did not");
}

#[test]
fn nothing_changes_while_a_member_runs_an_old_release() {
    let mut net = three();
    net.input(
        0,
        Input::LinkUp { peer: Incarnation(3), process: Process { boot: 1, nonce: 0 }, synced: CommitNo(0), level: 1 },
    );
    propose(&mut net, 0, 1, 1, zone(0, "new"));
    let AdminReply::Refused(why) = &net.admin_replies[&1] else { panic!("{:?}", net.admin_replies) };
    assert!(why.contains("upgrade n2,"), "{why}");
    assert_eq!(versions(&net), [1, 1, 1]);
}

/// Otherwise slow disks or links would make every round begin anew before its votes arrive.
#[test]
fn slow_promises_leave_the_votes_their_whole_time() {
    let mut net = three();
    net.cut.insert(2);
    net.unsynced.extend([0, 1]);
    propose(&mut net, 0, 1, 1, zone(0, "new"));
    let ballot = net.nodes[0].changes.promised();
    net.pass(300);
    net.sync(1);
    net.unsynced.insert(1);
    net.sync(0);
    net.pass(300);
    assert_eq!(net.nodes[0].changes.promised(), ballot, "the first round goes on");
    net.sync(1);
    net.pass(300);
    assert_eq!(versions(&net), [2, 2, 1]);
}

#[test]
fn a_change_without_a_majority_says_that_nobody_knows() {
    let mut net = three();
    net.cut.extend([1, 2]);
    propose(&mut net, 0, 1, 1, zone(0, "new"));
    net.pass(4_000);
    assert!(
        matches!(&net.admin_replies[&1], AdminReply::Unknown(why) if why.contains("may still happen")),
        "{:?}",
        net.admin_replies
    );
    net.cut.clear();
    propose(&mut net, 1, 2, 1, zone(1, "other"));
    net.pass(1_000);
    assert_eq!(versions(&net), [2, 2, 2]);
}

#[test]
fn a_promise_outlives_a_restart() {
    let mut net = three();
    net.cut.extend([1, 2]);
    propose(&mut net, 0, 1, 1, zone(0, "new"));
    let promised = net.nodes[0].changes.promised();
    assert!(promised.round > 0);
    let store = net.stores[0].clone();
    net.restart(0, store);
    assert_eq!(net.nodes[0].changes.promised(), promised);
}

#[test]
fn every_change_leaves_the_ring_of_the_newest_layout() {
    let mut net = Net::new(4, ClusterConfig { replicas: 4, partitions: 16, ..ClusterConfig::default() });
    let is_right = |net: &Net| net.nodes[0].shared.ring == net.nodes[0].layout().map(crate::placement::ring::Ring::new);
    let first = net.nodes[0].layout().unwrap().clone();
    propose(&mut net, 0, 1, 1, Edit { admin_address: Some("new:1".to_owned()), ..zone(0, "z0") });
    net.pass(300);
    assert!(versions(&net) == [2, 2, 2, 2] && is_right(&net));
    let mut moved = net.nodes[0].layout().unwrap().next(first.members[..3].to_vec()).unwrap();
    moved.version = 3;
    let message = Message::LayoutGive(moved.encode());
    let envelope = super::Envelope { layout_version: 3, ..envelope_of(1, message) };
    net.input(0, Input::Peer { from: Incarnation(2), at: net.now, envelope });
    assert!(net.nodes[0].layout() == Some(&moved) && is_right(&net), "{:?}", versions(&net));
}

/// Its members could not serve anybody while they send it.
#[test]
fn requests_do_not_wait_behind_a_large_layout() {
    let class = |partitions: u32| {
        let layout = crate::placement::layout::Layout::first(
            super::ClusterId(9),
            partitions,
            3,
            (0..3).map(super::member).collect(),
        );
        Message::LayoutGive(layout.unwrap().encode()).class()
    };
    assert_eq!(
        (class(256), class(65_536)),
        (crate::shared::message::Class::Foreground, crate::shared::message::Class::Background)
    );
}
