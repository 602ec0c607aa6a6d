//! Many requests in flight on one stream. Replies come in any order and are matched by id.
//!
//! Invariants: at most `in_flight` calls wait at a time. A call ends by its reply, by its deadline,
//! or with the stream. A call that is dropped leaves nothing behind. When the stream is gone, no
//! call waits.
//! Not here: retries and reconnection. The caller decides about them, with `PutOptions::request_id`
//! and `is_retry`.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Streaming};

use super::attempts::LIMIT_MAX;
use super::connector::KvAs;
use super::credentials::READ_EVERY;
use super::map::{MapUpdate, explain_in_session};
use super::options::{GetOptions, PutOptions, TIMEOUT_DEFAULT, check_size, node_timeout_ms};
use super::{Connector, Credentials};
use crate::NameRange;
use crate::error::{KvError, from_status};
use crate::v1::{
    ErrorCode, GetReply, GetRequest, MapReply, PutReply, PutRequest, SessionReply, SessionRequest, UpdateRequest,
};
use crate::v1::{session_reply::Reply, session_request::Request};

/// One stream to one node. Clones share it, and the stream ends when the last one is dropped.
#[derive(Debug, Clone)]
pub struct Session {
    stream: Arc<Stream>,
    traceparent: Option<Arc<str>>,
    /// The largest reply to take; 0 is no limit.
    reply_bytes_max: u32,
    ttl_ms: Option<u64>,
    /// Whether a call gives up when its timeout is over. The node is told the timeout in any case.
    has_deadlines: bool,
}

#[derive(Debug)]
struct Stream {
    requests: mpsc::Sender<SessionRequest>,
    waiting: Arc<Mutex<Waiting>>,
    permits: Semaphore,
    next_id: AtomicU64,
    reader: JoinHandle<()>,
    renewer: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Waiting {
    calls: HashMap<u64, oneshot::Sender<Option<Reply>>>,
    /// Why the stream ended. After that no call is added.
    end: Option<KvError>,
}

impl Session {
    /// [`Connector::session`] of the default connector.
    pub async fn connect(endpoint: &str, in_flight: usize) -> Result<Self, KvError> {
        Connector::default().session(endpoint, in_flight).await
    }

    pub(super) async fn open(
        connector: &Connector,
        mut kv: KvAs,
        endpoint: &str,
        in_flight: usize,
    ) -> Result<Self, KvError> {
        if in_flight == 0 || in_flight > Semaphore::MAX_PERMITS {
            return Err(KvError::invalid_argument(format!("in_flight is {in_flight}; it must be 1 or more")));
        }
        let (requests, queue) = mpsc::channel(in_flight);
        // Order: the token is noted before it is sent, so that no later one is missed.
        let renewing =
            connector.credentials().map(|from| renew_token(from.clone(), from.token(), requests.downgrade()));
        let opened = timeout(TIMEOUT_DEFAULT, kv.session(ReceiverStream::new(queue))).await;
        let silent = |_| KvError::no_answer(Code::DeadlineExceeded, format!("{endpoint} opened no session"), false);
        let replies = opened.map_err(silent)?.map_err(|status| from_status(&status, false))?.into_inner();
        let waiting = Arc::new(Mutex::new(Waiting::default()));
        let reader = tokio::spawn(read_replies(replies, Arc::clone(&waiting)));
        let renewer = renewing.map(tokio::spawn);
        let (permits, next_id) = (Semaphore::new(in_flight), AtomicU64::new(1));
        let stream = Arc::new(Stream { requests, waiting, permits, next_id, reader, renewer });
        Ok(Self { stream, traceparent: None, reply_bytes_max: 0, ttl_ms: None, has_deadlines: true })
    }

    /// The same session, but a call waits for its reply until it is dropped.
    pub(super) fn without_deadlines(self) -> Self {
        Self { has_deadlines: false, ..self }
    }

    /// The same session, but its requests say that they are part of this span (W3C `traceparent`).
    pub fn traced(&self, traceparent: &str) -> Self {
        Self { traceparent: Some(traceparent.into()), ..self.clone() }
    }

    /// The same session, but a reply to a get may have at most so many bytes. See
    /// [`Client::limited`](super::Client::limited).
    pub fn limited(&self, reply_bytes_max: u32) -> Self {
        Self { reply_bytes_max, ..self.clone() }
    }

    /// The same session, but the values that it puts expire. See [`Client::with_ttl`](super::Client::with_ttl).
    pub fn with_ttl(&self, ttl: Duration) -> Self {
        Self { ttl_ms: Some(super::options::ttl_ms(ttl)), ..self.clone() }
    }

