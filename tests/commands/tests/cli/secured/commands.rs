//! Tests the commands on a secured cluster of `up`: with no flag, as a user, and with wrong credentials.

use std::fs;

use driftkv_harness::command::{Up, command, manifest, run};

use super::{AS_SHOP, SHOP, Secrets, files, read, secured, words};

const CUT: &str = "id: cut\nfor: 30s\nfaults: [{kind: partition, groups: [[t-2], [\"*\"]]}]\n";

#[test]
fn every_command_works_without_a_flag_and_shows_no_secret() {
    let up = Up::start(&secured(3, SHOP));
    let (here, mut secrets) = (up.directory.path(), Secrets::default());
    secrets.note(&here.join(".driftkv"));
    up.wait_for_line("the cluster is secured");
    up.wait_for_line("applications need users/shop");
    let done = |line: &str| {
        let outcome = up.driftkv(&words(line)).ended(0);
        secrets.are_not_in(line, &format!("{}{}", outcome.text(), outcome.stderr));
        outcome
    };
    done("put k v");
    assert_eq!(done("get k").text(), "v");
    done("keys").shows(&["k"]);
    done("export -f all.jsonl");
    done("delete k");
    done("import -f all.jsonl");
    assert_eq!(done("get k").text(), "v");
    done("ring k").shows(&["t-0"]);
    done("bootstrap").shows(&["as before"]);
    up.wait_for_peers(2);
    done("layout set t-0 --capacity 1 --zone z");
    done("layout history").shows(&["t-0"]);
    let hold = done("backup hold");
    done(&format!("backup release {}", hold.text()));
    done("lab load --duration 1s --bucket load --out out/load");
    done("lab check out/load --data .driftkv").shows(&["no acknowledged write is lost"]);
    fs::write(here.join("cut.yaml"), CUT).unwrap();
    done("chaos apply -f cut.yaml");
    done("chaos status").shows(&["cut"]);
    done("chaos clear");

    done("status").shows(&["security: Required", "certificate until 20", "token 1 of shop: not used"]);
    done(&format!("put k v -b carts {AS_SHOP}"));
    done("status").shows(&["token 1 of shop: used"]);
    let status = done("status -o json").json();
    assert_eq!(status["security"]["mode"], "Required");
    assert!(status["security"]["tokens"][0]["lastUsedMs"].as_u64() > Some(0), "{status}");
    assert_eq!(status["nodes"][0]["security"]["folderHash"], status["nodes"][2]["security"]["folderHash"]);

    secrets.are_not_in("the output of up", &up.lines().join("\n"));
    secrets.are_not_in_files(files(&here.join("out")));
    secrets.are_not_in_files(
        ["t-0/log", "t-1/log", "t-2/log", "cluster.json"].map(|name| here.join(".driftkv").join(name)),
    );
}

