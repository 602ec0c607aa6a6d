//! The part of a map that a command reads or deletes.

use bytes::Bytes;
use driftkv_proto::v1::Entry;

use super::entry;
use crate::key::Key;
use crate::style;

/// The entries of a map that a command is about.
pub enum Part {
    /// The counter whose name is empty.
    Counter,
    /// All fields, as the members of a set.
    Members,
    /// The field and the counter of one name.
    Name(Bytes),
    /// The elements of a Redis list.
    Elements,
    /// The members of a sorted set, with their scores.
    Scores,
    /// Everything.
    All,
}

impl Part {
    /// Whether `entry` belongs to it.
    pub fn has(&self, entry: &Entry) -> bool {
        match self {
            Part::Counter => entry.name.is_empty() && entry::count(entry).is_some(),
            Part::Members => entry::value(entry).is_some(),
            Part::Name(name) => entry.name == *name,
            Part::Elements | Part::Scores | Part::All => true,
        }
    }

    /// Says that the key lacks it.
    pub fn absent(&self, key: &Key) -> String {
        let what = match self {
            Part::Counter => "counter".to_owned(),
            Part::Members | Part::Scores => "members".to_owned(),
            Part::Elements => "elements".to_owned(),
            Part::Name(name) => format!("field or counter \"{}\"", style::name(name)),
            Part::All => "fields or counters".to_owned(),
        };
        format!("{} has no {what}", key.short_name())
    }
}
