//! Says why the deletion of a claim cannot finish, and what helps.
//! The snapshot controller keeps its finalizer while any snapshot of the claim is not ready. It reconsiders only
//! when it looks at one of the claim's snapshots, so the finalizer can outlive the last of them.

use serde_json::json;

use super::Inputs;
use crate::controller::names::{ANNOTATION_IGNORED_FINALIZERS, Names};
use crate::controller::observe::VolumeView;

const SNAPSHOT_SOURCE: &str = "snapshot.storage.kubernetes.io/pvc-as-source-protection";
/// How many snapshots a message names.
const NAMED_MAX: usize = 8;

/// Names a deleted claim that keeps its node from getting a new one.
pub(super) fn terminating(inputs: &Inputs<'_>) -> Option<String> {
    let claims = inputs.observed.volumes.as_ref()?.range(..inputs.replicas()).map(|(_, claim)| claim);
    claims.filter(|claim| claim.is_deleting).find_map(|claim| {
        Some(format!("{} was deleted, but does not go. {}", claim.claim, explain(inputs.names, claim)?))
    })
}

/// Sentences about the finalizers of `claim`. `None`: it goes with its pod.
pub(super) fn explain(names: &Names, claim: &VolumeView) -> Option<String> {
    let (finalizer, Names { namespace, .. }) =
        (claim.foreign_finalizers.iter().max_by_key(|name| *name == SNAPSHOT_SOURCE)?, names);
    let unready: Vec<&str> = claim.unready_snapshots.iter().take(NAMED_MAX).map(String::as_str).collect();
    let advice = if finalizer != SNAPSHOT_SOURCE {
        format!(
            ". Look at the controller that has set it. If that removes it once the claim is deleted and its pod is \
             gone: kubectl -n {namespace} annotate --overwrite pvc {} {ANNOTATION_IGNORED_FINALIZERS}={}",
            claim.claim,
            claim.foreign_finalizers.join(",")
        )
    } else if unready.is_empty() {
        let patch = json!({"metadata": {"$deleteFromPrimitiveList/finalizers": [SNAPSHOT_SOURCE]}});
        format!(
            ", although no snapshot of it is under way. If that lasts, remove it: kubectl -n {namespace} patch pvc {} \
             -p '{patch}'",
            claim.claim
        )
    } else {
        format!(
            " until its VolumeSnapshots are ready. Wait for them, or give them up: kubectl -n {namespace} delete \
             volumesnapshots {}",
            unready.join(" ")
        )
    };
    Some(format!("It has the finalizer {finalizer}{advice}"))
}
