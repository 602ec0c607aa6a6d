//! One line of an export: a key with all its values, as JSON with the field names of `get -o json`.
//! The line of a map has `entries` instead, as `map get -o json` has, and that of a Redis key has `redis`.
//! People may also write a single value beside its key, without `siblings`.
//! Invariant: a line is read back as the same bytes. Unknown fields are refused, because a misspelt `bucket`
//! would put the key somewhere else.

mod redis;

use std::collections::HashSet;

use bytes::Bytes;
use driftkv_admin::RecordKind;
use driftkv_json::ExportLine;
use driftkv_proto::BUCKET_DEFAULT;
use driftkv_proto::v1::entry::What;
use driftkv_proto::v1::{Entry, ListedKey, RedisType};
use serde::Deserialize;
use serde_json::Value;

use super::marks::{Mark, whole_number};
use crate::key::Key;
use crate::maps::entry;
use crate::{style, token};
use redis::Redis;

/// How much of a complaint is shown. It may quote a whole value.
const COMPLAINT_CHARS_MAX: usize = 300;

/// A key with its values, with its map, or of the Redis API. Exactly one of the two lists is empty.
#[derive(Debug, PartialEq)]
pub struct Record {
    /// The key and its bucket.
    pub key: Key,
    /// Its siblings, each with its expiry in milliseconds since 1970, or 0.
    pub values: Vec<(Bytes, u64)>,
    /// The fields and counters of its map, or the entries of the Redis key.
    pub entries: Vec<Entry>,
    /// Unspecified, unless it is a Redis key.
    pub redis_type: RedisType,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Line {
    bucket: Option<String>,
    key: Option<String>,
    key_base64: Option<String>,
    siblings: Option<Vec<Sibling>>,
    entries: Option<Vec<Named>>,
    redis: Option<Redis>,
    value: Option<String>,
    value_base64: Option<String>,
    expires_at_ms: Option<Value>,
    export: Option<Mark>,
}

#[derive(Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `value` or `valueBase64`")]
struct Sibling {
    value: Option<String>,
    value_base64: Option<String>,
    expires_at_ms: Option<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `name`, and `value` or `count`")]
struct Named {
    name: Option<String>,
    name_base64: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
    count: Option<Value>,
    expires_at_ms: Option<Value>,
}

impl From<ListedKey> for Record {
    fn from(listed: ListedKey) -> Record {
        let (redis_type, ListedKey { bucket, key, values, expires_at_ms, entries, .. }) = (listed.redis_type(), listed);
        let mut values: Vec<_> =
            values.into_iter().zip(expires_at_ms.into_iter().chain(std::iter::repeat(0))).collect();
        // Equal data gives equal files, whichever nodes wrote it.
        values.sort();
        Record { key: Key { bucket, bytes: key }, values, entries, redis_type }
    }
}

impl Record {
    /// Which record of its key it is.
    pub fn kind(&self) -> RecordKind {
        RecordKind::of(!self.entries.is_empty(), self.redis_type != RedisType::Unspecified)
    }

    /// The expiry of each value, field and counter.
    pub fn expiries(&mut self) -> impl Iterator<Item = &mut u64> {
        let of_values = self.values.iter_mut().map(|(_, at_ms)| at_ms);
        of_values.chain(self.entries.iter_mut().map(|entry| &mut entry.expires_at_ms))
    }

    /// The line, with its end.
    pub fn line(&self, mark: Mark) -> String {
        let (key, Mark { is_first, key_count }) = (self.key.for_programs(), mark);
        let Record { values, entries, redis_type, .. } = self;
        ExportLine { key, values, entries, redis_type: *redis_type, is_first, key_count }.text()
    }

