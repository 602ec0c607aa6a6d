//! The keys that one other region may lack. A pending key has a time and no value, so a thousand writes leave one
//! entry. All of them are in memory, and in [`Space::Backlog`] as `region (8) | record id (16) -> wall clock (8)`.
//!
//! Invariants: a key is on disk from the commit that makes it pending. It is in at most one place: ready to be sent,
//! waiting, or taken by a call or a check, which must put it back or end it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::codec::{Malformed, Reader};
use crate::base::id::RegionId;
use crate::base::store::{Pair, RecordId, Space, Store};
use crate::base::time::Time;
use crate::shared::Shared;

/// By how much the clock of backlogs is ahead of the node's, so that it can name times before this boot.
const CLOCK_OFFSET_MS: u64 = 1 << 42;

/// The clock by which pending keys age.
pub(super) fn clock(shared: &Shared) -> Time {
    shared.now().plus(CLOCK_OFFSET_MS)
}

/// A time of that clock by the wall clock.
pub(super) fn to_wall_ms(shared: &Shared, time: Time) -> u64 {
    shared.wall_ms().saturating_sub(time.until(clock(shared)))
}

/// The reverse.
pub(super) fn from_wall_ms(shared: &Shared, wall_ms: u64) -> Time {
    Time(clock(shared).0.saturating_sub(shared.wall_ms().saturating_sub(wall_ms)))
}

/// The pending keys for one region.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    keys: BTreeMap<RecordId, (Pending, Place)>,
    /// Both queues may have entries of keys that have gone elsewhere.
    ready: VecDeque<RecordId>,
    waiting: VecDeque<(Time, RecordId)>,
    /// For each [`Class`], how many keys there are, and how many have each age.
    classes: [(usize, BTreeMap<Time, u32>); 4],
    unsaved: Vec<RecordId>,
    /// The keys that have ended and are still on disk. A key that is written again soon then costs no write.
    ended: BTreeSet<RecordId>,
}

/// One key that the region may lack.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pending {
    /// The region has all that this node had of the key before this time.
    pub(super) since: Time,
    pub(super) class: Class,
    pub(super) form: Form,
    /// Whether this node sends it although it is not the sender of its partition.
    pub(super) is_taken_over: bool,
    /// Whether it had changed again when it was last confirmed.
    pub(super) is_busy: bool,
    /// Whether its record may have changed since it was taken. If not, a confirmation needs no look at the index.
    pub(super) may_differ: bool,
    /// How often the region has refused it in a row, and how many more intervals it waits for that.
    pub(super) refusals: u8,
    pub(super) rests: u8,
}

/// Keys of different classes do not take each other's room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Class {
    /// Whether this node sends it itself.
    pub(super) is_own: bool,
    /// Whether a full sync has made it pending.
    pub(super) is_of_sync: bool,
}

/// What is sent of a key next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// Its hash, because the region may have it from somebody else.
    Hash,
    /// Its state, if that is soon, because a client has just written it.
    Fresh,
    /// Its state, because the region lacks it.
    State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Ready,
    Waiting,
    Taken,
}

impl Class {
    fn index(self) -> usize {
        usize::from(self.is_own) * 2 + usize::from(self.is_of_sync)
    }
}

impl Pending {
    pub(super) fn new(since: Time, class: Class, form: Form) -> Pending {
        Pending { since, class, form, is_taken_over: false, is_busy: false, may_differ: true, refusals: 0, rests: 0 }
    }
}

impl Backlog {
    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn count(&self, class: Class) -> usize {
        self.classes.get(class.index()).map_or(0, |(count, _)| *count)
    }

    /// The earliest time of the keys that this node sends itself, or of the others.
    pub(super) fn oldest(&self, is_own: bool) -> Option<Time> {
        let classes =
            [false, true].into_iter().filter_map(|is_of_sync| self.classes.get(Class { is_own, is_of_sync }.index()));
        classes.filter_map(|(_, ages)| ages.keys().next().copied()).min()
    }

    pub(super) fn get(&self, id: RecordId) -> Option<Pending> {
        self.keys.get(&id).map(|(pending, _)| *pending)
    }

    /// Whether a key at this position is pending.
    pub(super) fn has_at(&self, position: u64) -> bool {
        self.keys
            .range(RecordId { position, label: 0, print: 0 }..)
            .next()
            .is_some_and(|(id, _)| id.position == position)
    }

    /// Adds a key that is not pending. It is taken, so the caller must put it back.
    pub(super) fn add(&mut self, id: RecordId, pending: Pending) {
        self.note_unsaved(id);
        self.restore(id, pending);
    }

    /// Adds a key that is not pending, to be sent after all others, or else to be looked at when it is `due`. Every
    /// write comes here, so the key is looked up only once.
    pub(super) fn enqueue(&mut self, id: RecordId, pending: Pending, due: Option<Time>) {
        self.note_unsaved(id);
        self.keys.insert(id, (pending, if due.is_some() { Place::Waiting } else { Place::Ready }));
        self.count_in(pending, true);
        match due {
            Some(due) => self.waiting.push_back((due, id)),
            None => self.ready.push_back(id),
        }
    }

    fn note_unsaved(&mut self, id: RecordId) {
        if !self.ended.remove(&id) {
            self.unsaved.push(id);
        }
    }

