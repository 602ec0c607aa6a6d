//! Skips the polls of a future that seldom ends, such as a stop, until that future itself has been woken.
//! A busy connection would otherwise register with it again for each read and each write.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

/// It belongs to one future.
#[derive(Debug)]
pub(crate) struct WakeFilter {
    relay: Arc<Relay>,
    /// The task that the relay wakes.
    task: Waker,
}

#[derive(Debug)]
struct Relay {
    is_due: AtomicBool,
    task: Mutex<Waker>,
}

impl WakeFilter {
    pub(crate) fn new() -> WakeFilter {
        let relay = Relay { is_due: AtomicBool::new(true), task: Mutex::new(Waker::noop().clone()) };
        WakeFilter { relay: Arc::new(relay), task: Waker::noop().clone() }
    }

    /// Calls `poll`, unless its last call was pending and nothing has woken it since.
    pub(crate) fn poll<T>(&mut self, cx: &Context<'_>, poll: impl FnOnce(&mut Context<'_>) -> Poll<T>) -> Poll<T> {
        // Order: the task is set before the flag is read, or a wake in between would go to the old task.
        if !self.task.will_wake(cx.waker()) {
            self.task.clone_from(cx.waker());
            self.relay.task.lock().unwrap_or_else(PoisonError::into_inner).clone_from(cx.waker());
        }
        if !self.relay.is_due.load(Ordering::Acquire) || !self.relay.is_due.swap(false, Ordering::AcqRel) {
            return Poll::Pending;
        }
        let polled = poll(&mut Context::from_waker(&Waker::from(Arc::clone(&self.relay))));
        self.relay.is_due.fetch_or(polled.is_ready(), Ordering::AcqRel);
        polled
    }
}

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        self.is_due.store(true, Ordering::Release);
        self.task.lock().unwrap_or_else(PoisonError::into_inner).wake_by_ref();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::future::poll_fn;

    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn a_future_is_polled_again_only_after_its_wake_which_reaches_the_newest_task() {
        let ((sender, mut receiver), mut filter, mut polls) = (mpsc::channel(1), WakeFilter::new(), 0);
        let mut poll = move |cx: &mut Context<'_>| {
            filter.poll(cx, |cx| {
                polls += 1;
                receiver.poll_recv(cx).map(|_| polls)
            })
        };
        assert!((0..3).all(|_| poll(&mut Context::from_waker(Waker::noop())).is_pending()));
        let waiting = tokio::spawn(poll_fn(poll));
        tokio::task::yield_now().await;
        sender.send(()).await.unwrap();
        assert_eq!(waiting.await.unwrap(), 2);
    }
}
