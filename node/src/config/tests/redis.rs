//! Tests how the databases of the Redis API are declared.

use driftkv_config::redis::{Allowance, Database};
use driftkv_proto::listen::every_address;

use super::{NEEDED, file_error, load_with_file, load_with_needed, problems};
use crate::config::written_database;

const SESSIONS: &str = "0,bucket=sessions,allow=Counters+ManyKeys";
const PLAIN: &str = "7,bucket=plain,allow=none";

#[test]
fn a_flag_and_the_file_declare_the_same_databases() {
    let both = format!("{PLAIN}; 0,allow=many-keys+Counters,bucket=sessions");
    let config = load_with_needed(&["--redis-database", &both]).unwrap();
    let allow = [Allowance::Counters, Allowance::ManyKeys].into();
    assert_eq!(
        config.redis.get(0),
        Some(&Database { default_expiry_ms: None, number: 0, bucket: "sessions".to_owned(), allow })
    );
    assert_eq!(config.redis.iter().map(written_database).collect::<Vec<_>>(), [SESSIONS, PLAIN]);
    assert_eq!(config.listen_redis, every_address(6379));
    assert_eq!(load_with_needed(&["--redis-database", SESSIONS, "--redis-database", PLAIN]).unwrap(), config);
    let file = "redis-databases:\n\
        - {number: 0, bucket: sessions, allow: [Counters, ManyKeys]}\n- {number: 7, bucket: plain, allow: []}\n";
    assert_eq!(load_with_file(file, &NEEDED).unwrap(), config);
}

#[test]
fn a_database_that_cannot_be_read_says_what_to_write() {
    for (flag, report) in [
        ("sessions", "the number of the database comes first"),
        ("-1,bucket=b,allow=none", "the number of the database comes first"),
        ("0,allow=none", "bucket is missing"),
        ("0,bucket=b", "allow is missing"),
        ("0,bucket=b,allow=", "write allow=none"),
        ("0,bucket=b,allow=Lists", "`Lists` is no allowance; there are Counters"),
        ("0,bucket=b,allow=Counters,Scripts", "`Scripts` is no setting of a database"),
        ("0,bucket=b,bucket=c,allow=none", "bucket is set twice"),
    ] {
        let error = load_with_needed(&[&format!("--redis-database={flag}")]).unwrap_err().to_string();
        assert!(error.contains(report), "{error}");
    }
    let error = file_error("redis-databases:\n- {number: 0, bucket: b}\n");
    assert!(error.starts_with(":2:") && error.contains("allow"), "{error}");
    let error = file_error("redis-databases:\n- {number: 0, bucket: b, allow: [Lists]}\n");
    assert!(error.contains("`Lists` is no allowance"), "{error}");
}

#[test]
fn a_database_that_breaks_a_rule_is_named_by_its_number() {
    let flag = "256,bucket=a,allow=none;1,bucket=a,allow=none";
    let all = problems(&[&NEEDED[..], &["--redis-database", flag]].concat());
    let starts = ["--redis-database 256: number is 256; allowed", "--redis-database 1: bucket is that of an earlier"];
    assert!(all.len() == 2 && all.iter().zip(starts).all(|(line, start)| line.starts_with(start)), "{all:?}");
}

#[test]
fn the_redis_port_is_taken_only_with_a_database() {
    let flags = ["--listen-client", "127.0.0.1:6379"];
    assert!(load_with_needed(&flags).unwrap().redis.is_empty());
    let all = problems(&[&NEEDED[..], &flags, &["--redis-database", PLAIN]].concat());
    assert!(matches!(&all[..], [only] if only.contains(":6379, the port of --listen-client")), "{all:?}");
}

#[test]
fn errors_have_codes_only_if_a_flag_or_the_file_says_so() {
    assert!(!load_with_needed(&[]).unwrap().redis_error_codes);
    assert!(load_with_needed(&["--redis-error-codes"]).unwrap().redis_error_codes);
    assert!(load_with_file("redis-error-codes: true\n", &NEEDED).unwrap().redis_error_codes);
    assert!(load_with_needed(&["--redis-error-codes=maybe"]).is_err());
}
