//! The way into the store for every client protocol. gRPC (`kv`) and HTTP (`http_api`) both call [`KvApi`].
//! Sessions and the Redis API make core's requests themselves, and join the others in `submit`.
//!
//! A protocol authenticates its caller, describes the call in a [`CallInfo`], and passes a message of `kv.proto`. It
//! gets the reply or a [`Refusal`]. So rights, limits, metrics and traces are the same for all protocols.
//! Invariants: no type of a transport appears here. If a client goes away, core still finishes its request, and the
//! answer is dropped.
//! Not here: decisions about a request, which core makes, and the pipelining of a session (`kv/session`).

mod listing;
mod ring;
mod submit;
mod watch;

use std::sync::Arc;

use driftkv_core::buckets::{Buckets, Conflicts};
use driftkv_core::config::ClusterConfig;
use driftkv_core::effect::{AdminReply, AdminRequest, Failure, Health, Request};
use driftkv_proto::v1;
use driftkv_proto::v1::session_reply::Reply as Wire;
use driftkv_wire::answer::{self, Quorum};
use driftkv_wire::client;
use driftkv_wire::traceparent::Caller;
use prost::Message;

use super::refusal::Refusal;
use crate::driver::Handle;
use crate::fairness::{Client, FairSemaphore, ReplyReservation};
use crate::security::AuthContext;
pub(super) use submit::{Rejection, Submission};

/// How many pages are made at a time. Each of them takes turns with the requests of all other clients.
const PAGES_MAX: usize = 8;
/// How many more of each user may wait.
const PAGES_WAITING_MAX: usize = 256;

/// Serves the requests of clients.
#[derive(Clone, Debug)]
pub struct KvApi {
    pub(super) handle: Handle,
    pub(super) cluster: ClusterConfig,
    pub(super) buckets: Buckets,
    name: Arc<str>,
    pages: FairSemaphore,
}

/// What a protocol knows about a call besides its request.
pub struct CallInfo {
    /// Who calls, and with which rights.
    pub pass: AuthContext,
    /// The connection for which the reply counts until it has left.
    pub client: Option<Client>,
    /// What the caller says about its trace.
    pub trace: Caller,
    /// How much time the call has, if the protocol has a deadline of its own.
    pub left_ms: Option<u32>,
}

/// The reply to a read, with the memory that its connection has reserved for it.
pub struct Reserved<T> {
    /// What was read.
    pub reply: T,
    /// The reservation, which the protocol keeps for as long as it holds the reply.
    pub held: Option<Arc<ReplyReservation>>,
}

