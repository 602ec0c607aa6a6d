//! `INCRBYFLOAT` and `HINCRBYFLOAT`: their texts and errors, and how their increments merge.

use proptest::collection::vec;
use proptest::prelude::*;

use super::expiries::{Event, Replicas, turns};
use super::{START_MS, step, try_write};
use crate::base::feature::Feature;
use crate::base::id::Key;
use crate::data::causality::State;
use crate::data::needs::feature_needed;
use crate::data::redis::decimal::Decimal;
use crate::data::redis::{Frame, Interrupt, Transaction};

#[test]
fn sums_are_spelt_as_by_valkey() {
    for (old, amount, sum) in [
        ("0.1", "0.2", "0.3"),
        ("10.50", "-.5", "10"),
        ("5.0e3", "+2E2", "5200"),
        ("007", "1.", "8"),
        ("1", "-1.25", "-0.25"),
        ("-0", "-1e-30", "0"),
        ("0e999", "1.5e-17", "0.00000000000000002"),
        ("9007199254740991", "1.35e-05", "9007199254740991.0000135"),
    ] {
        let mut replicas = Replicas::default();
        replicas.run(0, &format!("SET k {old}"));
        let replies = [replicas.run(0, &format!("INCRBYFLOAT k {amount}")), replicas.run(0, "GET k")];
        assert_eq!(replies, [Frame::Bulk(sum.into()), Frame::Bulk(sum.into())]);
    }
}

#[test]
fn errors_are_those_of_valkey_or_name_the_limit() {
    let run = |lines: [&str; 2]| {
        let transaction = Transaction { steps: lines.map(step).into(), watched: None };
        try_write(&State::default(), &transaction, 1, START_MS).map(|mut ran| ran.replies.remove(1))
    };
    for (lines, error) in [
        (["SET k x", "INCRBYFLOAT k 1"], "value is not a valid float"),
        (["SET k 1", "INCRBYFLOAT k nan"], "value is not a valid float"),
        (["SET k 1", "INCRBYFLOAT k 1e99999"], "value is not a valid float"),
        (["SET k 1", "INCRBYFLOAT k +inf"], "increment would produce NaN or Infinity"),
        (["HSET k a x", "HINCRBYFLOAT k a 1"], "hash value is not a float"),
        (["SET k 1", "HINCRBYFLOAT k a "], "value is not a valid float"),
        (["SET k 1", "HINCRBYFLOAT k a inf"], "value is NaN or Infinity"),
        (["INCRBYFLOAT k 0.5", "INCR k"], "value is not an integer or out of range"),
    ] {
        assert_eq!(run(lines).unwrap(), Frame::error(error), "{lines:?}");
    }
    for old in ["SET k 1e300", "SET k 9007199254740992"] {
        assert!(matches!(run([old, "INCRBYFLOAT k 0.1"]), Err(Interrupt::Limit(why)) if why.contains("2^53")));
    }
}

#[test]
fn decimal_increments_merge_like_whole_ones() {
    let play =
        |script: &str| Replicas::default().play(&format!("0 INCRBYFLOAT k 0.75; heal; 0 INCRBYFLOAT k 0.5; {script}"));
    assert_eq!(play("1 DEL k"), "0.5 endless");
    assert_eq!(play("1 SET k 2.25"), "2.75 endless");
    assert_eq!(play("1 SET k text"), "text endless");
    assert_eq!(play("1 INCRBYFLOAT k 0.25; 1 INCR k"), "2.5 endless");
    assert_eq!(Replicas::default().play("0 SET k 1; heal; 0 SET k 1.5; 1 INCR k"), "1.5 endless");
}

#[test]
fn three_writers_in_step_stay_exact_with_and_without_compaction() {
    for event in [Event::Nothing, Event::Round] {
        let mut replicas = Replicas::default();
        for round in 1..300 {
            let shown = replicas.play("0 INCRBYFLOAT k 0.9; 1 INCRBYFLOAT k 0.9; 2 INCRBYFLOAT k 0.9");
            assert_eq!(shown, format!("{} endless", f64::from(27 * round) / 10.0));
            replicas.meet(&(0, event.clone(), 0));
        }
    }
}

#[test]
fn writers_that_take_turns_stay_exact() {
    let turns = "0 INCRBYFLOAT k 0.9; heal; 1 INCRBYFLOAT k 0.1; heal; ".repeat(300);
    assert_eq!(Replicas::default().play(&format!("{turns}heal")), "300 endless");
    assert_eq!(Replicas::default().play(&format!("{turns}2 DEL k; 0 INCRBYFLOAT k 0.9")), "0.9 endless");
}

#[test]
fn only_decimal_places_keep_release_0_4_0_away() {
    let (mut replicas, key) = (Replicas::default(), Key::redis(b"b", "k"));
    replicas.play("0 SET k 1.5 PX 50; wait; 0 INCR k; 0 PEXPIRE k 50; 0 DEL k; 1 INCR k");
    assert_eq!(feature_needed(&key, &replicas.heal()), None);
    replicas.play("0 INCRBYFLOAT k 1");
    assert_eq!(feature_needed(&key, &replicas.heal()), Some(Feature::FloatCounts));
    assert_eq!(feature_needed(&Key::map("b", "k"), &replicas.heal()), None);
}

proptest! {
    #[test]
    fn concurrent_increments_add_up_exactly_through_compaction(turns in vec((turns(), -999..3_000i32), 1..300)) {
        let mut replicas = Replicas::default();
        for (turn, thousandths) in &turns {
            replicas.meet(turn);
            replicas.run(turn.0, &format!("HINCRBYFLOAT k n {thousandths}e-3"));
        }
        let sum = f64::from(turns.iter().map(|(_, thousandths)| thousandths).sum::<i32>()) / 1_000.0;
        prop_assert_eq!(replicas.play("heal"), format!("n{sum} endless"));
    }

    #[test]
    fn a_text_has_the_value_that_a_float_has(text in "[-+]?[0-9]{0,22}\\.?[0-9]{0,22}([eE][-+]?[0-9]{0,2})?") {
        let float = text.parse::<f64>();
        match Decimal::parse(text.as_bytes()) {
            Ok(decimal) => {
                let (own, float) = (decimal.to_string().parse::<f64>().unwrap(), float.unwrap());
                prop_assert!((own - float).abs() <= 1e-17 + float.abs() * 1e-15);
            }
            Err(_) => prop_assert!(float.ok().is_none_or(|float| float.abs() >= 1e18)),
        }
    }
}
