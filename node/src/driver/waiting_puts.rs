//! Puts that wait for other regions. Such a put is an ordinary one, between two questions to the engine: whether these
//! regions share its bucket, and then whether they have it.
//!
//! Invariant: a wrong name is refused before anything is written.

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
        self.wait_for_regions(wait.clone())
            .await
            .map_err(|failure| if is_retry { failure.of_retry() } else { failure })?;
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
