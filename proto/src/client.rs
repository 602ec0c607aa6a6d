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
//! Not here: choosing the coordinator by key (any node forwards), and resolving siblings, which is
//! up to the caller.

mod caller;
mod connector;
mod credentials;
mod map;
mod options;
mod retry;
mod session;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Code, Request, Response, Status};

use crate::error::{KvError, from_status};
use crate::v1::{ErrorCode, GetReply, GetRequest, ListReply, ListRequest, PutReply};
use connector::KvAs;
use retry::Route;

pub use caller::{Caller, TERM_METADATA};
pub use connector::{AdminAs, Connector, admin, admin_as};
pub use credentials::Credentials;
pub use map::MapUpdate;
pub use options::{GetOptions, PutOptions, TIMEOUT_DEFAULT};
pub use session::Session;

/// How long all attempts to get one page of a listing may take.
const LIST_TIMEOUT: Duration = Duration::from_secs(15);
/// No further attempt begins with less time than this.
const ATTEMPT_LEAST: Duration = Duration::from_millis(5);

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
}

#[derive(Debug)]
struct Node {
    address: String,
    kv: KvAs,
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
        let node = |address: String| Ok(Node { kv: connector.kv(&address)?, address });
        let nodes: Arc<[Node]> = endpoints.into_iter().map(node).collect::<Result<_, KvError>>()?;
        if nodes.is_empty() {
            return Err(KvError::invalid_argument("no endpoint was given"));
        }
        Ok(Self {
            nodes,
            preferred: Arc::default(),
            traceparent: None,
            reply_bytes_max: 0,
            max_age_ms: 0,
            ttl_ms: None,
        })
    }

    /// The same client, but its requests say that they are part of this span (W3C `traceparent`).
    ///
    /// Errors: the text has characters that no `traceparent` has.
    pub fn traced(&self, traceparent: &str) -> Result<Self, KvError> {
        let value = traceparent.parse().map_err(|_| KvError::invalid_argument("this is not a valid traceparent"))?;
        Ok(Self { traceparent: Some(value), ..self.clone() })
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

    /// The same client, but the values and fields that it puts expire after `ttl`, and so do the counters that it
    /// begins. With zero they never do, whatever the default of the bucket or of the cluster is.
    pub fn with_ttl(&self, ttl: Duration) -> Self {
        Self { ttl_ms: Some(options::ttl_ms(ttl)), ..self.clone() }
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
        self.attempts(Write::No, options.timeout, None, call).await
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
            request.ttl_ms = self.ttl_ms;
            request.is_retry = attempt.is_retry;
            let request = self.request(request);
            async move { kv.put(request).await }
        };
        self.attempts(Write::new(options.is_retry), options.timeout, None, call).await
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
            request.is_retry = attempt.is_retry;
            let request = self.request(request);
            async move { kv.delete(request).await }
        };
        self.attempts(Write::new(options.is_retry), options.timeout, None, call).await
    }

    /// Returns one page of keys. Pass its `next_page_token` with the next request, until that is empty.
    ///
    /// Errors: the first page fails after [`TIMEOUT_DEFAULT`] if all nodes refuse it. Later ones are tried for longer.
    pub async fn list(&self, request: ListRequest) -> Result<ListReply, KvError> {
        let call = |mut kv: KvAs, _| {
            let request = self.request(request.clone());
            async move { kv.list(request).await }
        };
        let patience = request.page_token.is_empty().then_some(TIMEOUT_DEFAULT);
        let mut reply = self.attempts(Write::No, Some(LIST_TIMEOUT), patience, call).await?;
        // A node that does not know the field `prefix` returns all keys.
        reply.keys.retain(|listed| listed.key.starts_with(&request.prefix));
        Ok(reply)
    }

    /// `limit`: the time for all attempts. `patience`: after this time, only silent nodes get the rest of it.
    async fn attempts<T, F, Call>(
        &self,
        mut write: Write,
        limit: Option<Duration>,
        patience: Option<Duration>,
        call: F,
    ) -> Result<T, KvError>
    where
        F: Fn(KvAs, Attempt) -> Call,
        Call: Future<Output = Result<Response<T>, Status>>,
    {
        let began = Instant::now();
        let deadline = began + limit.unwrap_or(TIMEOUT_DEFAULT);
        let mut route = Route::new(self.preferred.load(Ordering::Relaxed), self.nodes.len());
        loop {
            let Some(node) = self.nodes.get(route.index()) else {
                return Err(KvError::invalid_argument("no endpoint was given"));
            };
            let wait = route.attempt_timeout(deadline.saturating_duration_since(Instant::now()));
            let attempt = Attempt { is_retry: write.is_in_doubt(), timeout_ms: options::node_timeout_ms(wait) };
            let outcome = timeout(wait, call(node.kv.clone(), attempt)).await;
            let is_silent = outcome.is_err();
            let error = match outcome {
                Ok(Ok(reply)) => {
                    self.preferred.store(route.index(), Ordering::Relaxed);
                    return Ok(reply.into_inner());
                }
                Ok(Err(status)) => node.error(&status, write),
                Err(_) => {
                    let message = format!("{} was silent for {} ms", node.address, wait.as_millis());
                    KvError::no_answer(Code::DeadlineExceeded, message, write.is_write())
                }
            };
            let error = write.after_failure(error);
            let pause = route.after_failure(is_silent, rand::random());
            // If every node is too old for a read or lacks the call, waiting hardly helps.
            let is_hopeless = error.code == ErrorCode::TooOld
                || error.grpc == Code::Unimplemented
                || (!is_silent && patience.is_some_and(|time| began.elapsed() >= time));
            let is_final = !error.is_retriable() || (is_hopeless && route.has_asked_all());
            if is_final || Instant::now() + pause + ATTEMPT_LEAST >= deadline {
                return Err(error);
            }
            sleep(pause).await;
            // The pause may have taken longer. The error of this attempt says more than that no
            // time was left for another.
            if Instant::now() + ATTEMPT_LEAST >= deadline {
                return Err(error);
            }
        }
    }
}

impl Node {
    fn error(&self, status: &Status, write: Write) -> KvError {
        let error = from_status(status, write.is_write() && !connector::was_never_sent(status));
        if error.code == ErrorCode::Unspecified {
            let message = format!("{}: {}", self.address, error.message);
            return KvError { message, ..error };
        }
        error
    }
}

/// Whether a request writes, and if so, whether an earlier attempt may have been applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Write {
    No,
    Certain,
    /// The caller says that the request was sent before.
    Repeated,
    /// An attempt of this call has an unknown outcome.
    InDoubt,
}

impl Write {
    fn new(is_retry: bool) -> Self {
        if is_retry { Self::Repeated } else { Self::Certain }
    }

    fn is_write(self) -> bool {
        self != Self::No
    }

    fn is_in_doubt(self) -> bool {
        matches!(self, Self::Repeated | Self::InDoubt)
    }

    /// Remembers whether this attempt may have been applied, and returns its error with the doubt
    /// of all attempts.
    fn after_failure(&mut self, error: KvError) -> KvError {
        if error.maybe_applied && self.is_write() {
            *self = Self::InDoubt;
        }
        // What was sent before was then another put, so it leaves no doubt about this one.
        let is_another = error.code == ErrorCode::RequestIdReused && *self == Self::Repeated;
        KvError { maybe_applied: self.is_in_doubt() && !is_another, ..error }
    }
}
