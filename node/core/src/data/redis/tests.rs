//! The laws of Redis keys. The simulator has the promises about concurrent writes (`MODE=redis`), and
//! `make test-clients` compares the replies with those of Valkey.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

mod collections;
mod decimals;
mod expiries;
mod large;

use bytes::{Bytes, BytesMut};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::draft::Draft;
use super::*;
use crate::base::config::Limits;
use crate::base::id::{Incarnation, Key, RequestId};
use crate::data::causality::{Actor, Epoch, HybridClock};
use crate::data::map::{self, Author, Entry, ProvisionalClock};
use crate::data::record::{Record, describe};

const LINES: [&str; 35] = [
    "SET k 5",
    "SET k text",
    "SET k 7 PX 20",
    "SET k 9 KEEPTTL",
    "SET k 1 NX PX 5",
    "INCR k",
    "INCR k",
    "DECRBY k 3",
    "INCRBYFLOAT k 0.5",
    "HINCRBYFLOAT k a -1.5",
    "GETEX k PX 40",
    "GETDEL k",
    "DEL k",
    "PEXPIRE k 8",
    "PEXPIRE k 30 NX",
    "PEXPIRE k 0",
    "PERSIST k",
    "HSET k a 1 b x",
    "HSET k c 2",
    "HINCRBY k a 4",
    "HINCRBY k b 4",
    "HDEL k a",
    "HDEL k b c",
    "SADD k a b",
    "SREM k a",
    "SREM k b",
    "RPUSH k a b",
    "LPUSH k c",
    "LPOP k",
    "LTRIM k 1 2",
    "LSET k -1 d",
    "ZADD k 2 a 1 b",
    "ZADD k GT INCR 0.5 b",
    "ZPOPMAX k",
    "ZREMRANGEBYSCORE k (1 2",
];
const START_MS: u64 = 1_000;

fn step(line: &str) -> Step {
    let mut words = line.split(' ').map(|word| Bytes::from(word.to_owned()));
    Command::find(&words.next().unwrap()).unwrap().call(words.collect()).unwrap().steps.remove(0).1
}

fn transactions() -> impl Strategy<Value = Transaction> {
    vec(select(&LINES[..]), 1..4)
        .prop_map(|lines| Transaction { steps: lines.into_iter().map(step).collect(), watched: None })
}

fn write(before: &State, transaction: &Transaction, writer: u64, wall_ms: u64) -> Ran {
    try_write(before, transaction, writer, wall_ms).unwrap()
}

fn try_write(before: &State, transaction: &Transaction, writer: u64, wall_ms: u64) -> Result<Ran, Interrupt> {
    Writer { id: writer, is_beside_0_4_0: false }.write(before, transaction, wall_ms)
}

struct Writer {
    id: u64,
    is_beside_0_4_0: bool,
}

impl Writer {
    fn write(&self, before: &State, transaction: &Transaction, wall_ms: u64) -> Result<Ran, Interrupt> {
        self.with(before, wall_ms, |author, context| transaction.write(before, author, context))
    }

    fn with<T>(&self, before: &State, wall_ms: u64, run: impl FnOnce(Author, Context) -> T) -> T {
        let author = Author {
            actor: Actor { incarnation: Incarnation(self.id + 1), epoch: Epoch { boot: 1, number: 1 } },
            request: RequestId(before.hash().into()),
            update_hash: 1,
            is_retry: false,
            wall_ms,
            expires_ms: None,
            provisional_clock: ProvisionalClock::default(),
            clock: HybridClock { wall_ms, has_ticks: true },
        };
        let (key, user) = (&Bytes::from_static(b"k"), &Bytes::new());
        let context = Context {
            key,
            user,
            limits: Limits::default(),
            horizon: 0,
            may_be_large: false,
            interpreter: None,
            holder_without: &|_| self.is_beside_0_4_0.then(String::new),
        };
        run(author, context)
    }
}

