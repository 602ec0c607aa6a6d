//! Scripts for the rules of maps that matter only after several accidents in a row. Each must pass as it is, and
//! `make planted` shows that it fails without its rule.
//! Source: docs/design.md, Maps.

use driftkv_core::causality::{Kind, Patch};
use driftkv_core::effect::{Intent, Put, Reply, Write};
use driftkv_core::feature::Feature;
use driftkv_core::layout::{Duty, Edit, Member, Order};
use driftkv_core::map::{self, Content};
use driftkv_core::message::{Message, Move, Reap};

use super::clients::Wish;
use crate::invariants::Invariant;
use crate::run::scenes::scenes;
use crate::run::stage::{REAP_AFTER_MS, Stage};
use crate::world::network::Cut;
use crate::world::{PARTITIONS, incarnation, index, member};

mod busy;
mod damage;
mod limits;
mod order;
mod watches;
use busy::{
    a_busy_map_goes_through_rollouts, a_busy_map_has_a_young_provisional, a_busy_map_is_empty_for_a_moment,
    a_cut_interrupts_a_pause, a_map_is_always_being_read, a_pause_is_too_short_for_its_round,
    a_pause_meets_updates_on_slow_links, a_reader_is_downgraded_after_its_grant, only_retries_count_between_rollouts,
};
use damage::{
    a_backup_with_a_damaged_record_is_restored, a_damaged_remove_meets_a_stale_owner, a_move_meets_a_damaged_record,
    a_record_is_healed_after_a_round_that_it_missed, a_stand_in_is_asked_for_a_damaged_owner,
    a_writer_counts_on_after_a_merge,
};
use limits::{
    a_merged_map_is_imported, a_retry_follows_many_old_provisionals, copies_of_different_ages_are_restored,
    full_disks_get_a_new_leader, only_the_leader_has_space_for_a_put, two_imports_miss_each_other,
};
use order::{
    a_first_attempt_follows_a_cut_and_restarts, a_first_attempt_is_held_up_in_its_read,
    a_first_attempt_reaches_the_next_leader, a_follower_misses_a_write_but_hears_its_leader,
    a_later_write_arrives_during_the_read_of_a_first_attempt, one_side_of_a_cut_puts_very_often,
    two_updates_put_the_same_fields,
};
use watches::{a_watch_arrives_during_a_slow_read, a_watched_change_reaches_only_one_owner};

