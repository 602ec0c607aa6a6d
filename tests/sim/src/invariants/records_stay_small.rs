//! Invented writers cannot make a record grow without limit. Each owner stops at the limit, but the owners may get
//! there apart from each other.
//! Source: docs/design.md, Causality.

use crate::facts::{Facts, state_of};
use crate::world::WRITERS_MAX;
use crate::world::disk::Write;

/// The record that has grown too far with this write, if it has.
pub fn check(node: usize, write: &Write, facts: &Facts) -> Option<String> {
    let most = WRITERS_MAX * facts.config.replication_factor as usize;
    // Each writer takes more than a byte, so most records need no closer look.
    let (key, state) = state_of(write.space, &write.key, write.new.as_ref().filter(|record| record.len() > most))?;
    (state.writer_count() > most).then(|| format!("n{node} has {} writers of {:?}", state.writer_count(), key.key()))
}
