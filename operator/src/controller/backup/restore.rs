//! Makes the claims of a new cluster from the snapshots of `spec.restoreFrom`.
//! Not here: whether the backup fits (`plan/restore.rs`), and how the nodes become a cluster (`plan/formation.rs`).

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Client;
use kube::api::{Api, PostParams};
use serde_json::json;

use crate::controller::error::{Error, call};
use crate::controller::kind::Kind;
use crate::controller::names::{ANNOTATION_WANTED_CLASS, MANAGER};
use crate::controller::observe::class_exists;
use crate::controller::plan::{Inputs, Plan, restore};
use crate::controller::reason::Reason;
use crate::controller::resources::merge;
use crate::controller::snapshots;

/// Order: this comes before `plan` is applied, because its StatefulSet would make empty claims. That is left
/// to the next pass, which reads the id of the backup from the claims.
pub async fn claim_copies(client: &Client, inputs: &Inputs<'_>, plan: &mut Plan) -> Result<(), Error> {
    let set = plan.apply.iter().find(|change| change.wanted.kind == Kind::StatefulSet && !change.exists);
    let template = set.and_then(|set| set.wanted.body.pointer("/spec/volumeClaimTemplates/0"));
    let backup = inputs.cluster.spec.restore_from.as_ref().filter(|_| plan.status.layout_version == 0);
    let Some((backup, template)) = backup.zip(template) else { return Ok(()) };
    let refused = |why: String| {
        let why = format!("Backup {backup} cannot be restored, because {why}.");
        Error::Declined { reason: Reason::RestoreRefused, why }
    };
    let unclaimed = restore::unclaimed(inputs, backup).map_err(refused)?;
    if unclaimed.is_empty() {
        return Ok(());
    }
    let copies = snapshots::list(client, &inputs.names.namespace, backup).await?;
    let api: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &inputs.names.namespace);
    let params = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
    let copied = restore::copied(inputs, backup, &unclaimed, &copies).map_err(refused)?;
    for (&ordinal, copy) in copies.iter().filter(|(ordinal, _)| copied.contains(ordinal)) {
        let (name, mut claim) = (inputs.names.claim(ordinal), template.clone());
        let what = format!("create PersistentVolumeClaim {name}");
        let source = snapshots::source(backup, ordinal);
        merge(&mut claim, json!({"metadata": {"name": name}, "spec": {"dataSource": source}}));
        merge(&mut claim, json!({"metadata": {"annotations": restore::annotations(&copies)}}));
        if let Some(class) = restore::other_class(inputs, &copies, copy)
            && class_exists(client, class).await? != Some(false)
        {
            let annotations = json!({ANNOTATION_WANTED_CLASS: inputs.cluster.spec.storage.class_name});
            merge(&mut claim, json!({"metadata": {"annotations": annotations}, "spec": {"storageClassName": class}}));
        }
        let claim = serde_json::from_value(claim);
        let claim = claim.map_err(|error| Error::Unreadable { what: what.clone(), why: error.to_string() })?;
        call(&what, api.create(&params, &claim)).await?;
    }
    plan.apply.retain(|change| copied.is_empty() || change.wanted.kind != Kind::StatefulSet);
    Ok(())
}
