//! Speaks with the admin ports of nodes.
//! Invariants:
//! - Every question has a deadline.
//! - A call that changes a node carries the term of the lease. A node that knows a newer term
//!   refuses.
//!
//! Not here: what follows from the answers (`plan`), whether the right node answered (`observe`),
//! and where tokens come from (`token`).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use driftkv_admin::{AdminEndpoint, Error, ask_within};
use driftkv_client::{AdminAs, Caller, Connector, Credentials, TERM_METADATA};
use driftkv_proto::v1::{
    ApplyFaultsRequest, BootstrapReply, BootstrapRequest, ClearFaultsRequest, DrainRequest, EditLayoutReply,
    EditLayoutRequest, FaultStatus, GetFaultsRequest, GetLayoutRequest, HoldRequest, Layout, LeadRequest, MeetRequest,
    RestoreRequest, StartAnewRequest, StatusReply, StatusRequest,
};
use tonic::{Code, Response, Status};

use super::terms::ClusterTerm;
use super::token::Tokens;

/// How long a node may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// Why a node did not answer as expected, as a sentence.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NodeError(pub String);

/// Why a node did not do what an experiment asks for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FaultsError {
    /// The node did not answer, or does not accept our token. Asking again may help.
    #[error("{0}")]
    Silent(String),
    /// The node refuses this request.
    #[error("{0}")]
    Refused(String),
    /// The node knows an operator with a newer lease.
    #[error("{0}")]
    Fenced(String),
}

/// How nodes that speak TLS are reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trust {
    /// The CAs of the cluster, as PEM.
    pub ca: String,
    /// Whether a node without TLS is asked in clear text.
    pub may_fall_back: bool,
}

/// The tokens and the term with which nodes are asked. Clones share what they learn.
#[derive(Clone, Debug, Default)]
pub struct Speaker {
    /// The tokens to try, one after another.
    pub tokens: Tokens,
    /// The term for this cluster.
    pub term: ClusterTerm,
    /// `None`: nodes are asked in clear text.
    pub trust: Option<Trust>,
    needed_older: Arc<AtomicBool>,
}

impl Speaker {
    /// Asks nodes with these tokens, in this term.
    pub fn new(tokens: Tokens, term: ClusterTerm) -> Speaker {
        Speaker { tokens, term, trust: None, needed_older: Arc::default() }
    }

    /// The same speaker, for a cluster that may speak TLS.
    pub fn trusting(self, trust: Option<Trust>) -> Speaker {
        Speaker { trust, ..self }
    }

    /// Records which of the tokens a node has accepted. The newest one has the age 0.
    pub fn note_accepted(&self, age: usize) {
        self.needed_older.fetch_or(age > 0, Ordering::Relaxed);
    }

    /// Whether any node accepted only a token that is not the newest.
    pub fn needed_older(&self) -> bool {
        self.needed_older.load(Ordering::Relaxed)
    }

    /// One caller for each token, or one without a token if there is none.
    fn callers(&self) -> Vec<Caller> {
        let known: Vec<Caller> = self.tokens.all().iter().filter_map(|token| Caller::with_token(token).ok()).collect();
        if known.is_empty() { vec![Caller::default()] } else { known }
    }
}

/// The admin ports of nodes. Tests replace them with nodes of their own.
#[tonic::async_trait]
pub trait NodeAdmin: Send + Sync {
    /// The same nodes, asked with the tokens and the term of `speaker`.
    fn spoken_to_by(&self, speaker: &Speaker) -> Arc<dyn NodeAdmin>;
    /// The status of the node at `address` (`host:port`).
    async fn status(&self, address: &str) -> Result<StatusReply, NodeError>;
    /// Whether the node answers that it does not accept this admin token.
    async fn refuses(&self, address: &str, token: &str) -> bool;
    /// The layout that the node holds, with version 0 if it has none.
    async fn layout(&self, address: &str) -> Result<Layout, NodeError>;
    /// Gives the node its first layout. Sending the same layout again is harmless.
    async fn bootstrap(&self, address: &str, request: BootstrapRequest) -> Result<BootstrapReply, NodeError>;
    /// Has the members change their layout. Errors also if another change came first.
    async fn edit_layout(&self, address: &str, request: EditLayoutRequest) -> Result<EditLayoutReply, NodeError>;
    /// Has the members choose this node as their leader. Errors also if another change came first.
    async fn lead(&self, address: &str, request: LeadRequest) -> Result<EditLayoutReply, NodeError>;
    /// Has the retired node with this incarnation start again with an empty directory.
    async fn start_anew(&self, address: &str, incarnation: u64) -> Result<(), NodeError>;
    /// Tells the node where members have moved to. It refuses while their originals answer.
    async fn meet(&self, address: &str, request: MeetRequest) -> Result<(), NodeError>;
    /// Tells a node that is cut off whether others serve.
    async fn drain(&self, address: &str, request: DrainRequest) -> Result<(), NodeError>;
    /// Begins or ends the hold of a backup at this node.
    async fn hold(&self, address: &str, request: HoldRequest) -> Result<(), NodeError>;
    /// Makes a cluster of nodes that run on the copies of a backup. Sending it again is harmless.
    async fn restore(&self, address: &str, request: RestoreRequest) -> Result<(), NodeError>;
    /// The faults of the node. A paused node answers this, too.
    async fn faults(&self, address: &str) -> Result<FaultStatus, FaultsError>;
    /// Starts an experiment that has `left_ms` left. Sending the same id again is harmless.
    async fn apply_faults(&self, address: &str, text: &str, left_ms: u64) -> Result<FaultStatus, FaultsError>;
    /// Ends the experiment `id`. It is no error if the node does not know it.
    async fn clear_faults(&self, address: &str, id: &str) -> Result<(), FaultsError>;
}

