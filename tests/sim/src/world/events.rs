//! Carries out the events: a message arrives, a node steps its batch, a disk has synced, a timer
//! fires.
//! Nodes run through the same `run_batch` and `synced` as in the real driver. The judge
//! (`invariants`) sees every send, commit, sync and answer at the moment it happens.

use std::collections::BTreeSet;

use bytes::Bytes;
use driftkv_core::effect::{AdminReply, AdminRequest, Effect, Event, Input, List, Put, RegionWait, Request};
use driftkv_core::id::Key;
use driftkv_core::id::RequestId;
use driftkv_core::layout::{Layout, Order};
use driftkv_core::message::{Envelope, Message};
use driftkv_core::store::Store;
use rand::RngExt;

use super::disk::Write;
use super::network::Recorded;
use super::{BOOTSTRAP, Due, TURN_MS, World, incarnation, index, network, planted};
use crate::invariants::Invariant;
use crate::trace;

impl World {
    /// Sends a request from a client to `node`. Nothing happens if the node is down.
    pub fn ask(&mut self, node: usize, token: u64, request: Request) {
        self.trace.note(self.now, || format!("client {token} asks n{node}: {}", trace::request(&request)));
        if let Request::Put(put) = &request {
            self.requests.insert(put.request, put.key.clone());
        }
        self.show_request(node, token, &request);
        self.input(node, Input::Client { token, has_priority: false, at: self.clock(node), request });
    }

    pub(super) fn show_request(&mut self, node: usize, token: u64, request: &Request) {
        let (at, terms) = (self.clock(node), self.terms(node, request));
        let judge = self.judge_of_mut(node);
        judge.facts.clocks[node] = at;
        judge.asked(node, token, request, terms);
    }

    /// Tells all judges of a new put, whose client has `seen` the values of these puts.
    pub fn announce(&mut self, put: &Put, seen: &BTreeSet<RequestId>) {
        self.clusters.iter_mut().for_each(|cluster| cluster.judge.facts.note_put(put, seen));
    }

    /// Asks `node` to answer once other regions have a write. The answer comes back in [`World::waits`].
    pub fn wait_for_regions(&mut self, node: usize, token: u64, wait: RegionWait) {
        self.note(|| format!("the wait {token} begins at n{node}, for {:?}", wait.regions));
        self.input(node, Input::Admin { token, request: AdminRequest::WaitForRegions(Box::new(wait)) });
    }

    /// Keeps the messages that pass a test in [`World::recorded`], from now on.
    pub fn record(&mut self, is_recorded: fn(&Message) -> bool) {
        self.is_recorded = is_recorded;
    }

    /// Lets a recorded message arrive now.
    pub fn deliver_again(&mut self, Recorded { from, to, envelope }: Recorded) {
        self.note(|| format!("late: n{from} -> n{to} {}", trace::message(&envelope.message)));
        self.input(to, Input::Peer { from: incarnation(from), at: self.clock(to), envelope });
    }

    /// Lets so many milliseconds pass.
    pub fn pass(&mut self, ms: u64) {
        let until = self.now.plus(ms);
        while self.due.first_key_value().is_some_and(|((at, _), _)| *at <= until) {
            self.advance();
        }
        self.now = until;
    }

    /// Asks `node` to change the layout that it has. Nothing happens if the node is down, or too old.
    pub fn propose(&mut self, node: usize, order: Order) {
        if self.machines[node].is_old {
            return;
        }
        let Some(version) = self.layout_version(node) else { return };
        self.trace.note(self.now, || format!("an operator asks n{node} to change layout {version}: {order:?}"));
        let moves =
            !order.newcomers.is_empty() || !order.lost.is_empty() || order.edits.iter().any(|it| it.duty.is_some());
        self.judge_of_mut(node).has_moves |= moves;
        let request = AdminRequest::Propose { expected_version: version, order, at_ms: self.now.0 };
        self.input(node, Input::Admin { token: BOOTSTRAP + 1, request });
    }

