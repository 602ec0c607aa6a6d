//! The story of one Redis key: the transactions that have written, and what each has added and removed.
//!
//! The model says what a transaction does. Of its items, only the times are read, and the dots and names that break
//! ties. States travel whole, so the context of a state says which transactions it has merged.

use std::collections::BTreeMap;

use bytes::Bytes;
use driftkv_core::causality::{Dot, Part, Payload, State};
use driftkv_core::map::Content;
use driftkv_core::redis::{self, Step, Type};

use super::model::Model;
use super::shown::View;
use crate::invariants::Invariant;
use crate::invariants::values::Broken;
use crate::trace;
use crate::world::MACHINES_MAX;

/// A set of transactions that have written, with one bit for each.
pub(super) type Writes = u128;

/// Who has written something, and who has removed it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fate {
    pub by: Writes,
    pub removed_by: Writes,
}

/// A field or an increment.
#[derive(Debug)]
pub(super) struct Item {
    pub fate: Fate,
    pub generation: usize,
    pub kind: Type,
    pub name: Bytes,
    pub content: Content,
    /// Of two fields, the higher rank wins.
    pub rank: (u64, Dot),
}

/// A time to live that was chosen for a generation, or copied with one of its items.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ttl {
    pub fate: Fate,
    pub generation: usize,
    /// When it was chosen, and its deadline. The higher rank wins.
    pub rank: (u64, u64),
    pub was_endless: bool,
}

/// All that has happened to one key.
#[derive(Debug, Default)]
pub(super) struct Story {
    pub items: Vec<Item>,
    pub ttls: Vec<Ttl>,
    /// The rank of each generation. A newer one has a higher rank.
    pub generations: Vec<Bytes>,
    /// The writes of the records that were reaped whole.
    pub reaped: Writes,
    /// The writes in the synced record of each node, and those that its disk has ever had synced.
    pub held: [Writes; MACHINES_MAX],
    pub ever_held: [Writes; MACHINES_MAX],
    /// The writes that were acknowledged, each with all that it saw, and with its number of primaries.
    pub acknowledged: Vec<(Writes, u32)>,
    write_count: u32,
    /// What a state has merged if it knows this dot. Not every dot has an entry.
    merged: BTreeMap<Dot, Writes>,
    payloads: BTreeMap<Dot, Payload>,
}

/// A transaction that has written.
#[derive(Debug)]
pub(super) struct Written {
    /// Itself, and all that it saw.
    pub merged: Writes,
    pub model: Model,
}

/// The items that one write of a disk has made.
pub(super) type Minted<'a> = [(Dot, &'a Payload)];

impl Story {
    /// The writes that a state has merged.
    pub fn seen_by(&self, state: &State) -> Writes {
        let entry =
            |(actor, counter)| self.merged.range(Dot { actor, counter: 0 }..=Dot { actor, counter }).next_back();
        state.context().0.into_iter().filter_map(entry).fold(0, |seen, (_, more)| seen | more)
    }

    /// A record changes from `old` to `new`. If reaping forgets a writer, the others take over what that stood for.
    pub fn bequeath(&mut self, old: &State, new: &State) {
        let tops = old.context().0;
        if tops.keys().any(|actor| new.top(*actor) == 0) {
            let seen = self.seen_by(old);
            self.merged.extend(tops.into_iter().map(|(actor, counter)| (Dot { actor, counter }, seen)));
        }
    }