/// The admin ports of real nodes, over gRPC.
#[derive(Clone, Debug)]
pub struct Grpc {
    connector: Connector,
    speaker: Speaker,
}

impl Grpc {
    /// Reaches nodes through `connector`. Its caller is replaced by that of a [`Speaker`].
    pub fn new(connector: Connector) -> Grpc {
        Grpc { connector, speaker: Speaker::default() }
    }

    fn endpoint(&self, address: &str, caller: Caller) -> Result<AdminEndpoint, Failure> {
        let mut connector = self.connector.clone().with_caller(caller);
        if let Some(Trust { ca, may_fall_back }) = &self.speaker.trust {
            let credentials =
                Credentials::new(ca, None).map_err(|error| Failure::bad(format!("{address}: {error}")))?;
            connector =
                connector.with_credentials(if *may_fall_back { credentials.or_clear_text() } else { credentials });
        }
        Ok(AdminEndpoint::new(&connector, address, address))
    }

    /// Asks with each known token, the newest first, until the node accepts one.
    async fn ask<T, F>(&self, address: &str, term: Option<u64>, ask: impl Fn(AdminAs) -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut refused = None;
        for (age, caller) in self.speaker.callers().into_iter().enumerate() {
            let node = self.endpoint(address, caller.in_term(term))?;
            let answer = match ask_within(&node, ANSWER_MAX, &ask).await {
                Ok(reply) => Ok(reply),
                Err(Error::Call { status, .. }) if status.code() == Code::Unauthenticated => {
                    refused = Some(status);
                    continue;
                }
                Err(Error::Call { status, .. }) => Err(self.failure(address, status)),
                Err(Error::Silent { limit, .. }) => {
                    return Err(Failure::bad(format!("{address}: no answer in {} s", limit.as_secs())));
                }
                Err(error) => return Err(Failure::bad(error.to_string())),
            };
            self.speaker.note_accepted(age);
            return answer;
        }
        Err(refused.map_or_else(
            || Failure::bad(format!("{address}: nothing was asked")),
            |status| self.failure(address, status),
        ))
    }

    fn failure(&self, address: &str, status: Status) -> Failure {
        let newest = status.metadata().get(TERM_METADATA).and_then(|term| term.to_str().ok()?.parse().ok());
        if let Some(newest) = newest {
            self.speaker.term.raise(newest);
        }
        Failure {
            message: format!("{address}: {}", status.message()),
            code: status.code(),
            is_fenced: newest.is_some(),
        }
    }
}

struct Failure {
    message: String,
    code: Code,
    is_fenced: bool,
}

impl Failure {
    fn bad(message: String) -> Failure {
        Failure { message, code: Code::Unavailable, is_fenced: false }
    }
}

impl From<Failure> for NodeError {
    fn from(failure: Failure) -> NodeError {
        NodeError(failure.message)
    }
}

impl From<Failure> for FaultsError {
    fn from(Failure { message, code, is_fenced }: Failure) -> FaultsError {
        match code {
            _ if is_fenced => FaultsError::Fenced(message),
            Code::InvalidArgument | Code::FailedPrecondition | Code::ResourceExhausted | Code::Unimplemented => {
                FaultsError::Refused(message)
            }
            _ => FaultsError::Silent(message),
        }
    }
}

