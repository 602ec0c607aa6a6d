//! A load balancer before the client ports of a cluster. Each connection goes to the next node that takes it.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use tokio::io::{self, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::cluster::{Cluster, free_address};

/// The name of a bucket that no test shares. The balancer notices it in clear text.
pub const PRIVATE: &str = "private";

/// Dropping it ends all its connections.
pub struct Balancer {
    pub address: SocketAddr,
    state: Arc<State>,
    _task: JoinSet<()>,
}

#[derive(Default)]
struct State {
    nodes: Mutex<Vec<SocketAddr>>,
    is_cut: watch::Sender<bool>,
    bytes: AtomicU64,
    has_leaked: AtomicBool,
}

impl Balancer {
    pub async fn start(cluster: &Cluster) -> Balancer {
        let (address, state, mut task) = (free_address(), Arc::<State>::default(), JoinSet::new());
        task.spawn(accept(TcpListener::bind(address).await.expect("a free port"), Arc::clone(&state)));
        let balancer = Balancer { address, state, _task: task };
        balancer.follow(cluster);
        balancer
    }

    pub fn follow(&self, cluster: &Cluster) {
        *self.state.nodes.lock().expect("no holder panics") = cluster.nodes.iter().map(|node| node.client).collect();
    }

    pub fn set_cut(&self, is_cut: bool) {
        self.state.is_cut.send_replace(is_cut);
    }

    pub fn bytes(&self) -> u64 {
        self.state.bytes.load(Relaxed)
    }

    pub fn has_leaked(&self) -> bool {
        self.state.has_leaked.load(Relaxed)
    }
}

async fn accept(listener: TcpListener, state: Arc<State>) {
    let mut connections = JoinSet::new();
    for turn in 0.. {
        let Ok((caller, _)) = listener.accept().await else { continue };
        while connections.try_join_next().is_some() {}
        connections.spawn(relay(caller, turn, Arc::clone(&state)));
    }
}

async fn relay(mut caller: TcpStream, turn: usize, state: Arc<State>) -> io::Result<()> {
    let (mut nodes, mut is_cut) = (state.nodes.lock().expect("no holder panics").clone(), state.is_cut.subscribe());
    let first = turn % nodes.len();
    nodes.rotate_left(first);
    let mut node = TcpStream::connect(&nodes[..]).await?;
    caller.set_nodelay(true).and(node.set_nodelay(true))?;
    let ((from_caller, to_caller), (from_node, to_node)) = (caller.split(), node.split());
    tokio::select! {
        biased;
        _ = is_cut.wait_for(|is_cut| *is_cut) => Ok(()),
        ended = copy(from_caller, to_node, &state) => ended,
        ended = copy(from_node, to_caller, &state) => ended,
    }
}

async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, state: &State) -> io::Result<()> {
    let mut buffer = vec![0; 64 << 10];
    loop {
        let count = from.read(&mut buffer).await?;
        if count == 0 {
            return Ok(());
        }
        state.bytes.fetch_add(count as u64, Relaxed);
        state.has_leaked.fetch_or(String::from_utf8_lossy(&buffer[..count]).contains(PRIVATE), Relaxed);
        to.write_all(&buffer[..count]).await?;
    }
}
