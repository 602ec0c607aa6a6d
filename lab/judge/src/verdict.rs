//! The three things that a judge can say.

use serde::{Deserialize, Serialize, Serializer};

/// Whether something holds. The verdict on many things is the greatest of their verdicts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// It holds.
    #[default]
    Holds,
    /// Not all of it could be judged, or nobody knows whether it was promised.
    Unknown,
    /// It does not hold. The operations that the judge names prove it.
    Violated,
}

impl Verdict {
    /// The verdict in one word, as reports have it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Holds => "holds",
            Self::Unknown => "unknown",
            Self::Violated => "violated",
        }
    }

    /// Writes the verdict in the words of the linearizability report of
    /// `driftkv lab check --format`.
    pub(crate) fn as_validity<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(match self {
            Self::Holds => "valid",
            Self::Unknown => "unknown",
            Self::Violated => "invalid",
        })
    }
}
