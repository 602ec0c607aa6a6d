//! The spans of one node, as its engine records them. They show where the time of requests and of
//! peers' questions goes.
//!
//! ```text
//! put | get | delete   a client's request, from arrival to answer; its parent is the client's span
//!   queue              until the engine takes it up
//!   store              the batch in which it was stepped
//!   sync               until that batch, or the one whose data it saw, is on disk
//!   ask replicate      from the question to a peer until its answer; `driftkv.peer` names the peer
//!     replicate        at that peer, from arrival to answer, with its own queue, store and sync
//! ```
//!
//! `ask fetch` with `fetch`, and `ask forward` with `forward`, are spans like `ask replicate` with
//! `replicate`. The requests for maps are called `update` and `get_map`.
//! Invariants: only recorded traces cost anything. Everything that is kept has a limit. A question
//! that gets no answer ends as an error or is forgotten.
//! Core knows nothing about spans. It reports which operation serves which request
//! (`Effect::Runs`), and passes `Envelope::trace` on without reading it.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant, SystemTime};

use driftkv_core::effect::{Failure, Origin, Watched};
use driftkv_core::id::{CommitNo, Incarnation};
use driftkv_core::message::{Envelope, Message, Trace};
use driftkv_wire::traceparent::Caller;
use opentelemetry::trace::{SpanContext, SpanId, SpanKind, Status, TraceFlags, TraceId, TraceState};
use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_sdk::trace::{SpanData, SpanEvents, SpanLinks};

use super::Exporter;
use crate::driver::Outcome;
use crate::metrics::Operation;

/// How many spans of each kind may be open at a time. Further ones are not recorded.
const OPEN_MAX: usize = 16_384;
/// The time after which a question counts as unanswered and an operation as finished.
const OPEN_FOR: Duration = Duration::from_secs(60);
/// How far the times of spans may be off.
const WALL_OFF_MAX: Duration = Duration::from_millis(50);
/// The whole, in millionths.
const ALL: u32 = 1_000_000;

/// The wall clock, read at one moment. All times of spans follow from it, so that equal moments
/// have equal times and a part never begins before its whole.
#[derive(Clone, Copy, Debug)]
struct Wall {
    at: Instant,
    time: SystemTime,
}

impl Wall {
    /// Reads both clocks several times and keeps the quickest reading, because the thread may have
    /// to wait between the two.
    fn look() -> Wall {
        let look = |_| {
            let (at, time) = (Instant::now(), SystemTime::now());
            (at.elapsed(), Wall { at, time })
        };
        let first = look(0);
        (0..4).map(look).fold(first, |best, next| if next.0 < best.0 { next } else { best }).1
    }

    fn time(self, at: Instant) -> SystemTime {
        let later = self.time.checked_add(at.saturating_duration_since(self.at));
        later.and_then(|time| time.checked_sub(self.at.saturating_duration_since(at))).unwrap_or(self.time)
    }

    /// Reads the clocks again if somebody has set the wall clock.
    fn follow(&mut self, now: Instant) {
        let (derived, time) = (self.time(now), SystemTime::now());
        let off = derived.duration_since(time).or_else(|_| time.duration_since(derived)).unwrap_or_default();
        if off > WALL_OFF_MAX {
            *self = Wall::look();
        }
    }
}

/// A span that has begun.
#[derive(Debug)]
struct Open {
    name: &'static str,
    trace: Trace,
    parent: u64,
    kind: SpanKind,
    since: Instant,
    peer: Option<String>,
}

/// The open spans of one node. They belong to the engine.
#[derive(Debug)]
pub struct Spans {
    exporter: Exporter,
    wall: Wall,
    scope: InstrumentationScope,
    /// How many of a million requests that come without a trace start one.
    sampled: u32,
    /// How many dropped spans the last sweep has counted.
    dropped: u64,
    /// The requests of clients, by the engine's token.
    clients: HashMap<u64, Open>,
    /// The questions of peers, by the peer and its operation.
    asked: HashMap<(Incarnation, u64), Open>,
    /// The operations that serve a recorded request.
    running: BTreeMap<u64, (Trace, Instant)>,
    /// The questions to peers that have no answer yet.
    asking: BTreeMap<(u64, Incarnation), Open>,
    /// The traces whose requests are in the batch that will be stepped next.
    taken: Vec<Trace>,
    /// The spans that wait for a commit to reach the disk.
    syncing: Vec<(CommitNo, Open)>,
}

impl Spans {
    /// Sends spans to `exporter`. `sampled` is how many of a million requests without a trace start
    /// one.
    pub fn new(exporter: Exporter, sampled: u32) -> Spans {
        Spans {
            exporter,
            wall: Wall::look(),
            scope: InstrumentationScope::builder("driftkv-node").with_version(env!("CARGO_PKG_VERSION")).build(),
            sampled,
            dropped: 0,
            clients: HashMap::new(),
            asked: HashMap::new(),
            running: BTreeMap::new(),
            asking: BTreeMap::new(),
            taken: Vec::new(),
            syncing: Vec::new(),
        }
    }

