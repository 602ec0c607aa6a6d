//! Scripts with a map that is never idle.
//! Source: docs/design.md, Busy maps.

use driftkv_core::effect::{Get, Put, ReadMode};
use driftkv_core::feature::{Feature, LEVEL};
use driftkv_core::map::{Content, Edit};
use driftkv_core::message::{Message, Reap};

use super::{Cut, Invariant, REAP_AFTER_MS, Stage, Wish, cut_off};
use crate::world::is_node;

const COUNTERS: usize = 20;
const RESTARTS: usize = 3 * 8;

fn increment_all(stage: &mut Stage, node: usize, timeout_ms: u32) {
    let update = stage.edit((0..COUNTERS).map(|name| (name, Edit::Add(1))));
    stage.write(node, &Put { timeout_ms, ..update });
}

/// Increments all counters, and again after each restart. Returns the first size of the map.
fn grow_by_rollouts(stage: &mut Stage) -> usize {
    increment_all(stage, 0, 0);
    let first_bytes = stage.state(0).encode().len();
    for node in (0..3).cycle().take(RESTARTS) {
        stage.world.stop(node);
        stage.world.start(node);
        stage.wait(100);
        increment_all(stage, node, 0);
    }
    first_bytes
}

fn expect_small(stage: &mut Stage, first_bytes: usize) {
    let is_small = (0..3).all(|node| stage.state(node).encode().len() <= 3 * first_bytes);
    stage.expect(Invariant::RecordsStaySmall, is_small, "the map has at most three times its first size");
}

/// In the end only one node writes, as at first.
pub fn a_busy_map_goes_through_rollouts(stage: &mut Stage) {
    let (first_bytes, mut count) = (grow_by_rollouts(stage), 1 + RESTARTS as i64);
    let until = stage.world.now.plus(3 * REAP_AFTER_MS);
    while stage.world.now < until {
        increment_all(stage, 0, 0);
        count += 1;
        stage.wait(200);
    }
    expect_small(stage, first_bytes);
    let is_exact = stage.contents(1) == vec![Content::Count(count); COUNTERS];
    stage.expect(Invariant::CountedOnce, is_exact, "the counts are exact");
}

/// Some clients mark every request as a retry. No writer lives long enough to move its provisional
/// increment into a per-actor count.
pub fn only_retries_count_between_rollouts(stage: &mut Stage) {
    for node in (0..3).cycle().take(12) {
        stage.world.stop(node);
        stage.world.start(node);
        stage.wait(100);
        let update = stage.edit([(0, Edit::Add(1))]);
        stage.retry(node, &update);
    }
    stage.wait(3 * REAP_AFTER_MS);
    let is_small = (0..3).all(|node| stage.state(node).dots().count() == 1);
    stage.expect(Invariant::RecordsStaySmall, is_small, "the counter is one per-actor count");
    stage.expect(Invariant::CountedOnce, stage.contents(1) == [Content::Count(12)], "the count is exact");
}

/// The first attempt comes in time, but after the round, and at a fallback that can ask nobody.
pub fn a_busy_map_has_a_young_provisional(stage: &mut Stage) {
    let ([first, second, third], fallback) = stage.roles();
    stage.change(first, Wish::Add);
    stage.change(second, Wish::Add);
    stage.wait(REAP_AFTER_MS * 3 / 4);
    let late = stage.update(&[(0, Wish::Add)]);
    stage.retry(third, &late);
    stage.wait_until("a round ends", |stage| stage.has_combined(first));
    cut_off(stage, fallback);
    stage.write(fallback, &late);
}

pub fn a_busy_map_is_empty_for_a_moment(stage: &mut Stage) {
    stage.change(0, Wish::Put);
    stage.change(1, Wish::Put);
    stage.wait(REAP_AFTER_MS * 3 / 4);
    let remove = stage.change(2, Wish::Remove);
    stage.wait_until("a round ends", |stage| (0..3).all(|node| stage.state(node).dots().next().is_none()));
    stage.change(0, Wish::Put);
    stage.retry(1, &Put { r: 3, ..remove });
    stage.expect(Invariant::RetriesAreRecognised, !stage.contents(1).is_empty(), "the retry leaves the newer field");
}