    /// Records the items that no state has shown before, and returns them.
    pub fn learn<'a>(&mut self, state: &'a State) -> Result<Vec<(Dot, &'a Payload)>, Broken> {
        let mut new = Vec::new();
        for (dot, payload) in state.dots() {
            match self.payloads.get(&dot) {
                Some(known) if known == payload => {}
                Some(_) => return Err((Invariant::OneDotOneValue, format!("{} names two items", trace::dot(dot)))),
                None => new.push((dot, payload)),
            }
        }
        self.payloads.extend(new.iter().map(|(dot, payload)| (*dot, (*payload).clone())));
        Ok(new)
    }

    /// Compaction has made `dot` from `old`.
    pub fn compacted(&mut self, old: &State, dot: Dot) {
        self.merged.insert(Dot { counter: 0, ..dot }, self.seen_by(old));
    }

    /// A transaction has run on `before`, and has minted these items.
    pub fn ran(&mut self, steps: &[Step], before: &State, minted: &Minted, wall_ms: u64) -> Result<Written, Broken> {
        let (saw, found) = (self.seen_by(before), redis::read(before, false, wall_ms).value);
        let view = View::exact(self, saw, wall_ms);
        let shown = view.check(found.as_ref())?;
        let model = Model::run(found, steps, wall_ms);
        let by = (1 as Writes).checked_shl(self.write_count).expect("clients send few enough writes");
        let kept = |at: &usize| !model.is_cleared && !model.removed.contains(&self.items[*at].name);
        let kept: Vec<usize> = shown.iter().copied().filter(kept).collect();
        let old: Vec<Option<Ttl>> = (0..self.generations.len()).map(|generation| view.ttl(generation)).collect();
        let generations = || shown.iter().map(|at| self.items[*at].generation);
        let current = generations().max_by_key(|at| (old[*at].map(|ttl| ttl.rank.1), &self.generations[*at]));
        let times = shown.iter().map(|at| self.items[*at].rank.0);
        let latest = times.chain(generations().filter_map(|at| Some(old[at]?.rank.0))).max().unwrap_or(0);

        let mut living: Vec<usize> = kept.iter().map(|at| self.items[*at].generation).collect();
        for (_, item) in
            self.items.iter_mut().enumerate().filter(|(at, it)| it.fate.by & saw != 0 && !kept.contains(at))
        {
            item.fate.removed_by |= by;
        }
        let joined = self.add_items(&model, current.filter(|_| !model.is_cleared), (by, latest), minted)?;
        living.extend(joined);
        for ttl in self.ttls.iter_mut().filter(|ttl| ttl.fate.by & saw != 0 && !living.contains(&ttl.generation)) {
            // A counter would otherwise lose its time to live to an increment that had missed the `EXPIRE`.
            if !old[ttl.generation].is_some_and(|old| old.was_endless && old.rank.1 < u64::MAX) {
                ttl.fate.removed_by |= by;
            }
        }
        let renewed = if model.has_chosen_expiry { living } else { Vec::from_iter(joined) };
        for generation in renewed {
            self.add_ttl(&model, (generation, old.get(generation).copied().flatten()), (by, latest), minted)?;
        }
        self.write_count += 1;
        self.merged.extend(minted.last().map(|(dot, _)| (*dot, saw | by)));
        Ok(Written { merged: saw | by, model })
    }

    /// Returns the generation of the new items, if there are any. `latest`: the time of the newest thing that showed.
    fn add_items(
        &mut self,
        model: &Model,
        current: Option<usize>,
        (by, latest): (Writes, u64),
        minted: &Minted,
    ) -> Result<Option<usize>, Broken> {
        let Some(value) = model.value.as_ref().filter(|_| !model.added.is_empty()) else { return Ok(None) };
        let generation = current.unwrap_or(self.generations.len());
        for (name, content) in &model.added {
            let stored = minted.iter().find_map(|(dot, payload)| {
                let item = payload.item().filter(|item| trace::client_name(&item.name) == name)?;
                match (item.part, content) {
                    (Part::Field { time }, Content::Value(_)) => Some((item, (time, *dot))),
                    (Part::ActorCount(_), Content::Count(_)) => Some((item, (0, *dot))),
                    _ => None,
                }
            });
            let (item, rank) = stored.ok_or_else(|| (Invariant::ChangesStay, format!("{content:?} is not stored")))?;
            if matches!(content, Content::Value(_)) && rank.0 <= latest {
                return Err((Invariant::LastWriteWins, format!("{content:?} is older than what its write saw")));
            }
            if generation == self.generations.len() {
                self.generations.push(item.name.clone());
            }
            let (fate, name, content) = (Fate { by, removed_by: 0 }, name.clone(), content.clone());
            self.items.push(Item { fate, generation, kind: value.kind, name, content, rank });
        }
        Ok(Some(generation))
    }

    /// Gives a generation the time to live that the transaction has chosen, or else a copy of its old one.
    fn add_ttl(
        &mut self,
        model: &Model,
        (generation, old): (usize, Option<Ttl>),
        (by, latest): (Writes, u64),
        minted: &Minted,
    ) -> Result<(), Broken> {
        let mut rank = old.map_or((0, u64::MAX), |old| old.rank);
        if model.has_chosen_expiry {
            let time = minted.iter().find_map(|(_, payload)| match payload.item()?.part {
                Part::Expiry(entry) => Some(entry.time).filter(|time| *time > latest),
                _ => None,
            });
            let why = || (Invariant::LastWriteWins, "a new time to live is older than what its write saw".to_owned());
            rank = (time.ok_or_else(why)?, model.value.as_ref().and_then(|value| value.expires_ms).unwrap_or(u64::MAX));
        }
        let was_endless = rank.1 == u64::MAX || old.is_some_and(|old| old.was_endless);
        self.ttls.push(Ttl { fate: Fate { by, removed_by: 0 }, generation, rank, was_endless });
        Ok(())
    }
}