#[tonic::async_trait]
impl NodeAdmin for Grpc {
    fn spoken_to_by(&self, speaker: &Speaker) -> Arc<dyn NodeAdmin> {
        Arc::new(Grpc { connector: self.connector.clone(), speaker: speaker.clone() })
    }

    async fn status(&self, address: &str) -> Result<StatusReply, NodeError> {
        Ok(self.ask(address, None, |mut admin| async move { admin.status(StatusRequest {}).await }).await?)
    }

    async fn refuses(&self, address: &str, token: &str) -> bool {
        let Ok(Ok(node)) = Caller::with_token(token).map(|caller| self.endpoint(address, caller)) else { return false };
        let ask = |mut admin: AdminAs| async move { admin.status(StatusRequest {}).await };
        let answer = ask_within(&node, ANSWER_MAX, &ask).await;
        matches!(answer, Err(Error::Call { status, .. }) if status.code() == Code::Unauthenticated)
    }

    async fn layout(&self, address: &str) -> Result<Layout, NodeError> {
        Ok(self.ask(address, None, |mut admin| async move { admin.get_layout(GetLayoutRequest {}).await }).await?)
    }

    async fn bootstrap(&self, address: &str, request: BootstrapRequest) -> Result<BootstrapReply, NodeError> {
        let ask = |mut admin: AdminAs| {
            let request = request.clone();
            async move { admin.bootstrap(request).await }
        };
        Ok(self.ask(address, self.speaker.term.get(), ask).await?)
    }

    async fn edit_layout(&self, address: &str, request: EditLayoutRequest) -> Result<EditLayoutReply, NodeError> {
        let ask = |mut admin: AdminAs| {
            let request = request.clone();
            async move { admin.edit_layout(request).await }
        };
        Ok(self.ask(address, self.speaker.term.get(), ask).await?)
    }

    async fn lead(&self, address: &str, request: LeadRequest) -> Result<EditLayoutReply, NodeError> {
        Ok(self.ask(address, self.speaker.term.get(), |mut admin| async move { admin.lead(request).await }).await?)
    }

    async fn start_anew(&self, address: &str, incarnation: u64) -> Result<(), NodeError> {
        let ask = |mut admin: AdminAs| async move { admin.start_anew(StartAnewRequest { incarnation }).await };
        Ok(self.ask(address, self.speaker.term.get(), ask).await.map(drop)?)
    }

    async fn meet(&self, address: &str, request: MeetRequest) -> Result<(), NodeError> {
        let ask = |mut admin: AdminAs| {
            let request = request.clone();
            async move { admin.meet(request).await }
        };
        Ok(self.ask(address, self.speaker.term.get(), ask).await.map(drop)?)
    }

    async fn drain(&self, address: &str, request: DrainRequest) -> Result<(), NodeError> {
        let ask = |mut admin: AdminAs| async move { admin.drain(request).await };
        Ok(self.ask(address, self.speaker.term.get(), ask).await.map(drop)?)
    }

    async fn hold(&self, address: &str, request: HoldRequest) -> Result<(), NodeError> {
        let ask = |mut admin: AdminAs| async move { admin.hold(request).await };
        Ok(self.ask(address, self.speaker.term.get(), ask).await.map(drop)?)
    }

    async fn restore(&self, address: &str, request: RestoreRequest) -> Result<(), NodeError> {
        let ask = |mut admin: AdminAs| {
            let request = request.clone();
            async move { admin.restore(request).await }
        };
        Ok(self.ask(address, self.speaker.term.get(), ask).await.map(drop)?)
    }

    async fn faults(&self, address: &str) -> Result<FaultStatus, FaultsError> {
        Ok(self.ask(address, None, |mut admin| async move { admin.get_faults(GetFaultsRequest {}).await }).await?)
    }

    async fn apply_faults(&self, address: &str, text: &str, left_ms: u64) -> Result<FaultStatus, FaultsError> {
        let ask = |mut admin: AdminAs| {
            let request = ApplyFaultsRequest { experiment: text.to_owned(), left_ms };
            async move { admin.apply_faults(request).await }
        };
        Ok(self.ask(address, self.speaker.term.get(), ask).await?)
    }

    async fn clear_faults(&self, address: &str, id: &str) -> Result<(), FaultsError> {
        let ask = |mut admin: AdminAs| {
            let request = ClearFaultsRequest { id: id.to_owned() };
            async move { admin.clear_faults(request).await }
        };
        match self.ask(address, self.speaker.term.get(), ask).await {
            Err(failure) if failure.code == Code::NotFound => Ok(()),
            answer => Ok(answer.map(drop)?),
        }
    }
}
