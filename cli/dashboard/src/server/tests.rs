use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{BODY_BYTES_MAX, Dashboard};
use crate::picture::scene::{Nowhere, settings};

const PATIENCE: Duration = Duration::from_secs(60);

struct Server {
    dashboard: Dashboard,
    host: String,
    secret: String,
}

struct Reply {
    status: u16,
    head: String,
    body: String,
}

impl Server {
    async fn start() -> Server {
        let dashboard = Dashboard::start(settings(), Arc::new(Nowhere::default())).await.unwrap();
        let (host, secret) = dashboard.url().strip_prefix("http://").unwrap().split_once("/#").unwrap();
        Server { host: host.to_owned(), secret: secret.to_owned(), dashboard }
    }

    /// Sends a request with these lines in its head. `$host` and `$secret` stand for the right ones.
    async fn send(&self, lines: &[&str], body: &str) -> Reply {
        let head = lines.join("\r\n").replace("$host", &self.host).replace("$secret", &self.secret);
        let length =
            if head.contains("Content-Length") { String::new() } else { format!("Content-Length: {}\r\n", body.len()) };
        let mut stream = TcpStream::connect(&self.host).await.unwrap();
        stream.write_all(format!("{head}\r\n{length}Connection: close\r\n\r\n{body}").as_bytes()).await.unwrap();
        let mut text = String::new();
        timeout(PATIENCE, stream.read_to_string(&mut text)).await.unwrap().unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        Reply { status: head[9..12].parse().unwrap(), head: head.to_owned(), body: body.to_owned() }
    }

    async fn call(&self, name: &str, body: &str) -> Value {
        let line = format!("POST /api/{name} HTTP/1.1");
        let reply = self.send(&[&line, "Host: $host", "Origin: http://$host", "Driftkv-Secret: $secret"], body).await;
        assert_eq!(reply.status, 200, "{name}: {}", reply.body);
        serde_json::from_str(&reply.body).unwrap()
    }
}

/// The names of the calls that the page knows.
fn calls() -> Vec<&'static str> {
    let declared = include_str!("../../page/api.d.ts").lines().filter_map(|line| line.trim().split_once(": { takes"));
    let names: Vec<&str> = declared.map(|(name, _)| name).collect();
    assert!(names.contains(&"snapshot"));
    names
}

#[tokio::test]
async fn each_start_has_another_secret_and_listens_on_loopback() {
    let (one, other) = (Server::start().await, Server::start().await);
    assert!(one.dashboard.url().starts_with("http://127.0.0.1:"));
    assert_eq!(one.secret.len(), 32);
    assert_ne!(one.secret, other.secret);
}

#[tokio::test]
async fn no_call_is_answered_without_the_secret() {
    let server = Server::start().await;
    let (wrong, short) =
        (format!("Driftkv-Secret: {}", "0".repeat(32)), format!("Driftkv-Secret: {}", &server.secret[..31]));
    for name in calls() {
        let line = format!("POST /api/{name}?secret=$secret HTTP/1.1");
        for shown in [&wrong, &short, "Driftkv-Secret: $secret0", "Driftkv-Secret:", "Cookie: driftkv-secret=$secret"] {
            let reply = server.send(&[&line, "Host: $host", shown], "{}").await;
            assert_eq!(reply.status, 403, "{name} with {shown}");
            assert!(!reply.body.contains(&server.secret));
        }
        assert_eq!(server.call(name, "[").await["problem"]["code"], "INVALID_ARGUMENT", "{name} is served");
    }
}

#[tokio::test]
async fn another_host_or_origin_gets_nothing_even_with_the_secret() {
    let server = Server::start().await;
    let by_name = format!("Host: {}", server.host.replace("127.0.0.1", "localhost"));
    let heads: [&[&str]; 8] = [
        &[],
        &[&by_name],
        &["Host: 127.0.0.1"],
        &["Host: $host", "Host: other.test"],
        &["Host: $host", "Origin: null"],
        &["Host: $host", "Origin: https://$host"],
        &["Host: $host", "Origin: http://$host.other.test"],
        &["Host: $host", "Origin: http://$host", "Origin: http://other.test"],
    ];
    for head in heads {
        for line in ["POST /api/snapshot HTTP/1.1", "GET / HTTP/1.1", "OPTIONS /api/snapshot HTTP/1.1"] {
            let reply = server.send(&[&[line, "Driftkv-Secret: $secret"], head].concat(), "{}").await;
            assert_eq!(reply.status, 403, "{line} with {head:?}");
        }
    }
}

#[tokio::test]
async fn only_listed_calls_and_files_are_served_and_every_reply_is_protected() {
    let server = Server::start().await;
    for (line, status) in [
        ("GET /", 200),
        ("POST /api/snapshot", 200),
        ("GET /api/snapshot", 405),
        ("OPTIONS /api/snapshot", 405),
        ("POST /", 405),
        ("POST /api/bootstrap", 404),
        ("GET /api.d.ts", 404),
        ("GET /../page/index.html", 404),
    ] {
        let reply = server.send(&[&format!("{line} HTTP/1.1"), "Host: $host", "Driftkv-Secret: $secret"], "{}").await;
        assert_eq!(reply.status, status, "{line}");
        assert!(reply.head.contains("content-security-policy: default-src 'self'; frame-ancestors 'none'"), "{line}");
        assert!(reply.head.contains("x-content-type-options: nosniff") && !reply.head.contains("access-control"));
        assert!(!reply.body.contains(&server.secret));
    }
}

#[tokio::test]
async fn a_large_body_is_refused_before_it_is_sent() {
    let (server, length) = (Server::start().await, format!("Content-Length: {}", BODY_BYTES_MAX + 1));
    let head = ["POST /api/request HTTP/1.1", "Host: $host", "Driftkv-Secret: $secret", &length];
    assert_eq!(server.send(&head, "").await.status, 413);
}

#[tokio::test]
async fn a_cluster_that_cannot_be_found_is_reported_with_the_advice_of_the_program() {
    let server = Server::start().await;
    assert_eq!(server.call("place", r#"{"key": "k"}"#).await["problem"]["code"], "NO_LAYOUT");
    let snapshot = server.call("snapshot", "{}").await;
    assert_eq!(snapshot["ok"]["sentence"]["text"], "The nodes cannot be found: no pod runs.");
    assert_eq!(snapshot["ok"]["sentence"]["advice"], "Wake it.");
}
