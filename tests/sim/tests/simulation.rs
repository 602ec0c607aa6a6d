//! Runs the simulator over many seeds, and checks that it is deterministic.
use driftkv_sim::run::{Counts, Mode, Options, check, check_with, run, scenes};

fn hold(seeds: impl Iterator<Item = u64>) {
    let broken: Vec<String> = seeds.filter_map(|seed| check(seed, Mode::Leaderless).err()).collect();
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn a_thousand_seeds_break_nothing_even() {
    hold((0..1_000).filter(|s| s % 2 == 0));
}

#[test]
fn a_thousand_seeds_break_nothing_odd() {
    hold((0..1_000).filter(|s| s % 2 == 1));
}

#[test]
fn five_hundred_histories_under_a_leader_are_linearizable() {
    let (mut answered, mut broken) = (0, Vec::new());
    for seed in 0..500 {
        match check(seed, Mode::Leader) {
            Ok(counts) => answered += counts.acknowledged,
            Err(why) => broken.push(why),
        }
    }
    assert!(broken.is_empty() && answered > 10_000, "{answered} answers; {}", broken.join("\n"));
}

#[test]
fn three_hundred_seeds_with_members_that_come_and_go_break_nothing() {
    let mut all = Counts::default();
    let broken: Vec<String> =
        (0..300).filter_map(|seed| check(seed, Mode::Members).map(|counts| all.add(counts)).err()).collect();
    assert!(broken.is_empty() && all.gone.iter().all(|count| *count > 5), "{all:?}; {}", broken.join("\n"));
    assert!(all.restored > 20, "{all:?}");
}

#[test]
fn three_hundred_seeds_that_reap_revive_nothing() {
    let mut all = Counts::default();
    let broken: Vec<String> =
        (0..300).filter_map(|seed| check(seed, Mode::Reaping).map(|counts| all.add(counts)).err()).collect();
    assert!(broken.is_empty() && all.reaped.iter().all(|count| *count > 300), "{all:?}; {}", broken.join("\n"));
}

#[test]
fn three_hundred_seeds_with_copied_disks_harm_no_original_and_lose_no_write() {
    let broken: Vec<String> = (0..300).filter_map(|seed| check(seed, Mode::Copies).err()).collect();
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn five_hundred_seeds_with_maps_keep_their_promises() {
    let mut all = Counts::default();
    let broken: Vec<String> =
        (0..500).filter_map(|seed| check(seed, Mode::Maps).map(|counts| all.add(counts)).err()).collect();
    assert!(broken.is_empty(), "{}", broken.join("\n"));
    let v = all.values;
    let often = [v.contested, v.settled, v.joined, v.baselines_in_use, v.combined, v.repeated_once, v.led];
    assert!(often.iter().all(|count| *count > 20), "{v}");
}

#[test]
fn four_hundred_seeds_with_redis_keys_keep_their_promises() {
    let mut all = Counts::default();
    let broken: Vec<String> =
        (0..400).filter_map(|seed| check(seed, Mode::Redis).map(|counts| all.add(counts)).err()).collect();
    assert!(broken.is_empty(), "{}", broken.join("\n"));
    let r = all.redis;
    let often = [r.unchanged, r.reads, r.mixed, r.compacted, r.ordered[0], r.ordered[1], all.reaped[0]];
    assert!(often.iter().all(|count| *count > 20), "{all:?}");
}

#[test]
fn two_hundred_seeds_with_several_regions_keep_their_promises() {
    let mut all = Counts::default();
    let broken: Vec<String> =
        (0..200).filter_map(|seed| check(seed, Mode::Regions).map(|counts| all.add(counts)).err()).collect();
    assert!(broken.is_empty() && all.regions.all().all(|count| *count > 10), "{}; {}", all.regions, broken.join("\n"));
}

#[test]
fn a_hundred_seeds_of_each_mode_outlive_damage() {
    let mut all = Counts::default();
    let runs = Mode::ALL.into_iter().flat_map(|mode| {
        (0..100).map(move |seed| check_with(seed, Options { mode, has_damage: true, ..Options::default() }))
    });
    let broken: Vec<String> = runs.filter_map(|run| run.map(|counts| all.add(counts)).err()).collect();
    assert!(broken.is_empty() && all.damage.iter().all(|count| *count > 10), "{all:?}; {}", broken.join("\n"));
}

#[test]
fn in_thirty_seeds_of_each_mode_all_watchers_end_with_the_final_state() {
    let mut all = Counts::default();
    let options = Mode::ALL.map(|mode| Options { mode, has_watches: true, ..Options::default() });
    let runs = options.into_iter().flat_map(|options| (0..30).map(move |seed| check_with(seed, options)));
    let broken: Vec<String> = runs.filter_map(|run| run.map(|counts| all.add(counts)).err()).collect();
    let is_lively = all.watches.iter().all(|count| *count > 300) && all.reaped[0] > 30;
    assert!(broken.is_empty() && is_lively, "{all:?}; {}", broken.join("\n"));
}

#[test]
fn every_scene_ends_well() {
    for name in scenes::names() {
        let breaches = scenes::play(name, Options::default()).map(|outcome| outcome.breaches);
        assert!(breaches.as_ref().is_some_and(Vec::is_empty), "make sim SCENE={name} TRACE=1: {breaches:?}");
    }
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
    for (seed, mode) in (0..7).zip([Mode::Regions; 2].into_iter().chain([Mode::Members; 5])) {
        let options = Options { is_traced: true, mode, ..Options::default() };
        let (first, second) = (run(seed, options), run(seed, options));
        assert!(first.trace.len() > 100, "seed {seed}: {} lines", first.trace.len());
        assert_eq!(first.trace, second.trace, "seed {seed}");
    }
}

#[test]
fn tracing_a_run_does_not_change_it() {
    for seed in 0..5 {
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
