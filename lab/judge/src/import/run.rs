//! Reads our own histories (`history.jsonl` of a run) as siblings with contexts.
//! A session is a process. A write covers what the answer showed whose context it carries: the
//! values of a read, or an own write. Reads without an answer, refused writes and writes that were
//! never sent are left out. Where the last write wins, a put is like one that overwrites all.
//!
//! Some values are foreign, which means that their keys can be judged only in part:
//! - Values of other runs. In a bucket of the run's own, where nobody else writes, they are phantoms
//!   instead.
//! - Values that no load client made. In a bucket that was named for loads they are phantoms.
//! - If somebody else wrote at the same time, any key may also have been deleted without a line.
//! - In an unfinished history, values that no line explains. If the plan has deletes, any key may
//!   also have been deleted without a line.

use std::collections::BTreeSet;
use std::path::Path;

use foldhash::HashMap;

use super::Imported;
use crate::history::Status;
use crate::history::{Answer, ContextIn, Header, Intent, Op, ReadError, Reader, Record, answer, read_all};
use crate::judges::account::{
    CheckedHistory, Covers, Key, NEVER, Names, Odd, OpKind, Operation, Seen, TIME_MAX, Value,
};

#[cfg(test)]
mod tests;

/// Stands for deletes that may have happened, though no line records them.
const UNSEEN_DELETE: &str = "a delete of which no line tells";

/// A history of ours, ready to be judged.
#[derive(Debug)]
pub struct RunHistory {
    /// The header of the history.
    pub header: Header,
    /// The operations.
    pub imported: Imported,
    /// The length of a torn last line, which was left out.
    pub torn_bytes: Option<u64>,
    /// Whether the history has no end. Then its last requests have no line.
    pub is_unfinished: bool,
    /// The number of keys with values that no line explains. It is 0 for a complete history.
    pub keys_without_lines: u64,
    /// The lines of refused writes.
    pub refused: HashMap<Value, u64>,
}

impl RunHistory {
    /// Notes that somebody else may have deleted any key.
    pub fn note_unseen_deletes(&mut self) {
        let CheckedHistory { keys, names } = &mut self.imported.account;
        let unseen = names.value(UNSEEN_DELETE);
        for key in keys {
            if let Err(place) = key.foreign.binary_search(&unseen) {
                key.foreign.insert(place, unseen);
            }
        }
    }
}

/// Reads the history at `path`, and also shows each record to `look`, with the number of its line.
///
/// Errors: the file cannot be read, or a line is not a record. In a complete history, also a write
/// with the context of an operation that has no line.
pub fn read_run(path: &Path, mut look: impl FnMut(u64, &Record)) -> Result<RunHistory, ReadError> {
    let reader = Reader::open(path)?;
    let header = reader.header();
    let writers = Writers { is_alone: header.is_alone(), is_for_loads: header.is_for_loads() };
    let mut run = Run { writers, last_write_wins: header.last_write_wins, ..Run::default() };
    let add = |line, record: &Record| {
        look(line, record);
        run.add(line, record);
    };
    let reader = read_all(reader, add)?;
    let (header, is_unfinished) = (reader.header().clone(), reader.is_unfinished());
    let deletes = header.has_deletes();
    let keys_without_lines = if is_unfinished { run.take_unwritten_for_foreign(deletes) } else { 0 };
    let torn_bytes = reader.torn_bytes();
    if let (Some(Pending { line, answer: (seq, _), .. }), false) =
        (run.take_missing_for_unknown(|seq| reader.has(seq)), is_unfinished)
    {
        let why = format!("its context comes from the operation {seq}, which has no line: the history is damaged");
        return Err(ReadError::Line { path: path.to_owned(), line, why });
    }
    let refused = std::mem::take(&mut run.refused);
    let imported = run.finish();
    Ok(RunHistory { header, imported, torn_bytes, is_unfinished, keys_without_lines, refused })
}

/// A write whose context is looked up once all answers are known.
struct Pending {
    key: usize,
    place: usize,
    answer: Answer,
    line: u64,
}

#[derive(Default)]
struct Run {
    names: Names,
    keys: Vec<Key>,
    places: HashMap<String, usize>,
    foreign: Vec<BTreeSet<Value>>,
    /// Each answer, with the place of its key and of the operation there.
    answers: Vec<(Answer, usize, usize)>,
    pending: Vec<Pending>,
    /// For each value whether a line records its write, even of a refused one.
    written: Vec<bool>,
    refused: HashMap<Value, u64>,
    left_out: u64,
    writers: Writers,
    last_write_wins: bool,
}

/// Who writes to the bucket of the run.
#[derive(Clone, Copy, Default)]
struct Writers {
    /// Nobody else.
    is_alone: bool,
    /// Only load clients.
    is_for_loads: bool,
}

impl Writers {
    /// Whether the name says that somebody else wrote the value, who may do so.
    fn has_others_for(self, value_id: &str) -> bool {
        let is_unknown = value_id.starts_with("unknown ");
        if is_unknown { !self.is_for_loads } else { value_id.contains('/') && !self.is_alone }
    }

