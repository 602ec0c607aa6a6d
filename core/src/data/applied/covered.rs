//! Remembers covered puts on disk for a limited time. See `docs/design.md`, Put.
//!
//! A put is noted in the commit that covers its value, so this costs no sync and no read. The notes
//! lie in generations. A generation ends when it is old enough or has enough notes. The one before
//! it is kept whole, and older ones are deleted in small steps. A put is therefore remembered for
//! at least the age of one generation, unless very many puts follow it.
//!
//! A generation ages only while the node runs, and by no more than [`STEP_MS_MAX`] from one look at
//! the clock to the next. So neither a restart nor a clock that jumps makes the node forget early.
//!
//! A key that lives on may lose its dead writers (`reaped`). Their notes stay valid.
//!
//! Invariant: memory is constant, and the disk holds a limited number of notes, however often the
//! node restarts.

mod reaped;

use bytes::{BufMut, Bytes, BytesMut};

use super::{AppliedPut, PUTS_MAX, decode, encode};
use crate::base::codec::{Malformed, Reader};
use crate::base::id::{Key, RequestId};
use crate::base::planted::{Bug, planted};
use crate::base::settings::Settings;
use crate::base::store::{Pair, Space, Store, StoreError, after};
use crate::base::time::Time;
use crate::data::causality::{Dot, Payload, State};
use crate::data::tree::PrefixRange;

/// Each note lies under `put/`, its generation, the position of its key, and its request id.
const NOTE: &[u8] = b"put/";
/// The length of what stands before the request id.
const PREFIX_BYTES: usize = NOTE.len() + 4 + 8;
/// The length of a position with a request id, and that of a note.
const NAME_BYTES: usize = 8 + 16;
const NOTE_BYTES: usize = 36;
const MARK: &[u8] = b"puts";
/// So many notes are counted on disk at once, before they are written.
const RESERVED: u32 = 1_024;
/// The most by which one look at the clock makes a generation older.
const STEP_MS_MAX: u64 = 1_000;
/// The time between two steps that delete old notes, and how many a step deletes at least.
const SWEEP_MS: u64 = 100;
const SWEEP_NOTES: usize = 512;

/// The running generation, as the disk knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Mark {
    generation: u32,
    /// The generation has at most so many notes.
    reserved: u32,
}

impl Mark {
    fn load(store: &dyn Store) -> Result<Option<Mark>, StoreError> {
        store.get(Space::Meta, MARK)?.map(|bytes| Mark::read(&mut Reader::new(bytes)).map_err(damaged)).transpose()
    }

    fn read(r: &mut Reader) -> Result<Mark, Malformed> {
        Ok(Mark { generation: r.u32()?, reserved: r.u32()? })
    }

    fn save(self, store: &mut dyn Store) {
        let mut out = BytesMut::with_capacity(8);
        out.put_u32(self.generation);
        out.put_u32(self.reserved);
        store.put(Space::Meta, Bytes::from_static(MARK), out.freeze());
    }
}

/// The covered puts that this node remembers.
#[derive(Debug)]
pub(crate) struct Covered {
    /// The age at which a generation ends.
    keep_ms: u64,
    /// The number of notes at which it ends.
    notes_max: u32,
    mark: Mark,
    /// The notes of the running generation, counted too high after a restart.
    count: u32,
    /// Whether older generations have notes.
    has_older: bool,
    age_ms: u64,
    looked_at: Time,
    /// Where the next step goes on to delete old notes; `None` if there are none.
    sweep: Option<Bytes>,
    swept_at: Time,
    /// The notes written since the last such step.
    added: usize,
}

impl Covered {
    /// Goes on with the generation that the store has.
    pub(crate) fn open(store: &dyn Store, settings: &Settings, now: Time) -> Result<Covered, StoreError> {
        let mut mark = Mark::load(store)?.unwrap_or(Mark { generation: 1, reserved: 0 });
        let older = store.scan(Space::Meta, &start_of(0), Some(&start_of(mark.generation)), 1)?;
        if planted(Bug::RequestIdsForgotten) {
            mark.generation += 2;
        }
        Ok(Covered {
            keep_ms: settings.retry_memory_ms,
            notes_max: settings.retry_memory_puts,
            mark,
            count: mark.reserved,
            has_older: !older.is_empty(),
            age_ms: 0,
            looked_at: now,
            sweep: Some(start_of(0)),
            swept_at: now,
            added: 0,
        })
    }

    /// Notes every put that `before` shows and `after` does not. It must be in the commit that
    /// stores `after`.
    pub(crate) fn note<'a>(
        &mut self,
        store: &mut dyn Store,
        key: &Key,
        before: impl IntoIterator<Item = (Dot, &'a Payload)>,
        after: &State,
    ) {
        for (dot, payload) in before.into_iter().filter(|(dot, _)| !after.shows(*dot)) {
            self.keep(store, key, &AppliedPut::new(dot, payload));
        }
    }

