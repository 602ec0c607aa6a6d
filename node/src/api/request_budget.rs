//! Bounds the memory that a port spends on requests which have not arrived whole.
//!
//! gRPC would collect each message by itself, for as long as its sender likes. Here the bytes wait
//! instead, and gRPC sees only whole messages. The request of a unary call is whole when its sender
//! has ended it, and so is the body of a request to the HTTP API.
//! Invariants: while a request waits for more bytes, those it has belong to the port's `BufferBudget`. So
//! they can be freed although nobody reads the call. A request that is dropped has had no effect.
//! Not here: which request is dropped (`buffer_budget`), and replies that nobody reads (`replies`).

mod buffer_budget;
#[cfg(test)]
mod tests;

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use hyper::body::{Body as _, Frame};
use tokio::sync::Notify;
use tokio::time::{Instant, Sleep, sleep_until, timeout};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{Service, http};

use super::{health, status, unread};
use crate::fairness::UserName;
use crate::security::AuthContext;
use buffer_budget::{BufferBudget, Ticket};

/// How many bytes may wait at a port, unless two of its largest messages need more.
const BUDGET_BYTES_MIN: usize = 64 << 20;
/// How long a request that has begun may go without another byte.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// hyper cannot send `100 Continue` over HTTP/2. Curl and Go send their body after a second all the same, so only
/// clients that wait longer than this are refused.
const CONTINUE_TIMEOUT: Duration = Duration::from_millis(1_500);
const CROWDED_OUT: &str = "too many requests are half sent to this port, and this one came slowest";
/// gRPC puts a flag and a length before each message.
pub(super) const PREFIX_BYTES: usize = 5;
/// The methods whose callers send a stream of messages.
pub(super) const STREAMS: [&str; 6] =
    ["Session", "Exchange", "Foreground", "Background", "Broadcast", "ServerReflectionInfo"];

/// Wakes the handler of a stream when a part of a message has come, which gRPC would not tell it.
#[derive(Clone, Debug, Default)]
pub(super) struct Trickle(pub(super) Arc<Notify>);

/// The service of a port. It gets only whole messages.
#[derive(Clone)]
pub struct Bounded<S> {
    service: S,
    budget: BufferBudget,
    message_bytes_max: usize,
}

impl<S> Bounded<S> {
    /// Bounds the requests to `service`. That must itself refuse messages above `message_bytes_max`.
    pub fn new(service: S, message_bytes_max: usize) -> Bounded<S> {
        Bounded { service, budget: BufferBudget::new(BUDGET_BYTES_MIN.max(2 * message_bytes_max)), message_bytes_max }
    }

    /// The same budget and limit for plain HTTP.
    pub fn uploads(&self) -> Uploads {
        Uploads { budget: self.budget.clone(), bytes_max: self.message_bytes_max }
    }
}

/// Collects the bodies of plain HTTP.
pub struct Uploads {
    budget: BufferBudget,
    bytes_max: usize,
}

impl Uploads {
    /// The whole of `body`. The code of the error is `OutOfRange` if it is too large, and `FailedPrecondition` if its
    /// sender waits for a `100 Continue` that cannot be sent.
    pub async fn collect(&self, head: &http::request::Parts, body: Body) -> Result<Bytes, Status> {
        if body.size_hint().lower() > self.bytes_max as u64 {
            return Err(too_large());
        }
        let mut buffered = BufferedBody::new(body, self.budget.clone(), self.bytes_max, Framing::Plain).of(head);
        let mut expectations = head.headers.get_all(http::header::EXPECT).iter();
        if buffered.is_http2 && expectations.any(|said| said.as_bytes().eq_ignore_ascii_case(b"100-continue")) {
            match timeout(CONTINUE_TIMEOUT, poll_fn(|cx| buffered.poll_whole(cx))).await {
                Ok(whole) => return Ok(whole?.unwrap_or_default()),
                Err(_) if !buffered.has_begun => return Err(Status::failed_precondition("no body has come")),
                Err(_) => {}
            }
        }
        Ok(poll_fn(|cx| buffered.poll_whole(cx)).await?.unwrap_or_default())
    }
}

