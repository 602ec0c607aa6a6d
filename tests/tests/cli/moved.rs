//! Tests `bootstrap` with nodes that came back at other addresses.

use crate::harness::{Outcome, driftkv, free_base_port};
use crate::node::Node;

fn bootstrap(nodes: &[&str], timeout: &str) -> Outcome {
    driftkv(&["bootstrap", "--timeout", timeout, "--endpoint", &nodes.join(",")])
}

#[test]
fn a_node_that_has_moved_is_taken_back_although_another_one_is_away() {
    let (directory, port) = (tempfile::tempdir().unwrap(), free_base_port());
    let start = |name: &str, offset: u16| Node::start(directory.path(), name, port + offset, &[]);
    let (n0, n1, n2) = (start("n0", 0), start("n1", 10), start("n2", 20));
    let away = n1.client.clone();
    bootstrap(&[&n0.client, &away, &n2.client], "60s").ended(0);
    driftkv(&["put", "k", "kept", "--endpoint", &n0.client]).ended(0);
    drop((n1, n2));

    let n2 = start("n2", 30);
    let outcome = bootstrap(&[&n0.client, &away, &n2.client], "5s").ended(4);
    let admin = format!("127.0.0.1:{}: waited 5 s in vain", port + 12);
    outcome.told(&[&admin, "The others know each other and serve"]);
    assert_eq!(driftkv(&["get", "k", "--endpoint", &n2.client]).ended(0).text(), "kept");

    let n1 = start("n1", 10);
    let outcome = bootstrap(&[&n0.client, &n1.client, &n2.client], "60s").ended(0);
    assert!(outcome.text().contains("the new places of 1 node"), "{}", outcome.text());
    let status = driftkv(&["status", "--endpoint", &n0.client]).ended(0);
    assert!(status.text().contains("layout 2"), "{}", status.text());
}
