//! Scripts for what members and regions know of each other's releases, clocks and reaping.

use driftkv_core::feature::{Feature, LEVEL};
use driftkv_core::id::Key;
use driftkv_core::layout::Order;
use driftkv_core::message::Message;

use super::{ONE, THREE, is_states, plain, shared_keys};
use crate::invariants::Invariant;
use crate::run::scenes::scenes;
use crate::run::stage::Stage;
use crate::world::member;
use crate::world::network::Cut;

const OLD: u32 = Feature::Regions.level();

scenes! {
    a_region_has_the_level_of_its_oldest_member: Regions(THREE, ONE),
    nodes_restart_while_the_others_are_away: Regions(THREE, ONE),
    a_member_joins_while_another_and_a_region_are_away: Regions((4, 3), ONE),
    a_fraction_waits_for_an_older_region: Regions(ONE, ONE),
    an_older_region_is_declared_after_a_fraction: Regions((3, 1)),
    a_region_goes_back_unseen_before_a_fraction: Regions(ONE, ONE),
    a_member_goes_back_after_a_fraction: Regions(ONE, THREE),
    a_member_goes_back_while_a_fraction_crosses: Regions(ONE, THREE),
    a_member_returns_with_an_outdated_level: Regions(THREE, ONE),
    a_wrong_clock_is_reported_and_a_slow_link_is_not: Regions(THREE, ONE),
    a_deleted_key_waits_for_a_member_of_another_region: Regions(THREE, ONE),
}

/// The levels of its own region and of the other one, as a node knows them.
fn levels(stage: &Stage, node: usize) -> [u32; 2] {
    let status = stage.world.status(node);
    [status.survey.level, status.regions.first().map_or(0, |region| region.level)]
}

fn a_region_has_the_level_of_its_oldest_member(stage: &mut Stage) {
    stage.world.wan.blind.insert(2);
    for level in [OLD, LEVEL] {
        stage.world.restart_at_level(2, level);
        stage.wait_until("the other region hears the level", |stage| levels(stage, 3) == [LEVEL, level]);
    }
}

fn nodes_restart_while_the_others_are_away(stage: &mut Stage) {
    (0..4).for_each(|node| stage.world.crash(node));
    (0..2).for_each(|node| stage.world.start(node));
    stage.wait_until("the node serves", |stage| stage.world.is_serving(0));
    stage.expect(Invariant::RegionsConverge, levels(stage, 0) == [LEVEL; 2], "the levels are still known");
}

fn a_member_joins_while_another_and_a_region_are_away(stage: &mut Stage) {
    (3..5).for_each(|node| stage.world.crash(node));
    let newcomer = stage.world.add_machine();
    let order = Order { newcomers: vec![member(newcomer)], ..Order::default() };
    stage.order(0, |world| (!world.members_of(0).contains(&newcomer)).then(|| order.clone()));
    stage.wait_until("it learns the levels from the others", |stage| levels(stage, newcomer) == [LEVEL; 2]);
}

fn number() -> Key {
    shared_keys()[4].clone()
}

/// Tries to store what release 0.4.0 would destroy, and expects this outcome.
fn add_fraction(stage: &mut Stage, is_stored: bool) {
    let has_state = |Stage { world, .. }: &Stage| !world.state(world.owners(0, &number())[0], &number()).is_empty();
    // A first owner refuses transactions until its handover has ended.
    for _ in 0..5 {
        if !has_state(stage) {
            let put = stage.shared.command(&number(), "INCRBYFLOAT 0.5");
            stage.shared.write(&mut stage.world, 0, (put, None));
            stage.wait(300);
        }
    }
    stage.expect(
        Invariant::RegionsConverge,
        has_state(stage) == is_stored,
        &format!("a fraction is stored: {is_stored}"),
    );
    let is_recorded = stage.world.layout(0).level == Feature::FloatCounts.level();
    stage.expect(Invariant::EveryMemberReadsIt, is_recorded == is_stored, "only a fraction ends the way back");
}

fn expect_refusal(stage: &mut Stage, effect: &str) {
    let region = stage.world.status(0).regions.remove(0);
    let is_said = region.is_refused && region.problem.ends_with(&format!("not {effect}; upgrade all nodes of b"));
    stage.expect(Invariant::RegionsConverge, is_said, &format!("the bucket is not {effect}: {region:?}"));
}

fn a_fraction_waits_for_an_older_region(stage: &mut Stage) {
    for level in [OLD, LEVEL] {
        stage.world.restart_at_level(1, level);
        stage.wait_until("the level is heard", |stage| levels(stage, 0) == [LEVEL, level]);
        stage.world.crash(1);
        add_fraction(stage, level == LEVEL);
        stage.world.start(1);
    }
}

