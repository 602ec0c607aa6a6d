//! Scripts for what reads and forwards may leave out. Source: docs/design.md, Batched reads.

use std::collections::BTreeSet;

use driftkv_core::effect::{Put, Reply};
use driftkv_core::id::Key;
use driftkv_core::layout::{Duty, Edit, Order};
use driftkv_core::message::Message;
use driftkv_core::redis::{Frame, Outcome};

use super::{attempt, expect_shown, row, run};
use crate::invariants::Invariant;
use crate::invariants::redis::model::transaction;
use crate::run::scenes::scenes;
use crate::run::stage::Stage;
use crate::world::buckets::BUCKET;
use crate::world::{PARTITIONS, incarnation, member};

scenes! {
    a_read_waits_for_the_layout_but_for_no_other_key: Three,
    two_increments_share_a_batch: Three,
    increments_of_a_hot_key_share_a_read: Three,
    a_first_owner_stops_during_a_batched_read: Three,
    a_row_changes_during_a_batched_read: Four,
    a_digest_is_under_way_during_a_handover: Three,
    a_forward_arrives_again_after_a_restart: Three,
}

/// Sends a transaction with the usual quorums, and does not wait.
fn post(stage: &mut Stage, node: usize, text: &str) {
    let put = Put::of_transaction(stage.map.clone(), &transaction(text), stage.put().request);
    stage.post(node, &put);
}

fn expect_count(stage: &mut Stage, count: i64) {
    let (answer, expected) = (stage.answer(), Outcome::Ran(vec![Frame::Integer(count)]));
    let is_exact = matches!(&answer, Some(Ok(Reply::Redis { outcome, .. })) if *outcome == expected);
    stage.expect(Invariant::RepliesAreExact, is_exact, &format!("the reply is {count}, and it is {answer:?}"));
}

fn a_read_waits_for_the_layout_but_for_no_other_key(stage: &mut Stage) {
    let can_read = |stage: &mut Stage| matches!(stage.read(0, &stage.map.clone()), Some(Ok(_)));
    // The oracle knows only transactions that write.
    stage.world.judge_mut().redis = None;
    run(stage, 0, "SET s");
    stage.world.stall_disk(0);
    let other = Put::of_transaction(Key::redis(BUCKET.as_bytes(), "k1"), &transaction("SET t"), stage.put().request);
    stage.write(1, &other);
    let has_read = can_read(stage);
    stage.expect(Invariant::EveryRequestEnds, has_read, "the unsynced write of another key delays no read");
    // This is how large keys are read.
    let reads = Put::of_reads(stage.map.clone(), &transaction("GET"), stage.put().request);
    let has_read = (0..2).any(|_| matches!(stage.send(0, &reads), Some(Ok(_))));
    stage.expect(Invariant::EveryRequestEnds, has_read, "nor does it delay a transaction that only reads");
    let (newcomer, version) = (stage.world.add_machine(), stage.world.layout_version(0));
    stage.world.propose(1, Order { newcomers: vec![member(newcomer)], ..Order::default() });
    stage.wait_until("the node adopts the layout", |stage| stage.world.layout_version(0) > version);
    let has_read = can_read(stage);
    stage.expect(Invariant::NothingUnsyncedShows, !has_read, "no read rests on an unsynced layout");
    stage.world.end_stall(0);
}

fn two_increments_share_a_batch(stage: &mut Stage) {
    let first = row(stage)[0];
    run(stage, first, "INCRBY 1");
    post(stage, first, "INCRBY 4");
    post(stage, first, "INCRBY 16");
    expect_count(stage, 21);
}

/// The last one arrives after the questions have left, so their answers may lack a write that it must see.
fn increments_of_a_hot_key_share_a_read(stage: &mut Stage) {
    let first = row(stage)[0];
    run(stage, first, "INCRBY 1");
    stage.world.slow_disk(first, 50);
    post(stage, first, "INCRBY 4");
    stage.wait(15);
    stage.world.record(|message| matches!(message, Message::Fetch(_)));
    stage.world.lag(first, 20, |message| matches!(message, Message::FetchReply(_)));
    post(stage, first, "INCRBY 16");
    post(stage, first, "INCRBY 64");
    stage.wait(5);
    post(stage, first, "INCRBY 256");
    expect_count(stage, 341);
    let op = |message: &Message| if let Message::Fetch(fetch) = message { fetch.op } else { 0 };
    let reads = BTreeSet::from_iter(stage.world.recorded.iter().map(|it| op(&it.envelope.message))).len();
    stage.expect(Invariant::HonestQuorums, reads == 2, &format!("three increments make two reads, not {reads}"));
}

