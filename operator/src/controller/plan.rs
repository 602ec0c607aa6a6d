//! Decides what to do and what to report, as a pure function of the KVCluster and of what was
//! observed.
//! Invariants:
//! - What is unknown never counts as done. A healthy pod is replaced only when every other node is
//!   known to be healthy.
//! - A plan deletes at most one pod. It deletes none while objects are still to be written or an
//!   experiment is under way.
//! - An object that is refused stays as it is, and everything else goes on.
//! - While the KVCluster is paused, a plan changes nothing but the status.
//!
//! Not here: doing it (`apply`).
//!
//! # Life of a change of members or of the layout
//! 1. `shape` decides the number of pods, which is 0 while the cluster sleeps (`sleep`).
//! 2. `members` asks for the next change of members, and the nodes rebalance by themselves. A member is replaced only
//!    if its volume is certainly lost (`lost`).
//! 3. `migration` replaces members in this way for another StorageClass, while `controller/retained.rs` keeps their
//!    old volumes.
//!
//! The layout also changes if a pod moves to another zone (`zones`), or all nodes have new addresses (`moved`).
//! `regions` tells it of other regions, and gives them up. `caches` tells it which buckets evict.

mod absentee;
pub mod authorship;
mod available;
pub mod backup;
pub mod caches;
pub mod chaos;
mod conditions;
mod degraded;
mod drift;
mod finalizers;
mod formation;
mod handover;
pub mod leftovers;
mod lost;
mod members;
mod migration;
mod moved;
mod opening;
mod quantity;
mod reaping;
pub mod recorded;
mod regions;
pub mod restore;
pub mod retention;
mod rollout;
pub mod schedule;
mod shape;
mod sleep;
mod status;
#[cfg(test)]
mod tests;
mod volumes;
mod zones;

use std::time::Duration;

use driftkv_proto::v1::{BootstrapRequest, Member, StatusReply};
use k8s_openapi::jiff::Timestamp;

use super::kind::Kind;
use super::names::{Names, pause};
use super::observe::Observed;
use super::reason::Reason;
use super::resources::Wanted;
use crate::crd::{KVCluster, KVClusterStatus};
use migration::Migrating;

pub use drift::{holds, lacking};
pub use formation::Formation;
pub use handover::HandOver;
pub use members::{Request, Step};
pub use migration::Migration;
pub(super) use quantity::is_less;
pub use regions::{SHARED, lacks_per_region};
pub use rollout::Rollout;
pub use shape::shape;
pub use sleep::rest;
pub use status::{CHAOS_ACTIVE, condition, with_chaos, with_error};
pub(super) use volumes::keep_claims;
pub use zones::Rezoning;

/// When to look again without an event. Nodes change their state without one in Kubernetes.
const SETTLED: Duration = Duration::from_secs(30);
pub(super) const MOVING: Duration = Duration::from_secs(1);
const REFUSED: Duration = Duration::from_secs(10);

/// What one pass does, and what it reports.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// Objects to apply, in order.
    pub apply: Vec<Change>,
    /// Merge patches for refused objects, with only the fields that follow the members.
    pub patch: Vec<Wanted>,
    /// Objects that the cluster no longer needs.
    pub sweep: Vec<Deletion>,
    /// The first layout, for nodes that are empty.
    pub bootstrap: Option<Bootstrap>,
    /// The pod to delete. Kubernetes makes it again as the spec says.
    pub replace: Option<Replacement>,
    /// The node that should lead, because the present leader is replaced next.
    pub hand_over: Option<HandOver>,
    /// The change of members that is under way.
    pub members: Option<Step>,
    /// The change of regions that is under way.
    pub regions: Option<Step>,
    /// The same for the targets of caches.
    pub caches: Option<Step>,
    /// The IPs of the members that preview those targets first.
    pub cache_checkers: Vec<String>,
    /// The claims that should ask for more, each with the size.
    pub enlarge: Vec<(String, String)>,
    /// The next step towards volumes of another StorageClass.
    pub migrate: Option<Migration>,
    /// The zones that the layout must learn.
    pub rezone: Option<Rezoning>,
    /// Whether the layout has the zones of all pods.
    pub has_all_zones: bool,
    /// The new status of the KVCluster.
    pub status: KVClusterStatus,
    /// When to make the next pass if nothing happens before.
    pub requeue: Duration,
}

/// An object to apply.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// The object as it should be.
    pub wanted: Wanted,
    /// Whether the object exists already, but differs.
    pub exists: bool,
}

