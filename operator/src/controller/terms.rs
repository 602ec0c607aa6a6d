//! The term in which the operator speaks to the nodes of each cluster.
//! Usually it is that of the lease. If somebody deletes the Lease, its count begins again, and nodes
//! refuse the operator with the term that they have seen. The operator then goes above that term.
//! Invariants:
//! - What a node says counts only for its own cluster, because anyone who may create a KVCluster
//!   chooses the program that answers.
//! - A term rises only after the lease was renewed. An operator that has a successor cannot do that.
//!
//! Bound: one entry for each KVCluster, until the KVCluster is seen to be gone.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::time::Instant;

use super::election::Term;

/// The corrections of all KVClusters, by UID.
#[derive(Debug, Default)]
pub struct Terms(Mutex<BTreeMap<String, Arc<Mutex<Correction>>>>);

/// The term for one cluster. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct ClusterTerm {
    lease: Term,
    correction: Arc<Mutex<Correction>>,
}

#[derive(Debug, Default)]
struct Correction {
    /// The least term to send.
    floor: u64,
    /// A higher term that a node has seen, and when we heard of it.
    heard: Option<(u64, Instant)>,
}

impl Terms {
    /// The term for the KVCluster `uid` under `lease`.
    pub fn of(&self, uid: &str, lease: &Term) -> ClusterTerm {
        ClusterTerm { lease: lease.clone(), correction: Arc::clone(lock(&self.0).entry(uid.to_owned()).or_default()) }
    }

    /// Forgets a KVCluster that is gone.
    pub fn forget(&self, uid: &str) {
        lock(&self.0).remove(uid);
    }
}

impl ClusterTerm {
    /// The term to send to nodes. `None`: there is no election.
    pub fn get(&self) -> Option<u64> {
        let mut correction = lock(&self.correction);
        if let Some((seen, _)) = correction.heard.take_if(|(_, at)| self.lease.is_renewed_after(*at)) {
            // A predecessor may still send the term that the node has seen.
            correction.floor = correction.floor.max(seen.saturating_add(1));
        }
        self.lease.get().map(|term| term.max(correction.floor))
    }

    /// Learns of a term that a node has seen. It counts from the next renewal of the lease on.
    pub fn raise(&self, seen: u64) {
        let is_above = self.get().is_some_and(|term| seen > term);
        let mut correction = lock(&self.correction);
        if is_above && correction.heard.is_none_or(|(heard, _)| seen > heard) {
            correction.heard = Some((seen, Instant::now()));
        }
    }
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::{Instant, advance};

    use super::{Term, Terms};

    async fn renew(lease: &Term, term: i32) {
        advance(Duration::from_secs(2)).await;
        lease.hold(term, Instant::now(), Duration::from_secs(10));
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_raises_the_term_of_its_own_cluster_only() {
        let (terms, lease) = (Terms::default(), Term::default());
        assert_eq!(terms.of("a", &lease).get(), None, "without an election nothing is said");
        renew(&lease, 3).await;
        terms.of("a", &lease).raise(9);
        terms.of("liar", &lease).raise(u64::MAX);
        renew(&lease, 3).await;
        let sent = ["a", "liar", "other"].map(|uid| terms.of(uid, &lease).get());
        assert_eq!((sent, lease.get()), ([Some(10), Some(u64::MAX), Some(3)], Some(3)));
        terms.forget("liar");
        assert_eq!(terms.of("liar", &lease).get(), Some(3));
    }

    #[tokio::test(start_paused = true)]
    async fn an_operator_that_does_not_renew_its_lease_stays_below_its_successor() {
        let (terms, lease) = (Terms::default(), Term::default());
        let began = Instant::now();
        renew(&lease, 3).await;
        let term = terms.of("a", &lease);
        term.raise(4);
        // The answer to an earlier renewal comes late.
        lease.hold(3, began, Duration::from_secs(10));
        advance(Duration::from_secs(60)).await;
        assert_eq!(term.get(), Some(3));
    }
}
