//! Converts what a client sent into a request that core can run.
//! Invariant: an unknown number or a wrong length is refused with the name of its field. It never
//! becomes a default.
//! Not here: whether this cluster allows the sizes, quorums and contexts, which core checks.

use bytes::Bytes;
use driftkv_core::effect::{Failure, Get, Intent, Put, ReadMode, Request, Watch, Write};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::map::{self, Change, Content, Edit, Update};
use driftkv_core::message::Wanted;
use driftkv_core::redis::{Step, Transaction, Type, Value};
use driftkv_proto::v1::change::What;
use driftkv_proto::v1::session_request::Request as SessionRequest;
use driftkv_proto::{BUCKET_DEFAULT, NameRange, REQUEST_ID_BYTES, v1};

use super::request_id;

/// How long a watch waits if its client does not say.
const WAIT_MS_DEFAULT: u32 = 30_000;
/// No bookmark is longer. A longer context counts as none, so its watch answers at once.
const SINCE_BYTES_MAX: usize = 2 << 10;
/// How many times as long as a new name the bound of a range may be. A map keeps its names if the limit is lowered.
const BOUND_FACTOR: usize = 8;

/// A field that cannot be used. Nothing was done, and the client should correct the request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {why}")]
pub struct Invalid {
    /// The field's name in the wire contract.
    pub field: &'static str,
    /// What is wrong and what is allowed.
    pub why: String,
}

impl Invalid {
    fn new(field: &'static str, why: impl Into<String>) -> Self {
        Invalid { field, why: why.into() }
    }
}

impl From<Invalid> for Failure {
    fn from(invalid: Invalid) -> Self {
        Failure::InvalidArgument(invalid.to_string())
    }
}

/// Reads a get request.
pub fn get(get: v1::GetRequest) -> Result<Get, Invalid> {
    if get.is_redis {
        return Err(Invalid::new("is_redis", "only GetMap reads a Redis key"));
    }
    refuse_range(&get, "a value has no names; only GetMap reads a range")?;
    let mode = v1::ReadMode::try_from(get.mode);
    let mode = mode.map_err(|_| unknown("mode", get.mode, "READ_MODE_EVENTUAL (0) to READ_MODE_LINEARIZABLE (2)"))?;
    let options = get.options.unwrap_or_default();
    Ok(Get {
        key: key(get.bucket, get.key),
        mode: match mode {
            v1::ReadMode::Eventual => ReadMode::Eventual,
            v1::ReadMode::Monotonic => ReadMode::Monotonic,
            v1::ReadMode::Linearizable => ReadMode::Linearizable,
        },
        max_age_ms: get.max_age_ms,
        r: options.r,
        timeout_ms: options.timeout_ms,
        wanted: Default::default(),
    })
}

/// Reads a put request. An empty request id becomes a fresh random one.
pub fn put(put: v1::PutRequest) -> Result<Put, Invalid> {
    let intent = match intent(put.intent)? {
        Intent::AddSibling if put.is_import => Intent::Import,
        other => other,
    };
    let write =
        Put::new(key(put.bucket, put.key), Write::value(Some(put.value)), identity(&put.request_id, put.is_retry)?);
    let write = Put { ttl_ms: put.ttl_ms, ..write }.with_intent(intent).with_context(put.context);
    Ok(with_options(write, put.is_retry, put.options))
}

/// Reads a delete request, which is a put of a tombstone. An empty request id becomes a fresh
/// random one.
pub fn delete(delete: v1::DeleteRequest) -> Result<Put, Invalid> {
    let intent = intent(delete.intent)?;
    if !matches!(intent, Intent::WithContext | Intent::OverwriteAll) {
        return Err(Invalid::new(
            "intent",
            "a delete takes INTENT_WITH_CONTEXT (0) or INTENT_OVERWRITE_ALL (3): the others replace no value",
        ));
    }
    let request = identity(&delete.request_id, delete.is_retry)?;
    let put = Put::new(key(delete.bucket, delete.key), Write::value(None), request);
    Ok(with_options(put.with_intent(intent).with_context(delete.context), delete.is_retry, delete.options))
}

