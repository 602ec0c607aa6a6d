//! Tests of the arguments of the plugin.

#![allow(clippy::unwrap_used, clippy::panic)]
use clap::{CommandFactory, Parser};

use super::{Args, Duration, parse_request_time};

#[test]
fn the_command_line_is_consistent() {
    Args::command().debug_assert();
}

#[test]
fn the_context_of_kubectl_and_that_of_a_put_are_two() {
    let words = "put k v --causal-context AQID --context prod".split(' ');
    let args = Args::try_parse_from(["kubectl-driftkv"].into_iter().chain(words)).unwrap();
    assert_eq!(args.which.words(), "kubectl driftkv --context prod");
    let super::Command::Put { args: put, .. } = args.command else { panic!("a put") };
    assert_eq!(put.write.context.as_deref(), Some("AQID"));
}

#[test]
fn the_flags_of_kubectl_come_back_in_suggestions_without_the_token() {
    let words = "--as me --as-group a --as-group b -s https://x --token secret status --request-timeout 0";
    let args = Args::try_parse_from(["kubectl-driftkv"].into_iter().chain(words.split(' '))).unwrap();
    assert_eq!(args.which.words(), "kubectl driftkv --server https://x --as me --as-group a --as-group b");
    assert!(args.which.access.request_timeout.unwrap() > Duration::from_secs(1_000_000));
    let times = ["5", "5s", "1m"].map(|time| parse_request_time(time).unwrap().as_secs());
    assert_eq!((times, parse_request_time("soon").is_err()), ([5, 5, 60], true));
}

#[test]
fn which_cluster_may_be_said_before_and_after_the_command() {
    for words in ["-n shop status -c demo", "status -n shop -c demo", "-n shop -c demo status"] {
        let args = Args::try_parse_from(["kubectl-driftkv"].into_iter().chain(words.split(' '))).unwrap();
        assert_eq!(args.which.words(), "kubectl driftkv -n shop -c demo");
    }
}
