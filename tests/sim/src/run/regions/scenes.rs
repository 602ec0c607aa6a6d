//! Scripts for the rules between regions that random runs seldom need. Each ends like a random run, and is judged alike.

mod busy;

use driftkv_core::causality::State;
use driftkv_core::effect::{AdminRequest, Put, Write};
use driftkv_core::id::Key;
use driftkv_core::layout::{self, Duty, Member, Order};
use driftkv_core::map::Edit;
use driftkv_core::message::{Message, Reap, RegionRequest};
use driftkv_core::store::{Flaw, Space};

use super::clients::{COUNTED, RETRIED, shared_keys};
use super::faults::{cut_regions, damage_backlog, isolate, recover, restart};
use super::operator::{back_up, give_up, restore};
use super::stage::Stage;
use super::wan::Held;
use super::world::SHARED;
use crate::invariants::Invariant;
use crate::run::{Options, Outcome};
use crate::world::machine::Machine;
use crate::world::network::Cut;
use crate::world::{incarnation, member};
use busy::{a_busy_map_drains_slowly_in_two_regions, a_busy_map_goes_through_rollouts_in_two_regions};

/// The sizes of clusters, as nodes and copies of each key.
const ONE: (u32, u32) = (1, 1);
const THREE: (u32, u32) = (3, 3);

/// A name, the regions that share the bucket at the beginning, and a script.
type Scene = (&'static str, &'static [(u32, u32)], fn(&mut Stage));

macro_rules! scenes {
    ($($script:ident: $sizes:expr,)*) => { &[$((stringify!($script), &$sizes, $script),)*] };
}

const SCENES: &[Scene] = scenes![
    a_key_changes_while_its_state_crosses: [ONE, ONE],
    a_large_state_needs_several_timeouts_for_a_slow_link: [THREE, ONE],
    many_keys_are_reaped_over_a_slow_link: [ONE, ONE],
    a_report_is_held_up: [ONE, ONE],
    a_hint_reaches_an_owner_that_a_repair_has_reached_before: [ONE, (4, 3)],
    more_keys_change_than_the_backlog_holds: [ONE, ONE],
    the_only_reader_is_replaced_in_a_cut: [ONE, ONE],
    a_pending_key_is_damaged: [ONE, ONE],
    a_lost_region_has_reached_only_one_other: [ONE, ONE, ONE],
    a_retry_is_cancelled_in_the_region_of_its_first_attempt: [ONE, ONE],
    a_delete_is_held_up: [ONE, ONE],
    two_full_regions_refuse_each_others_keys: [ONE, ONE],
    an_old_state_arrives_after_the_reaping: [ONE, ONE],
    a_region_forgets_its_grant_after_its_drop: [ONE, ONE],
    a_region_asks_in_vain_for_a_key_that_it_has_dropped: [ONE, ONE],
    a_reaped_state_is_offered_by_a_region_that_still_has_it: [ONE, ONE],
    the_parts_of_a_combined_counter_reach_another_owner_than_its_sender: [THREE, ONE],
    a_region_grants_while_the_round_of_another_runs: [THREE, ONE],
    an_old_state_reaches_a_new_member: [THREE, ONE],
    a_node_that_was_declared_lost_reaches_another_region: [THREE, ONE],
    only_one_region_has_given_a_third_up: [ONE, ONE, ONE],
    a_fallback_removes_a_counter_that_another_region_has_combined: [ONE, (4, 3)],
    a_retry_grows_old_in_another_region: [ONE, ONE],
    the_only_copy_in_a_region_is_damaged: [ONE, ONE],
    a_region_is_set_back_to_its_backup: [ONE, ONE],
    a_region_that_was_given_up_meets_a_stranger: [ONE, ONE],
    a_restored_region_meets_a_stranger: [ONE, ONE],
    a_newcomer_stands_between_regions_that_have_parted: [ONE, ONE],
    a_busy_map_goes_through_rollouts_in_two_regions: [THREE, THREE],
    a_busy_map_drains_slowly_in_two_regions: [THREE, THREE],
];

