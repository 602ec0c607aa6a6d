//! Scripts for damaged records. Source: docs/design.md, Damage.

use driftkv_core::effect::Failure;
use driftkv_core::layout::{Duty, Edit, Order};
use driftkv_core::message::{Message, Move, Reap};
use driftkv_core::store::Flaw;

use super::{Stage, Wish, cut_off, is_state};
use crate::invariants::Invariant;
use crate::world::{incarnation, member};

/// The second copy of the update is away. Neither the third owner nor the fallback has heard of it.
pub(super) fn a_stand_in_is_asked_for_a_damaged_owner(stage: &mut Stage) {
    let ([damaged, away, stale], fallback) = stage.roles();
    [stale, fallback].into_iter().for_each(|node| stage.world.lose(node, is_state));
    stage.change(away, Wish::Add);
    cut_off(stage, away);
    damage(stage, damaged);
    for node in [damaged, stale, fallback] {
        let is_refused = matches!(stage.read_some(node, &stage.map.clone(), 2), Some(Err(Failure::Damaged { .. })));
        stage.expect(Invariant::DamageHeals, is_refused, "a read says that the key is damaged");
    }
}

/// The owner that is left still has what was removed, and must not heal the other one alone.
pub(super) fn a_damaged_remove_meets_a_stale_owner(stage: &mut Stage) {
    stage.change(0, Wish::Put);
    stage.world.lose(2, is_state);
    stage.change(0, Wish::Remove);
    // The put must be over, because its state would heal the record.
    stage.wait(1_000);
    cut_off(stage, 1);
    damage(stage, 0);
    stage.wait(1_000);
    stage.expect(Invariant::DamageHeals, stage.world.is_damaged(0, &stage.map), "one stale owner heals nothing");
}

/// The oracle must know of that damage, or random runs would go on to destroy the last whole copy.
pub(super) fn a_backup_with_a_damaged_record_is_restored(stage: &mut Stage) {
    stage.change(0, Wish::Add);
    (0..3).for_each(|node| stage.world.set_hold(node, true));
    stage.wait(1_000);
    damage(stage, 0);
    let (copies, counted) = ([0, 1, 2].map(|node| stage.world.take_snapshot(node)), stage.contents(1));
    let layout = copies[1].layout.clone();
    (0..3).for_each(|node| stage.world.destroy(node));
    let nodes = Vec::from(copies.map(|copy| stage.world.start_from(0, copy)));
    let is_known = stage.world.judge().damage.hit_keys(3) == [stage.map.clone()];
    stage.expect(Invariant::DamageHeals, is_known, "the copy of the damaged record counts as damaged");
    let version = layout.restored(&nodes, false).expect("the backup is whole").version;
    let promises = stage.world.judge().promises();
    stage.world.judge_mut().restores(version, promises);
    stage.world.restore(4, nodes, false);
    stage.wait_until("it heals", |stage| !stage.world.is_damaged(3, &stage.map));
    stage.expect(Invariant::DamageHeals, stage.contents(3) == counted, "the count is as before");
}

/// Only a hint has the second increment when the merge takes it from its writer.
pub(super) fn a_writer_counts_on_after_a_merge(stage: &mut Stage) {
    stage.change(0, Wish::Add);
    cut_off(stage, 1);
    cut_off(stage, 2);
    stage.change(0, Wish::Add);
    damage(stage, 0);
    stage.world.heal();
    [1, 2].into_iter().for_each(|node| stage.world.lose(node, is_state));
    stage.wait_until("the record is healed", |stage| !stage.world.is_damaged(0, &stage.map));
    stage.change(0, Wish::Add);
}

/// The source of the move cannot be healed for a while, and its heir must not take the map for absent.
pub(super) fn a_move_meets_a_damaged_record(stage: &mut Stage) {
    stage.change(0, Wish::Add);
    stage.world.lose(2, |message| matches!(message, Message::Move(Move::HealGive { .. })));
    damage(stage, 2);
    let heir = stage.world.add_machine();
    stage.wait(100);
    let leaves = Edit { incarnation: incarnation(2), duty: Some(Duty::Leave), ..Edit::default() };
    stage.world.propose(0, Order { newcomers: vec![member(heir)], edits: vec![leaves], ..Order::default() });
    stage.wait(2_000);
    stage.expect(Invariant::DamageHeals, stage.world.members().contains(&2), "the move waits for the healing");
    stage.world.heal();
    stage.wait_until("the node has left", |stage| !stage.world.members().contains(&2));
}

/// The copy that heals the record no longer knows the writer of a retry, whose first attempt then arrives.
pub(super) fn a_record_is_healed_after_a_round_that_it_missed(stage: &mut Stage) {
    stage.change(0, Wish::Add);
    let late = stage.update(&[(0, Wish::Add)]);
    stage.retry(1, &late);
    stage.wait_until("a round ends", |stage| (0..3).all(|node| stage.has_combined(node)));
    let has_forgotten =
        |stage: &Stage, node| stage.state(node).context().0.keys().all(|writer| writer.incarnation != incarnation(1));
    stage.world.lose(2, |message| matches!(message, Message::Reap(Reap::Drop(_))));
    stage.wait_until("the next round ends", |stage| has_forgotten(stage, 0) && has_forgotten(stage, 1));
    (0..3).for_each(|node| stage.world.lose(node, is_state));
    damage(stage, 2);
    stage.wait_until("it heals", |stage| !stage.world.is_damaged(2, &stage.map) && has_forgotten(stage, 2));
    cut_off(stage, 2);
    stage.send(2, &late);
}

fn damage(stage: &mut Stage, node: usize) {
    let is_hit = stage.world.damage_record(node, &stage.map.clone(), Flaw::KeyAndValue);
    stage.expect(Invariant::DamageHeals, is_hit, "the record is on the disk");
    stage.world.disk(node).scrub();
}
