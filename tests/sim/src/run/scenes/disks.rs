//! Scripts for disks that are set back or lost. Most show what such a fault may cost, which the judges must allow.
//! Source: docs/design.md, Identity and the rollback fence, and Moving partitions.

use driftkv_core::effect::{Put, Reply};
use driftkv_core::layout::{Duty, Edit, Layout, Member, Order, Slot};
use driftkv_core::message::{Message, Move};

use crate::invariants::Invariant;
use crate::run::losses;
use crate::run::stage::Stage;
use crate::world::network::{Cut, Recorded};
use crate::world::{PARTITIONS, incarnation, member};

scenes! {
    an_answer_to_a_lost_boot_reaches_the_next: Three,
    a_disk_that_was_set_back_forgets_a_put_that_is_repeated: PlainFive,
    a_disk_that_was_set_back_numbers_its_forwards_as_before: PlainFive,
    a_put_is_forgotten_with_the_only_two_disks_that_had_it: PlainFive,
    a_disk_is_lost_while_a_row_names_all_members: Three,
    a_strict_read_misses_a_write_beside_a_leaver_that_was_declared_lost: PlainFive,
    a_joiner_repeats_its_question_under_the_next_leader: Led,
}

/// The disk counts the same boot again, so only the nonce tells that the answer is not meant for it.
fn an_answer_to_a_lost_boot_reaches_the_next(stage: &mut Stage) {
    stage.world.lose(0, |message| matches!(message, Message::FenceAnswer { .. }));
    stage.world.restart(0);
    stage.wait_until("the boot is known", |stage| (1..3).all(|witness| stage.world.remembers_boot(witness, 0)));
    (1..3).for_each(|witness| stage.world.pause(witness));
    stage.wait(300);
    stage.roll_back(0);
    stage.world.heal();
    (1..3).for_each(|witness| stage.world.lose(witness, |message| matches!(message, Message::FenceAsk { .. })));
    stage.world.record(|message| matches!(message, Message::FenceAnswer { is_behind: false, .. }));
    stage.world.start(0);
    (1..3).for_each(|witness| stage.world.resume(witness));
    stage.wait_until("the old questions are answered", |stage| stage.world.recorded.iter().any(|it| it.to == 0));
    stage.wait(300);
}

/// Runs `act` on a boot of `node`, and then takes that boot off its disk. Only the two `unaware` nodes run after that.
fn set_back<T>(stage: &mut Stage, node: usize, unaware: [usize; 2], act: impl FnOnce(&mut Stage) -> T) -> T {
    unaware.into_iter().chain([node]).for_each(|it| stage.world.stop(it));
    let copy = stage.world.copy_disk(node);
    stage.world.start(node);
    stage.wait(300);
    let result = act(stage);
    (0..5).for_each(|it| stage.world.crash(it));
    stage.world.put_back(copy);
    unaware.into_iter().chain([node]).for_each(|it| stage.world.start(it));
    stage.wait(300);
    result
}

fn a_disk_that_was_set_back_forgets_a_put_that_is_repeated(stage: &mut Stage) {
    let ([node, _, unaware], other) = stage.roles();
    let put = set_back(stage, node, [unaware, other], |stage| stage.overwrite(node));
    expect_to_run_again(stage, node, put);
}

fn a_disk_that_was_set_back_numbers_its_forwards_as_before(stage: &mut Stage) {
    let ([unaware, ..], node) = stage.roles();
    let other = (0..5).rfind(|it| !stage.roles().0.contains(it)).expect("five nodes and three copies");
    stage.world.record(|message| matches!(message, Message::Forward { .. }));
    let forward = |stage: &mut Stage| {
        for _ in 0..30 {
            let put = Put { w: 2, ..stage.put() };
            stage.send(node, &put);
        }
        let number = |it: Recorded| if let Message::Forward { op, .. } = it.envelope.message { op } else { 0 };
        stage.world.recorded.drain(..).map(number).collect::<Vec<_>>()
    };
    let before = set_back(stage, node, [unaware, other], forward);
    let is_reused = forward(stage).iter().any(|number| before.contains(number));
    stage.expect(Invariant::ForwardedOnce, is_reused, "two forwards have the same number");
}

/// The third owner has only ever seen the state in which the put is covered.
fn a_put_is_forgotten_with_the_only_two_disks_that_had_it(stage: &mut Stage) {
    let ([first, second, third], _) = stage.roles();
    stage.world.isolate(third, Cut::Broken);
    let put = stage.overwrite(first);
    stage.overwrite(first);
    stage.heal();
    let order = losses::destroy(&mut stage.world, [first, second], true);
    stage.order(0, |world| world.members().contains(&first).then(|| order.clone()));
    stage.wait_until("the heirs are filled", |stage| stage.world.unmoved().is_none());
    stage.wait(300);
    expect_to_run_again(stage, third, put);
}

fn expect_to_run_again(stage: &mut Stage, node: usize, put: Put) {
    let (facts, retry) = (stage.world.facts(), Put { is_retry: true, ..put });
    let is_excused = !facts.must_recognise(&retry, &facts.sent[&retry.request]);
    let runs_again = matches!(stage.retry(node, &retry), Some(Ok(Reply::Put { was_applied: false, .. })));
    stage.expect(Invariant::EveryRequestEnds, runs_again && is_excused, "the put runs again, which the judge allows");
}

