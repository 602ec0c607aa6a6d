//! One state of a key as people and programs read it, and the names of its writers.
//! A writer is a node in one epoch. Its name is that of the node, and later epochs of the same node are numbered:
//! `demo-1`, `demo-1#2`. A dot adds the counter: `demo-1#2:3`.
//!
//! Invariant: within one inspection, a name means the same writer at all nodes.

use std::collections::BTreeMap;

use driftkv_json::{Entry, RedisTypeName, encoding};
use driftkv_proto::v1::{self, HeldState, HeldWrite, Layout};
use serde::Serialize;

/// What a record or a hint knows of a key.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Held {
    /// 16 hexadecimal digits. Equal states have equal hashes.
    pub hash: String,
    /// The version vector: the newest write of each writer that is known.
    pub vector: Vec<Dot>,
    /// The writes that no later write has replaced.
    pub writes: Vec<Write>,
    /// Of a map or a Redis key: what a read of this state shows.
    pub entries: Vec<Entry>,
    /// Of a Redis key: the type that a read of this state shows, if it finds the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redis_type: Option<RedisTypeName>,
    /// Whether a list, or the value of an entry, is longer than shown.
    pub is_cut: bool,
}

/// The name of one write. It is serialised as its text, such as `demo-1:3`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub struct Dot {
    /// The name of its writer.
    pub writer: String,
    /// 1 for the first write of this writer to this key.
    pub counter: u64,
}

/// One write that is still held.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Write {
    /// Its name.
    pub dot: Dot,
    /// `value` or `tombstone`. In a map: `field`, `tally`, `baseline`, `doubt`, `receipt` or `map`.
    /// A Redis key has the kinds of a map, `expiry`, and `fraction` and `removed`, whose values are decimal places.
    pub kind: String,
    /// The name of the field or counter, if it is text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// That name in base64, if it is not text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name_base64: Option<String>,
    /// The first 1,024 bytes of a value or field, if they are text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// Those bytes in base64, if they are not text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The whole length of a value or field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_bytes: Option<u64>,
    /// The amount of a tally, baseline or doubt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<i64>,
    /// When it expires, in milliseconds since 1970. Missing: never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at_ms: Option<u64>,
    /// Whether the value is longer than shown.
    pub is_cut: bool,
    /// Whether it has expired.
    pub is_expired: bool,
    /// Whether reads leave it out, because a later write wins.
    pub is_hidden: bool,
}

/// A node in one epoch.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Writer {
    /// What dots call it.
    pub name: String,
    /// The name of the node. One that is no member any more is `former-` and the start of its incarnation.
    pub node: String,
    /// The start of the node in which the epoch began, from 1 on.
    pub boot: u32,
}

/// An incarnation, and the boot and the number of an epoch. Later epochs of a node sort later.
type Actor = (u64, u32, u64);

/// All writers that any node has shown.
pub(super) struct Writers<'a> {
    layout: &'a Layout,
    /// The highest counter of each.
    tops: BTreeMap<Actor, u64>,
}

impl Held {
    pub(super) fn new(state: &HeldState, writers: &Writers) -> Held {
        let mut vector: Vec<Dot> = state.vector.iter().map(|dot| writers.dot(dot)).collect();
        let mut writes: Vec<Write> = state.writes.iter().map(|write| Write::new(write, writers)).collect();
        vector.sort();
        writes.sort_by(|a, b| a.dot.cmp(&b.dot));
        let entries = state.entries.iter().map(Entry::new).collect();
        let redis_type = RedisTypeName::of(state.redis_type());
        Held { hash: format!("{:016x}", state.hash), vector, writes, entries, redis_type, is_cut: state.is_cut }
    }
}

impl std::fmt::Display for Dot {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}:{}", self.writer, self.counter)
    }
}