scenes! {
    a_slow_clock_replaces_the_winner: Three,
    a_member_is_one_release_behind: Three,
    a_plain_put_names_a_map: Three,
    a_remove_is_retried_after_a_put: Three,
    a_retry_crosses_a_long_cut: Three,
    a_fallback_is_asked_again_after_its_handoff: Four,
    only_a_fallback_has_the_first_attempt: Four,
    a_first_attempt_reaches_a_fallback_after_the_round: Four,
    late_attempts_reach_the_fallback_that_took_their_retry: Four,
    two_retries_miss_each_other: Three,
    a_crash_loses_two_increments: Three,
    two_writers_meet_an_old_provisional: Three,
    an_update_removes_and_counts_one_name: Hintless,
    a_move_brings_the_dedup_record_after_the_provisional: Hintless,
    a_reader_counts_between_grant_and_drop: Three,
    a_reader_removes_between_grant_and_drop: Three,
    a_fallback_counts_between_grant_and_drop: Four,
    a_reader_misses_the_end_of_a_baseline: Three,
    a_stand_in_is_asked_for_a_damaged_owner: Four,
    a_damaged_remove_meets_a_stale_owner: Three,
    a_backup_with_a_damaged_record_is_restored: Three,
    a_writer_counts_on_after_a_merge: Three,
    a_move_meets_a_damaged_record: Three,
    a_record_is_healed_after_a_round_that_it_missed: Three,
    a_first_attempt_follows_a_cut_and_restarts: Hintless,
    a_first_attempt_reaches_the_next_leader: Led,
    a_follower_misses_a_write_but_hears_its_leader: Led,
    a_first_attempt_is_held_up_in_its_read: Three,
    a_later_write_arrives_during_the_read_of_a_first_attempt: Hintless,
    two_updates_put_the_same_fields: Three,
    one_side_of_a_cut_puts_very_often: Three,
    a_retry_follows_many_old_provisionals: Three,
    two_imports_miss_each_other: Three,
    a_merged_map_is_imported: Limited,
    copies_of_different_ages_are_restored: Three,
    full_disks_get_a_new_leader: Led,
    only_the_leader_has_space_for_a_put: Led,
    a_busy_map_goes_through_rollouts: Usual,
    a_busy_map_has_a_young_provisional: Four,
    a_busy_map_is_empty_for_a_moment: Three,
    a_cut_interrupts_a_pause: Three,
    a_map_is_always_being_read: Usual,
    a_pause_is_too_short_for_its_round: Usual,
    a_pause_meets_updates_on_slow_links: Usual,
    a_reader_is_downgraded_after_its_grant: Usual,
    only_retries_count_between_rollouts: Usual,
    a_watched_change_reaches_only_one_owner: Four,
    a_watch_arrives_during_a_slow_read: Four,
    a_full_patch_overtakes_an_update: Large,
    only_a_lagging_replica_shows_the_retry: Large,
    the_source_of_a_full_patch_stops: Large,
    the_source_of_a_full_patch_stands_still: Large,
    a_write_at_a_leaving_member_misses_its_successor: Three,
    a_patch_arrives_after_its_sender_has_stopped: Large,
}

/// The first value would lose against the second. So it must also lose against the successor of that one.
fn a_slow_clock_replaces_the_winner(stage: &mut Stage) {
    stage.world.jump_clock(1, 900);
    stage.world.jump_clock(2, 600);
    cut_off(stage, 2);
    let puts = [(); 3].map(|()| stage.put());
    [2, 1, 0].into_iter().zip(&puts).for_each(|(node, put)| drop(stage.send(node, put)));
    stage.heal();
    let read = stage.read(0, &stage.plain.clone());
    let wins = matches!(read, Some(Ok(Reply::Get { siblings, .. })) if siblings.iter().map(|p| p.value.as_ref()).eq([puts[2].write.bytes()]));
    stage.expect(Invariant::LastWriteWins, wins, "the successor of the winner wins");
}

/// Such a member reads values that expire, and reaps. It reads neither maps nor times.
fn a_member_is_one_release_behind(stage: &mut Stage) {
    stage.world.restart_at_level(2, Feature::Reaping.level());
    stage.wait(300);
    let (put, update) = (stage.put(), stage.update(&[(0, Wish::Add)]));
    stage.send(0, &Put { ttl_ms: None, ..put });
    let read = stage.read(1, &stage.plain.clone());
    let is_plain =
        matches!(read, Some(Ok(Reply::Get { siblings, .. })) if siblings.iter().map(|p| &p.kind).eq([&Kind::Plain]));
    stage.expect(Invariant::LastWriteWins, is_plain, "the value has no time");
    let is_refused = matches!(stage.send(0, &update), Some(Err(_)));
    stage.expect(Invariant::EveryMemberReadsIt, is_refused, "an update is refused");
    // A round needs the stamps of all members, and the run ends only when the key is reaped.
    let delete = Put { write: Write::value(None), ..stage.put() }.with_intent(Intent::OverwriteAll);
    stage.send(0, &delete);
}

fn a_plain_put_names_a_map(stage: &mut Stage) {
    stage.change(0, Wish::Add);
    let put = Put { key: stage.map.clone(), ..stage.put() }.with_intent(Intent::OverwriteAll);
    stage.send(1, &put);
}

