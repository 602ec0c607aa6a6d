//! Scripts for the rules of health that one lasting sickness does not show. Source: docs/design.md, Health.

use driftkv_core::effect::{Failure, Health, Put, Reply};
use driftkv_core::feature::Feature;
use driftkv_core::layout::{Duty, Edit, Order, Slot};
use driftkv_core::message::{Message, Move};
use driftkv_core::redis::{Frame, Outcome};

use crate::invariants::Invariant::{JobsAreTakenOver, JobsStay, RefusalsAreTrue, RepliesAreExact};
use crate::invariants::redis::model::transaction;
use crate::run::scenes::scenes;
use crate::run::stage::Stage;
use crate::world::network::Cut;
use crate::world::{RECOVERY_MS, RESERVE, incarnation, index, member};

scenes! {
    a_first_owner_fills_up_during_an_increment: Three,
    a_first_owner_gets_its_rows_back_during_an_increment: Three,
    a_first_owner_has_recovered_during_an_increment: Three,
    an_owner_reaches_only_a_node_that_is_none: PlainFive,
    an_owner_in_a_minority_has_its_quorum: PlainFive,
    a_cut_off_owner_finds_its_peers_again: PlainFive,
    nodes_fill_up_one_after_another: PlainFive,
    a_member_drains_before_it_leaves: PlainFive,
    a_full_node_reaches_only_one_other: Three,
    an_old_report_of_health_arrives_late: Three,
    a_first_owner_is_full_beside_an_old_release: Three,
    a_node_with_a_full_index_passes_new_keys_on: Three,
    a_full_node_refuses_what_too_few_others_can_take: Three,
    full_disks_take_a_script_that_only_deletes: Three,
    a_disk_stays_too_slow: PlainFive,
    a_stalled_node_sends_its_clients_away: Three,
    all_disks_stall_together: Three,
    a_joiner_leaves_a_stalled_source_alone: PlainFive,
    a_cut_off_gateway_is_replaced_before_any_write: Regions((1, 1), (3, 3)),
    a_gateway_that_stood_still_is_replaced: Regions((1, 1), (3, 3)),
    a_gateway_does_not_know_that_it_is_sick: Regions((1, 1), (3, 3)),
    all_gateways_are_cut_off: Regions((1, 1), (3, 3)),
}

fn row(stage: &Stage) -> Vec<usize> {
    stage.world.owners(0, &stage.map)
}

fn command(stage: &mut Stage, text: &str) -> Put {
    Put::of_transaction(stage.map.clone(), &transaction(text), stage.put().request).at_first_owner()
}

/// Like a listener, this repeats what was refused for the moment.
fn run(stage: &mut Stage, node: usize, text: &str) -> Option<Result<Reply, Failure>> {
    let attempt = |_| {
        let put = command(stage, text);
        stage.send(node, &put)
    };
    (0..20).filter_map(attempt).find(|it| !matches!(it, Err(Failure::NotReady(_) | Failure::NotResponsible)))
}

/// An increment at `old` is slow to reach the others. After `change`, one at `new` must count it all the same.
fn increment_across(stage: &mut Stage, (old, new): (usize, usize), change: impl FnOnce(&mut Stage)) {
    (0..3).for_each(|node| stage.world.lag(node, 100, |it| matches!(it, Message::Replicate(_))));
    stage.world.lose(old, |it| matches!(it, Message::Fetch(_) | Message::FetchBatch { .. }));
    let slow = command(stage, "INCRBY 16");
    stage.post(old, &slow);
    stage.wait(15);
    change(stage);
    let outcome = run(stage, new, "INCRBY 64");
    let is_exact =
        matches!(&outcome, Some(Ok(Reply::Redis { outcome: Outcome::Ran(it), .. })) if it[..] == [Frame::Integer(85)]);
    stage.expect(RepliesAreExact, is_exact, &format!("the last increment counts all, and it ends with {outcome:?}"));
    (0..3).for_each(|node| stage.world.fill_index(node, false));
}

fn a_first_owner_fills_up_during_an_increment(stage: &mut Stage) {
    let row = row(stage);
    // The second owner has led the row before, so its first round is over.
    stage.world.stop(row[0]);
    stage.wait(20);
    run(stage, row[1], "INCRBY 1");
    stage.world.start(row[0]);
    stage.heal();
    run(stage, row[0], "INCRBY 4");
    increment_across(stage, (row[0], row[1]), |stage| {
        stage.world.fill_index(row[0], true);
        stage.wait(10);
    });
}

