//! Remembers, over several passes, how far the backlogs of a region have drained before it is given up.
//! Invariant: a region that has answered during its drain is not taken for lost after a short silence. A new operator
//! begins to wait again, and knows only of the answers since then.
//! Not here: the rule itself (`driftkv_admin::regions`), and ordering the nodes (`plan/regions.rs`).

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use driftkv_admin::NodeState;
use driftkv_admin::regions::{Arrival, GiveUp, Obstacle, with_id};
use driftkv_proto::v1::{RegionStatus, StatusReply};
use k8s_openapi::jiff::Timestamp;

use super::observe::Observed;
use crate::crd::KVCluster;

/// For how long a region may be silent in the middle of its drain.
const SILENCE_MAX: Duration = Duration::from_secs(600);

/// The id of another region's cluster.
pub type ClusterId = [u8; 16];

/// The drains of all clusters, by the UID of the KVCluster.
#[derive(Debug, Default)]
pub struct Drains(Mutex<BTreeMap<String, BTreeMap<ClusterId, Drain>>>);

#[derive(Debug)]
struct Drain {
    began: Timestamp,
    arrival: Arrival,
    /// How long after the beginning the region has last answered, if it has.
    heard_at: Option<Duration>,
}

impl Drain {
    /// Lets the drain go on through a break of the link. `views` are those of the members, which were asked at `asked`.
    fn outlast_break(&mut self, verdict: GiveUp, views: &[&RegionStatus], asked: Duration) -> GiveUp {
        let answering = views.iter().filter(|view| view.is_reachable);
        let heard_at = answering.filter_map(|view| asked.checked_sub(Duration::from_millis(view.silent_ms))).max();
        self.heard_at = self.heard_at.max(heard_at.filter(|at| !at.is_zero()));
        let is_over = views.iter().all(|view| view.is_refused || !view.is_linked);
        let is_recent = self.heard_at.is_some_and(|at| asked < at + SILENCE_MAX);
        if verdict == GiveUp::AtOnce && is_recent && !is_over { GiveUp::Wait(Obstacle::Interrupted) } else { verdict }
    }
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
        let mut before = all.remove(&uid).unwrap_or_default();
        let mut verdicts = BTreeMap::new();
        let Some(layout) = &observed.layout else { return verdicts };
        let members: Vec<&StatusReply> =
            observed.nodes.values().filter(|node| node.state() == NodeState::Serving).collect();
        for id in cluster.spec.regions_gone() {
            let Some(region) = with_id(layout, &id).filter(|_| !verdicts.contains_key(&id)) else { continue };
            let new = || Drain { began: asked_at, arrival: Arrival::new(&region.name), heard_at: None };
            let mut drain = before.remove(&id).unwrap_or_else(new);
            let since = |at: Timestamp| at.duration_since(drain.began).try_into().unwrap_or_default();
            let (asked, answered) = (since(asked_at), since(answered_at));
            let verdict = drain.arrival.look_to_give_up(layout, &members, asked, answered);
            let views = members.iter().flat_map(|member| &member.regions).filter(|view| view.name == region.name);
            verdicts.insert(id, drain.outlast_break(verdict, &views.collect::<Vec<_>>(), asked));
            all.entry(uid.clone()).or_default().insert(id, drain);
        }
        verdicts
    }

    /// Forgets a KVCluster that is gone.
    pub fn forget(&self, uid: &str) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(uid);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_region_that_has_answered_during_its_drain_is_lost_only_after_a_long_silence() {
        let view =
            |is_reachable, silent_ms| RegionStatus { is_linked: true, is_reachable, silent_ms, ..Default::default() };
        let mut drain = Drain { began: Timestamp::UNIX_EPOCH, arrival: Arrival::new("us"), heard_at: None };
        let mut look =
            |view: RegionStatus, seconds| drain.outlast_break(GiveUp::AtOnce, &[&view], Duration::from_secs(seconds));
        assert_eq!(look(view(true, 3_000), 2), GiveUp::AtOnce, "its last answer came before the drain");
        look(view(true, 500), 10);
        assert_eq!(look(view(false, 6_000), 16), GiveUp::Wait(Obstacle::Interrupted));
        assert_eq!(look(RegionStatus { is_refused: true, ..view(false, 7_000) }, 17), GiveUp::AtOnce);
        assert_eq!(look(view(false, 601_000), 611), GiveUp::AtOnce);
    }
}
