//! Frees the space of records that were overwritten or deleted, and of segments with damage. Compaction copies what
//! is still needed of a segment, the *victim*, to the head. The last of these frames retires the victim.
//!
//! It goes by the victim's summary, so it reads no dead record, and needs no deletion marker to be readable. It runs
//! between two syncs, in steps that are short enough not to be felt. Only this thread changes the index, so no key
//! changes between the look at its entry and the copy. Another thread reads the victim first, so that no commit waits
//! for that, unless compaction falls behind or the disk fills up.

use std::sync::Arc;

use super::Writer;
use super::spares::{SPARES_MAX, SPARES_MIN};
use crate::disk::SUMMARIES;
use crate::format::{DELETION_MARKER_BYTES, FRAME_HEADER, RECORD_HEADER, Record, stored_bytes};
use crate::index::{Id, Item, Kind};
use crate::planted::{Bug, planted};
use crate::segments::{FreeSpace, Need, Segment, WHOLE};
use crate::shared::{Location, lock};
use crate::survey::Contents;
use crate::walk::{Unreadable, Window, record_in};
use crate::{Error, Extent, Found, OnDamage, Reader};

/// How much one step copies. If every gain counts, it copies four times as much, because each frame is padded.
const COPY_BYTES: u64 = 256 << 10;
/// How many items one step looks at.
const STEP_ITEMS: usize = 16_384;
/// Compaction passes at least so many bytes for each one that was committed. So it keeps up with any load.
const PACE: u64 = 4;

pub(super) struct Compaction {
    victim: Segment,
    /// The items that are left, the next one last.
    items: Vec<Item>,
    window: Window,
    /// The lowest sequence number of all other segments. Deletion markers with a lower horizon hide nothing.
    oldest: u64,
    copy_bytes: u64,
}

/// How a step ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// It passed so many bytes of the victim, and more are left.
    Paused(u64),
    Retired,
    /// The disk has no space for the next record. What was copied stays copied.
    Stuck,
}

impl Writer {
    /// Compacts a little if there is reason to, and returns whether more is left. Call it after each sync, and again
    /// while it returns true and no commit waits. The nearer the free space comes to `limit`, from twice as much
    /// on, the smaller are the gains that count.
    pub fn compact(&mut self, limit: u64) -> Result<bool, Error> {
        let has_more = self.when_there_is_space(|writer| {
            let has_more = writer.keep_pace(limit)? || writer.summarize()?;
            writer.separate_mirrors()?;
            Ok(has_more)
        })?;
        Ok(has_more == Some(true))
    }

    fn keep_pace(&mut self, limit: u64) -> Result<bool, Error> {
        let mut owed = std::mem::take(&mut self.compaction_debt).saturating_mul(PACE);
        loop {
            if self.compaction.is_none() && std::mem::take(&mut self.has_changed) {
                self.mark_damaged_segments()?;
                let is_short = self.space.spares.len() < SPARES_MIN && self.reserved() < self.space.segment_bytes / 2;
                let lacking = u128::from(limit.saturating_sub(self.usable_bytes().saturating_sub(limit)));
                let pressure = (lacking * u128::from(WHOLE)).div_ceil(limit.max(1).into()) as u64;
                self.choose(if is_short { Need::Now } else { Need::Pressure(pressure) })?;
            }
            let Some(compaction) = self.compaction.take() else { return Ok(false) };
            let size = compaction.victim.size;
            let passed = match self.step(compaction)? {
                Outcome::Paused(passed) => passed,
                Outcome::Retired => size.min(4 * COPY_BYTES),
                Outcome::Stuck => return Ok(false),
            };
            owed = owed.saturating_sub(passed);
            // Commits must not use up the space that the last spare has brought.
            if owed == 0 && (self.compaction.is_none() || !self.space.spares.is_empty()) {
                return Ok(true);
            }
        }
    }

