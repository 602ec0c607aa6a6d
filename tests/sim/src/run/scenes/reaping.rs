//! Scripts for the reaping of plain keys. Source: docs/design.md, Reaping.

use driftkv_core::effect::{Intent, Put, Reply, Write};
use driftkv_core::message::{Message, Purpose};

use crate::invariants::Invariant;
use crate::run::stage::Stage;
use crate::world::network::Cut;

scenes! {
    a_round_meets_the_batched_read_of_a_put: PlainFour,
    a_repair_crosses_each_drop: PlainFour,
    a_fallback_confirms_the_retry_of_a_put_whose_writer_was_reaped: PlainFour,
    a_rolled_back_disk_keeps_a_reaped_value: PlainFour,
}

/// Each refused repair pauses the reaping of its key. These pauses must not get longer and longer.
fn a_repair_crosses_each_drop(stage: &mut Stage) {
    let ([owner, _, late], _) = stage.roles();
    stage.world.record(|message| matches!(message, Message::Replicate(it) if it.purpose != Purpose::Put));
    stage.world.lose(late, |message| matches!(message, Message::Replicate(it) if it.purpose == Purpose::Put));
    stage.overwrite(owner);
    stage.wait_until("a repair is sent", |stage| !stage.world.recorded.is_empty());
    let Some(repair) = stage.world.recorded.pop() else { return };
    stage.heal();
    stage.delete_and_reap(owner);
    for _ in 0..6 {
        let began = stage.world.now;
        stage.world.deliver_again(repair.clone());
        stage.overwrite(owner);
        stage.delete_and_reap(owner);
        let took_ms = began.until(stage.world.now);
        let what = format!("reaping pauses for 400 to 2,000 ms, not for {took_ms}");
        stage.expect(Invariant::ReplicasConverge, (400..2_000).contains(&took_ms), &what);
    }
}

/// The fallback gets the present state, which no longer names that put. It counts nevertheless.
fn a_fallback_confirms_the_retry_of_a_put_whose_writer_was_reaped(stage: &mut Stage) {
    let (owners @ [first, _, last], _) = stage.roles();
    let [put, ..] = owners.map(|owner| stage.overwrite(owner));
    stage.wait_until("two writers are reaped", |stage| owners.iter().all(|it| stage.state(*it).writer_count() == 1));
    stage.world.isolate(first, Cut::Broken);
    stage.wait(20);
    let answer = stage.retry(last, &Put { w: 3, ..put });
    let counts = matches!(&answer, Some(Ok(Reply::Put { was_applied: true, achieved, .. })) if achieved.fallbacks == 1);
    stage.expect(Invariant::RetriesAreRecognised, counts, &format!("the fallback confirms the retry: {answer:?}"));
}

/// Until the fence halts it, the node merges new states with that value. It shows it to nobody.
fn a_rolled_back_disk_keeps_a_reaped_value(stage: &mut Stage) {
    let ([owner, _, node], _) = stage.roles();
    stage.overwrite(owner);
    stage.world.restart(node);
    stage.wait(1_000);
    stage.delete_and_reap(owner);
    stage.roll_back(node);
    stage.world.lose(node, |message| matches!(message, Message::FenceAnswer { .. }));
    stage.world.start(node);
    stage.wait(300);
    stage.overwrite(owner);
    stage.wait_until("the disk has both values", |stage| stage.state(node).live_count(0) == 2);
    for asked in [node, owner] {
        stage.read(asked, &stage.plain.clone());
    }
}

/// The clock of the coordinator stands still, so that its read stays in the batch.
fn a_round_meets_the_batched_read_of_a_put(stage: &mut Stage) {
    let (owners, put) = (stage.world.owners(0, &stage.plain), Put { r: 0, w: 0, ..stage.put() });
    let [other, _, slow] = owners[..] else { return };
    stage.world.lose(slow, |message| matches!(message, Message::FetchBatchReply { .. }));
    stage.overwrite(other);
    let delete = Put { write: Write::value(None), r: 0, w: 0, ..stage.put() };
    stage.world.lose(slow, |message| matches!(message, Message::Reap(_)));
    stage.write(other, &delete.with_intent(Intent::OverwriteAll));
    stage.wait(1_000);
    stage.world.stop_clock(slow);
    stage.post(slow, &put.with_intent(Intent::OverwriteAll));
    stage.wait(20);
    stage.world.heal();
    stage.wait(5_000);
    stage.expect(Invariant::NothingIsRevived, !stage.state(other).is_empty(), "the key is not reaped during the read");
}
