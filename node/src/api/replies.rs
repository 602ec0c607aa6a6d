//! Limits the unary replies that one connection may leave unread to 32 MiB, so that a client that
//! does not read cannot use up the memory.
//! The bytes of a reply count from the engine's answer until its body is sent or dropped.
//! Invariant: a reply that is alone always fits, however large it is.
//! Not here: sessions, which read fewer requests while replies are large.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use hyper::body::{Frame, SizeHint};
use tonic::body::Body;
use tonic::codegen::{Bytes, http};

/// How many bytes of replies a connection may leave unread.
pub const UNSENT_BYTES_MAX: usize = 32 << 20;

/// The unread replies of one connection.
#[derive(Clone, Debug, Default)]
pub struct Unsent(Arc<AtomicUsize>);

/// The bytes of one reply. They are given back when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Held(#[allow(dead_code, reason = "it is kept to be dropped")] Arc<Share>);

#[derive(Debug)]
struct Share {
    bytes: usize,
    of: Unsent,
}

impl Unsent {
    /// Makes room for a reply of `bytes`. Returns `None` if the connection has left too much
    /// unread.
    pub fn take(&self, bytes: usize) -> Option<Held> {
        let before = self.0.fetch_add(bytes, Ordering::Relaxed);
        let share = Share { bytes, of: self.clone() };
        (before == 0 || before.saturating_add(bytes) <= UNSENT_BYTES_MAX).then(|| Held(Arc::new(share)))
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.of.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Ties the [`Held`] bytes that `response` has as an extension to its body, so that both end
/// together.
pub fn keep(mut response: http::Response<Body>) -> http::Response<Body> {
    match response.extensions_mut().remove::<Held>() {
        Some(held) => tie(response, held),
        None => response,
    }
}

/// Keeps `held` for as long as the body of `response`.
pub fn tie<T: Send + Unpin + 'static>(response: http::Response<Body>, held: T) -> http::Response<Body> {
    response.map(|body| Body::new(Keeping { body, _held: held }))
}

/// A body with what it holds. The server drops it only after everything has left.
struct Keeping<T> {
    body: Body,
    _held: T,
}

impl<T: Unpin> hyper::body::Body for Keeping<T> {
    type Data = Bytes;
    type Error = tonic::Status;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, tonic::Status>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{UNSENT_BYTES_MAX, Unsent};

    #[test]
    fn a_connection_holds_so_many_bytes_and_one_reply_of_any_size() {
        let unsent = Unsent::default();
        let large = unsent.take(UNSENT_BYTES_MAX * 2).unwrap();
        assert!(unsent.take(1).is_none());
        drop(large);
        let half = unsent.take(UNSENT_BYTES_MAX / 2).unwrap();
        let _other = unsent.take(UNSENT_BYTES_MAX / 2).unwrap();
        assert!(unsent.take(1).is_none());
        drop(half);
        assert!(unsent.take(1).is_some());
    }
}
