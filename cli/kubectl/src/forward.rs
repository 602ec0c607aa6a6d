//! Makes the nodes' ports reachable from this machine: each connection to a local port is carried
//! through the API server to the pod.
//! These are real local ports, so that everything that takes `HOST:PORT` can reach a pod like any
//! other node.
//! Invariants: the ports listen on 127.0.0.1 only, and only while [`Forwards`] lives. A port has at
//! most `CONNECTIONS_MAX` connections at a time; further ones wait.
//! Not here: which pods (`cluster`), what they are asked.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use driftkv_admin::AdminEndpoint;
use driftkv_client::Connector;
use driftkv_commands::endpoints::Endpoints;
use driftkv_commands::error::{Exit, Failure};
use driftkv_proto::{ADMIN_PORT, CLIENT_PORT};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt};
use tokio::io::{copy, split};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::site::{NOT_ALLOWED, RIGHTS, Site, call};

/// How many connections one port carries at a time.
const CONNECTIONS_MAX: usize = 16;
/// How long a port rests after a failure, such as a lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// The local addresses of one node.
#[derive(Debug)]
struct Node {
    name: String,
    client: String,
    admin: String,
    /// Dropping it closes both ports.
    _tasks: JoinSet<()>,
}

/// For each pod, why its last failed connection failed.
type Troubles = Arc<Mutex<Vec<(String, String)>>>;

/// Open port-forwards. Dropping this value closes them.
pub struct Forwards {
    connector: Connector,
    nodes: Vec<Node>,
    troubles: Troubles,
}

impl Forwards {
    /// Opens local ports for `pods`. The API server is not asked before somebody connects.
    pub async fn open(site: &Site, pods: &[Pod], connector: Connector) -> Result<Forwards, Failure> {
        let mut forwards = Forwards { connector, nodes: Vec::new(), troubles: Troubles::default() };
        forwards.keep_to(site, &pods.iter().map(ResourceExt::name_any).collect::<Vec<_>>()).await?;
        Ok(forwards)
    }

    /// Keeps local ports for exactly the pods of these names. Each connection finds its pod by name, so the ports
    /// stay valid when a pod is replaced.
    pub async fn keep_to(&mut self, site: &Site, pods: &[String]) -> Result<(), Failure> {
        let api: Api<Pod> = Api::namespaced(site.client.clone(), &site.namespace);
        self.nodes.retain(|node| pods.contains(&node.name));
        for pod in pods {
            if self.nodes.iter().all(|node| node.name != *pod) {
                let mut tasks = JoinSet::new();
                let client = self.listen(&mut tasks, &api, pod, CLIENT_PORT).await?;
                let admin = self.listen(&mut tasks, &api, pod, ADMIN_PORT).await?;
                self.nodes.push(Node { name: pod.clone(), client, admin, _tasks: tasks });
            }
        }
        Ok(())
    }

    /// Has the nodes reached by `connector` from now on.
    pub fn reach_with(&mut self, connector: Connector) {
        self.connector = connector;
    }

    async fn listen(&self, tasks: &mut JoinSet<()>, api: &Api<Pod>, pod: &str, port: u16) -> Result<String, Failure> {
        let wrong = |error: std::io::Error| Failure::failed(format!("cannot listen on 127.0.0.1: {error}"));
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.map_err(wrong)?;
        let address = listener.local_addr().map_err(wrong)?.to_string();
        let way = Way { api: api.clone(), pod: pod.to_owned(), port, troubles: Arc::clone(&self.troubles) };
        tasks.spawn(serve(listener, way));
        Ok(address)
    }

    /// The local addresses of the client and admin ports.
    pub fn endpoints(&self) -> Endpoints {
        let admin = |node: &Node| AdminEndpoint::new(&self.connector, &node.name, &node.admin);
        let (client, admin) = self.nodes.iter().map(|node| (node.client.clone(), admin(node))).unzip();
        Endpoints { connector: self.connector.clone(), client, admin, file: None, data: None }
    }