impl Serialize for Dot {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl Write {
    fn new(write: &HeldWrite, writers: &Writers) -> Write {
        let kind = write.kind.as_str();
        let (has_value, has_amount) = (
            matches!(kind, "value" | "field" | "fraction" | "removed"),
            matches!(kind, "tally" | "baseline" | "doubt"),
        );
        let is_cut = has_value && (write.value.len() as u64) < write.value_bytes;
        let (name, name_base64) =
            if has_amount || (has_value && kind != "value") { spelt(&write.name, false) } else { (None, None) };
        let (value, value_base64) = if has_value { spelt(&write.value, is_cut) } else { (None, None) };
        Write {
            dot: writers.dot(&write.dot.unwrap_or_default()),
            kind: kind.to_owned(),
            name,
            name_base64,
            value,
            value_base64,
            value_bytes: has_value.then_some(write.value_bytes),
            amount: has_amount.then_some(write.amount),
            expires_at_ms: Some(write.expires_at_ms).filter(|at_ms| *at_ms > 0),
            is_cut,
            is_expired: write.is_expired,
            is_hidden: write.is_hidden,
        }
    }
}

impl<'a> Writers<'a> {
    pub(super) fn new(layout: &'a Layout, states: impl Iterator<Item = &'a HeldState>) -> Writers<'a> {
        let mut tops = BTreeMap::new();
        for state in states {
            for dot in state.vector.iter().chain(state.writes.iter().flat_map(|write| &write.dot)) {
                let top = tops.entry(actor(dot)).or_default();
                *top = dot.counter.max(*top);
            }
        }
        Writers { layout, tops }
    }

    /// The name of the node with this incarnation.
    pub(super) fn node(&self, incarnation: u64) -> String {
        let member = self.layout.members.iter().find(|member| member.incarnation == incarnation);
        member.map_or_else(|| format!("former-{:06x}", incarnation >> 40), |member| member.name.clone())
    }

    /// The newest write of each writer that `record` does not know. Nothing can be said of a vector that was cut.
    pub(super) fn unknown_to(&self, record: Option<&HeldState>) -> Vec<Dot> {
        let vector = record.map_or(&[][..], |state| &state.vector);
        if record.is_some_and(|state| state.is_cut) && vector.len() >= LIST_MAX {
            return Vec::new();
        }
        let known: BTreeMap<Actor, u64> = vector.iter().map(|dot| (actor(dot), dot.counter)).collect();
        let unknown = self.tops.iter().filter(|(actor, top)| known.get(actor).copied().unwrap_or(0) < **top);
        let mut dots: Vec<Dot> = unknown.map(|(actor, top)| Dot { writer: self.name(*actor), counter: *top }).collect();
        dots.sort();
        dots
    }

    pub(super) fn listed(&self) -> Vec<Writer> {
        let writer = |actor: &Actor| Writer { name: self.name(*actor), node: self.node(actor.0), boot: actor.1 };
        let mut writers: Vec<Writer> = self.tops.keys().map(writer).collect();
        writers.sort_by(|a, b| a.node.cmp(&b.node));
        writers
    }

    fn dot(&self, dot: &v1::Dot) -> Dot {
        Dot { writer: self.name(actor(dot)), counter: dot.counter }
    }

    fn name(&self, actor: Actor) -> String {
        match self.tops.range((actor.0, 0, 0)..actor).count() {
            0 => self.node(actor.0),
            earlier => format!("{}#{}", self.node(actor.0), earlier + 1),
        }
    }
}

/// The most elements that a node sends of a list.
const LIST_MAX: usize = 200;

fn actor(dot: &v1::Dot) -> Actor {
    (dot.incarnation, dot.epoch_boot, dot.epoch_number)
}

/// The bytes as text, or else in base64. Text that `is_cut` may end within a character.
fn spelt(bytes: &[u8], is_cut: bool) -> (Option<String>, Option<String>) {
    let length = match std::str::from_utf8(bytes) {
        Ok(text) => text.len(),
        Err(error) if is_cut && error.error_len().is_none() => error.valid_up_to(),
        Err(_) => return (None, Some(encoding::of_bytes(bytes))),
    };
    (bytes.get(..length).map(|text| String::from_utf8_lossy(text).into_owned()), None)
}
