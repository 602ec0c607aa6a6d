//! Opens a log. It finds the head, checks every frame of every segment, and builds the index from their records.
//!
//! Only the last frame of the head may be broken, because only that one may not have been synced.
//! Invariant: nothing is written before everything has been checked.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::anchor::{ANCHOR, Anchor};
use crate::disk::{Disk, FileId};
use crate::format::{Body, Header, SECTOR, Salt};
use crate::index::{Entry, FILE_MAX, Group, Index, Namer};
use crate::planted::{Bug, planted};
use crate::segments::{Segment, Segments};
use crate::shared::{Durable, Shared};
use crate::walk::{Step, Walk};
use crate::writer::Spare;
use crate::{Error, Log, Options, Writer};

/// Entries reach the index in sorted batches of at least this many, which is several times as fast.
const BATCH_MIN: u64 = 32_768;

/// The segment files with their lengths.
type Files = BTreeMap<FileId, u64>;

/// Opens the log in `disk`, or begins one if it has none. `progress` hears how many bytes of how many are read.
pub fn open(disk: Arc<dyn Disk>, options: Options, progress: &dyn Fn(u64, u64)) -> Result<(Log, Writer), Error> {
    let anchor = match load_anchor(&*disk)? {
        Some(anchor) if anchor.is_unfinished => return Err(Error::Unfinished),
        Some(anchor) => anchor,
        None => Anchor::create(&*disk, options.secret, 0)?,
    };
    recover(disk, options, anchor, progress)
}

/// The anchor, or `None` if no log was ever begun.
pub(crate) fn load_anchor(disk: &dyn Disk) -> Result<Option<Anchor>, Error> {
    let files = disk.list().map_err(disk.failed(ANCHOR))?;
    let anchor = if files.iter().any(|(file, _)| *file == ANCHOR) { Anchor::load(disk)? } else { None };
    if anchor.is_none() && files.iter().any(|(file, _)| *file != ANCHOR) {
        return Err(disk.damaged(ANCHOR, 0, "it is missing or unreadable, although there are segments"));
    }
    Ok(anchor)
}

pub(crate) fn segment_files(disk: &dyn Disk) -> Result<Files, Error> {
    let files = disk.list().map_err(disk.failed(ANCHOR))?;
    Ok(files.into_iter().filter(|(file, _)| (1..=FILE_MAX).contains(file)).collect())
}

pub(crate) fn recover(
    disk: Arc<dyn Disk>,
    options: Options,
    mut anchor: Anchor,
    progress: &dyn Fn(u64, u64),
) -> Result<(Log, Writer), Error> {
    let files = segment_files(&*disk)?;
    let (mut segments, commit) = find_segments(&*disk, &files, &anchor)?;
    let namer = Namer::new(options.shelves, anchor.secret);
    let mut durable = Durable::default();
    durable.index = replay(&*disk, &namer, &mut segments, progress)?;
    segments.all().for_each(|segment| durable.set_salt(segment.file, segment.salt));
    settle(&*disk, &segments.head, &mut anchor)?;
    let is_spare = |(file, _): &(FileId, u64)| *file != segments.head.file && !segments.sealed.contains_key(file);
    let spares = files.into_iter().filter(is_spare).map(|(file, size)| Spare { file, size }).collect();
    let shared =
        Arc::new(Shared { disk, namer, durable: durable.into(), queue: Vec::new().into(), synced: commit.into() });
    let mut writer = Writer::new(Arc::clone(&shared), options, anchor, segments);
    writer.adopt(spares)?;
    Ok((Log::new(shared, options.shelves.len(), anchor.origin), writer))
}

/// The segments of the log, and its last commit.
fn find_segments(disk: &dyn Disk, files: &Files, anchor: &Anchor) -> Result<(Segments, u64), Error> {
    let (mut found, mut newest) = (BTreeMap::new(), None::<(FileId, Header)>);
    for (&file, &size) in files {
        let Some(header) = read_header(disk, anchor.secret, file, size)? else { continue };
        let (sequence, start) = (header.sequence, Header::bytes(header.ledger.len()));
        let salt = Salt::new(anchor.secret, sequence);
        found.insert(file, Segment { file, sequence, salt, size, start, end: start, ..Segment::default() });
        if newest.as_ref().is_none_or(|(_, newest)| newest.sequence < sequence) {
            newest = Some((file, header));
        }
    }
    if newest.as_ref().map_or(0, |(_, header)| header.sequence) < anchor.sequence && !planted(Bug::AnchorIgnored) {
        return Err(disk.damaged(ANCHOR, 0, "the newest segment that it names is missing or has lost its header"));
    }
    let Some((mut head, header)) = newest.and_then(|(file, header)| Some((found.remove(&file)?, header))) else {
        return Ok((Segments::default(), anchor.origin));
    };
    if head.size < header.size {
        return Err(disk.damaged(head.file, head.size, "the file was cut off"));
    }
    let (commit, retired) = find_end(disk, &mut head, header.commit)?;
    if commit < anchor.commit && !planted(Bug::AnchorIgnored) {
        return Err(disk.damaged(head.file, head.end, "commits from before the last stop are missing"));
    }
    // The file may have grown for a frame that was torn. A cut in that part would not be noticed, so it stays unused.
    head.size = header.size.max(head.end);
    let mut sealed = BTreeMap::new();
    for entry in header.ledger.iter().filter(|entry| !retired.contains(&entry.file)) {
        let segment = found.remove(&entry.file).filter(|segment| segment.sequence == entry.sequence);
        let segment = segment.ok_or_else(|| disk.damaged(entry.file, 0, "it is missing, or has another header"))?;
        sealed.insert(entry.file, Segment { end: entry.end, ..segment });
    }
    Ok((Segments { head, sealed }, commit))
}

