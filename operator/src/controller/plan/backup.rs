//! Decides the next step of a backup: hold all members, take a snapshot of each volume, end the hold.
//! Invariants:
//! - A backup counts only if every member showed the same hold before the first snapshot and after the last.
//! - No hold begins once a snapshot exists, because a node may have deleted data in between.
//! - The hold ends only after the status says that the snapshots are taken, or that they failed.
//! - Snapshots of another cluster or another hold never count as those of this backup.
//!
//! Not here: the calls (`controller/backup.rs`).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use twox_hash::XxHash3_64;

use super::members::serving;
use super::{Inputs, hex, lost};
use crate::controller::names::BACKUP;
use crate::controller::reason::Reason;
use crate::crd::KVBackup;
use crate::crd::snapshot::{Snapshot, Snapshots, is_whole};
use crate::manifest::words::is_label;

/// The type of the condition that reports the backup of the annotation.
pub const BACKED_UP: &str = "BackedUp";

/// The upper half of the id of every KVBackup's hold. It tells these holds from those that a person takes, also
/// when the KVBackup is gone.
const OF_AN_OBJECT: u64 = 0x6b76_626b;

/// A backup that a KVBackup or the annotation asks for.
#[derive(Clone, Copy, Debug)]
pub struct Asked<'a> {
    /// Its name.
    pub name: &'a str,
    /// The id of its hold. It is never 0, and every operator computes the same one.
    pub hold: u64,
    /// How far its status says that it is.
    pub stage: Option<Reason>,
    /// Its KVBackup. `None`: the annotation asks for it.
    pub object: Option<&'a KVBackup>,
}

fn hold_id(uid: &str, name: &str) -> u64 {
    XxHash3_64::oneshot(format!("{uid}/{name}").as_bytes()) | 1
}

fn reason_of(said: &Condition) -> Option<Reason> {
    Reason::ALL.iter().copied().find(|reason| reason.to_string() == said.reason)
}

impl<'a> Asked<'a> {
    /// The backup that the annotation of the cluster asks for.
    pub fn by_annotation(inputs: &Inputs<'a>) -> Option<Asked<'a>> {
        let name = inputs.cluster.annotations().get(BACKUP)?;
        let mut conditions = inputs.cluster.status.iter().flat_map(|status| &status.conditions);
        let said = conditions.find(|said| said.type_ == BACKED_UP && said.message.starts_with(&title(name)));
        Some(Asked { name, hold: hold_id(inputs.uid(), name), stage: said.and_then(reason_of), object: None })
    }

    /// The backup that `object` asks for.
    pub fn by(object: &'a KVBackup) -> Asked<'a> {
        let [name, uid] = [&object.metadata.name, &object.metadata.uid].map(|text| text.as_deref().unwrap_or_default());
        let stage = object.status.as_ref().and_then(|status| reason_of(status.conditions.first()?));
        let hold = (OF_AN_OBJECT << 32) | (hold_id(uid, name) >> 32);
        Asked { name, hold, stage, object: Some(object) }
    }

    /// Whether its snapshots are still to be taken, so that it needs its hold.
    pub fn needs_hold(&self) -> bool {
        matches!(self.stage, None | Some(Reason::BackupRunning))
    }

    /// Whether nothing more will happen to it.
    pub fn is_over(&self) -> bool {
        !self.needs_hold() && self.stage != Some(Reason::BackupTaken)
    }

    /// The ordinals of the nodes that are under its hold.
    pub fn held(&self, inputs: &Inputs<'_>) -> Vec<u32> {
        let held = inputs.observed.nodes.iter().filter(|(_, node)| inputs.hold_of(node) == Some(self.hold));
        held.map(|(ordinal, _)| *ordinal).collect()
    }
}

/// The nodes that are under the hold of a deleted KVBackup, each with the id of that hold.
/// `backups` must have all KVBackups of the cluster, and be read after the nodes were asked.
pub fn abandoned(inputs: &Inputs<'_>, backups: &[Asked<'_>]) -> Vec<(u32, u64)> {
    let held = inputs.observed.nodes.iter().filter_map(|(ordinal, node)| Some((*ordinal, inputs.hold_of(node)?)));
    held.filter(|(_, id)| id >> 32 == OF_AN_OBJECT && backups.iter().all(|backup| backup.hold != *id)).collect()
}

/// One step of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupPlan {
    /// The reason of the condition.
    pub reason: Reason,
    /// Its message, after the name of the backup.
    pub words: String,
    /// The ordinals of the nodes to put under the hold.
    pub hold: Vec<u32>,
    /// The ordinals of the volumes to take snapshots of.
    pub take: Vec<u32>,
}

