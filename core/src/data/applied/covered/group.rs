//! How notes are stored. Those of one commit share one entry of the store, a *group*, because an entry for each
//! would cost as much as the put itself.

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::codec::{Malformed, Reader};
use crate::base::id::RequestId;
use crate::base::store::{Pair, StoreError};
use crate::data::applied::{AppliedPut, decode};

/// Each group lies under `note`, its generation and its number.
const GROUP: &[u8] = b"note";
/// In formats 1 and 2, each note lay under `put/`, its generation and its name.
const OLD_NOTE: &[u8] = b"put/";
/// The most notes in a group.
pub(super) const NOTES_MAX: usize = 64;
/// The length of a position with a request id, and that of what a put has besides.
const NAME_BYTES: usize = 8 + 16;
const PUT_BYTES: usize = 36;
/// Stands in place of the request id in the name of a list.
const NEWEST: [u8; 17] = [u8::MAX; 17];

/// What is remembered of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Put(AppliedPut),
    /// The encoded list of the puts that its newest write has covered.
    Newest(Bytes),
    /// The note was deleted. It keeps its place, because cursors count places.
    Nothing,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Note {
    /// The upper half of the key's position.
    pub(super) position: u64,
    pub(super) content: Content,
}

impl Note {
    /// Reads the form in which nodes send each other notes, which is a name and a value.
    pub(super) fn from_pair((name, value): &Pair) -> Result<Note, Malformed> {
        let mut r = Reader::new(name.clone());
        let position = r.u64()?;
        let content = match name.len() {
            NAME_BYTES if value.len() == PUT_BYTES => {
                Content::Put(AppliedPut::read(RequestId(r.u128()?), &mut Reader::new(value.clone()))?)
            }
            _ if r.rest() == NEWEST.as_slice() => decode(value.clone()).map(|_| Content::Newest(value.clone()))?,
            _ => return Err(Malformed("neither a put nor a list")),
        };
        Ok(Note { position, content })
    }

    pub(super) fn to_pair(&self) -> Option<Pair> {
        let name = |rest: &[u8]| Bytes::from([&self.position.to_be_bytes(), rest].concat());
        match &self.content {
            Content::Put(put) => {
                let mut value = BytesMut::with_capacity(PUT_BYTES);
                put.write(&mut value);
                Some((name(&put.request.0.to_be_bytes()), value.freeze()))
            }
            Content::Newest(list) => Some((name(&NEWEST), list.clone())),
            Content::Nothing => None,
        }
    }
}

pub(super) fn place(generation: u32, number: u32) -> Bytes {
    [GROUP, &generation.to_be_bytes(), &number.to_be_bytes()].concat().into()
}

pub(super) fn number_in(place: &[u8]) -> u32 {
    place.last_chunk().map_or(0, |number| u32::from_be_bytes(*number))
}

pub(super) fn write(notes: &[Note]) -> Bytes {
    let mut out = BytesMut::with_capacity(notes.len() * (1 + NAME_BYTES + PUT_BYTES));
    for note in notes {
        match &note.content {
            Content::Nothing => out.put_u8(0),
            Content::Put(put) => {
                out.put_u8(1);
                out.put_u64(note.position);
                out.put_u128(put.request.0);
                put.write(&mut out);
            }
            Content::Newest(list) => {
                out.put_u8(2);
                out.put_u64(note.position);
                out.put_u32(list.len() as u32);
                out.put_slice(list);
            }
        }
    }
    out.freeze()
}

pub(super) fn read(bytes: Bytes) -> Result<Vec<Note>, StoreError> {
    let (mut r, mut notes) = (Reader::new(bytes), Vec::new());
    while !r.is_empty() {
        notes.push(read_note(&mut r).map_err(damaged)?);
    }
    Ok(notes)
}

fn read_note(r: &mut Reader) -> Result<Note, Malformed> {
    Ok(match r.u8()? {
        0 => Note { position: 0, content: Content::Nothing },
        1 => Note { position: r.u64()?, content: Content::Put(AppliedPut::read(RequestId(r.u128()?), r)?) },
        2 => Note { position: r.u64()?, content: Content::Newest(r.bytes()?) },
        _ => return Err(Malformed("unknown kind of note")),
    })
}

pub(super) fn damaged(malformed: Malformed) -> StoreError {
    StoreError(format!("damaged note of a put: {}", malformed.0))
}

/// Gathers the single notes of formats 1 and 2 into groups.
#[derive(Debug, Default)]
pub struct Regrouper {
    generation: u32,
    number: u32,
    notes: Vec<Note>,
}

impl Regrouper {
    /// Takes the next pair of the space `Meta`, in key order. Returns a pair to store, if there is one. What is no
    /// note comes back as it is.
    pub fn convert(&mut self, (place, value): Pair) -> Result<Option<Pair>, StoreError> {
        if !place.starts_with(OLD_NOTE) {
            return Ok(Some((place, value)));
        }
        let mut r = Reader::new(place.slice(OLD_NOTE.len()..));
        let generation = r.u32().map_err(damaged)?;
        let note = Note::from_pair(&(r.rest(), value)).map_err(damaged)?;
        let group = if generation != self.generation || self.notes.len() == NOTES_MAX { self.rest() } else { None };
        if generation != self.generation {
            (self.generation, self.number) = (generation, 0);
        }
        self.notes.push(note);
        Ok(group)
    }

    /// The group that is left after the last pair.
    pub fn rest(&mut self) -> Option<Pair> {
        let notes = Some(std::mem::take(&mut self.notes)).filter(|notes| !notes.is_empty())?;
        self.number += 1;
        Some((place(self.generation, self.number - 1), write(&notes)))
    }
}