impl<S: Service<http::Request<Body>>> Service<http::Request<Body>> for Bounded<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> S::Future {
        let is_stream = request.uri().path().rsplit('/').next().is_some_and(|method| STREAMS.contains(&method));
        let is_health = health::is_health(request.uri().path());
        let message_bytes_max = if is_health { health::REQUEST_BYTES_MAX } else { self.message_bytes_max };
        let budget = self.budget.clone();
        let framing = if is_stream { Framing::Messages } else { Framing::OneMessage };
        let (mut head, body) = request.into_parts();
        if is_stream {
            head.extensions.insert(Trickle::default());
        }
        let buffered = BufferedBody::new(body, budget, message_bytes_max, framing).of(&head);
        self.service.call(http::Request::from_parts(head, Body::new(buffered)))
    }
}

/// What a body consists of.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Framing {
    OneMessage,
    Messages,
    Plain,
}

/// The body of one call.
struct BufferedBody {
    /// `None` once nothing more is read.
    body: Option<Body>,
    budget: BufferBudget,
    message_bytes_max: usize,
    framing: Framing,
    user: UserName,
    is_http2: bool,
    /// Whether it is a unary write, which says only near its end whether it is a retry.
    is_write: bool,
    trickle: Option<Trickle>,
    has_begun: bool,
    /// The bytes that were not handed on yet. They begin with a message.
    part: BytesMut,
    /// The place of `part` in the budget, while it waits there.
    ticket: Option<Ticket>,
    silence: Option<Pin<Box<Sleep>>>,
}

impl BufferedBody {
    fn new(body: Body, budget: BufferBudget, message_bytes_max: usize, framing: Framing) -> BufferedBody {
        let (body, part) = (Some(body), BytesMut::new());
        let (user, is_http2, is_write, trickle, has_begun, ticket, silence) = Default::default();
        BufferedBody {
            body,
            budget,
            message_bytes_max,
            framing,
            user,
            is_http2,
            is_write,
            trickle,
            has_begun,
            part,
            ticket,
            silence,
        }
    }

    /// The same body, as that of the request with this head.
    fn of(mut self, head: &http::request::Parts) -> BufferedBody {
        self.user = head.extensions.get().map(AuthContext::user).unwrap_or_default();
        self.is_http2 = head.version == http::Version::HTTP_2;
        self.is_write = unread::retry_field(head.uri.path()).is_some();
        self.trickle = head.extensions.get().cloned();
        self
    }

    /// The next bytes for gRPC, or `None` at the end of the call.
    fn poll_whole(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        let waited = self.ticket.take();
        if let Some(ticket) = waited {
            self.part = self.budget.leave(&self.user, ticket).ok_or_else(|| self.dropped(CROWDED_OUT))?;
        }
        let had = self.part.len();
        while let Some(body) = &mut self.body {
            let Poll::Ready(frame) = Pin::new(&mut *body).poll_frame(cx) else {
                return self.wait(waited, self.part.len() - had, cx).map(Err);
            };
            match frame.transpose()?.map(Frame::into_data) {
                Some(Ok(data)) => {
                    if let Some(whole) = self.add(data)? {
                        return Poll::Ready(Ok(Some(whole)));
                    }
                }
                // hyper also ends a body when its stream is reset with NO_ERROR, which its own keepalive does.
                None if self.is_http2 && self.framing != Framing::Messages && !body.is_end_stream() => {
                    return Poll::Ready(Err(Status::aborted("the request broke off, and had no effect")));
                }
                // Requests of gRPC have no trailers, so these only end the call.
                Some(Err(_)) | None => self.body = None,
            }
        }
        Poll::Ready(Ok(Some(std::mem::take(&mut self.part).freeze()).filter(|rest| !rest.is_empty())))
    }

