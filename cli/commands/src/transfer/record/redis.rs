//! Reads the field `redis` of a line, which has the type, the content and the expiry of a key of the Redis API.

use std::cmp::Ordering;
use std::collections::HashSet;

use bytes::Bytes;
use driftkv_proto::v1::entry::What;
use driftkv_proto::v1::{Entry, RedisType};
use serde::Deserialize;
use serde_json::Value;

use super::{either, expiry_ms};
use crate::style;

/// The field as it was written.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `type`, and `value` or `entries`")]
pub struct Redis {
    r#type: TypeName,
    value: Option<String>,
    value_base64: Option<String>,
    entries: Option<Vec<Named>>,
    expires_at_ms: Option<Value>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "camelCase")]
enum TypeName {
    String,
    Hash,
    Set,
    List,
    Zset,
}

/// A field of a hash, a member of a set or a sorted set, or an element of a list.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `name`, `value` or both")]
struct Named {
    name: Option<String>,
    name_base64: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
}

impl Redis {
    /// Returns the type and the entries as a listing has them, so each entry has the expiry of the key.
    ///
    /// Errors: a sentence for the person.
    pub fn parse(self) -> Result<(RedisType, Vec<Entry>), String> {
        let has_value = self.value.is_some() || self.value_base64.is_some();
        let (redis_type, pairs) = match (self.r#type, self.entries) {
            (TypeName::String, None) => {
                (RedisType::String, vec![(Bytes::new(), either("value", self.value, self.value_base64)?)])
            }
            (TypeName::String, Some(_)) => return Err("a string has a `value`, and no `entries`".to_owned()),
            (TypeName::Hash, Some(all)) if !has_value => (RedisType::Hash, pairs(all, Named::field)?),
            (TypeName::Set, Some(all)) if !has_value => (RedisType::Set, pairs(all, Named::member)?),
            (TypeName::List, Some(all)) if !has_value => (RedisType::List, each(all, Named::element)?),
            (TypeName::Zset, Some(all)) if !has_value => (RedisType::SortedSet, by_score(pairs(all, Named::scored)?)),
            _ => return Err("any type but a string has `entries`, and no `value` beside them".to_owned()),
        };
        let expires_at_ms = expiry_ms(self.expires_at_ms)?;
        let entry = |(name, value)| Entry { name, what: Some(What::Value(value)), expires_at_ms };
        Ok((redis_type, pairs.into_iter().map(entry).collect()))
    }
}

impl Named {
    fn field(self) -> Result<(Bytes, Bytes), String> {
        Ok((either("name", self.name, self.name_base64)?, either("value", self.value, self.value_base64)?))
    }

    fn member(self) -> Result<(Bytes, Bytes), String> {
        if self.value.is_some() || self.value_base64.is_some() {
            return Err("a member of a set has only a `name`".to_owned());
        }
        Ok((either("name", self.name, self.name_base64)?, Bytes::new()))
    }

    fn element(self) -> Result<(Bytes, Bytes), String> {
        if self.name.is_some() || self.name_base64.is_some() {
            return Err("an element of a list has only a `value`".to_owned());
        }
        Ok((Bytes::new(), either("value", self.value, self.value_base64)?))
    }

    fn scored(self) -> Result<(Bytes, Bytes), String> {
        let why = "the `value` in a sorted set is the score as text, such as \"1.5\" or \"-inf\"";
        self.field().and_then(|pair| score(&pair.1).map(|_| pair).ok_or_else(|| why.to_owned()))
    }
}

/// All entries, in the order of the file.
fn each(
    all: Vec<Named>,
    mut read: impl FnMut(Named) -> Result<(Bytes, Bytes), String>,
) -> Result<Vec<(Bytes, Bytes)>, String> {
    if all.is_empty() {
        return Err("`entries` needs at least one, because Redis has no empty keys".to_owned());
    }
    all.into_iter()
        .enumerate()
        .map(|(index, named)| read(named).map_err(|why| format!("entries[{index}]: {why}")))
        .collect()
}

