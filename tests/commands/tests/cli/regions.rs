//! Tests regions through the command, on real processes.
//! - `commands`: `driftkv region`, `--wait-for` and the Rust client
//! - `lost`: the page about a lost region, as it is written
//! - `refills`: full syncs after a loss and on demand, and what the status says of waiting keys and clocks
//! - `slips`: mistakes that must harm no other region
//! - `together`: one `up` with several regions

mod commands;
mod lost;
mod refills;
mod slips;
mod together;

use std::fs;

use driftkv_harness::command::{Outcome, Up, manifest, wait_for};
use serde_json::Value;

/// Runs a command line whose words have no blanks.
fn say(up: &Up, line: &str) -> Outcome {
    up.driftkv(&line.split(' ').collect::<Vec<_>>())
}

fn address(up: &Up) -> String {
    format!("127.0.0.1:{}", up.base_port)
}

fn cluster_id(up: &Up) -> String {
    say(up, "region status -o json").ended(0).json()["clusterId"].as_str().unwrap().to_owned()
}

/// A cluster that is no region yet, and whose members can vote.
fn cluster(replicas: u32, more: &str) -> Up {
    let up = Up::start(&manifest(replicas, more));
    up.wait_for_peers(replicas as usize - 1);
    up
}

/// The manifest of one node that shares `carts`. `entry` has the fields of the other region besides its name.
fn sharing(own: &str, other: &str, entry: &str) -> String {
    let regions = format!("  region: {own}\n  regions: [{{name: {other}, {entry}}}]\n");
    manifest(1, &format!("{regions}  buckets: [{{name: carts, regions: [{other}]}}]\n"))
}

fn at(up: &Up) -> String {
    format!("address: '{}'", address(up))
}

fn restart_with(up: Up, manifest: &str) -> Up {
    up.restart(|directory| fs::write(directory.join("cluster.yaml"), manifest).unwrap())
}

/// Has both declare each other, and share `carts`.
fn declare(eu: &Up, us: &Up) {
    say(eu, &format!("region add us {} --as eu -b carts", address(us))).ended(0);
    say(us, &format!("region add eu {} --as us -b carts", address(eu))).ended(0);
}

/// The regions `eu` and `us`, when both are current.
fn linked(replicas: u32) -> (Up, Up) {
    let (eu, us) = (cluster(replicas, ""), cluster(replicas, ""));
    declare(&eu, &us);
    wait_until(&eu, "current");
    wait_until(&us, "current");
    (eu, us)
}

/// Waits until `up` finds its first other region in this state, and returns what it says about it.
#[track_caller]
fn wait_until(up: &Up, state: &str) -> Value {
    wait_for_region(up, state, |region| region["state"] == state)
}

/// Waits until the problem with the first other region of `up` contains `part`.
#[track_caller]
fn wait_for_problem(up: &Up, part: &str) -> Value {
    wait_for_region(up, part, |region| region["problem"].as_str().is_some_and(|problem| problem.contains(part)))
}

#[track_caller]
fn wait_for_region(up: &Up, what: &str, is_it: impl Fn(&Value) -> bool) -> Value {
    wait_for(what, || {
        let status = say(up, "region status -o json").ended(0).json();
        if is_it(&status["regions"][0]) { Ok(status["regions"][0].clone()) } else { Err(status.to_string()) }
    })
}

/// Puts a value into `carts`. It is in the regions `wait_for` afterwards.
#[track_caller]
fn put(up: &Up, key: &str, value: &str, wait_for: Option<&str>) {
    let flag = wait_for.map(|region| format!(" --wait-for {region}")).unwrap_or_default();
    say(up, &format!("put -b carts {key} {value} --timeout 50s{flag}")).ended(0);
}

#[track_caller]
fn get(up: &Up, key: &str) -> Option<String> {
    let outcome = say(up, &format!("get -b carts {key} --timeout 50s"));
    (outcome.code != 3).then(|| outcome.ended(0).text().to_owned())
}

/// Cuts `up` off from its other region, until `chaos clear`.
fn cut(up: &Up, region: &str) {
    let plan = format!("{{for: 10m, faults: [{{kind: region-cut, region: {region}}}]}}");
    up.driftkv_reading(&["chaos", "apply", "-f", "-"], plan.as_bytes()).ended(0);
    wait_until(up, "unreachable");
}
