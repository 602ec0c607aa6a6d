//! Begins reads again when their partition takes a step. What was answered under the old row is dropped.

use std::collections::BTreeSet;

use super::{Phase, Reader};
use crate::base::id::PartitionId;
use crate::base::store::{Store, StoreError};
use crate::node::Node;

impl Node {
    pub(crate) fn restart_fetches(
        &mut self,
        store: &mut dyn Store,
        changed: &BTreeSet<PartitionId>,
    ) -> Result<(), StoreError> {
        let stale = self.fetches.iter().filter(|(_, op)| changed.contains(&op.partition));
        for (id, failure) in stale.map(|(id, op)| (*id, op.quorum.failure(false, false))).collect::<Vec<_>>() {
            if self.shared.is_former() {
                self.fail_fetch(id, failure);
            }
            let Some(op) = self.end_fetch(id).filter(|op| !matches!(op.phase, Phase::Answered)) else { continue };
            match op.reader {
                // This node may have another role now.
                Reader::Put(start) => self.route_put(store, start.origin, start.put, start.context, start.deadline)?,
                client => self.fetch(store, client, op.key, None, op.quorum.anew(&[]), op.deadline)?,
            }
        }
        Ok(())
    }
}