/// An object to delete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deletion {
    /// The kind of the object.
    pub kind: Kind,
    /// The name of the object.
    pub name: String,
    /// The UID that was observed. No other object of that name is deleted.
    pub uid: String,
    /// Why it is deleted, for the event.
    pub why: &'static str,
    /// Whether its pods go on running, for the next StatefulSet to adopt.
    pub keeps_pods: bool,
}

/// A first layout to send to nodes.
#[derive(Clone, Debug, PartialEq)]
pub struct Bootstrap {
    /// The same request for all nodes.
    pub request: BootstrapRequest,
    /// The IPs of the nodes that have no layout yet.
    pub ips: Vec<String>,
    /// Whether an earlier bootstrap was interrupted, and this one finishes it.
    pub is_resumed: bool,
}

/// A pod to delete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replacement {
    /// The name of the pod.
    pub pod: String,
    /// The UID that was observed. No other pod of that name is deleted.
    pub uid: String,
    /// Why it is this pod's turn, for the event.
    pub why: String,
}

/// Everything that a plan is based on.
#[derive(Clone, Copy, Debug)]
pub struct Inputs<'a> {
    /// The KVCluster as the API server returned it.
    pub cluster: &'a KVCluster,
    /// The names of the cluster's objects.
    pub names: &'a Names,
    /// The objects that the spec asks for.
    pub wanted: &'a [Wanted],
    /// What exists now.
    pub observed: &'a Observed,
    /// The current time, for the transition times of conditions.
    pub now: Timestamp,
}

impl<'a> Inputs<'a> {
    /// Whether the KVCluster is paused, so that only its status may be written.
    pub fn is_paused(&self) -> bool {
        pause(self.cluster).is_some()
    }

    /// The number of pods that there should be now. Nodes that are still leaving count too.
    pub fn replicas(&self) -> u32 {
        let set = self.wanted.iter().find(|wanted| wanted.kind == Kind::StatefulSet);
        let pods = set.and_then(|set| u32::try_from(set.body.pointer("/spec/replicas")?.as_u64()?).ok());
        pods.unwrap_or(self.cluster.spec.replicas)
    }

    /// Whether the cluster should have no pods now.
    pub fn is_asleep(&self) -> bool {
        self.replicas() == 0
    }

    /// The member that has the name of this pod.
    pub fn member(&self, ordinal: u32) -> Option<&'a Member> {
        let name = self.names.node(ordinal);
        self.observed.layout.as_ref()?.members.iter().find(|member| member.name == name)
    }

    /// Whether this pod is known to be no member, because it has yet to join or has left.
    pub fn is_outsider(&self, ordinal: u32) -> bool {
        self.observed.layout.is_some() && self.member(ordinal).is_none()
    }

    /// The IP of a pod that runs.
    pub fn ip(&self, ordinal: u32) -> Option<String> {
        self.observed.pods.get(&ordinal)?.ip.clone()
    }

    /// The id of the hold that `node` is under now.
    pub fn hold_of(&self, node: &StatusReply) -> Option<u64> {
        let now_ms = self.now.as_millisecond().unsigned_abs();
        node.hold.filter(|hold| hold.id != 0 && hold.until_ms > now_ms).map(|hold| hold.id)
    }

    /// What is known about a pod that does not exist, or is being deleted.
    pub fn coming(&self, ordinal: u32) -> String {
        let name = self.names.node(ordinal);
        match (self.observed.absent.get(&ordinal), self.observed.pods.get(&ordinal)) {
            (Some(why), _) => format!("{name} has no pod: {why}."),
            (None, Some(pod)) if pod.is_overdue => {
                format!("{name} was deleted, but does not end. Its machine may be down, or a finalizer holds it.")
            }
            (None, Some(_)) => format!("{name} is being created again, once its old pod has ended."),
            (None, None) => format!("{name} is being created."),
        }
    }

    /// The id of the experiment that is under way, if there is one.
    pub fn experiment(&self) -> Option<&str> {
        let chaos = self.cluster.status.as_ref().and_then(|status| status.chaos.as_ref());
        chaos.filter(|chaos| !chaos.is_settled()).map(|chaos| chaos.id.as_str())
    }

    /// The UID of the KVCluster.
    pub fn uid(&self) -> &str {
        self.cluster.metadata.uid.as_deref().unwrap_or_default()
    }
}

