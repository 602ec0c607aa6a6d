//! Tests how buckets and the limit of names are declared.

use driftkv_core::buckets::{Bucket, Conflicts};
use driftkv_core::id::Incarnation;

use super::{NEEDED, file_error, load_with_file, load_with_needed, problems};
use crate::config::written_bucket;

const SESSIONS: &str = "sessions,conflicts=last-write-wins,default-ttl=1h,read-quorum=1,write-quorum=3";

#[test]
fn a_flag_and_the_file_declare_the_same_buckets() {
    let flags = ["--bucket", SESSIONS, "--bucket", "logs,default-ttl=never; plain", "--names-max", "7"];
    let config = load_with_needed(&flags).unwrap();
    let settings = config.settings(Incarnation(1));
    let sessions = Bucket {
        name: "sessions".to_owned(),
        conflicts: Conflicts::LastWriteWins,
        default_ttl_ms: Some(3_600_000),
        quota: Default::default(),
        read_quorum: Some(1),
        write_quorum: Some(3),
    };
    assert_eq!(settings.buckets.get(b"sessions"), Some(&sessions));
    assert_eq!(written_bucket(&sessions), SESSIONS);
    assert_eq!(settings.buckets.get(b"logs").unwrap().default_ttl_ms, Some(0));
    assert_eq!(settings.buckets.get(b"plain").unwrap().default_ttl_ms, None);
    assert_eq!(settings.cluster.limits.names_max, 7);
    let file = "names-max: 7\nbuckets:\n\
        - {name: sessions, conflicts: LastWriteWins, default-ttl: 1h, read-quorum: 1, write-quorum: 3}\n\
        - {name: logs, default-ttl: never}\n- {name: plain, conflicts: siblings}\n";
    assert_eq!(load_with_file(file, &NEEDED).unwrap(), config);
    let replaced = load_with_file(file, &[&NEEDED[..], &["--bucket", "other"]].concat()).unwrap();
    assert_eq!(replaced.buckets.iter().count(), 1, "the flag replaces the whole list of the file");
}

#[test]
fn a_bucket_that_cannot_be_read_says_what_to_write() {
    for (flag, report) in [
        ("conflicts=siblings", "the name of the bucket comes first"),
        ("b,ttl=1h", "`ttl` is no setting of a bucket"),
        ("a,b", "`b` is no setting of a bucket"),
        ("b,conflicts=lww", "allowed are siblings and last-write-wins"),
        ("b,default-ttl=60", "is not a duration"),
        ("b,default-ttl=0s", "write `never`"),
        ("b,read-quorum=all", "allowed is a number"),
        ("b,read-quorum=1,read-quorum=2", "is set twice"),
    ] {
        let error = load_with_needed(&["--bucket", flag]).unwrap_err().to_string();
        assert!(error.contains(report), "{error}");
    }
    let error = file_error("buckets:\n- name: b\n  readQuorum: 1\n");
    assert!(error.starts_with(":3:3: ") && error.contains("read-quorum"), "{error}");
}

#[test]
fn a_bucket_that_does_not_fit_the_cluster_is_named_in_the_flags_spelling() {
    let report = |flags: &[&str]| problems(&[&NEEDED[..], flags].concat());
    let all = report(&["--bucket", "a,read-quorum=4;b;b", "--names-max", "250001"]);
    let starts = ["--names-max is 250001", "--bucket \"a\": read-quorum is 4", "--bucket \"b\": name "];
    assert!(all.len() == 3 && all.iter().zip(starts).all(|(line, start)| line.starts_with(start)), "{all:?}");
    let all = report(&["--mode", "leader", "--bucket", "a,default-ttl=1s;b,conflicts=last-write-wins"]);
    assert!(matches!(&all[..], [only] if only.starts_with("--bucket \"b\": conflicts ")), "{all:?}");
}
