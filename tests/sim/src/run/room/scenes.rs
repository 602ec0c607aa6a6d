//! Scripts for the rules of eviction and reclaiming that random runs seldom need.

use std::ops::Range;

use driftkv_core::effect::{AdminRequest, Put, Write};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::layout::{self, Duty};
use driftkv_core::map::{self, Edit, Update};
use driftkv_core::message::{Message, Reap};

use super::oracle::shown_in;
use super::{KEYS, keys_at, targets};
use crate::invariants::Invariant::{OnlyOldKeysGo, ReplacedStaysGone, RoomIsMade};
use crate::invariants::redis::model::transaction;
use crate::run::regions::operator::{back_up, give_up, restore};
use crate::run::scenes::scenes;
use crate::run::stage::Stage;
use crate::world::buckets::BUCKET;
use crate::world::incarnation;
use crate::world::network::Cut;

const ONE: (u32, u32) = (1, 1);
const THREE: (u32, u32) = (3, 3);
const YEAR_MS: u64 = 365 * 86_400_000;
/// Within this time, the members have asked for each other's clocks, and a cache has had its horizon.
const REST_MS: u64 = 6_000;

scenes! {
    the_first_change_of_a_layout_is_for_a_fraction: Room(THREE),
    a_node_returns_with_a_deleted_key_and_the_old_horizon: Room(THREE),
    a_slow_clock_deletes_a_key_that_a_fast_one_has_written: Room(THREE),
    a_cache_has_a_node_whose_clock_is_a_year_ahead: Room(THREE),
    all_clocks_go_back_behind_the_horizon: Room(ONE),
    a_put_fails_at_a_leaving_member_and_crosses: Room((2, 1), ONE),
    a_write_of_a_large_key_fails_at_a_leaving_member_and_crosses: LargeRoom((2, 1), ONE),
    a_key_is_deleted_that_only_other_owners_have_not_swept: Room(THREE),
    horizons_come_more_often_than_a_round_of_reaping_ends: Room(THREE),
    reaping_takes_the_newest_birth_after_the_sweep: Room(THREE, ONE),
    a_delete_is_evicted_before_it_has_crossed: Room(ONE, ONE),
    another_region_has_no_target_and_then_a_larger_one: Room(ONE, ONE),
    the_region_with_the_larger_target_is_given_up: Room(ONE, ONE),
    a_region_with_the_smaller_target_is_restored: Room(ONE, ONE),
    a_cache_is_declared_with_a_region_that_keeps_its_keys: Room(ONE),
    each_kind_gives_up_its_room_only_when_that_is_short: Room((4, 3)),
    a_full_owner_is_a_year_ahead: Room(THREE),
    a_full_owner_has_missed_a_longer_expiry: Room(THREE),
}

fn key(number: u64) -> Key {
    Key::redis(BUCKET.as_bytes(), format!("key{number}"))
}

fn declare(stage: &mut Stage, cluster: usize, keys: u64) {
    stage
        .order(cluster, |world| (!world.layout(cluster).caches.contains_key(BUCKET)).then(|| targets(&[BUCKET], keys)));
}

fn run(stage: &mut Stage, node: usize, number: u64, text: &str) {
    for _ in 0..50 {
        let put = Put::of_transaction(key(number), &transaction(text), RequestId(stage.token.into()));
        if matches!(stage.send(node, &put), Some(Ok(_))) {
            return;
        }
    }
    stage.expect(RoomIsMade, false, "a write succeeds");
}

fn fill(stage: &mut Stage, node: usize, numbers: Range<u64>) {
    numbers.for_each(|number| run(stage, node, number, "SET value"));
}

fn shows(stage: &mut Stage, node: usize, number: u64) -> bool {
    stage.read_some(node, &key(number), 0).and_then(Result::ok).and_then(shown_in).is_some_and(|it| !it.is_empty())
}

/// Whether a read succeeds and finds nothing, once the network has healed.
fn is_missing(stage: &mut Stage, node: usize, number: u64) -> bool {
    stage.world.heal();
    stage.wait(1_000);
    stage.read_some(node, &key(number), 0).and_then(Result::ok).and_then(shown_in).is_some_and(|it| it.is_empty())
}

fn count(stage: &Stage, node: usize) -> u64 {
    keys_at(&stage.world, node).count() as u64
}

