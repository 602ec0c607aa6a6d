//! Moves a cluster to another StorageClass, if the annotation `driftkv.io/replace-volumes` names it.
//! For one node after the other, the operator keeps the volume, deletes the claim and the pod, lets the
//! empty node replace the member (`members`), and releases the old volume.
//! Invariants:
//! - Each step follows from the claims, the kept volumes and the layout, so an operator may stop anywhere.
//! - A claim with a volume is deleted only after an earlier pass has kept that volume, while all other nodes
//!   are healthy, if no finalizer would keep it, and if a dry run has accepted the new claim.
//! - A volume without its claim is released only when all members serve and have all their data.
//!
//! Not here: the calls (`controller/retained.rs`).

use kube::ResourceExt;

use super::members::serving;
use super::{HandOver, Inputs, Replacement, Step, finalizers, handover, lost, rollout, volumes};
use crate::controller::names::{ANNOTATION_REPLACE, hex};
use crate::controller::observe::{PodView, VolumeView};
use crate::controller::reason::Reason;
use crate::controller::retained::{Kept, RetainedVolumes};

/// With fewer copies, a write may have only one while a node is replaced.
const COPIES_MIN: u32 = 3;

/// One step towards a volume of another StorageClass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Migration {
    /// Make the volume of a claim outlive it.
    Keep {
        /// The id of the cluster, in hexadecimal.
        cluster_id: String,
        /// The claim.
        claim: Box<VolumeView>,
        /// The member whose data is on the volume.
        incarnation: u64,
    },
    /// Delete a claim and its pod, so that Kubernetes makes both again.
    GiveUp {
        /// The name of the claim.
        claim: String,
        /// The UID that was observed. No other claim of that name is deleted.
        uid: String,
        /// The pod.
        pod: Replacement,
    },
    /// Give a kept volume its reclaim policy back.
    Release(Kept),
}

/// What happens next, with the message for the status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Migrating {
    Act(Migration, String),
    HandOver(HandOver),
    Wait(String),
}

impl Migrating {
    pub(super) fn step(&self) -> Step {
        let message = match self {
            Migrating::Act(_, message) | Migrating::Wait(message) => message.clone(),
            Migrating::HandOver(next) => format!("{} takes over from {}, whose volume is next.", next.to, next.from),
        };
        Step::wait(Reason::ReplacingVolumes, message)
    }
}

/// Whether a person has asked for volumes of the class that the spec names now.
pub(super) fn is_asked(inputs: &Inputs<'_>) -> bool {
    let class = inputs.cluster.spec.storage.class_name.as_ref();
    class.is_some() && inputs.cluster.annotations().get(ANNOTATION_REPLACE) == class
}

/// Why the operator does not replace the volumes of this cluster, even if it is asked to.
pub(super) fn refusal(inputs: &Inputs<'_>) -> Option<String> {
    let spec = &inputs.cluster.spec;
    if spec.unsafe_leadership {
        return Some("a cluster with unsafeLeadership cannot replace a node".to_owned());
    }
    let class = spec.storage.class_name.as_deref().unwrap_or_default();
    if inputs.observed.has_class == Some(false) {
        return Some(format!("StorageClass {class} does not exist"));
    }
    let [copies, _, write_quorum] = spec.quorums();
    if copies < COPIES_MIN || write_quorum < 2 {
        return Some("it needs at least three copies of each key and a writeQuorum of at least 2".to_owned());
    }
    if let Some(why) = volumes::used(inputs).find_map(|volume| volume.successor_refusal.as_ref()) {
        return Some(format!("Kubernetes would refuse the new claim: {why:.250}"));
    }
    let unread = || inputs.observed.has_class.is_none().then(|| format!("it may not get StorageClass {class}"));
    let why = inputs.observed.retained.as_ref()?.denial.clone().or_else(unread)?;
    Some(format!("it needs the rights that the chart grants with replaceVolumes=true ({why:.300})"))
}

/// Whether a volume is kept, or is still to be replaced.
pub(super) fn is_under_way(inputs: &Inputs<'_>) -> bool {
    let storage = &inputs.cluster.spec.storage;
    let is_left = volumes::used(inputs).any(|claim| claim.is_of_another_class(storage));
    let is_kept = inputs.observed.retained.as_ref().is_some_and(|retained| !retained.kept.is_empty());
    is_kept || (is_left && is_asked(inputs) && refusal(inputs).is_none())
}

