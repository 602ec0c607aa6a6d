//! The life of the broadcast stream to each peer. A link dials, shakes hands, sends what its queue has, and dials
//! again when the stream is lost.
//!
//! Each stream has a connection of its own, so that no flood of messages delays SWIM or the requests for keys.
//! Invariants: a frame that was queued before a loss is not sent after it. When the CAs or the mode change, the old
//! stream is answered to its end before the new one is used, so no message is lost or overtaken.
//! Not here: what is sent (`outlets`), and the streams that peers dial (`inlet`).

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use driftkv_core::id::{Incarnation, Process};
use driftkv_proto::client::Connector;
use driftkv_proto::peer;
use driftkv_proto::v1::{BroadcastAnswer, BroadcastFrame};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::fault_line::FaultLine;
use super::outlets::{Feed, Queued, frame_size};
use super::{PubSub, lock};
use crate::peers::link::{
    BACKOFF_MAX, BACKOFF_MIN, KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT, MOVE_TIMEOUT, OPEN_TIMEOUT, cause, root,
};
use crate::security::{Era, Security};

/// How often a node repeats its last numbers.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);
/// How many frames may wait between the queue and the transport.
const FRAMES_QUEUED: usize = 2;
const FORMER_MEMBER: &str = "the peer is no member any more";

struct Link {
    pubsub: Arc<PubSub>,
    peer: Incarnation,
    name: String,
}

/// An open stream.
struct Open {
    frames: mpsc::Sender<BroadcastFrame>,
    answers: Streaming<BroadcastAnswer>,
    process: Process,
    /// `None`: this node is unsecured.
    era: Option<Era>,
}

/// Keeps a link to each other member of the layout, and repeats the last numbers. It never ends.
pub(super) async fn keep_all(pubsub: Arc<PubSub>) {
    let (mut layouts, mut repeats) = (pubsub.identity.layouts(), tokio::time::interval(REPEAT_INTERVAL));
    layouts.mark_changed();
    repeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Ok(()) = layouts.changed() => {
                let peers = pubsub.identity.peers();
                lock(&pubsub.inlets).forget_all_but(&peers);
                for (peer, feed) in lock(&pubsub.outlets).set_peers(&peers, Instant::now()) {
                    let link = Link { pubsub: Arc::clone(&pubsub), peer, name: pubsub.identity.name(peer) };
                    tokio::spawn(link.run(feed));
                }
            }
            _ = repeats.tick() => lock(&pubsub.outlets).repeat_last_numbers(Instant::now()),
        }
    }
}

