//! One fault as this node injects it, with its random draws and its counters.
//! Each link has its own random generator. Its seed is made of the experiment's seed, the fault's
//! position and the names of both ends. So the same seed has the same effects on a link, whatever
//! happens on the others.

use std::{collections::BTreeMap, time::Duration};

use driftkv_proto::{
    faults::{DropRule, Experiment, Fault},
    v1,
};
use rand::{RngExt, SeedableRng, rngs::Xoshiro256PlusPlus};
use tokio::time::Instant;
use twox_hash::XxHash3_64;

use super::{
    Copy,
    schedule::{self, Phase},
};

/// The name that faults of the disk use in place of another node. No node has an empty name.
const DISK: &str = "";

/// One fault of an active experiment.
#[derive(Debug)]
pub(super) struct Injected {
    pub(super) fault: Fault,
    pub(super) counters: v1::FaultCounters,
    /// The seed for the generators of its links. The name of the other end is added to it.
    seed: u64,
    /// The links, by the node at the other end.
    links: BTreeMap<String, Link>,
    /// The repetition in which this pause was last seen to hold.
    last_pause: Option<u64>,
    /// The earliest time for a crash, from the start of the experiment.
    crash_from: Duration,
}

/// A crash waits this long, so that the node can still confirm the experiment. It never waits
/// longer than half of the experiment.
const CRASH_FROM: Duration = Duration::from_millis(200);

#[derive(Debug)]
struct Link {
    seen: u64,
    generator: Xoshiro256PlusPlus,
}

impl Link {
    /// A random number from 0 up to but not including 1, uniformly distributed.
    fn draw(&mut self) -> f64 {
        self.generator.random()
    }
}

impl Injected {
    /// The fault at position `index` of `experiment`, on the node `here`.
    pub(super) fn new(fault: &Fault, here: &str, experiment: &Experiment, index: usize) -> Self {
        let applies_here = fault.touches(here);
        // A clock is moved only once, when the experiment begins.
        let activations = u64::from(applies_here && matches!(fault, Fault::ClockSkew { .. }));
        let counters = v1::FaultCounters { fault: fault.to_flow(), applies_here, activations, ..Default::default() };
        let seed = XxHash3_64::oneshot_with_seed(experiment.seed, format!("{index}/{here}").as_bytes());
        let crash_from = CRASH_FROM.min(Duration::from_millis(experiment.for_ms) / 2);
        Self { fault: fault.clone(), counters, seed, links: BTreeMap::new(), last_pause: None, crash_from }
    }

    /// Whether messages from or to this node may meet the fault.
    pub(super) fn meets_messages(&self) -> bool {
        let is_of_links = matches!(
            self.fault,
            Fault::Delay { .. }
                | Fault::Drop { .. }
                | Fault::Duplicate { .. }
                | Fault::Reorder { .. }
                | Fault::Partition(_)
        );
        (is_of_links || self.fault.region().is_some()) && self.counters.applies_here
    }

    /// Whether the fault loses a message to `to`. The link to `to` must be one of the fault's
    /// links.
    pub(super) fn loses(&mut self, to: &str) -> bool {
        let is_lost = match self.fault {
            Fault::Partition(_) | Fault::RegionCut { .. } => true,
            Fault::Drop { rule: DropRule::Rate(rate), .. } => self.meet(to).draw() < rate,
            Fault::Drop { rule: DropRule::EveryNth(every), .. } => self.meet(to).seen.is_multiple_of(every),
            _ => return false,
        };
        self.count_loss(is_lost);
        is_lost
    }

    /// Whether a message from `from` to `here` is lost on arrival.
    pub(super) fn loses_incoming(&mut self, from: &str, here: &str) -> bool {
        let is_lost = matches!(self.fault, Fault::Partition(_)) && self.fault.matches_link(from, here);
        if is_lost {
            self.count_loss(true);
        }
        is_lost
    }

    /// Whether the fault delivers a message to `to` once more. The link to `to` must be one of the
    /// fault's links.
    pub(super) fn duplicates(&mut self, to: &str) -> bool {
        let Fault::Duplicate { rate, .. } = self.fault else { return false };
        let is_doubled = self.meet(to).draw() < rate;
        self.counters.seen += 1;
        self.counters.duplicated += u64::from(is_doubled);
        is_doubled
    }

