//! Scripts for the rules between regions that random runs seldom need. Each ends like a random run, and is judged alike.

mod busy;
pub(in crate::run) mod expiries;
pub(in crate::run) mod levels;
pub(in crate::run) mod local;
pub(in crate::run) mod parted;
pub(in crate::run) mod refills;

use driftkv_core::causality::State;
use driftkv_core::effect::{AdminRequest, Failure, Put, RegionWait, Write};
use driftkv_core::id::Key;
use driftkv_core::layout::{self, Duty, Member, Order};
use driftkv_core::map::Edit;
use driftkv_core::message::{Message, Reap, RegionRequest};
use driftkv_core::store::Flaw;

use super::clients::shared_keys;
use super::faults::damage_backlog;
use super::operator::give_up;
use crate::invariants::Invariant;
use crate::invariants::regions::{COUNTED, RETRIED};
use crate::run::losses;
use crate::run::scenes::scenes;
use crate::run::stage::Stage;
use crate::world::buckets::BUCKET;
use crate::world::network::Cut;
use crate::world::wan::Held;
use crate::world::{incarnation, member};
use busy::{a_busy_map_drains_slowly_in_two_regions, a_busy_map_goes_through_rollouts_in_two_regions};

/// The sizes of clusters, as nodes and copies of each key.
const ONE: (u32, u32) = (1, 1);
const THREE: (u32, u32) = (3, 3);

scenes! {
    a_key_changes_while_its_state_crosses: Regions(ONE, ONE),
    a_large_state_needs_several_timeouts_for_a_slow_link: Regions(THREE, ONE),
    many_keys_are_reaped_over_a_slow_link: Regions(ONE, ONE),
    a_report_is_held_up: Regions(ONE, ONE),
    a_hint_reaches_an_owner_that_a_repair_has_reached_before: Regions(ONE, (4, 3)),
    more_keys_change_than_the_backlog_holds: Regions(ONE, ONE),
    the_only_reader_is_replaced_in_a_cut: Regions(ONE, ONE),
    two_disks_with_a_pending_key_are_lost_at_once: Regions((5, 3), ONE),
    a_pending_key_is_damaged: Regions(ONE, ONE),
    a_lost_region_has_reached_only_one_other: Regions(ONE, ONE, ONE),
    a_retry_is_cancelled_in_the_region_of_its_first_attempt: Regions(ONE, ONE),
    a_delete_is_held_up: Regions(ONE, ONE),
    two_full_regions_refuse_each_others_keys: Regions(ONE, ONE),
    an_old_state_arrives_after_the_reaping: Regions(ONE, ONE),
    a_region_forgets_its_grant_after_its_drop: Regions(ONE, ONE),
    a_region_asks_in_vain_for_a_key_that_it_has_dropped: Regions(ONE, ONE),
    a_reaped_state_is_offered_by_a_region_that_still_has_it: Regions(ONE, ONE),
    the_parts_of_a_combined_counter_reach_another_owner_than_its_sender: Regions(THREE, ONE),
    a_region_grants_while_the_round_of_another_runs: Regions(THREE, ONE),
    an_old_state_reaches_a_new_member: Regions(THREE, ONE),
    a_node_that_was_declared_lost_reaches_another_region: Regions(THREE, ONE),
    only_one_region_has_given_a_third_up: Regions(ONE, ONE, ONE),
    a_fallback_removes_a_counter_that_another_region_has_combined: Regions(ONE, (4, 3)),
    a_retry_grows_old_in_another_region: Regions(ONE, ONE),
    the_only_copy_in_a_region_is_damaged: Regions(ONE, ONE),
    a_busy_map_goes_through_rollouts_in_two_regions: Regions(THREE, THREE),
    a_busy_map_drains_slowly_in_two_regions: Regions(THREE, THREE),
    a_wait_asks_a_node_that_has_lost_its_pending_key: Regions(THREE, ONE),
    a_member_leaves_while_the_watchers_are_judged: Regions((4, 3), ONE),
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
    stage.put_shared(0, &plain());
    stage.wait_until("the value crosses", |Stage { world, .. }| !world.state(1, &plain()).is_empty());
    stage.put_shared(0, &plain());
}

