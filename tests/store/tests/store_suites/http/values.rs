//! Values: what a write replaces, repeated writes, the spelling of keys, and listings.

use std::collections::BTreeSet;

use driftkv_harness::cluster::{Shape, eventually};
use serde_json::json;

use super::{JSON, User, context};

driftkv_harness::in_both_modes! {
    a_write_replaces_what_is_there_unless_it_has_a_condition(3),
    a_repeated_write_undoes_no_later_one(3),
    every_key_can_be_addressed_and_is_listed(3),
    a_failure_says_whether_to_try_again(3),
}

async fn a_write_replaces_what_is_there_unless_it_has_a_condition(shape: Shape) {
    let mut user = User::of(shape).await;
    let missing = user.read("keys/k", &[]).await;
    missing.problem(404, "NOT_FOUND");
    assert_eq!((missing.header("etag"), missing.header("retry-after")), (None, None));
    user.send("PUT keys/k", &[context(&missing)], "first").await.is(204);
    for value in [&b"<html>"[..], b"", b"\xff\0"] {
        user.send("PUT keys/k?w=3", &[], value).await.is(204);
        let read = user.read("keys/k", &[]).await.is(200);
        assert_eq!(read.body, value);
        assert_eq!(read.header("content-type"), Some("application/octet-stream"));
        assert_eq!(read.header("x-content-type-options"), Some("nosniff"));
        assert_eq!(read.header("etag").is_some(), user.has_leader);
        for _ in 0..2 {
            let head = user.send("HEAD keys/k?mode=monotonic", &[], "").await.is(200);
            assert_eq!((head.body.len(), context(&head)), (0, context(&read)));
            assert_eq!(head.header("content-length"), Some(value.len().to_string().as_str()));
        }
    }
    let create = [("if-none-match", "*")];
    user.send("PUT keys/k", &create, "new").await.problem(412, "ALREADY_EXISTS");
    let seen = user.read("keys/k", &[]).await;
    user.send("PUT keys/other", &[context(&seen)], "v").await.problem(400, "BAD_CONTEXT");
    user.send("PUT keys/k", &[context(&seen)], "mine").await.is(204);
    user.send("DELETE keys/k", &[], "").await.is(204);
    user.read("keys/k", &[]).await.problem(404, "NOT_FOUND");
    user.send("PUT keys/k?ttl=1h", &create, "new").await.is(204);
    assert!(user.read("keys/k", &[JSON]).await.json()["siblings"][0]["expiresAtMs"].is_u64());
    user.send("PUT keys/k?ttl=1ms", &[], "short").await.is(204);
    eventually("the value has expired", async || (user.read("keys/k", &[]).await.status == 404).then_some(())).await;
}

#[tokio::test]
async fn without_a_leader_concurrent_writes_are_siblings_and_if_match_is_refused() {
    let mut user = User::of(Shape::of(3)).await;
    let missing = user.read("keys/k", &[]).await;
    for value in ["a", "b"] {
        user.send("PUT keys/k", &[context(&missing)], value).await.is(204);
    }
    let both = user.read("keys/k", &[]).await.is(300);
    let (json, tag) = (both.json(), format!("{:?}", context(&both).1));
    let values = json["siblings"].as_array().unwrap().iter().map(|sibling| sibling["value"].as_str().unwrap());
    assert_eq!(values.collect::<BTreeSet<_>>(), ["a", "b"].into());
    assert_eq!(json["context"], context(&both).1);
    for method in ["PUT", "DELETE"] {
        let refusal = user.send(&format!("{method} keys/k"), &[("if-match", &tag)], "").await;
        assert!(refusal.problem(400, "INVALID_ARGUMENT").contains("needs a cluster with a leader"));
    }
    user.send("PUT keys/k", &[context(&missing)], "c").await.is(204);
    user.send("DELETE keys/k", &[context(&both)], "").await.is(204);
    assert_eq!(user.value("keys/k").await, "c", "the delete had not seen it");
    let blind = user.send("DELETE keys/k", &[context(&missing)], "").await;
    assert!(blind.problem(400, "INVALID_ARGUMENT").contains("no Driftkv-Context to delete whatever is there"));
    user.send("PUT keys/k", &[context(&missing)], "d").await.is(204);
    user.send("PUT keys/k", &[], "alone").await.is(204);
    assert_eq!(user.value("keys/k").await, "alone");
}

