//! Serves the connections of one port: HTTP/2 through the server of gRPC, and HTTP/1 through the HTTP API.
//! Not here: which connections are let in (`connections`).

use std::convert::Infallible;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_stream::StreamExt;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::transport::Server;

use super::ServeError;
use crate::api::guard::Guard;
use crate::api::http_api::{HttpApi, ProtocolDetector};
use crate::connections;
use crate::fairness::{Clients, WINDOW_BYTES};
use crate::security::{PortKind, Security};

const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// How many calls one connection may have open at a time. A session allows as many requests in
/// flight.
const STREAMS_MAX: u32 = 1_024;
/// Each frame is a write of its own, and a batch of copies would take many of the usual 16 KiB.
const PEER_FRAME_BYTES: u32 = 256 << 10;
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Accepts up to `connections_max` connections at a time until `closed`. Then it waits for the open
/// ones to end.
pub(super) async fn listen<S>(
    listener: TcpListener,
    connections_max: usize,
    (service, http_api): (S, Option<HttpApi>),
    (security, port): (Option<Security>, PortKind),
    closed: watch::Receiver<bool>,
) -> Result<(), ServeError>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send + 'static,
{
    let mut server = Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .max_concurrent_streams(STREAMS_MAX)
        .max_frame_size((port == PortKind::Peer).then_some(PEER_FRAME_BYTES))
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES);
    if let Some(http_api) = &http_api {
        server = server.http2_max_header_list_size(u32::try_from(http_api.head_bytes_max()).ok());
    }
    let service = ProtocolDetector::new(Guard::new(service, security.clone(), port), http_api.clone());
    let (mut http1, mut closing) = (JoinSet::new(), closed.clone());
    let clients = http_api.as_ref().map_or_else(Clients::without_users, HttpApi::clients);
    let http2 = connections::accept(listener, connections_max, security, port, clients).filter_map(|accepted| {
        while http1.try_join_next().is_some() {}
        match (accepted, &http_api) {
            (Ok(connection), Some(http_api)) if connection.is_http1() => {
                http1.spawn(http_api.clone().serve_http1(connection, closed.clone()));
                None
            }
            (accepted, _) => Some(accepted),
        }
    });
    let closing = async move {
        let _ = closing.wait_for(|closed| *closed).await;
    };
    let served = server.serve_with_incoming_shutdown(service, http2, closing).await;
    served.map_err(|error| ServeError::Serve(error.to_string()))?;
    while http1.join_next().await.is_some() {}
    Ok(())
}
