//! The laws of maps as properties of random histories over three replicas, and their limits.
//! The oracle knows only which updates each replica has heard of, and which of them a remove had seen.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]
mod large;

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::apply::PROVISIONALS_MAX;
use super::*;
use crate::base::config::Limits;
use crate::base::id::Incarnation;
use crate::base::time::Time;
use crate::data::causality::{Actor, Epoch};

fn author(node: usize, epoch: u64, request: u128) -> Author {
    let actor = Actor { incarnation: Incarnation(node as u64 + 1), epoch: Epoch { boot: 1, number: epoch } };
    let (request, provisional_clock) = (RequestId(request), ProvisionalClock::default());
    Author {
        actor,
        request,
        update_hash: 1,
        is_retry: false,
        wall_ms: 0,
        expires_ms: None,
        provisional_clock,
        clock: Default::default(),
    }
}

fn one(name: impl Into<Bytes>, edit: Edit) -> Update {
    Update::Changes(vec![Change { name: name.into(), edit }])
}

fn write(state: &State, update: &Update, author: Author) -> State {
    apply(state, update, author, &Limits::default()).unwrap().state
}

fn join(a: &State, b: &State) -> State {
    let mut both = a.clone();
    both.merge(b);
    both
}

fn count_at(state: &State, wall_ms: u64) -> i64 {
    let count = |entry: &Entry| if let Content::Count(count) = entry.content { count } else { 0 };
    entries(state, wall_ms).iter().map(count).sum()
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Put(usize, u8),
    /// With `true`, it is a retry whose first attempt was lost.
    Add(usize, u8, bool),
    Remove(usize, u8),
    Clear(usize),
    Crash(usize),
    Sync(usize, usize),
    /// All replicas meet and grant, and those with their bit set hear of the result.
    Reap(u8),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let (at, name) = (0..3usize, 0..2u8);
    let step = prop_oneof![
        2 => (at.clone(), name.clone()).prop_map(|(at, name)| Step::Put(at, name)),
        5 => (at.clone(), name.clone(), prop::bool::weighted(0.2)).prop_map(|(at, name, is)| Step::Add(at, name, is)),
        2 => (at.clone(), name).prop_map(|(at, name)| Step::Remove(at, name)),
        1 => at.clone().prop_map(Step::Clear),
        1 => at.clone().prop_map(Step::Crash),
        5 => (at.clone(), at).prop_map(|(from, to)| Step::Sync(from, to)),
        1 => (0..8u8).prop_map(Step::Reap),
    ];
    prop::collection::vec(step, 0..50)
}

/// Step `i` adds 2^i, and puts the value `i`.
#[derive(Clone, Default)]
struct Replica {
    state: State,
    epoch: u64,
    heard: BTreeSet<usize>,
    gone: BTreeSet<usize>,
}

impl Replica {
    fn hear(&mut self, other: &Replica) {
        self.state.merge(&other.state);
        self.heard.extend(&other.heard);
        self.gone.extend(&other.gone);
    }

    fn update(&mut self, at: usize, i: usize, steps: &[Step]) {
        let (update, is_retry) = match steps[i] {
            Step::Put(_, name) => (one(vec![name], Edit::Put(vec![i as u8].into())), false),
            Step::Add(_, name, is_retry) => (one(vec![name], Edit::Add(1 << i)), is_retry),
            Step::Remove(_, name) => (one(vec![name], Edit::Remove), false),
            _ => (Update::Clear, false),
        };
        self.state = write(&self.state, &update, Author { is_retry, ..author(at, self.epoch, i as u128) });
        self.gone.extend(self.heard.iter().filter(|earlier| match (steps[i], steps[**earlier]) {
            (Step::Put(_, name), Step::Put(_, other)) => name == other,
            (Step::Remove(_, name), Step::Put(_, other) | Step::Add(_, other, _)) => name == other,
            (step, _) => matches!(step, Step::Clear(_)),
        }));
        self.heard.insert(i);
    }
}

