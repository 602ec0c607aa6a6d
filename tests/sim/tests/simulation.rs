//! Runs the simulator over many seeds, and checks that it is deterministic.
//! `SEEDS_PERCENT=1` runs a hundredth of the random seeds, as `make test` does.
#![allow(clippy::expect_used)]

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use driftkv_sim::run::costs::{Kind, Set, measure};
use driftkv_sim::run::{Counts, Mode, Options, check, run, scenes};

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
    let runs = options.iter().flat_map(|options| seeds(count).map(|seed| check(seed, *options)));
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

#[test]
fn eviction_and_reclaiming_revive_nothing() {
    hold(200, &[mode(Mode::Room)], |all| all.room.iter().all(|count| *count > 100) && all.restored > 10);
}

#[test]
fn the_jobs_of_a_sick_node_are_taken_over_in_time() {
    hold(200, &[mode(Mode::Sickness)], |all| all.takeovers.is_complete());
}

/// Each mode has a test of its own, because one test for all would near the timeout on a slow machine.
macro_rules! outlive_damage {
    ($($test:ident: $mode:ident,)*) => {
        const _: [Mode; Mode::RANDOM.len()] = [$(Mode::$mode),*];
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
    let options = Mode::RANDOM.map(|it| Options { has_watches: true, ..mode(it) });
    hold(30, &options, |all| all.watches.iter().all(|count| *count > 300) && all.reaped[0] > 30);
}

#[test]
fn large_keys_keep_all_invariants_with_damage_and_watchers() {
    let large = |it| Options { has_large_keys: true, has_damage: it != Mode::Room, has_watches: true, ..mode(it) };
    let options = [Mode::Maps, Mode::Redis, Mode::Regions, Mode::Room].map(large);
    hold(30, &options, |all| all.patches.iter().all(|count| *count > 500));
}

/// In these seeds, a slice arrives while the read waits for its own sync.
#[test]
fn late_slices_count() {
    let options = Options { has_large_keys: true, has_damage: true, has_watches: true, ..mode(Mode::Maps) };
    for seed in [4_338, 8_097] {
        check(seed, options).expect("the seed keeps all invariants");
    }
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

/// Raise a bound only for a reason, because each message and read costs every user. `--no-capture` shows the counts.
#[test]
fn each_kind_of_request_keeps_to_its_messages_and_record_reads() {
    let bounds = [
        (Set::Usual, Kind::Get, 0.5, 1.1),
        (Set::Usual, Kind::MapGet, 0.5, 1.1),
        (Set::Usual, Kind::RedisGet, 0.5, 1.1),
        (Set::Usual, Kind::Put, 4.4, 3.1),
        (Set::Usual, Kind::Overwrite, 4.4, 3.1),
        (Set::Usual, Kind::MapUpdate, 4.4, 3.1),
        (Set::Usual, Kind::Redis("SET s"), 4.4, 3.1),
        (Set::Usual, Kind::Redis("INCRBY 1"), 5.7, 3.1),
        (Set::PlainFive, Kind::Get, 0.9, 1.1),
        (Set::PlainFive, Kind::Put, 5.2, 3.1),
        (Set::PlainFive, Kind::Overwrite, 5.7, 3.1),
        (Set::Led, Kind::Get, 5.7, 2.1),
        (Set::Led, Kind::Overwrite, 5.7, 3.1),
    ];
    let exceeded = Vec::from_iter(bounds.into_iter().filter(|(set, kind, messages, records_read)| {
        let cost = measure(*kind, *set);
        println!("{set:?} {kind:?}: {cost:.2?}");
        !cost.is_ok_and(|cost| cost.messages <= *messages && (1.0..=*records_read).contains(&cost.records_read))
    }));
    assert!(exceeded.is_empty(), "{exceeded:?}");
}
