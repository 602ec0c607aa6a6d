//! Tells the calls of gRPC from plain requests, which share the connections of HTTP/2.

use std::convert::Infallible;
use std::task::{Context, Poll};

use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};

use super::Door;

type Request = http::Request<Body>;
type Response = http::Response<Body>;

/// The services of gRPC, and beside them the door if their port has one.
#[derive(Clone)]
pub struct Fork<S> {
    grpc: S,
    door: Option<Door>,
}

impl<S> Fork<S> {
    /// Without a door, everything goes to `grpc`.
    pub fn new(grpc: S, door: Option<Door>) -> Fork<S> {
        Fork { grpc, door }
    }
}

impl<S> Service<Request> for Fork<S>
where
    S: Service<Request, Response = Response, Error = Infallible, Future = BoxFuture<Response, Infallible>>,
{
    type Response = Response;
    type Error = Infallible;
    type Future = BoxFuture<Response, Infallible>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // The door is always ready.
        self.grpc.poll_ready(cx)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let Some(door) = self.door.as_mut().filter(|_| !is_grpc(&request)) else { return self.grpc.call(request) };
        let response = door.router.call(request);
        Box::pin(async move { Ok(response.await?.map(Body::new)) })
    }
}

/// A foreign page cannot send this type without asking first, and the door refuses that question.
fn is_grpc(request: &Request) -> bool {
    let kind = request.headers().get(http::header::CONTENT_TYPE);
    request.method() == http::Method::POST && kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}
