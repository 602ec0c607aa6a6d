//! A store with bugs. Each node of a test's cluster gets a proxy, which serves the same `Kv`
//! contract, so any client can use it. `bug` names the bugs that a test can switch on; `reads` and
//! `writes` carry them out. Without a bug a proxy passes on every request and every answer
//! unchanged.
//! Not here: looking for the bugs (`tests/lab/tests/lab_suites/judged/`).

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_proto::client::{GetOptions, MapUpdate, PutOptions, Session};
use driftkv_proto::error::KvError;
use driftkv_proto::v1::session_reply::Reply;
use driftkv_proto::v1::session_request::Request;
use driftkv_proto::v1::{
    Achieved, DeleteRequest, Error, ErrorCode, GetReply, GetRequest, Options, PutReply, PutRequest, UpdateRequest,
    change,
};
use tokio::task::JoinHandle;

mod bug;
mod reads;
mod serve;
mod writes;

pub use bug::Bug;

/// How many requests a proxy may have in flight at its node.
const IN_FLIGHT: usize = 1_000;
/// What we add to a client's timeout, because our own client (`driftkv_proto::client`) grants a
/// node a little less time than it has itself. So the node gets the time that the test's client
/// asked for.
const GRACE: Duration = Duration::from_millis(50);

/// One proxy for each node. They share one bug and what it remembers.
pub struct Proxies {
    /// The addresses of the proxies, in the order of the nodes.
    pub endpoints: Vec<String>,
    store: Arc<Store>,
    servers: Vec<JoinHandle<()>>,
}

impl Proxies {
    /// Starts proxies in front of `nodes`, which are addresses for clients. Without a bug they
    /// change nothing.
    pub async fn start(nodes: &[String], bug: Option<Bug>) -> Proxies {
        let mut sessions = Vec::new();
        for node in nodes {
            sessions.push(Session::connect(node, IN_FLIGHT).await.expect("a session with a node"));
        }
        let store = Arc::new(Store { bug, sessions, turns: AtomicU64::new(0), kept: Mutex::default() });
        let (mut endpoints, mut servers) = (Vec::new(), Vec::new());
        for node in 0..nodes.len() {
            let (endpoint, server) = serve::start(node, Arc::clone(&store)).await;
            endpoints.push(endpoint);
            servers.push(server);
        }
        Proxies { endpoints, store, servers }
    }

    /// Forgets what the proxies kept only in memory, as if they had been killed and started again.
    pub fn crash(&self) {
        *self.store.kept() = Kept::default();
    }
}

impl Drop for Proxies {
    fn drop(&mut self) {
        self.servers.iter().for_each(JoinHandle::abort);
    }
}

/// What all proxies of a test share.
struct Store {
    bug: Option<Bug>,
    sessions: Vec<Session>,
    turns: AtomicU64,
    kept: Mutex<Kept>,
}

/// What the bugs remember between requests.
#[derive(Default)]
struct Kept {
    /// For each node and key, an answer and when it was stored.
    answers: HashMap<(usize, Bytes), (Instant, GetReply)>,
    /// For each node and key, the answer before that one.
    older: HashMap<(usize, Bytes), GetReply>,
    /// For each key, a context that a client was given earlier.
    contexts: HashMap<Bytes, Bytes>,
    /// The latest answer that had a value, for any key, and its key.
    last: Option<(Bytes, GetReply)>,
    /// For each key, the puts that were acknowledged but not yet passed on.
    unwritten: HashMap<Bytes, Arc<tokio::sync::Mutex<Vec<PutRequest>>>>,
    /// Keys with a delete that never ends.
    deleting: HashSet<Bytes>,
    /// Whether the one answer was given that differs from all others.
    is_marked: bool,
}

impl Store {
    /// The answer that a client of proxy `node` gets.
    async fn answer(self: &Arc<Self>, node: usize, request: Request) -> Reply {
        match (self.bug, request) {
            (None, request) | (_, request @ (Request::Update(_) | Request::GetMap(_))) => {
                self.pass_on(node, request).await
            }
            (Some(bug), Request::Get(get)) => self.get(bug, node, get).await,
            (Some(bug), Request::Put(put)) => self.put(bug, node, put).await,
            (Some(bug), Request::Delete(delete)) => self.delete(bug, node, delete).await,
        }
    }

