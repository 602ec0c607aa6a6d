//! Tests unary calls over a real socket. The test plays the engine.
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod sessions;

use std::time::Duration;

use bytes::Bytes;
use driftkv_core::causality::{Kind, Payload};
use driftkv_core::config::{ClusterConfig, Limits};
use driftkv_core::effect::{Achieved, Failure, Intent, Put, Reply, Request};
use driftkv_core::id::RequestId;
use driftkv_proto::client::{Connector, GetOptions, PutOptions};
use driftkv_proto::error::from_status;
use driftkv_proto::v1::kv_client::KvClient;
use driftkv_proto::v1::{self, ErrorCode};
use driftkv_proto::{FRAME_BYTES_MAX, v1::GetRequest};
use prost::Message;
use tonic::Code;
use tonic::transport::Channel;
use tonic_types::StatusExt;

use crate::api::entry::KvApi;
use crate::api::loopback::{connect, next, serve, soon};
use crate::api::request_budget::Bounded;
use crate::driver::{Handle, Inbox, Job, Outcome, ReplyTo};

const LIMITS: Limits = Limits {
    key_bytes_max: 100,
    value_bytes_max: 1_000,
    siblings_max: 10,
    hint_bytes_max: 1_000,
    names_max: 10,
    members_max: 10,
    state_bytes_max: 1 << 20,
};
const ACHIEVED: Achieved = Achieved { primaries: 2, fallbacks: 0, is_strict: true, nodes: Vec::new() };

async fn start() -> (String, Inbox) {
    let (handle, inbox) = Handle::new();
    let address =
        serve(KvApi::new(handle, ClusterConfig { limits: LIMITS, ..ClusterConfig::default() }).into_service()).await;
    (address, inbox)
}

async fn start_raw() -> (KvClient<Channel>, Inbox) {
    let (address, inbox) = start().await;
    let kv = KvClient::new(connect(&address).await).max_decoding_message_size(FRAME_BYTES_MAX);
    (kv, inbox)
}

/// The next request of a client, and where its outcome goes.
async fn asked(inbox: &mut Inbox) -> (Request, ReplyTo) {
    match next(inbox).await {
        Job::Client { request, to, .. } => (request, to),
        other => panic!("{other:?}"),
    }
}

async fn asked_put(inbox: &mut Inbox) -> (Put, ReplyTo) {
    match asked(inbox).await {
        (Request::Put(put), to) => (put, to),
        other => panic!("{other:?}"),
    }
}

fn got(values: &[Bytes]) -> Outcome {
    let sibling = |value: &Bytes| Payload {
        request: RequestId(5),
        value: Some(value.clone()),
        expires_ms: None,
        kind: Kind::Plain,
    };
    let siblings = values.iter().map(sibling).collect();
    Ok(Reply::Get { siblings, context: "ctx".into(), achieved: ACHIEVED, by: None })
}

fn stored() -> Outcome {
    Ok(Reply::Put { context: "ctx".into(), siblings: 1, achieved: ACHIEVED, was_applied: false, by: None })
}

fn get(key: &'static str) -> GetRequest {
    GetRequest { key: key.into(), ..Default::default() }
}

#[tokio::test]
async fn a_get_a_put_and_a_delete_reach_the_engine_and_come_back() {
    let (address, mut inbox) = start().await;
    let engine = tokio::spawn(async move {
        let (request, to) = asked(&mut inbox).await;
        assert!(matches!(request, Request::Get(get) if get.key.key() == "k" && get.r == 2));
        to.send(got(&["v".into()]));
        let (put, to) = asked_put(&mut inbox).await;
        assert_eq!((put.write.bytes(), put.write.context(), put.w), (Some(&"v2".into()), &"ctx".into(), 3));
        to.send(stored());
        let (delete, to) = asked_put(&mut inbox).await;
        assert_eq!((delete.write.bytes(), delete.write.intent()), (None, Some(Intent::OverwriteAll)));
        to.send(stored());
        put.request
    });
    let client = Connector::default().client([address]).unwrap();
    let read = client.get("b", "k", GetOptions { r: 2, ..Default::default() }).await.unwrap();
    assert_eq!((read.siblings[0].value.clone(), read.context.clone()), (Bytes::from("v"), Bytes::from("ctx")));
    assert_eq!(read.achieved, Some(v1::Achieved { primaries: 2, fallbacks: 0, strict: true, replicas: 3, needed: 2 }));
    let options = PutOptions { context: read.context, w: 3, ..Default::default() };
    let written = client.put("b", "k", "v2", options).await.unwrap();
    let intent = v1::Intent::OverwriteAll;
    client.delete("b", "k", PutOptions { intent, ..Default::default() }).await.unwrap();
    let request = soon(engine).await.unwrap();
    assert_eq!(written.request_id, driftkv_wire::request_id_bytes(request), "the reply names the put it answers");
}

