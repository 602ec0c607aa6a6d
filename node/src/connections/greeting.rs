//! The life of a connection from its acceptance until it has earned its place: the TLS handshake, the greeting of
//! HTTP/2, and on a closed node the first call that is accepted. HTTP/1 has no greeting, so there the
//! head of the first request earns the place.
//!
//! Invariants: the first byte tells TLS from clear text. Handshake and greeting together take at most 10 seconds.
//! A peer's connection ends 10 seconds after the node has ceased to trust it.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use super::connection::{Connection, Stream};
use crate::fairness::Clients;
use crate::security::{PortKind, Security, Visitor};

/// How long a new connection may take to greet if no other needs its place.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// How an HTTP/2 client greets (RFC 9113, 3.4).
pub(super) const GREETING: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The first byte of a TLS handshake (RFC 8446, 5.1).
const HANDSHAKE: u8 = 22;
/// How often we look for the rest of a greeting that has begun. This is seldom, because thousands
/// of connections may begin one and stop there. Clients send theirs in one piece, and one that is
/// already there needs no waiting.
const GREETING_POLL: Duration = Duration::from_millis(250);
/// How long a peer has to move to a new connection.
const DISTRUST_GRACE: Duration = Duration::from_secs(10);
/// How long the server may take to drop a connection that was cut.
const CUT_PATIENCE: Duration = Duration::from_millis(100);

/// What all new connections of a port share.
#[derive(Clone)]
pub(super) struct Greeter {
    pub(super) security: Option<Security>,
    pub(super) port: PortKind,
    pub(super) clients: Clients,
    pub(super) to: mpsc::Sender<io::Result<Connection>>,
}

/// A connection that was accepted.
pub(super) struct Newcomer {
    pub(super) stream: TcpStream,
    pub(super) address: SocketAddr,
    pub(super) permit: OwnedSemaphorePermit,
}

impl Greeter {
    /// Passes the connection on to the server once it has greeted. This returns when the connection has earned its
    /// place or is closed. `evicted` completes when its place is needed.
    pub(super) async fn hand_over(self, newcomer: Newcomer, mut evicted: oneshot::Receiver<()>) {
        let Newcomer { stream, address, permit } = newcomer;
        let greeted = tokio::select! {
            biased;
            greeted = timeout(SILENCE_MAX, self.greeted(stream, address)) => greeted,
            _ = &mut evicted => return,
        };
        let Ok(Ok((stream, is_http2))) = greeted else { return };
        let is_http1 = !is_http2 && self.port == PortKind::Client;
        let (chain, visitor) = (stream.chain(), Arc::new(Visitor::new(address, stream.has_tls())));
        let (mut connection, cut) = Connection::new(stream, Arc::clone(&visitor), permit, &self.clients);
        connection.is_http1 = is_http1;
        // This runs in a task of its own, because the server may be slow to take the connection,
        // and an eviction waits for the task that we are in. The receiver is gone only when the
        // server ends.
        tokio::spawn(async move { self.to.send(Ok(connection)).await });
        let is_required = self.security.as_ref().is_some_and(Security::is_required);
        let has_users = self.security.is_some() && self.port == PortKind::Client;
        if let Some(security) = self.security
            && self.port == PortKind::Peer
            && (visitor.has_tls || !is_required)
        {
            tokio::spawn(cut_when_distrusted(security, chain, cut));
        } else if is_required || has_users || is_http1 {
            tokio::select! {
                biased;
                () = visitor.accepted.notified() => {}
                () = cut.closed() => {}
                _ = evicted => {
                    let _ = cut.try_send(());
                    let _ = timeout(CUT_PATIENCE, cut.closed()).await;
                }
            }
        }
    }

    /// The stream, and whether it has greeted as HTTP/2 does.
    async fn greeted(&self, stream: TcpStream, address: SocketAddr) -> io::Result<(Stream, bool)> {
        let security = match &self.security {
            Some(security) if speaks_tls(&stream).await? => security,
            _ => return greeted_in_clear(&stream).await.map(|is_http2| (Stream::Clear(stream), is_http2)),
        };
        let shaken = TlsAcceptor::from(security.server_config(self.port)).accept(stream).await;
        let mut stream = shaken.inspect_err(|error| {
            if let Some(why) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
                security.refuse_handshake(&Visitor::new(address, true), &why.to_string());
            }
        })?;
        let mut said = Vec::with_capacity(GREETING.len());
        while said.len() < GREETING.len() && GREETING.starts_with(&said) {
            said.push(stream.read_u8().await?);
        }
        let is_http2 = said == GREETING;
        if !is_http2 && self.port != PortKind::Client {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Ok((Stream::Tls { stream: Box::new(stream), unread: said }, is_http2))
    }
}

pub(super) async fn speaks_tls(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    Ok(first == [HANDSHAKE])
}

/// Waits for a whole greeting or for anything else. Returns whether it was the greeting.
pub(super) async fn greeted_in_clear(stream: &TcpStream) -> io::Result<bool> {
    let mut bytes = [0; GREETING.len()];
    loop {
        // The bytes are only peeked at, because the server must read them. A socket may be reported
        // as readable without any.
        let count = stream.peek(&mut bytes).await?;
        if count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if count == GREETING.len() || !GREETING.starts_with(bytes.get(..count).unwrap_or_default()) {
            return Ok(bytes == *GREETING);
        }
        sleep(GREETING_POLL).await;
    }
}

async fn cut_when_distrusted(security: Security, chain: Option<Vec<CertificateDer<'static>>>, cut: mpsc::Sender<()>) {
    let distrusted = async {
        security.distrusts(chain.as_deref()).await;
        sleep(DISTRUST_GRACE).await;
    };
    tokio::select! {
        () = cut.closed() => {}
        () = distrusted => {
            tracing::warn!("a connection to the peer port is closed, because the CA or the mode that allowed it is gone");
            let _ = cut.try_send(());
        }
    }
}
