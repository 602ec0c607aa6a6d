//! What all passes of the operator share: its clients, its settings, and what it remembers between passes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use kube::Client;
use kube::core::DeserializeGuard;
use kube::runtime::events::Recorder;
use tokio::sync::watch;

use super::clock::Clock;
use super::drains::Drains;
use super::election::Term;
use super::health_watch::HealthWatch;
use super::metrics::Metrics;
use super::names::{MANAGER, Names};
use super::newest::Newest;
use super::nodes::NodeAdmin;
use super::placements::Placements;
use super::resources::Defaults;
use super::terms::Terms;
use super::traces::Traces;
use crate::crd::KVCluster;

/// What all passes share.
pub struct Context {
    /// The client for the API server.
    pub client: Client,
    /// Reaches the admin ports of the nodes.
    pub admin: Arc<dyn NodeAdmin>,
    /// Writes events. All passes share it, because it sums up events that repeat.
    pub recorder: Recorder,
    /// Fills in what a spec leaves open.
    pub defaults: Defaults,
    /// The time that passes decide by.
    pub clock: Clock,
    /// The operator's own metrics.
    pub metrics: Metrics,
    /// Where passes are traced.
    pub traces: Traces,
    /// The term of the lease, which nodes check. It is empty without an election.
    pub term: Term,
    /// Whether experiments are allowed (`--allow-chaos`).
    pub allows_chaos: bool,
    /// Tells all watches that a person has asked for a backup.
    pub backup_asked: watch::Sender<()>,
    /// The newest generation of each KVCluster that was read.
    pub(super) newest: Newest,
    /// The terms that the nodes of each KVCluster need, if they are above that of the lease.
    pub(super) terms: Terms,
    /// Where the pods were when the layout last had all their zones.
    pub(super) placements: Placements,
    /// How far the regions that are being given up have drained.
    pub(super) drains: Drains,
    /// The nodes whose health is watched between passes.
    pub(super) health_watch: HealthWatch,
    /// How many passes failed in a row, by the UID of the KVCluster.
    failures: Mutex<BTreeMap<String, u32>>,
}

impl Context {
    /// A context without an election, without traces, and with experiments forbidden.
    pub fn new(client: Client, admin: Arc<dyn NodeAdmin>, defaults: Defaults) -> Context {
        let recorder = Recorder::new(client.clone(), MANAGER.into());
        let (metrics, traces) = (Metrics::default(), Traces::default());
        let (newest, placements, failures) = (Newest::default(), Placements::default(), Mutex::default());
        let (term, terms, allows_chaos) = (Term::default(), Terms::default(), false);
        Context {
            client,
            admin,
            recorder,
            defaults,
            clock: Clock::default(),
            metrics,
            traces,
            term,
            allows_chaos,
            backup_asked: watch::Sender::new(()),
            newest,
            terms,
            placements,
            drains: Drains::default(),
            health_watch: HealthWatch::default(),
            failures,
        }
    }

    /// Stops reporting and watching a cluster that is gone.
    pub(super) fn forget(&self, names: &Names) {
        self.metrics.forget(names);
        self.health_watch.forget(names);
    }

    /// Counts one more failure of this object. Returns how many there were in a row.
    pub(super) fn fail(&self, uid: &str) -> u32 {
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        let count = failures.entry(uid.to_owned()).or_default();
        *count = count.saturating_add(1);
        *count
    }

    pub(super) fn succeed(&self, uid: &str) {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner).remove(uid);
    }
}

/// A KVCluster, or its metadata and the error if it is not valid. One invalid KVCluster must not
/// stop the watch of all others.
pub type Guarded = DeserializeGuard<KVCluster>;