#[tokio::test]
async fn a_failure_carries_code_numbers_and_standard_details_over_the_wire() {
    let (mut kv, mut inbox) = start_raw().await;
    let call = tokio::spawn(async move { kv.put(v1::PutRequest { key: "k".into(), ..Default::default() }).await });
    let (_, to) = asked_put(&mut inbox).await;
    to.send(Err(Failure::DeadlineExceeded { needed: 2, primaries: 1, fallbacks: 0, maybe_applied: true }));
    let status = soon(call).await.unwrap().unwrap_err();
    assert_eq!(status.code(), Code::DeadlineExceeded);
    let error = from_status(&status, true);
    assert_eq!((error.code, error.needed, error.got), (ErrorCode::DeadlineExceeded, 2, 1));
    assert!(error.maybe_applied);
    let info = status.get_details_error_info().unwrap();
    assert_eq!((info.reason.as_str(), info.metadata["needed"].as_str()), ("DEADLINE_EXCEEDED", "2"));
}

#[tokio::test]
async fn an_update_that_a_proxy_repeats_is_a_retry() {
    let (kv, mut inbox) = start_raw().await;
    for (count, id_bytes, is_retry) in [("1", 16, false), ("2", 16, true), ("2", 0, false)] {
        let request_id = Bytes::from(vec![7; id_bytes]);
        let update = v1::UpdateRequest { key: "k".into(), clear: true, request_id, ..Default::default() };
        let (mut kv, mut request) = (kv.clone(), tonic::Request::new(update));
        request.metadata_mut().insert("x-envoy-attempt-count", count.parse().unwrap());
        let call = tokio::spawn(async move { kv.update(request).await });
        let (put, to) = asked_put(&mut inbox).await;
        assert_eq!(put.is_retry, is_retry, "{count} {id_bytes}");
        to.send(Err(Failure::ShuttingDown { maybe_applied: false }));
        soon(call).await.unwrap().unwrap_err();
    }
}

#[tokio::test]
async fn a_request_that_makes_no_sense_is_refused_without_the_engine() {
    let (mut kv, mut inbox) = start_raw().await;
    let wrong = v1::PutRequest { key: "k".into(), request_id: "short".into(), ..Default::default() };
    let status = soon(kv.put(wrong)).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument);
    assert!(status.message().contains("request_id: it has 5 bytes; allowed is 16"), "{}", status.message());
    assert_eq!(status.get_details_bad_request().unwrap().field_violations[0].field, "request_id");
    assert_eq!(from_status(&status, true).code, ErrorCode::InvalidArgument);
    let call = tokio::spawn(async move { kv.get(get("next")).await });
    let (request, _to) = asked(&mut inbox).await;
    assert!(matches!(request, Request::Get(get) if get.key.key() == "next"), "the put never came");
    call.abort();
}

#[tokio::test]
async fn what_is_too_large_is_refused_with_the_limits_of_the_cluster_however_large_it_is() {
    let (mut kv, mut inbox) = start_raw().await;
    let put = |bytes| v1::PutRequest { key: "k".into(), value: vec![0; bytes].into(), ..Default::default() };
    let mut other = kv.clone();
    let call = tokio::spawn(async move { other.put(put(2 << 20)).await });
    let (large, to) = asked_put(&mut inbox).await;
    assert_eq!(large.write.bytes().map(|value| value.len()), Some(2 << 20));
    to.send(Err(Failure::TooLarge { what: "the value".to_owned(), bytes: 2 << 20, bytes_max: 1_000 }));
    let status = soon(call).await.unwrap().unwrap_err();
    assert_eq!(from_status(&status, true).code, ErrorCode::TooLarge);
    let status = soon(kv.put(put(5 << 20))).await.unwrap_err();
    let error = from_status(&status, true);
    assert_eq!((error.code, error.maybe_applied), (ErrorCode::TooLarge, false), "{status:?}");
    assert!(status.message().contains("values of at most 1000 bytes, and keys of at most 100"), "{}", status.message());
    let session = v1::SessionRequest {
        id: 1,
        request: Some(v1::session_request::Request::Put(put(5 << 20))),
        ..Default::default()
    };
    let mut replies = soon(kv.session(tokio_stream::iter([session]))).await.unwrap().into_inner();
    let status = soon(replies.message()).await.unwrap_err();
    assert!(status.message().contains("at most 1000 bytes"), "{status:?}");
}

#[tokio::test]
async fn siblings_that_no_answer_takes_are_an_error_that_says_what_to_do() {
    let (mut kv, mut inbox) = start_raw().await;
    let call = tokio::spawn(async move { kv.get(get("k")).await });
    let (_, to) = asked(&mut inbox).await;
    let value = Bytes::from(vec![0; 16 << 20]);
    to.send(got(&vec![value; 66]));
    let error = from_status(&soon(call).await.unwrap().unwrap_err(), false);
    assert_eq!(error.code, ErrorCode::TooLarge);
    assert!(error.message.contains("the 66 siblings of the key have 1107"), "{}", error.message);
    assert!(error.message.ends_with("an overwrite_all replaces them"), "{}", error.message);
}

