//! HTTP/1 for monitoring: `/metrics` (OpenMetrics text), `/livez` and `/readyz`.
//! The two health pages give the same answers as `grpc.health.v1` (`api/health`): alive is "",
//! ready is `driftkv.v1.Kv`.
//! Invariant: there are at most [`CONNECTIONS_MAX`] connections. Each serves one request and lasts
//! at most [`CONNECTION_MAX`], so a client that reads or writes slowly delays nobody for longer.
//! Not here: what is measured (`metrics`).

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{ALLOW, CONTENT_TYPE};
use axum::http::{Method, StatusCode, Uri};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{sleep, timeout};

use crate::driver::Handle;
use crate::faults::Faults;
use crate::metrics::scrape::Snapshot;
use crate::security::Security;

/// How many connections may be open at a time. Further ones wait to be accepted.
pub const CONNECTIONS_MAX: usize = 256;
/// How long a connection may last, from its acceptance to its last byte.
pub const CONNECTION_MAX: Duration = Duration::from_secs(10);
/// How long a client may take to send the head of its request. If idle connections take all places,
/// a probe waits no longer than this.
const HEAD_MAX: Duration = Duration::from_millis(800);
/// The largest head of a request.
const HEAD_BYTES_MAX: usize = 16 << 10;
/// How long accepting pauses after the system lacked something, such as file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

const NOT_READY: &str = "no client requests are taken now. The node is opening its data, has no layout yet, is \
    waiting for its peers to confirm that its disk is current, or is stopping (`driftkv status` says which). Or its \
    disk has worked on one sync for too long, or it is sick or leaving while other nodes serve";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Serves the port for metrics and health.
#[derive(Clone, Debug)]
pub struct Web {
    handle: Handle,
    faults: Faults,
    security: Option<Security>,
}

impl Web {
    /// Asks the engine behind `handle`.
    pub fn new(handle: Handle, faults: Faults, security: Option<Security>) -> Web {
        Web { handle, faults, security }
    }

    /// Serves until `closed`.
    pub async fn serve(self, listener: TcpListener, mut closed: watch::Receiver<bool>) {
        let pages = self.pages();
        let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        loop {
            tokio::select! {
                _ = closed.wait_for(|closed| *closed) => return,
                Some((stream, permit)) = accept(&listener, &permits) => {
                    tokio::spawn(connection(pages.clone(), stream, permit));
                }
            }
        }
    }

    fn pages(self) -> Router {
        Router::new()
            .route("/metrics", get(metrics))
            .route("/livez", get(livez))
            .route("/readyz", get(readyz))
            .fallback(not_found)
            .layer(middleware::from_fn(allow_only_reading))
            .with_state(self)
    }
}

/// The next connection with its place, or `None` if it could not be accepted.
async fn accept(listener: &TcpListener, permits: &Arc<Semaphore>) -> Option<(TcpStream, OwnedSemaphorePermit)> {
    let permit = Arc::clone(permits).acquire_owned().await.ok()?;
    match listener.accept().await {
        Ok((stream, _)) => Some((stream, permit)),
        Err(_) => {
            sleep(ACCEPT_PAUSE).await;
            None
        }
    }
}

/// Serves one connection. `axum::serve` cannot do it, because it has no limits of time and size.
async fn connection(pages: Router, stream: TcpStream, permit: OwnedSemaphorePermit) {
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_MAX)
        .max_buf_size(HEAD_BYTES_MAX)
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(pages));
    // An error on a connection is for the client to notice.
    let _ = timeout(CONNECTION_MAX, connection).await;
    drop(permit);
}

async fn allow_only_reading(request: Request, next: Next) -> Response {
    match *request.method() {
        Method::GET | Method::HEAD => next.run(request).await,
        _ => {
            (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, "GET, HEAD")], "only GET and HEAD are allowed\n").into_response()
        }
    }
}

async fn metrics(State(web): State<Web>) -> Response {
    let now = Snapshot::take(&web.handle, &web.faults, web.security.as_ref()).await;
    match web.handle.metrics().page(&now) {
        Ok(page) => ([(CONTENT_TYPE, OPEN_METRICS)], page).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

async fn livez(State(web): State<Web>) -> (StatusCode, String) {
    health(web.handle.is_alive(), "alive", "the engine has ended or is stuck")
}

async fn readyz(State(web): State<Web>) -> (StatusCode, String) {
    health(web.handle.is_ready(), "ready", NOT_READY)
}

async fn not_found(uri: Uri) -> (StatusCode, String) {
    (StatusCode::NOT_FOUND, format!("{:?} is not served here; there are /metrics, /livez and /readyz\n", uri.path()))
}

fn health(is_well: bool, well: &str, why_not: &str) -> (StatusCode, String) {
    match is_well {
        true => (StatusCode::OK, format!("{well}\n")),
        false => (StatusCode::SERVICE_UNAVAILABLE, format!("not {well}: {why_not}\n")),
    }
}

#[cfg(test)]
mod tests;