/// The names with their values, in the order of the names.
fn pairs(all: Vec<Named>, read: fn(Named) -> Result<(Bytes, Bytes), String>) -> Result<Vec<(Bytes, Bytes)>, String> {
    let mut seen = HashSet::new();
    let mut pairs = each(all, |named| match read(named)? {
        pair if seen.insert(pair.0.clone()) => Ok(pair),
        (name, _) => Err(format!("the name \"{}\" comes twice", style::name(&name))),
    })?;
    pairs.sort();
    Ok(pairs)
}

fn by_score(mut pairs: Vec<(Bytes, Bytes)>) -> Vec<(Bytes, Bytes)> {
    pairs.sort_by(|(_, a), (_, b)| score(a).partial_cmp(&score(b)).unwrap_or(Ordering::Equal));
    pairs
}

/// A node refuses a number that is too large or too near to zero for a float, so the check of a file does too.
fn score(text: &[u8]) -> Option<f64> {
    let text = str::from_utf8(text).ok()?;
    let has_digits = text.split(['e', 'E']).next()?.contains(|digit| ('1'..='9').contains(&digit));
    text.parse().ok().filter(|it: &f64| !it.is_nan() && !(has_digits && (it.is_infinite() || *it == 0.0)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::transfer::record::Record;

    #[test]
    fn each_type_is_written_as_it_was_read() {
        for redis in [
            r#"{"expiresAtMs":7,"type":"string","valueBase64":"AP8="}"#,
            r#"{"type":"string","value":""}"#,
            r#"{"entries":[{"name":"","value":"1"},{"nameBase64":"/w==","value":""}],"type":"hash"}"#,
            r#"{"entries":[{"name":""},{"name":"b"}],"expiresAtMs":9223372036854775807,"type":"set"}"#,
            r#"{"entries":[{"value":"b"},{"value":"b"},{"valueBase64":"/w=="},{"value":""}],"type":"list"}"#,
            r#"{"entries":[{"name":"z","value":"-inf"},{"name":"a","value":"2"},{"name":"b","value":"10"}],"type":"zset"}"#,
        ] {
            let line = format!("{{\"bucket\":\"b\",\"key\":\"k\",\"redis\":{redis}}}\n");
            let (record, mark) = Record::parse(&line).unwrap();
            assert_eq!(record.line(mark), line);
        }
    }

    #[test]
    fn a_wrong_redis_key_is_explained() {
        for (rest, why) in [
            (r#"{"type":"list","entries":[{"name":"a"}]}"#, "entries[0]: an element of a list has only a `value`"),
            (r#"{"type":"zset","entries":[{"name":"a","value":"1e999"}]}"#, "entries[0]: the `value` in a sorted set"),
            (r#"{"type":"stream","entries":[{"name":"a"}]}"#, "redis.type: unknown variant `stream`"),
            (r#"{"value":"v"}"#, "missing field `type`"),
            (r#"{"type":"string"}"#, "redis: exactly one of `value`"),
            (r#"{"type":"string","entries":[]}"#, "no `entries`"),
            (r#"{"type":"hash","value":"v"}"#, "has `entries`"),
            (r#"{"type":"hash","entries":[]}"#, "at least one"),
            (r#"{"type":"hash","entries":[{"name":"a"}]}"#, "entries[0]: exactly one of `value`"),
            (r#"{"type":"hash","entries":[{"name":"a","count":1}]}"#, "unknown field `count`"),
            (r#"{"type":"set","entries":[{"name":"a","value":""}]}"#, "only a `name`"),
            (r#"{"type":"set","entries":[{"name":"a"},{"name":"a"}]}"#, "entries[1]: the name \"a\" comes twice"),
            (r#"{"type":"string","value":"v"},"expiresAtMs":1"#, "belong in that object"),
            (r#"{"type":"string","value":"v"},"entries":[]"#, "belong in that object"),
        ] {
            let complaint = Record::parse(&format!(r#"{{"key":"k","redis":{rest}}}"#)).unwrap_err();
            assert!(complaint.contains(why), "{rest}: {complaint}");
        }
    }
}
