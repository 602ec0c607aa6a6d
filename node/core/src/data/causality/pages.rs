//! A large state in the form in which a node keeps and changes it. See `docs/design.md`, Large keys.
//!
//! Its items lie in *pages*, each with consecutive live dots of one actor in their canonical bytes. So a change rewrites
//! only the pages of its dots, and the whole encoding is the pages in their order. A clone shares all pages.
//!
//! Invariant: the hash is a sum over the items and the top counters, and equals that of the whole state.
//! Not here: what a change is (`patch`), and which of these a node keeps in memory (`shared/paged`).

mod summary;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use twox_hash::XxHash3_64;

use super::{Actor, Context, Dot, Entry, LARGE_VERSION, Outline, Payload, State, put_actor, read_actor};
use crate::base::codec::{Malformed, Reader};
use crate::base::planted::{Bug, planted};
use crate::base::ranked::Ranked;
use crate::base::store::{PageChanges, PageName};
use summary::Summary;

/// A state that is marked as large.
#[derive(Clone, Debug)]
pub(crate) struct Pages {
    writers: BTreeMap<Actor, Writer>,
    pages: Ranked<Page>,
    /// A page takes no further item beyond this size.
    page_bytes: usize,
    /// The sum of the hashes of the items, and their size.
    sum: u64,
    bytes: usize,
    summary: Summary,
    /// All clones share this, so it shows whether one still lives.
    pub(crate) lineage: Arc<()>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Writer {
    top: u64,
    /// How many of its dots live.
    count: u32,
}

#[derive(Clone, Debug)]
struct Page {
    first: Dot,
    bytes: Bytes,
}

/// One item of a page.
struct Parsed {
    counter: u64,
    payload: Payload,
    /// Both, as the page has them.
    bytes: Bytes,
}

/// What a change has done.
#[derive(Debug, Default)]
pub(crate) struct Edited {
    pub(crate) changes: PageChanges,
    /// The pages that it has covered without a look at their items.
    dropped: Vec<Page>,
    /// The other items that it has covered, and those that it has added.
    covered: Vec<(Dot, Payload)>,
    pub(crate) added: Vec<(Dot, Payload)>,
}

impl Edited {
    /// All items that it has covered.
    pub(crate) fn covered(&self) -> impl Iterator<Item = (Dot, Payload)> {
        self.dropped.iter().flat_map(Page::items).chain(self.covered.iter().cloned())
    }

    /// Each item that has come or gone, and whether it was added.
    pub(crate) fn items(&self) -> impl Iterator<Item = (Dot, Payload, bool)> {
        let covered = self.covered().map(|(dot, payload)| (dot, payload, false));
        covered.chain(self.added.iter().map(|(dot, payload)| (*dot, payload.clone(), true)))
    }

    /// Whether it has covered most of the state.
    pub(crate) fn has_dropped_most(&self) -> bool {
        !self.dropped.is_empty()
    }
}

impl Pages {
    /// Those of a state that knows nothing.
    pub(crate) fn new(page_bytes: usize) -> Pages {
        let (writers, pages, summary, lineage) = Default::default();
        Pages { writers, pages, page_bytes, sum: 0, bytes: 0, summary, lineage }
    }

    /// Reads what [`Pages::write_head`] and the changes have stored. The caller must compare the hash.
    pub(crate) fn read(head: Bytes, stored: Vec<(PageName, Bytes)>, page_bytes: usize) -> Result<Pages, Malformed> {
        let mut all = Pages::new(page_bytes);
        all.writers =
            Pages::read_head(head)?.into_iter().map(|(actor, top, _)| (actor, Writer { top, count: 0 })).collect();
        let read = |(name, bytes): (PageName, Bytes)| {
            let mut r = Reader::new(Bytes::copy_from_slice(&name));
            let page = Page { first: Dot { actor: read_actor(&mut r)?, counter: r.u64()? }, bytes };
            page.parse().try_for_each(|item| item.map(|item| all.count(page.first.actor, &item, 1)))?;
            Ok(page)
        };
        let pages = stored.into_iter().map(read).collect::<Result<_, Malformed>>()?;
        Ok(Pages { pages, ..all })
    }

