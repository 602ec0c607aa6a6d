//! Decides which faults took effect. Each kind of fault needs its own evidence from the counters of
//! the nodes:
//! - a fault of links: the nodes on each sending side counted it
//! - a partition into groups: each group lost messages
//! - a one-way cut: one of its nodes lost messages
//! - a fault of a node: that node counted it, or has restarted if the fault ends its process
//!
//! A check from outside (a probe) overrules the counters if it saw no effect.
//! Invariant: a fault without evidence is not verified, and `why` says what is missing.
//! Not here: when a fault was active (`periods`).

use std::fmt;

use driftkv_proto::faults::{Cut, EVERY_NODE, Experiment, Fault, Links};

use super::{Counters, Evidence, FaultRecord, State};

/// Whether one fault of an experiment took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verification {
    /// The id of the experiment.
    pub id: String,
    /// The fault as it was written, on one line. Empty if the experiment did not begin or cannot be
    /// read.
    pub fault: String,
    /// Whether there is evidence that it took effect.
    pub is_verified: bool,
    /// Which nodes counted what, or what is missing.
    pub why: String,
    /// Whether a probe saw the effect, if there was a probe.
    pub probe: Option<bool>,
}

impl fmt::Display for Verification {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = if self.fault.is_empty() { "" } else { " " };
        let word = if self.is_verified { "verified" } else { "not verified" };
        write!(out, "experiment {}:{what}{} is {word}: {}", self.id, self.fault, self.why)
    }
}

/// Verifies every fault in `records`, in the order in which they began. An experiment that did not
/// begin has a single entry.
pub fn verify(records: &[FaultRecord]) -> Vec<Verification> {
    records.iter().flat_map(|record| of_record(record, records)).collect()
}

fn of_record(record: &FaultRecord, records: &[FaultRecord]) -> Vec<Verification> {
    match record {
        FaultRecord::Refused { id, why, .. } => vec![not(id, format!("it did not begin: {why}"))],
        FaultRecord::Began { id, text, .. } => match Experiment::parse(text) {
            Ok(experiment) => of_experiment(id, &experiment, records),
            Err(error) => vec![not(id, format!("its text is not a valid experiment: {error}"))],
        },
        FaultRecord::Healed { .. } | FaultRecord::Probed { .. } => Vec::new(),
    }
}

fn not(id: &str, why: String) -> Verification {
    Verification { id: id.to_owned(), fault: String::new(), is_verified: false, why, probe: None }
}

fn of_experiment(id: &str, experiment: &Experiment, records: &[FaultRecord]) -> Vec<Verification> {
    let evidence = records.iter().find_map(|record| match record {
        FaultRecord::Healed { id: healed, evidence, .. } if healed == id => Some(evidence.as_slice()),
        _ => None,
    });
    let verified = |(place, fault): (usize, &Fault)| {
        let counted = match evidence {
            Some(evidence) => counted(fault, place, evidence),
            None => Err(NoEvidence::Unreported("its end was not recorded, so there are no counters".to_owned())),
        };
        let probe = probe(records, id, place);
        let (is_verified, why) = match (&probe, counted) {
            (Some((false, saw)), _) => (false, format!("a probe saw no effect: {saw}")),
            (_, Ok(why)) => (true, why),
            // A node that is down for another reason looks the same to a probe. So a probe can
            // replace missing counters, but cannot contradict counters that show no effect.
            (Some((true, saw)), Err(NoEvidence::Unreported(_))) => (true, format!("a probe saw the effect: {saw}")),
            (_, Err(NoEvidence::Unreported(why) | NoEvidence::Denied(why))) => (false, why),
        };
        let probe = probe.map(|(is_effective, _)| is_effective);
        Verification { id: id.to_owned(), fault: fault.to_flow(), is_verified, why, probe }
    };
    experiment.faults.iter().enumerate().map(verified).collect()
}

/// The result of the probes of one fault. If any probe saw no effect, that one counts.
fn probe(records: &[FaultRecord], id: &str, place: usize) -> Option<(bool, String)> {
    let seen = records.iter().filter_map(|record| match record {
        FaultRecord::Probed { id: probed, fault, is_effective, saw, .. } if probed == id && *fault == place => {
            Some((*is_effective, saw.clone()))
        }
        _ => None,
    });
    seen.min_by_key(|(is_effective, _)| *is_effective)
}

/// Why the counters do not verify a fault.
enum NoEvidence {
    /// Some nodes that should have counted the fault did not report.
    Unreported(String),
    /// All nodes that should have counted the fault reported, and none did.
    Denied(String),
}

