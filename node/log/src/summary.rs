//! The file beside a sealed segment that lists its items, like a hint file of Bitcask. A start reads it in place of
//! the segment. It also says which key a damaged record had.
//!
//! Each sector has its own checksum, and names the range of the segment whose items it has. So the segment and its
//! summary must be damaged for the same records before anything is unknown.

use std::ops::Range;

use bytes::{Buf, BufMut};

use crate::Error;
use crate::disk::{Disk, SUMMARIES, unless_full};
use crate::format::SECTOR;
use crate::index::{Id, Item, Kind, Place};
use crate::segments::Segment;

/// `checksum (8) | from (4) | to (4)`. The items follow, and then zeros.
const SECTOR_HEADER: usize = 16;
/// `kind (1) | keyspace (1) | prefix (8) | print (8) | tag (8) | place (6)`, and `group (8)` if the kind says so.
const ITEM_BYTES: usize = 32;
const HAS_GROUP: u8 = 0x80;
/// The kinds, numbered from 1 on.
const KINDS: [Kind; 4] = [Kind::Value, Kind::Lost, Kind::DeletionMarker, Kind::Retirement];

/// What is readable of a summary.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    /// They are in the order of the segment.
    pub(crate) items: Vec<Item>,
    /// The ranges of the segment that have no other items. No two of them touch.
    covered: Vec<Range<u64>>,
    /// Whether there is such a file.
    pub(crate) exists: bool,
}

impl Summary {
    /// The summary that has all items of a segment that ends at `end`.
    pub(crate) fn whole(items: Vec<Item>, end: u64) -> Summary {
        Summary { items, covered: std::iter::once(0..end).collect(), exists: true }
    }

    pub(crate) fn covers(&self, range: &Range<u64>) -> bool {
        self.covered.iter().any(|covered| covered.start <= range.start && range.end <= covered.end)
    }

    pub(crate) fn read(disk: &dyn Disk, segment: &Segment) -> Result<Summary, Error> {
        let (file, salt) = (SUMMARIES + segment.file, segment.salt.of_summary(segment.end));
        // No item takes three times the space of its record.
        let length = disk.size(file).map_err(disk.failed(file))?.length.min(3 * segment.end);
        let bytes = disk.read_around_damage(file, 0, length)?;
        let items = Vec::with_capacity(bytes.len() / ITEM_BYTES);
        let mut summary = Summary { items, covered: Vec::new(), exists: length > 0 };
        for (number, sector) in bytes.chunks_exact(SECTOR as usize).enumerate() {
            let Some(mut rest) = sector.get(8..).filter(|_| salt.has_signed(number as u64, sector)) else { continue };
            let (from, to) = (rest.get_u32_le().into(), rest.get_u32_le().into());
            summary.items.extend(std::iter::from_fn(|| read_item(segment, &mut rest)));
            match summary.covered.last_mut() {
                Some(last) if last.end == from => last.end = to,
                _ => summary.covered.push(from..to),
            }
        }
        Ok(summary)
    }

    /// Writes the summary of `segment`, which has `items`. Returns false if the disk is full. Its name is not durable.
    pub(crate) fn write(disk: &dyn Disk, segment: &Segment, items: &[Item]) -> Result<bool, Error> {
        let (file, bytes) = (SUMMARIES + segment.file, encode(segment, items));
        disk.discard(file)?;
        let is_written =
            disk.reserve(file, bytes.len() as u64)? && unless_full(disk.write_synced(file, 0, &bytes))?.is_some();
        if !is_written {
            disk.discard(file)?;
        }
        Ok(is_written)
    }
}

fn read_item(segment: &Segment, rest: &mut &[u8]) -> Option<Item> {
    let mut fields = rest.split_off(..ITEM_BYTES)?;
    let (code, keyspace) = (fields.get_u8(), fields.get_u8());
    let kind = *KINDS.get(usize::from(code & !HAS_GROUP).checked_sub(1)?)?;
    let (prefix, print, tag) = (fields.get_u64_le(), fields.get_u64_le(), fields.get_u64_le());
    let place = Place::in_file(segment.file, fields.get_uint_le(6));
    let group = if code & HAS_GROUP == 0 { 0 } else { rest.try_get_u64_le().ok()? };
    Some(Item { kind, id: Id { keyspace, group, prefix, print }, tag, place })
}

fn encode(segment: &Segment, items: &[Item]) -> Vec<u8> {
    let (salt, mut items) = (segment.salt.of_summary(segment.end), items.iter().peekable());
    let (mut out, mut from) = (Vec::new(), 0);
    while from < segment.end {
        let (mut body, capacity) = (Vec::with_capacity(SECTOR as usize), SECTOR as usize - SECTOR_HEADER);
        while let Some(item) =
            items.next_if(|item| body.len() + ITEM_BYTES + 8 * usize::from(item.id.group != 0) <= capacity)
        {
            let code = KINDS.iter().take_while(|kind| **kind != item.kind).count() as u8 + 1;
            body.put_slice(&[if item.id.group == 0 { code } else { code | HAS_GROUP }, item.id.keyspace]);
            [item.id.prefix, item.id.print, item.tag].into_iter().for_each(|number| body.put_u64_le(number));
            body.put_uint_le(item.place.without_file(), 6);
            if item.id.group != 0 {
                body.put_u64_le(item.id.group);
            }
        }
        let (to, start) = (items.peek().map_or(segment.end, |next| next.place.offset()), out.len());
        out.put_u64_le(0);
        out.put_u32_le(from as u32);
        out.put_u32_le(to as u32);
        out.append(&mut body);
        out.resize(start + SECTOR as usize, 0);
        salt.sign(start as u64 / SECTOR, out.get_mut(start..).unwrap_or_default());
        from = to;
    }
    out
}
