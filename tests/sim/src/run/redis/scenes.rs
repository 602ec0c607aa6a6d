//! Scripts for the rules of Redis keys. Most of them let the two sides of a cut write, and then read the result.
//! The oracle watches as in a random run, so each number in them is another power of four.
//! Source: docs/design.md, Redis keys.

pub(in crate::run) mod expiries;
pub(in crate::run) mod reads;

use bytes::Bytes;
use driftkv_core::effect::{Failure, Put, Reply};
use driftkv_core::layout::Order;
use driftkv_core::message::{Handover, Message};
use driftkv_core::redis::{Frame, Outcome, Snapshot, Transaction, Type};

use crate::invariants::Invariant::{self, ChangesStay, ExpiriesAreKept, LastWriteWins, RemovedForGood};
use crate::invariants::redis::model::transaction;
use crate::run::scenes::scenes;
use crate::run::stage::{REAP_AFTER_MS, Stage};
use crate::world::network::Cut;
use crate::world::{PARTITIONS, index, member};

scenes! {
    a_touch_does_not_undo_a_logout: Three,
    an_extension_keeps_the_key: Three,
    an_old_window_stays_out_of_the_next: Three,
    expired_fields_stay_out_of_a_new_hash: Three,
    an_increment_does_not_undo_an_expire: Three,
    a_reset_keeps_concurrent_increments: Three,
    a_text_hides_concurrent_increments: Three,
    two_first_hits_both_count: Three,
    the_newer_ttl_wins: Three,
    a_loser_stays_hidden: Three,
    an_add_survives_a_remove: Three,
    the_newer_type_shows: Three,
    a_write_of_a_large_key_covers_all_that_a_merge_has_hidden: Large,
    concurrent_pushes_all_stay: Three,
    both_sides_pop_one_element_and_lose_no_other: Three,
    the_newer_score_wins: Three,
    a_counter_does_not_lose_its_ttl: Three,
    an_increment_outlives_a_delete_but_not_its_ttl: Three,
    an_extension_does_not_revive_an_expired_count: Three,
    a_repeated_delete_meets_only_one_disk: Three,
    only_a_fallback_hears_a_read: Four,
    a_first_owner_stops_during_an_increment: Three,
    a_member_joins_while_a_first_owner_stops: Three,
    a_member_joins_after_a_first_owner_has_announced_its_stop: Three,
    a_first_owner_stops_before_it_has_heard_of_a_newcomer: Three,
    a_first_owner_stops_while_it_suspects_a_member: Three,
    a_slow_write_outlasts_two_restarts: Three,
    a_silent_cut_hides_the_first_owner_of_an_idle_key: Four,
    a_busy_limiter_goes_through_rollouts: Usual,
    a_leader_runs_out_of_time_after_its_write: Led,
    a_watched_key_changes_and_changes_back: Led,
    a_delete_arrives_after_its_retry_found_nothing: Led,
}

/// Nodes 0 and 1 are on one side of the cut, and node 2 is on the other.
const LEFT: usize = 0;
const RIGHT: usize = 2;
/// A step that lets each `PX 900` before it run out.
const EXPIRY: (usize, &str) = (LEFT, "");

/// Runs `before` everywhere, and then each step on its side of a cut. After the cut, the key must show `expected`.
fn split(stage: &mut Stage, before: &str, steps: &[(usize, &str)], expected: (Invariant, &str)) {
    if !before.is_empty() {
        run(stage, LEFT, before);
        stage.heal();
    }
    stage.world.isolate(RIGHT, Cut::Broken);
    stage.wait(20);
    for (node, text) in steps {
        if text.is_empty() { stage.wait(900) } else { drop(run(stage, *node, text)) }
    }
    stage.heal();
    expect_shown(stage, expected);
}

fn expect_shown(stage: &mut Stage, (invariant, expected): (Invariant, &str)) {
    let value = read(stage, LEFT).and_then(|read| read.value);
    let is_list = value.as_ref().is_some_and(|value| value.kind == Type::List);
    let field = |(name, field): (&Bytes, &Bytes)| {
        format!(" {}{}", if is_list { &[] } else { &name[..] }.escape_ascii(), field.escape_ascii())
    };
    let shown = value.map(|value| value.kind.name().to_owned() + &value.fields.iter().map(field).collect::<String>());
    let shown = shown.unwrap_or_else(|| "none".to_owned());
    stage.expect(invariant, shown == expected, &format!("the key shows {expected:?}, and it shows {shown:?}"));
}

