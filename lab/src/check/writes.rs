//! Reads what the histories say was written to each key.
//! The times of all runs are on one scale. It takes the wall clock at the start of each run and
//! continues with the monotonic clock of that run.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};

use driftkv_judge::history::Status;
use driftkv_judge::history::{Answer, ContextIn, Intent, Op, ReadError, Reader, Record, answer};
use driftkv_load::plan::{Filler, Plan};

use super::CheckError;

/// Everything that the runs have written.
#[derive(Default)]
pub(super) struct Written {
    pub(super) runs: usize,
    /// How many runs have a history without an end. They may have written more, to any key.
    pub(super) unfinished: usize,
    pub(super) bucket: String,
    /// Whether nobody else writes to the bucket, because it is named after the only run.
    pub(super) is_alone: bool,
    /// Whether only load clients write to the bucket, because somebody named it for them.
    pub(super) is_for_loads: bool,
    /// The writes of each key.
    pub(super) keys: BTreeMap<String, Vec<Write>>,
    /// One for each run. They recognise the values of the run.
    pub(super) fillers: Vec<Filler>,
}

/// A put or a delete.
#[derive(Clone, Debug)]
pub(super) struct Write {
    /// `RUN/ID`.
    pub(super) id: String,
    pub(super) is_delete: bool,
    pub(super) status: Status,
    /// When it was sent. `None` if it never was.
    pub(super) sent_ns: Option<u128>,
    /// The last moment at which it may have replaced anything.
    pub(super) ended_ns: u128,
    /// Whether it was sent more than once. A late attempt may be applied after the write was
    /// replaced.
    pub(super) is_repeated: bool,
    pub(super) covers: Covers,
}

/// What a write had seen, and therefore replaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Covers {
    /// These writes, and everything that they had seen.
    These(Vec<String>),
    /// Possibly everything that was sent before this write ended. The history does not contain what
    /// a coordinator found or what an earlier run had seen.
    AnythingBefore,
}

/// Reads the histories of `runs`. An error means that one cannot be read, or that the runs wrote to
/// different buckets.
pub(super) fn read(runs: &[PathBuf]) -> Result<Written, CheckError> {
    let mut written = Written { runs: runs.len(), ..Written::default() };
    for run in runs {
        let bucket = written.bucket.clone();
        add_run(&mut written, run)?;
        if !bucket.is_empty() && written.bucket != bucket {
            return Err(CheckError::Buckets { path: run.clone(), bucket: written.bucket, other: bucket });
        }
    }
    Ok(written)
}

/// Reads the history of one run. Also returns when the run began, in nanoseconds since 1970.
pub(super) fn of_run(run: &Path) -> Result<(Written, u128), ReadError> {
    let mut written = Written { runs: 1, ..Written::default() };
    let start_ns = add_run(&mut written, run)?;
    Ok((written, start_ns))
}

/// Adds the history of `run`, and returns when the run began.
fn add_run(written: &mut Written, run: &Path) -> Result<u128, ReadError> {
    let mut reader = Reader::open(&run.join("history.jsonl"))?;
    let header = reader.header().clone();
    let number = number(run, &header.run)?;
    let plan = Plan::of_history(&header, &run.join("history.jsonl"))?;
    if plan.request.redis {
        let why = "the run used the Redis API, whose keys a final read does not find; judge it without a cluster";
        return Err(ReadError::Line { path: run.join("history.jsonl"), line: 1, why: why.to_owned() });
    }
    written.is_alone = written.runs == 1 && header.is_alone();
    written.is_for_loads = header.is_for_loads();
    written.bucket = plan.workload.bucket;
    written.fillers.push(Filler::new(number, plan.seed, plan.workload.value_bytes));
    let start_ns = u128::from(header.started_unix_ms) * 1_000_000;
    add(written, &mut reader, start_ns)?;
    written.unfinished += usize::from(reader.is_unfinished());
    Ok(start_ns)
}

fn number(path: &Path, run: &str) -> Result<u64, ReadError> {
    u64::from_str_radix(run, 16).map_err(|_| {
        let why = format!("the header names the run {run:?}, which is no hexadecimal number");
        ReadError::Line { path: path.join("history.jsonl"), line: 1, why }
    })
}

