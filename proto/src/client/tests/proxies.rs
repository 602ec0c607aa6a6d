//! The client behind a proxy that answers some calls with its own error pages.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::net::TcpListener;
use tonic::Code;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use super::fake::Fake;
use super::{put, retries};
use crate::client::{Client, Connector, GetOptions, MapUpdate, PutOptions, WatchOptions};
use crate::v1::kv_server::KvServer;

/// An HTTP status with its body.
type Page = (u16, &'static str);

const PAGE: &str = "<html>no server is available</html>";

/// Answers with its pages first, and passes all later calls on to a node.
#[derive(Clone)]
struct Proxy {
    pages: Arc<Mutex<VecDeque<Page>>>,
    node: KvServer<Fake>,
}

impl Service<http::Request<Body>> for Proxy {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let is_kv = request.uri().path().starts_with("/driftkv.v1.Kv/");
        let page = is_kv.then(|| self.pages.lock().unwrap().pop_front()).flatten();
        let Some((status, body)) = page else { return self.node.call(request) };
        let page = http::Response::builder().status(status).body(Body::new(body.to_owned())).unwrap();
        Box::pin(async { Ok(page) })
    }
}

async fn behind(pages: &[Page]) -> (Client, Fake) {
    let (fake, listener) = (Fake::start(Vec::new()).await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    let client = Connector::default().client([listener.local_addr().unwrap().to_string()]).unwrap();
    let proxy = Proxy { pages: Arc::new(Mutex::new(pages.to_vec().into())), node: KvServer::new(fake.clone()) };
    tokio::spawn(Server::builder().serve_with_incoming(proxy, TcpIncoming::from(listener)));
    (client, fake)
}

#[tokio::test]
async fn a_watcher_outlasts_the_error_pages_of_a_proxy() {
    let (client, _) = behind(&[(500, PAGE), (502, PAGE), (503, ""), (504, PAGE), (404, PAGE), (404, "")]).await;
    let options = GetOptions { timeout: Some(Duration::from_secs(60)), ..GetOptions::default() };
    client.watcher("b", "k", options, WatchOptions::default()).next().await.unwrap();
}

#[tokio::test]
async fn after_an_error_page_a_put_is_repeated_as_a_retry() {
    for page in [(502, PAGE), (404, PAGE), (404, ""), (429, PAGE)] {
        let (client, fake) = behind(&[page]).await;
        put(&client).await.unwrap();
        assert_eq!(retries(&fake), [true], "{page:?}");
    }
}

#[tokio::test]
async fn a_404_without_a_body_is_not_taken_for_a_node_without_maps() {
    let (client, fake) = behind(&[(404, ""); 3]).await;
    client.update_map("b", "k", MapUpdate::new().add("n", 1), PutOptions::default()).await.unwrap();
    assert_eq!(retries(&fake), [true]);
}

#[tokio::test]
async fn a_put_that_is_too_large_for_a_proxy_is_not_sent_again() {
    let (client, fake) = behind(&[(413, PAGE)]).await;
    let error = put(&client).await.unwrap_err();
    assert!(error.message.contains("the HTTP status 413"), "{error}");
    assert!(retries(&fake).is_empty());
}

#[tokio::test]
async fn a_proxy_that_forbids_a_call_is_named_and_not_asked_again() {
    let (client, _) = behind(&[(403, PAGE)]).await;
    let error = put(&client).await.unwrap_err();
    assert_eq!((error.grpc, error.maybe_applied), (Code::PermissionDenied, false));
    assert!(error.message.ends_with("web server answers with the HTTP status 403 Forbidden"), "{error}");
}
