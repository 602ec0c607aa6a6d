//! The owners whose record of a read's key is damaged. Healing usually takes one round trip, so a read that needs them
//! asks them again for a short while before it fails.

use std::collections::BTreeSet;

use crate::base::id::Incarnation;
use crate::base::time::Time;
use crate::serve::coordinator::Waiting;
use crate::shared::Shared;

/// The time between a refusal and the next question.
const AGAIN_MS: u64 = 10;

/// What one read knows of damage. The default knows of none.
#[derive(Debug, Default)]
pub(super) struct Damage {
    /// The owners that have refused, and have not answered since.
    pub(super) owners: BTreeSet<Incarnation>,
    again: Time,
    /// When the read stops hoping for them; `None` if it has met no damage.
    until: Option<Time>,
}

impl Damage {
    /// `owner` has refused a read with this deadline.
    pub(super) fn note(&mut self, shared: &Shared, owner: Incarnation, deadline: Time) {
        self.owners.insert(owner);
        self.again = shared.now().plus(AGAIN_MS);
        self.until.get_or_insert(shared.healing_deadline(deadline));
    }

    pub(super) fn was_met(&self) -> bool {
        self.until.is_some()
    }

    /// Whether it is worth waiting for the owners.
    pub(super) fn has_hope(&self, now: Time) -> bool {
        !self.owners.is_empty() && self.until.is_some_and(|until| now < until)
    }

    /// When to ask them again; `None` while one of them is being asked.
    pub(super) fn due(&self, waiting: &Waiting) -> Option<Time> {
        let is_asked = self.owners.iter().any(|owner| waiting.waits_for(*owner));
        (!self.owners.is_empty() && !is_asked).then_some(self.again)
    }
}
