//! Runs the simulator over many seeds, and checks that it is deterministic.
//! `SEEDS_PERCENT=1` runs a hundredth of the random seeds, as `make test` does.
#![allow(clippy::expect_used)]

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use driftkv_sim::run::{Counts, Mode, Options, check, check_with, run, scenes};

fn percent() -> u64 {
    std::env::var("SEEDS_PERCENT").map_or(100, |text| text.parse().expect("SEEDS_PERCENT is a number"))
}

/// The chosen share of the first `count` seeds, and at least one.
fn seeds(count: u64) -> std::ops::Range<u64> {
    0..(count * percent()).div_ceil(100)
}

fn mode(mode: Mode) -> Options {
    Options { mode, ..Options::default() }
}

/// Fails if one of the first `count` seeds breaks an invariant with any of `options`. `has_met_its_cases` says whether the
/// rare events have happened often enough, which only the full number of seeds can promise.
fn hold(count: u64, options: &[Options], has_met_its_cases: impl Fn(&Counts) -> bool) {
    let mut all = Counts::default();
    let runs = options.iter().flat_map(|options| seeds(count).map(|seed| check_with(seed, *options)));
    let broken: Vec<String> = runs.filter_map(|run| run.map(|counts| all.add(counts)).err()).collect();
    assert!(broken.is_empty(), "{}", broken.join("\n"));
    assert_ne!(all, Counts::default(), "nothing has happened");
    assert!(percent() < 100 || has_met_its_cases(&all), "{all:?}");
}

#[test]
fn leaderless_clusters_break_nothing() {
    hold(1_000, &[mode(Mode::Leaderless)], |all| all.acknowledged > 1_000);
}

#[test]
fn histories_under_a_leader_are_linearizable() {
    hold(500, &[mode(Mode::Leader)], |all| all.acknowledged > 10_000);
}

#[test]
fn members_that_come_and_go_break_nothing() {
    hold(300, &[mode(Mode::Members)], |all| all.gone.iter().all(|count| *count > 5) && all.restored > 20);
}

#[test]
fn reaping_revives_nothing() {
    hold(300, &[mode(Mode::Reaping)], |all| all.reaped.iter().all(|count| *count > 300));
}

#[test]
fn copied_disks_harm_no_original_and_lose_no_write() {
    hold(300, &[mode(Mode::Copies)], |all| all.acknowledged > 300);
}

#[test]
fn maps_keep_their_promises() {
    hold(500, &[mode(Mode::Maps)], |Counts { values: v, .. }| {
        let often = [v.contested, v.settled, v.joined, v.baselines_in_use, v.combined, v.repeated_once, v.led];
        often.iter().all(|count| *count > 20)
    });
}

#[test]
fn redis_keys_keep_their_promises() {
    hold(400, &[mode(Mode::Redis)], |Counts { redis: r, reaped, .. }| {
        let often = [r.unchanged, r.reads, r.mixed, r.compacted, r.ordered[0], r.ordered[1], reaped[0]];
        often.iter().all(|count| *count > 20)
    });
}

#[test]
fn regions_keep_their_promises() {
    hold(200, &[mode(Mode::Regions)], |&Counts { mut regions, .. }| regions.all().all(|count| *count > 10));
}

/// Each mode has a test of its own, because one test for all would near the timeout on a slow machine.
macro_rules! outlive_damage {
    ($($test:ident: $mode:ident,)*) => {
        const _: [Mode; Mode::ALL.len()] = [$(Mode::$mode),*];
        $(#[test]
        fn $test() {
            outlives_damage(Mode::$mode);
        })*
    };
}

outlive_damage! {
    leaderless_clusters_outlive_damage: Leaderless,
    clusters_with_a_leader_outlive_damage: Leader,
    changes_of_members_outlive_damage: Members,
    reaping_outlives_damage: Reaping,
    copied_disks_outlive_damage: Copies,
    maps_outlive_damage: Maps,
    redis_keys_outlive_damage: Redis,
    regions_outlive_damage: Regions,
}

/// The leaderless runs alone must meet each kind of damage and of healing.
fn outlives_damage(of: Mode) {
    let options = Options { has_damage: true, ..mode(of) };
    hold(100, &[options], |all| of != Mode::Leaderless || all.damage.iter().all(|count| *count > 10));
}

