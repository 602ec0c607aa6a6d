//! Makes one page of a listing from the steps in which core reads the ring.
//! A page token is `1 (u8) | the position at which the next page begins`.
//! Invariants: that position lies between two keys, so a token names none of another bucket. What lies outside
//! the bucket and the prefix neither shows in a page nor makes it fail.

use bytes::Bytes;
use driftkv_core::buckets::Buckets;
use driftkv_core::config::KEY_BYTES_CEILING;
use driftkv_core::effect::{Filter, List, Listed, Shown};
use driftkv_core::id::{Key, position_between};
use driftkv_core::map::{Content, Entry};
use driftkv_proto::v1;
use prost::Message;

use super::answer;
use super::client::{self, Invalid};

const TOKEN_VERSION: u8 = 1;
const LIMIT_DEFAULT: u32 = 1_000;
const LIMIT_MAX: u32 = 10_000;
/// The size at which a page ends. gRPC clients accept messages of up to 4 MiB by default.
const BYTES_MAX: usize = 2 << 20;
/// What a token adds to a reply.
const TOKEN_BYTES: usize = 19;

/// A page that is being filled.
#[derive(Debug)]
pub struct Page {
    /// The step that goes on where the page ends; `None` at the end of the ring.
    next: Option<List>,
    with_values: bool,
    with_maps: bool,
    with_redis: bool,
    with_redis_collections: bool,
    limit: usize,
    /// What the client takes; 0 is no limit.
    reply_bytes_max: u32,
    keys: Vec<v1::ListedKey>,
    /// The storage key of the last of them.
    last: Bytes,
    /// How many more bytes they may take in the reply.
    bytes_left: usize,
}

impl Page {
    /// An empty page. That of a single bucket is read with the R that `buckets` have for it.
    /// Errors: a field of the request is wrong.
    pub fn new(request: v1::ListRequest, buckets: &Buckets) -> Result<Page, Invalid> {
        let v1::ListRequest {
            bucket,
            all_buckets,
            page_token,
            limit,
            with_values,
            r,
            this_node_only,
            prefix,
            reply_bytes_max,
            with_maps,
            with_redis,
            with_redis_collections,
        } = request;
        let invalid = |field, why: String| Err(Invalid { field, why });
        if limit > LIMIT_MAX {
            return invalid("limit", format!("it is {limit}; allowed is at most {LIMIT_MAX}"));
        }
        if all_buckets && !bucket.is_empty() {
            return invalid("bucket", "it must be empty together with all_buckets".to_owned());
        }
        let from = match page_token.first() {
            None => Bytes::new(),
            Some(&TOKEN_VERSION) if (17..=22 + 2 * KEY_BYTES_CEILING as usize).contains(&page_token.len()) => {
                page_token.slice(1..)
            }
            Some(_) => return invalid("page_token", "it is not from a listing; use that of the last page".to_owned()),
        };
        let bytes_max = if reply_bytes_max == 0 { BYTES_MAX } else { BYTES_MAX.min(reply_bytes_max as usize) };
        let bucket = (!all_buckets).then(|| client::bucket(bucket));
        let r = if r > 0 { r } else { bucket.as_ref().and_then(|name| buckets.get(name)?.read_quorum).unwrap_or(0) };
        // A listing with values must meet the maps and Redis keys that it would leave out.
        let (omits_maps, omits_redis) = (!with_maps && !with_values, !with_redis && !with_values);
        let filter =
            Filter { bucket, prefix, omits_values: !with_values, omits_maps, omits_redis, ..Filter::default() };
        Ok(Page {
            next: Some(List { from, r, is_local: this_node_only, filter }),
            with_values,
            with_maps,
            with_redis,
            with_redis_collections,
            limit: if limit == 0 { LIMIT_DEFAULT } else { limit } as usize,
            reply_bytes_max,
            keys: Vec::new(),
            last: Bytes::new(),
            bytes_left: bytes_max.saturating_sub(TOKEN_BYTES),
        })
    }

    /// The step that adds to this page; `None` if it is full, or the last one.
    pub fn next_step(&self) -> Option<List> {
        self.next.clone().filter(|_| self.keys.is_empty() || (self.keys.len() < self.limit && self.bytes_left > 0))
    }