fn a_remove_is_retried_after_a_put(stage: &mut Stage) {
    stage.change(0, Wish::Put);
    let remove = stage.change(0, Wish::Remove);
    stage.change(1, Wish::Put);
    stage.retry(0, &remove);
    let stays = !map::entries(&stage.state(0), 0).is_empty();
    stage.expect(Invariant::RetriesAreRecognised, stays, "the retry of a remove leaves a newer field");
}

/// A provisional increment does not grow old while a member is away, because that may have the first attempt.
fn a_retry_crosses_a_long_cut(stage: &mut Stage) {
    cut_off(stage, 0);
    let first = stage.change(0, Wish::Add);
    stage.change(0, Wish::Add);
    stage.retry(1, &first);
    stage.wait(3 * REAP_AFTER_MS);
    stage.change(1, Wish::Add);
    stage.heal();
    let is_exact =
        map::entries(&stage.state(1), 0).into_iter().map(|entry| entry.content).eq([Content::Count(1 + 4 + 16)]);
    stage.expect(Invariant::CountedOnce, is_exact, "each increment counts once");
}

/// The fallback has a dedup record of the first attempt, but no longer the state that the dedup record speaks of.
fn a_fallback_is_asked_again_after_its_handoff(stage: &mut Stage) {
    let (_, fallback) = stage.roles();
    cut_off(stage, fallback);
    let first = stage.change(fallback, Wish::Add);
    stage.change(fallback, Wish::Add);
    stage.heal();
    cut_off(stage, fallback);
    let Some(Ok(Reply::Map { entries, .. })) = stage.retry(fallback, &first) else {
        return stage.expect(Invariant::EveryRequestEnds, false, "the retry succeeds");
    };
    stage.expect(Invariant::ChangesStay, !entries.is_empty(), "the state that confirms an increment has it");
}

fn only_a_fallback_has_the_first_attempt(stage: &mut Stage) {
    let ([owner, ..], fallback) = stage.roles();
    cut_off(stage, fallback);
    let first = stage.change(fallback, Wish::Add);
    stage.change(fallback, Wish::Add);
    stage.retry(owner, &first);
}

/// The fallback has never stored the map, and can ask nobody. It knows of the retry only from the round.
fn a_first_attempt_reaches_a_fallback_after_the_round(stage: &mut Stage) {
    let ([owner, ..], fallback) = stage.roles();
    stage.change(owner, Wish::Add);
    let late = stage.update(&[(0, Wish::Add)]);
    stage.retry(owner, &late);
    stage.wait_until("a round ends", |stage| stage.has_combined(owner));
    stage.world.restart(fallback);
    stage.wait(300);
    cut_off(stage, fallback);
    stage.send(fallback, &late);
}

/// The fallback knows the request id, so it takes each attempt for a retry.
fn late_attempts_reach_the_fallback_that_took_their_retry(stage: &mut Stage) {
    let ([owner, ..], fallback) = stage.roles();
    stage.change(owner, Wish::Add);
    let late = stage.update(&[(0, Wish::Add)]);
    cut_off(stage, fallback);
    stage.retry(fallback, &late);
    stage.heal();
    stage.wait_until("a round ends", |stage| stage.has_combined(owner));
    cut_off(stage, fallback);
    let answers = [stage.send(fallback, &late), stage.retry(fallback, &late)];
    stage.expect(Invariant::CountedOnce, matches!(answers, [Some(Err(_)), Some(Err(_))]), "both attempts are refused");
}

fn two_retries_miss_each_other(stage: &mut Stage) {
    let never_arrived = stage.update(&[(0, Wish::Add)]);
    cut_off(stage, 0);
    stage.retry(0, &never_arrived);
    stage.retry(1, &never_arrived);
}

/// If the second one had left, its sum would hold the first one, of which no dedup record is left.
fn a_crash_loses_two_increments(stage: &mut Stage) {
    let [first, second] = [(); 2].map(|()| stage.update(&[(0, Wish::Add)]));
    stage.world.stall_disk(0);
    [1, 2].into_iter().for_each(|node| stage.world.lose(node, is_state));
    stage.post(0, &first);
    stage.wait(10);
    stage.world.heal();
    stage.post(0, &second);
    stage.wait(10);
    stage.world.restart(0);
    stage.wait(300);
    stage.retry(1, &first);
}

