//! Compares the volumes of the nodes with `spec.storage`.
//! Kubernetes lets nobody change the claims in a StatefulSet, or the StorageClass of a claim. So
//! these rules hold:
//! - Another size or class makes the operator create the StatefulSet again. Running pods stay.
//! - Volumes that are too small are asked to grow.
//! - Claims that were made from another `spec.storage` and never got a volume are in the way. A
//!   person must delete them.
//! - Volumes that cannot become what the spec asks for are used. The status offers to replace them
//!   only if their StorageClass is the obstacle, and a dry run has accepted the new claim.
//!
//! Not here: replacing volumes, which a person must ask for (`migration`).

use super::conditions::was_formed;
use super::quantity::{is_less, is_same};
use super::{Inputs, lost, migration};
use crate::controller::kind::Kind;
use crate::controller::names::{ANNOTATION_APPLIED, ANNOTATION_REPLACE};
use crate::controller::observe::{Found, PodView, ResizeProblem, VolumeView};
use crate::controller::resources::Wanted;
use crate::spec::StorageSpec;

/// The place of the claims in a StatefulSet.
const CLAIMS: &str = "/spec/volumeClaimTemplates";
/// How many claims a message names. A command with more of them could be cut in the middle.
const NAMED_MAX: usize = 10;

/// The volumes that the nodes of the spec use. Others may be left from a larger cluster.
pub(super) fn used<'a>(inputs: &Inputs<'a>) -> impl Iterator<Item = &'a VolumeView> {
    let replicas = inputs.cluster.spec.replicas;
    let volumes = inputs.observed.volumes.iter().flat_map(move |volumes| volumes.range(..replicas));
    volumes.map(|(_, volume)| volume)
}

/// `wanted` with the claims of `found`, which is the same object on the server.
pub fn keep_claims(wanted: &Wanted, found: &Found) -> Wanted {
    let mut wanted = wanted.clone();
    if let (Some(claims), Some(known)) = (wanted.body.pointer_mut(CLAIMS), found.body.pointer(CLAIMS)) {
        *claims = known.clone();
    }
    wanted
}

/// Whether `found` is a StatefulSet that asks for other volumes than the spec, and can be created
/// again. That is so if no node has a volume yet, or if the members are known.
pub(super) fn is_outdated(inputs: &Inputs<'_>, found: &Found) -> bool {
    let text = |path: &str| found.body.pointer(&format!("{CLAIMS}/0/spec/{path}")).and_then(|value| value.as_str());
    let storage = &inputs.cluster.spec.storage;
    let is_same = text("storageClassName") == storage.class_name.as_deref()
        && text("resources/requests/storage").is_none_or(|size| is_same(size, &storage.size));
    let observed = inputs.observed;
    let is_unused = observed.volumes.is_some()
        && used(inputs).all(|volume| !volume.is_bound)
        && observed.pods.values().all(|pod| pod.machine.is_none());
    let is_outdated = !is_same && (observed.layout.is_some() || (is_unused && !was_formed(inputs)));
    found.kind == Kind::StatefulSet && (is_outdated || is_fruitless(inputs, found))
}

/// Whether `set` is from an earlier spec, and Kubernetes has refused all its claims and pods. Creating it
/// again is how a corrected `templates.claim` takes effect.
fn is_fruitless(inputs: &Inputs<'_>, set: &Found) -> bool {
    let observed = inputs.observed;
    let hash = |body: &serde_json::Value| body.pointer("/metadata/annotations")?.get(ANNOTATION_APPLIED).cloned();
    let is_other = inputs.wanted.iter().any(|it| it.kind == Kind::StatefulSet && hash(&it.body) != hash(&set.body));
    let has_nothing = observed.pods.is_empty() && observed.volumes.as_ref().is_some_and(|claims| claims.is_empty());
    is_other && has_nothing && !observed.absent.is_empty() && !was_formed(inputs)
}