/// Only one of the three members has stored it, and any of them may propose the link.
fn an_older_region_is_declared_after_a_fraction(stage: &mut Stage) {
    stage.start_region("b", ONE);
    stage.world.cut_regions(0, 1, Cut::Broken);
    stage.share(0, &[1]);
    stage.share(1, &[0]);
    stage.world.restart_at_level(3, OLD);
    add_fraction(stage, true);
    stage.world.recover();
    stage.wait(3_000);
    expect_refusal(stage, "linked");
    stage.world.restart_at_level(3, LEVEL);
}

fn a_region_goes_back_unseen_before_a_fraction(stage: &mut Stage) {
    stage.world.cut_regions(0, 1, Cut::Broken);
    stage.world.restart_at_level(1, OLD);
    add_fraction(stage, true);
    stage.put_shared(1, &plain());
    stage.world.recover();
    stage.wait(3_000);
    let is_apart = stage.world.status(0).regions[0].states_sent == 0 && stage.world.state(0, &plain()).is_empty();
    stage.expect(Invariant::RegionsConverge, is_apart, "no state of the bucket crosses");
    expect_refusal(stage, "exchanged");
    stage.world.restart_at_level(1, LEVEL);
}

/// The fraction has come from another region.
fn a_member_goes_back_after_a_fraction(stage: &mut Stage) {
    add_fraction(stage, true);
    stage.rest();
    stage.world.restart_at_level(3, OLD);
    stage.wait(3_000);
    let is_refused = !stage.world.is_serving(3) && stage.world.status(1).survey.refused == [member(3).name];
    stage.expect(Invariant::RegionsConverge, is_refused, "the member is refused");
    stage.expect(Invariant::RegionsConverge, levels(stage, 0) == [LEVEL; 2], "it switches no feature off");
    stage.world.restart_at_level(3, LEVEL);
}

fn a_member_goes_back_while_a_fraction_crosses(stage: &mut Stage) {
    stage.world.wan.holds.push((0, is_states));
    add_fraction(stage, true);
    let call = stage.held(0, is_states).remove(0);
    let old = if call.1 == 3 { 2 } else { 3 };
    stage.world.restart_at_level(old, OLD);
    stage.wait_until("the member serves", |stage| stage.world.is_serving(old));
    stage.deliver(call);
    let is_open = (1..4).all(|node| stage.world.status(node).survey.level_needed == 0);
    stage.expect(Invariant::RegionsConverge, is_open, "its region stores no fraction");
    stage.world.restart_at_level(old, LEVEL);
}

fn a_member_returns_with_an_outdated_level(stage: &mut Stage) {
    stage.world.crash(2);
    stage.world.restart_at_level(3, OLD);
    stage.wait_until("the level is heard", |stage| (0..2).all(|node| levels(stage, node) == [LEVEL, OLD]));
    stage.world.cut_regions(0, 1, Cut::Broken);
    stage.wait(3_000);
    stage.world.start(2);
    stage.wait(6_000);
    let is_newer = (0..3).all(|node| levels(stage, node) == [LEVEL, OLD]);
    stage.expect(Invariant::RegionsConverge, is_newer, "all know the level that was heard last");
}

fn a_wrong_clock_is_reported_and_a_slow_link_is_not(stage: &mut Stage) {
    let offsets = |stage: &Stage| {
        let status = stage.world.status(0);
        let all = status.survey.clock_offsets_ms.iter().map(|(_, ms)| *ms).chain(status.regions[0].clock_offset_ms);
        all.map(|ms| (ms + 500).div_euclid(1_000)).collect::<Vec<_>>()
    };
    stage.world.lag(0, 2_000, |message| matches!(message, Message::Survey(_)));
    stage.wait(8_000);
    stage.expect(Invariant::RegionsConverge, offsets(stage) == [0; 3], "equal clocks do not differ");
    stage.world.heal();
    [(0, 3_000), (1, 3_000), (3, 9_000)].into_iter().for_each(|(node, ms)| stage.world.jump_clock(node, ms));
    stage.wait_until("the differences show, in seconds", |stage| offsets(stage) == [0, -3, 6]);
}

/// The key counts once, also after a restart, and no longer when it lives again.
fn a_deleted_key_waits_for_a_member_of_another_region(stage: &mut Stage) {
    let waits = |keys: u64, members: &[String]| {
        let members = members.to_vec();
        move |stage: &Stage| {
            let reaping = stage.world.status(3).reaping;
            reaping.keys_waiting == keys && reaping.regions.iter().any(|it| it.keys == keys && it.members == members)
        }
    };
    let absent = [member(2).name];
    stage.world.crash(2);
    for _ in 0..2 {
        stage.put_shared(3, &plain());
        stage.wait_until("no key waits", waits(0, &absent));
        stage.delete_shared(3, &plain());
        stage.wait_until("the key waits for the member", waits(1, &absent));
    }
    stage.world.cut_regions(0, 1, Cut::Broken);
    stage.world.restart(3);
    stage.wait_until("the key waits for the region", waits(1, &[]));
    stage.rest();
    let reaping = stage.world.status(3).reaping;
    stage.expect(Invariant::RegionsConverge, reaping.keys_waiting == 0 && reaping.regions.is_empty(), "nothing waits");
}
