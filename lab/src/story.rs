//! The story of one lost write, from its acknowledgement to the read that no longer shows it.
//! The judges say which writes are lost. This module follows some of them through the history, and
//! chooses the one whose story has the most parts.
//! Reading order:
//! - `trace`: what the history knows about one write
//! - `events`: the same as a picture and as sentences
//!
//! Invariant: every event is a line of the history, a recorded fault, an answer of a node about its
//! role, or the final read. A part that the records do not show is left out.
//! Not here: deciding what is lost (`check`, `driftkv_judge`), drawing (`report`).

use std::collections::BTreeMap;
use std::path::Path;

use driftkv_judge::history::{self, ReadError, Reader, Record};
use driftkv_judge::run_verdict::{Example, RunVerdict};
use driftkv_load::faults::{self, FaultRecord, Period};

use crate::check::WriteAudit;
use crate::report::Figure;
use crate::report::model::Lane;
use trace::{Shown, Trace};

mod events;
#[cfg(test)]
mod tests;
mod trace;

/// What is known about a run besides the files in its directory.
#[derive(Clone, Copy, Debug)]
pub struct Evidence<'a> {
    /// The nodes: the name of each, and its address for clients as in the history.
    pub nodes: &'a [(String, String)],
    /// Who led, and when.
    pub led: &'a [Lane],
    /// The final read, if there was one.
    pub audit: Option<&'a WriteAudit>,
    /// The verdict on the history. Without a final read, its examples name the lost writes.
    pub verdict: &'a RunVerdict,
}

/// How the judges name a lost write.
enum Named<'a> {
    /// By the name of its value, without the run.
    Value(&'a str),
    /// By its line in the history.
    Line(u64),
}

/// What surrounds the operations of a run.
struct Scene<'a> {
    evidence: Evidence<'a>,
    faults: Vec<FaultRecord>,
    periods: Vec<Period>,
    /// Whether the node that is asked answers a read itself, even if there is a leader.
    is_eventual: bool,
}

/// The story of one write that the run in `directory` lost. `None` if it lost none.
///
/// Only a run that lost a write has its history read again.
/// Errors: the history or the faults cannot be read.
pub fn lost_write(directory: &Path, evidence: Evidence<'_>) -> Result<Option<Figure>, ReadError> {
    let lost = lost(evidence);
    if lost.is_empty() {
        return Ok(None);
    }
    let reader = Reader::open(&directory.join(history::FILE))?;
    let is_eventual = reader.header().read_mode == "eventual";
    let mut keys: BTreeMap<&str, Vec<(u64, Record)>> = lost.iter().map(|(key, _)| (*key, Vec::new())).collect();
    // The first line is the header.
    for (line, record) in (2..).zip(reader) {
        let record = record?;
        if let Some(records) = keys.get_mut(record.key.as_str()) {
            records.push((line, record));
        }
    }
    let faults = faults::read(directory)?;
    let names: Vec<String> = evidence.nodes.iter().map(|(name, _)| name.clone()).collect();
    let scene = Scene { evidence, periods: faults::periods(&faults, &names), faults, is_eventual };
    let traces = lost.iter().filter_map(|(key, named)| {
        let records = keys.get(key)?;
        let (_, write) = records.iter().find(|(line, record)| named.is(*line, record))?;
        Trace::new(write, records.iter().map(|(_, record)| record).collect(), scene.final_read(key), &scene)
    });
    // Of equally good stories, `min_by_key` takes the first.
    Ok(traces.min_by_key(|trace| std::cmp::Reverse(trace.clarity())).map(|trace| events::figure(&trace, &scene)))
}

/// Some lost writes, each with its key.
fn lost(evidence: Evidence<'_>) -> Vec<(&str, Named<'_>)> {
    match evidence.audit {
        Some(audit) if audit.maps.is_empty() => {
            audit.lost.iter().map(|place| (place.key.as_str(), Named::Value(without_run(&place.value_id)))).collect()
        }
        Some(audit) => audit.lost_changes.iter().map(|(key, line)| (key.as_str(), Named::Line(*line))).collect(),
        None => {
            evidence.verdict.leaders.iter().flat_map(|leaders| &leaders.examples).filter_map(lost_by_a_leader).collect()
        }
    }
}

fn lost_by_a_leader(example: &Example) -> Option<(&str, Named<'_>)> {
    let write = example.operations.first().filter(|_| example.why.starts_with("an acknowledged write is lost"))?;
    Some((&example.key, Named::Line(write.source)))
}

/// The final read names a value `RUN/ID`, and the history `ID`.
fn without_run(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

impl Named<'_> {
    fn is(&self, line: u64, record: &Record) -> bool {
        match self {
            Self::Value(name) => record.value_id.as_deref() == Some(name),
            Self::Line(wanted) => line == *wanted,
        }
    }
}

impl<'a> Scene<'a> {
    fn final_read(&self, key: &str) -> Option<Shown<'a>> {
        let audit = self.evidence.audit?;
        let values = || Some(Shown::Values(audit.instead.get(key)?.iter().map(|name| without_run(name)).collect()));
        audit.maps.get(key).map(Shown::Entries).or_else(values)
    }

    /// The node to which the client sent `record`.
    fn asked(&self, record: &'a Record) -> &'a str {
        let node = self.evidence.nodes.iter().find(|(_, address)| *address == record.target);
        node.map_or(&record.target, |(name, _)| name)
    }

    /// The node that decided the answer: the leader if it took part, otherwise the one that was asked.
    fn answerer(&self, record: &'a Record) -> &'a str {
        let is_local = self.is_eventual && trace::is_read(record);
        record.coordinator.as_deref().filter(|_| !is_local).unwrap_or_else(|| self.asked(record))
    }

    /// The cut of the network that was active at `at_ns`.
    fn cut_at(&self, at_ns: u64) -> Option<&Period> {
        let is_active = |period: &&Period| period.from_ns <= at_ns && period.to_ns.is_none_or(|to| at_ns <= to);
        self.periods.iter().filter(is_active).find(|period| period.kinds.iter().any(|kind| kind == "partition"))
    }
}
