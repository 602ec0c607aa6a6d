#![allow(clippy::unwrap_used)]
use driftkv_judge::Verdict;

use super::{About, FullReport, build};
use crate::experiment::Host;
use crate::experiment::read::{Changes, Experiment};
use crate::experiment::record::{Promise, RunRecord};
use crate::metrics::{Metric, Metrics};
use crate::report::Kind;

mod page;

const GRID: &str = "\
name: grid
question: How stale?
repetitions: 2
cluster: {replicas: 3}
request: {w: 1}
phases: [{name: calm, for: 2s}]
expect: [{that: staleness.rate == 0, when: r + w > n}, latency.all.p99_ms < 50]
grid:
- {name: reads, title: Reads, axes: [{name: R, path: request.r, values: [1, 2, 3]}], charts: [staleness.rate, staleness.age.p50_ms]}
- {name: both, title: Both, axes: [{name: R, path: request.r, values: [1]}, {name: W, path: request.w, values: [1, 2]}], charts: [staleness.rate]}
";

/// Accepts every cluster, since these tests create none.
const HOST: Host<'_> = Host { given: &|_| Ok(serde_json::Map::new()), check: &|_| Ok(()) };

fn experiment() -> Experiment {
    Experiment::read(GRID, "grid.yaml", Changes::default(), HOST).unwrap()
}

fn record(cell: &str, seed: u64, stale: u64) -> RunRecord {
    let metrics = [
        ("staleness.rate", Metric::share(stale, 1_000).unwrap()),
        ("latency.all.p99_ms", Metric { is_at_least: stale == 7, ..Metric::new(40.0) }),
    ];
    RunRecord {
        led: Vec::new(),
        bands: Vec::new(),
        lost_write: None,
        unpromised: Vec::new(),
        cell: cell.to_owned(),
        seed,
        run: "beef".to_owned(),
        outcome: Verdict::Holds,
        promises: vec![Promise {
            what: "kept".to_owned(),
            outcome: Verdict::Holds,
            broken: 0,
            excused: 0,
            of: 10,
            note: String::new(),
        }],
        metrics: metrics.into_iter().map(|(name, metric)| (name.to_owned(), metric)).collect::<Metrics>(),
        trouble: Vec::new(),
        warnings: Vec::new(),
        figures: Vec::new(),
    }
}

fn records(stale_at_three: u64) -> Vec<RunRecord> {
    let cells = [("reads_r=1", 30), ("reads_r=2", 5), ("reads_r=3", stale_at_three), ("both_r=1_w=2", 2)];
    cells.into_iter().flat_map(|(cell, stale)| [record(cell, 1, stale), record(cell, 2, stale)]).collect()
}

fn reported(records: &[RunRecord]) -> FullReport {
    build(&experiment(), records, &About { file: "grid.yaml".to_owned(), ..About::default() })
}

#[test]
fn what_holds_everywhere_is_one_row_and_runs_of_a_cell_are_pooled() {
    let reported = reported(&records(0));
    assert_eq!(reported.report.outcome, Verdict::Holds, "{:?}", reported.report.expectations);
    let [fresh, quick, kept] = reported.report.expectations.as_slice() else {
        unreachable!("{:?}", reported.report.expectations)
    };
    assert_eq!((fresh.cell.as_str(), fresh.outcome), ("reads_r=3", Verdict::Holds), "only R=3 overlaps W=1");
    assert_eq!(quick.cell, "all: each of 4");
    assert_eq!(reported.results.expectations, reported.report.expectations, "programs get the names");
    let worded = reported.report.worded.first().unwrap();
    assert_eq!((worded.expression.as_str(), worded.cell.as_str()), ("Stale reads: none", "R = 3 (Reads)"));
    assert_eq!(worded.measured, "0 % (0 of 2000)", "an upper limit would seem to contradict “none”");
    assert_eq!((kept.measured.as_str(), kept.cell.as_str()), ("broken 0 of 80 times", "8 of 8 runs"));
    let three = reported.results.cells.iter().find(|cell| cell.name == "reads_r=1").unwrap();
    assert_eq!(three.metrics.get("staleness.rate").unwrap().share, Some((60, 2_000)));
    assert_eq!(three.runs.len(), 2);
}

#[test]
fn the_command_that_does_it_again_goes_to_the_same_place() {
    let of = |cluster: &str| {
        let text = GRID.replace("{replicas: 3}", cluster);
        let experiment = Experiment::read(&text, "grid.yaml", Changes::default(), HOST).unwrap();
        let about = About { file: "grid.yaml".to_owned(), is_quick: true, ..About::default() };
        build(&experiment, &[], &about).report.reproduce
    };
    let here = "driftkv lab run grid.yaml --quick --seed 1 --repetitions 2";
    assert_eq!(of("{replicas: 3}"), here);
    let there = "{replicas: 3, kubernetes: {cluster: demo, namespace: shop}}";
    assert_eq!(of(there), format!("{here} --kubernetes --cluster demo -n shop"));
    let named = "{replicas: 3, kubernetes: {cluster: demo, context: \"my \\e[2Jlab\"}}";
    assert_eq!(of(named), format!(r"{here} --kubernetes --cluster demo --context $'my \033[2Jlab'"));
}

