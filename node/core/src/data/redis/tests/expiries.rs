//! The laws of expiries as `docs/partitions.md` states them, and the cases in which they cannot hold.
//! Three replicas write, get each other's old states in any order, and sometimes reap together.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::{START_MS, Writer, run_plainly, shown, step, transactions, value};
use crate::base::id::Incarnation;
use crate::data::causality::State;
use crate::data::redis::apply::expiries::LONE_EXPIRIES_MAX;
use crate::data::redis::life::expiries;
use crate::data::redis::{Frame, Transaction, reap};

const WINDOW_MS: u64 = 8;

#[derive(Clone, Debug, Default)]
pub(super) struct Replicas {
    pub(super) states: [State; 3],
    /// All states since the last round of reaping, which refuses older ones. Each may arrive late, and repeatedly.
    sent: Vec<State>,
    /// Reaping may forget a writer, which then takes a new epoch.
    rounds: u64,
    elapsed_ms: u64,
    ahead_ms: [u64; 3],
    is_beside_0_4_0: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Event {
    Nothing,
    /// The replica gets any state that was sent.
    Late(Index),
    /// It gets the present state of this one.
    Prompt(usize),
    Round,
}

/// A replica, what it meets before it writes, and how much time passes.
pub(super) type Turn = (usize, Event, u64);

impl Replicas {
    fn now_ms(&self) -> u64 {
        START_MS + self.elapsed_ms
    }

    fn write(&mut self, at: usize, transaction: &Transaction) -> Vec<Frame> {
        let writer = Writer { id: 3 * self.rounds + at as u64, is_beside_0_4_0: self.is_beside_0_4_0 };
        let ran = writer.write(&self.states[at], transaction, self.now_ms() + self.ahead_ms[at]).unwrap();
        self.sent.extend(ran.state.clone());
        ran.state.into_iter().for_each(|state| self.states[at] = state);
        ran.replies
    }

    pub(super) fn run(&mut self, at: usize, line: &str) -> Frame {
        self.write(at, &Transaction::of(step(line))).remove(0)
    }

    pub(super) fn meet(&mut self, (at, event, pause_ms): &Turn) {
        self.elapsed_ms += pause_ms;
        match event {
            Event::Late(index) if !self.sent.is_empty() => _ = self.states[*at].merge(index.get(&self.sent)),
            Event::Prompt(other) => _ = self.states[*at].merge(&self.states[*other].clone()),
            Event::Round => {
                let reaped = reap::reaped(&self.heal(), self.now_ms(), Incarnation(1));
                self.states.fill(reaped);
                (self.sent, self.rounds) = (Vec::new(), self.rounds + 1);
            }
            Event::Nothing | Event::Late(_) => {}
        }
    }

    pub(super) fn heal(&mut self) -> State {
        let mut all = State::default();
        self.states.iter().for_each(|state| _ = all.merge(state));
        self.states.fill(all.clone());
        all
    }

