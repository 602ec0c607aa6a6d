//! When a schedule makes a backup, and which ones it deletes.

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use serde_json::json;

use crate::controller::plan::schedule::{Schedule, surplus};
use crate::crd::KVBackup;

fn time(day: usize, clock: &str) -> Timestamp {
    format!("2030-01-{day:02}T{clock}:00Z").parse().unwrap()
}

/// One backup a day, at 02:30. `G` is good, `B` seems so but lacks a snapshot, `F` has failed, `R` runs, and `M` is a
/// good one that a person asked for.
fn days(letters: &str) -> Vec<KVBackup> {
    let backup = |(at, letter): (usize, char)| {
        let (phase, time) = (
            if letter == 'F' {
                "Failed"
            } else if letter == 'R' {
                "Running"
            } else {
                "Completed"
            },
            time(at + 1, "02:30"),
        );
        let labels = json!({"driftkv.io/scheduled": (letter != 'M').to_string()});
        let metadata = json!({"name": format!("{letter}{at}"), "creationTimestamp": time, "labels": labels});
        let status = json!({"phase": phase, "startedAt": time});
        serde_json::from_value(json!({"metadata": metadata, "spec": {"cluster": "demo"}, "status": status})).unwrap()
    };
    letters.chars().enumerate().map(backup).collect()
}

#[test]
fn a_backup_is_due_at_once_and_then_at_each_time_unless_one_runs() {
    let schedule = Schedule::parse("30 2 * * *", time(1, "00:00")).unwrap();
    for (letters, now, is_due) in [
        ("", time(1, "14:00"), true),
        ("G", time(2, "02:29"), false),
        ("G", time(2, "02:30"), true),
        ("F", time(1, "02:31"), false),
        ("GM", time(2, "02:31"), true),
        ("R", time(9, "02:30"), false),
    ] {
        assert_eq!(schedule.is_due(&days(letters), now), is_due, "{letters} at {now}");
    }
    let due = ["", "FF", "GFF", "GFM"].map(|letters| schedule.good_one_due(&days(letters)));
    assert_eq!(due, [None, Some(time(1, "02:30")), Some(time(2, "02:30")), Some(time(4, "02:30"))]);
}

#[test]
fn schedules_are_read_as_cron_reads_them() {
    let next = |text| Schedule::parse(text, time(1, "00:00")).map(|schedule| schedule.after(time(1, "00:00")).unwrap());
    // The first of January 2030 is a Tuesday.
    assert_eq!(
        [next("@daily"), next("0 0 * * 0"), next("*/15 * * * *")],
        [time(2, "00:00"), time(6, "00:00"), time(1, "00:15")].map(Ok)
    );
    assert!(["61 * * * *", "0 0 30 2 *", "@sometimes", "a b c d e"].map(next).iter().all(Result::is_err));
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
