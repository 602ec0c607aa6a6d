//! Reads the whole log in small steps and checks it. Many requests are answered from the index alone, so damage
//! could otherwise stay unnoticed until the other copies are gone too.

use super::Writer;
use crate::Error;
use crate::planted::{Bug, planted};

/// How much one step reads.
const STEP_BYTES: u64 = 512 << 10;

impl Writer {
    /// Checks the next part of the log. Returns true when a pass has ended. The next call begins another one.
    pub fn scrub(&mut self) -> Result<bool, Error> {
        if self.scrubbed == 0 && self.scrubbing.is_none() {
            // A pass that followed the head would never end under load.
            self.scrub_until = self.segments.head.sequence;
        }
        let left =
            self.segments.all().filter(|segment| (self.scrubbed + 1..=self.scrub_until).contains(&segment.sequence));
        let Some(segment) = left.min_by_key(|segment| segment.sequence).filter(|_| !planted(Bug::ScrubSkipped)) else {
            (self.scrubbed, self.scrubbing) = (0, None);
            return Ok(true);
        };
        // Cleaning may have retired the segment that the last step was in.
        let begun = self.scrubbing.take().filter(|(sequence, _)| *sequence == segment.sequence);
        let mut walk = begun.map_or_else(|| segment.walk(), |(_, walk)| walk);
        let pause_at = walk.at + STEP_BYTES;
        while walk.at < pause_at {
            if walk.next(&*self.shared.disk)?.is_none() {
                self.scrubbed = segment.sequence;
                return Ok(false);
            }
        }
        self.scrubbing = Some((segment.sequence, walk));
        Ok(false)
    }
}
