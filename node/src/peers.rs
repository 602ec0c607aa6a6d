//! The streams between nodes, as the engine sees them.
//!
//! A node dials every other member of its layout and keeps two long-lived streams to it: a
//! foreground and a background stream. It sends its messages on the streams that it dialled. While it
//! has none to a peer, it answers on the stream on which that peer called. Messages
//! that wait together are written together, and no timer delays them. Each stream has a queue for
//! 4,096 messages or 64 MiB. SWIM has a short queue of its own and overtakes the others.
//!
//! Invariants: nothing is queued while a stream is down. Every queue is bounded, and a message that
//! does not fit is dropped, because core can cope with lost messages. Nothing here blocks the
//! engine.
//! Not here: the life of one stream (`peers/link`), the messages that arrive (`peers/inbound`),
//! whether this node may dial at all (`peers/place`), and the service that accepts streams (`api/peer`).
//!
//! # Life of a change of the layout
//! 1. `api/admin` hands the order to core, where the members vote on it (`node/core/src/cluster/change.rs`). Before
//!    `driftkv layout` names a new peer address, it has the nodes try it (`peers/probe`).
//! 2. When core has adopted the layout, [`Peers`] dials the new addresses.
//! 3. A node at another address may be a copy, so it dials nobody. `driftkv up`, `driftkv bootstrap` and the operator
//!    declare a move by telling each node where all are now. A node remembers that until it ends or the layout
//!    changes it (`peers/identity`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use driftkv_core::id::{CommitNo, Incarnation};
use driftkv_core::layout::{Layout, Member};
use driftkv_core::message::{BatchAnswer, Class, Envelope, Message, Move, Reap};
use driftkv_proto::v1::PeerFrame;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;

use crate::driver::Handle;
use crate::faults::{Fate, Faults, Membership};
use driftkv_wire::to_wire;

pub mod frames;
pub mod identity;
pub mod inbound;
pub(crate) mod link;
pub mod place;
pub mod probe;
pub mod relocation;

pub use identity::Identity;
use link::Link;

/// How many messages may wait for one stream.
const LANE_MESSAGES_MAX: usize = 4_096;
/// How many bytes of states may wait for one stream. A single message may be larger if it waits
/// alone.
const LANE_BYTES_MAX: usize = 64 << 20;
/// How many SWIM messages may wait for one stream.
const URGENT_MAX: usize = 64;
/// The largest answer that goes back on the stream of a caller.
const BACK_BYTES_MAX: usize = 256 << 10;

/// The sending end of one stream's queue.
#[derive(Debug)]
struct Lane {
    queue: mpsc::Sender<Envelope>,
    state: Arc<LaneState>,
    task: JoinHandle<()>,
}

/// What the two ends of a stream's queue share.
#[derive(Debug, Default)]
pub(crate) struct LaneState {
    is_up: AtomicBool,
    bytes: AtomicUsize,
    dropped: AtomicU64,
}

#[derive(Debug)]
struct Outlet {
    name: String,
    urgent: mpsc::Sender<Envelope>,
    foreground: Lane,
    background: Lane,
}

/// All streams that this node has dialled. They belong to the engine.
pub struct Peers {
    identity: Arc<Identity>,
    faults: Faults,
    handle: Handle,
    quorums: Quorums,
    outlets: BTreeMap<Incarnation, Outlet>,
}

/// The cluster's N, R and W. Injected faults need them to limit how many nodes they disturb.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub struct Quorums {
    pub n: u32,
    pub r: u32,
    pub w: u32,
}

impl Peers {
    /// Starts without any stream. What arrives goes to `handle`.
    pub fn new(identity: Arc<Identity>, faults: Faults, handle: Handle, quorums: Quorums) -> Peers {
        Peers { identity, faults, handle, quorums, outlets: BTreeMap::new() }
    }

    /// Keeps a stream of each class to every other member of `layout`. It needs a tokio runtime.
    pub fn connect(&mut self, layout: &Layout) {
        self.identity.set_layout(layout);
        let names = layout.members.iter().map(|member| member.name.clone()).collect();
        let Quorums { n, r, w } = self.quorums;
        self.faults.set_members(Membership { names, n, r, w });
        let me = self.identity.incarnation();
        self.outlets.retain(|incarnation, _| layout.member(*incarnation).is_some());
        for member in layout.members.iter().filter(|member| member.incarnation != me) {
            if !self.outlets.contains_key(&member.incarnation) {
                let outlet = self.open(member);
                self.outlets.insert(member.incarnation, outlet);
            }
        }
    }

    fn open(&self, member: &Member) -> Outlet {
        let (urgent, urgent_queue) = mpsc::channel(URGENT_MAX);
        let lost = Arc::new(Notify::new());
        Outlet {
            name: member.name.clone(),
            urgent,
            foreground: self.lane(member, Class::Foreground, Some(urgent_queue), Arc::clone(&lost)),
            background: self.lane(member, Class::Background, None, lost),
        }
    }

    fn lane(&self, member: &Member, class: Class, urgent: Option<mpsc::Receiver<Envelope>>, lost: Arc<Notify>) -> Lane {
        let (queue, waiting) = mpsc::channel(LANE_MESSAGES_MAX);
        let state = Arc::<LaneState>::default();
        let link = Link {
            peer: member.incarnation,
            name: member.name.clone(),
            class,
            identity: Arc::clone(&self.identity),
            faults: self.faults.clone(),
            handle: self.handle.clone(),
            state: Arc::clone(&state),
            lost,
        };
        let task = tokio::spawn(link.run(waiting, urgent));
        Lane { queue, state, task }
    }