    /// Reads one JSON object.
    ///
    /// Errors: a sentence for the person.
    pub fn parse(text: &str) -> Result<(Record, Mark), String> {
        let line = serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(text));
        let Line { bucket, key, key_base64, siblings, entries, redis, value, value_base64, expires_at_ms, export } =
            line.map_err(|error| complaint(&error))?;
        let single = Sibling { value, value_base64, expires_at_ms };
        let siblings = match siblings {
            None if redis.is_some() && entries.is_none() && single == Sibling::default() => Vec::new(),
            _ if redis.is_some() => {
                return Err("with `redis`, the content and the expiry belong in that object".to_owned());
            }
            None if entries.is_some() && single == Sibling::default() => Vec::new(),
            _ if entries.is_some() => {
                return Err("with `entries`, each value and its expiry belong in that list".to_owned());
            }
            None => vec![single],
            Some(siblings) if siblings.is_empty() => return Err("`siblings` needs at least one value".to_owned()),
            Some(siblings) if single == Sibling::default() => siblings,
            Some(_) => return Err("with `siblings`, each value and its expiry belong in that list".to_owned()),
        };
        let bucket = bucket.filter(|name| !name.is_empty()).unwrap_or_else(|| BUCKET_DEFAULT.to_owned());
        let key = Key { bucket, bytes: either("key", key, key_base64)? };
        let values = siblings.into_iter().map(|sibling| {
            Ok((either("value", sibling.value, sibling.value_base64)?, expiry_ms(sibling.expires_at_ms)?))
        });
        let (redis_type, entries) = match redis {
            Some(redis) => redis.parse().map_err(|why| format!("redis: {why}"))?,
            None => (RedisType::Unspecified, entries.map(parse_entries).transpose()?.unwrap_or_default()),
        };
        Ok((
            Record { key, values: values.collect::<Result<_, String>>()?, entries, redis_type },
            export.unwrap_or_default(),
        ))
    }
}

fn parse_entries(all: Vec<Named>) -> Result<Vec<Entry>, String> {
    if all.is_empty() {
        return Err("`entries` needs at least one field or counter".to_owned());
    }
    let mut seen = HashSet::new();
    let parse = |(index, named): (usize, Named)| match named.parse() {
        Ok(it) if seen.insert((it.name.clone(), entry::kind(&it))) => Ok(it),
        Ok(it) => Err(format!("entries[{index}]: the {} \"{}\" comes twice", entry::kind(&it), style::name(&it.name))),
        Err(why) => Err(format!("entries[{index}]: {why}")),
    };
    all.into_iter().enumerate().map(parse).collect()
}

impl Named {
    fn parse(self) -> Result<Entry, String> {
        let has_value = self.value.is_some() || self.value_base64.is_some();
        let what = match self.count {
            None if has_value => What::Value(either("value", self.value, self.value_base64)?),
            Some(count) if !has_value => What::Count(signed_number(&count).ok_or("`count` must be a whole number")?),
            _ => return Err("exactly one of `value`, `valueBase64` and `count` is needed".to_owned()),
        };
        let name = either("name", self.name, self.name_base64)?;
        Ok(Entry { name, what: Some(what), expires_at_ms: expiry_ms(self.expires_at_ms)? })
    }
}

/// Reads a count. Other programs write it as `5.0` too, or as text.
fn signed_number(field: &Value) -> Option<i64> {
    match field {
        Value::String(digits) => digits.parse().ok(),
        _ => field.as_i64().or(field.as_f64().filter(|number| number.fract() == 0.0).map(|number| number as i64)),
    }
}

fn complaint(error: &serde_path_to_error::Error<serde_json::Error>) -> String {
    if error.inner().is_eof() {
        return "the line ends within its JSON object; it was cut short, or a quote is missing".to_owned();
    }
    let text = error.to_string();
    text.rsplit_once(" at line ").map_or(&*text, |(what, _)| what).chars().take(COMPLAINT_CHARS_MAX).collect()
}

fn either(field: &str, text: Option<String>, base64: Option<String>) -> Result<Bytes, String> {
    match (text, base64) {
        (Some(text), None) => Ok(text.into()),
        (None, Some(word)) => token::to_bytes(&word).map_err(|error| format!("`{field}Base64` is not base64: {error}")),
        _ => Err(format!("exactly one of `{field}` and `{field}Base64` is needed")),
    }
}

fn expiry_ms(field: Option<Value>) -> Result<u64, String> {
    let ms = field.as_ref().map_or(Some(0), whole_number);
    ms.ok_or_else(|| "`expiresAtMs` must be a number of milliseconds since 1970, or be left out".to_owned())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{Bytes, Key, Mark, Record, RedisType};

    #[test]
    fn any_bytes_are_read_back_from_one_line() {
        for bytes in [&b""[..], b"a\r\nb", b"\0", b"\xff\xfe", "\u{feff}\u{202e}\u{9b}\u{e0001}ö".as_bytes()] {
            let bytes = Bytes::from_static(bytes);
            let record = Record {
                key: Key { bucket: "b\n".to_owned(), bytes: bytes.clone() },
                values: vec![(bytes.clone(), 0), (bytes, 7)],
                entries: Vec::new(),
                redis_type: RedisType::Unspecified,
            };
            let mark = Mark { is_first: true, key_count: Some(1) };
            assert_eq!(record.line(mark).lines().count(), 1);
            assert_eq!(Record::parse(&record.line(mark)), Ok((record, mark)));
        }
    }

    #[test]
    fn an_expiry_is_read_as_other_programs_write_it_and_a_wrong_field_is_named() {
        let parse = |fields: &str| Record::parse(&format!(r#"{{"key":"k",{fields}}}"#));
        for (text, ms) in [("null", 0), ("1800000000000.0", 1_800_000_000_000), ("\"17\"", 17), ("1.8e3", 1_800)] {
            let (record, _) = parse(&format!(r#""value":"v","expiresAtMs":{text}"#)).unwrap();
            assert_eq!(record.values, [(Bytes::from("v"), ms)]);
        }
        assert_eq!(parse(r#""value":"v","export":{"keyCount":3.0}"#).unwrap().1.key_count, Some(3));
        for (fields, named) in [
            (r#""value":"v","expiresAtMs":-1"#, "`expiresAtMs`"),
            (r#""value":"v","expiresAtMs":"2030-01-01""#, "`expiresAtMs`"),
            (r#""siblings":[{"value":"v"},{"value":1}]"#, "siblings[1].value: "),
            (r#""siblings":[{"value":"v"}],"expiresAtMs":1"#, "belong in that list"),
        ] {
            assert!(parse(fields).unwrap_err().contains(named), "{:?}", parse(fields));
        }
    }
}