    /// Runs commands such as `0 INCR k`, which take a millisecond each, and the words `heal` and `wait`.
    /// Then it heals, and describes the key.
    pub(super) fn play(&mut self, script: &str) -> String {
        for line in script.split("; ") {
            match line.split_once(' ') {
                Some((at, command)) => _ = self.run(at.parse().unwrap(), command),
                None if line == "heal" => _ = self.heal(),
                None => self.elapsed_ms += 100,
            }
            self.elapsed_ms += 1;
        }
        let Some(value) = value(&self.heal(), self.now_ms()) else { return "none".to_owned() };
        let fields =
            value.fields.iter().map(|(name, field)| format!("{}{} ", name.escape_ascii(), field.escape_ascii()));
        fields.collect::<String>() + if value.expires_ms.is_some() { "expiring" } else { "endless" }
    }
}

pub(super) fn turns() -> impl Strategy<Value = Turn> {
    let (late, prompt) = (any::<Index>().prop_map(Event::Late), (0..3usize).prop_map(Event::Prompt));
    (0..3usize, prop_oneof![8 => Just(Event::Nothing), 4 => late, 4 => prompt, 1 => Just(Event::Round)], 0..6u64)
}

/// Replicas after any commands. Their clocks may differ by more than a time to live.
fn histories() -> impl Strategy<Value = Replicas> {
    (vec((turns(), transactions()), 1..40), select(&[[0; 3], [0, 3, 60]][..])).prop_map(|(turns, ahead_ms)| {
        let mut replicas = Replicas { ahead_ms, ..Replicas::default() };
        for (turn, transaction) in turns {
            replicas.meet(&turn);
            replicas.write(turn.0, &transaction);
        }
        replicas
    })
}

proptest! {
    #[test]
    fn what_shows_together_ends_together_when_ttl_says(mut replicas in histories(), pick: Index) {
        let mut partial = replicas.clone();
        partial.meet(&(0, Event::Late(pick), 0));
        for state in partial.states.iter().chain([&replicas.heal()]) {
            let first = value(state, 0);
            for wall_ms in START_MS..replicas.now_ms() + 110 {
                let expected = first.clone().filter(|it| it.expires_ms.is_none_or(|at_ms| wall_ms < at_ms));
                prop_assert_eq!(value(state, wall_ms), expected);
            }
        }
    }

    #[test]
    fn a_command_that_changes_nothing_writes_nothing(mut replicas in histories(), pause_ms in 0..50u64) {
        let before = replicas.heal();
        replicas.elapsed_ms += pause_ms;
        let mut lines = vec!["GET k", "HDEL k z", "SREM k z", "INCRBY k z", "SET k 1 IFEQ z", "PEXPIREAT k 1 GT"];
        if value(&before, replicas.now_ms()).is_none() {
            lines.extend(["PEXPIRE k 50", "PEXPIRE k 0", "PERSIST k", "GETEX k PX 9", "SET k 1 XX", "HDEL k a"]);
        }
        lines.into_iter().for_each(|line| _ = replicas.run(0, line));
        prop_assert_eq!(&replicas.states[0], &before);
    }

    /// Neither time nor reaping nor later commands show what a merge has hidden, even if those write no end markers.
    #[test]
    fn what_has_lost_does_not_return(mut replicas in histories(), later in vec((turns(), transactions(), any::<bool>()), 1..12)) {
        let mut plain = value(&replicas.heal(), replicas.now_ms());
        replicas.ahead_ms = [0; 3];
        for (turn, transaction, is_beside_0_4_0) in later {
            replicas.meet(&turn);
            replicas.is_beside_0_4_0 = is_beside_0_4_0;
            let replies = run_plainly(&mut plain, &transaction, replicas.now_ms());
            prop_assert_eq!(replicas.write(turn.0, &transaction), replies);
            prop_assert_eq!(shown(value(&replicas.heal(), replicas.now_ms())), shown(plain.clone()));
        }
    }

    #[test]
    fn of_concurrent_expiries_the_newest_holds(mut replicas in histories(), ttls in vec((0..3usize, 200..900u64), 1..5)) {
        (replicas.ahead_ms, replicas.elapsed_ms) = ([0; 3], replicas.elapsed_ms + 61);
        let mut newest_ms = None;
        for (at, ttl_ms) in ttls {
            replicas.elapsed_ms += 1;
            let lines = ["SADD k z", "HSET k z 1", "RPUSH k z", "ZINCRBY k 1 z", "GETSET k 1", &format!("PEXPIRE k {ttl_ms}")];
            lines.into_iter().for_each(|line| _ = replicas.run(at, line));
            newest_ms = Some(replicas.now_ms() + ttl_ms);
        }
        prop_assert_eq!(value(&replicas.heal(), replicas.now_ms()).unwrap().expires_ms, newest_ms);
    }

    /// Each client sends `INCR`, and `PEXPIRE` in its next turn if the reply was 1.
    #[test]
    fn a_rate_limit_ends_and_stays_small_after_any_number_of_windows(
        before in vec(turns(), 0..40),
        windows in select(&[0, 0, 1, 1, 2, 3, 9, LONE_EXPIRIES_MAX + 9][..]),
        after in vec(turns(), 0..40),
    ) {
        let (mut replicas, mut owes, expire) = (Replicas::default(), [false; 3], format!("PEXPIRE k {WINDOW_MS}"));
        // Replica 1 hears of these windows, and is not heard.
        let window = [(0, Event::Nothing, WINDOW_MS), (0, Event::Nothing, 0), (1, Event::Prompt(0), WINDOW_MS), (1, Event::Nothing, 0)];
        let alone: Vec<Turn> = window.iter().cycle().take(window.len() * windows).cloned().collect();
        for turn @ (at, ..) in alone.iter().chain(&before).chain(&alone).chain(&after) {
            replicas.meet(turn);
            let reply = replicas.run(*at, if owes[*at] { &expire } else { "INCR k" });
            owes[*at] = !owes[*at] && reply == Frame::Integer(1);
            prop_assert!(replicas.states[*at].encode().len() < 4_000);
        }
        (0..3).filter(|at| owes[*at]).for_each(|at| _ = replicas.run(at, &expire));
        prop_assert_eq!(value(&replicas.heal(), replicas.now_ms() + WINDOW_MS), None);
    }
}

fn play(script: &str) -> String {
    Replicas::default().play(script)
}

#[test]
fn a_late_increment_counts_in_no_later_window() {
    let windows = "0 INCR k; 0 PEXPIRE k 50; wait; ".repeat(LONE_EXPIRIES_MAX + 9);
    let late = "0 INCR k; heal; 0 PEXPIRE k 50; 1 INCRBY k 7; wait";
    assert_eq!(play(&format!("{windows}{late}; {windows}0 INCR k; 0 PEXPIRE k 50")), "1 expiring");
    assert_eq!(play(&format!("{windows}{late}; {windows}0 DEL k")), "none");
}

#[test]
fn a_throttle_that_each_login_deletes_keeps_its_expiry_and_one_entry() {
    let (mut replicas, logins) = (Replicas::default(), "; 0 INCR k; 0 PEXPIRE k 9000; 0 DEL k".repeat(300));
    replicas.play(&format!("wait{logins}"));
    assert_eq!(replicas.states[0].dots().count(), 1);
    assert_eq!(replicas.play(&format!("0 INCR k; heal; 1 INCRBY k 7{logins}")), "7 expiring");
}

#[test]
fn of_two_sets_in_one_millisecond_the_same_gives_value_and_expiry() {
    for (one, other) in [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)] {
        let mut replicas = Replicas::default();
        replicas.run(one, "SET k a PX 50");
        replicas.run(other, "SET k b");
        assert!(matches!(&*replicas.play("heal"), "a expiring" | "b endless"));
    }
}

