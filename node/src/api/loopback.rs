//! Helps to test the services. It has a server on loopback and an engine that the test plays.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::convert::Infallible;
use std::time::Duration;

use tokio::net::TcpListener;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Endpoint, Server};

use crate::driver::{Inbox, Job};

/// A deadline for the tests. Nothing here takes nearly as long.
pub const WAIT_MAX: Duration = Duration::from_secs(20);

/// Serves `service` until the test's runtime ends. Returns `host:port`.
pub async fn serve<S>(service: S) -> String
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(Server::builder().serve_with_incoming(service, TcpIncoming::from(listener)));
    address
}

/// Connects to the server at `address`.
#[expect(clippy::disallowed_methods, reason = "these tests call as foreign clients do")]
pub async fn connect(address: &str) -> Channel {
    Endpoint::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap()
}

/// Returns the result of `wait`, or fails the test if it takes too long.
pub async fn soon<T>(wait: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_MAX, wait).await.unwrap_or_else(|_| panic!("it did not happen in {WAIT_MAX:?}"))
}

/// The next job for the engine.
pub async fn next(inbox: &mut Inbox) -> Job {
    soon(inbox.next()).await.unwrap()
}
