//! Applies the injected faults of a link to what leaves on a broadcast stream, in either of its directions.
//!
//! Invariant: without a fault, an item leaves at once and in its order.
//! Not here: what a fault does to a message, which `crate::faults` decides.

use tokio::time::{Instant, sleep_until};

use super::outlets::{QUEUE_BYTES_MAX, QUEUE_FRAMES_MAX};
use crate::faults::{Copy, DelayLine, Fate, Faults};

/// The items for one peer that faults hold back.
pub(super) struct FaultLine<T> {
    faults: Faults,
    line: DelayLine<T>,
}

impl<T: Clone> FaultLine<T> {
    /// `size` returns the bytes of one item.
    pub(super) fn new(faults: Faults, size: fn(&T) -> usize) -> FaultLine<T> {
        FaultLine { faults, line: DelayLine::new(QUEUE_FRAMES_MAX, QUEUE_BYTES_MAX, size) }
    }

    /// Returns the item if it may leave now for the node with the name `to`. Otherwise it is lost, or will be due.
    pub(super) fn admit(&mut self, to: &str, item: T) -> Option<T> {
        let copies = match self.faults.outgoing(to) {
            Fate::Pass if self.line.is_empty() => return Some(item),
            Fate::Pass => {
                self.line.release(Instant::now());
                vec![Copy::default()]
            }
            Fate::Drop => Vec::new(),
            Fate::Deliver(copies) => copies,
        };
        self.line.push(Instant::now(), item, &copies);
        None
    }

    /// Waits for the next item whose delay is over. None is lost if this is cancelled.
    pub(super) async fn due(&mut self) -> T {
        loop {
            let Some(due) = self.line.next_due() else { return std::future::pending().await };
            if let Some(item) = self.line.pop_due(Instant::now()) {
                return item;
            }
            sleep_until(due).await;
        }
    }
}
