//! The Rust client: unary requests with retries (`Client`), many requests at once on one stream
//! (`Session`), and the admin port. A `Connector` makes all three. Programs get them from the
//! crate `driftkv-client`. This path stays for those that were written before it, and
//! `tests/released.rs` holds it to its signatures.
//!
//! A put keeps its request id through all its attempts. It says `is_retry` as soon as one of them
//! has an unknown outcome. A node that has already applied the put then says so instead of writing
//! again.
//!
//! Invariants: no attempt begins after the deadline. The `maybe_applied` of an error speaks for all
//! attempts, not only for the last.
//! Not here: choosing the coordinator by key, and resolving siblings (`driftkv_client::Bucket`).

mod attempts;
mod caller;
mod connector;
mod credentials;
mod link;
mod map;
mod options;
mod redis;
mod retry;
mod session;
#[cfg(test)]
mod tests;
mod watch;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Request, Response, Status};

use crate::error::KvError;
use crate::v1::{GetReply, GetRequest, ListReply, ListRequest, PutReply, RingReply, RingRequest};
use connector::KvAs;

pub use attempts::Attempts;
pub use caller::{Caller, TERM_METADATA};
pub use connector::{AdminAs, Connector, admin, admin_as};
pub use credentials::Credentials;
pub use link::{Connection, Link};
pub use map::MapUpdate;
pub use options::{GetOptions, PutOptions, TIMEOUT_DEFAULT, WatchOptions};
pub use session::Session;
pub use watch::{WatchPool, WatchRouter, Watcher};

/// How long all attempts to get one page of a listing may take.
const LIST_TIMEOUT: Duration = Duration::from_secs(15);

/// Sends each request to one node, and to other nodes while that may help. Clones share their
/// connections.
#[derive(Debug, Clone)]
pub struct Client {
    nodes: Arc<[Node]>,
    /// The node that answered last. The next request begins there.
    preferred: Arc<AtomicUsize>,
    traceparent: Option<MetadataValue<Ascii>>,
    /// The largest reply to take; 0 is no limit.
    reply_bytes_max: u32,
    /// How old the answer to an eventual get may be; 0 is no limit.
    max_age_ms: u32,
    /// How long the values of puts live; `None` is the default of the bucket or of the cluster.
    ttl_ms: Option<u64>,
    is_importing: bool,
    /// The other regions that must have a write before it is answered.
    wait_for: Arc<[String]>,
    /// Whether a request ends with its first attempt.
    is_once: bool,
}

#[derive(Debug)]
struct Node {
    address: String,
    kv: KvAs,
    watches: Arc<WatchPool>,
}

/// What an attempt tells the node about itself.
#[derive(Debug, Clone, Copy)]
struct Attempt {
    is_retry: bool,
    timeout_ms: u32,
}

impl Client {
    /// [`Connector::client`] of the default connector.
    pub fn connect(endpoints: Vec<String>) -> Result<Self, KvError> {
        Connector::default().client(endpoints)
    }

    fn new(connector: &Connector, endpoints: Vec<String>) -> Result<Self, KvError> {
        let node = |address: String| Ok(Node::new(connector, &address, connector.kv(&address)?));
        let nodes: Arc<[Node]> = endpoints.into_iter().map(node).collect::<Result<_, KvError>>()?;
        if nodes.is_empty() {
            return Err(KvError::invalid_argument("no endpoint was given"));
        }
        Ok(Self::of(nodes))
    }

    fn of(nodes: Arc<[Node]>) -> Self {
        Self {
            nodes,
            preferred: Arc::default(),
            traceparent: None,
            reply_bytes_max: 0,
            max_age_ms: 0,
            ttl_ms: None,
            is_importing: false,
            wait_for: Arc::default(),
            is_once: false,
        }
    }

    /// The same client, but its requests say that they are part of this span (W3C `traceparent`).
    ///
    /// Errors: the text has characters that no `traceparent` has.
    pub fn traced(&self, traceparent: &str) -> Result<Self, KvError> {
        Ok(Self { traceparent: Some(parse_traceparent(traceparent)?), ..self.clone() })
    }

