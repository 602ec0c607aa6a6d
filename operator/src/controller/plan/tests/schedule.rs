//! When a schedule makes a backup, and which ones it deletes.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::controller::observe::VolumeView;
use crate::controller::plan::authorship::{Signer, is_by_schedule};
use crate::controller::plan::retention::{Spared, spared, surplus};
use crate::controller::plan::schedule::{Schedule, good_one_due};
use crate::crd::KVBackup;
use crate::crd::snapshot::{Snapshot, Snapshots};
use crate::spec::BackupsSpec;

fn parse(schedule: &str, zone: Option<&str>) -> Result<Schedule, String> {
    let spec = BackupsSpec { schedule: schedule.to_owned(), time_zone: zone.map(str::to_owned), keep: 1 };
    Schedule::parse(&spec, time(1, "00:00"))
}

fn said(kind: &str, holds: bool, reason: &str) -> Value {
    let status = if holds { "True" } else { "False" };
    json!({"type": kind, "status": status, "reason": reason, "message": "", "lastTransitionTime": time(1, "00:00")})
}

fn time(day: usize, clock: &str) -> Timestamp {
    format!("2030-01-{day:02}T{clock}:00Z").parse().unwrap()
}

/// One backup a day, at 02:30. `G` is good, `B` seems so but lacks a snapshot, `F` has failed, `R` runs, `U` is being
/// uploaded, and `M` is a good one that a person asked for and gave the label of the schedule.
fn days(letters: &str) -> Vec<KVBackup> {
    let backup = |(at, letter): (usize, char)| {
        let (phase, reason) = match letter {
            'F' => ("Failed", "BackupFailed"),
            'R' => ("Running", "BackupRunning"),
            'U' => ("Running", "BackupTaken"),
            _ => ("Completed", "BackupDone"),
        };
        let time = time(at + 1, "02:30");
        let labels = json!({"driftkv.io/scheduled": "true"});
        let metadata = json!({"name": format!("{letter}{at}"), "creationTimestamp": time, "labels": labels});
        let conditions = [said("Ready", phase == "Completed", reason), said("Scheduled", letter != 'M', "")];
        let status = json!({"phase": phase, "startedAt": time, "conditions": conditions});
        serde_json::from_value(json!({"metadata": metadata, "spec": {"cluster": "demo"}, "status": status})).unwrap()
    };
    letters.chars().enumerate().map(backup).collect()
}

#[test]
fn a_backup_is_due_at_once_and_then_at_each_time_unless_one_runs() {
    let schedule = parse("30 2 * * *", None).unwrap();
    for (letters, now, is_due) in [
        ("", time(1, "14:00"), true),
        ("G", time(2, "02:29"), false),
        ("G", time(2, "02:30"), true),
        ("F", time(1, "02:31"), false),
        ("GM", time(2, "02:31"), true),
        ("R", time(9, "02:30"), false),
        ("U", time(2, "02:30"), true),
    ] {
        assert_eq!(schedule.is_due(&days(letters), false, now), is_due, "{letters} at {now}");
    }
    assert!(!schedule.is_due(&days("U"), true, time(2, "02:30")));
    let due = ["", "FF", "GFF", "GFM"].map(|letters| good_one_due(Some(&schedule), &days(letters), time(1, "01:00")));
    assert_eq!(due, [Some(time(1, "01:00")), Some(time(1, "01:00")), Some(time(2, "02:30")), Some(time(4, "02:30"))]);
}

#[test]
fn schedules_are_read_as_cron_reads_them() {
    let next = |text| parse(text, None).map(|schedule| schedule.after(time(1, "00:00")).unwrap());
    // The first of January 2030 is a Tuesday.
    assert_eq!(
        [next("@daily"), next("0 0 * * 0"), next("*/15 * * * *")],
        [time(2, "00:00"), time(6, "00:00"), time(1, "00:15")].map(Ok)
    );
    assert!(["61 * * * *", "0 0 30 2 *", "@sometimes", "a b c d e"].map(next).iter().all(Result::is_err));
    assert_eq!(next("5/10 * * * *"), Ok(time(1, "00:05")));
    assert!(next("@daly").unwrap_err().contains("@daily"));
}

