//! Finds a backup whose VolumeSnapshots are gone, but whose VolumeSnapshotContents have the policy `Retain`.
//! Invariant: the contents of several backups of one name are never mixed, and none is chosen by a guess.

use std::collections::BTreeMap;

use driftkv_commands::error::Failure;
use driftkv_operator::crd::snapshot;
use kube::api::{DynamicObject, ListParams, ObjectMeta};
use kube::{Api, ResourceExt};
use serde_json::json;

use super::import::{CONTENT, text};
use crate::site::{NOT_ALLOWED, Site, call_opt};

/// The snapshots that `source` has had, as far as their contents are left and may be read.
pub(super) async fn snapshots(source: &Site) -> Result<Vec<DynamicObject>, Failure> {
    let contents: Api<DynamicObject> = Api::all_with(source.client.clone(), &snapshot::resource(CONTENT));
    let listed = match call_opt("list the VolumeSnapshotContents", contents.list(&ListParams::default())).await {
        Err(failure) if failure.message.contains(NOT_ALLOWED) => None,
        listed => listed?,
    };
    let all = listed.iter().flatten().filter_map(|content| snapshot_of(content, &source.namespace));
    Ok(all.collect())
}

/// The snapshot that `content` was made for. An imported content has none, because it may have outlived its data.
fn snapshot_of(content: &DynamicObject, namespace: &str) -> Option<DynamicObject> {
    let is_retained = text(content, "/spec/deletionPolicy") == Some("Retain")
        && text(content, "/spec/volumeSnapshotRef/namespace") == Some(namespace)
        && text(content, "/spec/source/volumeHandle").is_some()
        && content.data.pointer("/status/readyToUse") == Some(&json!(true));
    let metadata = ObjectMeta {
        name: Some(text(content, "/spec/volumeSnapshotRef/name")?.to_owned()),
        creation_timestamp: content.creation_timestamp(),
        ..snapshot::description(content)
    };
    let size = content.data.pointer("/status/restoreSize");
    let status = json!({"readyToUse": true, "restoreSize": size, "boundVolumeSnapshotContentName": content.name_any()});
    is_retained.then(|| DynamicObject { types: None, metadata, data: json!({"status": status}) })
}

/// The backups of this name, by their ids.
fn by_id(mut all: Vec<DynamicObject>, backup: &str) -> BTreeMap<String, Vec<DynamicObject>> {
    all.retain(|object| !snapshot::of_backup(std::slice::from_ref(object), backup).is_empty());
    all.sort_by_key(ResourceExt::creation_timestamp);
    let (mut backups, mut unnamed) = (BTreeMap::<String, Vec<DynamicObject>>::new(), 1);
    for mut object in all {
        object.labels_mut().insert(snapshot::LABEL_BACKUP.to_owned(), backup.to_owned());
        let hold = object.annotations().get(snapshot::HOLD).cloned();
        // Without the id of a hold, a name that comes again begins the next backup. The nodes compare the holds.
        let is_again =
            backups.get(&unnamed.to_string()).into_iter().flatten().any(|it| it.name_any() == object.name_any());
        unnamed += usize::from(hold.is_none() && is_again);
        backups.entry(hold.unwrap_or_else(|| unnamed.to_string())).or_default().push(object);
    }
    backups
}

fn choices(backups: &BTreeMap<String, Vec<DynamicObject>>) -> String {
    let line = |(id, objects): (&String, &Vec<DynamicObject>)| {
        let time = objects.first().map(snapshot::view).unwrap_or_default().created_at;
        format!("\n  --id {id}: {} snapshots from {time}", objects.len())
    };
    backups.iter().map(line).collect()
}

/// Names the retained backups of this name, if there are several. The newest may be one of an empty cluster.
pub(super) fn warning(all: Vec<DynamicObject>, backup: &str) -> Option<String> {
    let backups = Some(by_id(all, backup)).filter(|backups| backups.len() > 1)?;
    Some(format!(
        "Several retained backups have the name {backup}, and this takes the one that has VolumeSnapshots. To restore \
         another, use a new namespace, --from-namespace and one of these:{}",
        choices(&backups)
    ))
}

/// The snapshots of the only backup of this name, or of the one with this id.
pub(super) fn choose(all: Vec<DynamicObject>, backup: &str, id: Option<&str>) -> Result<Vec<DynamicObject>, Failure> {
    let mut backups = by_id(all, backup);
    if id.is_none() && backups.len() <= 1 {
        return Ok(backups.into_values().next().unwrap_or_default());
    }
    id.and_then(|id| backups.remove(id)).ok_or_else(|| {
        let lines = choices(&backups);
        let hint = if lines.is_empty() { "Leave --id out.".to_owned() } else { format!("Choose one:{lines}") };
        let lacking = id.map(|id| format!(", and none has the id {id}")).unwrap_or_default();
        Failure::usage(format!("{} retained backups have the name {backup}{lacking}", backups.len())).hint(hint)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{DynamicObject, choose, json, snapshot, snapshot_of, warning};

    fn retained(name: &str, day: u32, hold: Option<&str>, namespace: &str) -> Option<DynamicObject> {
        let content = json!({
            "metadata": {"name": "content", "creationTimestamp": format!("2030-01-0{day}T00:00:00Z"),
                "annotations": hold.map(|hold| json!({snapshot::HOLD: hold}))},
            "spec": {"deletionPolicy": "Retain", "source": {"volumeHandle": "disk"},
                "volumeSnapshotRef": {"namespace": namespace, "name": name}},
            "status": {"readyToUse": true},
        });
        snapshot_of(&serde_json::from_value(content).unwrap(), "db")
    }

    #[test]
    fn backups_of_one_name_are_told_apart_and_a_person_chooses() {
        let weeks = [(1, None), (2, None), (3, Some("ab"))];
        let mondays =
            weeks.into_iter().flat_map(|(day, hold)| ["m-0", "m-1"].map(|name| retained(name, day, hold, "db")));
        let others = [retained("t-0", 4, None, "db"), retained("t-1", 4, None, "other")];
        let all: Vec<DynamicObject> = mondays.chain(others).flatten().collect();
        assert_eq!(choose(all.clone(), "t", None).unwrap().len(), 1);
        assert_eq!(["m", "t"].map(|backup| warning(all.clone(), backup).is_some()), [true, false]);
        for id in [None, Some("typo")] {
            let hint = choose(all.clone(), "m", id).unwrap_err().hint;
            assert!(hint.contains("--id 2: 2 snapshots from 2030-01-02") && hint.contains("--id ab: 2"), "{hint}");
        }
        let second = choose(all, "m", Some("2")).unwrap();
        let times: Vec<String> = second.iter().map(|object| snapshot::view(object).created_at.to_string()).collect();
        assert_eq!(times, ["2030-01-02T00:00:00Z"; 2]);
    }
}
