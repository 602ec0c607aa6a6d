//! A client of the HTTP API on one connection. It sends paths and headers exactly as they are given.

use std::net::SocketAddr;

use bytes::Bytes;
use driftkv_proto::security::tls::Stream;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::{http1, http2};
pub use hyper::{HeaderMap, Version};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::Value;
use tokio::net::TcpStream;

use crate::cluster::SOON;

/// Both versions that the HTTP API speaks.
pub const VERSIONS: [Version; 2] = [Version::HTTP_11, Version::HTTP_2];

/// One connection.
pub enum Http {
    /// It has one request at a time.
    One(http1::SendRequest<Full<Bytes>>),
    /// It may be cloned for more requests at a time.
    Two(http2::SendRequest<Full<Bytes>>),
}

/// A whole response.
#[derive(Debug)]
#[allow(missing_docs)]
pub struct Answer {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Http {
    /// Connects in clear text. Panics if nobody listens.
    pub async fn open(address: SocketAddr, version: Version) -> Http {
        let stream = TcpStream::connect(address).await.expect("a node listens");
        stream.set_nodelay(true).expect("a socket");
        Http::over(Box::new(stream), version).await
    }

    /// Speaks over a connection that is open.
    pub async fn over(stream: Box<dyn Stream>, version: Version) -> Http {
        if version == Version::HTTP_2 {
            let shaken = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await;
            let (sender, connection) = shaken.expect("HTTP/2");
            tokio::spawn(connection);
            return Http::Two(sender);
        }
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.expect("HTTP/1");
        tokio::spawn(connection);
        Http::One(sender)
    }

    /// Sends a request such as `GET /path`, and reads its answer. Panics if none comes.
    pub async fn send(&mut self, line: &str, headers: &[(&str, &str)], body: impl Into<Bytes>) -> Answer {
        self.try_send(line, headers, body).await.unwrap_or_else(|error| panic!("{line:.200}: {error:?}"))
    }

    /// Like [`Http::send`], but the connection may fail.
    pub async fn try_send(
        &mut self,
        line: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> hyper::Result<Answer> {
        let body = body.into();
        let answer = async {
            let (head, body) = self.begin(line, headers, body).await?.into_parts();
            let body = body.collect().await?.to_bytes();
            hyper::Result::Ok(Answer { status: head.status.as_u16(), headers: head.headers, body })
        };
        tokio::time::timeout(SOON, answer).await.unwrap_or_else(|_| panic!("{line:.200}: no answer"))
    }

    /// Sends a request, and leaves the body of its response unread. The host is `localhost` unless `headers` have one.
    pub async fn begin(
        &mut self,
        line: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> hyper::Result<hyper::Response<hyper::body::Incoming>> {
        let (method, path) = line.split_once(' ').expect("a method and a path");
        let host = headers.iter().find(|(name, _)| *name == "host").map_or("localhost", |(_, host)| host);
        let request = match self {
            Http::One(_) => hyper::Request::builder().uri(path).header("host", host),
            Http::Two(_) => hyper::Request::builder().uri(format!("http://{host}{path}")),
        };
        let others = headers.iter().filter(|(name, _)| *name != "host");
        let request = others.fold(request.method(method), |request, (name, value)| request.header(*name, *value));
        let request = request.body(Full::new(body)).expect("a request");
        match self {
            Http::One(sender) => {
                sender.ready().await?;
                sender.send_request(request).await
            }
            Http::Two(sender) => sender.send_request(request).await,
        }
    }
}

impl Answer {
    /// The text of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().expect("a header in ASCII"))
    }

    /// The body as the JSON that it must be.
    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// Panics unless it has this status.
    #[track_caller]
    pub fn is(self, status: u16) -> Answer {
        assert!(self.status == status, "expected {status}: {:.2000}", format!("{self:?}"));
        self
    }

    /// Panics unless it is a whole problem with this status and code. Returns its detail.
    #[track_caller]
    pub fn problem(&self, status: u16, code: &str) -> String {
        assert_eq!((self.status, self.header("content-type")), (status, Some("application/problem+json")), "{self:?}");
        let problem = self.json();
        assert!(problem["status"] == status && problem["code"] == code, "expected {code}: {problem}");
        assert!(problem["maybeApplied"].is_boolean() && problem["title"].is_string(), "{problem}");
        problem["detail"].as_str().expect("a detail").to_owned()
    }
}
