//! Reads a history back, even if its writer was killed. Then the last line may be torn; it is left
//! out and counted.
//! Invariant: any other line that is not a record of this run is an error with its line number and
//! never skipped, unless it is empty. So is a history whose length differs from `history.end`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use foldhash::{HashSet, HashSetExt};
use serde::de::DeserializeOwned;
use twox_hash::XxHash3_128;

use super::{Change, END, FILE, Header, Line, Lines, Op, Record, Status, VERSION};
use crate::import;

/// The name of a history that somebody has compressed.
const PACKED: &str = "history.jsonl.gz";

/// Why a history cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The file cannot be opened or read.
    #[error("{}: {error}", .path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The reason.
        error: io::Error,
    },
    /// A line is not what it should be. The file is damaged, or it is no history.
    #[error("{}:{line}: {why}", .path.display())]
    Line {
        /// The file.
        path: PathBuf,
        /// The number of the line, from 1.
        line: u64,
        /// What is wrong with it.
        why: String,
    },
}

/// Iterates over the records of a history.
#[derive(Debug)]
pub struct Reader {
    pub(super) lines: Lines,
    pub(super) checks: Checks,
}

/// What is known of a history from the lines so far.
#[derive(Debug)]
pub(super) struct Checks {
    path: PathBuf,
    /// The number of the last line, from 1.
    line: u64,
    records: u64,
    /// The length of the header and the records as they were written.
    bytes: u64,
    header: Header,
    /// The numbers of the operations so far, and whether each is the write of a read-modify-write.
    operations: HashSet<(u64, bool)>,
    /// Hashes of the names of the writes so far.
    writes: HashSet<u128>,
    torn: Option<u64>,
    is_over: bool,
}

/// The content of `history.end`. Either field may be missing.
#[derive(serde::Deserialize)]
struct End {
    records: Option<u64>,
    bytes: Option<u64>,
}

impl Reader {
    /// Opens `path` and reads the header. The file may be compressed by gzip, and in the folder of
    /// a run also be called `history.jsonl.gz`.
    pub fn open(path: &Path) -> Result<Self, ReadError> {
        let packed = path.with_file_name(PACKED);
        let is_packed = path.file_name().is_some_and(|name| name == FILE) && !path.exists() && packed.exists();
        let path = if is_packed { packed } else { path.to_owned() };
        let mut lines =
            Lines::open(&path).map_err(|error| ReadError::Io { path: path.clone(), error: why(&path, error) })?;
        let wrong = |why: String| ReadError::Line { path: path.clone(), line: 1, why };
        let line = match lines.next_line() {
            Ok(Line::Whole(bytes)) => bytes,
            Ok(Line::Torn(bytes)) => {
                return Err(wrong(advised("the header is cut off: nothing of this run was kept", &bytes, &mut lines)));
            }
            Ok(Line::TooLong) => return Err(wrong("no header of a history: the line is too long".to_owned())),
            Err(error) => return Err(ReadError::Io { path: path.clone(), error }),
        };
        let header: Header =
            parse(&line).map_err(|why| wrong(advised(&format!("no header of a history: {why}"), &line, &mut lines)))?;
        if header.driftkv_history != VERSION {
            return Err(wrong(format!(
                "version {} of the format; this driftkv reads {VERSION}",
                header.driftkv_history
            )));
        }
        header.check().map_err(|why| wrong(format!("no header of a history: {why}")))?;
        let (operations, writes, bytes) = (HashSet::new(), HashSet::new(), line.len() as u64);
        let line = lines.number();
        let checks = Checks { path, line, records: 0, bytes, header, operations, writes, torn: None, is_over: false };
        Ok(Self { lines, checks })
    }

    /// The header of the history.
    pub fn header(&self) -> &Header {
        &self.checks.header
    }

    /// How many bytes of a torn last line were left out, if any. Call it after all records have
    /// been read.
    pub fn torn_bytes(&self) -> Option<u64> {
        self.checks.torn
    }

