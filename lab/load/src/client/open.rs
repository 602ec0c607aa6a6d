//! The open loop: every operation is sent when it is due, whether or not the store keeps up.
//! Operations are sent in the order in which they are due. So the operations that wait for a free
//! slot are simply the next ones of the plan. This queue has no limit, keeps every intended time
//! and takes no memory.
//! Invariants: no operation is skipped, and the schedule never starts again. An operation that was
//! due but never sent is recorded as such, once.
//! The dispatcher has a thread of its own, because the timers of the runtime are only precise to a
//! millisecond.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::health::Offered;
use super::meter::Due;
use super::{LoadError, Run};
use crate::plan::{PlannedOp, in_order};

/// The dispatcher wakes up at least this often to see whether it should stop.
const NAP_MAX: Duration = Duration::from_millis(50);

/// Runs the whole schedule. Operations that still wait for a slot when it ends get the time of one
/// request timeout. Then they are given up.
pub(super) async fn drive(
    run: &Arc<Run>,
    times: impl Iterator<Item = u64> + Send + 'static,
    duration: Duration,
    in_flight: usize,
) -> Result<Offered, LoadError> {
    let in_flight = in_flight.min(u32::MAX as usize).min(Semaphore::MAX_PERMITS);
    let slots = Arc::new(Semaphore::new(in_flight));
    let started = run.started;
    let schedule_end = started + duration;
    let timer = Builder::new_current_thread().enable_time().build();
    let dispatcher = Dispatcher {
        run: Arc::clone(run),
        slots: Arc::clone(&slots),
        runtime: Handle::current(),
        timer: timer.map_err(|error| LoadError::Broken(error.to_string()))?,
        free_since: started,
        schedule_end,
        give_up_at: schedule_end + run.plan.request.timeout,
    };
    let ops = in_order(&run.plan, run.options.targets);
    let schedule = times.map(move |ns| started + Duration::from_nanos(ns)).zip(ops);
    let due = spawn_blocking(move || dispatcher.dispatch(schedule)).await;
    let due = due.map_err(|error| LoadError::Broken(error.to_string()))?;
    let lasted = if run.is_stopped() { started.elapsed().min(duration) } else { duration };
    // Every operation under way ends by its deadline. Once all slots are free, nothing is under
    // way.
    let _all = slots.acquire_many(in_flight as u32).await;
    Ok(Offered { due, lasted })
}

struct Dispatcher {
    run: Arc<Run>,
    slots: Arc<Semaphore>,
    runtime: Handle,
    /// Wakes the dispatcher. It is its own, because that of `runtime` may end before the schedule.
    timer: Runtime,
    free_since: Instant,
    schedule_end: Instant,
    give_up_at: Instant,
}

impl Dispatcher {
    /// Sends each operation when it is due, or as soon afterwards as a slot is free. Returns the
    /// number of operations that were due.
    fn dispatch(mut self, schedule: impl Iterator<Item = (Instant, PlannedOp)>) -> u64 {
        let mut schedule = schedule.peekable();
        let mut due = 0;
        while let Some((intended, op)) = schedule.next_if(|(intended, _)| self.wait_until(*intended)) {
            due += 1;
            let Some(slot) = self.slot() else {
                self.give_up(op, intended);
                return due + self.give_up_all(schedule);
            };
            let (run, due) = (Arc::clone(&self.run), self.due(intended));
            self.runtime.spawn(async move {
                run.perform(&op, Some(due)).await;
                drop(slot);
            });
        }
        // If a stop ends the schedule early, operations that were waiting for a slot still count as
        // due. An operation that was about to be sent does not.
        if self.slots.available_permits() > 0 { due } else { due + self.give_up_all(schedule) }
    }

    /// Gives up all operations that are due by now and returns their number.
    fn give_up_all(&self, schedule: impl Iterator<Item = (Instant, PlannedOp)>) -> u64 {
        let now = Instant::now();
        let overdue = schedule.take_while(|(intended, _)| *intended <= now);
        overdue.map(|(intended, op)| self.give_up(op, intended)).count() as u64
    }

    fn due(&self, intended: Instant) -> Due {
        Due { intended, free_since: self.free_since, schedule_end: self.schedule_end }
    }

    fn give_up(&self, op: PlannedOp, intended: Instant) {
        self.run.give_up(&op, self.due(intended), Instant::now());
    }

    /// Sleeps until `when`. Returns false if the run is stopped first.
    fn wait_until(&self, when: Instant) -> bool {
        while !self.run.is_stopped() {
            let left = when.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return true;
            }
            std::thread::sleep(left.min(NAP_MAX));
        }
        false
    }

    /// Waits for a free slot. Returns `None` if the run ends first.
    fn slot(&mut self) -> Option<OwnedSemaphorePermit> {
        if let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() {
            return Some(slot);
        }
        while !self.run.is_stopped() && Instant::now() < self.give_up_at {
            let wanted = Arc::clone(&self.slots).acquire_owned();
            if let Ok(Ok(slot)) = self.timer.block_on(async { timeout(NAP_MAX, wanted).await }) {
                self.free_since = Instant::now();
                return Some(slot);
            }
        }
        None
    }
}
