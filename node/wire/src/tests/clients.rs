//! Tests the requests of clients and the answers to them.

use bytes::Bytes;
use driftkv_core::buckets::Buckets;
use driftkv_core::causality::{Kind, Payload};
use driftkv_core::config::ClusterConfig;
use driftkv_core::effect::{Achieved, Failure, Get, Intent, ReadMode, Reply, Request, Write};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::map::{Change, Edit, Update};
use driftkv_proto::error::KvError;
use driftkv_proto::v1::{self, ErrorCode};
use v1::session_request::Request as Wire;

use crate::{answer, client, request_id_bytes};

fn put() -> v1::PutRequest {
    v1::PutRequest {
        key: "k".into(),
        value: "v".into(),
        context: "c".into(),
        request_id: vec![1; 16].into(),
        options: Some(v1::Options { r: 1, w: 3, timeout_ms: 250 }),
        ..Default::default()
    }
}

#[test]
fn an_empty_bucket_is_the_one_named_default() {
    let empty = client::get(v1::GetRequest { key: "k".into(), ..Default::default() }).unwrap();
    let named = v1::GetRequest { bucket: "default".to_owned(), key: "k".into(), ..Default::default() };
    assert_eq!(empty, client::get(named).unwrap());
    assert_eq!(empty.key, Key::new("default", "k"));
}

#[test]
fn a_get_keeps_its_mode_and_options() {
    let request = v1::GetRequest {
        bucket: "b".to_owned(),
        key: "k".into(),
        mode: v1::ReadMode::Monotonic.into(),
        options: Some(v1::Options { r: 2, w: 9, timeout_ms: 70 }),
        ..Default::default()
    };
    let expected = Get {
        key: Key::new("b", "k"),
        mode: ReadMode::Monotonic,
        max_age_ms: 0,
        r: 2,
        timeout_ms: 70,
        wanted: Default::default(),
    };
    assert_eq!(client::get(request), Ok(expected));
}

#[test]
fn a_put_keeps_all_its_fields() {
    let read = client::put(v1::PutRequest { is_retry: true, intent: 3, ..put() }).unwrap();
    assert_eq!((read.r, read.w, read.timeout_ms, read.is_retry), (1, 3, 250, true));
    assert_eq!((read.write.bytes(), read.write.context()), (Some(&Bytes::from("v")), &Bytes::from("c")));
    assert_eq!(
        (read.write.intent(), read.request),
        (Some(Intent::OverwriteAll), RequestId(u128::from_be_bytes([1; 16])))
    );
}

#[test]
fn an_empty_value_is_a_value_and_a_delete_a_tombstone() {
    let empty = client::put(v1::PutRequest { value: Bytes::new(), ..put() }).unwrap();
    assert_eq!(empty.write.bytes(), Some(&Bytes::new()));
    let delete = v1::DeleteRequest { key: "k".into(), ..Default::default() };
    assert_eq!(client::delete(delete).unwrap().write.bytes(), None);
}

#[test]
fn a_put_without_a_request_id_gets_a_fresh_one() {
    let unnamed = || client::put(v1::PutRequest { request_id: Bytes::new(), ..put() }).unwrap().request;
    assert_ne!(unnamed(), unnamed());
}

#[test]
fn what_cannot_be_used_is_refused_and_named() {
    let field = |request: Wire| client::session(Some(request)).unwrap_err().field;
    assert_eq!(field(Wire::Get(v1::GetRequest { mode: 3, ..Default::default() })), "mode");
    assert_eq!(field(Wire::Put(v1::PutRequest { intent: 4, ..put() })), "intent");
    assert_eq!(field(Wire::Put(v1::PutRequest { intent: -1, ..put() })), "intent");
    for length in [1, 15, 17] {
        assert_eq!(field(Wire::Put(v1::PutRequest { request_id: vec![0; length].into(), ..put() })), "request_id");
    }
    let nameless = v1::PutRequest { request_id: Bytes::new(), is_retry: true, ..put() };
    assert_eq!(field(Wire::Put(nameless)), "request_id");
    for intent in [v1::Intent::AddSibling, v1::Intent::CreateOnly] {
        assert_eq!(field(Wire::Delete(v1::DeleteRequest { intent: intent.into(), ..Default::default() })), "intent");
    }
    assert_eq!(client::session(None).unwrap_err().field, "request");
    let sentence = Failure::from(client::put(v1::PutRequest { intent: 9, ..put() }).unwrap_err()).to_string();
    assert!(sentence.starts_with("intent: 9 is not known to this version; allowed is"), "{sentence}");
}

