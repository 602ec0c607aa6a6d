//! Asks the nodes for their health between passes, because a change of it causes no event in Kubernetes.
//! It also tells a node that is cut off whether others serve, which that node may have no other way to learn.
//! Invariant: it never calls the API server.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use driftkv_admin::NodeState;
use driftkv_admin::health::health_of;
use driftkv_proto::ADMIN_PORT;
use driftkv_proto::v1::{DrainRequest, Health};
use futures_util::future::join_all;

use super::names::Names;
use super::nodes::NodeAdmin;
use super::observe::at;
use super::plan::Inputs;

/// How often the nodes are asked.
pub(super) const INTERVAL: Duration = Duration::from_secs(5);

/// The serving nodes of all clusters, as their last passes saw them.
#[derive(Default)]
pub(super) struct HealthWatch(Mutex<BTreeMap<Names, Arc<Watched>>>);

struct Watched {
    admin: Arc<dyn NodeAdmin>,
    nodes: Vec<WatchedNode>,
}

struct WatchedNode {
    address: String,
    incarnation: u64,
    health: Health,
}

impl HealthWatch {
    /// Takes what a pass has seen. The nodes of a paused cluster are left alone.
    pub(super) fn remember(&self, inputs: &Inputs<'_>, admin: &Arc<dyn NodeAdmin>) {
        let serving = inputs.observed.nodes.iter().filter(|(_, node)| node.state() == NodeState::Serving);
        let nodes = serving.filter(|_| !inputs.is_paused()).filter_map(|(ordinal, node)| {
            let address = at(&inputs.ip(*ordinal)?, ADMIN_PORT);
            Some(WatchedNode { address, incarnation: node.incarnation, health: health_of(node) })
        });
        let watched = Watched { admin: Arc::clone(admin), nodes: nodes.collect() };
        self.lock().insert(inputs.names.clone(), Arc::new(watched));
    }

    /// Whether the node at this admin address was full in the last pass.
    pub(super) fn is_full(&self, names: &Names, address: &str) -> bool {
        let is_full =
            |node: &WatchedNode| node.address == address && matches!(node.health, Health::DiskFull | Health::IndexFull);
        self.lock().get(names).is_some_and(|watched| watched.nodes.iter().any(is_full))
    }

    pub(super) fn forget(&self, names: &Names) {
        self.lock().remove(names);
    }

    /// Asks the clusters of one namespace, or of all. Returns those that need a pass.
    pub(super) async fn poll(&self, namespace: Option<&str>) -> Vec<Names> {
        let mut clusters = self.lock().clone();
        clusters.retain(|names, _| namespace.is_none_or(|namespace| namespace == names.namespace));
        let polls = clusters.into_iter().map(|(names, watched)| async move { watched.poll().await.then_some(names) });
        join_all(polls).await.into_iter().flatten().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Names, Arc<Watched>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Watched {
    /// Returns whether the health of a node has changed, or a node has fallen silent.
    async fn poll(&self) -> bool {
        let answers = join_all(self.nodes.iter().map(|node| self.ask(node))).await;
        let others_serve = answers.iter().flatten().any(|health| *health < Health::CutOff);
        let (mut advice, mut has_changed) = (Vec::new(), false);
        for (node, health) in self.nodes.iter().zip(answers) {
            has_changed |= health != Some(node.health);
            if health == Some(Health::CutOff) {
                let request = DrainRequest { incarnation: node.incarnation, others_serve };
                advice.push(self.admin.drain(&node.address, request));
            }
        }
        // A call that fails is repeated at the next poll.
        join_all(advice).await;
        has_changed
    }

    async fn ask(&self, node: &WatchedNode) -> Option<Health> {
        let status = self.admin.status(&node.address).await.ok()?;
        (status.incarnation == node.incarnation && status.state() == NodeState::Serving).then(|| health_of(&status))
    }
}