#[test]
fn only_scheduled_backups_go_and_never_the_last_good_ones() {
    for (letters, keep, expected) in [
        ("GGG", 2, "G0"),
        ("MGG", 1, "G1"),
        ("GMM", 1, ""),
        ("GBB", 1, ""),
        ("BGBR", 1, "B0"),
        ("GFFFFF", 1, "F2 F1"),
        ("GFG", 7, "F1"),
    ] {
        let backups = days(letters);
        let gone = surplus(&backups, keep, |backup| !backup.name_any().starts_with('B'));
        assert_eq!(gone.iter().map(|backup| backup.name_any()).collect::<Vec<_>>().join(" "), expected, "{letters}");
    }
}

#[test]
fn a_daily_backup_is_made_once_on_the_days_when_the_clocks_change() {
    let schedule = parse("30 2 * * *", Some("Europe/Berlin")).unwrap();
    for (after, next) in [
        ("2030-03-30T01:30:00Z", "2030-03-31T01:00:00Z"),
        ("2030-03-31T01:00:00Z", "2030-04-01T00:30:00Z"),
        ("2030-10-26T00:30:00Z", "2030-10-27T00:30:00Z"),
        ("2030-10-27T00:30:00Z", "2030-10-28T01:30:00Z"),
    ] {
        assert_eq!(schedule.after(after.parse().unwrap()).unwrap().to_string(), next);
    }
    assert!(parse("@daily", Some("Berlin")).unwrap_err().starts_with("spec.backups.timeZone"));
}

#[test]
fn a_signature_counts_only_with_its_key_its_name_and_its_time() {
    let [ours, other] = ["a", "b"].map(|key| Signer::new(Some(key.to_owned())));
    let mut backup = ours.backup("demo", time(1, "02:30"));
    backup.metadata.creation_timestamp = Some(Time(time(1, "02:30")));
    assert!(ours.has_signed(&backup) && !other.has_signed(&backup) && !Signer::new(None).has_signed(&backup));
    backup.metadata.creation_timestamp = Some(Time(time(2, "02:30")));
    assert!(!ours.has_signed(&backup));
    backup.metadata.name = Some("demo-20300102-0230".to_owned());
    assert!(!ours.has_signed(&backup));
}

#[test]
fn a_label_counts_only_on_a_backup_that_the_last_release_has_named_and_handled() {
    let (ready, kept) = (said("Ready", true, "BackupDone"), said("Scheduled", false, ""));
    for (name, label, conditions, expected) in [
        ("demo-20300101-0230", "true", json!([ready]), true),
        ("demo-20300101-0230", "true", json!([]), false),
        ("demo-20300101-0230", "true", json!([ready, kept]), false),
        ("demo-20300101-0230", "false", json!([ready, said("Scheduled", true, "")]), false),
        ("mine-x", "true", json!([ready]), false),
    ] {
        let backup = json!({"metadata": {"name": name, "labels": {"driftkv.io/scheduled": label}},
            "spec": {"cluster": "demo"}, "status": {"conditions": conditions}});
        assert_eq!(is_by_schedule(&serde_json::from_value(backup.clone()).unwrap(), false), expected, "{backup}");
    }
}

#[test]
fn an_old_backup_stays_for_a_claim_that_is_being_filled_and_for_a_foreign_finalizer() {
    let mut own = Snapshots::from([(0, Snapshot { name: "G0-0".to_owned(), ..Snapshot::default() })]);
    let claim = |is_bound| VolumeView { source: Some("G0-0".to_owned()), is_bound, ..VolumeView::default() };
    let backup = &days("G")[0];
    assert!(matches!(spared(backup, &own, &[], &[claim(false)]), Some(Spared::InUse(_))));
    assert_eq!(spared(backup, &own, &[], &[claim(true)]), None);
    own.get_mut(&0).unwrap().foreign_finalizers.push("example.org/export".to_owned());
    assert!(matches!(spared(backup, &own, &[], &[]), Some(Spared::Finalizer(_))));
}