/// Reads an update, which is a put of its changes under the key of the map. An empty request id
/// becomes a fresh random one.
pub fn update(update: v1::UpdateRequest) -> Result<Put, Invalid> {
    if let Some(import) = update.redis {
        if update.clear || !update.changes.is_empty() || update.ttl_ms.is_some() {
            return Err(Invalid::new("redis", "changes, clear and ttl_ms must be empty together with it"));
        }
        let (key, request) =
            (Key::redis(&bucket(update.bucket), update.key), identity(&update.request_id, update.is_retry)?);
        let put = Put::of_transaction(key, &Transaction::of(restore(import)?), request);
        return Ok(with_options(put, update.is_retry, update.options));
    }
    let changes = match (update.clear, update.changes.is_empty()) {
        (true, true) => Update::Clear,
        (true, false) => return Err(Invalid::new("changes", "it must be empty together with clear")),
        (false, _) => Update::Changes(update.changes.into_iter().enumerate().map(change).collect::<Result<_, _>>()?),
    };
    let request = identity(&update.request_id, update.is_retry)?;
    let put = Put::new(Key::map(bucket(update.bucket), update.key), Write::update(&changes), request);
    Ok(with_options(Put { ttl_ms: update.ttl_ms, ..put }, update.is_retry, update.options))
}

fn with_options(put: Put, is_retry: bool, options: Option<v1::Options>) -> Put {
    let options = options.unwrap_or_default();
    Put { is_retry, r: options.r, w: options.w, timeout_ms: options.timeout_ms, ..put }
}

/// Reads the request for a map or a Redis key, whose reply may have more names than [`range`] allows.
pub fn get_map(request: v1::GetRequest) -> Result<Get, Invalid> {
    if request.is_redis {
        refuse_range(&request, "a Redis key is read whole; only a map has ranges")?;
    }
    let range = map::NameRange {
        from: Bytes::copy_from_slice(&request.from),
        to: Bytes::copy_from_slice(&request.to),
        is_reverse: request.reverse,
        limit: request.limit,
    };
    let is_whole = range.from.is_empty() && range.to.is_empty() && range.limit == 0;
    let wanted = if is_whole { Wanted::State } else { Wanted::Names(range) };
    let request = NameRange::new().request(request);
    let (is_redis, get) = (request.is_redis, get(v1::GetRequest { is_redis: false, ..request })?);
    let (bucket, key) = (get.key.bucket().clone(), get.key.key().clone());
    Ok(Get { key: if is_redis { Key::redis(&bucket, key) } else { Key::map(bucket, key) }, wanted, ..get })
}

/// Reads the range of a request for a map. No queue counts its bounds while core reads, so their size is limited.
pub fn range(request: &v1::GetRequest, key_bytes_max: u32) -> Result<NameRange, Invalid> {
    let bytes_max = (key_bytes_max as usize).saturating_mul(BOUND_FACTOR);
    for (field, bytes) in [("from", request.from.len()), ("to", request.to.len())] {
        if bytes > bytes_max {
            return Err(Invalid::new(field, format!("it has {bytes} bytes; a bound may have at most {bytes_max}")));
        }
    }
    Ok(NameRange::of(request))
}

fn refuse_range(request: &v1::GetRequest, why: &str) -> Result<(), Invalid> {
    let fields = [
        ("from", !request.from.is_empty()),
        ("to", !request.to.is_empty()),
        ("reverse", request.reverse),
        ("limit", request.limit > 0),
    ];
    match fields.into_iter().find(|(_, is_set)| *is_set) {
        Some((field, _)) => Err(Invalid::new(field, why)),
        None => Ok(()),
    }
}

/// Reads a watch of a value or a map. It lasts long, so it keeps no part of the message alive.
pub fn watch(watch: v1::WatchRequest) -> Result<Watch, Invalid> {
    let request = watch.get.ok_or_else(|| Invalid::new("get", "it is missing; it names the bucket and the key"))?;
    refuse_range(&request, "a watch shows the whole key, and takes no range")?;
    let get = if watch.is_map && !request.is_redis { get_map(request)? } else { get(request)? };
    let wait_ms = if watch.wait_ms == 0 { WAIT_MS_DEFAULT } else { watch.wait_ms };
    let since = if watch.since.len() > SINCE_BYTES_MAX { Bytes::new() } else { Bytes::copy_from_slice(&watch.since) };
    Ok(Watch { get, since, wait_ms })
}

/// Reads one request of a session.
pub fn session(request: Option<SessionRequest>) -> Result<Request, Invalid> {
    match request {
        Some(SessionRequest::Get(request)) => get(request).map(Request::Get),
        Some(SessionRequest::Put(request)) => put(request).map(Request::Put),
        Some(SessionRequest::Delete(request)) => delete(request).map(Request::Put),
        Some(SessionRequest::Update(request)) => update(request).map(Request::Put),
        Some(SessionRequest::GetMap(request)) => get_map(request).map(Request::Get),
        None => Err(Invalid::new(
            "request",
            "neither a get, a put, a delete, an update nor a get_map is set, or this version does not know the kind",
        )),
    }
}

