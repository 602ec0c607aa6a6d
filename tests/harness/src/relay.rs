//! A TCP relay on loopback, which stands for the network between two programs. It can balance connections, count
//! bytes, and be slow, silent or cut.
//!
//! It has a thread of its own, so it goes on while its test blocks. Dropping it ends all its connections.
//! Not here: faults that depend on the meaning of a request (`proxy`).

use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Handle};
use tokio::sync::{Mutex, oneshot, watch};
use tokio::time::sleep;

use crate::ports::free_address;

const CHUNK_BYTES: usize = 16 << 10;
/// A slow link carries at least so many chunks a second, so that it never seems silent.
const CHUNKS_PER_SECOND: usize = 10;

/// One link, which any number of routes share.
pub struct Relay {
    link: Arc<Link>,
    runtime: Handle,
    _stop: oneshot::Sender<()>,
}

/// Whether bytes pass.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Flow {
    /// They do.
    #[default]
    Open,
    /// They wait. Connections stay open, and new ones are accepted.
    Frozen,
    /// All connections are closed, also new ones.
    Cut,
}

/// How slow the link is.
#[derive(Clone, Copy, Default)]
pub struct Speed {
    /// How long a new connection takes to reach its target.
    pub connect_time: Duration,
    /// The limit of each direction, for all connections together.
    pub bytes_per_second: Option<u32>,
}

/// What a filter sees.
pub enum Event<'a> {
    /// A caller has dialled this address.
    Connect(SocketAddr),
    /// Bytes of a caller.
    Request(&'a [u8]),
    /// Bytes of a target.
    Answer(&'a [u8]),
}

/// What a filter decides.
pub enum Action {
    /// The bytes or the connection go on.
    Pass,
    /// The bytes are lost, or the connection stays silent.
    Lose,
    /// The connection ends.
    Close,
}

struct Link {
    filter: Box<dyn Fn(Event) -> Action + Send + Sync>,
    routes: watch::Sender<BTreeMap<SocketAddr, Vec<SocketAddr>>>,
    flow: watch::Sender<Flow>,
    speed: watch::Sender<Speed>,
    silences: watch::Sender<()>,
    /// A connection holds its direction while its chunk passes, and the others follow in turn.
    directions: [Mutex<()>; 2],
    bytes: AtomicU64,
}

impl Default for Relay {
    fn default() -> Relay {
        Relay::with_filter(|_| Action::Pass)
    }
}

impl Relay {
    /// A relay without routes, which asks `filter` about each connection and each chunk.
    pub fn with_filter(filter: impl Fn(Event) -> Action + Send + Sync + 'static) -> Relay {
        let (routes, flow, speed, silences, directions, bytes) = Default::default();
        let link = Arc::new(Link { filter: Box::new(filter), routes, flow, speed, silences, directions, bytes });
        let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
        let (stop, stopped) = oneshot::channel();
        let relay = Relay { link, runtime: runtime.handle().clone(), _stop: stop };
        std::thread::spawn(move || runtime.block_on(stopped));
        relay
    }

    /// Returns a new address that leads to `target`.
    pub fn route(&self, target: SocketAddr) -> SocketAddr {
        self.route_from(free_address(), target)
    }

    /// The same for a chosen address.
    pub fn route_from(&self, address: SocketAddr, target: SocketAddr) -> SocketAddr {
        let listener = std::net::TcpListener::bind(address).expect("a free port");
        listener.set_nonblocking(true).expect("a listener");
        self.balance(address, vec![target]);
        self.runtime.spawn(Arc::clone(&self.link).accept(listener));
        address
    }

    /// Leads each new connection of a route to the next of `targets` that takes it.
    pub fn balance(&self, address: SocketAddr, targets: Vec<SocketAddr>) {
        self.link.routes.send_modify(|routes| drop(routes.insert(address, targets)));
    }

    /// Opens, freezes or cuts the link.
    pub fn set_flow(&self, flow: Flow) {
        self.link.flow.send_replace(flow);
    }

    /// Makes the link slow, or fast again.
    pub fn set_speed(&self, speed: Speed) {
        self.link.speed.send_replace(speed);
    }

    /// Silences the present connections for good. They stay open at both ends, as when a balancer forgets them.
    pub fn silence(&self) {
        self.link.silences.send_replace(());
    }

    /// How many bytes have passed in either direction.
    pub fn bytes(&self) -> u64 {
        self.link.bytes.load(Relaxed)
    }
}

impl Link {
    async fn accept(self: Arc<Self>, listener: std::net::TcpListener) {
        let listener = TcpListener::from_std(listener).expect("a listener");
        for turn in 0.. {
            if let Ok((caller, _)) = listener.accept().await {
                tokio::spawn(Arc::clone(&self).carry(caller, turn));
            }
        }
    }

    async fn carry(self: Arc<Self>, mut caller: TcpStream, turn: usize) -> io::Result<()> {
        let (dialled, mut silences) = (caller.local_addr()?, self.silences.subscribe());
        match (self.filter)(Event::Connect(dialled)) {
            Action::Pass => {}
            Action::Lose => pending().await,
            Action::Close => return Ok(()),
        }
        let mut target = self.connect(dialled, turn).await?;
        caller.set_nodelay(true).and(target.set_nodelay(true))?;
        let ((from_caller, to_caller), (from_target, to_target)) = (caller.split(), target.split());
        let both = async {
            tokio::try_join!(self.copy(from_caller, to_target, false), self.copy(from_target, to_caller, true))
        };
        tokio::select! {
            biased;
            () = self.until(|flow| flow == Flow::Cut) => Ok(()),
            _ = silences.changed() => pending().await,
            ended = both => ended.map(drop),
        }
    }

    async fn connect(&self, dialled: SocketAddr, turn: usize) -> io::Result<TcpStream> {
        let (connect_time, mut targets) = (self.speed.borrow().connect_time, self.routes.borrow()[&dialled].clone());
        sleep(connect_time).await;
        self.until(|flow| flow != Flow::Frozen).await;
        let first = turn % targets.len();
        targets.rotate_left(first);
        TcpStream::connect(&targets[..]).await
    }

    async fn copy(&self, mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, is_answer: bool) -> io::Result<()> {
        let (mut buffer, rate) = (vec![0; CHUNK_BYTES], || self.speed.borrow().bytes_per_second);
        loop {
            let most = rate().map_or(CHUNK_BYTES, |rate| (rate as usize / CHUNKS_PER_SECOND).clamp(1, CHUNK_BYTES));
            let read = from.read(&mut buffer[..most]).await;
            // Order: a frozen link holds back the end of a connection, too.
            self.until(|flow| flow == Flow::Open).await;
            let chunk = &buffer[..read?];
            if chunk.is_empty() {
                return to.shutdown().await;
            }
            match (self.filter)(if is_answer { Event::Answer(chunk) } else { Event::Request(chunk) }) {
                Action::Pass => {}
                Action::Lose => continue,
                Action::Close => return Err(io::ErrorKind::ConnectionAborted.into()),
            }
            if let Some(rate) = rate() {
                let _turn = self.directions[usize::from(is_answer)].lock().await;
                sleep(Duration::from_secs(chunk.len() as u64) / rate).await;
            }
            self.bytes.fetch_add(chunk.len() as u64, Relaxed);
            to.write_all(chunk).await?;
        }
    }

    async fn until(&self, holds: fn(Flow) -> bool) {
        self.flow.subscribe().wait_for(|flow| holds(*flow)).await.expect("the link has the sender");
    }
}