    /// Whether the stream has ended. From then on every call fails.
    pub fn is_closed(&self) -> bool {
        lock(&self.stream.waiting).end.is_some()
    }

    /// Returns every live sibling of the key, and the context that covers them.
    pub async fn get(&self, bucket: &str, key: impl Into<Bytes>, options: GetOptions) -> Result<GetReply, KvError> {
        let key = key.into();
        let reply_bytes_max = self.reply_bytes_max;
        let request =
            |timeout_ms| Request::Get(GetRequest { reply_bytes_max, ..options.request(bucket, key, timeout_ms) });
        match self.call(request, false, options.timeout).await? {
            Reply::Get(reply) => Ok(reply),
            _ => Err(wrong_kind(false)),
        }
    }

    /// Writes one value. Returns after W replicas have it on disk.
    ///
    /// Errors: with `maybe_applied` the value may be visible, or become so later. A lost stream is
    /// such an error.
    pub async fn put(
        &self,
        bucket: &str,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
        options: PutOptions,
    ) -> Result<PutReply, KvError> {
        let (key, value, options) = (key.into(), value.into(), options.identified());
        let request = |timeout_ms| {
            Request::Put(PutRequest { ttl_ms: self.ttl_ms, ..options.put_request(bucket, key, value, timeout_ms) })
        };
        self.write(request, &options).await
    }

    /// Writes a tombstone. Errors as for [`Session::put`].
    pub async fn delete(&self, bucket: &str, key: impl Into<Bytes>, options: PutOptions) -> Result<PutReply, KvError> {
        let (key, options) = (key.into(), options.identified());
        let request = |timeout_ms| Request::Delete(options.delete_request(bucket, key, timeout_ms));
        self.write(request, &options).await
    }

    /// Changes a map. See [`Client::update_map`](super::Client::update_map). A lost stream is an error with
    /// `maybe_applied`.
    pub async fn update_map(
        &self,
        bucket: &str,
        key: impl Into<Bytes>,
        update: MapUpdate,
        options: PutOptions,
    ) -> Result<MapReply, KvError> {
        let options = options.identified();
        let update = update.request(bucket, key.into(), &options, self.ttl_ms)?;
        let request = |timeout_ms| Request::Update(UpdateRequest { options: options.wire(timeout_ms), ..update });
        self.call_for_map(request, true, options.timeout).await.map_err(|error| of_all_attempts(error, &options))
    }

    /// Returns the fields and counters of a map, in the order of their names.
    pub async fn get_map(&self, bucket: &str, key: impl Into<Bytes>, options: GetOptions) -> Result<MapReply, KvError> {
        self.get_map_range(bucket, key, &NameRange::new(), options).await
    }

    /// Returns the first page of a range of a map's names, as [`super::Client::get_map_range`] does.
    pub async fn get_map_range(
        &self,
        bucket: &str,
        key: impl Into<Bytes>,
        range: &NameRange,
        options: GetOptions,
    ) -> Result<MapReply, KvError> {
        let (key, reply_bytes_max) = (key.into(), self.reply_bytes_max);
        let request = |timeout_ms| {
            Request::GetMap(range.request(GetRequest { reply_bytes_max, ..options.request(bucket, key, timeout_ms) }))
        };
        let mut reply = self.call_for_map(request, false, options.timeout).await?;
        // A node that does not know ranges returns the whole map.
        range.apply(&mut reply);
        Ok(reply)
    }

    async fn call_for_map(
        &self,
        request: impl FnOnce(u32) -> Request,
        is_write: bool,
        limit: Option<Duration>,
    ) -> Result<MapReply, KvError> {
        match self.call(request, is_write, limit).await.map_err(explain_in_session)? {
            Reply::Map(reply) => Ok(reply),
            _ => Err(wrong_kind(is_write)),
        }
    }

    async fn write(&self, request: impl FnOnce(u32) -> Request, options: &PutOptions) -> Result<PutReply, KvError> {
        let outcome = match self.call(request, true, options.timeout).await {
            Ok(Reply::Put(reply)) => Ok(reply),
            Ok(_) => Err(wrong_kind(true)),
            Err(error) => Err(error),
        };
        outcome.map_err(|error| of_all_attempts(error, options))
    }