fn the_first_change_of_a_layout_is_for_a_fraction(stage: &mut Stage) {
    run(stage, 0, 0, "INCRBYFLOAT 0.5");
    let is_first = (stage.world.layout(0).decided, stage.world.layout(0).version) == (1, 2);
    stage.expect(RoomIsMade, is_first, "the level has taken one version, and no decision");
}

fn a_node_returns_with_a_deleted_key_and_the_old_horizon(stage: &mut Stage) {
    declare(stage, 0, KEYS);
    fill(stage, 0, 0..1);
    stage.world.crash(2);
    run(stage, 0, 0, "DEL");
    fill(stage, 0, 1..10 * KEYS);
    stage.wait(REST_MS);
    let is_small = (KEYS - 1..=KEYS).contains(&count(stage, 0)) && stage.world.hints().len() as u64 <= KEYS;
    stage.expect(RoomIsMade, is_small, "records and hints are evicted while a node is away");
    stage.world.lose(2, |message| matches!(message, Message::LayoutGive(_)));
    stage.world.start(2);
    stage.wait_until("the node serves", |stage| stage.world.is_serving(2));
    let has_returned = shows(stage, 2, 0) || !is_missing(stage, 2, 0);
    stage.expect(ReplacedStaysGone, !has_returned, "the deleted key stays away");
}

fn a_slow_clock_deletes_a_key_that_a_fast_one_has_written(stage: &mut Stage) {
    declare(stage, 0, KEYS);
    stage.world.set_wall_clock(2, 4_000);
    fill(stage, 2, 0..1);
    stage.world.crash(2);
    run(stage, 0, 0, "DEL");
    fill(stage, 0, 1..3 * KEYS);
    stage.wait(REST_MS);
    stage.world.start(2);
    stage.wait(1_000);
    let has_returned = shows(stage, 2, 0) || !is_missing(stage, 2, 0);
    stage.expect(ReplacedStaysGone, !has_returned, "the deleted key stays away");
}

fn a_cache_has_a_node_whose_clock_is_a_year_ahead(stage: &mut Stage) {
    declare(stage, 0, KEYS);
    stage.wait(REST_MS);
    stage.world.set_wall_clock(0, YEAR_MS);
    run(stage, 1, 0, "SET value EX 86400");
    stage.world.list_from(0, &key(0));
    stage.wait(100);
    stage.expect(OnlyOldKeysGo, stage.world.listed == [key(0)], "a listing shows what a read shows");
    fill(stage, 0, 0..KEYS - 1);
    fill(stage, 1, KEYS..2 * KEYS - 1);
    stage.wait(REST_MS);
    let is_in_order = !shows(stage, 1, 0) && shows(stage, 1, KEYS + 1);
    stage.expect(OnlyOldKeysGo, is_in_order, "the keys go in the order in which they were written");
}

fn all_clocks_go_back_behind_the_horizon(stage: &mut Stage) {
    declare(stage, 0, KEYS);
    stage.world.set_wall_clock(0, YEAR_MS);
    fill(stage, 0, 0..2 * KEYS);
    stage.wait(REST_MS);
    stage.world.set_wall_clock(0, 0);
    fill(stage, 0, 100..100 + 3 * KEYS);
    stage.wait(REST_MS);
    let is_in_order = !shows(stage, 0, 100) && shows(stage, 0, 97 + 3 * KEYS);
    stage.expect(OnlyOldKeysGo, is_in_order, "the cache still keeps its newest keys");
}

fn horizons_come_more_often_than_a_round_of_reaping_ends(stage: &mut Stage) {
    declare(stage, 0, KEYS);
    stage.world.lag(0, 600, |message| matches!(message, Message::Reap(Reap::Free { .. })));
    let deleted = Key::new("lasting", "deleted");
    stage.write(0, &Put::new(deleted.clone(), Write::value(None), RequestId(stage.token.into())));
    let is_stored = |stage: &Stage| keys_at(&stage.world, 0).any(|key| key == deleted);
    stage.expect(RoomIsMade, is_stored(stage), "the delete leaves a tombstone");
    for number in 0..300 {
        run(stage, 0, number, "SET value");
        stage.wait(10);
    }
    stage.expect(RoomIsMade, !is_stored(stage), "the tombstone is reaped beside the cache");
}

