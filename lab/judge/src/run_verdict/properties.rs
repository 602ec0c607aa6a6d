//! The properties that a run may be expected to keep, and the verdict on each.

use serde::{Deserialize, Serialize};

use crate::Verdict;

/// A property of what clients saw. docs/verdicts.md defines them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Property {
    /// Reads return only written values, and none before its write began.
    Written,
    /// Reads miss no write that was acknowledged before they began.
    Fresh,
    /// A session sees its own writes.
    #[serde(alias = "read-your-writes")]
    ReadYourWrites,
    /// A session sees again what it saw before.
    #[serde(alias = "monotonic-reads")]
    MonotonicReads,
    /// A session sees again what anyone saw before.
    #[serde(alias = "monotonic-for-all")]
    MonotonicForAll,
    /// Anyone who sees a write also sees what its session wrote before.
    #[serde(alias = "monotonic-writes")]
    MonotonicWrites,
    /// Anyone who sees a write also sees what its session had read before.
    #[serde(alias = "writes-follow-reads")]
    WritesFollowReads,
    /// Some order of all operations, each within its interval, explains all answers.
    Linearizable,
    /// In a store with leaders, a term has at most one leader, and an older leader does no harm.
    #[serde(alias = "one-leader")]
    OneLeader,
    /// What a remove must have seen of a map does not return.
    Revived,
    /// In the end, no increment of a map's counter counts twice.
    Once,
}

impl Property {
    /// All properties, in the order in which reports show them.
    pub const ALL: [Self; 11] = [
        Self::Written,
        Self::Fresh,
        Self::ReadYourWrites,
        Self::MonotonicReads,
        Self::MonotonicForAll,
        Self::MonotonicWrites,
        Self::WritesFollowReads,
        Self::Linearizable,
        Self::OneLeader,
        Self::Revived,
        Self::Once,
    ];

    /// The name in reports and options.
    pub fn name(self) -> &'static str {
        match self {
            Self::Written => "written",
            Self::Fresh => "fresh",
            Self::ReadYourWrites => "read-your-writes",
            Self::MonotonicReads => "monotonic-reads",
            Self::MonotonicForAll => "monotonic-for-all",
            Self::MonotonicWrites => "monotonic-writes",
            Self::WritesFollowReads => "writes-follow-reads",
            Self::Linearizable => "linearizable",
            Self::OneLeader => "one-leader",
            Self::Revived => "revived",
            Self::Once => "once",
        }
    }

    /// What the property promises, for the command line's help and the reports of experiments.
    /// `lab compare` finds the same promise in two reports by this text, so it must stay as it is.
    pub fn says(self) -> &'static str {
        match self {
            Self::Written => "reads bring what was written, not before it was; always expected",
            Self::Fresh => "reads miss no write that was acknowledged before they began",
            Self::ReadYourWrites => "a session sees its own writes",
            Self::MonotonicReads => "a session sees again what it saw",
            Self::MonotonicForAll => "a session sees again what anyone saw",
            Self::MonotonicWrites => "whoever sees a write sees what its session wrote before",
            Self::WritesFollowReads => "whoever sees a write sees what its session had read before",
            Self::Linearizable => "some order of all operations, each within its interval, explains all answers",
            Self::OneLeader => {
                "of a store with leaders: a term has one, and an older leader harms nobody; unknown of a history without terms"
            }
            Self::Revived => "what a remove must have seen of a map does not return",
            Self::Once => "the final read of a map counts no increment twice",
        }
    }
}

/// The verdict on one property of one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Judged {
    /// The property.
    pub property: Property,
    /// Whether it counts for the verdict on the run, because the run promised it or somebody
    /// expects it. `None` if the history does not say what was promised.
    pub is_expected: Option<bool>,
    /// Whether it holds, expected or not.
    pub outcome: Verdict,
    /// How often the property could have been broken. For `linearizable`, the number of keys.
    pub opportunities: u64,
    /// How often it was broken. Where only some answers promised it, only they count.
    pub violations: u64,
    /// How often it was broken where an answer of a sloppy quorum, or one of a smaller quorum than
    /// the others, promised nothing.
    pub excused: u64,
    /// Keys that could not be judged.
    pub unknown_keys: u64,
}

impl Judged {
    pub(super) fn new(property: Property, opportunities: u64, violations: u64, unknown_keys: u64) -> Self {
        let outcome = match (violations, unknown_keys) {
            (0, 0) => Verdict::Holds,
            (0, _) => Verdict::Unknown,
            _ => Verdict::Violated,
        };
        Self { property, is_expected: Some(false), outcome, opportunities, violations, excused: 0, unknown_keys }
    }

    /// A verdict for a history that has nothing to judge the property by.
    pub(super) fn not_judged(property: Property) -> Self {
        Self { outcome: Verdict::Unknown, ..Self::new(property, 0, 0, 0) }
    }

    /// What the property contributes to the verdict on the run.
    pub fn verdict(&self) -> Verdict {
        match self.is_expected {
            Some(true) => self.outcome,
            Some(false) => Verdict::Holds,
            None => self.outcome.min(Verdict::Unknown),
        }
    }
}
