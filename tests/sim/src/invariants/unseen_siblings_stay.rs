//! No sibling disappears unseen. If the final state has a value covered, a client that had seen the
//! value covered it, or an `overwrite_all` put covered it when it was minted.
//! Source: docs/design.md, Causality and Put. Contexts are exact.
//! Tombstones are exempt, because clients never see them. `create_only` covers nothing else.

use driftkv_core::causality::State;
use driftkv_core::id::Key;

use crate::facts::{Facts, hides};
use crate::trace;

/// The values that were covered by no put that was allowed to do so.
pub fn check(key: &Key, last: &State, facts: &Facts) -> Vec<String> {
    let mut broken = Vec::new();
    let mints = facts.mints.iter().filter(|((of, _), mint)| of == key && mint.payload.value.is_some());
    for ((_, dot), mint) in mints.filter(|((_, dot), _)| hides(last, *dot)) {
        let written_by = mint.payload.request;
        if !facts.sent.keys().any(|request| facts.may_cover(key, *request, *dot, written_by)) {
            broken.push(format!("{:?} ({}) is covered, and no put had seen it", mint.payload.value, trace::dot(*dot)));
        }
    }
    broken
}