#[test]
fn in_each_mode_all_watchers_end_with_the_final_state() {
    let options = Mode::ALL.map(|it| Options { has_watches: true, ..mode(it) });
    hold(30, &options, |all| all.watches.iter().all(|count| *count > 300) && all.reaped[0] > 30);
}

#[test]
fn every_scene_ends_well() {
    let next = AtomicUsize::new(0);
    let play = || {
        while let Some(name) = scenes::names().nth(next.fetch_add(1, Ordering::Relaxed)) {
            let breaches = scenes::play(name, Options::default()).map(|outcome| outcome.breaches);
            assert!(breaches.as_ref().is_some_and(Vec::is_empty), "make sim SCENE={name} TRACE=1: {breaches:?}");
        }
    };
    // This is the longest test of `make test`, so it uses all processors.
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(play);
        }
    });
}

#[test]
fn repairs_that_cross_each_drop_do_not_put_reaping_off_for_longer_and_longer() {
    assert_eq!(check(52_392, Mode::Maps).err(), None);
}

#[test]
fn a_late_answer_to_a_lost_boot_lets_no_disk_pass_the_fence() {
    assert_eq!(check(22_735, Mode::Maps).err(), None);
}

#[test]
fn a_first_attempt_at_a_cut_node_does_not_count_long_after_its_retry() {
    assert_eq!(check(46_829, Mode::Maps).err(), None);
}

#[test]
fn a_stand_in_may_confirm_the_retry_of_a_put_whose_writer_was_reaped() {
    assert_eq!(check(1243, Mode::Reaping).err(), None);
}

#[test]
fn a_disk_that_was_set_back_may_forget_a_put_that_is_repeated() {
    assert_eq!(check(986, Mode::Copies).err(), None);
}

#[test]
fn a_disk_that_was_set_back_may_number_its_forwards_as_before() {
    assert_eq!(check(4334, Mode::Copies).err(), None);
}

#[test]
fn a_joiner_may_take_a_part_that_it_asked_for_under_the_leader_before() {
    assert_eq!(check(7671, Mode::Members).err(), None);
}

#[test]
fn a_put_may_be_forgotten_with_the_only_two_disks_that_had_it() {
    assert_eq!(check(3037, Mode::Members).err(), None);
}

#[test]
fn a_rolled_back_disk_may_keep_a_reaped_value_that_its_node_never_shows() {
    assert_eq!(check(4301, Mode::Reaping).err(), None);
}

#[test]
fn a_combined_counter_goes_back_to_a_region_that_sends_its_parts_to_any_owner() {
    for seed in [3371, 8767] {
        assert_eq!(check(seed, Mode::Regions).err(), None, "seed {seed}");
    }
}

#[test]
fn a_node_that_has_lost_a_pending_key_ends_no_wait_for_it() {
    assert_eq!(check(1447, Mode::Regions).err(), None);
}

#[test]
fn watchers_are_judged_although_a_member_leaves_after_the_regions_agree() {
    assert_eq!(check(73591, Mode::Regions).err(), None);
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    for (seed, mode) in seeds(2).map(|seed| (seed, Mode::Regions)).chain(seeds(5).map(|seed| (seed + 2, Mode::Members)))
    {
        let options = Options { is_traced: true, mode, ..Options::default() };
        let (first, second) = (run(seed, options), run(seed, options));
        assert!(first.trace.len() > 100, "seed {seed}: {} lines", first.trace.len());
        assert_eq!(first.trace, second.trace, "seed {seed}");
    }
}

#[test]
fn tracing_a_run_does_not_change_it() {
    for seed in seeds(5) {
        let traced = run(seed, Options { is_traced: true, mode: Mode::Members, ..Options::default() });
        assert_eq!(
            run(seed, Options { mode: Mode::Members, ..Options::default() }).counts,
            traced.counts,
            "seed {seed}"
        );
    }
}

#[test]
fn clients_get_work_done() {
    let mut all = Counts::default();
    (0..40).for_each(|seed| all.add(run(seed, Options::default()).counts));
    assert!(all.puts > 1_000 && all.acknowledged * 2 > all.puts && all.gets > 500 && all.layouts > 10, "{all:?}");
}