/// Runs a transaction that needs no other node. Like a listener, it repeats what was refused for certain.
fn run(stage: &mut Stage, node: usize, text: &str) -> Option<Outcome> {
    let mut attempts = (0..10).filter_map(|_| attempt(stage, node, &transaction(text), 1));
    let outcome = attempts.find(|outcome| outcome.as_ref().err().is_none_or(Failure::maybe_applied));
    let what = format!("{text} succeeds, and it ends with {outcome:?}");
    stage.expect(Invariant::EveryRequestEnds, matches!(outcome, Some(Ok(_))), &what);
    outcome?.ok()
}

/// Sends a transaction once, and asks for `w` copies.
fn attempt(stage: &mut Stage, node: usize, transaction: &Transaction, w: u32) -> Option<Result<Outcome, Failure>> {
    let put = Put::of_transaction(stage.map.clone(), transaction, stage.put().request);
    match stage.send(node, &Put { r: w.min(1), w, ..put })? {
        Ok(Reply::Redis { outcome, .. }) => Some(Ok(outcome)),
        other => other.err().map(Err),
    }
}

/// The owners of the key, in the order in which they run its transactions.
fn row(stage: &Stage) -> Vec<usize> {
    let slots = stage.world.facts().layout.row(stage.map.partition(PARTITIONS));
    slots.iter().filter_map(|slot| slot.reader()).map(index).collect()
}

fn read(stage: &mut Stage, node: usize) -> Option<Snapshot> {
    let reply = stage.read(node, &stage.map.clone());
    let Some(Ok(Reply::Redis { outcome: Outcome::Read(read), .. })) = reply else {
        stage.expect(Invariant::EveryRequestEnds, false, "a read succeeds");
        return None;
    };
    Some(read)
}

fn a_touch_does_not_undo_a_logout(stage: &mut Stage) {
    split(stage, "SET s PX 9000", &[(RIGHT, "DEL"), (LEFT, "PEXPIRE 9000")], (RemovedForGood, "none"));
}

fn an_extension_keeps_the_key(stage: &mut Stage) {
    split(stage, "SET s PX 900", &[(LEFT, "PEXPIRE 9000"), EXPIRY], (ChangesStay, "string s"));
}

fn an_old_window_stays_out_of_the_next(stage: &mut Stage) {
    let steps = [(LEFT, "INCRBY 16"), EXPIRY, (RIGHT, "INCRBY 1")];
    split(stage, "SET 4 PX 900", &steps, (ExpiriesAreKept, "string 1"));
}

fn expired_fields_stay_out_of_a_new_hash(stage: &mut Stage) {
    let steps = [(LEFT, "HSET b 4"), EXPIRY, (RIGHT, "HSET c 16")];
    split(stage, "HSET a 1; PEXPIRE 900", &steps, (ExpiriesAreKept, "hash c16"));
}

fn an_increment_does_not_undo_an_expire(stage: &mut Stage) {
    split(stage, "INCRBY 1", &[(LEFT, "PEXPIRE 900"), (RIGHT, "INCRBY 4"), EXPIRY], (ExpiriesAreKept, "none"));
}

fn a_reset_keeps_concurrent_increments(stage: &mut Stage) {
    split(stage, "SET 16", &[(RIGHT, "INCRBY 1"), (LEFT, "SET 4")], (ChangesStay, "string 5"));
}

fn a_text_hides_concurrent_increments(stage: &mut Stage) {
    split(stage, "SET 16", &[(LEFT, "SET abc"), (RIGHT, "INCRBY 1")], (ChangesStay, "string abc"));
}

fn two_first_hits_both_count(stage: &mut Stage) {
    split(stage, "", &[(LEFT, "INCRBY 1"), (RIGHT, "INCRBY 4")], (ChangesStay, "string 5"));
}

fn the_newer_ttl_wins(stage: &mut Stage) {
    split(stage, "SET s", &[(LEFT, "PEXPIRE 9000"), (RIGHT, "PEXPIRE 900"), EXPIRY], (ExpiriesAreKept, "none"));
}

