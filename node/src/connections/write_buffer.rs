//! Bounds the write buffer of an HTTP/2 connection, and counts a large one among its unread replies.
//!
//! h2 encodes headers into one buffer, which it lets grow while the reader stalls, and never shrinks. Their calls are
//! over by then, so the limit of open calls does not bound it. Only the writes show its size: h2 offers the rest of the
//! buffer first, and flushes when it is empty. It adds nothing while the payload of a DATA frame follows as a second slice.

use std::io::{self, IoSlice};

use crate::fairness::{Client, ReplyReservation};

/// A smaller buffer is not counted, because a connection that holds memory is closed when it idles.
const UNCOUNTED_BYTES_MAX: usize = 256 << 10;
/// A client that keeps to the limit of open calls stays far below this.
const BYTES_MAX: usize = 16 << 20;

#[derive(Debug, Default)]
pub(super) struct WriteBuffer {
    /// How many bytes have left since it was empty.
    written: usize,
    has_payload: bool,
    capacity: usize,
    /// It never makes progress, so its connection is among the first to go when memory is short.
    held: Option<ReplyReservation>,
}

impl WriteBuffer {
    /// The socket has taken `written` bytes of `offered`.
    /// Errors: the buffer is too large, so the connection must end.
    pub(super) fn on_write(&mut self, client: &Client, offered: &[IoSlice<'_>], written: usize) -> io::Result<()> {
        let length = self.written + offered.first().map_or(0, |rest| rest.len());
        if !self.has_payload && length > self.capacity.max(UNCOUNTED_BYTES_MAX) {
            if length > BYTES_MAX {
                return Err(client.cut_for_memory());
            }
            self.capacity = length.next_power_of_two();
            self.held = Some(client.hold(self.capacity));
        }
        self.has_payload |= offered.len() > 1;
        self.written += written;
        Ok(())
    }

    pub(super) fn on_flush(&mut self) {
        (self.written, self.has_payload) = (0, false);
    }
}