    /// Whether the value is wrong though no line records its write: it is damaged, or of somebody who
    /// does not write here.
    fn forbid(self, value_id: &str) -> bool {
        let is_foreign = value_id.contains('/') || value_id.starts_with("unknown ");
        value_id.starts_with("damaged ") || (is_foreign && !self.has_others_for(value_id))
    }
}

/// Identifies the answer in `record`.
fn answer_of(record: &Record) -> Answer {
    answer(record.seq, record.ctx_out.as_deref().unwrap_or_default())
}

impl Run {
    fn add(&mut self, line: u64, record: &Record) {
        if record.change.is_some() || record.entries.is_some() {
            // Maps have judges of their own, which read the records themselves.
            self.left_out += u64::from(record.status == Status::Fail);
            return;
        }
        let is_write = matches!(record.op, Op::Put | Op::Delete | Op::RmwPut);
        let is_nothing = record.status == Status::Fail || (!is_write && record.status != Status::Ok);
        if let (true, Some(id)) = (is_write, &record.value_id) {
            let id = self.names.value(id);
            let place = id.0 as usize;
            self.written.resize(self.written.len().max(place + 1), false);
            self.written.get_mut(place).into_iter().for_each(|is_written| *is_written = true);
            if record.status == Status::Fail {
                self.refused.insert(id, line);
            }
        }
        let (Some(sent), false) = (record.sent_ns, is_nothing) else {
            self.left_out += 1;
            return;
        };
        let place = self.place(&record.key);
        if record.status == Status::Ok {
            let operation = self.keys.get(place).map_or(0, |key| key.operations.len());
            self.answers.push((answer_of(record), place, operation));
        }
        let did = if is_write { self.write(place, line, record) } else { self.read(place, record) };
        let time = |ns: u64| i64::try_from(ns).unwrap_or(TIME_MAX).min(TIME_MAX);
        let end = if record.status == Status::Info { NEVER } else { time(record.recv_ns) };
        if let Some(key) = self.keys.get_mut(place) {
            key.operations.push(Operation { process: record.session, source: line, start: time(sent), end, did });
        }
    }

    fn place(&mut self, name: &str) -> usize {
        if let Some(place) = self.places.get(name) {
            return *place;
        }
        self.places.insert(name.to_owned(), self.keys.len());
        self.keys.push(Key { name: name.to_owned(), ..Key::default() });
        self.foreign.push(BTreeSet::new());
        self.keys.len() - 1
    }

    fn read(&mut self, place: usize, record: &Record) -> OpKind {
        let mut values = Vec::with_capacity(record.returned.len());
        for returned in &record.returned {
            let value = self.names.value(&returned.value_id);
            values.push(value);
            if returned.request_id.is_some() {
                self.note_odd(place, value, Odd::Misnamed);
            }
            if self.writers.has_others_for(&returned.value_id) {
                self.foreign.get_mut(place).into_iter().for_each(|foreign| _ = foreign.insert(value));
            }
        }
        values.sort_unstable();
        for pair in values.windows(2) {
            if let [one, other] = pair
                && one == other
            {
                self.note_odd(place, *one, Odd::Doubled);
            }
        }
        values.dedup();
        OpKind::Read(Seen::Many(values.into()))
    }

    /// Notes what is wrong with a value of the read that comes next.
    fn note_odd(&mut self, place: usize, value: Value, odd: Odd) {
        let Some(key) = self.keys.get_mut(place) else { return };
        key.odd.push((key.operations.len(), value, odd));
    }

    fn write(&mut self, place: usize, line: u64, record: &Record) -> OpKind {
        let id = self.names.value(record.value_id.as_deref().unwrap_or_default());
        let operations = self.keys.get(place).map_or(0, |key| key.operations.len());
        if record.attempts > 1 {
            self.keys.get_mut(place).into_iter().for_each(|key| key.repeated.push((id, record.attempts)));
        }
        let covers = match &record.ctx_in {
            _ if self.last_write_wins && record.competes_by_time() => Covers::Everything,
            Some(ContextIn { intent: Intent::OverwriteAll, .. }) => Covers::Everything,
            Some(ContextIn { intent: Intent::WithContext, seq: Some(seq), ctx }) => {
                self.pending.push(Pending { key: place, place: operations, answer: answer(*seq, ctx), line });
                Covers::These(Box::default())
            }
            Some(ContextIn { intent: Intent::WithContext, seq: None, .. }) => {
                // Nobody knows what a context of an earlier run covers.
                self.keys.get_mut(place).into_iter().for_each(|key| key.has_unknown_contexts = true);
                Covers::Everything
            }
            Some(ContextIn { intent: Intent::AddSibling, .. }) | None => Covers::These(Box::default()),
        };
        OpKind::Replace { id, is_delete: record.op == Op::Delete, covers }
    }