#[tokio::test]
async fn under_a_leader_if_match_compares_and_sets() {
    let mut user = User::of(Shape::led(3)).await;
    let tag = |answer: &driftkv_harness::http::Answer| answer.header("etag").unwrap().to_owned();
    let first = user.send("PUT keys/k", &[], "same").await.is(204);
    assert_eq!(tag(&user.read("keys/k", &[]).await), tag(&first));
    let second = user.send("PUT keys/k", &[("if-match", &tag(&first))], "same").await.is(204);
    let foreign = user.send("PUT keys/other", &[], "v").await;
    for (method, body) in [("PUT keys/k", "lost"), ("DELETE keys/k", "")] {
        user.send(method, &[("if-match", &tag(&first))], body).await.problem(412, "CONFLICT");
        user.send(method, &[context(&first)], body).await.problem(409, "CONFLICT");
        user.send(method, &[("driftkv-context", "empty")], body).await.problem(400, "BAD_CONTEXT");
        for wrong in [tag(&foreign).as_str(), "\"\"", "\"empty\"", "\"?\""] {
            user.send(method, &[("if-match", wrong)], body).await.problem(412, "BAD_CONTEXT");
        }
        user.send(method, &[("if-match", context(&second).1)], body).await.problem(400, "INVALID_ARGUMENT");
        user.send(method, &[("if-match", &format!("W/{}", tag(&second)))], body).await.is(412);
    }
    assert_eq!(user.value("keys/k").await, "same");
    user.send("DELETE keys/k", &[("if-match", &tag(&second))], "").await.is(204);
    user.send("PUT keys/k", &[("if-match", &tag(&second))], "late").await.problem(412, "CONFLICT");
}

async fn a_repeated_write_undoes_no_later_one(shape: Shape) {
    let mut user = User::of(shape).await;
    let (put, delete) = ([("idempotency-key", "put-1"), JSON], [("idempotency-key", "delete-1"), JSON]);
    assert_eq!(user.send("PUT keys/k", &put, "old").await.is(200).json()["wasApplied"], false);
    user.send("DELETE keys/k", &delete, "").await.is(200);
    user.send("PUT keys/k", &[], "later").await.is(204);
    for _ in 0..3 {
        assert_eq!(user.send("PUT keys/k", &put, "old").await.is(200).json()["wasApplied"], true);
        assert_eq!(user.send("DELETE keys/k", &delete, "").await.is(200).json()["wasApplied"], true);
        user.send("PUT keys/k", &[("idempotency-key", "\"put-1\"")], "old").await.is(204);
        assert_eq!(user.value("keys/k").await, "later");
    }
    let reused = user.send("PUT keys/k", &put, "another").await;
    assert!(reused.problem(422, "REQUEST_ID_REUSED").contains("Idempotency-Key"));
    let create = [("idempotency-key", "put-1"), ("if-none-match", "*")];
    for _ in 0..2 {
        user.send("PUT keys/other", &create, "another").await.is(204);
    }
    assert_eq!(user.value("keys/other").await, "another");
}

