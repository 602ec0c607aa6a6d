//! Decides when a schedule makes a backup.
//! Not here: which backups are its own (`authorship`), and which of them go (`retention`).

use croner::Cron;
use croner::parser::CronParser;
use jiff::tz::TimeZone;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use super::authorship::is_scheduled;
use super::backup::Asked;
use crate::crd::{BackupPhase, KVBackup};
use crate::spec::BackupsSpec;

/// How long the upload of one backup delays the next. It may never end.
const UPLOAD_AWAITED: SignedDuration = SignedDuration::from_hours(1);

/// The times of a schedule.
#[derive(Debug)]
pub struct Schedule {
    cron: Cron,
    zone: TimeZone,
}

impl Schedule {
    /// Errors: which field is wrong, and why.
    pub fn parse(spec: &BackupsSpec, now: Timestamp) -> Result<Schedule, String> {
        let name = spec.time_zone.as_deref().unwrap_or("UTC");
        let zone = TimeZone::get(name)
            .map_err(|_| format!("spec.backups.timeZone is {name:?}, and not a name such as Europe/Berlin"))?;
        let wrong = |why: &str| format!("spec.backups.schedule is wrong: {}", why.trim_end_matches('.'));
        // A CronJob takes steps such as 5/10 too.
        let cron = match CronParser::builder().sloppy_ranges(true).build().parse(&spec.schedule) {
            Err(_) if spec.schedule.starts_with('@') => {
                return Err(wrong("the known words are @hourly, @daily, @weekly, @monthly and @yearly"));
            }
            cron => cron.map_err(|error| wrong(&error.to_string()))?,
        };
        let schedule = Schedule { cron, zone };
        schedule.after(now).map(|_| schedule).ok_or_else(|| wrong("its time never comes"))
    }

    /// The first time of the schedule after `time`.
    pub fn after(&self, time: Timestamp) -> Option<Timestamp> {
        // The types of Kubernetes are those of another version of jiff.
        let time = jiff::ZonedDateTime::new(jiff::Timestamp::from_second(time.as_second()).ok()?, self.zone.clone());
        Timestamp::from_second(self.cron.find_next_occurrence(&time, false).ok()?.timestamp().as_second()).ok()
    }

    /// Whether to make a backup now. Times that were missed add up to one backup.
    ///
    /// `is_claim_leaving`: a claim waits for a moment without any upload, so none may overlap.
    pub fn is_due(&self, backups: &[KVBackup], is_claim_leaving: bool, now: Timestamp) -> bool {
        let scheduled = || backups.iter().filter(|backup| is_scheduled(backup));
        let next = scheduled().map(created).max().map_or(Some(now), |last| self.after(last));
        let is_awaited = |backup: &KVBackup| {
            !backup.is_over()
                && (is_claim_leaving
                    || Asked::by(backup).needs_hold()
                    || now.duration_since(created(backup)) < UPLOAD_AWAITED)
        };
        !scheduled().any(is_awaited) && next.is_some_and(|next| next <= now)
    }
}

/// When the next good backup is due, or was. `since`: when the schedule began, or was first refused.
pub fn good_one_due(schedule: Option<&Schedule>, backups: &[KVBackup], since: Timestamp) -> Option<Timestamp> {
    match (schedule, last_good(backups)) {
        (Some(schedule), Some(last)) => schedule.after(last),
        (None, Some(last)) => Some(since.max(last)),
        (_, None) => backups.iter().filter(|backup| is_scheduled(backup)).map(created).chain([since]).min(),
    }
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
