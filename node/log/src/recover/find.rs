//! Finds the head of a log and its end. From the head's ledger follow all other segments.
//!
//! Only the last frame of the head may be broken, because only that one may not have been synced.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use super::{Files, Gaps, contents, list};
use crate::Error;
use crate::anchor::Anchor;
use crate::disk::{ANCHOR, Disk, FileId};
use crate::format::{FRAME_HEADER, Frame};
use crate::header::{Header, Sealed};
use crate::index::{FILE_MAX, Item, Kind};
use crate::planted::{Bug, planted};
use crate::segments::{Segment, Segments};
use crate::shared::Shared;
use crate::summary::Summary;
use crate::survey::{Contents, Survey};
use crate::walk::{Step, Walk};
use crate::writer::Unsettled;

/// The sequence number and the number of entries that the first header of each segment file claims.
type Claims = BTreeMap<FileId, (u64, usize)>;

/// Returns the segments, what the head holds, and what is left to do. It sets the last commit in `shared`.
pub(super) fn find(
    shared: &Shared,
    anchor: &Anchor,
    checks_all: bool,
    gaps: &mut Gaps,
) -> Result<(Segments, Contents, Unsettled), Error> {
    let (disk, mut claims) = (&*shared.disk, Claims::new());
    let mut unsettled = Unsettled { files: list(disk)?, ..Unsettled::default() };
    let files = &unsettled.files;
    for (&file, _) in files.range(1..=FILE_MAX) {
        claims.extend(Header::claims(disk, file, 0)?.map(|claimed| (file, claimed)));
    }
    let newest = newest_header(disk, anchor, files, &claims)?;
    if newest.as_ref().map_or(0, |(_, header)| header.sequence) < anchor.sequence && !planted(Bug::AnchorIgnored) {
        gaps.found(disk, ANCHOR, 0..0, "the newest segment that it names is missing or has lost its header")?;
    }
    shared.synced.store(anchor.origin, Ordering::Release);
    let Some((file, header)) = newest else { return Ok((Segments::default(), Contents::default(), unsettled)) };
    let length = files.get(&file).copied().unwrap_or(0);
    if length < header.size {
        gaps.found(disk, file, length..header.size, "the file was cut off")?;
    }
    let mut head = Segment::new(anchor, file, header.sequence, length, header.ledger.len());
    let is_named = head.sequence == anchor.sequence;
    // A copy of a running node may have an older anchor than its head.
    let is_continued = Frame::read(head.salt, anchor.end, &disk.read_around_damage(file, anchor.end, FRAME_HEADER)?);
    unsettled.was_closed = anchor.is_closed && is_named && is_continued.is_none();
    let (commit, found) = if unsettled.was_closed {
        head.end = anchor.end;
        (anchor.commit, contents(shared, anchor, &head, checks_all)?)
    } else if matches!(gaps, Gaps::Note(_)) {
        (anchor.commit, salvage_head(shared, anchor, &mut head)?)
    } else {
        let (commit, items) = find_end(shared, &mut head, header.commit, &mut unsettled)?;
        (commit, Contents { items, ..Contents::default() })
    };
    if (commit < anchor.commit || (is_named && head.end < anchor.end)) && !planted(Bug::AnchorIgnored) {
        gaps.found(disk, file, head.end..anchor.end.max(head.end), "frames are missing that were durable")?;
    }
    if length < head.end {
        gaps.found(disk, file, length..head.end, "the file was cut off")?;
    }
    shared.synced.store(commit, Ordering::Release);
    // The file may have grown for a frame that was torn. A cut in that part would not be noticed, so it stays unused.
    head.size = header.size.max(head.end);
    let (retired, mut sealed) = (retired_by(&found), BTreeMap::new());
    for entry in header.ledger.iter().filter(|entry| !retired.contains(&entry.file)) {
        sealed.insert(entry.file, sealed_segment(shared, anchor, entry, (&unsettled.files, &claims), gaps)?);
    }
    unsettled.header = Some(header);
    Ok((Segments { head, sealed }, found, unsettled))
}

/// For a salvage: looks for the segment that the anchor names, which has lost both headers, and makes it the head.
/// Returns what it holds.
pub(super) fn find_headless(
    shared: &Shared,
    anchor: &Anchor,
    files: &Files,
    segments: &mut Segments,
) -> Result<Option<Contents>, Error> {
    for (&file, &size) in files.range(1..=FILE_MAX) {
        let mut head = Segment::new(anchor, file, anchor.sequence, size, 0);
        if Walk::new(&head, head.start, size).find_frame(&*shared.disk)? {
            let found = salvage_head(shared, anchor, &mut head)?;
            let before = std::mem::replace(&mut segments.head, head);
            segments.sealed.insert(before.file, before);
            let retired = retired_by(&found);
            segments.sealed.retain(|other, _| ![0, file].contains(other) && !retired.contains(other));
            return Ok(Some(found));
        }
    }
    Ok(None)
}

