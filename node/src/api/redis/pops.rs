//! The pops that name several keys, and those that wait. See `docs/design.md`, Lists and sorted sets.
//!
//! A pop tries its keys in turn. If all are empty, it joins a line for each of them. Only the first in a line watches the
//! key, and tries an ordinary pop when that shows something. So a push wakes one client at each node.
//!
//! Invariant: a pop that has begun is never cancelled, and none begins once its connection is known to have closed.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_core::redis::{Call, Combine, Frame, Pop, Snapshot, Step, Transaction, Type, Value};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::OwnedMutexGuard;

use super::session::Session;
use super::store::{MANY, Store};

/// The most keys of one pop. Each takes a watch while it waits.
const KEYS_MAX: usize = 256;
/// How long the first in a line pauses after its watch has failed. It then tries a pop, which fails or replaces the watch.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A database, a key, and the type that is awaited.
type LineName = (u32, Bytes, Type);
/// Its lock is fair, so those who wait for it are served in the order of their arrival.
type Line = Arc<tokio::sync::Mutex<Seen>>;

/// The clients of this node that wait.
#[derive(Debug, Default)]
pub(super) struct Lines {
    /// Each with the number of its places.
    all: Mutex<HashMap<LineName, (Line, usize)>>,
    /// How many clients wait.
    pub(super) blocked: Gauge,
}

/// What the last watch of a line has shown.
#[derive(Debug, Default)]
struct Seen {
    bookmark: Bytes,
    /// How many pops are worth a try before the next watch.
    members: usize,
    is_large: bool,
}

/// One client in one line.
struct Place<'a> {
    lines: &'a Lines,
    name: LineName,
    line: Line,
    step: Step,
    /// It has this once it is the first.
    turn: Option<OwnedMutexGuard<Seen>>,
}

/// Whether `call` is a pop that cannot join a batch.
pub(super) fn runs_alone(call: &Call) -> bool {
    matches!(call.combine, Combine::Pop(Pop { wait, .. }) if !wait.is_zero() || call.steps.len() > 1)
}

/// Refuses a pop with more keys than it may have. In a block, all its steps would run.
pub(super) fn check_keys(call: &Call, is_in_block: bool) -> Result<(), Frame> {
    let (most, what) = if is_in_block { (1, "one key in a transaction") } else { (KEYS_MAX, "256 keys") };
    if matches!(call.combine, Combine::Pop(_)) && call.steps.len() > most {
        return Err(Frame::error(format_args!(
            "a pop of so many keys is beyond the limit of driftkv, which is {what}"
        )));
    }
    Ok(())
}

impl Session {
    /// Runs a pop for which [`runs_alone`] holds, and which has arrived at `began`. Returns `None` if `ended` comes first,
    /// and then nothing is popped.
    pub(super) async fn pop(&self, call: &Call, began: Instant, ended: impl Future<Output = ()>) -> Option<Frame> {
        let (&Combine::Pop(Pop { kind, wait }), Ok(store)) = (&call.combine, self.store()) else {
            return self.store().err();
        };
        let mut timeout = pin!(tokio::time::sleep(wait.saturating_sub(began.elapsed())));
        for (key, step) in &call.steps {
            if (wait.is_zero() || !self.is_owed_to_others(&store, key, kind).await)
                && let Some(reply) = self.try_pop(key, step).await
            {
                return Some(reply);
            }
        }
        if wait.is_zero() {
            return Some(Frame::NilArray);
        }
        let lines = &self.api.lines;
        let join =
            |(key, step): &(Bytes, Step)| lines.join((self.database, Bytes::copy_from_slice(key), kind), step.clone());
        let mut places: FuturesUnordered<_> = call.steps.iter().map(|step| join(step).wait(&store)).collect();
        let (_blocked, mut ended) = (Blocked::new(&lines.blocked), pin!(ended));
        loop {
            let mut place = tokio::select! {
                biased;
                () = &mut ended => return None,
                () = &mut timeout => return Some(Frame::NilArray),
                Some(place) = places.next() => place,
            };
            // As in Valkey, a key that has got another type meanwhile is only not ready.
            let reply = self.try_pop(&place.name.1, &place.step).await.filter(|reply| !is_wrong_type(reply));
            if let Some(seen) = &mut place.turn {
                seen.members = match reply {
                    None => 0,
                    Some(Frame::Error(_)) => seen.members,
                    Some(_) => seen.members.saturating_sub(1),
                };
            }
            if reply.is_some() {
                return reply;
            }
            places.push(place.wait(&store));
        }
    }

    /// Whether at least as many clients of this node wait for `key` as it has members. A newcomer must not overtake them.
    async fn is_owed_to_others(&self, store: &Store<'_>, key: &Bytes, kind: Type) -> bool {
        let waiting = self.api.lines.length(&(self.database, key.clone(), kind));
        let has_few = |value: &Value| value.kind == kind && value.fields.len() <= waiting;
        let is_owed = |small: Snapshot| small.value.as_ref().is_none_or(has_few);
        waiting > 0 && store.read_small(key).await.is_ok_and(|small| small.is_some_and(is_owed))
    }

    /// Returns `None` if the key is empty.
    async fn try_pop(&self, key: &Bytes, step: &Step) -> Option<Frame> {
        let replies = async { Ok(self.store()?.run(key, &Transaction::of(step.clone())).await?.0) };
        let reply = replies.await.map_or_else(Some, |mut replies| replies.pop());
        reply.filter(|reply| !matches!(reply, Frame::Nil | Frame::NilArray))
    }
}

impl Lines {
    fn length(&self, name: &LineName) -> usize {
        self.all.lock().unwrap_or_else(PoisonError::into_inner).get(name).map_or(0, |(_, places)| *places)
    }

    fn join(&self, name: LineName, step: Step) -> Place<'_> {
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        let (line, places) = all.entry(name.clone()).or_default();
        *places += 1;
        Place { lines: self, line: Arc::clone(line), name, step, turn: None }
    }
}

impl<'a> Place<'a> {
    /// Waits until this client is the first, and a pop is worth a try.
    async fn wait(mut self, store: &Store<'_>) -> Place<'a> {
        let mut seen = match self.turn.take() {
            Some(turn) => turn,
            None => Arc::clone(&self.line).lock_owned().await,
        };
        let (_, key, kind) = &self.name;
        while seen.members == 0 {
            let Some((members, bookmark)) = store.watch(key, *kind, seen.bookmark.clone()).await else {
                tokio::time::sleep(RETRY_PAUSE).await;
                break;
            };
            // A watch cannot tell two large states apart. So one that had nothing to pop is polled, such as an expired one.
            let is_large = members == MANY;
            if is_large && seen.is_large {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            *seen = Seen { bookmark: if is_large { Bytes::new() } else { bookmark }, members, is_large };
        }
        self.turn = Some(seen);
        self
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut all = self.lines.all.lock().unwrap_or_else(PoisonError::into_inner);
        let places = all.get_mut(&self.name).map(|(_, places)| std::mem::replace(places, *places - 1));
        if places == Some(1) {
            all.remove(&self.name);
        }
    }
}

/// Counts a client as blocked for as long as it lives.
struct Blocked<'a>(&'a Gauge);

impl Blocked<'_> {
    fn new(gauge: &Gauge) -> Blocked<'_> {
        gauge.inc();
        Blocked(gauge)
    }
}

impl Drop for Blocked<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}

fn is_wrong_type(reply: &Frame) -> bool {
    matches!(reply, Frame::Error(why) if why.starts_with(b"WRONGTYPE"))
}
