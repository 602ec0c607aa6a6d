//! Runs clients against real nodes while a test does something else. The test waits for their progress, and each
//! wait fails as soon as a client has failed.
//! Not here: what the clients send and what they may expect, which is the rule of each test.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::{select_all, try_join_all};
use tokio::task::JoinHandle;

use crate::cluster::eventually;

/// Clients that are running, each of which ends with a `T`. Dropping it cancels them.
pub struct Workload<T = ()> {
    progress: Progress,
    clients: Vec<JoinHandle<T>>,
}

/// What the clients share with their test.
#[derive(Clone, Default)]
pub struct Progress {
    is_stopped: Arc<AtomicBool>,
    successes: Arc<AtomicUsize>,
}

impl<T: Send + 'static> Workload<T> {
    /// Starts `count` clients. Each gets its number, and must go on while [`Progress::is_running`].
    pub fn start<F>(count: usize, mut client: impl FnMut(usize, Progress) -> F) -> Workload<T>
    where
        F: Future<Output = T> + Send + 'static,
    {
        let mut workload = Workload { progress: Progress::default(), clients: Vec::new() };
        (0..count).for_each(|number| workload.add(|progress| client(number, progress)));
        workload
    }

    /// Starts one more client.
    pub fn add<F: Future<Output = T> + Send + 'static>(&mut self, client: impl FnOnce(Progress) -> F) {
        self.clients.push(tokio::spawn(client(self.progress.clone())));
    }

    /// How many successes the clients have counted. Panics if one of them has failed.
    pub fn successes(&self) -> usize {
        self.assert_running();
        self.progress.successes.load(Relaxed)
    }

    /// Waits for `count` more successes. The deadline is for each of them, so a slow machine only takes longer.
    pub async fn more(&self, count: usize) {
        let wanted = self.successes() + count;
        while let Some(before) = Some(self.successes()).filter(|successes| *successes < wanted) {
            eventually("the load goes on", async || (self.successes() > before).then_some(())).await;
        }
    }

    /// Lets the clients go on for so long, to show that the nodes bear it.
    pub async fn go_on_for(&mut self, time: Duration) {
        let ended = tokio::time::timeout(time, select_all(&mut self.clients)).await;
        assert!(ended.is_err(), "a client has failed, see above");
    }

    /// Panics if a client has ended.
    pub fn assert_running(&self) {
        assert!(!self.clients.iter().any(JoinHandle::is_finished), "a client has failed, see above");
    }

    /// Lets the clients end, and returns their results in their order. Panics if one of them has failed.
    pub async fn finish(mut self) -> Vec<T> {
        self.progress.is_stopped.store(true, Relaxed);
        try_join_all(&mut self.clients).await.expect("no client fails")
    }
}

impl<T> Drop for Workload<T> {
    fn drop(&mut self) {
        self.clients.iter().for_each(JoinHandle::abort);
    }
}

impl Progress {
    /// Whether the clients should go on.
    pub fn is_running(&self) -> bool {
        !self.is_stopped.load(Relaxed)
    }

    /// Counts a success, and returns how many came before it.
    pub fn count_success(&self) -> usize {
        self.successes.fetch_add(1, Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::Workload;

    #[tokio::test]
    #[should_panic(expected = "a client has failed")]
    async fn a_failed_client_ends_the_wait_for_progress() {
        Workload::<()>::start(1, async |_, _| panic!("a wrong read")).more(1).await;
    }

    #[tokio::test]
    #[should_panic(expected = "no client fails")]
    async fn a_client_that_fails_in_its_last_request_fails_the_test() {
        Workload::start(1, async |_, progress| assert!(progress.is_running())).finish().await;
    }
}
