//! The life of one stream to one peer. It dials, shakes hands and sends what the queue has. When
//! the stream is lost, it dials again after a pause of 50 ms to 1 s. The engine is told when the
//! foreground stream opens and when it is lost.
//! Invariants: a message that was queued before a loss is not sent after it. SWIM overtakes the
//! queue. Injected faults apply here, on the sending side, before a message reaches the wire.
//! When the CAs or the mode change, the link moves to a new stream and lets the old one drain. The engine is not
//! told, because a lost link would fail the puts that were forwarded on it.
//! Not here: the queues (`peers`) and the streams that other nodes dial (`api/peer`).

use std::sync::Arc;
use std::time::Duration;

use driftkv_core::id::{Incarnation, Process};
use driftkv_core::message::{Class, Envelope, Message};
use driftkv_proto::client::Connector;
use driftkv_proto::peer;
use driftkv_proto::v1::{Handshake, PeerFrame};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::frames::Framer;
use super::identity::{Caller, Identity};
use super::inbound::Inbound;
use super::{LANE_BYTES_MAX, LANE_MESSAGES_MAX, LaneState, size};
use crate::driver::{Handle, Job};
use crate::faults::{DelayLine, Fate, Faults};
use crate::security::{Era, Security};

/// How long it may take to dial and shake hands.
pub(crate) const OPEN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a link tries to move to a new stream, and how long the old one may drain.
pub(crate) const MOVE_TIMEOUT: Duration = Duration::from_secs(10);
pub(crate) const BACKOFF_MIN: Duration = Duration::from_millis(50);
pub(crate) const BACKOFF_MAX: Duration = Duration::from_secs(1);
pub(crate) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);
/// On a slow link, a ping waits long behind the data of the background stream. If the peer is gone, the
/// foreground stream finds that out and ends both.
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(120);
/// How many frames may wait between the queue and the transport. They are few, so that SWIM can
/// overtake.
const FRAMES_QUEUED: usize = 2;
/// How many messages are taken from the queue at once.
const TAKE_MAX: usize = 256;

/// One stream to one peer.
pub(super) struct Link {
    pub(super) peer: Incarnation,
    pub(super) name: String,
    pub(super) class: Class,
    pub(super) identity: Arc<Identity>,
    pub(super) faults: Faults,
    pub(super) handle: Handle,
    pub(super) state: Arc<LaneState>,
    /// Tells the background stream that the foreground stream to the same peer was lost.
    pub(super) lost: Arc<Notify>,
}

/// An open stream.
struct Open {
    frames: mpsc::Sender<PeerFrame>,
    answers: Streaming<PeerFrame>,
    callee: Caller,
    /// `None`: this node is unsecured.
    era: Option<Era>,
}

