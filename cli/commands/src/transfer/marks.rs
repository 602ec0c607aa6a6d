//! Recognises an export that has lost lines. Its first and its last record have the field `export`, and the last
//! one says how many keys there are. So each line is still a key for the scripts that read exports.
//! Marks are only counted, so exports may be sorted, joined and added to. A file without marks is taken as it is.

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::style::count;

/// The field `export` of a record. Most records have the default, which is not written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Mark {
    /// Whether the record begins an export.
    pub is_first: bool,
    /// The number of keys in the export that this record ends.
    #[serde(deserialize_with = "key_count")]
    pub key_count: Option<u64>,
}

/// The marks of a file.
#[derive(Default)]
pub struct Marks {
    /// The number of all records, with a mark or without.
    pub records: u64,
    firsts: u64,
    lasts: u64,
    promised: u64,
}

impl Marks {
    /// Counts a record.
    pub fn add(&mut self, mark: Mark) {
        self.records += 1;
        self.firsts += u64::from(mark.is_first);
        self.lasts += u64::from(mark.key_count.is_some());
        self.promised = self.promised.saturating_add(mark.key_count.unwrap_or(0));
    }

    /// What the file lacks, if anything.
    pub fn missing(&self) -> Option<String> {
        let keys = count(self.records, "key");
        if self.firsts > self.lasts {
            Some(format!("the export was cut short; the file has {keys}, but not the last one"))
        } else if self.records < self.promised {
            Some(format!("lines of the export are missing; the file has {keys} of {}", self.promised))
        } else {
            (self.firsts < self.lasts).then(|| "the first line of the export is missing".to_owned())
        }
    }
}

fn key_count<'de, D: Deserializer<'de>>(field: D) -> Result<Option<u64>, D::Error> {
    whole_number(&Value::deserialize(field)?).map(Some).ok_or_else(|| D::Error::custom("it must be a number"))
}

/// Reads a number that is not negative. Other programs write it with a fraction too, or as text.
pub fn whole_number(field: &Value) -> Option<u64> {
    match field {
        Value::String(digits) => digits.parse().ok(),
        _ => field.as_u64().or(field.as_f64().filter(|number| *number >= 0.0).map(|number| number.ceil() as u64)),
    }
}
