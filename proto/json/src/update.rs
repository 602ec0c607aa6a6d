//! Reads the update of a map from JSON.
//! Invariant: reading stops at the first change too many, because a change takes far more memory than text.
//! Not here: the limits of names, amounts and sizes, which core checks.

use std::fmt;
use std::marker::PhantomData;

use bytes::Bytes;
use driftkv_proto::v1::{self, change::What};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::encoding;

const CHANGES_MAX: usize = 1_000;

/// Changes of a map that take effect together.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Update {
    /// Each is for another name.
    #[serde(deserialize_with = "few")]
    #[cfg_attr(feature = "schema", schemars(length(min = 1, max = CHANGES_MAX)))]
    changes: Vec<Change>,
}

/// What an update does to one name. It has `name` or `nameBase64`, and one of the other fields.
/// A field that is null counts as missing.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct Change {
    /// The name as text. That of a lone counter is empty.
    name: Option<String>,
    /// The name in base64.
    name_base64: Option<String>,
    /// Replaces the field with this text.
    put: Option<String>,
    /// Replaces the field with these bytes in base64.
    put_base64: Option<String>,
    /// Adds this to the counter. The amount and the count stay within 2^53 on either side of 0.
    add: Option<i64>,
    /// Removes the field and the counter. It must be true.
    remove: Option<bool>,
}

impl Update {
    /// The changes in `text`.
    ///
    /// Errors: a sentence that says what is wrong and where.
    pub fn parse(text: &[u8]) -> Result<Vec<v1::Change>, String> {
        let Object(Update { changes }) = serde_json::from_slice(text).map_err(|error| error.to_string())?;
        let read = |(index, change): (usize, Change)| change.read().map_err(|why| format!("changes[{index}]: {why}"));
        changes.into_iter().enumerate().map(read).collect()
    }
}

impl Change {
    fn read(self) -> Result<v1::Change, String> {
        let name = bytes("name", self.name, self.name_base64)?.ok_or("it needs `name` or `nameBase64`")?;
        let what = match (bytes("put", self.put, self.put_base64)?, self.add, self.remove) {
            (Some(value), None, None) => What::Put(value),
            (None, Some(amount), None) => What::Add(amount),
            (None, None, Some(true)) => What::Remove(true),
            _ => return Err("it needs exactly one of `put`, `putBase64`, `add` and `\"remove\": true`".to_owned()),
        };
        Ok(v1::Change { name, what: Some(what) })
    }
}

fn bytes(field: &str, text: Option<String>, base64: Option<String>) -> Result<Option<Bytes>, String> {
    match (text, base64) {
        (Some(_), Some(_)) => Err(format!("it has both `{field}` and `{field}Base64`")),
        (None, Some(word)) => encoding::to_bytes(&word).map(Some).map_err(|_| format!("`{field}Base64` is not base64")),
        (text, None) => Ok(text.map(Bytes::from)),
    }
}

fn few<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Change>, D::Error> {
    struct Few;
    impl<'de> Visitor<'de> for Few {
        type Value = Vec<Change>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a list of changes")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<Change>, A::Error> {
            let mut changes = Vec::new();
            while let Some(Object(change)) = list.next_element()? {
                if changes.len() == CHANGES_MAX {
                    return Err(Error::custom(format!("there are more than {CHANGES_MAX} changes")));
                }
                changes.push(change);
            }
            Ok(changes)
        }
    }
    from.deserialize_seq(Few)
}

/// A struct that must be written as an object. Serde alone would also take a list of its fields.
struct Object<T>(T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Fields<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for Fields<T> {
            type Value = T;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<T, A::Error> {
                T::deserialize(MapAccessDeserializer::new(fields))
            }
        }
        from.deserialize_map(Fields(PhantomData)).map(Object)
    }
}
