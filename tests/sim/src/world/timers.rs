//! A node gets a tick only when it has asked for one, by the rule of the real driver (`node/src/driver/engine.rs`).
//! A wake that `Node::next_wake` omits therefore comes late here too.

use driftkv_core::time::Time;

use super::machine::Machine;
use super::{Due, World};
use crate::invariants::Invariant;

/// A node that wants so many ticks in a row at once, and does nothing in them, would keep a processor busy.
const IDLE_TICKS_MAX: u32 = 50;

/// The timer of one boot.
#[derive(Debug, Default)]
pub struct Timer {
    /// What the node asked for after its last tick, by its own clock. Other inputs cannot put that off.
    tick_due: Time,
    /// When the timer fires, by the clock of the world.
    fires_at: Option<Time>,
    idle_ticks: u32,
}

impl Machine {
    /// In how many milliseconds the node wants a tick, if it runs.
    pub(super) fn tick_delay(&self, now: Time) -> Option<u64> {
        let node = self.node.as_ref()?;
        Some(self.clock.read(now).until(self.timer.tick_due.min(node.next_wake())))
    }
}

impl World {
    /// Sets the timer of a node, unless it fires early enough. Call this after each change of the node or its clock.
    pub(super) fn set_timer(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        let Some(delay) = machine.tick_delay(self.now).map(|delay| delay.max(1)) else { return };
        if machine.timer.fires_at.is_none_or(|at| self.now.plus(delay) < at) {
            machine.timer.fires_at = Some(self.now.plus(delay));
            self.after(delay, Due::Timer { node });
        }
    }

    pub(super) fn on_timer(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        if machine.timer.fires_at.take_if(|at| *at == self.now).is_none() {
            return;
        }
        if machine.tick_delay(self.now) == Some(0) { self.wake(node) } else { self.set_timer(node) }
    }

    /// A node has stepped a batch with a tick. The batch `was_idle` if it has neither sent nor written anything.
    pub(super) fn ticked(&mut self, node: usize, was_idle: bool) {
        let Machine { node: Some(running), timer, clock, .. } = &mut self.machines[node] else { return };
        timer.tick_due = running.next_wake();
        timer.idle_ticks =
            if timer.tick_due > clock.read(self.now) { 0 } else { timer.idle_ticks + u32::from(was_idle) };
        if timer.idle_ticks == IDLE_TICKS_MAX {
            self.breach(Invariant::WakesAreTimely, format!("n{node} wants tick after tick at once, and does nothing"));
        }
    }
}