impl Link {
    /// Keeps the stream open while the task runs. `urgent` is the queue for SWIM, which only the
    /// foreground stream has.
    pub(super) async fn run(self, mut queue: mpsc::Receiver<Envelope>, mut urgent: Option<mpsc::Receiver<Envelope>>) {
        let mut backoff = BACKOFF_MIN;
        let mut last_complaint = String::new();
        loop {
            self.identity.place.allows_dialling().await;
            match self.open().await {
                Ok(open) => {
                    (backoff, last_complaint) = (BACKOFF_MIN, String::new());
                    self.serve(open, &mut queue, &mut urgent).await;
                }
                Err(why) if why != last_complaint => {
                    tracing::info!(peer = %self.name, address = %self.address(), class = ?self.class, %why, "no stream to a peer yet; trying again");
                    last_complaint = why;
                }
                Err(_) => {}
            }
            tokio::time::sleep(backoff).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    /// The newest address. An open stream stays when it changes, so a change of addresses disturbs no
    /// request.
    fn address(&self) -> String {
        self.identity.address(self.peer).unwrap_or_default()
    }

    async fn open(&self) -> Result<Open, String> {
        let opened = timeout(OPEN_TIMEOUT, self.dial()).await;
        opened.unwrap_or_else(|_| Err(format!("no answer in {} s", OPEN_TIMEOUT.as_secs())))
    }

    async fn dial(&self) -> Result<Open, String> {
        // Order: the era is taken before the settings of the dial, so that it is never newer than they are.
        let era = self.identity.security.as_ref().map(Security::era);
        let (frames, answers, theirs) = shake_hands(&self.identity, self.peer, &self.address(), self.class).await?;
        let callee = self.judge(theirs)?;
        Ok(Open { frames, answers, callee, era })
    }

    /// Waits for the end of `era`, and then opens the stream that takes over from one to `process`.
    ///
    /// Errors: why there is none. The old stream must end all the same.
    async fn successor(&self, era: Option<&Era>, process: Process) -> Result<Open, String> {
        let Some((security, era)) = self.identity.security.as_ref().zip(era) else {
            return std::future::pending().await;
        };
        security.era_ends(era).await;
        let until = Instant::now() + MOVE_TIMEOUT;
        loop {
            match self.open().await {
                Ok(open) if open.callee.process == process => return Ok(open),
                Ok(_) => return Err("another process answers for the peer".to_owned()),
                Err(why) if Instant::now() >= until => return Err(why),
                Err(_) => tokio::time::sleep(BACKOFF_MAX / 4).await,
            }
        }
    }

    /// Reads the last answers of a stream on which nothing more is sent.
    fn drain(&self, mut answers: Streaming<PeerFrame>, mut inbound: Inbound, era: Option<Era>) {
        let (faults, handle) = (self.faults.clone(), self.handle.clone());
        tokio::spawn(timeout(MOVE_TIMEOUT, async move {
            while let Ok(Some(frame)) = answers.message().await
                && inbound.take(frame, &faults, &handle).await.is_ok()
            {}
            drop(era);
        }));
    }

    fn judge(&self, theirs: Handshake) -> Result<Caller, String> {
        let callee = self.identity.judge_callee(self.peer, &theirs)?;
        self.identity.hear_revocations(&theirs, self.handle.health());
        Ok(callee)
    }

    /// Sends messages until the stream is lost.
    async fn serve(
        &self,
        open: Open,
        queue: &mut mpsc::Receiver<Envelope>,
        urgent: &mut Option<mpsc::Receiver<Envelope>>,
    ) {
        let Caller { process, synced, level, .. } = open.callee;
        // Order: discard what the last stream left before the engine may queue for this one.
        while let Ok(stale) = queue.try_recv() {
            self.state.taken(std::slice::from_ref(&stale));
        }
        self.state.set_up(true);
        let is_foreground = self.class == Class::Foreground;
        let peer = self.peer;
        if is_foreground && !self.handle.send(Job::LinkUp { peer, process, synced, level }).await {
            return;
        }
        tracing::debug!(peer = %self.name, class = ?self.class, "stream open");
        let line = DelayLine::new(LANE_MESSAGES_MAX, LANE_BYTES_MAX, size);
        let mut pump = Pump { link: self, frames: open.frames, framer: Framer::default(), line, out: Vec::new() };
        let why = tokio::select! {
            why = pump.run(open.answers, open.era, process, queue, urgent) => why,
            () = self.lost.notified(), if !is_foreground => "the foreground stream was lost".to_owned(),
        };
        self.state.set_up(false);
        tracing::debug!(peer = %self.name, class = ?self.class, %why, "stream lost");
        if is_foreground {
            self.lost.notify_waiters();
            self.handle.send(Job::LinkDown { peer }).await;
        }
    }
}

/// Opens a stream to `peer` at `address`, and returns its two ends with the handshake of whoever answers.
pub(super) async fn shake_hands(
    identity: &Identity,
    peer: Incarnation,
    address: &str,
    class: Class,
) -> Result<(mpsc::Sender<PeerFrame>, Streaming<PeerFrame>, Handshake), String> {
    let keepalive_timeout = if class == Class::Foreground { KEEPALIVE_TIMEOUT } else { BACKGROUND_TIMEOUT };
    let connector = Connector::default().with_keep_alive(KEEPALIVE_INTERVAL, keepalive_timeout);
    let dialled = peer::dial(&connector, address, identity.security.as_ref().map(Security::dialling)).await;
    let mut client = dialled.map_err(|error| format!("cannot connect: {}", root(&*error)))?;
    let (frames, outgoing) = mpsc::channel(FRAMES_QUEUED);
    let ours = Handshake { dialled: address.to_owned(), ..identity.handshake(peer, String::new()) };
    frames.try_send(PeerFrame { handshake: Some(ours), ..PeerFrame::default() }).map_err(|error| error.to_string())?;
    let outgoing = ReceiverStream::new(outgoing);
    let opened = match class {
        Class::Foreground => client.foreground(outgoing).await,
        Class::Background => client.background(outgoing).await,
    };
    let mut answers = opened.map_err(|status| cause(&status))?.into_inner();
    let first = answers.message().await.map_err(|status| status.message().to_owned())?;
    let theirs = first.and_then(|frame| frame.handshake).ok_or("the peer sent no handshake")?;
    Ok((frames, answers, theirs))
}

/// The process that answers for `member` at `address`, if one does. Only handshakes are exchanged.
pub(super) async fn process_at(identity: &Identity, member: Incarnation, address: &str) -> Option<Process> {
    let (.., theirs) =
        timeout(OPEN_TIMEOUT, shake_hands(identity, member, address, Class::Background)).await.ok()?.ok()?;
    let boot = u32::try_from(theirs.boot).ok()?;
    (theirs.incarnation == member.0).then_some(Process { boot, nonce: theirs.nonce })
}

/// Moves messages from the queue to the wire.
struct Pump<'a> {
    link: &'a Link,
    frames: mpsc::Sender<PeerFrame>,
    framer: Framer,
    /// Messages that injected faults hold back.
    line: DelayLine<Envelope>,
    out: Vec<Envelope>,
}

impl Pump<'_> {
    /// Runs until the link is lost, and returns the reason. `process` is the one that it leads to.
    async fn run(
        &mut self,
        mut answers: Streaming<PeerFrame>,
        mut era: Option<Era>,
        process: Process,
        queue: &mut mpsc::Receiver<Envelope>,
        urgent: &mut Option<mpsc::Receiver<Envelope>>,
    ) -> String {
        let link = self.link;
        loop {
            let mut inbound = Inbound::new(link.peer, Some(link.name.clone()));
            let successor = link.successor(era.as_ref(), process);
            let next = match self.carry(&mut answers, &mut inbound, successor, queue, urgent).await {
                Ok(next) => next,
                Err(why) => return why,
            };
            (self.frames, self.framer) = (next.frames, Framer::default());
            link.drain(std::mem::replace(&mut answers, next.answers), inbound, std::mem::replace(&mut era, next.era));
        }
    }

