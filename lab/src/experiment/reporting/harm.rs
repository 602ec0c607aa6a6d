//! What happened to the data, whether or not it was expected: the counts beside the verdict, and the
//! story of one lost write.
//! Invariant: a report whose runs lost data says so at its top, even if every expectation holds.

use super::Pooled;
use crate::experiment::schedule;
use crate::experiment::spec::Spec;
use crate::report::Figure;

/// Metrics that count harm, with the words for one and for many. Of each kind the first that a cell has counts.
const KINDS: [(&[&str], &str, &str); 4] = [
    (&["lost.count", "leaders.lost.count"], "acknowledged write lost", "acknowledged writes lost"),
    (&["maps.final.back.count"], "removed item came back", "removed items came back"),
    (&["maps.final.twice.count"], "increment counted twice", "increments counted twice"),
    (&["wrong.count"], "wrong value at the end", "wrong values at the end"),
];

/// Each kind of harm that the runs did, in a few words.
pub(super) fn counts(pooled: &[Pooled<'_>]) -> Vec<String> {
    let phrase = |(names, one, many): (&[&str], &str, &str)| match pooled.iter().map(|cell| count(cell, names)).sum() {
        0 => None,
        1 => Some(format!("1 {one}")),
        count => Some(format!("{count} {many}")),
    };
    KINDS.into_iter().filter_map(phrase).collect()
}

/// A sentence for the first screen, if settings may lose writes and no final read looks for them.
pub(super) fn unsought(pooled: &[Pooled<'_>]) -> Option<String> {
    let is_unsought = |spec: &Spec| schedule::may_lose_writes(spec) && spec.measure.lost_writes.is_none();
    pooled.iter().any(|cell| is_unsought(&cell.cell.spec)).then(|| {
        "These settings can lose acknowledged writes. To count them all, add “measure: {lostWrites: 20s}” to the file."
            .to_owned()
    })
}

fn count(cell: &Pooled<'_>, names: &[&str]) -> u64 {
    names.iter().find_map(|name| cell.metrics.get(*name)).map_or(0, |metric| metric.value as u64)
}

/// The story of the first run that lost a write. A loss that the settings do not allow comes first.
pub(super) fn story(pooled: &[Pooled<'_>]) -> Option<Figure> {
    let runs = pooled.iter().flat_map(|cell| cell.runs.iter().map(move |run| (cell, run)));
    let stories = runs.filter_map(|(cell, run)| Some((cell, run, run.lost_write.as_ref()?)));
    let (cell, run, figure) = stories.min_by_key(|(cell, ..)| schedule::may_lose_writes(&cell.cell.spec))?;
    let [(names, ..), ..] = KINDS;
    let which = match count(cell, names) {
        0 | 1 => "the one write".to_owned(),
        count => format!("one of the {count} writes"),
    };
    let place = if pooled.len() > 1 { format!("“{}”", cell.title) } else { "the cluster".to_owned() };
    let why = schedule::why_writes_may_be_lost(&cell.cell.spec).unwrap_or("These settings do not allow that.");
    let says = format!("This is {which} that {place} lost. {why} {} The run has the seed {}.", figure.says, run.seed);
    Some(Figure { says, ..figure.clone() })
}
