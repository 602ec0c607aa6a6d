//! The `Kv` service: unary calls for values, maps and listings, and sessions with many requests at once.
//! Invariants: every refusal has its code, its numbers and the field that is wrong. If a client
//! goes away, core still finishes its request, and the answer is dropped.
//! Not here: decisions about a request, which core makes.

mod changes;
mod oversize;
mod ring;
mod service;
mod session;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::{Duration, Instant};

use driftkv_core::buckets::{Buckets, Conflicts};
use driftkv_core::config::ClusterConfig;
use driftkv_core::effect::{AdminReply, AdminRequest, Failure, Request};
use driftkv_core::id::RequestId;
use driftkv_proto::v1::kv_server::Kv;
use driftkv_proto::v1::session_reply::Reply as Wire;
use driftkv_proto::{FRAME_BYTES_MAX, v1};
use prost::Message;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Response, Status, Streaming};

use super::{deadline, status};
use crate::connections::ConnectInfo;
use crate::driver::{Handle, Outcome};
use crate::fairness::Turns;
use crate::security::Pass;
use driftkv_wire::answer::{self, Quorum};
use driftkv_wire::client;
use driftkv_wire::page::Page;
use driftkv_wire::traceparent::{self, Caller};
pub(super) use oversize::too_large;
pub use service::KvService;

/// How many bytes a request may have besides its bucket, key and value, for the context, ids and
/// framing.
const REQUEST_BYTES_MORE: usize = 4 << 20;

/// After this time a page of a listing ends, however few keys it has.
const PAGE_TIME: Duration = Duration::from_secs(1);

/// How many pages are made at a time. Each of them takes turns with the requests of all other clients.
const PAGES_MAX: usize = 8;
/// How many more of each user may wait.
const PAGES_WAITING_MAX: usize = 256;

/// Serves `Kv`.
#[derive(Clone, Debug)]
pub struct KvApi {
    handle: Handle,
    cluster: ClusterConfig,
    buckets: Buckets,
    name: Arc<str>,
    pages: Turns,
}

impl KvApi {
    /// Hands requests to the engine behind `handle`.
    ///
    /// gRPC accepts requests of a little more than twice the size that the limits of `cluster`
    /// allow. So core refuses most requests that are too large, its error has all numbers, and a
    /// session goes on.
    /// gRPC itself refuses larger requests, which ends the call or the session (`oversize`).
    pub fn new(handle: Handle, cluster: ClusterConfig) -> KvApi {
        let pages = Turns::new(PAGES_MAX, PAGES_WAITING_MAX, "listings");
        KvApi { handle, cluster, buckets: Buckets::default(), name: Arc::default(), pages }
    }

    /// The same service on a node with these buckets. Replies and listings need their quorums.
    pub fn with_buckets(self, buckets: Buckets) -> KvApi {
        KvApi { buckets, ..self }
    }

    /// The same service on the node with this name, by which clients tell whom an address has reached.
    pub fn with_name(self, name: &str) -> KvApi {
        KvApi { name: name.into(), ..self }
    }

    /// The largest message that gRPC accepts.
    pub fn request_bytes_max(&self) -> usize {
        let limits = self.cluster.limits;
        let largest = (limits.value_bytes_max as usize).saturating_add(limits.key_bytes_max as usize);
        largest.saturating_mul(2).saturating_add(REQUEST_BYTES_MORE).min(FRAME_BYTES_MAX)
    }

    /// The service with its limits for messages.
    pub fn into_service(self) -> KvService {
        KvService::new(self)
    }

    /// Serves one unary call that reads or writes one key.
    async fn ask(
        &self,
        call: &str,
        mut request: Request,
        metadata: &MetadataMap,
        extensions: &mut Extensions,
    ) -> Result<Wire, Status> {
        let (timeout_ms, id) = match &mut request {
            Request::Get(get) => (&mut get.timeout_ms, None),
            Request::Put(put) => (&mut put.timeout_ms, Some(put.request)),
        };
        *timeout_ms = deadline::timeout_ms(*timeout_ms, metadata);
        let quorum = Quorum::of(&request, &self.cluster, &self.buckets);
        let request = pass(extensions).permit(call, request).map_err(refused)?;
        let outcome = self.handle.client(request, caller(metadata)).await;
        wire(outcome, id, quorum, self.handle.layout_version())
    }
}

#[tonic::async_trait]
impl Kv for KvApi {
    type SessionStream = tokio_stream::Empty<Result<v1::SessionReply, Status>>;

    async fn get(&self, request: tonic::Request<v1::GetRequest>) -> Result<Response<v1::GetReply>, Status> {
        let (metadata, mut extensions, request) = request.into_parts();
        let reply_bytes_max = request.reply_bytes_max;
        let get = Request::Get(client::get(request).map_err(status::invalid)?);
        match self.ask("Get", get, &metadata, &mut extensions).await? {
            Wire::Get(reply) => read(reply, reply_bytes_max, &extensions),
            _ => Err(wrong_kind()),
        }
    }

    async fn put(&self, request: tonic::Request<v1::PutRequest>) -> Result<Response<v1::PutReply>, Status> {
        let (metadata, mut extensions, request) = request.into_parts();
        let put = Request::Put(client::put(request).map_err(status::invalid)?);
        written(self.ask("Put", put, &metadata, &mut extensions).await?)
    }

    async fn delete(&self, request: tonic::Request<v1::DeleteRequest>) -> Result<Response<v1::PutReply>, Status> {
        let (metadata, mut extensions, request) = request.into_parts();
        let delete = Request::Put(client::delete(request).map_err(status::invalid)?);
        written(self.ask("Delete", delete, &metadata, &mut extensions).await?)
    }

