//! Remembers, over several passes, how far the backlogs of a region have drained before it is given up.
//! Invariant: neither an experiment, nor a pass without a layout, nor a new operator makes a region seem lost.
//! Not here: the rule itself (`driftkv_admin::regions`), and ordering the nodes (`plan/regions.rs`).

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use driftkv_admin::NodeState;
use driftkv_admin::regions::{Arrival, GiveUp, with_id};
use driftkv_proto::v1::StatusReply;
use k8s_openapi::jiff::Timestamp;

use super::observe::Observed;
use super::plan::SHARED;
use super::reason::Reason;
use crate::crd::KVCluster;

/// The id of another region's cluster.
pub type ClusterId = [u8; 16];

/// The drains of all clusters, by the UID of the KVCluster.
#[derive(Debug, Default)]
pub struct Drains(Mutex<BTreeMap<String, Memory>>);

#[derive(Debug, Default)]
struct Memory {
    drains: BTreeMap<ClusterId, Drain>,
    /// Whether a drain may have gone on while this operator could not watch it.
    has_gap: bool,
}

#[derive(Debug)]
struct Drain {
    began: Timestamp,
    arrival: Arrival,
}

impl Drains {
    /// Says whether each cluster that the spec gives up, and that the layout still has, may go now.
    ///
    /// The nodes in `observed` were asked after `asked_at`, and had answered at `answered_at`.
    pub fn look(
        &self,
        cluster: &KVCluster,
        observed: &Observed,
        asked_at: Timestamp,
        answered_at: Timestamp,
    ) -> BTreeMap<ClusterId, GiveUp> {
        let uid = cluster.metadata.uid.clone().unwrap_or_default();
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (before, mut verdicts) = (all.remove(&uid), BTreeMap::new());
        let Memory { mut drains, has_gap } =
            before.unwrap_or_else(|| Memory { drains: BTreeMap::new(), has_gap: may_have_drained(cluster) });
        let Some(layout) = &observed.layout else {
            if !cluster.spec.regions_gone().is_empty() {
                all.insert(uid, Memory { has_gap: has_gap || !drains.is_empty(), drains });
            }
            return verdicts;
        };
        let chaos = cluster.status.as_ref().and_then(|status| status.chaos.as_ref());
        let members: Vec<&StatusReply> =
            observed.nodes.values().filter(|node| node.state() == NodeState::Serving).collect();
        for id in cluster.spec.regions_gone() {
            let Some(region) = with_id(layout, &id).filter(|_| !verdicts.contains_key(&id)) else { continue };
            let new = || Drain { began: asked_at, arrival: Arrival::new(&region.name) };
            let mut drain = drains.remove(&id).unwrap_or_else(new);
            let since = |at: Timestamp| at.duration_since(drain.began).try_into().unwrap_or_default();
            let (asked, answered) = (since(asked_at), since(answered_at));
            if has_gap || chaos.is_some_and(|chaos| !chaos.is_settled()) {
                drain.arrival.presume_alive(asked);
            }
            verdicts.insert(id, drain.arrival.look_to_give_up(layout, &members, asked, answered));
            all.entry(uid.clone()).or_default().drains.insert(id, drain);
        }
        verdicts
    }

    /// Forgets a KVCluster that is gone.
    pub fn forget(&self, uid: &str) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(uid);
    }
}

/// Whether the status allows that an earlier operator was waiting for a drain.
fn may_have_drained(cluster: &KVCluster) -> bool {
    let reasons = [Reason::ChangingRegions, Reason::Paused].map(|reason| reason.to_string());
    let mut conditions = cluster.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|condition| condition.type_ == SHARED && reasons.contains(&condition.reason))
}
