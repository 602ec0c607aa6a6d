//! Secured clusters as real processes: who may call what, changes under load, and folders that go wrong.

mod abuse;
pub mod calls;
mod changes;
mod flood;
mod folders;
mod matrix;
mod pubsub;
mod quotas;
pub mod redis;
mod retries;
mod routes;
mod watches;

use driftkv_harness::cluster::{NodeProcess, Shape, eventually};
use driftkv_operator::spec::{SecurityMode, SecuritySpec, UserSpec};
use driftkv_proto::v1::SecurityStatus;

const DAY: u64 = 86_400;

fn user(name: &str, read: &[&str], write: &[&str]) -> UserSpec {
    let owned = |patterns: &[&str]| patterns.iter().map(ToString::to_string).collect();
    UserSpec {
        name: name.to_owned(),
        read: owned(read),
        write: owned(write),
        tokens: vec![1],
        max_keys: None,
        max_bytes: None,
    }
}

/// The user `shop` writes the bucket `carts`.
fn spec(mode: SecurityMode) -> SecuritySpec {
    SecuritySpec { mode, users: vec![user("shop", &[], &["carts"])], ..SecuritySpec::default() }
}

fn one_node() -> Shape {
    Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1")
}

async fn reported(node: &NodeProcess, what: &str, holds: impl Fn(&SecurityStatus) -> bool) -> SecurityStatus {
    eventually(what, async || node.status().await?.security.filter(&holds)).await
}
