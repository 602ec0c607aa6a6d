//! Finds out what a segment holds, from its records and its summary together. Scrubbing does that for all segments.
//! A start and compaction do it only where the summary is not whole.

use std::ops::Range;

use crate::Error;
use crate::anchor::Anchor;
use crate::disk::Disk;
use crate::header::Header;
use crate::index::{Item, KeyIndexer};
use crate::planted::{Bug, planted};
use crate::segments::Segment;
use crate::summary::Summary;
use crate::walk::{Step, Walk};

/// What a segment holds.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    /// All items that are known, in their order.
    pub(crate) items: Vec<Item>,
    /// Those of them that only the summary has.
    pub(crate) broken: Vec<Item>,
    /// The damaged ranges that the summary does not cover.
    pub(crate) unknown: Vec<Range<u64>>,
    /// Whether any damage was seen in the segment.
    pub(crate) is_damaged: bool,
    pub(crate) has_summary: bool,
    /// Whether there is a summary that is not whole.
    pub(crate) has_bad_summary: bool,
}

/// A survey that is under way.
pub(crate) struct Survey {
    pub(crate) segment: Segment,
    pub(crate) walk: Walk,
    items: Vec<Item>,
    gaps: Vec<Range<u64>>,
    is_damaged: bool,
}

impl Contents {
    /// Reads the segment only if its summary is not whole.
    pub(crate) fn of(
        disk: &dyn Disk,
        anchor: &Anchor,
        indexer: &KeyIndexer,
        segment: &Segment,
    ) -> Result<Contents, Error> {
        let summary = Summary::read(disk, segment)?;
        if summary.covers(&(0..segment.end)) {
            return Ok(Contents { items: summary.items, has_summary: true, ..Contents::default() });
        }
        Ok(Survey::whole(disk, anchor, indexer, segment)?.finish(summary))
    }
}

impl Survey {
    /// Checks the header.
    pub(crate) fn begin(disk: &dyn Disk, anchor: &Anchor, segment: &Segment) -> Result<Survey, Error> {
        let header = Header::find(disk, anchor.secret, (segment.file, segment.size), segment.sequence)?;
        let start = header.as_ref().map_or(0, |header| Header::frames_start(header.ledger.len(), segment.alignment));
        let is_whole = header.map_or(Ok(false), |header| header.is_whole_in(disk, anchor, segment.file))?;
        let walk = Walk::new(segment, start, segment.end);
        Ok(Survey { segment: *segment, walk, items: Vec::new(), gaps: Vec::new(), is_damaged: !is_whole })
    }

    /// Reads all of a segment.
    pub(crate) fn whole(
        disk: &dyn Disk,
        anchor: &Anchor,
        indexer: &KeyIndexer,
        segment: &Segment,
    ) -> Result<Survey, Error> {
        let mut survey = Survey::begin(disk, anchor, segment)?;
        survey.step(disk, indexer, u64::MAX)?;
        Ok(survey)
    }

    /// Reads about so many bytes more. Returns whether the end is reached.
    pub(crate) fn step(&mut self, disk: &dyn Disk, indexer: &KeyIndexer, bytes: u64) -> Result<bool, Error> {
        let (file, pause_at) = (self.segment.file, self.walk.at.saturating_add(bytes));
        while self.walk.at < pause_at {
            match self.walk.next(disk)? {
                None => return Ok(true),
                Some(Step::Record(offset, record)) => self.items.extend(indexer.item(&record, file, offset)),
                Some(Step::Frame { start, is_mixed: true, .. }) => {
                    self.items.retain(|item| item.place.offset() < start);
                    self.gaps.push(start..self.walk.at);
                }
                Some(Step::Frame { start, frame, is_padded, .. }) => {
                    self.items.extend((frame.retired != 0).then(|| Item::retirement(file, start, frame.retired)));
                    self.is_damaged |= !is_padded;
                }
                Some(Step::Broken) => {
                    let from = self.walk.at;
                    self.walk.skip_damage(disk)?;
                    self.gaps.push(from..self.walk.at);
                }
            }
        }
        Ok(false)
    }

    /// Fills the gaps from `summary`.
    pub(crate) fn finish(self, summary: Summary) -> Contents {
        let Survey { segment, mut items, gaps, is_damaged, .. } = self;
        let is_in_gap = |item: &&Item| {
            let at = item.place.offset();
            gaps.get(gaps.partition_point(|gap| gap.end <= at)).is_some_and(|gap| gap.contains(&at))
        };
        let broken: Vec<Item> = summary.items.iter().filter(is_in_gap).copied().collect();
        items.extend(broken.iter().filter(|_| !planted(Bug::DamageRevealsOlder)));
        items.sort_by_key(|item| item.place.offset());
        let (is_damaged, has_summary) = (is_damaged || !gaps.is_empty(), summary.covers(&(0..segment.end)));
        let unknown = gaps.into_iter().filter(|gap| !summary.covers(gap) && !planted(Bug::GapsIgnored)).collect();
        Contents { items, broken, unknown, is_damaged, has_summary, has_bad_summary: summary.exists && !has_summary }
    }
}
