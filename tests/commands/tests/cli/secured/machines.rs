//! Tests `driftkv secure` with nodes that are started by hand, each on its own copy of the folder.
//! The tests do what the command says, and nothing else.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use driftkv_harness::binaries::program;
use driftkv_harness::command::{Outcome, copy, free_base_port, run, wait_for, wait_for_peers};
use tempfile::TempDir;

use super::{SHOP, Secrets, files, read, secured, words};
use crate::node::Node;

const ADMIN: &str = "--credentials keys/admin";
const KEYED: &str = "--security-dir COPY --admin-token-file COPY/accepted";

struct Machines {
    nodes: [Option<Node>; 3],
    directory: TempDir,
    port: u16,
    secrets: Secrets,
    /// All that `secure` has printed.
    said: String,
}

impl Machines {
    fn new() -> Machines {
        let directory = tempfile::tempdir().unwrap();
        Machines {
            nodes: [None, None, None],
            directory,
            port: free_base_port(),
            secrets: Secrets::default(),
            said: String::new(),
        }
    }

    fn here(&self) -> &Path {
        self.directory.path()
    }

    fn driftkv(&self, line: &str) -> Outcome {
        run(&words(line), self.here(), b"")
    }

    fn address(&self, index: u16, offset: u16) -> String {
        format!("127.0.0.1:{}", self.port + 10 * index + offset)
    }

    fn all(&self) -> String {
        format!("--endpoint {}", [0, 1, 2].map(|index| self.address(index, 0)).join(","))
    }

    /// Starts or restarts a node. `COPY` in `flags` is its own folder.
    fn start(&mut self, index: u16, flags: &str) {
        self.nodes[usize::from(index)] = None;
        let listen = (0..).zip(["client", "peer", "admin", "metrics"]);
        let listen: String =
            listen.map(|(offset, what)| format!(" --listen-{what} {}", self.address(index, offset))).collect();
        let flags = flags.replace("COPY", &format!("copy{index}"));
        let line = format!("--name n{index} --data n{index} --replicas 3 --partitions 16 {listen} {flags}");
        let log = File::options().create(true).append(true).open(self.here().join("log")).unwrap();
        let mut command = Command::new(program("driftkv-node"));
        command
            .args(words(&line))
            .current_dir(self.here())
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log);
        self.nodes[usize::from(index)] = Some(Node::of(command.spawn().unwrap(), self.port + 10 * index));
    }

    fn restart_one_by_one(&mut self, flags: &str) {
        for index in 0..3 {
            self.start(index, flags);
            wait_for_peers(2, || self.driftkv(&format!("status -o json {} {ADMIN}", self.all())));
        }
    }

    /// Copies the nodes' files as rsync does, which replaces each as a whole.
    fn hand_to(&self, index: u16) {
        let to = self.here().join(format!("copy{index}"));
        fs::create_dir_all(&to).unwrap();
        for file in files(&self.here().join("keys/node")) {
            fs::copy(&file, to.join("draft")).unwrap();
            fs::rename(to.join("draft"), to.join(file.file_name().unwrap())).unwrap();
        }
    }

    fn secure(&mut self, security: &str, flags: &str) -> Outcome {
        fs::write(self.here().join("cluster.yaml"), secured(3, security)).unwrap();
        let outcome = self.driftkv(&format!("secure -f cluster.yaml --out keys {flags}"));
        if outcome.code == 0 {
            self.secrets.note(&self.directory.path().join("keys"));
        }
        self.said += &format!("{}{}", outcome.text(), outcome.stderr);
        outcome
    }

    /// Runs `secure` and copies what it says, until it is done. The administrator can write at every step.
    fn follow(&mut self, security: &str) -> Outcome {
        let first = format!("--endpoint {}", self.address(0, 0));
        wait_for("the last step", || {
            let outcome = self.secure(security, &first).ended(0);
            self.driftkv(&format!("put k v -w 3 --intent overwrite-all {} {ADMIN}", self.all())).ended(0);
            if outcome.text().contains("Copy the files in keys/node") {
                (0..3).for_each(|index| self.hand_to(index));
            }
            if outcome.text().contains("done: ") {
                return Ok(outcome);
            }
            Err(outcome.shows(&["Run this again"]).text().to_owned())
        })
    }

    fn put_as(&self, folder: &str) -> Outcome {
        self.driftkv(&format!("put k v -b carts --intent overwrite-all --credentials {folder}"))
    }

    fn check_secrets(&self) {
        self.secrets.are_not_in("the output of secure", &self.said);
        self.secrets.are_not_in_files([self.here().join("log")]);
    }
}