fn run(steps: &[Step]) -> [Replica; 3] {
    let mut replicas: [Replica; 3] = Default::default();
    for (i, step) in steps.iter().enumerate() {
        match *step {
            Step::Put(at, _) | Step::Add(at, ..) | Step::Remove(at, _) | Step::Clear(at) => {
                replicas[at].update(at, i, steps)
            }
            Step::Crash(at) => replicas[at].epoch += 1,
            Step::Sync(from, to) => {
                let from = replicas[from].clone();
                replicas[to].hear(&from);
            }
            Step::Reap(dropping) => {
                let before = replicas.clone();
                for (at, replica) in replicas.iter_mut().enumerate() {
                    before.iter().for_each(|other| replica.hear(other));
                    replica.epoch += 1;
                    if dropping >> at & 1 == 1 {
                        replica.state = reaped(&replica.state, 0, Incarnation(at as u64));
                    }
                }
            }
        }
    }
    replicas
}

proptest! {
    #[test]
    fn a_read_shows_what_was_heard_of_and_not_removed(steps in steps()) {
        for replica in run(&steps) {
            let shown = entries(&replica.state, 0);
            for name in 0..2 {
                let left = || replica.heard.difference(&replica.gone).copied();
                let added = left().filter(|i| matches!(steps[*i], Step::Add(_, to, _) if to == name)).map(|i| 1 << i);
                let put: Vec<usize> = left().filter(|i| matches!(steps[*i], Step::Put(_, to) if to == name)).collect();
                let (mut count, mut field) = (None, None);
                for entry in shown.iter().filter(|entry| entry.name[0] == name) {
                    match &entry.content {
                        Content::Count(sum) => count = Some(*sum),
                        Content::Value(value) => field = Some(usize::from(value[0])),
                    }
                }
                prop_assert_eq!(count, Some(added.sum::<i64>()).filter(|sum| *sum > 0));
                prop_assert!(field.map_or(put.is_empty(), |i| put.contains(&i)), "{:?} of {:?}", field, put);
            }
        }
    }

    #[test]
    fn merge_is_commutative_associative_and_idempotent(steps in steps()) {
        let [a, b, c] = run(&steps).map(|replica| replica.state);
        prop_assert_eq!(join(&a, &b).encode(), join(&b, &a).encode());
        prop_assert_eq!(join(&join(&a, &b), &c).encode(), join(&a, &join(&b, &c)).encode());
        prop_assert_eq!(join(&a, &a).encode(), a.encode());
        prop_assert_eq!(a.clone().merge(&b), join(&a, &b) != a);
        prop_assert_eq!(join(&join(&a, &b), &c).corrupt_dots(), 0);
    }

    #[test]
    fn a_map_reads_back_as_written_and_within_its_estimate(steps in steps()) {
        for Replica { state, .. } in run(&steps) {
            prop_assert!(state.encode().len() <= state.size());
            prop_assert_eq!(State::decode(state.encode()).unwrap(), state);
        }
    }

    #[test]
    fn reaping_changes_no_read_and_ends_with_one_actor_count_for_each_counter(steps in steps()) {
        let [a, b, c] = run(&steps).map(|replica| replica.state);
        let mut state = join(&join(&a, &b), &c);
        for _ in 0..3 {
            if state.is_empty() || reapable_at(&state, 1).is_none() {
                break;
            }
            let next = reaped(&state, 0, Incarnation(1));
            prop_assert_ne!(&next, &state, "it would be offered for ever");
            prop_assert_eq!(&next, &reaped(&state, 0, Incarnation(2)));
            prop_assert_eq!(entries(&next, 0), entries(&state, 0));
            prop_assert_eq!(entries(&join(&next, &state), 0), entries(&state, 0));
            state = next;
        }
        prop_assert!(state.is_empty() || reapable_at(&state, 1).is_none());
        let names: Vec<&Bytes> =
            items(&state).filter(|(_, p, _)| actor_count_of(p).is_some()).map(|(.., i)| &i.name).collect();
        prop_assert_eq!(names.len(), BTreeSet::from_iter(&names).len());
    }

    #[test]
    fn a_leader_shows_what_a_single_writer_would(steps in steps()) {
        let (mut plain, mut led) = (State::default(), State::default());
        for (i, step) in steps.iter().enumerate() {
            let update = match *step {
                Step::Put(_, name) => one(vec![name], Edit::Put(vec![i as u8].into())),
                Step::Add(_, name, _) => one(vec![name], Edit::Add(1 << i)),
                Step::Remove(_, name) => one(vec![name], Edit::Remove),
                _ => continue,
            };
            let author = author(0, 0, i as u128);
            plain = write(&plain, &update, author);
            let payload = whole::updated(&led, &update, Author { actor: whole::LEADER, ..author }, &Limits::default());
            prop_assert_eq!(payload.as_ref().unwrap().value.is_none(), entries(&plain, 0).is_empty());
            led.add(Dot { actor: author.actor, counter: i as u64 + 1 }, payload.unwrap());
            prop_assert_eq!(led_entries(&led, 0), entries(&plain, 0));
        }
    }

    #[test]
    fn foreign_bytes_are_no_update_or_read_back(tail in prop::collection::vec(0..4u8, 0..30)) {
        let bytes = Bytes::from([&[1, 0, 0, 0, 0, 1, 0, 0, 0], &tail[..]].concat());
        prop_assert!(Update::decode(bytes.clone()).map_or(true, |update| update.encode() == bytes));
    }
}

