//! Hands a request for one key to the engine. Unary gRPC, sessions, HTTP and the Redis API all come through here.
//!
//! Invariant: a request is either rejected at once and has had no effect, or its outcome goes to its [`ReplyTo`].

use driftkv_core::effect::{Failure, Reply, Request};
use driftkv_proto::v1;
use driftkv_wire::traceparent::Caller;
use tokio::sync::oneshot;

use super::KvApi;
use crate::api::refusal::Refusal;
use crate::driver::ReplyTo;
use crate::security::AuthContext;

/// A request with what its protocol knows about it.
pub(in crate::api) struct Submission<'a> {
    /// What the audit log calls it.
    pub name: &'a str,
    pub pass: &'a mut AuthContext,
    pub request: Request,
    pub trace: Caller,
    /// The other regions that must have a put before it succeeds.
    pub regions: Vec<String>,
}

/// Why a request has no reply.
pub(in crate::api) enum Rejection {
    /// Its caller is not known, or lacks the right.
    Denied(v1::Error),
    Failed(Failure),
}

impl KvApi {
    /// Checks the caller's rights, and queues the request without waiting.
    pub(in crate::api) fn submit(&self, submission: Submission, mut to: ReplyTo) -> Result<(), Rejection> {
        let Submission { name, pass, request, trace, regions } = submission;
        let request = pass.permit(name, request).map_err(Rejection::Denied)?;
        if regions.is_empty() {
            return self.handle.ask(request, trace, to).map_err(Rejection::Failed);
        }
        let handle = self.handle.clone();
        tokio::spawn(async move {
            tokio::select! {
                outcome = handle.client_waiting_for(request, trace, regions) => to.send(outcome),
                // No budget counts the put until its regions are checked, so cancelled calls must not pile up.
                () = to.cancelled() => {}
            }
        });
        Ok(())
    }

    /// Submits a request, and waits for its outcome. If the engine ends first, a put may have been applied.
    pub(in crate::api) async fn submit_and_wait(&self, submission: Submission<'_>) -> Result<Reply, Rejection> {
        let (maybe_applied, (to, outcome)) = (matches!(submission.request, Request::Put(_)), oneshot::channel());
        self.submit(submission, ReplyTo::Once(to))?;
        outcome.await.unwrap_or(Err(Failure::ShuttingDown { maybe_applied })).map_err(Rejection::Failed)
    }
}

impl From<Rejection> for Refusal {
    fn from(rejection: Rejection) -> Refusal {
        match rejection {
            Rejection::Denied(error) => error.into(),
            Rejection::Failed(failure) => failure.into(),
        }
    }
}