    /// Why connections to pods failed, one line per pod.
    pub fn troubles(&self) -> Vec<String> {
        let troubles = self.troubles.lock().unwrap_or_else(PoisonError::into_inner);
        troubles.iter().map(|(pod, why)| format!("{pod}: {why}")).collect()
    }

    /// Adds the reasons to a failure that comes from connections that failed here.
    pub fn explain<T>(&self, outcome: Result<T, Failure>) -> Result<T, Failure> {
        let troubles = self.troubles();
        match outcome {
            Err(failure) if failure.exit == Exit::Unavailable && !troubles.is_empty() => {
                let failure =
                    Failure { message: format!("{}\n  {}", failure.message, troubles.join("\n  ")), ..failure };
                let is_forbidden = troubles.iter().all(|trouble| trouble.contains(NOT_ALLOWED));
                Err(if is_forbidden { Failure { exit: Exit::Failed, ..failure.hint(RIGHTS) } } else { failure })
            }
            outcome => outcome,
        }
    }
}

/// The way from a local port to a port of a pod.
#[derive(Clone)]
struct Way {
    api: Api<Pod>,
    pod: String,
    port: u16,
    troubles: Troubles,
}

async fn serve(listener: TcpListener, way: Way) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, _)) => drop(connections.spawn(carry(stream, way.clone()))),
                Err(error) => {
                    note(&way, format!("cannot accept: {error}"));
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Carries bytes both ways until either side has ended. After that, nobody waits for the other
/// side.
async fn carry(local: TcpStream, way: Way) {
    let what = format!("port-forward to {}", way.port);
    let mut forwarder = match call(&what, way.api.portforward(&way.pod, &[way.port])).await {
        Ok(forwarder) => forwarder,
        Err(failure) => return note(&way, failure.message),
    };
    let (Some(remote), Some(error)) = (forwarder.take_stream(way.port), forwarder.take_error(way.port)) else {
        return note(&way, format!("{what}: the API server gave no stream"));
    };
    let ((mut from_local, mut to_local), (mut from_pod, mut to_pod)) = (split(local), split(remote));
    tokio::select! {
        // The pod's port cannot be used: nobody listens there, or the machine is unreachable.
        Some(why) = error => note(&way, format!("{what}: {}", why.trim())),
        _ = copy(&mut from_local, &mut to_pod) => {}
        _ = copy(&mut from_pod, &mut to_local) => {}
    }
    forwarder.abort();
}

fn note(way: &Way, why: String) {
    let mut troubles = way.troubles.lock().unwrap_or_else(PoisonError::into_inner);
    let why = driftkv_commands::style::one_line(&why);
    match troubles.iter_mut().find(|(pod, _)| *pod == way.pod) {
        Some((_, last)) => *last = why,
        None => troubles.push((way.pod.clone(), why)),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{Arc, Forwards, Mutex};
    use driftkv_commands::error::{Exit, Failure};

    fn explained(troubles: &[(&str, &str)]) -> Failure {
        let troubles = troubles.iter().map(|(pod, why)| ((*pod).to_owned(), (*why).to_owned())).collect();
        let forwards =
            Forwards { connector: Default::default(), nodes: Vec::new(), troubles: Arc::new(Mutex::new(troubles)) };
        forwards.explain::<()>(Err(Failure::unavailable("no answer").hint("Is it up?"))).unwrap_err()
    }

    #[test]
    fn what_may_not_be_done_is_no_outage_unless_some_node_is_away_too() {
        let forbidden = ("demo-0", "port-forward to 7400: not allowed: get pods/portforward");
        let failure = explained(&[forbidden]);
        assert_eq!((failure.exit, failure.message.lines().count()), (Exit::Failed, 2));
        assert!(failure.hint.contains("docs/kubectl.md"), "{}", failure.hint);
        let failure = explained(&[forbidden, ("demo-1", "port-forward to 7400: connection refused")]);
        assert_eq!((failure.exit, failure.hint.as_str()), (Exit::Unavailable, "Is it up?"));
        assert_eq!(explained(&[]).message, "no answer");
    }
}