#[test]
fn a_new_cluster_rotates_a_token_and_replaces_its_ca_but_waits_for_every_member() {
    let mut machines = Machines::new();
    let address = format!("--address {}", machines.address(0, 0));
    machines.secure(SHOP, &address).ended(0).shows(&["Copy keys/node", KEYED, ADMIN, "Give keys/users/shop"]);
    for index in 0..3 {
        machines.hand_to(index);
        machines.start(index, KEYED);
    }
    machines.driftkv(&format!("bootstrap {} {ADMIN}", machines.all())).ended(0);
    machines.follow(SHOP).shows(&["the cluster is secured"]);
    copy(&machines.here().join("keys/users/shop"), &machines.here().join("first"));
    machines.put_as("first").ended(0);

    copy(&machines.here().join("keys"), &machines.here().join("stale"));
    let first_admin = read(machines.here().join("keys/admin/token"));
    let both = "caGeneration: 2, users: [{name: shop, write: [carts], tokens: [1, 2]}]";
    let first = format!("--endpoint {}", machines.address(0, 0));
    machines.secure(both, &first).ended(0).shows(&["awaited: n0", "awaited: n2", "Then the old CA is dropped"]);
    let keys = read(machines.here().join("keys/keys.json"));
    (0..2).for_each(|index| machines.hand_to(index));
    wait_for("two nodes to read their folder", || {
        let outcome = machines.secure(both, &first).ended(0).shows(&["awaited: n2"]);
        if outcome.text().matches("awaited").count() == 1 { Ok(()) } else { Err(outcome.text().to_owned()) }
    });
    machines.driftkv(&format!("status {first} {ADMIN}")).ended(0).shows(&["the credentials differ", "at n0, n1"]);
    machines.nodes[2] = None;
    machines.secure(both, &first).ended(0).shows(&["awaited: n2"]);
    machines.secure(both, "").ended(0).shows(&["no --endpoint was given"]);
    assert!(read(machines.here().join("keys/keys.json")) == keys, "a step was taken without n2");

    machines.start(2, KEYED);
    wait_for_peers(2, || machines.driftkv(&format!("status -o json {first} {ADMIN}")));
    machines.follow(both).shows(&["no use of an old token of shop"]);
    assert!(!read(machines.here().join("keys/node/accepted")).contains(first_admin.trim()));
    let [old, new] = ["first", "keys/users/shop"].map(|folder| machines.here().join(folder));
    assert!(read(old.join("token")) != read(new.join("token")));
    assert!(!read(new.join("ca.crt")).contains(&read(old.join("ca.crt"))));
    machines.put_as("first").ended(0);
    let stale = read(machines.here().join("stale/keys.json"));
    machines
        .driftkv(&format!("secure -f cluster.yaml --out stale {first}"))
        .ended(2)
        .reports(&["no node uses the credentials"]);
    assert!(read(machines.here().join("stale/keys.json")) == stale);
    machines.follow(&both.replace("[1, 2]", "[2]"));
    machines.put_as("first").ended(6);
    machines.put_as("keys/users/shop").ended(0);

    let all = machines.all();
    machines
        .driftkv(&format!("secure -f cluster.yaml --out kesy {all}"))
        .ended(2)
        .reports(&["has credentials already", "Give --out"]);
    assert!(!machines.here().join("kesy").exists());
    machines.driftkv("secure -f cluster.yaml --out kesy").ended(0);
    machines.driftkv(&format!("secure -f cluster.yaml --out kesy {all}")).ended(0).shows(&["Check that --out"]);
    machines.check_secrets();
}

#[test]
fn an_unsecured_cluster_is_secured_while_it_serves_and_opened_again() {
    let mut machines = Machines::new();
    let (all, old_admin) = (machines.all(), "--admin-token-file old");
    fs::write(machines.here().join("old"), "token-of-the-open-cluster\nshort\n").unwrap();
    fs::write(machines.here().join("weak"), "short\n").unwrap();
    (0..3).for_each(|index| machines.start(index, old_admin));
    machines.driftkv(&format!("bootstrap {all} {old_admin}")).ended(0);
    let anonymous = format!("put k v --intent overwrite-all {all}");

    machines.secure(SHOP, &all).ended(2).reports(&["would cut off its clients", "`mode: Optional`"]);
    assert!(!machines.here().join("keys").exists());
    let optional = format!("mode: Optional, {SHOP}");
    machines
        .secure(&optional, &format!("{all} --admin-token-file weak"))
        .ended(2)
        .reports(&["would refuse", "16 or more"]);
    assert!(!machines.here().join("keys").exists());
    // Without --endpoint the command cannot know that the nodes serve, but its advice leads back.
    machines.secure(SHOP, "").ended(0).shows(&["If the nodes serve without TLS already", "set `mode: Optional`"]);
    machines.secure(SHOP, &all).ended(0).shows(&["it speaks no TLS", "set `mode: Optional`"]);
    machines.secure(&optional, &all).ended(0).shows(&["mode Optional", "one by one"]);
    assert_eq!(read(machines.here().join("keys/admin/clear-text")).trim(), "true");
    fs::remove_dir_all(machines.here().join("keys")).unwrap();

    let flags = format!("{all} {old_admin} --address {}", machines.address(0, 0));
    machines.secure(&optional, &flags).ended(0).shows(&["it speaks no TLS", "one by one", KEYED]);
    (0..3).for_each(|index| machines.hand_to(index));
    machines.restart_one_by_one(KEYED);
    machines.follow(&optional).shows(&["Give keys/users/shop", "set `mode: Required`", "not secured yet"]);
    assert_eq!(read(machines.here().join("keys/admin/clear-text")).trim(), "false");
    machines.driftkv(&anonymous).ended(0);
    machines.driftkv(&format!("status {all} {old_admin}")).ended(0).shows(&["without a token: 127.0.0.1"]);

    machines.follow(SHOP).shows(&["the cluster is secured"]);
    machines.driftkv(&anonymous).ended(6);
    machines.driftkv(&format!("status {all} {ADMIN} {old_admin}")).ended(6);
    machines.put_as("keys/users/shop").ended(0);

    let disabled = "mode: Disabled";
    machines.secure(disabled, &all).ended(2).reports(&["only through `Optional`"]);
    machines.follow(&optional);
    machines.secure(disabled, &all).ended(0).shows(&["one by one without --security-dir"]);
    machines.restart_one_by_one("");
    machines.secure(disabled, &all).ended(0).shows(&["done: the cluster is unsecured"]);
    machines.driftkv(&anonymous).ended(0);
    machines.check_secrets();
}
