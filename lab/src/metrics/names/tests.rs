#![allow(clippy::unwrap_used)]
use std::collections::BTreeSet;
use std::path::Path;

use super::{NAMES, expanded, one_of_each, unknown};
use crate::metrics::label;

/// Every name that a run with these phases and two sides can measure.
pub(crate) fn every_name(phases: &[&str]) -> Vec<String> {
    let names = NAMES.iter().flat_map(|pattern| expanded(pattern, phases));
    let names = names.flat_map(|name| ["lab-0_lab-1", "lab-2_lab-3_lab-4"].map(|side| name.replace("SIDE", side)));
    names.collect::<BTreeSet<_>>().into_iter().collect()
}

#[test]
fn every_metric_has_words_of_its_own() {
    let mut seen = BTreeSet::new();
    for name in every_name(&["cut"]) {
        let said = label(&name);
        assert!(!said.replace("99.9", "").contains(['.', '_']), "{name}: {said}");
        assert!(seen.insert(said.clone()), "{name} is also called {said}");
    }
    assert_eq!(
        label("phase.cut.latency.all.p999_ms"),
        "response time of all operations, 99.9th percentile, in the phase “cut”"
    );
    assert_eq!(label("convergence.live.by.read_repair.share"), "repairs by read repair under load");
}

#[test]
fn what_can_be_measured_is_known_and_all_else_is_reported_with_what_may_be_meant() {
    for name in [
        "staleness.rate",
        "latency.get.p999_ms",
        "phase.cut.latency.all.p50_ms",
        "staleness.phase.cut.rate",
        "availability.rmw.ratio",
        "availability.side.lab-0_lab-1.ratio",
        "sessions.monotonic_reads.per_million",
    ] {
        assert_eq!(unknown(name, &["before", "cut"]), None, "{name}");
    }
    for (name, meant) in [
        ("stalenes.rate", "did you mean staleness.rate?"),
        ("latency.get.p99", "did you mean latency.get.p99_ms?"),
        ("phase.cutt.availability.ratio", "did you mean phase.cut.availability.ratio?"),
        ("lost.cuont", "did you mean lost.count?"),
        ("availability.side..ratio", "availability.side..ratio"),
    ] {
        let why = unknown(name, &["before", "cut"]).unwrap();
        assert!(why.contains(meant), "{why}");
    }
    assert_eq!(unknown("zzz", &[]).unwrap(), "there is no measurement `zzz`");
}

#[test]
fn the_docs_have_the_same_names() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/measurements.md");
    let text = std::fs::read_to_string(path).unwrap();
    // Only rows of measurements begin with a name in code.
    let rows = text.lines().filter(|line| line.starts_with("| `"));
    let cells = rows.filter_map(|row| row.split('|').nth(1)).flat_map(|cell| cell.split('`').skip(1).step_by(2));
    let documented: BTreeSet<String> = cells.flat_map(one_of_each).collect();
    let known: BTreeSet<String> = NAMES.iter().copied().flat_map(one_of_each).collect();
    assert_eq!(documented.difference(&known).collect::<Vec<_>>(), Vec::<&String>::new(), "documented, not known");
    assert_eq!(known.difference(&documented).collect::<Vec<_>>(), Vec::<&String>::new(), "known, not documented");
}
