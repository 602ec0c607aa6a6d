//! Carries out the events: a message arrives, a node steps its batch, a disk has synced, a clock
//! ticks.
//! Nodes run through the same `run_batch` and `synced` as in the real driver. The judge
//! (`invariants`) sees every send, commit, sync and answer at the moment it happens.

use bytes::Bytes;
use driftkv_core::effect::{AdminReply, AdminRequest, Effect, Event, Input, Request};
use driftkv_core::layout::{Layout, Order};
use driftkv_core::message::{Envelope, Message};
use driftkv_core::store::Store;
use rand::RngExt;

use super::{BOOTSTRAP, Due, TICK_MS, World, incarnation, index, network, planted};
use crate::invariants::Invariant;
use crate::trace;

impl World {
    /// Sends a request from a client to `node`. Nothing happens if the node is down.
    pub fn ask(&mut self, node: usize, token: u64, request: Request) {
        self.trace.note(self.now, || format!("client {token} asks n{node}: {}", trace::request(&request)));
        if let Request::Put(put) = &request {
            self.requests.insert(put.request, put.key.clone());
        }
        let at = self.machines[node].clock.read(self.now);
        self.judge.facts.clocks[node] = at;
        self.judge.asked(node, token, &request, self.terms(node, &request));
        self.input(node, Input::Client { token, has_priority: false, at, request });
    }

    /// Asks `node` to change the layout that it has. Nothing happens if the node is down, or too old.
    pub fn propose(&mut self, node: usize, order: Order) {
        if self.machines[node].is_old {
            return;
        }
        let Some(version) = self.layout_version(node) else { return };
        self.trace.note(self.now, || format!("an operator asks n{node} to change layout {version}: {order:?}"));
        let request = AdminRequest::Propose { expected_version: version, order, at_ms: self.now.0 };
        self.input(node, Input::Admin { token: BOOTSTRAP + 1, request });
    }

    /// Asks `node` to lead. Nothing happens if the node is down.
    pub fn lead(&mut self, node: usize) {
        let Some(expected_version) = self.layout_version(node) else { return };
        self.trace.note(self.now, || format!("an operator asks n{node} to lead after layout {expected_version}"));
        self.input(node, Input::Admin { token: BOOTSTRAP + 1, request: AdminRequest::Lead { expected_version } });
    }

    /// The version of the layout that a running node uses.
    pub fn layout_version(&self, node: usize) -> Option<u64> {
        self.layout_of(node).map(|layout| layout.version)
    }

    /// The layout that a running node uses.
    pub fn layout_of(&self, node: usize) -> Option<&Layout> {
        self.machines[node].node.as_ref()?.layout()
    }

    /// Carries out the next event. Returns false if there is none.
    pub fn advance(&mut self) -> bool {
        let Some(((at, _), due)) = self.due.pop_first() else { return false };
        self.now = self.now.max(at);
        match due {
            Due::Tick { node } => self.tick(node),
            Due::Watchers => self.tick_watchers(),
            Due::Step { node } => self.step(node),
            Due::Synced { node, boot, commit } if self.machines[node].boot == boot && self.is_up(node) => {
                let durable = self.machines[node].disk.sync_to(commit);
                self.judge.synced(node, &durable);
                self.machines[node].unreported = Some(commit);
                self.report_synced(node);
            }
            Due::Arrive { from, to, boots, bytes } => self.arrive(from, to, boots, bytes),
            Due::Synced { .. } => {}
        }
        true
    }

    fn tick(&mut self, node: usize) {
        // Runs with maps are many, and most of their ticks would find nothing to do.
        self.after(if self.tuning.maps.is_some() { 2 * TICK_MS } else { TICK_MS }, Due::Tick { node });
        let runs = self.is_up(node) && !self.machines[node].is_paused;
        if runs && !self.machines[node].inbox.iter().any(|i| matches!(i, Input::Tick)) {
            self.input(node, Input::Tick);
        }
    }

    fn step(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        machine.has_step = false;
        if machine.is_paused {
            return;
        }
        let inputs = std::mem::take(&mut machine.inbox);
        let Some(running) = &mut machine.node else { return };
        self.judge.steps(node, &inputs);
        let (before, now) = (machine.disk.last_commit(), machine.clock.read(self.now));
        self.judge.facts.clocks[node] = now;
        let (effects, commit) = running.run_batch(&mut machine.disk, now, inputs).expect("the store works");
        let boot = machine.boot;
        if commit > before {
            // Order: the oracle learns of attempts in the order in which they were made, and messages may skip some.
            self.judge.wrote_values(node, machine.disk.last_writes());
        }
        self.effects(node, effects);
        self.judge.stepped();
        if commit > before {
            let version = self.judge.facts.layout.version;
            self.judge.wrote(node, self.machines[node].disk.last_writes());
            planted::keep_epochs(&mut self.machines[node].disk);
            if self.judge.facts.layout.version > version {
                self.trace.note(self.now, || trace::layout(&self.judge.facts.layout));
            }
            let delay = self.rng.random_range(1..self.tuning.sync_ms);
            if !self.machines[node].is_stalled {
                self.after(delay, Due::Synced { node, boot, commit });
            }
        }
    }

