//! A tap is a `Kv` server before a node. It records each request, and hands it on unless its script spoils it.
//!
//! Invariant: a request is recorded before anything is done with it, and its outcome is unknown until it is answered.

mod health;
mod serve;

use std::collections::{BTreeSet, VecDeque};
use std::future::pending;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use driftkv_client::v1::kv_client::KvClient;
use driftkv_client::v1::session_reply::Reply;
use driftkv_client::v1::session_request::Request;
use driftkv_client::v1::{self, ErrorCode, Intent, Options, PutRequest, ReadMode, WatchRequest};
use driftkv_client::{Bytes, KvError};
use driftkv_proto::REPLY_BYTES_MAX;
use driftkv_proto::error::from_status;
use serde::Deserialize;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};
use tonic_health::pb::health_client::HealthClient;

use crate::stage::BUCKET;

/// How long a slow node takes.
const DELAY: Duration = Duration::from_millis(3_300);

/// What a tap pretends to be.
#[derive(Clone, Copy, Default, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Its node.
    #[default]
    #[serde(rename = "taps")]
    Honest,
    /// A node of a release without `GetRing` and `Watch`.
    WithoutRing,
    /// Something that takes calls and never answers.
    Silent,
    /// A node of the same name in another cluster.
    Foreign,
    /// Another node of the same cluster.
    Swapped,
}

/// What happens to a write, or to a call of `Watch`.
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
pub enum Spoil {
    /// `lose`: the node applies it, and the call or its Session breaks before the reply.
    Lose,
    /// `hold`: it never reaches the node, and never gets an answer.
    Hold,
    /// `delay`: it reaches the node only after [`DELAY`].
    Delay,
    /// The name of an error code: it is refused with that.
    Refuse(ErrorCode),
}

/// What the taps do to the calls that come.
#[derive(Default)]
pub struct Script {
    pub next: VecDeque<Spoil>,
    pub then: Option<Spoil>,
    /// A key and a value that are put before the next write.
    pub meanwhile: Option<(String, String)>,
    pub next_watches: VecDeque<Spoil>,
    /// Whether the nodes seem alive, but say that they do not serve.
    pub is_unready: bool,
}

/// A call of `Watch` that is under way. It is no [`Seen`], because it runs beside the call of a step.
#[derive(Debug)]
pub struct WatchCall {
    pub tap: usize,
    /// The client's end of the connection.
    pub connection: Option<SocketAddr>,
    pub traceparent: String,
    pub request: WatchRequest,
}

/// One request.
#[derive(Clone, Debug, Default)]
pub struct Seen {
    pub tap: usize,
    pub key: Bytes,
    pub is_write: bool,
    pub is_map: bool,
    pub is_eventual_read: bool,
    pub in_session: bool,
    pub request_id: Bytes,
    pub is_retry: bool,
    pub options: Options,
    pub traceparent: String,
    pub outcome: Outcome,
    /// Whether it failed in a way that is worth a retry, although the script did not spoil it.
    pub has_node_failed: bool,
}

/// What the client was told.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Outcome {
    #[default]
    Unknown,
    /// It was certainly not applied, and is worth a retry.
    Refused,
    Final,
}

/// All taps of a cluster. They end with the runtime.
#[derive(Default)]
pub struct Taps {
    shared: Arc<Shared>,
    count: usize,
}

#[derive(Default)]
struct Shared {
    script: Mutex<Script>,
    calls: Mutex<Vec<Arc<Mutex<Seen>>>>,
    asked_for_ring: Mutex<BTreeSet<usize>>,
    /// Each call owns its entry, so that dies however the call ends.
    watches: Mutex<Vec<Weak<WatchCall>>>,
    last_connection: Mutex<Option<SocketAddr>>,
}

#[derive(Clone)]
struct Tap {
    index: usize,
    role: Role,
    node: KvClient<Channel>,
    health: HealthClient<Channel>,
    shared: Arc<Shared>,
}

impl TryFrom<String> for Spoil {
    type Error = String;

    fn try_from(word: String) -> Result<Spoil, String> {
        match word.as_str() {
            "lose" => Ok(Spoil::Lose),
            "delay" => Ok(Spoil::Delay),
            "hold" => Ok(Spoil::Hold),
            code => ErrorCode::from_str_name(&format!("ERROR_CODE_{code}")).map(Spoil::Refuse).ok_or(word),
        }
    }
}

impl Taps {
    /// Starts a tap before the node at `address`, and returns its own address.
    pub async fn add(&mut self, address: &str, role: Role) -> String {
        let channel = Endpoint::new(format!("http://{address}")).unwrap().connect_lazy();
        let health = HealthClient::new(channel.clone());
        let node = KvClient::new(channel).max_decoding_message_size(REPLY_BYTES_MAX);
        self.count += 1;
        serve::start(Tap { index: self.count - 1, role, node, health, shared: Arc::clone(&self.shared) }).await
    }

