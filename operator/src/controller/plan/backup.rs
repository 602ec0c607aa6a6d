//! Decides the next step of a backup: hold all members, take a snapshot of each volume, end the hold.
//! Invariants:
//! - A backup counts only if every member showed the same hold before the first snapshot and after the last.
//!   The only exception is a member that it leaves out (`absentee`).
//! - No hold begins once a snapshot exists, because a node may have deleted data in between.
//! - The hold ends only after the status says that the snapshots are taken, or that they failed.
//! - Snapshots of another hold count only if they are a whole backup of the same cluster and data.
//! - No KVBackup and no upload waits for longer than [`WAIT_MAX`].
//!
//! Not here: the calls (`controller/backup.rs`).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use twox_hash::XxHash3_64;

use super::authorship::is_scheduled;
use super::members::serving;
use super::{Inputs, Plan, absentee, lost, recorded};
use crate::controller::names::{BACKUP, hex};
use crate::controller::reason::Reason;
use crate::crd::KVBackup;
use crate::crd::snapshot::{self, Snapshot, Snapshots, Stage, is_whole};
use crate::manifest::patterns::is_label;

/// The type of the condition that reports the backup of the annotation.
pub const BACKED_UP: &str = "BackedUp";

/// How long a KVBackup may wait for its turn, and then its snapshots for the storage driver. The first upload of a
/// large volume takes hours.
pub const WAIT_MAX: SignedDuration = SignedDuration::from_hours(24);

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
        let stage = object.condition("Ready").and_then(reason_of);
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

    /// Whether its next step may be due at any moment. That is not so for a long upload.
    pub fn is_urgent(&self, now: Timestamp) -> bool {
        let started = self.object.and_then(|object| object.status.as_ref()?.started_at.as_ref());
        let is_long = started.is_some_and(|started| now.duration_since(started.0) > SignedDuration::from_mins(2));
        self.needs_hold() || !(self.is_over() || is_long)
    }

    /// Those of `snapshots` that it has taken or adopted.
    pub fn own(&self, mut snapshots: Snapshots) -> Snapshots {
        let status = self.object.filter(|object| object.was_completed()).and_then(|object| object.status.as_ref());
        let is_adopted = |snapshot: &Snapshot| {
            let ended_at = status.and_then(|status| status.ended_at.as_ref());
            ended_at.is_some_and(|ended_at| snapshot.created_at <= ended_at.0)
        };
        let has_taken = snapshots.values().any(|snapshot| snapshot.hold == Some(self.hold));
        snapshots.retain(|_, snapshot| if has_taken { snapshot.hold == Some(self.hold) } else { is_adopted(snapshot) });
        snapshots
    }

    /// `step`, or the end of a KVBackup that has waited too long to take its snapshots.
    pub fn limit(&self, step: BackupPlan, now: Timestamp) -> BackupPlan {
        let started = self.object.and_then(|object| object.status.as_ref()?.started_at.clone());
        let is_beginning = started.is_none() && !(step.hold.is_empty() && step.take.is_empty());
        let since = started.or_else(|| self.object?.creation_timestamp());
        let is_waiting = step.reason == Reason::BackupRunning && !is_beginning;
        match is_waiting && since.is_some_and(|since| now.duration_since(since.0) >= WAIT_MAX) {
            true => BackupPlan::failure(&format!("after a day, it still {}", step.message.trim_end_matches('.'))),
            false => step,
        }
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
    held.filter(|(_, id)| is_of_an_object(*id) && backups.iter().all(|backup| backup.hold != *id)).collect()
}

/// Whether a KVBackup has taken this hold.
pub(super) fn is_of_an_object(hold: u64) -> bool {
    hold >> 32 == OF_AN_OBJECT
}

/// What keeps every backup from beginning in a pass with this plan.
pub fn obstacle(inputs: &Inputs<'_>, plan: &Plan) -> Option<&'static str> {
    let changes_members = plan.members.as_ref().is_some_and(|step| step.request.is_some());
    if inputs.is_paused() || inputs.is_asleep() {
        Some("its cluster, which is paused or asleep")
    } else if plan.rezone.is_some() || plan.migrate.is_some() || changes_members {
        Some("a change of the layout")
    } else {
        recorded::is_untried(inputs, plan).then_some("a node that runs with the new spec")
    }
}

/// One step of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupPlan {
    /// The reason of the condition.
    pub reason: Reason,
    /// Its message, after the name of the backup.
    pub message: String,
    /// The ordinals of the nodes to put under the hold.
    pub hold: Vec<u32>,
    /// The ordinals of the volumes to take snapshots of.
    pub take: Vec<u32>,
    /// The ordinal of the member that these snapshots do without.
    pub absentee: Option<u32>,
}