/// The quick answers to hashes and small states must not take back the time that it needs.
fn a_large_state_needs_several_timeouts_for_a_slow_link(stage: &mut Stage) {
    stage.world.wan.bytes_a_ms = Some(20);
    let put = Put { write: Write::value(Some(vec![7; 60_000].into())), ..stage.shared.put(&plain()) };
    stage.write_shared(0, (put, None));
    for _ in 0..25 {
        stage.add(0, COUNTED);
        stage.wait(600);
    }
    let has_crossed = !stage.world.state(3, &plain()).is_empty();
    stage.expect(Invariant::RegionsConverge, has_crossed, "the large value crosses");
}

/// Each round repeats the grants that the other region has not answered with its own.
fn many_keys_are_reaped_over_a_slow_link(stage: &mut Stage) {
    let keys: Vec<Key> = (0..300).map(|number| Key::new(BUCKET, format!("{number:01000}"))).collect();
    stage.world.cut_regions(0, 1, Cut::Broken);
    stage.wait(1_000);
    for key in &keys {
        stage.put_shared(0, key);
        stage.delete_shared(0, key);
    }
    stage.world.wan.bytes_a_ms = Some(100);
    stage.world.recover();
    stage.wait(30_000);
    let left = keys.iter().filter(|key| (0..2).any(|node| !stage.world.state(node, key).is_empty())).count();
    let sent = stage.world.wan.slow_bytes;
    stage.expect(
        Invariant::RegionsConverge,
        left == 0 && sent < 6_000_000,
        &format!("all keys are reaped cheaply, but {left} are left after {sent} bytes"),
    );
}

/// A drain takes every second report that arrives for a new one, so that must not be on its way already.
fn a_report_is_held_up(stage: &mut Stage) {
    stage.world.wan.holds.push((1, |request| !is_no_greeting(request)));
    stage.wait(500);
    let reports = stage.held(1, is_report).len();
    stage.expect(Invariant::RegionsConverge, reports == 1, &format!("one report is on its way, not {reports}"));
}

/// A drain waits for the hint, and then for the key, so the owner must not call that one relayed.
fn a_hint_reaches_an_owner_that_a_repair_has_reached_before(stage: &mut Stage) {
    stage.world.wan.holds.push((1, is_no_greeting));
    let owners = stage.world.owners(1, &plain());
    let (late, fallback) =
        (owners[2], (1..5).find(|node| !owners.contains(node)).expect("four nodes and three copies"));
    stage.world.isolate(late, Cut::Broken);
    stage.put_shared(owners[0], &plain());
    stage.wait(1_000);
    stage.world.heal();
    stage.world.isolate(fallback, Cut::Broken);
    stage.wait_until("a repair brings the key", |Stage { world, .. }| !world.state(late, &plain()).is_empty());
    stage.world.wan.holds.push((1, is_report));
    for is_relaying in [true, false] {
        stage.world.wan.held.clear();
        stage.wait_until(&format!("the owner reports its key with is_relaying: {is_relaying}"), |Stage { world, .. }| {
            let mut calls = world.wan.held.iter().filter(|(from, ..)| *from == late).map(|(.., call)| &call.request);
            calls.any(|call| matches!(call, RegionRequest::Greet(it) if it.keys_pending == 1 && it.is_relaying == is_relaying))
        });
        stage.world.heal();
    }
}

fn more_keys_change_than_the_backlog_holds(stage: &mut Stage) {
    stage.world.region_tuning().pending_keys_max = 2;
    stage.world.restart(0);
    stage.rest();
    stage.world.cut_regions(0, 1, Cut::Broken);
    shared_keys()[..2].iter().for_each(|key| stage.put_shared(0, key));
}

fn the_only_reader_is_replaced_in_a_cut(stage: &mut Stage) {
    stage.world.cut_regions(0, 1, Cut::Broken);
    stage.put_shared(0, &plain());
    let newcomers = vec![member(stage.world.add_machine())];
    let edits = vec![layout::Edit { incarnation: incarnation(0), duty: Some(Duty::Drain), ..Default::default() }];
    let order = Order { edits, newcomers, ..Order::default() };
    stage.order(0, |world| (world.members_of(0).len() == 1).then(|| order.clone()));
    stage.wait_until("the key has moved", |Stage { world, .. }| world.state(0, &plain()).is_empty());
}

/// Only the last owner is left to send it.
fn two_disks_with_a_pending_key_are_lost_at_once(stage: &mut Stage) {
    stage.world.cut_regions(0, 1, Cut::Broken);
    let owners = stage.world.owners(0, &plain());
    stage.put_shared(owners[0], &plain());
    stage.wait(100);
    let order = losses::destroy(&mut stage.world, [owners[0], owners[1]], true);
    stage.order(0, |world| world.members_of(0).contains(&owners[0]).then(|| order.clone()));
    stage.wait_until("the heirs are filled", |stage| stage.world.unmoved().is_none());
    stage.world.recover();
    stage.wait_until("the value crosses", |stage| !stage.world.state(5, &plain()).is_empty());
}

