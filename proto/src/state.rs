//! The state that a node reports. On the wire it is a word, so that a later release can add one.
//!
//! Invariant: every word survives the way through [`NodeState`], also one that is unknown here.
//! Not here: when a node is in which state (`core`).

use std::fmt;

use crate::v1::{Displacement, StatusReply};

/// What a node does for its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodeState {
    /// It has no layout yet.
    Empty,
    /// It waits for its peers to confirm that its disk is current.
    Fencing,
    /// It is a copy of a member or has moved, and talks to no peer.
    Displaced,
    /// It takes requests.
    Serving,
    /// It was asked to stop.
    Stopping,
    /// It has found that it must not run on its data, and ends.
    Halted,
    /// It runs on a copy from a backup, and waits for the restore.
    Restoring,
    /// It was removed, but must run until enough members know that.
    Retiring,
    /// It was removed, and may be switched off.
    Retired,
    /// A state of a later release, with the word that the node used.
    Unknown(String),
}

impl NodeState {
    /// The word on the wire, in JSON and in the status of a KVCluster.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Empty => "empty",
            Self::Fencing => "fencing",
            Self::Displaced => "displaced",
            Self::Serving => "serving",
            Self::Stopping => "stopping",
            Self::Halted => "halted",
            Self::Restoring => "restoring",
            Self::Retiring => "retiring",
            Self::Retired => "retired",
            Self::Unknown(word) => word,
        }
    }
}

impl From<&str> for NodeState {
    fn from(word: &str) -> Self {
        match word {
            "empty" => Self::Empty,
            "fencing" => Self::Fencing,
            "displaced" => Self::Displaced,
            "serving" => Self::Serving,
            "stopping" => Self::Stopping,
            "halted" => Self::Halted,
            "restoring" => Self::Restoring,
            "retiring" => Self::Retiring,
            "retired" => Self::Retired,
            _ => Self::Unknown(word.to_owned()),
        }
    }
}

impl fmt::Display for NodeState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl StatusReply {
    /// The state that the field `state` names.
    pub fn state(&self) -> NodeState {
        self.state.as_str().into()
    }
}

impl Displacement {
    /// What `node` is, and what a person can do about it.
    pub fn advice(&self, node: &str) -> String {
        let address = &self.member_address;
        let restore = "start all copies with --restore NAME, and run `driftkv restore`";
        if self.is_original_running {
            return format!(
                "{node} is a copy of the member that runs at {address}, and talks to no peer. \
                 To use it beside its original, {restore}"
            );
        }
        format!(
            "{node} is a copy or has moved: its cluster looks for it at {address}. It talks to no peer. \
             If it has moved, run `driftkv bootstrap` with all nodes. If it is a copy, {restore}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::{NodeState, StatusReply};

    #[test]
    fn each_released_word_is_known_and_stays_as_it_is() {
        for word in
            ["empty", "fencing", "serving", "stopping", "halted", "restoring", "retiring", "retired", "displaced"]
        {
            let state = NodeState::from(word);
            assert!(!matches!(state, NodeState::Unknown(_)), "{word}");
            assert_eq!(state.to_string(), word);
        }
    }

    #[test]
    fn a_state_of_a_later_release_is_shown_as_the_node_said_it() {
        let status = StatusReply { state: "hibernating".to_owned(), ..StatusReply::default() };
        assert_eq!(status.state(), NodeState::Unknown("hibernating".to_owned()));
        assert_eq!(status.state().to_string(), "hibernating");
    }
}