impl KvApi {
    /// Hands requests to the engine behind `handle`.
    pub fn new(handle: Handle, cluster: ClusterConfig) -> KvApi {
        let pages = FairSemaphore::new(PAGES_MAX, PAGES_WAITING_MAX, "listings");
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

    /// Reads the siblings of a key.
    pub async fn get(&self, mut call: CallInfo, get: v1::GetRequest) -> Result<Reserved<v1::GetReply>, Refusal> {
        let reply_bytes_max = get.reply_bytes_max;
        let get = Request::Get(client::get(get)?);
        match self.ask("Get", &mut call, get, Vec::new()).await? {
            Wire::Get(reply) => call.reserve_within(reply, reply_bytes_max),
            _ => Err(Refusal::WrongReply),
        }
    }

    /// Writes a value.
    pub async fn put(&self, mut call: CallInfo, mut put: v1::PutRequest) -> Result<v1::PutReply, Refusal> {
        let (regions, put) = (std::mem::take(&mut put.wait_for), Request::Put(client::put(put)?));
        written(self.ask("Put", &mut call, put, regions).await?)
    }

    /// Writes a tombstone.
    pub async fn delete(&self, mut call: CallInfo, mut delete: v1::DeleteRequest) -> Result<v1::PutReply, Refusal> {
        let (regions, delete) = (std::mem::take(&mut delete.wait_for), Request::Put(client::delete(delete)?));
        written(self.ask("Delete", &mut call, delete, regions).await?)
    }

    /// Changes a map.
    pub async fn update(&self, mut call: CallInfo, mut update: v1::UpdateRequest) -> Result<v1::MapReply, Refusal> {
        let (regions, update) = (std::mem::take(&mut update.wait_for), Request::Put(client::update(update)?));
        match self.ask("Update", &mut call, update, regions).await? {
            // The update is applied, so its reply is never refused. It is hardly larger than the request.
            Wire::Map(reply) => Ok(reply),
            _ => Err(Refusal::WrongReply),
        }
    }

    /// Reads a map, or a page of its names.
    pub async fn get_map(&self, mut call: CallInfo, get: v1::GetRequest) -> Result<Reserved<v1::MapReply>, Refusal> {
        let reply_bytes_max = get.reply_bytes_max;
        let range = client::range(&get, self.cluster.limits.key_bytes_max)?;
        let get = Request::Get(client::get_map(get)?);
        match self.ask("GetMap", &mut call, get, Vec::new()).await? {
            Wire::Map(mut reply) => {
                range.apply(&mut reply);
                call.reserve_within(reply, reply_bytes_max)
            }
            _ => Err(Refusal::WrongReply),
        }
    }

    /// Returns the ring, by which clients find the owners of a key.
    pub async fn get_ring(&self, call: CallInfo) -> Result<v1::RingReply, Refusal> {
        let pass = call.pass;
        let timed =
            self.buckets.iter().filter(|it| it.conflicts == Conflicts::LastWriteWins && pass.may_read(&it.name));
        let timed = timed.map(|bucket| bucket.name.clone()).collect();
        match self.handle.admin(AdminRequest::GetLayout).await {
            Some(AdminReply::Layout(Some(layout))) => {
                Ok(ring::ring(&layout, &self.name, self.handle.health() == Health::CutOff, timed))
            }
            Some(AdminReply::Layout(None)) => {
                Err(Refusal::new(v1::ErrorCode::NotReady, "this node has no layout yet".to_owned()))
            }
            Some(_) => Err(Refusal::WrongReply),
            None => Err(Failure::ShuttingDown { maybe_applied: false }.into()),
        }
    }

    /// Serves a request for one key. `name` is what the audit log calls it. A put waits for `regions`.
    async fn ask(
        &self,
        name: &str,
        call: &mut CallInfo,
        mut request: Request,
        regions: Vec<String>,
    ) -> Result<Wire, Refusal> {
        let (timeout_ms, id) = match &mut request {
            Request::Get(get) => (&mut get.timeout_ms, None),
            Request::Put(put) => (&mut put.timeout_ms, Some(put.request)),
        };
        *timeout_ms = call.timeout_ms(*timeout_ms);
        let quorum = Quorum::of(&request, &self.cluster, &self.buckets);
        let reply = self
            .submit_and_wait(Submission { name, pass: &mut call.pass, request, trace: call.trace, regions })
            .await?;
        match answer::reply(reply, id, quorum, self.handle.ring_version()) {
            Wire::Error(error) => Err(error.into()),
            reply => Ok(reply),
        }
    }
}

impl CallInfo {
    /// The shorter one of the call's time and of the timeout in the request's options, where 0 means none.
    pub(super) fn timeout_ms(&self, options_ms: u32) -> u32 {
        let Some(left_ms) = self.left_ms else { return options_ms };
        if options_ms == 0 { left_ms } else { options_ms.min(left_ms) }
    }

    /// Reserves memory for `reply`, unless its client takes fewer bytes.
    fn reserve_within<T: Message>(&self, reply: T, reply_bytes_max: u32) -> Result<Reserved<T>, Refusal> {
        match answer::exceeds(reply.encoded_len(), reply_bytes_max) {
            None => self.reserve(reply),
            Some(error) => Err(error.into()),
        }
    }

    /// Reserves memory for `reply` in the budget of the connection.
    fn reserve<T: Message>(&self, reply: T) -> Result<Reserved<T>, Refusal> {
        let held = self.client.as_ref().map(|client| client.reserve_unary(reply.encoded_len()).map(Arc::new));
        Ok(Reserved { reply, held: held.transpose().map_err(Refusal::overloaded)? })
    }
}

fn written(reply: Wire) -> Result<v1::PutReply, Refusal> {
    match reply {
        Wire::Put(reply) => Ok(reply),
        _ => Err(Refusal::WrongReply),
    }
}
