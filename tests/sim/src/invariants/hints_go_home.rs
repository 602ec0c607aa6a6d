//! A node deletes a hint only when the owner has all of it on disk. If the slot of the owner moves, both
//! of its nodes must, and all nodes of the row if the owner is in no slot any more.
//! Source: docs/design.md, Hints. Accepted hints are never dropped. A hint is deleted only if it
//! still has the hash that the owner confirmed.
//! Not here: that all hints are delivered in the end (`run/converge.rs`).

use driftkv_core::store::Space;

use crate::facts::{Facts, state_of};
use crate::trace;
use crate::world::disk::Write;
use crate::world::{PARTITIONS, hint_target, incarnation, index};

/// The events that the owner lacked when its hint was deleted.
pub fn check(node: usize, write: &Write, facts: &Facts) -> Vec<String> {
    if write.space != Space::Hints || write.new.is_some() {
        return Vec::new();
    }
    let Some((key, held)) = state_of(write.space, &write.key, write.old.as_ref()) else { return Vec::new() };
    let Some(row) = facts.layout_of(node).map(|layout| layout.row(key.partition(PARTITIONS))) else {
        return Vec::new();
    };
    let slot = row.iter().find(|slot| slot.names(incarnation(hint_target(&write.key))));
    let owners = slot.map_or(row, std::slice::from_ref).iter().flat_map(|slot| slot.nodes()).map(index);
    // The record of the node itself may be in the same commit.
    let owed = owners
        .filter(|owner| *owner != node)
        .flat_map(|owner| held.context().0.into_iter().map(move |top| (owner, top)));
    owed.filter(|(owner, (actor, top))| !facts.has_on_disk(*owner, &key, *actor, *top))
        .map(|(owner, (actor, top))| {
            format!(
                "n{node} deletes its hint for n{owner}, which lacks {}:{top} of {:?}",
                trace::actor(actor),
                key.key()
            )
        })
        .collect()
}