#[test]
fn the_entries_that_0_4_0_needs_are_bounded_and_go_with_the_first_window_after_the_upgrade() {
    let mut replicas = Replicas { is_beside_0_4_0: true, ..Replicas::default() };
    replicas.play(&("0 INCR k; 0 PEXPIRE k 50; wait; ".repeat(300) + "0 INCR k"));
    assert_eq!(replicas.states[0].dots().count(), LONE_EXPIRIES_MAX + 2);
    assert_eq!(reap::reaped(&replicas.states[0], 0, Incarnation(1)).dots().count(), 2);
    replicas.is_beside_0_4_0 = false;
    assert_eq!(replicas.play("1 INCRBY k 7; 0 PEXPIRE k 50; wait; 0 INCR k"), "1 endless");
    replicas.play("0 INCR k");
    assert_eq!(expiries(&replicas.states[0]).len(), 2);
}

#[test]
fn the_parts_of_a_key_of_0_4_0_end_together_from_its_next_write_on() {
    let mut replicas = Replicas { is_beside_0_4_0: true, ..Replicas::default() };
    replicas.play("0 HSET k a 1; 0 PEXPIRE k 900; 1 HSET k b 2; 1 PEXPIRE k 50");
    replicas.is_beside_0_4_0 = false;
    assert_eq!(replicas.clone().play("wait"), "a1 expiring");
    assert_eq!(replicas.play("0 HSET k c 3; wait"), "a1 b2 c3 expiring");
}