/// The names of all scenes.
pub fn names() -> impl Iterator<Item = &'static str> {
    SCENES.iter().map(|(name, ..)| *name)
}

/// Plays the scene with this name, if there is one.
pub fn play(name: &str, options: Options) -> Option<Outcome> {
    let (_, sizes, script) = SCENES.iter().find(|(known, ..)| *known == name)?;
    let mut stage = Stage::new(sizes, options);
    script(&mut stage);
    Some(stage.end())
}

fn plain() -> Key {
    shared_keys()[0].clone()
}

fn counter() -> Key {
    shared_keys()[2].clone()
}

fn is_states(request: &RegionRequest) -> bool {
    matches!(request, RegionRequest::States { .. })
}

fn is_grants(request: &RegionRequest) -> bool {
    matches!(request, RegionRequest::Grants(_))
}

fn is_report(request: &RegionRequest) -> bool {
    matches!(request, RegionRequest::Greet(it) if !it.node.is_empty())
}

fn is_no_greeting(request: &RegionRequest) -> bool {
    !matches!(request, RegionRequest::Greet(_))
}

fn a_key_changes_while_its_state_crosses(stage: &mut Stage) {
    stage.put(0, &plain());
    stage.until("the value crosses", |world| !world.stored(1, &plain()).is_empty());
    stage.put(0, &plain());
}

/// The quick answers to hashes and small states must not take back the time that it needs.
fn a_large_state_needs_several_timeouts_for_a_slow_link(stage: &mut Stage) {
    stage.world.wan.bytes_a_ms = Some(20);
    let put = Put { write: Write::value(Some(vec![7; 60_000].into())), ..stage.writer.put(&plain()) };
    stage.write(0, (put, None));
    for _ in 0..25 {
        stage.add(0, COUNTED);
        stage.pass(600);
    }
    let has_crossed = !stage.world.stored(3, &plain()).is_empty();
    stage.expect(Invariant::RegionsConverge, has_crossed, || "the large value crosses".to_owned());
}

/// Each round repeats the grants that the other region has not answered with its own.
fn many_keys_are_reaped_over_a_slow_link(stage: &mut Stage) {
    let keys: Vec<Key> = (0..300).map(|number| Key::new(SHARED, format!("{number:01000}"))).collect();
    cut_regions(&mut stage.world, 0, 1, Cut::Broken);
    stage.pass(1_000);
    for key in &keys {
        stage.put(0, key);
        stage.delete(0, key);
    }
    stage.world.wan.bytes_a_ms = Some(100);
    recover(&mut stage.world);
    stage.pass(30_000);
    let left = keys.iter().filter(|key| (0..2).any(|node| !stage.world.stored(node, key).is_empty())).count();
    let sent = stage.world.wan.slow_bytes;
    stage.expect(Invariant::RegionsConverge, left == 0 && sent < 6_000_000, || {
        format!("all keys are reaped cheaply, but {left} are left after {sent} bytes")
    });
}

/// A drain takes every second report that arrives for a new one, so that must not be on its way already.
fn a_report_is_held_up(stage: &mut Stage) {
    stage.world.wan.holds.push((1, |request| !is_no_greeting(request)));
    stage.pass(500);
    let reports = stage.held(1, is_report).len();
    stage.expect(Invariant::RegionsConverge, reports == 1, || format!("one report is on its way, not {reports}"));
}