/// Nobody replaces the node, so its slot needs the joiner of another slot.
fn a_disk_is_lost_while_a_row_names_all_members(stage: &mut Stage) {
    stage.overwrite(0);
    let joiner = stage.world.add_machine();
    stage.world.lose(joiner, |message| matches!(message, Message::Move(Move::CopyGive { .. })));
    stage.world.propose(0, Order { newcomers: vec![member(joiner)], ..Order::default() });
    let names_all = |row: &[Slot]| row.iter().flat_map(|slot| slot.nodes()).count() == 4;
    stage.wait_until("a move begins", |stage| stage.world.layout(0).rows().any(|(_, row)| names_all(row)));
    stage.wait(300);
    stage.world.destroy(1);
    stage.world.judge_mut().facts.lost = Some(1);
    let order = Order { lost: vec![incarnation(1)], accepts_loss: true, ..Order::default() };
    stage.world.propose(0, order);
    stage.wait(100);
    stage.expect(Invariant::MovesEnd, !stage.world.members().contains(&1), "the lost node is removed during the move");
}

/// The source answers the first question without knowing the new leader.
fn a_joiner_repeats_its_question_under_the_next_leader(stage: &mut Stage) {
    stage.world.lead(0);
    stage.wait(500);
    stage.world.destroy(2);
    stage.world.judge_mut().facts.lost = Some(2);
    let heir = stage.world.add_machine();
    let newcomers = vec![Member { incarnation: incarnation(heir), ..member(2) }];
    let order = Order { lost: vec![incarnation(2)], newcomers, accepts_loss: true, ..Order::default() };
    stage.world.record(|message| matches!(message, Message::Move(Move::CopyAsk { .. } | Move::CopyGive { .. })));
    stage.world.lose(0, |message| matches!(message, Message::Move(Move::CopyAsk { .. })));
    stage.order(0, |world| world.members().contains(&2).then(|| order.clone()));
    stage.wait_until("the heir asks", |stage| stage.world.recorded.iter().any(|it| it.to == 0));
    let Some(first) = stage.world.recorded.drain(..).find(|it| it.to == 0) else { return };
    stage.world.lose(0, |message| matches!(message, Message::LayoutGive(_)));
    stage.world.lead(1);
    let is_same = |it: &Recorded| part_number(it) == part_number(&first);
    let is_repeated = |it: &Recorded| is_same(it) && it.envelope.row > first.envelope.row;
    stage.wait_until("it asks again under a newer row", |stage| stage.world.recorded.iter().any(is_repeated));
    stage.world.deliver_again(first.clone());
    let is_answer = |it: &Recorded| is_same(it) && (it.from, it.envelope.layout_version) == (0, first.envelope.row);
    stage.wait_until("the source answers by the old row", |stage| stage.world.recorded.iter().any(is_answer));
}

fn part_number(recorded: &Recorded) -> Option<u64> {
    match recorded.envelope.message {
        Message::Move(Move::CopyAsk { op, .. } | Move::CopyGive { op, .. }) => Some(op),
        _ => None,
    }
}

/// A reader and the leaver miss the step that makes the joiner a reader. The leaver is declared lost while it runs, so
/// two nodes take a write that the other two never see. The manual says to switch such a node off first.
fn a_strict_read_misses_a_write_beside_a_leaver_that_was_declared_lost(stage: &mut Stage) {
    let (([writer, reader, leaver], _), key) = (stage.roles(), stage.plain.clone());
    let old = stage.overwrite(writer);
    stage.world.judge_mut().has_moves = true;
    let edit = Edit { incarnation: incarnation(leaver), duty: Some(Duty::Drain), ..Edit::default() };
    stage.world.propose(writer, edit.into());
    let is_swapped = |layout: &Layout| {
        let mut row = layout.row(key.partition(PARTITIONS)).iter();
        row.any(|slot| matches!(slot, Slot::Leaving(_, node) if *node == incarnation(leaver)))
    };
    stage.wait_until("the joiner reads", |stage| (0..5).filter_map(|it| stage.world.layout_of(it)).any(is_swapped));
    for (near, far) in (0..5).filter(|it| ![reader, leaver].contains(it)).flat_map(|it| [(it, reader), (it, leaver)]) {
        stage.world.cut(near, far, Cut::Broken);
        stage.world.cut(far, near, Cut::Broken);
    }
    stage.wait(300);
    stage.world.judge_mut().facts.lost = Some(leaver);
    stage.world.propose(writer, Order { lost: vec![incarnation(leaver)], ..Order::default() });
    stage.wait_until("the loss needs no consent", |stage| !stage.world.members().contains(&leaver));
    stage.wait(300);
    stage.overwrite(writer);
    let read = stage.read_some(reader, &key, 2);
    let is_stale = matches!(&read, Some(Ok(Reply::Get { siblings, achieved, .. }))
        if achieved.is_strict && siblings.iter().map(|it| it.request).eq([old.request]));
    stage.expect(Invariant::EveryRequestEnds, is_stale, &format!("a strict read shows the old value: {read:?}"));
    stage.world.destroy(leaver);
    let read = stage.read_some(reader, &key, 2);
    stage.expect(Invariant::HonestQuorums, matches!(read, Some(Err(_))), "switching the leaver off ends such reads");
}
