//! What the first owner keeps of a large key beside its pages: the value that reads show, and the dots of each name.
//!
//! A transaction runs on that value, and `apply` then writes its edits into a *slice* of the state. The slice has the
//! touched names, the expiry entries, the receipts, and one other member of each generation, which keeps that
//! generation's expiry alive.
//!
//! Invariant: a write takes a slice only if all fields and counts of the state show. Otherwise it must cover some that
//! it has not touched. So must a delete, which also needs the whole state if it has to leave baselines.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use twox_hash::XxHash3_64;

use super::apply::apply;
use super::generation::Generation;
use super::horizon::{birth_of, without_evicted};
use super::{Context, Interrupt, Ran, Transaction, Value, View};
use crate::base::feature::Feature;
use crate::base::planted::{Bug, planted};
use crate::data::applied::ShownRequests;
use crate::data::causality::{Dot, Edited, Pages, Part, Payload, State};
use crate::data::map::{Author, items};

/// About how much memory the indexes take for one name, besides its bytes.
const NAME_BYTES: usize = 320;

/// Whether an item is a baseline, the hash of its name, and its dot. So the items that show come first.
type Named = (bool, u64, Dot);

/// The index of one state.
#[derive(Debug)]
pub(crate) struct Index {
    value: Option<Value>,
    named: BTreeMap<Generation, BTreeSet<Named>>,
    pub(crate) requests: ShownRequests,
    /// The latest time in the state.
    time: u64,
    /// Whether all fields and counts show.
    is_clean: bool,
    /// The times of the wall clock at which reads show `value`.
    valid_ms: Range<u64>,
    /// The same for horizons. These are the one under which it was made, and all that evict nothing more.
    horizons: Range<u64>,
}

impl Index {
    /// Indexes a whole state, which takes more than linear time.
    pub(crate) fn of(state: &State, wall_ms: u64, horizon: u64) -> Index {
        let view = View::of(&without_evicted(state, horizon), wall_ms);
        let mut index = Index {
            value: None,
            named: BTreeMap::new(),
            requests: ShownRequests::default(),
            time: view.time,
            is_clean: shows_all(state, &view) || planted(Bug::CleanAfterMerge),
            valid_ms: wall_ms..first_deadline_ms(&view),
            horizons: horizons_of(state, horizon),
        };
        state.dots().for_each(|(dot, payload)| index.note(dot, payload, true));
        Index { value: view.value, ..index }
    }

    /// Whether reads still show its value.
    pub(crate) fn holds(&self, wall_ms: u64, horizon: u64) -> bool {
        (self.valid_ms.contains(&wall_ms) || planted(Bug::CleanAfterExpiry)) && self.horizons.contains(&horizon)
    }

    /// What reads show.
    pub(crate) fn value(&self) -> Option<&Value> {
        self.value.as_ref()
    }

    /// About how much memory it takes.
    pub(crate) fn size(&self) -> usize {
        self.value.as_ref().map_or(0, Value::size) + NAME_BYTES * self.named.values().map(BTreeSet::len).sum::<usize>()
    }

    /// Runs a transaction on the state in `pages`, and returns the slice that it has changed. Returns `None` if it needs
    /// the whole state.
    pub(crate) fn run(
        &self,
        pages: &Pages,
        transaction: &Transaction,
        author: Author,
        context: Context,
    ) -> Result<Option<(State, Ran)>, Interrupt> {
        let size = if self.is_clean { pages.size() } else { 0 };
        let (draft, ran) = transaction.draft(self.value(), (pages.top(author.actor), size), author, context)?;
        if draft.edits.is_empty() {
            return Ok(Some((State::default(), ran)));
        }
        if !self.is_clean || self.value.is_none() || (draft.edits.is_cleared && pages.has_counters()) {
            return Ok(None);
        }
        let before = pages.slice(self.dots_of_slice(draft.edits.names.keys()));
        let mut view = View::of(&without_evicted(&before, context.horizon), author.wall_ms);
        view.time = view.time.max(self.time).max(context.horizon);
        let state = apply(&before, &view, &draft, author, (context.holder_without)(Feature::JointExpiry).is_none());
        Ok(Some((before, Ran { state, ..ran })))
    }