    /// The same client, but a reply to a get may have at most so many bytes. A larger one becomes
    /// the error `ReplyTooLarge`, which says how large it is.
    pub fn limited(&self, reply_bytes_max: u32) -> Self {
        Self { reply_bytes_max, ..self.clone() }
    }

    /// The same client, but an eventual get is refused if its answer may miss what was written longer ago
    /// than this. Only clusters with a leader know that, and others refuse such a get.
    pub fn no_older_than(&self, age: Duration) -> Self {
        // 0 is no limit on the wire, so the strictest one is a millisecond.
        Self { max_age_ms: u32::try_from(age.as_millis()).unwrap_or(u32::MAX).max(1), ..self.clone() }
    }

    /// The same client, but the siblings that it adds are from an export, and may exceed their limit.
    pub fn importing(&self) -> Self {
        Self { is_importing: true, ..self.clone() }
    }

    /// The same client, but the values and fields that it puts expire after `ttl`, and so do the counters that it
    /// begins. With zero they never do, whatever the default of the bucket or of the cluster is.
    pub fn with_ttl(&self, ttl: Duration) -> Self {
        Self { ttl_ms: Some(options::ttl_ms(ttl)), ..self.clone() }
    }

    /// The same client, but its writes are answered only when these other regions have them too. A write whose time
    /// runs out fails with `maybe_applied`, and still reaches them later.
    pub fn waiting_for(&self, regions: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { wait_for: regions.into_iter().map(Into::into).collect(), ..self.clone() }
    }

    /// The same client, but it repeats no request, like a [`Session`]. The caller decides about retries.
    pub fn once(&self) -> Self {
        Self { is_once: true, ..self.clone() }
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(traceparent) = &self.traceparent {
            request.metadata_mut().insert("traceparent", traceparent.clone());
        }
        request
    }

    /// Returns every live sibling of the key, and the context that covers them.
    pub async fn get(&self, bucket: &str, key: impl Into<Bytes>, options: GetOptions) -> Result<GetReply, KvError> {
        let key = key.into();
        options::check_size(&options.request(bucket, key.clone(), 0))?;
        let call = |mut kv: KvAs, attempt: Attempt| {
            let get = options.request(bucket, key.clone(), attempt.timeout_ms);
            let request =
                self.request(GetRequest { reply_bytes_max: self.reply_bytes_max, max_age_ms: self.max_age_ms, ..get });
            async move { kv.get(request).await }
        };
        self.attempts(self.reading(&options), call).await
    }

    /// Writes one value. Returns after W replicas have it on disk.
    ///
    /// Errors: with `maybe_applied` the value may be visible, or become so later. Repeat the put
    /// with the same `request_id` and with `is_retry`.
    pub async fn put(
        &self,
        bucket: &str,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
        options: PutOptions,
    ) -> Result<PutReply, KvError> {
        let (key, value, options) = (key.into(), value.into(), options.identified());
        options::check_size(&options.put_request(bucket, key.clone(), value.clone(), 0))?;
        let call = |mut kv: KvAs, attempt: Attempt| {
            let mut request = options.put_request(bucket, key.clone(), value.clone(), attempt.timeout_ms);
            (request.ttl_ms, request.is_import) = (self.ttl_ms, self.is_importing);
            (request.is_retry, request.wait_for) = (attempt.is_retry, self.wait_for.to_vec());
            let request = self.request(request);
            async move { kv.put(request).await }
        };
        self.attempts(self.writing(&options), call).await
    }

