//! Puts that wait for other regions. Such a put is an ordinary one, between two questions to the engine: whether these
//! regions share its bucket, and then whether they have it.
//!
//! Invariant: a wrong name, and a user with more than its share of such puts, are refused before anything is written.

use std::time::Instant;

use driftkv_core::effect::{AdminReply, AdminRequest, Failure, RegionWait, Request};
use driftkv_core::regions::REGIONS_MAX;
use driftkv_wire::traceparent::Caller;

use super::{Handle, Outcome};
use crate::security::Permitted;

impl Handle {
    /// Hands over a request and waits for its outcome. A put succeeds only when `regions` have it too.
    pub async fn client_waiting_for(&self, request: Permitted, caller: Caller, mut regions: Vec<String>) -> Outcome {
        let (Request::Put(put), false) = (request.request(), regions.is_empty()) else {
            return self.client(request, caller).await;
        };
        // Of so many different names, one is wrong for certain.
        regions.sort_unstable();
        regions.dedup();
        regions.truncate(REGIONS_MAX);
        let (began, is_retry) = (Instant::now(), put.is_retry);
        let mut wait = RegionWait { key: put.key.clone(), regions, holders: None, timeout_ms: put.timeout_ms };
        let refusal = |failure: Failure| if is_retry { failure.of_retry() } else { failure };
        let place =
            request.tenant().map(|tenant| self.admission.take_region_wait(tenant)).transpose().map_err(refusal)?;
        self.wait_for_regions(wait.clone()).await.map_err(refusal)?;
        let reply = self.client(request, caller).await?;
        if wait.timeout_ms > 0 {
            wait.timeout_ms = wait.timeout_ms.saturating_sub(began.elapsed().as_millis() as u32).max(1);
        }
        let holders = Some(reply.achieved().nodes.clone());
        // The engine goes on waiting when a client cancels its call, so the place must outlast this future.
        let handle = self.clone();
        let waiting = tokio::spawn(async move {
            let _place = place;
            handle.wait_for_regions(RegionWait { holders, ..wait }).await
        });
        let outcome = waiting.await.unwrap_or(Err(Failure::ShuttingDown { maybe_applied: true }));
        outcome.map(|()| reply).map_err(Failure::of_retry)
    }

    async fn wait_for_regions(&self, wait: RegionWait) -> Result<(), Failure> {
        match self.admin(AdminRequest::WaitForRegions(Box::new(wait))).await {
            Some(AdminReply::Delivered(outcome)) => outcome,
            _ => Err(Failure::ShuttingDown { maybe_applied: false }),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::panic)]
    use std::pin::Pin;
    use std::task::{Context, Poll, Waker};

    use driftkv_core::effect::{Achieved, Put, Reply};
    use driftkv_core::id::{Key, RequestId};
    use driftkv_core::redis::Transaction;

    use super::{AdminReply, Caller, Failure, Handle, Outcome, Permitted, Request};
    use crate::driver::Job;
    use crate::fairness::Tenant;

    /// Begins a put of `user` that waits for a region, and returns what has become of it so far.
    fn begin<'a>(handle: &'a Handle, user: &str) -> (Poll<Outcome>, Pin<Box<impl Future + use<'a>>>) {
        let put = Put::of_transaction(Key::new("b", "k"), &Transaction::default(), RequestId(1));
        let request = Permitted::of_tenant(Request::Put(put), Tenant { user: user.into(), user_count: 2 });
        let mut call = Box::pin(handle.client_waiting_for(request, Caller::default(), vec!["east".to_owned()]));
        (call.as_mut().poll(&mut Context::from_waker(Waker::noop())), call)
    }

    #[test]
    fn a_user_whose_puts_wait_for_a_region_leaves_places_to_another() {
        let (handle, _inbox) = Handle::with_in_flight_max(8);
        let begin = |user| begin(&handle, user);
        let mut waiting = Vec::from_iter((0..6).map(|_| begin("greedy")));
        assert!(waiting.iter().all(|(outcome, _)| outcome.is_pending()));
        assert!(matches!(begin("greedy").0, Poll::Ready(Err(Failure::OverShare(_)))));
        assert!(begin("modest").0.is_pending());
        waiting.pop();
        assert!(begin("greedy").0.is_pending());
    }

    #[tokio::test]
    async fn a_cancelled_put_keeps_its_place_while_the_engine_waits() {
        let (handle, mut inbox) = Handle::with_in_flight_max(8);
        let mut waits = Vec::new();
        for _ in 0..6 {
            let engine = async {
                let Some(Job::Admin { to, .. }) = inbox.jobs.recv().await else { panic!("no check of the regions") };
                assert!(to.send(AdminReply::Delivered(Ok(()))).is_ok());
                let Some(Job::Client { to, .. }) = inbox.jobs.recv().await else { panic!("no put") };
                let achieved = Achieved::default();
                to.send(Ok(Reply::Map { entries: Vec::new(), achieved, was_applied: false, by: None }));
                inbox.jobs.recv().await
            };
            tokio::select! {
                _ = begin(&handle, "greedy").1 => panic!("the put has not waited"),
                wait = engine => waits.push(wait),
            }
        }
        assert!(matches!(begin(&handle, "greedy").0, Poll::Ready(Err(Failure::OverShare(_)))));
        drop(waits);
        // The runtime has one thread, so this task runs after those that have just been woken.
        assert!(tokio::spawn(async {}).await.is_ok());
        assert!(begin(&handle, "greedy").0.is_pending());
    }
}