fn a_loser_stays_hidden(stage: &mut Stage) {
    split(stage, "", &[(LEFT, "SET old"), (RIGHT, "SET new PX 900"), EXPIRY], (LastWriteWins, "none"));
}

fn an_add_survives_a_remove(stage: &mut Stage) {
    split(stage, "SADD x", &[(RIGHT, "SADD x"), (LEFT, "SREM x")], (ChangesStay, "set x"));
}

fn a_write_of_a_large_key_covers_all_that_a_merge_has_hidden(stage: &mut Stage) {
    // The first attempt changes the layout.
    attempt(stage, LEFT, &transaction("HSET a one; HSET b two"), 1);
    stage.wait(300);
    let steps = [(LEFT, "HSET c three; HSET d four; HSET e five"), (RIGHT, "DEL; SADD x; SADD y")];
    split(stage, "HSET a six; HSET b seven", &steps, (LastWriteWins, "set x y"));
    split(stage, "", &[(LEFT, "SREM x"), (RIGHT, "SREM y")], (RemovedForGood, "none"));
}

fn concurrent_pushes_all_stay(stage: &mut Stage) {
    let steps = [(LEFT, "RPUSH b"), (RIGHT, "RPUSH c"), (LEFT, "RPUSH d"), (RIGHT, "LPUSH y"), (LEFT, "LPUSH x")];
    split(stage, "RPUSH a", &steps, (ChangesStay, "list x y a b c d"));
}

fn both_sides_pop_one_element_and_lose_no_other(stage: &mut Stage) {
    split(stage, "RPUSH a; RPUSH b", &[(LEFT, "LPOP"), (RIGHT, "LPOP; RPUSH c")], (ChangesStay, "list b c"));
}

fn the_newer_score_wins(stage: &mut Stage) {
    let steps = [(LEFT, "ZADD 64 x; ZADD 16 y"), (RIGHT, "ZADD 4 x")];
    split(stage, "ZADD 1 x", &steps, (LastWriteWins, "zset x4 y16"));
}

fn the_newer_type_shows(stage: &mut Stage) {
    split(stage, "", &[(LEFT, "SET s"), (RIGHT, "HSET a 1")], (ChangesStay, "hash a1"));
}

/// The increment on the right knows no time to live. The next window on the left must not cover the only one there is.
fn a_counter_does_not_lose_its_ttl(stage: &mut Stage) {
    let steps = [(LEFT, "PEXPIRE 900"), (RIGHT, "INCRBY 4"), EXPIRY, (LEFT, "INCRBY 16")];
    split(stage, "INCRBY 1", &steps, (ExpiriesAreKept, "string 16"));
}

fn an_increment_outlives_a_delete_but_not_its_ttl(stage: &mut Stage) {
    split(stage, "SET 16 PX 900", &[(LEFT, "DEL"), (RIGHT, "INCRBY 1"), EXPIRY], (ExpiriesAreKept, "none"));
}

/// The right side sees the first increment expire, while its writer on the left counts on.
fn an_extension_does_not_revive_an_expired_count(stage: &mut Stage) {
    stage.world.isolate(RIGHT, Cut::Broken);
    stage.wait(20);
    run(stage, LEFT, "INCRBY 1; PEXPIRE 900");
    stage.heal();
    let steps = [(LEFT, "INCRBY 4; PEXPIRE 9000"), EXPIRY, (RIGHT, "INCRBY 16")];
    split(stage, "", &steps, (RemovedForGood, "string 20"));
}

/// The second delete finds nothing to do, but the first one is on no other disk.
fn a_repeated_delete_meets_only_one_disk(stage: &mut Stage) {
    run(stage, LEFT, "SET s");
    stage.world.isolate(RIGHT, Cut::Broken);
    stage.wait(20);
    run(stage, RIGHT, "DEL");
    let again = attempt(stage, RIGHT, &transaction("DEL"), 2);
    stage.expect(
        Invariant::RepliesAreDurable,
        matches!(again, Some(Err(_))),
        "a delete with W=2 fails at a node that is alone",
    );
}

