//! A relay is the network between a client and a tap. It copies the bytes of each connection, and can make it
//! slow or silent.
//!
//! Invariants: a silent connection stays open at both ends, as one does that a balancer has forgotten. The
//! connections to all taps share one link.

use std::future::pending;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use driftkv_harness::cluster::free_address;
use serde::Deserialize;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::sleep;

/// The name of [`Front::Name`]. Only the driver of its scenario knows it.
pub const NAME: &str = "store.driftkv.test";
pub const ADDRESSES: [Ipv4Addr; 2] = [Ipv4Addr::new(127, 0, 0, 2), Ipv4Addr::new(127, 0, 0, 3)];
const CHUNK_BYTES: usize = 16 << 10;

/// One direction of the link. A connection holds it while its chunk passes, and the others follow in turn.
type Direction = tokio::sync::Mutex<()>;

/// What clients dial.
#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Front {
    Address,
    /// A name with two addresses. Resolvers may sort them, so the silent one is whichever is dialled first.
    Name,
}

/// How slow the connections are.
#[derive(Clone, Copy, Default)]
pub struct Network {
    pub connect_time: Duration,
    /// The limit of each direction, for all connections together.
    pub bytes_per_second: Option<u32>,
}

/// The relay before all taps of a cluster. It ends with the runtime.
#[derive(Clone)]
pub struct Relay {
    front: Front,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    network: Mutex<Network>,
    uplink: Direction,
    downlink: Direction,
    silences: watch::Sender<()>,
    dialled_first: OnceLock<IpAddr>,
}

impl Relay {
    pub fn new(front: Front) -> Relay {
        Relay { front, shared: Arc::default() }
    }

    /// Begins to lead to the tap at `target`, and returns what clients must dial.
    pub async fn add(&self, target: &str) -> String {
        let port = free_address().port();
        let (host, addresses) = match self.front {
            Front::Address => ("127.0.0.1", vec![Ipv4Addr::LOCALHOST]),
            Front::Name => (NAME, ADDRESSES.to_vec()),
        };
        for address in addresses {
            let listener = TcpListener::bind((address, port)).await.unwrap();
            tokio::spawn(self.clone().accept(listener, target.to_owned()));
        }
        format!("{host}:{port}")
    }

    pub fn set(&self, network: Network) {
        *self.shared.network.lock().unwrap() = network;
    }

    /// Silences the connections that are open now.
    pub fn silence(&self) {
        self.shared.silences.send_replace(());
    }

    async fn accept(self, listener: TcpListener, target: String) {
        while let Ok((near, _)) = listener.accept().await {
            tokio::spawn(self.clone().carry(near, target.clone()));
        }
    }

    async fn carry(self, mut near: TcpStream, target: String) -> io::Result<()> {
        let (dialled, mut silences) = (near.local_addr()?.ip(), self.shared.silences.subscribe());
        if self.front == Front::Name && *self.shared.dialled_first.get_or_init(|| dialled) == dialled {
            return pending().await;
        }
        sleep(self.network().connect_time).await;
        let mut far = TcpStream::connect(target).await?;
        near.set_nodelay(true)?;
        far.set_nodelay(true)?;
        let ((near_in, near_out), (far_in, far_out)) = (near.split(), far.split());
        tokio::select! {
            biased;
            _ = silences.changed() => pending().await,
            end = self.copy(near_in, far_out, &self.shared.uplink) => end,
            end = self.copy(far_in, near_out, &self.shared.downlink) => end,
        }
    }

    async fn copy(&self, mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, direction: &Direction) -> io::Result<()> {
        let mut bytes = vec![0; CHUNK_BYTES];
        loop {
            let count = from.read(&mut bytes).await?;
            if count == 0 {
                return Ok(());
            }
            if let Some(bytes_per_second) = self.network().bytes_per_second {
                let _turn = direction.lock().await;
                sleep(Duration::from_secs(count as u64) / bytes_per_second).await;
            }
            to.write_all(&bytes[..count]).await?;
        }
    }

    fn network(&self) -> Network {
        *self.shared.network.lock().unwrap()
    }
}