/// A drain waits for the hint, and then for the key, so the owner must not call that one relayed.
fn a_hint_reaches_an_owner_that_a_repair_has_reached_before(stage: &mut Stage) {
    stage.world.wan.holds.push((1, is_no_greeting));
    let owners = stage.world.owners(1, &plain());
    let (late, fallback) =
        (owners[2], (1..5).find(|node| !owners.contains(node)).expect("four nodes and three copies"));
    isolate(&mut stage.world, late, Cut::Broken);
    stage.put(owners[0], &plain());
    stage.pass(1_000);
    stage.world.network.heal();
    isolate(&mut stage.world, fallback, Cut::Broken);
    stage.until("a repair brings the key", |world| !world.stored(late, &plain()).is_empty());
    stage.world.wan.holds.push((1, is_report));
    for is_relaying in [true, false] {
        stage.world.wan.held.clear();
        stage.until(&format!("the owner reports its key with is_relaying: {is_relaying}"), |world| {
            let mut calls = world.wan.held.iter().filter(|(from, ..)| *from == late).map(|(.., call)| &call.request);
            calls.any(|call| matches!(call, RegionRequest::Greet(it) if it.keys_pending == 1 && it.is_relaying == is_relaying))
        });
        stage.world.network.heal();
        stage.world.relink();
    }
}

fn more_keys_change_than_the_backlog_holds(stage: &mut Stage) {
    stage.world.tuning.pending_keys_max = 2;
    restart(&mut stage.world, 0);
    stage.rest();
    cut_regions(&mut stage.world, 0, 1, Cut::Broken);
    shared_keys()[..2].iter().for_each(|key| stage.put(0, key));
}

fn the_only_reader_is_replaced_in_a_cut(stage: &mut Stage) {
    cut_regions(&mut stage.world, 0, 1, Cut::Broken);
    stage.put(0, &plain());
    let newcomers = vec![member(stage.world.add_host(0, Machine::default()))];
    let edits = vec![layout::Edit { incarnation: incarnation(0), duty: Some(Duty::Drain), ..Default::default() }];
    let order = Order { edits, newcomers, ..Order::default() };
    stage.order(0, |world| (world.members(0).len() == 1).then(|| order.clone()));
    stage.until("the key has moved", |world| world.stored(0, &plain()).is_empty());
}

fn a_pending_key_is_damaged(stage: &mut Stage) {
    cut_regions(&mut stage.world, 0, 1, Cut::Broken);
    stage.put(0, &plain());
    damage_backlog(&mut stage.world, 0);
}

fn a_lost_region_has_reached_only_one_other(stage: &mut Stage) {
    cut_regions(&mut stage.world, 0, 2, Cut::Broken);
    stage.put(0, &plain());
    stage.until("the value crosses", |world| !world.stored(1, &plain()).is_empty());
    give_up(&mut stage.world, 0, true);
}

/// A later increment has covered the first attempt, so only a deduplication record of that region knows of it.
fn a_retry_is_cancelled_in_the_region_of_its_first_attempt(stage: &mut Stage) {
    cut_regions(&mut stage.world, 0, 1, Cut::Broken);
    let (put, adds) = stage.writer.add(RETRIED).expect("a first increment");
    stage.write(0, (put.clone(), adds));
    stage.add(0, RETRIED);
    stage.rest();
    stage.write(1, (Put { is_retry: true, ..put }, adds));
}

/// Meanwhile the other region adds a sibling, and sends it together with the deleted value.
fn a_delete_is_held_up(stage: &mut Stage) {
    stage.put(0, &plain());
    stage.rest();
    stage.world.wan.holds.push((0, is_no_greeting));
    stage.delete(0, &plain());
    stage.pass(500);
    stage.put(1, &plain());
}

/// They must reap what both have nevertheless, because nothing else can make room.
fn two_full_regions_refuse_each_others_keys(stage: &mut Stage) {
    stage.put(0, &plain());
    stage.rest();
    cut_regions(&mut stage.world, 0, 1, Cut::Broken);
    stage.delete(0, &plain());
    stage.put(0, &shared_keys()[1]);
    stage.add(1, COUNTED);
    let fill = |stage: &mut Stage, bytes| {
        let nodes = stage.world.hosts.iter_mut().filter_map(|host| host.machine.node.as_mut());
        nodes.for_each(|node| node.look_at_index(bytes, 1 << 20));
    };
    fill(stage, 1 << 20);
    stage.pass(2_000);
    recover(&mut stage.world);
    stage.until("the deleted key is reaped", |world| (0..2).all(|node| world.stored(node, &plain()).is_empty()));
    let is_refused = stage.world.stored(0, &counter()).is_empty();
    stage.expect(Invariant::RegionsConverge, is_refused, || "a full index refuses a new key".to_owned());
    fill(stage, 0);
}