#[test]
fn a_session_takes_all_three_kinds() {
    let delete = v1::DeleteRequest { key: "k".into(), intent: 3, ..Default::default() };
    assert!(matches!(client::session(Some(Wire::Get(Default::default()))), Ok(Request::Get(_))));
    assert!(matches!(client::session(Some(Wire::Put(put()))), Ok(Request::Put(p)) if !p.write.is_delete()));
    assert!(matches!(client::session(Some(Wire::Delete(delete))), Ok(Request::Put(p)) if p.write.is_delete()));
}

#[test]
fn replies_keep_siblings_contexts_and_counts() {
    let achieved = Achieved {
        primaries: 1,
        fallbacks: 2,
        is_strict: false,
        nodes: [4, 5, 6].map(driftkv_core::id::Incarnation).to_vec(),
    };
    let payload = Payload { request: RequestId(7), value: Some("v".into()), expires_ms: None, kind: Kind::Plain };
    let get = Reply::Get { siblings: vec![payload], context: "c".into(), achieved: achieved.clone(), by: None };
    let read = Get { r: 1, ..client::get(v1::GetRequest { key: "k".into(), ..Default::default() }).unwrap() };
    let quorum = answer::Quorum::of(&Request::Get(read), &ClusterConfig::default(), &Buckets::default());
    let achieved_wire = Some(v1::Achieved { primaries: 1, fallbacks: 2, strict: false, replicas: 3, needed: 1 });
    let sibling = v1::Sibling { value: "v".into(), request_id: request_id_bytes(RequestId(7)), expires_at_ms: 0 };
    assert_eq!(
        answer::reply(get, None, quorum, 7),
        v1::session_reply::Reply::Get(v1::GetReply {
            siblings: vec![sibling],
            context: "c".into(),
            achieved: achieved_wire,
            nodes: vec![4, 5, 6],
            layout_version: 7,
            ..Default::default()
        })
    );
    let put = Reply::Put { context: "d".into(), siblings: 4, achieved, was_applied: true, by: None };
    assert_eq!(
        answer::reply(put, Some(RequestId(9)), quorum, 7),
        v1::session_reply::Reply::Put(v1::PutReply {
            context: "d".into(),
            siblings: 4,
            achieved: achieved_wire,
            nodes: vec![4, 5, 6],
            was_applied: true,
            request_id: request_id_bytes(RequestId(9)),
            layout_version: 7,
            ..Default::default()
        })
    );
}

#[test]
fn a_failed_quorum_keeps_every_number() {
    let failure = Failure::QuorumNotReached { needed: 3, primaries: 1, fallbacks: 1, maybe_applied: true };
    let error = answer::error(&failure);
    assert_eq!(error.code(), ErrorCode::QuorumNotReached);
    assert_eq!((error.needed, error.got, error.primaries, error.fallbacks), (3, 2, 1, 1));
    assert!(error.maybe_applied);
    assert!(answer::error(&Failure::ShuttingDown { maybe_applied: true }).maybe_applied);
}

#[test]
fn the_refusal_of_a_retry_keeps_its_code_and_says_that_the_put_may_be_applied() {
    let failure = Failure::Overloaded { in_flight: 9 };
    let expected = v1::Error { maybe_applied: true, ..answer::error(&failure) };
    assert_eq!(answer::error(&failure.of_retry()), expected);
    assert!(!answer::error(&Failure::RequestIdReused.of_retry()).maybe_applied);
}