/// Otherwise a logout could be undone by a touch, and an old window would count in the next.
#[test]
fn as_an_exception_a_delete_or_a_real_write_ends_what_another_side_has_prolonged() {
    let prolonged = "0 HSET k a 1; 0 PEXPIRE k 50; heal; 1 PEXPIRE k 900; wait";
    assert_eq!(play(&format!("{prolonged}; 0 PEXPIRE k 900")), "a1 expiring");
    assert_eq!(play(&format!("{prolonged}; 0 DEL k")), "none");
    assert_eq!(play(&format!("{prolonged}; 0 HSET k b 2")), "b2 endless");
}

/// Otherwise those increments would be left without an expiry.
#[test]
fn as_an_exception_an_expiry_ends_what_another_side_has_added_after_it() {
    assert_eq!(play("0 INCR k; heal; 0 PEXPIRE k 50; wait; 1 INCR k"), "none");
    assert_eq!(play("0 SADD k a; 1 SADD k b; 0 PEXPIRE k 50; wait; 1 SADD k c"), "none");
}

/// Otherwise a delete would remove a write that it has not seen.
#[test]
fn as_an_exception_a_loser_returns_if_its_winner_is_deleted_before_they_meet() {
    let mut replicas = Replicas::default();
    replicas.run(0, "SET k old");
    replicas.elapsed_ms += 1;
    replicas.run(1, "SET k new");
    replicas.meet(&(0, Event::Prompt(1), 1));
    assert_eq!(replicas.run(0, "GET k"), Frame::Bulk("new".into()));
    assert_eq!(replicas.play("1 DEL k"), "old endless");
}

/// No expiry was ever acknowledged, so the key looks like a counter that is meant to last.
#[test]
fn as_an_exception_a_counter_that_is_deleted_before_its_expire_may_be_left_without_one() {
    assert_eq!(play("0 INCR k; heal; 1 INCR k; 0 DEL k; 0 PEXPIRE k 50"), "1 endless");
    assert_eq!(play("0 INCR k; heal; 1 INCR k; 1 PEXPIRE k 50 NX; 0 DEL k; 0 PEXPIRE k 50 NX"), "1 expiring");
}

/// The same happens if its `EXPIRE` comes just after the expiry that it had from the deleted counter.
#[test]
fn as_an_exception_a_counter_loses_an_expiry_that_it_had_only_from_a_deleted_one() {
    let mut replicas = Replicas::default();
    replicas.run(0, "SET k 1 PX 50");
    replicas.meet(&(2, Event::Prompt(0), 10));
    replicas.run(0, "DEL k");
    replicas.elapsed_ms += 39;
    replicas.run(1, "INCR k");
    replicas.meet(&(1, Event::Prompt(2), 2));
    assert_eq!(replicas.play("1 PEXPIRE k 50"), "1 endless");
}

/// Otherwise the last holder of a lock could prolong or shorten that of the next.
#[test]
fn as_an_exception_an_expiry_goes_with_the_value_that_another_side_has_replaced() {
    assert_eq!(play("0 SET k a PX 50; heal; 0 SET k b PX 50; 1 PEXPIRE k 9000; wait"), "none");
    assert_eq!(play("0 SET k a; heal; 0 SET k b; 1 PEXPIRE k 50; wait"), "b endless");
}

#[test]
fn a_key_that_begins_anew_is_free_of_all_expiries_up_to_its_last() {
    assert_eq!(play("1 HSET k a 1; 1 PEXPIRE k 50; 0 SET k x PX 50; 0 DEL k; 0 HSET k b 2; wait"), "a1 b2 endless");
}
