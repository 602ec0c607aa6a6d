//! Compares what a read shows of a Redis key with what its story allows and demands.
//!
//! Each text is written once, and each number is another power of four. So the bytes alone say which writes show,
//! and how often. Source: docs/design.md, Redis keys.

use std::collections::BTreeSet;

use bytes::Bytes;
use driftkv_core::causality::Timestamp;
use driftkv_core::map::Content;
use driftkv_core::redis::{Type, Value};

use super::laws::Generation;
use super::model::number;
use super::story::{Fate, Item, Story, Ttl, Writes};
use crate::invariants::Invariant;
use crate::invariants::values::Broken;

/// A read at one time. It has merged at least the writes in `least`, and at most those in `most`.
#[derive(Clone, Copy, Debug)]
pub(super) struct View<'a> {
    story: &'a Story,
    least: Writes,
    most: Writes,
    pub wall_ms: u64,
    rule: Rule,
}

/// When a time to live was chosen, and its deadline.
type Rank = (u64, u64);

/// How the generations end that a read has merged.
#[derive(Clone, Copy, Debug)]
enum Rule {
    /// Each ends by its own time to live, as in release 0.4.0.
    Apart,
    /// Those from this one on end together, and older ones are over. `None`: all are over.
    Joint(Option<(Generation, Rank)>),
    /// That depends on what it has merged. No generation before this one has items.
    Unknown(Option<Generation>),
}