    pub fn script(&self) -> MutexGuard<'_, Script> {
        self.shared.script.lock().unwrap()
    }

    /// The requests since the last call of this, in the order of their arrival.
    pub fn take_calls(&self) -> Vec<Seen> {
        self.shared.calls.lock().unwrap().drain(..).map(|seen| seen.lock().unwrap().clone()).collect()
    }

    /// The calls of `Watch` that wait for a change. Those without a bookmark are answered at once.
    pub fn waiting_watches(&self) -> Vec<Arc<WatchCall>> {
        let watches = self.shared.watches.lock().unwrap();
        watches.iter().filter_map(Weak::upgrade).filter(|call| !call.request.since.is_empty()).collect()
    }

    /// The client's end of the connection that has carried the last single read or write.
    pub fn last_connection(&self) -> Option<SocketAddr> {
        *self.shared.last_connection.lock().unwrap()
    }

    pub fn was_asked_for_ring(&self, tap: usize) -> bool {
        self.shared.asked_for_ring.lock().unwrap().contains(&tap)
    }
}

impl Tap {
    fn record(&self, seen: Seen) -> Arc<Mutex<Seen>> {
        let seen = Arc::new(Mutex::new(Seen { tap: self.index, ..seen }));
        self.shared.calls.lock().unwrap().push(Arc::clone(&seen));
        seen
    }

    /// Errors: the call must break, as a connection would.
    async fn answer(&self, request: Request, traceparent: String, in_session: bool) -> Result<Reply, Status> {
        let seen = Seen { traceparent, in_session, ..describe(&request) };
        let (spoil, meanwhile) = if seen.is_write { self.next_in_script() } else { (None, None) };
        let seen = self.record(seen);
        if let Some((key, value)) = meanwhile {
            let (bucket, intent) = (BUCKET.to_owned(), Intent::OverwriteAll.into());
            let put = PutRequest { bucket, key: key.into(), value: value.into(), intent, ..PutRequest::default() };
            self.node.clone().put(put).await?;
        }
        if matches!(spoil, Some(Spoil::Delay)) {
            tokio::time::sleep(DELAY).await;
        }
        let result = match spoil {
            Some(Spoil::Hold) => pending().await,
            Some(Spoil::Refuse(code)) => Err(v1::Error { code: code.into(), ..v1::Error::default() }.into()),
            Some(Spoil::Lose | Spoil::Delay) | None => {
                // It counts as failed if the client gives up before the node has answered.
                seen.lock().unwrap().has_node_failed = spoil.is_none();
                self.forward(request).await
            }
        };
        let mut seen = seen.lock().unwrap();
        seen.has_node_failed &= result.as_ref().is_err_and(KvError::is_retriable);
        if matches!(spoil, Some(Spoil::Lose)) || result.as_ref().is_err_and(|it| it.code == ErrorCode::Unspecified) {
            return Err(Status::unavailable("the connection broke"));
        }
        seen.outcome = match &result {
            Err(error) if error.is_retriable() && error.maybe_applied => Outcome::Unknown,
            Err(error) if error.is_retriable() => Outcome::Refused,
            _ => Outcome::Final,
        };
        Ok(result.unwrap_or_else(|error| Reply::Error(error.into())))
    }

    fn next_in_script(&self) -> (Option<Spoil>, Option<(String, String)>) {
        let mut script = self.shared.script.lock().unwrap();
        (script.next.pop_front().or(script.then), script.meanwhile.take())
    }

    async fn forward(&self, request: Request) -> Result<Reply, KvError> {
        let mut node = self.node.clone();
        let reply = match request {
            _ if self.role == Role::Silent => pending().await,
            Request::Get(get) => node.get(get).await.map(|reply| Reply::Get(reply.into_inner())),
            Request::Put(put) => node.put(put).await.map(|reply| Reply::Put(reply.into_inner())),
            Request::Delete(delete) => node.delete(delete).await.map(|reply| Reply::Put(reply.into_inner())),
            Request::Update(update) => node.update(update).await.map(|reply| Reply::Map(reply.into_inner())),
            Request::GetMap(get) => node.get_map(get).await.map(|reply| Reply::Map(reply.into_inner())),
        };
        let mut reply = reply.map_err(|status| from_status(&status, true))?;
        match &mut reply {
            _ if self.role != Role::WithoutRing => {}
            Reply::Get(reply) => reply.layout_version = 0,
            Reply::Put(reply) => reply.layout_version = 0,
            Reply::Map(reply) => reply.layout_version = 0,
            Reply::Error(_) => {}
        }
        Ok(reply)
    }
}

fn describe(request: &Request) -> Seen {
    let of = |key: &Bytes, options: Option<Options>| Seen {
        key: key.clone(),
        options: options.unwrap_or_default(),
        is_map: matches!(request, Request::Update(_) | Request::GetMap(_)),
        ..Seen::default()
    };
    let write = |seen, id: &Bytes, is_retry| Seen { is_write: true, request_id: id.clone(), is_retry, ..seen };
    match request {
        Request::Get(get) | Request::GetMap(get) => {
            Seen { is_eventual_read: get.mode() == ReadMode::Eventual, ..of(&get.key, get.options) }
        }
        Request::Put(put) => write(of(&put.key, put.options), &put.request_id, put.is_retry),
        Request::Delete(delete) => write(of(&delete.key, delete.options), &delete.request_id, delete.is_retry),
        Request::Update(update) => write(of(&update.key, update.options), &update.request_id, update.is_retry),
    }
}
