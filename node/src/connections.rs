//! Accepts connections, as many as the limit on open files allows, and tells the others why they
//! are refused.
//! A connection takes a place when it is accepted, and the server gets it once it has finished the handshake.
//! Invariants: clients never take the files that the store and the streams of peers need. If the
//! system has no file left, accepting pauses and does not spin. A new connection must finish the handshake within
//! 10 seconds, or it is closed. It is closed at once if another connection needs its place. A
//! connection that has finished the handshake may stay idle. Under `Required`, it counts as silent until a call other
//! than health is accepted, and a port keeps at most 1,024 silent ones, which `probation` keeps small.
//! Not here: whose a connection is (`fairness`), what it may ask (`api`), and how dead connections are found, which is
//! HTTP/2's keepalive (`server`).

mod coalescer;
mod connection;
mod handshake;
mod probation;
mod wake_filter;
mod write_buffer;

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;

use crate::api::http_api;
use crate::fairness::Clients;
use crate::security::{PortKind, Security};
pub use connection::{ConnectInfo, Connection};
use handshake::{Handshaker, Newcomer};
pub(crate) use wake_filter::WakeFilter;

/// How many open files are kept for the listeners and the streams of peers and operators, besides those of the log.
const FILES_KEPT: u64 = 256;
/// The limit on open files that we assume if the system has none.
const FILES_UNLIMITED: u64 = 1 << 20;
/// How many connections peers may have, and how many operators may have. It is enough for both
/// streams of every node in the largest cluster.
pub const OTHERS_MAX: usize = 4_096;
/// How many new connections are remembered before those that have finished the handshake are removed from the
/// list. Under `Required`, no more than these stay.
const SILENT_FEW: usize = 1_024;
/// How many refused connections may still be open.
const REFUSED_MAX: usize = 128;
const REFUSED_TIMEOUT: Duration = Duration::from_secs(1);
/// How long accepting pauses after the system had no file left.
const REST: Duration = Duration::from_millis(50);
const KEEPALIVE_AFTER: Duration = Duration::from_secs(60);
const SWEEP_EVERY: Duration = Duration::from_secs(1);

/// Raises this process's limit on open files as far as the system allows. Returns how many clients
/// there is capacity for.
pub fn raise_file_limit() -> usize {
    let mut limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(FILES_UNLIMITED);
    if limit.current.is_some_and(|current| current < wanted) {
        limit.current = Some(wanted);
        if let Err(error) = setrlimit(Resource::Nofile, limit) {
            tracing::warn!(%error, wanted, "cannot raise the limit on open files");
        }
    }
    let files = getrlimit(Resource::Nofile).current.unwrap_or(FILES_UNLIMITED);
    usize::try_from(files.saturating_sub(FILES_KEPT + driftkv_log::open_files_max()).max(files / 4))
        .unwrap_or(usize::MAX)
        .clamp(16, Semaphore::MAX_PERMITS)
}

/// The connections that `listener` accepts, with at most `connections_max` open at a time. It stops
/// when the receiver is dropped.
pub fn accept(
    listener: TcpListener,
    connections_max: usize,
    security: Option<Security>,
    port: PortKind,
    clients: Clients,
) -> ReceiverStream<io::Result<Connection>> {
    if port == PortKind::Client {
        // Nobody knows whose a connection is before its first call, so some places stay free for newcomers.
        let spare = if security.is_some() { SILENT_FEW.min(connections_max / 4) } else { 0 };
        clients.limit(connections_max - spare);
    }
    let (to, accepted) = mpsc::channel(1);
    tokio::spawn(accept_all(listener, connections_max, Handshaker { security, port, clients, to }));
    ReceiverStream::new(accepted)
}

async fn accept_all(listener: TcpListener, connections_max: usize, handshaker: Handshaker) {
    let mut acceptor = Acceptor::new(connections_max, handshaker);
    let mut sweeps = tokio::time::interval(SWEEP_EVERY);
    sweeps.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let stream = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = sweeps.tick(), if acceptor.handshaker.port == PortKind::Client => {
                let Handshaker { security, clients, .. } = &acceptor.handshaker;
                clients.sweep(|remote| security.as_ref().is_some_and(|security| remote.is_revoked(security)));
                continue;
            }
            () = acceptor.handshaker.to.closed() => return,
        };
        match stream {
            Ok((stream, address)) => acceptor.admit(stream, address).await,
            Err(error) => {
                tracing::warn!(%error, "a connection could not be accepted");
                sleep(REST).await;
            }
        }
    }
}

/// Lets connections in while there is capacity.
struct Acceptor {
    connections_max: usize,
    permits: Arc<Semaphore>,
    refused: Arc<Semaphore>,
    silent: Silent,
    /// Whether a connection has been refused since there was capacity.
    is_full: bool,
    handshaker: Handshaker,
}