fn a_first_owner_gets_its_rows_back_during_an_increment(stage: &mut Stage) {
    let row = row(stage);
    run(stage, row[0], "INCRBY 1");
    stage.world.fill_index(row[0], true);
    stage.wait(10);
    run(stage, row[1], "INCRBY 4");
    stage.world.fill_index(row[2], true);
    stage.wait(10);
    run(stage, row[1], "PERSIST");
    increment_across(stage, (row[1], row[0]), |stage| {
        stage.world.fill_index(row[1], true);
        stage.wait(10);
    });
}

fn a_first_owner_has_recovered_during_an_increment(stage: &mut Stage) {
    let row = row(stage);
    run(stage, row[0], "INCRBY 1");
    stage.world.fill_index(row[0], true);
    stage.wait(10);
    stage.world.fill_index(row[0], false);
    let recovered_at = stage.world.now.plus(RECOVERY_MS);
    stage.wait(100);
    run(stage, row[1], "INCRBY 4");
    stage.wait(stage.world.now.until(recovered_at) - 40);
    increment_across(stage, (row[1], row[0]), |stage| {
        stage.wait_until("it works", |stage| stage.world.health(row[0]) == Health::Working);
    });
}

fn cut_apart(stage: &mut Stage, a: usize, b: usize) {
    stage.world.cut(a, b, Cut::Broken);
    stage.world.cut(b, a, Cut::Broken);
}

/// The two are a quorum by their number, but not one of owners.
fn an_owner_reaches_only_a_node_that_is_none(stage: &mut Stage) {
    let (owner, (_, bridge)) = (row(stage)[0], stage.roles());
    (0..5).filter(|node| ![owner, bridge].contains(node)).for_each(|node| cut_apart(stage, owner, node));
    stage.wait(500);
    let put = Put { w: 2, ..stage.put() };
    let outcome = stage.send(bridge, &put);
    stage.expect(
        JobsAreTakenOver,
        matches!(outcome, Some(Ok(_))),
        &format!("another owner takes the put: {outcome:?}"),
    );
}

fn an_owner_in_a_minority_has_its_quorum(stage: &mut Stage) {
    let row = row(stage);
    (0..5).filter(|node| !row[..2].contains(node)).for_each(|node| cut_apart(stage, row[0], node));
    stage.wait_until("it notices", |stage| stage.world.health(row[0]) == Health::InMinority);
    stage.world.record(|it| matches!(it, Message::Forward { .. }));
    let put = Put { w: 2, ..stage.put() };
    let is_own = matches!(stage.send(row[0], &put), Some(Ok(_))) && stage.world.recorded.is_empty();
    stage.expect(JobsStay, is_own, "it coordinates the put of its client");
    let put = Put { w: 3, ..stage.put() };
    let is_taken = matches!(stage.send(row[0], &put), Some(Ok(_)));
    stage.expect(JobsAreTakenOver, is_taken, "another owner takes a put that needs more copies");
}

fn a_cut_off_owner_finds_its_peers_again(stage: &mut Stage) {
    let owner = row(stage)[0];
    (0..5).filter(|node| *node != owner).for_each(|node| cut_apart(stage, owner, node));
    stage.wait_until("it notices", |stage| stage.world.health(owner) == Health::CutOff);
    stage.world.record(|it| matches!(it, Message::Forward { .. }));
    stage.world.heal();
    for _ in 0..40 {
        let put = Put { r: 1, w: 1, ..stage.put() };
        stage.post(owner, &put);
        stage.wait(3);
    }
    stage.expect(JobsStay, stage.world.recorded.is_empty(), "it coordinates the puts that need only its own copy");
}

fn nodes_fill_up_one_after_another(stage: &mut Stage) {
    for (node, expected) in [(0, 1), (1, 1), (2, 1), (3, 1), (4, 0)] {
        stage.world.leave_space(node, 0);
        stage.wait(1_000);
        let draining = (0..5).filter(|node| stage.world.should_drain(*node)).count();
        stage.expect(JobsStay, draining == expected, &format!("{expected} nodes drain, and not {draining}"));
    }
}

fn a_member_drains_before_it_leaves(stage: &mut Stage) {
    stage.world.propose(0, Edit { incarnation: incarnation(4), duty: Some(Duty::Leave), ..Edit::default() }.into());
    stage.wait_until("it holds nothing", |stage| stage.world.should_drain(4) || !stage.world.is_serving(4));
    stage.wait(200);
    let put = stage.put();
    let is_served = matches!(stage.send(4, &put), Some(Ok(_)));
    stage.expect(JobsAreTakenOver, is_served, "it serves until balancers have noticed that it drains");
    stage.wait_until("it has left", |stage| !stage.world.is_serving(4));
}

