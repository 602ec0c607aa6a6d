//! The steps of a listing: what they read and send, where they end, and when they fail.

use bytes::Bytes;

use super::reads::{delete, set_back, sized};
use super::{Net, put_of};
use crate::base::config::{ClusterConfig, Mode};
use crate::base::id::{Key, position_between};
use crate::data::part::cursor_at;
use crate::data::store::{Flaw, Space, Store};
use crate::serve::listing::source::ENTRIES_MAX;
use crate::shared::effect::{AdminReply, AdminRequest, Failure, Filter, Input, List, Listed, Put, Shown};
use crate::shared::message::{Message, Move};

/// Makes of the question of a listing what release 0.3.0 reads from its bytes.
pub(super) fn drop_filter(message: &mut Message) {
    if let Message::Move(Move::ListAsk(ask)) = message {
        let (op, partition, cursor, bytes_max) = (ask.op, ask.partition, cursor_at(&ask.from), ask.bytes_max);
        *message = Message::Move(Move::CopyAsk { op, partition, cursor, bytes_max });
    }
}

fn three() -> Net {
    Net::new(3, ClusterConfig { replicas: 3, partitions: 16, ..ClusterConfig::default() })
}

fn step(net: &mut Net, from: Bytes) -> Result<Listed, Failure> {
    net.input(0, Input::Admin { token: 7, request: AdminRequest::List(List { from, ..List::default() }) });
    match net.admin_replies.remove(&7) {
        Some(AdminReply::Listed(outcome)) => outcome,
        other => panic!("{other:?}"),
    }
}

#[test]
fn steps_return_each_key_once_and_end_at_positions_that_name_none() {
    let mut net = three();
    let mut keys: Vec<Key> = (0..30).map(|number| Key::new("b", number.to_string())).collect();
    for (token, key) in (1..).zip(&keys) {
        net.put(0, token, Put { key: key.clone(), ..put_of("v", token.into()) });
    }
    net.nodes[0].shared.settings.part_bytes = 1;
    let (mut listed, mut next) = (Vec::new(), Some(Bytes::new()));
    while let Some(from) = next {
        assert!(from.len() <= 16 && from.iter().skip(3).all(|byte| *byte == 0), "{from:?}");
        let found = step(&mut net, from).unwrap();
        assert!(found.keys.len() <= 1);
        listed.extend(found.keys.into_iter().map(|(key, _)| key));
        next = found.next;
    }
    keys.sort();
    assert_eq!(listed, keys);
}

#[test]
fn keys_with_the_same_hash_have_a_position_between_them() {
    let key = |rest: &[u8]| [&[7; 16], rest].concat();
    for (last, next) in [(key(b"ab"), key(b"ac")), (key(b"a"), key(b"a\0")), (key(b"a\xff"), key(b"b"))] {
        let between = position_between(&last, &next);
        assert!(last[..] < between[..] && between[..] <= next[..], "{between:?}");
    }
}

#[test]
fn a_step_fails_at_once_if_too_few_primaries_are_linked() {
    let mut net = three();
    net.cut(1);
    assert!(step(&mut net, Bytes::new()).is_ok());
    net.cut(2);
    let expected = Failure::QuorumNotReached { needed: 2, primaries: 1, fallbacks: 0, maybe_applied: false };
    assert_eq!(step(&mut net, Bytes::new()), Err(expected));
}

fn bucket(name: &'static str, omits_values: bool) -> Filter {
    Filter { bucket: Some(name.into()), omits_values, ..Filter::default() }
}

/// Lists the whole ring. Afterwards `counts` and `sent` have only what that took.
fn list(net: &mut Net, node: usize, filter: &Filter) -> Result<Vec<(Key, Option<Shown>)>, Failure> {
    (net.counts, net.sent) = Default::default();
    let (mut keys, mut next) = (Vec::new(), Some(Bytes::new()));
    while let Some(from) = next {
        let list = List { from, filter: filter.clone(), ..List::default() };
        net.input(node, Input::Admin { token: 7, request: AdminRequest::List(list) });
        if !net.admin_replies.contains_key(&7) {
            net.pass(1_000);
        }
        let Some(AdminReply::Listed(outcome)) = net.admin_replies.remove(&7) else { panic!("no answer") };
        let listed = outcome?;
        keys.extend(listed.keys);
        next = listed.next;
    }
    Ok(keys)
}

fn names(net: &mut Net, node: usize, filter: &Filter) -> Vec<Key> {
    list(net, node, filter).unwrap().into_iter().map(|(key, _)| key).collect()
}

fn bytes_sent(net: &Net) -> usize {
    let parts = net.sent.iter().filter_map(|(.., message)| match message {
        Message::Move(Move::ListGive { part, .. }) => part.as_ref(),
        _ => None,
    });
    parts.flat_map(|part| &part.states).map(|listed| listed.key.len() + listed.state.len()).sum()
}

#[test]
fn a_listing_reads_and_sends_only_its_bucket() {
    let mut net = three();
    net.fill("other", 200, sized(1_000));
    let keys = net.fill("b", 10, sized(1_000));
    for omits_values in [false, true] {
        assert_eq!(names(&mut net, 0, &bucket("b", omits_values)), keys);
        assert_eq!((net.counts.records, net.counts.foreseen, net.counts.unforeseen), (20, 20, 0));
        let expected = if omits_values { 500..2_000 } else { 10_000..12_000 };
        assert!(expected.contains(&bytes_sent(&net)), "{}", bytes_sent(&net));
    }
}

