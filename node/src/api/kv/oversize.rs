//! Says which sizes this cluster takes to a client whose message was far too large.
//! gRPC refuses such a message before core sees it, and names only its own limit. That is higher
//! than the limits of the cluster, so a client that keeps to it would be refused again.
//! Not here: messages that are a little too large, which core refuses.

use std::convert::Infallible;
use std::task::{Context, Poll};

use driftkv_core::config::Limits;
use driftkv_proto::error::ERROR_TRAILER;
use driftkv_proto::v1::{self, ErrorCode};
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::{Code, Status};

use crate::api::status;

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
    if is_from_grpc(&refusal) { too_large(limits) } else { refusal }
}

/// The refusal of a request that is too large to be read.
pub fn too_large(limits: Limits) -> Status {
    let Limits { key_bytes_max, value_bytes_max, .. } = limits;
    let message = format!(
        "the request is far above the limits: this cluster takes values of at most {value_bytes_max} bytes, and keys of at most {key_bytes_max}; a whole map counts as a value"
    );
    status::status(&v1::Error { code: ErrorCode::TooLarge.into(), message, ..v1::Error::default() }, None)
}

fn is_from_grpc(refusal: &Status) -> bool {
    refusal.code() == Code::OutOfRange && !refusal.metadata().contains_key(ERROR_TRAILER)
}
