//! Reads the broadcast stream of a peer, hands its messages to the subscribers of this node, and answers.
//!
//! A sender numbers its messages for each process and bucket, and never sends one again.
//! Invariants: nothing is read before the handshake is judged. A message with an old number is dropped. After a gap,
//! no subscriber that may have missed a message gets another one.
//! Not here: the streams that this node dials (`link`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use driftkv_core::id::{Incarnation, Process};
use driftkv_proto::v1::broadcast_frame::Request;
use driftkv_proto::v1::{BroadcastAnswer, BroadcastFrame, LastNumber, Publication};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::fault_line::FaultLine;
use super::{FRAME_OVERHEAD_BYTES, PubSub, lock, name_size};
use crate::api::peer::HANDSHAKE_TIMEOUT;

/// How many answers may wait for the transport. Nothing is read meanwhile.
const ANSWERS_QUEUED: usize = 16;

type Answers = mpsc::Sender<Result<BroadcastAnswer, Status>>;

/// What this node has heard from the last process of each peer.
#[derive(Default)]
pub(super) struct Inlets(BTreeMap<Incarnation, (Process, Arc<Mutex<Heard>>)>);

/// The last number of one process for each bucket. It is locked while a frame is delivered, because a stream that
/// was replaced may still bring one.
#[derive(Default)]
struct Heard(BTreeMap<String, u64>);

/// How a number follows those before it.
#[derive(Debug, PartialEq, Eq)]
enum Sequence {
    Old,
    Next,
    AfterGap,
}

impl PubSub {
    /// Accepts the stream of a peer, and reads it in the background. A refusal gives its reason in the handshake.
    pub async fn accept(
        self: Arc<Self>,
        mut frames: Streaming<BroadcastFrame>,
    ) -> Result<ReceiverStream<Result<BroadcastAnswer, Status>>, Status> {
        let first = timeout(HANDSHAKE_TIMEOUT, frames.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("no handshake in time"))??;
        let Some(theirs) = first.and_then(|frame| frame.handshake) else {
            return Err(Status::invalid_argument("the first frame of a stream must be a handshake"));
        };
        let ((answers, outgoing), judged) = (mpsc::channel(ANSWERS_QUEUED), self.identity.judge(&theirs));
        let ours = self.identity.handshake(Incarnation(theirs.incarnation), judged.clone().err().unwrap_or_default());
        let _ = answers.try_send(Ok(BroadcastAnswer { handshake: Some(ours), ..BroadcastAnswer::default() }));
        if let Ok(caller) = judged {
            lock(&self.outlets).on_call(caller.incarnation, caller.process);
            tokio::spawn(self.read(caller.incarnation, caller.process, frames, answers));
        }
        Ok(ReceiverStream::new(outgoing))
    }

    async fn read(
        self: Arc<Self>,
        peer: Incarnation,
        process: Process,
        mut frames: Streaming<BroadcastFrame>,
        to: Answers,
    ) {
        let (mut line, mut heard) = (FaultLine::new(self.faults.clone(), answer_size), None);
        loop {
            let answer = tokio::select! {
                biased;
                answer = line.due() => Some(answer),
                frame = frames.message() => {
                    let Ok(Some(frame)) = frame else { return };
                    self.outlast_pause().await;
                    // The layout may learn the name of a new member after its stream has opened.
                    let name = self.identity.name(peer);
                    if self.faults.loses_incoming(&name) {
                        continue;
                    }
                    let heard = heard.get_or_insert_with(|| self.begin_hearing(peer, process));
                    let answer = self.take(frame, &name, &mut *heard.lock().await).await;
                    answer.and_then(|answer| line.admit(&name, answer))
                }
                () = to.closed() => return,
            };
            if let Some(answer) = answer
                && to.send(Ok(answer)).await.is_err()
            {
                return;
            }
        }
    }

    /// The first frame shows that the peer queues its messages for this node, which the handshake does not.
    fn begin_hearing(&self, peer: Incarnation, process: Process) -> Arc<Mutex<Heard>> {
        let heard = lock(&self.inlets).of(peer, process);
        self.streams_changed.notify_waiters();
        heard
    }