/// A reply that has as many bytes as its client takes arrives, and one that has one more does not.
#[tokio::test]
async fn a_client_that_states_its_limit_is_told_how_large_the_reply_is() {
    let (address, mut inbox) = start().await;
    tokio::spawn(async move {
        while let Some(Job::Client { to, .. }) = inbox.next().await {
            to.send(got(&[vec![0; 3_000].into(), vec![0; 2_000].into()]));
        }
    });
    let client = Connector::default().client([address.clone()]).unwrap();
    let session = Connector::default().session(&address, 1).await.unwrap();
    let reply = client.get("b", "k", GetOptions::default()).await.unwrap();
    let bytes = reply.encoded_len();
    let in_session = v1::SessionReply { id: 1, reply: Some(v1::session_reply::Reply::Get(reply)) }.encoded_len();
    for (limit, is_enough) in [(0, true), (bytes, true), (bytes - 1, false), (1, false)] {
        let outcome = client.limited(limit as u32).get("b", "k", GetOptions::default()).await;
        assert_eq!(outcome.is_ok(), is_enough, "{limit}");
        if let Err(error) = outcome {
            assert_eq!((error.code, error.grpc), (ErrorCode::ReplyTooLarge, Code::OutOfRange));
            assert!(error.message.contains(&format!("the reply has {bytes} bytes")), "{}", error.message);
        }
    }
    for (limit, is_enough) in [(0, true), (in_session, true), (in_session - 1, false)] {
        let outcome = session.limited(limit as u32).get("b", "k", GetOptions::default()).await;
        assert_eq!(outcome.is_ok(), is_enough, "{limit} in a session");
        if let Err(error) = outcome {
            assert_eq!(error.code, ErrorCode::ReplyTooLarge);
            assert!(error.message.contains(&format!("the reply has {in_session} bytes")), "{}", error.message);
        }
    }
}

#[tokio::test]
async fn the_deadline_of_the_call_shortens_that_of_the_request() {
    let (mut kv, mut inbox) = start_raw().await;
    let mut request = tonic::Request::new(v1::GetRequest {
        options: Some(v1::Options { timeout_ms: 60_000, ..Default::default() }),
        ..get("k")
    });
    request.set_timeout(Duration::from_secs(10));
    let call = tokio::spawn(async move { kv.get(request).await });
    let (request, to) = asked(&mut inbox).await;
    assert!(matches!(&request, Request::Get(get) if (9_000..10_000).contains(&get.timeout_ms)), "{request:?}");
    to.send(got(&[]));
    assert!(soon(call).await.unwrap().is_ok());
}

#[tokio::test]
async fn a_client_that_goes_away_leaves_nobody_waiting() {
    let (mut kv, mut inbox) = start_raw().await;
    let call = tokio::spawn(async move { kv.get(get("k")).await });
    let (_, to) = asked(&mut inbox).await;
    call.abort();
    match to {
        ReplyTo::Once(mut to) => soon(to.closed()).await,
        other @ ReplyTo::Session { .. } => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn when_the_engine_ends_a_put_it_had_may_have_been_applied() {
    let (mut kv, mut inbox) = start_raw().await;
    let mut other = kv.clone();
    let call = tokio::spawn(async move { other.put(v1::PutRequest { key: "k".into(), ..Default::default() }).await });
    drop(asked_put(&mut inbox).await);
    let error = from_status(&soon(call).await.unwrap().unwrap_err(), true);
    assert_eq!((error.code, error.maybe_applied), (ErrorCode::ShuttingDown, true));
    drop(inbox);
    let late = soon(kv.put(v1::PutRequest { key: "k".into(), ..Default::default() })).await.unwrap_err();
    let error = from_status(&late, true);
    assert_eq!((error.code, error.maybe_applied), (ErrorCode::ShuttingDown, false), "it was never taken");
}

#[tokio::test]
async fn a_flood_of_changes_is_refused_before_it_is_decoded() {
    let api = KvApi::new(Handle::new().0, ClusterConfig::default());
    let bytes_max = api.request_bytes_max();
    let mut kv = KvClient::new(connect(&serve(Bounded::new(api.into_service(), bytes_max)).await).await);
    let flood =
        v1::UpdateRequest { key: "k".into(), changes: vec![v1::Change::default(); 50_000], ..Default::default() };
    let request = Some(v1::session_request::Request::Update(flood.clone()));
    let session = kv.session(tokio_stream::iter([v1::SessionRequest { request, ..Default::default() }]));
    let in_session = soon(soon(session).await.unwrap().into_inner().message()).await.unwrap_err();
    for status in [in_session, soon(kv.update(flood)).await.unwrap_err()] {
        let error = from_status(&status, true);
        assert_eq!((error.code, error.maybe_applied), (ErrorCode::InvalidArgument, false));
        assert_eq!(error.message, "changes: there are 50000; allowed is at most 1000");
    }
}
