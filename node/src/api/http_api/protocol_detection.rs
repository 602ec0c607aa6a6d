//! Tells the calls of gRPC from plain requests, which share the connections of HTTP/2.

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body as _, Frame, SizeHint};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};

use super::HttpApi;
use super::http1::LINGER;
use crate::api::health::is_health;
use crate::api::replies;
use crate::connections::ConnectInfo;
use crate::fairness::{Client, Unread};

type Request = http::Request<Body>;
type Response = http::Response<Body>;

/// The services of gRPC, and beside them the HTTP API if their port has one.
#[derive(Clone)]
pub struct ProtocolDetector<S> {
    grpc: S,
    http_api: Option<HttpApi>,
}

impl<S> ProtocolDetector<S> {
    /// Without an HTTP API, everything goes to `grpc`.
    pub fn new(grpc: S, http_api: Option<HttpApi>) -> ProtocolDetector<S> {
        ProtocolDetector { grpc, http_api }
    }
}

impl<S> Service<Request> for ProtocolDetector<S>
where
    S: Service<Request, Response = Response, Error = Infallible, Future = BoxFuture<Response, Infallible>>,
{
    type Response = Response;
    type Error = Infallible;
    type Future = BoxFuture<Response, Infallible>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // The HTTP API is always ready.
        self.grpc.poll_ready(cx)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let Some(connection) = request.extensions().get::<ConnectInfo>() else { return self.grpc.call(request) };
        let client = connection.client.clone();
        let Some(http_api) = &mut self.http_api else {
            // This port counts only what a stranger can get, so that it never drops a peer for its frames.
            let meter = if is_health(request.uri().path()) { replies::meter } else { replies::meter_bodiless };
            let response = self.grpc.call(request);
            return Box::pin(async move { Ok(meter(response.await?, client)) });
        };
        if is_grpc(&request) {
            // A session counts for itself, because it may stop reading after it has read all.
            let is_session = request.uri().path().ends_with("/Session");
            let response = self.grpc.call(request.map(|body| if is_session { body } else { counted(body, &client) }));
            return Box::pin(async move { Ok(replies::meter(response.await?, client)) });
        }
        let response = http_api.router.call(request.map(|body| Lingering(counted(body, &client))));
        Box::pin(async move { Ok(replies::meter(without_false_length(response.await?.map(Body::new)), client)) })
    }
}

/// The router gives every empty answer the length 0, which RFC 9110, 8.6 forbids for these. Only HTTP/1.1 mends that itself.
fn without_false_length(mut response: Response) -> Response {
    if matches!(response.status(), http::StatusCode::NO_CONTENT | http::StatusCode::NOT_MODIFIED) {
        response.headers_mut().remove(http::header::CONTENT_LENGTH);
    }
    response
}

/// While nobody waits for more of this body, what arrives counts among the unread requests of its connection.
struct Counted {
    body: Body,
    client: Client,
    unread: Option<Unread>,
}

fn counted(body: Body, client: &Client) -> Body {
    Body::new(Counted { body, client: client.clone(), unread: Some(client.leave_unread()) })
}

impl hyper::body::Body for Counted {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        let data = if let Poll::Ready(Some(Ok(frame))) = &polled { frame.data_ref() } else { None };
        self.client.consumed(data.map_or(0, Bytes::len));
        self.unread = data.map(|_| self.client.leave_unread());
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A body whose rest is read and dropped for a moment after a refusal. Otherwise its stream would be reset at once,
/// and curl would often report that instead of the refusal.
struct Lingering(Body);

impl hyper::body::Body for Lingering {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        Pin::new(&mut self.0).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}

impl Drop for Lingering {
    fn drop(&mut self) {
        if !self.0.is_end_stream()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let mut body = std::mem::take(&mut self.0);
            let drain =
                async move { while let Some(Ok(_)) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {} };
            runtime.spawn(async { tokio::time::timeout(LINGER, drain).await });
        }
    }
}

/// A foreign page cannot send this type without asking first, and the HTTP API refuses that question.
fn is_grpc(request: &Request) -> bool {
    let kind = request.headers().get(http::header::CONTENT_TYPE);
    request.method() == http::Method::POST && kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}