/// Runs a transaction as a single server does.
fn run_plainly(plain: &mut Option<Value>, transaction: &Transaction, wall_ms: u64) -> Vec<Frame> {
    plain.take_if(|value| value.expires_ms.is_some_and(|at_ms| at_ms <= wall_ms));
    let mut draft = Draft::new(plain.take(), wall_ms, Limits::default(), true);
    let run = |step: &Step| {
        if let Step::Command(command, words) = step { command.run(&mut draft, words) } else { Frame::Nil }
    };
    let replies = transaction.steps.iter().map(run).collect();
    *plain = draft.value;
    replies
}

/// The states of three replicas that write and sometimes hear of each other, and their merge.
fn states() -> impl Strategy<Value = Vec<State>> {
    vec((0..3usize, proptest::option::of(0..3usize), 0..9u64, transactions()), 1..25).prop_map(|turns| {
        let (mut states, mut wall_ms) = (vec![State::default(); 4], START_MS);
        for (writer, heard, pause_ms, transaction) in turns {
            wall_ms += pause_ms;
            let mut state = states[writer].clone();
            heard.into_iter().for_each(|other| _ = state.merge(&states[other]));
            let state = write(&state, &transaction, writer as u64, wall_ms).state.unwrap_or(state);
            states[3].merge(&state);
            states[writer] = state;
        }
        states
    })
}

fn value(state: &State, wall_ms: u64) -> Option<Value> {
    View::of(state, wall_ms).value
}

/// The plain definition, which takes exponential time.
fn glob(pattern: &[u8], text: &[u8]) -> bool {
    match (pattern, text) {
        ([], _) => text.is_empty(),
        ([b'*', rest @ ..], _) => (0..=text.len()).any(|skipped| glob(rest, &text[skipped..])),
        ([wanted, rest @ ..], [byte, after @ ..]) => (wanted == byte || *wanted == b'?') && glob(rest, after),
        _ => false,
    }
}

/// What clients see of a value. That leaves out the names of a list's elements, which depend on their writer.
fn shown(value: Option<Value>) -> Option<(Type, Vec<Entry>)> {
    value.map(|value| (value.kind, value.entries()))
}

