//! Scripts for regions that were given up or restored. They must never bring back what the others have reaped.

use driftkv_core::effect::AdminRequest;
use driftkv_core::message::RegionRequest;

use super::{ONE, plain};
use crate::run::regions::operator::{back_up, give_up, restore};
use crate::run::scenes::scenes;
use crate::run::stage::Stage;
use crate::world::network::Cut;

scenes! {
    a_region_is_set_back_to_its_backup: Regions(ONE, ONE),
    a_region_that_was_given_up_meets_a_stranger: Regions(ONE, ONE),
    a_restored_region_meets_a_stranger: Regions(ONE, ONE),
    a_newcomer_stands_between_regions_that_have_parted: Regions(ONE, ONE),
}

/// Restores the second region from a backup that has a value which was deleted and reaped later.
fn restore_deleted(stage: &mut Stage) -> usize {
    stage.world.cut_regions(0, 1, Cut::Broken);
    stage.put_shared(1, &plain());
    let backup = back_up(&mut stage.world, 1).expect("the region has a layout");
    stage.rest();
    stage.delete_shared(0, &plain());
    stage.rest();
    give_up(&mut stage.world, 1, true);
    let copy = restore(&mut stage.world, backup).expect("a whole backup");
    stage.world.wan.addresses.insert("b", copy);
    copy
}

fn a_region_is_set_back_to_its_backup(stage: &mut Stage) {
    restore_deleted(stage);
    stage.wait(2_000);
}

/// Both regions give each other up, and the first one deletes and reaps a value that the second keeps.
fn part(stage: &mut Stage) {
    stage.put_shared(0, &plain());
    stage.rest();
    stage.share(0, &[]);
    stage.share(1, &[]);
    give_up(&mut stage.world, 1, false);
    stage.delete_shared(0, &plain());
    stage.rest();
}

/// The first region is moved to a third, which has never heard of `other`. Then these two declare each other.
fn meet_a_stranger(stage: &mut Stage, other: usize) {
    let stranger = stage.start_region("c", ONE);
    stage.rest();
    give_up(&mut stage.world, 0, true);
    stage.share(stranger, &[other]);
    stage.share(other, &[stranger]);
    stage.wait(3_000);
}

fn a_region_that_was_given_up_meets_a_stranger(stage: &mut Stage) {
    part(stage);
    meet_a_stranger(stage, 1);
}

fn a_restored_region_meets_a_stranger(stage: &mut Stage) {
    let copy = restore_deleted(stage);
    meet_a_stranger(stage, copy);
}

fn a_newcomer_stands_between_regions_that_have_parted(stage: &mut Stage) {
    part(stage);
    let newcomer = stage.start_region("c", ONE);
    stage.world.wan.holds.extend([0, 1].map(|cluster| (cluster, (|_| true) as fn(&RegionRequest) -> bool)));
    [0, 1].into_iter().for_each(|cluster| stage.share(cluster, &[newcomer]));
    stage.share(newcomer, &[0, 1]);
    stage.wait(1_000);
    // Both accept it before it can vote again.
    stage.world.operate(2, AdminRequest::Hold { id: 1, for_ms: 2_000 });
    stage.world.wan.holds.clear();
    stage.wait(5_000);
}
