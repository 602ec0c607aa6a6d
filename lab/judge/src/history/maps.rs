//! What a history says about maps: the change of a request, the entries of an answer, and the final
//! read in `final.json`.
//! Increment number i of a counter adds 4^i. So digit i of a count in base 4 says how often it counts.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use super::{ReadError, parse};

/// The file with the final read of a run's maps. It lies beside the history.
pub const FINAL: &str = "final.json";

/// How many increments a counter takes. Their sum stays below 2^53, even if each counts three times.
pub const INCREMENTS_MAX: u32 = 26;

/// What a `count`, `add` or `remove` changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// The name of the counter or member.
    pub name: String,
    /// What a `count` adds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<i64>,
}

/// What an answer showed of a map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Entries {
    /// The names of its fields.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<String>,
    /// Its counters.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub counts: BTreeMap<String, i64>,
}

/// What each key of a run held after the load had ended and the replicas had time to agree.
pub type FinalRead = BTreeMap<String, Entries>;

impl Change {
    /// The number of the increment in its counter. `None` if no increment has this amount.
    pub(crate) fn digit(&self) -> Option<u32> {
        (0..INCREMENTS_MAX).find(|digit| self.amount == Some(1 << (2 * digit)))
    }
}

/// Reads the final read that lies beside `history`, if there is one.
pub(crate) fn final_read(history: &Path) -> Result<Option<FinalRead>, ReadError> {
    let path = history.with_file_name(FINAL);
    match fs::read(&path) {
        Ok(bytes) => {
            parse(&bytes).map_err(|why| ReadError::Line { path, line: 1, why: format!("no final read: {why}") })
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(ReadError::Io { path, error }),
    }
}
