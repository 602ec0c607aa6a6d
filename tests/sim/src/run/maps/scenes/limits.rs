//! Scripts in which maps meet limits, imports and restores.
//! Source: docs/values.md, docs/transfer.md and docs/backup.md.

use driftkv_core::effect::{Intent, Put, Write};
use driftkv_core::map::{Content, Edit};

use super::{Invariant, REAP_AFTER_MS, Stage, Wish, cut_off};

/// Only retries have touched these counters, so no round combines them.
pub fn a_retry_follows_many_old_provisionals(stage: &mut Stage) {
    let many = stage.edit((1..=300).map(|name| (name, Edit::Add(7))));
    stage.retry(1, &many);
    stage.wait(2 * REAP_AFTER_MS);
    cut_off(stage, 0);
    stage.wait(200);
    let first = Put { r: 1, w: 1, ..stage.edit([(0, Edit::Add(1))]) };
    stage.write(0, &first);
    stage.retry(1, &first);
    stage.heal();
    stage.expect(Invariant::CountedOnce, stage.contents(1)[0] == Content::Count(1), "the increment counts once");
}

/// They differ in one counter, and have more than a node takes retries. Then they overwrite all counts.
pub fn two_imports_miss_each_other(stage: &mut Stage) {
    for (count, overwrites) in [(500, false), (i64::MAX, true)] {
        cut_off(stage, 0);
        for node in [0, 1] {
            let import = Edit::Import { content: Content::Count(count), overwrites };
            let import = stage.edit((node..300).map(|name| (name, import.clone())));
            stage.write(node, &Put { r: 1, w: 1, ..import });
        }
        stage.heal();
        let is_exact = stage.contents(2) == vec![Content::Count(count); 300];
        stage.expect(Invariant::CountedOnce, is_exact, "each count is imported once");
    }
}

pub fn a_merged_map_is_imported(stage: &mut Stage) {
    let member = Edit::Import { content: Content::Value("".into()), overwrites: false };
    let [merged, giant] = [4, 17].map(|names| stage.edit((0..names).map(|name| (name, member.clone()))));
    stage.write(0, &merged);
    for put in [giant, stage.edit([(9, Edit::Add(1))])] {
        let is_refused = matches!(stage.send(0, &put), Some(Err(_)));
        stage.expect(Invariant::RecordsStaySmall, is_refused, "the map grows no further");
    }
}

/// The old copy has a per-actor count whose writer the others have forgotten.
pub fn copies_of_different_ages_are_restored(stage: &mut Stage) {
    stage.change(0, Wish::Add);
    stage.change(1, Wish::Add);
    let old = stage.world.take_snapshot(0);
    stage.wait_until("the writers are forgotten", |stage| (0..3).all(|node| stage.state(node).writer_count() == 1));
    stage.wait(100);
    let (copies, counted) = ([old, stage.world.take_snapshot(1), stage.world.take_snapshot(2)], stage.contents(1));
    let layout = copies[1].layout.clone();
    (0..3).for_each(|node| stage.world.destroy(node));
    let mut nodes = Vec::from(copies.map(|copy| stage.world.start_from(0, copy)));
    if layout.restored(&nodes, true).is_err() {
        // This follows the advice of the refusal.
        stage.world.destroy(3);
        (nodes[0].from, nodes[0].member) = (None, crate::world::member(stage.world.add_machine()));
    }
    let version = layout.restored(&nodes, true).expect("the advice helps").version;
    let promises = stage.world.judge().promises();
    stage.world.judge_mut().restores(version, promises);
    stage.world.restore(4, nodes, true);
    stage.wait(2_000);
    stage.expect(Invariant::CountedOnce, stage.contents(4) == counted, "the count is as before");
}

pub fn full_disks_get_a_new_leader(stage: &mut Stage) {
    let puts = [stage.put(), stage.update(&[(0, Wish::Put), (1, Wish::Put)])];
    stage.world.lead(0);
    stage.wait(500);
    puts.iter().for_each(|put| stage.write(0, put));
    (0..3).for_each(|node| stage.world.leave_space(node, 0));
    stage.world.lead(1);
    stage.wait(500);
    let delete = Put { write: Write::value(None), ..stage.put() }.with_intent(Intent::OverwriteAll);
    [delete, stage.update(&[(0, Wish::Remove)])].iter().for_each(|put| stage.write(1, put));
    (0..3).for_each(|node| stage.world.leave_space(node, u64::MAX));
}

/// The puts fail, but the leader keeps their values. The first remove names nothing that the map has.
pub fn only_the_leader_has_space_for_a_put(stage: &mut Stage) {
    let first = stage.update(&[(0, Wish::Put)]);
    stage.world.lead(0);
    stage.wait(500);
    stage.write(0, &first);
    (1..3).for_each(|node| stage.world.leave_space(node, 0));
    let absent = stage.update(&[(1, Wish::Remove)]);
    stage.write(0, &absent);
    for put in [stage.put(), stage.update(&[(1, Wish::Put)])] {
        let has_failed = matches!(stage.send(0, &put), Some(Err(_)));
        stage.expect(Invariant::EveryRequestEnds, has_failed, "a value finds no majority");
        stage.wait(1_100);
    }
    let is_read = matches!(stage.read(0, &stage.plain.clone()), Some(Ok(_)));
    stage.expect(Invariant::EveryRequestEnds, is_read, "the key can be read");
    let delete = Put { write: Write::value(None), ..stage.put() }.with_intent(Intent::OverwriteAll);
    [delete, stage.update(&[(0, Wish::Remove)])].iter().for_each(|put| stage.write(0, put));
    (1..3).for_each(|node| stage.world.leave_space(node, u64::MAX));
}
