//! Makes the claims of a new cluster from the snapshots of `spec.restoreFrom`.
//! Not here: whether the backup fits (`plan/restore.rs`), and how the nodes become a cluster (`plan/formation.rs`).

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Client;
use kube::api::{Api, PostParams};
use serde_json::json;

use crate::controller::error::{Error, call};
use crate::controller::kind::Kind;
use crate::controller::names::MANAGER;
use crate::controller::plan::{Inputs, Plan, restore};
use crate::controller::reason::Reason;
use crate::controller::resources::merge;
use crate::controller::snapshots;

/// Order: this comes before `plan` is applied, because its StatefulSet would make empty claims.
pub async fn claim_copies(client: &Client, inputs: &Inputs<'_>, plan: &Plan) -> Result<(), Error> {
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
    for ordinal in restore::copied(inputs, backup, &unclaimed, &copies).map_err(refused)? {
        let (name, mut claim) = (inputs.names.claim(ordinal), template.clone());
        let what = format!("create PersistentVolumeClaim {name}");
        let source = snapshots::source(backup, ordinal);
        merge(&mut claim, json!({"metadata": {"name": name}, "spec": {"dataSource": source}}));
        let claim = serde_json::from_value(claim);
        let claim = claim.map_err(|error| Error::Unreadable { what: what.clone(), why: error.to_string() })?;
        call(&what, api.create(&params, &claim)).await?;
    }
    Ok(())
}