/// Whether the StatefulSet makes claims as the spec says.
pub(super) fn is_prepared(inputs: &Inputs<'_>) -> bool {
    inputs.observed.object(Kind::StatefulSet, &inputs.names.cluster).is_some_and(|set| !is_outdated(inputs, set))
}

/// Says which claims must be deleted before the StatefulSet can be created.
pub(super) fn left_over(inputs: &Inputs<'_>) -> Option<String> {
    let storage = &inputs.cluster.spec.storage;
    let is_restoring = |volume: &VolumeView| {
        let stands_in = volume.wanted_class.is_some() && volume.wanted_class == storage.class_name;
        // The new class may be unable to use the snapshot, so a move begins only after the restore.
        stands_in || (volume.source.is_some() && migration::is_asked(inputs))
    };
    let others: Vec<(&VolumeView, String)> = used(inputs)
        .filter(|volume| !volume.is_bound && !is_restoring(volume))
        .filter_map(|volume| Some((volume, difference(volume, storage)?)))
        .collect();
    let (first, difference) = others.first()?;
    let names: Vec<&str> = others.iter().take(NAMED_MAX).map(|(volume, _)| volume.claim.as_str()).collect();
    Some(format!(
        "PersistentVolumeClaim {} {difference}. It is left from an earlier spec, never got a volume, and holds no data. \
         Set spec.storage back to use it. Or delete it, which loses nothing: kubectl -n {} delete pvc {}",
        first.claim,
        inputs.names.namespace,
        names.join(" ")
    ))
}

/// Whether the volume is too small, and that can be mended in place.
fn can_grow(volume: &VolumeView, storage: &StorageSpec) -> bool {
    volume.is_bound
        && !volume.is_of_another_class(storage)
        && volume.refusal.is_none()
        && is_less(&volume.size, &storage.size)
}

/// The claims that should ask for more, each with the size.
pub(super) fn to_enlarge(inputs: &Inputs<'_>) -> Vec<(String, String)> {
    let storage = &inputs.cluster.spec.storage;
    let pods = inputs.observed.pods.range(..inputs.cluster.spec.replicas);
    let volumes = pods.filter_map(|(ordinal, _)| inputs.observed.volumes.as_ref()?.get(ordinal));
    let small = volumes.filter(|volume| can_grow(volume, storage) && volume.lacks(&storage.size));
    small.map(|volume| (volume.claim.clone(), storage.size.clone())).collect()
}

/// Says which volumes the storage driver has yet to enlarge.
pub(super) fn growing(inputs: &Inputs<'_>) -> Option<String> {
    if stalled(inputs).is_some() {
        return None;
    }
    let storage = &inputs.cluster.spec.storage;
    let asks_more =
        |volume: &&VolumeView| is_less(&volume.size, &volume.asked) && is_less(&storage.size, &volume.asked);
    if let Some(VolumeView { claim, asked, .. }) = used(inputs).find(asks_more) {
        return Some(format!(
            "{claim} is being enlarged to {asked}, which is more than storage.size. The operator lowers no claim. To take it back, where Kubernetes allows that: kubectl -n {} edit pvc {claim}",
            inputs.names.namespace
        ));
    }
    let small = used(inputs).filter(|volume| can_grow(volume, storage)).take(NAMED_MAX);
    let names: Vec<&str> = small.map(|volume| volume.claim.as_str()).collect();
    let message = format!("Waiting for the storage driver to enlarge {} to {}.", names.join(", "), storage.size);
    (!names.is_empty()).then_some(message)
}

