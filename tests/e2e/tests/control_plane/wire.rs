//! Everything that one operator process sends, in one sequence. Every request to the API server and
//! every question to a node has a number, and at one number a fault happens.
//! Invariants: a crash drops the pass where it stands, and no later call is answered. `nodes`
//! judges each write at the moment it is sent.
//! Limit: a watch counts as one call, and what it delivers passes through unchanged.

use std::collections::BTreeMap;
use std::fmt;
use std::future::{Future, pending};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use bytes::Bytes;
use driftkv_operator::controller::nodes::{NodeError, Speaker};
use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};
use tokio::sync::Notify;
use tonic::codegen::http::{Method, Request, Response};
use tonic::codegen::{Service, StdError};

use crate::node_model::{Answer, Network, NodeModel};
use crate::nodes::{Nodes, now_ms};

/// What can happen at one call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The operator crashes before it sends the call.
    CrashBefore,
    /// The call is carried out, but the operator crashes before it gets the answer.
    CrashAfter,
    /// The API server does nothing, and answers with this code.
    Refusal(u16),
    /// The connection breaks before the call arrives.
    Reset,
    /// The call is never answered.
    Hang,
    /// The answer is the oldest one that this URL ever had in the site.
    Stale,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::CrashBefore => f.write_str("crash before"),
            Fault::CrashAfter => f.write_str("crash after"),
            Fault::Refusal(code) => write!(f, "{code}"),
            Fault::Reset => f.write_str("reset"),
            Fault::Hang => f.write_str("hang"),
            Fault::Stale => f.write_str("stale read"),
        }
    }
}

/// A call, as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// `GET`, `PATCH`, ... or `ADMIN`.
    pub verb: String,
    /// The path of the request, or the question to the node.
    pub path: String,
}

impl Call {
    /// Whether it changes something on the API server.
    pub fn is_write(&self) -> bool {
        !matches!(self.verb.as_str(), "GET" | "ADMIN")
    }

    /// Whether a pass succeeds even if this call fails. This is so for events, and for nodes that
    /// are asked for anything but a bootstrap.
    pub fn is_dispensable(&self) -> bool {
        let is_question = self.verb == "ADMIN" && !self.path.starts_with("bootstrap");
        is_question || self.path.contains("/events")
    }

    /// Whether the status cannot report a failure of this call, because the call reads the
    /// KVCluster or writes its status.
    pub fn is_of_the_cluster(&self) -> bool {
        self.path.contains("/kvclusters")
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.path)
    }
}

/// The oldest answer of each URL.
pub type Answers = Arc<Mutex<BTreeMap<String, Bytes>>>;

/// The calls that have failed, each with how often its process had made it before.
pub type Tried = Arc<Mutex<Vec<(Call, usize)>>>;

#[derive(Default)]
struct State {
    calls: Vec<Call>,
    fired: Option<Call>,
    is_crashed: bool,
}

/// All calls of one operator process.
pub struct Wire {
    client: Client,
    nodes: Arc<Nodes>,
    answers: Answers,
    /// The number of the call at which the fault happens, counted from 1.
    armed: Option<(usize, Fault)>,
    /// The fault that happens instead at the first call that has not been tried.
    stumbling: Option<(Fault, Tried)>,
    /// Whether reading the Secret with the keys has no number.
    spares_keys: bool,
    state: Mutex<State>,
    crash: Notify,
}

impl Wire {
    /// A wire that connects an operator with `client` and `nodes`.
    pub fn new(client: Client, nodes: Arc<Nodes>, answers: Answers, armed: Option<(usize, Fault)>) -> Wire {
        Wire {
            client,
            nodes,
            answers,
            armed,
            stumbling: None,
            spares_keys: false,
            state: Mutex::default(),
            crash: Notify::new(),
        }
    }

    /// The same wire, but `fault` happens at the first call that is not among those `tried`, and joins them.
    pub fn stumbling(self, fault: Fault, tried: &Tried) -> Wire {
        Wire { stumbling: Some((fault, Arc::clone(tried))), ..self }
    }

    /// The same wire, but reading the keys has no number, and so never fails. A pass goes on after that fault, and
    /// would make its writes before their turn to fail has come.
    pub fn sparing_keys(self) -> Wire {
        Wire { spares_keys: true, ..self }
    }

    /// The client for the operator.
    pub fn client(self: &Arc<Wire>) -> Client {
        Client::new(Port(Arc::clone(self)), "default")
    }

    /// All calls so far.
    pub fn calls(&self) -> Vec<Call> {
        self.state.lock().unwrap().calls.clone()
    }

    /// The calls that write, without the first `first` calls.
    pub fn writes(&self, first: usize) -> Vec<Call> {
        self.calls().into_iter().skip(first).filter(Call::is_write).collect()
    }

    /// The call at which the fault happened, if it did.
    pub fn fired(&self) -> Option<Call> {
        self.state.lock().unwrap().fired.clone()
    }

    /// The fault that is to happen.
    pub fn fault(&self) -> Option<Fault> {
        self.armed.map(|(_, fault)| fault).or(self.stumbling.as_ref().map(|(fault, _)| *fault))
    }