fn two_writers_meet_an_old_provisional(stage: &mut Stage) {
    let never_arrived = stage.update(&[(0, Wish::Add)]);
    stage.retry(0, &never_arrived);
    stage.wait(2 * REAP_AFTER_MS);
    (0..3).for_each(|node| stage.world.lose(node, is_state));
    stage.change(0, Wish::Add);
    stage.change(1, Wish::Add);
}

/// The retry would remove its own first attempt, and then be cancelled by the dedup record of that.
fn an_update_removes_and_counts_one_name(stage: &mut Stage) {
    cut_off(stage, 0);
    let both = stage.update(&[(0, Wish::Remove), (0, Wish::Add)]);
    stage.send(0, &both);
    stage.change(0, Wish::Add);
    stage.heal();
    stage.retry(1, &both);
}

/// The only node with the dedup record leaves and never sees the provisional increment. Its heir gets the dedup record
/// when no merge is left to do.
fn a_move_brings_the_dedup_record_after_the_provisional(stage: &mut Stage) {
    cut_off(stage, 2);
    let first = stage.change(2, Wish::Add);
    stage.change(2, Wish::Add);
    stage.heal();
    stage.world.lose(2, is_state);
    stage.retry(1, &first);
    let heir = stage.world.add_machine();
    stage.world.lose(
        heir,
        |message| matches!(message, Message::Move(Move::CopyGive { dedup_records, .. }) if !dedup_records.is_empty()),
    );
    stage.wait(100);
    let leaves = Edit { incarnation: incarnation(2), duty: Some(Duty::Leave), ..Edit::default() };
    stage.world.propose(0, Order { newcomers: vec![member(heir)], edits: vec![leaves], ..Order::default() });
    stage.wait_until("the move begins", |stage| stage.world.members().contains(&heir));
    stage.wait(300);
    // A write brings the provisional increment to the heir.
    stage.change(1, Wish::Add);
    stage.world.heal();
    stage.world.lose(2, is_state);
    stage.wait_until("the node has left", |stage| !stage.world.members().contains(&2));
}

fn a_reader_counts_between_grant_and_drop(stage: &mut Stage) {
    stage.change(0, Wish::Add);
    stage.change(2, Wish::Add);
    miss_the_round(stage, 2, |stage| stage.has_combined(1));
    stage.change(2, Wish::Add);
}

fn a_reader_removes_between_grant_and_drop(stage: &mut Stage) {
    stage.change(0, Wish::Add);
    stage.change(2, Wish::Add);
    miss_the_round(stage, 2, |stage| stage.has_combined(1));
    stage.change(2, Wish::Remove);
}

/// The fallback gets its own per-actor count back in a hint, from a reader that has not combined it yet.
fn a_fallback_counts_between_grant_and_drop(stage: &mut Stage) {
    let ([early, other, late], fallback) = stage.roles();
    cut_off(stage, fallback);
    stage.change(fallback, Wish::Add);
    stage.heal();
    stage.change(early, Wish::Add);
    miss_the_round(stage, late, |stage| stage.has_combined(early));
    [early, other].into_iter().for_each(|node| cut_off(stage, node));
    stage.change(late, Wish::Add);
    cut_off(stage, fallback);
    stage.change(fallback, Wish::Add);
}

/// The baseline must not come back, because the combined count has subtracted it already.
fn a_reader_misses_the_end_of_a_baseline(stage: &mut Stage) {
    stage.change(0, Wish::Add);
    cut_off(stage, 0);
    stage.change(0, Wish::Add);
    stage.change(1, Wish::Remove);
    stage.heal();
    miss_the_round(stage, 2, |stage| stage.has_combined(1));
}