    /// Appends the canonical encoding without its items.
    pub(crate) fn write_head(&self, out: &mut BytesMut) {
        out.put_u8(LARGE_VERSION);
        out.put_u32(self.writers.len() as u32);
        for (actor, Writer { top, count }) in &self.writers {
            put_actor(out, *actor);
            out.put_u64(*top);
            out.put_u32(*count);
        }
    }

    /// Each actor in such a head, with its top counter and the number of its items.
    pub(crate) fn read_head(head: Bytes) -> Result<Vec<(Actor, u64, u32)>, Malformed> {
        let mut r = Reader::new(head);
        r.u8()?;
        (0..r.count(32)?).map(|_| Ok((read_actor(&mut r)?, r.u64()?, r.u32()?))).collect()
    }

    /// All pages, in their order.
    pub(crate) fn stored(&self) -> Vec<(PageName, Bytes)> {
        self.pages.iter().map(|page| (name_of(page.first), page.bytes.clone())).collect()
    }

    pub(crate) fn hash(&self) -> u64 {
        let tops = self.writers.iter().map(|(actor, writer)| top_hash(seed_of(*actor), writer.top));
        if self.writers.is_empty() { 0 } else { tops.fold(self.sum, u64::wrapping_add).max(1) }
    }

    /// The length of the canonical encoding.
    pub(crate) fn size(&self) -> usize {
        5 + 32 * self.writers.len() + self.bytes
    }

    pub(crate) fn top(&self, actor: Actor) -> u64 {
        self.writers.get(&actor).map_or(0, |writer| writer.top)
    }

    pub(crate) fn context(&self) -> Context {
        Context(self.writers.iter().map(|(actor, writer)| (*actor, writer.top)).collect())
    }

    /// The whole state. This takes linear time.
    pub(crate) fn state(&self) -> State {
        self.with_items(self.items())
    }

    /// The top counters with the expiry entries, the receipts, and those of `dots` that live. Such a *slice* seems to have
    /// covered all other items, so it must never be stored, sent or merged.
    pub(crate) fn slice(&self, dots: BTreeSet<Dot>) -> State {
        let mut items = self.summary.nameless.clone();
        let ranks: BTreeSet<usize> =
            dots.iter().filter_map(|dot| self.ranks(dot.actor, dot.counter, dot.counter).next()).collect();
        for page in ranks.into_iter().filter_map(|rank| self.pages.get(rank)) {
            items.extend(page.items().filter(|(dot, _)| dots.contains(dot)));
        }
        items.sort_by_key(|(dot, _)| *dot);
        self.with_items(items.into_iter())
    }

    /// All items, in the order of their dots.
    pub(crate) fn items(&self) -> impl Iterator<Item = (Dot, Payload)> {
        self.pages.iter().flat_map(Page::items)
    }

    fn with_items(&self, items: impl Iterator<Item = (Dot, Payload)>) -> State {
        let mut actors: BTreeMap<Actor, Entry> =
            self.writers.iter().map(|(actor, writer)| (*actor, Entry { top: writer.top, dots: Vec::new() })).collect();
        items.for_each(|(dot, payload)| actors.entry(dot.actor).or_default().dots.push((dot.counter, payload)));
        State { is_large: !actors.is_empty(), actors }
    }

    /// If most pages lie wholly within these ranges, as after a delete, drops them and counts the others anew.
    pub(super) fn drop_most(&mut self, ranges: impl Iterator<Item = (Actor, u64, u64)>, edited: &mut Edited) {
        let touched =
            ranges.filter(|(_, first, last)| first < last).map(|(of, first, last)| self.ranks(of, first, last));
        let inner = BTreeSet::from_iter(touched.flat_map(|ranks| ranks.start + 1..ranks.end.saturating_sub(1)));
        if 2 * inner.len() <= self.pages.len() {
            return;
        }
        self.writers.values_mut().for_each(|writer| writer.count = 0);
        (self.sum, self.bytes, self.summary) = Default::default();
        for (rank, page) in std::mem::take(&mut self.pages).iter().enumerate() {
            if inner.contains(&rank) {
                edited.changes.pages.insert(name_of(page.first), None);
                edited.dropped.push(page.clone());
            } else {
                page.parse().flatten().for_each(|item| self.count(page.first.actor, &item, 1));
                self.pages.insert(self.pages.len(), page.clone());
            }
        }
    }

