//! The client against a node that answers as it is told, over real loopback connections.
#![allow(clippy::unwrap_used)]

mod fake;
mod links;
mod proxies;
mod watches;

use std::time::Duration;

use bytes::Bytes;
use tokio::net::TcpListener;
use tonic::{Code, Status};

use super::{Attempts, Client, Connector, GetOptions, MapUpdate, PutOptions};
use crate::error::{KvError, to_status};
use crate::v1::{self, ErrorCode, GetReply, PutReply};
use fake::{Fake, Seen};

fn refusal(code: ErrorCode, maybe_applied: bool) -> Status {
    to_status(&v1::Error { code: code.into(), maybe_applied, ..v1::Error::default() })
}

async fn put(client: &Client) -> Result<PutReply, KvError> {
    client.put("default", "key", "value", PutOptions::default()).await
}

/// An address on which nobody listens.
async fn dead_address() -> String {
    TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap().to_string()
}

fn retries(fake: &Fake) -> Vec<bool> {
    fake.seen().into_iter().map(|seen| seen.is_retry).collect()
}

#[tokio::test]
async fn a_listing_keeps_to_its_prefix_although_the_node_ignores_it() {
    let fake = Fake::start(Vec::new()).await;
    let client = Connector::default().client([fake.address()]).unwrap();
    let reply = client.list(v1::ListRequest { prefix: "b/".into(), ..v1::ListRequest::default() }).await.unwrap();
    assert_eq!(Vec::from_iter(reply.keys.into_iter().map(|listed| listed.key)), ["b/1"]);
}

#[tokio::test]
async fn a_put_of_unknown_outcome_is_repeated_as_a_retry_with_the_same_id() {
    let fake = Fake::start(vec![Err(Status::unavailable("cut"))]).await;
    let client = Connector::default().client([fake.address()]).unwrap();
    put(&client).await.unwrap();
    let seen = fake.seen();
    assert_eq!(retries(&fake), [false, true]);
    let ids: Vec<&Bytes> = seen.iter().map(|seen| &seen.request_id).collect();
    assert_eq!(ids.first(), ids.last());
    assert!(ids.iter().all(|id| id.len() == crate::REQUEST_ID_BYTES));
    assert!(seen.iter().all(|seen| seen.timeout_ms > 0 && seen.timeout_ms <= 5_000));
}

#[tokio::test]
async fn every_put_has_its_own_id() {
    let fake = Fake::start(vec![]).await;
    let client = Connector::default().client([fake.address()]).unwrap();
    put(&client).await.unwrap();
    put(&client).await.unwrap();
    let ids: std::collections::BTreeSet<Bytes> = fake.seen().into_iter().map(|seen| seen.request_id).collect();
    assert_eq!(ids.len(), 2);
}

#[tokio::test]
async fn a_put_that_was_surely_not_applied_is_repeated_without_saying_retry() {
    let refusals = vec![Err(refusal(ErrorCode::NotReady, false)), Err(refusal(ErrorCode::Overloaded, false))];
    let fake = Fake::start(refusals).await;
    let client = Connector::default().client([fake.address()]).unwrap();
    put(&client).await.unwrap();
    assert_eq!(retries(&fake), [false, false, false]);
}

#[tokio::test]
async fn refusals_that_depend_on_the_request_are_not_repeated() {
    let codes = [
        ErrorCode::InvalidArgument,
        ErrorCode::BadContext,
        ErrorCode::AlreadyExists,
        ErrorCode::TooManySiblings,
        ErrorCode::TooLarge,
    ];
    for code in codes {
        let fake = Fake::start(vec![Err(refusal(code, false))]).await;
        let error = put(&Connector::default().client([fake.address()]).unwrap()).await.unwrap_err();
        assert_eq!((error.code, error.maybe_applied, fake.seen().len()), (code, false, 1));
    }
    let fake = Fake::start(vec![Err(Status::invalid_argument("no trailer"))]).await;
    let error = put(&Connector::default().client([fake.address()]).unwrap()).await.unwrap_err();
    assert_eq!((error.grpc, error.maybe_applied, fake.seen().len()), (Code::InvalidArgument, false, 1));
}

#[tokio::test]
async fn the_unknown_outcome_of_an_earlier_attempt_stays_in_the_error() {
    let answers = vec![Err(refusal(ErrorCode::QuorumNotReached, true)), Err(refusal(ErrorCode::AlreadyExists, false))];
    let fake = Fake::start(answers).await;
    let error = put(&Connector::default().client([fake.address()]).unwrap()).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::AlreadyExists);
    assert!(error.maybe_applied, "{error}");
    assert_eq!(retries(&fake), [false, true]);
}

#[tokio::test]
async fn a_repeated_put_whose_id_belongs_to_another_one_is_certainly_not_applied() {
    let reused = || Err(refusal(ErrorCode::RequestIdReused, false));
    let again = || PutOptions { is_retry: true, ..PutOptions::default() };
    for (answers, maybe_applied) in [(vec![reused()], false), (vec![Err(Status::unavailable("cut")), reused()], true)] {
        let fake = Fake::start(answers).await;
        let client = Connector::default().client([fake.address()]).unwrap();
        let error = client.put("default", "key", "value", again()).await.unwrap_err();
        assert_eq!((error.code, error.maybe_applied), (ErrorCode::RequestIdReused, maybe_applied));
    }
}