proptest! {
    #[test]
    fn writers_that_take_turns_act_like_one_plain_value(turns in vec((0..3u64, 0..9u64, transactions()), 1..30)) {
        let (mut state, mut plain, mut wall_ms) = (State::default(), None::<Value>, START_MS);
        for (writer, pause_ms, transaction) in turns {
            wall_ms += pause_ms;
            let replies = run_plainly(&mut plain, &transaction, wall_ms);
            let ran = write(&state, &transaction, writer, wall_ms);
            state = ran.state.unwrap_or(state);
            prop_assert_eq!((ran.replies, shown(value(&state, wall_ms))), (replies, shown(plain.clone())));
        }
    }

    #[test]
    fn the_shortcuts_agree_with_the_view(states in states(), wall_ms in START_MS..1_200) {
        for state in &states {
            let view = View::of(state, wall_ms);
            if let Some(short) = Plain::of(state).and_then(|plain| plain.view(wall_ms)) {
                prop_assert_eq!(format!("{short:?}"), format!("{view:?}"));
            }
            prop_assert_eq!(read(state, false, wall_ms), Snapshot { version: view.version(), value: view.value, wall_ms });
            for garbage_max in [1, 2, 32] {
                let general = map::reapable_at(state, garbage_max).or(map::expiry(View::lasts_until_ms(state)));
                prop_assert_eq!(reap::reapable_at(state, garbage_max), general);
            }
        }
    }

    #[test]
    fn a_command_that_fails_changes_nothing(states in states(), line in select(&LINES[..]), wall_ms in START_MS..1_200) {
        let ran = write(&states[3], &Transaction::of(step(line)), 7, wall_ms);
        if let (Frame::Error(_), Some(after)) = (&ran.replies[0], &ran.state) {
            prop_assert_eq!(value(after, wall_ms), value(&states[3], wall_ms));
        }
    }

    #[test]
    fn a_delete_removes_all_that_it_saw_for_ever_and_is_written_once(states in states(), wall_ms in START_MS..1_200) {
        let delete = Transaction::of(step("DEL k"));
        let mut after = write(&states[3], &delete, 7, wall_ms).state.unwrap_or(states[3].clone());
        prop_assert!(write(&after, &delete, 8, wall_ms).state.is_none());
        states.iter().for_each(|older| _ = after.merge(older));
        prop_assert_eq!(value(&after, 0), None);
    }

    #[test]
    fn reaping_changes_no_later_read_and_comes_to_an_end(states in states(), expired_ms in START_MS..1_200) {
        let mut state = states[3].clone();
        for _ in 0..4 {
            state = reap::reaped(&state, expired_ms, Incarnation(1));
            for wall_ms in [expired_ms, expired_ms + 9, expired_ms + 50] {
                prop_assert_eq!(value(&state, wall_ms), value(&states[3], wall_ms));
            }
        }
        prop_assert_eq!(state.is_empty(), value(&states[3], expired_ms).is_none());
        prop_assert!(state.is_empty() || reap::reapable_at(&state, 32).is_none_or(|at_ms| at_ms > expired_ms));
    }

    #[test]
    fn the_index_and_a_listing_without_values_agree_with_a_read(states in states(), wall_ms in START_MS..1_200) {
        let place = Key::redis(b"b", "k").storage_key();
        for state in states.into_iter().filter(|state| !state.is_empty()) {
            let record = Record { own_epoch: None, state: state.clone() }.encode(&place).record;
            if !describe(&place, &record).may_need_reaping {
                prop_assert!(value(&state, u64::MAX - 1).is_some() && reap::reapable_at(&state, 32).is_none());
            }
            prop_assert_eq!(&State::decode(state.encode()).unwrap(), &state);
            prop_assert_eq!(value(&state.clone().without_values(), wall_ms).is_some(), value(&state, wall_ms).is_some());
        }
    }

    #[test]
    fn transactions_and_outcomes_are_read_back_and_other_bytes_do_no_harm(
        mut transaction in transactions(),
        states in states(),
        (at, byte) in (any::<Index>(), any::<u8>()),
    ) {
        let snapshot = read(&states[3], false, START_MS);
        transaction.steps.push(Step::Restore { value: snapshot.value.clone(), overwrites: true });
        prop_assert_eq!(&Transaction::decode(transaction.encode()).unwrap(), &transaction);
        for outcome in [Outcome::Ran(write(&states[3], &transaction, 7, START_MS).replies), Outcome::Read(snapshot)] {
            let mut out = BytesMut::new();
            outcome.write(&mut out);
            prop_assert_eq!(Outcome::read(&mut Reader::new(out.freeze())), Ok(outcome));
        }
        let mut bytes = transaction.encode().to_vec();
        *at.get_mut(&mut bytes) = byte;
        Transaction::decode(bytes.into()).into_iter().for_each(|forged| drop(try_write(&states[3], &forged, 7, START_MS)));
    }

    #[test]
    fn a_version_stands_for_one_value_and_changes_when_that_is_written_again(states in states()) {
        let first = read(&states[3], false, START_MS);
        for other in states.iter().map(|state| read(state, false, START_MS)) {
            prop_assert!(other.version != first.version || other.value == first.value);
        }
        let again = Transaction::of(Step::Restore { value: first.value.clone(), overwrites: true });
        if let Some(state) = write(&states[3], &again, 7, START_MS).state {
            prop_assert_eq!(read(&state, false, START_MS).version == first.version, first.value.is_none());
        }
    }

    #[test]
    fn a_pattern_matches_as_its_definition_says(pattern in "[ab*?]{0,7}", text in "[ab]{0,8}") {
        let compiled = Pattern::new(pattern.as_bytes()).unwrap();
        let fits = compiled.matches(text.as_bytes());
        prop_assert_eq!(fits, glob(pattern.as_bytes(), text.as_bytes()));
        prop_assert!(!fits || text.as_bytes().starts_with(&compiled.prefix()));
    }
}

#[test]
fn a_concurrent_delete_that_lowers_a_count_changes_the_version() {
    let run =
        |before: &State, line, writer| write(before, &Transaction::of(step(line)), writer, START_MS).state.unwrap();
    let one = run(&State::default(), "INCR k", 1);
    let (two, mut merged) = (run(&one, "INCR k", 1), run(&one, "DEL k", 2));
    merged.merge(&two);
    let [before, after] = [two, merged].map(|state| read(&state, false, START_MS));
    assert!(before.value != after.value && before.version != after.version);
}

