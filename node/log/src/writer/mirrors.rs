//! Keeps the two copies of a record in different segments, so that no run of bad sectors takes both.
//!
//! A commit is one frame, so it writes both copies to the head. When that is sealed, the mirror copy moves to the
//! next head. The records of format 3 get their first mirror copy in the same way.

use std::sync::Arc;

use super::Writer;
use super::draft::unplaced;
use super::spares::SPARES_MIN;
use crate::format::{FRAME_HEADER, Record};
use crate::index::{Id, Kind};
use crate::planted::{Bug, planted};
use crate::{Error, Extent, Found, Reader};

/// A frame of mirror copies ends at this size.
const FRAME_BYTES: u64 = 64 << 10;

impl Writer {
    /// Writes the mirror copies that are missing, or that share a sealed segment with their record. On a full disk this
    /// waits, because deletes need the space that is left.
    pub(super) fn separate_mirrors(&mut self) -> Result<(), Error> {
        let reader = Reader(Arc::clone(&self.shared));
        while !self.are_mirrors_apart && self.space.spares.len() >= SPARES_MIN && !self.space.is_starved {
            let (mut mirrors, mut bytes) = (Vec::new(), FRAME_HEADER);
            for entry in self.shared.mirrored().into_iter().filter(|entry| self.needs_mirror(entry.id)) {
                if bytes < FRAME_BYTES
                    && let Found::Whole(pair) = reader.read(entry.id, Extent::Whole)?
                {
                    bytes += entry.bytes;
                    mirrors.push((unplaced(Kind::Value, entry.id.mirror(), entry.tag, entry.flags), pair));
                }
            }
            self.are_mirrors_apart = mirrors.is_empty();
            if self.are_mirrors_apart || !self.find_space(bytes, 1)? {
                break;
            }
            for (item, (key, value)) in &mirrors {
                self.draft.add(&Record::Value { keyspace: item.id.keyspace, key, value }, *item);
            }
            self.append(self.synced(), 0, || {})?;
        }
        Ok(())
    }

    fn needs_mirror(&self, id: Id) -> bool {
        let [first, mirror] = [id, id.mirror()].map(|id| self.shared.locate(id).map(|(_, found)| found.place.file()));
        let is_sealed = first != Some(self.segments.head.file);
        mirror.is_none() || (first == mirror && is_sealed && !planted(Bug::MirrorsShareSegments))
    }
}
