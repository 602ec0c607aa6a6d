//! Compares what a read shows of a Redis key with what its story allows and demands.
//!
//! Each text is written once, and each number is another power of four. So the bytes alone say which writes show,
//! and how often. Source: docs/design.md, Redis keys.

use bytes::Bytes;
use driftkv_core::map::Content;
use driftkv_core::redis::{Type, Value};

use super::model::number;
use super::story::{Fate, Item, Story, Ttl, Writes};
use crate::invariants::Invariant;
use crate::invariants::values::Broken;

/// A read at one time. It has merged at least the writes in `least`, and at most those in `most`.
#[derive(Clone, Copy, Debug)]
pub(super) struct View<'a> {
    pub story: &'a Story,
    pub least: Writes,
    pub most: Writes,
    pub wall_ms: u64,
}

impl<'a> View<'a> {
    /// The read of a state that has merged exactly these writes.
    pub fn exact(story: &'a Story, seen: Writes, wall_ms: u64) -> View<'a> {
        View { story, least: seen, most: seen, wall_ms }
    }

    /// Returns the places of the items that make `value`.
    pub fn check(&self, value: Option<&Value>) -> Result<Vec<usize>, Broken> {
        let mut shown = Vec::new();
        for (kind, (name, field)) in value.iter().flat_map(|it| it.fields.iter().map(|field| (it.kind, field))) {
            shown.extend(self.sources(kind, name, field)?);
        }
        let items = &self.story.items;
        let wrong = shown.iter().find_map(|at| Some((&items[*at], self.why_hidden(&items[*at])?)));
        if let Some((item, (invariant, why))) = wrong {
            return Err((invariant, format!("{:?} shows at {}, but {why}", item.content, self.wall_ms)));
        }
        let is_lost = |(at, item): &(usize, &Item)| !shown.contains(at) && self.must_show(item, value);
        if let Some((_, item)) = items.iter().enumerate().find(is_lost) {
            return Err((Invariant::ChangesStay, format!("{:?} is missing at {}", item.content, self.wall_ms)));
        }
        let until_ms = value.map(|value| value.expires_ms.unwrap_or(u64::MAX));
        let longest_ms = || shown.iter().filter_map(|at| Some(self.ttl(items[*at].generation)?.rank.1)).max();
        if self.least == self.most && until_ms != longest_ms() {
            return Err((
                Invariant::ExpiriesAreKept,
                format!("the key lasts until {until_ms:?}, not {:?}", longest_ms()),
            ));
        }
        Ok(shown)
    }

    /// The newest time to live of a generation that the read has for certain.
    pub fn ttl(&self, generation: usize) -> Option<Ttl> {
        let ttls = self.story.ttls.iter().filter(|ttl| ttl.generation == generation && self.must_have(ttl.fate));
        let newer = |a: Ttl, b: Ttl| Ttl { rank: a.rank.max(b.rank), was_endless: a.was_endless || b.was_endless, ..a };
        ttls.copied().reduce(newer)
    }

    /// The items from which `field` must stem.
    fn sources(&self, kind: Type, name: &Bytes, field: &Bytes) -> Result<Vec<usize>, Broken> {
        let named = self.story.items.iter().enumerate().filter(|(_, item)| item.kind == kind && item.name == name);
        let Some(count) = number(field) else {
            // Only the members of a set are written more than once.
            let same = named.filter(|(_, item)| matches!(&item.content, Content::Value(value) if value == field));
            let likeliest = same.max_by_key(|(_, item)| (self.why_hidden(item).is_none(), item.rank));
            let unwritten = || (Invariant::ChangesStay, format!("nobody has written {field:?}"));
            return likeliest.map(|(at, _)| vec![at]).ok_or_else(unwritten);
        };
        let amount = |item: &Item| match &item.content {
            Content::Value(value) => number(value).unwrap_or(0),
            Content::Count(amount) => *amount,
        };
        let parts = named.filter(|(_, item)| amount(item) & count != 0);
        if count == 0 || parts.clone().map(|(_, item)| amount(item)).sum::<i64>() != count {
            return Err((Invariant::CountedOnce, format!("{count} is no sum of distinct writes")));
        }
        Ok(parts.map(|(at, _)| at).collect())
    }

    /// The promise that forbids an item to show, if any.
    fn why_hidden(&self, item: &Item) -> Option<(Invariant, &'static str)> {
        if !self.may_have(item.fate) {
            Some((Invariant::RemovedForGood, "a write has removed it, or saw it expired or hidden"))
        } else if self.deadlines(item).all(|until_ms| until_ms <= self.wall_ms) {
            Some((Invariant::ExpiriesAreKept, "its time to live is over"))
        } else if self.winners_over(item).any(|winner| self.must_have(winner.fate)) {
            Some((Invariant::LastWriteWins, "a newer field hides it"))
        } else {
            None
        }
    }

    /// Whether an item has no excuse to be missing from `value`. A newer type is one, and so is a text for a count.
    fn must_show(&self, item: &Item, value: Option<&Value>) -> bool {
        let rank = |item: &Item| &self.story.generations[item.generation];
        let is_hidden_by = |value: &Value| {
            if value.kind == item.kind {
                let is_text = value.fields.get(&item.name).is_some_and(|field| number(field).is_none());
                return is_text && matches!(item.content, Content::Count(_));
            }
            let is_newer = |other: &Item| other.kind == value.kind && rank(other) > rank(item);
            self.story.items.iter().any(|other| is_newer(other) && self.why_hidden(other).is_none())
        };
        self.must_have(item.fate)
            && self.deadlines(item).all(|until_ms| until_ms > self.wall_ms)
            && !self.winners_over(item).any(|winner| self.may_have(winner.fate))
            && !value.is_some_and(is_hidden_by)
    }

    /// The deadlines that may hold for an item.
    fn deadlines(&self, item: &Item) -> impl Iterator<Item = u64> {
        let least = self.ttl(item.generation).map(|ttl| ttl.rank);
        let ttls = self.story.ttls.iter().filter(|ttl| ttl.generation == item.generation && self.may_have(ttl.fate));
        ttls.filter(move |ttl| Some(ttl.rank) >= least).map(|ttl| ttl.rank.1)
    }

    fn winners_over(&self, item: &Item) -> impl Iterator<Item = &Item> {
        let is_field = |item: &Item| matches!(item.content, Content::Value(_));
        let newer = self.story.items.iter().filter(move |other| other.rank > item.rank && is_field(item));
        newer.filter(move |other| is_field(other) && other.kind == item.kind && other.name == item.name)
    }

    /// All members had what was reaped, so its removes hold for every read.
    fn may_have(&self, fate: Fate) -> bool {
        fate.by & self.most != 0 && fate.removed_by & (self.least | self.story.reaped) == 0
    }

    fn must_have(&self, fate: Fate) -> bool {
        fate.by & self.least != 0 && fate.removed_by & (self.most | self.story.reaped) == 0
    }
}