fn a_pending_key_is_damaged(stage: &mut Stage) {
    stage.world.cut_regions(0, 1, Cut::Broken);
    stage.put_shared(0, &plain());
    let is_damaged = damage_backlog(&mut stage.world, 0);
    stage.expect(Invariant::EveryRequestEnds, is_damaged, "the key was pending");
}

/// A key that is not pending counts as delivered. So the node must notice its loss before the first question.
fn a_wait_asks_a_node_that_has_lost_its_pending_key(stage: &mut Stage) {
    a_pending_key_is_damaged(stage);
    let (regions, holders) = (vec!["b".to_owned()], Some([incarnation(0)].into_iter().collect()));
    let wait = RegionWait { key: plain(), regions, holders, timeout_ms: 0 };
    // The question arrives in the batch in which the node passes the fence.
    stage.world.record(|message| matches!(message, Message::FenceAnswer { .. }));
    stage.wait_until("the fence is answered", |stage| stage.world.recorded.iter().any(|it| it.to == 0));
    stage.world.pause(0);
    stage.wait(20);
    stage.world.record(|message| matches!(message, Message::Relay(_)));
    stage.world.recorded.clear();
    stage.world.wait_for_regions(1, 1, wait);
    stage.wait_until("the node is asked", |stage| stage.world.recorded.iter().any(|it| it.to == 0));
    stage.wait(20);
    stage.world.resume(0);
    stage.wait_until("the wait ends", |stage| !stage.world.waits.is_empty());
    let is_silent = stage.world.waits.iter().all(|(_, outcome)| matches!(outcome, Err(Failure::RegionSilent(_))));
    stage.expect(Invariant::WaitsAreTrue, is_silent, "no wait succeeds during the cut");
}

/// The judge must not go on asking a node that has left.
fn a_member_leaves_while_the_watchers_are_judged(stage: &mut Stage) {
    stage.put_shared(0, &plain());
    stage.rest();
    stage.world.start_watchers(1, &[plain()]);
    stage
        .world
        .propose(1, layout::Edit { incarnation: incarnation(0), duty: Some(Duty::Leave), ..Default::default() }.into());
    (0..100).for_each(|_| stage.world.judge_watchers());
    stage.expect(Invariant::MovesEnd, !stage.world.is_up(0), "the member has left meanwhile");
}

fn a_lost_region_has_reached_only_one_other(stage: &mut Stage) {
    stage.world.cut_regions(0, 2, Cut::Broken);
    stage.put_shared(0, &plain());
    stage.wait_until("the value crosses", |Stage { world, .. }| !world.state(1, &plain()).is_empty());
    give_up(&mut stage.world, 0, true);
}

/// A later increment has covered the first attempt, so only a deduplication record of that region knows of it.
fn a_retry_is_cancelled_in_the_region_of_its_first_attempt(stage: &mut Stage) {
    stage.world.cut_regions(0, 1, Cut::Broken);
    let (put, adds) = stage.shared.add(RETRIED).expect("a first increment");
    stage.write_shared(0, (put.clone(), adds));
    stage.add(0, RETRIED);
    stage.rest();
    stage.write_shared(1, (Put { is_retry: true, ..put }, adds));
}

/// Meanwhile the other region adds a sibling, and sends it together with the deleted value.
fn a_delete_is_held_up(stage: &mut Stage) {
    stage.put_shared(0, &plain());
    stage.rest();
    stage.world.wan.holds.push((0, is_no_greeting));
    stage.delete_shared(0, &plain());
    stage.wait(500);
    stage.put_shared(1, &plain());
}

/// They must reap what both have nevertheless, because nothing else can make room.
fn two_full_regions_refuse_each_others_keys(stage: &mut Stage) {
    stage.put_shared(0, &plain());
    stage.rest();
    stage.world.cut_regions(0, 1, Cut::Broken);
    stage.delete_shared(0, &plain());
    stage.put_shared(0, &shared_keys()[1]);
    stage.add(1, COUNTED);
    (0..2).for_each(|node| stage.world.fill_index(node, true));
    stage.wait(2_000);
    stage.world.recover();
    stage.wait_until("the deleted key is reaped", |Stage { world, .. }| {
        (0..2).all(|node| world.state(node, &plain()).is_empty())
    });
    let is_refused = stage.world.state(0, &counter()).is_empty();
    stage.expect(Invariant::RegionsConverge, is_refused, "a full index refuses a new key");
    (0..2).for_each(|node| stage.world.fill_index(node, false));
}

