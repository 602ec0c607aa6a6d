//! Performs one operation: sends its requests, measures them and records them.
//! Order: `sent` is taken before the request is handed over, and `ended` after the reply is
//! decoded. Otherwise the history would show a request as shorter than it was.

use std::time::Instant;

use bytes::Bytes;
use driftkv_client::{Destination, GetOptions, PutOptions};
use driftkv_judge::history::{Entries, Op};
use driftkv_proto::v1::{Achieved, Answerer, GetReply, Intent, MapReply, PutReply, Sibling};

use super::Run;
use super::failure::{Failed, NOT_SENT};
use super::freshness::Before;
use super::maps::entries;
use super::meter::{Due, Sample};
use super::retry::Call;
use super::sessions::Seen;
use crate::plan::{Action, PlannedOp, ValueId, Writes};
use driftkv_judge::history::Status;

/// The outcome of one request, with its times.
pub(super) struct Step {
    pub(super) op: Op,
    pub(super) sent: Option<Instant>,
    pub(super) ended: Instant,
    /// The number of attempts.
    pub(super) attempts: u32,
    /// How the first attempt failed, if there was another one.
    pub(super) retried: Option<Failed>,
    /// The values that a write replaces.
    pub(super) basis: Option<Basis>,
    /// Whether a read was stale. `None` if it could not be.
    pub(super) is_stale: Option<bool>,
    pub(super) result: Result<Answer, Failed>,
}

/// The values that a write replaces.
pub(super) struct Basis {
    pub(super) intent: Intent,
    pub(super) seen: Option<Seen>,
}

/// The part of a reply that the load client uses.
pub(super) struct Answer {
    pub(super) context: Bytes,
    pub(super) achieved: Option<Achieved>,
    pub(super) siblings: Vec<Sibling>,
    /// What it showed of a map.
    pub(super) entries: Option<Entries>,
    /// Who answered; `None` if the cluster has no leader.
    pub(super) by: Option<Answerer>,
}

impl From<GetReply> for Answer {
    fn from(reply: GetReply) -> Self {
        Self { context: reply.context, achieved: reply.achieved, siblings: reply.siblings, entries: None, by: reply.by }
    }
}

impl From<PutReply> for Answer {
    fn from(reply: PutReply) -> Self {
        Self { context: reply.context, achieved: reply.achieved, siblings: Vec::new(), entries: None, by: reply.by }
    }
}

impl From<MapReply> for Answer {
    fn from(reply: MapReply) -> Self {
        let entries = Some(entries(&reply.entries));
        Self { context: Bytes::new(), achieved: reply.achieved, siblings: Vec::new(), entries, by: reply.by }
    }
}

/// The first request of an operation.
impl From<Action> for Op {
    fn from(action: Action) -> Self {
        match action {
            Action::Get => Op::Get,
            Action::Put => Op::Put,
            Action::Delete => Op::Delete,
            Action::Rmw => Op::RmwGet,
            Action::Count => Op::Count,
            Action::Add => Op::Add,
            Action::Remove => Op::Remove,
        }
    }
}

impl Run {
    /// Sends `op` and records the outcome. `due` is its place in the schedule of an open loop.
    pub(super) async fn perform(&self, op: &PlannedOp, due: Option<Due>) {
        let begun = Instant::now();
        let key = Bytes::from(self.plan.workload.key_of_run(self.options.run, op.key));
        let routed = self.target_by_ring(&key).map(|target| PlannedOp { target, ..*op });
        let op = routed.as_ref().unwrap_or(op);
        let mut last = match op.action {
            Action::Get if self.plan.workload.mix.has_maps() => self.on_map(op, &key).await,
            Action::Count | Action::Add | Action::Remove => self.on_map(op, &key).await,
            Action::Get => self.read(op, Op::Get, &key).await,
            Action::Put => self.write(op, Op::Put, &key).await,
            Action::Delete => self.write(op, Op::Delete, &key).await,
            Action::Rmw => self.read(op, Op::RmwGet, &key).await,
        };
        let mut sample = sample(op, due, Some(begun), &last);
        if op.action == Action::Rmw && last.result.is_ok() {
            self.note(op, due, &last).await;
            let first = sample;
            last = self.write(op, Op::RmwPut, &key).await;
            // Two requests make one operation. It lasts from the start of the first to the end of
            // the second.
            sample = Sample {
                sent: first.sent,
                is_stale: first.is_stale,
                retried: first.retried.or(last.retried.clone()),
                ..self::sample(op, due, Some(begun), &last)
            };
        }
        self.meter.record(op.id.worker, &sample, self.plan.request.timeout);
        self.note(op, due, &last).await;
    }

    /// The endpoint of an owner of `key` or of the leader, if the plan asks for that and one answers.
    fn target_by_ring(&self, key: &[u8]) -> Option<usize> {
        let (router, workload) = (self.router.as_ref()?, &self.plan.workload);
        let is_map = workload.mix.has_maps() && workload.writes != Writes::Union;
        let of = if is_map { Destination::of_map } else { Destination::of_value };
        router.target(of(&workload.bucket, key))
    }

