//! Refuses the requests of clients that this node cannot take now, and hands the others to their coordinator.

use super::Node;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::repair::reap::Waiting;
use crate::serve::coordinator::expired;
use crate::shared::effect::{Failure, Origin, Request};
use crate::shared::outbox::Release;

const STALLED: &str = "its disk is stalled; ask another node";

impl Node {
    pub(super) fn on_client(
        &mut self,
        store: &mut dyn Store,
        token: u64,
        has_priority: bool,
        at: Time,
        mut request: Request,
    ) -> Result<(), StoreError> {
        request.follow_bucket(&self.shared.settings.buckets);
        if request.is_retry() && !planted(Bug::RetryRefusedForCertain) {
            self.shared.outbox.mark_outcome_unknown(token);
        }
        let is_stalled = self.shared.is_stalled_alone() && !planted(Bug::StalledNodeKeepsClients);
        if self.shared.is_stopping {
            self.shared.outbox.reply(Release::Now, token, Err(Failure::ShuttingDown { maybe_applied: false }));
        } else if let Some(why) = self.shared.not_ready().or(is_stalled.then_some(STALLED)) {
            self.shared.outbox.reply(Release::Now, token, Err(Failure::NotReady(why.to_owned())));
        } else if self.is_overloaded() {
            let in_flight = self.shared.settings.in_flight_max;
            self.shared.outbox.reply(Release::Now, token, Err(Failure::Overloaded { in_flight }));
        } else if let Some(failure) = expired(&self.shared, at, &request) {
            self.shared.outbox.reply(Release::Now, token, Err(failure));
        } else if self.is_hopeless(at, &request) && !has_priority {
            let in_flight = self.in_flight() as u32;
            self.shared.outbox.reply(Release::Now, token, Err(Failure::Overloaded { in_flight }));
        } else if let Some(admitted) = self.reaping.admit(&self.shared, (token, at, request)) {
            return self.begin_request(store, admitted);
        }
        Ok(())
    }

    pub(super) fn begin_request(
        &mut self,
        store: &mut dyn Store,
        (token, at, request): Waiting,
    ) -> Result<(), StoreError> {
        // The node may have left its cluster while the request waited.
        if let Some(why) = self.shared.not_ready() {
            self.shared.outbox.reply(Release::Now, token, Err(Failure::NotReady(why.to_owned())));
            return Ok(());
        }
        match request {
            Request::Get(get) => self.start_get(store, token, at, get),
            Request::Put(put) => self.start_put(store, Origin::Client(token), at, put),
        }
    }

    /// Whether the request could not end in its time because too many others are under way.
    fn is_hopeless(&mut self, at: Time, request: &Request) -> bool {
        let timeout_ms = at.until(self.shared.deadline(at, request.timeout_ms()));
        // Without a leader, or during a pause, nothing can end. That says nothing about how much this node can do.
        let in_flight = self.in_flight().saturating_sub(self.lead.parked_count() + self.reaping.paused_count());
        self.shared.pace.is_hopeless(self.shared.now(), at, timeout_ms, in_flight)
    }
}
