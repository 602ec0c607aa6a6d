//! What a read shows of the state of a Redis key.
//!
//! The name of each item begins with its generation, so reaping combines counts only within one.
//! - The generations of the last `life` show together, so two first hits both count. The newest one gives the type.
//! - The newest field of a name hides the others. Where generations end alone, it does so even after it has expired.
//! - The value of a name is its field plus its counts. A field that is no number hides them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use twox_hash::XxHash3_64;

use super::decimal::Decimal;
use super::generation::{Generation, is_fraction};
use super::life::{Expiries, Life, expiries};
use super::{Type, Value, integer, list};
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Dot, Expiry, Item, Kind, Part, Payload, State, put_actor};
use crate::data::map::{Baselines, expiry, items};

/// A state at one time of the wall clock.
#[derive(Debug, Default)]
pub(crate) struct View {
    pub(crate) value: Option<Value>,
    /// The fields and counts that make the value, each with its generation and its name.
    pub(super) shown: BTreeMap<Dot, (Generation, Bytes)>,
    pub(super) expiries: Expiries,
    /// `None` if each generation ends alone.
    pub(super) life: Option<Life>,
    /// The generation that new items join. No other that shows lasts longer.
    pub(super) current: Option<Generation>,
    /// The entry after whose deadline nothing shows; `None` if nothing ever does.
    pub(super) last_expiry: Option<Expiry>,
    /// The latest time in the state.
    pub(super) time: u64,
    /// The numbers in the value that have fractions among their counts.
    decimals: Vec<Bytes>,
}

/// A field or a count that may show.
struct Candidate {
    dot: Dot,
    generation: Generation,
    name: Bytes,
    content: Content,
}

enum Content {
    Field { time: u64, bytes: Bytes },
    Count(i64),
    Fraction(i64),
}

/// All that may show under one name.
#[derive(Default)]
struct Parts {
    field: Option<Bytes>,
    count: Option<i64>,
    fraction: Option<Decimal>,
}

impl View {
    pub(crate) fn of(state: &State, wall_ms: u64) -> View {
        let mut view = View { expiries: expiries(state), ..View::default() };
        let all = view.candidates(state);
        let mut candidates = view.winners(all, wall_ms);
        view.last_expiry = candidates.iter().map(|it| view.expiry_of(it.generation)).max_by_key(|it| it.until_ms);
        candidates.retain(|it| view.expiry_of(it.generation).until_ms > wall_ms);
        let Some(kind) = candidates.iter().map(|it| it.generation).max().map(|newest| newest.kind) else { return view };
        candidates.retain(|it| it.generation.kind == kind);
        let fields = view.show(candidates);
        let generations = view.shown.values().map(|(generation, _)| *generation);
        view.current = generations.max_by_key(|generation| (view.expiry_of(*generation).until_ms, *generation));
        let expires_ms = view.current.and_then(|current| expiry(view.expiry_of(current).until_ms));
        view.value = Some(Value::new(kind, fields, expires_ms));
        view
    }

    /// From when on nothing shows of `state`.
    pub(super) fn lasts_until_ms(state: &State) -> u64 {
        View::of(state, u64::MAX).last_expiry.map_or(0, |last| last.until_ms)
    }

    /// A hash of the dots that show and of the deadline. Writing the same value again gives another one.
    /// The numbers count too, because a baseline changes one without a new dot that shows.
    pub(super) fn version(&self) -> u128 {
        self.value.as_ref().map_or(0, |value| version_of(value, self.shown.keys(), &self.decimals))
    }

    /// The entry that ends a generation. It may be that of another one in its life.
    pub(super) fn expiry_of(&self, generation: Generation) -> Expiry {
        self.life.and_then(|life| life.expiry_of(generation)).unwrap_or_else(|| self.entry_of(generation))
    }

    /// The newest entry of the generation itself.
    pub(super) fn entry_of(&self, generation: Generation) -> Expiry {
        self.expiries.get(&generation).copied().unwrap_or(Expiry::NONE)
    }

    /// Whether this field or count is a part of the value.
    pub(crate) fn shows(&self, dot: Dot) -> bool {
        self.shown.contains_key(&dot)
    }

    /// Finds the last life, and returns its fields and counts.
    fn candidates(&mut self, state: &State) -> Vec<Candidate> {
        let (baselines, mut filled, mut all) = (Baselines::of(state), BTreeSet::new(), Vec::new());
        for (dot, payload, item) in items(state) {
            let content = match (item.part, baselines.share(item)) {
                (Part::Field { time }, _) => {
                    self.time = self.time.max(time);
                    Content::Field { time, bytes: payload.value.clone().unwrap_or_default() }
                }
                (_, Some(amount)) if is_fraction(&item.name) => Content::Fraction(amount),
                (_, Some(amount)) => Content::Count(amount),
                (_, None) => continue,
            };
            let Some((generation, name)) = Generation::split(&item.name) else { continue };
            if filled.insert(generation) {
                self.expiries.entry(generation).or_insert(Expiry::NONE);
            }
            all.push(Candidate { dot, generation, name, content });
        }
        self.time = self.expiries.iter().fold(self.time, |time, (of, entry)| time.max(of.born).max(entry.time));
        self.life = Life::of(&self.expiries, &filled);
        all.retain(|it| self.life.is_none_or(|life| life.expiry_of(it.generation).is_some()));
        all
    }

