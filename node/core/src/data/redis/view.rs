//! What a read shows of the state of a Redis key.
//!
//! The name of each item begins with its generation, so reaping combines counts only within one.
//! - An item shows until the deadline in the newest expiry entry of its generation.
//! - The newest field of a name hides the others, even after it has expired. Otherwise a loser would return.
//! - Concurrent generations show together, so two first hits both count. The newest one gives the type.
//! - The value of a name is its field plus its counts. A field that is no number hides them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use twox_hash::XxHash3_64;

use super::{Type, Value, integer};
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Dot, Expiry, Item, Kind, Part, Payload, State, put_actor};
use crate::data::map::{Baselines, expiry, items};

/// One life of a key. `SET` begins one, and so does any write that finds no key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Generation {
    /// The time of its first write, as fields have it.
    pub(super) born: u64,
    /// The hash of its first dot.
    pub(super) id: u64,
    pub(super) kind: Type,
}

/// A state at one time of the wall clock.
#[derive(Debug, Default)]
pub(crate) struct View {
    pub(crate) value: Option<Value>,
    /// The fields and counts that make the value, each with its generation and its name.
    pub(super) shown: BTreeMap<Dot, (Generation, Bytes)>,
    /// The expiry entry that counts for each generation.
    pub(super) expiries: BTreeMap<Generation, Expiry>,
    /// The generation that new items join. It lasts longest, and gives the key its time to live.
    pub(super) current: Option<Generation>,
    /// From when on nothing shows.
    pub(super) lasts_until_ms: u64,
    /// The latest time in the state.
    pub(super) time: u64,
}

/// A field or a count that shows unless it has expired, or is of another type.
struct Candidate {
    dot: Dot,
    generation: Generation,
    name: Bytes,
    /// The bytes of a field, or else the amount of a count.
    content: Result<Bytes, i64>,
}

impl Generation {
    const BYTES: usize = 17;

    /// The generation of an item, and the name that clients know.
    pub(super) fn split(name: &Bytes) -> Option<(Generation, Bytes)> {
        let (born, rest) = name.split_first_chunk()?;
        let (id, rest) = rest.split_first_chunk()?;
        let (born, id, kind) = (u64::from_be_bytes(*born), u64::from_be_bytes(*id), Type::from_number(*rest.first()?)?);
        Some((Generation { born, id, kind }, name.slice(Generation::BYTES..)))
    }

    /// What the items of `name` are called in this generation. Its expiry entry has the empty name.
    pub(super) fn qualify(self, name: &[u8]) -> Bytes {
        let mut out = BytesMut::with_capacity(Generation::BYTES + name.len());
        out.put_u64(self.born);
        out.put_u64(self.id);
        out.put_u8(self.kind as u8);
        out.put_slice(name);
        out.freeze()
    }
}

impl View {
    pub(crate) fn of(state: &State, wall_ms: u64) -> View {
        let mut view = View::default();
        view.read_expiries(state);
        let mut candidates = view.candidates(state, wall_ms);
        view.lasts_until_ms = candidates.iter().map(|it| view.expiry_of(it.generation).until_ms).max().unwrap_or(0);
        candidates.retain(|it| view.expiry_of(it.generation).until_ms > wall_ms);
        let Some(kind) = candidates.iter().map(|it| it.generation).max().map(|newest| newest.kind) else { return view };
        let mut fields: BTreeMap<Bytes, Bytes> = BTreeMap::new();
        for Candidate { dot, generation, name, content } in
            candidates.into_iter().filter(|it| it.generation.kind == kind)
        {
            let value = content.or_else(|amount| {
                let count = fields.get(&name).map_or(Some(0), |field| integer(field)).ok_or(())?;
                Ok::<_, ()>(count.wrapping_add(amount).to_string().into())
            });
            if let Ok(value) = value {
                fields.insert(name.clone(), value);
                view.shown.insert(dot, (generation, name));
            }
        }
        let generations = view.shown.values().map(|(generation, _)| *generation);
        view.current = generations.max_by_key(|generation| (view.expiry_of(*generation).until_ms, *generation));
        let expires_ms = view.current.and_then(|current| expiry(view.expiry_of(current).until_ms));
        view.value = Some(Value { kind, fields, expires_ms });
        view
    }

