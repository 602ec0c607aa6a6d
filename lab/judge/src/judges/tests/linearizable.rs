//! Compares zones and the search with all orders.

use std::time::{Duration, Instant};

use super::brute;
use super::random::{Random, histories, history, key};
use crate::Verdict;
use crate::judges::Budget;
use crate::judges::account::{CheckedHistory, Covers, Key, NEVER, NIL, OpKind, Operation, Seen, Value};
use crate::judges::just_in_time;
use crate::judges::linearizable::{self, Choice, Model, by_inclusion, by_zones};
use crate::judges::search::{self, Limit, Searched};
use crate::judges::zones;

fn searched(key: &Key, model: Model) -> Searched {
    search::check(key, model, Instant::now() + Duration::from_secs(60), 64 << 20, &|value| value.0.to_string())
}

fn is_valid(outcome: &Searched) -> bool {
    match outcome {
        Searched::Ordered => true,
        Searched::Impossible(_) => false,
        Searched::GaveUp(limit) => panic!("{limit:?} is used up by a few operations"),
    }
}

/// Judges random histories, and returns how many were linearizable and how many were not.
fn compare(model: Model, is_unique: bool, judge: impl Fn(&Key) -> Option<bool>) -> [u64; 2] {
    let mut counts = [0; 2];
    for seed in 0..histories() {
        let key = key(&mut Random(seed), model, 7, is_unique);
        let expected = brute::is_linearizable(&key, model);
        if let Some(verdict) = judge(&key) {
            assert_eq!(verdict, expected, "seed {seed}: {key:#?}");
            counts[usize::from(!verdict)] += 1;
        }
    }
    // The comparison is worth something only if both verdicts occur.
    assert!(counts.iter().all(|count| *count > histories() / 20), "{model:?}: {counts:?}");
    counts
}

#[test]
fn zones_are_exact_for_unique_registers_and_the_search_agrees() {
    let [valid, invalid] = compare(Model::Register, true, |key| {
        let zones = by_zones(key)?;
        assert_eq!(is_valid(&searched(key, Model::Register)), zones, "{key:#?}");
        Some(zones)
    });
    assert_eq!(valid + invalid, histories(), "zones apply to each");
}

#[test]
fn inclusion_is_exact_for_sets_and_the_search_agrees() {
    for is_unique in [false, true] {
        let [valid, invalid] = compare(Model::Set, is_unique, |key| {
            let inclusion = by_inclusion(key)?;
            assert_eq!(is_valid(&searched(key, Model::Set)), inclusion, "{key:#?}");
            Some(inclusion)
        });
        assert_eq!(valid + invalid, histories(), "it applies to each");
    }
}

/// Twenty thousand adds and one read of them all. A search would remember every state, with up to
/// twenty thousand elements each.
#[test]
fn a_large_set_is_judged_at_once_and_a_lost_add_is_shown_with_the_read_that_misses_it() {
    let count = 20_000;
    let add = |number: u32| at(OpKind::Add(Value(number + 1)), i64::from(number) * 10, i64::from(number) * 10 + 25);
    let read = |without: u32| {
        let values = (1..=count).filter(|value| *value != without).map(Value).collect();
        at(OpKind::Read(Seen::Many(values)), i64::from(count) * 10 + 100, i64::from(count) * 10 + 101)
    };
    let of = |without| Key { operations: (0..count).map(add).chain([read(without)]).collect(), ..Key::default() };
    assert_eq!(by_inclusion(&of(0)), Some(true));
    let lost = of(7_000);
    let account = CheckedHistory { keys: vec![lost.clone()], ..CheckedHistory::default() };
    let report = linearizable::check(&account, Model::Set, &Budget::default(), Choice::Fastest);
    let sources: Vec<i64> = report.findings[0].witness.iter().map(|shown| shown.start).collect();
    assert_eq!((report.invalid, sources), (1, vec![69_990, 70_020, 200_100]), "{:?}", report.findings[0].why);
}

