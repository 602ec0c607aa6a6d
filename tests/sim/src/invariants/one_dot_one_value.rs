//! A dot never names two values. Wherever a dot shows, it shows the same put.
//! Source: docs/design.md, Causality. An epoch ends with a crash, so a dot that the crash lost is
//! never minted again.

use driftkv_core::causality::State;
use driftkv_core::id::Key;

use crate::facts::Facts;
use crate::trace;

/// The dots for which this state shows another put than an earlier state did.
pub fn check(key: &Key, state: &State, facts: &Facts) -> Vec<String> {
    let differing = state.dots().filter_map(|(dot, payload)| {
        let known = &facts.mints.get(&(key.clone(), dot))?.payload;
        (known != payload).then(|| format!("{} wrote {:?} and {:?}", trace::dot(dot), known.value, payload.value))
    });
    differing.collect()
}
