//! Makes one page of a listing from the steps in which core reads the ring.
//! A page token is `1 (u8) | the storage key at which the next page begins`.

use bytes::Bytes;
use driftkv_core::config::KEY_BYTES_CEILING;
use driftkv_core::effect::{List, Listed};
use driftkv_proto::v1;

use super::client::{self, Invalid};

const TOKEN_VERSION: u8 = 1;
const LIMIT_DEFAULT: u32 = 1_000;
const LIMIT_MAX: u32 = 10_000;
/// The size at which a page ends. gRPC clients accept messages of up to 4 MiB by default.
const BYTES_MAX: usize = 2 << 20;

/// A page that is being filled.
#[derive(Debug)]
pub struct Page {
    /// The step that goes on where the page ends; `None` at the end of the ring.
    next: Option<List>,
    /// `None`: all buckets.
    bucket: Option<Bytes>,
    with_values: bool,
    limit: usize,
    keys: Vec<v1::ListedKey>,
    bytes: usize,
}

impl Page {
    /// An empty page.
    /// Errors: a field of the request is wrong.
    pub fn new(request: v1::ListRequest) -> Result<Page, Invalid> {
        let v1::ListRequest { bucket, all_buckets, page_token, limit, with_values, r, this_node_only } = request;
        let invalid = |field, why: String| Err(Invalid { field, why });
        if limit > LIMIT_MAX {
            return invalid("limit", format!("it is {limit}; allowed is at most {LIMIT_MAX}"));
        }
        if all_buckets && !bucket.is_empty() {
            return invalid("bucket", "it must be empty together with all_buckets".to_owned());
        }
        let from = match page_token.first() {
            None => Bytes::new(),
            Some(&TOKEN_VERSION) if (17..=21 + 2 * KEY_BYTES_CEILING as usize).contains(&page_token.len()) => {
                page_token.slice(1..)
            }
            Some(_) => return invalid("page_token", "it is not from a listing; use that of the last page".to_owned()),
        };
        Ok(Page {
            next: Some(List { from, r, is_local: this_node_only }),
            bucket: (!all_buckets).then(|| client::key(bucket, Bytes::new()).bucket().clone()),
            with_values,
            limit: if limit == 0 { LIMIT_DEFAULT } else { limit } as usize,
            keys: Vec::new(),
            bytes: 0,
        })
    }

    /// The step that adds to this page; `None` if it is full, or the last one.
    pub fn next_step(&self) -> Option<List> {
        self.next.clone().filter(|_| self.keys.len() < self.limit && self.bytes < BYTES_MAX)
    }

    /// Takes as much of a step as fits.
    pub fn add(&mut self, Listed { keys, mut next }: Listed) {
        for (key, mut values) in keys {
            if self.bucket.as_ref().is_some_and(|bucket| bucket != key.bucket()) {
                continue;
            }
            values.retain(|_| self.with_values);
            let expires = values.iter().any(|payload| payload.expires_ms.is_some());
            let expires_at_ms =
                values.iter().filter(|_| expires).map(|payload| payload.expires_ms.unwrap_or(0)).collect();
            let values: Vec<Bytes> = values.into_iter().filter_map(|payload| payload.value).collect();
            self.bytes += key.bucket().len() + key.key().len() + values.iter().map(Bytes::len).sum::<usize>();
            if self.keys.len() == self.limit || (self.bytes > BYTES_MAX && !self.keys.is_empty()) {
                next = Some(key.storage_key());
                break;
            }
            // Copies keep a few wanted bytes from holding on to the buffers of whole steps.
            let (bucket, key) = (String::from_utf8_lossy(key.bucket()).into_owned(), Bytes::copy_from_slice(key.key()));
            let values = values.iter().map(|value| Bytes::copy_from_slice(value)).collect();
            self.keys.push(v1::ListedKey { bucket, key, values, expires_at_ms });
        }
        self.next = self.next.take().zip(next).map(|(step, from)| List { from, ..step });
    }

    /// The reply.
    pub fn finish(self) -> v1::ListReply {
        let token = self.next.map(|step| [&[TOKEN_VERSION], &step.from[..]].concat());
        v1::ListReply { keys: self.keys, next_page_token: token.unwrap_or_default().into() }
    }
}
