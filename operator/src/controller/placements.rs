//! Remembers on which machines the pods of each cluster run, so that zones are read only after a move.
//! A status field could not do this. The API server refuses a status with a field that its CRD lacks, and
//! the CRD may be older than the operator.
//! Invariant: what is remembered is only whether to look again. A new operator looks at everything once.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use super::observe::{Machines, Observed};

/// The machines of all clusters, by the UID of the KVCluster.
#[derive(Debug, Default)]
pub struct Placements(Mutex<BTreeMap<String, Machines>>);

impl Placements {
    /// What was remembered of a cluster.
    pub fn of(&self, uid: &str) -> Machines {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(uid).cloned().unwrap_or_default()
    }

    /// The layout has the zones of all pods that were observed.
    pub fn remember(&self, uid: &str, observed: &Observed) {
        let pods = observed.pods.values();
        let machines = pods.filter_map(|pod| Some((pod.name.clone(), pod.machine.clone()?))).collect();
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(uid.to_owned(), machines);
    }

    /// Forgets a KVCluster that is gone.
    pub fn forget(&self, uid: &str) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(uid);
    }
}
