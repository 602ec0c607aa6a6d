//! Hands the requests of a Redis connection to the engine, with the rights of its user.
//!
//! Redis clients retry little, and some take any error for a missing key. So reads are repeated until their deadline,
//! and so are writes that certainly had no effect.
//! Invariant: a write whose outcome is unknown is not repeated, and its error says so.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use driftkv_core::config::Mode;
use driftkv_core::effect::{Failure, Get, Health, List, Listed, Put, ReadMode, Reply, Request, Watch};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::message::Wanted;
use driftkv_core::redis::{Database, Frame, Outcome, SCRIPTS_MAX, STEPS_MAX, Snapshot, Step, Transaction, Type};
use driftkv_proto::v1;
use driftkv_wire::traceparent::Caller;
use tokio::time::Instant;

use super::{BATCH_GRACE, RedisApi, pubsub};
use crate::api::entry::{Rejection, Submission};
use crate::fairness::{Client, ReplyReservation};
use crate::metrics::Operation;
use crate::security::AuthContext;

/// What the audit log calls all commands.
pub(super) const CALL: &str = "Redis";
/// The replies of one command, block or batch may be as large as so many full keys.
const REPLY_KEYS_MAX: usize = 130;
const CACHE_ADVICE: &str = "If a node or region is down, start or replace it first, because deleted and expired keys wait for it. A \
     database that holds only a cache can evict its oldest keys instead (docs/cache.md)";
/// How long one watch of a blocking pop lasts. The rights of its user are checked before each.
const WATCH_MS: u32 = 30_000;
/// What a watch says of a large key, whose members it does not count.
pub(super) const MANY: usize = usize::MAX;
/// The first and the longest pause between two attempts.
const PAUSE: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(50));

/// One database as one connection may use it, for one command or batch.
pub(super) struct Store<'a> {
    pub(super) api: &'a RedisApi,
    pub(super) database: &'a Database,
    pub(super) pass: &'a AuthContext,
    pub(super) client: &'a Client,
    /// Whether a request has used up its time. The others then get one attempt each, or a command with many keys
    /// would wait for all of them in turn.
    pub(super) has_timed_out: AtomicBool,
    /// The size of the replies so far.
    pub(super) reply_bytes: AtomicUsize,
    /// What the scripts of acknowledged writes have published.
    pub(super) messages: Mutex<Vec<v1::ChannelMessage>>,
}

/// Why a transaction has no replies.
#[derive(Clone, Debug)]
pub(super) enum Fault {
    /// Its watched key has changed.
    Aborted,
    /// It has failed. `kind` is the first word of the error.
    Failed { kind: &'static str, why: String, may_be_applied: bool },
}

impl Store<'_> {
    /// Returns the replies, with the memory that is reserved for them.
    pub(super) async fn run(
        &self,
        key: &Bytes,
        transaction: &Transaction,
    ) -> Result<(Vec<Frame>, ReplyReservation), Fault> {
        if !transaction.is_within_limits() {
            return Err(Fault::too_many_steps());
        }
        if transaction.is_write() {
            let mut replies = self.write(key, transaction).await?;
            let bytes = replies.iter().map(Frame::size).sum();
            if replies.len() > transaction.steps.len() {
                let messages = replies.drain(transaction.steps.len()..).filter_map(pubsub::script_message);
                self.messages.lock().unwrap_or_else(PoisonError::into_inner).extend(messages);
            }
            self.count_replies(bytes).map_err(Fault::with_unknown_outcome)?;
            return Ok((replies, self.client.hold(bytes)));
        }
        let statistics = &self.api.statistics;
        let snapshot = self.read_small(key).await?;
        let is_missing = snapshot.as_ref().is_some_and(|snapshot| snapshot.value.is_none());
        let lookups = if is_missing { &statistics.misses } else { &statistics.hits };
        lookups.inc();
        let outcome = match snapshot {
            Some(snapshot) => {
                transaction.read(key, snapshot, self.api.kv.cluster.limits, rand::random()).map_err(Failure::from)?
            }
            None => Box::pin(self.read_large(key, transaction)).await?,
        };
        let bytes = outcome.size();
        let Outcome::Ran(replies) = outcome else { return Err(Fault::Aborted) };
        self.count_replies(bytes)?;
        let reserve = |_| std::future::ready(self.client.reserve(bytes).map_err(|why| Failure::OverShare(why).into()));
        Ok((replies, self.repeat(reserve).await?))
    }

    /// Publishes the messages of the scripts that have run.
    pub(super) async fn publish_messages(self) {
        let messages = self.messages.into_inner().unwrap_or_else(PoisonError::into_inner);
        if !messages.is_empty() {
            Box::pin(self.api.pubsub.publish(&self.database.bucket, messages)).await;
        }
    }

