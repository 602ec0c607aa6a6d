//! A *patch* brings a replica to where the merge of a whole large state would bring it. See `docs/design.md`, Large keys.
//!
//! - A *short patch* has the changes of one write, and fits only the state that has the hash of its base.
//! - A *full patch* has the items beyond the receiver's vector, and all gaps. It fits any state that still has that vector.
//! - A *probe* has only a hash and a vector, and fits only that very state. Any other receiver asks for a full patch.
//!
//! `4 (u8) | hash (u64) | 0 (u8), base hash (u64) or 1 (u8), vector | news (bytes) | count (u32) | gaps of each actor`
//!
//! Invariant: applying a patch that fits equals merging its sender's state.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};

use super::{Actor, Context, Dot, Edited, Entry, Pages, Payload, State, put_actor, read_actor, state_hash};
use crate::base::codec::{Malformed, Reader, put_bytes};
use crate::base::planted::{Bug, planted};

/// The first byte, which no state has.
const VERSION: u8 = 4;

/// The ranges of covered counters of each actor, in their order.
type Gaps = BTreeMap<Actor, Vec<(u64, u64)>>;

/// One of the three kinds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Patch {
    /// The hash of the sender's state.
    pub hash: u64,
    base: Base,
    /// Top counters and new items. Unlike in a whole state, a dot that is missing here need not be covered.
    pub news: State,
    gaps: Gaps,
}

/// What the receiver must have.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Base {
    Hash(u64),
    Vector(Context),
}

impl Patch {
    /// Whether these bytes, which a message has in the place of a state, are a patch.
    pub fn is_one(bytes: &[u8]) -> bool {
        bytes.first() == Some(&VERSION)
    }

    /// The hash of the state that these bytes are, or of the one whose patch they are.
    pub(crate) fn hash_behind(bytes: &[u8]) -> u64 {
        match bytes.split_first() {
            Some((&VERSION, rest)) => rest.first_chunk().map_or(0, |hash| u64::from_be_bytes(*hash)),
            _ => state_hash(bytes),
        }
    }

    /// The short patch of a write that has turned the slice `before` of `pages` into `after`. Also applies it.
    pub(crate) fn of_write(pages: &mut Pages, before: &State, after: &State) -> (Patch, Edited) {
        let mut patch = Patch { hash: 0, base: Base::Hash(pages.hash()), news: State::default(), gaps: Gaps::new() };
        for (actor, entry) in after.actors.iter().filter(|(actor, entry)| entry.top > before.top(**actor)) {
            let dots = entry.dots.iter().filter(|(counter, _)| *counter > before.top(*actor)).cloned().collect();
            patch.news.actors.insert(*actor, Entry { top: entry.top, dots });
        }
        for (Dot { actor, counter }, _) in before.dots().filter(|(dot, _)| !after.shows(*dot)) {
            let ranges = patch.gaps.entry(actor).or_default();
            match ranges.last_mut() {
                Some((_, last)) if *last + 1 >= counter => *last = counter,
                _ => ranges.push((counter, counter)),
            }
        }
        let edited = patch.apply(pages);
        (Patch { hash: pages.hash(), ..patch }, edited)
    }

    /// The same for a write that leaves nothing but `after`.
    pub(crate) fn of_replacement(pages: &mut Pages, after: &State) -> (Patch, Edited) {
        let items = after.dots().map(|(dot, payload)| (dot, payload.clone()));
        let patch =
            Patch { base: Base::Hash(pages.hash()), ..Patch::beyond(&after.context(), items, &pages.context()) };
        let edited = patch.apply(pages);
        (Patch { hash: pages.hash(), ..patch }, edited)
    }

    /// The probe for a state with this hash and this vector.
    pub(crate) fn probe(hash: u64, vector: &Context) -> Patch {
        let mut news = State::default();
        news.cover(vector);
        Patch { hash, base: Base::Hash(hash), news, gaps: Gaps::new() }
    }

    /// The same probe, which names one item of the write that it is for.
    pub(crate) fn naming(mut self, dot: Dot, payload: Payload) -> Patch {
        self.news.actors.entry(dot.actor).or_default().dots.push((dot.counter, payload));
        self
    }

    /// The full patch of `pages` for a replica that has `vector`. This takes linear time.
    pub(crate) fn full(pages: &Pages, vector: &Context) -> Patch {
        let mut patch = Patch::beyond(&pages.context(), pages.items(), vector);
        if planted(Bug::OnlyNewGaps) {
            let is_new = |actor, (_, last): &(u64, u64)| !vector.covers(Dot { actor, counter: *last });
            patch.gaps.iter_mut().for_each(|(actor, ranges)| ranges.retain(|range| is_new(*actor, range)));
        }
        Patch { hash: pages.hash(), ..patch }
    }

