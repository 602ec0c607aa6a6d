//! Serves the page and its calls over HTTP, to this machine only.
//!
//! Invariants:
//! - A request with another `Host` or `Origin` than ours gets nothing, so no foreign page can use the server.
//! - A call needs the secret, which is checked before its body is read. The files of the page hold no data.
//! - Connections, bodies and the time to send them are bounded.

mod files;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Body, Incoming};
use hyper::header::{CONTENT_TYPE, HOST, HeaderMap, HeaderValue, ORIGIN};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use subtle::ConstantTimeEq;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::api::Problem;
use crate::calls::{self, Calls};
use crate::watch::Watcher;
use crate::{Cluster, Settings};

/// Further connections wait to be accepted.
const CONNECTIONS_MAX: usize = 64;
const HEAD_BYTES_MAX: usize = 64 << 10;
/// Enough for a value of 1 MiB in base64.
const BODY_BYTES_MAX: usize = 2 << 20;
/// How long the head or the body of a request may take, and how long a connection may be idle.
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// How long to wait after an accept has failed, for example because no file descriptor was left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const SECRET_HEADER: &str = "driftkv-secret";
const JSON: &str = "application/json";
/// The headers of every response.
const PROTECTION: [(&str, &str); 5] = [
    ("content-security-policy", "default-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"),
    ("x-content-type-options", "nosniff"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("cache-control", "no-store"),
];

type Response = hyper::Response<Full<Bytes>>;

/// A running server. Dropping it closes its port, and stops its watching and its load.
pub struct Dashboard {
    url: String,
    _tasks: JoinSet<()>,
}

struct Site {
    /// `127.0.0.1:PORT`, as browsers write it.
    host: String,
    secret: String,
    calls: Calls,
}

impl Dashboard {
    /// Listens on 127.0.0.1. It asks no node until a page asks. It needs a tokio runtime.
    ///
    /// Errors: the port cannot be opened.
    pub async fn start(settings: Settings, cluster: Arc<dyn Cluster>) -> io::Result<Dashboard> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, settings.port)).await?;
        let address = listener.local_addr()?;
        let host = if address.port() == 80 { address.ip().to_string() } else { address.to_string() };
        let secret = format!("{:032x}", rand::random::<u128>());
        let url = format!("http://{host}/#{secret}");
        let (watcher, mut tasks) = (Arc::new(Watcher::new(settings, cluster)), JoinSet::new());
        tasks.spawn(Arc::clone(&watcher).run());
        tasks.spawn(accept(listener, Arc::new(Site { host, secret, calls: Calls::new(watcher) })));
        Ok(Dashboard { url, _tasks: tasks })
    }

    /// The address of the page. Its fragment is the secret, which gives all that the dashboard can do.
    pub fn url(&self) -> &str {
        &self.url
    }
}

async fn accept(listener: TcpListener, site: Arc<Site>) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        if connections.len() >= CONNECTIONS_MAX {
            connections.join_next().await;
        }
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let site = Arc::clone(&site);
        let service = service_fn(move |request| {
            let site = Arc::clone(&site);
            async move { Ok::<_, Infallible>(site.respond(request).await) }
        });
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(SILENCE_MAX).max_buf_size(HEAD_BYTES_MAX);
        // An error on a connection matters only to its other end.
        connections.spawn(builder.serve_connection(TokioIo::new(stream), service));
    }
}

impl Site {
    async fn respond(self: Arc<Self>, request: Request<Incoming>) -> Response {
        let (method, path) = (request.method(), request.uri().path());
        if !self.is_meant(request.headers()) {
            let text = format!("This server answers only its own page, at http://{}/.", self.host);
            return refusal(StatusCode::FORBIDDEN, "PERMISSION_DENIED", &text);
        }
        match path.strip_prefix("/api/").map(str::to_owned) {
            Some(name) if method == Method::POST => self.call(name, request).await,
            None if method == Method::GET || method == Method::HEAD => match files::find(path) {
                Some((kind, content)) => response(StatusCode::OK, kind, content),
                None => refusal(StatusCode::NOT_FOUND, "NOT_FOUND", "The page has no such file."),
            },
            _ => refusal(StatusCode::METHOD_NOT_ALLOWED, "INVALID_ARGUMENT", "Calls take POST, and files take GET."),
        }
    }

    /// Whether the request names this server, and comes from no page or from ours.
    fn is_meant(&self, headers: &HeaderMap) -> bool {
        let origin = format!("http://{}", self.host);
        headers.get_all(HOST).iter().eq([&self.host]) && headers.get_all(ORIGIN).iter().all(|it| *it == origin)
    }

    async fn call(self: Arc<Self>, name: String, request: Request<Incoming>) -> Response {
        let shown = request.headers().get(SECRET_HEADER).map(HeaderValue::as_bytes).unwrap_or_default();
        if !bool::from(shown.ct_eq(self.secret.as_bytes())) {
            let text = "The secret is missing or old. Open the whole address that the command has printed last.";
            return refusal(StatusCode::FORBIDDEN, "UNAUTHENTICATED", text);
        }
        let too_large = || refusal(StatusCode::PAYLOAD_TOO_LARGE, "TOO_LARGE", "A call may have at most 2 MiB.");
        if request.body().size_hint().lower() > BODY_BYTES_MAX as u64 {
            return too_large();
        }
        let body = match timeout(SILENCE_MAX, Limited::new(request.into_body(), BODY_BYTES_MAX).collect()).await {
            Ok(Ok(body)) => body.to_bytes(),
            Ok(Err(_)) => return too_large(),
            Err(_) => return refusal(StatusCode::REQUEST_TIMEOUT, "DEADLINE_EXCEEDED", "The call came too slowly."),
        };
        // A fault that is half applied must be finished or taken back, so the call outlives its connection.
        match tokio::spawn(async move { self.calls.answer(&name, &body).await }).await {
            Ok(Some(outcome)) => response(StatusCode::OK, JSON, outcome.into()),
            Ok(None) => refusal(StatusCode::NOT_FOUND, "NOT_FOUND", "There is no such call."),
            Err(_) => refusal(StatusCode::INTERNAL_SERVER_ERROR, "NO_ANSWER", "The call was broken off."),
        }
    }
}

fn refusal(status: StatusCode, code: &'static str, text: &str) -> Response {
    response(status, JSON, calls::json::<()>(Err(Problem::new(code, text))).into())
}

fn response(status: StatusCode, kind: &'static str, content: Bytes) -> Response {
    let mut response = Response::new(Full::new(content));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    for (name, value) in PROTECTION {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