#[test]
fn a_retry_counts_at_once_and_gives_way_to_its_first_attempt_or_its_twin() {
    let (empty, add) = (State::default(), one("", Edit::Add(5)));
    let first = write(&empty, &add, author(0, 0, 7));
    let [retry, twin] = [1, 2].map(|node| write(&empty, &add, Author { is_retry: true, ..author(node, 0, 7) }));
    assert_eq!([&retry, &join(&retry, &twin), &join(&retry, &first)].map(|state| count_at(state, 0)), [5; 3]);

    let mut both = join(&retry, &write(&first, &one("", Edit::Add(100)), author(0, 0, 8)));
    assert_eq!((count_at(&both, 0), awaited_attempts(&both)), (110, BTreeSet::from([RequestId(7)])));
    assert_eq!(settle(&mut both, &[RequestId(7)]).len(), 1);
    assert_eq!(count_at(&join(&both, &retry), 0), 105);
}

#[test]
fn provisionals_are_limited_and_join_the_actor_count_when_they_are_old() {
    let (mut state, add) = (State::default(), one("", Edit::Add(1)));
    for request in 0..PROVISIONALS_MAX + 10 {
        let retry = Author { is_retry: true, ..author(0, 0, request as u128) };
        let applied = apply(&state, &add, retry, &Limits::default()).unwrap();
        assert_eq!(applied.has_lacked_space, request >= PROVISIONALS_MAX);
        state = applied.state;
    }
    let provisional_clock = ProvisionalClock { now: Time(9), old_before: Time(1), may_lack_attempts: false };
    let [own, other] = [0, 1].map(|node| write(&state, &add, Author { provisional_clock, ..author(node, 0, 999) }));
    assert_eq!([&own, &other].map(|state| (count_at(state, 0), state.dots().count())), [(267, 1), (267, 258)]);
}

#[test]
fn a_counter_lives_for_a_fixed_time_and_a_put_renews_a_field() {
    let at = |node, wall_ms| Author { wall_ms, expires_ms: Some(wall_ms + 10), ..author(node, 0, wall_ms.into()) };
    let (add, put) = (one("n", Edit::Add(1)), one("f", Edit::Put(Bytes::new())));
    let mut state = State::default();
    for (node, wall_ms) in [(0, 0), (0, 4), (1, 8)] {
        state = write(&write(&state, &add, at(node, wall_ms)), &put, at(node, wall_ms + 1));
    }
    assert_eq!(entries(&state, 9).iter().map(|entry| entry.expires_ms).collect::<Vec<_>>(), [Some(19), Some(10)]);
    assert_eq!((count_at(&state, 9), count_at(&state, 10), reapable_at(&state, 32)), (3, 0, Some(10)));
    assert_eq!(count_at(&write(&state, &add, at(0, 12)), 21), 1);
}

