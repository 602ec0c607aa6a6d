//! A service whose port is open before the node's data is, so that probes are answered during a long start.
//! Invariant: a call that comes too early has no effect. In the first seconds of a start it waits, because
//! most starts are over by then. Later it is refused at once with the progress.
//! Not here: the opening itself (`server/opening`).

use std::convert::Infallible;
use std::task::{Context, Poll};
use std::time::Duration;

use driftkv_core::effect::Failure;
use driftkv_proto::Opening;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::server::NamedService;

use super::refusal::Refusal;
use super::unread;

/// For how long after the start calls wait for the service.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Passes calls to `S` once that exists.
#[derive(Clone, Debug)]
pub struct StartupGate<S> {
    service: watch::Receiver<Option<S>>,
    opening: watch::Receiver<Opening>,
    waits_until: Instant,
}

impl<S> StartupGate<S> {
    /// Refuses calls with the message of `opening`, until the service is sent.
    pub fn new(opening: watch::Receiver<Opening>) -> (watch::Sender<Option<S>>, StartupGate<S>) {
        let (sender, service) = watch::channel(None);
        (sender, StartupGate { service, opening, waits_until: Instant::now() + WAIT_MAX })
    }
}

impl<S: Clone> StartupGate<S> {
    /// The service, or the refusal of a call that comes too early.
    pub async fn service(&self) -> Result<S, Refusal> {
        if self.service.borrow().is_none() {
            let _ = timeout_at(self.waits_until, self.service.clone().wait_for(Option::is_some)).await;
        }
        let service = self.service.borrow().clone();
        service.ok_or_else(|| Refusal::from(Failure::NotReady(self.opening.borrow().to_string())))
    }
}

impl<S: NamedService> NamedService for StartupGate<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<http::Request<Body>> for StartupGate<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>
        + Clone
        + Send
        + Sync
        + 'static,
    S::Future: Send + 'static,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<http::Response<Body>, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // The services of a node are always ready.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        if let Some(mut service) = self.service.borrow().clone() {
            return Box::pin(service.call(request));
        }
        let gate = self.clone();
        Box::pin(async move {
            match gate.service().await {
                Ok(mut service) => service.call(request).await,
                Err(refusal) => Ok(unread::refuse(Status::from(refusal), request).await),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use driftkv_core::config::ClusterConfig;
    use driftkv_proto::Opening;
    use driftkv_proto::error::from_status;
    use driftkv_proto::v1::kv_client::KvClient;
    use driftkv_proto::v1::{ErrorCode, GetRequest, UpdateRequest};
    use tokio::sync::watch;

    use super::StartupGate;
    use crate::api::entry::KvApi;
    use crate::api::loopback::{connect, serve, soon};
    use crate::driver::Handle;

    #[tokio::test]
    async fn a_connection_hears_the_progress_and_then_reaches_the_service() {
        let progress = Opening::UnderWay("copying, 7%".to_owned());
        let (_opening, reported) = watch::channel(progress.clone());
        let (service, gate) = StartupGate::new(reported);
        let mut client = KvClient::new(connect(&serve(gate).await).await);
        let wrong = GetRequest { mode: 9, ..GetRequest::default() };
        let early = from_status(&soon(client.get(wrong.clone())).await.unwrap_err(), true);
        assert_eq!((early.code, early.maybe_applied), (ErrorCode::NotReady, false));
        assert_eq!(Opening::in_error(&early.to_string()), Some(progress));
        for (count, is_retry, maybe_applied) in [("1", false, false), ("2", false, true), ("1", true, true)] {
            let mut update = tonic::Request::new(UpdateRequest { is_retry, ..UpdateRequest::default() });
            update.metadata_mut().insert("x-envoy-attempt-count", count.parse().unwrap());
            let refused = from_status(&soon(client.update(update)).await.unwrap_err(), true);
            assert_eq!((refused.code, refused.maybe_applied), (ErrorCode::NotReady, maybe_applied));
        }
        service.send_replace(Some(KvApi::new(Handle::new().0, ClusterConfig::default()).into_service()));
        assert_eq!(from_status(&soon(client.get(wrong)).await.unwrap_err(), false).code, ErrorCode::InvalidArgument);
    }
}