    /// A hash of the dots that show and of the deadline. Writing the same value again gives another one.
    /// The numbers count too, because a baseline changes one without a new dot that shows.
    pub(super) fn version(&self) -> u128 {
        let Some(value) = &self.value else { return 0 };
        let mut bytes = BytesMut::with_capacity(8 + 32 * self.shown.len());
        bytes.put_u64(value.expires_ms.unwrap_or(u64::MAX));
        for dot in self.shown.keys() {
            put_actor(&mut bytes, dot.actor);
            bytes.put_u64(dot.counter);
        }
        value.fields.values().filter_map(|field| integer(field)).for_each(|number| bytes.put_i64(number));
        XxHash3_64::oneshot(&bytes).into()
    }

    pub(super) fn expiry_of(&self, generation: Generation) -> Expiry {
        self.expiries.get(&generation).copied().unwrap_or(Expiry::NONE)
    }

    /// Whether this field or count is a part of the value.
    pub(crate) fn shows(&self, dot: Dot) -> bool {
        self.shown.contains_key(&dot)
    }

    fn read_expiries(&mut self, state: &State) {
        let rank = |it: &Expiry| (if planted(Bug::LongestTtlWins) { 0 } else { it.time }, it.until_ms);
        for (_, _, item) in items(state) {
            let (Part::Expiry(found), Some((generation, _))) = (item.part, Generation::split(&item.name)) else {
                continue;
            };
            let known = self.expiries.entry(generation).or_insert(found);
            let was_endless = known.was_endless || found.was_endless;
            *known = Expiry { was_endless, ..std::cmp::max_by_key(*known, found, rank) };
            self.time = self.time.max(found.time).max(generation.born);
        }
    }

    /// The newest field of each name, and then all counts.
    fn candidates(&mut self, state: &State, wall_ms: u64) -> Vec<Candidate> {
        let (baselines, mut newest, mut counts) = (Baselines::of(state), BTreeMap::new(), Vec::new());
        for (dot, payload, item) in items(state) {
            let Some((generation, name)) = Generation::split(&item.name) else { continue };
            if let Some(amount) = baselines.share(item) {
                counts.push(Candidate { dot, generation, name, content: Err(amount) });
            } else if let Part::Field { time } = item.part {
                self.time = self.time.max(time);
                let competes = !planted(Bug::ExpiredWinnerUnhides) || self.expiry_of(generation).until_ms > wall_ms;
                let place = (generation.kind, name.clone());
                // Dots come in their order, so the later one wins a tie.
                if competes && newest.get(&place).is_none_or(|(known, _)| time >= *known) {
                    let content = Ok(payload.value.clone().unwrap_or_default());
                    newest.insert(place, (time, Candidate { dot, generation, name, content }));
                }
            }
        }
        newest.into_values().map(|(_, field)| field).chain(counts).collect()
    }
}

/// An item as people see it who look into a replica: with the name that clients know, and with its expiry.
pub(crate) fn describe(view: &View, payload: &Payload) -> Payload {
    let named = payload.item().and_then(|item| Some((item, Generation::split(&item.name)?)));
    let Some((item, (generation, name))) = named.filter(|(item, _)| item.part != Part::Receipt) else {
        return payload.clone();
    };
    let until_ms = if let Part::Expiry(own) = item.part { own.until_ms } else { view.expiry_of(generation).until_ms };
    Payload { expires_ms: expiry(until_ms), kind: Kind::Item(Arc::new(Item { name, ..*item })), ..payload.clone() }
}
