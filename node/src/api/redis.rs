//! The Redis API: RESP2 and RESP3 on a port of its own. See `docs/redis.md`.
//!
//! A command takes these steps:
//! 1. `connection` reads it with the `parser`.
//! 2. `session` checks it against the database. It answers those without a key (`server_commands`), and keeps a
//!    `MULTI` block until its end (`block`).
//! 3. A `batch` collects the commands that may overlap, as one transaction for each key.
//! 4. `store` hands each to the engine, and repeats what certainly had no effect. `keyspace` lists and renames.
//! 5. `errors` counts the refusals among the replies, and gives errors their codes.
//!
//! `pops` has those that wait for a key. `pubsub` has the commands for channels, whose messages go from listener to listener.
//!
//! Invariants: a write whose outcome is unknown is never repeated. No error begins with `TRYAGAIN` or `LOADING`, because
//! some clients then repeat a whole pipeline.
//! Not here: what a command does to its key, which core decides.

mod batch;
mod block;
mod connection;
mod errors;
mod info;
mod keyspace;
pub mod lua;
mod parser;
mod pops;
mod pubsub;
mod script_queue;
mod scripts;
mod server_commands;
mod session;
mod store;
mod writer;

use std::net::SocketAddr;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use driftkv_core::config::Mode;
use driftkv_core::redis::{Allowance, Database, Databases};
use tokio::net::TcpSocket;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio_stream::StreamExt;

pub use pubsub::PubSub;
pub use scripts::Scripts;
pub use server_commands::{SERVER_COMMANDS, ServerCommand};

use super::entry::KvApi;
use crate::config::Config;
use crate::connections;
use crate::peers::Identity;
use crate::security::PortKind;

const BACKLOG: u32 = 1_024;
/// How long the connections of a stopping node may take to finish what they have read.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(6);
/// For so long, a batch of several keys begins further ones. The rest of the time is for its replies.
const BATCH_GRACE: Duration = Duration::from_secs(4);

/// What all connections share.
struct RedisApi {
    kv: KvApi,
    databases: Databases,
    identity: Arc<Identity>,
    scripts: Scripts,
    pubsub: Arc<PubSub>,
    lines: pops::Lines,
    script_queues: script_queue::ScriptQueues,
    statistics: info::Statistics,
    /// Whether the errors that Valkey would not have given begin with other words than `ERR`.
    has_error_codes: bool,
    /// How long a command may take.
    timeout: Duration,
    reap_after: Duration,
    port: u16,
    began: Instant,
    stopping_since: OnceLock<Instant>,
    last_client_id: AtomicU64,
}

/// The port of the Redis API while it is served.
pub struct Listener {
    stopping: watch::Sender<bool>,
    task: JoinHandle<()>,
}

/// Takes the address. Connections are refused until [`Listener::start`] finds that the node serves, so that a
/// balancer sends them to another node.
pub fn bind(address: SocketAddr) -> std::io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

impl Listener {
    /// Serves at most `connections_max` clients on `socket`, for as long as the node serves.
    pub fn start(
        (socket, connections_max): (TcpSocket, usize),
        config: &Config,
        kv: KvApi,
        identity: Arc<Identity>,
        scripts: Scripts,
        pubsub: Arc<PubSub>,
    ) -> Listener {
        let api = Arc::new(RedisApi {
            kv,
            databases: config.redis.clone(),
            identity,
            scripts,
            pubsub,
            lines: Default::default(),
            script_queues: Default::default(),
            statistics: Default::default(),
            has_error_codes: config.redis_error_codes,
            timeout: Duration::from_millis(config.request_timeout_ms.into()),
            reap_after: Duration::from_millis(config.reap_after_ms),
            port: config.listen_redis.port(),
            began: Instant::now(),
            stopping_since: OnceLock::new(),
            last_client_id: AtomicU64::new(0),
        });
        for (database, allowance) in api.databases.iter().flat_map(|it| Allowance::ALL.map(|allowance| (it, allowance)))
        {
            if !api.allows(database, allowance) && allowance != Allowance::PerRegion {
                api.kv.handle.metrics().redis().expect_refusals(database.number, allowance);
            }
        }
        let stopping = watch::Sender::new(false);
        Listener { task: tokio::spawn(api.serve(socket, connections_max, stopping.subscribe())), stopping }
    }

    /// Closes the port, and each connection between two commands. The engine must still serve meanwhile.
    pub async fn drain(mut self) {
        self.stopping.send_replace(true);
        if tokio::time::timeout(DRAIN_TIMEOUT, &mut self.task).await.is_err() {
            self.task.abort();
        }
    }
}

impl RedisApi {
    async fn serve(self: Arc<Self>, socket: TcpSocket, connections_max: usize, mut stop: watch::Receiver<bool>) {
        let mut serving = self.kv.handle.serving();
        tokio::select! {
            is_serving = async { serving.wait_for(|serves| *serves).await.is_ok() } => if !is_serving { return },
            () = is_set(&mut stop) => return,
        }
        let listener = match socket.listen(BACKLOG) {
            Ok(listener) => listener,
            Err(error) => return tracing::error!(%error, port = self.port, "cannot listen for Redis clients"),
        };
        tracing::info!(port = self.port, "listening for Redis clients");
        let (security, clients) = (self.identity.security.clone(), self.kv.handle.clients().clone());
        let mut accepted = connections::accept(listener, connections_max, security, PortKind::Redis, clients);
        let (mut open, mut reconnects) = (JoinSet::new(), self.kv.handle.drain().reconnects());
        let mut closing = watch::Sender::new(false);
        loop {
            tokio::select! {
                Some(Ok(stream)) = accepted.next() => {
                    open.spawn(connection::serve(Arc::clone(&self), stream, closing.subscribe()));
                }
                Some(_) = open.join_next() => {}
                Ok(()) = reconnects.changed() => drop(std::mem::take(&mut closing).send_replace(true)),
                // A node that has left its cluster sends its clients away too.
                () = async { drop(serving.wait_for(|serves| !*serves).await) } => break,
                () = is_set(&mut stop) => break,
            }
        }
        drop(accepted);
        self.stopping_since.get_or_init(Instant::now);
        closing.send_replace(true);
        while open.join_next().await.is_some() {}
    }

    fn allows(&self, database: &Database, allowance: Allowance) -> bool {
        database.allow.contains(&allowance) || (self.kv.cluster.mode == Mode::Leader && allowance.is_given_by_leader())
    }
}

async fn is_set(flag: &mut watch::Receiver<bool>) {
    drop(flag.wait_for(|is_set| *is_set).await);
}
