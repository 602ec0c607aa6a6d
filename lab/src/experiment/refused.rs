//! A refused setting and its path among the settings. `location` finds the line of the file.

use std::fmt;

use serde_json::Value;
use serde_path_to_error::Segment;

use super::spec::Spec;

/// Why a setting is refused. Nothing was started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The path of the setting, outermost name first. Empty means all settings together.
    pub at: Vec<String>,
    /// What is wrong there.
    pub why: String,
}

impl Refused {
    /// Refuses the setting at a dotted path, such as `phases.1.for`.
    pub fn at(at: &str, why: impl Into<String>) -> Self {
        Self { at: parts(at), why: why.into() }
    }

    /// Puts the path `outer` in front of this one.
    pub fn within(mut self, outer: &str) -> Self {
        self.at.splice(0..0, parts(outer));
        self
    }

    /// Replaces the path by the place where the file sets this value.
    pub fn given(self, origins: &Origins) -> Self {
        Self { at: origins.place_of(&self.at), why: self.why }
    }

    /// Sets the path to `place` if there is none yet.
    pub fn or_at(self, place: &[String]) -> Self {
        if self.at.is_empty() { Self { at: place.to_vec(), why: self.why } } else { self }
    }

    /// Puts `what` in front of the message, such as the name of a cell.
    pub fn prefixed(mut self, what: &str) -> Self {
        self.why = format!("{what}: {}", self.why);
        self
    }
}

impl fmt::Display for Refused {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.why)
    }
}

/// Where the file sets values that a slice, an axis, `quick` or a flag has put elsewhere in the
/// settings.
#[derive(Clone, Debug, Default)]
pub struct Origins(Vec<(Vec<String>, Vec<String>)>);

impl Origins {
    /// Records that the value at `path` was set at `place`. An empty place means that a flag set it
    /// and the file does not.
    pub fn add(&mut self, path: &str, place: Vec<String>) {
        self.0.push((parts(path), place));
    }

    /// The place in the file that set the value at `at`. Empty if the file did not set it.
    pub fn place_of(&self, at: &[String]) -> Vec<String> {
        let given =
            self.0.iter().rev().find(|(path, _)| at.starts_with(path) || !at.is_empty() && path.starts_with(at));
        match given {
            Some((path, place)) if !place.is_empty() => {
                [place.as_slice(), at.get(path.len()..).unwrap_or_default()].concat()
            }
            Some(_) => Vec::new(),
            None => at.to_vec(),
        }
    }
}

/// Splits a dotted path into its parts.
pub fn parts(path: &str) -> Vec<String> {
    path.split('.').filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

/// Converts plain values into settings. An error has the path of the first value that does not fit.
pub fn settings(value: &Value) -> Result<Spec, Refused> {
    serde_path_to_error::deserialize(value).map_err(|error| {
        let at: Vec<String> = error.path().iter().filter_map(part).collect();
        let why = in_words(&error.into_inner().to_string());
        let why = if at.is_empty() { why } else { format!("{}: {why}", at.join(".")) };
        Refused { at, why }
    })
}

/// Replaces the names of types by what people call them.
fn in_words(why: &str) -> String {
    let (before, expected) = why.rsplit_once("expected ").unwrap_or((why, ""));
    match expected {
        "f64" => format!("{before}expected a number, without quotes"),
        "u32" | "u64" | "usize" => format!("{before}expected a whole number, 0 or more, without quotes"),
        "a string" => format!("{before}expected text, in quotes"),
        _ => why.to_owned(),
    }
}

fn part(segment: &Segment) -> Option<String> {
    match segment {
        Segment::Seq { index } => Some(index.to_string()),
        Segment::Map { key } => Some(key.clone()),
        Segment::Enum { .. } | Segment::Unknown => None,
    }
}
