//! Two local regions as one cluster under test. The load goes to the nodes of both, and each region injects its part
//! of a fault plan.
//! Invariants: a plan begins in both regions or in neither. The counters of a node stand at the places of their
//! faults in the whole plan.
//! Not here: which region injects a fault (`driftkv_lab::experiment::regions`), and the processes (`local`).

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use driftkv_client::Connector;
use driftkv_commands::chaos;
use driftkv_commands::error::Failure;
use driftkv_lab::experiment::regions::{self, NAMES, Part};
use driftkv_load::client::Quorums;
use driftkv_load::faults::{Counters, Evidence};
use driftkv_load::target::{Answers, Target, TargetNode};
use driftkv_proto::faults::Experiment;
use driftkv_proto::v1;

use crate::target::KnownCluster;

/// Two regions that run.
pub struct Regions {
    /// In the order of [`NAMES`].
    each: [KnownCluster; 2],
    /// All their nodes, for the questions that go to every node.
    both: KnownCluster,
    /// The plans that have begun, by their ids.
    open: Mutex<BTreeMap<String, Experiment>>,
}

impl Regions {
    /// Joins regions with the same settings and without credentials.
    pub fn new(each: [KnownCluster; 2]) -> Self {
        let [first, second] = &each;
        let both = KnownCluster::new(first.connector(), [first.nodes(), second.nodes()].concat(), first.quorums());
        Self { each, both, open: Mutex::default() }
    }

    /// The regions that have faults of `plan` to inject.
    fn parts(&self, plan: &Experiment) -> Vec<(&KnownCluster, Part)> {
        let parts = NAMES.into_iter().zip(&self.each).map(|(name, region)| {
            let members: Vec<String> = region.nodes().iter().map(|node| node.name.clone()).collect();
            (region, regions::part(plan, name, &members))
        });
        parts.filter(|(_, part)| !part.places.is_empty()).collect()
    }

    fn open(&self) -> MutexGuard<'_, BTreeMap<String, Experiment>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Target for Regions {
    type Error = Failure;

    fn connector(&self) -> Connector {
        self.both.connector()
    }

    fn nodes(&self) -> &[TargetNode] {
        self.both.nodes()
    }

    fn quorums(&self) -> Quorums {
        self.both.quorums()
    }

    async fn apply(&self, experiment: &str) -> Result<String, Failure> {
        let plan = chaos::parse(experiment, Path::new("experiment"))?;
        self.open().insert(plan.id.clone(), plan.clone());
        for (region, part) in self.parts(&plan) {
            if let Err(failure) = region.apply(&part.plan.to_flow()).await {
                self.clear(&plan.id).await;
                return Err(failure);
            }
        }
        Ok(plan.id)
    }

    async fn clear(&self, id: &str) -> Vec<Evidence> {
        let Some(plan) = self.open().remove(id) else { return Vec::new() };
        let mut all = Vec::new();
        for (region, part) in self.parts(&plan) {
            all.extend(region.clear(id).await.into_iter().map(|evidence| placed(evidence, &part, &plan)));
        }
        all
    }

    async fn statuses(&self) -> Answers<v1::StatusReply> {
        self.both.statuses().await
    }

    async fn statuses_within(&self, time_limit: Duration) -> Answers<v1::StatusReply> {
        self.both.statuses_within(time_limit).await
    }

    async fn lead(&self, _: &str) -> Result<(), Failure> {
        Err(Failure::usage("regions have no leader"))
    }

    async fn digests(&self) -> Answers<v1::DigestsReply> {
        self.both.digests().await
    }

    async fn peek(&self, bucket: &str, keys: &[String]) -> Answers<v1::PeekReply> {
        self.both.peek(bucket, keys).await
    }
}

/// The evidence of a node that was given `part`, as if it had been given the whole `plan`.
fn placed(evidence: Evidence, part: &Part, plan: &Experiment) -> Evidence {
    if evidence.faults.is_empty() {
        return evidence;
    }
    let mut counted: BTreeMap<usize, Counters> = part.places.iter().copied().zip(evidence.faults).collect();
    let faults = plan.faults.iter().enumerate().map(|(place, fault)| {
        counted.remove(&place).unwrap_or_else(|| Counters { fault: fault.to_flow(), ..Counters::default() })
    });
    Evidence { faults: faults.collect(), ..evidence }
}
