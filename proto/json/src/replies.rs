//! What the replies of a node look like as JSON.

use driftkv_proto::v1;
use driftkv_proto::v1::entry::What;
use serde::Serialize;

use crate::{RedisValue, encoding};

/// A key in its bucket.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Key {
    bucket: String,
    /// The key, if it is text.
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    /// The key in base64, if it is not text.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
}

/// What a key holds.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Read {
    #[serde(flatten)]
    key: Key,
    /// The live values. There are several after writes that had not seen each other.
    siblings: Vec<Sibling>,
    /// A write with this context replaces exactly these values.
    context: String,
    achieved: Achieved,
    /// Null in leaderless clusters.
    by: Option<Answerer>,
}

/// One value of a key.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct Sibling {
    /// The value, if it is text.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    /// The value in base64, if it is not text.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    /// The id of the write that made it. Listings leave it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    request_id: Option<String>,
    /// When it expires, in milliseconds since 1970. Missing: never.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at_ms: Option<u64>,
}

/// The result of a put or a delete.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Written {
    #[serde(flatten)]
    key: Key,
    /// It covers this write. If it is empty, read the key before the next write.
    context: String,
    /// How many values the key has now, as far as the coordinator knows.
    sibling_count: u32,
    achieved: Achieved,
    /// Null in leaderless clusters.
    by: Option<Answerer>,
    /// Whether an earlier attempt had been applied already.
    was_applied: bool,
    /// The id of this write.
    request_id: String,
}

/// What a map holds.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MapRead {
    #[serde(flatten)]
    key: Key,
    /// In the order of their names. An update returns only the counters that it added to.
    entries: Vec<Entry>,
    /// The `pageToken` of the next page, if the `limit` of a read has left out names.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_page_token: Option<String>,
    achieved: Achieved,
    /// Null in leaderless clusters.
    by: Option<Answerer>,
}

/// The result of an update of a map.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MapWritten {
    #[serde(flatten)]
    map: MapRead,
    /// Whether an earlier attempt had been applied already.
    was_applied: bool,
    /// The id of this write.
    request_id: String,
}

/// The result of a read of a key of the Redis API.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RedisRead {
    #[serde(flatten)]
    key: Key,
    /// Null if the key is missing.
    redis: Option<RedisValue>,
    achieved: Achieved,
    /// Null in leaderless clusters.
    by: Option<Answerer>,
}

/// A field, which has a value, or a counter, which has a count.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Entry {
    /// The name, if it is text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    /// The name in base64, if it is not text.
    #[serde(skip_serializing_if = "Option::is_none")]
    name_base64: Option<String>,
    /// The value, if it is text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) value: Option<String>,
    /// The value in base64, if it is not text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) value_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<i64>,
    /// When it expires, in milliseconds since 1970. Missing: never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) expires_at_ms: Option<u64>,
}

/// One page of a listing.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Page {
    /// There may be few or none although more follow.
    keys: Vec<Listed>,
    /// The `pageToken` of the next page. Missing: this was the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_page_token: Option<String>,
}

/// A key of a listing. A value, a map and a Redis key of one name are listed apart.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct Listed {
    #[serde(flatten)]
    key: Key,
    /// True for a map, and missing otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    is_map: Option<bool>,
    /// True for a key of the Redis API, and missing otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    is_redis: Option<bool>,
    /// The values of the key, if they were asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    siblings: Option<Vec<Sibling>>,
    /// The entries of the map, if values were asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    entries: Option<Vec<Entry>>,
    /// What the Redis key holds, if values were asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    redis: Option<RedisValue>,
}

/// How many nodes had taken part when the answer was decided.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct Achieved {
    /// Owners of the key.
    primaries: u32,
    /// Nodes that stood in for owners.
    fallbacks: u32,
    /// Whether the owners alone were enough.
    strict: bool,
}

/// Who answered, in a cluster with a leader.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct Answerer {
    node: String,
    /// The newest term that it knew.
    term: u64,
    is_leader: bool,
    /// Whether this cluster chooses its leaders without a vote.
    is_unsafe: bool,
    /// The answer includes every write that was acknowledged longer ago than this. Null: the age is unknown.
    age_ms: Option<u64>,
}

/// Why a request failed (RFC 9457).
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Problem {
    /// The name of the status.
    pub title: &'static str,
    /// The status of the response.
    pub status: u16,
    /// The reason for programs, such as `QUORUM_NOT_REACHED`.
    pub code: &'static str,
    /// The reason for people.
    pub detail: String,
    /// Whether the write may be visible despite the error, or become visible later.
    pub maybe_applied: bool,
    /// How many replicas the request needed, if too few took part.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub needed: Option<u32>,
    /// How many took part.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub got: Option<u32>,
}

impl Key {
    /// The key with these bytes.
    pub fn new(bucket: &str, key: &[u8]) -> Key {
        let (key, key_base64) = spelt(key);
        Key { bucket: bucket.to_owned(), key, key_base64 }
    }
}

