//! Reads what Kubernetes reports about an object in events.
//! Invariant: events only explain. If they cannot be read, a pass goes on without them.

use k8s_openapi::api::core::v1::Event;
use kube::Client;
use kube::api::{Api, ListParams};

use super::super::error::call;
use super::super::names::Names;

/// One event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ObservedEvent {
    /// When it happened last, in seconds since 1970.
    pub(super) at_s: i64,
    pub(super) reason: String,
    pub(super) message: String,
}

/// The events about the object with this UID, the newest last.
pub(super) async fn about(client: &Client, names: &Names, uid: &str) -> Vec<ObservedEvent> {
    let api: Api<Event> = Api::namespaced(client.clone(), &names.namespace);
    let of_it = ListParams::default().fields(&format!("involvedObject.uid={uid}"));
    match call("list events", api.list(&of_it)).await {
        Ok(events) => {
            let mut observed: Vec<ObservedEvent> = events.items.into_iter().map(read).collect();
            observed.sort_by_key(|observed| observed.at_s);
            observed
        }
        Err(error) => {
            tracing::debug!(%error, "events were not read");
            Vec::new()
        }
    }
}

fn read(event: Event) -> ObservedEvent {
    let repeated = event.series.and_then(|series| series.last_observed_time).or(event.event_time).map(|time| time.0);
    let at = event.last_timestamp.or(event.metadata.creation_timestamp).map(|time| time.0).max(repeated);
    ObservedEvent {
        at_s: at.map_or(0, |at| at.as_second()),
        reason: event.reason.unwrap_or_default(),
        message: event.message.unwrap_or_default(),
    }
}
