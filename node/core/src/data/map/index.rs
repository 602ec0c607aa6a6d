//! What a node keeps of a large map beside its pages: the dots of each name, and what has become garbage.
//!
//! The rules of a map concern one name at a time, so an update runs on a *slice* of the state. That has the names which
//! it changes, and a few whose garbage it covers on its way.
//!
//! Invariant: the index depends only on the items, so it can follow any patch.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

use bytes::Bytes;

use super::apply::{check_large_size, limits_for, size_of, write};
use super::{Applied, Author, NameRange, Refusal, Slice, Update};
use crate::base::config::Limits;
use crate::data::applied::ShownRequests;
use crate::data::causality::{Dot, Edited, Pages, Part, Payload, State};

/// About how much memory the index takes for one item, besides its name.
const ITEM_BYTES: usize = 200;
/// An update looks at so many names with garbage of each kind, and at twice as many more as it has changes.
const TIDIED_MIN: usize = 8;
/// A slice has so many names more than a read wants, because other replicas may have removed some.
const SPARE_NAMES: usize = 16;

/// The index of one state.
#[derive(Debug, Default)]
pub(crate) struct Index {
    /// The items by name, each with the time until which it may show. That is 0 for a baseline.
    items: BTreeMap<(Bytes, Dot), u64>,
    /// The names of the items that expire.
    deadlines: BTreeMap<(u64, Dot), Bytes>,
    /// The names with a baseline that no update has looked at since it came.
    untidy: BTreeSet<Bytes>,
    pub(crate) requests: ShownRequests,
    /// How many names have a field or a share, and how long the names of all items are.
    names: usize,
    name_bytes: usize,
}

impl Index {
    /// Indexes a whole state, which takes more than linear time.
    pub(crate) fn of(pages: &Pages) -> Index {
        let mut index = Index::default();
        pages.items().for_each(|(dot, payload)| index.note(dot, &payload, true));
        index
    }

    /// Follows a change of the state.
    pub(crate) fn follow(&mut self, edited: &Edited) {
        edited.items().for_each(|(dot, payload, comes)| self.note(dot, &payload, comes));
    }

    /// About how much memory it takes.
    pub(crate) fn size(&self) -> usize {
        self.name_bytes + ITEM_BYTES * self.items.len() + ITEM_BYTES / 2 * self.deadlines.len()
    }

    /// What the state in `pages` has in `range`, as far as a read at `wall_ms` needs it.
    pub(crate) fn slice(&self, pages: &Pages, range: &NameRange, wall_ms: u64) -> Slice {
        let end = if range.to.is_empty() {
            Unbounded
        } else {
            Excluded((range.to.clone().max(range.from.clone()), Dot::LOWEST))
        };
        let mut items = self.items.range((Included((range.from.clone(), Dot::LOWEST)), end));
        let wanted = if range.limit == 0 { usize::MAX } else { range.limit as usize + 1 + SPARE_NAMES };
        let (mut dots, mut count, mut last, mut cut) = (BTreeSet::new(), 0, None, None);
        while let Some(((name, dot), until_ms)) = if range.is_reverse { items.next_back() } else { items.next() } {
            if count == wanted && last != Some(name) {
                cut = last.cloned();
                break;
            }
            count += usize::from(*until_ms > wall_ms && last.replace(name) != Some(name));
            dots.insert(*dot);
        }
        Slice { hash: pages.hash(), cut, state: pages.slice(dots) }
    }

    /// Applies an update to the state in `pages`, and returns the slice that it has changed. Returns `None` if it needs
    /// the whole state. After a clear, the caller must cover all that lies outside the slice.
    pub(crate) fn apply(
        &mut self,
        pages: &Pages,
        update: &Update,
        author: Author,
        limits: &Limits,
    ) -> Result<Option<(State, Applied)>, Refusal> {
        if *update == Update::Clear && pages.has_counters() {
            return Ok(None);
        }
        let changes = update.changes();
        let tidied = TIDIED_MIN + 2 * changes.len();
        let untidy: Vec<Bytes> = std::iter::from_fn(|| self.untidy.pop_first()).take(tidied).collect();
        let mut expired = self.deadlines.iter().take_while(|((at_ms, _), _)| *at_ms <= author.wall_ms);
        // With one other name, a quota does not take the map for a new one.
        let other = self.items.iter().find(|(_, until_ms)| **until_ms > 0).map(|((name, _), _)| name);
        let names = changes.iter().map(|change| &change.name).chain(&untidy).chain(other);
        let names = names.chain(expired.by_ref().take(tidied).map(|(_, name)| name));
        let before = pages.slice(names.flat_map(|name| self.of_name(name)).map(|(dot, _)| dot).collect());
        let applied = write(&before, update, author)?;
        if let Some(limits) = limits_for(update, limits) {
            let whole = |slice: &State, rest: (usize, usize)| {
                (rest.0 + size_of(slice, author.wall_ms).0 as usize, rest.1 + slice.size())
            };
            let in_slice: BTreeSet<&Bytes> = before.dots().filter_map(|(_, payload)| name_of_value(payload)).collect();
            let rest = (self.names.saturating_sub(in_slice.len()), pages.size().saturating_sub(before.size()));
            match check_large_size(whole(&before, rest), whole(&applied.state, rest), &limits) {
                // Garbage outside the slice has counted too.
                Err(_) if expired.next().is_some() || !self.untidy.is_empty() => return Ok(None),
                checked => checked?,
            }
        }
        Ok(Some((before, applied)))
    }

    fn of_name<'a>(&'a self, name: &'a Bytes) -> impl Iterator<Item = (Dot, u64)> {
        let same = self.items.range((name.clone(), Dot::LOWEST)..).take_while(move |((other, _), _)| other == name);
        same.map(|((_, dot), until_ms)| (*dot, *until_ms))
    }

    /// Notes an item that comes or goes.
    fn note(&mut self, dot: Dot, payload: &Payload, comes: bool) {
        self.requests.note(payload.request, comes);
        let Some(item) = payload.item().filter(|item| item.part != Part::Receipt) else { return };
        // A copy keeps a few bytes from holding on to a whole page.
        let (name, is_value) = (Bytes::copy_from_slice(&item.name), name_of_value(payload).is_some());
        let has_other = |(other, until_ms): (Dot, u64)| other != dot && until_ms > 0;
        let is_alone = is_value && !self.of_name(&name).any(has_other);
        let sign: isize = if comes { 1 } else { -1 };
        self.names = self.names.saturating_add_signed(sign * isize::from(is_alone));
        self.name_bytes = self.name_bytes.saturating_add_signed(sign * name.len().cast_signed());
        if !comes {
            payload.expires_ms.and_then(|at_ms| self.deadlines.remove(&(at_ms, dot)));
            self.items.remove(&(name, dot));
            return;
        }
        self.deadlines.extend(payload.expires_ms.map(|at_ms| ((at_ms, dot), name.clone())));
        self.untidy.extend((!is_value).then(|| name.clone()));
        self.items.insert((name, dot), if is_value { payload.lives_until().max(1) } else { 0 });
    }
}

/// The name of a field or a share.
fn name_of_value(payload: &Payload) -> Option<&Bytes> {
    payload.item().filter(|_| payload.value.is_some()).map(|item| &item.name)
}
