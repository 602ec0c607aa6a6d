//! Redis pub/sub, as a broadcast between the listeners of all members. See `docs/design.md`, Pub/sub.
//!
//! A message takes these steps:
//! 1. `commands` checks it. `outlets` numbers it and queues it for each peer, and `link` sends it.
//! 2. At each peer, `inlet` compares its number with the last one.
//! 3. At each node, the `registry` of its database puts it into the `mailbox` of each `subscriber`.
//! 4. The publisher gets the sum of the nodes' counts.
//!
//! Invariants: a message arrives at most once, and a subscriber that has missed one is closed as soon as its node
//! knows that. Subscriptions never leave their node. Every queue is bounded, and nothing here uses the engine.
//! Not here: the messages of scripts before their write is acknowledged, which core keeps with its replies.

mod commands;
mod fault_line;
mod inlet;
mod link;
mod mailbox;
mod outlets;
mod registry;
mod subscriber;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use driftkv_core::redis::Frame;
use driftkv_proto::v1::{BroadcastAnswer, Census, ChannelMessage};
use tokio::sync::{Notify, OnceCell, Semaphore, SemaphorePermit, mpsc};
use tokio::time::{Instant, timeout, timeout_at};

pub(super) use commands::{Pipeline, is_unsubscription, runs_after_writes};
pub(super) use subscriber::Subscriber;

use crate::config::Config;
use crate::faults::Faults;
use crate::metrics::pubsub::PubSubMetrics;
use crate::peers::Identity;
use inlet::Inlets;
use outlets::Outlets;
use registry::Registry;

/// The longest name of a channel. The time that a pattern takes grows with it.
const CHANNEL_BYTES_MAX: usize = 1_024;
/// The largest message. The names in one question or answer of `PUBSUB` may be as large.
const MESSAGE_BYTES_MAX: usize = 4 << 20;
/// Messages share a frame until it has this size.
const FRAME_BYTES: usize = 256 << 10;
/// What a frame and a name or message in it take besides their bytes.
const FRAME_OVERHEAD_BYTES: usize = 512;
const ITEM_OVERHEAD_BYTES: usize = 64;
/// How many bytes may wait for their answers. Further publishers wait for their turn, so the queue of a peer that
/// answers in time never overflows.
const IN_FLIGHT_BYTES_MAX: usize = 8 << 20;
/// How long the first subscription of a process waits for the streams of the peers.
const FIRST_STREAMS_TIMEOUT: Duration = Duration::from_secs(2);
/// After so much matching and queueing, other tasks get the thread.
const TURN: Duration = Duration::from_millis(2);

/// The subscriptions of a node, and its broadcast streams.
pub struct PubSub {
    identity: Arc<Identity>,
    faults: Faults,
    metrics: PubSubMetrics,
    /// How long the answer of a peer is awaited.
    timeout: Duration,
    /// Nodes name a database by its bucket, because that gives the rights, also while their numbers differ.
    registries: BTreeMap<String, Arc<Registry>>,
    outlets: Mutex<Outlets>,
    inlets: Mutex<Inlets>,
    in_flight: Semaphore,
    /// Is told when a stream from a peer has begun, or one to a peer has failed.
    streams_changed: Notify,
    first_streams: OnceCell<()>,
}

/// A request that was sent to the peers.
struct Asked {
    id: u64,
    /// It ends when no peer is awaited any more.
    answers: mpsc::Receiver<BroadcastAnswer>,
}

impl PubSub {
    /// Keeps a stream to each peer from now on, unless this node has no Redis database. It needs a tokio runtime.
    pub fn start(config: &Config, identity: Arc<Identity>, faults: Faults, metrics: PubSubMetrics) -> Arc<PubSub> {
        let timeout = Duration::from_millis(config.replica_timeout_ms);
        let registry = |bucket: &String| (bucket.clone(), Arc::new(Registry::new(bucket.clone(), metrics.clone())));
        let pubsub = Arc::new(PubSub {
            identity,
            faults,
            timeout,
            registries: config.redis.iter().map(|database| registry(&database.bucket)).collect(),
            outlets: Mutex::new(Outlets::new(timeout, metrics.clone())),
            inlets: Mutex::default(),
            metrics,
            in_flight: Semaphore::new(IN_FLIGHT_BYTES_MAX),
            streams_changed: Notify::new(),
            first_streams: OnceCell::new(),
        });
        if !pubsub.registries.is_empty() {
            tokio::spawn(link::keep_all(Arc::clone(&pubsub)));
        }
        pubsub
    }

    /// Publishes the messages in their order, and returns for each how many subscriptions have got it.
    ///
    /// It returns when all peers that are awaited have queued them. Otherwise the client's next message could take
    /// another node, and overtake them.
    pub(super) async fn publish(&self, bucket: &str, messages: Vec<ChannelMessage>) -> Vec<u64> {
        let (mut counts, mut rest) = (Vec::with_capacity(messages.len()), &messages[..]);
        while !rest.is_empty() {
            let mut bytes = 0;
            let fitting = rest.iter().take_while(|message| {
                let has_room = bytes < FRAME_BYTES;
                bytes += size(message);
                has_room
            });
            let (frame, later) = rest.split_at(fitting.count());
            counts.extend(self.publish_frame(bucket, frame).await);
            rest = later;
        }
        self.metrics.published.inc_by(messages.len() as u64);
        counts
    }

