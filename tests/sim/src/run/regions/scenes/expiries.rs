//! Scripts for the laws of expiries between regions. They leave the values to the judge of regions.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_core::causality::Part;

use super::{ONE, is_states, shared_keys};
use crate::invariants::Invariant;
use crate::run::scenes::scenes;
use crate::run::stage::Stage;
use crate::world::network::Cut;

scenes! {
    two_regions_create_a_hash_with_different_expiries: Regions(ONE, ONE),
    a_region_touches_a_key_that_only_another_has_prolonged: Regions(ONE, ONE),
    a_rate_limit_is_heard_in_only_one_direction: Regions(ONE, ONE),
}

fn run(stage: &mut Stage, node: usize, text: &str) {
    let put = stage.shared.command(&shared_keys()[4], text);
    stage.write_shared(node, (put, None));
}

fn two_regions_create_a_hash_with_different_expiries(stage: &mut Stage) {
    stage.world.cut_regions(0, 1, Cut::Broken);
    run(stage, 0, "HSET a v; PEXPIRE 900");
    run(stage, 1, "HSET b v; PEXPIRE 3000");
}

fn a_region_touches_a_key_that_only_another_has_prolonged(stage: &mut Stage) {
    run(stage, 0, "SET v PX 900");
    stage.wait_until("the key crosses", |stage| !stage.world.state(1, &shared_keys()[4]).is_empty());
    stage.world.cut_regions(0, 1, Cut::Broken);
    run(stage, 1, "PEXPIRE 3000");
    stage.wait(900);
    run(stage, 0, "PEXPIRE 3000");
}

/// The second region covers each window of the first, which never learns of that.
fn a_rate_limit_is_heard_in_only_one_direction(stage: &mut Stage) {
    let key = shared_keys()[4].clone();
    stage.world.wan.holds.push((1, is_states));
    for _ in 0..20 {
        let before = stage.world.state(1, &key);
        run(stage, 0, "INCRBY 1; PEXPIRE 5");
        stage.wait_until("the window crosses", |stage| stage.world.state(1, &key) != before);
        stage.wait(10);
        run(stage, 1, "INCRBY 1; PEXPIRE 5");
    }
    // Each attempt at reaping makes new writers, which only a compaction removes.
    let mut starts = BTreeMap::<_, BTreeSet<_>>::new();
    for (_, payload) in stage.world.state(1, &key).dots() {
        if let Some(Part::Baseline(seen)) = payload.item().map(|item| item.part) {
            starts.entry(seen.start.actor).or_default().insert(seen.start);
        }
    }
    let most = starts.values().map(BTreeSet::len).max();
    let what = format!("four windows of a writer keep their baselines, and {most:?} do");
    stage.expect(Invariant::RecordsStaySmall, most == Some(4), &what);
}