fn only_a_fallback_hears_a_read(stage: &mut Stage) {
    let ([owner, ..], fallback) = stage.roles();
    run(stage, owner, "SET s");
    stage.world.isolate(fallback, Cut::Broken);
    stage.wait(20);
    let has_read = matches!(stage.read_some(fallback, &stage.map.clone(), 1), Some(Ok(_)));
    let has_deleted = matches!(attempt(stage, fallback, &transaction("DEL"), 1), Some(Ok(_)));
    stage.expect(Invariant::OwnersAnswer, !has_read && !has_deleted, "a fallback alone answers nothing");
}

/// The old first owner still waits for the answers to its read when the next one is asked.
fn a_first_owner_stops_during_an_increment(stage: &mut Stage) {
    let row = row(stage);
    run(stage, row[0], "INCRBY 1");
    stage.world.lag(row[0], 60, |message| matches!(message, Message::FetchReply(_) | Message::FetchBatchReply { .. }));
    let slow = Put::of_transaction(stage.map.clone(), &transaction("INCRBY 4"), stage.put().request);
    stage.post(row[0], &slow);
    stage.wait(5);
    stage.world.begin_stop(row[0]);
    stage.wait(10);
    let is_exact = run(stage, row[1], "INCRBY 16") == Some(Outcome::Ran(vec![Frame::Integer(21)]));
    stage.expect(Invariant::RepliesAreExact, is_exact, "the next owner counts on from the last increment");
    stage.world.stop(row[0]);
    stage.world.start(row[0]);
}

fn a_member_joins_while_a_first_owner_stops(stage: &mut Stage) {
    join_during_a_stop(stage, false);
}

fn a_member_joins_after_a_first_owner_has_announced_its_stop(stage: &mut Stage) {
    join_during_a_stop(stage, true);
}

/// The stop takes long, and a forward to that node would be under way when it ends.
fn join_during_a_stop(stage: &mut Stage, is_answered: bool) {
    let (row, newcomer) = (row(stage), stage.world.add_machine());
    stage.wait(100);
    if !is_answered {
        stage.world.lose(row[0], |message| matches!(message, Message::Handover(Handover::Done { .. })));
    }
    stage.world.lose(row[0], |message| matches!(message, Message::Forward { .. }));
    stage.world.begin_stop(row[0]);
    stage.wait(10);
    stage.world.propose(row[1], Order { newcomers: vec![member(newcomer)], ..Order::default() });
    stage.wait_until("the newcomer serves", |stage| stage.world.is_serving(newcomer));
    stage.wait(30);
    run(stage, newcomer, "INCRBY 1");
    stage.world.stop(row[0]);
    stage.world.start(row[0]);
    stage.heal();
}

/// The member has missed one write, but it is healthy, and its forward would be under way when the stop ends.
fn a_first_owner_stops_while_it_suspects_a_member(stage: &mut Stage) {
    let row = row(stage);
    stage.world.lose(row[2], |message| matches!(message, Message::Replicate(_)));
    stage.world.lose(row[0], |message| matches!(message, Message::FenceAnswer { .. } | Message::Forward { .. }));
    run(stage, row[0], "INCRBY 1");
    stage.wait(300);
    stage.world.begin_stop(row[0]);
    stage.wait(30);
    run(stage, row[2], "INCRBY 4");
    stage.world.stop(row[0]);
    stage.world.start(row[0]);
    stage.heal();
}

/// One owner is down when it begins, and the other stops before it has answered.
fn a_slow_write_outlasts_two_restarts(stage: &mut Stage) {
    let row = row(stage);
    stage.world.stop(row[2]);
    stage.wait(20);
    run(stage, row[0], "INCRBY 1");
    stage.world.lose(row[1], |message| matches!(message, Message::Replicate(_)));
    let slow = Put::of_transaction(stage.map.clone(), &transaction("INCRBY 4"), stage.put().request);
    stage.post(row[0], &Put { r: 1, w: 2, ..slow });
    stage.wait(10);
    stage.world.start(row[2]);
    stage.wait_until("the first one is back", |stage| stage.world.is_serving(row[2]));
    stage.wait(10);
    stage.world.stop(row[1]);
    let has_succeeded = matches!(stage.answer(), Some(Ok(_)));
    stage.expect(Invariant::EveryRequestEnds, has_succeeded, "the owner that is back makes the quorum");
    stage.world.start(row[1]);
    stage.heal();
}

