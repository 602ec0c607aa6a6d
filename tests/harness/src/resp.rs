//! The laboratory's RESP2 client with the deadlines of a test. It repeats nothing, so tests see each reply as a node
//! gave it. A reply that is late or malformed fails the test.

use std::io;

pub use driftkv_load::resp::Reply;
use driftkv_load::resp::{self, NotResp};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::cluster::{SOON, eventually};

/// One connection, over TCP or over a stream with TLS.
pub struct Connection<S = TcpStream>(resp::Connection<S>);

impl Connection {
    /// Waits until the port is open.
    pub async fn open(address: &str) -> Connection {
        eventually(&format!("{address} takes a connection"), async || Connection::try_open(address).await.ok()).await
    }

    /// Errors: the port is closed.
    pub async fn try_open(address: &str) -> io::Result<Connection> {
        resp::Connection::open(address).await.map(Connection)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    /// Uses a stream that is open.
    pub fn over(stream: S) -> Connection<S> {
        Connection(resp::Connection::over(stream))
    }

    /// Sends these commands at once, each with its words apart by spaces, and returns their replies.
    pub async fn pipeline(&mut self, commands: impl Iterator<Item = String>) -> Vec<Reply> {
        let commands: Vec<String> = commands.collect();
        let words: Vec<Vec<&str>> = commands.iter().map(|command| command.split(' ').collect()).collect();
        let replies =
            tokio::time::timeout(SOON, self.0.pipeline(&Vec::from_iter(words.iter().map(Vec::as_slice)))).await;
        replies.expect("the replies come in time").expect("the connection stays open")
    }

    /// Sends one command, and returns its reply.
    pub async fn call(&mut self, words: &[&str]) -> Reply {
        self.try_call(words).await.unwrap_or_else(|error| panic!("{words:?}: {error}"))
    }

    /// Errors: the connection has ended.
    pub async fn try_call(&mut self, words: &[&str]) -> io::Result<Reply> {
        checked(self.0.call(words)).await
    }

    /// Sends any bytes.
    pub async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.send(bytes).await
    }

    /// Reads the next reply. Errors: the connection has ended.
    pub async fn receive(&mut self) -> io::Result<Reply> {
        checked(self.0.receive()).await
    }
}

async fn checked(reply: impl Future<Output = io::Result<Reply>>) -> io::Result<Reply> {
    let reply = tokio::time::timeout(SOON, reply).await.expect("a reply in time");
    reply.inspect_err(|error| assert!(!error.get_ref().is_some_and(|cause| cause.is::<NotResp>()), "{error}"))
}