/// The nodes that counted the fault. Each side that should have counted it must have done so.
fn counted(fault: &Fault, place: usize, evidence: &[Evidence]) -> Result<String, NoEvidence> {
    let (mut reported, mut unreported) = (Vec::new(), None);
    let sides = sides(fault, evidence);
    if sides.is_empty() {
        return Err(NoEvidence::Unreported("none of the nodes that it affects reported on it".to_owned()));
    }
    for side in sides {
        let sums = side.iter().map(|node| did(fault, place, node)).collect::<Vec<_>>();
        let names = side.iter().map(|node| node.node.as_str()).collect::<Vec<_>>().join(" ");
        let silent: Vec<String> = side.iter().filter_map(|node| silence(node)).collect();
        match sums.into_iter().flatten().reduce(|(one, what), (other, _)| (one.saturating_add(other), what)) {
            // Other nodes of this side counted the fault. What the silent ones did is unknown.
            Some((count, what)) if count > 0 && is_of_links(fault) && !silent.is_empty() => {
                reported.push(format!("{names}: {count} {what} (but {})", silent.join(", ")));
            }
            Some((count, what)) if count > 0 => reported.push(format!("{names}: {count} {what}")),
            _ if silent.is_empty() => return Err(NoEvidence::Denied(format!("{names} counted no effect"))),
            // Go on, because another side may still deny the fault.
            _ => unreported = unreported.or_else(|| Some(format!("{names} counted no effect ({})", silent.join(", ")))),
        }
    }
    match unreported {
        Some(why) => Err(NoEvidence::Unreported(why)),
        None => Ok(reported.join("; ")),
    }
}

fn is_of_links(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Partition(_)
            | Fault::Delay { .. }
            | Fault::Drop { .. }
            | Fault::Duplicate { .. }
            | Fault::Reorder { .. }
    ) || fault.region().is_some()
}

fn silence(node: &Evidence) -> Option<String> {
    match &node.state {
        State::Forgotten => Some(format!("{} has restarted since", node.node)),
        State::Unknown(said) => Some(format!("{} did not report: {said}", node.node)),
        State::Cleared | State::Expired => None,
    }
}

/// How often `node` carried out the fault, and what it did.
fn did(fault: &Fault, place: usize, node: &Evidence) -> Option<(u64, &'static str)> {
    if node.state == State::Forgotten
        && matches!(fault, Fault::Crash { .. } | Fault::Wipe { .. } | Fault::DiskError { .. })
    {
        return Some((1, "restart that lost the experiment"));
    }
    let Counters { delayed, dropped, duplicated, reordered, activations, .. } =
        node.faults.get(place).filter(|counters| counters.applies_here)?;
    Some(match fault {
        Fault::Delay { .. } | Fault::RegionDelay { .. } => (*delayed, "messages delayed"),
        Fault::SlowDisk { .. } => (*delayed, "syncs delayed"),
        Fault::Drop { .. } | Fault::Partition(_) | Fault::RegionCut { .. } => (*dropped, "messages lost"),
        Fault::Duplicate { .. } => (*duplicated, "messages sent twice"),
        Fault::Reorder { .. } => (*reordered, "messages overtaken"),
        Fault::Pause { .. } => (*activations, "pauses"),
        Fault::Crash { .. } | Fault::Wipe { .. } => (*activations, "crashes"),
        Fault::DiskError { .. } => (*activations, "failed syncs"),
        Fault::ClockSkew { .. } => (*activations, "wrong clocks"),
    })
}

/// The nodes that should count a fault, grouped into sides. Each side must have counted it.
fn sides<'a>(fault: &Fault, evidence: &'a [Evidence]) -> Vec<Vec<&'a Evidence>> {
    let named = |names: &[String]| -> Vec<&'a Evidence> {
        let is_named = |node: &&Evidence| names.iter().any(|name| name == EVERY_NODE || *name == node.node);
        evidence.iter().filter(is_named).collect()
    };
    let sides = match fault {
        Fault::Partition(Cut::Groups(groups)) => {
            let of = |place: usize| evidence.iter().filter(|node| group(groups, &node.node) == Some(place)).collect();
            (0..groups.len()).map(of).collect()
        }
        // A message across a one-way cut is lost by its sender or by its receiver, so one of them
        // is enough.
        Fault::Partition(Cut::OneWay { from, to }) => vec![[named(from), named(to)].concat()],
        Fault::Delay { links, .. }
        | Fault::Drop { links, .. }
        | Fault::Duplicate { links, .. }
        | Fault::Reorder { links, .. } => match links {
            Links::OneWay { from, .. } => vec![named(from)],
            Links::Between(one, other) => {
                let others = |of: &str, not: &str| -> Vec<&'a Evidence> {
                    named(&[of.to_owned()]).into_iter().filter(|node| of != EVERY_NODE || node.node != *not).collect()
                };
                vec![others(one, other), others(other, one)]
            }
        },
        Fault::RegionDelay { .. } | Fault::RegionCut { .. } => vec![evidence.iter().collect()],
        Fault::Pause { node, .. }
        | Fault::Crash { node, .. }
        | Fault::Wipe { node, .. }
        | Fault::SlowDisk { node, .. }
        | Fault::DiskError { node, .. }
        | Fault::ClockSkew { node, .. } => {
            // Each node that the fault names is a side of its own.
            named(std::slice::from_ref(node)).into_iter().map(|node| vec![node]).collect()
        }
    };
    if sides.iter().any(Vec::is_empty) { Vec::new() } else { sides }
}

/// The group that names `node`, or otherwise the group that contains all other nodes.
pub(super) fn group(groups: &[Vec<String>], node: &str) -> Option<usize> {
    let with = |wanted: &str| groups.iter().position(|group| group.iter().any(|member| member == wanted));
    with(node).or_else(|| with(EVERY_NODE))
}

#[cfg(test)]
mod tests;
