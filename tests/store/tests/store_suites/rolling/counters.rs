//! Redis clients that each increment a counter, and fail the test at any error and at any count that is not the next.
//! They behave as behind a Service: a new connection goes to a node that is ready, and an open one stays until its node
//! closes it. A node that stops answers all that it has run, so a command without an answer is sent again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use driftkv_harness::cluster::{Cluster, eventually};
use driftkv_harness::resp::{Connection, Reply};
use driftkv_harness::workload::{Progress, Workload};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::secured::redis::open_tls;

/// After so many increments a client goes to the next node, so that nodes of both releases serve each key.
const INCREMENTS_PER_CONNECTION: usize = 5;
const NODES: usize = 3;

/// What a user needs to connect.
#[derive(Clone)]
pub struct Login {
    pub ca_pem: String,
    pub token: String,
}

/// A load that is running. It has one client for each node.
pub struct Counters {
    state: Arc<State>,
    clients: Workload,
}

struct State {
    login: Login,
    addresses: [String; NODES],
    is_unready: [AtomicBool; NODES],
    keys: [String; NODES],
    counts: [AtomicUsize; NODES],
}

impl Login {
    /// Errors: the node has closed its port or the connection.
    pub async fn open(
        &self,
        address: &str,
    ) -> std::io::Result<Connection<impl AsyncRead + AsyncWrite + Unpin + use<>>> {
        let mut connection = open_tls(&self.ca_pem, address).await?;
        assert_eq!(connection.try_call(&["AUTH", &self.token]).await?.to_string(), "OK");
        Ok(connection)
    }
}

impl Counters {
    /// Starts clients whose keys begin with `prefix`.
    pub fn start(cluster: &Cluster, login: Login, prefix: &str) -> Counters {
        let state = Arc::new(State {
            login,
            addresses: std::array::from_fn(|node| cluster.redis_address(node)),
            is_unready: Default::default(),
            keys: std::array::from_fn(|client| format!("{prefix}-{client}")),
            counts: Default::default(),
        });
        Counters { clients: Workload::start(NODES, |client, progress| count(state.clone(), client, progress)), state }
    }

    /// Says whether a node gets new connections.
    pub fn set_ready(&self, node: usize, is_ready: bool) {
        self.state.is_unready[node].store(!is_ready, Relaxed);
    }

    /// Waits until each client has counted at each ready node once more.
    pub async fn visit_all_nodes(&self) {
        let before = self.state.counts.each_ref().map(|count| count.load(Relaxed));
        for (count, before) in self.state.counts.iter().zip(before) {
            eventually("the counters go on", async || {
                self.clients.assert_running();
                (count.load(Relaxed) > before + NODES * INCREMENTS_PER_CONNECTION).then_some(())
            })
            .await;
        }
    }

    /// Ends the load, and returns each key with its count.
    pub async fn finish(self) -> Vec<(String, usize)> {
        self.clients.finish().await;
        self.state.keys.iter().cloned().zip(self.state.counts.iter().map(|count| count.load(Relaxed))).collect()
    }
}

async fn count(state: Arc<State>, client: usize, progress: Progress) {
    for node in (client..).map(|turn| turn % NODES).take_while(|_| progress.is_running()) {
        let is_ready = || !state.is_unready[node].load(Relaxed);
        if is_ready()
            && let Err(error) = count_at(&state, client, node).await
        {
            assert!(!is_ready(), "n{node} is ready, and has ended a connection: {error}");
        }
    }
}

async fn count_at(state: &State, client: usize, node: usize) -> std::io::Result<()> {
    let (key, mut connection) = (&state.keys[client], state.login.open(&state.addresses[node]).await?);
    for _ in 0..INCREMENTS_PER_CONNECTION {
        let reply = connection.try_call(&["INCR", key]).await?;
        let count = state.counts[client].fetch_add(1, Relaxed) + 1;
        assert_eq!(reply, Reply::Integer(count as i64), "INCR {key} at n{node}");
        assert_eq!(connection.try_call(&["GET", key]).await?.to_string(), count.to_string(), "GET {key} at n{node}");
    }
    Ok(())
}
