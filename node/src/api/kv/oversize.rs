//! Says which sizes this cluster takes to a client whose message was far too large.
//! gRPC refuses such a message before core sees it, and names only its own limit. That is higher
//! than the limits of the cluster, so a client that keeps to it would be refused again.
//! Not here: messages that are a little too large, which core refuses.

use std::convert::Infallible;
use std::task::{Context, Poll};

use driftkv_core::config::Limits;
use driftkv_proto::error::ERROR_TRAILER;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::{Code, Status};

use crate::api::refusal::Refusal;

/// A service whose refusals of large messages name the limits of the cluster.
#[derive(Clone, Debug)]
pub struct Explained<S> {
    service: S,
    limits: Limits,
}

impl<S> Explained<S> {
    /// Explains the refusals of `service` by `limits`.
    pub fn new(service: S, limits: Limits) -> Explained<S> {
        Explained { service, limits }
    }
}

impl<S> Service<http::Request<Body>> for Explained<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<http::Response<Body>, Infallible>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.service.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let (response, limits) = (self.service.call(request), self.limits);
        Box::pin(async move {
            response.await.map(|response| match Status::from_header_map(response.headers()) {
                Some(refusal) if is_from_grpc(&refusal) => explained(refusal, limits).into_http(),
                _ => response,
            })
        })
    }
}

/// The same refusal, in our words if it is gRPC's for a message above its limit.
pub fn explained(refusal: Status, limits: Limits) -> Status {
    if is_from_grpc(&refusal) { Refusal::too_large(limits).into() } else { refusal }
}

fn is_from_grpc(refusal: &Status) -> bool {
    refusal.code() == Code::OutOfRange && !refusal.metadata().contains_key(ERROR_TRAILER)
}