    /// Whether the load client was killed, so that its last requests have no line. Call it after
    /// all records have been read. A complete history has `history.end` beside it; runs of earlier
    /// versions have only `results.json`, which was written after the history.
    pub fn is_unfinished(&self) -> bool {
        let has_end = || [END, "results.json"].iter().any(|name| self.checks.path.with_file_name(name).is_file());
        self.checks.torn.is_some() || !has_end()
    }

    /// Whether any line so far is about the operation `seq`.
    pub(crate) fn has(&self, seq: u64) -> bool {
        [false, true].into_iter().any(|is_write_of_rmw| self.checks.operations.contains(&(seq, is_write_of_rmw)))
    }
}

/// A line that was parsed on its own, without the lines before it.
pub(super) enum Parsed {
    /// A whole line with its length. The record, or what is wrong with it.
    Record(u64, Box<Result<Record, String>>),
    /// The length of what is left at the end of the file.
    Torn(u64),
    TooLong,
    Failed(io::Error),
}

impl Parsed {
    pub(super) fn new(line: io::Result<Line>) -> Self {
        match line {
            Ok(Line::Whole(bytes)) => Self::Record(bytes.len() as u64, Box::new(record(&bytes))),
            // Some editors take the last end of line away.
            Ok(Line::Torn(bytes)) => match record(&bytes) {
                Ok(record) => Self::Record(bytes.len() as u64 + 1, Box::new(Ok(record))),
                Err(_) => Self::Torn(bytes.len() as u64),
            },
            Ok(Line::TooLong) => Self::TooLong,
            Err(error) => Self::Failed(error),
        }
    }
}

impl Checks {
    /// Takes the next line, which has this number. `None` after the end.
    pub(super) fn take(&mut self, number: u64, parsed: Parsed) -> Option<Result<Record, ReadError>> {
        if self.is_over {
            return None;
        }
        self.line = number;
        match parsed {
            Parsed::Record(bytes, parsed) => {
                self.bytes += bytes;
                self.records += 1;
                let record = parsed.and_then(|record| self.of_this_run(record));
                Some(record.map_err(|why| self.fail(no_record(&why))))
            }
            Parsed::Torn(bytes) => {
                self.is_over = true;
                self.torn = (bytes > 0).then_some(bytes);
                self.ends_as_marked().err().map(Err)
            }
            Parsed::TooLong => Some(Err(self.fail(no_record("the line is too long")))),
            Parsed::Failed(error) => {
                self.is_over = true;
                Some(Err(ReadError::Io { path: self.path.clone(), error }))
            }
        }
    }

    /// Returns `record` if it can follow the lines before it, or says what is wrong.
    fn of_this_run(&mut self, record: Record) -> Result<Record, String> {
        if record.run != self.header.run {
            return Err(format!(
                "it is of the run {:?}, but the history is of the run {:?}",
                record.run, self.header.run
            ));
        }
        if !self.operations.insert((record.seq, record.op == Op::RmwPut)) {
            return Err(format!("the operation {} already has a line", record.seq));
        }
        match &record.value_id {
            Some(id) if !self.writes.insert(XxHash3_128::oneshot(id.as_bytes())) => {
                Err(format!("the write {id:?} already has a line"))
            }
            _ => Ok(record),
        }
    }

    /// Checks at the end of the file that it is as long as `history.end` says. A copy under another
    /// name has no such mark.
    fn ends_as_marked(&mut self) -> Result<(), ReadError> {
        let is_history = self.path.file_name().is_some_and(|name| name == FILE || name == PACKED);
        let path = self.path.with_file_name(END);
        let Some(mark) = is_history.then(|| fs::read(&path).ok()).flatten() else { return Ok(()) };
        let End { records, bytes } =
            parse(&mark).map_err(|why| ReadError::Line { path, line: 1, why: format!("no mark of an end: {why}") })?;
        let there = (self.records, self.bytes + self.torn.unwrap_or_default());
        let marked = (records.unwrap_or(there.0), bytes.unwrap_or(there.1));
        if there == marked {
            return Ok(());
        }
        let [there, marked] = [there, marked].map(|(records, bytes)| format!("{records} records in {bytes} bytes"));
        Err(self.fail(format!("the history is damaged: it ends here, with {there}, but {END} says {marked}")))
    }