/// Returns the calls with the value that the node `from` has put, which is deleted and reaped by now.
fn reap_a_held_value(stage: &mut Stage, from: usize) -> Vec<Held> {
    stage.world.wan.holds.push((1, is_states));
    stage.put_shared(from, &plain());
    let old = stage.held(1, is_states);
    stage.rest();
    stage.delete_shared(0, &plain());
    stage.rest();
    old
}

fn an_old_state_arrives_after_the_reaping(stage: &mut Stage) {
    reap_a_held_value(stage, 1).into_iter().for_each(|call| stage.deliver(call));
}

/// The other region has never heard that grant, and would keep its tombstone for ever.
fn a_region_forgets_its_grant_after_its_drop(stage: &mut Stage) {
    stage.put_shared(0, &plain());
    stage.world.wan.holds.push((0, is_grants));
    stage.delete_shared(0, &plain());
    stage.wait_until("one region reaps", |Stage { world, .. }| world.state(0, &plain()).is_empty());
    stage.wait(1_000);
    stage.world.restart(0);
}

fn a_region_asks_in_vain_for_a_key_that_it_has_dropped(stage: &mut Stage) {
    let is_want: fn(&RegionRequest) -> bool = |request| matches!(request, RegionRequest::Want(_));
    stage.world.wan.holds.push((0, is_want));
    a_region_forgets_its_grant_after_its_drop(stage);
    stage.wait(6_000);
    let wants = stage.held(0, is_want).len();
    stage.expect(Invariant::RegionsConverge, wants <= 4, &format!("it asks at most 4 times, not {wants}"));
}

fn a_reaped_state_is_offered_by_a_region_that_still_has_it(stage: &mut Stage) {
    stage.world.region_tuning().full_sync_interval_ms = 300;
    stage.world.restart(1);
    stage.put_shared(0, &plain());
    stage.world.wan.holds.push((0, is_grants));
    stage.delete_shared(0, &plain());
    stage.wait_until("one region reaps", |Stage { world, .. }| world.state(0, &plain()).is_empty());
    let until = stage.world.now.plus(1_000);
    while stage.world.now < until && stage.world.advance() {
        let is_gone = stage.world.state(0, &plain()).is_empty();
        stage.expect(Invariant::RegionsConverge, is_gone, "the state stays away");
    }
    stage.world.region_tuning().full_sync_interval_ms = u64::MAX;
    stage.world.restart(1);
}

/// The first region has forgotten its grant, and the parts change nothing there. Only their gateway learns that the
/// second region is behind.
fn the_parts_of_a_combined_counter_reach_another_owner_than_its_sender(stage: &mut Stage) {
    stage.world.wan.holds.push((0, is_grants));
    stage.add(0, COUNTED);
    stage.add(3, COUNTED);
    let (sender, writers) = (stage.world.owners(0, &counter())[0], |state: State| state.context().0.len());
    stage.wait_until("the parts meet", |Stage { world, .. }| writers(world.state(3, &counter())) == 2);
    stage.wait_until("one region combines them", |Stage { world, .. }| {
        let combined = world.state(sender, &counter());
        combined.dots().any(|(dot, _)| !world.state(3, &counter()).knows(dot))
    });
    stage.wait(1_000);
    stage.world.restart(0);
    stage.world.wan.holds.push((1, is_states));
    while stage.world.is_sound() {
        let parts = stage.held(1, is_states).into_iter().find(|(_, gateway, _)| *gateway != sender);
        if let Some(parts) = parts {
            stage.deliver(parts);
            return stage.wait_until("the combined counter goes back", |Stage { world, .. }| {
                world.state(3, &counter()) == world.state(sender, &counter())
            });
        }
        stage.world.break_streams(|from, _| from == 3);
    }
}