    /// Adds the fault's delay to one copy of a message to `to`. The link to `to` must be one of the
    /// fault's links.
    pub(super) fn hold(&mut self, to: &str, copy: &mut Copy) {
        match self.fault {
            Fault::Delay { law, .. } | Fault::RegionDelay { law, .. } => {
                let delay = duration(law.sample_ms(self.meet(to).draw()));
                copy.delay += delay;
                self.counters.seen += 1;
                self.counters.delayed += u64::from(!delay.is_zero());
            }
            Fault::Reorder { rate, window_ms, .. } => {
                let link = self.meet(to);
                // Order: always draw both numbers. Otherwise another rate would change the windows
                // too.
                let (chance, part) = (link.draw(), 1.0 - link.draw());
                self.counters.seen += 1;
                if chance < rate {
                    copy.held_back += duration(window_ms as f64 * part);
                    self.counters.reordered += 1;
                }
            }
            _ => {}
        }
    }

    /// Whether it is a fault of this node's disk.
    pub(super) fn meets_disk(&self) -> bool {
        matches!(self.fault, Fault::SlowDisk { .. } | Fault::DiskError { .. }) && self.counters.applies_here
    }

    /// How long it delays the next sync of this node, or `None` if it does not slow the disk.
    pub(super) fn hold_disk(&mut self) -> Option<Duration> {
        let Fault::SlowDisk { law, .. } = self.fault else { return None };
        if !self.counters.applies_here {
            return None;
        }
        let delay = duration(law.sample_ms(self.meet(DISK).draw()));
        self.counters.seen += 1;
        self.counters.delayed += u64::from(!delay.is_zero());
        Some(delay)
    }

    /// Whether it makes the next sync of this node fail.
    pub(super) fn fails_disk(&mut self) -> bool {
        let Fault::DiskError { rate, .. } = self.fault else { return false };
        let fails = self.counters.applies_here && self.meet(DISK).draw() < rate;
        self.counters.seen += u64::from(self.counters.applies_here);
        self.counters.activations += u64::from(fails);
        fails
    }

    /// How far it moves the clock of this node, in milliseconds.
    pub(super) fn skew_ms(&self) -> i64 {
        match self.fault {
            Fault::ClockSkew { by_ms, .. } if self.counters.applies_here => by_ms,
            _ => 0,
        }
    }

    /// Whether a crash of the node `here` is due `elapsed` after the start of the experiment. It is
    /// true only once.
    pub(super) fn take_crash(&mut self, here: &str, elapsed: Duration) -> bool {
        let is_due = self.crash_at(here).is_some_and(|at| at <= elapsed);
        self.counters.activations += u64::from(is_due);
        is_due
    }

    /// Whether it pauses the node `here` at `elapsed` after the start of the experiment. A pause is
    /// counted when it is first seen.
    pub(super) fn pauses(&mut self, here: &str, elapsed: Duration) -> bool {
        let Some(Phase { index, is_down: true, .. }) = self.phase(here, elapsed) else { return false };
        if self.last_pause.replace(index) != Some(index) {
            self.counters.activations += 1;
        }
        true
    }

    /// When a pause of the node `here` begins or ends next, or a crash is due. The experiment began
    /// at `started`.
    pub(super) fn next_turn(&self, here: &str, started: Instant, now: Instant) -> Option<Instant> {
        let elapsed = now.saturating_duration_since(started);
        let pause = self.phase(here, elapsed).and_then(|phase| phase.turns_in).map(|wait| now + wait);
        pause.or_else(|| self.crash_at(here).map(|at| started + at))
    }

    fn phase(&self, here: &str, elapsed: Duration) -> Option<Phase> {
        match self.fault {
            Fault::Pause { down_ms, every_ms, .. } if self.fault.matches_node(here) => {
                Some(schedule::phase(down_ms, every_ms, elapsed))
            }
            _ => None,
        }
    }

    fn crash_at(&self, here: &str) -> Option<Duration> {
        let Fault::Crash { after_ms, .. } = self.fault else { return None };
        let is_to_come = self.counters.activations == 0 && self.fault.matches_node(here);
        is_to_come.then(|| Duration::from_millis(after_ms).max(self.crash_from))
    }

    fn count_loss(&mut self, is_lost: bool) {
        self.counters.seen += 1;
        self.counters.dropped += u64::from(is_lost);
    }

    /// Counts one more message on the link to `to` and returns the link.
    fn meet(&mut self, to: &str) -> &mut Link {
        let seed = self.seed;
        let link = self.links.entry(to.to_owned()).or_insert_with(|| Link {
            seen: 0,
            generator: Xoshiro256PlusPlus::seed_from_u64(XxHash3_64::oneshot_with_seed(seed, to.as_bytes())),
        });
        link.seen += 1;
        link
    }
}

/// Turns milliseconds into a duration. The cast saturates, so no number can cause a panic.
fn duration(ms: f64) -> Duration {
    Duration::from_micros((ms * 1_000.0) as u64)
}