#[test]
fn a_string_that_is_written_again_and_again_takes_the_shortcuts() {
    for line in ["SET k text", "SET k text PX 500", "INCR k"] {
        let transaction = Transaction { steps: vec![step(line)], watched: None };
        let set = |state, ms| write(&state, &transaction, 0, START_MS + ms).state.unwrap();
        let state = (0..3).fold(State::default(), set);
        assert!(Plain::of(&state).is_some(), "{line}: {state:?}");
    }
}

#[test]
fn a_pattern_knows_classes_and_escapes() {
    let fits = |pattern: &str, text: &str| Pattern::new(pattern.as_bytes()).unwrap().matches(text.as_bytes());
    assert!(fits("[c-a]x[^b]\\*[\\]]", "bxa*]") && fits("[ab", "b") && fits("a\\", "a\\"));
    assert!(!fits("[^a-c]", "b") && !fits("\\*", "a") && !fits("[]", "]"));
}

#[test]
fn a_key_at_its_limits_can_still_shrink_and_be_overwritten() {
    let limits = Limits { names_max: 2, value_bytes_max: 6, ..Limits::default() };
    let mut draft = Draft::new(None, START_MS, limits, true);
    let mut run = |line| {
        let Step::Command(command, words) = step(line) else { return true };
        !matches!(command.run(&mut draft, &words), Frame::Error(_))
    };
    let lines =
        ["HSET k a 11 b 22", "HSET k c 1", "HSET k a 111", "HINCRBY k a 99", "HSET k a 3", "HDEL k b", "HSET k c 123"];
    assert_eq!(lines.map(&mut run), [true, false, false, false, true, true, true]);
}

#[test]
fn memory_usage_is_the_size_of_a_state_and_travels_with_writes() {
    let usage =
        |line: &'static str| memory_usage(line.split(' ').map(Bytes::from).collect()).unwrap().steps.remove(0).1;
    let steps = vec![usage("k"), step("HSET k a 1 b text"), usage("k samples 0"), usage("k SAMPLES -1")];
    let sent = Transaction::decode(Transaction { steps, watched: None }.encode()).unwrap();
    let Ran { replies, state, .. } = write(&State::default(), &sent, 1, START_MS);
    assert_eq!(
        replies,
        [Frame::Nil, Frame::Integer(2), Frame::count(state.unwrap().encode().len()), Frame::syntax_error()]
    );
}

#[test]
fn a_limit_of_ours_undoes_the_whole_transaction() {
    let steps = ["DEL k", "INCRBY k 9007199254740993", "SET k 1"].map(step).into();
    let ran = try_write(&State::default(), &Transaction { steps, watched: None }, 1, START_MS);
    assert!(matches!(ran, Err(Interrupt::Limit(why)) if why.contains("2^53")));
}

#[test]
fn the_scans_of_a_transaction_share_one_budget() {
    let (add, scan) = (format!("SADD k {}", "a".repeat(3_000)), format!("SSCAN k 0 MATCH *{}b", "a".repeat(1_000)));
    let run = |lines: &[&str]| {
        let transaction = Transaction { steps: lines.iter().copied().map(step).collect(), watched: None };
        try_write(&State::default(), &transaction, 1, START_MS)
    };
    assert!(run(&[&add, &scan]).is_ok());
    let twice = run(&[&add, &scan, "SET k 1", "DEL k", &add, &scan]);
    assert!(matches!(twice, Err(Interrupt::Limit(why)) if why.contains("matching")));
}

#[test]
fn names_that_come_and_go_leave_no_edits() {
    let mut draft = Draft::new(None, START_MS, Limits::default(), true);
    for line in ["HSET k a 1", "HSET k b 1", "HINCRBY k c 1", "HDEL k b c"] {
        let Step::Command(command, words) = step(line) else { continue };
        command.run(&mut draft, &words);
    }
    assert!(draft.edits.names.keys().eq([&"a"]));
}
