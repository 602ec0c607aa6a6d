//! Opens a log. It finds the segments (`recover/find`), and builds the index from their summaries.
//!
//! Invariant: nothing is written before everything has been checked, and a log of format 3 is not written before
//! its first sync. Not here: making durable what was found (`writer/settle`).

mod find;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use self::find::{find, find_headless};
use crate::anchor::Anchor;
use crate::disk::{ANCHOR, Disk, FileId, SUMMARIES, unless_full};
use crate::index::{Id, Item, KeyIndexer, Kind, Loader};
use crate::segments::{Segment, Segments};
use crate::shared::{Durable, Shared, lock};
use crate::summary::Summary;
use crate::survey::{Contents, Survey};
use crate::writer::Unsettled;
use crate::{Error, Extent, Log, OnDamage, Options, Reader, Writer};

/// The files with their lengths.
pub(crate) type Files = BTreeMap<FileId, u64>;

/// What to do about bytes of a file whose content is unknown.
pub(crate) enum Gaps<'a> {
    Refuse,
    /// Go on without them.
    Note(&'a mut Vec<(FileId, Range<u64>)>),
}

impl Gaps<'_> {
    fn found(&mut self, disk: &dyn Disk, file: FileId, range: Range<u64>, what: &'static str) -> Result<(), Error> {
        match self {
            Gaps::Refuse => return Err(disk.damaged(file, range.start, what)),
            Gaps::Note(gaps) => gaps.push((file, range)),
        }
        Ok(())
    }
}

/// A log that has been read.
pub(crate) struct Recovered {
    pub(crate) shared: Arc<Shared>,
    pub(crate) segments: Segments,
    /// The items of the head.
    pub(crate) items: Vec<Item>,
    pub(crate) unsettled: Unsettled,
}

/// Opens the log in `disk`, or begins one if it has none. `progress` hears how many bytes of how many are done.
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
    let files = list(disk)?;
    let anchor = if files.contains_key(&ANCHOR) { Anchor::load(disk)? } else { None };
    if anchor.is_none() && files.keys().any(|file| *file != ANCHOR) {
        return Err(disk.damaged(ANCHOR, 0, "it is missing or unreadable, although there are segments"));
    }
    Ok(anchor)
}

pub(crate) fn list(disk: &dyn Disk) -> Result<Files, Error> {
    Ok(disk.list().map_err(disk.failed(ANCHOR))?.into_iter().collect())
}

pub(crate) fn recover(
    disk: Arc<dyn Disk>,
    options: Options,
    anchor: Anchor,
    progress: &dyn Fn(u64, u64),
) -> Result<(Log, Writer), Error> {
    let recovered = read(disk, options, &anchor, &mut Gaps::Refuse, progress)?;
    check_mirrors(&recovered.shared)?;
    let log = Log::new(Arc::clone(&recovered.shared), anchor.origin);
    let mut writer = Writer::new(recovered, options, anchor);
    if !anchor.has_format_3() {
        unless_full(writer.settle())?;
    }
    Ok((log, writer))
}

/// Reads a log without writing anything.
pub(crate) fn read(
    disk: Arc<dyn Disk>,
    options: Options,
    anchor: &Anchor,
    gaps: &mut Gaps,
    progress: &dyn Fn(u64, u64),
) -> Result<Recovered, Error> {
    let (indexer, (durable, queue, synced, reservation, stats)) =
        (KeyIndexer::new(options.keyspaces, anchor.secret), Default::default());
    let shared = Arc::new(Shared { disk, indexer, durable, queue, synced, reservation, stats });
    let (mut segments, mut head, unsettled) = find(&shared, anchor, options.checks_all, gaps)?;
    if matches!(gaps, Gaps::Note(_)) && segments.head.sequence < anchor.sequence {
        head = find_headless(&shared, anchor, &unsettled.files, &mut segments)?.unwrap_or(head);
    }
    let (items, broken) = replay(&shared, anchor, options.checks_all, (&mut segments, head), gaps, progress)?;
    for item in broken {
        let newest = shared.locate(item.id).filter(|(_, newest)| newest.place == item.place);
        let Some((_, location)) = newest else {
            shared.note_damaged_dead(&item);
            continue;
        };
        let is_refused = options.refuses_damage && matches!(gaps, Gaps::Refuse);
        if is_refused && item.kind == Kind::Value && indexer.on_damage(item.id) == OnDamage::Report {
            return Err(shared.disk.damaged(
                item.place.file(),
                item.place.offset(),
                "a record does not match its checksum",
            ));
        }
        shared.note_damaged_record(item.id, location);
    }
    Ok(Recovered { shared, segments, items, unsettled })
}

