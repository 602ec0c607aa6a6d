//! Scripts for the laws of expiries, for the rules that hold beside release 0.4.0, and for decimal places.
//! Source: docs/design.md, Expiries of Redis keys.

use driftkv_core::effect::Failure;
use driftkv_core::feature::{Feature, LEVEL};

use super::{EXPIRY, LEFT, RIGHT, attempt, expect_shown, run, split};
use crate::invariants::Invariant::{ChangesStay, CountedOnce, ExpiriesAreKept, RecordsStaySmall, RefusalsAreTrue};
use crate::invariants::redis::laws::entries;
use crate::invariants::redis::model::transaction;
use crate::run::scenes::scenes;
use crate::run::stage::{REAP_AFTER_MS, Stage};
use crate::world::network::Cut;

scenes! {
    two_new_hashes_end_by_the_newer_expiry: Three,
    a_hash_keeps_its_expiry_without_the_field_that_brought_it: Three,
    a_hash_that_has_lost_ends_with_the_winner: Three,
    a_window_that_nobody_has_seen_stays_out_of_the_next: Three,
    a_reset_gives_an_endless_counter_its_expiry: Three,
    a_plain_set_wins_against_an_older_expiry: Three,
    a_new_hash_does_not_inherit_the_expiry_of_a_deleted_one: Three,
    a_deleted_counter_keeps_its_expiry_through_compaction: Three,
    idle_commands_spare_a_prolonged_key: Three,
    an_increment_comes_late_after_300_windows: Three,
    a_counter_keeps_its_ttl_beside_0_4_0: Three,
    a_loser_stays_hidden_beside_0_4_0: Three,
    an_upgrade_changes_no_stored_key: Three,
    decimal_increments_add_up: Three,
    the_fractions_of_a_hundred_writers_are_combined: Three,
    decimal_increments_wait_for_the_upgrade: Three,
}

fn restart_right_at(stage: &mut Stage, level: u32) {
    stage.world.restart_at_level(RIGHT, level);
    stage.heal();
}

fn two_new_hashes_end_by_the_newer_expiry(stage: &mut Stage) {
    let steps = [(LEFT, "HSET a 1; PEXPIRE 900"), (RIGHT, "HSET b 4; PEXPIRE 9000"), EXPIRY];
    split(stage, "", &steps, (ExpiriesAreKept, "hash a1 b4"));
}

fn a_hash_keeps_its_expiry_without_the_field_that_brought_it(stage: &mut Stage) {
    two_new_hashes_end_by_the_newer_expiry(stage);
    run(stage, LEFT, "HDEL b");
    expect_shown(stage, (ExpiriesAreKept, "hash a1"));
}

fn a_hash_that_has_lost_ends_with_the_winner(stage: &mut Stage) {
    split(stage, "", &[(LEFT, "HSET a 1"), (RIGHT, "SET new PX 900"), EXPIRY], (ExpiriesAreKept, "none"));
}

fn a_window_that_nobody_has_seen_stays_out_of_the_next(stage: &mut Stage) {
    let steps = [(LEFT, "INCRBY 1; PEXPIRE 900"), EXPIRY, (RIGHT, "INCRBY 4; PEXPIRE 9000")];
    split(stage, "", &steps, (ExpiriesAreKept, "string 4"));
}

fn a_reset_gives_an_endless_counter_its_expiry(stage: &mut Stage) {
    split(stage, "INCRBY 1", &[(LEFT, "SET 4 PX 900"), (RIGHT, "INCRBY 16"), EXPIRY], (ExpiriesAreKept, "none"));
}

fn a_plain_set_wins_against_an_older_expiry(stage: &mut Stage) {
    split(stage, "", &[(LEFT, "SET old PX 900"), (RIGHT, "SET new"), EXPIRY], (ChangesStay, "string new"));
}

fn a_new_hash_does_not_inherit_the_expiry_of_a_deleted_one(stage: &mut Stage) {
    let steps = [(RIGHT, "HSET b 4"), (LEFT, "DEL"), (LEFT, "HSET c 16"), EXPIRY, EXPIRY, EXPIRY];
    split(stage, "HSET a 1; PEXPIRE 2700", &steps, (ChangesStay, "hash b4 c16"));
}

/// Only the end marker has the expiry, because the increment on the right has missed it.
fn a_deleted_counter_keeps_its_expiry_through_compaction(stage: &mut Stage) {
    run(stage, LEFT, "INCRBY 1");
    let steps = [(LEFT, "PEXPIRE 12000"), (LEFT, "DEL"), (RIGHT, "INCRBY 4")];
    split(stage, "", &steps, (ChangesStay, "string 4"));
    stage.wait(4 * REAP_AFTER_MS);
    expect_shown(stage, (ExpiriesAreKept, "none"));
}

