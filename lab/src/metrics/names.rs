//! Every name that a metric can have. docs/measurements.md says what each of them means.
//! In a pattern, `{a,b}` stands for one of its words, OP for a kind of operation or `all`, PHASE
//! for a phase, SIDE for the nodes on one side of a partition joined by `_`, and G for a session
//! guarantee.
//! Invariant: every metric of a run has a name from this list. One test compares the list with the
//! docs, and others compare it with the metrics of runs.

use driftkv_load::plan::Action;

#[cfg(test)]
pub(super) mod tests;

/// The patterns of all names.
pub(crate) const NAMES: &[&str] = &[
    "throughput.ok_per_s",
    "throughput.offered_per_s",
    "latency.OP.{p50,p95,p99,p999,max}_ms",
    "service.OP.{p50,p95,p99,p999,max}_ms",
    "service.ended.max_ms",
    "phase.PHASE.latency.all.{p50,p95,p99,p999,max}_ms",
    "phase.PHASE.availability.ratio",
    "availability.ratio",
    "availability.OP.ratio",
    "availability.side.SIDE.ratio",
    "availability.longest_gap_s",
    "availability.time_to_first_success_ms",
    "availability.recovery_s",
    "availability.degraded.ratio",
    "errors.{fast_reject,timeout,connection,not_sent}.count",
    "staleness.rate",
    "staleness.causal.rate",
    "staleness.phase.PHASE.rate",
    "staleness.reads",
    "staleness.stale",
    "staleness.age.{p50,p99,max}_ms",
    "staleness.versions.{p50,max}",
    "values.{phantom,future,revived}",
    "values.conflicts",
    "conflicts.rate",
    "siblings.{p99,max}",
    "siblings.false",
    "sessions.G.{violations,per_million,worst_age_ms}",
    "linearizable.{valid,invalid,unknown}_keys",
    "linearizable.lenient.{valid,invalid,unknown}_keys",
    "gamma.{p50,p99,max}_ms",
    "gamma.positive.share",
    "delta.max_ms",
    "leaders.{failovers,lost,late,harmed,stale_reads}.count",
    "leaders.failover.{p50,max}_s",
    "leaders.together.max_s",
    "leaders.told_age.{p50,p99,max}_ms",
    "maps.retried.count",
    "maps.twice.{count,reads}",
    "maps.twice.{p50,max}_s",
    "maps.final.{back,twice}.count",
    "written.{acknowledged,unknown}.count",
    "lost.count",
    "lost.rate",
    "late.count",
    "late.max_ms",
    "wrong.count",
    "convergence.{p50,p99,all}_s",
    "convergence.converged.share",
    "convergence.by.{hints,read_repair,anti_entropy}.share",
    "convergence.live.{p50,p99,all}_s",
    "convergence.live.converged.share",
    "convergence.live.by.{hints,read_repair,anti_entropy}.share",
    "regions.lag.{p50,max}_ms",
    "phase.PHASE.regions.lag.{p50,max}_ms",
    "regions.backlog.max",
    "regions.catch_up_s",
    "regions.differing.count",
    "visibility.{t90,t99,t999}_ms",
    "visibility.at_0.rate",
    "visibility.samples",
    "visibility.failed.count",
    "visibility.wars.rmse",
    "visibility.wars.poisson.rmse",
    "visibility.wars.independent.rmse",
];

const GUARANTEES: &str = "read_your_writes,monotonic_reads,monotonic_for_all,monotonic_writes,writes_follow_reads";

/// Names that are at least this similar are suggested (Jaro-Winkler; 1 is equal).
const NEAR: f64 = 0.8;

/// Says why no run with these `phases` measures `name`, and suggests a similar name. `None` if a
/// run can measure it.
pub fn unknown(name: &str, phases: &[&str]) -> Option<String> {
    let mut nearest: Option<(f64, String)> = None;
    for pattern in NAMES {
        for known in expanded(pattern, phases) {
            if is_of(name, &known) {
                return None;
            }
            let near = strsim::jaro_winkler(name, &known);
            if near >= NEAR && nearest.as_ref().is_none_or(|(best, _)| near > *best) {
                nearest = Some((near, known));
            }
        }
    }
    let meant = nearest.map_or_else(String::new, |(_, known)| format!("; did you mean {known}?"));
    Some(format!("there is no measurement `{name}`{meant}"))
}

/// The pattern with every choice of words in its places. SIDE stays.
fn expanded(pattern: &str, phases: &[&str]) -> Vec<String> {
    let kinds: Vec<&str> = Action::ALL.iter().map(|kind| kind.name()).chain(["all"]).collect();
    let words = [(".OP.", kinds.join(",")), (".PHASE.", phases.join(",")), (".G.", GUARANTEES.to_owned())];
    let put_in = |pattern: String, (place, words): &(&str, String)| pattern.replace(place, &format!(".{{{words}}}."));
    one_of_each(&words.iter().fold(pattern.to_owned(), put_in))
}

/// Every choice of one word from each `{…}`.
fn one_of_each(pattern: &str) -> Vec<String> {
    let parts = pattern.split_once('{').and_then(|(before, rest)| Some((before, rest.split_once('}')?)));
    let Some((before, (words, after))) = parts else { return vec![pattern.to_owned()] };
    let afters = one_of_each(after);
    words.split(',').flat_map(|word| afters.iter().map(move |after| format!("{before}{word}{after}"))).collect()
}

/// Whether `name` is `known`, where SIDE stands for any text that is not empty.
fn is_of(name: &str, known: &str) -> bool {
    match known.split_once("SIDE") {
        None => name == known,
        Some((before, after)) => {
            let side = name.strip_prefix(before).and_then(|rest| rest.strip_suffix(after));
            side.is_some_and(|side| !side.is_empty())
        }
    }
}
