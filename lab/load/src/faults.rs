//! The record of the faults that were injected into a run: when they were requested, when they were
//! active, and what the nodes counted.
//! Invariants: times are those of the history. A fault that nobody observed never counts as
//! evident.
//!
//! Reading order:
//! - this file: the records
//! - `faults/verify.rs`: which faults took effect
//! - `faults/periods.rs`: when each experiment was active, and which nodes it separated
//!
//! Not here: injecting faults (`target`) and their vocabulary (`driftkv_proto::faults`).

use std::time::Duration;

use driftkv_proto::v1;
use serde::{Deserialize, Serialize};

mod periods;
mod verify;

pub use periods::{Period, Side, periods, read, sides};
pub use verify::{Verification, verify};

/// One line of `faults.jsonl`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "event")]
pub enum FaultRecord {
    /// Every node accepted the experiment.
    Began {
        /// The id of the experiment.
        id: String,
        /// When the nodes were asked, in nanoseconds since the run began.
        requested_ns: u64,
        /// When the last node had accepted it, in nanoseconds since the run began.
        applied_ns: u64,
        /// A description of each fault.
        faults: Vec<String>,
        /// The nodes that were asked. Each fault names the nodes among them that it affects.
        targets: Vec<String>,
        /// The experiment as it was written.
        text: String,
    },
    /// The experiment did not begin on every node, and was withdrawn where it had.
    Refused {
        /// The id of the experiment.
        id: String,
        /// When the nodes were asked, or `None` if they never were.
        requested_ns: Option<u64>,
        /// The reason.
        why: String,
    },
    /// The experiment is over.
    Healed {
        /// The id of the experiment.
        id: String,
        /// When the nodes were asked to end it.
        requested_ns: u64,
        /// When it was over. If its own duration had passed by then, this is the end of that
        /// duration. Otherwise it is the time at which the last node had ended it.
        healed_ns: u64,
        /// At least one node shows that the experiment did something.
        is_evident: bool,
        /// The report of each node.
        evidence: Vec<Evidence>,
    },
    /// A check from outside, made while the experiment was active: does one of its faults have an
    /// effect?
    Probed {
        /// The id of the experiment.
        id: String,
        /// The index of the fault, from 0.
        fault: usize,
        /// The time of the check, in nanoseconds since the run began.
        at_ns: u64,
        /// Whether the fault had an effect.
        is_effective: bool,
        /// What the check saw.
        saw: String,
    },
}

/// A duration in the unit of the records.
pub fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// The report of one node about an experiment that is over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The name of the node.
    pub node: String,
    /// The state of the experiment on that node.
    pub state: State,
    /// The counters of each fault.
    pub faults: Vec<Counters>,
}

/// The state of an experiment on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// It was active until it was cleared.
    Cleared,
    /// It had ended by itself.
    Expired,
    /// The node has restarted since and no longer knows it.
    Forgotten,
    /// The node did not report a state. The text says what it answered instead.
    Unknown(String),
}

/// The counters of one fault on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// The fault as it was written, on one line.
    pub fault: String,
    /// Whether the fault affects this node.
    pub applies_here: bool,
    /// The messages or writes that the fault could have changed.
    pub seen: u64,
    /// Those that were delayed.
    pub delayed: u64,
    /// Those that were lost.
    pub dropped: u64,
    /// Those that were sent twice.
    pub duplicated: u64,
    /// Those that were overtaken by later ones.
    pub reordered: u64,
    /// The number of pauses, crashes, disk errors or clock changes.
    pub activations: u64,
}

impl Evidence {
    /// What `status` of `node` says about the experiment `id`.
    pub fn from_status(node: &str, id: &str, status: &v1::FaultStatus) -> Self {
        let Some(experiment) = status.experiments.iter().find(|experiment| experiment.id == id) else {
            return Self::without_counters(node, State::Forgotten);
        };
        let state = match experiment.state.as_str() {
            "cleared" => State::Cleared,
            "expired" => State::Expired,
            other => State::Unknown(other.to_owned()),
        };
        Self { node: node.to_owned(), state, faults: experiment.faults.iter().map(Counters::from).collect() }
    }

    /// The evidence of a node that has no counters to show.
    pub fn without_counters(node: &str, state: State) -> Self {
        Self { node: node.to_owned(), state, faults: Vec::new() }
    }