fn retired_by(head: &Contents) -> Vec<FileId> {
    head.items.iter().filter(|item| item.kind == Kind::Retirement).map(|item| item.tag as FileId).collect()
}

fn newest_header(
    disk: &dyn Disk,
    anchor: &Anchor,
    files: &Files,
    claims: &Claims,
) -> Result<Option<(FileId, Header)>, Error> {
    let mut in_order: Vec<(u64, FileId)> = claims.iter().map(|(file, (sequence, _))| (*sequence, *file)).collect();
    in_order.sort_unstable();
    let mut newest = None;
    while let Some((_, file)) = in_order.pop().filter(|_| newest.is_none()) {
        newest = Header::read_at(disk, anchor.secret, file, 0)?.map(|header| (file, header));
    }
    // A second copy counts only if the anchor names it. Any other may be left from a segment that was never begun.
    if newest.as_ref().map_or(0, |(_, header)| header.sequence) < anchor.sequence {
        for (&file, &size) in files.range(1..=FILE_MAX) {
            if let Some(header) = Header::find(disk, anchor.secret, (file, size), anchor.sequence)? {
                return Ok(Some((file, header)));
            }
        }
    }
    Ok(newest)
}

/// The segment of an entry in the ledger. It may do without a header, because the ledger and the summary say enough.
fn sealed_segment(
    shared: &Shared,
    anchor: &Anchor,
    &Sealed { sequence, end, file }: &Sealed,
    (files, claims): (&Files, &Claims),
    gaps: &mut Gaps,
) -> Result<Segment, Error> {
    let (disk, size) = (&*shared.disk, files.get(&file).copied().unwrap_or(0));
    let claimed = claims.get(&file).filter(|(claimed, _)| *claimed == sequence);
    let segment = Segment::new(anchor, file, sequence, size, claimed.map_or(0, |(_, entries)| *entries));
    let segment = Segment { start: segment.start.min(end), end, is_damaged: claimed.is_none(), ..segment };
    // A salvage learns from the summary what such a file had.
    if matches!(gaps, Gaps::Note(_)) {
        return Ok(segment);
    }
    if size < end {
        return Err(disk.damaged(
            file,
            size,
            if size == 0 { "it is missing or empty" } else { "the file was cut off" },
        ));
    }
    if segment.is_damaged {
        let is_other = Header::read_at(disk, anchor.secret, file, 0)?.is_some();
        if is_other && Header::find(disk, anchor.secret, (file, size), sequence)?.is_none() {
            return Err(disk.damaged(file, 0, "it is another segment than the one that belongs there"));
        }
        shared.note_damaged_metadata(file, "the header of a segment is damaged; the segment will be rewritten");
    }
    Ok(segment)
}

/// Sets the end of the head behind its last whole frame. Returns the last commit, and the items up to there.
fn find_end(
    shared: &Shared,
    head: &mut Segment,
    mut commit: u64,
    unsettled: &mut Unsettled,
) -> Result<(u64, Vec<Item>), Error> {
    let (disk, mut walk) = (&*shared.disk, Walk::new(head, head.start, head.size).strict());
    let (mut items, mut whole) = (Vec::new(), 0);
    loop {
        match walk.next(disk)? {
            Some(Step::Record(offset, record)) => items.extend(shared.indexer.item(&record, head.file, offset)),
            Some(Step::Frame { start, frame, is_mixed: false, .. }) => {
                // The head has grown for this frame, and a crash has kept only a part of its new length.
                if walk.at > head.size {
                    break;
                }
                if frame.retired != 0 {
                    items.insert(whole, Item::retirement(head.file, start, frame.retired));
                }
                (head.end, commit, whole) = (walk.at, frame.commit, items.len());
                unsettled.last_frame = Some((start, frame));
            }
            _ => break,
        }
    }
    items.truncate(whole);
    // A frame is written only when the one before it is durable.
    let mut rest = Walk::new(head, head.end + head.alignment, head.size);
    if rest.find_frame(disk)? && !planted(Bug::LaterFrameIgnored) {
        return Err(disk.damaged(head.file, head.end, "this frame is broken, although a later one follows"));
    }
    unsettled.has_torn_frame = walk.at > head.end;
    if walk.at == head.end && head.end < head.size {
        // The frame may have lost its header, and kept a record.
        let mut rest = Walk::new(head, head.end, head.size);
        rest.skip_damage(disk)?;
        unsettled.has_torn_frame = rest.at < head.size;
    }
    Ok((commit, items))
}

/// Takes every intact record of the head, also behind damage. What follows the last one is unused.
fn salvage_head(shared: &Shared, anchor: &Anchor, head: &mut Segment) -> Result<Contents, Error> {
    let (disk, mut walk) = (&*shared.disk, Walk::new(head, head.start, head.size));
    while let Some(step) = walk.next(disk)? {
        match step {
            Step::Broken => walk.skip_damage(disk)?,
            _ => head.end = walk.at,
        }
    }
    Ok(Survey::whole(disk, anchor, &shared.indexer, head)?.finish(Summary::read(disk, head)?))
}
