//! How an application reaches a store. It keeps a pool of connections, and repeats no command.
//! It connects to the nodes of its side in turn, or asks the Sentinels of its side for the primary
//! and checks that server's role, as redis-py does. After any failure, it connects anew.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::time::Duration;

use driftkv_load::resp::{Connection, Reply};
use tokio::time::timeout;

use super::network::Side;
use super::stores::{MACHINES, Port, SERVICE, Setup};

/// How long a user waits for one command.
pub const TIMEOUT: Duration = Duration::from_secs(1);

pub struct Client {
    setup: Setup,
    /// The machines of its side.
    machines: Vec<usize>,
    turn: Cell<usize>,
    idle: RefCell<VecDeque<Connection>>,
}

impl Client {
    pub fn new(setup: Setup, side: Side) -> Self {
        let machines = (0..MACHINES.len()).filter(|machine| MACHINES[*machine] == side).collect();
        Self { setup, machines, turn: Cell::new(0), idle: RefCell::default() }
    }

    /// Returns the reply, or `None` if the command failed or was not acknowledged in time.
    pub async fn call(&self, words: &[&str]) -> Option<Reply> {
        let reply = timeout(TIMEOUT, self.exchange(words)).await.ok().flatten();
        if reply.is_none() {
            self.idle.borrow_mut().clear();
        }
        reply
    }

    async fn exchange(&self, words: &[&str]) -> Option<Reply> {
        let idle = self.idle.borrow_mut().pop_front();
        let mut connection = match idle {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let reply = connection.call(words).await.ok().filter(|reply| !matches!(reply, Reply::Error(_)))?;
        if self.setup == Setup::ValkeyCareful && words[0] != "GET" {
            // The write counts once a majority of the five machines has synced it.
            let Reply::Array(synced) = connection.call(&["WAITAOF", "1", "2", "0"]).await.ok()? else { return None };
            matches!(synced[..], [Reply::Integer(1), Reply::Integer(2..)]).then_some(())?;
        }
        self.idle.borrow_mut().push_back(connection);
        Some(reply)
    }

    async fn connect(&self) -> Option<Connection> {
        let first = self.turn.replace(self.turn.get() + 1);
        for step in 0..self.machines.len() {
            let machine = self.machines[(first + step) % self.machines.len()];
            let opened = match self.setup.is_valkey() {
                true => self.connect_to_primary(machine).await,
                false => Connection::open(self.setup.address(machine, Port::Redis)).await.ok(),
            };
            if opened.is_some() {
                return opened;
            }
        }
        None
    }

    async fn connect_to_primary(&self, machine: usize) -> Option<Connection> {
        let mut sentinel = Connection::open(self.setup.address(machine, Port::Sentinel)).await.ok()?;
        let named = sentinel.call(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", SERVICE]).await.ok()?;
        let Reply::Array(address) = named else { return None };
        let mut server = Connection::open(format!("{}:{}", address[0].text()?, address[1].text()?)).await.ok()?;
        let is_primary = server.call(&["INFO", "replication"]).await.ok()?.text()?.contains("role:master");
        is_primary.then_some(server)
    }
}