fn read_header(disk: &dyn Disk, secret: u128, file: FileId, size: u64) -> Result<Option<Header>, Error> {
    let claimed = Header::claims(&disk.read_vec(file, 0, SECTOR)?).map(|(_, bytes)| bytes);
    let Some(bytes) = claimed.filter(|bytes| *bytes <= size) else { return Ok(None) };
    Ok(Header::read(secret, file, &disk.read_vec(file, 0, bytes)?))
}

/// Sets the end of the head behind its last whole frame. Returns the last commit, and the files that it retires.
fn find_end(disk: &dyn Disk, head: &mut Segment, mut commit: u64) -> Result<(u64, Vec<FileId>), Error> {
    let (mut walk, mut retired) = (Walk::new(head.file, head.salt, head.start, head.size), Vec::new());
    loop {
        match walk.next(disk) {
            Ok(Some(Step::Record(..))) => {}
            Ok(Some(Step::Frame(frame))) => {
                (head.end, commit) = (walk.at, frame.commit);
                retired.extend(Some(frame.retired).filter(|file| *file != 0));
            }
            Ok(None) | Err(Error::Damaged { .. }) => break,
            Err(error) => return Err(error),
        }
    }
    // A frame is written only when the one before it is durable.
    let mut rest = Walk::new(head.file, head.salt, head.end + SECTOR, head.size);
    if rest.find_frame(disk)? && !planted(Bug::LaterFrameIgnored) {
        return Err(disk.damaged(head.file, head.end, "this frame is broken, although a later one follows"));
    }
    Ok((commit, retired))
}

/// Builds the index, and counts what each segment holds.
fn replay(
    disk: &dyn Disk,
    namer: &Namer,
    segments: &mut Segments,
    progress: &dyn Fn(u64, u64),
) -> Result<Index, Error> {
    let mut in_order: Vec<&mut Segment> = segments.sealed.values_mut().chain([&mut segments.head]).collect();
    in_order.sort_by_key(|segment| segment.sequence);
    let (mut read, total) = (0, in_order.iter().map(|segment| segment.end).sum());
    let (mut index, mut batch, mut count) = (Index::default(), BTreeMap::<Group, Vec<Entry>>::new(), 0);
    for segment in in_order {
        progress(read, total);
        let mut walk = segment.walk();
        while let Some(step) = walk.next(disk)? {
            let Step::Record(offset, record) = step else { continue };
            if let Body::Grave { horizon } = record.body {
                segment.add_grave(record.bytes(), horizon);
            }
            let (group, entry) = namer.entry(&record, segment.file, offset);
            batch.entry(group).or_default().push(entry);
            count += 1;
            if count >= BATCH_MIN.max(index.keys() / 24) {
                apply(&mut index, std::mem::take(&mut batch));
                count = 0;
            }
        }
        read += segment.end;
    }
    apply(&mut index, batch);
    let mut live = vec![0; segments.all().map(|segment| segment.file as usize + 1).max().unwrap_or(0)];
    for (_, place) in index.from(((0, 0), 0)) {
        live.get_mut(place.file() as usize).into_iter().for_each(|live| *live += place.bytes());
    }
    for segment in segments.sealed.values_mut().chain([&mut segments.head]) {
        segment.live = live.get(segment.file as usize).copied().unwrap_or(0);
    }
    Ok(index)
}

fn apply(index: &mut Index, batch: BTreeMap<Group, Vec<Entry>>) {
    for (group, mut entries) in batch {
        // The sort is stable, so the entries of one key stay in the order of the log.
        entries.sort_by_key(|entry| entry.name);
        for entry in entries {
            index.apply(group, entry);
        }
    }
}

/// Makes durable what was found, because a killed process leaves unsynced writes in the system's cache.
fn settle(disk: &dyn Disk, head: &Segment, anchor: &mut Anchor) -> Result<(), Error> {
    if planted(Bug::RecoveryNotSynced) {
        return Ok(());
    }
    disk.sync(ANCHOR).and_then(|()| disk.sync_names()).map_err(disk.failed(ANCHOR))?;
    if head.file != 0 {
        disk.sync(head.file).map_err(disk.failed(head.file))?;
    }
    // A torn frame loses its header. Otherwise the next torn frame could happen to complete it.
    if head.file != 0 && Walk::new(head.file, head.salt, head.end, head.size).find_frame(disk)? {
        // A file that was cut short may end within that sector.
        disk.write_synced(head.file, head.end, &vec![0; SECTOR.min(head.size - head.end) as usize])?;
    }
    if anchor.sequence < head.sequence {
        anchor.sequence = head.sequence;
        anchor.save(disk)?;
    }
    Ok(())
}
