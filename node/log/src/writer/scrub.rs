//! Reads the whole log in small steps and checks it. A start reads only summaries, and many requests are answered
//! from the index alone. So damage could otherwise stay unnoticed until the other copies are gone too.
//! The same reading writes the summaries that are missing or damaged. Another thread reads each part first, so that no
//! commit waits for that.

use super::Writer;
use crate::Error;
use crate::anchor::Anchor;
use crate::disk::{ANCHOR, Prefetch, SUMMARIES};
use crate::planted::{Bug, planted};
use crate::segments::Segment;
use crate::shared::lock;
use crate::summary::Summary;
use crate::survey::Survey;

/// How much one step reads.
const STEP_BYTES: u64 = 512 << 10;
/// A segment counts for at least so much of a step.
const SEGMENT_COST: u64 = STEP_BYTES / 16;

#[derive(Default)]
pub(super) struct Scrub {
    /// The sequence numbers that this pass has still to check, the next one last. It is `None` between two passes.
    left: Option<Vec<u64>>,
    checking: Option<Survey>,
    /// The reads for the next step.
    prefetch: Prefetch,
    summarizing: Option<Survey>,
    /// The sequence number of a segment without a summary, while another thread reads it.
    pub(super) next_to_summarize: Option<(u64, Prefetch)>,
    /// Whether it is worth looking for a segment without a summary.
    pub(super) may_summarize: bool,
}

impl Writer {
    /// Checks the next part of the log. Returns true when a pass has ended. The next call begins another one.
    pub fn scrub(&mut self) -> Result<bool, Error> {
        Ok(self.when_there_is_space(Writer::scrub_step)? == Some(true))
    }

    fn scrub_step(&mut self) -> Result<bool, Error> {
        if self.scrub.left.is_none() {
            // A pass that followed the head would never end under load. It begins where the last one has got to, so
            // that a node that restarts often is checked all the same.
            let mut left: Vec<u64> = self.segments.all().map(|segment| segment.sequence).collect();
            left.sort_by_key(|sequence| std::cmp::Reverse((*sequence <= self.anchor.scrubbed, *sequence)));
            self.scrub.left = Some(if planted(Bug::ScrubSkipped) { Vec::new() } else { left });
            self.prefetch_step();
        }
        if !self.scrub.prefetch.is_done() {
            return Ok(false);
        }
        let mut budget = STEP_BYTES;
        while budget > 0 {
            let Some(mut survey) = self.next_to_check()? else {
                self.check_names()?;
                (self.scrub.left, self.anchor.scrubbed) = (None, 0);
                lock(&self.shared.stats).scrub_passes += 1;
                return Ok(true);
            };
            let began = survey.walk.at;
            let is_done = survey.step(&*self.shared.disk, &self.shared.indexer, budget)?;
            lock(&self.shared.stats).scrubbed_bytes += survey.walk.at - began;
            budget = budget.saturating_sub((survey.walk.at - began).max(SEGMENT_COST));
            if is_done {
                self.anchor.scrubbed = survey.segment.sequence;
                self.conclude(survey)?;
            } else {
                self.scrub.checking = Some(survey);
            }
        }
        self.prefetch_step();
        Ok(false)
    }

    /// Has all read that the next step needs. A walk reads beyond where it pauses, so this covers two steps.
    fn prefetch_step(&mut self) {
        let begun = self.scrub.checking.iter().map(|survey| (survey.segment, survey.walk.at));
        let left = self.scrub.left.iter().flatten().rev().filter_map(|sequence| self.with_sequence(*sequence));
        let (mut parts, mut budget) = (vec![(ANCHOR, 0..u64::MAX)], 2 * STEP_BYTES);
        for (Segment { file, end, .. }, at) in begun.chain(left.map(|segment| (segment, 0))) {
            parts.push((file, at..end.min(at + budget)));
            let Some(rest) = budget.checked_sub(end.saturating_sub(at).max(SEGMENT_COST)) else { break };
            parts.push((SUMMARIES + file, 0..u64::MAX));
            budget = rest;
        }
        self.scrub.prefetch = self.shared.disk.prefetch(parts);
    }

    fn with_sequence(&self, sequence: u64) -> Option<Segment> {
        self.segments.all().find(|segment| segment.sequence == sequence).copied()
    }

    fn next_to_check(&mut self) -> Result<Option<Survey>, Error> {
        // Compaction may have retired the segment that the last step was in.
        let begun = self.scrub.checking.take().filter(|survey| self.with_sequence(survey.segment.sequence).is_some());
        while let Some(sequence) = self.scrub.left.as_mut().filter(|_| begun.is_none()).and_then(Vec::pop) {
            if let Some(segment) = self.with_sequence(sequence) {
                return Survey::begin(&*self.shared.disk, &self.anchor, &segment).map(Some);
            }
        }
        Ok(begun)
    }

