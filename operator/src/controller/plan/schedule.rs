//! Decides when a schedule makes a backup, and which of its old ones go.
//! Invariants:
//! - Only scheduled backups of this very KVCluster are deleted. One that starts under an old name, empty or from an
//!   older backup, must not push out the backups of the old data.
//! - A good backup goes only while `keep` newer ones have all their snapshots.

use chrono::{DateTime, Utc};
use croner::Cron;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

use crate::crd::{BackupPhase, KVBackup, LABEL_SCHEDULED};

/// How many failed backups stay while none has succeeded after them, for people to look at.
const FAILED_KEPT: usize = 3;

/// The times of a schedule.
#[derive(Debug)]
pub struct Schedule(Cron);

impl Schedule {
    /// Errors: why `text` is no schedule.
    pub fn parse(text: &str, now: Timestamp) -> Result<Schedule, String> {
        let schedule = Schedule(text.parse().map_err(|error: croner::errors::CronError| error.to_string())?);
        schedule.after(now).map(|_| schedule).ok_or_else(|| "its time never comes".to_owned())
    }

    /// The first time of the schedule after `time`.
    pub fn after(&self, time: Timestamp) -> Option<Timestamp> {
        let next = self.0.find_next_occurrence(&DateTime::<Utc>::from_timestamp(time.as_second(), 0)?, false).ok()?;
        Timestamp::from_second(next.timestamp()).ok()
    }

    /// Whether to make a backup now. Times that were missed add up to one backup.
    pub fn is_due(&self, backups: &[KVBackup], now: Timestamp) -> bool {
        let scheduled = || backups.iter().filter(|backup| is_scheduled(backup));
        let next = scheduled().map(created).max().map_or(Some(now), |last| self.after(last));
        scheduled().all(KVBackup::is_over) && next.is_some_and(|next| next <= now)
    }

    /// When the next good backup is due, or was.
    pub fn good_one_due(&self, backups: &[KVBackup]) -> Option<Timestamp> {
        match last_good(backups) {
            Some(last) => self.after(last),
            None => backups.iter().filter(|backup| is_scheduled(backup)).map(created).min(),
        }
    }
}

fn is_scheduled(backup: &KVBackup) -> bool {
    backup.labels().get(LABEL_SCHEDULED).is_some_and(|value| value == "true")
}

/// When `backup` was asked for.
pub fn created(backup: &KVBackup) -> Timestamp {
    backup.creation_timestamp().map(|time| time.0).unwrap_or_default()
}

/// When the newest good backup began.
pub fn last_good(backups: &[KVBackup]) -> Option<Timestamp> {
    let good = backups.iter().filter(|backup| backup.phase() == BackupPhase::Completed);
    good.filter_map(|backup| Some(backup.status.as_ref()?.started_at.as_ref()?.0)).max()
}

/// The name of the backup that is made at `now`.
pub fn name(cluster: &str, now: Timestamp) -> String {
    format!("{cluster}-{}", now.strftime("%Y%m%d-%H%M"))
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
        BackupPhase::Failed if backup.status.as_ref().is_some_and(|status| status.cluster_spec.is_some()) => false,
        BackupPhase::Failed => {
            failed += 1;
            good > 0 || failed > FAILED_KEPT
        }
    };
    backups.iter().rev().filter(|backup| is_scheduled(backup)).filter(is_surplus).collect()
}
