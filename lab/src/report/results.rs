//! `results.json`: what an experiment measured, for programs. It has every cell with every run, and
//! metrics by their names.
//! The format is published as a JSON schema, `lab/schema/results-v1.json`. A test compares it with
//! these types.
//! Invariants: a reader refuses versions that it does not know. Within a version, fields are only
//! added, and only optional ones. Numbers that are not finite are left out.
//! Not here: comparing (`compare`), the page (`html`).

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use driftkv_judge::Verdict;
use driftkv_load::run_dir::FileError;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::files::put;
use super::model::Expectation;
use crate::metrics::Metrics;

/// The version that this program writes and reads.
pub const SCHEMA_VERSION: u32 = 1;

/// The results of one experiment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ResultsDocument {
    /// The version of the format: 1.
    pub schema_version: u32,
    /// The experiment's name.
    pub experiment: String,
    /// Identifies this execution: the name and when it began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_id: Option<String>,
    /// The program that measured.
    pub tool: Tool,
    /// When it began, in milliseconds since 1970 UTC.
    pub started_unix_ms: u64,
    /// The seed from which all other seeds follow.
    pub seed: u64,
    /// The experiment as it was run: its file, with the manifest and `--quick` applied. Settings
    /// that it leaves out have the defaults of this version of the program.
    pub spec: Value,
    /// Where it ran, as name and value.
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    /// The worst outcome of all expectations. It is at least `unknown` if a run is missing or had
    /// trouble, such as a fault without evidence that it took effect.
    pub outcome: Verdict,
    /// What was expected, and what was measured.
    #[serde(default)]
    pub expectations: Vec<Expectation>,
    /// One cell for each combination of the axes.
    pub cells: Vec<CellResult>,
    /// What makes the numbers doubtful.
    #[serde(default)]
    pub warnings: Vec<String>,
}

/// The program that measured.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Tool {
    /// Its name, such as `driftkv`.
    pub name: String,
    /// Its version.
    pub version: String,
    /// The commit that it was built from: `DRIFTKV_GIT` in the environment of the build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub git: Option<String>,
}

/// One combination of the axes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CellResult {
    /// The name of the cell. Unique in a document.
    pub name: String,
    /// The settings of the cell, as axis and value.
    #[serde(default)]
    pub axes: BTreeMap<String, String>,
    /// The metrics of all runs of the cell: shares and counts are pooled, greatest values stay, and
    /// everything else is the median.
    pub metrics: Metrics,
    /// The runs of the cell, one for each seed.
    #[serde(default)]
    pub runs: Vec<RunResult>,
}

/// One run of a cell.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RunResult {
    /// The seed of its plan.
    pub seed: u64,
    /// The folder with its files, relative to this document.
    pub directory: String,
    /// The outcome of this run alone.
    pub outcome: Verdict,
    /// The metrics of this run alone.
    pub metrics: Metrics,
}

impl ResultsDocument {
    /// The document as it is stored.
    pub fn text(&self) -> String {
        let mut document = self.clone();
        for cell in &mut document.cells {
            drop_infinite(&mut cell.metrics);
            cell.runs.iter_mut().for_each(|run| drop_infinite(&mut run.metrics));
        }
        // This cannot fail: maps have strings as keys, and all numbers are finite.
        serde_json::to_string_pretty(&document).unwrap_or_default() + "\n"
    }

    /// Writes the document to `path`. Readers see either the whole file or the one before it.
    pub fn write(&self, path: &Path) -> Result<(), FileError> {
        put(path, &self.text())
    }

    /// Reads the document at `path`.
    ///
    /// Errors: there is no such file, it has another version, or it is not such a document.
    pub fn read(path: &Path) -> Result<Self, FileError> {
        let text = fs::read(path).map_err(FileError::at(path))?;
        Self::parse(&text).map_err(FileError::at(path))
    }

    /// Reads `text` as a document.
    ///
    /// Errors: it has another version, which the error names, or it is not such a document.
    pub fn parse(text: &[u8]) -> io::Result<Self> {
        #[derive(Deserialize)]
        struct Version {
            schema_version: u32,
        }
        let Version { schema_version } = serde_json::from_slice(text)?;
        if schema_version != SCHEMA_VERSION {
            let words = format!("results of version {schema_version}; this program reads version {SCHEMA_VERSION}");
            return Err(io::Error::new(io::ErrorKind::InvalidData, words));
        }
        Ok(serde_json::from_slice(text)?)
    }
}

fn drop_infinite(metrics: &mut Metrics) {
    metrics.retain(|_, metric| metric.value.is_finite());
    for metric in metrics.values_mut() {
        metric.interval = metric.interval.filter(|(lo, hi)| lo.is_finite() && hi.is_finite());
    }
}

/// The published schema of [`ResultsDocument`], in JSON Schema 2020-12.
pub fn schema_text() -> String {
    let mut schema = schemars::schema_for!(ResultsDocument);
    if let Some(version) = schema.pointer_mut("/properties/schema_version") {
        version["const"] = SCHEMA_VERSION.into();
    }
    serde_json::to_string_pretty(&schema).unwrap_or_default() + "\n"
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::ResultsDocument;

    #[test]
    fn another_version_is_refused_by_its_number_whatever_else_is_in_it() {
        let refused = ResultsDocument::parse(b"{\"schema_version\":2,\"cells\":7}").unwrap_err();
        assert_eq!(refused.to_string(), "results of version 2; this program reads version 1");
    }
}