fn a_key_is_deleted_that_only_other_owners_have_not_swept(stage: &mut Stage) {
    declare(stage, 0, KEYS);
    (1..3).for_each(|node| stage.world.operate(node, AdminRequest::Hold { id: 1, for_ms: 2 * REST_MS }));
    fill(stage, 0, 0..2 * KEYS);
    stage.wait(REST_MS);
    let left = count(stage, 0);
    stage.expect(RoomIsMade, left < count(stage, 1), "only the node without a hold has swept");
    (0..KEYS).for_each(|number| run(stage, 0, number, "DEL"));
    stage.expect(RoomIsMade, count(stage, 0) == left, "the deletes leave no tombstones");
}

fn reaping_takes_the_newest_birth_after_the_sweep(stage: &mut Stage) {
    (0..2).for_each(|cluster| declare(stage, cluster, KEYS));
    stage.wait(REST_MS);
    stage.world.cut_regions(0, 1, Cut::Broken);
    fill(stage, 0, 0..KEYS - 1);
    stage.wait(1_000);
    // Only many dead writers are worth a round of reaping.
    for _ in 0..8 {
        stage.world.restart(3);
        fill(stage, 3, 0..1);
        run(stage, 3, 0, "DEL");
    }
    stage.world.recover();
    stage.world.crash(2);
    stage.wait(REST_MS);
    fill(stage, 0, KEYS..KEYS + 2);
    stage.wait(REST_MS);
    let is_stored = |stage: &Stage| keys_at(&stage.world, 0).any(|stored| stored == key(0));
    let is_hidden = !shows(stage, 0, 0);
    stage.expect(OnlyOldKeysGo, is_hidden && is_stored(stage), "only the delete keeps the evicted record");
    stage.world.start(2);
    stage.wait(2 * REST_MS);
    stage.expect(RoomIsMade, !is_stored(stage), "the record goes once the delete is reaped");
}

/// The joiner has copied the partitions before these puts, so only hints can bring them there.
fn a_put_fails_at_a_leaving_member_and_crosses(stage: &mut Stage) {
    fail_at_a_leaving_member(stage, "SET value");
}

/// Such writes leave no hints, so only the other region can bring them to the joiner.
fn a_write_of_a_large_key_fails_at_a_leaving_member_and_crosses(stage: &mut Stage) {
    run(stage, 0, 0, "HSET a first b first");
    fail_at_a_leaving_member(stage, "HSET a second b second");
}

fn fail_at_a_leaving_member(stage: &mut Stage, text: &str) {
    let leave = layout::Edit { incarnation: incarnation(0), duty: Some(Duty::Leave), ..Default::default() };
    stage.world.propose(0, leave.into());
    stage.wait_until("the move begins", |stage| stage.world.layout(0).rows().any(|(_, row)| row[0].is_moving()));
    stage.world.lose(1, |message| {
        matches!(message, Message::Prepare { .. } | Message::Promise { .. } | Message::Replicate(_))
    });
    stage.wait(1_000);
    for number in 0..2 * KEYS {
        stage.send(0, &Put::of_transaction(key(number), &transaction(text), RequestId(stage.token.into())));
    }
    stage.wait(1_000);
    stage.world.heal();
    stage.wait(2 * REST_MS);
    stage.world.switch_off_spent();
}

fn a_delete_is_evicted_before_it_has_crossed(stage: &mut Stage) {
    (0..2).for_each(|cluster| declare(stage, cluster, KEYS));
    fill(stage, 0, 0..1);
    stage.wait(REST_MS);
    stage.world.cut_regions(0, 1, Cut::Broken);
    run(stage, 0, 0, "DEL");
    fill(stage, 0, 1..KEYS + 1);
    stage.wait(REST_MS);
    stage.world.recover();
    stage.wait(REST_MS);
    let is_gone = is_missing(stage, 1, 0);
    stage.expect(ReplacedStaysGone, is_gone, "the other region loses the key too");
}

fn another_region_has_no_target_and_then_a_larger_one(stage: &mut Stage) {
    declare(stage, 0, KEYS);
    fill(stage, 1, 0..4 * KEYS);
    stage.wait(REST_MS);
    stage.expect(OnlyOldKeysGo, count(stage, 1) == 4 * KEYS, "a region without a target loses nothing");
    declare(stage, 1, 3 * KEYS);
    stage.wait(REST_MS);
    stage.expect(OnlyOldKeysGo, (2 * KEYS..=3 * KEYS).contains(&count(stage, 1)), "the larger target holds");
    stage.world.cut_regions(0, 1, Cut::Broken);
    stage.world.restart(0);
    fill(stage, 0, 100..100 + 6 * KEYS);
    stage.wait(REST_MS);
    stage.expect(RoomIsMade, count(stage, 0) <= 3 * KEYS, "eviction goes on while the other region is away");
}

