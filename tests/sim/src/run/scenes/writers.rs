//! Scripts in which a node loses its record, its office or its membership, while what it has written lives on.
//! Source: docs/design.md, Causality, Damage and Reaping.

use driftkv_core::effect::{Intent, Put, Reply, Write};
use driftkv_core::layout::Order;
use driftkv_core::message::Message;
use driftkv_core::store::Flaw;

use crate::invariants::Invariant;
use crate::run::stage::{REAP_AFTER_MS, Stage};
use crate::world::incarnation;
use crate::world::network::Cut;

scenes! {
    a_record_heals_while_its_put_collects_copies: PlainFive,
    a_writer_puts_again_after_a_merge: PlainFour,
    a_writer_puts_again_after_its_key_was_reaped: PlainFour,
    a_lost_node_returns_with_hints: PlainFour,
    a_tombstone_has_beaten_the_value_of_an_old_leader: Led,
}

fn is_state(message: &Message) -> bool {
    matches!(message, Message::Replicate(_))
}

fn damage_and_heal(stage: &mut Stage, node: usize) {
    let is_hit = stage.world.damage_record(node, &stage.plain.clone(), Flaw::KeyAndValue);
    stage.expect(Invariant::DamageHeals, is_hit, "the record is on the disk");
    stage.world.disk(node).scrub();
    stage.wait_until("the record is healed", |stage| !stage.world.is_damaged(node, &stage.plain));
}

/// Has `node` write while it is cut off. When the cut has ended, no state reaches another node.
fn write_alone(stage: &mut Stage, node: usize, meanwhile: impl FnOnce(&mut Stage)) {
    stage.world.isolate(node, Cut::Broken);
    stage.wait(20);
    let put = Put { w: 2, ..stage.put() };
    stage.send(node, &put);
    stage.expect(Invariant::HintsGoHome, !stage.world.hints().is_empty(), "it keeps hints");
    meanwhile(stage);
    stage.world.heal();
    stage.world.peers(node).into_iter().for_each(|peer| stage.world.lose(peer, is_state));
}

/// The put has counted the damaged record, and the other owners get its state only after they have answered.
fn a_record_heals_while_its_put_collects_copies(stage: &mut Stage) {
    let ([writer, late, stale], _) = stage.roles();
    stage.overwrite(writer);
    stage.world.lag(late, 100, is_state);
    stage.world.lose(stale, is_state);
    let put = Put { w: 2, ..stage.put() };
    stage.post(writer, &put);
    stage.wait(15);
    damage_and_heal(stage, writer);
    let is_late = stage.world.replies.is_empty() && matches!(stage.answer(), Some(Ok(_)));
    stage.expect(Invariant::EveryRequestEnds, is_late, "the put succeeds after the healing");
}

/// Only hints have the second put when the merge takes it from its writer.
fn a_writer_puts_again_after_a_merge(stage: &mut Stage) {
    let ([writer, ..], _) = stage.roles();
    stage.overwrite(writer);
    write_alone(stage, writer, |_| {});
    damage_and_heal(stage, writer);
    let put = stage.put();
    stage.write(writer, &put);
}

fn a_writer_puts_again_after_its_key_was_reaped(stage: &mut Stage) {
    let ([writer, ..], _) = stage.roles();
    stage.overwrite(writer);
    stage.delete_and_reap(writer);
    stage.overwrite(writer);
}

fn a_lost_node_returns_with_hints(stage: &mut Stage) {
    let ([lost, ..], _) = stage.roles();
    write_alone(stage, lost, |stage| {
        stage.world.judge_mut().facts.lost = Some(lost);
        let order = Order { lost: vec![incarnation(lost)], accepts_loss: true, ..Order::default() };
        stage.world.propose(stage.world.peers(lost)[0], order);
        stage.wait_until("the node is removed", |stage| !stage.world.members().contains(&lost));
    });
    stage.wait_until("it learns that", |stage| !stage.world.is_serving(lost));
    stage.wait(3_000);
}

/// The delete has never seen that value, so only its term beats it.
fn a_tombstone_has_beaten_the_value_of_an_old_leader(stage: &mut Stage) {
    stage.world.lead(0);
    stage.wait(500);
    stage.overwrite(0);
    stage.world.isolate(0, Cut::Silent);
    let beaten = stage.put().with_intent(Intent::OverwriteAll);
    stage.send(0, &beaten);
    stage.world.lead(1);
    stage.wait(500);
    let delete = Put { write: Write::value(None), ..stage.put() }.with_intent(Intent::OverwriteAll);
    stage.write(1, &delete);
    stage.world.heal();
    stage.wait_until("both meet", |stage| stage.world.state(1, &stage.plain).dots().count() == 2);
    stage.wait(3 * REAP_AFTER_MS);
    let read = stage.read(1, &stage.plain.clone());
    let is_gone = matches!(&read, Some(Ok(Reply::Get { siblings, .. })) if siblings.is_empty());
    stage.expect(Invariant::Linearizable, is_gone, &format!("the key stays deleted: {read:?}"));
}
