//! Asks the API server by dry runs what it would make of the objects of a plan.
//! Invariants:
//! - A StatefulSet is deleted only after a dry run has accepted its successor.
//! - An object that is refused, or that loses a field, does not hold up the repair of the cluster.
//! - A plan that writes no object causes no dry run.
//!
//! Not here: what a plan does about an objection (`plan/drift.rs`).

use kube::Client;
use kube::api::{DynamicObject, Patch, PatchParams, PostParams};
use serde_json::Value;

use super::error::{Error, call, refusal_of_successor};
use super::names::{MANAGER, Names};
use super::observe::api;
use super::plan::{Inputs, Plan, keep_claims, lacking};
use super::reason::Reason;
use super::resources::{Objection, Wanted};

/// The objections of the API server to what `plan` would apply, or would create after a deletion.
///
/// Errors: the API server gave no verdict. Nothing was changed.
pub async fn review(client: &Client, inputs: &Inputs<'_>, plan: &Plan) -> Result<Vec<Objection>, Error> {
    let mut objections = Vec::new();
    for change in &plan.apply {
        objections.extend(try_apply(client, inputs, &change.wanted).await?);
    }
    for doomed in &plan.sweep {
        let successor = inputs.wanted.iter().find(|it| it.kind == doomed.kind && it.name == doomed.name);
        let Some((successor, found)) = successor.zip(inputs.observed.object(doomed.kind, &doomed.name)) else {
            continue;
        };
        // Only applying finds unknown fields, and only creating can have other claims.
        let mut objection = try_apply(client, inputs, &keep_claims(successor, found)).await?;
        if !objection.as_ref().is_some_and(Objection::is_refusal) {
            objection = try_create(client, inputs.names, successor).await?.or(objection);
        }
        objections.extend(objection);
    }
    Ok(objections)
}

async fn try_apply(client: &Client, inputs: &Inputs<'_>, wanted: &Wanted) -> Result<Option<Objection>, Error> {
    let Wanted { kind, name, body } = wanted;
    let (what, params) = (format!("try {kind} {name}"), PatchParams::apply(MANAGER).force().dry_run());
    let answer = match call(&what, api(client, inputs.names, *kind).patch(name, &params, &Patch::Apply(body))).await {
        Err(Error::Rejected { why, .. }) => return Ok(Some(rejected(wanted, &why))),
        answer => serde_json::to_value(answer?).map_err(|error| Error::Unreadable { what, why: error.to_string() })?,
    };
    let Some(field) = lacking(&answer, body) else { return Ok(None) };
    let message = format!(
        "The API server does not keep {field} of {kind} {name}. Its feature gate may be off, or a webhook changes it. \
         All other fields are applied. Remove it from the spec, or have Kubernetes allow it."
    );
    let is_settled = inputs.observed.object(*kind, name).is_some_and(|found| content(&found.body) == content(&answer));
    Ok(Some(Objection { is_settled, ..Objection::new(wanted, Reason::FieldDropped, message) }))
}

async fn try_create(client: &Client, names: &Names, wanted: &Wanted) -> Result<Option<Objection>, Error> {
    let what = format!("try the successor of {} {}", wanted.kind, wanted.name);
    let object: DynamicObject = serde_json::from_value(wanted.body.clone())
        .map_err(|error| Error::Unreadable { what: what.clone(), why: error.to_string() })?;
    let params = PostParams { dry_run: true, field_manager: Some(MANAGER.to_owned()) };
    let refusal = refusal_of_successor(&what, api(client, names, wanted.kind).create(&params, &object)).await?;
    // The predecessor makes room in a quota on the number of StatefulSets.
    Ok(refusal.filter(|why| !why.contains("requested: count/statefulsets.apps=1,")).map(|why| rejected(wanted, &why)))
}

fn rejected(wanted: &Wanted, why: &str) -> Objection {
    let message = format!("The API server refuses {} {}: {why}", wanted.kind, wanted.name);
    Objection::new(wanted, Reason::ApplyRejected, message)
}

/// An object without what the API server records about it.
fn content(object: &Value) -> Value {
    let mut object = object.clone();
    if let Some(fields) = object.as_object_mut() {
        fields.remove("status");
    }
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.retain(|field, _| ["labels", "annotations", "ownerReferences"].contains(&field.as_str()));
    }
    object
}