    /// Notes one put.
    pub(crate) fn keep(&mut self, store: &mut dyn Store, key: &Key, put: &AppliedPut) {
        self.count_note(store);
        let mut note = BytesMut::with_capacity(NOTE_BYTES);
        put.write(&mut note);
        store.put(Space::Meta, place(self.mark.generation, key, put.request), note.freeze());
    }

    fn count_note(&mut self, store: &mut dyn Store) {
        if self.count >= self.notes_max {
            self.begin_generation(store);
        }
        if self.count >= self.mark.reserved {
            self.mark.reserved = self.count.saturating_add(RESERVED);
            self.mark.save(store);
        }
        self.count += 1;
        self.added += 1;
    }

    /// Up to `limit` notes of the keys in `range` for another node, from the place `from` on. Also returns
    /// where more may follow. Their names have no generation.
    pub(crate) fn export(
        &self,
        store: &dyn Store,
        (start, end): PrefixRange,
        from: Bytes,
        limit: usize,
    ) -> Result<(Vec<Pair>, Option<Bytes>), StoreError> {
        let mut notes = Vec::new();
        for generation in generations(self.mark).into_iter().rev() {
            let at = |position: [u8; 16]| Bytes::from([&start_of(generation), position.split_at(8).0].concat());
            let (first, end) =
                (at(start).max(from.clone()), end.map_or_else(|| start_of(generation.saturating_add(1)), at));
            if first < end && notes.len() < limit {
                notes.extend(store.scan(Space::Meta, &first, Some(&end), limit - notes.len())?);
            }
        }
        let next = notes.last().filter(|_| notes.len() == limit).map(|(place, _)| after(place));
        Ok((notes.into_iter().map(|(place, note)| (place.slice(NOTE.len() + 4..), note)).collect(), next))
    }

    /// Keeps the notes of another node. They must pass [`is_note`].
    pub(crate) fn import(&mut self, store: &mut dyn Store, notes: Vec<Pair>) -> Result<(), StoreError> {
        for (name, mut note) in notes {
            self.count_note(store);
            let place = Bytes::from([start_of(self.mark.generation), name.clone()].concat());
            // Nobody knows which of two lists belongs to the newer write, so both stay.
            if name.len() > NAME_BYTES
                && let Some(own) = store.get(Space::Meta, &place)?
            {
                note = encode(&[decode(own).map_err(damaged)?, decode(note).map_err(damaged)?].concat());
            }
            store.put(Space::Meta, place, Bytes::copy_from_slice(&note));
        }
        Ok(())
    }

    /// Notes puts that the newest write of `key` has covered, and that they belong to it.
    pub(crate) fn keep_newest(&mut self, store: &mut dyn Store, key: &Key, puts: &[AppliedPut]) {
        puts.iter().for_each(|put| self.keep(store, key, put));
        if !puts.is_empty() {
            store.put(Space::Meta, newest_place(self.mark.generation, key), encode(puts));
        }
    }

    /// The note of `key` with this id, if there is one.
    fn find(&self, store: &dyn Store, key: &Key, request: RequestId) -> Result<Option<AppliedPut>, StoreError> {
        for generation in generations(self.mark) {
            if let Some(note) = store.get(Space::Meta, &place(generation, key, request))? {
                return AppliedPut::read(request, &mut Reader::new(note)).map(Some).map_err(damaged);
            }
        }
        Ok(None)
    }

    /// Deletes the notes of a key whose record is reaped. Without `state` they would count for nothing. If they
    /// are very many, the rest goes with its generation.
    pub(crate) fn forget(&self, store: &mut dyn Store, key: &Key, state: &State) -> Result<(), StoreError> {
        let mut places = Vec::new();
        for generation in generations(self.mark).into_iter().take(1 + usize::from(self.has_older)) {
            let newest = newest_place(generation, key);
            for (place, note) in store.scan(Space::Meta, &prefix(generation, key), Some(&after(&newest)), PUTS_MAX)? {
                let put = (place != newest).then(|| read_note((place.clone(), note))).transpose().map_err(damaged)?;
                match put.map(|put| put.dot) {
                    Some(dot) if !state.knows(dot) && !self.was_reaped(store, key, dot)? => {}
                    _ => places.push(place),
                }
            }
        }
        places.into_iter().for_each(|place| store.delete(Space::Meta, place));
        Ok(())
    }