#[test]
fn each_refusal_says_which_credentials_are_needed() {
    let up = Up::start(&secured(1, SHOP));
    let at = format!("--endpoint 127.0.0.1:{}", up.base_port);
    let refused = |line: &str| up.driftkv(&words(line)).ended(6);
    // The data directory is right here, but its token is not for nodes that the person names.
    for line in ["put k v", "keys", "status", "ring", "bootstrap", "restore", "chaos clear", "lab load --duration 1s"] {
        refused(&format!("{line} {at}")).reports(&["--credentials DIR"]);
    }
    up.driftkv(&words(&format!("put k v {at} --credentials .driftkv/admin"))).ended(0);

    refused(&format!("put k v -b catalog {AS_SHOP}")).reports(&["shop", "catalog", "`security.users`"]);
    refused(&format!("lab load --duration 1s {AS_SHOP}")).reports(&["--bucket"]);
    up.driftkv(&words(&format!("lab load --duration 1s --bucket carts {AS_SHOP}"))).ended(0);
    refused(&format!("status {AS_SHOP}")).shows(&["refused"]).reports(&["folder admin"]);
    // A user's folder has the address too, so it works in any directory.
    let mut elsewhere = command(&words("put ada bread -b carts"), "/".as_ref());
    let shop = up.directory.path().join(".driftkv/users/shop");
    assert!(elsewhere.env("DRIFTKV_CREDENTIALS", &shop).output().unwrap().status.success());
    let mut with_other_token = command(&["status"], up.directory.path());
    assert!(with_other_token.env("DRIFTKV_ADMIN_TOKEN", "of-another-cluster").output().unwrap().status.success());

    fs::write(up.directory.path().join("other.yaml"), secured(1, "")).unwrap();
    up.driftkv(&words("secure -f other.yaml --out other")).ended(0);
    for line in ["get k --timeout 1s", "status"] {
        refused(&format!("{line} {at} --credentials other/admin")).reports(&["Is other/admin of this cluster?"]);
    }
    fs::write(up.directory.path().join("other/admin/ca.crt"), read(shop.join("ca.crt"))).unwrap();
    refused(&format!("get k {at} --credentials other/admin")).reports(&["The token in other/admin"]);
    up.driftkv(&words("get k --credentials other")).ended(2).reports(&["--credentials: there is no other/ca.crt"]);
}

#[test]
fn an_open_cluster_says_so_and_gets_no_token() {
    let up = Up::start(&manifest(3, ""));
    up.wait_for_line("the cluster is unsecured");
    up.driftkv(&["status"]).ended(0).shows(&["security: open"]);
    assert_eq!(up.driftkv(&words("status -o json")).json()["security"]["mode"], "open");
    assert!(!up.directory.path().join(".driftkv/keys.json").exists());
    fs::write(up.directory.path().join("other.yaml"), secured(1, "")).unwrap();
    up.driftkv(&words("secure -f other.yaml --out other")).ended(0);
    for line in ["put k v --timeout 1s", "status"] {
        up.driftkv(&words(&format!("{line} --credentials other/admin"))).ended(6).reports(&["Leave out --credentials"]);
    }
    fs::write(up.directory.path().join("other/admin/clear-text"), "true").unwrap();
    up.driftkv(&words("status --credentials other/admin")).ended(0);

    fs::write(up.directory.path().join("cluster.yaml"), secured(3, "")).unwrap();
    up.wait_for_line("needs a restart");
    up.driftkv(&words("put k v")).ended(0);
}

fn experiment(cluster: &str) -> String {
    format!(
        "name: closed\nquestion: Is anything lost?\nseed: 1\nrepetitions: 1\ncluster: {{{cluster}}}\n\
         workload: {{keys: 20, workers: 4}}\nload: {{rate: 100}}\nphases: [{{name: calm, for: 1s}}]\n\
         measure: {{convergence: {{deadline: 20s}}, lostWrites: 20s}}\nexpect: [lost.count == 0]\n"
    )
}

#[test]
fn an_experiment_runs_on_a_secured_cluster_of_its_own_or_of_others() {
    let up = Up::start(&secured(1, SHOP));
    let (here, mut secrets) = (up.directory.path(), Secrets::default());
    secrets.note(&here.join(".driftkv"));
    let quorums = "replicationFactor: 1, readQuorum: 1, writeQuorum: 1";
    fs::write(here.join("x.yaml"), experiment(&format!("endpoints: ['127.0.0.1:{}'], {quorums}", up.base_port)))
        .unwrap();
    up.driftkv(&words("lab run x.yaml -o out/named")).ended(2).reports(&["--credentials DIR"]);
    up.driftkv(&words("lab run --resume out/named --credentials .driftkv/admin")).ended(0);

    fs::write(here.join("x.yaml"), experiment("replicas: 3, partitions: 16, security: {}")).unwrap();
    run(&words("lab run x.yaml -o out/own"), here, b"").ended(0);
    secrets.are_not_in_files(files(&here.join("out")));
}
