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
    /// The same as [`Handle::client`], but a put succeeds only when `regions` have it too.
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
        let _place =
            request.tenant().map(|tenant| self.admission.take_region_wait(tenant)).transpose().map_err(refusal)?;
        self.wait_for_regions(wait.clone()).await.map_err(refusal)?;
        let reply = self.client(request, caller).await?;
        if wait.timeout_ms > 0 {
            wait.timeout_ms = wait.timeout_ms.saturating_sub(began.elapsed().as_millis() as u32).max(1);
        }
        let holders = Some(reply.achieved().nodes.clone());
        self.wait_for_regions(RegionWait { holders, ..wait }).await.map(|()| reply).map_err(Failure::of_retry)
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
    use std::task::{Context, Poll, Waker};

    use driftkv_core::effect::Put;
    use driftkv_core::id::{Key, RequestId};
    use driftkv_core::redis::Transaction;

    use super::{Caller, Failure, Handle, Permitted, Request};
    use crate::fairness::Tenant;

    #[test]
    fn a_user_whose_puts_wait_for_a_region_leaves_places_to_another() {
        let (handle, _inbox) = Handle::with_in_flight_max(8);
        let begin = |user: &str| {
            let put = Put::of_transaction(Key::new("b", "k"), &Transaction::default(), RequestId(1));
            let request = Permitted::of_tenant(Request::Put(put), Tenant { user: user.into(), user_count: 2 });
            let mut call = Box::pin(handle.client_waiting_for(request, Caller::default(), vec!["east".to_owned()]));
            (call.as_mut().poll(&mut Context::from_waker(Waker::noop())), call)
        };
        let mut waiting = Vec::from_iter((0..6).map(|_| begin("greedy")));
        assert!(waiting.iter().all(|(outcome, _)| outcome.is_pending()));
        assert!(matches!(begin("greedy").0, Poll::Ready(Err(Failure::OverShare(_)))));
        assert!(begin("modest").0.is_pending());
        waiting.pop();
        assert!(begin("greedy").0.is_pending());
    }
}