pub fn a_cut_interrupts_a_pause(stage: &mut Stage) {
    stage.change(0, Wish::Add);
    stage.change(1, Wish::Add);
    stage.wait(REAP_AFTER_MS * 3 / 4);
    stage.change(2, Wish::Add);
    (0..3).for_each(|node| stage.world.lose(node, |message| matches!(message, Message::Reap(Reap::Ask { .. }))));
    stage
        .wait_until("the map is paused", |stage| stage.state(0).dots().any(|(dot, _)| !is_node(dot.actor.incarnation)));
    (0..3).for_each(|node| stage.world.isolate(node, Cut::Silent));
    let began = stage.world.now;
    for (node, timeout_ms) in [(0, 90), (1, 30_000), (2, 30_000)] {
        let update = stage.update(&[(0, Wish::Add)]);
        stage.write(node, &Put { timeout_ms, ..update });
    }
    stage.expect(Invariant::EveryRequestEnds, began.until(stage.world.now) < 1_000, "no update waits for a second");
}

/// Nobody writes any more, but a read is under way at every moment. So no round for idle keys succeeds.
pub fn a_map_is_always_being_read(stage: &mut Stage) {
    let first_bytes = grow_by_rollouts(stage);
    (0..3).for_each(|node| {
        stage.world.lag(node, 60, |message| matches!(message, Message::FetchReply(_) | Message::FetchBatchReply { .. }))
    });
    let get = Get {
        key: stage.map.clone(),
        mode: ReadMode::Eventual,
        max_age_ms: 0,
        r: 3,
        timeout_ms: 3_000,
        wanted: Default::default(),
    };
    let until = stage.world.now.plus(3 * REAP_AFTER_MS);
    while stage.world.now < until {
        (0..3).for_each(|node| stage.post_get(node, get.clone()));
        stage.wait(30);
    }
    expect_small(stage, first_bytes);
}

/// The reports take so long that the round would begin within the pause, and end after it.
pub fn a_pause_is_too_short_for_its_round(stage: &mut Stage) {
    grow_by_rollouts(stage);
    for node in 0..3 {
        stage.world.lag(node, 340, |message| matches!(message, Message::Reap(Reap::Paused { .. })));
        stage.world.lag(node, 200, |message| matches!(message, Message::Reap(Reap::Ask { .. })));
    }
    let counts = |stage: &Stage| stage.state(0).dots().filter(|(_, payload)| payload.value.is_some()).count();
    let (before, until) = (counts(stage), stage.world.now.plus(2 * REAP_AFTER_MS));
    while stage.world.now < until {
        increment_all(stage, 0, 30_000);
        stage.wait(30);
    }
    stage.expect(Invariant::RecordsStaySmall, counts(stage) <= before, "the attempts add no per-actor count");
}

/// Each update needs most of its time for its two round trips.
pub fn a_pause_meets_updates_on_slow_links(stage: &mut Stage) {
    grow_by_rollouts(stage);
    (0..3).for_each(|node| stage.world.lag(node, 40, |message| !matches!(message, Message::Swim(_))));
    let until = stage.world.now.plus(2 * REAP_AFTER_MS);
    while stage.world.now < until {
        increment_all(stage, 0, 210);
    }
}

/// The round stays open meanwhile, because the answer of another reader is lost.
pub fn a_reader_is_downgraded_after_its_grant(stage: &mut Stage) {
    grow_by_rollouts(stage);
    stage.wait(REAP_AFTER_MS / 2);
    increment_all(stage, 0, 0);
    stage.world.lag(1, 100, |message| matches!(message, Message::Reap(Reap::Ask { .. })));
    let has_checkpoint = |stage: &Stage| stage.state(1).dots().any(|(dot, _)| !is_node(dot.actor.incarnation));
    stage.wait_until("the map has a checkpoint", has_checkpoint);
    stage.wait(50);
    stage.world.cut(1, 0, Cut::Silent);
    stage.wait(150);
    stage.world.restart_at_level(2, Feature::Maps.level());
    stage.wait(100);
    stage.world.heal();
    stage.wait(500);
    stage.expect(Invariant::CountedOnce, !stage.has_combined(2), "the earlier release gets no order to reap");
    stage.world.restart_at_level(2, LEVEL);
}