    /// Uses one stream until it is lost or has a successor. It changes over only between whole messages.
    async fn carry(
        &mut self,
        answers: &mut Streaming<PeerFrame>,
        inbound: &mut Inbound,
        successor: impl Future<Output = Result<Open, String>>,
        queue: &mut mpsc::Receiver<Envelope>,
        urgent: &mut Option<mpsc::Receiver<Envelope>>,
    ) -> Result<Open, String> {
        let (mut taken, mut successor) = (Vec::with_capacity(TAKE_MAX), Box::pin(successor));
        loop {
            let due = self.line.next_due();
            tokio::select! {
                biased;
                next = &mut successor => return next,
                answer = answers.message() => match answer {
                    Ok(Some(frame)) => inbound.take(frame, &self.link.faults, &self.link.handle).await?,
                    Ok(None) => return Err("the peer ended it".to_owned()),
                    Err(status) => return Err(status.message().to_owned()),
                },
                Some(swim) = next(urgent) => self.meet_faults(swim),
                count = queue.recv_many(&mut taken, TAKE_MAX) => {
                    if count == 0 {
                        return Err("this node no longer needs it".to_owned());
                    }
                    self.link.state.taken(&taken);
                    self.out.reserve(count);
                    taken.drain(..).for_each(|envelope| self.meet_faults(envelope));
                }
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
            }
            if !self.flush(urgent).await {
                return Err("the transport closed it".to_owned());
            }
        }
    }

    fn meet_faults(&mut self, envelope: Envelope) {
        match self.link.faults.outgoing(&self.link.name) {
            Fate::Pass if self.line.is_empty() => self.out.push(envelope),
            Fate::Pass => {
                let now = Instant::now();
                self.line.release(now);
                self.line.push(now, envelope, &[crate::faults::Copy::default()]);
            }
            Fate::Drop => {}
            Fate::Deliver(copies) => {
                let refused = self.line.push(Instant::now(), envelope, &copies);
                self.link.state.lost(refused);
            }
        }
    }

    /// Writes what may leave now. Returns false if the stream is gone.
    async fn flush(&mut self, urgent: &mut Option<mpsc::Receiver<Envelope>>) -> bool {
        let now = Instant::now();
        while let Some(envelope) = self.line.pop_due(now) {
            self.out.push(envelope);
        }
        for frame in self.framer.frames(std::mem::take(&mut self.out)) {
            // SWIM goes first even while the transport is slow.
            while let Some(swim) = urgent.as_mut().and_then(|urgent| urgent.try_recv().ok()) {
                self.meet_faults(swim);
            }
            let swim: Vec<Envelope> = self.out.drain(..).collect();
            debug_assert!(swim.iter().all(|envelope| matches!(envelope.message, Message::Swim(_))));
            for frame in self.framer.frames(swim) {
                if self.frames.send(frame).await.is_err() {
                    return false;
                }
            }
            if self.frames.send(frame).await.is_err() {
                return false;
            }
        }
        true
    }
}

/// The next message of an optional queue. Without a queue it waits forever.
async fn next(queue: &mut Option<mpsc::Receiver<Envelope>>) -> Option<Envelope> {
    match queue {
        Some(queue) => queue.recv().await,
        None => std::future::pending().await,
    }
}

/// Why a call failed. A peer that refuses our certificate says so only in the error of the connection.
pub(crate) fn cause(status: &tonic::Status) -> String {
    std::error::Error::source(status).map_or_else(|| status.message().to_owned(), root)
}

/// The innermost cause of an error, which is the system's own message.
pub(crate) fn root(error: &dyn std::error::Error) -> String {
    let mut innermost = error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    innermost.to_string()
}
