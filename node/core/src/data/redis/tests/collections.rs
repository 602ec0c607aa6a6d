//! What is special about lists and sorted sets, and the pages of scans.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::expiries::Replicas;
use super::{START_MS, step, write};
use crate::base::config::Limits;
use crate::base::feature::Feature;
use crate::base::id::{Key, RequestId};
use crate::data::causality::State;
use crate::data::needs::{feature_for, feature_needed};
use crate::data::redis::draft::Draft;
use crate::data::redis::{Frame, Step, Transaction, Type, Value, read, whole};

fn state_after(line: &str, writer: u64) -> State {
    write(&State::default(), &Transaction::of(step(line)), writer, START_MS).state.unwrap()
}

fn run(draft: &mut Draft, line: &str) -> Frame {
    let Step::Command(command, words) = step(line) else { return Frame::Nil };
    command.run(draft, &words)
}

fn names(reply: &Frame) -> Vec<Bytes> {
    match reply {
        Frame::Bulk(name) => vec![name.clone()],
        Frame::Array(items) | Frame::Set(items) => items.iter().flat_map(names).collect(),
        _ => Vec::new(),
    }
}

#[test]
fn pushes_of_one_millisecond_do_not_hide_each_other() {
    let mut state = state_after("RPUSH k a", 1);
    state.merge(&state_after("RPUSH k b", 2));
    assert_eq!(read(&state, false, START_MS).value.unwrap().fields.len(), 2);
}

#[test]
fn equal_imports_of_a_list_that_miss_each_other_give_one_list() {
    let list = Value::imported(Type::List, vec![(Bytes::new(), "a".into()); 3], 0, None);
    let import = Transaction::of(Step::Restore { value: list.clone(), overwrites: false });
    let [mut state, other] = [1, 2].map(|writer| write(&State::default(), &import, writer, START_MS).state.unwrap());
    state.merge(&other);
    assert_eq!(read(&state, false, START_MS).value, list);
}

#[test]
fn a_list_keeps_its_expiry_when_its_only_element_moves() {
    let mut replicas = Replicas::default();
    let replies = ["RPUSH k a", "EXPIRE k 100", "RPOPLPUSH k k", "TTL k"].map(|line| replicas.run(0, line));
    assert_eq!(replies[2..], [Frame::Bulk("a".into()), Frame::Integer(100)]);
}

#[test]
fn only_the_new_types_need_their_feature_in_both_modes() {
    let (key, new) = (Key::redis(b"b", "k"), Some(Feature::Collections));
    for (line, needed) in [("RPUSH k a", new), ("ZADD k 1 a", new), ("SADD k a", None), ("SET k list", None)] {
        let state = state_after(line, 1);
        assert_eq!(
            [feature_needed(&key, &state), feature_for(&key, &whole::wrap(&state, RequestId(1), 1))],
            [needed; 2]
        );
    }
}

#[test]
fn a_scan_returns_each_lasting_member_once_while_others_come_and_go() {
    let mut draft = Draft::new(None, START_MS, Limits { names_max: 10_000, ..Limits::default() }, true);
    (0..3_500).for_each(|n| drop(run(&mut draft, &format!("SADD k {}{n}", if n < 2_500 { "stays" } else { "goes" }))));
    let (mut cursor, mut seen, mut pages) = (Bytes::from("0"), Vec::new(), 0);
    while pages == 0 || cursor != "0" {
        let mut page = names(&run(&mut draft, &format!("SSCAN k {} MATCH stays*", cursor.escape_ascii())));
        (cursor, pages) = (page.remove(0), pages + 1);
        seen.extend(page);
        (2_500..3_500).for_each(|n| drop(run(&mut draft, &format!("{} k goes{n}", ["SADD", "SREM"][pages % 2]))));
    }
    assert!(pages > 2);
    assert_eq!((seen.len(), BTreeSet::from_iter(seen).len()), (2_500, 2_500));
}

#[test]
fn random_members_are_distinct_and_each_comes_up_in_each_place() {
    let mut draft = Draft::new(None, START_MS, Limits::default(), true);
    run(&mut draft, "SADD k a b c d e");
    let mut seen = BTreeSet::new();
    for _ in 0..200 {
        let drawn = names(&run(&mut draft, "SRANDMEMBER k 4"));
        assert_eq!(BTreeSet::from_iter(&drawn).len(), 4);
        seen.extend(drawn.into_iter().enumerate());
    }
    assert_eq!(seen.len(), 20);
}