    /// Treats values without a line as foreign. Returns the number of keys that have any.
    ///
    /// `deletes` says that any key may have been deleted without a line, because a delete leaves no
    /// trace.
    fn take_unwritten_for_foreign(&mut self, deletes: bool) -> u64 {
        let mut keys = 0;
        let of_nobody = self.names.value(UNSEEN_DELETE);
        for (key, foreign) in self.keys.iter().zip(&mut self.foreign) {
            let brought = key.operations.iter().filter_map(|operation| match &operation.did {
                OpKind::Read(Seen::Many(values)) => Some(values),
                _ => None,
            });
            let unwritten = brought
                .flatten()
                .filter(|value| !self.written.get(value.0 as usize).is_some_and(|is_written| *is_written));
            let unwritten = unwritten.filter(|value| !self.writers.forbid(self.names.name(**value)));
            let known = foreign.len();
            foreign.extend(unwritten);
            keys += u64::from(foreign.len() > known);
            foreign.extend(deletes.then_some(of_nobody));
        }
        keys
    }

    /// Treats contexts of operations without a line as unknown, like those of an earlier run.
    /// Returns the first write with one.
    fn take_missing_for_unknown(&mut self, has_line: impl Fn(u64) -> bool) -> Option<Pending> {
        let is_missing = |pending: &mut Pending| !has_line(pending.answer.0);
        let missing: Vec<Pending> = self.pending.extract_if(.., is_missing).collect();
        for Pending { key, place, .. } in &missing {
            let Some(key) = self.keys.get_mut(*key) else { continue };
            key.has_unknown_contexts = true;
            if let Some(OpKind::Replace { covers, .. }) = key.operations.get_mut(*place).map(|write| &mut write.did) {
                *covers = Covers::Everything;
            }
        }
        missing.into_iter().next()
    }

    /// The values that `answer` showed, in ascending order. `None` if it has no line.
    fn shown(&self, answer: Answer) -> Option<Vec<Value>> {
        let begin = self.answers.partition_point(|(other, ..)| *other < answer);
        let same = self.answers.get(begin..)?.iter().take_while(|(other, ..)| *other == answer);
        let mut shown: Option<Vec<Value>> = None;
        for (_, key, place) in same {
            let values = shown.get_or_insert_default();
            match self.keys.get(*key).and_then(|key| key.operations.get(*place)).map(|operation| &operation.did) {
                Some(OpKind::Read(Seen::Many(read))) => values.extend(read),
                Some(OpKind::Replace { id, .. }) => values.push(*id),
                _ => {}
            }
        }
        if let Some(values) = &mut shown {
            values.sort_unstable();
            values.dedup();
        }
        shown
    }

    /// Whether somebody else wrote while this run did: a read returned a value of theirs that the
    /// key had not held before. They may also have deleted any key, which leaves no trace.
    fn has_concurrent_deletes(&self) -> bool {
        let has = |operation: &Operation, value: Value| match &operation.did {
            OpKind::Read(Seen::Many(values)) => Some(values.binary_search(&value).is_ok()),
            // Nothing older is left.
            OpKind::Replace { covers: Covers::Everything, .. } if operation.is_known() => Some(false),
            _ => None,
        };
        let is_new = |key: &Key, value: Value| {
            let without = key.operations.iter().filter(|operation| has(operation, value) == Some(false));
            let since = without.map(|operation| operation.end).min().unwrap_or(NEVER);
            key.operations.iter().any(|operation| operation.start > since && has(operation, value) == Some(true))
        };
        let is_of_others = |value: &&Value| self.writers.has_others_for(self.names.name(**value));
        let mut keys = self.keys.iter().zip(&self.foreign);
        keys.any(|(key, foreign)| foreign.iter().filter(is_of_others).any(|value| is_new(key, *value)))
    }

    fn finish(mut self) -> Imported {
        self.answers.sort_unstable();
        for Pending { key, place, answer, .. } in std::mem::take(&mut self.pending) {
            let shown = self.shown(answer);
            let Some(key) = self.keys.get_mut(key) else { continue };
            // Nobody knows what an answer without a line showed.
            key.has_unknown_contexts |= shown.is_none();
            let write = key.operations.get_mut(place).map(|write| &mut write.did);
            let Some(OpKind::Replace { id, covers, .. }) = write else { continue };
            let these = |shown: Vec<Value>| shown.into_iter().filter(|value| value != id).collect();
            *covers = shown.map_or(Covers::Everything, |shown| Covers::These(these(shown)));
        }
        let unseen_delete = self.has_concurrent_deletes().then(|| self.names.value(UNSEEN_DELETE));
        for (key, mut foreign) in self.keys.iter_mut().zip(self.foreign) {
            foreign.extend(unseen_delete);
            key.foreign = foreign.into_iter().collect();
            key.repeated.sort_unstable();
        }
        self.keys.sort_by(|one, other| one.name.cmp(&other.name));
        let account = CheckedHistory { keys: self.keys, names: self.names };
        Imported { account, left_out: self.left_out, other_lines: 0 }
    }
}