fn fill_beyond_the_smaller_target(stage: &mut Stage) {
    declare(stage, 0, KEYS);
    declare(stage, 1, 5 * KEYS);
    fill(stage, 0, 0..4 * KEYS);
    stage.wait(REST_MS);
}

fn the_region_with_the_larger_target_is_given_up(stage: &mut Stage) {
    fill_beyond_the_smaller_target(stage);
    give_up(&mut stage.world, 1, true);
    stage.share(0, &[]);
    stage.wait(REST_MS);
    stage.expect(OnlyOldKeysGo, count(stage, 0) == 4 * KEYS, "the larger target still holds");
    fill(stage, 0, 100..100 + 4 * KEYS);
}

fn a_region_with_the_smaller_target_is_restored(stage: &mut Stage) {
    fill_beyond_the_smaller_target(stage);
    let copy = back_up(&mut stage.world, 0).and_then(|backup| restore(&mut stage.world, backup)).expect("a restore");
    stage.wait(REST_MS);
    let node = stage.world.members_of(copy)[0];
    stage.expect(OnlyOldKeysGo, count(stage, node) == 4 * KEYS, "the larger target still holds");
}

fn a_cache_is_declared_with_a_region_that_keeps_its_keys(stage: &mut Stage) {
    stage.start_region("b", ONE);
    fill(stage, 1, 0..1);
    declare(stage, 0, KEYS);
    fill(stage, 0, 1..3 * KEYS);
    stage.share(0, &[1]);
    stage.share(1, &[0]);
    stage.wait(REST_MS);
    let is_kept = shows(stage, 1, 0) && stage.world.status(1).regions[0].problem.contains("evictAbove");
    stage.expect(OnlyOldKeysGo, is_kept, "the bucket is not linked, and the status says why");
    declare(stage, 1, KEYS);
}

fn each_kind_gives_up_its_room_only_when_that_is_short(stage: &mut Stage) {
    let value = "v".repeat(1_000);
    stage.world.crash(3);
    for number in 0..8 {
        let (name, change) =
            (format!("key{number}"), map::Change { name: "a".into(), edit: Edit::Put(value.clone().into()) });
        let update = (Key::map(BUCKET, name.clone()), Write::update(&Update::Changes(vec![change])));
        for (key, write) in [(Key::new(BUCKET, name), Write::value(Some(value.clone().into()))), update] {
            stage.write(0, &Put { ttl_ms: Some(100), ..Put::new(key, write, RequestId(stage.token.into())) });
        }
        run(stage, 0, number, &format!("SET {value} PX 100"));
    }
    let values = |Stage { world, .. }: &Stage| {
        let records =
            (0..3).flat_map(|node| keys_at(world, node).filter(move |key| world.state(node, key).has_value()));
        records.count() + world.hints().iter().filter(|(.., bytes)| *bytes > value.len()).count()
    };
    stage.wait(REST_MS);
    stage.expect(OnlyOldKeysGo, values(stage) == 3 * 3 * 8, "nothing is covered while there is room");
    (0..3).for_each(|node| stage.world.leave_space(node, 1_500));
    stage.wait(REST_MS);
    stage.expect(RoomIsMade, values(stage) == 0, "no record or hint keeps an expired value");
}

fn a_full_owner_is_a_year_ahead(stage: &mut Stage) {
    run(stage, 0, 0, "SET value EX 3600");
    stage.world.crash(2);
    stage.world.set_wall_clock(0, YEAR_MS);
    stage.world.leave_space(0, 1_900);
    stage.wait(REST_MS);
    let is_kept = shows(stage, 1, 0);
    stage.expect(OnlyOldKeysGo, is_kept, "one clock ends no key");
}

fn a_full_owner_has_missed_a_longer_expiry(stage: &mut Stage) {
    run(stage, 0, 0, "SET value PX 2000");
    stage.world.crash(0);
    run(stage, 1, 0, "PEXPIRE 3600000");
    stage.world.lose(0, |message| matches!(message, Message::Replicate(_)));
    stage.world.start(0);
    stage.wait(500);
    stage.world.crash(2);
    stage.world.leave_space(0, 1_900);
    stage.wait(REST_MS);
    let is_kept = shows(stage, 1, 0);
    stage.expect(OnlyOldKeysGo, is_kept, "a key that was prolonged on a majority stays");
}
