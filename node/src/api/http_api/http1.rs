//! Serves the connections that speak HTTP/1. The server of gRPC could do so, but cannot limit the size of a head.
//! Invariant: such a connection reaches only the HTTP API, so no web page can make a call of gRPC through it.

use std::pin::pin;
use std::time::Duration;

use futures_util::TryFutureExt;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::transport::server::Connected;

use super::{HttpApi, Problem};
use crate::api::replies;
use crate::connections::Connection;

/// How long a connection may take for the head of its next request. HTTP/1 has no pings, so this also ends dead ones.
const HEAD_MAX: Duration = Duration::from_secs(30);
/// How long the rest of a refused request is read and dropped.
pub(super) const LINGER: Duration = Duration::from_secs(2);

impl HttpApi {
    /// Serves `connection` until it ends. Once `closed`, it ends after its current request.
    pub async fn serve_http1(self, mut connection: Connection, mut closed: watch::Receiver<bool>) {
        let (info, mut reconnects) = (connection.connect_info(), self.drain.reconnects());
        let service = service_fn(|mut request: http::Request<Incoming>| {
            request.extensions_mut().insert(info.clone());
            let (response, client) = (self.router.clone().call(request), info.client.clone());
            let is_last = self.drain.is_urgent();
            response.map_ok(move |mut response| {
                response.headers_mut().extend(is_last.then(|| (CONNECTION, HeaderValue::from_static("close"))));
                replies::meter(response.map(Body::new), client)
            })
        });
        {
            let mut builder = http1::Builder::new();
            builder.timer(TokioTimer::new()).header_read_timeout(HEAD_MAX).max_buf_size(self.head_bytes_max);
            // A client may close its sending side after its request, and still waits for the answer.
            builder.half_close(true);
            let mut serving = pin!(builder.serve_connection(TokioIo::new(&mut connection), service));
            // An error on a connection is for the client to notice.
            let is_closing = tokio::select! {
                _ = &mut serving => false,
                _ = closed.wait_for(|closed| *closed) => true,
                Ok(()) = reconnects.changed() => true,
            };
            if is_closing {
                serving.as_mut().graceful_shutdown();
                let _ = serving.await;
                return;
            }
        }
        // A connection that is closed with unread bytes is reset, and its client may lose the refusal (RFC 9112, 9.6).
        let linger = async {
            let _ = connection.shutdown().await;
            let mut dropped = vec![0; 16 << 10];
            while connection.read(&mut dropped).await.is_ok_and(|count| count > 0) {}
        };
        let _ = timeout(LINGER, linger).await;
    }
}

/// The whole response to a connection for which the port has no capacity.
pub fn overloaded(why: &str) -> Vec<u8> {
    let body = Problem::new(http::StatusCode::SERVICE_UNAVAILABLE, "OVERLOADED", why).text();
    let head = "HTTP/1.1 503 Service Unavailable\r\ncontent-type: application/problem+json\r\nretry-after: 1\r\n";
    format!("{head}connection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len()).into_bytes()
}
