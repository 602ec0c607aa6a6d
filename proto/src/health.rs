//! What the health of a node means to its callers.
//! Not here: when a node has which health (`core`).

use crate::v1::Health;

impl Health {
    /// A stalled node has no status, and answers with an error that begins so. The words are part of the contract.
    pub const STALLED_ERROR: &str = "its disk is stalled";

    /// The word in JSON, in metrics and in the log.
    pub fn word(self) -> &'static str {
        match self {
            Health::Working => "working",
            Health::Recovering => "recovering",
            Health::InMinority => "in_minority",
            Health::IndexFull => "index_full",
            Health::DiskFull => "disk_full",
            Health::CutOff => "cut_off",
            Health::Stalled => "stalled",
        }
    }

    /// Whether something keeps the node from working now.
    pub fn is_sick(self) -> bool {
        self > Health::Recovering
    }
}