    /// Writes a tombstone over what the context of `options` covers. `Intent::OverwriteAll` deletes whatever the
    /// key holds.
    ///
    /// Errors as for [`Client::put`]. Without a leader, a delete that has neither is refused if the key has a value.
    pub async fn delete(&self, bucket: &str, key: impl Into<Bytes>, options: PutOptions) -> Result<PutReply, KvError> {
        let (key, options) = (key.into(), options.identified());
        options::check_size(&options.delete_request(bucket, key.clone(), 0))?;
        let call = |mut kv: KvAs, attempt: Attempt| {
            let mut request = options.delete_request(bucket, key.clone(), attempt.timeout_ms);
            (request.is_retry, request.wait_for) = (attempt.is_retry, self.wait_for.to_vec());
            let request = self.request(request);
            async move { kv.delete(request).await }
        };
        self.attempts(self.writing(&options), call).await
    }

    /// Returns one page of keys. Pass its `next_page_token` with the next request, until that is empty.
    ///
    /// Errors: the first page fails after [`TIMEOUT_DEFAULT`] if all nodes refuse it. Later ones are tried for longer.
    pub async fn list(&self, request: ListRequest) -> Result<ListReply, KvError> {
        let call = |mut kv: KvAs, _| {
            let request = self.request(request.clone());
            async move { kv.list(request).await }
        };
        let refusal_timeout = request.page_token.is_empty().then_some(TIMEOUT_DEFAULT);
        let attempts = Attempts::of_read(LIST_TIMEOUT, self.nodes.len()).with_refusal_timeout(refusal_timeout);
        let mut reply = self.attempts(attempts, call).await?;
        // A node that does not know the field `prefix` returns all keys.
        reply.keys.retain(|listed| listed.key.starts_with(&request.prefix));
        Ok(reply)
    }

    /// Says which nodes own which keys.
    ///
    /// Errors: a node of a release without this call gives the gRPC code `Unimplemented`.
    pub async fn ring(&self, timeout: Duration) -> Result<RingReply, KvError> {
        let call = |mut kv: KvAs, _| async move { kv.get_ring(RingRequest {}).await };
        self.attempts(Attempts::of_read(timeout, self.nodes.len()), call).await
    }

    fn reading(&self, options: &GetOptions) -> Attempts {
        Attempts::of_read(options.timeout.unwrap_or(TIMEOUT_DEFAULT), self.nodes.len())
    }

    fn writing(&self, options: &PutOptions) -> Attempts {
        Attempts::of_write(options.timeout.unwrap_or(TIMEOUT_DEFAULT), self.nodes.len(), options.is_retry)
    }

    async fn attempts<T, F, Call>(&self, attempts: Attempts, call: F) -> Result<T, KvError>
    where
        F: Fn(KvAs, Attempt) -> Call,
        Call: Future<Output = Result<Response<T>, Status>>,
    {
        let mut attempts = attempts.beginning_at(self.preferred.load(Ordering::Relaxed));
        loop {
            let Some(node) = self.nodes.get(attempts.index()) else {
                return Err(KvError::invalid_argument("no endpoint was given"));
            };
            let wait = attempts.timeout();
            let attempt = Attempt { is_retry: attempts.is_retry(), timeout_ms: options::node_timeout_ms(wait) };
            let error = match timeout(wait, call(node.kv.clone(), attempt)).await {
                Ok(Ok(reply)) => {
                    self.preferred.store(attempts.index(), Ordering::Relaxed);
                    return Ok(reply.into_inner());
                }
                Ok(Err(status)) => connector::call_error(&node.address, &status, attempts.is_write()),
                Err(_) => KvError::silence(&node.address, wait, attempts.is_write()),
            };
            if self.is_once {
                return Err(attempts.with_maybe_applied(error));
            }
            attempts.after_failure(error).await?;
        }
    }
}

impl Node {
    fn new(connector: &Connector, address: &str, kv: KvAs) -> Self {
        Self { address: address.to_owned(), kv, watches: Arc::new(WatchPool::new(connector, address)) }
    }
}

fn parse_traceparent(text: &str) -> Result<MetadataValue<Ascii>, KvError> {
    text.parse().map_err(|_| KvError::invalid_argument("this is not a valid traceparent"))
}
