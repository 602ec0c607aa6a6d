//! Chooses the ports of `up --single`, so that many such commands can start at once.
//! A port is reserved by a socket that is bound to it and never listens. The system lends such a port to nobody
//! else, but lets the node listen on it. So there is no moment between choosing a port and using it.
//! The admin port is the client port + 2 if possible, because commands with `--endpoint` look for it there.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use driftkv_proto::{ADMIN_PORT, CLIENT_PORT};
use tokio::net::TcpSocket;

use crate::error::Failure;
use crate::up::plan::REDIS_DISTANCE;

const ADMIN_DISTANCE: u16 = ADMIN_PORT - CLIENT_PORT;
/// How many client ports are tried until one has a free admin port.
const ATTEMPTS_MAX: usize = 1_000;

/// The ports of a node. They stay reserved as long as this value lives, also while the node restarts.
pub struct Ports {
    /// The ports for clients, peers, admin and metrics, in this order.
    pub numbers: [u16; 4],
    /// Where the node listens for clients.
    pub listen: SocketAddr,
    /// Where it listens for Redis clients, if it does.
    pub redis: Option<SocketAddr>,
    reserved: Vec<Reservation>,
}

struct Reservation {
    port: u16,
    _socket: TcpSocket,
}

impl Ports {
    /// Four free ports of 127.0.0.1.
    pub fn free() -> Result<Self, Failure> {
        let (client, admin) = reserve_pair().map_err(none_free)?;
        let listen = SocketAddr::from((Ipv4Addr::LOCALHOST, client.port));
        Self::complete(listen, admin.port, vec![client, admin])
    }

    /// The address `listen` for clients, and three free ports of 127.0.0.1.
    ///
    /// Errors: nobody can listen at that address, or somebody does.
    pub fn around(listen: SocketAddr) -> Result<Self, Failure> {
        // These ports are only tried, because a reservation fails while connections of an earlier run linger.
        let _client = TcpListener::bind(listen).map_err(|error| {
            Failure::failed(format!("cannot listen on {listen}: {error}"))
                .hint("Choose another address, or leave out --listen for a free port. Nothing was started.")
        })?;
        let usual = listen.port().checked_add(ADMIN_DISTANCE);
        if let Some(port) = usual
            && let Ok(_admin) = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        {
            return Self::complete(listen, port, Vec::new());
        }
        let admin = reserve(0).map_err(none_free)?;
        Self::complete(listen, admin.port, vec![admin])
    }

    /// Adds a free port of 127.0.0.1 for Redis clients.
    pub fn add_free_redis(&mut self) -> Result<(), Failure> {
        let redis = reserve(0).map_err(none_free)?;
        self.redis = Some(SocketAddr::from((Ipv4Addr::LOCALHOST, redis.port)));
        self.reserved.push(redis);
        Ok(())
    }

    /// Adds the address for Redis clients that belongs to the one for clients. A container can publish only a port
    /// that is known in advance.
    ///
    /// Errors: that port does not exist, or somebody listens there.
    pub fn add_usual_redis(&mut self) -> Result<(), Failure> {
        let (ip, port) = (self.listen.ip(), u32::from(self.listen.port()) + u32::from(REDIS_DISTANCE));
        let bind = |port: u16| TcpListener::bind((ip, port))?.local_addr();
        let redis = u16::try_from(port).map_err(|_| io::Error::other("the last port is 65535")).and_then(bind);
        let redis = redis.map_err(|error| {
            Failure::failed(format!("cannot listen for Redis clients on port {port}: {error}"))
                .hint("Choose another address, or leave out --listen for free ports. Nothing was started.")
        })?;
        self.redis = Some(redis);
        Ok(())
    }

    fn complete(listen: SocketAddr, admin: u16, mut reserved: Vec<Reservation>) -> Result<Self, Failure> {
        let (peer, metrics) = (reserve(0).map_err(none_free)?, reserve(0).map_err(none_free)?);
        let numbers = [listen.port(), peer.port, admin, metrics.port];
        reserved.extend([peer, metrics]);
        Ok(Self { numbers, listen, redis: None, reserved })
    }
}

/// Reserves a client port and the admin port that belongs to it.
fn reserve_pair() -> io::Result<(Reservation, Reservation)> {
    for _ in 0..ATTEMPTS_MAX {
        let client = reserve(0)?;
        if let Some(Ok(admin)) = client.port.checked_add(ADMIN_DISTANCE).map(reserve) {
            return Ok((client, admin));
        }
    }
    Err(ErrorKind::AddrInUse.into())
}

/// Reserves `port`, or any free one if that is 0.
fn reserve(port: u16) -> io::Result<Reservation> {
    let socket = TcpSocket::new_v4()?;
    // BSD lets the node share the port only if the two addresses differ, so this is not 127.0.0.1.
    socket.bind(SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)))?;
    // Order: allow sharing only after the bind, which would otherwise succeed on the reservation of another command.
    socket.set_reuseaddr(true)?;
    Ok(Reservation { port: socket.local_addr()?.port(), _socket: socket })
}

fn none_free(error: io::Error) -> Failure {
    Failure::failed(format!("no free ports: {error}"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{Ipv4Addr, Ports, TcpListener, reserve};

    #[test]
    fn a_node_can_listen_on_its_ports_and_no_other_command_gets_them() {
        let ports = Ports::free().unwrap();
        let [client, _, admin, _] = ports.numbers;
        assert_eq!((ports.listen.port(), admin), (client, client + 2));
        for port in ports.numbers {
            assert!(reserve(port).is_err(), "{port}");
            TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
        }
    }
}