    /// Runs one of several transactions, unless a stop is about to cut the connection. Some clients would repeat
    /// all of them if they got no reply.
    pub(super) async fn run_unless_stopping(
        &self,
        key: &Bytes,
        transaction: &Transaction,
    ) -> Result<(Vec<Frame>, ReplyReservation), Fault> {
        self.check_stop()?;
        self.run(key, transaction).await
    }

    /// Fails if a stop is about to cut the connection.
    pub(super) fn check_stop(&self) -> Result<(), Fault> {
        if self.api.stopping_since.get().is_some_and(|since| since.elapsed() > BATCH_GRACE) {
            return Err(Fault::Failed {
                kind: "ERR",
                why: "the node stops, and has no time for all keys".to_owned(),
                may_be_applied: false,
            });
        }
        Ok(())
    }

    pub(super) fn count_replies(&self, bytes: usize) -> Result<(), Fault> {
        let most = REPLY_KEYS_MAX * (self.api.kv.cluster.limits.value_bytes_max as usize).max(1 << 20);
        if self.reply_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes <= most {
            return Ok(());
        }
        Err(Failure::InvalidArgument(format!("the reply is beyond the limit of driftkv, which is {most} bytes")).into())
    }

    pub(super) async fn read(&self, key: &Bytes) -> Result<Snapshot, Fault> {
        self.snapshot(self.get(key)).await?.ok_or_else(Fault::wrong_reply)
    }

    /// The same, but returns `None` if the key is large.
    pub(super) async fn read_small(&self, key: &Bytes) -> Result<Option<Snapshot>, Fault> {
        self.snapshot(Get { wanted: Wanted::Nothing, ..self.get(key) }).await
    }

    /// Runs a transaction of reads at the first owner of its key, which has the index.
    async fn read_large(&self, key: &Bytes, transaction: &Transaction) -> Result<Outcome, Fault> {
        let put = Put::of_reads(self.key(key), transaction, RequestId(0)).at_first_owner();
        let attempt = |timeout_ms| Request::Put(Put { request: RequestId(rand::random()), timeout_ms, ..put.clone() });
        self.repeat(|timeout_ms| self.ask(attempt(timeout_ms))).await
    }

    /// Returns `None` if the get refuses a large key, and has found one.
    async fn snapshot(&self, get: Get) -> Result<Option<Snapshot>, Fault> {
        let get = |timeout_ms| Request::Get(Get { timeout_ms, ..get.clone() });
        match self.repeat(|timeout_ms| self.ask(get(timeout_ms))).await? {
            Outcome::Read(snapshot) => Ok(Some(snapshot)),
            Outcome::Large => Ok(None),
            _ => Err(Fault::wrong_reply()),
        }
    }

    /// Waits until `key` shows something else than at the bookmark `since`, or for a while. Returns how many members of
    /// this type it has, with the next bookmark, or `None` if the watch has failed. Any large key has [`MANY`].
    pub(super) async fn watch(&self, key: &Bytes, kind: Type, since: Bytes) -> Option<(usize, Bytes)> {
        let watch = self
            .pass
            .clone()
            .permit_watch(Watch { get: Get { wanted: Wanted::Nothing, ..self.get(key) }, since, wait_ms: WATCH_MS })
            .ok()?;
        let watched = self.api.kv.handle.watch(watch, Caller::Silent).await.ok()?;
        let members = match &*watched.reply {
            Reply::Redis { outcome: Outcome::Read(Snapshot { value: Some(value), .. }), .. } if value.kind == kind => {
                value.fields.len()
            }
            Reply::Redis { outcome: Outcome::Large, .. } => MANY,
            _ => 0,
        };
        Some((members, watched.bookmark))
    }

    fn get(&self, key: &Bytes) -> Get {
        let is_led = self.api.kv.cluster.mode != Mode::Leaderless;
        let mode = if is_led { ReadMode::Linearizable } else { ReadMode::Eventual };
        Get { key: self.key(key), mode, max_age_ms: 0, r: 0, timeout_ms: 0, wanted: Default::default() }
    }

