//! The admin ports of the nodes, which the operator reaches through the network of a suite.

use std::sync::Arc;

use driftkv_operator::controller::nodes::{FaultsError, NodeAdmin, NodeError, Speaker};
use driftkv_proto::v1::{
    BootstrapReply, BootstrapRequest, DrainRequest, EditLayoutReply, EditLayoutRequest, FaultStatus, HoldRequest,
    Layout, LeadRequest, MeetRequest, RestoreRequest, StatusReply,
};

use super::{Answer, NodeModel, Process};

/// What lies between the operator and the nodes.
#[tonic::async_trait]
pub trait Network: Send + Sync + 'static {
    /// Carries one call, which may fail before or after `answer` has run.
    async fn ask<T>(&self, question: &str, address: &str, answer: impl FnOnce() -> Answer<T> + Send) -> Answer<T>;
    /// Connects as `speaker` would. Returns the index of the first of `tokens` that the node accepts.
    fn admit(&self, address: &str, speaker: &Speaker, tokens: &[String]) -> Answer<Option<usize>>;
    /// Runs `act` with the nodes and the name of the pod at `address`.
    fn at<T>(&self, address: &str, act: impl FnOnce(&mut NodeModel, &str) -> Answer<T>) -> Answer<T>;
    fn now_ms(&self) -> u64;
}

pub struct Admin<N>(pub Arc<N>, pub Speaker);

impl<N: Network> Admin<N> {
    /// Asks a node, if it lets the speaker in.
    async fn ask<T>(
        &self,
        question: &str,
        address: &str,
        act: impl FnOnce(&mut NodeModel, &str) -> Answer<T> + Send,
    ) -> Answer<T> {
        let Admin(network, speaker) = self;
        let answer = || {
            let age = network.admit(address, speaker, speaker.tokens.all())?;
            speaker.note_accepted(age.ok_or_else(|| NodeError(format!("{address}: the token is refused")))?);
            network.at(address, act)
        };
        network.ask(question, address, answer).await
    }

    async fn ask_about_faults(
        &self,
        address: &str,
        act: impl FnOnce(&mut Process) + Send,
    ) -> Result<FaultStatus, FaultsError> {
        assert_eq!(self.0.at(address, |nodes, _| Ok(nodes.has_experiment)), Ok(true), "nobody asked for an experiment");
        let now_ms = self.0.now_ms();
        let answer = self.ask("faults", address, |nodes, pod| {
            act(nodes.processes.get_mut(pod).unwrap());
            Ok(nodes.processes[pod].faults(now_ms))
        });
        answer.await.map_err(|error| FaultsError::Silent(error.0))
    }
}

#[tonic::async_trait]
impl<N: Network> NodeAdmin for Admin<N> {
    fn spoken_to_by(&self, speaker: &Speaker) -> Arc<dyn NodeAdmin> {
        Arc::new(Admin(Arc::clone(&self.0), speaker.clone()))
    }

    async fn status(&self, address: &str) -> Answer<StatusReply> {
        self.ask("status", address, |nodes, pod| Ok(nodes.status(pod))).await
    }

    async fn refuses(&self, address: &str, token: &str) -> bool {
        self.0.ask("refuses", address, || self.0.admit(address, &self.1, &[token.to_owned()])).await == Ok(None)
    }

    async fn layout(&self, address: &str) -> Answer<Layout> {
        self.ask("layout", address, |nodes, pod| Ok(nodes.layout(pod))).await
    }

    async fn bootstrap(&self, address: &str, request: BootstrapRequest) -> Answer<BootstrapReply> {
        self.ask("bootstrap", address, |nodes, pod| nodes.bootstrap(pod, request)).await
    }

    async fn edit_layout(&self, address: &str, request: EditLayoutRequest) -> Answer<EditLayoutReply> {
        self.ask("edit_layout", address, |nodes, pod| nodes.edit_layout(pod, &request)).await
    }

    async fn start_anew(&self, address: &str, incarnation: u64) -> Answer<()> {
        self.ask("start_anew", address, |nodes, pod| nodes.start_anew(pod, incarnation)).await
    }

    async fn hold(&self, address: &str, request: HoldRequest) -> Answer<()> {
        let now_ms = self.0.now_ms();
        self.ask("hold", address, |nodes, pod| nodes.hold(pod, request, now_ms)).await
    }

    async fn restore(&self, address: &str, request: RestoreRequest) -> Answer<()> {
        self.ask("restore", address, |nodes, pod| nodes.restore(pod, &request)).await
    }

    async fn lead(&self, _: &str, _: LeadRequest) -> Answer<EditLayoutReply> {
        panic!("no cluster here has a leader")
    }

    async fn meet(&self, _: &str, _: MeetRequest) -> Answer<()> {
        panic!("no cluster here has moved")
    }

    async fn drain(&self, _: &str, _: DrainRequest) -> Answer<()> {
        panic!("no node is cut off where the operator runs its watches")
    }

    async fn faults(&self, address: &str) -> Result<FaultStatus, FaultsError> {
        self.ask_about_faults(address, |_| {}).await
    }

    async fn apply_faults(&self, address: &str, text: &str, left_ms: u64) -> Result<FaultStatus, FaultsError> {
        let until_ms = self.0.now_ms() + left_ms;
        self.ask_about_faults(address, |process| process.inject(text, until_ms)).await
    }

    async fn clear_faults(&self, address: &str, id: &str) -> Result<(), FaultsError> {
        self.ask_about_faults(address, |process| process.clear(id)).await.map(drop)
    }
}
