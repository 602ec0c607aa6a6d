//! The records of a frame that is not written yet.

use crate::disk::{FileId, PAGE};
use crate::format::{FRAME_HEADER, Frame, Record};
use crate::index::{Id, Item, Kind, Place};
use crate::planted::{Bug, planted};
use crate::segments::Segment;

/// A buffer that has grown beyond this is given back.
const BUFFER_KEPT: usize = 2 << 20;

/// Records with their items, whose places count from the first record.
#[derive(Debug, Default)]
struct Records {
    /// Unless it is empty, it begins with space for the header of a frame, so that it can become one without a copy.
    bytes: Vec<u8>,
    items: Vec<Item>,
}

#[derive(Debug, Default)]
pub(super) struct Draft {
    records: Records,
    /// They follow the other records after a filler.
    mirrors: Records,
    frame: Vec<u8>,
}

/// The item of a record that is about to be written.
pub(super) fn unplaced(kind: Kind, id: Id, tag: u64, flags: u8) -> Item {
    Item { kind, id, tag, place: Place::new(0, 0, 0, flags) }
}

impl Records {
    fn add(&mut self, record: &Record, item: Item) {
        let place = Place::new(0, self.len(), record.bytes(), item.place.flags());
        self.bytes.resize(self.bytes.len().max(FRAME_HEADER as usize), 0);
        record.write(&mut self.bytes);
        self.items.push(Item { place, ..item });
    }

    fn len(&self) -> u64 {
        (self.bytes.len() as u64).saturating_sub(FRAME_HEADER)
    }

    fn clear(&mut self) {
        self.bytes.clear();
        self.bytes.shrink_to(BUFFER_KEPT);
        self.items.clear();
        self.items.shrink_to(BUFFER_KEPT / 256);
    }
}

impl Draft {
    /// The length of the frame.
    pub(super) fn len(&self) -> u64 {
        let filler = if self.has_filler() { PAGE } else { 0 };
        FRAME_HEADER + self.records.len() + filler + self.mirrors.len()
    }

    /// The length of the frame with one more record.
    pub(super) fn len_with(&self, id: Id, bytes: u64) -> u64 {
        let others = if id.is_mirror() { &self.records } else { &self.mirrors };
        self.len() + bytes + if self.has_filler() || others.items.is_empty() { 0 } else { PAGE }
    }

    fn has_filler(&self) -> bool {
        !self.records.items.is_empty() && !self.mirrors.items.is_empty()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.records.items.is_empty() && self.mirrors.items.is_empty()
    }

    /// Adds a record. Of the item's place, only the flags count.
    pub(super) fn add(&mut self, record: &Record, item: Item) {
        let records = if item.id.is_mirror() { &mut self.mirrors } else { &mut self.records };
        records.add(record, item);
    }

    /// Adds a value or a deletion marker, and its mirror copy.
    pub(super) fn add_pair(&mut self, record: &Record, item: Item) {
        for id in [item.id, item.id.mirror()] {
            let record = match *record {
                Record::Value { key, value, .. } => Record::Value { keyspace: id.keyspace, key, value },
                Record::DeletionMarker { horizon, .. } => Record::DeletionMarker { id, horizon },
                other => other,
            };
            self.add(&record, Item { id, ..item });
        }
    }

    /// The bytes of the frame for the end of `segment`, padded to where the next one begins, and its items.
    /// The draft is empty afterwards.
    pub(super) fn seal(&mut self, segment: &Segment, commit: u64, retired: FileId) -> (&[u8], Vec<Item>) {
        let Segment { file, end: start, .. } = *segment;
        let mut items: Vec<Item> = (retired != 0).then(|| Item::retirement(file, start, retired)).into_iter().collect();
        self.frame.clear();
        self.frame.shrink_to(BUFFER_KEPT);
        self.frame.resize(FRAME_HEADER as usize, 0);
        let has_filler = self.has_filler() && !planted(Bug::MirrorsSharePages);
        for (records, is_apart) in [(&mut self.records, false), (&mut self.mirrors, has_filler)] {
            if is_apart {
                Record::Filler.write(&mut self.frame);
            }
            let at = start + self.frame.len() as u64;
            let placed = |place: Place| Place::new(file, at + place.offset(), place.bytes(), place.flags());
            items.extend(records.items.iter().map(|item| Item { place: placed(item.place), ..*item }));
            match records.bytes.get(FRAME_HEADER as usize..) {
                Some(_) if at == start + FRAME_HEADER => std::mem::swap(&mut self.frame, &mut records.bytes),
                bytes => self.frame.extend_from_slice(bytes.unwrap_or_default()),
            }
            records.clear();
        }
        Frame::seal(segment.salt, start, &mut self.frame, commit, retired);
        self.frame.resize(self.frame.len().next_multiple_of(segment.alignment as usize), 0);
        (&self.frame, items)
    }

    pub(super) fn clear(&mut self) {
        self.records.clear();
        self.mirrors.clear();
    }
}