impl Acceptor {
    fn new(connections_max: usize, handshaker: Handshaker) -> Acceptor {
        let (permits, refused) = (Semaphore::new(connections_max), Semaphore::new(REFUSED_MAX));
        let (permits, refused) = (Arc::new(permits), Arc::new(refused));
        Acceptor { connections_max, permits, refused, silent: Silent::default(), is_full: false, handshaker }
    }

    async fn admit(&mut self, stream: TcpStream, address: SocketAddr) {
        // Without this, small answers wait until earlier ones are acknowledged. If it fails, the
        // first read shows it.
        let _ = stream.set_nodelay(true);
        if self.handshaker.port.is_for_users() {
            limit_unsent(&stream);
        }
        if self.handshaker.port == PortKind::Redis {
            // RESP has no pings, so only the system can find a client that is gone.
            let _ = socket2::SockRef::from(&stream)
                .set_tcp_keepalive(&socket2::TcpKeepalive::new().with_time(KEEPALIVE_AFTER));
        }
        if self.handshaker.security.as_ref().is_some_and(Security::is_required) {
            self.silent.keep_few().await;
        }
        match self.place().await {
            Some(permit) => {
                self.is_full = false;
                self.silent.push(Newcomer { stream, address, permit }, self.handshaker.clone());
            }
            None => self.refuse(stream),
        }
    }

    /// A free place, or else the place of the connection that has been silent for longest.
    async fn place(&mut self) -> Option<OwnedSemaphorePermit> {
        loop {
            if let Ok(permit) = Arc::clone(&self.permits).try_acquire_owned() {
                return Some(permit);
            }
            if !self.silent.close_oldest().await {
                return None;
            }
        }
    }

    fn refuse(&mut self, stream: TcpStream) {
        let connections_max = self.connections_max;
        if !self.is_full {
            tracing::warn!(connections_max, "no room for another connection; refusing until one closes");
        }
        self.is_full = true;
        self.handshaker.clients.refused();
        if let Ok(permit) = Arc::clone(&self.refused).try_acquire_owned() {
            tokio::spawn(refuse(
                stream,
                connections_max,
                self.handshaker.security.is_some(),
                self.handshaker.port,
                permit,
            ));
        }
    }
}

/// The connections that have not finished the handshake yet, the oldest first. Each of them has a place, so their
/// number is limited. The list may also have as many that have finished the handshake since it was last pruned.
struct Silent {
    waiting: VecDeque<(oneshot::Sender<()>, JoinHandle<()>)>,
    /// The length at which the list is pruned next.
    prune_at: usize,
}

impl Default for Silent {
    fn default() -> Silent {
        Silent { waiting: VecDeque::new(), prune_at: SILENT_FEW }
    }
}

impl Silent {
    /// Passes `newcomer` on to the server once it has finished the handshake.
    fn push(&mut self, newcomer: Newcomer, handshaker: Handshaker) {
        if self.waiting.len() >= self.prune_at {
            self.waiting.retain(|(_, task)| !task.is_finished());
            self.prune_at = SILENT_FEW.max(self.waiting.len().saturating_mul(2));
        }
        let (close, closed) = oneshot::channel();
        self.waiting.push_back((close, tokio::spawn(handshaker.hand_over(newcomer, closed))));
    }

    /// Makes room for one more among [`SILENT_FEW`].
    async fn keep_few(&mut self) {
        if self.waiting.len() >= SILENT_FEW {
            self.waiting.retain(|(_, task)| !task.is_finished());
        }
        while self.waiting.len() >= SILENT_FEW && self.close_oldest().await {}
    }

    /// Closes the oldest connection that is still silent. Returns false if there is none.
    async fn close_oldest(&mut self) -> bool {
        while let Some((close, task)) = self.waiting.pop_front() {
            if !task.is_finished() {
                drop(close);
                // Its place is free once the task has ended. That takes only a moment now.
                let _ = task.await;
                return true;
            }
        }
        false
    }
}

/// Linux wakes a writer only when a third of its buffer is free, and that has megabytes. A slow reader would then look
/// stalled.
#[cfg(target_os = "linux")]
fn limit_unsent(stream: &TcpStream) {
    let _ = socket2::SockRef::from(stream).set_tcp_notsent_lowat(128 << 10);
}

#[cfg(not(target_os = "linux"))]
fn limit_unsent(_: &TcpStream) {}

/// Tells a client why it is not served, with an HTTP/2 frame (RFC 9113, 6.8), a response of HTTP/1 or an error of
/// RESP. Then waits a moment so that the client can read it.
async fn refuse(
    mut stream: TcpStream,
    connections_max: usize,
    offers_tls: bool,
    port: PortKind,
    _permit: OwnedSemaphorePermit,
) {
    let message = format!(
        "no room: {connections_max} connections are open, as many as --connections-max and the limit on open files allow"
    );
    let refusal = async {
        if offers_tls && handshake::speaks_tls(&stream).await? {
            // Clear text would make the caller believe that this node is unsecured.
            return Ok(());
        }
        let is_http1 = port == PortKind::Client
            && matches!(timeout(REFUSED_TIMEOUT / 2, handshake::has_clear_preface(&stream)).await, Ok(Ok(false)));
        let refusal = match port {
            PortKind::Redis => format!("-ERR max number of clients reached: {message}\r\n").into_bytes(),
            _ if is_http1 => http_api::overloaded(&message),
            _ => go_away(&message),
        };
        stream.write_all(&refusal).await?;
        stream.shutdown().await?;
        // If a connection is closed with unread bytes, it is reset, and the client may lose the
        // message.
        let mut ignored = [0; 1_024];
        while stream.read(&mut ignored).await? > 0 {}
        io::Result::Ok(())
    };
    let _ = timeout(REFUSED_TIMEOUT, refusal).await;
}

