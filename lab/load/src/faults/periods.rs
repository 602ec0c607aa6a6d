//! When each experiment of a run was active, and which nodes it separated. The times come from the
//! records in `faults.jsonl`, not from the plan.
//! Invariant: a period lasts from `applied_ns` to `healed_ns`. If nobody recorded the end, the
//! period has none.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use driftkv_judge::history::ReadError;
use driftkv_proto::faults::{Cut, Experiment, Fault};

use super::FaultRecord;
use super::verify::{group, verify};

/// The time during which an experiment was active.
#[derive(Clone, Debug, PartialEq)]
pub struct Period {
    /// The id of the experiment.
    pub id: String,
    /// The kinds of its faults, without repetition.
    pub kinds: Vec<String>,
    /// When the last node had accepted it, in nanoseconds since the run began.
    pub from_ns: u64,
    /// When it was over, or `None` if nobody recorded that.
    pub to_ns: Option<u64>,
    /// Whether all of its faults took effect.
    pub is_verified: bool,
    /// The sides of its partition. Empty if it has no partition into groups.
    pub sides: Vec<Side>,
}

/// One side of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Side {
    /// The names of its nodes, joined by `_`.
    pub name: String,
    /// The names of its nodes.
    pub nodes: Vec<String>,
}

/// Reads the faults of the run in `directory`. There are none if the file is missing. A last line
/// that was cut off is left out.
///
/// Errors: the file cannot be read, or a line is no record.
pub fn read(directory: &Path) -> Result<Vec<FaultRecord>, ReadError> {
    let path = directory.join("faults.jsonl");
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        Err(error) => return Err(ReadError::Io { path, error }),
    };
    let whole = text.rfind('\n').and_then(|end| text.get(..end)).unwrap_or_default();
    let lines = (1..).zip(whole.lines()).filter(|(_, line)| !line.is_empty());
    let parsed = lines.map(|(line, words)| {
        let wrong = |error: serde_json::Error| {
            let why = format!("this is not the record of a fault: {error}");
            ReadError::Line { path: path.clone(), line, why }
        };
        serde_json::from_str(words).map_err(wrong)
    });
    parsed.collect()
}

/// The period of each experiment in `records` that began. `nodes` are the names of all nodes, for a
/// side that is written as "all others".
pub fn periods(records: &[FaultRecord], nodes: &[String]) -> Vec<Period> {
    let mut verified: BTreeMap<String, bool> = BTreeMap::new();
    for fault in verify(records) {
        *verified.entry(fault.id).or_insert(true) &= fault.is_verified;
    }
    let began = records.iter().filter_map(|record| match record {
        FaultRecord::Began { id, applied_ns, text, .. } => Some((id, *applied_ns, text)),
        _ => None,
    });
    began
        .map(|(id, from_ns, text)| {
            let faults = Experiment::parse(text).map(|experiment| experiment.faults).unwrap_or_default();
            let mut kinds: Vec<String> = faults.iter().map(|fault| fault.kind().to_owned()).collect();
            kinds.dedup();
            Period {
                id: id.clone(),
                kinds,
                from_ns,
                to_ns: healed(records, id),
                is_verified: verified.get(id).copied().unwrap_or_default(),
                sides: sides(&faults, nodes),
            }
        })
        .collect()
}

fn healed(records: &[FaultRecord], wanted: &str) -> Option<u64> {
    records.iter().find_map(|record| match record {
        FaultRecord::Healed { id, healed_ns, .. } if id == wanted => Some(*healed_ns),
        _ => None,
    })
}

/// The sides into which `faults` split `nodes`. Only the first partition into groups counts. Empty
/// if there is none.
pub fn sides(faults: &[Fault], nodes: &[String]) -> Vec<Side> {
    faults.iter().map(|fault| sides_of(fault, nodes)).find(|sides| !sides.is_empty()).unwrap_or_default()
}

fn sides_of(fault: &Fault, nodes: &[String]) -> Vec<Side> {
    let Fault::Partition(Cut::Groups(groups)) = fault else { return Vec::new() };
    let side = |place: usize| {
        let nodes: Vec<String> = nodes.iter().filter(|node| group(groups, node) == Some(place)).cloned().collect();
        Side { name: nodes.join("_"), nodes }
    };
    (0..groups.len()).map(side).filter(|side| !side.nodes.is_empty()).collect()
}

impl Period {
    /// The label of the period in a chart.
    pub fn label(&self) -> String {
        // The id of an experiment from `lab run` ends in the number of the run, which says nothing
        // to a reader. The label shows only the part before it, which names the phase.
        let is_run = |end: &str| end.len() == 16 && end.bytes().all(|byte| byte.is_ascii_hexdigit());
        let name = self.id.rsplit_once('-').filter(|(_, end)| is_run(end)).map_or(self.id.as_str(), |(name, _)| name);
        format!("{} ({name})", self.kinds.join(", "))
    }
}
