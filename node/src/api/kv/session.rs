//! One session. A client has many requests in flight on one stream. Each answer leaves as soon as
//! it is there, with the client's number for the request.
//!
//! A [`Session`] is the stream of replies, and it reads requests only while it is polled for more
//! replies. So it needs no task and no queue, we do not read from a client that does not read its
//! replies, and everything ends when the client goes away.
//!
//! Invariants: at most [`IN_FLIGHT_MAX`] requests are with the engine, and fewer while replies are
//! large. Beyond that, no requests are read. Every request gets exactly one reply, even if it
//! cannot be read or if the engine ends. No timer delays a reply. If a client uses a number for two
//! requests at once, both are answered under that number. When the caller's token is no longer valid, the
//! session reads nothing more, answers what the engine has, and ends.

mod frames;

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use driftkv_core::effect::{Failure, Request};
use driftkv_core::id::RequestId;
use driftkv_proto::NameRange;
use driftkv_proto::v1::session_reply::Reply as Wire;
use driftkv_proto::v1::session_request::Request as Asked;
use driftkv_proto::v1::{self, ErrorCode, SessionReply, SessionRequest};
use prost::Message as _;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::Stream;
use tonic::Status;

use super::oversize;
use crate::api::entry::{KvApi, Rejection, Submission};
use crate::api::status;
use crate::driver::{Answer, Outcome, ReplyTo};
use crate::fairness::{Client, Unread};
use crate::security::AuthContext;
use driftkv_wire::answer::{self, Quorum};
use driftkv_wire::client;
use driftkv_wire::traceparent;
pub use frames::{Replies, Requests};

/// How many requests of one session the engine may have at a time.
pub const IN_FLIGHT_MAX: usize = 1_024;
/// How many bytes the replies to all requests in flight may have together. We estimate them from
/// earlier replies with values. Refusals and replies to writes do not count, because they are
/// small. Otherwise the refusals of a busy node would make large values look small.
const REPLY_BYTES_MAX: usize = 32 << 20;
/// The size that we assume for a reply before the first one.
const REPLY_BYTES_FIRST: usize = 256 << 10;
/// A proxy that repeats a session sends its old requests first. When all is read after this time, they are over.
const REPLAY_MAX: Duration = Duration::from_secs(30);

const CALL: &str = "Session";

type Awaited = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The replies of one session.
pub struct Session {
    /// The client's requests. `None` means that the client has ended them or that they cannot be
    /// read any more.
    requests: Option<Requests>,
    /// Why the requests cannot be read. The client gets this error after all earlier requests are
    /// answered.
    end: Option<Status>,
    api: KvApi,
    waiting: Waiting,
    /// The outcomes from the engine. The channel has capacity for every request in flight, so the
    /// engine never waits for a session.
    outcomes: mpsc::Receiver<Answer>,
    to: mpsc::Sender<Answer>,
    /// Completes when the engine ends. `None` means that it has ended.
    engine: Option<Awaited>,
    pass: AuthContext,
    /// Completes when the rights change, so that a session which rests learns of that too.
    rights: Option<Awaited>,
    client: Option<Client>,
    /// Counts what the client sends while no requests are read.
    unread: Option<Unread>,
    /// Set while writes count as retries, because a proxy may have sent them to another node before.
    replay_until: Option<Instant>,
}

impl Session {
    /// A session that hands its requests to the engine behind `api`.
    pub fn new(
        requests: Requests,
        api: &KvApi,
        pass: AuthContext,
        client: Option<Client>,
        is_repeated: bool,
    ) -> Session {
        let (to, outcomes) = mpsc::channel(IN_FLIGHT_MAX);
        let mut serving = api.handle.serving();
        let engine = Box::pin(async move { while serving.changed().await.is_ok() {} });
        let (requests, engine, rights) = (Some(requests), Some(engine as Awaited), next_change(&pass));
        Session {
            requests,
            end: None,
            api: api.clone(),
            waiting: Waiting::default(),
            outcomes,
            to,
            engine,
            pass,
            rights,
            client,
            unread: None,
            replay_until: is_repeated.then(|| Instant::now() + REPLAY_MAX),
        }
    }

    /// Tells the connection what was read, and whether more will be. After a reply, that depends on the client.
    fn account(&mut self, has_replied: bool) {
        let Some((client, requests)) = self.client.as_ref().zip(self.requests.as_mut()) else { return };
        client.consumed(std::mem::take(&mut requests.consumed_bytes));
        self.unread = (has_replied || !self.waiting.has_capacity()).then(|| client.leave_unread());
    }