/// Says which volume does not grow although its claim asks for more, and what helps.
fn stalled(inputs: &Inputs<'_>) -> Option<String> {
    let mut growing = used(inputs).filter(|volume| is_less(&volume.size, &volume.asked));
    let (VolumeView { claim, asked, .. }, resize_problem) =
        growing.find_map(|volume| Some((volume, volume.resize_problem.as_ref()?)))?;
    let (namespace, cluster) = (&inputs.names.namespace, &inputs.names.cluster);
    Some(match resize_problem {
        ResizeProblem::Failed(why) => format!(
            "The storage driver cannot enlarge {claim} to {asked}: {why:.250}. Remove that cause. Or lower \
             storage.size, and then the claim, where Kubernetes allows that: kubectl -n {namespace} edit pvc {claim}"
        ),
        ResizeProblem::NeedsRestart => format!(
            "{claim} gets {asked} only when its pod starts again. This restarts one pod after the other: \
             kubectl -n {namespace} rollout restart statefulset/{cluster}"
        ),
    })
}

/// Says which volumes cannot become what the spec asks for, and what helps.
pub(super) fn unlike_spec(inputs: &Inputs<'_>) -> Option<String> {
    /// The command at the end of the message must not be cut off.
    const DESCRIBED_MAX: usize = 3;
    let storage = &inputs.cluster.spec.storage;
    let is_migrating = migration::is_asked(inputs) && migration::refusal(inputs).is_none();
    let (volumes, parts): (Vec<&VolumeView>, Vec<String>) = used(inputs)
        .filter(|volume| volume.is_bound && !can_grow(volume, storage))
        .filter(|volume| !(is_migrating && volume.is_of_another_class(storage)))
        .filter_map(|volume| Some((volume, format!("{} {}", volume.claim, difference(volume, storage)?))))
        .take(DESCRIBED_MAX)
        .unzip();
    let Some(first) = volumes.first() else { return stalled(inputs) };
    let offer = match first.is_of_another_class(storage) {
        true => offer_class(inputs, first),
        false => offer_size(inputs, first),
    };
    Some(format!("The volumes are not as spec.storage says: {}. {offer}", parts.join(", ")))
}

/// What helps if volumes have another StorageClass.
fn offer_class(inputs: &Inputs<'_>, volume: &VolumeView) -> String {
    let (namespace, cluster) = (&inputs.names.namespace, &inputs.names.cluster);
    let class = inputs.cluster.spec.storage.class_name.as_deref().unwrap_or_default();
    match migration::refusal(inputs) {
        Some(why) => {
            let is_denied = inputs.observed.retained.as_ref().is_some_and(|retained| retained.denial.is_some());
            let may_help = is_denied && inputs.observed.has_class != Some(false);
            let last = replaceable(inputs, volume).filter(|_| may_help).map(|next| {
                // Nobody should give up a volume for a class that was mistyped.
                let check = format!("If `kubectl get storageclass {class}` finds the class");
                format!(" {check}, you can also replace one node after the other. {}", lost::give_up(inputs, next))
            });
            let last = last.unwrap_or_default();
            format!(
                "To keep them, set storage.className back. The operator does not replace them, because {why}.{last}"
            )
        }
        None => format!(
            "To keep them, set storage.className back. Or have the operator replace one after the other, and keep each \
             until its successor has all data: kubectl -n {namespace} annotate --overwrite kvcluster/{cluster} {ANNOTATION_REPLACE}={class}"
        ),
    }
}

/// What helps if `volume` is too small and may not grow.
fn offer_size(inputs: &Inputs<'_>, volume: &VolumeView) -> String {
    let refusal = format!("They cannot grow: {:.250}.", volume.refusal.as_deref().unwrap_or_default());
    if !volume.needs_successor(&inputs.cluster.spec.storage) {
        return format!("{refusal} Raise that quota or change that rule, or set storage.size back.");
    }
    let harmless = "Set allowVolumeExpansion in the StorageClass if its driver can do that, or set storage.size back.";
    let last = match (&volume.successor_refusal, replaceable(inputs, volume)) {
        (Some(why), _) => format!("A new volume is no way out, because Kubernetes would refuse its claim: {why:.250}"),
        (None, Some(next)) => {
            format!("Otherwise replace one node after the other. {}", lost::give_up(inputs, next))
        }
        _ => "A node can be replaced only while two others serve and have all its writes.".to_owned(),
    };
    format!("{refusal} {harmless} {last}")
}