impl BackupPlan {
    /// A step that only reports.
    pub fn say(reason: Reason, message: impl Into<String>) -> BackupPlan {
        BackupPlan { reason, message: message.into(), hold: Vec::new(), take: Vec::new(), absentee: None }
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
pub fn refusal(name: &str) -> Option<BackupPlan> {
    (!is_label(name) || name.len() > 63)
        .then(|| BackupPlan::failure("its name must have 1 to 63 characters (a-z and 0-9, with - in between)"))
}

fn name_used(by: &str) -> BackupPlan {
    let message = format!("was not made, because its name is that of {by}. Nothing was changed. Use a new name.");
    BackupPlan::say(Reason::BackupNameUsed, message)
}

/// The next step of a backup that is not over. `obstacle`: what it must wait for before it takes a hold.
pub fn next(inputs: &Inputs<'_>, backup: &Asked<'_>, snapshots: &Snapshots, obstacle: Option<&str>) -> BackupPlan {
    if let Some(other) = snapshots.values().find(|snapshot| is_foreign(inputs, backup, snapshot)) {
        return of_another(inputs, backup, snapshots, other);
    }
    if inputs.cluster.spec.restore_from.as_deref() == Some(backup.name) {
        return name_used("the backup that this cluster was restored from");
    }
    let trouble = trouble(snapshots);
    if backup.stage == Some(Reason::BackupTaken) {
        return finish(snapshots, inputs.now);
    }
    let unheld = serving(inputs).filter(|(_, node)| inputs.hold_of(node) != Some(backup.hold));
    let unheld: Vec<u32> =
        unheld.map(|(ordinal, _)| ordinal).filter(|at| Some(*at) != snapshot::absentee(snapshots)).collect();
    if !snapshots.is_empty() && !unheld.is_empty() {
        return BackupPlan::failure(&format!("the hold ended before its snapshots were taken{trouble}"));
    }
    // The hold would keep the member from being replaced, and the backup waits for that member.
    if let Some((_, member, _)) = lost::successors(inputs).next().filter(|_| !backup.held(inputs).is_empty()) {
        return BackupPlan::failure(&format!("{} has lost its volume meanwhile", member.name));
    }
    if recorded::is_secured_since(inputs, snapshots) {
        return BackupPlan::failure("the cluster was secured while its snapshots were taken");
    }
    let running = |message: &str| BackupPlan::say(Reason::BackupRunning, message);
    if let Some(obstacle) = obstacle.filter(|_| snapshots.is_empty() || inputs.is_paused() || inputs.is_asleep()) {
        return running(&format!("waits for {obstacle}."));
    }
    let absentee = match absentee::choose(inputs, snapshots) {
        Ok(absentee) => absentee,
        Err(message) => return running(&message),
    };
    if let Some(other) = serving(inputs).find_map(|(_, node)| inputs.hold_of(node).filter(|id| *id != backup.hold)) {
        return running(&awaits_hold(inputs, other));
    }
    if !unheld.is_empty() {
        return BackupPlan { hold: unheld, ..running("puts the nodes under a hold.") };
    }
    let members = serving(inputs).map(|(ordinal, _)| ordinal).filter(|ordinal| Some(*ordinal) != absentee);
    let take: Vec<u32> = members.filter(|ordinal| !snapshots.contains_key(ordinal)).collect();
    if take.is_empty() && snapshots.values().all(|snapshot| snapshot.is_taken) {
        return BackupPlan::say(Reason::BackupTaken, "is taken, but not ready to use yet.");
    }
    BackupPlan { take, absentee, ..running(&format!("waits for its VolumeSnapshots{trouble}.")) }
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

/// A manifest that is applied again finds its backup done. Otherwise the name is used.
fn of_another(inputs: &Inputs<'_>, backup: &Asked<'_>, snapshots: &Snapshots, other: &Snapshot) -> BackupPlan {
    // The snapshots of a backup that has failed can look whole too.
    let was_taken = snapshots.values().any(|snapshot| snapshot.stage != Some(Stage::Requested));
    let may_adopt = match backup.object {
        Some(object) => !is_scheduled(object) && other.cluster_id.is_some() && was_taken,
        None => is_older_than_cluster(inputs, other),
    };
    let uploaded = snapshots.iter().map(|(at, it)| (*at, Snapshot { is_ready: it.is_taken, ..it.clone() })).collect();
    if may_adopt && other.cluster.as_ref() == Some(&inputs.names.cluster) && is_whole(&uploaded) {
        let recorded = || inputs.cluster.status.as_ref()?.cluster_id.clone();
        let Some(id) = inputs.observed.layout.as_ref().map(|layout| hex(&layout.cluster_id)).or_else(recorded) else {
            return BackupPlan::say(Reason::BackupRunning, "waits until the nodes say whose data they have.");
        };
        if other.cluster_id.as_ref().is_none_or(|other| *other == id) {
            let mut step = finish(snapshots, inputs.now);
            step.message += &format!(" {} {}.", KVBackup::ADOPTED, other.created_at);
            return step;
        }
    }
    let whose = other.cluster.as_ref().map(|cluster| format!(" of {cluster}")).unwrap_or_default();
    let what = if is_whole(snapshots) { "a whole backup" } else { "VolumeSnapshots" };
    name_used(&format!("{what}{whose} from {}", other.created_at))
}

fn trouble(snapshots: &Snapshots) -> String {
    let error = snapshots.values().find_map(|snapshot| snapshot.error.as_ref());
    error.map(|error| format!(" (the storage driver says: {error})")).unwrap_or_default()
}

/// Whether the storage driver has had all its time to make `snapshot` ready.
pub(super) fn is_overdue(snapshot: &Snapshot, now: Timestamp) -> bool {
    !snapshot.is_ready && now.duration_since(snapshot.created_at) >= WAIT_MAX
}

fn has_all(snapshots: &Snapshots) -> bool {
    let count = snapshots.len() + usize::from(snapshot::absentee(snapshots).is_some());
    snapshots.values().next().is_some_and(|first| first.nodes.map(|nodes| nodes as usize) == Some(count))
}

/// The sentences about the member that a backup was made without.
fn absence(snapshots: &Snapshots) -> Option<String> {
    let Snapshot { cluster, absentee, .. } = snapshots.values().next()?;
    let name = format!("{}-{}", cluster.as_ref()?, (*absentee)?);
    Some(format!(" It lacks {name}, which was away. The others have every write that did not ask for W=1."))
}

/// The next step of a backup whose snapshots are all taken. It needs no cluster.
pub fn finish(snapshots: &Snapshots, now: Timestamp) -> BackupPlan {
    let (count, trouble, absence) = (snapshots.len(), trouble(snapshots), absence(snapshots).unwrap_or_default());
    if !has_all(snapshots) {
        return BackupPlan::failure("some of its VolumeSnapshots were deleted");
    }
    if let Some(Snapshot { name, .. }) = snapshots.values().find(|snapshot| snapshot.is_late) {
        return BackupPlan::failure(&format!("by the clock of the storage driver, {name} was taken after the hold"));
    }
    if let Some(Snapshot { name, .. }) = snapshots.values().find(|snapshot| is_overdue(snapshot, now)) {
        return BackupPlan::failure(&format!("VolumeSnapshot {name} was not ready to use within a day{trouble}"));
    }
    match snapshots.values().all(|snapshot| snapshot.is_ready) {
        true => {
            BackupPlan::say(Reason::BackupDone, format!("is ready to use. It has {count} VolumeSnapshots.{absence}"))
        }
        false => BackupPlan::say(Reason::BackupTaken, format!("is taken, but not ready to use yet{trouble}.")),
    }
}

/// What a backup that was completed is now, with `own` as its snapshots. `None`: that cannot be known at the moment.
pub fn review(own: &Snapshots, now: Timestamp) -> Option<BackupPlan> {
    if !has_all(own) || own.values().all(|snapshot| snapshot.is_ready) {
        return Some(finish(own, now));
    }
    let broken = own.values().find(|snapshot| !snapshot.is_ready && snapshot.error.is_some())?;
    Some(BackupPlan::failure(&format!("VolumeSnapshot {} can no longer be used{}", broken.name, trouble(own))))
}
