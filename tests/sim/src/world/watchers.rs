//! Clients that watch keys for the whole of a run, at any node. They give up on a node that is silent, and now and
//! then cancel a call or go on from a bare context.
//! The judge sees each call as a get, so an answer must keep all that a get promises. `invariants/watches.rs` has the
//! rules that only watches have.

use bytes::Bytes;
use driftkv_core::config::Mode;
use driftkv_core::effect::{Failure, Get, Input, ReadMode, Reply, Request, Watch, Watched};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::time::Time;
use rand::RngExt;

use super::{Due, World};
use crate::invariants::Invariant;
use crate::invariants::watches::{self, Shown};
use crate::trace;

/// How many watchers a run has that is about watches.
pub const WATCHERS: usize = 4;
const LOOK_MS: u64 = 10;
const WAIT_MS_MAX: u32 = 1_500;
/// How long a client waits for an answer beyond its wait. Two reads fit into that.
const PATIENCE_MS: u64 = 6_500;
/// How soon a watcher must learn what regions have agreed on. None of its reads waits for a leader.
const LEARN_ACROSS_REGIONS_MS: u64 = 8_000;
/// The tokens of watches lie above those of all other honest clients.
const FIRST_TOKEN: u64 = 1 << 24;

/// All watchers of a run.
#[derive(Debug, Default)]
pub struct Watchers {
    /// How many answers have reported a change, and how many none.
    pub counts: [usize; 2],
    /// The linearizable answers about values that no history has taken yet.
    pub reads: Vec<WatchRead>,
    /// The answers to the watches of scripts.
    pub answers: Vec<Result<Watched, Failure>>,
    all: Vec<Watcher>,
    calls: u64,
}

/// An answer as a read of a register.
#[derive(Clone, Debug)]
pub struct WatchRead {
    /// What was read.
    pub key: Key,
    /// When the call began and ended.
    pub during: (Time, Time),
    /// The put whose value it showed.
    pub value: Option<RequestId>,
}

#[derive(Debug)]
struct Watcher {
    get: Get,
    last: Option<Watched>,
    call: Option<Call>,
}

#[derive(Clone, Copy, Debug)]
struct Call {
    token: u64,
    node: usize,
    boot: u32,
    asked_at: Time,
    /// When its time is up, by the clock of its node.
    until: Time,
    has_bookmark: bool,
}

impl World {
    /// Starts the watchers. Several of them share a key and a mode, so that they share reads.
    pub fn start_watchers(&mut self, count: usize, keys: &[Key]) {
        let strict = if self.config(0).mode == Mode::Leaderless { ReadMode::Monotonic } else { ReadMode::Linearizable };
        for _ in 0..count {
            let key = keys[self.rng.random_range(0..keys.len().min(2))].clone();
            let mode = if self.rng.random_bool(0.5) { strict } else { ReadMode::Eventual };
            let r = u32::from(self.rng.random_bool(0.3));
            let get = Get { key, mode, max_age_ms: 0, r, timeout_ms: 0, wanted: Default::default() };
            self.watchers.all.push(Watcher { get, last: None, call: None });
        }
        self.after(LOOK_MS, Due::Watchers);
    }

    pub(super) fn tick_watchers(&mut self) {
        self.after(LOOK_MS, Due::Watchers);
        for at in 0..self.watchers.all.len() {
            let call = self.watchers.all[at].call;
            match call {
                Some(call) if self.gives_up(call) => {
                    self.watchers.all[at].call = None;
                    self.input(call.node, Input::Unwatch { token: call.token });
                }
                None if !self.present().is_empty() && self.rng.random_bool(0.2) => self.call_again(at),
                _ => {}
            }
        }
    }

    fn gives_up(&mut self, call: Call) -> bool {
        let is_broken = !self.is_up(call.node) || self.machines[call.node].boot != call.boot;
        let is_late = self.now >= call.asked_at.plus(u64::from(WAIT_MS_MAX) + PATIENCE_MS);
        is_broken || is_late || self.rng.random_bool(0.002)
    }

    fn call_again(&mut self, at: usize) {
        let (node, wait_ms) = (self.any_node(), self.rng.random_range(50..WAIT_MS_MAX));
        let (is_bare, watcher) = (self.rng.random_bool(0.1), &self.watchers.all[at]);
        let (since, has_bookmark) = match &watcher.last {
            Some(last) => match &*last.reply {
                Reply::Get { context, .. } if is_bare => (context.clone(), false),
                _ => (last.bookmark.clone(), true),
            },
            None => (Bytes::new(), false),
        };
        let token = self.watch(node, Watch { get: watcher.get.clone(), since, wait_ms });
        let (boot, until) = (self.machines[node].boot, self.machines[node].clock.read(self.now).plus(wait_ms.into()));
        self.watchers.all[at].call = Some(Call { token, node, boot, asked_at: self.now, until, has_bookmark });
    }