#[test]
fn large_values_are_read_only_if_they_are_asked_for() {
    for mode in [Mode::Leaderless, Mode::Leader] {
        let mut net = super::reads::three(mode);
        let keys = net.fill("b", 20, sized(100_000));
        net.pass(100);
        assert_eq!(names(&mut net, 0, &bucket("b", true)), keys);
        assert_eq!((net.counts.records, net.counts.heads, net.counts.unforeseen), (0, 40, 0), "{mode:?}");
        assert!(bytes_sent(&net) < 1_000);
        let listed = list(&mut net, 0, &Filter { prefix: "19".into(), ..bucket("b", false) }).unwrap();
        let [(_, Some(Shown::Values(values)))] = &listed[..] else { panic!("{listed:?}") };
        assert_eq!((&values[0].value, net.counts.records), (&sized(100_000).write.bytes().cloned(), 2));
    }
}

#[test]
fn a_large_value_that_expires_is_neither_read_nor_sent_and_is_listed_only_while_it_lives() {
    for mode in [Mode::Leaderless, Mode::Leader] {
        let mut net = super::reads::three(mode);
        let keys = net.fill("b", 3, Put { ttl_ms: Some(1_000), ..sized(100_000) });
        assert_eq!(names(&mut net, 0, &bucket("b", true)), keys);
        assert!(bytes_sent(&net) < 1_000 && net.counts.records == 0, "{mode:?}: {:?}", net.counts);
        net.pass(1_100);
        assert_eq!(names(&mut net, 0, &bucket("b", true)), []);
        assert!(net.counts.bytes < 100_000, "{mode:?}: {:?}", net.counts);
    }
}

#[test]
fn a_stub_of_a_stale_replica_revives_nothing_and_hides_nothing() {
    let mut net = three();
    let mut keys = net.fill("b", 40, sized(10_000));
    let old: Vec<_> = keys.iter().map(|key| net.stores[0].get(Space::Data, &key.storage_key()).unwrap()).collect();
    for (at, key) in keys.iter().enumerate().filter(|(at, _)| at % 4 < 3) {
        net.overwrite(1, key, if at % 4 == 0 { delete() } else { sized(20_000) });
        set_back(&mut net, 0, key, old[at].clone().filter(|_| at % 4 < 2));
    }
    keys = keys.into_iter().enumerate().filter(|(at, _)| at % 4 > 0).map(|(_, key)| key).collect();
    assert_eq!(names(&mut net, 0, &bucket("b", true)), keys);
    assert!(bytes_sent(&net) < 20_000, "{}", bytes_sent(&net));
}

#[test]
fn a_step_passes_over_a_limited_number_of_other_keys() {
    let mut net = three();
    for number in 1..=2 * ENTRIES_MAX as u128 + 1 {
        net.stores[0].put(Space::Data, Bytes::copy_from_slice(&(number << 80).to_be_bytes()), Bytes::new());
    }
    assert_eq!(names(&mut net, 0, &bucket("b", true)), []);
    let asks = net.sent.iter().filter(|(.., message)| matches!(message, Message::Move(Move::ListAsk(_))));
    assert_eq!((asks.count(), net.counts.bytes), (16 + 2, 0));
}

#[test]
fn other_owners_answer_for_a_damaged_record_and_the_listing_fails_if_too_few_can() {
    let mut net = three();
    let keys = net.fill("b", 60, sized(10));
    let other = net.fill("other", 1, sized(10));
    for (at, key) in keys.iter().enumerate().step_by(2) {
        let flaw = if at % 4 == 0 { Flaw::Value } else { Flaw::KeyAndValue };
        assert!(net.stores[at % 3].damage(Space::Data, &key.storage_key(), flaw));
    }
    assert_eq!(names(&mut net, 0, &bucket("b", true)), keys);
    for node in 0..3 {
        assert!(net.stores[node].damage(Space::Data, &keys[1].storage_key(), Flaw::KeyAndValue));
    }
    assert!(matches!(list(&mut net, 0, &bucket("b", true)), Err(Failure::Damaged { .. })));
    assert_eq!(names(&mut net, 0, &bucket("other", true)), other);
}

#[test]
fn whole_parts_of_an_earlier_release_count_like_any_other() {
    let mut net = three();
    net.fill("other", 30, sized(10_000));
    let mut keys = net.fill("b", 30, sized(10_000));
    net.overwrite(0, &keys.remove(3), delete());
    net.nodes[1].shared.settings.part_bytes = 25_000;
    net.nodes[2].shared.settings.part_bytes = 25_000;
    net.drops_filters = true;
    for omits_values in [false, true] {
        assert_eq!(names(&mut net, 0, &bucket("b", omits_values)), keys);
        assert!(bytes_sent(&net) == 0 && (net.counts.heads > 0) == omits_values);
    }
}

#[test]
fn a_listing_that_needs_a_damaged_record_waits_until_it_has_healed() {
    let mut net = three();
    let keys = net.fill("b", 1, sized(10));
    net.cut(2);
    assert!(net.stores[0].damage(Space::Data, &keys[0].storage_key(), Flaw::Value));
    assert_eq!(names(&mut net, 0, &bucket("b", true)), keys);
}