#[test]
fn page_one_reports_each_phase_and_side_and_what_nobody_promised() {
    let text = "name: cut\nquestion: Does each side answer?\ncluster: {replicas: 3}\nphases:\n- {name: calm, for: 2s}\n\
                - {name: away, for: 2s, faults: [{kind: partition, groups: [[lab-0], [\"*\"]]}]}\n";
    let experiment = Experiment::read(text, "cut.yaml", Changes::default(), HOST).unwrap();
    let mut record = record("cut", 1, 30);
    for (name, metric) in [
        ("staleness.phase.away.rate", Metric::share(30, 100).unwrap()),
        ("availability.ratio", Metric::share(9, 10).unwrap()),
        ("availability.side.lab-1_lab-2.ratio", Metric::share(4, 5).unwrap()),
        ("linearizable.invalid_keys", Metric::new(7.0)),
    ] {
        record.metrics.insert(name.to_owned(), metric);
    }
    let about = About { file: "my cut.yaml".to_owned(), ..About::default() };
    let report = build(&experiment, &[record], &about).report;
    let answers = report.answers.join("\n");
    for part in [
        "Stale reads in phase away: 30 % (30 of 100)",
        "Requests answered in time by lab-1, lab-2 while cut off from the others: 80 % (4 of 5)",
        "Keys that are not linearizable: 7; these quorums do not promise that.",
    ] {
        assert!(answers.contains(part), "{part} in {answers}");
    }
    assert_eq!(report.reproduce, "driftkv lab run 'my cut.yaml' --seed 1 --repetitions 1");
}

#[test]
fn what_does_not_hold_names_its_cell() {
    let reported = reported(&records(1));
    assert_eq!(reported.report.outcome, Verdict::Violated);
    let row = reported.report.expectations.first().unwrap();
    assert_eq!((row.cell.as_str(), row.outcome), ("reads_r=3", Verdict::Violated));
}

#[test]
fn a_lower_bound_a_trouble_and_a_missing_run_leave_it_open() {
    let bound = |outcome_of: fn(&mut Vec<RunRecord>)| {
        let mut records = records(0);
        outcome_of(&mut records);
        reported(&records).report
    };
    let mute = |records: &mut Vec<RunRecord>| records.first_mut().unwrap().trouble.push("nobody saw it".to_owned());
    let report = bound(mute);
    assert_eq!(report.outcome, Verdict::Unknown);
    assert!(report.answers.first().unwrap().contains("could not be done or seen"), "{:?}", report.answers);
    assert!(
        report.warnings.iter().any(|warning| warning.contains("nobody saw it (R = 1 (Reads), seed 1)")),
        "{:?}",
        report.warnings
    );
    assert_eq!(bound(|records| drop(records.pop())).outcome, Verdict::Unknown);
    let least = |records: &mut Vec<RunRecord>| {
        records.iter_mut().for_each(|record| record.metrics.get_mut("latency.all.p99_ms").unwrap().is_at_least = true);
    };
    assert_eq!(bound(least).outcome, Verdict::Unknown, "40 ms or more may be 60");
    let unmeasured = |records: &mut Vec<RunRecord>| {
        records.iter_mut().for_each(|record| record.metrics.retain(|name, _| name != "latency.all.p99_ms"));
    };
    assert_eq!(bound(unmeasured).outcome, Verdict::Unknown);
}

#[test]
fn a_grid_reports_what_its_charts_show_what_was_varied_and_how_sure_it_is() {
    let text = GRID.replace("charts: [staleness.rate, ", "charts: [latency.all.p999_ms, latency.all.p99_ms, ");
    let experiment = Experiment::read(&text, "grid.yaml", Changes::default(), HOST).unwrap();
    let report = build(&experiment, &records(0), &About::default()).report;
    let says = &report.figures.first().unwrap().says;
    assert!(says.starts_with("Time of each operation from when it was due to its end (99 % took no longer)"), "{says}");
    let varied = ("varied".to_owned(), "Both: R = 1; W = 1, 2".to_owned());
    assert!(report.facts.contains(&varied), "{:?}", report.facts);
    let calm = ("phase “calm”".to_owned(), "0 to 2 s, nothing goes wrong".to_owned());
    assert!(report.facts.contains(&calm), "{:?}", report.facts);
    let stale = "Stale reads: least 0 % (0 of 2000) (95 %: 0 to 0.1917 %) with R = 3 (Reads); most 3 % (60 of 2000)";
    assert!(report.answers.iter().any(|answer| answer.starts_with(stale)), "{:?}", report.answers);
    assert!(report.warnings.iter().any(|warning| warning.contains("less than 95 %")), "{:?}", report.warnings);
}

#[test]
fn slices_are_drawn_as_lines_over_one_axis_and_shades_over_two() {
    let figures = reported(&records(0)).report.figures;
    let [line, heat] = figures.as_slice() else { unreachable!("a metric that nobody measured is not drawn") };
    let Kind::Lines { series } = &line.kind else { unreachable!() };
    let points = &series.first().unwrap().points;
    assert_eq!(points.iter().map(|point| point.x).collect::<Vec<_>>(), [1.0, 2.0, 3.0]);
    assert_eq!(points.first().unwrap().y, Some(3.0), "shares in percent");
    assert!(points.iter().all(|point| point.lo.is_some() && point.hi.is_some()));
    let Kind::Heat { cells, .. } = &heat.kind else { unreachable!() };
    assert_eq!(cells.first().unwrap().text, ["3 %", "60 of 2000"]);
}
