//! `kubectl driftkv restore`: creates a KVCluster from what the snapshots of a backup say, and follows it.
//! Invariants: nothing is created before the API server has accepted the KVCluster in a dry run. Of a cluster that
//! exists, nothing changes but its consent to a loss.

mod import;
mod retained;
mod security;

use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::style::{note, one_line, print};
use driftkv_operator::crd::snapshot::{self, Snapshots};
use driftkv_operator::spec::{API_VERSION, KIND};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Map, Value, json};

use super::args::{RestoreArgs, Which};
use super::backup::{follow, list_snapshots};
use super::cluster::{self, Cluster};
use super::site::{Site, call, call_opt, check_name};

/// Part of the operator's message while it waits for old claims to go.
const STILL_DELETED: &str = "is still being deleted";
const APPLY_ORIGINAL: &str =
    "Apply the manifest of the original, with `restoreFrom` and the name of the backup in its spec.";

/// Runs the command.
pub async fn run(which: &Which, args: &RestoreArgs) -> Result<(), Failure> {
    let (site, backup) = (Site::open(which).await?, &args.backup);
    let source = Site { namespace: args.from_namespace.clone().unwrap_or(site.namespace.clone()), ..site.clone() };
    check_name("a backup", backup)?;
    check_name("the namespace", &source.namespace)?;
    let (objects, needs_import) = find(&source, &site, args).await?;
    let copies = snapshot::of_backup(&objects, backup);
    let Some(first) = copies.values().next() else { return Err(unknown(&source, backup, &objects)) };
    if needs_import && first.spec.is_none() && first.cluster.is_none() {
        import::snapshots(&source, &site, &objects, args).await?;
        let message = format!("namespace {} has the snapshots now, but they do not carry their spec", site.namespace);
        return Err(Failure::failed(message).hint(APPLY_ORIGINAL));
    }
    let name = which.cluster.as_ref().or(first.cluster.as_ref());
    let name =
        name.ok_or_else(|| Failure::usage("the snapshots name no cluster").hint("Name the new one: --cluster NAME."))?;
    check_name("a KVCluster", name)?;
    let (api, what) = (cluster::api(&site), format!("the KVCluster {name} of namespace {}", site.namespace));
    match call_opt(&format!("read {what}"), api.get(name)).await? {
        Some(known) if known.data.pointer("/spec/restoreFrom") != Some(&json!(backup)) || args.print => {
            let hint = "Restore beside it, with --cluster NAME or -n NAMESPACE --from-namespace.";
            return Err(Failure::conflict(format!("{what} exists, and is never overwritten")).hint(hint));
        }
        Some(known) if known.data.pointer("/status/layoutVersion").and_then(Value::as_u64) > Some(0) => {
            print(format!("{name} was restored from {backup} before, and keeps the data that it has now.\n"))?;
        }
        Some(_) if args.accept_loss => {
            let patch = Patch::Merge(json!({"spec": {"restoreAcceptsLoss": true}}));
            call(&format!("change {what}"), api.patch(name, &PatchParams::default(), &patch)).await?;
        }
        Some(_) => {}
        None => {
            let mut spec = spec(&source, &copies).await?;
            refuse_old_claims(&site, name).await?;
            security::follow_kept_credentials(&site, name, args.users_from, &mut spec).await?;
            let object = manifest(name, &site.namespace, spec, &copies, args)?;
            let dry_run = PostParams { dry_run: true, ..PostParams::default() };
            call(&format!("create {what}"), api.create(&dry_run, &object)).await?;
            note(&format!(
                "{name} gets no spec.backups, spec.templates or spec.regions. It makes no backups until you give it a \
                 schedule."
            ));
            if needs_import {
                import::snapshots(&source, &site, &objects, args).await?;
            }
            if args.print {
                return print(&serde_saphyr::to_string(&object).map_err(|error| Failure::failed(error.to_string()))?);
            }
            call(&format!("create {what}"), api.create(&PostParams::default(), &object)).await?;
            print(format!("Created {what}, from backup {backup}.\n"))?;
            if object.data.pointer("/spec/security/mode") != Some(&json!("Required")) {
                note(&format!("{name} is not secured, because its original was not when the backup was taken."));
            }
        }
    }
    follow(&args.waiting, async || progress(&Cluster::find(&site, Some(name)).await?)).await
}

/// Snapshots that include those of the backup, and whether they must be imported into `site`.
async fn find(source: &Site, site: &Site, args: &RestoreArgs) -> Result<(Vec<DynamicObject>, bool), Failure> {
    let (objects, is_elsewhere) = (list_snapshots(source).await?, source.namespace != site.namespace);
    let copies = snapshot::of_backup(&objects, &args.backup);
    // An earlier command may have been interrupted while it imported retained contents.
    let is_half_imported =
        !is_elsewhere && copies.values().all(|copy| copy.claim.is_none()) && !snapshot::is_whole(&copies);
    let retained = retained::snapshots(source).await?;
    if copies.is_empty() || is_half_imported || args.id.is_some() {
        let retained = retained::choose(retained, &args.backup, args.id.as_deref())?;
        if !retained.is_empty() {
            return Ok((retained, true));
        }
    } else if let Some(warning) = retained::warning(retained, &args.backup) {
        note(&warning);
    }
    Ok((objects, is_elsewhere))
}

