//! Joins the small frames that an HTTP/2 connection has ready into one write. h2 would write and flush each reply alone.
//!
//! A flush that follows new bytes is put off, and wakes the task of the connection at once. That task polls a read or
//! a flush next, and either sends the bytes. So nothing waits for a timer.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use tokio::io::AsyncWrite;

/// How much a connection holds back at most.
const BYTES_MAX: usize = 32 << 10;
/// A larger write is not worth copying.
const WRITE_BYTES_MAX: usize = 8 << 10;

pub(super) type Writer<'a> = Pin<&'a mut (dyn AsyncWrite + Unpin)>;

#[derive(Debug, Default)]
pub(super) struct Coalescer {
    held: BytesMut,
    /// Whether bytes were added since the last flush.
    has_grown: bool,
    owes_flush: bool,
}

impl Coalescer {
    pub(super) fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        mut to: Writer<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let length: usize = slices.iter().map(|slice| slice.len()).sum();
        if length > WRITE_BYTES_MAX || self.held.len() + length > BYTES_MAX {
            ready!(self.poll_drain(cx, to.as_mut()))?;
        }
        if length > WRITE_BYTES_MAX {
            return to.poll_write_vectored(cx, slices);
        }
        self.held.reserve(length);
        slices.iter().for_each(|slice| self.held.extend_from_slice(slice));
        self.has_grown = true;
        Poll::Ready(Ok(length))
    }

    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>, to: Writer<'_>) -> Poll<io::Result<()>> {
        self.owes_flush = true;
        if std::mem::take(&mut self.has_grown) {
            cx.waker().wake_by_ref();
            return Poll::Ready(Ok(()));
        }
        self.poll_send(cx, to)
    }

    /// Sends all that is held back, and makes up for a flush that was put off.
    pub(super) fn poll_send(&mut self, cx: &mut Context<'_>, mut to: Writer<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx, to.as_mut()))?;
        if self.owes_flush {
            ready!(to.poll_flush(cx))?;
            self.owes_flush = false;
        }
        Poll::Ready(Ok(()))
    }

    fn poll_drain(&mut self, cx: &mut Context<'_>, mut to: Writer<'_>) -> Poll<io::Result<()>> {
        while !self.held.is_empty() {
            match ready!(to.as_mut().poll_write(cx, &self.held))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.held.advance(written),
            }
        }
        // An idle connection keeps no buffer.
        (self.held, self.has_grown) = (BytesMut::new(), false);
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::future::poll_fn;
    use std::task::Waker;

    use tokio::io::{AsyncReadExt, duplex};

    use super::*;

    #[test]
    fn frames_leave_together_at_the_first_flush_without_new_bytes() {
        let (mut coalescer, mut socket, cx) =
            (Coalescer::default(), Vec::new(), &mut Context::from_waker(Waker::noop()));
        for frame in [b"one", b"two"] {
            assert!(coalescer.poll_write(cx, Pin::new(&mut socket), &[IoSlice::new(frame)]).is_ready());
            assert!(coalescer.poll_flush(cx, Pin::new(&mut socket)).is_ready());
        }
        assert_eq!(socket, b"");
        assert!(coalescer.poll_flush(cx, Pin::new(&mut socket)).is_ready());
        assert_eq!(socket, b"onetwo");
    }

    #[tokio::test]
    async fn a_slow_reader_gets_all_bytes_in_order_and_little_is_held() {
        let frames = Vec::from_iter((0..200u8).map(|n| vec![n; if n % 50 == 49 { 20_000 } else { 1_000 }]));
        let ((mut socket, mut reader), mut coalescer, mut read) = (duplex(700), Coalescer::default(), Vec::new());
        let writing = async {
            for mut rest in frames.iter().map(Vec::as_slice) {
                while !rest.is_empty() {
                    let written =
                        poll_fn(|cx| coalescer.poll_write(cx, Pin::new(&mut socket), &[IoSlice::new(rest)])).await;
                    rest.advance(written.unwrap());
                    assert!(coalescer.held.len() <= BYTES_MAX);
                }
            }
            poll_fn(|cx| coalescer.poll_send(cx, Pin::new(&mut socket))).await.unwrap();
            drop(socket);
        };
        tokio::join!(writing, reader.read_to_end(&mut read)).1.unwrap();
        assert_eq!(read, frames.concat());
    }
}