/// The clock of the first owner stands still, so that its read stays in the batch.
fn a_first_owner_stops_during_a_batched_read(stage: &mut Stage) {
    let row = row(stage);
    run(stage, row[0], "INCRBY 1");
    stage.world.stop_clock(row[0]);
    stage.world.lag(row[0], 100, |message| matches!(message, Message::FetchBatchReply { .. }));
    post(stage, row[0], "INCRBY 4");
    stage.wait(5);
    stage.world.begin_stop(row[0]);
    stage.wait(10);
    let is_exact = run(stage, row[1], "INCRBY 16") == Some(Outcome::Ran(vec![Frame::Integer(21)]));
    stage.expect(Invariant::RepliesAreExact, is_exact, "the next owner counts on from the last increment");
    stage.world.stop(row[0]);
    stage.world.start(row[0]);
}

fn a_row_changes_during_a_batched_read(stage: &mut Stage) {
    let row = row(stage);
    let leave = Edit { incarnation: incarnation(row[1]), duty: Some(Duty::Leave), ..Edit::default() };
    stage.world.record(|message| matches!(message, Message::FetchBatchReply { .. }));
    stage.world.lose(row[1], |message| matches!(message, Message::FetchBatchReply { .. }));
    stage.world.stop_clock(row[1]);
    post(stage, row[1], "SET s");
    stage.wait(10);
    stage.world.propose(row[0], Order::from(leave));
    stage.wait_until("the row changes", |stage| stage.world.facts().layout.since(stage.map.partition(PARTITIONS)) > 1);
    stage.wait(20);
    let answers = stage.world.recorded.pop();
    stage.expect(Invariant::EveryRequestEnds, answers.is_some(), "the read is batched");
    stage.world.record(|message| matches!(message, Message::Fetch(_)));
    answers.into_iter().for_each(|answers| stage.world.deliver_again(answers));
    stage.answer();
    stage.expect(Invariant::MembersKeepTheRules, !stage.world.recorded.is_empty(), "the write reads anew");
}

/// The next first owner misses the last increment of the old one. The third owner gets it after it has given its digest.
fn a_digest_is_under_way_during_a_handover(stage: &mut Stage) {
    let [old, next, third] = row(stage)[..] else { return };
    // From this reply, the third owner learns the time of the next.
    stage.world.stop(old);
    stage.wait(100);
    run(stage, third, "INCRBY 1");
    stage.world.start(old);
    stage.heal();
    run(stage, old, "INCRBY 256");
    stage.world.lose(next, |message| matches!(message, Message::Replicate(_) | Message::TreeKeys { .. }));
    stage.world.lag(third, 20, |message| matches!(message, Message::Replicate(_)));
    stage.world.lag(next, 220, |message| matches!(message, Message::Forward { .. }));
    post(stage, old, "INCRBY 4");
    stage.wait(5);
    stage.world.begin_stop(old);
    stage.wait(5);
    post(stage, third, "INCRBY 16");
    let forwarded = stage.token;
    stage.wait(30);
    // This begins the round of the next owner, which refuses it meanwhile.
    attempt(stage, next, &transaction("INCRBY 64"), 1);
    stage.token = forwarded;
    expect_count(stage, 277);
    stage.token += 1;
    stage.world.stop(old);
    stage.world.start(old);
    stage.heal();
}

/// The increment is covered by then, and has no dedup record.
fn a_forward_arrives_again_after_a_restart(stage: &mut Stage) {
    let row = row(stage);
    // The very first process of a script has the nonce 0, which stands for any process.
    stage.world.restart(row[0]);
    stage.heal();
    stage.world.record(|message| matches!(message, Message::Forward { .. }));
    run(stage, row[1], "INCRBY 1");
    run(stage, row[0], "INCRBY 4");
    run(stage, row[0], "SET 16");
    stage.world.restart(row[0]);
    stage.heal();
    run(stage, row[0], "INCRBY 64");
    let forward = stage.world.recorded.pop();
    stage.expect(Invariant::EveryRequestEnds, forward.is_some(), "the first increment is forwarded");
    forward.into_iter().for_each(|forward| stage.world.deliver_again(forward));
    stage.wait(50);
    expect_shown(stage, (Invariant::OneRequestOneWrite, "string 80"));
}