    pub(super) async fn write(&self, key: &Bytes, transaction: &Transaction) -> Result<Vec<Frame>, Fault> {
        let put = Put::of_transaction(self.key(key), transaction, RequestId(0));
        let put = Put { ttl_ms: self.database.default_expiry_ms.or(put.ttl_ms), ..put };
        // A plain `SET` at another owner could be lost to a `SET NX`, or leave a counter without its time to live.
        let has_rivals = self.database.allow.iter().any(|allowance| allowance.depends_on_order());
        let put = if has_rivals { put.at_first_owner() } else { put };
        let attempt = |timeout_ms| Request::Put(Put { request: RequestId(rand::random()), timeout_ms, ..put.clone() });
        let ask = |timeout_ms| self.ask(attempt(timeout_ms));
        let has_script = transaction.steps.iter().any(|step| matches!(step, Step::Script(_)));
        let outcome = if has_script { Box::pin(self.repeat_script(ask)).await } else { self.repeat(ask).await };
        match outcome? {
            Outcome::Ran(replies) => Ok(replies),
            Outcome::Aborted => Err(Fault::Aborted),
            // A write that the next leader has found did not fail, and a plain `SET` has no other reply.
            Outcome::AppliedBefore if matches!(&transaction.steps[..], [step @ Step::Command(..)] if !step.is_ordered()) => {
                Ok(vec![Frame::OK])
            }
            Outcome::AppliedBefore => {
                let why = "the write was applied, but its reply was lost with the last leader".to_owned();
                Err(Fault::Failed { kind: "ERR", why, may_be_applied: true })
            }
            Outcome::Read(_) | Outcome::Large => Err(Fault::wrong_reply()),
        }
    }

    /// Fails unless the user may write this database.
    pub(super) fn check_write(&self) -> Result<(), Fault> {
        let put = Put::of_transaction(self.key(&Bytes::new()), &Transaction::default(), RequestId(0));
        Ok(self.pass.clone().permit(CALL, Request::Put(put)).map(drop)?)
    }

    /// Takes one step of a listing.
    pub(super) async fn list(&self, list: &List) -> Result<Listed, Fault> {
        let bucket = self.database.bucket.clone();
        self.pass.clone().permit_listing(v1::ListRequest { bucket, ..v1::ListRequest::default() })?;
        self.repeat(|_| async { Ok(self.api.kv.list_step(self.pass, list.clone()).await?) }).await
    }

    fn key(&self, key: &Bytes) -> Key {
        Key::redis(self.database.bucket.as_bytes(), key.clone())
    }

    async fn ask(&self, request: Request) -> Result<Outcome, Attempt> {
        let (pass, trace, regions) = (&mut self.pass.clone(), Caller::Silent, Vec::new());
        let only_reads = matches!(&request, Request::Put(put) if put.write.only_reads());
        match self.api.kv.submit_and_wait(Submission { name: CALL, pass, request, trace, regions }).await {
            Ok(Reply::Redis { outcome, .. }) => Ok(outcome),
            Ok(_) => Err(Attempt::Final(Fault::wrong_reply())),
            Err(Rejection::Denied(error)) => Err(Attempt::Final(error.into())),
            Err(Rejection::Failed(failure)) if only_reads => Err(failure.without_effect().into()),
            Err(Rejection::Failed(failure)) => Err(failure.into()),
        }
    }

    /// Makes the attempts of a script in its turn. Under overload, none begins in the second half of its time.
    async fn repeat_script<F>(&self, attempt: impl Fn(u32) -> F) -> Result<Outcome, Fault>
    where
        F: Future<Output = Result<Outcome, Attempt>>,
    {
        let (began, time, attempt) = (Instant::now(), self.api.timeout, &attempt);
        let attempts = self.repeat_until(began + time, move |timeout_ms| async move {
            match attempt(timeout_ms).await {
                Err(Attempt::Passing(failure @ (Failure::OverShare(_) | Failure::Overloaded { .. })))
                    if began.elapsed() > time / 2 =>
                {
                    Err(Attempt::Final(failure.into()))
                }
                outcome => outcome,
            }
        });
        self.api.script_queues.run(self.pass.user(), time, attempts).await.unwrap_or_else(|| {
            let failure = Failure::OverShare("scripts arrive faster than they can run; try again later".to_owned());
            self.api.kv.handle.metrics().refused(Operation::RedisWrite, &failure);
            Err(failure.into())
        })
    }

    fn repeat<T, F>(&self, attempt: impl Fn(u32) -> F) -> impl Future<Output = Result<T, Fault>>
    where
        F: Future<Output = Result<T, Attempt>>,
    {
        self.repeat_until(Instant::now() + self.api.timeout, attempt)
    }