/// Returns the calls with the value that the node `from` has put, which is deleted and reaped by now.
fn reap_a_held_value(stage: &mut Stage, from: usize) -> Vec<Held> {
    stage.world.wan.holds.push((1, is_states));
    stage.put(from, &plain());
    let old = stage.held(1, is_states);
    stage.rest();
    stage.delete(0, &plain());
    stage.rest();
    old
}

fn an_old_state_arrives_after_the_reaping(stage: &mut Stage) {
    reap_a_held_value(stage, 1).into_iter().for_each(|call| stage.deliver(call));
}

/// The other region has never heard that grant, and would keep its tombstone for ever.
fn a_region_forgets_its_grant_after_its_drop(stage: &mut Stage) {
    stage.put(0, &plain());
    stage.world.wan.holds.push((0, is_grants));
    stage.delete(0, &plain());
    stage.until("one region reaps", |world| world.stored(0, &plain()).is_empty());
    stage.pass(1_000);
    restart(&mut stage.world, 0);
}

fn a_region_asks_in_vain_for_a_key_that_it_has_dropped(stage: &mut Stage) {
    let is_want: fn(&RegionRequest) -> bool = |request| matches!(request, RegionRequest::Want(_));
    stage.world.wan.holds.push((0, is_want));
    a_region_forgets_its_grant_after_its_drop(stage);
    stage.pass(6_000);
    let wants = stage.held(0, is_want).len();
    stage.expect(Invariant::RegionsConverge, wants <= 4, || format!("it asks at most 4 times, not {wants}"));
}

fn a_reaped_state_is_offered_by_a_region_that_still_has_it(stage: &mut Stage) {
    stage.world.tuning.full_sync_interval_ms = 300;
    restart(&mut stage.world, 1);
    stage.put(0, &plain());
    stage.world.wan.holds.push((0, is_grants));
    stage.delete(0, &plain());
    stage.until("one region reaps", |world| world.stored(0, &plain()).is_empty());
    let until = stage.world.now.plus(1_000);
    while stage.world.now < until && stage.world.advance() {
        let is_gone = stage.world.stored(0, &plain()).is_empty();
        stage.expect(Invariant::RegionsConverge, is_gone, || "the state stays away".to_owned());
    }
    stage.world.tuning.full_sync_interval_ms = u64::MAX;
    restart(&mut stage.world, 1);
}

/// The first region has forgotten its grant, and the parts change nothing there. Only their gateway learns that the
/// second region is behind.
fn the_parts_of_a_combined_counter_reach_another_owner_than_its_sender(stage: &mut Stage) {
    stage.world.wan.holds.push((0, is_grants));
    stage.add(0, COUNTED);
    stage.add(3, COUNTED);
    let (sender, writers) = (stage.world.owners(0, &counter())[0], |state: State| state.context().0.len());
    stage.until("the parts meet", |world| writers(world.stored(3, &counter())) == 2);
    stage.until("one region combines them", |world| {
        let combined = world.stored(sender, &counter());
        combined.dots().any(|(dot, _)| !world.stored(3, &counter()).knows(dot))
    });
    stage.pass(1_000);
    restart(&mut stage.world, 0);
    stage.world.wan.holds.push((1, is_states));
    while stage.world.oracle.breaches.is_empty() {
        let parts = stage.held(1, is_states).into_iter().find(|(_, gateway, _)| *gateway != sender);
        if let Some(parts) = parts {
            stage.deliver(parts);
            return stage.until("the combined counter goes back", |world| {
                world.stored(3, &counter()) == world.stored(sender, &counter())
            });
        }
        stage.world.break_streams(|from, _| from == 3);
    }
}

