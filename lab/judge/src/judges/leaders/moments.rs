//! Moments at which a node led a term, and which of them come after a moment of a higher term.

use std::collections::BTreeMap;

use super::{Led, Sample};
use crate::judges::account::Value;

/// The evidence for a moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum At {
    /// An answered operation.
    Operation {
        /// The place of its key among the keys.
        key: usize,
        /// Its place among the key's operations.
        place: usize,
    },
    /// A sample, by its line.
    Sample(u64),
}

/// A node led a term at some time between `start` and `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// The evidence.
    pub at: At,
    /// The node and its term.
    pub led: Led,
    /// The node led at this time or later.
    pub start: i64,
    /// The node led at this time or earlier.
    pub end: i64,
}

/// A leader that still answered after a higher term had a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Overtaken {
    /// The moment at which it led.
    pub old: Moment,
    /// An earlier moment at which a higher term had a leader.
    pub by: Moment,
}

/// Finds the moments that began after one of a higher term was over. Each comes with the earlier
/// moment of the highest term.
pub(super) fn overtaken(moments: &[Moment]) -> Vec<Overtaken> {
    let mut by_start: Vec<&Moment> = moments.iter().collect();
    by_start.sort_by_key(|moment| moment.start);
    let mut by_end = by_start.clone();
    by_end.sort_by_key(|moment| moment.end);
    let mut ended = by_end.into_iter().peekable();
    let mut highest: Option<&Moment> = None;
    let mut found = Vec::new();
    for moment in by_start {
        while let Some(over) = ended.next_if(|over| over.end < moment.start) {
            highest = highest.filter(|highest| highest.led.term >= over.led.term).or(Some(over));
        }
        if let Some(by) = highest.filter(|highest| highest.led.term > moment.led.term) {
            found.push(Overtaken { old: *moment, by: *by });
        }
    }
    found
}

/// The moments from samples in which a node said that it leads.
pub(super) fn sampled(samples: &[Sample]) -> Vec<Moment> {
    let leading = samples.iter().filter(|sample| sample.is_leader);
    let moment = |sample: &Sample| Moment {
        at: At::Sample(sample.source),
        led: Led { term: sample.term, node: Some(sample.node) },
        start: sample.start,
        end: sample.end,
    };
    leading.map(moment).collect()
}

/// A time during which a node certainly led.
#[derive(Clone, Copy)]
struct Tenure {
    node: Value,
    from: i64,
    to: i64,
}

/// The longest time for which two nodes certainly led at once.
pub(super) fn together(samples: &[Sample]) -> i64 {
    let mut tenures = tenures(samples);
    tenures.sort_by_key(|tenure| tenure.from);
    let mut longest = 0;
    for (place, one) in tenures.iter().enumerate() {
        let later = tenures.iter().skip(place + 1).take_while(|other| other.from < one.to);
        let shared = later.filter(|other| other.node != one.node).map(|other| one.to.min(other.to) - other.from);
        longest = shared.fold(longest, i64::max);
    }
    longest
}

/// The times during which each node certainly led. Each reaches from an answer as a leader to the
/// last question that the node answered as a leader, without another answer in between.
fn tenures(samples: &[Sample]) -> Vec<Tenure> {
    let mut open: BTreeMap<Value, (u64, Tenure)> = BTreeMap::new();
    let mut tenures = Vec::new();
    for sample in samples {
        match open.get_mut(&sample.node) {
            Some((term, tenure)) if sample.is_leader && *term == sample.term => tenure.to = sample.start,
            _ => {
                tenures.extend(open.remove(&sample.node).map(|(_, tenure)| tenure));
                let tenure = Tenure { node: sample.node, from: sample.end, to: sample.start };
                open.extend(sample.is_leader.then_some((sample.node, (sample.term, tenure))));
            }
        }
    }
    tenures.extend(open.into_values().map(|(_, tenure)| tenure));
    tenures.retain(|tenure| tenure.from < tenure.to);
    tenures
}