fn idle_commands_spare_a_prolonged_key(stage: &mut Stage) {
    let steps = [(LEFT, "PEXPIRE 9000"), EXPIRY, (RIGHT, "PEXPIRE 9000"), (RIGHT, "HDEL a")];
    split(stage, "HSET a 1; PEXPIRE 900", &steps, (ChangesStay, "hash a1"));
}

/// Node 1 is down, so nothing is compacted.
fn an_increment_comes_late_after_300_windows(stage: &mut Stage) {
    // There are more writes than the oracle can tell apart.
    stage.world.judge_mut().redis = None;
    stage.world.stop(1);
    stage.wait(20);
    for window in 0..310 {
        run(stage, LEFT, "INCRBY 1");
        if window == 300 {
            stage.wait(100);
            stage.world.isolate(RIGHT, Cut::Broken);
            stage.wait(20);
            run(stage, RIGHT, "INCRBY 4");
        }
        run(stage, LEFT, "PEXPIRE 1");
        stage.expect(RecordsStaySmall, entries(&stage.state(LEFT)).count() <= 2, "the key has at most two expiries");
    }
    run(stage, LEFT, "INCRBY 16");
    stage.world.start(1);
    stage.heal();
    expect_shown(stage, (ExpiriesAreKept, "string 16"));
}

fn a_counter_keeps_its_ttl_beside_0_4_0(stage: &mut Stage) {
    restart_right_at(stage, Feature::Redis.level());
    super::a_counter_does_not_lose_its_ttl(stage);
}

fn a_loser_stays_hidden_beside_0_4_0(stage: &mut Stage) {
    restart_right_at(stage, Feature::Redis.level());
    super::a_loser_stays_hidden(stage);
}

/// By the joint rule, the key would have ended with its newer field.
fn an_upgrade_changes_no_stored_key(stage: &mut Stage) {
    restart_right_at(stage, Feature::Redis.level());
    split(stage, "", &[(LEFT, "HSET a 1"), (RIGHT, "HSET b 4; PEXPIRE 900"), EXPIRY], (ChangesStay, "hash a1"));
    restart_right_at(stage, LEVEL);
    expect_shown(stage, (ChangesStay, "hash a1"));
}

fn decimal_increments_add_up(stage: &mut Stage) {
    // The oracle knows only whole numbers.
    stage.world.judge_mut().redis = None;
    // The first fraction of a cluster needs a majority.
    run(stage, LEFT, "INCRBYFLOAT 0.5");
    stage.heal();
    let steps = [(LEFT, "INCRBYFLOAT 0.99"), (RIGHT, "INCRBYFLOAT 0.001")].repeat(100);
    split(stage, "SET 0.2", &steps, (CountedOnce, "string 99.3"));
    stage.wait_until("the counts are combined", |stage| {
        stage.state(LEFT).dots().filter(|(_, payload)| payload.value.is_some()).count() == 3
    });
    expect_shown(stage, (CountedOnce, "string 99.3"));
}

/// Each restart makes a new writer.
fn the_fractions_of_a_hundred_writers_are_combined(stage: &mut Stage) {
    stage.world.judge_mut().redis = None;
    for _ in 0..100 {
        run(stage, LEFT, "INCRBYFLOAT 0.99");
        (0..3).for_each(|node| stage.world.restart(node));
        stage.wait_until("all serve", |stage| (0..3).all(|node| stage.world.is_serving(node)));
        stage.wait(20);
    }
    stage.wait_until("the counts are combined", |stage| {
        stage.state(LEFT).dots().filter(|(_, payload)| payload.value.is_some()).count() == 2
    });
    expect_shown(stage, (CountedOnce, "string 99"));
}

fn decimal_increments_wait_for_the_upgrade(stage: &mut Stage) {
    stage.world.judge_mut().redis = None;
    restart_right_at(stage, Feature::Redis.level());
    let outcome = attempt(stage, LEFT, &transaction("INCRBYFLOAT 0.1"), 1);
    let is_refused = matches!(outcome, Some(Err(Failure::InvalidArgument(why))) if why.contains("upgrade"));
    stage.expect(RefusalsAreTrue, is_refused, "the command is refused");
    restart_right_at(stage, LEVEL);
    run(stage, LEFT, "INCRBYFLOAT 0.1");
    expect_shown(stage, (CountedOnce, "string 0.1"));
}