    async fn publish_frame(&self, bucket: &str, messages: &[ChannelMessage]) -> Vec<u64> {
        let _turn = self.take_turn(messages.iter().map(size).sum()).await;
        let asked = lock(&self.outlets).publish(bucket, messages.to_vec(), Instant::now());
        let mut counts = self.deliver(bucket, messages).await;
        self.collect(asked, |answer| add(&mut counts, &answer.counts)).await;
        counts
    }

    /// Asks all members about their subscriptions. The answer has the names of all, and the sums of their counts.
    async fn take_census(&self, census: Census) -> BroadcastAnswer {
        let _turn = self.take_turn(census.names.iter().map(name_size).sum()).await;
        let mut all = self.count_here(&census);
        let asked = lock(&self.outlets).ask(census, Instant::now());
        self.collect(asked, |answer| {
            add(&mut all.counts, &answer.counts);
            all.is_beyond_limit |= answer.is_beyond_limit;
            all.names.extend(answer.names);
            all.names.sort_unstable();
            all.names.dedup();
        })
        .await;
        all.names.sort_unstable();
        all
    }

    /// Waits until so many bytes more may be in flight.
    async fn take_turn(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        self.outlast_pause().await;
        self.in_flight.acquire_many((FRAME_OVERHEAD_BYTES + bytes).min(IN_FLIGHT_BYTES_MAX) as u32).await.ok()
    }

    async fn collect(&self, Asked { id, mut answers }: Asked, mut take: impl FnMut(BroadcastAnswer)) {
        let deadline = Instant::now() + self.timeout;
        loop {
            match timeout_at(deadline, answers.recv()).await {
                Ok(Some(answer)) => take(answer),
                Ok(None) => return,
                Err(_) => return lock(&self.outlets).give_up(id),
            }
        }
    }

    /// Queues the messages for the subscribers of this node, and returns their counts.
    async fn deliver(&self, bucket: &str, messages: &[ChannelMessage]) -> Vec<u64> {
        let (registry, mut counts, mut since) = (self.registries.get(bucket), Vec::new(), Instant::now());
        for message in messages {
            counts.push(registry.map_or(0, |registry| registry.deliver(message)));
            if since.elapsed() > TURN {
                tokio::task::yield_now().await;
                since = Instant::now();
            }
        }
        counts
    }

    fn count_here(&self, census: &Census) -> BroadcastAnswer {
        self.registries.get(&census.bucket).map(|registry| registry.count(census)).unwrap_or_default()
    }

    /// Waits until the peers that this node reaches have opened their streams to it, once after its start. A
    /// subscriber that came earlier would miss their messages, and be closed for that.
    async fn await_first_streams(&self) {
        let all_are_open = async {
            loop {
                let changed = self.streams_changed.notified();
                let reached = lock(&self.outlets).reached();
                if reached.iter().all(|peer| lock(&self.inlets).has_heard(*peer)) {
                    return;
                }
                changed.await;
            }
        };
        self.first_streams.get_or_init(|| async { drop(timeout(FIRST_STREAMS_TIMEOUT, all_are_open).await) }).await;
    }

    /// Waits while an injected fault lets this node stand still.
    async fn outlast_pause(&self) {
        if self.faults.active_count() > 0 {
            drop(self.faults.paused().wait_for(|is_paused| !is_paused).await);
        }
    }
}

/// Errors: a sentence that names the limit which the message exceeds.
pub(super) fn check_message(channel: &[u8], payload: &[u8]) -> Result<(), String> {
    check_channel(channel)?;
    if payload.len() > MESSAGE_BYTES_MAX {
        return Err(format!("the message is beyond the limit of driftkv, which is {MESSAGE_BYTES_MAX} bytes"));
    }
    Ok(())
}

fn check_channel(channel: &[u8]) -> Result<(), String> {
    if channel.len() > CHANNEL_BYTES_MAX {
        return Err(format!("the channel's name is beyond the limit of driftkv, which is {CHANNEL_BYTES_MAX} bytes"));
    }
    Ok(())
}

/// The message in a frame that follows the replies of a transaction.
pub(super) fn script_message(frame: Frame) -> Option<ChannelMessage> {
    let Frame::Push(words) = frame else { return None };
    let Ok([Frame::Bulk(channel), Frame::Bulk(payload)]) = <[Frame; 2]>::try_from(words) else { return None };
    Some(ChannelMessage { channel, payload, is_sharded: false })
}

fn size(message: &ChannelMessage) -> usize {
    name_size(&message.channel) + message.payload.len()
}

fn name_size(name: &Bytes) -> usize {
    ITEM_OVERHEAD_BYTES + name.len()
}

fn add(sums: &mut [u64], counts: &[u64]) {
    sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum = sum.saturating_add(*count));
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
