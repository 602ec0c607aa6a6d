//! The owners that a get has not asked yet, because R others should be enough.
//!
//! Any R owners meet any W of them if R + W > N, so it does not matter which ones a get asks.
//! Not here: which reads keep a reserve, and what makes them ask it (`ask`).

use twox_hash::XxHash3_64;

use crate::base::id::Incarnation;
use crate::base::time::Time;

/// One get in so many asks all owners. Otherwise read repair would miss an owner that is never needed.
const ASKS_ALL_ONE_IN: u64 = 32;

/// The owners that a get may still ask. The default has none.
#[derive(Debug, Default)]
pub(super) struct Reserve {
    owners: Vec<Incarnation>,
    /// When the next of them is asked (`serve/hedge`).
    next_at: Time,
}

impl Reserve {
    /// Keeps `owners` for the get with this `id`, in an order that gives each an equal share of the gets.
    /// Returns how many of them to ask at once, which is `needed` for most gets.
    pub(super) fn fill(&mut self, id: u64, mut owners: Vec<Incarnation>, needed: usize) -> usize {
        // The ids themselves would not do, because clients that alternate puts and gets use every second one.
        let draw = XxHash3_64::oneshot(&id.to_be_bytes());
        let first = (draw / ASKS_ALL_ONE_IN).checked_rem(owners.len() as u64).unwrap_or(0);
        owners.rotate_left(first as usize);
        self.owners = owners;
        if draw.is_multiple_of(ASKS_ALL_ONE_IN) { self.owners.len() } else { needed }
    }

    /// Takes out the owner to ask now. The one after it is due at `next_at`.
    pub(super) fn take(&mut self, next_at: Time) -> Option<Incarnation> {
        self.next_at = next_at;
        self.owners.pop()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.owners.is_empty()
    }

    /// When those that were asked have been silent for too long; `None` if no owner is left.
    pub(super) fn due(&self) -> Option<Time> {
        (!self.is_empty()).then_some(self.next_at)
    }
}
