//! The simulated network. It delays, loses, doubles and reorders messages. A cut blocks one
//! direction or both, and the sender may notice it or not.
//! Messages pass through their wire encoding (`driftkv_wire` and protobuf), as between real nodes.
//! Invariant: a message arrives only if neither node has restarted since it was sent, as over a
//! connection.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use driftkv_core::message::{Envelope, Message, Reap};
use driftkv_proto::v1;
use driftkv_wire::{from_wire, to_wire};
use prost::Message as _;
use rand::RngExt;
use rand::rngs::SmallRng;

/// The longest time that a new layout takes to a slow adopter.
const LATE_MS: u64 = 2_000;

/// Whether the sender notices a cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// The connection breaks and the sender is told.
    Broken,
    /// Messages vanish and nobody is told.
    Silent,
}

/// The links between all nodes.
#[derive(Debug, Default)]
pub struct Network {
    /// The probability that a message is lost, in percent.
    pub loss: u32,
    /// The probability that a message arrives twice, in percent.
    pub doubling: u32,
    /// The nodes that new layouts reach late.
    pub slow_adopters: BTreeSet<usize>,
    /// Tests for the messages that never reach a node.
    pub losses: Vec<Selection>,
    /// Tests for the messages of a script that reach a node late, and by how many milliseconds.
    pub lags: Vec<(Selection, u64)>,
    cuts: BTreeMap<(usize, usize), Cut>,
}

/// A message that a script has recorded.
#[derive(Clone, Debug)]
pub struct Recorded {
    /// Its sender.
    pub from: usize,
    /// Its receiver.
    pub to: usize,
    /// The message.
    pub envelope: Envelope,
}

/// A node, and a test for the messages to it.
type Selection = (usize, fn(&Message) -> bool);

impl Network {
    /// Cuts one direction of a link.
    pub fn cut(&mut self, from: usize, to: usize, cut: Cut) {
        self.cuts.insert((from, to), cut);
    }

    /// Ends all cuts, all loss and doubling of messages, and the delays of new layouts.
    pub fn heal(&mut self) {
        *self = Network::default();
    }

    /// Whether the sender believes that it has a connection.
    pub fn is_connected(&self, from: usize, to: usize) -> bool {
        self.cuts.get(&(from, to)) != Some(&Cut::Broken)
    }

    /// Whether messages get through.
    pub fn passes(&self, from: usize, to: usize) -> bool {
        !self.cuts.contains_key(&(from, to))
    }

    /// Whether a test says that this message is lost.
    pub fn loses(&self, to: usize, message: &Message) -> bool {
        self.losses.iter().any(|(node, is_lost)| *node == to && is_lost(message))
    }

    /// By how many milliseconds the tests say that this message is late.
    pub fn lag_ms(&self, to: usize, message: &Message) -> u64 {
        self.lags.iter().filter(|((node, is_late), _)| *node == to && is_late(message)).map(|(_, ms)| ms).sum()
    }

    /// The delay of each copy of a message to `to`, in milliseconds. Empty if the message is lost.
    pub fn delays(&self, rng: &mut SmallRng, to: usize, message: &Message) -> Vec<u64> {
        let is_late = self.slow_adopters.contains(&to) && matches!(message, Message::LayoutGive(_));
        let copies = match rng.random_range(0..100u32) {
            roll if roll < self.loss => 0,
            roll if roll < self.loss + self.doubling => 2,
            _ => 1,
        };
        (0..copies).map(|_| if is_late { rng.random_range(100..LATE_MS) } else { delay(rng) }).collect()
    }
}

/// Adds what reaping must withstand: states that arrive once more when their key may be long gone, and
/// questions that are late or come twice.
pub fn haunt(rng: &mut SmallRng, message: &Message, delays: &mut Vec<u64>) {
    let is_question = matches!(message, Message::Reap(Reap::Ask { .. } | Reap::Drop(_)));
    match rng.random_range(0..20) {
        0 if message.is_stamped() => delays.push(rng.random_range(100..LATE_MS)),
        0 if is_question => delays.iter_mut().for_each(|delay| *delay += 100),
        1 if is_question => delays.push(rng.random_range(10..300)),
        _ => {}
    }
}

/// Loses many of the orders to reap. Some readers then combine their per-actor counts, while others go on writing.
pub fn lose_drops(rng: &mut SmallRng, message: &Message, delays: &mut Vec<u64>) {
    if matches!(message, Message::Reap(Reap::Drop(_))) && rng.random_range(0..3) == 0 {
        delays.clear();
    }
}

/// A delay that no node takes for a fault. Nodes still learn of a new layout at very different times.
pub fn calm_delay(rng: &mut SmallRng, message: &Message) -> u64 {
    rng.random_range(1..if matches!(message, Message::LayoutGive(_)) { 60 } else { 8 })
}

/// A random delay. Most are short, but some are long enough for later messages to overtake.
fn delay(rng: &mut SmallRng) -> u64 {
    if rng.random_range(0..20) == 0 { rng.random_range(5..200) } else { rng.random_range(1..8) }
}

/// The bytes of an envelope on the wire.
pub fn encode(envelope: Envelope) -> Bytes {
    to_wire(envelope).encode_to_vec().into()
}

/// Decodes an envelope.
///
/// Errors: the encoding does not carry what core sent.
pub fn decode(bytes: Bytes) -> Result<Envelope, String> {
    let wire = v1::Envelope::decode(bytes).map_err(|e| e.to_string())?;
    from_wire(wire).map_err(|e| e.to_string())
}
