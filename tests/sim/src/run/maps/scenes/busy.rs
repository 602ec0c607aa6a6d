//! Scripts with a map that is never idle.
//! Source: docs/design.md, Busy maps.

use driftkv_core::effect::Put;
use driftkv_core::map::{Content, Edit};
use driftkv_core::message::{Message, Reap};

use super::{Cut, Invariant, REAP_AFTER_MS, Stage, Wish, cut_off};
use crate::world::is_node;

const COUNTERS: usize = 20;

/// In the end only one node writes, as at first.
pub fn a_busy_map_goes_through_rollouts(stage: &mut Stage) {
    let mut count = 0;
    let mut increment = |stage: &mut Stage, node| {
        let update = stage.edit((0..COUNTERS).map(|name| (name, Edit::Add(1))));
        stage.write(node, &update);
        count += 1;
    };
    increment(stage, 0);
    let first_bytes = stage.state(0).encode().len();
    for node in (0..3).cycle().take(3 * 8) {
        stage.world.stop(node);
        stage.world.start(node);
        stage.wait(100);
        increment(stage, node);
    }
    let until = stage.world.now.plus(3 * REAP_AFTER_MS);
    while stage.world.now < until {
        increment(stage, 0);
        stage.wait(200);
    }
    let is_small = (0..3).all(|node| stage.state(node).encode().len() <= 3 * first_bytes);
    stage.expect(Invariant::RecordsStaySmall, is_small, "the map has at most three times its first size");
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
    stage.expect(Invariant::RecordsStaySmall, is_small, "the counter is one tally");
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