    /// Asks `node` for one step of a listing, which begins at `key`.
    pub fn list_from(&mut self, node: usize, key: &Key) {
        let request = AdminRequest::List(List { from: key.storage_key(), ..List::default() });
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

    /// Carries out the next event. Returns whether all invariants still hold.
    pub fn advance(&mut self) -> bool {
        let ((at, _), due) = self.due.pop_first().expect("the next turn is always due");
        self.now = at;
        match due {
            Due::Timer { node } => self.on_timer(node),
            Due::Turn => self.after(TURN_MS, Due::Turn),
            Due::Cross(crossing) => self.arrive_from_afar(crossing),
            Due::Watchers => self.tick_watchers(),
            Due::Step { node } => self.step(node),
            Due::Synced { node, boot, commit } if self.machines[node].boot == boot && self.is_up(node) => {
                let durable = self.machines[node].disk.sync_to(commit);
                self.synced(node, &durable);
                self.machines[node].unreported = self.machines[node].unreported.max(Some(commit));
                self.report_synced(node);
            }
            Due::Arrive { from, to, boots, bytes } => self.arrive(from, to, boots, bytes),
            Due::Synced { .. } => {}
        }
        self.is_sound()
    }

    fn step(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        machine.has_step = false;
        if machine.is_paused {
            return;
        }
        let (mut inputs, is_tick) = (std::mem::take(&mut machine.inbox), machine.tick_delay(self.now) == Some(0));
        inputs.extend(is_tick.then_some(Input::Tick));
        let (Some(running), judge) = (&mut machine.node, &mut self.clusters[machine.cluster].judge) else { return };
        match &self.patches {
            Some(patches) => judge.steps(node, &Vec::from_iter(inputs.iter().map(|it| patches.unfolded_input(it)))),
            None => judge.steps(node, &inputs),
        }
        let (before, now) = (machine.disk.last_commit(), machine.clock.read(self.now));
        judge.facts.clocks[node] = now;
        let (effects, commit) = running.run_batch(&mut machine.disk, now, inputs).expect("the store works");
        if commit > before {
            let broken = self.patches.as_mut().and_then(|patches| patches.wrote(machine.disk.last_writes()));
            broken.into_iter().for_each(|what| judge.breach(Invariant::PatchesEqualMerges, what));
            // Order: the oracles learn of attempts in the order in which they were made, and messages may skip some.
            judge.wrote_values(node, machine.disk.last_writes());
            if self.has_region_oracle() {
                self.show_commit(node);
            }
        }
        if is_tick {
            self.ticked(node, effects.is_empty() && commit == before);
        }
        self.effects(node, effects);
        self.judge_of_mut(node).stepped();
        if commit > before {
            self.committed(node);
        }
    }

    fn committed(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        let judge = &mut self.clusters[machine.cluster].judge;
        let version = judge.facts.layout.version;
        judge.wrote(node, machine.disk.last_writes());
        planted::keep_epochs(&mut machine.disk);
        if judge.facts.layout.version > version {
            self.trace.note(self.now, || trace::layout(&judge.facts.layout));
        }
        self.begin_sync(node);
    }

    /// Lets the disk sync all commits so far, unless it stalls.
    pub(super) fn begin_sync(&mut self, node: usize) {
        let (machine, delay) = (&mut self.machines[node], self.rng.random_range(1..self.tuning.sync_ms));
        if !machine.is_stalled {
            // If a slow sync is running, all commits that arrive meanwhile share the next one.
            if self.now.until(machine.syncs_end_at) <= machine.sync_delay_ms {
                machine.syncs_end_at = machine.syncs_end_at.max(self.now).plus(machine.sync_delay_ms);
            }
            let slow_ms = self.now.until(machine.syncs_end_at);
            let synced = Due::Synced { node, boot: machine.boot, commit: machine.disk.last_commit() };
            self.after(delay + slow_ms, synced);
        }
    }

    /// These writes of a node now survive every crash.
    pub(super) fn synced(&mut self, node: usize, durable: &[Write]) {
        self.judge_of_mut(node).synced(node, durable);
        if self.has_region_oracle() {
            self.show_synced(node, durable);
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
                    self.judge_of_mut(node).replies(node, token, &outcome);
                    if self.has_region_oracle() {
                        self.oracle.replied(token, &outcome, &self.clusters[self.machines[node].cluster].judge.facts);
                    }
                    self.replies.push((token, outcome));
                }
                Effect::Watched { token, outcome } => self.on_watched(node, token, outcome),
                Effect::Halt(why) => self.on_halt(node, &why),
                Effect::AdminReply { token: BOOTSTRAP, reply: AdminReply::Refused(why) } => {
                    self.breach(Invariant::NoFalseFence, format!("n{node} refused the bootstrap: {why}"));
                }
                Effect::AdminReply { reply: AdminReply::Damage { keys, .. }, .. } => {
                    self.damage_lists.push((node, keys))
                }
                Effect::AdminReply { reply: AdminReply::Listed(Ok(step)), .. } => {
                    self.listed.extend(step.keys.into_iter().map(|(key, _)| key))
                }
                Effect::AdminReply { token, reply: AdminReply::Delivered(outcome) } => {
                    self.note(|| format!("the wait {token} ends at n{node}: {outcome:?}"));
                    self.waits.push((token, outcome));
                }
                Effect::AdminReply { reply, .. } => {
                    self.trace.note(self.now, || format!("an operator hears n{node}: {reply:?}"));
                    self.judge_of_mut(node).admin_replied(&reply);
                }
                Effect::Observe(event) => {
                    self.trace.note(self.now, || format!("n{node} observes {event:?}"));
                    self.judge_of_mut(node).observes(node, event);
                    let broken = self.patches.as_mut().and_then(|patches| patches.observes(event));
                    broken.into_iter().for_each(|what| self.breach(Invariant::PatchesEqualMerges, what));
                    self.machines[node].is_spent |= event == Event::Retired;
                }
                Effect::Region(effect) => self.send_afar(node, *effect),
                Effect::Connect(_) | Effect::Runs { .. } => {}
            }
        }
        self.set_timer(node);
    }

    fn on_halt(&mut self, node: usize, why: &str) {
        let facts = &self.judge_of(node).facts;
        if facts.rolled_back.is_none_or(|(lost, _)| lost != node) && facts.set_back != Some(node) {
            return self.breach(Invariant::NoFalseFence, format!("n{node}: {why}"));
        }
        self.machines[node].is_spent = true;
    }

    fn send(&mut self, from: usize, to: usize, mut envelope: Envelope) {
        planted::send_lone_value(&mut envelope.message, incarnation(from));
        let whole = self.patches.as_ref().map(|patches| patches.unfolded(&envelope));
        self.judge_of_mut(from).sends(from, to, whole.as_ref().unwrap_or(&envelope));
        if (self.is_recorded)(&envelope.message) {
            self.recorded.push(Recorded { from, to, envelope: envelope.clone() });
        }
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
        if self.tuning.is_scripted {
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
        if self.tuning.maps.is_some() || self.has_regions() && self.seed % 4 == 1 {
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