    /// Tells the node what its disk has synced, unless the node is paused.
    pub(super) fn report_synced(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        if !machine.is_paused
            && let Some(commit) = machine.unreported.take()
        {
            let mut effects = machine.node.as_mut().map(|n| n.synced(commit)).unwrap_or_default();
            planted::stamp_when_sent(&mut effects, &machine.disk);
            self.effects(node, effects);
        }
    }

    pub(super) fn effects(&mut self, node: usize, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Send { to, envelope, .. } => self.send(node, index(to), envelope),
                Effect::Reply { token, outcome } => {
                    self.trace.note(self.now, || format!("client {token} hears n{node}: {}", trace::outcome(&outcome)));
                    self.judge.replies(node, token, &outcome);
                    self.replies.push((token, outcome));
                }
                Effect::Watched { token, outcome } => self.on_watched(node, token, outcome),
                Effect::Halt(_) if self.judge.facts.rolled_back.is_some_and(|(lost, _)| lost == node) => {
                    self.machines[node].is_spent = true
                }
                Effect::Halt(_) if self.judge.facts.set_back == Some(node) => self.machines[node].is_spent = true,
                Effect::Halt(why) => self.judge.breach(Invariant::NoFalseFence, format!("n{node}: {why}")),
                Effect::AdminReply { token: BOOTSTRAP, reply: AdminReply::Refused(why) } => {
                    self.judge.breach(Invariant::NoFalseFence, format!("n{node} refused the bootstrap: {why}"));
                }
                Effect::AdminReply { reply: AdminReply::Damage { keys, .. }, .. } => {
                    self.damage_lists.push((node, keys))
                }
                Effect::AdminReply { reply, .. } => {
                    self.trace.note(self.now, || format!("an operator hears n{node}: {reply:?}"));
                    self.judge.admin_replied(&reply);
                }
                Effect::Observe(event) => {
                    self.trace.note(self.now, || format!("n{node} observes {event:?}"));
                    self.judge.observes(node, event);
                    self.machines[node].is_spent |= event == Event::Retired;
                }
                Effect::Connect(_) | Effect::Runs { .. } | Effect::Region(_) => {}
            }
        }
    }

    fn send(&mut self, from: usize, to: usize, mut envelope: Envelope) {
        planted::send_lone_value(&mut envelope.message, incarnation(from));
        self.judge.sends(from, to, &envelope);
        let knows_it = !self.machines[from].is_old && !self.machines[to].is_old || is_old(&envelope.message);
        if !self.machines[from].links.contains(&to) || !knows_it {
            return;
        }
        if !matches!(envelope.message, Message::Swim(_)) {
            self.trace.note(self.now, || format!("n{from} -> n{to} {}", trace::message(&envelope.message)));
        }
        let delays = self.delays(to, &envelope.message);
        if delays.is_empty() {
            return;
        }
        let boots = (self.machines[from].boot, self.machines[to].boot);
        let Some(queue_ms) = self.slow_links.carry((from, to, boots), &envelope, self.now) else { return };
        let bytes = network::encode(envelope);
        for delay in delays {
            self.after(queue_ms + delay, Due::Arrive { from, to, boots, bytes: bytes.clone() });
        }
    }

    /// The delay of each copy of a message. In a script, nothing is left to chance.
    fn delays(&mut self, to: usize, message: &Message) -> Vec<u64> {
        if self.tuning.maps.is_some_and(|maps| maps.is_scripted) {
            return if self.network.loses(to, message) {
                Vec::new()
            } else {
                vec![1 + self.network.lag_ms(to, message)]
            };
        }
        if self.tuning.maps.is_some_and(|maps| maps.is_calm) {
            return vec![network::calm_delay(&mut self.rng, message)];
        }
        let mut delays = self.network.delays(&mut self.rng, to, message);
        if self.tuning.reaps {
            network::haunt(&mut self.rng, message, &mut delays);
        }
        if self.tuning.maps.is_some() {
            network::lose_drops(&mut self.rng, message, &mut delays);
        }
        delays
    }

    fn arrive(&mut self, from: usize, to: usize, boots: (u32, u32), bytes: Bytes) {
        if boots != (self.machines[from].boot, self.machines[to].boot) || !self.network.passes(from, to) {
            return;
        }
        let envelope = network::decode(bytes).expect("the wire carries what core sends");
        let at = self.machines[to].clock.read(self.now);
        self.input(to, Input::Peer { from: incarnation(from), at, envelope });
    }
}

/// Whether the releases that cannot change the layout know this message. They skip others.
fn is_old(message: &Message) -> bool {
    !matches!(
        message,
        Message::Prepare { .. }
            | Message::Promise { .. }
            | Message::Accept { .. }
            | Message::Accepted { .. }
            | Message::Outvoted { .. }
            | Message::LayoutHave
    )
}