impl<'a> View<'a> {
    /// The read of a state that has merged exactly these writes.
    pub fn exact(story: &'a Story, seen: Writes, wall_ms: u64) -> View<'a> {
        let view = View { story, least: seen, most: seen, wall_ms, rule: Rule::Apart };
        View { rule: view.exact_rule(), ..view }
    }

    /// A read that has merged these writes, and perhaps any others.
    pub fn at_least(story: &'a Story, least: Writes, wall_ms: u64) -> View<'a> {
        let view = View { story, least, most: Writes::MAX, wall_ms, rule: Rule::Apart };
        View { rule: Rule::Unknown(view.filled().min()), ..view }
    }

    /// The generations that may have items.
    fn filled(&self) -> impl Iterator<Item = Generation> {
        self.story
            .items
            .iter()
            .filter(|item| self.may_have(item.fate))
            .map(|item| self.story.generations[item.generation])
    }

    /// Plays the generations to a single server, in the order of their births.
    fn exact_rule(&self) -> Rule {
        let filled: BTreeSet<Generation> = self.filled().collect();
        let named =
            self.story.generations.iter().enumerate().filter(|(_, it)| filled.first().is_some_and(|first| first <= it));
        let births: BTreeSet<(Generation, Rank)> =
            named.filter_map(|(at, it)| Some((*it, self.own_ttl(at)?))).collect();
        if !births.iter().any(|(generation, _)| generation.is_joint()) {
            return Rule::Apart;
        }
        let mut key: Option<(Generation, Rank)> = None;
        for (generation, own) in births {
            key.take_if(|(_, ttl)| is_over_at(*ttl, generation));
            key.take_if(|(_, ttl)| generation.marks_expiry() && ttl.0 <= own.0);
            key.iter_mut().filter(|(_, ttl)| ttl.0 <= own.0).for_each(|(_, ttl)| *ttl = own);
            key = key.or(filled.contains(&generation).then_some((generation, own)));
        }
        Rule::Joint(key)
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
        let longest_ms = || shown.iter().filter_map(|at| Some(self.ttl(items[*at].generation)?.1)).max();
        if self.least == self.most && until_ms != longest_ms() {
            return Err((
                Invariant::ExpiriesAreKept,
                format!("the key lasts until {until_ms:?}, not {:?}", longest_ms()),
            ));
        }
        Ok(shown)
    }

    /// The time to live that ends a generation in an exact read; `None` if it is over.
    pub fn ttl(&self, generation: usize) -> Option<Rank> {
        match self.rule {
            Rule::Joint(key) => {
                key.filter(|(first, _)| *first <= self.story.generations[generation]).map(|(_, ttl)| ttl)
            }
            Rule::Apart | Rule::Unknown(_) => self.own_ttl(generation),
        }
    }

    /// The time to live of the whole key, if it has only one.
    pub fn joint_ttl(&self) -> Option<Rank> {
        if let Rule::Joint(Some((_, ttl))) = self.rule { Some(ttl) } else { None }
    }

    /// The newest time to live of a generation that the read has for certain.
    fn own_ttl(&self, generation: usize) -> Option<Rank> {
        let ttls = self.story.ttls.iter().filter(|ttl| ttl.generation == generation && self.must_have(ttl.fate));
        ttls.map(|ttl| ttl.rank).max()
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
        } else if self.deadlines(item).into_iter().all(|until_ms| until_ms <= self.wall_ms) {
            Some((Invariant::ExpiriesAreKept, "its time to live is over"))
        } else if self.rivals(item).any(|rival| self.must_have(rival.fate) && self.wins(rival, item) == Some(true)) {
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
            && self.deadlines(item).into_iter().all(|until_ms| until_ms > self.wall_ms)
            && !self.rivals(item).any(|rival| self.may_have(rival.fate) && self.wins(rival, item) != Some(false))
            && !value.is_some_and(is_hidden_by)
    }

    /// The deadlines that may hold for an item. With 0, its generation is over whatever the clock says.
    fn deadlines(&self, item: &Item) -> Vec<u64> {
        let Rule::Unknown(first) = self.rule else { return vec![self.ttl(item.generation).map_or(0, |ttl| ttl.1)] };
        let of = |ttl: &Ttl| self.story.generations[ttl.generation];
        let known = self.story.ttls.iter().filter(|ttl| self.may_have(ttl.fate) && Some(of(ttl)) >= first);
        let (own, newest) = (self.story.generations[item.generation], known.clone().map(of).max());
        let least = self.own_ttl(item.generation).map_or(0, |ttl| ttl.0);
        let possible = known.filter(|ttl| ttl.rank.0 >= least);
        let ends = |ttl: &Ttl| of(ttl).marks_expiry() || newest.is_some_and(|newest| is_over_at(ttl.rank, newest));
        let may_be_over = newest > Some(own) && possible.clone().any(ends);
        possible.map(|ttl| ttl.rank.1).chain(may_be_over.then_some(0)).collect()
    }

    /// The other fields of the same name, if this is a field. No element of a list may hide another.
    fn rivals(&self, item: &Item) -> impl Iterator<Item = &Item> {
        let is_field = |item: &Item| matches!(item.content, Content::Value(_)) && item.kind != Type::List;
        let others = self.story.items.iter().filter(move |other| other.rank != item.rank && is_field(item));
        others.filter(move |other| is_field(other) && other.kind == item.kind && other.name == item.name)
    }

    /// Whether `rival` hides `item`; `None` if that depends on what else the read has merged.
    fn wins(&self, rival: &Item, item: &Item) -> Option<bool> {
        let rank = |it: &Item| (it.rank.0, self.story.generations[it.generation], it.rank.1);
        let (apart, joint) = (rival.rank > item.rank, rank(rival) > rank(item));
        match self.rule {
            Rule::Apart => Some(apart),
            Rule::Joint(_) => Some(joint && self.ttl(rival.generation).is_some()),
            // An older generation may be over.
            Rule::Unknown(_) => (apart == joint && (!joint || rank(rival).1 >= rank(item).1)).then_some(joint),
        }
    }

    /// All members had what was reaped, so its removes hold for every read.
    fn may_have(&self, fate: Fate) -> bool {
        fate.by & self.most != 0 && fate.removed_by & (self.least | self.story.reaped) == 0
    }

    fn must_have(&self, fate: Fate) -> bool {
        fate.by & self.least != 0 && fate.removed_by & (self.most | self.story.reaped) == 0
    }
}

/// Whether a time to live was chosen and has run out before `generation` was born.
fn is_over_at((time, until_ms): Rank, generation: Generation) -> bool {
    time < generation.born() && until_ms <= Timestamp::from_stored(generation.born()).ms
}
