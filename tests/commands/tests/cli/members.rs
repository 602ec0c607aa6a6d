//! Tests `layout add`, `drain`, `remove`, `limit` and `replace` on nodes that were started one by one.

use std::fs;

use driftkv_harness::command::{Outcome, free_base_port, run, wait_for, wait_for_peers};
use tempfile::TempDir;

use crate::node::Node;
use crate::transfer::{records, sorted};

/// The directory and the ports of a cluster. Commands name only its first node.
pub struct Site {
    pub directory: TempDir,
    pub port: u16,
}

impl Site {
    /// A place without nodes.
    pub fn empty() -> Site {
        Site { directory: tempfile::tempdir().unwrap(), port: free_base_port() }
    }

    /// A cluster of `N` nodes with the usual records.
    pub fn start<const N: usize>() -> (Site, [Node; N]) {
        Site::start_with(&[])
    }

    /// The same with more flags for each node.
    pub fn start_with<const N: usize>(flags: &[&str]) -> (Site, [Node; N]) {
        let (site, replicas) = (Site::empty(), N.to_string());
        let nodes = std::array::from_fn(|index| site.node(index as u16, &[flags, &["--replicas", &replicas]].concat()));
        let others: Vec<String> = nodes.iter().skip(1).map(|node| format!(" --endpoint {}", node.client)).collect();
        site.driftkv(&format!("bootstrap{}", others.concat())).ended(0);
        site.wait_for_peers(N - 1);
        fs::write(site.directory.path().join("records"), records()).unwrap();
        site.driftkv("import -f records").ended(0);
        site.wait_for_status("replicas agree in all");
        (site, nodes)
    }

    pub fn node(&self, index: u16, flags: &[&str]) -> Node {
        Node::start(self.directory.path(), &format!("n{index}"), self.port + 10 * index, flags)
    }

    pub fn driftkv(&self, line: &str) -> Outcome {
        let line = format!("{line} --endpoint 127.0.0.1:{}", self.port);
        run(&line.split(' ').collect::<Vec<_>>(), self.directory.path(), b"")
    }

    pub fn wait_for_peers(&self, count: usize) {
        wait_for_peers(count, || self.driftkv("status -o json"));
    }

    fn wait_for_status(&self, part: &str) {
        wait_for(part, || {
            let status = self.driftkv("status");
            if status.text().contains(part) { Ok(()) } else { Err(status.text().to_owned()) }
        });
    }
}

#[test]
fn a_node_joins_drains_leaves_and_joins_again() {
    let (site, _nodes) = Site::start::<3>();
    site.driftkv(&format!("layout add 127.0.0.1:{}", site.port + 32)).ended(4).reports(&["Start the node first"]);
    let (new, unfit) = (site.node(3, &[]), site.node(4, &["--replication-factor", "2"]));
    site.driftkv(&format!("layout add {}", unfit.admin))
        .ended(2)
        .reports(&["n4 cannot join", "--replication-factor 3"]);
    site.driftkv("layout remove n1").ended(1).reports(&["refuses"]);
    site.driftkv("layout remove n1 --lost").ended(2).reports(&["not lost, but serving: n1"]);
    let add = format!("layout add {}", new.admin);
    site.driftkv(&format!("{add} --dry-run")).ended(0).shows(&["12 copies of partitions would move", "32.0 MiB/s"]);
    site.driftkv("layout show").shows(&["layout 1\n"]);
    site.driftkv(&add).ended(0).shows(&["version 2 now", "n3 owns 12 partitions"]);
    site.driftkv(&add).ended(0).shows(&["nothing to change (layout version "]);
    site.driftkv("layout set n3 --capacity 3 --dry-run").ended(0).shows(&["copies of partitions would move"]);

    // At this rate the node cannot leave before the command has stopped.
    site.driftkv("layout limit 1KiB").ended(0);
    let slip =
        site.driftkv("layout remove n1 --timeout 3s").ended(4).reports(&["goes on even if this command is stopped"]);
    let undo = slip.stderr.split('`').nth(1).unwrap().split(' ').skip(1);
    run(&undo.chain(["--no-wait"]).collect::<Vec<_>>(), site.directory.path(), b"").ended(0);
    site.driftkv("layout limit 32MiB").ended(0);
    site.driftkv("layout drain n1 --undo").ended(0).shows(&["nothing to change", "n1 owns 12 partitions"]);

    site.driftkv("layout drain n3").ended(0).shows(&["n3 owns 0 partitions"]);
    site.driftkv("layout show").shows(&["drained"]);
    site.driftkv("layout drain n3 --undo").ended(0).shows(&["n3 owns 12 partitions"]);
    site.driftkv("layout remove n3").ended(0).shows(&["n3 has left, and may be switched off"]);
    let status = site.driftkv(&format!("status --endpoint {}", new.client)).shows(&["retired", "n3 has left"]);
    assert!(!status.text().contains("not reached by n3"), "{}", status.text());
    site.driftkv(&add).ended(0).reports(&["starting it anew"]).shows(&["n3 owns 12 partitions"]);
    let history = site.driftkv("layout history").shows(&["n3: added", "n3: duty own -> drain", "n3: has left"]);
    assert!(!history.text().contains("forgotten"), "{}", history.text());
    assert_eq!(sorted(site.driftkv("export")), records());
}

