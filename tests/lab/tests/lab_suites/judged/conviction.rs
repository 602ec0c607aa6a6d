//! The findings that may reveal a bug, and the evidence for them. A finding counts only if the
//! run's own quorums promised the property, and if ten operations or fewer show what is wrong.

use std::fmt;

use driftkv_judge::Verdict;
use driftkv_judge::run_verdict::{Example, Property, RunVerdict};
use driftkv_lab::check::Place;

use super::trial::Trial;

/// What a judge may find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum By {
    /// `written`: a read returned what nobody wrote there.
    Written,
    /// `fresh`, in real time: a read returned less than the newest write that had ended.
    Stale,
    /// `fresh`, causally: a read lacked an acknowledged write that nothing it returned had seen.
    Missing,
    /// `fresh`: a read returned a value that an acknowledged write had replaced.
    Revived,
    /// `read-your-writes`: a session did not see its own write.
    OwnWrites,
    /// `monotonic-reads`: a session did not see again what it had seen.
    Monotonic,
    /// `monotonic-for-all`: a session did not see what another one had seen before.
    MonotonicForAll,
    /// The final read: an acknowledged write is missing, and nothing replaced it.
    Lost,
    /// The final read: the value of a refused write is there.
    Wrong,
}

/// The most operations that the evidence may consist of.
const OPERATIONS_MAX: usize = 10;

impl By {
    fn property(self) -> Option<Property> {
        match self {
            By::Written => Some(Property::Written),
            By::Stale | By::Missing | By::Revived => Some(Property::Fresh),
            By::OwnWrites => Some(Property::ReadYourWrites),
            By::Monotonic => Some(Property::MonotonicReads),
            By::MonotonicForAll => Some(Property::MonotonicForAll),
            By::Lost | By::Wrong => None,
        }
    }

    /// The evidence that the judge gives for this finding.
    fn examples(self, run: &RunVerdict) -> Vec<&Example> {
        let examples = match self {
            By::Stale => &run.stale_in_real_time.examples,
            By::Missing => &run.stale_by_causes.examples,
            By::Written | By::Revived => &run.value_examples,
            By::OwnWrites | By::Monotonic | By::MonotonicForAll => &run.session_examples,
            By::Lost | By::Wrong => return Vec::new(),
        };
        examples.iter().filter(|example| Some(example.property) == self.property()).collect()
    }

    /// How many lines of the history this finding needs, and what it says. `None` if the judge does
    /// not find it, or if the run did not promise the property.
    pub fn convicts(self, trial: &Trial) -> Option<(u64, String)> {
        let end = &trial.end;
        let place = |place: &Place| format!("{} {}: {}", place.key, place.value_id, place.why);
        match self {
            By::Lost => return end.lost.first().map(|lost| (trial.run.operations as u64, place(lost))),
            By::Wrong => return end.wrong.first().map(|wrong| (trial.run.operations as u64, place(wrong))),
            _ => {}
        }
        let judged = trial.run.properties.iter().find(|judged| Some(judged.property) == self.property())?;
        if judged.is_expected != Some(true) || judged.outcome != Verdict::Violated {
            return None;
        }
        let examples = self.examples(&trial.run);
        let proofs = examples.iter().filter(|example| (1..=OPERATIONS_MAX).contains(&example.operations.len()));
        let lines = |example: &&&Example| example.operations.iter().map(|shown| shown.source).max().unwrap_or_default();
        proofs.min_by_key(lines).map(|example| (lines(&example), words(example)))
    }
}

fn words(example: &Example) -> String {
    let operations = example.operations.iter().map(|shown| format!("session {} {}", shown.process, shown.what));
    format!("{} {}: {}", example.key, example.why, operations.collect::<Vec<_>>().join("; "))
}

impl fmt::Display for By {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.pad(match self {
            By::Written => "written",
            By::Stale => "fresh (in real time)",
            By::Missing => "fresh (causally)",
            By::Revived => "fresh (revived)",
            By::OwnWrites => "read-your-writes",
            By::Monotonic => "monotonic-reads",
            By::MonotonicForAll => "monotonic-for-all",
            By::Lost => "final read (lost)",
            By::Wrong => "final read (wrong)",
        })
    }
}