    fn poll_rights(&mut self, cx: &mut Context<'_>) {
        while self.rights.as_mut().is_some_and(|rights| rights.as_mut().poll(cx).is_ready()) {
            match self.pass.renew(CALL) {
                Ok(()) => self.rights = next_change(&self.pass),
                Err(error) => self.shut_out(error),
            }
        }
    }

    fn shut_out(&mut self, error: v1::Error) {
        // This speaks for the requests that were not read.
        let error = v1::Error { maybe_applied: self.replay_until.is_some(), ..error };
        (self.requests, self.rights, self.end) = (None, None, Some(status::status(&error, None)));
    }

    /// Reads requests while there is capacity for them. It is ready if one of them is answered at once.
    fn poll_requests(&mut self, cx: &mut Context<'_>) -> Poll<SessionReply> {
        while self.waiting.has_capacity()
            && let Some(requests) = &mut self.requests
        {
            match Pin::new(requests).poll_next(cx) {
                Poll::Pending => {
                    self.replay_until.take_if(|until| *until <= Instant::now());
                    return Poll::Pending;
                }
                Poll::Ready(Some(Ok(request))) => {
                    if let Some(reply) = self.ask(request) {
                        return Poll::Ready(reply);
                    }
                }
                Poll::Ready(Some(Err(status))) => {
                    self.end = Some(oversize::explained(status, self.api.cluster.limits));
                    self.requests = None;
                }
                Poll::Ready(None) => self.requests = None,
            }
        }
        Poll::Pending
    }

    /// Hands one request to the engine. Returns the reply if the request is refused here.
    fn ask(&mut self, SessionRequest { id, mut request, traceparent, token }: SessionRequest) -> Option<SessionReply> {
        if !token.is_empty() {
            self.pass.show(CALL, token.as_bytes()).map_err(|error| self.shut_out(error)).ok()?;
            request.as_ref()?;
        }
        let reply_bytes_max = match &request {
            Some(Asked::Get(get) | Asked::GetMap(get)) => get.reply_bytes_max,
            _ => 0,
        };
        let regions = match &mut request {
            Some(
                Asked::Put(v1::PutRequest { request_id, is_retry, wait_for, .. })
                | Asked::Delete(v1::DeleteRequest { request_id, is_retry, wait_for, .. })
                | Asked::Update(v1::UpdateRequest { request_id, is_retry, wait_for, .. }),
            ) => {
                *is_retry |= self.replay_until.is_some() && !request_id.is_empty();
                std::mem::take(wait_for)
            }
            _ => Vec::new(),
        };
        let range = match &request {
            Some(Asked::GetMap(get)) => client::range(get, self.api.cluster.limits.key_bytes_max),
            _ => Ok(NameRange::new()),
        };
        let (request, range) = match (client::session(request), range) {
            (Ok(request), Ok(range)) => (request, range),
            (Err(invalid), _) | (_, Err(invalid)) => return Some(failed(id, &Failure::from(invalid))),
        };
        let put = match &request {
            Request::Get(_) => None,
            Request::Put(put) => Some(put.request),
        };
        let quorum = Quorum::of(&request, &self.api.cluster, &self.api.buckets);
        let slot = self.waiting.enter(Caller { id, put, quorum, reply_bytes_max, range });
        let to =
            ReplyTo::Session { id: slot, to: self.to.clone(), client: self.client.clone(), is_read: put.is_none() };
        let submission =
            Submission { name: CALL, pass: &mut self.pass, request, trace: traceparent::parse(&traceparent), regions };
        let rejection = self.api.submit(submission, to).err()?;
        self.waiting.leave(slot);
        match rejection {
            Rejection::Failed(failure) => Some(failed(id, &failure)),
            Rejection::Denied(error) => {
                if error.code() == ErrorCode::Unauthenticated {
                    self.shut_out(error.clone());
                }
                Some(SessionReply { id, reply: Some(Wire::Error(error)) })
            }
        }
    }

    fn answer(&mut self, slot: u64, outcome: Outcome) -> Option<SessionReply> {
        let Caller { id, put, quorum, reply_bytes_max, range } = self.waiting.leave(slot)?;
        let mut reply = match outcome {
            Ok(reply) => {
                SessionReply { id, reply: Some(answer::reply(reply, put, quorum, self.api.handle.ring_version())) }
            }
            Err(failure) => return Some(failed(id, &failure)),
        };
        if put.is_none() {
            self.waiting.saw(reply.encoded_len());
        }
        // Order: the estimate comes first, because the engine hands over whole maps, however small their pages are.
        if let Some(Wire::Map(map)) = &mut reply.reply {
            range.apply(map);
        }
        Some(limited(reply, reply_bytes_max))
    }

