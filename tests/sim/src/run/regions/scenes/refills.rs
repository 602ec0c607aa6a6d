//! Scripts in which a region loses what it has confirmed, and gets it back without the weekly full sync.

use driftkv_core::effect::AdminRequest;
use driftkv_core::store::Flaw;

use super::{ONE, THREE, plain};
use crate::invariants::Invariant;
use crate::run::losses;
use crate::run::scenes::scenes;
use crate::run::stage::Stage;
use crate::world::network::Cut;

scenes! {
    the_only_copy_in_a_region_is_lost: Regions((3, 1), THREE),
    the_only_copy_is_lost_in_a_cut_and_all_nodes_restart: Regions((3, 1), THREE),
    the_sender_of_a_refill_cannot_reach_the_region: Regions((3, 1), THREE),
    a_node_is_down_while_its_region_refills_another: Regions((3, 1), (3, 1)),
    a_full_sync_is_asked_for_in_a_cut: Regions(THREE, ONE),
    a_damaged_key_is_given_up_in_a_cut: Regions(ONE, ONE),
}

/// Has `node` write the key, and waits until all have it.
fn deliver(stage: &mut Stage, node: usize) {
    stage.put_shared(node, &plain());
    stage.rest();
}

fn lose_the_copy(stage: &mut Stage) {
    let owner = stage.world.owners(0, &plain())[0];
    let order = losses::destroy(&mut stage.world, [owner], true);
    stage.order(0, |world| world.members_of(0).contains(&owner).then(|| order.clone()));
    stage.wait_until("the heir has its partitions", |stage| stage.world.unmoved().is_none());
}

fn is_back(Stage { world, .. }: &Stage) -> bool {
    !world.state(world.owners(0, &plain())[0], &plain()).is_empty()
}

fn restart_all_and_end_the_cut(stage: &mut Stage) {
    stage.wait(100);
    stage.world.members().into_iter().for_each(|node| stage.world.crash(node));
    stage.world.recover();
}

fn the_only_copy_in_a_region_is_lost(stage: &mut Stage) {
    deliver(stage, 3);
    stage.world.crash(5);
    lose_the_copy(stage);
    stage.wait_until("two of three owners end the refill", |stage| count_waiting(stage) == 0);
    stage.expect(Invariant::RegionsConverge, is_back(stage), "the key is back by then");
}

/// How many members of the first region wait for a refill.
fn count_waiting(Stage { world, .. }: &Stage) -> usize {
    world.members_of(0).into_iter().filter(|node| world.status(*node).regions[0].owes_refill).count()
}

/// It has the only copy there.
fn a_node_is_down_while_its_region_refills_another(stage: &mut Stage) {
    deliver(stage, 3);
    let holder = stage.world.owners(1, &plain())[0];
    stage.world.crash(holder);
    lose_the_copy(stage);
    stage.wait(6_000);
    stage.expect(Invariant::RegionsConverge, count_waiting(stage) == 3, "the refill waits for the node");
    stage.world.start(holder);
    stage.wait_until("the refill ends", |stage| count_waiting(stage) == 0);
    stage.expect(Invariant::RegionsConverge, is_back(stage), "the key is back by then");
    restart_all_and_end_the_cut(stage);
    stage.expect(Invariant::RegionsConverge, count_waiting(stage) == 0, "its end is remembered");
}

fn the_only_copy_is_lost_in_a_cut_and_all_nodes_restart(stage: &mut Stage) {
    deliver(stage, 3);
    stage.world.cut_regions(0, 1, Cut::Broken);
    lose_the_copy(stage);
    restart_all_and_end_the_cut(stage);
    stage.wait_until("the key comes back", is_back);
}

/// It hears of the loss only from its own region, and must not tell the other owners that the key was delivered.
fn the_sender_of_a_refill_cannot_reach_the_region(stage: &mut Stage) {
    deliver(stage, 3);
    let sender = stage.world.owners(1, &plain())[0];
    stage.world.wan.blind.insert(sender);
    stage.world.break_streams(|_, _| false);
    lose_the_copy(stage);
    stage.wait_until("the key comes back", is_back);
}

/// The node that is asked does not send the key, and nobody has told the other region.
fn a_full_sync_is_asked_for_in_a_cut(stage: &mut Stage) {
    deliver(stage, 3);
    stage.world.cut_regions(0, 1, Cut::Broken);
    let owners = stage.world.owners(0, &plain());
    stage.world.operate(owners[2], AdminRequest::SyncRegion("b".to_owned()));
    restart_all_and_end_the_cut(stage);
    stage.wait_until("both regions offer the key", |Stage { world, .. }| {
        [owners[0], 3].iter().all(|node| world.status(*node).regions[0].hashes_sent > 0)
    });
}

fn a_damaged_key_is_given_up_in_a_cut(stage: &mut Stage) {
    deliver(stage, 1);
    stage.world.cut_regions(0, 1, Cut::Broken);
    stage.wait_until("the cut is noticed", |stage| !stage.world.status(0).regions[0].is_reachable);
    assert!(stage.world.damage_record(0, &plain(), Flaw::Value), "the record is on the disk");
    stage.world.disk(0).scrub();
    stage.wait_until("the key is lost", |stage| stage.world.status(0).keys_lost == 1);
    let (position, judge) = ((plain().position() >> 64) as u64, stage.world.judge_of(0));
    let is_excused = judge.damage.lost(0, position, &judge.facts).is_none();
    stage.expect(Invariant::DamageHeals, is_excused, "a key with one copy may be reported as lost");
    stage.world.operate(0, AdminRequest::GiveUp(vec![position]));
    stage.wait_until("it is given up", |stage| !stage.world.is_damaged(0, &plain()));
    restart_all_and_end_the_cut(stage);
    stage.wait_until("the key comes back", is_back);
}
