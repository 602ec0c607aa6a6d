//! Watching a key: one long poll with its retries, and the repetition of such polls.
//!
//! Invariants: a bookmark changes only with a reply, so no change is missed when a call fails or is dropped. A
//! watcher has no task, and dropping it ends its call.
//! Not here: which failures end a watch (`retries`), and its connections (`pool`).

mod pool;
mod retries;

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Code, Request};

use super::connector::call_error;
use super::options::{check_size, time_ms};
use super::{Client, Connection, GetOptions, Link, TIMEOUT_DEFAULT, WatchOptions, parse_traceparent};
use crate::error::KvError;
use crate::v1::{self, ErrorCode, GetRequest, WatchReply, WatchRequest};
pub use pool::WatchPool;
use retries::{Failure, Persistence, Retries};

const WAIT_DEFAULT: Duration = Duration::from_secs(30);
/// No node waits longer than this.
const WAIT_MAX: Duration = Duration::from_secs(300);

/// Chooses the nodes of a [`Watcher`].
pub trait WatchRouter: Debug + Send + Sync {
    /// The nodes to ask now. The best is first.
    fn pools(&self) -> Vec<Arc<WatchPool>>;

    /// Notes how a call to `address` has ended. A call that a proxy may have cut is left out.
    fn observe(&self, address: &str, outcome: Result<&WatchReply, &KvError>);
}

/// Reports the states of one key. States in between may be skipped.
#[derive(Debug)]
#[must_use]
pub struct Watcher {
    router: Arc<dyn WatchRouter>,
    get: GetRequest,
    is_map: bool,
    since: Bytes,
    wait: Duration,
    timeout: Duration,
    traceparent: Option<MetadataValue<Ascii>>,
    has_reply: bool,
    /// The node that has answered after others failed. It is asked first until the key is quiet.
    fallback: Option<Arc<WatchPool>>,
    /// The links of the current poll. Holding them keeps their connections open, or opening.
    links: Vec<Arc<Link>>,
}

impl Client {
    /// Waits until the key shows something else than at `watch.since`, or until the wait is over. The reply's
    /// `is_changed` says which. Time that a node spends waiting does not count towards the timeout of `options`.
    ///
    /// A call may open a connection of its own, so follow a key with [`Client::watcher`].
    ///
    /// Errors: as for a get. If no node can watch, the gRPC code is `Unimplemented`.
    pub async fn watch(
        &self,
        bucket: &str,
        key: impl Into<Bytes>,
        options: GetOptions,
        watch: &WatchOptions,
    ) -> Result<WatchReply, KvError> {
        let mut watcher = self.watcher(bucket, key, options, watch.clone());
        watcher.poll(if self.is_once { Persistence::Once } else { Persistence::Call }).await
    }

    /// Follows a key through restarts of nodes and rotations of the token.
    pub fn watcher(&self, bucket: &str, key: impl Into<Bytes>, options: GetOptions, watch: WatchOptions) -> Watcher {
        let mut watcher = Watcher::new(Arc::new(self.clone()), bucket, key, options, watch);
        (watcher.get.reply_bytes_max, watcher.get.max_age_ms) = (self.reply_bytes_max, self.max_age_ms);
        watcher.traceparent.clone_from(&self.traceparent);
        watcher
    }
}

impl WatchRouter for Client {
    fn pools(&self) -> Vec<Arc<WatchPool>> {
        let first = self.preferred.load(Ordering::Relaxed);
        self.nodes.iter().cycle().skip(first).take(self.nodes.len()).map(|node| Arc::clone(&node.watches)).collect()
    }

    fn observe(&self, address: &str, outcome: Result<&WatchReply, &KvError>) {
        if outcome.is_ok()
            && let Some(index) = self.nodes.iter().position(|node| node.address == address)
        {
            self.preferred.store(index, Ordering::Relaxed);
        }
    }
}

impl Watcher {
    /// A watcher that asks the nodes of `router`. [`Client::watcher`] makes one for the nodes of a client.
    pub fn new(
        router: Arc<dyn WatchRouter>,
        bucket: &str,
        key: impl Into<Bytes>,
        options: GetOptions,
        watch: WatchOptions,
    ) -> Self {
        let timeout = options.timeout.unwrap_or(TIMEOUT_DEFAULT);
        Self {
            router,
            // Every call has the same timeout, because a node shares reads only among equal requests.
            get: options.request(bucket, key.into(), time_ms(timeout)),
            is_map: watch.is_map,
            since: watch.since,
            wait: watch.wait.unwrap_or(WAIT_DEFAULT).min(WAIT_MAX),
            timeout,
            traceparent: None,
            has_reply: false,
            fallback: None,
            links: Vec::new(),
        }
    }

    /// The same watcher, but its calls say that they are part of this span. See [`Client::traced`].
    pub fn traced(self, traceparent: &str) -> Result<Self, KvError> {
        Ok(Self { traceparent: Some(parse_traceparent(traceparent)?), ..self })
    }

