//! A duration of the configuration, in milliseconds.
//! Invariant: `parse(format(x)) == x`.
//! Not here: how people write durations (`driftkv_user_io::duration`).

use std::fmt;
use std::str::FromStr;

use driftkv_user_io::duration;
use serde::{Deserialize, Deserializer, de};

/// A duration in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span(pub u64);

impl FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        duration::ms(text).map(Span)
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The shortest duration that a setting may have is given in milliseconds, and so is 0.
        if self.0 == 0 { f.write_str("0ms") } else { f.write_str(&duration::written(self.0)) }
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}
