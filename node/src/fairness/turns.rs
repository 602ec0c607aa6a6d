//! Lets work wait for one of a few places, with the users in turn.
//! Invariant: each user has one waiter in the common queue, so a newcomer waits for at most one turn of each other user.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{UserName, lock, named};

/// How long anybody waits.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// The places and their queues. Clones share them.
#[derive(Clone, Debug)]
pub struct FairSemaphore {
    /// What waits here, in the plural.
    what: &'static str,
    waiting_max: usize,
    places: Arc<Semaphore>,
    queues: Arc<Mutex<HashMap<UserName, Weak<Semaphore>>>>,
}

impl FairSemaphore {
    /// So many of `what` run at a time, and `waiting_max` of each user may wait.
    pub fn new(places: usize, waiting_max: usize, what: &'static str) -> FairSemaphore {
        FairSemaphore { what, waiting_max, places: Arc::new(Semaphore::new(places)), queues: Arc::default() }
    }

    /// Waits for a place. Errors: a sentence that says why there is none.
    pub async fn take(&self, user: &UserName) -> Result<OwnedSemaphorePermit, String> {
        let (queue, what) = (self.queue_of(user), self.what);
        if Arc::strong_count(&queue) > self.waiting_max {
            return Err(format!("{} has {} {what} waiting; try again in a second", named(user), self.waiting_max));
        }
        let turn = async {
            let _first = queue.acquire().await.ok()?;
            Arc::clone(&self.places).acquire_owned().await.ok()
        };
        let place = tokio::time::timeout(WAIT_MAX, turn).await.ok().flatten();
        place.ok_or_else(|| format!("other {what} came first for {} s; try again in a second", WAIT_MAX.as_secs()))
    }

    fn queue_of(&self, user: &UserName) -> Arc<Semaphore> {
        let mut queues = lock(&self.queues);
        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue = queues.get(user).and_then(Weak::upgrade).unwrap_or_else(|| Arc::new(Semaphore::new(1)));
        queues.insert(Arc::clone(user), Arc::downgrade(&queue));
        queue
    }
}