    /// Records that the engine takes up a client's request at `now`. It arrived at `at`, and
    /// `caller` decides whether it is recorded.
    pub fn client(&mut self, token: u64, operation: Operation, caller: Caller, at: Instant, now: Instant) {
        self.begin(token, operation.name(), caller, at, now);
    }

    /// The same for a watch. Its reads are shared with other watches, so they are no part of its trace.
    pub fn watch(&mut self, token: u64, caller: Caller, at: Instant, now: Instant) {
        self.begin(token, "watch", caller, at, now);
    }

    fn begin(&mut self, token: u64, name: &'static str, caller: Caller, at: Instant, now: Instant) {
        let (id, parent) = match caller {
            Caller::Recorded(span) => (span.id, span.span),
            Caller::Silent if self.is_sampled() => (rand::random(), 0),
            Caller::Silent | Caller::NotRecorded => return,
        };
        if self.clients.len() < OPEN_MAX {
            let open = Open::new(name, id, parent, SpanKind::Server, at);
            self.take_up(&open, now);
            self.clients.insert(token, open);
        }
    }

    fn is_sampled(&self) -> bool {
        self.sampled > 0 && rand::random_range(0..ALL) < self.sampled
    }

    fn take_up(&mut self, open: &Open, now: Instant) {
        self.finish(open.child("queue", SpanKind::Internal, open.since), now, Status::Unset, Vec::new());
        self.taken.push(open.trace);
    }

    /// Records that a peer's message is taken up at `now`. It arrived at `at`. A question begins a
    /// span here, and an answer ends one.
    pub fn heard(&mut self, from: Incarnation, envelope: &Envelope, at: Instant, now: Instant) {
        if let Some((op, is_refusal)) = answer_to(&envelope.message) {
            if let Some(open) = self.asking.remove(&(op, from)) {
                let status = if is_refusal { Status::error("refused") } else { Status::Unset };
                self.finish(open, at, status, Vec::new());
            }
            return;
        }
        let (Some(caller), Some((name, op))) = (envelope.trace.as_deref(), question(&envelope.message)) else { return };
        if self.asked.len() < OPEN_MAX {
            let open = Open::new(name, caller.id, caller.span, SpanKind::Server, at);
            self.take_up(&open, now);
            self.asked.insert((from, op), open);
        }
    }

    /// Records that the batch with all requests taken up so far was stepped. They wait for
    /// `commit`, unless `synced` has reached it.
    pub fn stepped(&mut self, began: Instant, ended: Instant, commit: CommitNo, synced: CommitNo) {
        for trace in std::mem::take(&mut self.taken) {
            let part = |name, since| Open::new(name, trace.id, trace.span, SpanKind::Internal, since);
            self.finish(part("store", began), ended, Status::Unset, Vec::new());
            if commit > synced && self.syncing.len() < OPEN_MAX {
                self.syncing.push((commit, part("sync", ended)));
            }
        }
    }

    /// Records that all commits up to `commit` are on disk.
    pub fn synced(&mut self, commit: CommitNo) {
        if self.syncing.is_empty() {
            return;
        }
        let now = Instant::now();
        let done: Vec<_> = self.syncing.extract_if(.., |(waits_for, _)| *waits_for <= commit).collect();
        for (_, open) in done {
            self.finish(open, now, Status::Unset, Vec::new());
        }
    }

    /// Records that core's operation `op` serves `origin`.
    pub fn runs(&mut self, origin: Origin, op: u64) {
        let open = match origin {
            Origin::Own | Origin::Region { .. } => None,
            Origin::Client(token) => self.clients.get(&token),
            Origin::Forwarded { from, op } => self.asked.get(&(from, op)),
        };
        if let Some(open) = open {
            self.running.insert(op, (open.trace, Instant::now()));
            if self.running.len() > OPEN_MAX {
                self.running.pop_first();
            }
        }
    }

    /// Records that `envelope` leaves for `to`, whose name is `name`. A question begins a span and
    /// carries its trace, and an answer ends one.
    pub fn leaves(&mut self, to: Incarnation, envelope: &mut Envelope, now: Instant, name: impl FnOnce() -> String) {
        if let Some((op, is_refusal)) = answer_to(&envelope.message) {
            if let Some(open) = self.asked.remove(&(to, op)) {
                let status = if is_refusal { Status::error("refused") } else { Status::Unset };
                self.finish(open, now, status, Vec::new());
            }
            return;
        }
        let Some((question, op)) = question(&envelope.message) else { return };
        let Some((trace, _)) = self.running.get(&op) else { return };
        if self.asking.len() >= OPEN_MAX {
            return;
        }
        let mut open = Open::new(asking(question), trace.id, trace.span, SpanKind::Client, now);
        open.peer = Some(name());
        envelope.trace = Some(Box::new(open.trace));
        self.asking.insert((op, to), open);
    }

