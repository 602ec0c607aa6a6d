//! The folder of one run. It holds `plan.json`, `history.jsonl`, `history.end`, `faults.jsonl`,
//! `hdr/*.hlog`, `results.json` and `summary.txt`. `convergence.json`, `visibility.json` and
//! `leadership.jsonl` hold what was measured beside the load.
//! Invariant: each run has a folder of its own, and nothing in it is ever overwritten.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use driftkv_judge::history::ReadError;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::faults::FaultRecord;
use crate::plan::Plan;

mod hdr;
mod history;

pub(crate) use hdr::HdrLogs;
pub(crate) use history::Writer;
pub use history::Written;

/// A folder that was created for this run.
#[derive(Clone, Debug)]
pub struct RunDir {
    path: PathBuf,
}

/// A file or folder could not be created or written.
#[derive(Debug, thiserror::Error)]
#[error("{}: {error}", .path.display())]
pub struct FileError {
    /// The file or folder.
    pub path: PathBuf,
    /// The reason.
    pub error: io::Error,
}

impl FileError {
    /// Wraps an I/O error at `path`.
    pub fn at(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| Self { path: path.to_owned(), error }
    }
}

impl RunDir {
    /// Creates `path` and the folders above it.
    ///
    /// Errors: `path` exists already, or cannot be created.
    pub fn create(path: &Path) -> Result<Self, FileError> {
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent).map_err(FileError::at(parent))?;
        }
        fs::create_dir(path).map_err(FileError::at(path))?;
        Ok(Self { path: path.to_owned() })
    }

    /// The path of the folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of the history.
    pub fn history(&self) -> PathBuf {
        self.path.join("history.jsonl")
    }

    /// Writes the plan, so that the run can be repeated.
    pub(crate) fn write_plan(&self, plan: &Plan) -> Result<(), FileError> {
        self.write_json("plan.json", plan)
    }

    /// Appends a line to `faults.jsonl` and syncs it to disk.
    pub fn add_fault(&self, record: &FaultRecord) -> Result<(), FileError> {
        let path = self.path.join("faults.jsonl");
        let append = || {
            let mut file = fs::OpenOptions::new().create(true).append(true).open(&path)?;
            file.write_all((serde_json::to_string(record)? + "\n").as_bytes())?;
            file.sync_data()
        };
        append().map_err(FileError::at(&path))
    }

    /// Writes the results for programs, and the summary for people.
    pub fn write_results(&self, results: &impl Serialize, summary: &str) -> Result<(), FileError> {
        self.write_json("results.json", results)?;
        self.write("summary.txt", summary)
    }

    /// Writes each value as a line of JSON to the file `name`.
    pub fn write_lines(&self, name: &str, values: impl Iterator<Item = serde_json::Value>) -> Result<(), FileError> {
        self.write(name, &values.map(|value| value.to_string() + "\n").collect::<String>())
    }

    /// Writes `value` as JSON to the file `name`.
    pub fn write_json(&self, name: &str, value: &impl Serialize) -> Result<(), FileError> {
        write_json(&self.path.join(name), value)
    }

    fn write(&self, name: &str, text: &str) -> Result<(), FileError> {
        let path = self.path.join(name);
        fs::write(&path, text).map_err(FileError::at(&path))
    }
}

/// Writes `value` to `path` as indented JSON.
pub fn write_json(path: &Path, value: &impl Serialize) -> Result<(), FileError> {
    let text = serde_json::to_string_pretty(value).map_err(|error| FileError::at(path)(error.into()))?;
    fs::write(path, text + "\n").map_err(FileError::at(path))
}

/// Reads the JSON file at `path`. Returns `None` if there is no file.
///
/// Errors: the file cannot be read, or holds something else.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, ReadError> {
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(ReadError::Io { path: path.to_owned(), error }),
    };
    let wrong = |error: serde_json::Error| {
        let (path, line) = (path.to_owned(), error.line() as u64);
        ReadError::Line { path, line, why: error.to_string() }
    };
    serde_json::from_slice(&bytes).map(Some).map_err(wrong)
}