/// A replica has missed a write, and the full patch for it has already replaced the field of the next update.
fn a_full_patch_overtakes_an_update(stage: &mut Stage) {
    make_large(stage);
    for (replica, other) in [(0, 1), (1, 2), (2, 0)] {
        stage.heal();
        let [missed, overtaken, last] = [1, 0, 0].map(|name| stage.update(&[(name, Wish::Put)]));
        stage.world.lose(replica, is_state);
        stage.write(other, &missed);
        stage.world.heal();
        stage.post(other, &Put { w: 3, ..overtaken.clone() });
        stage.write(other, &Put { w: 3, ..last });
        cut_off(stage, replica);
        let is_known = matches!(stage.retry(replica, &overtaken), Some(Ok(Reply::Map { was_applied: true, .. })));
        stage.expect(Invariant::RetriesAreRecognised, is_known, "a replica knows an update that it has acknowledged");
    }
}

/// The coordinator of the first attempt has caught up past the retry and its successor, so it has seen neither item go.
fn only_a_lagging_replica_shows_the_retry(stage: &mut Stage) {
    make_large(stage);
    let row = stage.world.facts().layout.row(stage.map.partition(PARTITIONS));
    let [source, writer, replica] = Vec::from_iter(row.iter().map(|slot| index(slot.owner())))[..] else { return };
    let [late, later] = [(); 2].map(|()| Put { r: 2, w: 2, ..stage.update(&[(0, Wish::Put)]) });
    stage.world.lose(writer, is_state);
    stage.retry(source, &late);
    stage.world.heal();
    stage.world.lose(replica, |message| matches!(message, Message::Replicate(it) if Patch::is_one(&it.state)));
    stage.write(source, &later);
    cut_off(stage, source);
    stage.wait(300);
    let is_known = matches!(stage.send(writer, &late), Some(Ok(Reply::Map { was_applied: true, .. })));
    stage.expect(Invariant::RetriesAreRecognised, is_known, "a replica without news finds the retry among its items");
}

/// The patch of another owner waits behind the question, and its write needs this replica.
fn the_source_of_a_full_patch_stops(stage: &mut Stage) {
    make_large(stage);
    let row = stage.world.facts().layout.row(stage.map.partition(PARTITIONS));
    let [source, writer, replica] = Vec::from_iter(row.iter().map(|slot| index(slot.owner())))[..] else { return };
    stage.world.lose(replica, is_state);
    stage.change(source, Wish::Put);
    stage.world.heal();
    stage.world.lose(replica, |message| matches!(message, Message::Replicate(it) if it.op == 0));
    stage.world.lose(source, |message| matches!(message, Message::Fetch(_)));
    stage.change(source, Wish::Put);
    stage.world.cut(writer, source, Cut::Broken);
    stage.wait(20);
    let update = stage.update(&[(1, Wish::Put)]);
    stage.post(writer, &Put { w: 2, ..update });
    stage.wait(20);
    stage.expect(Invariant::EveryRequestEnds, stage.world.replies.is_empty(), "the write waits");
    stage.world.stop(source);
    let has_succeeded = matches!(stage.answer(), Some(Ok(_)));
    stage.expect(Invariant::EveryRequestEnds, has_succeeded, "the replica asks the writer instead");
    stage.world.start(source);
}

/// Its links stay, so only its silence shows that the question will get no answer.
fn the_source_of_a_full_patch_stands_still(stage: &mut Stage) {
    make_large(stage);
    let row = stage.world.facts().layout.row(stage.map.partition(PARTITIONS));
    let [source, writer, replica] = Vec::from_iter(row.iter().map(|slot| index(slot.owner())))[..] else { return };
    stage.world.lose(replica, is_state);
    stage.change(source, Wish::Put);
    stage.world.heal();
    stage.world.lose(replica, |message| matches!(message, Message::Replicate(it) if it.op == 0));
    stage.world.lose(source, |message| matches!(message, Message::Fetch(_)));
    stage.change(source, Wish::Put);
    stage.world.pause(source);
    for node in [writer, replica] {
        let put = stage.put();
        stage.post(node, &Put { w: 3, ..put });
    }
    stage.wait(200);
    let update = stage.update(&[(1, Wish::Put)]);
    stage.write(writer, &Put { w: 2, timeout_ms: 100, ..update });
    stage.world.resume(source);
}

