//! What reaping, settling and the status need to know of a large state. It follows each item that comes or goes.
//! Invariant: a state that reaping could make smaller never seems to be without garbage.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Pages;
use crate::base::id::RequestId;
use crate::data::causality::{Dot, Item, Part, Payload};
use crate::data::map::{IMPORTED, is_wasteful};

#[derive(Clone, Debug, Default)]
pub(super) struct Summary {
    /// The expiry entries and receipts, which belong to no name. They are few.
    pub(super) nameless: Vec<(Dot, Payload)>,
    /// The provisional increments of retries, each with the id of its first attempt.
    awaited: Arc<BTreeSet<(RequestId, Dot)>>,
    fields: usize,
    counts: usize,
    provisionals: usize,
    baselines: usize,
    /// No item expires before this time.
    first_expiry_ms: Option<u64>,
}

impl Summary {
    pub(super) fn count(&mut self, dot: Dot, payload: &Payload, sign: i32) {
        self.first_expiry_ms = self.first_expiry_ms.into_iter().chain(payload.expires_ms).min();
        let total = match payload.item() {
            Some(Item { part: Part::Expiry(_) | Part::Receipt, .. }) if sign > 0 => {
                return self.nameless.push((dot, payload.clone()));
            }
            Some(Item { part: Part::Expiry(_) | Part::Receipt, .. }) => {
                return self.nameless.retain(|(other, _)| *other != dot);
            }
            Some(Item { part: Part::Provisional { .. }, update_hash, .. }) => {
                if *update_hash != IMPORTED {
                    let (awaited, entry) = (Arc::make_mut(&mut self.awaited), (payload.request.inverted(), dot));
                    _ = if sign > 0 { awaited.insert(entry) } else { awaited.remove(&entry) };
                }
                &mut self.provisionals
            }
            Some(Item { part: Part::Baseline(_), .. }) => &mut self.baselines,
            Some(Item { part: Part::ActorCount(_), .. }) => &mut self.counts,
            _ => &mut self.fields,
        };
        *total = total.saturating_add_signed(sign as isize);
    }
}

impl Pages {
    /// How many fields and shares it has. No read shows more names.
    pub(crate) fn value_count(&self) -> usize {
        self.summary.fields + self.summary.counts + self.summary.provisionals
    }

    /// Whether it has a part of a counter.
    pub(crate) fn has_counters(&self) -> bool {
        self.summary.counts + self.summary.provisionals + self.summary.baselines > 0
    }

    /// Whether this new item of it may cancel a provisional increment, or be cancelled.
    pub(crate) fn may_settle(&self, payload: &Payload) -> bool {
        let next = self.summary.awaited.range((payload.request, Dot::LOWEST)..).next();
        next.is_some_and(|(request, _)| *request == payload.request)
            || payload.item().is_some_and(|item| matches!(item.part, Part::Provisional { .. }))
    }

    /// From when on the whole state is worth a look by reaping. That is no later than when it is worth a round.
    pub(crate) fn reapable_at(&self, garbage_max: usize) -> Option<u64> {
        let Summary { nameless, fields, counts, provisionals, baselines, first_expiry_ms, .. } = &self.summary;
        let until_ms = |(_, payload): &(Dot, Payload)| {
            if let Part::Expiry(entry) = payload.item()?.part { Some(entry.until_ms) } else { None }
        };
        let idle_writers = self.writers.values().filter(|writer| writer.count == 0).count();
        let surplus_counts = if self.writers.len() - idle_writers > 1 { *counts } else { 0 };
        // One expiry entry may be useful, and a baseline may have ended a count.
        let useful = usize::from(nameless.iter().any(|item| until_ms(item).is_some()));
        let garbage = nameless.len() - useful + idle_writers + 2 * (baselines + surplus_counts);
        let is_all_over = *fields == 0 && counts <= baselines;
        if is_all_over || *provisionals > 0 || is_wasteful(garbage, *fields, garbage_max) {
            return Some(0);
        }
        nameless.iter().filter_map(until_ms).chain(*first_expiry_ms).min().filter(|at_ms| *at_ms < u64::MAX)
    }
}