    /// Sends a watch to `node`, and returns its token.
    pub fn watch(&mut self, node: usize, watch: Watch) -> u64 {
        let (token, get) = (self.watch_token(), Request::Get(watch.get.clone()));
        self.trace.note(self.now, || {
            format!("client {token} watches n{node} for {} ms: {}", watch.wait_ms, trace::request(&get))
        });
        self.show_request(node, token, &get);
        self.judge_of_mut(node).presented(node, token, &watch.get.key, &watch.since);
        self.input(node, Input::Watch { token, at: self.clock(node), watch });
        token
    }

    /// A token that no other client uses.
    pub fn watch_token(&mut self) -> u64 {
        self.watchers.calls += 1;
        FIRST_TOKEN + self.watchers.calls
    }

    pub(super) fn on_watched(&mut self, node: usize, token: u64, outcome: Result<Watched, Failure>) {
        let as_get = outcome.clone().map(|watched| Reply::clone(&watched.reply));
        let is_changed = outcome.as_ref().is_ok_and(|watched| watched.is_changed);
        self.trace.note(self.now, || {
            format!("client {token} hears n{node}, changed {is_changed}: {}", trace::outcome(&as_get))
        });
        self.judge_of_mut(node).replies(node, token, &as_get);
        if self.watchers.all.is_empty() {
            return self.watchers.answers.push(outcome);
        }
        let is_his = |watcher: &&mut Watcher| watcher.call.is_some_and(|call| call.token == token);
        let Some(watcher) = self.watchers.all.iter_mut().find(is_his) else { return };
        // A region refuses the bookmarks of one that it has not linked.
        watcher.last.take_if(|_| matches!(outcome, Err(Failure::BadContext(_))));
        let (Some(call), Ok(watched)) = (watcher.call.take(), outcome) else { return };
        let is_time_up = self.machines[node].clock.read(self.now) >= call.until;
        let last = watcher.last.as_ref().filter(|_| call.has_bookmark).map(|last| &*last.reply);
        if let Some((invariant, what)) = watches::check(&watcher.get.key, last, &watched, is_time_up) {
            self.clusters[0].judge.breach(invariant, format!("n{node} answers client {token}: {what}"));
        }
        if let (ReadMode::Linearizable, Reply::Get { siblings, .. }) = (watcher.get.mode, &*watched.reply) {
            let (key, value) = (watcher.get.key.clone(), siblings.first().map(|payload| payload.request));
            self.watchers.reads.push(WatchRead { key, during: (call.asked_at, self.now), value });
        }
        self.watchers.counts[usize::from(!watched.is_changed)] += 1;
        watcher.last = Some(watched);
    }

    /// Lets clusters that have come to rest go on, until each watcher has seen what a strict get shows.
    pub fn judge_watchers(&mut self) {
        if self.watchers.all.is_empty() {
            return;
        }
        self.align_clocks();
        let until = self.now.plus(if self.has_regions() { LEARN_ACROSS_REGIONS_MS } else { 3 * PATIENCE_MS });
        for at in 0..self.watchers.all.len() {
            while self.is_sound() {
                let shown = self.strict_get(self.watchers.all[at].get.key.clone(), until);
                let seen = self.watchers.all[at].last.as_ref().map(|last| Shown::of(&last.reply));
                if shown.is_some() && seen == shown {
                    break;
                }
                if self.now >= until {
                    self.breach(Invariant::WatchersLearn, format!("a watcher ends with {seen:?}, not {shown:?}"));
                    return;
                }
            }
        }
    }

    fn strict_get(&mut self, key: Key, until: Time) -> Option<Shown> {
        let mode = if self.config(0).mode == Mode::Leaderless { ReadMode::Monotonic } else { ReadMode::Linearizable };
        let (members, token, until) = (self.members(), self.watch_token(), until.max(self.now.plus(1_000)));
        let node = members[self.rng.random_range(0..members.len())];
        self.ask(
            node,
            token,
            Request::Get(Get { key, mode, max_age_ms: 0, r: 0, timeout_ms: 0, wanted: Default::default() }),
        );
        let not_before = self.now.plus(50);
        while (self.now < not_before || self.replies.iter().all(|(to, _)| *to != token)) && self.now < until {
            self.advance();
            self.switch_off_spent();
        }
        let (_, outcome) = self.replies.extract_if(.., |(to, _)| *to == token).next()?;
        outcome.ok().map(|reply| Shown::of(&reply))
    }
}