impl Read {
    /// The reply to a get of `key`.
    pub fn new(key: Key, reply: &v1::GetReply) -> Read {
        let sibling = |sibling: &v1::Sibling| Sibling {
            request_id: Some(encoding::of_request_id(&sibling.request_id)),
            ..Sibling::new(&sibling.value, sibling.expires_at_ms)
        };
        Read {
            key,
            siblings: reply.siblings.iter().map(sibling).collect(),
            context: encoding::of_read_context(&reply.context),
            achieved: achieved(reply.achieved),
            by: reply.by.as_ref().map(answerer),
        }
    }
}

impl Sibling {
    fn new(value: &[u8], expires_at_ms: u64) -> Sibling {
        let (value, value_base64) = spelt(value);
        Sibling { value, value_base64, request_id: None, expires_at_ms: expiry(expires_at_ms) }
    }
}

impl Written {
    /// The reply to a put or a delete of `key`.
    pub fn new(key: Key, reply: &v1::PutReply) -> Written {
        Written {
            key,
            context: encoding::of_context(&reply.context),
            sibling_count: reply.siblings,
            achieved: achieved(reply.achieved),
            by: reply.by.as_ref().map(answerer),
            was_applied: reply.was_applied,
            request_id: encoding::of_request_id(&reply.request_id),
        }
    }
}

impl MapRead {
    /// The reply to a read of the map `key`.
    pub fn new(key: Key, reply: &v1::MapReply) -> MapRead {
        let entries = reply.entries.iter().map(Entry::new).collect();
        let next_page_token = Some(encoding::of_context(&reply.next)).filter(|token| !token.is_empty());
        MapRead {
            key,
            entries,
            next_page_token,
            achieved: achieved(reply.achieved),
            by: reply.by.as_ref().map(answerer),
        }
    }
}

impl MapWritten {
    /// The reply to an update of the map `key`.
    pub fn new(key: Key, reply: &v1::MapReply) -> MapWritten {
        let request_id = encoding::of_request_id(&reply.request_id);
        MapWritten { map: MapRead::new(key, reply), was_applied: reply.was_applied, request_id }
    }
}

impl RedisRead {
    /// The reply to a read of the Redis key `key`.
    pub fn new(key: Key, reply: &v1::MapReply) -> RedisRead {
        let redis = RedisValue::new(reply.redis_type(), &reply.entries);
        RedisRead { key, redis, achieved: achieved(reply.achieved), by: reply.by.as_ref().map(answerer) }
    }
}

impl Entry {
    /// One field or counter. A zero byte makes its name or value count as no text.
    pub fn new(entry: &v1::Entry) -> Entry {
        let spelt =
            |bytes: &[u8]| if bytes.contains(&0) { (None, Some(encoding::of_bytes(bytes))) } else { spelt(bytes) };
        let (name, name_base64) = spelt(&entry.name);
        let ((value, value_base64), count) = match &entry.what {
            Some(What::Value(value)) => (spelt(value), None),
            Some(What::Count(count)) => ((None, None), Some(*count)),
            None => ((None, None), None),
        };
        Entry { name, name_base64, value, value_base64, count, expires_at_ms: expiry(entry.expires_at_ms) }
    }
}

impl Page {
    /// The reply to a listing.
    pub fn new(reply: &v1::ListReply) -> Page {
        let next_page_token = Some(encoding::of_context(&reply.next_page_token)).filter(|token| !token.is_empty());
        Page { keys: reply.keys.iter().map(listed).collect(), next_page_token }
    }
}

fn listed(listed: &v1::ListedKey) -> Listed {
    let expiries = listed.expires_at_ms.iter().copied().chain(std::iter::repeat(0));
    let siblings = listed.values.iter().zip(expiries).map(|(value, at_ms)| Sibling::new(value, at_ms));
    let has_entries = listed.is_map && !listed.entries.is_empty();
    Listed {
        key: Key::new(&listed.bucket, &listed.key),
        is_map: listed.is_map.then_some(true),
        is_redis: listed.is_redis.then_some(true),
        siblings: (!listed.values.is_empty()).then(|| siblings.collect()),
        entries: has_entries.then(|| listed.entries.iter().map(Entry::new).collect()),
        redis: RedisValue::new(listed.redis_type(), &listed.entries),
    }
}

/// The bytes as text, or else in base64.
fn spelt(bytes: &[u8]) -> (Option<String>, Option<String>) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (Some(text.to_owned()), None),
        Err(_) => (None, Some(encoding::of_bytes(bytes))),
    }
}

fn expiry(at_ms: u64) -> Option<u64> {
    (at_ms > 0).then_some(at_ms)
}

fn achieved(achieved: Option<v1::Achieved>) -> Achieved {
    let v1::Achieved { primaries, fallbacks, strict, .. } = achieved.unwrap_or_default();
    Achieved { primaries, fallbacks, strict }
}

fn answerer(by: &v1::Answerer) -> Answerer {
    let v1::Answerer { node, term, is_leader, is_unsafe, age_ms } = by.clone();
    Answerer { node, term, is_leader, is_unsafe, age_ms }
}
