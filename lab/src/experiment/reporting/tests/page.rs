//! The page as a reader sees it: it speaks in words, and no part of it seems to contradict another.
#![allow(clippy::indexing_slicing)]

use std::path::Path;

use driftkv_judge::Verdict;
use driftkv_judge::run_verdict::Property;

use super::{HOST, record};
use crate::experiment::read::{Changes, Experiment};
use crate::experiment::record::{About, Promise, RunRecord};
use crate::experiment::reporting::{FullReport, build};
use crate::metrics::{Metric, every_name};
use crate::report::model::{Lane, Span, Story};
use crate::report::{Axis, Figure, Kind, Scale, html, summary_md};

const SPLIT_BRAIN: &str = include_str!("../../../../../examples/experiments/split-brain.yaml");

fn read(text: &str) -> Experiment {
    Experiment::read(text, "x.yaml", Changes { repetitions: Some(1), ..Changes::default() }, HOST).unwrap()
}

fn fresh(outcome: Verdict, broken: u64, excused: u64, of: u64) -> Promise {
    let what = format!("fresh: {}", Property::Fresh.says());
    Promise { what, outcome, broken, excused, of, note: String::new() }
}

/// Runs that go as the file expects, after `change` has seen them: leaderless, leader and unsafe.
fn split_brain(change: impl Fn(&mut [RunRecord])) -> FullReport {
    let experiment = read(SPLIT_BRAIN);
    let run = |(cell, lost): (&crate::experiment::Cell, u64)| {
        let counts = [("values.phantom", 0), ("leaders.harmed.count", 0), ("lost.count", lost)];
        let mut run = RunRecord { promises: Vec::new(), ..record(&cell.name, 1, 0) };
        run.metrics.extend(counts.map(|(name, count)| (name.to_owned(), Metric::count(count))));
        run.metrics.insert("phase.before.availability.ratio".to_owned(), Metric::share(99, 100).unwrap());
        run
    };
    let mut records: Vec<RunRecord> = experiment.grid.cells.iter().zip([0, 0, 1469]).map(run).collect();
    change(&mut records);
    build(&experiment, &records, &About::default())
}

/// The text of `html` without its tags.
fn text(html: &str) -> String {
    html.split('<').filter_map(|part| Some(part.split_once('>')?.1)).collect()
}

#[test]
fn stale_reads_that_break_no_promise_are_counted_beside_the_promise_and_named_on_the_first_screen() {
    let reported = split_brain(|runs| {
        runs[0].promises = vec![fresh(Verdict::Holds, 0, 2306, 8841)];
        for run in runs.iter_mut().step_by(2) {
            run.metrics.insert("staleness.rate".to_owned(), Metric::share(2306, 8841).unwrap());
        }
        runs[1].promises = vec![fresh(Verdict::Holds, 0, 0, 5770)];
        runs[2].unpromised = vec![fresh(Verdict::Violated, 2400, 0, 8000)];
    });
    let promises = reported.report.promises.as_ref().unwrap();
    assert_eq!(promises.places, ["leaderless", "leader", "unsafe"]);
    let kept: Vec<String> =
        promises.rows[0].kept.iter().flatten().map(|of| format!("{}: {}", of.word, of.says)).collect();
    assert!(kept[0].starts_with("kept where promised: It failed in 2306 of 8841 reads, but"), "{kept:?}");
    assert!(!kept[0].contains("Only"), "{kept:?}");
    assert_eq!(kept[1], "kept: in all 5770 reads");
    assert!(kept[2].starts_with("not promised: It failed in 2400 of 8000 reads. Only 2306 of these count as stale"));
    assert!(reported.report.answers.last().unwrap().starts_with("2306 stale reads (leaderless) broke no promise"));
    let page = html(&reported.report);
    assert!(!text(page.split_once("<section id=\"names\">").unwrap().0).contains("14611"));
    let row = reported.results.expectations.last().unwrap();
    assert_eq!(
        (row.measured.as_str(), row.outcome),
        ("broken 0 of 14611 times", Verdict::Holds),
        "as programs know it"
    );
}

#[test]
fn lost_writes_stand_beside_the_title_and_the_verdict_is_green_only_without_harm() {
    let header = |reported: &FullReport| {
        html(&reported.report).split_once("<header>").unwrap().1.split_once("</header>").unwrap().0.to_owned()
    };
    let reported = split_brain(|_| {});
    assert_eq!((reported.report.outcome, reported.results.outcome), (Verdict::Holds, Verdict::Holds));
    assert_eq!(text(&header(&reported)).trim(), "split-brain\n! 1469 acknowledged writes lost\n✓ expectations met");
    assert!(!header(&reported).contains("holds"), "neither the word nor its colour");
    assert!(
        summary_md(&reported.report).starts_with("# ✓ split-brain: 1469 acknowledged writes lost, expectations met\n")
    );
    let harmless = super::reported(&super::records(0));
    assert!(header(&harmless).contains("\"verdict holds\"") && !header(&harmless).contains("harm"));
}

