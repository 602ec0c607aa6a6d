//! Serves `/metrics`, `/healthz` and `/readyz` over HTTP/1.
//! `/healthz` says that the process runs. `/readyz` says that it can do its work, whether or not it
//! holds the lease.
//! Invariants: there are at most [`CONNECTIONS_MAX`] connections. Each serves one request, and
//! lasts at most [`CONNECTION_MAX`].

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};

use super::metrics::Metrics;

/// How many connections may be open. Further ones wait to be accepted.
pub const CONNECTIONS_MAX: usize = 64;
/// How long a connection may last.
pub const CONNECTION_MAX: Duration = Duration::from_secs(5);
/// How long to wait after an accept failed, for example because no file descriptor was left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Serves forever. `obstacle` says what keeps the operator from working, and is empty if nothing
/// does.
pub async fn serve(listener: TcpListener, metrics: Metrics, obstacle: watch::Receiver<String>) {
    let pages = pages(metrics, obstacle);
    // `axum::serve` would limit neither the number of connections nor their time.
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    while let Ok(permit) = Arc::clone(&permits).acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let service = TowerToHyperService::new(pages.clone());
        tokio::spawn(async move {
            let connection = http1::Builder::new()
                .timer(TokioTimer::new())
                .keep_alive(false)
                .serve_connection(TokioIo::new(stream), service);
            // An error on a connection matters only to its other end.
            let _ = timeout(CONNECTION_MAX, connection).await;
            drop(permit);
        });
    }
}

fn pages(metrics: Metrics, obstacle: watch::Receiver<String>) -> Router {
    Router::new()
        .route("/metrics", any(metrics_page).with_state(metrics))
        .route("/healthz", any("alive\n"))
        .route("/readyz", any(readyz).with_state(obstacle))
        .fallback((StatusCode::NOT_FOUND, "there are /metrics, /healthz and /readyz\n"))
}

async fn metrics_page(State(metrics): State<Metrics>) -> Response {
    match metrics.page() {
        Ok(page) => ([(CONTENT_TYPE, OPEN_METRICS)], page).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

async fn readyz(State(obstacle): State<watch::Receiver<String>>) -> (StatusCode, String) {
    match obstacle.borrow().as_str() {
        "" => (StatusCode::OK, "ready\n".to_owned()),
        why => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {why}\n")),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use axum::body::{Body, to_bytes};
    use axum::http::Request;
    use hyper::service::Service;

    use super::{Metrics, TowerToHyperService, pages, watch};

    async fn ask(path: &str, obstacle: &str) -> (u16, String) {
        let service = TowerToHyperService::new(pages(Metrics::default(), watch::channel(obstacle.to_owned()).1));
        let (head, body) = service.call(Request::get(path).body(Body::empty()).unwrap()).await.unwrap().into_parts();
        (head.status.as_u16(), String::from_utf8(to_bytes(body, usize::MAX).await.unwrap().to_vec()).unwrap())
    }

    #[tokio::test]
    async fn ready_says_what_is_missing_and_alive_does_not_depend_on_it() {
        assert_eq!(ask("/healthz", "no CRD").await, (200, "alive\n".to_owned()));
        assert_eq!(ask("/readyz", "no CRD").await, (503, "not ready: no CRD\n".to_owned()));
        assert_eq!(ask("/readyz", "").await, (200, "ready\n".to_owned()));
        assert_eq!(ask("/metrics", "no CRD").await.0, 200);
        assert_eq!(ask("/", "").await, (404, "there are /metrics, /healthz and /readyz\n".to_owned()));
    }
}
