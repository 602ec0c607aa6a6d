//! Links with little bandwidth. The background messages between two nodes wait in one queue, as they do in their
//! stream. Unlike other faults, this one lasts to the end of its run, so moves and hints must end in spite of it.
//!
//! The values of a run are tiny, so each state counts as if it had a large value.

use std::collections::BTreeMap;

use driftkv_core::message::{Class, Envelope, Message, Move};
use driftkv_core::time::Time;

use super::{World, network};

/// What a state weighs besides its bytes.
const STATE_BYTES: u64 = 100_000;
/// A queue that takes so long is full, and drops what is sent.
const QUEUE_MS_MAX: u64 = 30_000;

/// The sender, the receiver, and their boots.
type Stream = (usize, usize, (u32, u32));

/// The queues of all streams.
#[derive(Debug)]
pub(super) struct SlowLinks {
    /// In bytes a second; `None` if the links are fast.
    bandwidth: Option<u64>,
    empty_at: BTreeMap<Stream, Time>,
}

impl SlowLinks {
    pub(super) fn new(bandwidth: Option<u64>) -> SlowLinks {
        SlowLinks { bandwidth, empty_at: BTreeMap::new() }
    }

    /// How many milliseconds pass until the last byte of a message has left; `None` if it is dropped.
    pub(super) fn carry(&mut self, stream: Stream, envelope: &Envelope, now: Time) -> Option<u64> {
        let is_background = envelope.message.class() == Class::Background;
        let Some(bandwidth) = self.bandwidth.filter(|_| is_background) else { return Some(0) };
        let states = match &envelope.message {
            Message::Replicate(_) => 1,
            Message::Move(Move::CopyGive { states, .. }) => states.len() as u64,
            Message::Move(Move::HealGive { witness, .. }) => witness.states.len() as u64,
            _ => 0,
        };
        let bytes = network::encode(envelope.clone()).len() as u64 + states * STATE_BYTES;
        let empty_at = self.empty_at.entry(stream).or_default();
        if now.until(*empty_at) > QUEUE_MS_MAX {
            return None;
        }
        *empty_at = now.max(*empty_at).plus(bytes * 1_000 / bandwidth);
        Some(now.until(*empty_at))
    }
}

impl World {
    /// Whether the links of this run have little bandwidth.
    pub fn has_slow_links(&self) -> bool {
        self.slow_links.bandwidth.is_some()
    }
}