impl Link {
    async fn run(self, mut feed: Feed) {
        let mut backoff = BACKOFF_MIN;
        while !feed.queue.is_closed() {
            self.pubsub.identity.place.allows_dialling().await;
            // A peer of an earlier release answers with UNIMPLEMENTED. It has no subscribers, so it counts as down.
            let why = match self.open().await {
                Ok(open) => {
                    backoff = BACKOFF_MIN;
                    self.serve(open, &mut feed).await
                }
                Err(why) => why,
            };
            tracing::debug!(peer = %self.name, %why, "no broadcast stream to a peer; trying again");
            lock(&self.pubsub.outlets).on_failure(self.peer);
            self.pubsub.streams_changed.notify_waiters();
            while feed.queue.try_recv().is_ok() {}
            // A call of the peer shortens the pause. Without any pause, two nodes could dial each other in a loop.
            sleep(BACKOFF_MIN).await;
            drop(timeout(backoff - BACKOFF_MIN, feed.caller.changed()).await);
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    async fn open(&self) -> Result<Open, String> {
        let opened = timeout(OPEN_TIMEOUT, self.dial()).await;
        opened.unwrap_or_else(|_| Err(format!("no answer in {} s", OPEN_TIMEOUT.as_secs())))
    }

    async fn dial(&self) -> Result<Open, String> {
        let identity = &self.pubsub.identity;
        // Order: the era is taken before the settings of the dial, so that it is never newer than they are.
        let era = identity.security.as_ref().map(Security::era);
        let address = identity.address(self.peer).ok_or(FORMER_MEMBER)?;
        let connector = Connector::default().with_keep_alive(KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT);
        let dialled = peer::dial(&connector, &address, identity.security.as_ref().map(Security::dialling)).await;
        let mut client = dialled.map_err(|error| format!("cannot connect: {}", root(&*error)))?;
        let (frames, outgoing) = mpsc::channel(FRAMES_QUEUED);
        let hello =
            BroadcastFrame { handshake: Some(identity.handshake(self.peer, String::new())), ..Default::default() };
        frames.try_send(hello).map_err(|error| error.to_string())?;
        let opened = client.broadcast(ReceiverStream::new(outgoing)).await;
        let mut answers = opened.map_err(|status| cause(&status))?.into_inner();
        let first = answers.message().await.map_err(|status| cause(&status))?;
        let theirs = first.and_then(|answer| answer.handshake).ok_or("the peer sent no handshake")?;
        let process = identity.judge_callee(self.peer, &theirs)?.process;
        Ok(Open { frames, answers, process, era })
    }

    /// Sends frames until the stream is lost, and returns the reason.
    async fn serve(&self, mut open: Open, feed: &mut Feed) -> String {
        lock(&self.pubsub.outlets).on_open(self.peer, Instant::now());
        let mut line = FaultLine::new(self.pubsub.faults.clone(), frame_size);
        loop {
            let Open { frames, answers, process, era } = open;
            let mut reading = pin!(self.read(answers));
            open = tokio::select! {
                why = &mut reading => return why,
                why = self.write(&frames, &mut feed.queue, &mut line) => return why,
                // If its machine has failed, only the keepalive would end the stream to the old process.
                true = async { feed.caller.wait_for(|caller| caller.boot > process.boot).await.is_ok() } => {
                    return "the peer has restarted".to_owned();
                }
                next = self.successor(era.as_ref(), process) => match next {
                    Ok(next) => next,
                    Err(why) => return why,
                },
            };
            drop(frames);
            drop(timeout(MOVE_TIMEOUT, reading).await);
        }
    }

    async fn read(&self, mut answers: Streaming<BroadcastAnswer>) -> String {
        loop {
            match answers.message().await {
                Ok(Some(_)) if self.pubsub.faults.loses_incoming(&self.name) => {}
                Ok(Some(answer)) => lock(&self.pubsub.outlets).on_answer(self.peer, answer, Instant::now()),
                Ok(None) => return "the peer ended it".to_owned(),
                Err(status) => return cause(&status),
            }
        }
    }

    /// It takes a frame only when the transport has room for it, so none is lost if this is cancelled.
    async fn write(
        &self,
        frames: &mpsc::Sender<BroadcastFrame>,
        queue: &mut mpsc::Receiver<Queued>,
        line: &mut FaultLine<Arc<BroadcastFrame>>,
    ) -> String {
        while let Ok(room) = frames.reserve().await {
            self.pubsub.outlast_pause().await;
            let frame = tokio::select! {
                biased;
                frame = line.due() => Some(frame),
                queued = queue.recv() => match queued {
                    Some(queued) => line.admit(&self.name, queued.frame),
                    None => return FORMER_MEMBER.to_owned(),
                },
            };
            if let Some(frame) = frame {
                room.send(Arc::unwrap_or_clone(frame));
            }
        }
        "the transport closed it".to_owned()
    }

    /// Waits for the end of `era`, and then opens the stream that takes over from one to `process`.
    ///
    /// Errors: why there is none. The old stream must end all the same.
    async fn successor(&self, era: Option<&Era>, process: Process) -> Result<Open, String> {
        let Some((security, era)) = self.pubsub.identity.security.as_ref().zip(era) else {
            return std::future::pending().await;
        };
        security.era_ends(era).await;
        let until = Instant::now() + MOVE_TIMEOUT;
        loop {
            match self.open().await {
                Ok(open) if open.process == process => return Ok(open),
                Ok(_) => return Err("another process answers for the peer".to_owned()),
                Err(why) if Instant::now() >= until => return Err(why),
                Err(_) => sleep(BACKOFF_MAX / 4).await,
            }
        }
    }
}