    /// Whether the fault did something on this node. A restart counts too, because only a crash
    /// causes one.
    pub fn is_evident(&self) -> bool {
        let did = |fault: &Counters| {
            fault.delayed + fault.dropped + fault.duplicated + fault.reordered + fault.activations > 0
        };
        self.state == State::Forgotten || self.faults.iter().any(did)
    }
}

impl From<&v1::FaultCounters> for Counters {
    fn from(counted: &v1::FaultCounters) -> Self {
        Self {
            fault: counted.fault.clone(),
            applies_here: counted.applies_here,
            seen: counted.seen,
            delayed: counted.delayed,
            dropped: counted.dropped,
            duplicated: counted.duplicated,
            reordered: counted.reordered,
            activations: counted.activations,
        }
    }
}

/// The summary of one experiment of a run.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Injected {
    /// The id of the experiment.
    pub id: String,
    /// When it began, in seconds since the run began. `None` if it did not begin.
    pub began_s: Option<f64>,
    /// When it ended, in seconds since the run began.
    pub ended_s: Option<f64>,
    /// At least one node shows that the experiment did something.
    pub is_evident: bool,
    /// Why it did not begin.
    pub why_not: Option<String>,
}

impl Injected {
    /// Summarizes each experiment in `records`.
    pub fn from_records(records: &[FaultRecord]) -> Vec<Self> {
        let seconds = |ns: u64| ns as f64 / 1e9;
        let mut all: Vec<Self> = Vec::new();
        for record in records {
            match record {
                FaultRecord::Began { id, applied_ns, .. } => {
                    all.push(Self { began_s: Some(seconds(*applied_ns)), ..Self::new(id) });
                }
                FaultRecord::Refused { id, why, .. } => {
                    all.push(Self { why_not: Some(why.clone()), ..Self::new(id) });
                }
                FaultRecord::Probed { .. } => {}
                FaultRecord::Healed { id, healed_ns, is_evident, .. } => {
                    for injected in all.iter_mut().filter(|injected| injected.id == *id) {
                        (injected.ended_s, injected.is_evident) = (Some(seconds(*healed_ns)), *is_evident);
                    }
                }
            }
        }
        all
    }

    fn new(id: &str) -> Self {
        Self { id: id.to_owned(), began_s: None, ended_s: None, is_evident: false, why_not: None }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{Evidence, FaultRecord, Injected, State, v1};

    fn status(state: &str, dropped: u64) -> v1::FaultStatus {
        let faults = vec![v1::FaultCounters { seen: 9, dropped, ..v1::FaultCounters::default() }];
        let experiment =
            v1::ActiveExperiment { id: "cut".to_owned(), state: state.to_owned(), faults, ..Default::default() };
        v1::FaultStatus { is_allowed: true, experiments: vec![experiment] }
    }

    #[test]
    fn only_what_a_node_did_is_evidence() {
        assert!(Evidence::from_status("a", "cut", &status("expired", 1)).is_evident());
        assert!(
            !Evidence::from_status("a", "cut", &status("expired", 0)).is_evident(),
            "looking at messages loses none"
        );
        assert!(
            Evidence::from_status("a", "crash", &status("expired", 1)).is_evident(),
            "a node that forgot it was down"
        );
        let silent = Evidence::without_counters("a", State::Unknown("no answer".to_owned()));
        assert!(!silent.is_evident());
    }

    #[test]
    fn an_experiment_is_summed_up_with_when_it_was_and_why_it_was_not() {
        let (id, text) = ("cut".to_owned(), "for: 1s".to_owned());
        let began = FaultRecord::Began {
            id: id.clone(),
            requested_ns: 1_000_000_000,
            applied_ns: 1_500_000_000,
            faults: vec![],
            targets: vec![],
            text,
        };
        let healed = FaultRecord::Healed {
            id: id.clone(),
            requested_ns: 9_000_000_000,
            healed_ns: 2_500_000_000,
            is_evident: true,
            evidence: vec![],
        };
        let refused = FaultRecord::Refused { id: "no".to_owned(), requested_ns: None, why: "over".to_owned() };
        let [cut, no] = Injected::from_records(&[began, healed, refused]).try_into().unwrap();
        assert_eq!((cut.began_s, cut.ended_s, cut.is_evident), (Some(1.5), Some(2.5), true));
        assert_eq!((no.began_s, no.why_not.as_deref()), (None, Some("over")));
    }
}