#[tokio::test]
async fn the_second_failure_moves_on_to_the_next_node_which_is_preferred_from_then_on() {
    let down = || Err(refusal(ErrorCode::ShuttingDown, false));
    let (first, second) = (Fake::start(vec![down(), down()]).await, Fake::start(vec![]).await);
    let client = Connector::default().client([first.address(), second.address()]).unwrap();
    put(&client).await.unwrap();
    put(&client).await.unwrap();
    assert_eq!((first.seen().len(), second.seen().len()), (2, 2));
}

#[tokio::test]
async fn a_node_nobody_listens_on_has_certainly_applied_nothing() {
    let fake = Fake::start(vec![]).await;
    let client = Connector::default().client([dead_address().await, fake.address()]).unwrap();
    put(&client).await.unwrap();
    assert_eq!(retries(&fake), [false]);

    let options = PutOptions { timeout: Some(Duration::from_millis(40)), ..PutOptions::default() };
    let client = Connector::default().client([dead_address().await]).unwrap();
    let error = client.put("default", "key", "value", options).await.unwrap_err();
    assert_eq!(
        (error.code, error.grpc, error.maybe_applied),
        (ErrorCode::Unspecified, Code::Unavailable, false),
        "{error}"
    );
    assert!(error.message.contains("refused"), "{error}");
}

#[tokio::test]
async fn a_silent_node_costs_no_more_than_the_deadline_and_leaves_the_outcome_unknown() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = Connector::default().client([format!("http://{}", listener.local_addr().unwrap())]).unwrap();
    let timeout = Some(Duration::from_millis(50));
    let error = client.delete("default", "key", PutOptions { timeout, ..PutOptions::default() }).await.unwrap_err();
    assert_eq!((error.grpc, error.maybe_applied), (Code::DeadlineExceeded, true), "{error}");
    let error = client.get("default", "key", GetOptions { timeout, ..GetOptions::default() }).await.unwrap_err();
    assert_eq!((error.grpc, error.maybe_applied), (Code::DeadlineExceeded, false), "{error}");
}

#[tokio::test]
async fn an_attempt_without_an_answer_hides_no_earlier_error() {
    let silence = || KvError::silence("n0", Duration::from_millis(7), true);
    let refused = || KvError::no_answer(Code::Unavailable, "connection refused", false);
    let full = || KvError::from(v1::Error { code: ErrorCode::DiskFull.into(), ..v1::Error::default() });
    for (first, last) in [(full(), silence()), (refused(), silence()), (full(), refused())] {
        let mut attempts = Attempts::of_write(Duration::from_secs(1), 2, false);
        let (expected, mut error) = (KvError { maybe_applied: last.maybe_applied, ..first.clone() }, first);
        let reported = loop {
            match attempts.after_failure(error).await {
                Ok(()) => error = last.clone(),
                Err(reported) => break reported,
            }
        };
        assert_eq!(reported, expected);
    }
}

#[tokio::test]
async fn a_client_that_asks_once_repeats_nothing() {
    let fake = Fake::start(vec![Err(Status::unavailable("cut"))]).await;
    let error = put(&Connector::default().client([fake.address()]).unwrap().once()).await.unwrap_err();
    assert_eq!((error.maybe_applied, fake.seen().len()), (true, 1));
}

#[tokio::test]
async fn what_is_no_address_or_too_large_never_leaves() {
    for wrong in ["", "demo-0", "https://demo-0:7400", "demo 0:7400"] {
        let error = Connector::default().client([wrong.to_owned()]).unwrap_err();
        assert_eq!(error.code, ErrorCode::InvalidArgument, "{wrong}: {error}");
    }
    assert!(Connector::default().client(Vec::<String>::new()).is_err());
    let client = Connector::default().client([dead_address().await]).unwrap();
    let value = Bytes::from(vec![0; crate::FRAME_BYTES_MAX]);
    let error = client.put("default", "key", value, PutOptions::default()).await.unwrap_err();
    assert_eq!((error.code, error.maybe_applied), (ErrorCode::TooLarge, false));
}

#[tokio::test]
async fn a_session_matches_replies_that_come_out_of_order() {
    // The fake answers the gets of a session in pairs, the later one first, each with its key as
    // the context.
    let fake = Fake::start(vec![]).await;
    let session = Connector::default().session(&fake.address(), 8).await.unwrap();
    let calls: Vec<_> = (0..8)
        .map(|index| {
            let session = session.clone();
            tokio::spawn(async move { session.get("default", format!("key-{index}"), GetOptions::default()).await })
        })
        .collect();
    for (index, call) in calls.into_iter().enumerate() {
        let reply: GetReply = call.await.unwrap().unwrap();
        assert_eq!(reply.context, Bytes::from(format!("key-{index}")));
    }
    assert!(!session.is_closed());
}

