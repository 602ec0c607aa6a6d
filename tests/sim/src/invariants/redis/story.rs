//! The story of one Redis key: the transactions that have written, and what each has added and removed.
//!
//! The model says what a transaction does. Of its items, only the times are read, and the dots and names that break
//! ties. Its expiry entries are recorded as they are stored, once they have passed the checks.
//! States travel whole, so the context of a state says which transactions it has merged.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use driftkv_core::causality::{Dot, Part, Payload, State};
use driftkv_core::map::Content;
use driftkv_core::redis::{self, Step, Type};

use super::laws::{Generation, entries};
use super::model::Model;
use super::require;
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

/// A time to live that was chosen for a generation, copied with one of its items, or left as an end marker.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ttl {
    pub fate: Fate,
    pub dot: Dot,
    pub generation: usize,
    /// When it was chosen, and its deadline. The higher rank wins.
    pub rank: (u64, u64),
}

/// All that has happened to one key.
#[derive(Debug, Default)]
pub(super) struct Story {
    pub items: Vec<Item>,
    pub ttls: Vec<Ttl>,
    /// The rank of each generation. A newer one has a higher rank.
    pub generations: Vec<Generation>,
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
    pub fn ran(
        &mut self,
        steps: &[Step],
        (before, after): (&State, &State),
        minted: &Minted,
        wall_ms: u64,
    ) -> Result<Written, Broken> {
        let (saw, found) = (self.seen_by(before), redis::read(before, false, wall_ms).value);
        let view = View::exact(self, saw, wall_ms);
        let shown = view.check(found.as_ref())?;
        let name_of =
            |(_, it): &(Dot, &Payload)| Some((it.value.clone()?, trace::client_name(&it.item()?.name).to_vec().into()));
        let model = Model::run_as_stored(found, steps, wall_ms, minted.iter().filter_map(name_of).collect());
        require(!model.is_idle(), Invariant::ChangesStay, || "a transaction without edits has written".to_owned())?;
        let by = (1 as Writes).checked_shl(self.write_count).expect("clients send few enough writes");
        let kept = |at: &usize| !model.is_cleared && !model.removed.contains(&self.items[*at].name);
        let kept: Vec<usize> = shown.iter().copied().filter(kept).collect();
        let generations = || shown.iter().map(|at| self.items[*at].generation);
        let current = generations().max_by_key(|at| (view.ttl(*at).map(|rank| rank.1), self.generations[*at]));
        let (old, expired) = (current.and_then(|at| view.ttl(at)), view.joint_ttl().filter(|_| shown.is_empty()));
        let times = shown.iter().map(|at| self.items[*at].rank.0);
        let latest = times.chain(generations().filter_map(|at| Some(view.ttl(at)?.0))).max().unwrap_or(0);

        let is_joint = view.joint_ttl().is_some();
        for (_, item) in
            self.items.iter_mut().enumerate().filter(|(at, it)| it.fate.by & saw != 0 && !kept.contains(at))
        {
            item.fate.removed_by |= by;
        }
        let joined = self.add_items(&model, current.filter(|_| !model.is_cleared), (by, latest), minted)?;
        self.add_ttls(after, (saw, by), minted);
        self.write_count += 1;
        self.merged.extend(minted.last().map(|(dot, _)| (*dot, saw | by)));
        let is_new = joined.is_some() && joined != current;
        let inherited =
            if is_new { Some((entries(before).map(|it| it.1.time + 1).max().unwrap_or(0), u64::MAX)) } else { old };
        self.check_ttls(&model, (by, latest), joined, inherited)?;
        if is_new && joined.is_some_and(|at| self.generations[at].is_joint()) {
            check_markers(after, expired)?;
        }
        let is_as_told = !is_joint || redis::read(after, false, wall_ms).value == model.value;
        require(is_as_told, Invariant::ExpiriesAreKept, || format!("the write should leave {:?}", model.value))?;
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
                self.generations.push(Generation::of(&item.name));
            }
            let (fate, name, content) = (Fate { by, removed_by: 0 }, name.clone(), content.clone());
            self.items.push(Item { fate, generation, kind: value.kind, name, content, rank });
        }
        Ok(Some(generation))
    }

    /// Records the expiry entries that a write has covered, and those that it has minted.
    fn add_ttls(&mut self, after: &State, (saw, by): (Writes, Writes), minted: &Minted) {
        for ttl in self.ttls.iter_mut().filter(|ttl| ttl.fate.by & saw != 0 && !after.shows(ttl.dot)) {
            ttl.fate.removed_by |= by;
        }
        for (dot, item) in minted.iter().filter_map(|(dot, payload)| Some((*dot, payload.item()?))) {
            let Part::Expiry(entry) = item.part else { continue };
            let name = Generation::of(&item.name);
            let generation = self.generations.iter().rposition(|known| *known == name).unwrap_or_else(|| {
                self.generations.push(name);
                self.generations.len() - 1
            });
            self.ttls.push(Ttl {
                fate: Fate { by, removed_by: 0 },
                dot,
                generation,
                rank: (entry.time, entry.until_ms),
            });
        }
    }

    /// A write stores the time to live that it has chosen. Otherwise its items travel with the `inherited` one.
    fn check_ttls(
        &self,
        model: &Model,
        (by, latest): (Writes, u64),
        joined: Option<usize>,
        inherited: Option<(u64, u64)>,
    ) -> Result<(), Broken> {
        let mut own = self.ttls.iter().filter(|ttl| ttl.fate.by == by && joined.is_none_or(|at| at == ttl.generation));
        if model.has_chosen_expiry {
            let until_ms = model.value.as_ref().and_then(|value| value.expires_ms).unwrap_or(u64::MAX);
            let is_stored = own.any(|ttl| ttl.rank.0 > latest && ttl.rank.1 == until_ms);
            return require(is_stored, Invariant::LastWriteWins, || {
                "a new time to live is older than what its write saw".to_owned()
            });
        }
        let is_stored = joined.is_none() || own.any(|ttl| Some(ttl.rank) == inherited);
        require(is_stored, Invariant::ExpiriesAreKept, || format!("new items travel without {inherited:?}"))
    }
}

/// A key that begins anew remembers the time to live by which it has `expired`, and has at most two end markers.
fn check_markers(after: &State, expired: Option<(u64, u64)>) -> Result<(), Broken> {
    let is_marked =
        |(time, _)| entries(after).any(|(generation, entry)| generation.marks_expiry() && entry.time >= time);
    require(expired.is_none_or(is_marked), Invariant::ExpiriesAreKept, || "an expiry is forgotten".to_owned())?;
    let joint: BTreeSet<Generation> =
        entries(after).map(|(generation, _)| generation).filter(|it| it.is_joint()).collect();
    require(joint.len() <= 3, Invariant::RecordsStaySmall, || format!("{} generations keep an expiry", joint.len()))
}