    /// Returns when the operator has crashed.
    pub async fn crashed(&self) {
        loop {
            let notified = self.crash.notified();
            if self.state.lock().unwrap().is_crashed {
                return;
            }
            notified.await;
        }
    }

    fn crash(&self) {
        self.state.lock().unwrap().is_crashed = true;
        self.crash.notify_waiters();
    }

    /// Gives a call its number, and returns the fault that happens at it. `None`: the operator has
    /// crashed.
    fn enter(&self, verb: &str, path: &str) -> Option<Option<Fault>> {
        let mut state = self.state.lock().unwrap();
        if state.is_crashed {
            return None;
        }
        let call = Call { verb: verb.to_owned(), path: path.to_owned() };
        state.calls.push(call.clone());
        let has_number = |call: &Call| !(self.spares_keys && call.verb == "GET" && call.path.ends_with("-keys"));
        let number = has_number(&call).then(|| state.calls.iter().filter(|made| has_number(made)).count());
        let mut fault = self.armed.and_then(|(at, fault)| (Some(at) == number).then_some(fault));
        if let Some((next, tried)) = self.stumbling.as_ref().filter(|_| state.fired.is_none()) {
            let this = (call.clone(), state.calls.iter().filter(|made| **made == call).count() - 1);
            let mut tried = tried.lock().unwrap();
            fault = (!tried.contains(&this)).then_some(*next);
            tried.extend(fault.map(|_| this));
        }
        if fault.is_some() {
            state.fired = Some(call);
        }
        Some(fault)
    }

    async fn carry(&self, request: Request<Body>) -> Result<Response<Body>, StdError> {
        let (verb, path) = (request.method().to_string(), request.uri().path().to_owned());
        let url = request.uri().to_string();
        let Some(fault) = self.enter(&verb, &path) else { return pending().await };
        match fault {
            Some(Fault::CrashBefore) => {
                self.crash();
                pending().await
            }
            Some(Fault::Refusal(code)) => Ok(refusal(code)),
            Some(Fault::Reset) => Err(Box::new(std::io::Error::from(std::io::ErrorKind::ConnectionReset))),
            Some(Fault::Hang) => pending().await,
            Some(Fault::Stale) if request.method() == Method::GET => {
                let oldest = self.answers.lock().unwrap().get(&url).cloned();
                match oldest {
                    Some(answer) => Ok(Response::new(Body::from(answer))),
                    None => self.send(request, &url).await,
                }
            }
            Some(Fault::CrashAfter) => {
                let _ = self.send(request, &url).await;
                self.crash();
                pending().await
            }
            _ => self.send(request, &url).await,
        }
    }

    async fn send(&self, request: Request<Body>, url: &str) -> Result<Response<Body>, StdError> {
        if request.uri().query().is_some_and(|query| query.contains("watch=")) {
            return Ok(self.client.send(request).await?);
        }
        let (parts, body) = request.into_parts();
        let body = body.collect_bytes().await?;
        self.nodes.judge(&parts.method, &parts.uri, &body);
        let is_read = parts.method == Method::GET;
        let answer = self.client.send(Request::from_parts(parts, Body::from(body.to_vec()))).await?;
        let (parts, body) = answer.into_parts();
        let body = body.collect_bytes().await?;
        if is_read && parts.status.is_success() {
            self.answers.lock().unwrap().entry(url.to_owned()).or_insert_with(|| body.clone());
        }
        Ok(Response::from_parts(parts, Body::from(body.to_vec())))
    }
}

#[tonic::async_trait]
impl Network for Wire {
    async fn ask<T>(&self, question: &str, address: &str, answer: impl FnOnce() -> Answer<T> + Send) -> Answer<T> {
        let words = format!("{question} {address}");
        let Some(fault) = self.enter("ADMIN", &words) else { return pending().await };
        match fault {
            Some(Fault::CrashBefore) => self.crash(),
            Some(Fault::CrashAfter) => {
                let _ = answer();
                self.crash();
            }
            Some(Fault::Refusal(_) | Fault::Reset | Fault::Hang) => {
                return Err(NodeError(format!("{address}: the connection broke")));
            }
            Some(Fault::Stale) | None => return answer(),
        }
        pending().await
    }

    fn admit(&self, address: &str, speaker: &Speaker, tokens: &[String]) -> Answer<Option<usize>> {
        self.nodes.admit(address, speaker, tokens)
    }

    fn at<T>(&self, address: &str, act: impl FnOnce(&mut NodeModel, &str) -> Answer<T>) -> Answer<T> {
        self.nodes.at(address, act)
    }

    fn now_ms(&self) -> u64 {
        now_ms()
    }
}

fn refusal(code: u16) -> Response<Body> {
    let status: Value = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "code": code,
        "message": format!("injected {code}"), "reason": "Injected",
    });
    let response =
        Response::builder().status(code).header("content-type", "application/json").header("retry-after", "1");
    response.body(Body::from(status.to_string().into_bytes())).unwrap()
}

/// Makes the wire usable as the service of a `kube::Client`.
#[derive(Clone)]
struct Port(Arc<Wire>);

impl Service<Request<Body>> for Port {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, StdError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let wire = Arc::clone(&self.0);
        Box::pin(async move { wire.carry(request).await })
    }
}
