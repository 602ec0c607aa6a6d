//! Injects faults and ends them: crashes, stops, pauses, full disks, cuts, bad links and wrong
//! clocks.
//! Not here: which fault happens when (`run/faults.rs`).

use driftkv_core::config::Mode;
use driftkv_core::effect::Input;
use driftkv_core::feature::{Feature, LEVEL};
use driftkv_core::message::Message;
use driftkv_core::node::Node;
use rand::RngExt;

use super::network::Cut;
use super::{World, incarnation};

impl World {
    /// Starts a node with the contents of its disk. If it was down with an old release, it may have been
    /// upgraded.
    pub fn start(&mut self, node: usize) {
        if self.machines[node].is_gone {
            return;
        }
        if self.machines[node].is_old && self.machines[node].boot > 0 {
            self.machines[node].is_old = self.rng.random_range(0..2) == 0;
        }
        self.machines[node].bucket = self.choose_bucket(node);
        let mut settings = self.settings(node);
        if self.has_wrong_mode(node) {
            settings.cluster.mode =
                if settings.cluster.mode == Mode::Leaderless { Mode::Leader } else { Mode::Leaderless };
        }
        let (durable, effects) = self.machines[node].start(settings, self.now);
        let is_old = self.machines[node].is_old;
        self.judge_of_mut(node).booted(node, is_old);
        self.synced(node, &durable);
        self.trace.note(self.now, || format!("n{node} starts{}", if is_old { " with an old release" } else { "" }));
        self.effects(node, effects);
        self.relink();
    }

    /// Whether somebody starts this node with another mode than its data has. A real node refuses that, but
    /// the protocols must not depend on it.
    fn has_wrong_mode(&self, node: usize) -> bool {
        self.seed % 5 == 3 && Node::stored_layout(&self.machines[node].disk).expect("the store works").is_some()
    }

    /// Crashes a node. A random prefix of its unsynced commits survives.
    pub fn crash(&mut self, node: usize) {
        let unsynced = self.machines[node].disk.unsynced();
        let keep = if self.machines[node].is_stalled { 0 } else { self.rng.random_range(0..=unsynced) };
        let durable = self.machines[node].crash(keep);
        self.synced(node, &durable);
        self.trace.note(self.now, || format!("n{node} crashes; {keep} of {unsynced} unsynced commits survive"));
        self.relink();
    }

    /// Crashes a node, and starts it again.
    pub fn restart(&mut self, node: usize) {
        self.crash(node);
        self.start(node);
    }

    /// Asks a node to finish what it has begun, and to take nothing new.
    pub fn begin_stop(&mut self, node: usize) {
        self.machines[node].node.iter_mut().for_each(Node::begin_stop);
        self.trace.note(self.now, || format!("n{node} begins to stop"));
        self.wake(node);
    }

    /// Whether the driver would now end a node that stops.
    pub fn has_finished(&self, node: usize) -> bool {
        let machine = &self.machines[node];
        machine.inbox.is_empty() && machine.node.as_ref().is_none_or(Node::is_idle)
    }

    /// Shuts a node down cleanly.
    pub fn stop(&mut self, node: usize) {
        let durable = self.machines[node].stop();
        self.synced(node, &durable);
        self.trace.note(self.now, || format!("n{node} stops cleanly"));
        self.relink();
    }

    /// Pauses a node. It neither steps nor ticks, and everything that arrives waits.
    pub fn pause(&mut self, node: usize) {
        self.machines[node].is_paused = true;
        self.trace.note(self.now, || format!("n{node} is paused"));
    }

    /// Ends a pause.
    pub fn resume(&mut self, node: usize) {
        if std::mem::take(&mut self.machines[node].is_paused) {
            self.trace.note(self.now, || format!("n{node} goes on"));
            self.report_synced(node);
            self.wake(node);
        }
    }

    /// Tells a node how many bytes are free on its disk. It takes no puts if they are fewer than
    /// 1,000. A restart forgets this.
    pub fn leave_space(&mut self, node: usize, free: u64) {
        if let Some(running) = &mut self.machines[node].node {
            running.look_at_disk(free, super::RESERVE);
            self.trace.note(self.now, || format!("{free} bytes are free on the disk of n{node}"));
            self.set_timer(node);
        }
    }

    /// Tells a node whether its index is full. A restart forgets this.
    pub fn fill_index(&mut self, node: usize, is_full: bool) {
        self.machines[node].node.iter_mut().for_each(|it| it.look_at_index(u64::from(is_full) << 20, 1 << 20));
        self.wake(node);
    }

    /// Moves the clock of a node forward by `ms` milliseconds.
    pub fn jump_clock(&mut self, node: usize, ms: u64) {
        self.machines[node].clock.jump(ms);
        self.set_timer(node);
        self.trace.note(self.now, || format!("the clock of n{node} jumps {ms} ms"));
    }

    /// Sets only the wall clock of a node, so far ahead of its other one. A restart forgets this.
    pub fn set_wall_clock(&mut self, node: usize, ahead_ms: u64) {
        self.machines[node].node.iter_mut().for_each(|running| running.set_wall_at_zero(ahead_ms));
    }

    /// Stops the clock of a node.
    pub fn stop_clock(&mut self, node: usize) {
        let now = self.now;
        self.machines[node].clock.stop(now);
        self.trace.note(now, || format!("the clock of n{node} stands still"));
    }