    fn beyond(tops: &Context, items: impl Iterator<Item = (Dot, Payload)>, vector: &Context) -> Patch {
        let (mut news, mut gaps, mut passed) = (State::default(), Gaps::new(), BTreeMap::<Actor, u64>::new());
        news.cover(tops);
        let mut pass = |Dot { actor, counter }: Dot| {
            let first = std::mem::replace(passed.entry(actor).or_default(), counter).saturating_add(1);
            gaps.entry(actor).or_default().extend((first < counter).then(|| (first, counter - 1)));
        };
        for (dot, payload) in items {
            pass(dot);
            news.actors
                .entry(dot.actor)
                .or_default()
                .dots
                .extend((!vector.covers(dot)).then_some((dot.counter, payload)));
        }
        tops.0.iter().for_each(|(actor, top)| pass(Dot { actor: *actor, counter: top.saturating_add(1) }));
        let base = vector.0.iter().filter_map(|(actor, top)| Some((*actor, *top.min(tops.0.get(actor)?))));
        Patch { hash: 0, base: Base::Vector(Context(base.collect())), news, gaps }
    }

    /// Whether it may be applied to `pages`.
    pub(crate) fn fits(&self, pages: &Pages) -> bool {
        let is_next = |(actor, entry): (&Actor, &Entry)| {
            entry.dots.first().is_some_and(|(first, _)| pages.top(*actor) + 1 == *first)
        };
        match &self.base {
            Base::Hash(base) if *base == pages.hash() => true,
            Base::Hash(base) if planted(Bug::ShortPatchUnchecked) => *base != self.hash,
            Base::Hash(_) => planted(Bug::ShortPatchByVector) && self.news.actors.iter().all(is_next),
            Base::Vector(vector) => pages.context().reaches(vector) || planted(Bug::VectorNotChecked),
        }
    }

    /// Applies it to pages that it fits.
    pub(crate) fn apply(&self, pages: &mut Pages) -> Edited {
        let mut edited = Edited::default();
        let ranges = self.gaps.iter().flat_map(|(actor, ranges)| ranges.iter().map(|it| (*actor, it.0, it.1)));
        pages.drop_most(ranges, &mut edited);
        self.gaps.iter().for_each(|(actor, ranges)| pages.cover(*actor, ranges, &mut edited));
        for (actor, entry) in &self.news.actors {
            let known = if planted(Bug::KnownItemsAdded) { 0 } else { pages.top(*actor) };
            pages.append((*actor, entry.top), entry.dots.iter().filter(|(counter, _)| *counter > known), &mut edited);
        }
        edited
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u8(VERSION);
        out.put_u64(self.hash);
        out.put_u8(matches!(self.base, Base::Vector(_)).into());
        match &self.base {
            Base::Hash(hash) => out.put_u64(*hash),
            Base::Vector(vector) => vector.write(&mut out),
        }
        put_bytes(&mut out, &self.news.encode());
        out.put_u32(self.gaps.len() as u32);
        for (actor, ranges) in &self.gaps {
            put_actor(&mut out, *actor);
            out.put_u32(ranges.len() as u32);
            let mut passed = 0;
            for end in ranges.iter().flat_map(|(first, last)| [*first, *last]) {
                put_varint(&mut out, end - std::mem::replace(&mut passed, end));
            }
        }
        out.freeze()
    }

    /// Reads an encoding.
    pub fn decode(bytes: Bytes) -> Result<Patch, Malformed> {
        let mut r = Reader::new(bytes);
        if r.u8()? != VERSION {
            return Err(Malformed("unknown version of a patch"));
        }
        let (hash, is_full) = (r.u64()?, r.flag()?);
        let base = if is_full { Base::Vector(Context::read(&mut r)?) } else { Base::Hash(r.u64()?) };
        let (news, mut gaps) = (State::decode(r.bytes()?)?, Gaps::new());
        for _ in 0..r.count(24)? {
            let (actor, count, mut passed) = (read_actor(&mut r)?, r.count(2)?, 0u64);
            let mut end = || {
                passed = passed.checked_add(read_varint(&mut r)?).ok_or(Malformed("a gap beyond all counters"))?;
                Ok(passed)
            };
            gaps.insert(actor, (0..count).map(|_| Ok((end()?, end()?))).collect::<Result<_, Malformed>>()?);
        }
        r.end()?;
        Ok(Patch { hash, base, news, gaps })
    }
}

impl Pages {
    /// Makes these the pages of `state`, whose hash is `hash`. Pages whose items stay are not written again.
    pub(crate) fn replace(&mut self, state: &State, hash: u64, page_bytes: usize) -> Edited {
        let tops = Context(state.actors.iter().map(|(actor, entry)| (*actor, entry.top)).collect());
        let patch = |vector: &Context| Patch::beyond(&tops, state.dots().map(|(dot, it)| (dot, it.clone())), vector);
        let mut edited = patch(&self.context()).apply(self);
        self.retain_writers(|actor| tops.0.contains_key(&actor), &mut edited);
        if self.hash() != hash {
            // The state has not grown out of the old one.
            *self = Pages::new(page_bytes);
            edited = patch(&Context::default()).apply(self);
            edited.changes.is_anew = true;
        }
        edited
    }
}

/// Gaps are short and near to each other, so most of their distances take one byte.
fn put_varint(out: &mut BytesMut, mut number: u64) {
    while number >= 0x80 {
        out.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    out.put_u8(number as u8);
}

fn read_varint(r: &mut Reader) -> Result<u64, Malformed> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = r.u8()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(number);
        }
    }
    Err(Malformed("a number of more than 64 bits"))
}