/// An empty SETTINGS frame, then GOAWAY with ENHANCE_YOUR_CALM and `message` as debug data.
fn go_away(message: &str) -> Vec<u8> {
    const SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    const ENHANCE_YOUR_CALM: u32 = 11;
    let mut frames = SETTINGS.to_vec();
    let length = (message.len() as u32).saturating_add(8).to_be_bytes();
    frames.extend(length.iter().skip(1));
    frames.extend([7, 0, 0, 0, 0, 0]);
    frames.extend(0u32.to_be_bytes());
    frames.extend(ENHANCE_YOUR_CALM.to_be_bytes());
    frames.extend(message.as_bytes());
    frames
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use driftkv_core::config::ClusterConfig;
    use driftkv_proto::v1::GetRequest;
    use driftkv_proto::v1::kv_client::KvClient;
    use tonic::transport::{Endpoint, Server};
    use tonic::{Code, Status};

    use super::*;
    use crate::api::entry::KvApi;
    use crate::api::loopback::soon;
    use crate::driver::Handle;

    /// Serves `Kv` with capacity for `connections_max` connections and returns its address.
    async fn serve(connections_max: usize) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let kv = KvApi::new(Handle::new().0, ClusterConfig::default()).into_service();
        let connections = accept(listener, connections_max, None, PortKind::Client, Clients::default());
        tokio::spawn(Server::builder().serve_with_incoming(kv, connections));
        address
    }

    /// Opens a connection and asks on it. The answer is `InvalidArgument` if the connection is
    /// served.
    #[expect(clippy::disallowed_methods, reason = "the test must see whether the connection opens")]
    async fn ask(address: &str) -> (Option<KvClient<tonic::transport::Channel>>, Status) {
        let channel = match soon(Endpoint::new(format!("http://{address}")).unwrap().connect()).await {
            Ok(channel) => channel,
            Err(error) => return (None, Status::unavailable(format!("{error:?}"))),
        };
        let mut kv = KvClient::new(channel);
        let status = soon(kv.get(GetRequest { mode: 9, ..Default::default() })).await.unwrap_err();
        (Some(kv), status)
    }

    #[tokio::test]
    async fn a_client_too_many_is_told_why_and_served_when_another_has_gone() {
        let address = serve(2).await;
        let (first, second) = (ask(&address).await, ask(&address).await);
        assert_eq!((first.1.code(), second.1.code()), (Code::InvalidArgument, Code::InvalidArgument));
        let (_, refused) = ask(&address).await;
        assert!(format!("{refused:?}").contains("no room: 2 connections are open"), "{refused:?}");
        drop(first);
        let served = async {
            while ask(&address).await.1.code() != Code::InvalidArgument {
                sleep(Duration::from_millis(10)).await;
            }
        };
        soon(served).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_says_nothing_gives_its_place_back() {
        let address = serve(1).await;
        let mut silent = TcpStream::connect(&address).await.unwrap();
        let mut bytes = Vec::new();
        assert_eq!(soon(silent.read_to_end(&mut bytes)).await.unwrap(), 0, "closed without a word");
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_never_ends_its_preface_gives_its_place_back() {
        let address = serve(1).await;
        let mut slow = TcpStream::connect(&address).await.unwrap();
        slow.write_all(b"PRI * HT").await.unwrap();
        // It may be reset, because it is closed with unread bytes.
        let gone = soon(slow.read(&mut [0])).await;
        assert!(matches!(gone, Ok(0) | Err(_)), "{gone:?}");
    }

    #[tokio::test]
    async fn a_new_connection_takes_the_place_of_the_one_silent_for_longest() {
        let address = serve(3).await;
        let (_speaker, served) = ask(&address).await;
        assert_eq!(served.code(), Code::InvalidArgument);
        let mut oldest = TcpStream::connect(&address).await.unwrap();
        let mut younger = TcpStream::connect(&address).await.unwrap();
        let (_second, served) = ask(&address).await;
        assert_eq!(served.code(), Code::InvalidArgument, "{served:?}");
        assert_eq!(soon(oldest.read(&mut [0])).await.unwrap(), 0, "closed without a word");
        younger.write_all(handshake::PREFACE).await.unwrap();
        let (_third, refused) = ask(&address).await;
        assert!(format!("{refused:?}").contains("no room: 3 connections are open"), "{refused:?}");
    }
}
