//! Keeps an HTTP/2 connection small until one of its calls is accepted.
//!
//! h2 queues all frames that it can read, and never gives the memory of its queues back. A burst would thus leave
//! megabytes with each connection of a stranger. So such a connection is read in small steps, between which its calls
//! get their turn, and it ends if their replies pile up.

use std::io;
use std::task::{Context, Poll};

use crate::fairness::Client;

/// So many bytes have at most about a hundred frames.
const STEP_BYTES: usize = 1 << 10;
/// These are about 128 small replies.
const UNREAD_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct Probation {
    step_bytes: usize,
}

impl Probation {
    /// How many bytes may be read now. Errors: the connection must end.
    pub(super) fn poll_step(&mut self, cx: &mut Context<'_>, client: &Client) -> Poll<io::Result<usize>> {
        if client.replies() > UNREAD_BYTES_MAX {
            return Poll::Ready(Err(client.cut_for_memory()));
        }
        if self.step_bytes >= STEP_BYTES {
            self.step_bytes = 0;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(Ok(STEP_BYTES - self.step_bytes))
    }

    pub(super) fn on_read(&mut self, bytes: usize) {
        self.step_bytes += bytes;
    }
}
