//! Reads histories as operations to judge: those of Jepsen (EDN, JSON and log lines) and Porcupine
//! (key-value lines and JSON), and our own.
//! docs/histories.md describes the formats and what is read into them.
//!
//! Invariants: anything that is not understood is an error with its line and column, and never
//! skipped. Memory is bounded by the size of the input, and nesting by `DEPTH_MAX`.
//! Not here: reading and decoding the files of other tools, and judging (`judges`).
//!
//! Reading order:
//! - `datum`: a value in EDN or JSON.
//! - `edn`: the reader of EDN.
//! - `event`: pairs invocations with their ends.
//! - `effect`: what an operation means to a model.
//! - `log`, `json`, `jepsen_json`: the other formats; beside them `values`, which takes JSON apart.
//! - `run`: our own histories.

use crate::judges::account::CheckedHistory;
use crate::judges::linearizable::Model;

mod datum;
mod edn;
mod effect;
mod event;
mod jepsen_json;
mod json;
mod log;
mod run;
#[cfg(test)]
mod tests;
mod values;

pub use run::{RunHistory, read_run};

/// How deep values may be nested.
const DEPTH_MAX: usize = 100;

/// How much of a file is searched to guess its format.
pub(crate) const HEAD_BYTES: usize = 1 << 16;

/// The format of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Maps with `:process :type :f :value`, in a vector or list or one after the other.
    JepsenEdn,
    /// Jepsen's operations as JSON: `process`, `type`, `f`, `value`.
    JepsenJson,
    /// Lines `INFO  jepsen.util - 3 :invoke :cas [1 2]`.
    JepsenLog,
    /// Lines `{:process 0, :type :invoke, :f :append, :key "3", :value "x"}`.
    PorcupineKv,
    /// Operations with `ClientId`, `Input`, `Call`, `Output`, `Return`.
    PorcupineJson,
}

impl Format {
    /// The name, as an argument of `--format`.
    fn name(self) -> &'static str {
        match self {
            Self::JepsenEdn => "jepsen-edn",
            Self::JepsenJson => "jepsen-json",
            Self::JepsenLog => "jepsen-log",
            Self::PorcupineKv => "porcupine-kv",
            Self::PorcupineJson => "porcupine-json",
        }
    }
}

/// Says what is wrong with a history, and where.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {what}")]
pub struct ImportError {
    /// The line, from 1. Line 0 stands for the initial value or for the whole.
    pub line: u64,
    /// The column, from 1. It counts characters, and in JSON bytes.
    pub column: u64,
    /// What is wrong.
    pub what: String,
}

impl ImportError {
    fn at((line, column): (u64, u64), what: impl Into<String>) -> Self {
        Self { line, column, what: what.into() }
    }
}

/// A history as operations to judge.
#[derive(Clone, Debug, Default)]
pub struct Imported {
    /// The operations.
    pub account: CheckedHistory,
    /// Reads without an answer and operations that were certainly not done. They say nothing.
    pub left_out: u64,
    /// Lines of a log that are about something else.
    pub other_lines: u64,
}

/// Reads a history. `initial` is what each key held at first, written as in the format. Without it,
/// keys begin empty.
///
/// Errors: the first thing that is not understood.
pub fn read(text: &str, format: Format, model: Model, initial: Option<&str>) -> Result<Imported, ImportError> {
    let read = match format {
        Format::JepsenLog => log::read(text, model, initial),
        Format::JepsenJson => jepsen_json::read(text, model, initial),
        Format::PorcupineJson => json::read(text, model, initial),
        Format::JepsenEdn | Format::PorcupineKv => event::read(text, format, model, initial),
    };
    read.map_err(|error| match advice(text, Some(format)) {
        Some(advice) if error.line > 0 => ImportError { what: format!("{} ({advice})", error.what), ..error },
        _ => error,
    })
}

/// Says what `text` looks like by its beginning, unless that is the format under which it was read.
/// Without a format, it was read as our own.
pub(crate) fn advice(text: &str, format: Option<Format>) -> Option<String> {
    let head = text.get(..text.floor_char_boundary(HEAD_BYTES)).unwrap_or_default();
    if head.contains("\"driftkv_history\"") {
        return format.map(|_| "the file looks like a history of driftkv, which needs no --format".to_owned());
    }
    let likely = looks_like(head).filter(|likely| Some(*likely) != format)?;
    let word = if format.is_some() { "" } else { "--format " };
    Some(format!("the file looks like {word}{}", likely.name()))
}

fn looks_like(head: &str) -> Option<Format> {
    // EDN may begin with comments, and every format but the log with brackets.
    let mut start = head.trim_start();
    while let Some(comment) = start.strip_prefix(';') {
        start = comment.split_once('\n')?.1.trim_start();
    }
    let first = start.trim_start_matches(|letter: char| "[(".contains(letter) || letter.is_whitespace());
    let has = |words: &[&str]| words.iter().all(|word| head.contains(word));
    match first.strip_prefix('{').map(str::trim_start) {
        Some(fields) if fields.starts_with('"') => {
            let lower = head.to_lowercase();
            let is_porcupine = lower.contains("\"input\"") && lower.contains("\"call\"");
            let is_jepsen = has(&["\"process\"", "\"type\""]).then_some(Format::JepsenJson);
            if is_porcupine { Some(Format::PorcupineJson) } else { is_jepsen }
        }
        Some(_) if has(&[":key \""]) => Some(Format::PorcupineKv),
        Some(_) => Some(Format::JepsenEdn),
        None if first.starts_with('#') => Some(Format::JepsenEdn),
        None if !has(&[":invoke"]) || has(&[":process"]) => None,
        // Some loggers begin a line with a bracket too.
        None if first.len() < start.len() && !has(&["jepsen.util"]) => Some(Format::JepsenEdn),
        None => Some(Format::JepsenLog),
    }
}
