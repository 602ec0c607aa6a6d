//! Which generations of a Redis key show, and until when. See `docs/design.md`, Expiries of Redis keys.
//!
//! A generation that is born before the older ones have ended joins their *life*. The newest expiry entry of a life
//! ends all of it, and only the last life shows. No clock takes part in this, so a state has one value and one deadline.
//!
//! The rule holds once a joint generation is involved. Release 0.4.0 writes none, and lets each generation end alone.
//! Invariant: entries before the oldest generation with items mean nothing, so reaping may drop them at any time.

use std::collections::{BTreeMap, BTreeSet};

use super::generation::{End, Generation};
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Expiry, Part, State, Timestamp};
use crate::data::map::items;

/// The expiry entry that counts for each generation.
pub(super) type Expiries = BTreeMap<Generation, Expiry>;

/// The last life of a key.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Life {
    /// Its oldest generation and its expiry; `None` if all items belong to lives that have ended.
    running: Option<(Generation, Expiry)>,
    /// The expiry of the life before it, if that still has items and no end marker.
    pub(super) previous: Option<Expiry>,
}

impl Life {
    /// `filled`: the generations that have fields or counts. Returns `None` if each of them ends alone.
    pub(super) fn of(expiries: &Expiries, filled: &BTreeSet<Generation>) -> Option<Life> {
        let involved = expiries.range(filled.first()?..);
        let is_joint = involved.clone().any(|(it, _)| it.is_joint()) || planted(Bug::StoredKeysExpireJointly);
        if !is_joint || planted(Bug::GenerationsExpireApart) {
            return None;
        }
        let mut life = Life::default();
        for (&generation, &own) in involved {
            let has_ended = |expiry: Expiry| end_of(expiry) <= generation.born && !planted(Bug::EndedLifeGoesOn);
            life.previous = life.running.take_if(|(_, it)| has_ended(*it)).map(|(_, it)| it).or(life.previous);
            life.running = match life.running {
                None => filled.contains(&generation).then_some((generation, own)),
                Some((_, expiry)) if expiry.time > own.time => life.running,
                Some(_) if generation.marks(End::Expired) => None,
                Some((oldest, _)) => Some((oldest, own)),
            };
        }
        Some(life)
    }

    /// The expiry of the key, if `generation` belongs to this life.
    pub(super) fn expiry_of(self, generation: Generation) -> Option<Expiry> {
        self.running.filter(|(oldest, _)| *oldest <= generation).map(|(_, expiry)| expiry)
    }
}

/// The deadline as a time of writes. It is after the entry was chosen, even if the key's times are ahead of the clock.
pub(super) fn end_of(expiry: Expiry) -> u64 {
    Timestamp::stored_after(expiry.time, expiry.until_ms)
}

/// The newest entry of each generation in `state`.
pub(super) fn expiries(state: &State) -> Expiries {
    let rank = |it: &Expiry| (if planted(Bug::LongestTtlWins) { 0 } else { it.time }, it.until_ms);
    let mut newest = Expiries::new();
    for (generation, found) in entries(state) {
        let known = newest.entry(generation).or_insert(found);
        let was_endless = known.was_endless || found.was_endless;
        *known = Expiry { was_endless, ..std::cmp::max_by_key(*known, found, rank) };
    }
    newest
}

/// Whether the expiry entries of later generations count for the item with this name, so that compaction must keep them.
pub(crate) fn heeds_later_entries(state: &State, name: &[u8]) -> bool {
    let own = Generation::of(name);
    entries(state).any(|(it, _)| it.is_joint() && Some(it) >= own) && !planted(Bug::CompactionDropsLaterExpiries)
}

fn entries(state: &State) -> impl Iterator<Item = (Generation, Expiry)> {
    items(state).filter_map(|(_, _, item)| match item.part {
        Part::Expiry(entry) => Some((Generation::of(&item.name)?, entry)),
        _ => None,
    })
}
