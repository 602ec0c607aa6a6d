//! Lets a burst of scripts wait at the node that its clients are connected to.
//!
//! A script that times out at its owner has an unknown outcome. So only a few of each user are under way, and one that
//! would wait here for more than half of its time is refused.
//! Invariant: a script that is refused here was never sent.
//! Not here: the share of the engine's time that scripts get (`lua/budget`).

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::fairness::UserName;

/// How many transactions with scripts one user has under way.
const RUNNING_MAX: usize = 64;
/// A new duration counts as one part in so many.
const SMOOTHING: u64 = 16;

/// The queues of the users whose scripts wait or run.
#[derive(Debug, Default)]
pub(super) struct ScriptQueues(Mutex<HashMap<UserName, Arc<Queue>>>);

/// Each script that waits or runs holds a reference to its queue.
#[derive(Debug)]
struct Queue {
    turns: Semaphore,
    /// How long the last turns took.
    turn_us: AtomicU64,
}

impl ScriptQueues {
    /// Runs `script` in its turn. Returns `None` without beginning it if less than half of `time` would be left then.
    pub(super) async fn run<T>(&self, user: UserName, time: Duration, script: impl Future<Output = T>) -> Option<T> {
        let queue = self.of(user);
        let turns_ahead = (Arc::strong_count(&queue) / RUNNING_MAX) as u64;
        if Duration::from_micros(turns_ahead * queue.turn_us.load(Ordering::Relaxed)) > time / 2 {
            return None;
        }
        let latest = Instant::now() + time / 2;
        let turn = timeout(time / 2, queue.turns.acquire()).await.ok().filter(|_| Instant::now() <= latest)?;
        let (began, mut script) = (Instant::now(), std::pin::pin!(script));
        // A turn is limited, or the scripts for one silent owner would hold up those for all others.
        let in_turn = timeout(time / 10, &mut script).await;
        let sum_us = queue.turn_us.load(Ordering::Relaxed) * (SMOOTHING - 1) + began.elapsed().as_micros() as u64;
        queue.turn_us.store(sum_us / SMOOTHING, Ordering::Relaxed);
        drop(turn);
        drop(queue);
        match in_turn {
            Ok(outcome) => Some(outcome),
            Err(_) => Some(script.await),
        }
    }

    fn of(&self, user: UserName) -> Arc<Queue> {
        let mut queues = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        queues.retain(|_, queue| Arc::strong_count(queue) > 1);
        let new = || Arc::new(Queue { turns: Semaphore::new(RUNNING_MAX), turn_us: AtomicU64::new(0) });
        Arc::clone(queues.entry(user).or_insert_with(new))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    const TIME: Duration = Duration::from_secs(5);

    /// Sends a script after `delay_ms`. Returns whether it has run, and how long its client has waited.
    async fn send(queues: &ScriptQueues, user: &str, delay_ms: u64, takes_ms: u64) -> (bool, u128) {
        sleep(Duration::from_millis(delay_ms)).await;
        let (began, script) = (Instant::now(), async { sleep(Duration::from_millis(takes_ms)).await });
        (queues.run(user.into(), TIME, script).await.is_some(), began.elapsed().as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn what_cannot_finish_is_refused_early_and_other_users_do_not_wait() {
        let queues = &ScriptQueues::default();
        let burst = join_all((0..20 * RUNNING_MAX).map(|_| send(queues, "a", 0, 400)));
        let (burst, late, other) = tokio::join!(burst, send(queues, "a", 1_000, 1), send(queues, "b", 1_000, 1));
        assert_eq!(burst.iter().filter(|(has_run, _)| *has_run).count(), 7 * RUNNING_MAX);
        assert!(burst.iter().all(|(has_run, waited_ms)| *has_run || *waited_ms == 2_500));
        assert_eq!([late, other, send(queues, "a", 0, 1).await], [(false, 0), (true, 1), (true, 1)]);
    }

    #[tokio::test(start_paused = true)]
    async fn scripts_that_hang_give_up_their_turns() {
        let queues = &ScriptQueues::default();
        let hanging = join_all((0..RUNNING_MAX).map(|_| send(queues, "a", 0, 5_000)));
        assert_eq!(tokio::join!(hanging, send(queues, "a", 100, 1)), (vec![(true, 5_000); RUNNING_MAX], (true, 401)));
    }
}