/// The second region reads its old value under the token of the running round, and grants only later.
fn a_region_grants_while_the_round_of_another_runs(stage: &mut Stage) {
    stage.world.wan.holds.extend([(1, is_states as fn(&RegionRequest) -> bool), (0, is_no_greeting)]);
    stage.put_shared(3, &plain());
    stage.held(1, is_states).into_iter().for_each(|call| stage.deliver(call));
    stage.world.lose(0, |message| matches!(message, Message::Reap(Reap::Free { .. })));
    stage.delete_shared(0, &plain());
    stage.wait(250);
    stage.world.break_streams(|from, _| from == 3);
    let old = stage.held(1, is_states);
    stage.world.wan.holds.clear();
    stage.world.break_streams(|_, _| true);
    stage.wait(600);
    stage.world.heal();
    stage.wait_until("the key is reaped", |Stage { world, .. }| {
        (0..3).all(|node| world.state(node, &plain()).is_empty())
    });
    old.into_iter().for_each(|call| stage.deliver(call));
}

/// A load balancer hands it to a node that has granted nothing.
fn an_old_state_reaches_a_new_member(stage: &mut Stage) {
    let old = reap_a_held_value(stage, 3);
    let newcomer = stage.world.add_machine();
    stage.world.propose(0, Order { newcomers: vec![member(newcomer)], ..Order::default() });
    stage.wait_until("the newcomer is a member", |Stage { world, .. }| world.members_of(0).contains(&newcomer));
    stage.rest();
    old.into_iter().for_each(|(from, _, call)| stage.deliver((from, newcomer, call)));
}

/// It has a value pending that the regions have deleted and reaped without it.
fn a_node_that_was_declared_lost_reaches_another_region(stage: &mut Stage) {
    stage.world.cut_regions(0, 1, Cut::Broken);
    stage.put_shared(2, &plain());
    stage.world.isolate(2, Cut::Broken);
    stage.world.wan.blind.insert(2);
    stage.world.wan.cuts.clear();
    stage.world.judge_mut().facts.lost = Some(2);
    let heir = stage.world.add_machine();
    stage.world.isolate(2, Cut::Broken);
    let newcomers = vec![Member { incarnation: incarnation(heir), ..member(2) }];
    let order = Order { lost: vec![incarnation(2)], newcomers, accepts_loss: true, ..Order::default() };
    stage.order(0, |world| world.members_of(0).contains(&2).then(|| order.clone()));
    stage.delete_shared(0, &plain());
    stage.wait_until("the key is reaped", |Stage { world, .. }| {
        [0, 1, 3].iter().all(|node| world.state(*node, &plain()).is_empty())
    });
    stage.world.wan.blind.clear();
    stage.wait(2_000);
}

/// The first region must not combine a per-actor count that the third one continues through the second.
fn only_one_region_has_given_a_third_up(stage: &mut Stage) {
    stage.world.cut_regions(0, 2, Cut::Broken);
    stage.share(0, &[1]);
    stage.world.wan.holds.push((1, is_grants));
    stage.wait(1_000);
    stage.add(2, COUNTED);
    stage.wait_until("the increment is relayed", |Stage { world, .. }| !world.state(0, &counter()).is_empty());
    stage.add(0, COUNTED);
    let grants = stage.held(1, is_grants);
    stage.world.wan.holds.push((1, is_no_greeting));
    grants.into_iter().filter(|(_, to, _)| *to == 0).for_each(|call| stage.deliver(call));
    stage.wait(1_000);
    stage.add(2, COUNTED);
    stage.world.recover();
    stage.wait(2_000);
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
    stage.world.isolate(*absent.expect("one gateway"), Cut::Broken);
    old.into_iter().for_each(|call| stage.deliver(call));
    stage.world.isolate(fallback, Cut::Broken);
    stage.wait(50);
    let remove = Put { r: 1, w: 1, ..stage.shared.update(COUNTED, Edit::Remove) };
    stage.write_shared(fallback, (remove, None));
}

/// Only the first region knows of the first attempt, so no later increment may make the retry final.
fn a_retry_grows_old_in_another_region(stage: &mut Stage) {
    stage.world.cut_regions(0, 1, Cut::Broken);
    let (put, adds) = stage.shared.add(RETRIED).expect("a first increment");
    stage.write_shared(0, (put.clone(), adds));
    stage.write_shared(1, (Put { is_retry: true, ..put }, adds));
    stage.wait(3_000);
    stage.add(1, RETRIED);
}

fn the_only_copy_in_a_region_is_damaged(stage: &mut Stage) {
    stage.put_shared(0, &plain());
    stage.rest();
    let is_damaged = stage.world.damage_record(0, &plain(), Flaw::Value);
    assert!(is_damaged, "the record is on the disk");
}