#[test]
fn every_failure_has_its_code_and_one_clear_sentence() {
    let table = [
        (
            Failure::DeadlineExceeded { needed: 2, primaries: 1, fallbacks: 0, maybe_applied: false },
            "deadline exceeded: needed 2, got 1 (primaries: 1, fallbacks: 0)",
        ),
        (
            Failure::Overloaded { in_flight: 9 },
            "overloaded: 9 requests are in flight on this node, too many to take another; try again later or another node",
        ),
        (Failure::InvalidArgument("key: empty".to_owned()), "invalid argument: key: empty"),
        (
            Failure::TooLarge { what: "the key".to_owned(), bytes: 9, bytes_max: 8 },
            "too large: the key has 9 bytes; this cluster takes at most 8",
        ),
        (
            Failure::BadContext("damaged".to_owned()),
            "bad context: damaged; read the key again and use the context of that answer",
        ),
        (
            Failure::AlreadyExists { siblings: 2 },
            "already exists: the key already has a live value (2 siblings); create_only refuses",
        ),
        (Failure::NotReady("no layout yet".to_owned()), "not ready: no layout yet"),
        (
            Failure::NotResponsible,
            "not on the preference list: the request was forwarded here, and a request is forwarded once",
        ),
        (Failure::ShuttingDown { maybe_applied: false }, "shutting down: this node is stopping; ask another one"),
        (
            Failure::DiskFull { bytes_free: 5, bytes_reserved: 9 },
            "disk full: the disk has 5 bytes left, and this write needs 9",
        ),
        (
            Failure::DiskFull { bytes_free: 0, bytes_reserved: 0 },
            "disk full: the disks of too many nodes that should keep the value are full",
        ),
        (
            Failure::IndexFull { node: "n0".to_owned(), bytes_max: 9 },
            "index full: n0 has no memory left for new keys (its limit is 9 bytes); delete keys, add nodes, or raise its memory or --index-bytes-max",
        ),
        (
            Failure::RequestIdReused,
            "request id reused: an earlier write with this request id wrote something else; a new write needs a new id",
        ),
        (Failure::Conflict, "conflict: the key has changed since its context was read; read it again"),
    ];
    for (failure, sentence) in table {
        assert_eq!(KvError::from(answer::error(&failure)).to_string(), sentence);
    }
}

#[test]
fn damage_is_a_quorum_that_was_not_reached_and_names_its_command() {
    let error = answer::error(&Failure::Damaged { needed: 2, primaries: 1, fallbacks: 0, maybe_applied: true });
    assert_eq!(
        (error.code(), error.needed, error.got, error.maybe_applied),
        (v1::ErrorCode::QuorumNotReached, 2, 1, true)
    );
    let sentence = KvError::from(error).to_string();
    assert!(sentence.contains("is damaged") && sentence.contains("`driftkv damage`"), "{sentence}");
}

#[test]
fn an_update_and_a_read_of_a_map_name_the_same_key_and_not_that_of_the_value() {
    let change = |what| v1::Change { name: "n".into(), what };
    let update =
        |clear, changes| client::update(v1::UpdateRequest { key: "k".into(), clear, changes, ..Default::default() });
    let add = change(Some(v1::change::What::Add(-2)));
    let put = update(false, vec![add.clone()]).unwrap();
    let expected = Update::Changes(vec![Change { name: "n".into(), edit: Edit::Add(-2) }]);
    assert_eq!(put.write, Write::update(&expected));
    let get = client::get_map(v1::GetRequest { key: "k".into(), ..Default::default() }).unwrap();
    assert_eq!([put.key, get.key], [Key::map("default", "k"), Key::map("default", "k")]);
    assert_eq!(update(true, Vec::new()).unwrap().write, Write::update(&Update::Clear));
    for (clear, wrong) in [(true, add), (false, change(None)), (false, change(Some(v1::change::What::Remove(false))))] {
        assert_eq!(update(clear, vec![wrong]).unwrap_err().field, "changes");
    }
}