    /// Takes more bytes. Returns those that gRPC can have now.
    fn add(&mut self, data: Bytes) -> Result<Option<Bytes>, Status> {
        self.has_begun = true;
        if self.framing == Framing::Messages && self.part.is_empty() && self.measure(&data) == Some(data.len()) {
            return Ok(Some(data).filter(|data| !data.is_empty()));
        }
        // The bytes are copied, because each small piece would keep a large buffer of the connection alive.
        self.part.extend_from_slice(&data);
        if self.framing == Framing::Plain {
            return if self.part.len() > self.message_bytes_max { Err(too_large()) } else { Ok(None) };
        }
        match self.measure(&self.part) {
            None => {
                // gRPC refuses a message by its prefix, in its own words.
                self.body = None;
                Ok(None)
            }
            Some(0) => Ok(None),
            Some(whole) if self.framing == Framing::Messages => {
                let rest = BytesMut::from(self.part.split_at(whole).1);
                Ok(Some(std::mem::replace(&mut self.part, rest).freeze().slice(..whole)))
            }
            Some(_) if length(&self.part).is_some_and(|length| self.part.len() > PREFIX_BYTES + length) => {
                Err(Status::internal("this call takes one message, but more bytes follow it"))
            }
            Some(_) => Ok(None),
        }
    }

    /// How many of `bytes` are whole messages. `None`: one of the messages is too large.
    fn measure(&self, bytes: &[u8]) -> Option<usize> {
        let mut rest = bytes;
        while let Some(length) = length(rest) {
            if length > self.message_bytes_max {
                return None;
            }
            let Some(after) = rest.get(PREFIX_BYTES + length..) else { break };
            rest = after;
        }
        Some(bytes.len() - rest.len())
    }

    /// Leaves the part in the budget until more comes. It has `grown` since it `waited` there. This is
    /// ready if the sender has been silent for too long.
    fn wait(&mut self, waited: Option<Ticket>, grown: usize, cx: &mut Context<'_>) -> Poll<Status> {
        if self.framing == Framing::Messages && self.part.is_empty() {
            // A stream may rest between its messages.
            return Poll::Pending;
        }
        let until = Instant::now() + SILENCE_MAX;
        let silence = self.silence.get_or_insert_with(|| Box::pin(sleep_until(until)));
        if waited.is_none() || grown > 0 {
            silence.as_mut().reset(until);
            self.trickle.iter().for_each(|trickle| trickle.0.notify_one());
        }
        if silence.as_mut().poll(cx).is_ready() {
            let seconds = SILENCE_MAX.as_secs();
            return Poll::Ready(self.dropped(&format!("the rest of the request did not come for {seconds} s")));
        }
        self.ticket = Some(self.budget.enter(&self.user, std::mem::take(&mut self.part), waited, grown, cx.waker()));
        Poll::Pending
    }

    /// Clients may send such a request again, as after any overload.
    fn dropped(&self, why: &str) -> Status {
        let refusal = status::overloaded(format!("{why}; it was dropped and had no effect"));
        if self.is_write { unread::of_retry(&refusal) } else { refusal }
    }
}

impl hyper::body::Body for BufferedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let whole = ready!(self.poll_whole(cx));
        if whole.is_err() {
            (self.body, self.part) = (None, BytesMut::new());
        }
        Poll::Ready(whole.transpose().map(|whole| whole.map(Frame::data)))
    }
}

impl Drop for BufferedBody {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket {
            self.budget.leave(&self.user, ticket);
        }
    }
}

/// The length of the message with which `bytes` begin, if its prefix is there.
pub(super) fn length(bytes: &[u8]) -> Option<usize> {
    let [_, length @ ..] = *bytes.first_chunk::<PREFIX_BYTES>()?;
    Some(u32::from_be_bytes(length) as usize)
}

fn too_large() -> Status {
    Status::out_of_range("the body is too large")
}