#[test]
fn a_lost_add_is_shown_by_the_search_with_the_read_that_misses_it() {
    let operations = vec![at(OpKind::Add(Value(1)), 0, 1), at(OpKind::Read(Seen::Many(Box::default())), 2, 3)];
    let Searched::Impossible(stuck) = searched(&Key { operations, ..Key::default() }, Model::Set) else {
        panic!("it is lost")
    };
    assert_eq!(stuck.next, [0, 1]);
}

#[test]
fn the_search_is_exact_for_each_model() {
    for model in [Model::Register, Model::CasRegister, Model::Append, Model::Set, Model::Siblings, Model::AnySibling] {
        for is_unique in [false, true] {
            compare(model, is_unique, |key| Some(is_valid(&searched(key, model))));
        }
    }
}

fn just_in_time(key: &Key) -> Option<bool> {
    let deadline = Instant::now() + Duration::from_secs(60);
    just_in_time::check(key, deadline, 64 << 20, &|value| value.0.to_string()).as_ref().map(is_valid)
}

#[test]
fn just_in_time_is_exact_for_registers() {
    for model in [Model::Register, Model::CasRegister] {
        for is_unique in [false, true] {
            compare(model, is_unique, just_in_time);
        }
    }
}

/// Six hundred operations on three values, many of unknown outcome, that no order explains. Trying
/// all subsets would take minutes, or all memory.
#[test]
fn a_register_of_which_much_is_unknown_is_refused_with_little_memory() {
    let (key, ..) = history(&mut Random(21), Model::CasRegister, 600, false, 3);
    let account = CheckedHistory { keys: vec![key], ..CheckedHistory::default() };
    let budget = Budget { memory_bytes: 16 << 20, ..Budget::default() };
    let report = linearizable::check(&account, Model::CasRegister, &budget, Choice::Fastest);
    assert_eq!(report.verdict, Verdict::Violated);
    assert!((1..=10).contains(&report.findings[0].witness.len()), "{:?}", report.findings);
}

/// A text with fifteen puts among its appends, some of unknown outcome. The reads show which of
/// them took effect.
#[test]
fn a_text_that_is_replaced_now_and_then_is_judged_with_little_memory() {
    let mut key = Key::default();
    let (mut operations, mut text) = (Vec::new(), NIL);
    for number in 0..600_u32 {
        let start = i64::from(number) * 10;
        let end = if number % 20 == 7 { NEVER } else { start + 95 };
        let symbols: Vec<u32> = vec![number + 1];
        if number % 40 == 7 {
            text = key.texts.append(NIL, &symbols);
            operations.push(at(OpKind::Write(text), start, end));
        } else if number % 3 == 0 {
            operations.push(at(OpKind::Read(Seen::One(text)), start, start + 95));
        } else {
            text = key.texts.append(text, &symbols);
            operations.push(at(OpKind::Append(symbols.into()), start, end));
        }
    }
    key.operations = operations;
    let within = |key: &Key| {
        search::check(key, Model::Append, Instant::now() + Duration::from_secs(60), 16 << 20, &|_| String::new())
    };
    assert_eq!(within(&key), Searched::Ordered);
    let lost = key.texts.append(NIL, &[900]);
    key.operations.push(at(OpKind::Read(Seen::One(lost)), 9_000, 9_001));
    assert!(!is_valid(&within(&key)));
}

/// These histories are too large to try all orders, so the two searches check each other.
#[test]
fn both_searches_agree_on_registers_of_which_much_is_unknown() {
    let mut counts = [0; 2];
    for seed in 0..histories() {
        let key = key(&mut Random(seed), Model::CasRegister, 16, false);
        let verdict = just_in_time(&key);
        assert_eq!(verdict, Some(is_valid(&searched(&key, Model::CasRegister))), "seed {seed}: {key:#?}");
        counts[usize::from(verdict == Some(false))] += 1;
    }
    assert!(counts.iter().all(|count| *count > histories() / 20), "{counts:?}");
}