    /// Adds a key that is on disk, as taken.
    pub(super) fn restore(&mut self, id: RecordId, pending: Pending) {
        self.keys.insert(id, (pending, Place::Taken));
        self.count_in(pending, true);
    }

    /// Changes a pending key, and leaves it where it is.
    pub(super) fn change(&mut self, id: RecordId, change: impl FnOnce(&mut Pending)) {
        let Some((pending, _)) = self.keys.get_mut(&id) else { return };
        let before = *pending;
        change(pending);
        let after = *pending;
        if (before.since, before.class) != (after.since, after.class) {
            self.count_in(before, false);
            self.count_in(after, true);
        }
    }

    /// Puts a taken key back, to be sent next or after all others.
    pub(super) fn send(&mut self, id: RecordId, is_urgent: bool) {
        self.change(id, |pending| pending.class.is_own = true);
        if self.place(id, Place::Ready) {
            if is_urgent { self.ready.push_front(id) } else { self.ready.push_back(id) }
        }
    }

    /// Sends a key, unless it is taken, or ready and not urgent.
    pub(super) fn hurry(&mut self, id: RecordId, is_urgent: bool) {
        if self
            .keys
            .get(&id)
            .is_some_and(|(_, place)| *place == Place::Waiting || (*place == Place::Ready && is_urgent))
        {
            self.send(id, is_urgent);
        }
    }

    /// Puts a taken key back, to be looked at again at `due`. That is later than for all others, or `None` for at once.
    pub(super) fn wait(&mut self, id: RecordId, due: Option<Time>) {
        if self.place(id, Place::Waiting) {
            match due {
                Some(due) => self.waiting.push_back((due, id)),
                None => self.waiting.push_front((Time(0), id)),
            }
        }
    }

    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// When the first key that waits is due.
    pub(super) fn next_due(&self) -> Option<Time> {
        self.waiting.front().map(|(due, _)| *due)
    }

    pub(super) fn take_ready(&mut self) -> Option<(RecordId, Pending)> {
        loop {
            let id = self.ready.pop_front()?;
            if let Some(pending) = self.take(id, Place::Ready) {
                return Some((id, pending));
            }
        }
    }

    pub(super) fn take_due(&mut self, now: Time) -> Option<(RecordId, Pending)> {
        loop {
            let (_, id) = self.waiting.pop_front_if(|(due, _)| *due <= now)?;
            if let Some(pending) = self.take(id, Place::Waiting) {
                return Some((id, pending));
            }
        }
    }

    /// The region has the key, or it is no longer this node's to send.
    pub(super) fn end(&mut self, id: RecordId) {
        if let Some((pending, _)) = self.keys.remove(&id) {
            self.count_in(pending, false);
            self.ended.insert(id);
        }
    }

    /// Writes the keys that have become pending, in the open batch.
    pub(super) fn save(&mut self, store: &mut dyn Store, shared: &Shared, region: RegionId) {
        for id in std::mem::take(&mut self.unsaved) {
            let wall_ms = self.get(id).map_or_else(|| shared.wall_ms(), |pending| to_wall_ms(shared, pending.since));
            store.put(Space::Backlog, place_of(region, id), Bytes::copy_from_slice(&wall_ms.to_be_bytes()));
        }
    }

    /// Deletes up to `limit` keys that have ended. Returns whether more are left.
    pub(super) fn delete_ended(&mut self, store: &mut dyn Store, region: RegionId, limit: usize) -> bool {
        let ids = std::iter::from_fn(|| self.ended.pop_first()).take(limit);
        ids.for_each(|id| store.delete(Space::Backlog, place_of(region, id)));
        !self.ended.is_empty()
    }

    fn take(&mut self, id: RecordId, from: Place) -> Option<Pending> {
        let (pending, place) = self.keys.get_mut(&id).filter(|(_, place)| *place == from)?;
        (*place, pending.may_differ) = (Place::Taken, false);
        Some(*pending)
    }

    fn place(&mut self, id: RecordId, to: Place) -> bool {
        self.keys.get_mut(&id).map(|(_, place)| *place = to).is_some()
    }

    fn count_in(&mut self, pending: Pending, is_added: bool) {
        let Some((count, ages)) = self.classes.get_mut(pending.class.index()) else { return };
        let of_age = ages.entry(pending.since).or_default();
        (*count, *of_age) = if is_added { (*count + 1, *of_age + 1) } else { (*count - 1, *of_age - 1) };
        if *of_age == 0 {
            ages.remove(&pending.since);
        }
    }
}

fn place_of(region: RegionId, id: RecordId) -> Bytes {
    let mut place = BytesMut::with_capacity(24);
    place.put_u64(region.0);
    place.put_u64(id.position);
    place.put_u32(id.label);
    place.put_u32(id.print);
    place.freeze()
}

/// Reads a stored key: its region, its record, and since when it is pending by the wall clock.
pub(super) fn read((place, value): Pair) -> Result<(RegionId, RecordId, u64), Malformed> {
    let mut r = Reader::new(place);
    let (region, id) = (RegionId(r.u64()?), RecordId { position: r.u64()?, label: r.u32()?, print: r.u32()? });
    Ok((region, id, Reader::new(value).u64()?))
}
