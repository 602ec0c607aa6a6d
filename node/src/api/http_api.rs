//! The HTTP API: plain HTTP on the client port, beside gRPC. `docs/http.md` is its manual.
//!
//! A request enters through `server/listen` and `protocol_detection`, and is admitted here. `calls` makes it a call of
//! the same `KvApi` that serves gRPC, so rights, limits, metrics and traces are shared.
//! Invariants: foreign web pages and callers without a pass are refused before a byte of the body is read. Every
//! route comes from [`OPERATIONS`]. Whatever changes the meaning of a request is obeyed or refused, never ignored.

mod body;
mod calls;
mod conditions;
mod header_name;
mod headers;
mod hosts;
mod http1;
mod operations;
mod problem;
mod protocol_detection;
mod reply;
mod target;
mod watch;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::ORIGIN;
use axum::http::request::Parts;
use axum::http::{Method, StatusCode, Version};
use axum::response::Response;
use axum::routing::{MethodFilter, on};
use driftkv_core::config::{ClusterConfig, Mode};

use super::guard;
use super::kv::KvService;
use super::refusal::Refusal;
use super::request_budget::Uploads;
use super::startup_gate::StartupGate;
use crate::config::Config;
use crate::connections::ConnectInfo;
use crate::drain::Drain;
use crate::driver::Handle;
use crate::fairness::{Clients, FairSemaphore};
use crate::security::{AuthContext, PortKind, Security};
pub use header_name::Header;
use hosts::Hosts;
pub use http1::overloaded;
pub use operations::{Call, OPERATIONS, Operation};
use problem::Problem;
pub use protocol_detection::ProtocolDetector;
pub use target::Parameter;

/// How large the head of a request may be besides its bucket and key. A context takes most of that.
const HEAD_BYTES_MORE: usize = 32 << 10;
/// How many large replies become JSON at a time. The text may be six times as large as the values.
/// Those that wait count as unread replies, which limits them.
const ENCODINGS_MAX: usize = 2;
/// What the audit log calls a request that fits no route.
const NO_CALL: &str = "HTTP";

/// Serves HTTP. Clones share everything.
#[derive(Clone)]
pub struct HttpApi {
    router: Router,
    head_bytes_max: usize,
    clients: Clients,
    drain: Drain,
}

/// What all requests share.
struct Shared {
    kv: StartupGate<KvService>,
    uploads: Uploads,
    encodings: FairSemaphore,
    security: Option<Security>,
    hosts: Hosts,
    cluster: ClusterConfig,
}

impl HttpApi {
    /// Hands requests to `kv` once that exists. Their bodies wait in `uploads`.
    pub fn new(
        config: &Config,
        handle: Handle,
        kv: StartupGate<KvService>,
        uploads: Uploads,
        security: Option<Security>,
    ) -> HttpApi {
        let (clients, encodings) =
            (handle.clients().clone(), FairSemaphore::new(ENCODINGS_MAX, usize::MAX, "large replies"));
        let drain = handle.drain().clone();
        let shared =
            Shared { kv, uploads, encodings, security, hosts: Hosts::new(config, handle), cluster: config.cluster };
        let mut router = Router::new();
        for operation in &OPERATIONS {
            let Ok(method) = MethodFilter::try_from(operation.method.clone()) else { continue };
            let handler = move |State(shared), request| serve(shared, operation, request);
            router = router.route(&operation.path.replace("{key}", "{*key}"), on(method, handler));
        }
        let router = router.fallback(no_route).method_not_allowed_fallback(no_method).with_state(Arc::new(shared));
        // Each byte of a bucket and a key may take three in a path.
        HttpApi {
            router,
            clients,
            drain,
            head_bytes_max: HEAD_BYTES_MORE + 6 * config.cluster.limits.key_bytes_max as usize,
        }
    }

    /// The connections of its port.
    pub fn clients(&self) -> Clients {
        self.clients.clone()
    }

    /// The largest head of a request, with its path.
    pub fn head_bytes_max(&self) -> usize {
        self.head_bytes_max
    }
}

impl Shared {
    fn has_leader(&self) -> bool {
        self.cluster.mode != Mode::Leaderless
    }

    /// Judges who calls, and gives the request its pass.
    async fn admit(&self, call: &str, head: &mut Parts) -> Result<(), Problem> {
        let Some(connection) = head.extensions.get::<ConnectInfo>().cloned() else {
            let why = "a request has no connection; this is a bug in driftkv";
            return Err(Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "INTERNAL", why));
        };
        if head.version == Version::HTTP_2 {
            connection.client.note_http2();
        }
        // The images and prefetches of a page have no Origin. An address that a person has typed has the site `none`.
        let is_foreign = head.headers.get("sec-fetch-site").is_some_and(|site| site != "none" && site != "same-origin");
        if is_foreign || head.headers.contains_key(ORIGIN) {
            let why = "web pages may not call this port, so a request must have no header Origin, and no foreign Sec-Fetch-Site";
            return Err(Problem::new(StatusCode::FORBIDDEN, "FOREIGN_ORIGIN", why));
        }
        match &self.security {
            Some(security) => {
                let token = guard::token(&head.headers);
                let pass = AuthContext::new(security, Arc::clone(&connection.remote), PortKind::Client, call, token)?;
                connection.seat(&pass).map_err(Refusal::overloaded)?;
                head.extensions.insert(pass);
                if token.is_some() {
                    return Ok(());
                }
            }
            // An unsecured node cannot check a token, so any page could make one up.
            None => connection.remote.accepted.notify_one(),
        }
        self.hosts.check(head, &self.kv).await
    }
}

async fn serve(shared: Arc<Shared>, operation: &'static Operation, request: Request) -> Result<Response, Problem> {
    let (mut head, body) = request.into_parts();
    let is_retry = operation.method != Method::GET && headers::is_retry(operation.call, &head.headers).unwrap_or(false);
    let refused = |problem: Problem| if is_retry { problem.of_retry() } else { problem };
    shared.admit(operation.call.name(), &mut head).await.map_err(refused)?;
    calls::answer(&shared, operation, head, body).await.map_err(refused)
}

async fn no_route(State(shared): State<Arc<Shared>>, mut head: Parts) -> Result<Response, Problem> {
    shared.admit(NO_CALL, &mut head).await?;
    let is_keyless = |rest: &str| matches!(rest.split_once('/'), Some((_, "keys/" | "maps/" | "redis/")));
    if head.uri.path().strip_prefix(target::BUCKETS).is_some_and(is_keyless) {
        return Err(Problem::invalid("the key is empty; it needs at least one byte"));
    }
    let mut paths: Vec<&str> = OPERATIONS.iter().map(|operation| operation.path).collect();
    paths.dedup();
    let why = format!("this path is not served; there are {}", paths.join(", "));
    Err(Problem::new(StatusCode::NOT_FOUND, "NO_ROUTE", why))
}

/// The router adds the header `Allow`.
async fn no_method(State(shared): State<Arc<Shared>>, mut head: Parts) -> Result<Response, Problem> {
    shared.admit(NO_CALL, &mut head).await?;
    let advice = if head.method == Method::POST { ", and curl sends another one with -X" } else { "" };
    let why = format!("this path does not take that method; the header Allow names those that it takes{advice}");
    Err(Problem::new(StatusCode::METHOD_NOT_ALLOWED, "METHOD_NOT_ALLOWED", why))
}
