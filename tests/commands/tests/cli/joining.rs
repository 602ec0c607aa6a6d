//! Tests what keeps slips from harming a cluster whose members change: wrong settings, wrong addresses and dead
//! nodes. Where a refusal advises a command, that command is run.

use std::io::Read;
use std::process::{Command, Stdio};

use driftkv_harness::binaries::program;
use driftkv_harness::command::{Outcome, copy, run, signal, wait_for};
use rustix::process::Signal;

use crate::members::Site;
use crate::node::Node;
use crate::transfer::{records, sorted};

/// Runs the command in `text` that begins with `words`, with `address` in place of `HOST:PORT`.
fn follow(site: &Site, text: &str, words: &str, address: &str) -> Outcome {
    let start = text.find(&format!("driftkv {words}")).unwrap_or_else(|| panic!("`{words}` is not in: {text}"));
    let line = text[start..].split(['`', '\n']).next().unwrap().replace("HOST:PORT", address);
    run(&line.split(' ').skip(1).collect::<Vec<_>>(), site.directory.path(), b"")
}

fn address(site: &Site, offset: u16) -> String {
    format!("127.0.0.1:{}", site.port + offset)
}

/// What a node says that must not start on the directory of n0, and ends with `code`.
pub fn refusal_to_start(site: &Site, flags: &str, code: i32) -> String {
    let mut command = Command::new(program("driftkv-node"));
    command.args(flags.split(' ')).arg("--data").arg(site.directory.path().join("n0"));
    for (offset, use_of) in (0..).zip(["client", "peer", "admin", "metrics"]) {
        command.args([format!("--listen-{use_of}"), address(site, offset)]);
    }
    let mut node = Node::of(command.stderr(Stdio::piped()).spawn().unwrap(), site.port);
    let end = wait_for("the end of the node", || node.process.try_wait().unwrap().ok_or("it runs".to_owned()));
    assert_eq!(end.code(), Some(code));
    let mut said = String::new();
    node.process.stderr.take().unwrap().read_to_string(&mut said).unwrap();
    said
}

#[test]
fn a_single_node_refuses_flags_against_its_data_and_a_newcomer_that_would_cost_its_majority() {
    let alone = ["--replication-factor", "1", "--read-quorum", "1", "--write-quorum", "1"];
    let (site, [n0]) = Site::start_with(&alone);
    let n1 = site.node(1, &[&alone[..], &["--advertise-peer", &address(&site, 19)]].concat());
    site.driftkv(&format!("layout add {} --no-wait", n1.admin)).ended(4).reports(&[
        "n0 cannot reach n1 at",
        "--advertise-peer",
        "Nothing was changed",
    ]);
    site.driftkv("layout show").shows(&["layout 1\n"]);

    drop(n0);
    let flags = format!("--replicas 1 {} --name n7 --mode leader --partitions 32", alone.join(" "));
    let said = refusal_to_start(&site, &flags, 1);
    for (flag, stored) in [("--name is n7", "n0"), ("--mode is leader", "leaderless"), ("--partitions is 32", "16")] {
        assert!(said.contains(&format!("{flag}, but the data has {stored}")), "{said}");
    }
    let _n0 = site.node(0, &[&alone[..], &["--replicas", "5", "--zone", "other"]].concat());
    site.wait_for_peers(0);
    assert_eq!(sorted(site.driftkv("export")), records());
}

#[test]
fn a_bootstrap_refuses_an_address_that_leads_to_another_node_and_warns_of_unequal_settings() {
    let site = Site::empty();
    let (_n0, n1) = (site.node(0, &[]), site.node(1, &["--siblings-max", "7"]));
    let n2 = site.node(2, &["--advertise-peer", &format!("localhost:{}", site.port + 11)]);
    let bootstrap = format!("bootstrap --endpoint {},{}", n1.client, n2.client);
    site.driftkv(&bootstrap).ended(2).reports(&["cannot reach n2", "another node answers", "Nothing was bootstrapped"]);
    drop(n2);
    let _n2 = site.node(2, &[]);
    site.driftkv(&bootstrap).ended(0).reports(&["--siblings-max differs", "7 on n1"]);
}