/// What a sealed or closed segment holds.
fn contents(shared: &Shared, anchor: &Anchor, segment: &Segment, checks_all: bool) -> Result<Contents, Error> {
    let (disk, indexer) = (&*shared.disk, &shared.indexer);
    if !checks_all {
        return Contents::of(disk, anchor, indexer, segment);
    }
    let survey = Survey::whole(disk, anchor, indexer, segment)?;
    disk.forget(segment.file);
    Ok(survey.finish(Summary::read(disk, segment)?))
}

/// Builds the index, and counts what each segment holds. Returns the items of the head, and those of all records that
/// were found damaged.
fn replay(
    shared: &Shared,
    anchor: &Anchor,
    checks_all: bool,
    (segments, head): (&mut Segments, Contents),
    gaps: &mut Gaps,
    progress: &dyn Fn(u64, u64),
) -> Result<(Vec<Item>, Vec<Item>), Error> {
    let mut in_order: Vec<Segment> = segments.all().copied().collect();
    in_order.sort_by_key(|segment| segment.sequence);
    let (disk, mut done, total) = (&*shared.disk, 0, in_order.iter().map(|segment| segment.end).sum());
    let (mut loader, mut durable, mut head) = (Loader::new(shared.indexer), Durable::default(), Some(head));
    let (mut items, mut broken, mut lost) = (Vec::new(), Vec::new(), Vec::new());
    for (number, mut segment) in in_order.iter().copied().enumerate() {
        progress(done, total);
        if let Some(later) = in_order.get(number + 4) {
            disk.announce(SUMMARIES + later.file, 0, later.end);
        }
        let head = head.take_if(|_| segment.file == segments.head.file);
        let found = head.map_or_else(|| contents(shared, anchor, &segment, checks_all), Ok)?;
        for range in found.unknown {
            gaps.found(disk, segment.file, range, "no summary says what was there")?;
        }
        for item in &found.items {
            segment.count(item);
            loader.add(item);
            lost.extend(Some(*item).filter(|item| item.kind == Kind::Lost));
        }
        if found.has_bad_summary {
            shared.note_damaged_metadata(SUMMARIES + segment.file, "a summary is damaged, so its segment was read");
        }
        (segment.has_summary, segment.is_damaged) = (found.has_summary, segment.is_damaged || found.is_damaged);
        durable.set_salt(segment.file, segment.salt);
        segments.get_mut(segment.file).into_iter().for_each(|old| *old = segment);
        broken.extend(found.broken);
        (items, done) = (found.items, done + segment.end);
    }
    durable.index = loader.finish();
    durable.damaged = lost.iter().filter(|item| durable.index.has(item)).map(|item| item.id).collect();
    let mut live = vec![0; segments.all().map(|segment| segment.file as usize + 1).max().unwrap_or(0)];
    durable.index.from(Id::default()).for_each(|(_, _, place)| {
        live.get_mut(place.file() as usize).into_iter().for_each(|live| *live += place.bytes());
    });
    for segment in segments.sealed.values_mut().chain([&mut segments.head]) {
        segment.live = live.get(segment.file as usize).copied().unwrap_or(0);
    }
    *lock(&shared.durable) = durable;
    Ok((items, broken))
}

/// Reads both copies of all records that are stored twice, so that a node never runs without one.
fn check_mirrors(shared: &Arc<Shared>) -> Result<(), Error> {
    let reader = Reader(Arc::clone(shared));
    let mut ids = shared.mirrored().into_iter().flat_map(|entry| [entry.id, entry.id.mirror()]);
    ids.try_for_each(|id| reader.read(id, Extent::Whole).map(drop))
}