    /// Records that `op` was due but never sent.
    pub(super) fn give_up(&self, op: &PlannedOp, due: Due, ended: Instant) {
        let (sent, retried, basis, is_stale) = (None, None, None, None);
        let step =
            Step { op: op.action.into(), sent, ended, attempts: 0, retried, basis, is_stale, result: Err(NOT_SENT) };
        self.meter.record(op.id.worker, &sample(op, Some(due), None, &step), self.plan.request.timeout);
        if let Some(history) = &self.history {
            history.push_blocking(self.record(op, Some(due), &step));
        }
    }

    async fn note(&self, op: &PlannedOp, due: Option<Due>, step: &Step) {
        if let Some(history) = &self.history {
            history.push(self.record(op, due, step)).await;
        }
    }

    async fn read(&self, op: &PlannedOp, kind: Op, key: &Bytes) -> Step {
        let call = Call::Get { bucket: &self.plan.workload.bucket, key, options: self.get_options() };
        let before = self.freshness.as_ref().and_then(|freshness| freshness.reading(op.key));
        let mut step = self.request(op, kind, None, &call).await;
        if let Ok(answer) = &step.result {
            step.is_stale = self.is_stale(op, before, answer, step.ended);
            self.sessions.learn(op.session, op.key, &answer.context, (self.options.run, op.seq));
        }
        step
    }

    async fn write(&self, op: &PlannedOp, kind: Op, key: &Bytes) -> Step {
        let basis = self.basis(op, self.sessions.seen(op.session, op.key));
        let options = self.put_options(op, &basis);
        let value = (kind != Op::Delete).then(|| self.filler.value(op.id));
        let call = Call::Write { bucket: &self.plan.workload.bucket, key, value, options };
        let freshness = self.freshness.as_ref();
        freshness.inspect(|all| all.writing(op.key, op.id, kind == Op::Delete, self.ns(Instant::now())));
        let step = self.request(op, kind, Some(basis), &call).await;
        let status = step.result.as_ref().err().map_or(Status::Ok, |failed| failed.status);
        let sent_ns = step.sent.map(|sent| self.ns(sent));
        freshness.inspect(|all| all.wrote(op.key, op.id, sent_ns, self.ns(step.ended), status));
        match &step.result {
            Ok(answer) => self.sessions.learn(op.session, op.key, &answer.context, (self.options.run, op.seq)),
            Err(failed) if failed.status == Status::Info => self.sessions.forget(op.session, op.key),
            Err(_) => {}
        }
        step
    }

    /// Whether the answer was stale. `None` if it contains a value that this run did not write.
    fn is_stale(&self, op: &PlannedOp, before: Option<Before>, answer: &Answer, ended: Instant) -> Option<bool> {
        let own = |value: &Sibling| ValueId::from_value(&value.value).filter(|(run, _)| *run == self.options.run);
        let values: Option<Vec<ValueId>> = answer.siblings.iter().map(|value| own(value).map(|(_, id)| id)).collect();
        self.freshness.as_ref()?.is_stale(op.key, before, &values?, self.ns(ended))
    }

    fn basis(&self, op: &PlannedOp, seen: Option<Seen>) -> Basis {
        match (self.plan.workload.writes, seen) {
            // Only puts are blind. A blind delete would add a tombstone beside the values and
            // delete nothing.
            (Writes::Blind, _) if op.action == Action::Put => Basis { intent: Intent::AddSibling, seen: None },
            (Writes::Context | Writes::Blind, Some(seen)) => Basis { intent: Intent::WithContext, seen: Some(seen) },
            _ => Basis { intent: Intent::OverwriteAll, seen: None },
        }
    }

    pub(super) fn get_options(&self) -> GetOptions {
        let request = &self.plan.request;
        GetOptions { mode: request.read_mode.into(), r: request.r, timeout: Some(request.timeout) }
    }

    pub(super) fn put_options(&self, op: &PlannedOp, basis: &Basis) -> PutOptions {
        PutOptions {
            context: basis.seen.as_ref().map(|seen| seen.context.clone()).unwrap_or_default(),
            intent: basis.intent,
            r: self.plan.request.r,
            w: self.plan.request.w,
            timeout: Some(self.plan.request.timeout),
            request_id: Some(self.request_id(op)),
            is_retry: false,
        }
    }

    /// The request id names the write as its value does, by the run and the number of the
    /// operation.
    fn request_id(&self, op: &PlannedOp) -> Bytes {
        let id = (u128::from(self.options.run) << 64) | u128::from(op.seq);
        Bytes::copy_from_slice(&id.to_be_bytes())
    }
}

/// The measurements of an operation whose only request ended as `step`.
fn sample(op: &PlannedOp, due: Option<Due>, begun: Option<Instant>, step: &Step) -> Sample {
    let failed = step.result.as_ref().err().cloned();
    let (sent, ended, retried) = (step.sent, step.ended, step.retried.clone());
    Sample { action: op.action, due, begun, sent, ended, failed, retried, is_stale: step.is_stale }
}