#[test]
fn a_witness_is_itself_not_linearizable_and_has_six_operations_at_most() {
    let mut kinds = [0; 3];
    for seed in 0..histories() {
        let key = key(&mut Random(seed), Model::Register, 20, true);
        let Ok((clusters, Some(fault))) = zones::check(&key) else { continue };
        let places = zones::witness(&key, &clusters, fault);
        assert!(places.len() <= 6, "{places:?}");
        let operations = places.iter().map(|place| key.operations[*place].clone()).collect();
        let alone = Key { operations, initial: key.initial, ..Key::default() };
        assert!(!brute::is_linearizable(&alone, Model::Register), "seed {seed}: {alone:#?}");
        kinds[match fault {
            zones::Fault::Phantom(_) => 0,
            zones::Fault::Future { .. } => 1,
            zones::Fault::Conflict(..) => 2,
        }] += 1;
    }
    assert!(kinds.iter().all(|count| *count > 0), "{kinds:?}");
}

#[test]
fn two_writes_of_one_value_are_not_for_zones() {
    let did = [OpKind::Write(Value(1)), OpKind::Write(Value(1))];
    assert_eq!(by_zones(&sequence(did)), None);
    assert_eq!(by_zones(&Key { initial: Value(1), ..sequence([OpKind::Write(Value(1))]) }), None);
    assert_eq!(by_zones(&sequence([OpKind::Add(Value(1))])), None);
}

#[test]
fn a_put_of_unknown_outcome_can_hide_a_sibling_though_nobody_reads_its_value() {
    // 1 is written. An unknown put that had seen it adds 2. A delete that had seen 2 removes it.
    // Then nothing is left, and only the put explains this.
    let mut key = sequence([
        put(1, &[]),
        put(2, &[1]),
        OpKind::Replace { id: Value(3), is_delete: true, covers: Covers::These([Value(2)].into()) },
        OpKind::Read(Seen::Many(Box::default())),
    ]);
    key.operations[1].end = NEVER;
    assert_eq!(searched(&key, Model::Siblings), Searched::Ordered);
    key.operations.remove(1);
    assert!(!is_valid(&searched(&key, Model::Siblings)), "dropped as for a register, it would convict an honest store");
}

#[test]
fn a_write_of_what_is_there_may_be_needed_later() {
    // One write of 1 is over. Another write of 1 overlaps a write of 2. Then 2 and 1 are read. So
    // the second write of 1 must come last, although it changes nothing at first.
    let read = |value, start| at(OpKind::Read(Seen::One(Value(value))), start, start + 1);
    let operations = vec![
        at(OpKind::Write(Value(1)), 0, 1),
        at(OpKind::Write(Value(1)), 10, 40),
        at(OpKind::Write(Value(2)), 11, 20),
        read(2, 22),
        read(1, 50),
    ];
    let key = Key { operations, initial: NIL, ..Key::default() };
    assert_eq!(searched(&key, Model::Register), Searched::Ordered);
}

#[test]
fn a_budget_that_is_used_up_is_unknown() {
    // Many concurrent writes, and then a read of none of them. All subsets have to be tried.
    let mut operations: Vec<_> = (1..40).map(|value| at(OpKind::Write(Value(value)), 0, 100)).collect();
    operations.push(at(OpKind::Read(Seen::One(Value(99))), 200, 201));
    let key = Key { operations, initial: NIL, ..Key::default() };
    let within = |time, memory| search::check(&key, Model::Register, Instant::now() + time, memory, &|_| String::new());
    assert_eq!(within(Duration::ZERO, 1 << 40), Searched::GaveUp(Limit::Time));
    assert_eq!(within(Duration::from_secs(60), 1 << 16), Searched::GaveUp(Limit::Memory));
    assert_eq!(by_zones(&key), Some(false), "zones need no search");
}

fn put(id: u32, covers: &[u32]) -> OpKind {
    let covers = Covers::These(covers.iter().map(|value| Value(*value)).collect());
    OpKind::Replace { id: Value(id), is_delete: false, covers }
}

fn at(did: OpKind, start: i64, end: i64) -> Operation {
    Operation { process: 0, source: start as u64, start, end, did }
}

/// A key whose operations come one after the other.
fn sequence(did: impl IntoIterator<Item = OpKind>) -> Key {
    let operations = did.into_iter().enumerate().map(|(number, did)| at(did, 2 * number as i64, 2 * number as i64 + 1));
    Key { operations: operations.collect(), initial: NIL, ..Key::default() }
}