    /// Checks that the next start would find the files that are in use. One that is still open can be rewritten.
    fn check_names(&mut self) -> Result<(), Error> {
        let disk = &*self.shared.disk;
        if !Anchor::is_whole(disk)? {
            self.shared.note_damaged_metadata(ANCHOR, "the anchor is missing or damaged, so it is written again");
            self.anchor.save_both(disk)?;
        }
        let all = self.segments.sealed.values_mut().chain([&mut self.segments.head]);
        for segment in all.filter(|segment| segment.file != 0 && !segment.is_damaged) {
            if !disk.is_named(segment.file).map_err(disk.failed(segment.file))? {
                self.shared
                    .note_damaged_metadata(segment.file, "a segment was removed or replaced; it will be rewritten");
                (segment.is_damaged, self.has_changed) = (true, true);
            }
        }
        Ok(())
    }

    /// Reads a part of a segment that has no summary. Returns whether there was one.
    pub(super) fn summarize(&mut self) -> Result<bool, Error> {
        if !self.scrub.may_summarize {
            return Ok(false);
        }
        let begun =
            self.scrub.summarizing.take().filter(|survey| self.with_sequence(survey.segment.sequence).is_some());
        let Some(mut survey) = (if begun.is_some() { begun } else { self.begin_summary()? }) else {
            self.scrub.may_summarize = self.scrub.next_to_summarize.is_some();
            return Ok(false);
        };
        if survey.step(&*self.shared.disk, &self.shared.indexer, STEP_BYTES)? {
            self.scrub.may_summarize = self.conclude(survey)?;
        } else {
            self.scrub.summarizing = Some(survey);
        }
        Ok(true)
    }

    /// Begins with a segment that has no summary, once another thread has read it.
    fn begin_summary(&mut self) -> Result<Option<Survey>, Error> {
        let disk = &*self.shared.disk;
        if self.scrub.next_to_summarize.is_none() {
            let lacking = self.segments.sealed.values().find(|segment| !segment.has_summary && !segment.is_damaged);
            let next = lacking.filter(|segment| disk.free() > 2 * segment.end);
            self.scrub.next_to_summarize =
                next.map(|next| (next.sequence, disk.prefetch(vec![(next.file, 0..next.end)])));
        }
        let ready = self.scrub.next_to_summarize.take_if(|(_, prefetch)| prefetch.is_done());
        let segment = ready.and_then(|(sequence, _)| self.with_sequence(sequence));
        segment.map(|segment| Survey::begin(disk, &self.anchor, &segment)).transpose()
    }

    /// Acts on what a survey has found. Returns false if the disk has no space for a summary.
    fn conclude(&mut self, survey: Survey) -> Result<bool, Error> {
        let (shared, surveyed) = (&*self.shared, survey.segment);
        let Some(segment) = self.with_sequence(surveyed.sequence) else { return Ok(true) };
        let is_head = segment.file == self.segments.head.file;
        let summary = match is_head {
            true => Summary::whole(self.items.clone(), segment.end),
            false => Summary::read(&*shared.disk, &segment)?,
        };
        let found = survey.finish(summary);
        for item in &found.broken {
            match shared.locate(item.id).filter(|(_, newest)| newest.place == item.place) {
                Some((_, location)) => drop(shared.note_damaged_record(item.id, location)),
                None if segment.is_damaged => {}
                None => shared.note_damaged_dead(item),
            }
        }
        if found.is_damaged && found.broken.is_empty() && !segment.is_damaged {
            shared.note_damaged_metadata(segment.file, "a segment is damaged; it will be rewritten");
        }
        if segment.has_summary && !found.has_summary {
            shared.note_damaged_metadata(
                SUMMARIES + segment.file,
                "a summary is missing or damaged; it will be rewritten",
            );
        }
        // A segment that has grown since the survey began is left for the next one.
        let is_due = !found.has_summary && !found.is_damaged && surveyed.end == segment.end;
        let is_written = is_due && Summary::write(&*shared.disk, &segment, &found.items)?;
        if let Some(segment) = self.segments.get_mut(segment.file) {
            (segment.has_summary, self.has_changed) = (!is_head && (found.has_summary || is_written), true);
            segment.is_damaged |= found.is_damaged;
        }
        Ok(is_written || !is_due)
    }
}