    /// Ends the running generation if it is old enough, and deletes some notes that are too old.
    pub(crate) fn tick(&mut self, store: &mut dyn Store, now: Time) -> Result<(), StoreError> {
        let passed_ms = self.looked_at.until(now).min(STEP_MS_MAX);
        self.looked_at = self.looked_at.max(now);
        self.age_ms = self.age_ms.saturating_add(passed_ms);
        if self.age_ms >= self.keep_ms && (self.count > 0 || self.has_older) {
            self.begin_generation(store);
        }
        if self.swept_at.until(now) >= SWEEP_MS {
            self.swept_at = now;
            self.sweep(store)?;
        }
        Ok(())
    }

    fn begin_generation(&mut self, store: &mut dyn Store) {
        self.has_older = self.count > 0;
        self.mark = Mark { generation: self.mark.generation.saturating_add(1), reserved: 0 };
        self.mark.save(store);
        self.count = 0;
        self.age_ms = 0;
        self.sweep.get_or_insert_with(|| start_of(0));
    }

    /// Deletes more notes than were written since the last step, so that old ones cannot pile up.
    fn sweep(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        let added = std::mem::take(&mut self.added);
        let Some(from) = self.sweep.take() else { return Ok(()) };
        let limit = SWEEP_NOTES.saturating_add(added.saturating_mul(2));
        let end = start_of(self.mark.generation.saturating_sub(1));
        let old = store.scan(Space::Meta, &from, Some(&end), limit)?;
        if old.len() == limit {
            self.sweep = old.last().map(|(place, _)| after(place));
        }
        old.into_iter().for_each(|(place, _)| store.delete(Space::Meta, place));
        Ok(())
    }
}

/// Whether this is a note, or the list of a newest write, as another node exports it.
pub(crate) fn is_note((name, note): &Pair) -> bool {
    match name.len() {
        NAME_BYTES => note.len() == NOTE_BYTES,
        length => length == NAME_BYTES + 1 && name.ends_with(&[u8::MAX; 17]) && decode(note.clone()).is_ok(),
    }
}

/// The covered puts of `key` that this node remembers, but at most as many as a message may name.
pub(crate) fn puts_of(store: &dyn Store, key: &Key) -> Result<Vec<AppliedPut>, StoreError> {
    let Some(mark) = Mark::load(store)? else { return Ok(Vec::new()) };
    let mut puts = Vec::new();
    for generation in generations(mark) {
        let from = prefix(generation, key);
        let end = newest_place(generation, key);
        for note in store.scan(Space::Meta, &from, Some(&end), PUTS_MAX.saturating_sub(puts.len()))? {
            puts.push(read_note(note).map_err(damaged)?);
        }
    }
    Ok(puts)
}

/// The puts that the newest write of `key` has covered. Only clusters with a leader remember them apart.
pub(crate) fn newest_of(store: &dyn Store, key: &Key) -> Result<Vec<AppliedPut>, StoreError> {
    let Some(mark) = Mark::load(store)? else { return Ok(Vec::new()) };
    for generation in generations(mark) {
        if let Some(puts) = store.get(Space::Meta, &newest_place(generation, key))? {
            return decode(puts).map_err(damaged);
        }
    }
    Ok(Vec::new())
}

/// The generations that are remembered, the newest first.
fn generations(mark: Mark) -> [u32; 2] {
    [mark.generation, mark.generation.saturating_sub(1)]
}

fn read_note((place, note): Pair) -> Result<AppliedPut, Malformed> {
    let mut name = Reader::new(place.slice(PREFIX_BYTES.min(place.len())..));
    AppliedPut::read(RequestId(name.u128()?), &mut Reader::new(note))
}

/// Where the notes of a generation begin.
fn start_of(generation: u32) -> Bytes {
    let mut start = BytesMut::with_capacity(NOTE.len() + 4);
    start.put_slice(NOTE);
    start.put_u32(generation);
    start.freeze()
}

fn prefix(generation: u32, key: &Key) -> BytesMut {
    let mut place = BytesMut::with_capacity(PREFIX_BYTES + 17);
    place.put_slice(NOTE);
    place.put_u32(generation);
    place.put_u64((key.position() >> 64) as u64);
    place
}

fn place(generation: u32, key: &Key, request: RequestId) -> Bytes {
    let mut place = prefix(generation, key);
    place.put_u128(request.0);
    place.freeze()
}

/// It lies behind the notes of the key.
fn newest_place(generation: u32, key: &Key) -> Bytes {
    let mut place = prefix(generation, key);
    place.put_bytes(u8::MAX, 17);
    place.freeze()
}

fn damaged(malformed: Malformed) -> StoreError {
    StoreError(format!("damaged note of a put: {}", malformed.0))
}

#[cfg(test)]
mod tests;
