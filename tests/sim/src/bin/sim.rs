//! `make sim SEEDS=20000 [FIRST=N]` runs many seeds on all cores. `make sim SEED=7 TRACE=1` replays
//! one seed with its trace. `MODE=leader` runs clusters with a leader, `MODE=members` those whose
//! members change, `MODE=reaping` those that reap within a run, `MODE=copies` those whose disks are copied,
//! `MODE=maps` those with maps, `MODE=redis` those with Redis keys, and `MODE=regions` several that share a bucket.
//! `MODE=sickness` keeps one node sick, and prints how long others need to take its jobs over.
//! `MODE=room` runs regions that evict or reclaim.
//! `make sim SCENE=NAME TRACE=1` plays one of the scripts.
//! `DAMAGE=1` adds damaged records, hints and dedup records to the other modes, and `WATCHES=1` clients that watch.
//! `LARGE=1` lets maps and Redis keys become large with their second name.
use std::env;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use driftkv_sim::invariants::redis::RedisCounts;
use driftkv_sim::invariants::regions::RegionCounts;
use driftkv_sim::invariants::values::ValueCounts;
use driftkv_sim::run::{Counts, Mode, Options, Outcome, Takeovers, check, run, scenes};
use strum::VariantArray;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn number(name: &str) -> Option<u64> {
    env::var(name).ok().filter(|v| !v.is_empty()).map(|v| match v.parse() {
        Ok(number) => number,
        Err(_) => {
            eprintln!("{name}={v} is not a number");
            std::process::exit(2);
        }
    })
}

/// Takes seeds from `next` and runs them, up to but not including `until`. Returns how many failed,
/// and the numbers of the others.
fn hunt(next: &AtomicU64, until: u64, options: Options) -> (u64, Counts) {
    let (mut failed, mut counts) = (0, Counts::default());
    loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= until {
            return (failed, counts);
        }
        match check(seed, options) {
            Ok(of_one) => counts.add(of_one),
            Err(why) => {
                failed += 1;
                println!("{why}");
            }
        }
    }
}

/// The kind of cluster that `MODE` asks for.
fn mode() -> Mode {
    let Some(name) = env::var("MODE").ok().filter(|name| !name.is_empty()) else { return Mode::default() };
    Mode::VARIANTS.iter().copied().find(|mode| mode.name() == name).unwrap_or_else(|| {
        eprintln!("MODE={name} is none of {:?}", Vec::from_iter(Mode::VARIANTS.iter().map(|mode| mode.name())));
        std::process::exit(2)
    })
}

fn is_set(name: &str) -> bool {
    number(name).unwrap_or(0) > 0
}

fn show(counts: Counts) -> String {
    let ([damaged, healed, merged, given_up, hints, groups], [changed, unchanged]) = (counts.damage, counts.watches);
    let damage = is_set("DAMAGE").then(|| format!(
        "{damaged} records damaged, {healed} healed from one copy, {merged} merged, {given_up} given up; {hints} hints and {groups} groups of deduplication records lost"
    ));
    let watches = is_set("WATCHES").then(|| format!("{changed} watches reported a change, and {unchanged} none"));
    let [patches, full] = counts.patches;
    let large = is_set("LARGE").then(|| format!("{patches} patches applied; {full} full patches made"));
    [Some(show_requests(counts)), damage, watches, large].into_iter().flatten().collect::<Vec<_>>().join("\n")
}

fn show_requests(counts: Counts) -> String {
    let Counts {
        puts,
        acknowledged,
        gets,
        returned_by_retry,
        layouts,
        gone: [left, lost, rolled_back],
        reaped: [removed, thinned],
        restored,
        values,
        redis,
        regions,
        damage: _,
        watches: _,
        patches: _,
        takeovers,
        room: [judged, exact, evicted, reclaimed],
    } = counts;
    if judged > 0 {
        return format!(
            "{judged} replies judged, {exact} of them exactly; {evicted} records evicted, {reclaimed} reclaimed; {layouts} changes of the layout; {left} members left, {lost} lost; {restored} backups restored"
        );
    }
    if takeovers != Takeovers::default() {
        return takeovers.to_string();
    }
    if regions != RegionCounts::default() {
        return regions.to_string();
    }
    if values != ValueCounts::default() || redis != RedisCounts::default() {
        let values = if redis == RedisCounts::default() { values.to_string() } else { redis.to_string() };
        return format!(
            "{values}\n{layouts} changes of the layout; {left} members left, {lost} lost, {rolled_back} of them by a rollback; {removed} records reaped, {thinned} thinned; {restored} backups restored"
        );
    }
    format!(
        "{puts} puts, {acknowledged} acknowledged; {gets} gets answered; {returned_by_retry} covered values written again by retries; {layouts} changes of the layout; {left} members left, {lost} lost, {rolled_back} of them by a rollback; {removed} records reaped, {thinned} thinned; {restored} backups restored"
    )
}

fn report(name: &str, outcome: &Outcome) -> ExitCode {
    outcome.trace.iter().for_each(|line| println!("{line}"));
    println!("{name}: {}", show(outcome.counts));
    outcome.breaches.iter().for_each(|breach| println!("BROKEN {breach}"));
    if outcome.breaches.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn main() -> ExitCode {
    let [is_traced, has_damage, has_watches, has_large_keys] = ["TRACE", "DAMAGE", "WATCHES", "LARGE"].map(is_set);
    let options = Options { is_traced, only: None, mode: mode(), has_damage, has_watches, has_large_keys };
    if let Some(seed) = number("SEED") {
        return report(&format!("seed {seed}"), &run(seed, options));
    }
    if let Some(name) = env::var("SCENE").ok().filter(|name| !name.is_empty()) {
        let Some(outcome) = scenes::play(&name, options) else {
            eprintln!("SCENE={name} is none of {:?}", scenes::names().collect::<Vec<_>>());
            return ExitCode::from(2);
        };
        return report(&name, &outcome);
    }
    let (first, seeds) = (number("FIRST").unwrap_or(0), number("SEEDS").unwrap_or(1_000));
    let (next, began) = (AtomicU64::new(first), Instant::now());
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let (mut failed, mut counts) = (0, Counts::default());
    std::thread::scope(|scope| {
        let hunters: Vec<_> = (0..threads).map(|_| scope.spawn(|| hunt(&next, first + seeds, options))).collect();
        for hunter in hunters {
            let (of_one, what) = hunter.join().unwrap_or((1, Counts::default()));
            failed += of_one;
            counts.add(what);
        }
    });
    let rate = seeds as f64 / began.elapsed().as_secs_f64();
    println!("{}", show(counts));
    println!("{seeds} seeds from {first}: {failed} failed ({rate:.0} seeds/s)");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