/// The ordinal of `volume`, if giving it up is known to bring a volume as the spec says.
fn replaceable(inputs: &Inputs<'_>, volume: &VolumeView) -> Option<u32> {
    // Order: only the new StatefulSet makes claims as the spec says.
    let would_come = is_prepared(inputs) && volume.successor_refusal.is_none();
    inputs.names.ordinal_of_claim(&volume.claim).filter(|next| would_come && lost::is_dispensable(inputs, *next))
}

/// How the volume or claim differs from what the spec asks for.
///
/// A volume may be larger, because Kubernetes and its users round up and enlarge volumes.
fn difference(volume: &VolumeView, storage: &StorageSpec) -> Option<String> {
    let classes = volume.class.as_ref().zip(storage.class_name.as_ref());
    if let Some((class, wanted)) = classes.filter(|(class, wanted)| class != wanted) {
        return Some(format!("has StorageClass {class} instead of {wanted}"));
    }
    let is_larger = is_less(&storage.size, &volume.size);
    let is_other = is_less(&volume.size, &storage.size) || (is_larger && !volume.is_bound);
    is_other.then(|| format!("has {} instead of {}", volume.size, storage.size))
}

/// The size of the smallest volume, as far as it is known.
pub(super) fn smallest(inputs: &Inputs<'_>) -> Option<String> {
    if inputs.observed.volumes.is_none() {
        return inputs.cluster.status.as_ref().and_then(|last| last.volume_size.clone());
    }
    let sizes = used(inputs).filter(|volume| volume.is_bound).map(|volume| &volume.size);
    sizes.reduce(|least, size| if is_less(size, least) { size } else { least }).cloned()
}

/// Names the claim without a volume that keeps `pod` from being scheduled.
///
/// If the spec names no StorageClass, nobody can tell whether the class of the claim is the default
/// or left from an earlier spec. So the message then says how to get a new claim. It never does so for a
/// claim with a source, because the new one would be empty.
pub(super) fn awaited(inputs: &Inputs<'_>, pod: &PodView) -> Option<String> {
    let volume = inputs.observed.volumes.as_ref()?.get(&pod.ordinal)?;
    let class = volume.class.as_ref().map_or("no StorageClass".to_owned(), |class| format!("StorageClass {class}"));
    let event = volume.last_event.as_ref().map(|event| format!(": {event}")).unwrap_or_default();
    let is_unsure = volume.class.is_some() && inputs.cluster.spec.storage.class_name.is_none();
    let (namespace, claim) = (&inputs.names.namespace, &volume.claim);
    let advice = match &volume.source {
        Some(source) if volume.has_failed => Some(format!(
            ". If that lasts, check the class and the data behind {source}, and restore again under another name"
        )),
        Some(source) => Some(format!(". The storage driver fills it from {source}, which can take long")),
        None => is_unsure.then(|| {
            format!(
                ". Check the storage driver of that class. If it is the wrong StorageClass, a new claim gets the \
                 default one. This claim holds no data, so nothing is lost if you run: kubectl -n {namespace} delete pvc {claim}"
            )
        }),
    };
    (!volume.is_bound && pod.machine.is_none()).then(|| {
        format!("PersistentVolumeClaim {} ({class}) has no volume{event}{}", volume.claim, advice.unwrap_or_default())
    })
}

/// Whether `pod` waits for a claim that was deleted. Kubernetes makes a new claim with a new pod. For
/// an old one it does so only when something else changes.
pub(super) fn lacks_claim(inputs: &Inputs<'_>, pod: &PodView) -> bool {
    let is_gone = inputs.observed.volumes.as_ref().is_some_and(|volumes| !volumes.contains_key(&pod.ordinal));
    is_gone && pod.stuck.is_some() && pod.machine.is_none() && !pod.is_deleting
}