    /// Records that a client's request has its answer.
    pub fn answered(&mut self, token: u64, outcome: &Outcome, now: Instant) {
        let Some(open) = self.clients.remove(&token) else { return };
        let (status, attributes) = match outcome {
            Ok(reply) => {
                let achieved = reply.achieved();
                let count = |name, count: u32| KeyValue::new(name, i64::from(count));
                let attributes = vec![
                    count("driftkv.primaries", achieved.primaries),
                    count("driftkv.fallbacks", achieved.fallbacks),
                    KeyValue::new("driftkv.is_strict", achieved.is_strict),
                ];
                (Status::Unset, attributes)
            }
            Err(failure) => (Status::error(failure.to_string()), Vec::new()),
        };
        self.finish(open, now, status, attributes);
    }

    /// Records that a watch has ended. It has no outcome if its client has gone.
    pub fn watched(&mut self, token: u64, outcome: Option<Result<&Watched, &Failure>>, now: Instant) {
        let Some(open) = self.clients.remove(&token) else { return };
        let (status, attribute) = match outcome {
            Some(Ok(watched)) => (Status::Unset, Some(KeyValue::new("driftkv.is_changed", watched.is_changed))),
            Some(Err(failure)) => (Status::error(failure.to_string()), None),
            None => (Status::Unset, None),
        };
        self.finish(open, now, status, attribute.into_iter().collect());
    }

    /// Records that the link to `peer` is lost, so no more answers come from it.
    pub fn lost(&mut self, peer: Incarnation) {
        let now = Instant::now();
        let lost: Vec<_> = self.asking.extract_if(.., |(_, to), _| *to == peer).collect();
        for (_, open) in lost {
            self.finish(open, now, Status::error("the link to the peer was lost"), Vec::new());
        }
        self.asked.retain(|(from, _), _| *from != peer);
    }

    /// Ends the questions that nobody answered, and forgets what is over. Returns how many spans
    /// were dropped since the last call.
    pub fn sweep(&mut self, now: Instant) -> u64 {
        self.wall.follow(now);
        let is_old = |since: Instant| now.saturating_duration_since(since) > OPEN_FOR;
        let old: Vec<_> = self.asking.extract_if(.., |_, open| is_old(open.since)).collect();
        for (_, open) in old {
            self.finish(open, now, Status::error("no answer"), Vec::new());
        }
        self.asked.retain(|_, open| !is_old(open.since));
        self.running.retain(|_, (_, since)| !is_old(*since));
        let before = std::mem::replace(&mut self.dropped, self.exporter.dropped());
        self.dropped - before
    }

    fn finish(&self, open: Open, ended: Instant, status: Status, mut attributes: Vec<KeyValue>) {
        attributes.extend(open.peer.map(|peer| KeyValue::new("driftkv.peer", peer)));
        let span = SpanId::from_bytes(open.trace.span.to_be_bytes());
        let id = TraceId::from_bytes(open.trace.id.to_be_bytes());
        self.exporter.send(SpanData {
            span_context: SpanContext::new(id, span, TraceFlags::SAMPLED, false, TraceState::default()),
            parent_span_id: SpanId::from_bytes(open.parent.to_be_bytes()),
            parent_span_is_remote: open.kind == SpanKind::Server && open.parent != 0,
            span_kind: open.kind,
            name: open.name.into(),
            start_time: self.wall.time(open.since),
            end_time: self.wall.time(ended),
            attributes,
            dropped_attributes_count: 0,
            events: SpanEvents::default(),
            links: SpanLinks::default(),
            status,
            instrumentation_scope: self.scope.clone(),
        });
    }
}

impl Open {
    fn new(name: &'static str, id: u128, parent: u64, kind: SpanKind, since: Instant) -> Open {
        let trace = Trace { id, span: rand::random_range(1..=u64::MAX) };
        Open { name, trace, parent, kind, since, peer: None }
    }

    fn child(&self, name: &'static str, kind: SpanKind, since: Instant) -> Open {
        Open::new(name, self.trace.id, self.trace.span, kind, since)
    }
}

/// The name of a question and its operation.
fn question(message: &Message) -> Option<(&'static str, u64)> {
    match message {
        Message::Replicate(replicate) if replicate.op != 0 => Some(("replicate", replicate.op)),
        Message::Fetch(fetch) => Some(("fetch", fetch.op)),
        Message::Forward { op, .. } => Some(("forward", *op)),
        _ => None,
    }
}

fn asking(question: &'static str) -> &'static str {
    match question {
        "replicate" => "ask replicate",
        "fetch" => "ask fetch",
        _ => "ask forward",
    }
}

/// The operation that a message answers, and whether the message is a refusal.
fn answer_to(message: &Message) -> Option<(u64, bool)> {
    match message {
        Message::ReplicateAck { op, .. } | Message::ForwardReply { op, .. } => Some((*op, false)),
        Message::FetchReply(reply) => Some((reply.op, false)),
        Message::ReplicateRefused { op, .. } | Message::FetchRefused { op, .. } => Some((*op, true)),
        _ => None,
    }
}
