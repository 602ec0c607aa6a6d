//! Tests `driftkv-node salvage`: it writes what an export would, says what it skips, and changes nothing.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use driftkv_harness::binaries::program;
use driftkv_harness::command::Outcome;

use crate::damage::{flip, position, seal};
use crate::members::Site;
use crate::redis;
use crate::transfer::sorted;

const ALONE: [&str; 6] = ["--replication-factor", "1", "--read-quorum", "1", "--write-quorum", "1"];

fn salvage(site: &Site, flags: &str) -> Outcome {
    let mut command = Command::new(program("driftkv-node"));
    let output = command.arg("salvage").args(flags.split(' ')).current_dir(&site.directory).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    Outcome { code: output.status.code().unwrap_or(-1), stdout: output.stdout, stderr }
}

fn import_redis_keys(site: &Site) {
    fs::write(site.directory.path().join("redis"), redis::KEYS).unwrap();
    site.driftkv("import -f redis").ended(0).shows(&["5 written"]);
}

/// Everything in a directory, with its time of change and its content.
fn contents(path: &Path) -> BTreeMap<PathBuf, (SystemTime, Vec<u8>)> {
    let own = (fs::metadata(path).unwrap().modified().unwrap(), fs::read(path).unwrap_or_default());
    let below = fs::read_dir(path).into_iter().flatten().flat_map(|entry| contents(&entry.unwrap().path()));
    below.chain([(path.to_owned(), own)]).collect()
}

#[test]
fn a_directory_that_no_node_opens_gives_all_intact_keys_to_an_import_and_stays_as_it_is() {
    let (site, [node]) = Site::start_with(&ALONE);
    for line in [
        "put cart eggs",
        "put cart tea --intent add-sibling",
        "put visit 7 --ttl 1h",
        "put brief v --ttl 1ms",
        "put --key-base64 /wA= v -b other",
        "map add basket eggs 6",
        "put gone v",
        "delete gone",
        "put anna older-value",
        "put anna newer-value --intent overwrite-all",
    ] {
        site.driftkv(line).ended(0);
    }
    import_redis_keys(&site);
    seal(&site, &["n0"], "newer-value");
    let exported = sorted(site.driftkv("export"));
    let intact: String = exported.split_inclusive('\n').filter(|line| !line.contains("\"anna\"")).collect();
    drop(node);
    flip(&site, "n0", "newer-value");
    let data = site.directory.path().join("n0");
    fs::remove_file(data.join("log/anchor")).unwrap();
    let before = contents(&data);

    let skipped = format!("skipped the key at {}", position("anna"));
    let summary = format!("salvaged {} keys; skipped 1 damaged key and 1 gap", intact.lines().count());
    salvage(&site, "--data n0 --to saved.jsonl").ended(0).reports(&[&skipped, "may be missing", &summary]);
    let saved = site.directory.path().join("saved.jsonl");
    let printed = salvage(&site, "--data n0 --to -");
    assert!(printed.stdout == fs::read(&saved).unwrap() && sorted(printed) == intact);
    assert!(contents(&data) == before, "the source has changed");

    let (other, [_node]) = Site::start_with(&ALONE);
    other.driftkv("delete -b b --all-keys --yes").ended(0);
    other.driftkv(&format!("import -f {}", saved.display())).ended(0);
    // An import moves an expiry by the time that its request takes.
    let timeless =
        |text: &str| Vec::from_iter(text.lines().filter_map(|line| line.split("expiresAtMs").next())).join("\n");
    assert!(timeless(&sorted(other.driftkv("export"))) == timeless(&intact));
    let cut: String = fs::read_to_string(&saved).unwrap().split_inclusive('\n').take(3).collect();
    fs::write(other.directory.path().join("cut"), cut).unwrap();
    other.driftkv("import -f cut").ended(2).reports(&["cut short"]);
}

#[test]
fn the_keys_of_a_cluster_with_a_leader_are_those_of_its_export() {
    let (site, nodes) = Site::start_with::<3>(&["--mode", "leader"]);
    for line in ["put cart eggs", "put cart tea", "map add basket eggs 6", "map add basket eggs 1"] {
        site.driftkv(line).ended(0);
    }
    import_redis_keys(&site);
    let exported = sorted(site.driftkv("export"));
    let leader = site.driftkv("layout show -o json").ended(0).json()["leader"].as_str().unwrap().to_owned();
    salvage(&site, "--data n0 --to -").ended(1).reports(&["a node is using it"]);
    drop(nodes);
    salvage(&site, "--data n0 --to - --mode leaderless").ended(2).reports(&["the other mode"]);
    salvage(&site, &format!("--data {leader} --to -")).ended(0).reports(&["did not stop cleanly"]);
    assert!(exported.contains(r#""count":7"#));
    for flags in ["", " --mode leader"] {
        assert!(sorted(salvage(&site, &format!("--data {leader} --to -{flags}"))) == exported, "{flags}");
    }
}

#[test]
fn no_file_is_replaced_and_none_is_written_into_the_source() {
    let (site, [node]) = Site::start_with(&ALONE);
    drop(node);
    let at = |name: &str| site.directory.path().join(name);
    fs::write(at("precious"), "kept").unwrap();
    fs::create_dir(at("empty")).unwrap();
    symlink("n0/log", at("link")).unwrap();
    symlink("n0/new", at("dangling")).unwrap();
    let before = contents(&at("n0"));
    for to in ["precious", "dangling", "n0/incarnation", "empty"] {
        salvage(&site, &format!("--data n0 --to {to}")).ended(2).reports(&["it exists"]);
    }
    for to in ["n0/new", "link/new", "empty/../n0/new"] {
        salvage(&site, &format!("--data n0 --to {to}")).ended(2).reports(&["within the data directory"]);
    }
    salvage(&site, "--data n0 --to new.gz").ended(2).reports(&["not compressed"]);
    salvage(&site, "--data n0 --to nowhere/new").ended(1).reports(&["--to nowhere/new"]);
    salvage(&site, "--data nowhere --to new").ended(2).reports(&["no directory"]);
    salvage(&site, "--data empty --to new").ended(1);
    salvage(&site, "--data n0").ended(2).reports(&["--to"]);
    assert!(contents(&at("n0")) == before, "the source has changed");
    assert_eq!(fs::read_to_string(at("precious")).unwrap(), "kept");
    assert!(!at("new").exists() && !at("nowhere").exists() && contents(&at("empty")).len() == 1);
}