    /// Takes as much of a step as fits, but at least one key for the page.
    /// Errors: the listing has values, and would have to leave out a map or a Redis key.
    pub fn add(&mut self, Listed { keys, mut next, .. }: Listed) -> Result<(), Invalid> {
        let Some(step) = self.next.take() else { return Ok(()) };
        for (key, shown) in keys {
            self.check(&key, shown.as_ref())?;
            let listed = listed(&key, shown);
            let length = listed.encoded_len();
            let bytes = 1 + prost::length_delimiter_len(length) + length;
            if self.keys.len() == self.limit || (bytes > self.bytes_left && !self.keys.is_empty()) {
                next = Some(position_between(&self.last, &key.storage_key()).max(step.from.clone()));
                self.bytes_left = 0;
                break;
            }
            (self.last, self.bytes_left) = (key.storage_key(), self.bytes_left.saturating_sub(bytes));
            self.keys.push(listed);
        }
        self.next = next.map(|from| List { from, ..step });
        Ok(())
    }

    fn check(&self, key: &Key, shown: Option<&Shown>) -> Result<(), Invalid> {
        let is_collection = matches!(shown, Some(Shown::Redis(Some(value))) if value.kind.feature().is_some());
        let (field, kind) = match key {
            _ if key.is_map() && !self.with_maps => ("with_maps", "maps"),
            _ if key.is_redis() && !self.with_redis => ("with_redis", "Redis keys"),
            // The export of release 0.4.0 would write them as maps.
            _ if is_collection && !self.with_redis_collections => {
                ("with_redis_collections", "Redis lists or sorted sets")
            }
            _ => return Ok(()),
        };
        let why = format!(
            "the bucket {:?} has {kind}, which this listing would leave out; set it, or use a newer driftkv",
            String::from_utf8_lossy(&key.bucket_name())
        );
        Err(Invalid { field, why })
    }

    /// The reply.
    /// Errors: its only key makes it larger than the client takes.
    pub fn finish(self) -> Result<v1::ListReply, v1::Error> {
        let token = self.next.map(|step| [&[TOKEN_VERSION], &step.from[..]].concat());
        let reply = v1::ListReply { keys: self.keys, next_page_token: token.unwrap_or_default().into() };
        let Some(mut error) = answer::exceeds(reply.encoded_len(), self.reply_bytes_max) else { return Ok(reply) };
        if self.with_values {
            error.message += ", or pass this key with a page of limit 1 without values";
        }
        Err(error)
    }
}

/// The wire form of a key. `shown`: what it holds, if values were asked for.
pub fn listed(key: &Key, shown: Option<Shown>) -> v1::ListedKey {
    let kind = if let Some(Shown::Redis(Some(value))) = &shown { Some(value.kind) } else { None };
    let (values, entries) = match shown {
        Some(Shown::Redis(Some(value))) => (Vec::new(), value.entries()),
        Some(Shown::Values(values)) => (values, Vec::new()),
        Some(Shown::Entries(entries)) => (Vec::new(), entries),
        Some(Shown::Redis(None)) | None => (Vec::new(), Vec::new()),
    };
    let expires = values.iter().any(|payload| payload.expires_ms.is_some());
    // Copies keep a few wanted bytes from holding on to the buffers of whole steps.
    v1::ListedKey {
        bucket: String::from_utf8_lossy(&key.bucket_name()).into_owned(),
        key: Bytes::copy_from_slice(key.key()),
        values: values.iter().filter_map(|payload| payload.value.as_deref()).map(Bytes::copy_from_slice).collect(),
        expires_at_ms: values.iter().filter(|_| expires).map(|payload| payload.expires_ms.unwrap_or(0)).collect(),
        is_map: key.is_map(),
        is_redis: key.is_redis(),
        redis_type: answer::redis_type(kind),
        entries: entries.iter().map(copy).map(answer::entry).collect(),
    }
}

fn copy(entry: &Entry) -> Entry {
    let content = match &entry.content {
        Content::Value(value) => Content::Value(Bytes::copy_from_slice(value)),
        Content::Count(count) => Content::Count(*count),
    };
    Entry { name: Bytes::copy_from_slice(&entry.name), content, expires_ms: entry.expires_ms }
}