/// The replica has missed the patch before it, so this one does not fit.
fn a_patch_arrives_after_its_sender_has_stopped(stage: &mut Stage) {
    make_large(stage);
    let row = stage.world.facts().layout.row(stage.map.partition(PARTITIONS));
    let [source, writer, replica] = Vec::from_iter(row.iter().map(|slot| index(slot.owner())))[..] else { return };
    stage.world.lose(replica, is_state);
    stage.change(source, Wish::Put);
    stage.world.record(|message| matches!(message, Message::Replicate(it) if it.op != 0));
    stage.change(source, Wish::Put);
    stage.world.stop(source);
    stage.wait(20);
    let late = stage.world.recorded.iter().find(|sent| sent.to == replica).cloned();
    stage.expect(Invariant::EveryRequestEnds, late.is_some(), "the replica is sent a patch");
    late.into_iter().for_each(|patch| stage.world.deliver_again(patch));
    stage.wait(5);
    stage.world.start(source);
    stage.wait(100);
    stage.world.heal();
    let update = stage.update(&[(1, Wish::Put)]);
    stage.write(writer, &Put { w: 3, timeout_ms: 100, ..update });
}

/// No region shares the key yet. One that is linked during the move would get a write that this cluster then drops.
fn a_write_at_a_leaving_member_misses_its_successor(stage: &mut Stage) {
    let edits = vec![Edit { incarnation: incarnation(2), duty: Some(Duty::Leave), ..Edit::default() }];
    stage.change(0, Wish::Put);
    let newcomer = stage.world.add_machine();
    stage.wait(100);
    let newcomers = vec![Member { capacity: 10, ..member(newcomer) }];
    stage.world.propose(0, Order { newcomers, edits, ..Order::default() });
    let giver = |stage: &Stage| {
        let slots = stage.world.facts().layout.row(stage.map.partition(PARTITIONS));
        slots.iter().find(|slot| slot.names(incarnation(newcomer)))?.reader().map(index)
    };
    stage.wait_until("a slot moves", |stage| giver(stage).is_some());
    let Some(giver) = giver(stage) else { return };
    cut_off(stage, newcomer);
    cut_off(stage, giver);
    let update = stage.update(&[(0, Wish::Put)]);
    stage.send(giver, &update);
    let has_hint = matches!(stage.world.hints()[..], [(_, target, _)] if target == newcomer);
    stage.expect(Invariant::HintsGoHome, has_hint, "the failed write leaves a hint, and only for the successor");
}

fn make_large(stage: &mut Stage) {
    // The first attempt changes the layout.
    let fill = stage.update(&[(0, Wish::Put), (1, Wish::Put)]);
    stage.send(0, &fill);
    stage.wait(300);
    let fill = stage.update(&[(0, Wish::Put), (1, Wish::Put)]);
    stage.write(0, &fill);
}

/// Breaks all links of a node, and lets everybody notice.
fn cut_off(stage: &mut Stage, node: usize) {
    stage.world.isolate(node, Cut::Broken);
    stage.wait(20);
}

/// `node` grants the next round, but hears nothing of what the others make of it.
fn miss_the_round(stage: &mut Stage, node: usize, is_over: impl Fn(&Stage) -> bool) {
    stage.world.lose(node, |message| is_state(message) || matches!(message, Message::Reap(Reap::Drop(_))));
    stage.wait_until("a round ends", is_over);
}

fn is_state(message: &Message) -> bool {
    matches!(message, Message::Replicate(_))
}