    async fn call(
        &self,
        request: impl FnOnce(u32) -> Request,
        is_write: bool,
        limit: Option<Duration>,
    ) -> Result<Reply, KvError> {
        let stream = &*self.stream;
        let limit = limit.unwrap_or(TIMEOUT_DEFAULT);
        let deadline = Instant::now() + if self.has_deadlines { limit } else { LIMIT_MAX };
        let late = |what: &str, is_sent| KvError::no_answer(Code::DeadlineExceeded, what, is_sent && is_write);
        let turn = timeout_at(deadline, stream.permits.acquire()).await;
        let _permit = turn.map_err(|_| late("too many calls in flight", false))?.map_err(|_| stream.end(false))?;

        let (answer, call) = oneshot::channel();
        let ticket = Ticket::new(stream, answer)?;
        let remaining = deadline.saturating_duration_since(Instant::now()).min(limit);
        let request = Some(request(node_timeout_ms(remaining)));
        let traceparent = self.traceparent.as_deref().unwrap_or_default().to_owned();
        let message = SessionRequest { id: ticket.id, request, traceparent, token: String::new() };
        check_size(&message)?;
        let queued = timeout_at(deadline, stream.requests.send(message)).await;
        queued.map_err(|_| late("the stream did not take the request", false))?.map_err(|_| stream.end(false))?;
        match timeout_at(deadline, call).await {
            Ok(Ok(Some(Reply::Error(error)))) => Err(KvError::from(error)),
            Ok(Ok(Some(reply))) => Ok(reply),
            Ok(Ok(None)) => Err(wrong_kind(is_write)),
            Ok(Err(_)) => Err(stream.end(is_write)),
            Err(_) => Err(late("no reply in time", true)),
        }
    }
}

impl Stream {
    /// The error of one call that says why the stream ended.
    fn end(&self, maybe_applied: bool) -> KvError {
        let end = lock(&self.waiting).end.clone();
        let end = end.unwrap_or_else(|| KvError::no_answer(Code::Unavailable, "the session is closing", false));
        // A node that shuts a caller out first answers all that it has read. It also says if a proxy has repeated the rest.
        KvError { maybe_applied: maybe_applied && (end.code != ErrorCode::Unauthenticated || end.maybe_applied), ..end }
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.reader.abort();
        self.renewer.iter().for_each(JoinHandle::abort);
    }
}

/// The place of a call among those that wait. Dropping it gives the place up.
struct Ticket<'a> {
    id: u64,
    stream: &'a Stream,
}

impl<'a> Ticket<'a> {
    fn new(stream: &'a Stream, answer: oneshot::Sender<Option<Reply>>) -> Result<Self, KvError> {
        let id = stream.next_id.fetch_add(1, Ordering::Relaxed);
        let mut waiting = lock(&stream.waiting);
        if let Some(end) = &waiting.end {
            return Err(KvError { maybe_applied: false, ..end.clone() });
        }
        waiting.calls.insert(id, answer);
        Ok(Self { id, stream })
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        lock(&self.stream.waiting).calls.remove(&self.id);
    }
}

/// Tells the node each token that follows `sent`, also while the session rests.
async fn renew_token(credentials: Credentials, mut sent: String, requests: mpsc::WeakSender<SessionRequest>) {
    loop {
        sleep(READ_EVERY).await;
        let (token, Some(requests)) = (credentials.token(), requests.upgrade()) else { return };
        if token != sent {
            sent.clone_from(&token);
            if requests.send(SessionRequest { token, ..SessionRequest::default() }).await.is_err() {
                return;
            }
        }
    }
}

async fn read_replies(mut replies: Streaming<SessionReply>, waiting: Arc<Mutex<Waiting>>) {
    let end = loop {
        match replies.message().await {
            Ok(Some(reply)) => {
                let call = lock(&waiting).calls.remove(&reply.id);
                // A reply that nobody waits for came after the deadline of its call.
                if let Some(call) = call {
                    let _ = call.send(reply.reply);
                }
            }
            Ok(None) => break KvError::no_answer(Code::Unavailable, "the node ended the session", false),
            Err(status) => break from_status(&status, false),
        }
    };
    // Order: the reason is set before the calls are let go, and under the same lock. Otherwise a
    // new call could join after them and wait for ever.
    let mut waiting = lock(&waiting);
    waiting.end = Some(end);
    waiting.calls.clear();
}

fn lock(waiting: &Mutex<Waiting>) -> MutexGuard<'_, Waiting> {
    waiting.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A retry may have been refused although an earlier attempt was applied. But if its request id
/// belongs to another write, there was no earlier attempt.
fn of_all_attempts(error: KvError, options: &PutOptions) -> KvError {
    let is_outcome_unknown = options.is_retry && error.code != ErrorCode::RequestIdReused;
    KvError { maybe_applied: error.maybe_applied || is_outcome_unknown, ..error }
}

fn wrong_kind(is_write: bool) -> KvError {
    KvError::no_answer(Code::Internal, "the reply is of another kind than the request", is_write)
}
