//! What a read shows of a Redis key: its type, its fields and its expiry. Also its forms in exports and between nodes.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};

use super::fields::Fields;
use super::list;
use super::score::score_text;
use crate::base::codec::{Malformed, Reader, put_bytes};
use crate::base::feature::Feature;
use crate::data::map::{Content, Entry};

/// What kind of data a key holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Type {
    /// One field with the empty name.
    String,
    /// Fields with names.
    Hash,
    /// Names, whose fields are empty.
    Set,
    /// Fields, whose names are their positions.
    List,
    /// Names, whose fields are their scores.
    SortedSet,
}

/// What a read shows of a key that exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Value {
    /// Its type.
    pub kind: Type,
    /// There is at least one.
    pub fields: Fields,
    /// When it is gone, in milliseconds since 1970; `None` if it never expires.
    pub expires_ms: Option<u64>,
}

impl Type {
    /// All types.
    pub const ALL: [Type; 5] = [Type::String, Type::Hash, Type::Set, Type::List, Type::SortedSet];

    /// What `TYPE` calls it.
    pub fn name(self) -> &'static str {
        match self {
            Type::String => "string",
            Type::Hash => "hash",
            Type::Set => "set",
            Type::List => "list",
            Type::SortedSet => "zset",
        }
    }

    /// What the nodes must have, if the first release with Redis keys lacked this type.
    pub fn feature(self) -> Option<Feature> {
        matches!(self, Type::List | Type::SortedSet).then_some(Feature::Collections)
    }

    pub(super) fn from_number(number: u8) -> Option<Type> {
        Type::ALL.get(usize::from(number)).copied()
    }
}

impl Value {
    /// One with these names and fields.
    pub fn new(kind: Type, fields: BTreeMap<Bytes, Bytes>, expires_ms: Option<u64>) -> Value {
        Value { kind, fields: Fields::new(kind, fields), expires_ms }
    }

    /// The value whose [`Value::entries`] have these names and fields; `None` if commands could not have made it.
    /// `offset` is the number of entries in earlier parts.
    pub fn imported(kind: Type, entries: Vec<(Bytes, Bytes)>, offset: usize, expires_ms: Option<u64>) -> Option<Value> {
        let (count, stored) = (entries.len(), |(index, (name, field)): (usize, (Bytes, Bytes))| match kind {
            Type::List => name.is_empty().then(|| (list::imported_name(offset + index), field)),
            Type::SortedSet => Some((name, score_text(&field)?)),
            Type::String | Type::Hash | Type::Set => Some((name, field)),
        });
        let value = Value::new(kind, entries.into_iter().enumerate().filter_map(stored).collect(), expires_ms);
        (value.fields.len() == count && value.is_valid()).then_some(value)
    }

    /// Its fields as the other APIs show those of a map. A list has empty names, and a sorted set is in its own order.
    pub fn entries(&self) -> Vec<Entry> {
        let entry = |name, field| Entry { name, content: Content::Value(field), expires_ms: self.expires_ms };
        match self.kind {
            Type::List => self.fields.values().map(|element| entry(Bytes::new(), element.clone())).collect(),
            Type::SortedSet => {
                self.fields.scored().iter().map(|(score, name)| entry(name.clone(), score.text())).collect()
            }
            _ => self.fields.iter().map(|(name, field)| entry(name.clone(), field.clone())).collect(),
        }
    }

    /// The bytes of its names and fields.
    pub fn size(&self) -> usize {
        self.fields.size()
    }

    fn is_valid(&self) -> bool {
        !self.fields.is_empty()
            && match self.kind {
                Type::String => self.fields.keys().all(Bytes::is_empty),
                Type::Hash | Type::SortedSet => true,
                Type::Set => self.fields.values().all(Bytes::is_empty),
                Type::List => self.fields.keys().all(list::is_name),
            }
    }

    pub(super) fn write(value: Option<&Value>, out: &mut BytesMut) {
        out.put_u8(u8::from(value.is_some()));
        let Some(Value { kind, fields, expires_ms }) = value else { return };
        out.put_u8(*kind as u8);
        out.put_u64(expires_ms.unwrap_or(u64::MAX));
        out.put_u32(fields.len() as u32);
        fields.iter().flat_map(|(name, value)| [name, value]).for_each(|bytes| put_bytes(out, bytes));
    }

    pub(super) fn read(r: &mut Reader) -> Result<Option<Value>, Malformed> {
        if !r.flag()? {
            return Ok(None);
        }
        let kind = Type::from_number(r.u8()?).ok_or(Malformed("unknown type of a Redis key"))?;
        let expires_ms = Some(r.u64()?).filter(|at_ms| *at_ms < u64::MAX);
        let fields = (0..r.count(8)?).map(|_| Ok((r.bytes()?, r.bytes()?))).collect::<Result<_, _>>()?;
        let value = Value::new(kind, fields, expires_ms);
        if value.is_valid() { Ok(Some(value)) } else { Err(Malformed("the fields of a Redis key do not fit its type")) }
    }
}
