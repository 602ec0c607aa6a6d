//! The terms by which a run is judged: what its quorums promised, or what somebody expects instead.
//! Not here: the terms of leaders (`leaders`).

use super::{Conditions, Judged, Promises, Property};
use crate::judges::promise::{Always, Promise};

/// What a run promised, and what somebody expects of it.
pub(super) struct Terms<'a> {
    pub(super) conditions: Conditions,
    pub(super) promises: Promises,
    pub(super) expected: Option<&'a [Property]>,
}

impl Terms<'_> {
    /// What counts as broken.
    pub(super) fn promise(&self) -> &dyn Promise {
        if self.expected.is_some() { &Always } else { &self.promises }
    }

    /// The verdict on `property`. `violations` are all violations, and those of a promise.
    pub(super) fn judged(
        &self,
        property: Property,
        opportunities: u64,
        violations: [u64; 2],
        unknown_keys: u64,
    ) -> Judged {
        let is_expected = match self.expected {
            Some(expected) => Some(property == Property::Written || expected.contains(&property)),
            None => self.promises.of(property),
        };
        let [all, broken] = violations;
        let counted = if is_expected == Some(false) { all } else { broken };
        let excused = all.saturating_sub(counted);
        Judged { is_expected, excused, ..Judged::new(property, opportunities, counted, unknown_keys) }
    }
}
