//! Counts a reply among the unread ones of its connection, until its last byte has left.
//!
//! The servers queue the bytes of a body and drop the body at once, so the bytes carry the count. They leave in pieces,
//! and each piece that the server lets go is progress of the reader. A refusal has no body, and may quote its request,
//! so one of its headers carries the count.
//! Not here: the budgets, and who is dropped (`fairness/clients`).

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use hyper::body::{Body as _, Frame, SizeHint};
use tonic::body::Body;
use tonic::codegen::{Bytes, http};

use crate::fairness::{Client, ReplyReservation};

const PIECE_BYTES: usize = 64 << 10;
/// What a reply costs besides its bytes: its stream, its task and the buffer of gRPC.
const REPLY_BYTES: usize = 8 << 10;

/// Counts `response` for `client`. Memory that was reserved for it must be among its extensions, as an `Arc<ReplyReservation>`.
pub fn meter(mut response: http::Response<Body>, client: Client) -> http::Response<Body> {
    if response.body().is_end_stream() {
        return meter_bodiless(response, client);
    }
    let overhead = overhead_of(response.headers());
    let held = response.extensions_mut().remove().unwrap_or_else(|| Arc::new(client.hold(overhead)));
    response.map(|body| Body::new(Metered { body, client, rest: Bytes::new(), held: Some(held), overhead }))
}

/// Counts `response` only if it has no body.
pub fn meter_bodiless(mut response: http::Response<Body>, client: Client) -> http::Response<Body> {
    if response.body().is_end_stream() {
        meter_headers(response.headers_mut(), &client);
    }
    response
}

fn meter_headers(headers: &mut http::HeaderMap, client: &Client) {
    let held = Some(Arc::new(client.hold(overhead_of(headers))));
    let Some(carrier) = headers.values_mut().next() else { return };
    let piece = Piece { bytes: Bytes::copy_from_slice(carrier.as_bytes()), held };
    if let Ok(value) = http::HeaderValue::from_maybe_shared(Bytes::from_owner(piece)) {
        *carrier = value;
        // The table of HPACK would otherwise keep the value after it has left.
        carrier.set_sensitive(true);
    }
}

fn overhead_of(headers: &http::HeaderMap) -> usize {
    REPLY_BYTES + headers.values().map(http::HeaderValue::len).sum::<usize>()
}

struct Metered {
    body: Body,
    client: Client,
    /// What is left of the last frame.
    rest: Bytes,
    held: Option<Arc<ReplyReservation>>,
    /// What the first frame costs besides its bytes.
    overhead: usize,
}

/// A piece keeps the memory of its whole frame.
struct Piece {
    bytes: Bytes,
    held: Option<Arc<ReplyReservation>>,
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        self.held.iter().for_each(|held| held.note_progress());
    }
}

impl hyper::body::Body for Metered {
    type Data = Bytes;
    type Error = tonic::Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, tonic::Status>>> {
        let Metered { body, client, rest, held, overhead } = self.get_mut();
        if rest.is_empty() {
            (*rest, *held) = (Bytes::new(), None);
            match ready!(Pin::new(body).poll_frame(cx)) {
                Some(Ok(frame)) if frame.is_data() => *rest = frame.into_data().unwrap_or_default(),
                Some(Ok(mut frame)) => {
                    // The trailers of a call that has succeeded have only its status.
                    if let Some(trailers) = frame.trailers_mut().filter(|trailers| trailers.len() > 1) {
                        meter_headers(trailers, client);
                    }
                    return Poll::Ready(Some(Ok(frame)));
                }
                other => return Poll::Ready(other),
            }
            *held = Some(Arc::new(client.hold(std::mem::take(overhead) + rest.len())));
        }
        let piece = Piece { bytes: rest.split_to(rest.len().min(PIECE_BYTES)), held: held.clone() };
        Poll::Ready(Some(Ok(Frame::data(Bytes::from_owner(piece)))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let exact = self.body.size_hint().exact();
        exact.map(|bytes| SizeHint::with_exact(bytes + self.rest.len() as u64)).unwrap_or_default()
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