    /// The answer of `node` itself.
    async fn pass_on(&self, node: usize, request: Request) -> Reply {
        let session = &self.sessions[node];
        let answer = match request {
            Request::Get(get) => session.get(&get.bucket, get.key.clone(), get_options(&get)).await.map(Reply::Get),
            Request::Put(put) => {
                let options = put_options(&put);
                session.put(&put.bucket, put.key, put.value, options).await.map(Reply::Put)
            }
            Request::Delete(delete) => {
                let options = delete_options(&delete);
                session.delete(&delete.bucket, delete.key, options).await.map(Reply::Put)
            }
            Request::Update(update) => {
                let session = update.ttl_ms.map_or(session.clone(), |ms| session.with_ttl(Duration::from_millis(ms)));
                let (changes, options) = (changes(&update), update_options(&update));
                session.update_map(&update.bucket, update.key, changes, options).await.map(Reply::Map)
            }
            Request::GetMap(get) => {
                session.get_map(&get.bucket, get.key.clone(), get_options(&get)).await.map(Reply::Map)
            }
        };
        answer.unwrap_or_else(|error: KvError| Reply::Error(error.into()))
    }

    /// True for every `n`-th call. All proxies of a test share the count.
    fn is_turn(&self, n: u64) -> bool {
        self.turns.fetch_add(1, Ordering::Relaxed) % n == n - 1
    }

    /// True for the first call of a test.
    fn is_first(&self) -> bool {
        !std::mem::replace(&mut self.kept().is_marked, true)
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What a node reports of two quorums that overlap.
const STRICT: Achieved = Achieved { primaries: 2, fallbacks: 0, strict: true, replicas: 3, needed: 2 };

/// The answer to a write that was not passed on. It has no context, so the client has to read
/// before it can replace anything.
fn acknowledgement(request_id: &Bytes) -> Reply {
    Reply::Put(PutReply { achieved: Some(STRICT), request_id: request_id.clone(), ..PutReply::default() })
}

/// The answer to a write of which nobody knows whether it was applied.
fn no_answer() -> Reply {
    let (code, message) = (ErrorCode::QuorumNotReached.into(), "only one replica answered".to_owned());
    Reply::Error(Error { code, message, needed: 2, got: 1, primaries: 1, maybe_applied: true, ..Error::default() })
}

fn timeout(options: &Option<Options>) -> Option<Duration> {
    let ms = options.as_ref().map_or(0, |options| options.timeout_ms);
    (ms > 0).then(|| Duration::from_millis(u64::from(ms)) + GRACE)
}

fn get_options(get: &GetRequest) -> GetOptions {
    let r = get.options.as_ref().map_or(0, |options| options.r);
    GetOptions { mode: get.mode(), r, timeout: timeout(&get.options) }
}

fn put_options(put: &PutRequest) -> PutOptions {
    let (r, w) = put.options.as_ref().map_or((0, 0), |options| (options.r, options.w));
    PutOptions {
        context: put.context.clone(),
        intent: put.intent(),
        r,
        w,
        timeout: timeout(&put.options),
        request_id: (!put.request_id.is_empty()).then(|| put.request_id.clone()),
        is_retry: put.is_retry,
    }
}

fn delete_options(delete: &DeleteRequest) -> PutOptions {
    put_options(&PutRequest {
        context: delete.context.clone(),
        intent: delete.intent,
        request_id: delete.request_id.clone(),
        is_retry: delete.is_retry,
        options: delete.options,
        ..PutRequest::default()
    })
}

fn update_options(update: &UpdateRequest) -> PutOptions {
    let (request_id, is_retry, options) = (update.request_id.clone(), update.is_retry, update.options);
    put_options(&PutRequest { request_id, is_retry, options, ..PutRequest::default() })
}

fn changes(update: &UpdateRequest) -> MapUpdate {
    let first = if update.clear { MapUpdate::clear() } else { MapUpdate::new() };
    update.changes.iter().cloned().fold(first, |all, change| match change.what.expect("a change has a kind") {
        change::What::Put(value) => all.put(change.name, value),
        change::What::Add(amount) => all.add(change.name, amount),
        change::What::Imported(imported) => all.import(change.name, imported),
        change::What::Remove(_) => all.remove(change.name),
    })
}