#[test]
fn moves_show_who_blocks_them_until_it_is_given_up() {
    let (site, [_n0, _n1, _n2, n3]) = Site::start();
    site.driftkv("layout limit 1").ended(1).reports(&["1024"]);
    site.driftkv("layout limit 8MiB/s").ended(0);
    drop(n3);
    site.driftkv("layout remove n3 --no-wait").ended(0);
    site.wait_for_status("blocked by n3");
    for command in ["status", "ring", "layout show"] {
        site.driftkv(command).ended(0).shows(&["leaving, gives 12", "12 copies of partitions left", "8.0 MiB/s"]);
    }
    site.driftkv("layout remove n3 --timeout 1ms").ended(4).reports(&["stopped waiting", "The change goes on"]);
    site.driftkv("backup release 1").ended(1).reports(&["not found at n0, n1, n2, and is not confirmed by n3"]);
    site.driftkv("backup hold").ended(4).reports(&["no answer from n3", "Nothing is held"]);
    site.wait_for_peers(2);
    site.driftkv("layout remove n3 --lost").ended(0);
    assert_eq!(site.driftkv("status -o json").json()["moves"]["isSettled"], true);
    assert_eq!(sorted(site.driftkv("export --node n0")), records());
}

#[test]
fn a_node_that_dies_while_another_one_leaves_is_removed_as_the_refusal_advises() {
    let (site, [_n0, _n1, n2, _n3]) = Site::start();
    site.driftkv("layout limit 8MiB/s").ended(0);
    drop(n2);
    site.driftkv("layout remove n3 --no-wait").ended(0);
    site.wait_for_peers(2);
    let advice = "layout drain n3 --undo --no-wait";
    site.driftkv("layout remove n2 --lost").ended(1).reports(&[advice]);
    site.driftkv(advice).ended(0);
    site.driftkv("layout remove n2 --lost").ended(0);
    assert_eq!(sorted(site.driftkv("export --node n0")), records());
}

#[test]
fn two_lost_nodes_are_replaced_only_if_the_loss_is_accepted() {
    let (site, [_n0, _n1, _n2, n3, n4]) = Site::start();
    // Each node has more than half of the partitions, so these two share one.
    drop((n3, n4));
    site.driftkv("layout replace n3").ended(4).reports(&["no empty node with the name n3", "--start-anew"]);
    let _empty = [3, 4].map(|index| {
        fs::remove_dir_all(site.directory.path().join(format!("n{index}"))).unwrap();
        site.node(index, &[])
    });
    site.wait_for_peers(2);
    site.driftkv("status").shows(&["n3 has lost its data; `driftkv layout replace n3"]);
    site.driftkv("layout add n3").ended(2).reports(&["layout replace n3"]);
    site.driftkv("layout replace n3 n4").ended(1).reports(&["n3 and n4", "--accept-loss"]);
    site.driftkv("layout replace n3 n4 --accept-loss").ended(0).shows(&["n3 owns", "n4 owns"]);
    site.driftkv("layout replace n3").ended(0).reports(&["not replaced"]);
    assert_eq!(sorted(site.driftkv("export")), records());
}