/// The next step. `None`: there is nothing to replace or to release, or the operator refuses.
///
/// `is_at_rest`: all objects, pods and members match the spec, and no backup holds them.
pub(super) fn next(inputs: &Inputs<'_>, is_at_rest: bool) -> Option<Migrating> {
    let retained = inputs.observed.retained.as_ref()?;
    let claims = inputs.observed.volumes.as_ref()?;
    let storage = &inputs.cluster.spec.storage;
    let is_allowed = is_asked(inputs) && refusal(inputs).is_none();
    let is_due = |claim: &VolumeView| is_allowed && claim.is_of_another_class(storage);
    let is_calm = is_at_rest && inputs.experiment().is_none();
    if let Some(kept) = retained.kept.first() {
        // A node that leaves meanwhile needs no new volume.
        let stays = kept.ordinal < inputs.cluster.spec.replicas;
        return Some(match claims.get(&kept.ordinal) {
            Some(claim) if claim.volume.as_ref() == Some(&kept.volume) => {
                match (is_due(claim) && stays) || claim.is_deleting {
                    true => begin(inputs, retained, kept.ordinal, claim, is_calm),
                    false => release(kept),
                }
            }
            // The new claim got no volume from its StorageClass, and the spec now names yet another class.
            Some(claim) if !claim.is_bound && is_due(claim) && is_calm && volumes::is_prepared(inputs) => {
                let pod = inputs.observed.pods.get(&kept.ordinal)?;
                wait_for_finalizers(inputs, claim).unwrap_or_else(|| give_up(claim, pod))
            }
            _ if is_calm && is_complete(inputs, kept) => release(kept),
            _ => Migrating::Wait(format!(
                "PersistentVolume {} is kept until {} has all its data again.",
                kept.volume,
                inputs.names.node(kept.ordinal)
            )),
        });
    }
    let pods = inputs.observed.pods.range(..inputs.cluster.spec.replicas).map(|(_, pod)| pod);
    let due: Vec<&PodView> =
        pods.filter(|pod| claims.get(&pod.ordinal).is_some_and(|it| it.is_bound && is_due(it))).collect();
    let ordinal = handover::candidate(inputs, &due)?.ordinal;
    Some(begin(inputs, retained, ordinal, claims.get(&ordinal)?, is_calm))
}

/// Keeps the volume of a healthy node, or gives up its claim if the volume is kept.
fn begin(
    inputs: &Inputs<'_>,
    retained: &RetainedVolumes,
    ordinal: u32,
    claim: &VolumeView,
    is_calm: bool,
) -> Migrating {
    let wait = |why: &str| Migrating::Wait(format!("{} is replaced next, but {why}.", claim.claim));
    let observed = inputs.observed;
    let (true, Some(layout), Some(member), Some(pod)) =
        (is_calm, &observed.layout, inputs.member(ordinal), observed.pods.get(&ordinal))
    else {
        return wait("another change, a backup or an experiment is under way");
    };
    if !volumes::is_prepared(inputs) {
        return wait("the StatefulSet does not ask for the new volumes yet");
    }
    if let Some(wait) = wait_for_finalizers(inputs, claim) {
        return wait;
    }
    // Only the node itself knows whether it holds writes for others.
    if !claim.is_deleting && serving(inputs).all(|(other, _)| other != ordinal) {
        return wait("its node does not serve");
    }
    if let Some(why) = rollout::obstacle(inputs, ordinal) {
        return wait(&why);
    }
    // Order: the status must record the UID of the old claim first. Otherwise the operator could not tell later
    // that the claim was replaced, and would not let the empty node take the place of its member.
    if !lost::is_dispensable(inputs, ordinal) || lost::recorded_claim_uid(inputs, ordinal).as_ref() != Some(&claim.uid)
    {
        return wait("it is not known yet that the other nodes can replace it");
    }
    if !retained.kept.iter().any(|kept| kept.is_retained && claim.volume.as_ref() == Some(&kept.volume)) {
        let (cluster_id, message) = (hex(&layout.cluster_id), format!("{} is replaced next.", claim.claim));
        let claim = Box::new(claim.clone());
        return Migrating::Act(Migration::Keep { cluster_id, claim, incarnation: member.incarnation }, message);
    }
    handover::before(inputs, pod).map_or_else(|| give_up(claim, pod), Migrating::HandOver)
}

fn wait_for_finalizers(inputs: &Inputs<'_>, claim: &VolumeView) -> Option<Migrating> {
    let why = finalizers::explain(inputs.names, claim)?;
    Some(Migrating::Wait(format!("{} is replaced next, but its deletion could not finish. {why}", claim.claim)))
}

fn give_up(claim: &VolumeView, pod: &PodView) -> Migrating {
    let why = "it gets a volume of the new StorageClass".to_owned();
    let message = format!("Replacing {}: {why}.", pod.name);
    let pod = Replacement { pod: pod.name.clone(), uid: pod.uid.clone(), why };
    Migrating::Act(Migration::GiveUp { claim: claim.claim.clone(), uid: claim.uid.clone(), pod }, message)
}

fn release(kept: &Kept) -> Migrating {
    Migrating::Act(
        Migration::Release(kept.clone()),
        format!("PersistentVolume {} need not be kept any more.", kept.volume),
    )
}

/// Whether the member of a kept volume has been replaced, and all members serve with all their data.
fn is_complete(inputs: &Inputs<'_>, kept: &Kept) -> bool {
    inputs.observed.layout.as_ref().is_some_and(|layout| {
        let is_replaced = layout.members.iter().all(|member| member.incarnation != kept.incarnation);
        is_replaced
            && layout.slots_left == 0
            && layout.moves.is_empty()
            && serving(inputs).count() == layout.members.len()
    })
}