fn add(written: &mut Written, reader: &mut Reader, start_ns: u128) -> Result<(), ReadError> {
    let (mut shown, last_write_wins) = (Shown::new(), reader.header().last_write_wins);
    let mut pending: Vec<Record> = Vec::new();
    for record in reader {
        let mut record = record?;
        let qualified = |id: &str| if id.contains('/') { id.to_owned() } else { format!("{}/{id}", record.run) };
        if record.status == Status::Ok {
            let of_reads = record.returned.iter().map(|value| qualified(&value.value_id));
            let answer = shown.entry(answer(record.seq, record.ctx_out.as_deref().unwrap_or_default())).or_default();
            answer.extend(of_reads.chain(record.value_id.as_deref().map(qualified)));
        }
        if matches!(record.op, Op::Put | Op::Delete | Op::RmwPut) {
            // Nobody needs this context any more, and a long history has many.
            record.ctx_out = None;
            pending.push(record);
        }
    }
    for record in pending {
        let mut write = write(&record, &shown, start_ns);
        if last_write_wins && record.competes_by_time() {
            write.covers = Covers::AnythingBefore;
        }
        written.keys.entry(record.key).or_default().push(write);
    }
    Ok(())
}

/// The values that each answer showed.
type Shown = HashMap<Answer, Vec<String>>;

fn write(record: &Record, shown: &Shown, start_ns: u128) -> Write {
    let own = format!("{}/{}", record.run, record.value_id.as_deref().unwrap_or_default());
    let covers = match &record.ctx_in {
        Some(ContextIn { intent: Intent::AddSibling, .. }) | None => Covers::These(Vec::new()),
        Some(ContextIn { intent: Intent::WithContext, seq: Some(seq), ctx }) => {
            let these = |seen: &Vec<String>| Covers::These(seen.iter().filter(|id| **id != own).cloned().collect());
            // If the answer has no line, nobody knows what it showed.
            shown.get(&answer(*seq, ctx)).map_or(Covers::AnythingBefore, these)
        }
        Some(_) => Covers::AnythingBefore,
    };
    // A write without an answer may still be applied much later. A write that was sent again may be
    // applied once more, which matters if it replaces whatever it finds.
    let is_again = record.attempts > 1 && covers == Covers::AnythingBefore;
    let is_open = record.status == Status::Info || is_again;
    let ended = if is_open { u128::MAX } else { start_ns + u128::from(record.recv_ns) };
    Write {
        id: own,
        is_delete: record.op == Op::Delete,
        status: record.status,
        sent_ns: record.sent_ns.map(|ns| start_ns + u128::from(ns)),
        ended_ns: ended,
        is_repeated: record.attempts > 1,
        covers,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use std::fs;

    use serde_json::{Value as Json, json};

    use super::{Covers, of_run};

    fn record(seq: u64, op: &str, changes: Json) -> Json {
        let mut record = json!({
            "run": "ab", "worker": 0, "session": 0, "seq": seq, "op": op, "key": "k", "value_id": null, "ctx_in": null, "target": "t",
            "n": 3, "r": 1, "w": 1, "intended_ns": 0, "sent_ns": 1, "recv_ns": 9, "attempts": 1, "status": "ok", "error": null,
            "coordinator": null, "replicas": null, "returned": [], "ctx_out": null, "degraded": false, "truncated": false,
        });
        record.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        record
    }

    /// A session may have several operations in flight. Then another put can leave between the read
    /// and the write of a read-modify-write.
    #[test]
    fn who_carries_the_context_of_the_read_of_a_read_modify_write_has_not_seen_its_write() {
        let seen = |ctx: &str| json!({ "intent": "with_context", "seq": 1, "ctx": ctx });
        let before = json!([{ "value_id": "0.0", "dot": null }]);
        let records = [
            record(1, "rmw_get", json!({ "returned": before, "ctx_out": "A" })),
            record(1, "rmw_put", json!({ "value_id": "0.1", "ctx_in": seen("A"), "ctx_out": "B" })),
            record(2, "put", json!({ "value_id": "0.2", "ctx_in": seen("A") })),
            record(3, "put", json!({ "value_id": "0.3", "ctx_in": seen("B") })),
        ];
        let pace = json!({ "closed": { "until": { "ops": 5 } } });
        let plan = json!({ "seed": 1, "workload": driftkv_load::plan::Workload::default(), "pace": pace });
        let header = json!({
            "driftkv_history": 1, "run": "ab", "started_unix_ms": 1, "plan": plan, "targets": ["t"], "read_mode": "eventual", "timeout_ms": 1,
        });
        let directory = tempfile::tempdir().unwrap();
        let lines: Vec<String> = [&header].into_iter().chain(&records).map(Json::to_string).collect();
        fs::write(directory.path().join("history.jsonl"), lines.join("\n") + "\n").unwrap();
        let (written, _) = of_run(directory.path()).unwrap();
        let covers: Vec<&Covers> = written.keys["k"].iter().map(|write| &write.covers).collect();
        let these = |id: &str| Covers::These(vec![format!("ab/{id}")]);
        assert_eq!(covers, [&these("0.0"), &these("0.0"), &these("0.1")]);
    }
}