    /// Makes attempts, each with the milliseconds that are left, until one ends the matter or the time is up.
    async fn repeat_until<T, F>(&self, deadline: Instant, attempt: impl Fn(u32) -> F) -> Result<T, Fault>
    where
        F: Future<Output = Result<T, Attempt>>,
    {
        let (mut left, mut pause) = (deadline.saturating_duration_since(Instant::now()), PAUSE.0);
        loop {
            let failure = match attempt(u32::try_from(left.as_millis()).unwrap_or(u32::MAX).max(1)).await {
                Ok(done) => return Ok(done),
                Err(Attempt::Final(fault)) => return Err(fault),
                Err(Attempt::Passing(failure)) => failure,
            };
            // An attempt with hardly any time would only turn a certain failure into an unknown outcome.
            left = deadline.saturating_duration_since(Instant::now() + pause);
            // A node whose disk stands still sends its clients to another at once.
            let is_stalled = matches!(failure, Failure::NotReady(_)) && self.api.kv.handle.health() == Health::Stalled;
            if is_stalled
                || self.has_timed_out.fetch_or(left < self.api.timeout / 10, Ordering::Relaxed)
                || left < self.api.timeout / 10
            {
                self.api.kv.handle.metrics().gave_up(&failure);
                return Err(failure.into());
            }
            tokio::time::sleep(pause).await;
            pause = PAUSE.1.min(pause * 2);
        }
    }
}

/// How an attempt has failed.
enum Attempt {
    /// It had no effect, and the next one may succeed.
    Passing(Failure),
    Final(Fault),
}

impl From<Failure> for Attempt {
    fn from(failure: Failure) -> Attempt {
        use Failure::{
            Damaged, DeadlineExceeded, NotReady, NotResponsible, OverShare, Overloaded, QuorumNotReached, ShuttingDown,
        };
        let is_passing = matches!(
            failure,
            QuorumNotReached { .. }
                | DeadlineExceeded { .. }
                | Damaged { .. }
                | Overloaded { .. }
                | OverShare(_)
                | NotReady(_)
                | NotResponsible
                | ShuttingDown { .. }
        );
        if is_passing && !failure.maybe_applied() { Attempt::Passing(failure) } else { Attempt::Final(failure.into()) }
    }
}

impl Fault {
    pub(super) fn with_advice(mut self, advice: &str) -> Fault {
        if let Fault::Failed { why, .. } = &mut self {
            *why = format!("{why}. {advice}");
        }
        self
    }

    pub(super) fn too_many_steps() -> Fault {
        let why = format!(
            "a key takes at most {STEPS_MAX} commands and {SCRIPTS_MAX} scripts at once, which is a limit of driftkv"
        );
        Fault::Failed { kind: "ERR", why, may_be_applied: false }
    }

    pub(super) fn disturbed_rename() -> Fault {
        let why = "other clients changed these keys meanwhile, which is beyond the limit of driftkv for RENAME. \
            It has written the target and not deleted the source, so repeat it if the source still exists";
        Fault::Failed { kind: "ERR", why: why.to_owned(), may_be_applied: true }
    }

    fn wrong_reply() -> Fault {
        let why = "the reply does not fit the request; this is a bug in driftkv".to_owned();
        Fault::Failed { kind: "ERR", why, may_be_applied: true }
    }

    pub(super) fn may_be_applied(&self) -> bool {
        matches!(self, Fault::Failed { may_be_applied: true, .. })
    }

    /// The same for a command of which another part may be applied.
    pub(super) fn with_unknown_outcome(self) -> Fault {
        match self {
            Fault::Failed { kind, why, .. } => Fault::Failed { kind, why, may_be_applied: true },
            Fault::Aborted => Fault::Aborted,
        }
    }
}

impl From<Failure> for Fault {
    fn from(failure: Failure) -> Fault {
        let is_full =
            matches!(failure.cause(), Failure::DiskFull { .. } | Failure::IndexFull { .. } | Failure::QuotaExceeded(_));
        let (kind, why) =
            if is_full { ("OOM", format!("{failure}. {CACHE_ADVICE}")) } else { ("ERR", failure.to_string()) };
        Fault::Failed { kind, why, may_be_applied: failure.maybe_applied() }
    }
}

impl From<v1::Error> for Fault {
    fn from(refusal: v1::Error) -> Fault {
        let kind = if refusal.code() == v1::ErrorCode::PermissionDenied { "NOPERM" } else { "NOAUTH" };
        Fault::Failed { kind, why: refusal.message, may_be_applied: false }
    }
}

impl From<Fault> for Frame {
    fn from(fault: Fault) -> Frame {
        let Fault::Failed { kind, why, may_be_applied } = fault else { return Frame::NilArray };
        let outcome = if may_be_applied { "outcome unknown" } else { "not applied" };
        Frame::Error(format!("{kind} {outcome}: {why}").into())
    }
}
