//! Frees the space of records that were overwritten or deleted. Cleaning copies what is still needed of a segment,
//! the *victim*, to the head. The last of these frames retires the victim, whose file becomes a spare.
//!
//! It runs between two syncs, in steps that are short enough not to be felt. Only this thread changes the index, so
//! no key changes between the look at its entry and the copy.

use super::room::{SPARES_MAX, SPARES_MIN};
use super::{Spare, Writer};
use crate::Error;
use crate::format::{Body, FRAME_HEADER, Record};
use crate::planted::{Bug, planted};
use crate::segments::{Need, Segment};
use crate::shared::lock;
use crate::walk::{Step, Walk};

/// How much one step copies, and how much it reads at most.
const COPY_BYTES: u64 = 256 << 10;
const READ_BYTES: u64 = 1 << 20;
/// Cleaning reads at least so many bytes for each one that was committed. So it keeps up with any load.
const PACE: u64 = 4;

pub(super) struct Cleaning {
    victim: Segment,
    walk: Walk,
    /// The lowest sequence number of all other segments. Graves with a lower horizon hide nothing.
    oldest: u64,
}

/// How a step ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// It read so many bytes, and more are left.
    Paused(u64),
    Retired,
    /// The disk has no room for the next record. What was copied stays copied.
    Stuck,
}

impl Writer {
    /// Cleans a little if there is reason to, and returns whether more is left. Call it after each sync, and again
    /// while it returns true and no commit waits. `is_tight`: the disk is almost full, so even small gains count.
    pub fn clean(&mut self, is_tight: bool) -> Result<bool, Error> {
        let mut owed = std::mem::take(&mut self.unpaid).saturating_mul(PACE);
        loop {
            if self.cleaning.is_none() && std::mem::take(&mut self.has_changed) {
                self.choose(if is_tight { Need::Tight } else { Need::Usual })?;
            }
            let Some(cleaning) = self.cleaning.take() else { return Ok(false) };
            let size = cleaning.victim.size.min(READ_BYTES);
            let read = match self.step(cleaning)? {
                Outcome::Paused(read) => read,
                Outcome::Retired => size,
                Outcome::Stuck => return Ok(false),
            };
            owed = owed.saturating_sub(read);
            // Commits must not use up the room that the last spare has brought.
            if owed == 0 && (self.cleaning.is_none() || !self.spares.is_empty()) {
                return Ok(true);
            }
        }
    }

    /// Has the next [`Writer::clean`] look for a victim, and replaces spares that a full disk has used up. Call it a
    /// few times a second, because small commits may free much without ending a segment.
    pub fn review(&mut self) -> Result<(), Error> {
        self.has_changed = true;
        self.shrink_spares()?;
        self.fill_spares(SPARES_MIN)
    }

    /// Cleans one victim to its end, for a commit that needs room. Returns whether there was one.
    pub(super) fn clean_now(&mut self) -> Result<bool, Error> {
        if self.cleaning.is_none() {
            self.choose(Need::Now)?;
        }
        while let Some(cleaning) = self.cleaning.take() {
            if self.step(cleaning)? == Outcome::Retired {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn choose(&mut self, need: Need) -> Result<(), Error> {
        let Some(best) = self.segments.victim(need, u64::MAX, self.segment_bytes) else { return Ok(()) };
        if best.live + best.graves > self.room() {
            self.fill_spares(SPARES_MAX)?;
        }
        // With so many spares, the disk is not full, and more can follow.
        let room = if self.spares.len() < SPARES_MAX { self.room() } else { u64::MAX };
        let victim = self.segments.victim(need, room, self.segment_bytes);
        self.cleaning = victim.map(|victim| Cleaning {
            victim,
            walk: victim.walk(),
            oldest: self.segments.oldest_but(victim.file),
        });
        Ok(())
    }

    /// Writes at most one frame, and keeps `cleaning` if it must go on.
    fn step(&mut self, mut cleaning: Cleaning) -> Result<Outcome, Error> {
        let (victim, began) = (cleaning.victim, cleaning.walk.at);
        let mut is_over = false;
        while !is_over && cleaning.walk.at - began < READ_BYTES && self.draft.len() < COPY_BYTES {
            match cleaning.walk.next(&*self.shared.disk)? {
                None => is_over = true,
                Some(Step::Record(offset, record)) if self.is_needed(&victim, cleaning.oldest, offset, &record) => {
                    let bytes = self.draft.len() + record.bytes();
                    if bytes > self.rest() && !self.draft.entries.is_empty() {
                        cleaning.walk.unread();
                        break;
                    }
                    if !self.find_room(bytes, 0)? {
                        return Ok(Outcome::Stuck);
                    }
                    self.draft.add(&self.shared, &record);
                }
                Some(_) => {}
            }
        }
        if is_over {
            return self.retire(victim);
        }
        if !self.draft.entries.is_empty() {
            self.append(self.synced(), 0, || {})?;
        }
        let read = cleaning.walk.at - began;
        self.cleaning = Some(cleaning);
        Ok(Outcome::Paused(read))
    }

    fn is_needed(&self, victim: &Segment, oldest: u64, offset: u64, record: &Record) -> bool {
        let entry = lock(&self.shared.durable).index.get(self.shared.namer.name(record.shelf, record.key));
        match record.body {
            Body::Value(_) => {
                entry.is_some_and(|entry| (entry.place.file(), entry.place.offset()) == (victim.file, offset))
            }
            // A key that was put again hides its older values by itself.
            Body::Grave { horizon } => {
                let is_deleted = entry.is_none() || planted(Bug::GravesOutliveTheirKey);
                is_deleted && oldest <= horizon && !planted(Bug::GravesDropped)
            }
        }
    }

    /// Writes the draft as the last frame of this cleaning.
    fn retire(&mut self, victim: Segment) -> Result<Outcome, Error> {
        if !self.find_room(FRAME_HEADER, 0)? {
            return Ok(Outcome::Stuck);
        }
        self.append(self.synced(), victim.file, || {})?;
        if self.segments.sealed.remove(&victim.file).is_some_and(|left| left.live > 0) {
            return Err(self.shared.disk.damaged(victim.file, 0, "the index has records that are not in the file"));
        }
        self.has_changed = true;
        self.resize_segments();
        self.shared.disk.forget(victim.file);
        self.keep_spare(Spare { file: victim.file, size: victim.size })?;
        self.fill_spares(SPARES_MIN)?;
        Ok(Outcome::Retired)
    }
}
