//! The state that a node stores for a key only grows. No record forgets an event, or shows again
//! what it had covered.
//! Source: docs/design.md, Causality, and Hints. A merge takes the higher floor and all dots above
//! it, and new states are merged into a hint.

use driftkv_core::causality::Dot;

use crate::facts::{hides, state_of};
use crate::trace;
use crate::world::disk::Write;

/// What the new record forgot or shows again.
pub fn check(node: usize, write: &Write) -> Vec<String> {
    let (old, new) = (write.old.as_ref(), write.new.as_ref());
    let old = state_of(write.space, &write.key, old);
    let (Some((key, old)), Some((_, new))) = (old, state_of(write.space, &write.key, new)) else { return Vec::new() };
    let tops = old.context().0.into_iter().map(|(actor, counter)| Dot { actor, counter });
    let forgotten = tops
        .filter(|dot| !new.knows(*dot))
        .map(|dot| format!("n{node} forgets {} of {:?}", trace::dot(dot), key.key()));
    let again = new.dots().filter(|(dot, _)| hides(&old, *dot));
    forgotten
        .chain(again.map(|(dot, _)| format!("n{node} shows {} again, which it had covered", trace::dot(dot))))
        .collect()
}
