//! The sentences of a report: its answers, its warnings, and how to run it again.

use std::collections::BTreeMap;

use driftkv_judge::Verdict;
use driftkv_user_io::shell::quoted;

use super::{Pooled, capital, charts, harm, leaders, promises};
use crate::experiment::grid::Slice;
use crate::experiment::read::Experiment;
use crate::experiment::record::About;
use crate::experiment::schedule;
use crate::experiment::spec::RowSpec;
use crate::metrics::Metric;
use crate::report::model::{Expectation, Kind, SideBySide, Table};

/// Measurements that page one shows if they exist, each with its description.
const HEADLINES: [(&str, &str); 21] = [
    ("maps.retried.count", "increments that were retried"),
    ("maps.twice.count", "of these, counted twice by some read"),
    ("maps.twice.max_s", "longest time for which reads counted one twice"),
    ("maps.final.twice.count", "still counted twice at the end"),
    ("staleness.rate", "stale reads"),
    ("staleness.age.p99_ms", "99 % of the stale reads were no older than"),
    ("availability.ratio", "requests answered in time"),
    ("availability.longest_gap_s", "longest run of seconds with less than 99 % answered"),
    ("latency.all.p50_ms", "half of all operations took no longer than"),
    ("latency.all.p99_ms", "99 % took no longer than"),
    ("throughput.ok_per_s", "operations answered"),
    ("regions.lag.p50_ms", "half of the time, the lag between the regions was at most"),
    ("regions.catch_up_s", "after the cut, each region had the other's writes within"),
    ("lost.count", "acknowledged writes lost"),
    ("siblings.max", "most siblings of a key"),
    ("convergence.all_s", "once clients had stopped and all was healed, all replicas agreed within"),
    ("convergence.live.all_s", "while clients went on, all replicas held what was acknowledged before the heal within"),
    ("visibility.at_0.rate", "fresh reads right after a write"),
    ("visibility.t99_ms", "99 % of reads are fresh after"),
    ("visibility.wars.rmse", "distance of the WARS prediction from what was measured"),
    ("linearizable.invalid_keys", "keys that are not linearizable"),
];