#[tokio::test]
async fn a_session_carries_errors_and_passes_retries_on() {
    let fake = Fake::start(vec![]).await;
    let session = Connector::default().session(&fake.address(), 2).await.unwrap();
    let options = PutOptions { is_retry: true, request_id: Some(Bytes::from(vec![7; 16])), ..PutOptions::default() };
    session.put("default", "key", "value", options).await.unwrap();
    let error = session.delete("default", "refuse", PutOptions::default()).await.unwrap_err();
    assert_eq!((error.code, error.maybe_applied), (ErrorCode::TooManySiblings, false));
    let first: Option<Seen> = fake.seen().into_iter().next();
    assert!(first.is_some_and(|seen| seen.is_retry && seen.request_id == vec![7; 16]));
}

#[tokio::test]
async fn when_the_stream_ends_puts_may_be_applied_gets_are_not_and_later_calls_fail_at_once() {
    let fake = Fake::start(vec![]).await;
    let session = Connector::default().session(&fake.address(), 8).await.unwrap();
    // A lone get waits for the second one of its pair. The put of `end` makes the fake end the
    // stream.
    let get = tokio::spawn({
        let session = session.clone();
        async move { session.get("default", "lone", GetOptions::default()).await }
    });
    let error = session.put("default", "end", "value", PutOptions::default()).await.unwrap_err();
    assert!(error.maybe_applied && error.is_retriable(), "{error}");
    let error = get.await.unwrap().unwrap_err();
    assert!(!error.maybe_applied && error.is_retriable(), "{error}");
    assert!(session.is_closed());
    let error = session.put("default", "key", "value", PutOptions::default()).await.unwrap_err();
    assert!(!error.maybe_applied && error.grpc == Code::Unavailable, "{error}");
}

#[tokio::test]
async fn a_call_past_its_deadline_gives_its_turn_to_the_next() {
    let fake = Fake::start(vec![]).await;
    let session = Connector::default().session(&fake.address(), 1).await.unwrap();
    let options = GetOptions { timeout: Some(Duration::from_millis(20)), ..GetOptions::default() };
    let error = session.get("default", "lone", options).await.unwrap_err();
    assert_eq!(error.grpc, Code::DeadlineExceeded);
    session.put("default", "key", "value", PutOptions::default()).await.unwrap();
}

#[tokio::test]
async fn admin_connects_only_when_used() {
    let mut admin = Connector::default().admin(&dead_address().await).unwrap();
    assert_eq!(admin.status(v1::StatusRequest {}).await.unwrap_err().code(), Code::Unavailable);
    assert!(Connector::default().admin("nowhere").is_err());
}

#[tokio::test]
async fn an_update_of_unknown_outcome_is_repeated_as_a_retry_with_the_same_id() {
    let fake = Fake::start(vec![Err(refusal(ErrorCode::Overloaded, false)), Err(Status::unavailable("cut"))]).await;
    let client = Connector::default().client([fake.address()]).unwrap();
    client.update_map("b", "k", MapUpdate::new().add("", 1), PutOptions::default()).await.unwrap();
    assert_eq!(retries(&fake), [false, false, true]);
    let ids: std::collections::BTreeSet<Bytes> = fake.seen().into_iter().map(|seen| seen.request_id).collect();
    assert_eq!(Vec::from_iter(ids.iter().map(Bytes::len)), [crate::REQUEST_ID_BYTES]);
}

#[tokio::test]
async fn an_update_with_a_condition_never_leaves() {
    let fake = Fake::start(Vec::new()).await;
    let client = Connector::default().client([fake.address()]).unwrap();
    let create = PutOptions { intent: v1::Intent::CreateOnly, ..PutOptions::default() };
    for options in [create, PutOptions { context: "c".into(), ..PutOptions::default() }] {
        let error = client.update_map("b", "k", MapUpdate::clear(), options).await.unwrap_err();
        assert_eq!((error.code, fake.seen().len()), (ErrorCode::InvalidArgument, 0));
    }
}

#[tokio::test]
async fn a_node_without_maps_is_passed_over_and_named_if_there_is_no_other() {
    let (old, new) = (Fake::start(vec![Err(Status::unimplemented("")); 4]).await, Fake::start(Vec::new()).await);
    let both = Connector::default().client([old.address(), new.address()]).unwrap();
    both.get_map("b", "k", GetOptions::default()).await.unwrap();
    let only_old = Connector::default().client([old.address()]).unwrap();
    let session = Connector::default().session(&old.address(), 1).await.unwrap();
    for outcome in [
        only_old.update_map("b", "k", MapUpdate::clear(), PutOptions::default()).await,
        session.update_map("b", "k", MapUpdate::clear(), PutOptions::default()).await,
    ] {
        let sentence = "not ready: this node runs a release that has no maps; upgrade all nodes of the cluster";
        assert_eq!(outcome.unwrap_err().to_string(), sentence);
    }
}
