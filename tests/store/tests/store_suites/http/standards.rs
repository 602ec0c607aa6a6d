//! What RFC 9110, 9112 and 9113 demand: conditions, codings, expectations, and requests that break off.

use driftkv_harness::cluster::{SOON, Shape};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{User, one_node};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;

/// One PUT of `keys/k` over HTTP/2, frame by frame. No library sends half of a request.
struct Upload(TcpStream);

impl Upload {
    async fn begin(user: &User, more: &[(&str, &str)]) -> Upload {
        let mut upload = Upload(TcpStream::connect(user.cluster.nodes[0].client).await.unwrap());
        upload.0.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
        upload.send(SETTINGS, 0, b"").await;
        let head =
            [(":method", "PUT"), (":scheme", "http"), (":authority", "localhost"), (":path", "/v1/buckets/b/keys/k")];
        let literal = |(name, value): &(&str, &str)| {
            [&[0, name.len() as u8], name.as_bytes(), &[value.len() as u8], value.as_bytes()].concat()
        };
        upload.send(HEADERS, 4, &Vec::from_iter(head.iter().chain(more).flat_map(literal))).await;
        upload
    }

    async fn send(&mut self, kind: u8, flags: u8, body: &[u8]) {
        let stream = u8::from(kind != SETTINGS && kind != PING);
        self.0.write_all(&[&[0, 0, body.len() as u8, kind, flags, 0, 0, 0, stream], body].concat()).await.unwrap();
    }

    /// The body of the next frame of this kind.
    async fn receive(&mut self, kind: u8) -> String {
        loop {
            let mut head = [0; 9];
            timeout(SOON, self.0.read_exact(&mut head)).await.unwrap().unwrap();
            let mut body = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
            self.0.read_exact(&mut body).await.unwrap();
            assert_ne!(head[3], RESET);
            if head[3] == kind {
                return String::from_utf8_lossy(&body).into_owned();
            }
        }
    }

    /// Returns when the node has taken all that was sent.
    async fn flush(&mut self) {
        self.send(PING, 0, &[0; 8]).await;
        self.receive(PING).await;
    }
}

/// Sends a PUT over HTTP/1.1 that goes on with `rest`, closes the sending side, and returns the answer.
async fn half_closed(user: &User, rest: &str) -> String {
    let (mut stream, mut answer) = (TcpStream::connect(user.cluster.nodes[0].client).await.unwrap(), String::new());
    stream
        .write_all(format!("PUT /v1/buckets/b/keys/k HTTP/1.1\r\nHost: localhost\r\n{rest}").as_bytes())
        .await
        .unwrap();
    stream.shutdown().await.unwrap();
    timeout(SOON, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
    answer
}

#[tokio::test]
async fn only_a_whole_body_in_a_known_coding_is_stored() {
    let mut user = User::of(one_node()).await;
    for (rest, status) in [
        ("Transfer-Encoding: Chunked\r\n\r\n4\r\ngood\r\n0\r\n\r\n", "204"),
        ("Content-Encoding: Identity\r\nContent-Length: 4\r\n\r\ngood", "204"),
        ("Content-Length: 9\r\n\r\nhalf", "400"),
        ("Transfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n", "400"),
        ("Transfer-Encoding: gzip, chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n", "501"),
        ("Transfer-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n", "501"),
    ] {
        assert_eq!(half_closed(&user, rest).await.split(' ').nth(1), Some(status), "{rest}");
    }
    for (length, part) in [(&[("content-length", "9")][..], "half"), (&[], "half"), (&[], "")] {
        let mut upload = Upload::begin(&user, length).await;
        upload.send(DATA, 0, part.as_bytes()).await;
        upload.flush().await;
        // The code 0 is NO_ERROR.
        upload.send(RESET, 0, &[0; 4]).await;
        upload.flush().await;
        user.send("PUT keys/later", &[], "").await.is(204);
        assert_eq!(user.value("keys/k").await, "good");
    }
}

#[tokio::test]
async fn an_expectation_over_http2_is_refused_only_if_its_client_waits() {
    let (mut user, expect) = (User::of(one_node()).await, [("expect", "100-Continue")]);
    assert!(Upload::begin(&user, &expect).await.receive(DATA).await.contains("\"status\": 417"));
    for _version in 0..2 {
        user.send("PUT keys/k", &expect, "sent at once").await.is(204);
    }
}

#[tokio::test]
async fn an_upload_that_is_refused_early_is_not_reset_before_its_client_can_end_it() {
    let user = User::of(one_node()).await;
    let mut upload = Upload::begin(&user, &[("origin", "null")]).await;
    assert!(upload.receive(DATA).await.contains("FOREIGN_ORIGIN"));
    upload.send(DATA, 1, b"late").await;
    upload.flush().await;
}

#[tokio::test]
async fn a_foreign_page_learns_nothing_without_an_origin_either() {
    let mut user = User::of(one_node()).await;
    for site in ["cross-site", "same-site"] {
        user.read("keys/k", &[("sec-fetch-site", site)]).await.problem(403, "FOREIGN_ORIGIN");
    }
    let typed = user.read("keys/k", &[("sec-fetch-site", "none")]).await.is(404);
    assert_eq!(typed.header("cross-origin-resource-policy"), Some("same-origin"));
}

#[tokio::test]
async fn conditions_take_stars_lists_and_weak_tags() {
    let mut user = User::of(Shape::led(3)).await;
    user.read("keys/k", &[("if-match", "*")]).await.is(404);
    user.send("PUT keys/k", &[("if-match", "*")], "0").await.is(412);
    let old = user.send("PUT keys/k", &[], "1").await.is(204).header("etag").unwrap().to_owned();
    // The statuses are those of a GET and of a PUT.
    for (header, tags, statuses) in [
        ("if-match", "*", [200, 204]),
        ("if-match", "\"other\", OLD, NOW", [200, 204]),
        ("if-match", "OLD, W/NOW", [412, 412]),
        ("if-none-match", "OLD, W/NOW", [304, 412]),
        ("if-none-match", "*", [304, 412]),
        ("if-none-match", "OLD", [200, 204]),
    ] {
        let now = user.read("keys/k", &[]).await.header("etag").unwrap().to_owned();
        let tags = Vec::from_iter(tags.split("NOW").map(|part| part.replace("OLD", &old))).join(&now);
        let read = user.read("keys/k", &[(header, &tags)]).await;
        let written = user.send("PUT keys/k", &[(header, &tags)], "2").await;
        assert_eq!([read.status, written.status], statuses, "{header}: {tags}");
        assert!(read.status != 304 || read.header("content-length").is_none());
        assert!(written.status != 204 || written.header("content-length").is_none());
        assert!(read.status == 412 || [read.header("vary"), read.header("etag")] == [Some("Accept"), Some(&now)]);
    }
    user.send("DELETE keys/k", &[("if-match", "*")], "").await.is(204);
}