/// Sentences that answer the question, the most important first.
pub(super) fn answers(
    experiment: &Experiment,
    pooled: &[Pooled<'_>],
    outcome: Verdict,
    expectations: &[Expectation],
) -> Vec<String> {
    let failed = expectations.iter().filter(|row| row.outcome == Verdict::Violated).count();
    let unknown = expectations.iter().filter(|row| row.outcome == Verdict::Unknown).count();
    let has_table = experiment.spec.grid.iter().any(|slice| !slice.table.is_empty());
    let first = match outcome {
        Verdict::Holds if !harm::counts(pooled).is_empty() => {
            "Data was lost or damaged, which these settings allow. Everything that was expected holds.".to_owned()
        }
        Verdict::Holds => "Everything that was expected holds.".to_owned(),
        Verdict::Violated => format!("{failed} of {} expectations and promises do not hold.", expectations.len()),
        Verdict::Unknown if unknown == 0 => {
            "Inconclusive: something could not be done or seen. The first warnings say what.".to_owned()
        }
        Verdict::Unknown => format!(
            "Inconclusive: {unknown} of {} expectations are unknown, or something could not be seen. The warnings say what.",
            expectations.len()
        ),
    };
    let mut answers = vec![first];
    match pooled {
        [only] => answers.extend(of_one(only, expectations)),
        _ if has_table => answers.extend(side_by_side(experiment, pooled).iter().flat_map(main_rows)),
        many => answers.extend(extremes(many)),
    }
    answers.extend(promises::excused(pooled));
    answers.extend(harm::unsought(pooled));
    answers
}

/// The rows of a table that are drawn, or else its last row, as sentences. The other rows lead up to them.
fn main_rows(SideBySide { table, bars, .. }: &SideBySide) -> Vec<String> {
    match bars.as_ref().map(|bars| &bars.kind) {
        Some(Kind::Bars { series, .. }) => {
            let drawn = table.rows.iter().filter(|row| series.iter().any(|one| row.first() == Some(&one.name)));
            drawn.filter_map(|row| sentence(table, row)).collect()
        }
        _ => table.rows.last().and_then(|row| sentence(table, row)).into_iter().collect(),
    }
}

fn sentence(table: &Table, row: &[String]) -> Option<String> {
    let (ask, cells) = row.split_first()?;
    let cells: Vec<String> =
        table.head.iter().skip(1).zip(cells).map(|(label, cell)| format!("{label} {cell}")).collect();
    Some(format!("{ask}: {}.", cells.join(", ")))
}

/// A table for each slice that has questions, with a column for each point of its axis.
pub(super) fn side_by_side(experiment: &Experiment, pooled: &[Pooled<'_>]) -> Vec<SideBySide> {
    let slices = experiment.grid.slices.iter().filter(|slice| !slice.spec.table.is_empty());
    let table = |slice: &Slice| {
        let columns = || slice.places.iter().filter_map(|(_, cell)| pooled.get(*cell));
        let row = |row: &RowSpec| {
            let cell = |pooled: &Pooled<'_>| {
                pooled.metrics.get(&row.show).map_or_else(|| "–".to_owned(), |metric| metric.counted_text(&row.show))
            };
            std::iter::once(row.ask.clone()).chain(columns().map(cell)).collect()
        };
        let labels = slice.labels.iter().flatten().cloned();
        let table = Table {
            title: slice.spec.title.clone(),
            says: "Over all repetitions. A dash means that there was nothing to measure.".to_owned(),
            head: std::iter::once(String::new()).chain(labels).collect(),
            rows: about(slice).into_iter().chain(slice.spec.table.iter().map(row)).collect(),
        };
        SideBySide { table, bars: charts::of_rows(slice, pooled), leaders: leaders::figure(slice, pooled) }
    };
    slices.map(table).collect()
}

/// The first row of a table: what each point of the axis stands for, if the file says so.
fn about(slice: &Slice) -> Option<Vec<String>> {
    let points = &slice.spec.axes.first()?.points;
    let is_described = points.iter().any(|point| !point.about.is_empty());
    is_described.then(|| std::iter::once(String::new()).chain(points.iter().map(|point| point.about.clone())).collect())
}

/// Describes the only cell: each headline, also by phase and by side of a partition.
fn of_one(only: &Pooled<'_>, expectations: &[Expectation]) -> Vec<String> {
    let sentence = |(name, words): (String, String)| {
        let metric = only.metrics.get(&name)?;
        // Most quorums do not promise linearizability. Say so, or readers wonder why the verdict
        // holds.
        let is_promised = expectations.iter().any(|row| row.expression.starts_with("promised: linearizable"));
        let is_free = name == "linearizable.invalid_keys" && metric.value > 0.0 && !is_promised;
        let free = if is_free { "; these quorums do not promise that" } else { "" };
        Some(format!("{}: {}{free}.", capital(&words), metric.text(&name)))
    };
    let with_parts = HEADLINES.iter().flat_map(|(name, words)| {
        let whole = ((*name).to_owned(), (*words).to_owned());
        std::iter::once(whole).chain(parts(only, name))
    });
    with_parts.filter_map(sentence).collect()
}

/// The metrics that split the headline `name` into parts, with their descriptions.
fn parts(only: &Pooled<'_>, name: &str) -> Vec<(String, String)> {
    let phases = schedule::phases(&only.cell.spec);
    match name {
        "staleness.rate" if phases.len() > 1 => phases
            .iter()
            .map(|(phase, ..)| (format!("staleness.phase.{phase}.rate"), format!("stale reads in phase {phase}")))
            .collect(),
        "availability.ratio" => {
            let side = |name: &String| {
                let nodes = name.strip_prefix("availability.side.")?.strip_suffix(".ratio")?.replace('_', ", ");
                Some((name.clone(), format!("requests answered in time by {nodes} while cut off from the others")))
            };
            only.metrics.keys().filter_map(side).collect()
        }
        _ => Vec::new(),
    }
}

/// Describes a grid: where each headline is lowest and highest.
fn extremes(pooled: &[Pooled<'_>]) -> Vec<String> {
    let of = |(name, words): &(&str, &str)| {
        let mut measured: Vec<_> =
            pooled.iter().filter_map(|pooled| Some((pooled.metrics.get(*name)?, &pooled.title))).collect();
        measured.sort_by(|(a, _), (b, _)| a.value.total_cmp(&b.value));
        let ((least, at_least), (most, at_most)) = (measured.first()?, measured.last()?);
        let describe = |metric: &Metric| match metric.interval_text(name) {
            interval if interval.is_empty() => metric.counted_text(name),
            interval => format!("{} (95 %: {interval})", metric.counted_text(name)),
        };
        (measured.len() > 1 && least.value < most.value).then(|| {
            let (words, least, most) = (capital(words), describe(least), describe(most));
            format!("{words}: least {least} with {at_least}; most {most} with {at_most}.")
        })
    };
    HEADLINES.iter().filter_map(of).collect()
}

/// Reasons to doubt the numbers, each once, with the runs that have it. `named` says what a cell is called.
pub(super) fn warnings<'a>(
    experiment: &Experiment,
    pooled: &[Pooled<'a>],
    named: for<'p> fn(&'p Pooled<'a>) -> &'p str,
) -> Vec<String> {
    // `false` marks what makes the experiment inconclusive, and sorts first.
    let mut places: BTreeMap<(bool, &str), Vec<String>> = BTreeMap::new();
    for (cell, record) in pooled.iter().flat_map(|cell| cell.runs.iter().map(move |run| (cell, run))) {
        let trouble = record.trouble.iter().map(|sentence| (false, sentence.as_str()));
        let of_numbers = record.warnings.iter().map(|sentence| (true, sentence.as_str()));
        for sentence in trouble.chain(of_numbers) {
            places.entry(sentence).or_default().push(format!("{}, seed {}", named(cell), record.seed));
        }
    }
    let describe = |((_, sentence), places): ((bool, &str), Vec<String>)| match places.as_slice() {
        [only] => format!("{sentence} ({only})"),
        [first, ..] => format!("{sentence} ({} runs, first {first})", places.len()),
        [] => sentence.to_owned(),
    };
    let mut warnings: Vec<String> = places.into_iter().map(describe).collect();
    let missing: u64 = pooled
        .iter()
        .map(|pooled| {
            u64::from(pooled.cell.spec.repetitions)
                - (pooled.runs.len() as u64).min(u64::from(pooled.cell.spec.repetitions))
        })
        .sum();
    if missing > 0 {
        warnings.insert(0, format!("{missing} runs are missing: the experiment was stopped"));
    }
    warnings.extend(too_few(experiment.spec.repetitions));
    warnings
}

/// Warns about what so few repetitions cannot show.
fn too_few(repetitions: u32) -> Option<String> {
    match repetitions {
        0 | 5.. => None,
        1 => Some(
            "1 repetition: intervals describe that run alone. Use 5 or more to see how much runs differ".to_owned(),
        ),
        runs => Some(format!(
            "{runs} repetitions of each cell: except for shares, intervals reach from the lowest to the highest run, which covers less than 95 % if there are fewer than 5"
        )),
    }
}

/// The command that runs the experiment again.
pub(super) fn reproduce(experiment: &Experiment, about: &About) -> String {
    let quick = if about.is_quick { " --quick" } else { "" };
    format!(
        "driftkv lab run {}{quick} --seed {} --repetitions {}{}",
        quoted(&about.file),
        experiment.spec.seed,
        experiment.spec.repetitions,
        place(experiment)
    )
}

/// The flags that run the experiment on the same Kubernetes cluster. Empty for local processes.
fn place(experiment: &Experiment) -> String {
    let Some(place) = experiment.spec.cluster.get("kubernetes") else { return String::new() };
    let flags = [("cluster", "--cluster"), ("namespace", "-n"), ("context", "--context")];
    let given =
        flags.iter().filter_map(|(field, flag)| Some(format!(" {flag} {}", quoted(place.get(field)?.as_str()?))));
    format!(" --kubernetes{}", given.collect::<String>())
}

/// What to do if the file is gone, and what the seed does not determine.
pub(super) fn caveats() -> Vec<String> {
    vec![
        "If that file is gone or has changed, run spec.yaml beside this page instead, without --quick. It is the experiment as it was run.".to_owned(),
        "The seed determines every operation with its time, key and node, and the fate of every message on a link, in order. It does not determine how operating systems schedule processes, \
         how long disks and networks take, or which requests overlap. So numbers differ from run to run, and verdicts may differ too."
            .to_owned(),
    ]
}
