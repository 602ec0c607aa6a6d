//! Decides which old backups of a schedule go.
//! Invariants:
//! - Only scheduled backups of this very KVCluster are deleted. One that starts under an old name, empty or from an
//!   older backup, must not push out the backups of the old data.
//! - A good backup goes only while `keep` newer ones have all their snapshots.
//! - A backup stays while it is being restored, and while a finalizer would stop its deletion halfway.

use kube::ResourceExt;

use super::authorship::is_scheduled;
use crate::controller::observe::VolumeView;
use crate::crd::snapshot::{self, Snapshots};
use crate::crd::{BackupPhase, KVBackup, KVCluster};

/// How many failed backups stay while none has succeeded after them, for people to look at.
const FAILED_KEPT: usize = 3;

/// Why a surplus backup stays, as a sentence.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Spared {
    /// A restore needs it, or the newer ones lack a member. That ends by itself.
    InUse(String),
    /// Its deletion might not finish, so a person must act.
    Finalizer(String),
}

/// Those of `backups`, which are in the order of their creation, that should go.
pub fn surplus(backups: &[KVBackup], keep: u32, is_whole: impl Fn(&KVBackup) -> bool) -> Vec<&KVBackup> {
    let (mut good, mut failed) = (0, 0);
    let is_surplus = |backup: &&KVBackup| match backup.phase() {
        BackupPhase::Pending | BackupPhase::Running => false,
        _ if good >= keep.max(1) => true,
        BackupPhase::Completed => {
            good += u32::from(is_whole(backup));
            false
        }
        // One that was complete once may still be worth restoring with a loss.
        BackupPhase::Failed if backup.was_completed() => false,
        BackupPhase::Failed => {
            failed += 1;
            good > 0 || failed > FAILED_KEPT
        }
    };
    backups.iter().rev().filter(|backup| is_scheduled(backup)).filter(is_surplus).collect()
}

/// The newest good backup of the schedule that has a snapshot of every member. It always stays.
pub fn last_with_all_members(backups: &[KVBackup], snapshots: impl Fn(&KVBackup) -> Snapshots) -> Option<&KVBackup> {
    let mut good = backups.iter().filter(|backup| is_scheduled(backup) && backup.phase() == BackupPhase::Completed);
    good.rfind(|backup| {
        let own = snapshots(backup);
        snapshot::is_whole(&own) && snapshot::absentee(&own).is_none()
    })
}

/// Why `backup` and its snapshots `own` must stay for now.
///
/// `clusters` may be of any namespace, because an imported snapshot shares its data with the original.
pub fn spared(backup: &KVBackup, own: &Snapshots, clusters: &[KVCluster], claims: &[VolumeView]) -> Option<Spared> {
    let name = backup.name_any();
    let is_restoring = |cluster: &&KVCluster| {
        cluster.spec.restore_from.as_ref() == Some(&name)
            && cluster.status.as_ref().is_none_or(|status| status.layout_version == 0)
    };
    if let Some(cluster) = clusters.iter().find(is_restoring) {
        let cluster = format!("{}/{}", cluster.namespace().unwrap_or_default(), cluster.name_any());
        return Some(Spared::InUse(format!("Backup {name} stays until KVCluster {cluster} is restored from it.")));
    }
    let is_filling = |claim: &&VolumeView| {
        !claim.is_bound && own.values().any(|snapshot| claim.source.as_ref() == Some(&snapshot.name))
    };
    if let Some(VolumeView { claim, .. }) = claims.iter().find(is_filling) {
        return Some(Spared::InUse(format!("Backup {name} stays until the claim {claim} is filled or deleted.")));
    }
    let finalizer = own.values().flat_map(|snapshot| &snapshot.foreign_finalizers).chain(backup.finalizers()).next()?;
    Some(Spared::Finalizer(format!(
        "Backup {name} is not deleted, because it or one of its snapshots has the finalizer {finalizer}. Remove that, \
         or keep the backup by removing its label driftkv.io/scheduled."
    )))
}