#[test]
fn a_time_in_which_a_leader_did_not_answer_is_hatched_and_explained() {
    let span = |from, to| Span { from, to, share: 1.0, of: 1 };
    let page = |unknown: Vec<Span>| {
        let lane = Lane { name: "lab-0".to_owned(), spans: vec![span(0.0, 1.0), span(3.0, 9.0)], unknown };
        html(&split_brain(|runs| runs[2].led = vec![lane.clone()]).report)
    };
    let with_gap = page(vec![span(1.0, 3.0)]);
    assert!(with_gap.contains("-none)\"><title>unsafe: lab-0: not known"), "{with_gap}");
    assert!(with_gap.contains(">not known: the node did not say in time</text>"));
    assert!(!page(Vec::new()).contains("not known"));
}

#[test]
fn the_story_is_that_of_a_loss_which_the_settings_do_not_allow_if_there_is_one() {
    let axis = || Axis { label: String::new(), scale: Scale::Linear };
    let (id, title, says, kind) = (String::new(), String::new(), "Look.".to_owned(), Kind::Story(Story::default()));
    let figure = Figure { id, title, says, x: axis(), y: axis(), bands: Vec::new(), kind };
    let says = |cells: &[usize]| {
        let reported = split_brain(|runs| cells.iter().for_each(|cell| runs[*cell].lost_write = Some(figure.clone())));
        assert_eq!(html(&reported.report).contains("<section id=\"lost\">"), !cells.is_empty());
        reported.report.lost_write.map(|figure| figure.says).unwrap_or_default()
    };
    assert!(says(&[2]).starts_with("This is one of the 1469 writes that “unsafe” lost. Its leaders need no votes"));
    assert!(says(&[1, 2]).contains("that “leader” lost. These settings do not allow that."));
    assert_eq!(says(&[]), "");
}

#[test]
fn settings_that_differ_say_which_cluster_has_which() {
    let facts = split_brain(|_| {}).report.facts;
    let fact = |name: &str| facts.iter().find(|(other, _)| other == name).unwrap().1.as_str();
    assert_eq!(fact("copies of each key (N)"), "leaderless: 3\nleader and unsafe: 5");
    assert_eq!(fact("copies that a write waits for (W)"), "leaderless: 2\nleader: 3\nunsafe: 1");
    assert_eq!(fact("nodes"), "5");
}

#[test]
fn the_page_of_every_example_keeps_the_names_of_files_for_its_last_section() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/experiments");
    let files = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let files: Vec<_> = files.filter(|path| path.extension().is_some_and(|end| end == "yaml")).collect();
    assert!(files.len() >= 16);
    for file in files {
        let experiment = read(&std::fs::read_to_string(&file).unwrap());
        let phases: Vec<&str> = experiment.spec.phases.iter().map(|phase| phase.name.as_str()).collect();
        let names = every_name(&phases);
        let run = |(index, cell): (u32, &crate::experiment::Cell)| RunRecord {
            metrics: names.iter().map(|name| (name.clone(), Metric::new(f64::from(index)))).collect(),
            warnings: vec!["slow".to_owned()],
            ..record(&cell.name, 1, 0)
        };
        let records: Vec<RunRecord> = (0..).zip(&experiment.grid.cells).map(run).collect();
        let page = html(&build(&experiment, &records, &About::default()).report);
        let (said, listed) = page.split_once("<body>").unwrap().1.split_once("<section id=\"names\">").unwrap();
        let (said, listed) = (text(said), text(listed));
        let cells = experiment.grid.cells.iter().map(|cell| &cell.name).filter(|name| name.contains('='));
        for name in names.iter().chain(cells) {
            assert!(!said.contains(name), "{}: {name} is on the page", file.display());
            assert!(listed.contains(name), "{}: {name} cannot be found", file.display());
        }
        for jargon in [": each of ", " == ", "promised: ", "docs/"] {
            assert!(!said.contains(jargon), "{}: {jargon}", file.display());
        }
    }
}

#[test]
fn a_report_that_has_not_looked_for_lost_writes_says_how_to_if_the_settings_can_lose_them() {
    let file = "name: x\nquestion: Q\ncluster: {replicas: 3, mode: Leader, unsafeLeadership: true}\nphases: [{name: a, for: 1s}]\n";
    let advice = |file: &str| {
        let answers = build(&read(file), &[record("x", 1, 0)], &About::default()).report.answers.join("\n");
        Some(answers.split_once("add “")?.1.split_once('”')?.0.to_owned())
    };
    let followed = format!("{file}{}", advice(file).unwrap());
    assert!(read(&followed).spec.measure.lost_writes.is_some());
    assert_eq!(advice(&followed), None);
    assert_eq!(advice(&file.replace("true", "false")), None);
}