    /// Covers the dots of `actor` in these ranges, which are in order.
    pub(super) fn cover(&mut self, actor: Actor, ranges: &[(u64, u64)], edited: &mut Edited) {
        let is_covered =
            |counter| ranges.get(ranges.partition_point(|(_, last)| *last < counter)).is_some_and(|it| it.0 <= counter);
        let ranks: BTreeSet<usize> = ranges.iter().flat_map(|(first, last)| self.ranks(actor, *first, *last)).collect();
        // Order: from the end, because a rewrite moves the later pages.
        for rank in ranks.into_iter().rev() {
            let items = self.pages.get(rank).into_iter().flat_map(|page| page.parse().flatten());
            let (gone, mut kept): (Vec<Parsed>, Vec<Parsed>) = items.partition(|item| is_covered(item.counter));
            if gone.is_empty() {
                continue;
            }
            for item in gone {
                self.count(actor, &item, -1);
                edited.covered.push((Dot { actor, counter: item.counter }, item.payload));
            }
            let bytes: usize = kept.iter().map(|item| item.bytes.len()).sum();
            let fits =
                |next: &&Page| next.first.actor == actor && bytes > 0 && bytes + next.bytes.len() <= self.page_bytes;
            let next = self.pages.get(rank + 1).filter(fits);
            kept.extend(next.into_iter().flat_map(|next| next.parse().flatten()));
            self.rewrite(actor, rank..rank + 1 + usize::from(next.is_some()), kept, edited);
        }
    }

    /// Raises the top counter of `actor`, and adds items that lie beyond the old one.
    pub(super) fn append<'a>(
        &mut self,
        (actor, top): (Actor, u64),
        items: impl Iterator<Item = &'a (u64, Payload)>,
        edited: &mut Edited,
    ) {
        let writer = self.writers.entry(actor).or_default();
        writer.top = writer.top.max(top);
        let mut new = Vec::new();
        for (counter, payload) in items {
            let mut bytes = BytesMut::with_capacity(payload.size());
            bytes.put_u64(*counter);
            payload.write(&mut bytes);
            // Reading it back detaches the payload from the message that has brought it.
            new.extend(Page { first: Dot { actor, counter: *counter }, bytes: bytes.freeze() }.parse().flatten());
        }
        let Some(first_bytes) = new.first().map(|item| item.bytes.len()) else { return };
        new.iter().for_each(|item| self.count(actor, item, 1));
        edited.added.extend(new.iter().map(|item| (Dot { actor, counter: item.counter }, item.payload.clone())));
        let end = self.pages.partition_point(|page| page.first.actor <= actor);
        let has_room = |last: &&Page| last.first.actor == actor && last.bytes.len() + first_bytes <= self.page_bytes;
        let last = end.checked_sub(1).and_then(|rank| self.pages.get(rank)).filter(has_room);
        let items = last.into_iter().flat_map(|last| last.parse().flatten()).chain(new).collect();
        self.rewrite(actor, end - usize::from(last.is_some())..end, items, edited);
    }

    /// Drops the actors that `is_kept` does not accept, with their items.
    pub(super) fn retain_writers(&mut self, is_kept: impl Fn(Actor) -> bool, edited: &mut Edited) {
        for actor in Vec::from_iter(self.writers.keys().copied().filter(|actor| !is_kept(*actor))) {
            self.cover(actor, &[(0, u64::MAX)], edited);
            self.writers.remove(&actor);
        }
    }

    /// The ranks of the pages that may have dots of `actor` from `first` to `last`.
    fn ranks(&self, actor: Actor, first: u64, last: u64) -> Range<usize> {
        let after = |counter| self.pages.partition_point(|page| page.first <= Dot { actor, counter });
        let start = after(first);
        let has_first = |rank: &usize| self.pages.get(*rank).is_some_and(|page| page.first.actor == actor);
        start.checked_sub(1).filter(has_first).unwrap_or(start)..after(last)
    }