fn a_full_node_reaches_only_one_other(stage: &mut Stage) {
    let row = row(stage);
    stage.wait(3_000);
    stage.world.leave_space(row[0], 0);
    cut_apart(stage, row[0], row[2]);
    stage.wait(5_000);
    let outcome = run(stage, row[0], "SET v");
    stage.expect(JobsAreTakenOver, matches!(outcome, Some(Ok(_))), &format!("that one takes the write: {outcome:?}"));
}

/// Who runs the transaction of a client of `node` at the first attempt.
fn runner(stage: &mut Stage, node: usize) -> Option<usize> {
    stage.world.record(|it| matches!(it, Message::Forward { .. }));
    stage.world.recorded.clear();
    let put = command(stage, "DEL");
    stage.send(node, &put);
    stage.world.recorded.pop().map(|forward| forward.to)
}

fn an_old_report_of_health_arrives_late(stage: &mut Stage) {
    let row = row(stage);
    stage.world.record(|it| matches!(it, Message::Swim(_)));
    let find = |stage: &Stage| stage.world.recorded.iter().find(|it| (it.from, it.to) == (row[0], row[2])).cloned();
    stage.wait_until("the first owner gossips", |stage| find(stage).is_some());
    let Some(old) = find(stage) else { return };
    stage.world.fill_index(row[0], true);
    stage.wait(20);
    stage.world.deliver_again(old);
    let has_stayed = runner(stage, row[2]) == Some(row[1]);
    stage.expect(JobsStay, has_stayed, "the second owner keeps the row");
    stage.world.fill_index(row[0], false);
}

/// That member sends its transactions to the head of the row in any case.
fn a_first_owner_is_full_beside_an_old_release(stage: &mut Stage) {
    let row = row(stage);
    stage.world.restart_at_level(row[2], Feature::Health.level() - 1);
    stage.world.fill_index(row[0], true);
    stage.wait(300);
    let has_stayed = runner(stage, row[1]) == Some(row[0]);
    stage.expect(JobsStay, has_stayed, "the full owner keeps the row");
    stage.world.restart_at_level(row[2], Feature::Health.level());
    stage.wait(300);
    let has_moved = runner(stage, row[0]) == Some(row[1]);
    stage.expect(JobsAreTakenOver, has_moved, "the row moves after the upgrade");
}

fn a_node_with_a_full_index_passes_new_keys_on(stage: &mut Stage) {
    let full = row(stage)[0];
    stage.world.fill_index(full, true);
    let outcome = run(stage, full, "SET v");
    stage.expect(JobsAreTakenOver, matches!(outcome, Some(Ok(_))), &format!("a new key is written: {outcome:?}"));
    stage.world.fill_index(full, false);
}

fn a_full_node_refuses_what_too_few_others_can_take(stage: &mut Stage) {
    (0..2).for_each(|node| stage.world.leave_space(node, 0));
    stage.wait(300);
    let outcome = run(stage, 0, "SET v");
    let is_refused = matches!(outcome, Some(Err(Failure::DiskFull { .. })));
    stage.expect(JobsAreTakenOver, is_refused, &format!("the write is refused for certain: {outcome:?}"));
}

fn full_disks_take_a_script_that_only_deletes(stage: &mut Stage) {
    run(stage, 0, "SET v");
    (0..3).for_each(|node| stage.world.leave_space(node, RESERVE / 4 * 3));
    stage.wait(300);
    let key = String::from_utf8_lossy(stage.map.key()).into_owned();
    let outcomes = [format!("EVAL SET {key} w"), format!("EVAL DEL {key}")].map(|script| run(stage, 0, &script));
    let is_by_effect = matches!(outcomes, [Some(Err(Failure::DiskFull { .. })), Some(Ok(_))]);
    stage.expect(RefusalsAreTrue, is_by_effect, &format!("only the script that writes is refused: {outcomes:?}"));
}

fn a_disk_stays_too_slow(stage: &mut Stage) {
    let (slow, other) = (row(stage)[0], row(stage)[1]);
    stage.world.slow_disk(slow, 800);
    let mut healths = Vec::new();
    for _ in 0..60 {
        let put = stage.put();
        stage.send(other, &put);
        stage.wait(50);
        healths.push(stage.world.health(slow));
    }
    healths.dedup();
    stage.expect(JobsStay, healths == [Health::Working, Health::Stalled], &format!("it stays stalled: {healths:?}"));
    stage.world.recover();
    stage.wait_until("it is well again", |stage| !stage.world.health(slow).is_sick());
}

