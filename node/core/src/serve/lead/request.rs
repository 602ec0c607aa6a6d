//! What clients ask of a leader, as the nodes pass it on and keep it.

use super::version::Expected;
use crate::base::id::{Key, RequestId};
use crate::base::time::Time;
use crate::shared::effect::{Origin, Put};

/// A request that only the leader can answer.
#[derive(Clone, Debug)]
pub(crate) struct Task {
    pub(crate) origin: Origin,
    pub(crate) key: Key,
    pub(crate) what: What,
    pub(crate) deadline: Time,
    /// Until when it waits for damaged records; `None` if it has met none.
    pub(super) heals_by: Option<Time>,
}

impl Task {
    pub(super) fn new(origin: Origin, key: Key, what: What, deadline: Time) -> Task {
        Task { origin, key, what, deadline, heals_by: None }
    }

    /// The leader that had this task is gone. Nobody knows whether it did it.
    pub(crate) fn may_be_done(&mut self) {
        if let What::Put(put, _) = &mut self.what {
            put.is_retry = true;
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) enum What {
    Get,
    Put(Box<Put>, Expected),
}

impl What {
    pub(super) fn is_retry(&self) -> bool {
        matches!(self, What::Put(put, _) if put.is_retry)
    }

    /// Whether it does more than read, delete or remove.
    pub(super) fn adds_bytes(&self) -> bool {
        matches!(self, What::Put(put, _) if put.write.bytes_added().is_some())
    }

    /// The id of the put.
    pub(super) fn request(&self) -> Option<RequestId> {
        match self {
            What::Put(put, _) => Some(put.request),
            What::Get => None,
        }
    }

    /// The id of the put, if it writes a value and no tombstone.
    pub(super) fn value(&self) -> Option<RequestId> {
        self.request().filter(|_| matches!(self, What::Put(put, _) if !put.write.is_delete()))
    }
}