/// No request has run into the cut, so only the failure detector knows of it.
fn a_silent_cut_hides_the_first_owner_of_an_idle_key(stage: &mut Stage) {
    let (row, (_, fallback)) = (row(stage), stage.roles());
    for (here, there) in [row[0], fallback].into_iter().flat_map(|here| [(here, row[1]), (here, row[2])]) {
        stage.world.cut(here, there, Cut::Silent);
        stage.world.cut(there, here, Cut::Silent);
    }
    stage.wait(7_000);
    run(stage, row[2], "INCRBY 1");
}

/// Each restart leaves a writer and a baseline. The key is never idle.
fn a_busy_limiter_goes_through_rollouts(stage: &mut Stage) {
    // There are more writes than the oracle can tell apart.
    stage.world.judge_mut().redis = None;
    for window in (0..60).cycle().take(120) {
        let node = window % 3;
        let first = run(stage, node, "INCRBY 1");
        run(stage, node, "PEXPIRE 100");
        let is_new = first == Some(Outcome::Ran(vec![Frame::Integer(1)]));
        stage.expect(ExpiriesAreKept, is_new, "each window begins with 1");
        if window < 12 {
            stage.world.stop(node);
            stage.world.start(node);
        }
        stage.wait(REAP_AFTER_MS / 10);
        // Compaction begins only when the first owner has run for `reapAfter`.
        let (bytes, bytes_max) = (stage.state(0).encode().len(), if window < 30 { 5_000 } else { 2_000 });
        let what = format!("the key stays small, and it has {bytes} bytes in window {window}");
        stage.expect(Invariant::RecordsStaySmall, bytes <= bytes_max, &what);
    }
}

/// A listener would repeat a write that is refused for certain, and it would count twice.
fn a_leader_runs_out_of_time_after_its_write(stage: &mut Stage) {
    (0..3).for_each(|node| stage.world.lose(node, |message| matches!(message, Message::Replicate(_))));
    let outcome = attempt(stage, 0, &transaction("INCRBY 1"), 0);
    let is_unknown = matches!(outcome, Some(Err(failure)) if failure.maybe_applied());
    stage.expect(Invariant::RefusalsAreTrue, is_unknown, "the outcome is unknown");
}

fn a_watched_key_changes_and_changes_back(stage: &mut Stage) {
    let write = |stage: &mut Stage, text, watched| attempt(stage, 1, &Transaction { watched, ..transaction(text) }, 0);
    write(stage, "SET a", None);
    let watched = read(stage, 2).map(|read| read.version);
    write(stage, "SET other NX", None);
    let has_run = write(stage, "SET b", watched) == Some(Ok(Outcome::Ran(vec![Frame::OK])));
    stage.expect(Invariant::Linearizable, has_run, "a transaction runs if nothing has changed its key");
    write(stage, "SET a", None);
    let is_aborted = write(stage, "SET c", watched) == Some(Ok(Outcome::Aborted));
    stage.expect(Invariant::Linearizable, is_aborted, "a transaction does not run after a write to its key");
}

fn a_delete_arrives_after_its_retry_found_nothing(stage: &mut Stage) {
    let delete = Put::of_transaction(stage.map.clone(), &transaction("DEL"), stage.put().request);
    stage.retry(1, &delete);
    attempt(stage, 2, &transaction("SET s"), 0);
    stage.send(0, &delete);
    let is_kept = read(stage, 1).is_some_and(|read| read.value.is_some());
    stage.expect(Invariant::Linearizable, is_kept, "the delete does not run a second time");
}

/// The newcomer would forward to it until the very end, and not learn the outcome.
fn a_first_owner_stops_before_it_has_heard_of_a_newcomer(stage: &mut Stage) {
    let (row, newcomer) = (row(stage), stage.world.add_machine());
    stage.world.lag(row[0], 100, |message| matches!(message, Message::LayoutGive(_)));
    stage.world.propose(row[1], Order { newcomers: vec![member(newcomer)], ..Order::default() });
    stage.wait_until("the layout is chosen", |stage| stage.world.members().contains(&newcomer));
    stage.wait(20);
    stage.world.begin_stop(row[0]);
    stage.wait_until("it has finished", |stage| stage.world.has_finished(row[0]));
    let has_heard = stage.world.layout_version(row[0]) > Some(1);
    stage.expect(Invariant::RepliesAreExact, has_heard, "it ends only when it knows the newcomer");
    stage.world.stop(row[0]);
}
