//! Asks a node through its admin port, which `kubectl port-forward` makes reachable. So it works
//! without an operator.
//! Invariant: the port-forward ends with the probe.

use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, SystemTime};

use driftkv_proto::client::{Caller, Connector, Credentials, admin_as};
use driftkv_proto::v1::{ApplyFaultsRequest, FaultStatus, GetFaultsRequest};
use tonic::{Code, Status};

use crate::kube::kubectl;
use crate::site::TestCluster;

const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The admin port of one node.
pub struct Probe {
    forward: Child,
    /// kubectl prints a line for each connection, and would end if this pipe were closed.
    _lines: BufReader<ChildStdout>,
    pub address: String,
    token: String,
}

impl Probe {
    /// Opens the admin port of the node `ordinal`, with the token from the Secret.
    pub fn new(site: &TestCluster, ordinal: u32) -> Probe {
        Probe::of_port(site, ordinal, ":7402")
    }

    /// The same for another port, of which only the address is of use.
    pub fn of_port(site: &TestCluster, ordinal: u32, port: &str) -> Probe {
        let pod = format!("pod/{}-{ordinal}", site.cluster);
        let mut forward = Command::new("kubectl")
            .args(["port-forward", "-n", &site.namespace, &pod, port])
            .stdout(Stdio::piped())
            .spawn()
            .expect("kubectl port-forward");
        let mut line = String::new();
        let mut lines = BufReader::new(forward.stdout.take().unwrap());
        lines.read_line(&mut line).expect("a line of kubectl port-forward");
        let address = line.split_whitespace().find(|word| word.contains(':')).unwrap_or_default().to_owned();
        Probe { forward, _lines: lines, address, token: token(site) }
    }

    /// Tries to start the experiment `text` on the node, with this token.
    pub fn apply(&self, token: Option<&str>, text: &str) -> Result<FaultStatus, Status> {
        let request = ApplyFaultsRequest { experiment: text.to_owned(), left_ms: 0 };
        self.ask(token, async |mut admin| admin.apply_faults(request).await.map(tonic::Response::into_inner))
    }

    /// Asks the node for its faults, with this token.
    pub fn faults_as(&self, token: Option<&str>) -> Result<FaultStatus, Status> {
        self.ask(token, async |mut admin| admin.get_faults(GetFaultsRequest {}).await.map(tonic::Response::into_inner))
    }

    /// Whether the node of a secured cluster with this CA accepts an admin token.
    pub fn accepts(&self, ca: &str, token: &str) -> bool {
        let connector = Connector::default().with_credentials(Credentials::new(ca, Some(token)).unwrap());
        let ask = async { connector.admin(&self.address).unwrap().get_faults(GetFaultsRequest {}).await };
        let answer = tokio::runtime::Runtime::new().unwrap().block_on(ask);
        answer.inspect_err(|refusal| assert_eq!(refusal.code(), Code::Unauthenticated, "{refusal}")).is_ok()
    }

    /// The state of the experiment `id` on the node, and when it was read. Empty: the node does not
    /// know it.
    pub fn state(&self, id: &str) -> (String, SystemTime) {
        let faults = self.faults_as(Some(&self.token)).expect("the node answers whoever shows the token of the Secret");
        let found = faults.experiments.into_iter().find(|experiment| experiment.id == id);
        (found.map(|found| found.state).unwrap_or_default(), SystemTime::now())
    }

    fn ask<T>(
        &self,
        token: Option<&str>,
        ask: impl AsyncFnOnce(driftkv_proto::client::AdminAs) -> Result<T, Status>,
    ) -> Result<T, Status> {
        let caller = token.map(|token| Caller::with_token(token).expect("a token")).unwrap_or_default();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let admin = admin_as(&self.address, caller).expect("an address");
            tokio::time::timeout(ANSWER_MAX, ask(admin)).await.expect("an answer through the port-forward")
        })
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        let _ = self.forward.kill();
        let _ = self.forward.wait();
    }
}

/// The token in the Secret of the cluster.
pub fn token(site: &TestCluster) -> String {
    let secret = format!("{}-admin", site.cluster);
    let template = "go-template={{.data.token | base64decode}}";
    kubectl(&["get", "secret", &secret, "-n", &site.namespace, "-o", template]).trim().to_owned()
}