    /// Lets all clocks run again.
    pub fn run_clocks(&mut self) {
        self.machines.iter_mut().for_each(|m| m.clock.go());
        (0..self.count()).for_each(|node| self.set_timer(node));
    }

    /// Lets all clocks jump to the time of the fastest.
    pub fn align_clocks(&mut self) {
        let now = self.now;
        let fastest = self.machines.iter().map(|machine| machine.clock.read(now)).max().unwrap_or(now);
        self.machines.iter_mut().for_each(|machine| machine.clock.jump(machine.clock.read(now).until(fastest)));
        (0..self.count()).for_each(|node| self.set_timer(node));
        self.trace.note(now, || format!("all clocks show {}", fastest.0));
    }

    /// Lets no further sync of a node end, so that its next crash loses all that it writes from now on.
    pub fn stall_disk(&mut self, node: usize) {
        self.machines[node].is_stalled = true;
        self.trace.note(self.now, || format!("the disk of n{node} stalls"));
    }

    /// Lets each sync of a node take `ms` milliseconds longer.
    pub fn slow_disk(&mut self, node: usize, ms: u64) {
        self.machines[node].sync_delay_ms = ms;
    }

    /// Ends the stall of a disk.
    pub fn end_stall(&mut self, node: usize) {
        if std::mem::take(&mut self.machines[node].is_stalled) {
            self.note(|| format!("the disk of n{node} syncs again"));
            self.begin_sync(node);
        }
    }

    /// Restarts a node, whose handshakes then name this level.
    pub fn restart_at_level(&mut self, node: usize, level: u32) {
        self.stop(node);
        self.machines[node].level = Some(level);
        self.start(node);
    }

    /// Whether a clock has stood still in this run.
    pub fn has_stopped_clock(&self) -> bool {
        self.machines.iter().any(|machine| machine.clock.has_stopped)
    }

    /// Cuts the link from `from` to `to`. The other direction stays.
    pub fn cut(&mut self, from: usize, to: usize, cut: Cut) {
        self.network.cut(from, to, cut);
        self.trace.note(self.now, || format!("cut n{from} -> n{to}, {cut:?}"));
        self.relink();
    }

    /// Cuts all links between a node and the others of its cluster.
    pub fn isolate(&mut self, node: usize, cut: Cut) {
        for other in self.peers(node) {
            self.cut(node, other, cut);
            self.cut(other, node, cut);
        }
    }

    /// Loses the messages to `node` that pass a test, until the network heals.
    pub fn lose(&mut self, node: usize, is_lost: fn(&Message) -> bool) {
        self.network.losses.push((node, is_lost));
    }

    /// Delays the messages to `node` that pass a test by `ms` milliseconds, until the network heals. Only scripts do this.
    pub fn lag(&mut self, node: usize, ms: u64, is_late: fn(&Message) -> bool) {
        self.network.lags.push(((node, is_late), ms));
    }

    /// Sets how many percent of the messages are lost, and how many arrive twice.
    pub fn set_links(&mut self, loss: u32, doubling: u32) {
        (self.network.loss, self.network.doubling) = (loss, doubling);
        self.trace.note(self.now, || format!("{loss}% of messages are lost, {doubling}% doubled"));
    }

    /// From now on, new layouts reach this node late.
    pub fn delay_layouts(&mut self, node: usize) {
        self.network.slow_adopters.insert(node);
        self.trace.note(self.now, || format!("new layouts reach n{node} late"));
    }

    /// Ends all faults, also those between regions.
    pub fn recover(&mut self) {
        self.wan.heal();
        self.recover_clusters();
    }

    /// Ends the faults within all clusters.
    pub fn recover_clusters(&mut self) {
        self.heal();
        self.run_clocks();
        for node in 0..self.count() {
            self.resume(node);
            self.slow_disk(node, 0);
            self.end_stall(node);
            self.leave_space(node, u64::MAX);
            if !self.is_up(node) {
                self.start(node);
            }
        }
    }

    /// Ends all cuts within clusters, all loss and doubling of messages, and the delays of new layouts.
    pub fn heal(&mut self) {
        self.network.heal();
        self.trace.note(self.now, || "the network heals".to_owned());
        self.relink();
    }

    /// What a node learns when it has dialled `to`, which runs.
    pub(super) fn link_to(&self, to: usize) -> Input {
        let machine = &self.machines[to];
        let process = machine.node.as_ref().expect("only a node that runs answers").process();
        let level = if machine.is_old { Feature::LayoutChanges.level() - 1 } else { machine.level.unwrap_or(LEVEL) };
        Input::LinkUp { peer: incarnation(to), process, synced: machine.disk.last_synced(), level }
    }

    /// Tells each node which of its outgoing links opened or broke.
    fn relink(&mut self) {
        self.break_streams(|_, _| false);
        for from in 0..self.count() {
            for to in self.peers(from) {
                let is_linked = self.is_up(from) && self.is_up(to) && self.network.is_connected(from, to);
                let (peer, links) = (incarnation(to), &mut self.machines[from].links);
                if is_linked && links.insert(to) {
                    self.input(from, self.link_to(to));
                } else if !is_linked && links.remove(&to) {
                    self.input(from, Input::LinkDown { peer });
                }
            }
        }
    }
}