async fn every_key_can_be_addressed_and_is_listed(shape: Shape) {
    let mut user = User::of(shape).await;
    let every_byte: Vec<u8> = (0..=255).collect();
    let keys: [(String, &[u8]); 10] = [
        ("a/b".into(), b"a/b"),
        ("a%2F%2fb/".into(), b"a//b/"),
        ("/".into(), b"/"),
        ("..".into(), b".."),
        ("%2E".into(), b"."),
        ("YS8uLi9i?base64=key".into(), b"a/../b"),
        ("a+b%20100%25%3F".into(), b"a+b 100%?"),
        ("caf%C3%A9".into(), "café".as_bytes()),
        ("_w?base64=key".into(), b"\xff"),
        (every_byte.iter().map(|byte| format!("%{byte:02X}")).collect(), &every_byte),
    ];
    for (path, key) in &keys {
        user.send(&format!("PUT keys/{path}"), &[], path.clone()).await.is(204);
        assert_eq!(user.value(&format!("keys/{path}")).await, path);
        let stored = user.cluster.client(0).get("b", key.to_vec(), user.cluster.newest()).await.unwrap();
        assert_eq!(stored.siblings[0].value, path);
    }
    user.send("PUT /v1/buckets/Li4/keys/Li4?base64=both", &[], "dots").await.is(204);
    assert_eq!(user.value("/v1/buckets/%2E./keys/..").await, "dots");
    user.send("PATCH maps/a/b", &[], r#"{"changes": [{"name": "n", "add": 1}]}"#).await.is(200);
    let listed = pages(&mut user, "keys?limit=3").await;
    assert_eq!(listed.len(), keys.len() + 1);
    assert!(listed.contains(&json!({"bucket": "b", "keyBase64": "/w=="})), "{listed:?}");
    let listed = pages(&mut user, "keys?prefix=a%2Fb&values=true").await;
    let value = json!({"bucket": "b", "key": "a/b", "siblings": [{"value": "a/b"}]});
    let map = json!({"bucket": "b", "key": "a/b", "isMap": true, "entries": [{"name": "n", "count": 1}]});
    assert!(listed.len() == 2 && listed.contains(&value) && listed.contains(&map), "{listed:?}");
    assert_eq!(pages(&mut user, "keys?prefix=a%2Bb+1").await.len(), 1);
    assert_eq!(pages(&mut user, "/v1/buckets/Li4/keys?base64=bucket").await, [json!({"bucket": "..", "key": ".."})]);
}

async fn pages(user: &mut User, path: &str) -> Vec<serde_json::Value> {
    let (mut keys, mut token) = (Vec::new(), String::new());
    loop {
        let page = user.send(&format!("GET {path}&pageToken={token}"), &[], "").await.is(200).json();
        let found = page["keys"].as_array().unwrap();
        assert!(found.len() <= 3, "{page}");
        keys.extend(found.clone());
        let Some(next) = page["nextPageToken"].as_str() else { return keys };
        token = next.to_owned();
    }
}

async fn a_failure_says_whether_to_try_again(shape: Shape) {
    let mut user = User::of(shape).await;
    let id = [("idempotency-key", "k-1")];
    user.cluster.nodes[2].kill();
    let written = async || (user.send("PUT keys/k", &id, "one down").await.status == 204).then_some(());
    eventually("two nodes take a write", written).await;
    user.cluster.nodes[1].kill();
    let id = [("idempotency-key", "k-2")];
    for (line, body, is_write) in [("PUT keys/k?", "two down", true), ("GET keys/k?mode=monotonic&", "", false)] {
        let failed = user.send(&format!("{line}timeout=300ms"), &id, body).await;
        assert!([503, 504].contains(&failed.status), "{failed:?}");
        assert_eq!(failed.header("content-type"), Some("application/problem+json"));
        assert_eq!((failed.header("retry-after"), &failed.json()["maybeApplied"]), (Some("1"), &is_write.into()));
    }
    user.cluster.nodes[1..].iter_mut().for_each(|node| node.start());
    user.cluster.all_serve().await;
    let written = async || (user.send("PUT keys/k", &id, "two down").await.status == 204).then_some(());
    eventually("the retry succeeds", written).await;
    let read = async || Some(user.read("keys/k", &[]).await).filter(|read| read.status < 500);
    assert_eq!(eventually("the key can be read", read).await.is(200).body, "two down");
}
