//! Stands before all services of a port of a secured node, and gives each call its [`AuthContext`].
//!
//! Invariants: nothing of a refused request is kept, and few calls of a connection wait without a pass. Only health
//! needs none, so a call that is added later needs one until somebody decides otherwise.
//! Not here: rights to buckets, which `kv` checks with the pass, and the admin token of an unsecured node
//! (`admin/gate`).

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::FutureExt;
use tokio::sync::Semaphore;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};

use super::health::is_health;
use super::{replies, status, unread};
use crate::connections::ConnectInfo;
use crate::security::{AuthContext, PortKind, Security};

/// How many watches of health a port keeps. They need no token, so they must not take the places of sessions.
const WATCHES_MAX: usize = 1_024;
/// The calls of the admin port that change nothing and show no value or name of a key or bucket. All others are audited.
const UNAUDITED: [&str; 7] =
    ["GetLayout", "GetLayouts", "Status", "Digest", "Digests", "GetFaults", "ServerReflectionInfo"];
const ENCODING: http::HeaderName = http::HeaderName::from_static("grpc-encoding");

type Response = http::Response<Body>;

/// The services of a port behind their guard. On an unsecured node, it lets everything through.
#[derive(Clone)]
pub struct Guard<S> {
    service: S,
    security: Option<Security>,
    port: PortKind,
    watches: Arc<Semaphore>,
}

impl<S> Guard<S> {
    /// Guards `service`.
    pub fn new(service: S, security: Option<Security>, port: PortKind) -> Guard<S> {
        Guard { service, security, port, watches: Arc::new(Semaphore::new(WATCHES_MAX)) }
    }

    fn admit(&self, security: &Security, request: &http::Request<Body>) -> Result<AuthContext, Status> {
        let Some(connection) = request.extensions().get::<ConnectInfo>() else {
            return Err(Status::internal("a call has no connection; this is a bug in driftkv"));
        };
        // The path of a request that was meant for the HTTP API ends with a key, which no log may have.
        let path = request.uri().path();
        let call = if path.starts_with("/v1/") { "HTTP" } else { path.rsplit('/').next().unwrap_or_default() };
        let token = token(request.headers());
        let pass = AuthContext::new(security, Arc::clone(&connection.remote), self.port, call, token)
            .map_err(|error| status::status(&error, None))?;
        connection.seat(&pass).map_err(status::overloaded)?;
        if self.port == PortKind::Admin && !UNAUDITED.contains(&call) {
            pass.audit(call);
        }
        Ok(pass)
    }
}

impl<S> Service<http::Request<Body>> for Guard<S>
where
    S: Service<http::Request<Body>, Response = Response, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response;
    type Error = Infallible;
    type Future = BoxFuture<Response, Infallible>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.service.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        let Some(security) = &self.security else { return Box::pin(self.service.call(request)) };
        let path = request.uri().path();
        if self.port == PortKind::Peer || !is_health(path) {
            match self.admit(security, &request) {
                Ok(pass) => drop(request.extensions_mut().insert(pass)),
                Err(refusal) => {
                    let (places, hasty) = (places_of(&request), unread::of_retry(&refusal));
                    let refused = unread::refuse(refusal, request);
                    return wait_in(places, hasty, async { Ok(refused.await) });
                }
            }
        } else if !path.ends_with("/Check") {
            let Ok(place) = Arc::clone(&self.watches).try_acquire_owned() else {
                return refuse(status::overloaded(format!("this port has {WATCHES_MAX} watches of health open")));
            };
            let response = self.service.call(without_headers(request));
            return Box::pin(async move { response.await.map(|response| replies::tie(response, place)) });
        } else {
            let refusal = status::overloaded("too many checks of health on this connection are half sent".to_owned());
            return wait_in(places_of(&request), refusal, self.service.call(without_headers(request)));
        }
        Box::pin(self.service.call(request))
    }
}

/// A call of health keeps its headers while it waits for its message, and many small ones take 25 times their bytes.
/// It needs only its encoding.
fn without_headers(mut request: http::Request<Body>) -> http::Request<Body> {
    let encoding = std::mem::take(request.headers_mut()).remove(ENCODING);
    request.headers_mut().extend(encoding.map(|encoding| (ENCODING, encoding)));
    request
}

fn places_of(request: &http::Request<Body>) -> Option<Arc<Semaphore>> {
    request.extensions().get::<ConnectInfo>().map(|connection| Arc::clone(&connection.unadmitted))
}

/// The `answer` to a call without a pass, or `refusal` if it has to wait and finds no place.
fn wait_in(
    places: Option<Arc<Semaphore>>,
    refusal: Status,
    answer: impl Future<Output = Result<Response, Infallible>> + Send + 'static,
) -> BoxFuture<Response, Infallible> {
    Box::pin(async move {
        let mut answer = pin!(answer);
        if let Some(answer) = answer.as_mut().now_or_never() {
            return answer;
        }
        match places.and_then(|places| places.try_acquire_owned().ok()) {
            Some(_place) => answer.await,
            None => Ok(refusal.into_http()),
        }
    })
}

fn refuse(refusal: Status) -> BoxFuture<Response, Infallible> {
    Box::pin(std::future::ready(Ok(refusal.into_http())))
}

/// The token in the header `authorization`.
pub(super) fn token(headers: &http::HeaderMap) -> Option<&[u8]> {
    headers.get(http::header::AUTHORIZATION).map(|said| bearer(said.as_bytes()))
}

/// The name of the scheme may have any case (RFC 9110, 11.1).
fn bearer(said: &[u8]) -> &[u8] {
    match said.split_at_checked(7) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case(b"Bearer ") => token.trim_ascii(),
        _ => &[],
    }
}