    /// Returns the next reply that shows a change. Without `since`, the first one is the present state. Dropping
    /// the future ends its call and loses nothing.
    ///
    /// Errors: before the first reply, the nodes have failed for a whole timeout. After it, whatever a get would
    /// retry is retried for ever. A refused token and nodes that cannot watch end it only after a timeout.
    pub async fn next(&mut self) -> Result<WatchReply, KvError> {
        loop {
            let is_fresh = self.since.is_empty();
            let outcome = self.poll(if self.has_reply { Persistence::Forever } else { Persistence::Start }).await;
            match outcome {
                Ok(reply) => {
                    (self.since, self.has_reply) = (reply.bookmark.clone(), true);
                    if reply.is_changed || is_fresh {
                        return Ok(reply);
                    }
                }
                // The cluster may have been made anew, and then none of its nodes knows the bookmark.
                Err(error) if error.code == ErrorCode::BadContext && !is_fresh => self.since = Bytes::new(),
                Err(error) => return Err(error),
            }
        }
    }

    /// Makes attempts at one node after another, until one replies or no further one can help.
    async fn poll(&mut self, persistence: Persistence) -> Result<WatchReply, KvError> {
        check_size(&self.get)?;
        let mut retries = Retries::new(persistence, self.timeout, Instant::now());
        let mut pools = Vec::from_iter(self.fallback.clone());
        loop {
            append_new(&mut pools, self.router.pools());
            let Some(pool) = pools.get(retries.index(pools.len())) else {
                return Err(KvError::invalid_argument("no endpoint was given"));
            };
            let link = self.link(pool)?;
            let outcome = self.attempt(&link, &retries).await;
            if !outcome.as_ref().is_err_and(|failure| failure.cut_after().is_some()) {
                self.router.observe(link.address(), outcome.as_ref().map_err(|failure| &failure.error));
            }
            let failure = match outcome {
                Ok(reply) => {
                    let stays = reply.is_changed && (retries.has_failed() || self.fallback.is_some());
                    (self.fallback, self.links) = (stays.then(|| Arc::clone(pool)), vec![link]);
                    return Ok(reply);
                }
                Err(failure) => failure,
            };
            if persistence == Persistence::Call {
                self.wait = self.wait.saturating_sub(failure.waited.unwrap_or_default());
            }
            let pause = retries.after_failure(failure, pools.len(), Instant::now())?;
            sleep(pause).await;
        }
    }

    fn link(&mut self, pool: &WatchPool) -> Result<Arc<Link>, KvError> {
        if let Some(link) = self.links.iter().find(|link| link.address() == pool.address()) {
            return Ok(Arc::clone(link));
        }
        let link = pool.link()?;
        self.links.push(Arc::clone(&link));
        Ok(link)
    }

    async fn attempt(&self, link: &Link, retries: &Retries) -> Result<WatchReply, Failure> {
        let connection = link.connection(retries.patience(Instant::now())).await;
        let connection = connection.map_err(|error| Failure { error, waited: None, ended_after: None })?;
        let request = self.request(retries.wait(self.wait));
        let wait = if self.since.is_empty() { Duration::ZERO } else { retries.wait(self.wait) };
        let (mut kv, began) = (connection.kv(), Instant::now());
        let (patience, time) = (retries.patience(began), retries.time(began));
        let outcome = tokio::select! {
            biased;
            outcome = kv.watch(request) => Some(outcome),
            () = self.expiry(&connection, began + wait, patience, time) => None,
        };
        let elapsed = began.elapsed();
        let ended_after = outcome.is_some().then_some(elapsed);
        let error = match outcome {
            Some(Ok(reply)) => return Ok(reply.into_inner()),
            Some(Err(status)) => match call_error(link.address(), &status, false) {
                error if error.grpc == Code::Unimplemented => without_watches(link.address()),
                error => error,
            },
            None => {
                connection.retire_if_silent_for(patience);
                KvError::silence(link.address(), elapsed, false)
            }
        };
        Err(Failure { error, waited: Some(elapsed.min(wait)), ended_after })
    }

    /// Returns when a call must be given up whose wait ends at `from`. It has its `patience` beyond that. If there is
    /// no other node and the connection still answers, the read is only slow, and has the whole `time`.
    async fn expiry(&self, connection: &Connection, from: Instant, patience: Duration, time: Duration) {
        let probe_at = from + patience / 2;
        if time > patience {
            sleep_until(probe_at).await;
            drop(timeout_at(from + patience, connection.check_health()).await);
        }
        sleep_until(from + patience).await;
        // A new client may have found other nodes by now.
        let is_alone = self.router.pools().len() == 1;
        if is_alone && connection.heard_at().is_some_and(|heard_at| heard_at >= probe_at) {
            sleep_until(from + time).await;
        }
    }

    fn request(&self, wait: Duration) -> Request<WatchRequest> {
        let (get, since) = (Some(self.get.clone()), self.since.clone());
        let mut request = Request::new(WatchRequest { get, is_map: self.is_map, since, wait_ms: time_ms(wait) });
        if let Some(traceparent) = &self.traceparent {
            request.metadata_mut().insert("traceparent", traceparent.clone());
        }
        request
    }
}

/// Keeps the order of the nodes during a poll, so that each gets its turn.
fn append_new(pools: &mut Vec<Arc<WatchPool>>, found: Vec<Arc<WatchPool>>) {
    for pool in found {
        if pools.iter().all(|known| known.address() != pool.address()) {
            pools.push(pool);
        }
    }
}

/// What a node of a release without watches would say if it could. Another node may have them.
fn without_watches(address: &str) -> KvError {
    let message = format!("{address} cannot watch keys; watching needs an upgrade to 0.4.0");
    let error = v1::Error { code: ErrorCode::NotReady.into(), message, ..v1::Error::default() };
    KvError { grpc: Code::Unimplemented, ..KvError::from(error) }
}