    /// Queues a message, or drops it if the stream is down or its queue is full. Core can cope with
    /// lost messages.
    pub fn send(&self, to: Incarnation, class: Class, envelope: Envelope) {
        if matches!(envelope.message, Message::FenceAnswer { is_behind: true, .. }) {
            // An outdated copy was declared as moved. It halts, and its original may return.
            self.identity.forget_move(to);
        }
        let Some(outlet) = self.outlets.get(&to) else {
            // Only members are dialled, and none without a layout.
            return self.send_back(to, envelope);
        };
        if !outlet.foreground.state.is_up.load(Ordering::Acquire) && may_go_back(&envelope) {
            // The way back has no line for injected delays, so it is closed while a fault is on the link.
            if self.faults.outgoing(&outlet.name) == Fate::Pass {
                self.send_back(to, envelope);
            }
            return;
        }
        if matches!(envelope.message, Message::Swim(_)) {
            if outlet.foreground.state.is_up.load(Ordering::Acquire) {
                let _ = outlet.urgent.try_send(envelope);
            }
            return;
        }
        let lane = if class == Class::Foreground { &outlet.foreground } else { &outlet.background };
        if let Some(dropped) = lane.push(envelope)
            && dropped.is_power_of_two()
        {
            tracing::warn!(peer = %outlet.name, ?class, dropped, "the queue to a peer is full: messages are dropped");
        }
    }

    fn send_back(&self, to: Incarnation, envelope: Envelope) {
        self.identity.answer(to, || PeerFrame { envelopes: vec![to_wire(envelope)], ..PeerFrame::default() });
    }

    /// Records that `commit` is durable. Every message from now on says so.
    pub fn set_synced(&self, commit: CommitNo) {
        self.identity.set_synced(commit);
    }

    /// Whether this node dials nobody, because it is a copy or has moved.
    pub fn is_displaced(&self) -> bool {
        self.identity.place.is_displaced()
    }

    /// The name of a peer, or its incarnation if the layout does not have it.
    pub fn name(&self, incarnation: Incarnation) -> String {
        self.outlets.get(&incarnation).map_or_else(|| incarnation.to_string(), |outlet| outlet.name.clone())
    }
}

impl Lane {
    /// Queues a message. If it had to be dropped, returns how many messages this stream has dropped
    /// so far.
    fn push(&self, envelope: Envelope) -> Option<u64> {
        if !self.state.is_up.load(Ordering::Acquire) {
            return None;
        }
        let bytes = size(&envelope);
        let before = self.state.bytes.fetch_add(bytes, Ordering::Relaxed);
        let fits = before == 0 || before.saturating_add(bytes) <= LANE_BYTES_MAX;
        if fits && self.queue.try_send(envelope).is_ok() {
            return None;
        }
        self.state.bytes.fetch_sub(bytes, Ordering::Relaxed);
        Some(self.state.dropped.fetch_add(1, Ordering::Relaxed) + 1)
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl LaneState {
    fn set_up(&self, is_up: bool) {
        self.is_up.store(is_up, Ordering::Release);
    }

    /// Counts messages for which there was no room.
    fn lost(&self, count: usize) {
        self.dropped.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Gives back the bytes of messages that have left the queue.
    fn taken(&self, envelopes: &[Envelope]) {
        let bytes = envelopes.iter().map(size).sum();
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// Whether this is an answer that a peer should get although this node cannot dial it. A pod that was replaced
/// has a new address, and its peers learn that one by one. Meanwhile its clients would wait in vain.
///
/// Answers of the rollback fence are left out, so that a node is ready only once a majority can dial it.
fn may_go_back(envelope: &Envelope) -> bool {
    let is_awaited = match &envelope.message {
        Message::FenceAnswer { .. } => false,
        Message::LayoutGive(_) => true,
        other => other.is_answer(),
    };
    is_awaited && size(envelope) <= BACK_BYTES_MAX
}

/// The size of the parts that make a message large, such as states and puts.
pub(crate) fn size(envelope: &Envelope) -> usize {
    match &envelope.message {
        Message::Replicate(replicate) => replicate.state.len(),
        Message::FetchReply(reply) => reply.state.as_ref().map_or(0, |state| state.len()),
        Message::Forward { put, .. } => put.len(),
        Message::FetchBatch { questions, .. } => questions.iter().map(|question| question.place.len() + 24).sum(),
        Message::FetchBatchReply { answers, .. } => {
            answers.iter().map(|answer| if let BatchAnswer::State(state) = answer { state.len() } else { 8 }).sum()
        }
        Message::Move(Move::CopyGive { states, dedup_records, .. }) => {
            states.iter().chain(dedup_records).map(|(key, value)| key.len() + value.len()).sum()
        }
        Message::Move(Move::ListGive { part: Some(part), .. }) => {
            part.states.iter().map(|listed| listed.key.len() + listed.state.len() + 16).sum()
        }
        Message::ForwardReply { outcome, .. } => outcome.len(),
        Message::Reap(Reap::Offer(keys) | Reap::Ask { keys, .. } | Reap::Drop(keys)) => {
            keys.iter().map(|candidate| candidate.key.bucket().len() + candidate.key.key().len() + 24).sum()
        }
        Message::LayoutGive(layout) | Message::Accept { layout, .. } => layout.len(),
        Message::Promise { accepted, .. } => accepted.as_ref().map_or(0, |(_, layout)| layout.len()),
        Message::TreeKeys { keys, .. } => keys.iter().map(|(key, _)| key.len() + 16).sum(),
        Message::TreeWant { keys, .. } => keys.iter().map(|key| key.len() + 8).sum(),
        _ => 0,
    }
}