    fn fail(&mut self, why: String) -> ReadError {
        self.is_over = true;
        ReadError::Line { path: self.path.clone(), line: self.line, why }
    }
}

impl Iterator for Reader {
    type Item = Result<Record, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.checks.is_over {
            return None;
        }
        let parsed = Parsed::new(self.lines.next_line());
        self.checks.take(self.lines.number(), parsed)
    }
}

fn no_record(why: &str) -> String {
    format!("no record of an operation: {why}")
}

/// Adds to `why` the format of another tool, if the file looks like one. `line` is its first line,
/// and `lines` are the others.
fn advised(why: &str, line: &[u8], lines: &mut Lines) -> String {
    let mut head = line.to_vec();
    while head.len() < import::HEAD_BYTES {
        match lines.next_line() {
            Ok(Line::Whole(more)) => head.extend(more),
            Ok(Line::Torn(more)) => {
                head.extend(more);
                break;
            }
            Ok(Line::TooLong) | Err(_) => break,
        }
    }
    match import::advice(&String::from_utf8_lossy(&head), None) {
        Some(advice) => format!("{why} ({advice})"),
        None => why.to_owned(),
    }
}

fn record(line: &[u8]) -> Result<Record, String> {
    let record: Record = parse(line)?;
    match record.term {
        Some(term) if record.status != Status::Ok => {
            Err(format!("it was not answered, but has the term {term} of an answer"))
        }
        _ if record.sent_ns.is_some_and(|sent| record.recv_ns < sent) => {
            Err("it was answered before it was sent: recv_ns is below sent_ns".to_owned())
        }
        _ if record.change.is_some() != matches!(record.op, Op::Count | Op::Add | Op::Remove) => {
            Err("a count, add or remove must have a change, and no other operation may".to_owned())
        }
        _ if record.op == Op::Count && record.change.as_ref().and_then(Change::digit).is_none() => {
            Err("the amount of a count must be a power of 4, from 1 to 4^25".to_owned())
        }
        _ => Ok(record),
    }
}

/// Adds to `error` why there is no history at `path`, if the files around it tell.
fn why(path: &Path, error: io::Error) -> io::Error {
    let directory = path.parent().unwrap_or(path);
    let has = |name: &str| directory.join(name).exists();
    let message = match error.kind() {
        io::ErrorKind::NotFound if has("spec.yaml") && has("cells") => {
            let runs = directory.join("cells/CELL/seed-N");
            format!("{error}; this is the folder of an experiment, so name its runs: {}", runs.display())
        }
        io::ErrorKind::NotFound if has("run.json") => {
            format!(
                "{error}; the history of this run was not kept (`histories: violated` in its experiment keeps only those of runs that broke a promise)"
            )
        }
        _ => return error,
    };
    io::Error::new(error.kind(), message)
}

/// Parses `line` as JSON, or says why it is none.
pub(crate) fn parse<T: DeserializeOwned>(line: &[u8]) -> Result<T, String> {
    // Text is parsed faster if it is known to be UTF-8.
    let parsed = match str::from_utf8(line) {
        Ok(text) => serde_json::from_str(text),
        Err(_) => serde_json::from_slice(line),
    };
    parsed.map_err(|error| message(&error))
}

/// The message of serde without its line, because `parse` gets only one line of a file.
fn message(error: &serde_json::Error) -> String {
    if error.is_eof() {
        return "its JSON value is cut off, or goes on in the next line".to_owned();
    }
    let message = error.to_string();
    match message.rsplit_once(" at line ") {
        Some((message, _)) => format!("{message} in column {}", error.column()),
        None => message,
    }
}