    /// Answers the requests that the engine left without an answer when it ended. It is pending
    /// while the engine runs, and when every request is answered.
    fn poll_engine(&mut self, cx: &mut Context<'_>) -> Poll<SessionReply> {
        if let Some(engine) = &mut self.engine {
            if engine.as_mut().poll(cx).is_pending() {
                return Poll::Pending;
            }
            self.engine = None;
        }
        // Order: deliver the engine's last answers first. Otherwise a finished request would be
        // reported as lost.
        while let Ok((slot, outcome, _)) = self.outcomes.try_recv() {
            if let Some(reply) = self.answer(slot, outcome) {
                return Poll::Ready(reply);
            }
        }
        match self.waiting.leave_any() {
            Some(Caller { id, put, .. }) => {
                Poll::Ready(failed(id, &Failure::ShuttingDown { maybe_applied: put.is_some() }))
            }
            None => Poll::Pending,
        }
    }
}

impl Stream for Session {
    type Item = Result<SessionReply, Status>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let session = self.get_mut();
        while let Poll::Ready(Some((slot, outcome, _))) = session.outcomes.poll_recv(cx) {
            if let Some(reply) = session.answer(slot, outcome) {
                return Poll::Ready(Some(Ok(reply)));
            }
        }
        session.poll_rights(cx);
        if let Poll::Ready(reply) = session.poll_requests(cx) {
            return Poll::Ready(Some(Ok(reply)));
        }
        if let Poll::Ready(reply) = session.poll_engine(cx) {
            return Poll::Ready(Some(Ok(reply)));
        }
        match session.requests.is_none() && session.waiting.is_empty() {
            true => Poll::Ready(session.end.take().map(Err)),
            false => Poll::Pending,
        }
    }
}

fn next_change(pass: &AuthContext) -> Option<Awaited> {
    pass.change().map(|change| Box::pin(change) as Awaited)
}

fn failed(id: u64, failure: &Failure) -> SessionReply {
    SessionReply { id, reply: Some(Wire::Error(answer::error(failure))) }
}

/// Returns `reply`, or an error in its place if it has values and its client takes fewer bytes.
fn limited(reply: SessionReply, bytes_max: u32) -> SessionReply {
    let exceeded = match &reply.reply {
        Some(Wire::Get(_) | Wire::Map(_)) => answer::exceeds(reply.encoded_len(), bytes_max),
        _ => None,
    };
    match exceeded {
        Some(error) => SessionReply { id: reply.id, reply: Some(Wire::Error(error)) },
        None => reply,
    }
}

/// The request that a reply belongs to.
struct Caller {
    /// The client's number for the request.
    id: u64,
    /// The request id, if the request writes.
    put: Option<RequestId>,
    quorum: Quorum,
    /// The largest reply that the client takes; 0 is no limit.
    reply_bytes_max: u32,
    /// The names of a map that the client has asked for.
    range: NameRange,
}

/// The requests that the engine has. They have numbers of our own, because a client may use one of
/// its numbers twice.
#[derive(Default)]
struct Waiting {
    slots: Vec<Option<Caller>>,
    free: Vec<usize>,
    /// The size of the largest recent reply with values. It shrinks slowly when replies get
    /// smaller. `None` means that there was no such reply.
    reply_bytes: Option<usize>,
}

impl Waiting {
    fn count(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    fn has_capacity(&self) -> bool {
        let likely = self.reply_bytes.unwrap_or(REPLY_BYTES_FIRST).max(1);
        self.count() < (REPLY_BYTES_MAX / likely).clamp(1, IN_FLIGHT_MAX)
    }

    fn saw(&mut self, bytes: usize) {
        let before = self.reply_bytes.unwrap_or_default();
        self.reply_bytes = Some(bytes.max(before - before / 8));
    }

    fn is_empty(&self) -> bool {
        self.count() == 0
    }

    fn enter(&mut self, caller: Caller) -> u64 {
        let slot = self.free.pop().unwrap_or(self.slots.len());
        match self.slots.get_mut(slot) {
            Some(place) => *place = Some(caller),
            None => self.slots.push(Some(caller)),
        }
        slot as u64
    }

    fn leave(&mut self, slot: u64) -> Option<Caller> {
        let slot = usize::try_from(slot).ok()?;
        let caller = self.slots.get_mut(slot)?.take()?;
        self.free.push(slot);
        Some(caller)
    }

    fn leave_any(&mut self) -> Option<Caller> {
        let slot = self.slots.iter().position(Option::is_some)?;
        self.leave(slot as u64)
    }
}