#[test]
fn limits_refuse_only_what_grows_a_map() {
    let limits = Limits { names_max: 2, value_bytes_max: 10, ..Limits::default() };
    let set = |name: &'static str, value: &'static str| one(name, Edit::Put(value.into()));
    let sides = [("a", 0), ("b", 1), ("c", 2)]
        .map(|(name, node)| write(&State::default(), &set(name, "xx"), author(node, 0, 1)));
    let state = join(&join(&sides[0], &sides[1]), &sides[2]);
    let refusal = |update: Update| apply(&state, &update, author(0, 0, 2), &limits).err();
    assert_eq!(refusal(set("d", "")), Some(Refusal::TooManyNames { names: 4 }));
    assert_eq!(refusal(set("a", "xxxx")), Some(Refusal::TooLarge { bytes: 11 }));
    assert_eq!([set("a", "yyy"), one("a", Edit::Add(1)), one("d", Edit::Remove)].map(refusal), [None; 3]);
}

#[test]
fn a_count_that_merges_have_taken_too_far_can_only_come_back() {
    let most = COUNT_MAX.cast_signed();
    let sides = [0, 1].map(|node| write(&State::default(), &one("", Edit::Add(most)), author(node, 0, node as u128)));
    let add =
        |state: &State, amount| apply(state, &one("", Edit::Add(amount)), author(0, 0, 5), &Limits::default()).err();
    assert_eq!(add(&sides[0], 1), Some(Refusal::Count { count: most + 1 }));
    assert_eq!([1, -1].map(|amount| add(&join(&sides[0], &sides[1]), amount).is_some()), [true, false]);
}

#[test]
fn an_update_that_no_map_would_take_is_refused() {
    let remove = |name: usize| Change { name: name.to_string().into(), edit: Edit::Remove };
    let check = |update: Update| update.check(&Limits::default()).err();
    assert_eq!(check(Update::Changes(Vec::new())), Some(Refusal::ChangeCount(0)));
    assert_eq!(check(Update::Changes((0..CHANGES_MAX).map(remove).collect())), None);
    assert_eq!(check(Update::Changes((0..=CHANGES_MAX).map(remove).collect())), Some(Refusal::ChangeCount(1_001)));
    assert_eq!(check(Update::Changes([1, 2, 1].map(remove).into())), Some(Refusal::NamedTwice { index: 2 }));
    assert_eq!(check(one("", Edit::Add(i64::MIN))), Some(Refusal::Amount { index: 0 }));
    assert_eq!(check(one(vec![0; 1_025], Edit::Add(1))), Some(Refusal::NameTooLong { bytes: 1_025 }));
}

#[test]
fn a_lone_counter_is_reapable_before_it_has_a_kibibyte() {
    let mut state = State::default();
    for epoch in 0..50 {
        state = write(&state, &one("", Edit::Add(1)), author(0, epoch, epoch.into()));
        let mut paused = state.clone();
        while reapable_at(&paused, 32).is_some() {
            paused = reaped(&paused, 0, Incarnation(1));
        }
        assert!(paused.encode().len() < 900, "{} bytes after {epoch} crashes", paused.encode().len());
    }
}

#[test]
fn a_round_names_only_the_retries_that_it_combines() {
    let retry = |request| Author { is_retry: true, ..author(0, 0, request) };
    let import = Edit::Import { content: Content::Count(5), overwrites: false };
    let mut state = write(&State::default(), &one("combined", import), author(0, 0, 1));
    state = write(&state, &one("combined", Edit::Add(1)), author(1, 0, 2));
    state = write(&state, &one("combined", Edit::Add(1)), retry(3));
    state = write(&state, &one("alone", Edit::Add(1)), retry(4));
    let named: Vec<_> = final_retries(&state).iter().map(|(_, payload)| payload.request.inverted()).collect();
    assert_eq!(named, [RequestId(3)]);
}
