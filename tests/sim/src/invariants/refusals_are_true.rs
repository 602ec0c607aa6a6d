//! If the last attempt of a put is refused for certain, no disk has had its write, and none gets it before the
//! client sends the put again. That holds with and without a leader.
//! Source: docs/guarantees.md, Writes.
//! Not here: conflicts, whose puts may be left over on a minority without ever counting (`run/led.rs`).

use std::collections::{BTreeMap, BTreeSet};

use driftkv_core::effect::{Failure, Reply, Request};
use driftkv_core::id::RequestId;

use crate::facts::state_of;
use crate::world::disk::Write;

/// The puts that were written, and those that were refused.
#[derive(Debug, Default)]
pub struct Refusals {
    requests: BTreeMap<u64, RequestId>,
    /// The token of the last attempt of each put.
    last: BTreeMap<RequestId, u64>,
    written: BTreeSet<RequestId>,
    refused: BTreeMap<RequestId, Failure>,
}

impl Refusals {
    /// Records a request that a client sends.
    pub fn asked(&mut self, token: u64, request: &Request) {
        // The refusal of a first attempt that comes after its retry speaks only for itself, and nobody waits for it.
        if let Request::Put(put) = request
            && (put.is_retry || !self.last.contains_key(&put.request))
        {
            self.requests.insert(token, put.request);
            self.last.insert(put.request, token);
            self.refused.remove(&put.request);
        }
    }

    /// Records an answer. Returns what is wrong with it, if anything.
    pub fn replies(&mut self, token: u64, outcome: &Result<Reply, Failure>) -> Option<String> {
        let request = self.requests.remove(&token).filter(|request| self.last[request] == token)?;
        let failure = outcome.as_ref().err().filter(|failure| !failure.maybe_applied())?;
        if matches!(failure, Failure::Conflict | Failure::RequestIdReused) {
            return None;
        }
        self.refused.insert(request, failure.clone());
        self.lie(request)
    }

    /// Records a write. Returns the refusal that it belies, if any.
    pub fn wrote(&mut self, write: &Write) -> Option<String> {
        let (_, state) = state_of(write.space, &write.key, write.new.as_ref())?;
        self.written.extend(state.dots().map(|(_, payload)| payload.request));
        state.dots().find_map(|(_, payload)| self.lie(payload.request))
    }

    /// Whether any disk has had a write of this request.
    pub fn has_written(&self, request: RequestId) -> bool {
        self.written.contains(&request)
    }

    fn lie(&self, request: RequestId) -> Option<String> {
        let failure = self.refused.get(&request).filter(|_| self.written.contains(&request))?;
        Some(format!("put {} has written, and was refused for certain: {failure}", request.0 >> 64))
    }
}