    /// Replaces the pages with these ranks by ones with these items.
    fn rewrite(&mut self, actor: Actor, ranks: Range<usize>, items: Vec<Parsed>, edited: &mut Edited) {
        for old in ranks.clone().filter_map(|_| self.pages.remove(ranks.start)) {
            edited.changes.pages.insert(name_of(old.first), None);
        }
        let (mut items, mut rank) = (items.into_iter().peekable(), ranks.start);
        while let Some(Parsed { counter, bytes, .. }) = items.next() {
            let (mut page, mut last) = (bytes.to_vec(), counter);
            // A dot that was minted twice must not name two pages.
            while let Some(next) =
                items.next_if(|it| page.len() + it.bytes.len() <= self.page_bytes || it.counter == last)
            {
                page.extend_from_slice(&next.bytes);
                last = next.counter;
            }
            let page = Page { first: Dot { actor, counter }, bytes: page.into_boxed_slice().into() };
            edited.changes.pages.insert(name_of(page.first), Some(page.bytes.clone()));
            self.pages.insert(rank, page);
            rank += 1;
        }
    }

    /// Counts an item that comes, or one that goes if `sign` is -1.
    fn count(&mut self, actor: Actor, item: &Parsed, sign: i32) {
        let hash = XxHash3_64::oneshot_with_seed(seed_of(actor), &item.bytes);
        self.sum = if sign > 0 { self.sum.wrapping_add(hash) } else { self.sum.wrapping_sub(hash) };
        self.bytes = self.bytes.saturating_add_signed(sign as isize * item.bytes.len().cast_signed());
        let writer = self.writers.entry(actor).or_default();
        writer.count = writer.count.saturating_add_signed(sign);
        self.summary.count(Dot { actor, counter: item.counter }, &item.payload, sign);
    }
}

impl Page {
    /// Its items. Only a page that was just read from a disk can have an error.
    fn parse(&self) -> impl Iterator<Item = Result<Parsed, Malformed>> + use<> {
        let mut rest = self.bytes.clone();
        std::iter::from_fn(move || {
            let all = Some(std::mem::take(&mut rest)).filter(|all| !all.is_empty())?;
            let mut r = Reader::new(all.clone());
            let read = r.u64().and_then(|counter| Ok((counter, Payload::read(&mut r)?)));
            Some(read.map(|(counter, payload)| {
                rest = r.rest();
                Parsed { counter, payload, bytes: all.slice(..all.len() - rest.len()) }
            }))
        })
    }

    fn items(&self) -> impl Iterator<Item = (Dot, Payload)> + use<> {
        let actor = self.first.actor;
        self.parse().flatten().map(move |item| (Dot { actor, counter: item.counter }, item.payload))
    }
}

/// The sum that is the hash of a large state, from its canonical encoding; `None` if that is malformed.
pub(super) fn sum_of(mut state: &[u8]) -> Option<u64> {
    let (rest, mut sum) = (&mut state, 0u64);
    rest.split_off(..1)?;
    for _ in 0..rest.try_get_u32().ok()? {
        let (seed, mut outline) = (XxHash3_64::oneshot(rest.split_off(..20)?), Outline::default());
        sum = sum.wrapping_add(top_hash(seed, rest.try_get_u64().ok()?));
        for _ in 0..rest.try_get_u32().ok()? {
            let item = *rest;
            outline.count_dot(rest)?;
            sum = sum.wrapping_add(XxHash3_64::oneshot_with_seed(seed, item.get(..item.len() - rest.len())?));
        }
    }
    rest.is_empty().then_some(sum)
}

fn top_hash(seed: u64, top: u64) -> u64 {
    if planted(Bug::HashWithoutTops) { 0 } else { XxHash3_64::oneshot_with_seed(seed, &top.to_be_bytes()) }
}

fn seed_of(actor: Actor) -> u64 {
    XxHash3_64::oneshot(name_of(Dot { actor, counter: 0 }).split_at(20).0)
}

/// The name of the page that begins with `first`. Its first 20 bytes are those of the actor in a state.
fn name_of(Dot { actor, counter }: Dot) -> PageName {
    let mut name = PageName::default();
    let mut out = name.as_mut_slice();
    out.put_u64(actor.incarnation.0);
    out.put_u32(actor.epoch.boot);
    out.put_u64(actor.epoch.number);
    out.put_u64(counter);
    name
}