/// The second region reads its old value under the token of the running round, and grants only later.
fn a_region_grants_while_the_round_of_another_runs(stage: &mut Stage) {
    stage.world.wan.holds.extend([(1, is_states as fn(&RegionRequest) -> bool), (0, is_no_greeting)]);
    stage.put(3, &plain());
    stage.held(1, is_states).into_iter().for_each(|call| stage.deliver(call));
    stage.world.network.losses.push((0, |message| matches!(message, Message::Reap(Reap::Free { .. }))));
    stage.delete(0, &plain());
    stage.pass(250);
    stage.world.break_streams(|from, _| from == 3);
    let old = stage.held(1, is_states);
    stage.world.wan.holds.clear();
    stage.world.break_streams(|_, _| true);
    stage.pass(600);
    stage.world.network.heal();
    stage.until("the key is reaped", |world| (0..3).all(|node| world.stored(node, &plain()).is_empty()));
    old.into_iter().for_each(|call| stage.deliver(call));
}

/// A load balancer hands it to a node that has granted nothing.
fn an_old_state_reaches_a_new_member(stage: &mut Stage) {
    let old = reap_a_held_value(stage, 3);
    let newcomer = stage.world.add_host(0, Machine::default());
    stage.world.propose(0, Order { newcomers: vec![member(newcomer)], ..Order::default() });
    stage.until("the newcomer is a member", |world| world.members(0).contains(&newcomer));
    stage.rest();
    old.into_iter().for_each(|(from, _, call)| stage.deliver((from, newcomer, call)));
}

/// It has a value pending that the regions have deleted and reaped without it.
fn a_node_that_was_declared_lost_reaches_another_region(stage: &mut Stage) {
    cut_regions(&mut stage.world, 0, 1, Cut::Broken);
    stage.put(2, &plain());
    isolate(&mut stage.world, 2, Cut::Broken);
    stage.world.wan.blind.insert(2);
    stage.world.wan.cuts.clear();
    let heir = stage.world.add_host(0, Machine::default());
    isolate(&mut stage.world, 2, Cut::Broken);
    let newcomers = vec![Member { incarnation: incarnation(heir), ..member(2) }];
    let order = Order { lost: vec![incarnation(2)], newcomers, accepts_loss: true, ..Order::default() };
    stage.order(0, |world| world.members(0).contains(&2).then(|| order.clone()));
    stage.delete(0, &plain());
    stage.until("the key is reaped", |world| [0, 1, 3].iter().all(|node| world.stored(*node, &plain()).is_empty()));
    stage.world.wan.blind.clear();
    stage.pass(2_000);
}

/// The first region must not combine a per-actor count that the third one continues through the second.
fn only_one_region_has_given_a_third_up(stage: &mut Stage) {
    cut_regions(&mut stage.world, 0, 2, Cut::Broken);
    stage.share(0, &[1]);
    stage.world.wan.holds.push((1, is_grants));
    stage.pass(1_000);
    stage.add(2, COUNTED);
    stage.until("the increment is relayed", |world| !world.stored(0, &counter()).is_empty());
    stage.add(0, COUNTED);
    let grants = stage.held(1, is_grants);
    stage.world.wan.holds.push((1, is_no_greeting));
    grants.into_iter().filter(|(_, to, _)| *to == 0).for_each(|call| stage.deliver(call));
    stage.pass(1_000);
    stage.add(2, COUNTED);
    recover(&mut stage.world);
    stage.pass(2_000);
    give_up(&mut stage.world, 2, true);
}

