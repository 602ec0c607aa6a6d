//! The socket under a connection. It notes when bytes arrive, so that a slow connection can be told from a
//! silent one.
//!
//! Invariant: a connection is retired as soon as a socket of it closes or fails to open. Its link then looks up
//! the name again.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;
use tokio::time::Instant;
use tonic::codegen::{BoxFuture, Service};
use tonic::transport::Uri;

use crate::client::Credentials;
use crate::dial::stream_to;
use crate::security::tls::Stream;

/// The size of a PING frame of HTTP/2 (RFC 9113 6.7).
const PING_BYTES: usize = 17;
/// How that frame begins: with the length of its payload and its type.
const PING_START: [u8; 4] = [0, 0, 8, 6];

/// What is known about the life of a connection.
#[derive(Debug, Default)]
pub(super) struct Activity {
    heard_at: Mutex<Option<Instant>>,
    first_answer: Notify,
    is_retired: AtomicBool,
}

/// Opens the socket of a connection, and another one if a proxy asks for that (GOAWAY).
pub(in crate::client) struct Dialer {
    pub(super) target: SocketAddr,
    pub(super) credentials: Option<Credentials>,
    pub(super) activity: Arc<Activity>,
}

struct Socket {
    stream: Box<dyn Stream>,
    activity: RetireOnDrop,
}

struct RetireOnDrop(Arc<Activity>);

impl Activity {
    pub(super) fn heard_at(&self) -> Option<Instant> {
        *self.heard_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn hear(&self) {
        let before = self.heard_at.lock().unwrap_or_else(PoisonError::into_inner).replace(Instant::now());
        if before.is_none() {
            self.first_answer.notify_one();
        }
    }

    /// Returns when the other side has sent its first bytes. Only one caller may wait for that.
    pub(super) async fn first_answer(&self) {
        self.first_answer.notified().await;
    }

    pub(super) fn retire(&self) {
        self.is_retired.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_retired(&self) -> bool {
        self.is_retired.load(Ordering::Relaxed)
    }
}

impl Service<Uri> for Dialer {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = io::Error;
    type Future = BoxFuture<Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let activity = RetireOnDrop(Arc::clone(&self.activity));
        let opening = stream_to(self.target, self.credentials.as_ref().map(Credentials::tls));
        Box::pin(async move {
            let socket: Box<dyn Stream> = Box::new(Socket { stream: opening.await?, activity });
            Ok(TokioIo::new(socket))
        })
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(context, buffer);
        if buffer.filled().get(before..).is_some_and(is_answer) {
            self.activity.0.hear();
        }
        polled
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl Drop for RetireOnDrop {
    fn drop(&mut self) {
        self.0.retire();
    }
}

/// Whether one read has more than pings. A proxy keeps up those while the node behind it is silent.
fn is_answer(read: &[u8]) -> bool {
    read.chunks(PING_BYTES).any(|frame| frame.len() != PING_BYTES || !frame.starts_with(&PING_START))
}

#[cfg(test)]
mod tests {
    use super::is_answer;

    #[test]
    fn pings_and_the_end_of_the_stream_are_no_answer() {
        let ping = |flags: u8| vec![0, 0, 8, 6, flags, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8];
        let window_update = vec![0, 0, 4, 8, 0, 0, 0, 0, 1, 0, 1, 0, 0];
        assert!(!is_answer(&[]));
        assert!(!is_answer(&[ping(0), ping(1)].concat()));
        assert!(is_answer(&window_update));
        assert!(is_answer(&[ping(1), window_update].concat()));
    }
}