pub(super) fn key(name: String, key: Bytes) -> Key {
    Key::new(bucket(name), key)
}

/// The bucket that a client means by `name`. Text never begins with the byte that marks maps.
pub(super) fn bucket(name: String) -> Bytes {
    if name.is_empty() { Bytes::from_static(BUCKET_DEFAULT.as_bytes()) } else { name.into() }
}

fn change((index, v1::Change { name, what }): (usize, v1::Change)) -> Result<Change, Invalid> {
    let edit = match what {
        Some(What::Put(value)) => Edit::Put(value),
        Some(What::Add(amount)) => Edit::Add(amount),
        Some(What::Remove(true)) => Edit::Remove,
        Some(What::Imported(v1::Imported { what: Some(what), overwrites })) => match what {
            v1::imported::What::Value(value) => Edit::Import { content: Content::Value(value), overwrites },
            v1::imported::What::Count(count) => Edit::Import { content: Content::Count(count), overwrites },
        },
        Some(What::Remove(false) | What::Imported(_)) | None => {
            let why = format!(
                "the change at index {index} says nothing that this version knows; set put, add, or remove to true"
            );
            return Err(Invalid::new("changes", why));
        }
    };
    Ok(Change { name, edit })
}

fn restore(import: v1::RedisImport) -> Result<Step, Invalid> {
    let v1::RedisImport { r#type, entries, expires_at_ms, overwrites, offset } = import;
    if offset > 0 && (overwrites || entries.is_empty() || r#type == i32::from(v1::RedisType::String)) {
        return Err(Invalid::new("redis.offset", "a further part has entries, is no string, and overwrites nothing"));
    }
    let kind = match v1::RedisType::try_from(r#type) {
        Ok(v1::RedisType::Unspecified) if entries.is_empty() => return Ok(Step::Restore { value: None, overwrites }),
        Ok(v1::RedisType::String) => Type::String,
        Ok(v1::RedisType::Hash) => Type::Hash,
        Ok(v1::RedisType::Set) => Type::Set,
        Ok(v1::RedisType::List) => Type::List,
        Ok(v1::RedisType::SortedSet) => Type::SortedSet,
        _ => {
            return Err(unknown(
                "redis.type",
                r#type,
                "REDIS_TYPE_STRING (1) to REDIS_TYPE_SORTED_SET (5), or 0 without entries",
            ));
        }
    };
    let field = |entry: v1::Entry| match entry.what {
        Some(v1::entry::What::Value(value)) => Some((entry.name, value)),
        _ => None,
    };
    let expires_ms = (expires_at_ms > 0).then_some(expires_at_ms.min(i64::MAX.cast_unsigned()));
    let fields = entries.into_iter().map(field).collect::<Option<_>>();
    let Some(value) = fields.and_then(|fields| Value::imported(kind, fields, offset as usize, expires_ms)) else {
        let why = "each needs a name of its own and a value; a string has one with the empty name, a set has empty values, \
            a list has empty names, and a sorted set has numbers as values";
        return Err(Invalid::new("redis.entries", why));
    };
    Ok(if offset > 0 { Step::Extend(value, offset) } else { Step::Restore { value: Some(value), overwrites } })
}

fn intent(number: i32) -> Result<Intent, Invalid> {
    Ok(match v1::Intent::try_from(number) {
        Ok(v1::Intent::WithContext) => Intent::WithContext,
        Ok(v1::Intent::AddSibling) => Intent::AddSibling,
        Ok(v1::Intent::CreateOnly) => Intent::CreateOnly,
        Ok(v1::Intent::OverwriteAll) => Intent::OverwriteAll,
        Err(_) => return Err(unknown("intent", number, "INTENT_WITH_CONTEXT (0) to INTENT_OVERWRITE_ALL (3)")),
    })
}

fn identity(bytes: &Bytes, is_retry: bool) -> Result<RequestId, Invalid> {
    if !bytes.is_empty() {
        let why = || format!("it has {} bytes; allowed is {REQUEST_ID_BYTES}, or 0 to get a fresh id", bytes.len());
        return request_id(bytes).ok_or_else(|| Invalid::new("request_id", why()));
    }
    if is_retry {
        return Err(Invalid::new(
            "request_id",
            "it is empty, but a retry must carry the request id of its first attempt",
        ));
    }
    Ok(RequestId(rand::random()))
}

fn unknown(field: &'static str, number: i32, allowed: &str) -> Invalid {
    Invalid::new(field, format!("{number} is not known to this version; allowed is {allowed}"))
}