/// After its region's grant, the fallback gets a late state that has one of two per-actor counts.
fn a_fallback_removes_a_counter_that_another_region_has_combined(stage: &mut Stage) {
    stage.world.wan.holds.extend([(0, is_states as fn(&RegionRequest) -> bool), (1, is_no_greeting)]);
    stage.add(0, COUNTED);
    stage.held(0, is_states).into_iter().for_each(|call| stage.deliver(call));
    let owners = stage.world.owners(1, &counter());
    stage.add(owners[0], COUNTED);
    let (both, grants) = (stage.held(1, is_states), stage.held(1, is_grants));
    (1..5).for_each(|node| stage.world.operate(node, AdminRequest::Hold { id: 1, for_ms: 3_000 }));
    stage.world.break_streams(|from, _| from == 0);
    let old = stage.held(0, is_states);
    stage.world.wan.holds.push((0, is_no_greeting));
    both.into_iter().chain(grants).for_each(|call| stage.deliver(call));
    let fallback = (1..5).find(|node| !owners.contains(node)).expect("four nodes and three copies");
    let absent = owners.iter().rfind(|owner| old.iter().all(|(_, gateway, _)| gateway != *owner));
    isolate(&mut stage.world, *absent.expect("one gateway"), Cut::Broken);
    old.into_iter().for_each(|call| stage.deliver(call));
    isolate(&mut stage.world, fallback, Cut::Broken);
    stage.pass(50);
    let remove = Put { r: 1, w: 1, ..stage.writer.update(COUNTED, Edit::Remove) };
    stage.write(fallback, (remove, None));
}

/// Only the first region knows of the first attempt, so no later increment may make the retry final.
fn a_retry_grows_old_in_another_region(stage: &mut Stage) {
    cut_regions(&mut stage.world, 0, 1, Cut::Broken);
    let (put, adds) = stage.writer.add(RETRIED).expect("a first increment");
    stage.write(0, (put.clone(), adds));
    stage.write(1, (Put { is_retry: true, ..put }, adds));
    stage.pass(3_000);
    stage.add(1, RETRIED);
}

fn the_only_copy_in_a_region_is_damaged(stage: &mut Stage) {
    stage.put(0, &plain());
    stage.rest();
    let is_damaged = stage.world.hosts[0].machine.disk.damage(Space::Data, &plain().storage_key(), Flaw::Value);
    assert!(is_damaged, "the record is on the disk");
}

/// Restores the second region from a backup that has a value which was deleted and reaped later.
fn restore_deleted(stage: &mut Stage) -> usize {
    cut_regions(&mut stage.world, 0, 1, Cut::Broken);
    stage.put(1, &plain());
    let backup = back_up(&mut stage.world, 1);
    stage.rest();
    stage.delete(0, &plain());
    stage.rest();
    give_up(&mut stage.world, 1, true);
    let copy = restore(&mut stage.world, backup).expect("a whole backup");
    stage.world.wan.addresses.insert("b", copy);
    copy
}

fn a_region_is_set_back_to_its_backup(stage: &mut Stage) {
    restore_deleted(stage);
    stage.pass(2_000);
}

/// Both regions give each other up, and the first one deletes and reaps a value that the second keeps.
fn part(stage: &mut Stage) {
    stage.put(0, &plain());
    stage.rest();
    stage.share(0, &[]);
    stage.share(1, &[]);
    give_up(&mut stage.world, 1, false);
    stage.delete(0, &plain());
    stage.rest();
}

/// The first region is moved to a third, which has never heard of `other`. Then these two declare each other.
fn meet_a_stranger(stage: &mut Stage, other: usize) {
    let stranger = stage.world.add_cluster("c", ONE, 0);
    stage.rest();
    give_up(&mut stage.world, 0, true);
    stage.share(stranger, &[other]);
    stage.share(other, &[stranger]);
    stage.pass(3_000);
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
    let newcomer = stage.world.add_cluster("c", ONE, 0);
    stage.world.wan.holds.extend([0, 1].map(|cluster| (cluster, (|_| true) as fn(&RegionRequest) -> bool)));
    [0, 1].into_iter().for_each(|cluster| stage.share(cluster, &[newcomer]));
    stage.share(newcomer, &[0, 1]);
    stage.pass(1_000);
    // Both accept it before it can vote again.
    stage.world.operate(2, AdminRequest::Hold { id: 1, for_ms: 2_000 });
    stage.world.wan.holds.clear();
    stage.pass(5_000);
}