    async fn update(&self, request: tonic::Request<v1::UpdateRequest>) -> Result<Response<v1::MapReply>, Status> {
        let (metadata, mut extensions, request) = request.into_parts();
        let update = Request::Put(client::update(request).map_err(status::invalid)?);
        match self.ask("Update", update, &metadata, &mut extensions).await? {
            // The update is applied, so its reply is never refused. It is hardly larger than the request.
            Wire::Map(reply) => Ok(Response::new(reply)),
            _ => Err(wrong_kind()),
        }
    }

    async fn get_map(&self, request: tonic::Request<v1::GetRequest>) -> Result<Response<v1::MapReply>, Status> {
        let (metadata, mut extensions, request) = request.into_parts();
        let reply_bytes_max = request.reply_bytes_max;
        let get = Request::Get(client::get_map(request).map_err(status::invalid)?);
        match self.ask("GetMap", get, &metadata, &mut extensions).await? {
            Wire::Map(reply) => read(reply, reply_bytes_max, &extensions),
            _ => Err(wrong_kind()),
        }
    }

    async fn get_ring(&self, mut request: tonic::Request<v1::RingRequest>) -> Result<Response<v1::RingReply>, Status> {
        let pass = pass(request.extensions_mut());
        let timed =
            self.buckets.iter().filter(|it| it.conflicts == Conflicts::LastWriteWins && pass.may_read(&it.name));
        let timed = timed.map(|bucket| bucket.name.clone()).collect();
        match self.handle.admin(AdminRequest::GetLayout).await {
            Some(AdminReply::Layout(Some(layout))) => Ok(Response::new(ring::ring(&layout, &self.name, timed))),
            Some(AdminReply::Layout(None)) => Err(refused(v1::Error {
                code: v1::ErrorCode::NotReady.into(),
                message: "this node has no layout yet".to_owned(),
                ..v1::Error::default()
            })),
            Some(_) => Err(wrong_kind()),
            None => Err(status::failed(&Failure::ShuttingDown { maybe_applied: false })),
        }
    }

    async fn list(&self, request: tonic::Request<v1::ListRequest>) -> Result<Response<v1::ListReply>, Status> {
        let (_, mut extensions, request) = request.into_parts();
        let mut pass = pass(&mut extensions);
        let request = pass.permit_listing(request).map_err(refused)?;
        let mut page = Page::new(request, &self.buckets).map_err(status::invalid)?;
        let (_turn, began) = (self.pages.take(&pass.user()).await.map_err(status::overloaded)?, Instant::now());
        while let Some(step) = page.next_step() {
            match self.handle.admin(AdminRequest::List(step)).await {
                Some(AdminReply::Listed(listed)) => {
                    page.add(listed.map_err(|failure| status::failed(&failure))?).map_err(status::invalid)?;
                }
                Some(_) => return Err(wrong_kind()),
                None => return Err(status::failed(&Failure::ShuttingDown { maybe_applied: false })),
            }
            if began.elapsed() > PAGE_TIME {
                break;
            }
        }
        let reply = page.finish().map_err(refused)?;
        held(
            v1::ListReply { next_page_token: pass.sign(reply.next_page_token), ..reply },
            extensions.get::<ConnectInfo>(),
        )
    }

    async fn session(
        &self,
        _: tonic::Request<Streaming<v1::SessionRequest>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        // `KvService` takes sessions before they get here.
        Err(Status::internal("a session has reached the generated server; this is a bug in driftkv"))
    }
}

/// The pass that the guard has given to a call. An open node has no guard.
fn pass(extensions: &mut Extensions) -> Pass {
    extensions.remove().unwrap_or_default()
}

fn refused(error: v1::Error) -> Status {
    status::status(&error, None)
}

fn wire(outcome: Outcome, request: Option<RequestId>, quorum: Quorum, layout_version: u64) -> Result<Wire, Status> {
    let reply = outcome.map_err(|failure: Failure| status::failed(&failure))?;
    match answer::reply(reply, request, quorum, layout_version) {
        Wire::Error(error) => Err(status::status(&error, None)),
        reply => Ok(reply),
    }
}

fn written(reply: Wire) -> Result<Response<v1::PutReply>, Status> {
    match reply {
        Wire::Put(reply) => Ok(Response::new(reply)),
        _ => Err(wrong_kind()),
    }
}

/// Makes a response of what was read, unless its client takes fewer bytes.
fn read<T: Message>(reply: T, reply_bytes_max: u32, extensions: &Extensions) -> Result<Response<T>, Status> {
    match answer::exceeds(reply.encoded_len(), reply_bytes_max) {
        None => held(reply, extensions.get::<ConnectInfo>()),
        Some(error) => Err(refused(error)),
    }
}

/// Makes a response of `reply` if the connection has room for it.
fn held<T: Message>(reply: T, connection: Option<&ConnectInfo>) -> Result<Response<T>, Status> {
    let held = connection
        .map(|connection| connection.client.reserve_unary(reply.encoded_len()))
        .transpose()
        .map_err(status::overloaded)?;
    let mut response = Response::new(reply);
    if let Some(held) = held {
        response.extensions_mut().insert(Arc::new(held));
    }
    Ok(response)
}

/// What the client says about the trace of its call.
fn caller(metadata: &MetadataMap) -> Caller {
    let text = metadata.get(traceparent::HEADER).and_then(|value| value.to_str().ok());
    text.map(traceparent::parse).unwrap_or_default()
}

fn wrong_kind() -> Status {
    Status::internal("the engine's reply does not match the request; this is a bug in driftkv")
}
