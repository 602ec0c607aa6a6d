//! What a client asks of a watch, and what it answers.

use std::sync::Arc;

use bytes::Bytes;

use super::{Get, Reply};

/// A get that waits until its key shows something else.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watch {
    /// What is read, and how. Its timeout limits each read.
    pub get: Get,
    /// What the client has seen: a bookmark, a context, or nothing.
    pub since: Bytes,
    /// How long to wait for a change, in milliseconds.
    pub wait_ms: u32,
}

/// The answer to a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watched {
    /// The last read, which all watches that it answers share.
    pub reply: Arc<Reply>,
    /// Whether it shows something else than the client has seen. If not, the time is up.
    pub is_changed: bool,
    /// The `since` of the next watch.
    pub bookmark: Bytes,
}
