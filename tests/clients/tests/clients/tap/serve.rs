//! The `Kv` service of a tap. It hands the requests of a Session on as single calls.

use std::future::pending;
use std::sync::Arc;

use driftkv_client::v1::kv_server::Kv;
use driftkv_client::v1::session_reply::Reply;
use driftkv_client::v1::session_request::Request as Asked;
use driftkv_client::v1::{self, SessionReply, SessionRequest};
use driftkv_proto::error::to_status;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Server, server::TcpIncoming};
use tonic::{Request, Response, Status, Streaming};

use super::health::WithHealth;
use super::{Role, Seen, Spoil, Tap, WatchCall};

/// The length of a page, which is short so that a few keys need several.
const PAGE_KEYS: u32 = 3;
/// How many calls one connection may carry at a time. Many proxies have this limit.
const STREAMS_MAX: u32 = 100;
/// The window of a node. With a smaller one, its updates would show clients that an upload moves.
const WINDOW_BYTES: u32 = 8 << 20;

pub(super) type Answer<T> = Result<Response<T>, Status>;

pub(super) async fn start(tap: Tap) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
    let server = Server::builder()
        .max_concurrent_streams(STREAMS_MAX)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES);
    tokio::spawn(server.serve_with_incoming(WithHealth::new(tap), incoming));
    address
}

impl Tap {
    async fn unary<T, R>(&self, request: Request<T>, ask: fn(T) -> Asked, pick: fn(Reply) -> Option<R>) -> Answer<R> {
        let traceparent = traceparent(&request);
        *self.shared.last_connection.lock().unwrap() = request.remote_addr();
        match self.answer(ask(request.into_inner()), traceparent, false).await? {
            Reply::Error(error) => Err(to_status(&error)),
            reply => Ok(Response::new(pick(reply).expect("a reply of the request's kind"))),
        }
    }

    async fn talk(self, mut requests: Streaming<SessionRequest>, replies: mpsc::Sender<Result<SessionReply, Status>>) {
        while let Ok(Some(SessionRequest { id, request, traceparent, .. })) = requests.message().await {
            let (Some(request), tap, replies) = (request, self.clone(), replies.clone()) else { continue };
            tokio::spawn(async move {
                let reply = tap.answer(request, traceparent, true).await;
                // A client that has gone needs no answer.
                let _ = replies.send(reply.map(|reply| SessionReply { id, reply: Some(reply) })).await;
            });
        }
    }
}

#[tonic::async_trait]
impl Kv for Tap {
    type SessionStream = ReceiverStream<Result<SessionReply, Status>>;

    async fn get(&self, request: Request<v1::GetRequest>) -> Answer<v1::GetReply> {
        self.unary(request, Asked::Get, |reply| if let Reply::Get(reply) = reply { Some(reply) } else { None }).await
    }

    async fn put(&self, request: Request<v1::PutRequest>) -> Answer<v1::PutReply> {
        self.unary(request, Asked::Put, of_write).await
    }

    async fn delete(&self, request: Request<v1::DeleteRequest>) -> Answer<v1::PutReply> {
        self.unary(request, Asked::Delete, of_write).await
    }

    async fn update(&self, request: Request<v1::UpdateRequest>) -> Answer<v1::MapReply> {
        self.unary(request, Asked::Update, of_map).await
    }

    async fn get_map(&self, request: Request<v1::GetRequest>) -> Answer<v1::MapReply> {
        self.unary(request, Asked::GetMap, of_map).await
    }

    async fn list(&self, request: Request<v1::ListRequest>) -> Answer<v1::ListReply> {
        self.record(Seen { traceparent: traceparent(&request), ..Seen::default() });
        let page = self.node.clone().list(v1::ListRequest { limit: PAGE_KEYS, ..request.into_inner() }).await;
        page.map(|page| Response::new(page.into_inner())).map_err(passed_on)
    }

    async fn get_ring(&self, _: Request<v1::RingRequest>) -> Answer<v1::RingReply> {
        self.shared.asked_for_ring.lock().unwrap().insert(self.index);
        let mut ring = self.node.clone().get_ring(v1::RingRequest {}).await.map_err(passed_on)?.into_inner();
        match self.role {
            Role::Honest => {}
            Role::WithoutRing => return Err(Status::unimplemented("")),
            Role::Silent => pending().await,
            Role::Foreign => ring.cluster_id = ring.cluster_id.iter().map(|byte| !byte).collect(),
            Role::Swapped => {
                let other = ring.nodes.iter().find(|node| node.name != ring.answered_by).expect("another node");
                ring.answered_by = other.name.clone();
            }
        }
        Ok(Response::new(ring))
    }

    /// The server drops this future when its client cancels the call, which cancels the call to the node too.
    async fn watch(&self, request: Request<v1::WatchRequest>) -> Answer<v1::WatchReply> {
        let (connection, traceparent) = (request.remote_addr(), traceparent(&request));
        let call = Arc::new(WatchCall { tap: self.index, connection, traceparent, request: request.into_inner() });
        self.shared.watches.lock().unwrap().push(Arc::downgrade(&call));
        let spoil = self.shared.script.lock().unwrap().next_watches.pop_front();
        match (self.role, spoil) {
            (Role::WithoutRing, _) => Err(Status::unimplemented("")),
            (Role::Silent, _) | (_, Some(Spoil::Hold)) => pending().await,
            (_, Some(Spoil::Refuse(code))) => Err(to_status(&v1::Error { code: code.into(), ..v1::Error::default() })),
            (_, Some(Spoil::Lose | Spoil::Delay) | None) => {
                let reply = self.node.clone().watch(call.request.clone()).await.map_err(passed_on)?.into_inner();
                if matches!(spoil, Some(Spoil::Lose)) {
                    Err(Status::unavailable("the connection broke"))
                } else {
                    Ok(Response::new(reply))
                }
            }
        }
    }

    async fn session(&self, requests: Request<Streaming<SessionRequest>>) -> Answer<Self::SessionStream> {
        let (replies, stream) = mpsc::channel(16);
        tokio::spawn(self.clone().talk(requests.into_inner(), replies));
        Ok(Response::new(ReceiverStream::new(stream)))
    }
}

fn traceparent<T>(request: &Request<T>) -> String {
    request.metadata().get("traceparent").map_or("", |value| value.to_str().unwrap()).to_owned()
}

fn of_write(reply: Reply) -> Option<v1::PutReply> {
    if let Reply::Put(reply) = reply { Some(reply) } else { None }
}

fn of_map(reply: Reply) -> Option<v1::MapReply> {
    if let Reply::Map(reply) = reply { Some(reply) } else { None }
}

/// The node's own error, or a broken connection if it gave none.
pub(super) fn passed_on(status: Status) -> Status {
    match driftkv_proto::error::from_status(&status, false) {
        error if error.code == v1::ErrorCode::Unspecified => Status::unavailable("the connection broke"),
        error => to_status(&error.into()),
    }
}
