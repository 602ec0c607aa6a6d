//! The compaction of a busy map that several regions share. The region with the lowest id leads it.
//!
//! 1. The leader pauses the map. When none of its members has refused that, it asks the others to pause it too.
//!    No region sends the map in the usual way meanwhile.
//! 2. Each of them sends its state to the leader when its requests have drained.
//! 3. The leader writes the checkpoint, and sends that state to all.
//! 4. All offer it, and their rounds agree as for any shared key (`reap/regions`).
//!
//! That takes two round trips. Invariant: notes only decide when rounds are tried, so they may be lost or late.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::{MapCompaction, ROUND_MS};
use crate::base::id::{Key, RegionId};
use crate::base::time::Time;
use crate::data::causality::Context;
use crate::repair::reap::Reaping;
use crate::repair::reap::deferred::is_current;
use crate::repair::reap::pause::PAUSE_MS;
use crate::shared::Shared;
use crate::shared::message::{Note, NoteStep, RegionRequest};
use crate::shared::outbox::Release;

/// What a compaction has to do with other regions.
#[derive(Debug)]
pub(in crate::repair::reap) enum Role {
    /// This region has begun it, and has not told the others. If it had, each attempt that fails here would make their
    /// states cross, which defeats the next one.
    Prepares,
    /// This region has begun it, and waits for the states of these others. A map that is not shared has none.
    Leads(BTreeSet<RegionId>),
    /// Another region has begun it, under this operation.
    Follows { leader: RegionId, op: u64, has_drained: bool },
}

/// Whether this region compacts `key`, if it is busy.
pub(super) fn leads(shared: &Shared, key: &Key) -> bool {
    leader(shared, key).is_none()
}

/// The other region that does, if any.
fn leader(shared: &Shared, key: &Key) -> Option<RegionId> {
    shared.partners_of(key).min().filter(|lowest| shared.regions().is_some_and(|regions| *lowest < regions.id))
}

/// Whether the rounds of all regions could fit into one pause.
pub(super) fn are_all_ready(shared: &Shared, key: &Key) -> bool {
    shared.partners_of(key).all(|region| {
        let link = shared
            .live_link(region)
            .filter(|link| !link.is_behind && link.token.is_some() && !shared.withholds(key, region));
        is_current(shared, region) && link.is_some_and(|link| 2 * link.round_trip_ms < PAUSE_MS - ROUND_MS)
    })
}

impl MapCompaction {
    /// Tells the leader of a step, or all followers. `state` must be stored there first.
    pub(super) fn tell(&self, shared: &mut Shared, step: NoteStep, state: Option<&Bytes>) {
        let (regions, op) = match self.role {
            Role::Prepares => return,
            Role::Leads(_) => (shared.partners_of(&self.key).collect(), self.op),
            Role::Follows { leader, op, .. } => (vec![leader], op),
        };
        for region in regions {
            let (note, token) =
                (Note { key: self.key.clone(), op, step }, shared.live_link(region).and_then(|link| link.token));
            match (state, token.filter(|_| !shared.withholds(&self.key, region))) {
                (None, _) => drop(shared.call_region(Release::Now, region, RegionRequest::Note(note))),
                (Some(state), Some(token)) => {
                    let states = vec![(self.key.clone(), state.clone())];
                    shared.call_region(
                        Release::AfterSync,
                        region,
                        RegionRequest::States { token, states, note: Some(note) },
                    );
                }
                (Some(_), None) => {}
            }
        }
    }
}

impl Reaping {
    /// Takes a note of another region about a map of which this node is the first reader.
    pub(crate) fn on_note(&mut self, shared: &mut Shared, region: RegionId, note: Note) {
        if !shared.is_shared_with(&note.key, region) {
            return;
        }
        let is_named = |compaction: &&mut MapCompaction| {
            let op = if let Role::Follows { op, .. } = compaction.role { op } else { compaction.op };
            compaction.key == note.key && op == note.op
        };
        let is_busy = self.compaction.is_some();
        match (note.step, self.compaction.as_mut().filter(is_named)) {
            (NoteStep::Pause, None) if !note.key.has_items() || leader(shared, &note.key) != Some(region) => {}
            (NoteStep::Pause, None) if is_busy => {
                shared.call_region(Release::Now, region, RegionRequest::Note(Note { step: NoteStep::Cancel, ..note }));
            }
            (NoteStep::Pause, None) => {
                let role = Role::Follows { leader: region, op: note.op, has_drained: false };
                self.compaction =
                    Some(MapCompaction { role, ..MapCompaction::new(shared, note.key.clone(), Context::default()) });
            }
            (NoteStep::Drained, Some(MapCompaction { role: Role::Leads(awaited), poll_at, .. })) => {
                awaited.remove(&region);
                *poll_at = Time(0);
            }
            (NoteStep::Checkpoint(item_hash), Some(compaction)) => {
                (compaction.checkpoint, compaction.offered_at, compaction.poll_at) = (Some(item_hash), None, Time(0));
            }
            (NoteStep::Cancel, Some(compaction)) => compaction.is_cancelled = true,
            _ => {}
        }
    }
}
