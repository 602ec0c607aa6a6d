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
pub struct Drains(Mutex<BTreeMap<String, BTreeMap<ClusterId, Drain>>>);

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
        let mut verdicts = BTreeMap::new();
        let Some(layout) = &observed.layout else { return verdicts };
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut before = all.remove(&uid).unwrap_or_default();
        let status = cluster.status.as_ref();
        let is_experiment = status.and_then(|status| status.chaos.as_ref()).is_some_and(|chaos| !chaos.is_settled());
        let mut conditions = status.iter().flat_map(|status| &status.conditions);
        let was_draining = conditions.any(|it| it.type_ == SHARED && it.reason == Reason::ChangingRegions.to_string());
        let members: Vec<&StatusReply> =
            observed.nodes.values().filter(|node| node.state() == NodeState::Serving).collect();
        for id in cluster.spec.regions_gone() {
            let Some(region) = with_id(layout, &id).filter(|_| !verdicts.contains_key(&id)) else { continue };
            let is_inherited = was_draining && !before.contains_key(&id);
            let new = || Drain { began: asked_at, arrival: Arrival::new(&region.name) };
            let mut drain = before.remove(&id).unwrap_or_else(new);
            let since = |at: Timestamp| at.duration_since(drain.began).try_into().unwrap_or_default();
            let (asked, answered) = (since(asked_at), since(answered_at));
            if is_experiment || is_inherited {
                drain.arrival.presume_alive(asked);
            }
            verdicts.insert(id, drain.arrival.look_to_give_up(layout, &members, asked, answered));
            all.entry(uid.clone()).or_default().insert(id, drain);
        }
        verdicts
    }

    /// Forgets a KVCluster that is gone.
    pub fn forget(&self, uid: &str) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(uid);
    }
}
