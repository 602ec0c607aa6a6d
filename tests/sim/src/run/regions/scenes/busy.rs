//! Scripts for a map that two regions share, and that is never at rest.

use driftkv_core::effect::Put;
use driftkv_core::map::{self, Content, Edit};
use driftkv_core::message::Message;

use super::counter;
use crate::invariants::Invariant;
use crate::run::stage::Stage;

/// Each restart leaves a per-actor count behind, and the map is never at rest.
pub(super) fn a_busy_map_goes_through_rollouts_in_two_regions(stage: &mut Stage) {
    stage.world.region_tuning().reap_after_ms = 1_000;
    (0..6).for_each(|node| stage.world.restart(node));
    stage.rest();
    let (mut sent, mut acknowledged, mut writers_max) = (0, 0, 0);
    for step in 1..=6_000 {
        if step % 60 == 0 {
            stage.world.restart(step / 60 % 6);
        }
        let put = stage.shared.update("busy", Edit::Add(1));
        stage.shared.write(&mut stage.world, step % 6, (put, None));
        stage.wait(25);
        (sent, acknowledged) =
            (sent + 1, acknowledged + stage.world.replies.drain(..).filter(|it| it.1.is_ok()).count() as i64);
        writers_max = writers_max.max(stage.world.state(step % 6, &counter()).context().0.len());
    }
    stage.world.recover();
    stage.rest();
    let counts = map::entries(&stage.world.state(0, &counter()), 0).into_iter().map(|entry| entry.content);
    let is_counted =
        counts.into_iter().any(|it| matches!(it, Content::Count(count) if (acknowledged..=sent).contains(&count)));
    stage.expect(
        Invariant::CountedOnce,
        is_counted && acknowledged * 10 > sent * 9,
        &format!("{acknowledged} of {sent} are counted"),
    );
    stage.expect(Invariant::RecordsStaySmall, writers_max < 40, &format!("fewer writers than {writers_max}"));
}

/// The pause is long enough for the updates of one region to end, but not for those of one after the other.
pub(super) fn a_busy_map_drains_slowly_in_two_regions(stage: &mut Stage) {
    stage.world.region_tuning().reap_after_ms = 3_000;
    let add = |stage: &mut Stage, node| {
        let put = Put { timeout_ms: 660, ..stage.shared.update("busy", Edit::Add(1)) };
        stage.shared.write(&mut stage.world, node, (put, None));
    };
    for node in (0..6).cycle().take(36) {
        stage.world.restart(node);
        stage.wait(300);
        add(stage, node);
        stage.wait(30);
    }
    let is_read: fn(&Message) -> bool =
        |message| matches!(message, Message::FetchReply(_) | Message::FetchBatchReply { .. });
    (0..6).for_each(|node| stage.world.lag(node, 100, is_read));
    let dots = |stage: &Stage| stage.world.state(0, &counter()).dots().count();
    let before = dots(stage);
    for _ in 0..400 {
        [0, 3].into_iter().for_each(|node| add(stage, node));
        stage.wait(25);
    }
    let after = dots(stage);
    stage.expect(Invariant::RecordsStaySmall, after < before / 2, &format!("{before} dots become few, not {after}"));
}