    /// The newest field of each name, and all counts.
    fn winners(&self, all: Vec<Candidate>, wall_ms: u64) -> Vec<Candidate> {
        let (mut newest, mut winners) = (BTreeMap::new(), Vec::new());
        for candidate in all {
            let Candidate { dot, generation, content: Content::Field { time, .. }, .. } = candidate else {
                winners.push(candidate);
                continue;
            };
            // Ties end as those of expiry entries do, so the `SET` that gives the value also gives the expiry.
            let (place, rank) = ((generation.kind, candidate.name.clone()), (time, self.life.map(|_| generation), dot));
            let competes = !planted(Bug::ExpiredWinnerUnhides) || self.expiry_of(generation).until_ms > wall_ms;
            if competes && newest.get(&place).is_none_or(|(known, _)| rank >= *known) {
                newest.insert(place, (rank, candidate));
            }
        }
        winners.extend(newest.into_values().map(|(_, field)| field));
        winners
    }

    /// Returns the value of each name, and notes what has made it.
    fn show(&mut self, candidates: Vec<Candidate>) -> BTreeMap<Bytes, Bytes> {
        let (mut names, mut texts) = (BTreeMap::<Bytes, Parts>::new(), BTreeSet::new());
        candidates.iter().for_each(|it| names.entry(it.name.clone()).or_default().add(&it.content));
        let value_of = |(name, parts): (Bytes, Parts)| {
            let sum = parts.sum();
            texts.extend((sum.is_none() && parts.has_counts()).then(|| name.clone()));
            self.decimals.extend(parts.fraction.and_then(|_| sum.clone()));
            (name, sum.or(parts.field).unwrap_or_default())
        };
        let fields = names.into_iter().map(value_of).collect();
        let shows = |it: &Candidate| matches!(it.content, Content::Field { .. }) || !texts.contains(&it.name);
        self.shown = candidates.into_iter().filter(shows).map(|it| (it.dot, (it.generation, it.name))).collect();
        fields
    }
}

/// The [`View::version`] of a value that these dots make.
pub(super) fn version_of<'a>(value: &Value, shown: impl ExactSizeIterator<Item = &'a Dot>, decimals: &[Bytes]) -> u128 {
    let mut bytes = BytesMut::with_capacity(8 + 32 * shown.len());
    bytes.put_u64(value.expires_ms.unwrap_or(u64::MAX));
    for dot in shown {
        put_actor(&mut bytes, dot.actor);
        bytes.put_u64(dot.counter);
    }
    value.fields.values().filter_map(|field| integer(field)).for_each(|number| bytes.put_i64(number));
    decimals.iter().for_each(|text| super::put_bytes(&mut bytes, text));
    XxHash3_64::oneshot(&bytes).into()
}

impl Parts {
    fn add(&mut self, content: &Content) {
        match content {
            Content::Field { bytes, .. } => self.field = Some(bytes.clone()),
            Content::Count(amount) => self.count = Some(amount.wrapping_add(self.count.unwrap_or(0))),
            Content::Fraction(amount) => {
                self.fraction = Some(Decimal::new(0, *amount).plus(self.fraction.unwrap_or_default()))
            }
        }
    }

    fn has_counts(&self) -> bool {
        self.count.is_some() || self.fraction.is_some()
    }

    /// `None` if there are no counts, or if the field is no number that they can be added to.
    fn sum(&self) -> Option<Bytes> {
        let field = self.field.as_deref().unwrap_or(b"0");
        let text = match self.fraction {
            None => self.count?.wrapping_add(integer(field)?).to_string(),
            Some(places) => {
                Decimal::parse(field).ok()?.plus(Decimal::new(self.count.unwrap_or(0), 0)).plus(places).to_string()
            }
        };
        Some(text.into())
    }
}

/// An item as people see it who look into a replica: with the name that clients know, and with its expiry.
pub(crate) fn describe(view: &View, payload: &Payload) -> Payload {
    let Some(item) = payload.item() else { return payload.clone() };
    let Some((generation, name)) = Generation::split(&item.name).filter(|_| item.part != Part::Receipt) else {
        return Payload { kind: Kind::Item(Arc::new(Item { name: Bytes::new(), ..*item })), ..payload.clone() };
    };
    let name = if generation.kind == Type::List { list::describe(&name) } else { name };
    let until_ms = if let Part::Expiry(own) = item.part { own.until_ms } else { view.expiry_of(generation).until_ms };
    Payload { expires_ms: expiry(until_ms), kind: Kind::Item(Arc::new(Item { name, ..*item })), ..payload.clone() }
}

/// The number in a count of decimal places, or in its baseline.
pub(crate) fn fraction_in(payload: &Payload) -> Option<String> {
    match payload.item().filter(|item| is_fraction(&item.name))?.part {
        Part::ActorCount(sum) | Part::Baseline(sum) => Some(Decimal::new(0, sum.total).to_string()),
        _ => None,
    }
}
