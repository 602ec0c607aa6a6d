//! Turns one request into a line of the history.

use std::time::Instant;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use driftkv_judge::history::{ContextIn, Intent, Op, Record, Replicas, Returned};
use driftkv_proto::v1;

use super::Run;
use super::meter::Due;
use super::perform::{Basis, Step};
use crate::plan::{PlannedOp, ValueId};
use driftkv_judge::history::Status;

impl Run {
    /// The line of the history for `step` of `op`.
    pub(super) fn record(&self, op: &PlannedOp, due: Option<Due>, step: &Step) -> Record {
        let is_write = !matches!(step.op, Op::Get | Op::RmwGet);
        let (answer, failed) = (step.result.as_ref().ok(), step.result.as_ref().err());
        let achieved = answer.and_then(|answer| answer.achieved);
        let replicas = achieved.map(|got| Replicas { primaries: got.primaries, fallbacks: got.fallbacks });
        let returned = answer.into_iter().flat_map(|answer| &answer.siblings);
        let quorum = achieved.unwrap_or_default();
        let (r, w) = if is_write { (0, quorum.needed) } else { (quorum.needed, 0) };
        // An eventual answer speaks only for the node that gave it, also if that node leads.
        let by = answer.and_then(|answer| answer.by.as_ref());
        let leader = by.filter(|by| by.is_leader && quorum.strict);
        Record {
            run: format!("{:016x}", self.options.run),
            worker: op.id.worker,
            session: op.session,
            seq: op.seq,
            op: step.op,
            key: self.plan.workload.key_of_run(self.options.run, op.key),
            value_id: is_write.then(|| op.id.to_string()),
            ctx_in: step.basis.as_ref().map(|basis| self.context_in(basis)),
            target: self.targets.get(op.target).cloned().unwrap_or_default(),
            n: known(quorum.replicas).or(known(self.options.cluster.n)),
            r: known(r).or(known(self.plan.request.r)).or(known(self.options.cluster.r)),
            w: known(w).or(known(self.plan.request.w)).or(known(self.options.cluster.w)),
            intended_ns: due.map(|due| self.ns(due.intended)),
            sent_ns: step.sent.map(|sent| self.ns(sent)),
            recv_ns: self.ns(step.ended),
            attempts: step.attempts,
            status: failed.map_or(Status::Ok, |failed| failed.status),
            error: failed.map(|failed| failed.name.to_owned()),
            coordinator: leader.map(|by| by.node.clone()),
            term: leader.map(|by| by.term),
            age_ms: by.filter(|_| !quorum.strict).and_then(|by| by.age_ms),
            replicas: replicas.or(failed.and_then(|failed| failed.replicas)),
            returned: returned.map(|sibling| self.returned(sibling)).collect(),
            change: op.change.map(Into::into),
            entries: answer
                .filter(|_| matches!(step.op, Op::Get | Op::Count))
                .and_then(|answer| answer.entries.clone()),
            ctx_out: answer.map(|answer| URL_SAFE_NO_PAD.encode(&answer.context)),
            degraded: achieved.map(|got| !got.strict),
            truncated: false,
        }
    }

    /// The name of a value. If the answer names another write than the value does, one of them is
    /// wrong.
    fn returned(&self, sibling: &v1::Sibling) -> Returned {
        let (run, workers) = (self.options.run, self.plan.workload.workers);
        let value_id = self.filler.name(&sibling.value);
        let named = <[u8; 16]>::try_from(sibling.request_id.as_ref()).ok().map(u128::from_be_bytes);
        let named = named.map(|id| ((id >> 64) as u64, id as u64));
        let is_same = match (ValueId::from_value(&sibling.value), named) {
            // The value says nothing any more, but the answer tells whose it was.
            (None, Some((of, seq))) if of == run => {
                let value_id = format!("damaged {}", ValueId::of_seq(seq, workers));
                return Returned { value_id, dot: None, request_id: None };
            }
            (Some((of, id)), Some(named)) => named.0 == of && (of != run || named.1 == id.seq(workers)),
            _ => true,
        };
        let request_id = sibling.request_id.iter().map(|byte| format!("{byte:02x}"));
        Returned { value_id, dot: None, request_id: (!is_same).then(|| request_id.collect()) }
    }

    fn context_in(&self, basis: &Basis) -> ContextIn {
        let intent = match basis.intent {
            v1::Intent::WithContext => Intent::WithContext,
            v1::Intent::AddSibling => Intent::AddSibling,
            v1::Intent::OverwriteAll | v1::Intent::CreateOnly => Intent::OverwriteAll,
        };
        let seen = basis.seen.as_ref();
        ContextIn {
            intent,
            // The history of this run has no record for a context from an earlier run.
            seq: seen.filter(|seen| seen.run == self.options.run).map(|seen| seen.seq),
            ctx: seen.map(|seen| URL_SAFE_NO_PAD.encode(&seen.context)).unwrap_or_default(),
        }
    }

    /// A time in nanoseconds since the run began, as in the history.
    pub(super) fn ns(&self, when: Instant) -> u64 {
        u64::try_from(when.saturating_duration_since(self.started).as_nanos()).unwrap_or(u64::MAX)
    }
}

fn known(count: u32) -> Option<u32> {
    (count > 0).then_some(count)
}