/// Stalls these disks during a write, and waits until their nodes know it.
fn stall(stage: &mut Stage, nodes: &[usize]) {
    nodes.iter().for_each(|node| stage.world.stall_disk(*node));
    run(stage, 0, "SET v");
    stage.wait_until("they notice", |stage| nodes.iter().all(|node| stage.world.health(*node) == Health::Stalled));
    stage.wait(20);
}

fn a_stalled_node_sends_its_clients_away(stage: &mut Stage) {
    stall(stage, &[1]);
    let outcome = stage.read_some(1, &stage.map.clone(), 2);
    let is_refused = matches!(outcome, Some(Err(Failure::NotReady(_))));
    stage.expect(JobsAreTakenOver, is_refused, &format!("a read is refused at once: {outcome:?}"));
}

/// No node is better than another, so a client waits where it is.
fn all_disks_stall_together(stage: &mut Stage) {
    stall(stage, &[0, 1, 2]);
    let put = Put::of_transaction(stage.map.clone(), &transaction("SET w"), stage.put().request);
    stage.post(1, &put);
    stage.wait(50);
    stage.world.recover();
    let outcome = stage.answer();
    stage.expect(JobsStay, matches!(outcome, Some(Ok(_))), &format!("the write succeeds: {outcome:?}"));
}

fn a_joiner_leaves_a_stalled_source_alone(stage: &mut Stage) {
    let joiner = stage.world.add_machine();
    stage.world.lose(joiner, |it| matches!(it, Message::Move(Move::CopyGive { .. })));
    stage.world.propose(0, Order { newcomers: vec![member(joiner)], ..Order::default() });
    let find = |stage: &Stage| {
        let mut slots = stage.world.layout(0).rows().flat_map(|(_, row)| row);
        slots.find_map(|slot| if let Slot::Joining(source, _) = slot { Some(index(*source)) } else { None })
    };
    stage.wait_until("a move begins", |stage| find(stage).is_some());
    let Some(source) = find(stage) else { return };
    stage.world.stall_disk(source);
    stage.world.restart((source + 1) % 5);
    stage.wait_until("the source notices", |stage| stage.world.health(source) == Health::Stalled);
    stage.wait(20);
    stage.world.record(|it| matches!(it, Message::Move(Move::CopyAsk { .. })));
    stage.wait(10_000);
    let is_asked = |stage: &Stage| stage.world.recorded.iter().any(|it| it.to == source);
    stage.expect(JobsAreTakenOver, !is_asked(stage), "no question is spent on the stalled source");
    stage.world.end_stall(source);
    stage.wait_until("it is asked again", is_asked);
}

fn expect_another_gateway(stage: &mut Stage, sicken: impl FnOnce(&mut Stage, usize)) {
    let old = stage.world.wan.gateway_of(0).expect("the regions are linked");
    sicken(stage, old);
    stage.wait(8_000);
    let is_replaced = stage.world.wan.gateway_of(0).is_some_and(|new| new != old);
    stage.expect(JobsAreTakenOver, is_replaced, "another node is the gateway");
}

fn a_cut_off_gateway_is_replaced_before_any_write(stage: &mut Stage) {
    expect_another_gateway(stage, |stage, gateway| stage.world.isolate(gateway, Cut::Broken));
}

/// The pause is long enough for the gateway to notice it, and ends before any call times out.
fn a_gateway_that_stood_still_is_replaced(stage: &mut Stage) {
    expect_another_gateway(stage, |stage, gateway| {
        stage.world.pause(gateway);
        stage.wait(725);
        stage.world.resume(gateway);
    });
}

/// Beside an old release, a full node passes no state on.
fn a_gateway_does_not_know_that_it_is_sick(stage: &mut Stage) {
    expect_another_gateway(stage, |stage, gateway| {
        stage.world.restart_at_level(stage.world.peers(gateway)[0], Feature::Health.level() - 1);
        stage.world.leave_space(gateway, 0);
        stage.wait(500);
        stage.put_shared(0, &stage.plain.clone());
    });
}

fn all_gateways_are_cut_off(stage: &mut Stage) {
    (1..4).for_each(|node| stage.world.isolate(node, Cut::Broken));
    stage.wait(2_000);
    let before = stage.world.wan.opened;
    stage.wait(3_000);
    let count = stage.world.wan.opened - before;
    stage.expect(JobsStay, (1..=5).contains(&count), &format!("the sender dials now and then, and not {count} times"));
}