impl BackupPlan {
    /// A step that only reports.
    pub fn say(reason: Reason, words: impl Into<String>) -> BackupPlan {
        BackupPlan { reason, words: words.into(), hold: Vec::new(), take: Vec::new() }
    }

    /// The end of a backup that cannot be restored.
    pub fn failure(why: &str) -> BackupPlan {
        BackupPlan::say(Reason::BackupFailed, format!("failed: {why}. Ask for another one, with a new name."))
    }
}

/// How the messages about this backup begin. The status of a cluster knows by that which backup it describes.
pub fn title(name: &str) -> String {
    format!("Backup {name:.64} ")
}

/// Why no backup can have this name.
pub fn refusal(inputs: &Inputs<'_>, name: &str) -> Option<BackupPlan> {
    if !is_label(name) || name.len() > 63 {
        return Some(BackupPlan::failure("its name must have 1 to 63 characters (a-z and 0-9, with - in between)"));
    }
    let is_origin = inputs.cluster.spec.restore_from.as_deref() == Some(name);
    is_origin.then(|| name_used("the backup that this cluster was restored from"))
}

fn name_used(by: &str) -> BackupPlan {
    let words = format!("was not made, because its name is that of {by}. Nothing was changed. Use a new name.");
    BackupPlan::say(Reason::BackupNameUsed, words)
}

/// The next step of a backup that is not over. `obstacle`: what it must wait for before it takes a hold.
pub fn next(inputs: &Inputs<'_>, backup: &Asked<'_>, snapshots: &Snapshots, obstacle: Option<&str>) -> BackupPlan {
    if let Some(other) = snapshots.values().find(|snapshot| is_foreign(inputs, backup, snapshot)) {
        return of_another(inputs, backup, snapshots, other);
    }
    let trouble = snapshots.values().find_map(|snapshot| snapshot.error.as_ref());
    let trouble = trouble.map(|error| format!(" (the storage driver says: {error})")).unwrap_or_default();
    if backup.stage == Some(Reason::BackupTaken) {
        return finish(snapshots, &trouble);
    }
    let unheld = serving(inputs).filter(|(_, node)| inputs.hold_of(node) != Some(backup.hold));
    let unheld: Vec<u32> = unheld.map(|(ordinal, _)| ordinal).collect();
    if !snapshots.is_empty() && !unheld.is_empty() {
        return BackupPlan::failure(&format!("the hold ended before its snapshots were taken{trouble}"));
    }
    // The hold would keep the member from being replaced, and the backup waits for that member.
    if let Some((_, member, _)) = lost::strangers(inputs).next().filter(|_| !backup.held(inputs).is_empty()) {
        return BackupPlan::failure(&format!("{} has lost its volume meanwhile", member.name));
    }
    let running = |words: &str| BackupPlan::say(Reason::BackupRunning, words);
    if let Some(obstacle) = obstacle {
        return running(&format!("waits for {obstacle}."));
    }
    // A restore gives the copies to the ordinals from 0 on.
    let count = serving(inputs).zip(0..).take_while(|((ordinal, _), place)| ordinal == place).count();
    let is_at_rest = inputs
        .observed
        .layout
        .as_ref()
        .is_some_and(|layout| layout.members.len() == count && layout.slots_left == 0 && layout.leaving.is_empty());
    if !is_at_rest {
        return running("waits until all members serve and no partition moves.");
    }
    if let Some(other) = serving(inputs).find_map(|(_, node)| inputs.hold_of(node).filter(|id| *id != backup.hold)) {
        return running(&awaits_hold(inputs, other));
    }
    if !unheld.is_empty() {
        return BackupPlan { hold: unheld, ..running("puts the nodes under a hold.") };
    }
    let take: Vec<u32> = (0..).take(count).filter(|ordinal| !snapshots.contains_key(ordinal)).collect();
    if take.is_empty() && snapshots.values().all(|snapshot| snapshot.is_taken) {
        return BackupPlan::say(Reason::BackupTaken, "is taken, but not ready to use yet.");
    }
    BackupPlan { take, ..running(&format!("waits for its VolumeSnapshots{trouble}.")) }
}

