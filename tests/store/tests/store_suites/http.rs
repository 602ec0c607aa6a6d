//! The HTTP API of real nodes, as its users meet it. Who may call it is in `secured`.

mod hosts;
mod limits;
mod maps;
mod mistakes;
mod proxy;
mod redis;
mod standards;
mod tools;
mod values;
mod watches;

use bytes::Bytes;
use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_harness::http::{Answer, Http, VERSIONS};

const JSON: (&str, &str) = ("accept", "application/json");

/// Sends requests to the bucket `b`. Each goes to another node or speaks another version than the last.
struct User {
    cluster: Cluster,
    has_leader: bool,
    sent: usize,
}

impl User {
    async fn of(shape: Shape) -> User {
        let has_leader = shape.mode != driftkv_proto::v1::Mode::Leaderless;
        let cluster = Cluster::start(shape).await;
        cluster.all_reach_each_other().await;
        User { cluster, has_leader, sent: 0 }
    }

    /// `line` is such as `PUT keys/k`.
    async fn send(&mut self, line: &str, headers: &[(&str, &str)], body: impl Into<Bytes>) -> Answer {
        self.sent += 1;
        let nodes: Vec<_> = self.cluster.nodes.iter().filter(|node| node.is_running()).collect();
        let line = if line.contains(" /") { line.to_owned() } else { line.replacen(' ', " /v1/buckets/b/", 1) };
        let mut http = Http::open(nodes[self.sent % nodes.len()].client, VERSIONS[self.sent % 2]).await;
        http.send(&line, headers, body).await
    }

    /// Reads all that was acknowledged.
    async fn read(&mut self, path: &str, headers: &[(&str, &str)]) -> Answer {
        let sign = if path.contains('?') { '&' } else { '?' };
        self.send(&format!("GET {path}{sign}mode=monotonic&timeout=20s"), headers, "").await
    }

    async fn value(&mut self, path: &str) -> Bytes {
        self.read(path, &[]).await.is(200).body
    }
}

fn one_node() -> Shape {
    Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1")
}

fn context(answer: &Answer) -> (&'static str, &str) {
    ("driftkv-context", answer.header("driftkv-context").unwrap())
}