    /// Old messages get no answer, because it could overtake the one that has their counts.
    async fn take(&self, frame: BroadcastFrame, from: &str, heard: &mut Heard) -> Option<BroadcastAnswer> {
        let mut answer = BroadcastAnswer::default();
        match frame.request {
            Some(Request::Publication(Publication { bucket, first_number, messages }))
                if self.registries.contains_key(&bucket) =>
            {
                match heard.advance(&bucket, first_number.saturating_sub(1), messages.len() as u64) {
                    Sequence::Old => return None,
                    Sequence::Next => {}
                    Sequence::AfterGap => self.close_after_gap(&bucket, from, Duration::ZERO),
                }
                answer.counts = self.deliver(&bucket, &messages).await;
            }
            Some(Request::LastNumbers(last)) => {
                for LastNumber { bucket, number, age_ms } in last.buckets {
                    if self.registries.contains_key(&bucket) && heard.advance(&bucket, number, 0) == Sequence::AfterGap
                    {
                        self.close_after_gap(&bucket, from, Duration::from_millis(age_ms));
                    }
                }
            }
            Some(Request::Census(census)) => answer = self.count_here(&census),
            // This node lacks the database, or a newer release asks something else.
            Some(Request::Publication(_)) | None => {}
        }
        Some(BroadcastAnswer { id: frame.id, queued_ms: frame.queued_ms, ..answer })
    }

    /// The last lost message is at least `age` old, so anyone who has subscribed since then has missed nothing.
    fn close_after_gap(&self, bucket: &str, peer: &str, age: Duration) {
        let Some((registry, lost_at)) = self.registries.get(bucket).zip(Instant::now().checked_sub(age)) else {
            return;
        };
        let closed = registry.close_subscribed_by(lost_at);
        if closed > 0 {
            tracing::warn!(peer, bucket, closed, "messages of a peer were lost, so their subscribers are closed");
        }
    }
}

impl Inlets {
    /// Whether a frame has come from `peer`.
    pub(super) fn has_heard(&self, peer: Incarnation) -> bool {
        self.0.contains_key(&peer)
    }

    /// Forgets the nodes that are no members and have no stream.
    pub(super) fn forget_all_but(&mut self, peers: &[Incarnation]) {
        self.0.retain(|peer, (_, heard)| peers.contains(peer) || Arc::strong_count(heard) > 1);
    }

    fn of(&mut self, peer: Incarnation, process: Process) -> Arc<Mutex<Heard>> {
        let (known, heard) = self.0.entry(peer).or_default();
        if std::mem::replace(known, process) != process {
            *heard = Arc::default();
        }
        Arc::clone(heard)
    }
}

impl Heard {
    /// Notes that `count` messages follow the one with the number `before`.
    fn advance(&mut self, bucket: &str, before: u64, count: u64) -> Sequence {
        let last = self.0.entry(bucket.to_owned()).or_default();
        if before < *last {
            return Sequence::Old;
        }
        if std::mem::replace(last, before.saturating_add(count)) == before {
            Sequence::Next
        } else {
            Sequence::AfterGap
        }
    }
}

fn answer_size(answer: &BroadcastAnswer) -> usize {
    FRAME_OVERHEAD_BYTES + size_of_val(&answer.counts[..]) + answer.names.iter().map(name_size).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::Sequence::{AfterGap, Next, Old};
    use super::*;

    #[test]
    fn a_repeated_or_overtaken_frame_is_old_and_each_gap_shows_once() {
        let mut heard = Heard::default();
        let frames = [(0, 2), (0, 2), (2, 0), (3, 1), (2, 1), (4, 1), (7, 0), (7, 0), (5, 2), (7, 1)];
        let sequences = frames.map(|(before, count)| heard.advance("b", before, count));
        assert_eq!(sequences, [Next, Old, Next, AfterGap, Old, Next, AfterGap, Next, Old, Next]);
        assert_eq!(heard.advance("other", 0, 1), Next);
    }

    #[test]
    fn numbers_outlast_a_stream_and_begin_anew_with_a_process() {
        let (mut inlets, peer) = (Inlets::default(), Incarnation(2));
        let [first, again, second] = [1, 1, 2].map(|boot| inlets.of(peer, Process { boot, nonce: 7 }));
        assert!(Arc::ptr_eq(&first, &again) && !Arc::ptr_eq(&first, &second));
        inlets.forget_all_but(&[]);
        assert!(inlets.has_heard(peer), "it may be a member of a newer layout");
        drop(second);
        inlets.forget_all_but(&[]);
        assert!(!inlets.has_heard(peer));
    }
}