/// Says when the hold of another backup ends, and how to end it sooner.
fn awaits_hold(inputs: &Inputs<'_>, id: u64) -> String {
    let holds = inputs.observed.nodes.values().filter_map(|node| node.hold).filter(|hold| hold.id == id);
    let end_s = holds.map(|hold| hold.until_ms.div_ceil(1_000)).max().and_then(|end| i64::try_from(end).ok());
    let end = end_s.and_then(|end| Timestamp::from_second(end).ok());
    let end = end.map(|end| format!(", at {end} at the latest")).unwrap_or_default();
    format!(
        "waits until the hold {id:016x} of another backup has ended{end}. To end it now, which spoils that backup \
         unless its snapshots are taken: driftkv backup release {id:016x}"
    )
}

fn is_older_than_cluster(inputs: &Inputs<'_>, snapshot: &Snapshot) -> bool {
    inputs.cluster.creation_timestamp().is_some_and(|created| snapshot.created_at <= created.0)
}

/// Whether somebody else asked for this snapshot. An annotation that comes back to a name has the same hold again.
fn is_foreign(inputs: &Inputs<'_>, backup: &Asked<'_>, snapshot: &Snapshot) -> bool {
    let is_ours = match snapshot.hold {
        Some(hold) => hold == backup.hold,
        // An operator of 0.2.0 may have begun this backup.
        None => backup.object.is_none() && !is_older_than_cluster(inputs, snapshot),
    };
    let has_begun = backup.stage.is_some() || !backup.held(inputs).is_empty();
    !(is_ours && has_begun && snapshot.cluster.as_ref() == Some(&inputs.names.cluster))
}

/// A manifest with the annotation that is applied again finds its backup done. Otherwise the name is used.
fn of_another(inputs: &Inputs<'_>, backup: &Asked<'_>, snapshots: &Snapshots, other: &Snapshot) -> BackupPlan {
    let is_ours = other.cluster.as_ref() == Some(&inputs.names.cluster);
    if backup.object.is_none() && is_ours && is_whole(snapshots) && is_older_than_cluster(inputs, other) {
        let Some(layout) = &inputs.observed.layout else {
            return BackupPlan::say(Reason::BackupRunning, "waits until the nodes say whose data they have.");
        };
        if other.cluster_id.as_ref().is_none_or(|id| *id == hex(&layout.cluster_id)) {
            return BackupPlan::say(Reason::BackupDone, format!("is ready to use. It is from {}.", other.created_at));
        }
    }
    let whose = other.cluster.as_ref().map(|cluster| format!(" of {cluster}")).unwrap_or_default();
    let what = if is_whole(snapshots) { "a whole backup" } else { "VolumeSnapshots" };
    name_used(&format!("{what}{whose} from {}", other.created_at))
}

fn finish(snapshots: &Snapshots, trouble: &str) -> BackupPlan {
    let count = snapshots.len();
    if snapshots.values().next().is_none_or(|first| first.nodes.map(|nodes| nodes as usize) != Some(count)) {
        return BackupPlan::failure("some of its VolumeSnapshots were deleted");
    }
    match snapshots.values().all(|snapshot| snapshot.is_ready) {
        true => BackupPlan::say(Reason::BackupDone, format!("is ready to use. It has {count} VolumeSnapshots.")),
        false => BackupPlan::say(Reason::BackupTaken, format!("is taken, but not ready to use yet{trouble}.")),
    }
}
