//! Watches over HTTP, and the parameter that chooses the form of an answer.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use driftkv_harness::cluster::{Shape, eventually};
use driftkv_harness::http::{Answer, Http, VERSIONS};
use driftkv_harness::page::Page;
use tokio::task::JoinHandle;

use super::{JSON, User, context, one_node};

driftkv_harness::in_both_modes!(a_get_waits_until_its_key_shows_something_else(3));

fn bookmark(answer: &Answer) -> String {
    answer.header("driftkv-bookmark").unwrap().to_owned()
}

fn begin(address: SocketAddr, version: usize, path: &str, since: String) -> JoinHandle<Answer> {
    let line = format!("GET /v1/buckets/b/{path}");
    tokio::spawn(async move {
        Http::open(address, VERSIONS[version]).await.send(&line, &[("driftkv-since", &since)], "").await
    })
}

async fn holds(user: &User, node: usize, count: u32) {
    let is_so = async || Page::fetch(&user.cluster, node).await.sum("driftkv_watches", &[]) == f64::from(count);
    eventually(&format!("the node holds {count} watches"), async || is_so().await.then_some(())).await;
}

async fn a_get_waits_until_its_key_shows_something_else(shape: Shape) {
    let mut user = User::of(shape).await;
    let missing = user.read("keys/k?wait=1s", &[("driftkv-since", "")]).await.is(404);
    let empty = user.read("maps/k?wait=1s", &[]).await.is(200);
    let began = Instant::now();
    let unchanged = user.read("keys/k?wait=300ms", &[("driftkv-since", &bookmark(&missing))]).await.is(304);
    assert!(began.elapsed() >= Duration::from_millis(290) && unchanged.body.is_empty());

    let address = user.cluster.nodes[2].client;
    let value = begin(address, 0, "keys/k?wait=20s", bookmark(&unchanged));
    let map = begin(address, 1, "maps/k", bookmark(&empty));
    holds(&user, 2, 2).await;
    user.send("PUT keys/k", &[], "one").await.is(204);
    assert_eq!(value.await.unwrap().is(200).body, "one");
    holds(&user, 2, 1).await;
    user.send("PATCH maps/k", &[], r#"{"changes": [{"name": "n", "add": 2}]}"#).await.is(200);
    assert_eq!(map.await.unwrap().is(200).json()["entries"][0]["count"], 2);

    let read = user.read("keys/k", &[]).await;
    let deleted = begin(address, 1, "keys/k?wait=20s&mode=monotonic", context(&read).1.to_owned());
    holds(&user, 2, 1).await;
    user.send("DELETE keys/k", &[], "").await.is(204);
    let since = bookmark(&deleted.await.unwrap().is(404));

    let (cancelled, stopped) = (begin(address, 1, "keys/k", since.clone()), begin(address, 0, "keys/k?wait=5m", since));
    holds(&user, 2, 2).await;
    cancelled.abort();
    holds(&user, 2, 1).await;
    let page = Page::fetch(&user.cluster, 2).await;
    assert_eq!(page.sum("driftkv_watches_ended_total", &["\"cancelled\""]), 1.0);
    assert!(user.cluster.nodes[2].stop().success());
    let stopped = stopped.await.unwrap();
    assert!(stopped.problem(503, "SHUTTING_DOWN").contains("another") && stopped.header("retry-after").is_some());
}

#[tokio::test]
async fn a_wrong_watch_is_refused_with_its_reason() {
    let mut user = User::of(one_node()).await;
    let other = bookmark(&user.send("GET keys/other?wait=1s", &[], "").await);
    for (query, header, code, reason) in [
        ("wait=0s", ("accept", "*/*"), "INVALID_ARGUMENT", "wait: it is `0s`"),
        ("wait=30", ("accept", "*/*"), "INVALID_ARGUMENT", "such as 500ms"),
        ("wait=1s", ("if-none-match", "*"), "INVALID_ARGUMENT", "Driftkv-Since"),
        ("wait=1s&r=9", ("accept", "*/*"), "INVALID_ARGUMENT", "9"),
        ("wait=1s", ("driftkv-since", "no bookmark"), "BAD_CONTEXT", "Driftkv-Bookmark"),
        ("wait=1s", ("driftkv-since", &other), "BAD_CONTEXT", "another cluster, bucket or key"),
    ] {
        let detail = user.send(&format!("GET keys/k?{query}"), &[header], "").await.problem(400, code);
        assert!(detail.contains(reason), "{query} {header:?}: {detail}");
    }
}

#[tokio::test]
async fn the_parameter_format_beats_what_libraries_accept_by_default() {
    let mut user = User::of(one_node()).await;
    let (axios, spring) =
        ("application/json, text/plain, */*", "application/octet-stream, application/json, application/*+json, */*");
    for accepted in [axios, spring] {
        let accept = [("accept", accepted)];
        user.send("PUT keys/k?format=raw", &accept, "bytes").await.is(204);
        assert_eq!(user.send("GET keys/k", &accept, "").await.json()["siblings"][0]["value"], "bytes");
        assert_eq!(user.send("GET keys/k?format=raw", &accept, "").await.is(200).body, "bytes");
        user.send("GET keys/none?format=raw", &accept, "").await.problem(404, "NOT_FOUND");
        assert!(user.send("GET maps/k?format=raw", &accept, "").await.is(200).json()["entries"].is_array());
    }
    let (chosen, accepted) =
        (user.send("GET keys/k?format=json", &[], "").await, user.send("GET keys/k", &[JSON], "").await);
    assert_eq!(chosen.json(), accepted.json());
    assert!(user.send("GET keys/k?format=xml", &[], "").await.problem(400, "INVALID_ARGUMENT").contains("json or raw"));
}
