//! The life of a connection from its acceptance until it has earned its place: the TLS handshake, the preface of
//! HTTP/2, and on a secured node the first call that is accepted. HTTP/1 has no preface, so there the
//! head of the first request earns the place.
//!
//! Invariants: the first byte tells TLS from clear text. Handshake and preface together take at most 10 seconds.
//! Where Redis clients need no TLS, that time begins with their first byte.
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
use crate::security::{PortKind, Remote, Security};

/// How long a new connection may take for its handshake if no other needs its place.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The connection preface of an HTTP/2 client (RFC 9113, 3.4).
pub(super) const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The first byte of a TLS handshake (RFC 8446, 5.1).
const TLS_HANDSHAKE: u8 = 22;
/// How often we look for the rest of a preface that has begun. This is seldom, because thousands
/// of connections may begin one and stop there. Clients send theirs in one piece, and one that is
/// already there needs no waiting.
const PREFACE_POLL: Duration = Duration::from_millis(250);
/// How long a peer has to move to a new connection.
const DISTRUST_GRACE: Duration = Duration::from_secs(10);
/// How long the server may take to drop a connection that was cut.
const CUT_TIMEOUT: Duration = Duration::from_millis(100);

/// What all new connections of a port share.
#[derive(Clone)]
pub(super) struct Handshaker {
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

impl Handshaker {
    /// Passes the connection on to the server once it has finished the handshake. This returns when the connection has
    /// earned its place or is closed. `evicted` completes when its place is needed.
    pub(super) async fn hand_over(self, newcomer: Newcomer, mut evicted: oneshot::Receiver<()>) {
        let Newcomer { stream, address, permit } = newcomer;
        let handshake = async {
            // In clear text, a Redis client may say nothing until its first command.
            if self.port == PortKind::Redis && self.security.as_ref().is_some_and(|it| !it.is_required()) {
                drop(stream.peek(&mut [0]).await);
            }
            timeout(SILENCE_MAX, self.handshake(stream, address)).await
        };
        let outcome = tokio::select! {
            biased;
            outcome = handshake => outcome,
            _ = &mut evicted => return,
        };
        let Ok(Ok((stream, is_http2))) = outcome else { return };
        let is_http1 = !is_http2 && self.port == PortKind::Client;
        let (chain, remote) = (stream.chain(), Arc::new(Remote::new(address, stream.has_tls())));
        let (mut connection, cut) = Connection::new(stream, Arc::clone(&remote), permit, &self.clients);
        connection.is_http1 = is_http1;
        let is_required = self.security.as_ref().is_some_and(Security::is_required);
        connection.write_buffer = is_http2.then(Default::default);
        connection.coalescer = (is_http2 && self.port == PortKind::Client).then(Default::default);
        connection.probation = (is_http2 && is_required).then(Default::default);
        // This runs in a task of its own, because the server may be slow to take the connection,
        // and an eviction waits for the task that we are in. The receiver is gone only when the
        // server ends.
        tokio::spawn(async move { self.to.send(Ok(connection)).await });
        let has_users = self.security.is_some() && self.port.is_for_users();
        if let Some(security) = self.security
            && self.port == PortKind::Peer
            && (remote.has_tls || !is_required)
        {
            tokio::spawn(cut_when_distrusted(security, chain, cut));
        } else if is_required || has_users || is_http1 {
            tokio::select! {
                biased;
                () = remote.accepted.notified() => {}
                () = cut.closed() => {}
                _ = evicted => {
                    let _ = cut.try_send(());
                    let _ = timeout(CUT_TIMEOUT, cut.closed()).await;
                }
            }
        }
    }

    /// The stream, and whether it has sent the preface of HTTP/2.
    async fn handshake(&self, stream: TcpStream, address: SocketAddr) -> io::Result<(Stream, bool)> {
        let security = match &self.security {
            Some(security) if speaks_tls(&stream).await? => security,
            _ if self.port == PortKind::Redis => return Ok((Stream::Clear(stream), false)),
            _ => return has_clear_preface(&stream).await.map(|is_http2| (Stream::Clear(stream), is_http2)),
        };
        let shaken = TlsAcceptor::from(security.server_config(self.port)).accept(stream).await;
        let mut stream = shaken.inspect_err(|error| {
            if let Some(why) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
                security.refuse_handshake(&Remote::new(address, true), &why.to_string());
            }
        })?;
        if self.port == PortKind::Redis {
            return Ok((Stream::Tls { stream: Box::new(stream), unread: Vec::new() }, false));
        }
        let mut said = Vec::with_capacity(PREFACE.len());
        while said.len() < PREFACE.len() && PREFACE.starts_with(&said) {
            said.push(stream.read_u8().await?);
        }
        let is_http2 = said == PREFACE;
        if !is_http2 && self.port != PortKind::Client {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Ok((Stream::Tls { stream: Box::new(stream), unread: said }, is_http2))
    }
}

pub(super) async fn speaks_tls(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    Ok(first == [TLS_HANDSHAKE])
}

/// Waits for a whole preface or for anything else. Returns whether it was the preface.
pub(super) async fn has_clear_preface(stream: &TcpStream) -> io::Result<bool> {
    let mut bytes = [0; PREFACE.len()];
    loop {
        // The bytes are only peeked at, because the server must read them. A socket may be reported
        // as readable without any.
        let count = stream.peek(&mut bytes).await?;
        if count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if count == PREFACE.len() || !PREFACE.starts_with(bytes.get(..count).unwrap_or_default()) {
            return Ok(bytes == *PREFACE);
        }
        sleep(PREFACE_POLL).await;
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
            // JSON logs show the target, so it keeps the name that users know.
            tracing::warn!(
                target: "driftkv_node::connections::greeting",
                "a connection to the peer port is closed, because the CA or the mode that allowed it is gone"
            );
            let _ = cut.try_send(());
        }
    }
}