/// The operator would go on with the claims of an earlier restore, which have been written to since.
async fn refuse_old_claims(site: &Site, cluster: &str) -> Result<(), Failure> {
    let (namespace, query) = (&site.namespace, format!("{}={cluster}", snapshot::LABEL_CLUSTER));
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(site.client.clone(), namespace);
    let claims = call("list the PersistentVolumeClaims", claims.list(&ListParams::default().labels(&query))).await?;
    let Some(old) = claims.iter().find(|claim| claim.metadata.deletion_timestamp.is_none()) else { return Ok(()) };
    Err(Failure::conflict(format!("the claim {} is left from an earlier cluster {cluster}", old.name_any())).hint(
        format!(
            "Restore beside it, with --cluster NAME. To use this name, and lose all data that the earlier cluster had: \
         kubectl -n {namespace} delete pvc -l {query}"
        ),
    ))
}

fn unknown(source: &Site, backup: &str, objects: &[DynamicObject]) -> Failure {
    let mut others: Vec<&str> =
        objects.iter().filter_map(|object| Some(object.labels().get(snapshot::LABEL_BACKUP)?.as_str())).collect();
    others.dedup();
    let others = if others.is_empty() { String::new() } else { format!("There are: {}. ", others.join(", ")) };
    Failure::new(Exit::NotFound, format!("namespace {} has no snapshots of a backup {backup}", source.namespace))
        .hint(format!("{others}--from-namespace names another namespace. If that is gone, you need the right to list VolumeSnapshotContents."))
}

/// The spec of the original. Snapshots of 0.2.0 do not carry it, but their cluster may still exist.
async fn spec(source: &Site, copies: &Snapshots) -> Result<Map<String, Value>, Failure> {
    if let Some(spec) = copies.values().find_map(|copy| copy.spec.clone()) {
        return Ok(spec);
    }
    let original = match copies.values().find_map(|copy| copy.cluster.as_ref()) {
        Some(name) => call_opt("read the original KVCluster", cluster::api(source).get(name)).await?,
        None => None,
    };
    original.and_then(|original| Some(snapshot::inherited(original.data.get("spec")?))).ok_or_else(|| {
        Failure::failed("the snapshots do not carry the spec of their cluster, and that cluster is not here")
            .hint(APPLY_ORIGINAL)
    })
}

fn manifest(
    name: &str,
    namespace: &str,
    mut spec: Map<String, Value>,
    copies: &Snapshots,
    args: &RestoreArgs,
) -> Result<DynamicObject, Failure> {
    spec.extend(copies.values().find_map(|copy| copy.nodes).map(|nodes| ("replicas".to_owned(), json!(nodes))));
    let nodes = spec.get("replicas").and_then(Value::as_u64).unwrap_or_default().min(1_024) as u32;
    for (ordinal, copy) in (0..nodes).map(|ordinal| (ordinal, copies.get(&ordinal))) {
        let name = snapshot::name(&args.backup, ordinal);
        match copy {
            Some(copy) if copy.is_ready => {}
            Some(copy) if copy.error.is_none() => {
                return Err(
                    Failure::unavailable(format!("VolumeSnapshot {name} is not ready to use")).hint("Try again later.")
                );
            }
            _ if args.accept_loss || snapshot::absentee(copies) == Some(ordinal) => {}
            _ => {
                let hint = "Put it back, or use another backup. With --accept-loss, the writes that the other copies lack are lost.";
                return Err(Failure::failed(format!("VolumeSnapshot {name} is missing or has failed")).hint(hint));
            }
        }
    }
    spec.insert("restoreFrom".to_owned(), json!(args.backup));
    spec.extend(args.accept_loss.then(|| ("restoreAcceptsLoss".to_owned(), json!(true))));
    if let Some(Value::String(size)) = spec.get_mut("storage").and_then(|storage| storage.get_mut("size")) {
        *size = snapshot::size_above(copies, size).unwrap_or(size.clone());
    }
    let object = json!({"apiVersion": API_VERSION, "kind": KIND, "metadata": {"name": name, "namespace": namespace}, "spec": spec});
    serde_json::from_value(object).map_err(|error| Failure::failed(format!("the spec on the snapshots: {error}")))
}

/// What the cluster says of itself, and whether it serves.
fn progress(cluster: &Cluster) -> Result<(String, bool), Failure> {
    let is_current = cluster.number("/status/observedGeneration") == cluster.number("/metadata/generation");
    match cluster.conditions().into_iter().find(|condition| condition.type_ == "Ready" && is_current) {
        Some(ready) if ready.reason == "RestoreRefused" && !ready.message.contains(STILL_DELETED) => {
            Err(Failure::failed(one_line(&ready.message))
                .hint("The KVCluster stays. docs/kvbackup.md says what is checked."))
        }
        Some(ready) if ready.reason == "SecurityOutdated" => {
            Err(Failure::conflict(one_line(&ready.message)).hint("The KVCluster stays, and goes on after that."))
        }
        // A backup from the middle of a move comes back with volumes of both classes.
        Some(ready) if ready.reason == "OtherVolumes" => {
            let serves = cluster.conditions().iter().any(|it| it.type_ == "Available" && it.status == "True");
            Ok((ready.message, serves))
        }
        Some(ready) => Ok((ready.message, ready.status == "True")),
        None => Ok((String::new(), false)),
    }
}
