//! If a monotonic read begins after another one of the same key has ended, it covers everything
//! that the other one covered.
//! Source: docs/design.md, Get and delete. A majority of primaries holds the result before the read
//! is answered.

use std::collections::BTreeMap;

use driftkv_core::causality::Context;
use driftkv_core::effect::{Failure, ReadMode, Reply, Request};
use driftkv_core::id::Key;

use crate::facts::Facts;
use crate::trace;
use crate::world::clusters::context_in;

/// The events that finished monotonic reads have covered.
#[derive(Clone, Debug, Default)]
pub struct Reads {
    ended: BTreeMap<Key, Context>,
    /// For each token, the events that were covered when its read began.
    before: BTreeMap<u64, Context>,
}

impl Reads {
    /// Records the beginning of a read.
    pub fn asked(&mut self, token: u64, request: &Request) {
        if let Request::Get(get) = request
            && get.mode == ReadMode::Monotonic
        {
            self.before.insert(token, self.ended.get(&get.key).cloned().unwrap_or_default());
        }
    }

    /// Records the end of a read. Returns what it lacks, if anything.
    pub fn replies(&mut self, token: u64, outcome: &Result<Reply, Failure>, facts: &Facts) -> Option<String> {
        let before = self.before.remove(&token)?;
        let (get, Ok(Reply::Get { context, .. })) = (facts.get_of(token)?, outcome) else { return None };
        let mut now = context_in(context, &get.key).expect("a token of this cluster");
        now.join(&facts.reaped.get(&get.key).map(|reaped| reaped.context()).unwrap_or_default());
        self.ended.entry(get.key.clone()).or_default().join(&now);
        let missing = before.0.iter().find(|(actor, top)| now.0.get(*actor).is_none_or(|t| t < *top));
        missing.map(|(actor, top)| {
            format!("{} was read up to {top}, now up to {:?}", trace::actor(*actor), now.0.get(actor))
        })
    }
}
