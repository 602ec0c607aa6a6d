//! The limits that the HTTP API shares with gRPC, and its end when the node stops.

use driftkv_harness::cluster::{Cluster, SOON, Shape, eventually};
use driftkv_harness::http::{Http, Version};
use driftkv_harness::page::Page;
use futures_util::future::select_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{User, one_node};

/// Sends `head` and `body`, and leaves the connection open.
async fn raw(user: &User, head: &str, body: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(user.cluster.nodes[0].client).await.unwrap();
    let head = format!("PUT /v1/buckets/b/keys/k HTTP/1.1\r\nhost: n0\r\nconnection: close\r\n{head}\r\n\r\n");
    stream.write_all(&[head.as_bytes(), body].concat()).await.unwrap();
    stream
}

async fn response(stream: &mut TcpStream) -> String {
    let mut text = String::new();
    timeout(SOON, stream.read_to_string(&mut text)).await.unwrap().unwrap();
    text
}

#[tokio::test]
async fn half_sent_bodies_are_crowded_out_and_never_stored() {
    let mut user = User::of(one_node()).await;
    let mut stalled = Vec::new();
    for _ in 0..17 {
        stalled.push(raw(&user, "content-length: 5000000", &vec![0; 4 << 20]).await);
    }
    let (first, ..) = select_all(stalled.iter_mut().map(|stream| Box::pin(response(stream)))).await;
    assert!(first.starts_with("HTTP/1.1 503") && first.contains("too many requests are half sent"), "{first}");
    let mut broken = raw(&user, "content-length: 10", b"half").await;
    broken.shutdown().await.unwrap();
    response(&mut broken).await;
    user.read("keys/k", &[]).await.problem(404, "NOT_FOUND");

    let chunked = |bytes: usize| [format!("{bytes:x}\r\n").as_bytes(), &vec![b'v'; bytes], b"\r\n0\r\n\r\n"].concat();
    for (bytes, status) in [(1 << 20, "HTTP/1.1 204"), (7 << 20, "HTTP/1.1 413")] {
        let answer = response(&mut raw(&user, "transfer-encoding: chunked", &chunked(bytes)).await).await;
        assert!(answer.starts_with(status), "{answer}");
    }
    assert_eq!(user.value("keys/k").await.len(), 1 << 20);
    let long = response(&mut raw(&user, &format!("cookie: {}", "c".repeat(200_000)), b"").await).await;
    assert!(long.starts_with("HTTP/1.1 431"), "{long}");
    assert_eq!(Page::fetch(&user.cluster, 0).await.sum("driftkv_operations_total", &["\"put\"", "\"ok\""]), 1.0);
}

#[tokio::test]
async fn a_connection_that_reads_no_replies_is_refused_more_until_it_drops_them() {
    let mut user = User::of(one_node().with("--value-bytes-max", "8MiB")).await;
    user.send("PUT keys/k", &[], vec![b'v'; 8 << 20]).await.is(204);
    let mut http = Http::open(user.cluster.nodes[0].client, Version::HTTP_2).await;
    let mut get = async || http.begin("GET /v1/buckets/b/keys/k", &[], Default::default()).await.unwrap();
    let mut unread = Vec::new();
    for _ in 0..5 {
        unread.push(get().await);
    }
    assert_eq!((unread[0].status().as_u16(), unread[4].status().as_u16()), (200, 503));
    assert_eq!(user.value("keys/k").await.len(), 8 << 20, "another connection is served");
    drop(unread);
    eventually("the connection is served again", async || (get().await.status() == 200).then_some(())).await;
}

#[tokio::test]
async fn a_full_port_closes_half_sent_heads_and_then_says_that_it_has_no_room() {
    let cluster = Cluster::start(Shape { files_max: Some(256), ..one_node() }).await;
    let (address, mut open) = (cluster.nodes[0].client, Vec::new());
    let mut slow = TcpStream::connect(address).await.unwrap();
    slow.write_all(b"GET /v1").await.unwrap();
    // A quarter of the files are for clients.
    for _ in 0..64 {
        let mut http = Http::open(address, Version::HTTP_11).await;
        http.send("HEAD /v1/openapi.json", &[], "").await.is(200);
        open.push(http);
    }
    assert!(matches!(timeout(SOON, slow.read(&mut [0])).await.unwrap(), Ok(0) | Err(_)));
    let refusal = eventually("a client hears why it is refused", async || {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"GET /v1/openapi.json HTTP/1.0\r\n\r\n").await.unwrap();
        let mut bytes = Vec::new();
        stream.read_to_end(&mut bytes).await.ok()?;
        String::from_utf8(bytes).ok().filter(|text| text.starts_with("HTTP/1.1 503"))
    });
    assert!(refusal.await.contains("no room: 64 connections are open"));
}

#[tokio::test]
async fn a_node_that_stops_answers_the_request_that_it_has() {
    let mut user = User::of(Shape::led(3)).await;
    let mut idle = Http::open(user.cluster.nodes[0].client, Version::HTTP_11).await;
    idle.send("PUT /v1/buckets/b/keys/k", &[], "v").await.is(204);
    user.cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    let mut waiting = TcpStream::connect(user.cluster.nodes[0].client).await.unwrap();
    let head =
        "PUT /v1/buckets/b/keys/k?timeout=1s HTTP/1.1\r\nhost: n0\r\ncontent-length: 1\r\nexpect: 100-continue\r\n\r\n";
    waiting.write_all(head.as_bytes()).await.unwrap();
    let mut go_on = [0; 25];
    waiting.read_exact(&mut go_on).await.unwrap();
    assert_eq!(&go_on, b"HTTP/1.1 100 Continue\r\n\r\n");
    waiting.write_all(b"w").await.unwrap();
    assert!(user.cluster.nodes[0].stop().success());
    let answer = response(&mut waiting).await;
    assert!(answer.starts_with("HTTP/1.1 50") && answer.contains("retry-after: 1"), "{answer}");
}