/// Plans one pass.
pub fn plan(inputs: &Inputs<'_>) -> Plan {
    let drift = drift::compare(inputs);
    if inputs.is_asleep() {
        return sleep::plan(inputs, drift);
    }
    let formation = formation::form(inputs);
    let is_written = drift.is_none();
    let rollout = if is_written { rollout::next(inputs, &formation) } else { Rollout::Unknown };
    let members = members::next(inputs, &formation);
    let is_held = inputs.observed.nodes.values().any(|node| inputs.hold_of(node).is_some());
    let rezone = zones::next(inputs, &formation, &rollout).filter(|_| members.is_none() && !is_held);
    let is_at_rest = formation == Formation::Formed && rollout == Rollout::Done && members.is_none();
    let migrating = migration::next(inputs, is_at_rest && rezone.is_none() && !is_held);
    let step = members.clone().or_else(|| migrating.as_ref().map(Migrating::step)).or_else(|| sleep::delay(inputs));
    let step = step.filter(|_| members.is_some() || is_at_rest);
    let regions = regions::next(inputs, &formation, &rollout);
    let shared = regions::condition(inputs, regions.as_ref());
    let caches = caches::next(inputs, &formation);
    let shown = step.as_ref().or(caches.as_ref().filter(|_| is_at_rest));
    let status = status::status(inputs, &drift, &formation, &rollout, shown, shared);
    let requeue = match (&drift.obstacle, &formation) {
        _ if inputs.is_paused() => SETTLED,
        (Some((Reason::NameTaken | Reason::OtherVolumes, _)), _) | (_, Formation::Refused(..)) => REFUSED,
        _ if step.is_some() => MOVING,
        _ if rezone.is_some() || (rollout == Rollout::Done && volumes::growing(inputs).is_some()) => REFUSED,
        (None, Formation::Formed) if matches!(rollout, Rollout::Done) && is_written && is_calm(&status) => SETTLED,
        (None, Formation::Formed) if rollout == Rollout::Done && is_written && is_degraded(&status) => REFUSED,
        _ if is_written && drift.is_set_held && inputs.observed.pods.is_empty() => REFUSED,
        _ => MOVING,
    };
    let mut plan = Plan { has_all_zones: zones::are_known(inputs), ..Plan::idle(status, requeue) };
    if inputs.is_paused() {
        return plan;
    }
    plan.requeue = regions::requeue(&plan.status).map_or(requeue, |again| again.min(requeue));
    if let Some(step) = &caches {
        caches::mention(&mut plan.status, step);
        plan.cache_checkers = caches::checkers(inputs);
        plan.requeue = plan.requeue.min(REFUSED);
    }
    // The layout takes one change at a time.
    [plan.regions, plan.caches] = [regions, caches].map(|step| step.filter(|_| rezone.is_none()));
    (plan.apply, plan.patch, plan.rezone) = (drift.apply, drift.patch, rezone);
    // Order: a pod that starts before its ServiceAccount and ConfigMap exist fails, and Kubernetes
    // retries it ever more rarely.
    if matches!(drift.obstacle, Some((Reason::WaitingForDeletion, _))) {
        plan.apply.clear();
    }
    // Order: pods that do not match the spec yet may still use the objects that are to be deleted.
    if matches!(rollout, Rollout::Done) && !drift.is_set_held {
        plan.sweep = drift.orphans;
    }
    plan.sweep.extend(drift.outdated);
    plan.enlarge = volumes::to_enlarge(inputs);
    if let Formation::Bootstrap(bootstrap) = formation {
        plan.bootstrap = Some(bootstrap);
    }
    match rollout {
        Rollout::Replace(replacement) => plan.replace = Some(replacement),
        Rollout::HandOver(hand_over) => plan.hand_over = Some(hand_over),
        // Members change only in a pass that takes no pod away.
        _ if is_written => plan.members = members,
        _ => {}
    }
    match migrating {
        Some(Migrating::Act(migration, _)) => plan.migrate = Some(migration),
        Some(Migrating::HandOver(hand_over)) => plan.hand_over = Some(hand_over),
        _ => {}
    }
    plan
}

impl Plan {
    /// A plan that changes nothing but the status.
    fn idle(status: KVClusterStatus, requeue: Duration) -> Plan {
        Plan {
            apply: Vec::new(),
            patch: Vec::new(),
            sweep: Vec::new(),
            bootstrap: None,
            replace: None,
            hand_over: None,
            members: None,
            regions: None,
            caches: None,
            cache_checkers: Vec::new(),
            enlarge: Vec::new(),
            migrate: None,
            rezone: None,
            has_all_zones: false,
            status,
            requeue,
        }
    }
}

/// Whether something is wrong that may last for days. A pod or a node that recovers causes a pass.
fn is_degraded(status: &KVClusterStatus) -> bool {
    status.conditions.iter().any(|condition| condition.type_ == "Degraded" && condition.status == "True")
}

/// Whether all nodes are ready and no hints are left, so that nothing is expected to change by
/// itself.
fn is_calm(status: &KVClusterStatus) -> bool {
    status.nodes.iter().all(|node| node.ready && node.hints_owed == 0)
}
