//! What a node sends to its peers: the numbers of its messages, a queue for each peer, and the answers that it awaits.
//!
//! Invariants: frames enter each queue in the order of their numbers. A queue is bounded, and a frame that does not
//! fit is dropped. Nothing is queued for a peer whose stream has failed, and nothing is sent twice.
//! It has no clock, and the caller passes the time.
//! Not here: the streams (`link`), and what a peer does about a gap (`inlet`).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use driftkv_core::id::{Incarnation, Process};
use driftkv_proto::v1::broadcast_frame::Request;
use driftkv_proto::v1::{
    BroadcastAnswer, BroadcastFrame, Census, ChannelMessage, LastNumber, LastNumbers, Publication,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::Instant;

use super::{Asked, FRAME_OVERHEAD_BYTES, IN_FLIGHT_BYTES_MAX, name_size, size};
use crate::metrics::pubsub::{PeerState, PubSubMetrics};

/// How many bytes may wait for one peer. The queues of all peers share their frames.
pub(super) const QUEUE_BYTES_MAX: usize = 2 * IN_FLIGHT_BYTES_MAX;
pub(super) const QUEUE_FRAMES_MAX: usize = QUEUE_BYTES_MAX / FRAME_OVERHEAD_BYTES;

/// The sending side of all broadcast streams.
pub(super) struct Outlets {
    timeout: Duration,
    metrics: PubSubMetrics,
    began: Instant,
    last_id: u64,
    /// For each bucket, the number and the time of its last message.
    last_messages: BTreeMap<String, (u64, Instant)>,
    peers: BTreeMap<Incarnation, Outlet>,
}

/// What the link to a peer needs of its outlet. Both end when the peer is no member any more.
pub(super) struct Feed {
    pub(super) queue: mpsc::Receiver<Queued>,
    /// The process of the peer that has last opened a stream to this node.
    pub(super) caller: watch::Receiver<Process>,
}

/// A frame with its room in a queue.
pub(super) struct Queued {
    pub(super) frame: Arc<BroadcastFrame>,
    _room: OwnedSemaphorePermit,
}

struct Outlet {
    state: PeerState,
    metrics: PubSubMetrics,
    queue: mpsc::Sender<Queued>,
    room: Arc<Semaphore>,
    caller: watch::Sender<Process>,
    /// Where the answer to each awaited frame goes.
    awaited: HashMap<u64, mpsc::Sender<BroadcastAnswer>>,
}

impl Outlets {
    /// A peer is late if it takes longer than `timeout`.
    pub(super) fn new(timeout: Duration, metrics: PubSubMetrics) -> Outlets {
        let (last_messages, peers) = Default::default();
        Outlets { timeout, metrics, began: Instant::now(), last_id: 0, last_messages, peers }
    }

    /// Keeps an outlet for each of `peers`, and returns the feeds of the new ones.
    ///
    /// A new peer is awaited until its first stream fails. Otherwise the first messages of a node that has restarted
    /// would be lost, and close the subscribers of all others.
    pub(super) fn set_peers(&mut self, peers: &[Incarnation], now: Instant) -> Vec<(Incarnation, Feed)> {
        self.peers.retain(|peer, _| peers.contains(peer));
        let mut feeds = Vec::new();
        for &peer in peers {
            if !self.peers.contains_key(&peer) {
                let (outlet, feed) = Outlet::new(self.metrics.clone());
                self.peers.insert(peer, outlet);
                self.send_last_numbers(now, |to, _| to == peer);
                feeds.push((peer, feed));
            }
        }
        feeds
    }

    /// Numbers the messages, and queues them for all peers that have a stream.
    pub(super) fn publish(&mut self, bucket: &str, messages: Vec<ChannelMessage>, now: Instant) -> Asked {
        let (last, at) = self.last_messages.entry(bucket.to_owned()).or_insert((0, now));
        let first_number = *last + 1;
        (*last, *at) = (*last + messages.len() as u64, now);
        let publication = Publication { bucket: bucket.to_owned(), first_number, messages };
        self.send(Request::Publication(publication), now, |state| state != PeerState::Down)
    }

    /// Queues a question for the peers that are awaited.
    pub(super) fn ask(&mut self, census: Census, now: Instant) -> Asked {
        self.send(Request::Census(census), now, |state| state == PeerState::Awaited)
    }

    /// Repeats the last numbers, so that the loss of a last message shows too. The answers end a peer's lateness.
    pub(super) fn repeat_last_numbers(&mut self, now: Instant) {
        let has_published = !self.last_messages.is_empty();
        self.send_last_numbers(now, |_, state| state == PeerState::Late || (has_published && state != PeerState::Down));
    }

    /// The peers that have not answered this request are late from now on.
    pub(super) fn give_up(&mut self, id: u64) {
        for outlet in self.peers.values_mut() {
            if outlet.awaited.remove(&id).is_some() {
                outlet.set_state(PeerState::Late);
            }
        }
    }

    /// A stream to `peer` has opened. The peer learns at once what it has missed.
    pub(super) fn on_open(&mut self, peer: Incarnation, now: Instant) {
        if let Some(outlet) = self.peers.get_mut(&peer).filter(|outlet| outlet.state == PeerState::Down) {
            outlet.set_state(PeerState::Awaited);
            self.send_last_numbers(now, |to, _| to == peer);
        }
    }

    /// The stream to `peer` was lost, or could not be opened. Nobody waits for it any longer.
    pub(super) fn on_failure(&mut self, peer: Incarnation) {
        if let Some(outlet) = self.peers.get_mut(&peer) {
            outlet.set_state(PeerState::Down);
            outlet.awaited = HashMap::new();
        }
    }

    /// A late peer has caught up when it answers in time, and its queue has room for all that may be in flight.
    pub(super) fn on_answer(&mut self, peer: Incarnation, answer: BroadcastAnswer, now: Instant) {
        let took = (now - self.began).saturating_sub(Duration::from_millis(answer.queued_ms));
        let Some(outlet) = self.peers.get_mut(&peer) else { return };
        let has_room = outlet.room.available_permits() >= IN_FLIGHT_BYTES_MAX;
        if outlet.state == PeerState::Late && took < self.timeout && has_room {
            outlet.set_state(PeerState::Awaited);
        }
        if let Some(waiter) = outlet.awaited.remove(&answer.id) {
            let _ = waiter.try_send(answer);
        }
    }

    /// A process of `peer` has opened its stream to this node, so it can probably be dialled too.
    pub(super) fn on_call(&self, peer: Incarnation, process: Process) {
        if let Some(outlet) = self.peers.get(&peer) {
            outlet.caller.send_replace(process);
        }
    }

    /// The peers whose streams have not failed.
    pub(super) fn reached(&self) -> Vec<Incarnation> {
        self.peers.iter().filter(|(_, outlet)| outlet.state != PeerState::Down).map(|(peer, _)| *peer).collect()
    }

    fn send(&mut self, request: Request, now: Instant, gets_it: fn(PeerState) -> bool) -> Asked {
        let (frame, (waiter, answers)) = (self.frame(request, now), mpsc::channel(self.peers.len().max(1)));
        for outlet in self.peers.values_mut() {
            if gets_it(outlet.state) && outlet.push(&frame) {
                outlet.awaited.extend((outlet.state == PeerState::Awaited).then(|| (frame.id, waiter.clone())));
            } else if let Some(Request::Publication(publication)) = &frame.request {
                self.metrics.unsent.inc_by(publication.messages.len() as u64);
            }
        }
        Asked { id: frame.id, answers }
    }

    fn send_last_numbers(&mut self, now: Instant, gets_them: impl Fn(Incarnation, PeerState) -> bool) {
        let last_number = |(bucket, (number, at)): (&String, &(u64, Instant))| LastNumber {
            bucket: bucket.clone(),
            number: *number,
            age_ms: (now - *at).as_millis() as u64,
        };
        let buckets = self.last_messages.iter().map(last_number).collect();
        let frame = self.frame(Request::LastNumbers(LastNumbers { buckets }), now);
        for (_, outlet) in self.peers.iter_mut().filter(|(peer, outlet)| gets_them(**peer, outlet.state)) {
            outlet.push(&frame);
        }
    }

    fn frame(&mut self, request: Request, now: Instant) -> Arc<BroadcastFrame> {
        self.last_id += 1;
        let queued_ms = (now - self.began).as_millis() as u64;
        Arc::new(BroadcastFrame { handshake: None, id: self.last_id, queued_ms, request: Some(request) })
    }
}

impl Outlet {
    fn new(metrics: PubSubMetrics) -> (Outlet, Feed) {
        let ((queue, waiting), (caller, called)) =
            (mpsc::channel(QUEUE_FRAMES_MAX), watch::channel(Process::default()));
        let (state, room) = (PeerState::Awaited, Arc::new(Semaphore::new(QUEUE_BYTES_MAX)));
        metrics.peers(state).inc();
        (
            Outlet { state, metrics, queue, room, caller, awaited: HashMap::new() },
            Feed { queue: waiting, caller: called },
        )
    }

    /// Returns whether the frame has found room. A peer whose queue is full is late.
    fn push(&mut self, frame: &Arc<BroadcastFrame>) -> bool {
        let room = Arc::clone(&self.room).try_acquire_many_owned(frame_size(frame) as u32);
        let is_queued = room.is_ok_and(|_room| self.queue.try_send(Queued { frame: Arc::clone(frame), _room }).is_ok());
        if !is_queued {
            self.set_state(PeerState::Late);
        }
        is_queued
    }

    fn set_state(&mut self, state: PeerState) {
        self.metrics.peers(std::mem::replace(&mut self.state, state)).dec();
        self.metrics.peers(state).inc();
    }
}

impl Drop for Outlet {
    fn drop(&mut self) {
        self.metrics.peers(self.state).dec();
    }
}

/// About how much memory a frame takes.
pub(super) fn frame_size(frame: &Arc<BroadcastFrame>) -> usize {
    FRAME_OVERHEAD_BYTES
        + match &frame.request {
            Some(Request::Publication(publication)) => publication.messages.iter().map(size).sum(),
            Some(Request::Census(census)) => census.names.iter().map(name_size).sum(),
            Some(Request::LastNumbers(last)) => size_of_val(&last.buckets[..]),
            None => 0,
        }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use tokio::sync::mpsc::error::TryRecvError;

    use super::*;

    const PEER: Incarnation = Incarnation(2);
    const TIMEOUT: Duration = Duration::from_millis(500);

    fn with_one_peer() -> (Outlets, Feed, Instant) {
        let mut outlets = Outlets::new(TIMEOUT, PubSubMetrics::default());
        let now = outlets.began;
        let (_, mut feed) = outlets.set_peers(&[PEER], now).pop().unwrap();
        feed.queue.try_recv().unwrap();
        (outlets, feed, now)
    }

    fn publish(outlets: &mut Outlets, bytes: usize, now: Instant) -> Asked {
        outlets.publish("b", vec![ChannelMessage { payload: vec![0; bytes].into(), ..Default::default() }], now)
    }

    fn is_awaited(asked: &mut Asked) -> bool {
        asked.answers.try_recv() == Err(TryRecvError::Empty)
    }

    fn answer_next(outlets: &mut Outlets, feed: &mut Feed, now: Instant) {
        let BroadcastFrame { id, queued_ms, .. } = *feed.queue.try_recv().unwrap().frame;
        outlets.on_answer(PEER, BroadcastAnswer { id, queued_ms, ..Default::default() }, now);
    }

    #[test]
    fn a_late_peer_is_not_awaited_until_it_answers_in_time() {
        let (mut outlets, mut feed, now) = with_one_peer();
        let mut first = publish(&mut outlets, 1, now);
        assert!(is_awaited(&mut first));
        outlets.give_up(first.id);
        answer_next(&mut outlets, &mut feed, now + TIMEOUT);
        assert!(!is_awaited(&mut publish(&mut outlets, 1, now + TIMEOUT)));
        answer_next(&mut outlets, &mut feed, now + TIMEOUT);
        assert!(is_awaited(&mut publish(&mut outlets, 1, now + TIMEOUT)));
    }

    #[test]
    fn a_full_queue_drops_messages_and_their_numbers_are_not_used_again() {
        let (mut outlets, mut feed, now) = with_one_peer();
        (0..20).for_each(|_| drop(publish(&mut outlets, 1 << 20, now)));
        assert_eq!((feed.queue.len(), outlets.metrics.unsent.get()), (15, 5));
        answer_next(&mut outlets, &mut feed, now);
        assert_eq!(outlets.metrics.peers(PeerState::Late).get(), 1, "its queue is still too full");
        while feed.queue.try_recv().is_ok() {}
        outlets.repeat_last_numbers(now + Duration::from_secs(1));
        let buckets = vec![LastNumber { bucket: "b".to_owned(), number: 20, age_ms: 1_000 }];
        assert_eq!(feed.queue.try_recv().unwrap().frame.request, Some(Request::LastNumbers(LastNumbers { buckets })));
    }

    #[test]
    fn a_peer_without_a_stream_is_not_awaited_and_gets_only_the_last_numbers_when_it_has_one() {
        let (mut outlets, mut feed, now) = with_one_peer();
        let mut first = publish(&mut outlets, 1, now);
        outlets.on_failure(PEER);
        assert!(!is_awaited(&mut first) && !is_awaited(&mut publish(&mut outlets, 1, now)));
        outlets.repeat_last_numbers(now);
        assert_eq!((feed.queue.len(), outlets.reached()), (1, Vec::new()));
        feed.queue.try_recv().unwrap();
        outlets.on_open(PEER, now);
        assert!(matches!(feed.queue.try_recv().unwrap().frame.request, Some(Request::LastNumbers(_))));
        assert!(is_awaited(&mut publish(&mut outlets, 1, now)));
    }

    #[test]
    fn a_node_that_has_never_published_repeats_nothing_and_a_former_member_loses_its_feed() {
        let (mut outlets, feed, now) = with_one_peer();
        outlets.repeat_last_numbers(now);
        outlets.set_peers(&[], now);
        assert!(feed.queue.is_empty() && feed.queue.is_closed());
        assert_eq!(outlets.metrics.peers(PeerState::Awaited).get(), 0);
    }
}
