//! Sends one request, retries it if the plan allows that, and combines the outcomes of all
//! attempts.
//! Invariants: all attempts have the same request id. No attempt begins after the plan's `retry`
//! time is over. A later refusal does not undo what an earlier attempt may have done.

use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_client::{GetOptions, MapUpdate, PutOptions, Session};
use driftkv_judge::history::Op;
use driftkv_proto::error::KvError;

use super::failure::Failed;
use super::perform::{Answer, Basis, Step};
use super::{Link, Run};
use crate::plan::PlannedOp;
use driftkv_judge::history::Status;

/// The pause between two rounds of attempts. It doubles with each round.
const PAUSE_FIRST: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);

impl Run {
    /// Sends one request to its node. If that fails and the plan allows retries, tries the other
    /// nodes in turn.
    pub(super) async fn request(&self, planned: &PlannedOp, op: Op, basis: Option<Basis>, call: &Call<'_>) -> Step {
        let asked = Instant::now();
        let (mut sent, mut retried, mut attempts) = (None, None, 0);
        let mut is_outcome_unknown = false;
        loop {
            let one = self.attempt(planned, attempts, is_outcome_unknown, call).await;
            attempts += 1;
            sent = sent.or(one.sent);
            is_outcome_unknown |= one.result.as_ref().is_err_and(|failed| failed.status == Status::Info);
            let wait = pause(attempts, self.targets.len());
            let (result, ended) = (one.result.map_err(|failed| combined(failed, is_outcome_unknown)), Instant::now());
            match result {
                Err(failed) if failed.is_retriable && ended + wait < asked + self.plan.request.retry => {
                    retried.get_or_insert(failed);
                    tokio::time::sleep(wait).await;
                }
                result => return Step { op, sent, ended, attempts, retried, basis, is_stale: None, result },
            }
        }
    }

    /// Makes one attempt, after `earlier` others.
    async fn attempt(&self, planned: &PlannedOp, earlier: u32, is_outcome_unknown: bool, call: &Call<'_>) -> Attempt {
        let request = &self.plan.request;
        if let Some(pool) = self.pools.get((planned.target + earlier as usize) % self.targets.len().max(1)) {
            return pool.attempt(call, request.timeout).await;
        }
        // A request that may go to another node does not wait for a connection.
        let connect_timeout = if request.retry.is_zero() { request.timeout } else { Duration::ZERO };
        let (link, session) = match connected(self.link(planned, earlier as usize), connect_timeout).await {
            Ok(both) => both,
            Err(error) => return Attempt { sent: None, result: Err(Failed::without_stream(&error)) },
        };
        let sent = Instant::now();
        let result = call.send(&session, is_outcome_unknown).await;
        let result = result.map_err(|error| {
            link.look_after(&session);
            Failed::from_error(&error, matches!(call, Call::Write { .. } | Call::Update { .. }))
        });
        Attempt { sent: Some(sent), result }
    }

    /// The stream to use after `earlier` attempts. Each attempt goes to the next node.
    fn link(&self, op: &PlannedOp, earlier: usize) -> Option<&Link> {
        let connections = self.plan.request.connections;
        let target = (op.target + earlier) % self.targets.len().max(1);
        self.links.get(target * connections + op.id.worker as usize % connections)
    }
}

/// A request to the store.
pub(super) enum Call<'a> {
    Get {
        bucket: &'a str,
        key: &'a Bytes,
        options: GetOptions,
    },
    /// A write, or a delete if there is no value.
    Write {
        bucket: &'a str,
        key: &'a Bytes,
        value: Option<Bytes>,
        options: PutOptions,
    },
    GetMap {
        bucket: &'a str,
        key: &'a Bytes,
        options: GetOptions,
    },
    Update {
        bucket: &'a str,
        key: &'a Bytes,
        update: MapUpdate,
        options: PutOptions,
    },
}

impl Call<'_> {
    /// Sends the request. `is_retry` says that an earlier attempt may have been applied.
    async fn send(&self, session: &Session, is_retry: bool) -> Result<Answer, KvError> {
        match self {
            Call::Get { bucket, key, options } => {
                session.get(bucket, (*key).clone(), options.clone()).await.map(Answer::from)
            }
            Call::Write { bucket, key, value, options } => {
                let options = PutOptions { is_retry, ..options.clone() };
                match value {
                    Some(value) => session.put(bucket, (*key).clone(), value.clone(), options).await,
                    None => session.delete(bucket, (*key).clone(), options).await,
                }
                .map(Answer::from)
            }
            Call::GetMap { bucket, key, options } => {
                session.get_map(bucket, (*key).clone(), options.clone()).await.map(Answer::from)
            }
            Call::Update { bucket, key, update, options } => {
                let options = PutOptions { is_retry, ..options.clone() };
                session.update_map(bucket, (*key).clone(), update.clone(), options).await.map(Answer::from)
            }
        }
    }
}

/// The outcome of one attempt.
pub(super) struct Attempt {
    pub(super) sent: Option<Instant>,
    pub(super) result: Result<Answer, Failed>,
}

/// The pause after `attempts` attempts. It is zero until every node was asked once, and then grows
/// with each round.
fn pause(attempts: u32, nodes: usize) -> Duration {
    let rounds = attempts as usize / nodes.max(1);
    if rounds == 0 { Duration::ZERO } else { (PAUSE_FIRST * (1 << rounds.min(6))).min(PAUSE_MAX) }
}

/// The combined failure of all attempts. If an earlier attempt may have been applied, a later
/// refusal does not change that. The outcome then stays unknown, and the latency is a lower bound.
fn combined(failed: Failed, is_outcome_unknown: bool) -> Failed {
    if is_outcome_unknown { Failed { status: Status::Info, is_censored: true, ..failed } } else { failed }
}

async fn connected(link: Option<&Link>, connect_timeout: Duration) -> Result<(&Link, Session), KvError> {
    let link = link.ok_or_else(|| KvError::invalid_argument("the plan names a node that the run does not have"))?;
    let session = link.session((Instant::now() + connect_timeout).into()).await?;
    Ok((link, session))
}
