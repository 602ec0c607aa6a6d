//! Follows what the programs advise when a node is a copy or has moved, and sees that it helps.

use std::fs;

use driftkv_harness::command::{Outcome, copy, driftkv, wait_for};

use crate::joining::refusal_to_start;
use crate::members::Site;
use crate::node::Node;
use crate::transfer::{records, sorted};

const ALONE: [&str; 6] = ["--replication-factor", "1", "--read-quorum", "1", "--write-quorum", "1"];

fn at(node: &Node, line: &str) -> Outcome {
    driftkv(&line.split(' ').chain(["--endpoint", &node.client]).collect::<Vec<_>>())
}

#[test]
fn the_copy_of_a_single_node_grows_only_after_it_is_restored_or_has_moved() {
    let (site, [n0]) = Site::start_with(&ALONE);
    drop(n0);
    let copies = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    copies.iter().for_each(|to| copy(&site.directory.path().join("n0"), &to.path().join("n0")));
    let start_copy = |index: usize, flags: &[&str]| {
        Node::start(copies[index].path(), "n0", site.port + 30, &[&ALONE[..], &["--replicas", "1"], flags].concat())
    };
    let (n0, n1, twin) = (site.node(0, &ALONE), site.node(1, &ALONE), start_copy(0, &[]));
    let add = format!("layout add {}", n1.admin);
    at(&twin, &add).ended(1).reports(&["nothing was changed", "n0 is a copy of the member", "--restore NAME"]);
    drop(twin);
    let twin = start_copy(0, &["--restore", "drill"]);
    at(&twin, "restore --accept-loss").ended(0);
    at(&twin, &add).ended(0).shows(&["n1 owns"]);
    site.driftkv("layout show").ended(0).shows(&["layout 1\n"]);
    assert_eq!(sorted(site.driftkv("export")), records());
    drop((n0, n1, twin));

    let (heir, n2) = (start_copy(1, &[]), site.node(2, &ALONE));
    let add = format!("layout add {}", n2.admin);
    at(&heir, &add).ended(1).reports(&["nothing was changed", "If it has moved, run `driftkv bootstrap`"]);
    at(&heir, "bootstrap").ended(0);
    at(&heir, &add).ended(0).shows(&["n2 owns"]);
    assert_eq!(sorted(at(&n2, "export")), records());
}

#[test]
fn the_original_of_a_copy_that_halts_can_be_started() {
    let (site, [n0, _n1, _n2]) = Site::start();
    let path = |name: &str| site.directory.path().join(name);
    let put_on_all = |key: &str| {
        wait_for("a put on all three nodes", || {
            let put = site.driftkv(&format!("put {key} v -w 3"));
            if put.code == 0 { Ok(()) } else { Err(put.stderr) }
        });
    };
    drop(n0);
    copy(&path("n0"), &path("old"));
    let n0 = site.node(0, &[]);
    put_on_all("newer");
    drop(n0);

    fs::rename(path("n0"), path("original")).unwrap();
    fs::rename(path("old"), path("n0")).unwrap();
    let said = refusal_to_start(&site, "--name n0 --partitions 16", 3);
    assert!(said.contains("its original is intact, start that"), "{said}");
    fs::rename(path("n0"), path("old")).unwrap();
    fs::rename(path("original"), path("n0")).unwrap();
    let _n0 = site.node(0, &[]);
    put_on_all("again");
    assert_eq!(site.driftkv("get newer -r 3").ended(0).text(), "v");
    site.driftkv("layout replace n0").ended(0).reports(&["so it is not replaced"]);
}

#[test]
fn a_majority_that_a_wrong_address_has_cost_returns_with_the_advised_bootstrap() {
    let pair = ["--replication-factor", "2"];
    let (site, [_n0, n1]) = Site::start_with(&pair);
    drop(n1);
    let n1 = Node::start(site.directory.path(), "n1", site.port + 30, &[&pair[..], &["--replicas", "2"]].concat());
    site.wait_for_peers(0);
    let refused = site.driftkv("layout limit 8MiB/s");
    assert_ne!(refused.code, 0);
    refused.reports(&["These do not serve: n1", "run `driftkv bootstrap` with all nodes"]);
    site.driftkv(&format!("bootstrap --endpoint {}", n1.client)).ended(0);
    site.driftkv("layout limit 4MiB/s").ended(0);
    assert_eq!(sorted(at(&n1, "export")), records());
}