    /// Follows a change that has led to `pages`. Returns `None` if it cannot, because something is hidden.
    pub(crate) fn follow(mut self, pages: &Pages, edited: &Edited, wall_ms: u64) -> Option<Index> {
        edited.items().for_each(|(dot, payload, comes)| self.note(dot, &payload, comes));
        let names: BTreeSet<Bytes> = edited.items().filter_map(|(_, payload, _)| Some(named(&payload)?.1)).collect();
        let slice = pages.slice(self.dots_of_slice(names.iter()));
        let view = View::of(&without_evicted(&slice, self.horizons.start), wall_ms);
        let is_clean = self.is_clean && (shows_all(&slice, &view) || planted(Bug::CleanAfterMerge));
        let both = self.value.as_mut().zip(view.value.as_ref());
        let (value, shown) = both.filter(|(value, shown)| is_clean && value.kind == shown.kind)?;
        for name in names {
            match shown.fields.get(&name) {
                // Copies keep a few bytes from holding on to a whole page.
                Some(field) => value.fields.insert(Bytes::copy_from_slice(&name), Bytes::copy_from_slice(field)),
                None => value.fields.remove(&name),
            };
        }
        (value.expires_ms, self.time) = (shown.expires_ms, view.time.max(self.time));
        self.valid_ms.end = first_deadline_ms(&view);
        self.horizons.end = self.horizons.end.min(horizons_of(&slice, self.horizons.start).end);
        Some(self)
    }

    fn dots_of_slice<'a>(&self, names: impl Iterator<Item = &'a Bytes>) -> BTreeSet<Dot> {
        let touched: BTreeSet<u64> = names.map(|name| XxHash3_64::oneshot(name)).collect();
        let other =
            |named: &BTreeSet<Named>| named.iter().map(|(_, hash, _)| *hash).find(|hash| !touched.contains(hash));
        let others = self.named.values().filter(|_| !planted(Bug::NoOtherMember)).filter_map(other);
        let mut dots = BTreeSet::new();
        for hash in others.chain(touched.iter().copied()) {
            for (named, is_baseline) in self.named.values().flat_map(|named| [(named, false), (named, true)]) {
                let same = named
                    .range((is_baseline, hash, Dot::LOWEST)..)
                    .take_while(|it| (it.0, it.1) == (is_baseline, hash));
                dots.extend(same.map(|(.., dot)| *dot));
            }
        }
        dots
    }

    /// Notes an item that comes or goes.
    fn note(&mut self, dot: Dot, payload: &Payload, comes: bool) {
        self.requests.note(payload.request, comes);
        let Some((generation, name)) = named(payload) else { return };
        let is_baseline = payload.item().is_some_and(|item| matches!(item.part, Part::Baseline(_)));
        let entry = (is_baseline, XxHash3_64::oneshot(&name), dot);
        let named = self.named.entry(generation).or_default();
        if comes {
            named.insert(entry);
        } else if named.remove(&entry) && named.is_empty() {
            self.named.remove(&generation);
        }
    }
}

fn shows_all(state: &State, view: &View) -> bool {
    items(state).all(|(dot, _, item)| !matches!(item.part, Part::Field { .. } | Part::ActorCount(_)) || view.shows(dot))
}

/// When the first of the generations ends that show.
fn first_deadline_ms(view: &View) -> u64 {
    let generations: BTreeSet<Generation> = view.shown.values().map(|(generation, _)| *generation).collect();
    generations.into_iter().map(|generation| view.expiry_of(generation).until_ms).min().unwrap_or(u64::MAX)
}

/// The horizons from `horizon` on that evict nothing more of `state`.
fn horizons_of(state: &State, horizon: u64) -> Range<u64> {
    let oldest = items(state).filter_map(|(.., item)| birth_of(item)).min().unwrap_or(0);
    horizon..oldest.max(horizon).saturating_add(1)
}

/// The generation and the name of an item that belongs to a member.
fn named(payload: &Payload) -> Option<(Generation, Bytes)> {
    Generation::split(&payload.item().filter(|item| !matches!(item.part, Part::Expiry(_) | Part::Receipt))?.name)
}