    /// Compacts one victim to its end, for a commit that needs space. Returns whether there was one.
    pub(super) fn compact_now(&mut self) -> Result<bool, Error> {
        if self.compaction.is_none() {
            self.choose(Need::Now)?;
        }
        while let Some(compaction) = self.compaction.take() {
            if self.step(compaction)? == Outcome::Retired {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Takes over what readers have found. A damaged head is sealed, so that it has a summary and can be a victim.
    fn mark_damaged_segments(&mut self) -> Result<(), Error> {
        for file in std::mem::take(&mut lock(&self.shared.durable).damaged_files) {
            self.segments.get_mut(file).into_iter().for_each(|segment| segment.is_damaged = true);
        }
        if self.segments.head.is_damaged {
            self.roll(FRAME_HEADER, 1)?;
        }
        Ok(())
    }

    fn choose(&mut self, need: Need) -> Result<(), Error> {
        let victim = if need == Need::Pressure(0) && !self.segments.is_overgrown(self.space.segment_bytes) {
            self.prefetched_victim()?
        } else {
            self.next_victim = None;
            self.find_victim(need)?
        };
        victim.map_or(Ok(()), |victim| self.begin_compaction(victim, need))
    }

    /// The next victim, once another thread has read it.
    fn prefetched_victim(&mut self) -> Result<Option<Segment>, Error> {
        if self.next_victim.is_none()
            && let Some(Segment { file, end, live, has_summary, .. }) = self.find_victim(Need::Pressure(0))?
        {
            let end = if live == 0 && has_summary { 0 } else { end };
            let parts = vec![(SUMMARIES + file, 0..u64::MAX), (file, 0..end)];
            self.next_victim = Some((file, self.shared.disk.prefetch(parts)));
        }
        let ready = self.next_victim.take_if(|(_, prefetch)| prefetch.is_done());
        self.has_changed |= self.next_victim.is_some();
        Ok(ready.and_then(|(file, _)| self.segments.sealed.get(&file).copied()))
    }

    fn find_victim(&mut self, need: Need) -> Result<Option<Segment>, Error> {
        let (slack, oldest) = (self.space.segment_bytes, self.segments.oldest_but(0));
        let best = self.segments.victim(need, FreeSpace::ENDLESS, slack);
        if best.is_some_and(|best| !best.fits(oldest, self.free_space())) {
            self.fill_spares(SPARES_MAX)?;
        }
        // With so many spares, the disk is not full, and more can follow.
        let free_space = if self.space.spares.len() < SPARES_MAX { self.free_space() } else { FreeSpace::ENDLESS };
        let victim = self.segments.victim(need, free_space, slack);
        if victim.is_none() && need == Need::Now { self.seal_wasteful_head() } else { Ok(victim) }
    }

    fn begin_compaction(&mut self, victim: Segment, need: Need) -> Result<(), Error> {
        let Contents { mut items, unknown, .. } =
            Contents::of(&*self.shared.disk, &self.anchor, &self.shared.indexer, &victim)?;
        let oldest = self.segments.oldest_but(victim.file);
        if !unknown.is_empty() && !self.complete_from_index(&victim, &mut items) {
            self.has_changed = true;
            return Ok(());
        }
        items.reverse();
        // What this window cannot read is gone with the victim.
        let window = Window::new(victim.file, victim.end, Unreadable::DamageUnlessOutage);
        let copy_bytes = if need == Need::Now { 4 } else { 1 } * COPY_BYTES;
        self.compaction = Some(Compaction { victim, items, window, oldest, copy_bytes });
        Ok(())
    }

    /// Small commits leave most of their pages empty. If nothing else gains space, the head may therefore be the
    /// victim.
    fn seal_wasteful_head(&mut self) -> Result<Option<Segment>, Error> {
        let (head, oldest) = (self.segments.head, self.segments.oldest_but(0));
        let FreeSpace { total, frame } = self.free_space();
        let free_space = FreeSpace { total: total.saturating_sub(self.rest()), frame };
        // The space that it has left is no gain.
        let is_wasteful = head.file != 0 && Segment { size: head.end, ..head }.is_worth_compacting(oldest, Need::Now);
        let is_sealed =
            is_wasteful && head.fits(oldest, free_space) && self.roll(FRAME_HEADER + head.largest.min(head.live), 0)?;
        Ok(self.segments.sealed.get(&head.file).filter(|_| is_sealed).copied())
    }

    /// Adds the live records that damage has taken from both a segment and its summary. Returns false if deletion
    /// markers are missing that are still needed.
    fn complete_from_index(&mut self, victim: &Segment, items: &mut Vec<Item>) -> bool {
        items.retain(|item| item.kind == Kind::DeletionMarker);
        if items.len() as u64 * DELETION_MARKER_BYTES < victim.marker_bytes
            && victim.needs_markers(self.segments.oldest_but(0))
        {
            let file = self.shared.disk.path(victim.file);
            tracing::error!(
                file,
                "deletes are lost to damage, so this node cannot start until all older segments are rewritten"
            );
            if let Some(segment) = self.segments.get_mut(victim.file) {
                (segment.is_damaged, segment.has_lost_markers) = (true, true);
            }
            return false;
        }
        let mut next = Some(Id::default());
        while let Some(first) = next.take() {
            let durable = lock(&self.shared.durable);
            let mut entries = durable.index.from(first);
            let here = entries.by_ref().take(STEP_ITEMS).filter(|(_, _, place)| place.file() == victim.file);
            items.extend(here.map(|(id, tag, place)| Item { kind: Kind::Value, id, tag, place }));
            next = entries.next().map(|(id, ..)| id);
        }
        items.sort_by_key(|item| item.place.offset());
        true
    }

    /// Writes at most one frame, and keeps `compaction` if it must go on.
    fn step(&mut self, mut compaction: Compaction) -> Result<Outcome, Error> {
        let position = |compaction: &Compaction| compaction.items.last().map_or(0, |item| item.place.offset());
        let began = position(&compaction);
        for _ in 0..STEP_ITEMS {
            let Some(item) = compaction.items.last().copied() else { break };
            if self.is_needed(&compaction, &item) {
                let bytes = self.bytes_of_copy(&compaction.victim, &item, &mut compaction.window)?;
                let bytes = self.draft.len_with(item.id, bytes);
                if !self.draft.is_empty() && (bytes > self.rest() || self.draft.len() >= compaction.copy_bytes) {
                    break;
                }
                if !self.find_space(bytes, 0)? {
                    return Ok(Outcome::Stuck);
                }
                self.copy(&mut compaction, item)?;
            }
            compaction.items.pop();
        }
        lock(&self.shared.stats).compacted_bytes += self.draft.len() - FRAME_HEADER;
        if compaction.items.is_empty() {
            return self.retire(compaction.victim);
        }
        if !self.draft.is_empty() {
            self.append(self.synced(), 0, || {})?;
        }
        let passed = position(&compaction) - began;
        self.compaction = Some(compaction);
        Ok(Outcome::Paused(passed))
    }

    fn is_needed(&self, compaction: &Compaction, item: &Item) -> bool {
        let index = &lock(&self.shared.durable).index;
        match item.kind {
            Kind::Retirement => false,
            // A key that was put again hides its older values by itself.
            Kind::DeletionMarker => {
                let is_deleted = index.get(item.id).is_none() || planted(Bug::DeletionMarkersOutliveTheirKey);
                is_deleted && compaction.oldest <= item.tag && !planted(Bug::DeletionMarkersDropped)
            }
            _ => index.has(item),
        }
    }

    /// The most that the copy of `item` takes.
    fn bytes_of_copy(&self, victim: &Segment, item: &Item, window: &mut Window) -> Result<u64, Error> {
        Ok(match item.kind {
            Kind::DeletionMarker => DELETION_MARKER_BYTES,
            _ => match record_in(window, &*self.shared.disk, victim.salt, item.place.offset(), victim.end)? {
                Some((record, _)) => record.bytes(),
                // The record that stands for it has its key.
                None => item.place.bytes() + stored_bytes(0, 40),
            },
        })
    }

    fn copy(&mut self, compaction: &mut Compaction, item: Item) -> Result<(), Error> {
        let (Item { id, tag, place, .. }, Segment { salt, end, .. }) = (item, compaction.victim);
        if item.kind == Kind::DeletionMarker {
            self.draft.add(&Record::DeletionMarker { id, horizon: tag }, item);
            return Ok(());
        }
        let (reader, on_damage) = (Reader(Arc::clone(&self.shared)), self.shared.indexer.on_damage(id));
        match (record_in(&mut compaction.window, &*self.shared.disk, salt, place.offset(), end)?, on_damage) {
            (Some((record @ Record::Value { .. }, _)), OnDamage::Report | OnDamage::UseMirror) => {
                self.draft.add(&record, item)
            }
            // Whoever was told that it is absent must not see it again.
            (Some((record @ Record::Value { .. }, _)), OnDamage::Forget)
                if !lock(&self.shared.durable).damaged.contains(&id) =>
            {
                self.draft.add(&record, item);
            }
            (Some((record @ Record::Lost { .. }, _)), _) => self.draft.add(&record, Item { kind: Kind::Lost, ..item }),
            _ => {
                self.shared.note_damaged_record(id, Location { place, salt });
                // Each attempt at a bad sector may take seconds, so it is not read again for each of its records.
                let header = compaction.window.get(&*self.shared.disk, place.offset(), RECORD_HEADER)?;
                let has_key = on_damage == OnDamage::Report && Record::claims(header).is_some();
                let key = if has_key { reader.damaged_key(id)? } else { None };
                self.replace_damaged(&reader, item, &key.unwrap_or_default())?;
            }
        }
        Ok(())
    }

    fn replace_damaged(&mut self, reader: &Reader, item: Item, key: &[u8]) -> Result<(), Error> {
        let (id, horizon) = (item.id, self.segments.head.sequence);
        match self.shared.indexer.on_damage(id) {
            OnDamage::Report if !planted(Bug::LossForgotten) => {
                let record = Record::Lost { id, tag: item.tag, flags: item.place.flags(), key };
                self.draft.add(&record, Item { kind: Kind::Lost, ..item });
            }
            OnDamage::UseMirror => {
                let Found::Whole((key, value)) = reader.read(id.mirror(), Extent::Whole)? else {
                    return Err(self.shared.disk.damaged(
                        item.place.file(),
                        item.place.offset(),
                        "no copy of a record is whole",
                    ));
                };
                self.draft.add(&Record::Value { keyspace: id.keyspace, key: &key, value: &value }, item);
            }
            _ => self.draft.add(
                &Record::DeletionMarker { id, horizon },
                Item { kind: Kind::DeletionMarker, tag: horizon, ..item },
            ),
        }
        Ok(())
    }

    /// Writes the draft as the last frame of this compaction.
    fn retire(&mut self, victim: Segment) -> Result<Outcome, Error> {
        if !self.find_space(FRAME_HEADER, 0)? {
            return Ok(Outcome::Stuck);
        }
        self.append(self.synced(), victim.file, || {})?;
        let left = self.segments.sealed.remove(&victim.file).unwrap_or(victim);
        if left.live > 0 {
            return Err(self.shared.disk.damaged(victim.file, 0, "the index has records that are not in the file"));
        }
        if left.is_damaged {
            tracing::info!(file = self.shared.disk.path(victim.file), "a damaged segment was rewritten");
        }
        lock(&self.shared.stats).compacted_segments += 1;
        self.has_changed = true;
        self.resize_segments();
        self.release(&left)?;
        self.fill_spares(SPARES_MIN)?;
        Ok(Outcome::Retired)
    }
}