#[test]
fn newcomers_with_wrong_settings_or_addresses_are_refused_or_can_be_corrected() {
    let (site, [_n0, n1, n2]) = Site::start();
    let add = format!("layout add {}", address(&site, 32));
    let n3 = site.node(3, &["--default-ttl", "1h", "--write-quorum", "1", "--advertise-peer", &address(&site, 39)]);
    site.driftkv(&format!("layout add {}", n3.client)).ended(2).reports(&["is not the admin port"]);
    site.driftkv(&add).ended(2).reports(&["--default-ttl is 1h on n3, but not set on", "--write-quorum is 1 on n3"]);
    let add = format!("{add} --allow-other-settings");
    site.driftkv(&add).ended(4).reports(&["cannot reach n3", "Nothing was changed"]);

    // Three of four members can take it out again, so a command that does not wait lets it join.
    site.driftkv(&format!("{add} --no-wait")).ended(0).reports(&["warning: n0 cannot reach n3"]);
    let status = site.driftkv("status").shows(&["nobody has reached it", "--default-ttl differs: not set on n0, n1"]);
    assert_eq!(site.driftkv("status -o json").json()["differentSettings"][1], "--write-quorum");
    follow(&site, status.text(), "layout remove", "").ended(0).shows(&["n3 has left"]);
    site.driftkv("layout remove n3").ended(0).shows(&["nothing to change", "n3 has left"]);
    site.driftkv(&format!("{add} --no-wait")).ended(0).reports(&["starting it anew"]);
    let stuck = site.driftkv("layout replace n3").ended(4).reports(&["has never arrived"]);
    follow(&site, &stuck.stderr, "layout set", &address(&site, 31)).ended(0);
    site.driftkv(&add).ended(0).shows(&["n3 owns 12 partitions"]);

    let set = |flag: &str, address: String| site.driftkv(&format!("layout set n1 --{flag}-address {address}"));
    set("client", format!("localhost:{}", site.port + 21)).ended(2).reports(&["is the peer port of n2"]);
    set("admin", address(&site, 13)).ended(2).reports(&["is the metrics port of n1"]);
    set("client", format!("0.0.0.0:{}", site.port + 10)).ended(2).reports(&["Name its host"]);
    set("peer", address(&site, 19)).ended(4).reports(&["cannot reach n1", "Nothing was changed"]);
    set("peer", format!("localhost:{}", site.port + 11)).ended(0);
    let copies = tempfile::tempdir().unwrap();
    signal(n1.process.id(), Signal::STOP);
    copy(&site.directory.path().join("n1"), &copies.path().join("n1"));
    signal(n1.process.id(), Signal::CONT);
    let twin = Node::start(copies.path(), "n1", site.port + 40, &[]);
    set("peer", address(&site, 41)).ended(2).reports(&["a copy answers there"]);
    site.driftkv(&format!("layout add {}", twin.admin)).ended(2).reports(&["a copy of the data directory of n1"]);
    drop(twin);

    // The only empty node among the endpoints needs no --with.
    drop(n2);
    site.wait_for_peers(2);
    let n4 = site.node(4, &["--zone", "attic"]);
    let replace = format!("layout replace n2 --endpoint {}", n4.client);
    // Puts through n3 were acknowledged with one copy, whichever member is asked.
    site.driftkv(&replace).ended(1).reports(&["W is 1", "--accept-loss"]);
    site.driftkv(&format!("{replace} --accept-loss")).ended(0).shows(&["n4 owns"]);
    site.driftkv("layout show").shows(&["n4    attic", "32.0 MiB/s"]);
    assert_eq!(sorted(site.driftkv("export")), records());
}

fn a_dead_node_of_three_is_replaced_by_one_of_another_name(site: &Site, n2: Node, flags: &[&str]) {
    let with = format!("layout replace n2 --with {}", address(site, 32));
    let n3 = site.node(3, &[flags, &["--advertise-peer", &address(site, 39), "--reap-after", "9m"]].concat());
    site.driftkv(&with).ended(2).reports(&["not lost, but serving: n2"]);
    drop(n2);
    site.wait_for_peers(1);
    site.driftkv(&with).ended(2).reports(&["--reap-after is 9m on n3"]);
    site.driftkv(&format!("{with} --allow-other-settings --no-wait")).ended(4).reports(&["cannot reach n3"]);
    drop(n3);

    let n3 = site.node(3, flags);
    let add = site.driftkv(&format!("layout add {}", n3.admin)).ended(1);
    let remove = site.driftkv("layout remove n2 --lost").ended(1);
    follow(site, &add.stderr, "layout replace", "").ended(0).shows(&["n3 owns 16 partitions"]);
    follow(site, &remove.stderr, "layout replace", &n3.admin).ended(0).reports(&["n2 was replaced earlier"]);
    assert_eq!(sorted(site.driftkv(&format!("export --node n3 --endpoint {}", n3.client))), records());
}

#[test]
fn without_a_leader_the_refusals_lead_to_a_replacement_of_another_name() {
    let (site, [_n0, _n1, n2]) = Site::start();
    a_dead_node_of_three_is_replaced_by_one_of_another_name(&site, n2, &[]);
}

#[test]
fn a_leader_is_chosen_through_any_node_and_a_follower_is_replaced_by_one_of_another_name() {
    let (site, [_n0, _n1, n2]) = Site::start_with(&["--mode", "leader"]);
    site.driftkv("layout lead n1").ended(0).shows(&["n1 leads"]);
    a_dead_node_of_three_is_replaced_by_one_of_another_name(&site, n2, &["--mode", "leader"]);
}

#[test]
fn a_successor_at_the_old_address_is_told_how_to_replace_and_a_former_member_is_not_called_starting() {
    let (site, [_n0, _n1, _n2, n3]) = Site::start();
    drop(n3);
    let n4 = Node::start(site.directory.path(), "n4", site.port + 30, &[]);
    let refusal = site.driftkv(&format!("layout add {}", n4.admin)).reports(&["n4 has an address of the member n3"]);
    follow(&site, &refusal.stderr, "layout replace", &n4.admin).ended(0);
    site.driftkv("layout remove n4").ended(0);
    let get = run(&["get", "k", "--timeout", "1s", "--endpoint", &n4.client], site.directory.path(), b"");
    assert!(!get.reports(&["has left its cluster"]).stderr.contains("starting"));
}
