//! Decides the next step of a backup: hold all members, take a snapshot of each volume, end the hold.
//! Invariants:
//! - A backup counts only if every member showed the same hold before the first snapshot and after the last.
//! - No hold begins once a snapshot exists, because a node may have deleted data in between.
//! - The hold ends only after the status says that the snapshots are taken, or that they failed.
//!
//! Not here: the calls (`controller/backup.rs`).

use twox_hash::XxHash3_64;

use super::Inputs;
use super::members::serving;
use crate::controller::reason::Reason;
use crate::controller::snapshots::Snapshots;
use crate::manifest::words::is_label;

/// The type of the condition that reports the last backup.
pub const BACKED_UP: &str = "BackedUp";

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

/// The id of the hold. It is never 0, and every operator computes the same one.
pub fn hold_id(inputs: &Inputs<'_>, name: &str) -> u64 {
    XxHash3_64::oneshot(format!("{}/{name}", inputs.uid()).as_bytes()) | 1
}

/// How the messages about this backup begin. The status knows by that which backup it describes.
pub fn title(name: &str) -> String {
    format!("Backup {name:.64} ")
}

/// How far the status says that this backup is.
pub fn stage(inputs: &Inputs<'_>, name: &str) -> Option<Reason> {
    let mut conditions = inputs.cluster.status.as_ref()?.conditions.iter();
    let said = conditions.find(|said| said.type_ == BACKED_UP && said.message.starts_with(&title(name)))?;
    Reason::ALL.iter().copied().find(|reason| reason.to_string() == said.reason)
}

/// Why no backup can have this name.
pub fn refusal(inputs: &Inputs<'_>, name: &str) -> Option<BackupPlan> {
    if !is_label(name) || name.len() > 63 {
        return Some(BackupPlan::failure("its name must have 1 to 63 characters (a-z and 0-9, with - in between)"));
    }
    let is_origin = inputs.cluster.spec.restore_from.as_deref() == Some(name);
    is_origin.then(|| BackupPlan::failure("this cluster was restored from a backup of that name"))
}

/// The next step of a backup that has neither succeeded nor failed yet.
pub fn next(inputs: &Inputs<'_>, name: &str, snapshots: &Snapshots) -> BackupPlan {
    let trouble = snapshots.values().find_map(|snapshot| snapshot.error.as_ref());
    let trouble = trouble.map(|error| format!(" (the storage driver says: {error})")).unwrap_or_default();
    if stage(inputs, name) == Some(Reason::BackupTaken) {
        return finish(snapshots, &trouble);
    }
    let id = hold_id(inputs, name);
    let unheld = serving(inputs).filter(|(_, node)| inputs.hold_of(node) != Some(id));
    let unheld: Vec<u32> = unheld.map(|(ordinal, _)| ordinal).collect();
    if !snapshots.is_empty() && !unheld.is_empty() {
        return BackupPlan::failure(&format!("its name was used before, or its snapshots outlasted the hold{trouble}"));
    }
    let running = |words: &str| BackupPlan::say(Reason::BackupRunning, words);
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
    if !unheld.is_empty() {
        return BackupPlan { hold: unheld, ..running("puts the nodes under a hold.") };
    }
    let take: Vec<u32> = (0..).take(count).filter(|ordinal| !snapshots.contains_key(ordinal)).collect();
    if take.is_empty() && snapshots.values().all(|snapshot| snapshot.is_taken) {
        return BackupPlan::say(Reason::BackupTaken, "is taken, but not ready to use yet.");
    }
    BackupPlan { take, ..running(&format!("waits for its VolumeSnapshots{trouble}.")) }
}

fn finish(snapshots: &Snapshots, trouble: &str) -> BackupPlan {
    let count = snapshots.len();
    if snapshots.values().next().is_none_or(|first| first.nodes as usize != count) {
        return BackupPlan::failure("some of its VolumeSnapshots were deleted");
    }
    match snapshots.values().all(|snapshot| snapshot.is_ready) {
        true => BackupPlan::say(Reason::BackupDone, format!("is ready to use. It has {count} VolumeSnapshots.")),
        false => BackupPlan::say(Reason::BackupTaken, format!("is taken, but not ready to use yet{trouble}.")),
    }
}
