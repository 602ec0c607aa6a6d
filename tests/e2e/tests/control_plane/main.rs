//! Tries the operator on a real API server and controller-manager, without kubelets.
//! Run it with `make e2e`, or with `cargo test --workspace --features e2e --test
//! control_plane`. The name of a part, such as `trials`, chooses it.
//!
//! Reading order:
//! - `plane` starts the programs of Kubernetes.
//! - `refusals` applies bad manifests, and `chart` applies what Helm renders.
//! - `selftest` runs the selftest where it must fail.
//! - `kept` runs an experiment where volumes must be kept.
//! - `storage` and `refused` run the operator where volumes and pods are not as the spec says.
//! - `templates` adapts the objects. `members` changes nodes and volumes, with `driver` as the storage.
//! - `backups` and `restores` do that for KVBackups, schedules and `restoreFrom`, also through the plugin.
//! - `backups_in_pairs` lets backups meet other operations.
//! - `fields` has fields refused or dropped, `advice` follows messages, and `helm` waits with Helm.
//! - `sleep` and `classes` put a cluster to sleep, and move it to another StorageClass.
//! - `security` closes clusters, changes their keys and opens them again.
//! - `succession` runs operators as processes that take turns, with `audit`.
//! - `trials` runs the operator with one fault at one call, and `whole` runs it with its watches.
//! - `site` is the place of a trial, `share` chooses the calls, and `wire` makes the fault happen.
//! - `machines` plays the machines, and `nodes` runs the nodes of `node_model` on them.
//! - `verdict` says what must hold in the end.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

use std::process::ExitCode;
use std::sync::Arc;

use libtest_mimic::{Arguments, Trial};
use tokio::runtime::Runtime;

use plane::Plane;

mod advice;
mod audit;
mod backups;
mod backups_in_pairs;
mod chart;
mod classes;
mod driver;
mod fields;
mod helm;
mod kept;
mod machines;
mod members;
#[path = "../../../../operator/tests/node_model/mod.rs"]
mod node_model;
mod nodes;
mod plane;
mod refusals;
mod refused;
mod restores;
mod security;
mod selftest;
mod share;
mod site;
mod sleep;
mod storage;
mod succession;
mod templates;
mod trials;
mod verdict;
mod whole;
mod wire;

/// A part of the suite. It panics if it fails, and else returns what it has shown.
type Part = fn(&Runtime, &Plane) -> String;

const PARTS: &[(&str, Part)] = &[
    ("refusals", |_, plane| refusals::all(plane)),
    ("chart", |_, plane| chart::all(plane)),
    ("selftest", |runtime, plane| runtime.block_on(selftest::all(plane))),
    ("kept", |_, plane| kept::all(plane)),
    ("storage", |runtime, plane| runtime.block_on(storage::all(plane))),
    ("refused", |runtime, plane| runtime.block_on(refused::all(plane))),
    ("templates", |runtime, plane| runtime.block_on(templates::all(plane))),
    ("fields", |runtime, plane| runtime.block_on(fields::all(plane))),
    ("advice", |runtime, plane| runtime.block_on(advice::all(plane))),
    ("helm", |runtime, plane| runtime.block_on(helm::all(plane))),
    ("sleep", |runtime, plane| runtime.block_on(sleep::all(plane))),
    ("classes", |runtime, plane| runtime.block_on(classes::all(plane))),
    ("members", |runtime, plane| runtime.block_on(members::all(plane))),
    ("backups", |runtime, plane| runtime.block_on(backups::all(plane))),
    ("backups in pairs", |runtime, plane| runtime.block_on(backups_in_pairs::all(plane))),
    ("restores", |runtime, plane| runtime.block_on(restores::all(plane))),
    ("security rules", |_, plane| security::admission::all(plane)),
    ("security events", |runtime, plane| runtime.block_on(security::events::all(plane))),
    ("trials of security", |runtime, plane| runtime.block_on(security::fail_each_call(plane))),
    ("trials of backups", |runtime, plane| runtime.block_on(backups::fail_each_call(plane))),
    ("trials of restores", |runtime, plane| runtime.block_on(restores::fail_each_call(plane))),
    ("succession", |runtime, plane| runtime.block_on(succession::all(plane))),
    ("trials", |runtime, plane| runtime.block_on(faults_at_calls(plane))),
];

fn main() -> ExitCode {
    let programs = match plane::programs() {
        Ok(programs) => programs,
        Err(why) => {
            eprintln!("control_plane: skipped: {why}");
            return if std::env::var_os("REQUIRE_ALL").is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS };
        }
    };
    // Several parts keep the API server busy, and others measure how long a takeover takes.
    let arguments = Arguments { test_threads: Some(1), ..Arguments::from_args() };
    println!("faults are tried at these calls: {:?}", share::Share::chosen());
    let runtime = Runtime::new().expect("a runtime");
    let plane = runtime.block_on(start(programs));
    let shared = Arc::new((runtime, plane));
    let trial = |&(name, part): &(&str, Part)| {
        let shared = Arc::clone(&shared);
        Trial::test(name, move || {
            let began = std::time::Instant::now();
            println!("{}\n{:.0} s", part(&shared.0, &shared.1), began.elapsed().as_secs_f64());
            Ok(())
        })
    };
    libtest_mimic::run(&arguments, PARTS.iter().map(trial).collect()).exit_code()
}

async fn start(programs: std::path::PathBuf) -> Plane {
    let mut plane = Plane::start(programs).await;
    plane.install();
    chart::install_monitoring(&plane);
    plane.start_controllers();
    let client = plane.client().await;
    machines::make(&client).await;
    machines::collector_knows_monitors(&client).await;
    plane
}

async fn faults_at_calls(plane: &Plane) -> String {
    let client = plane.client().await;
    let (references, calls) = trials::references(&client).await.unwrap_or_else(|why| panic!("{why}"));
    let references = Arc::new(references);
    let trials = trials::all(&client, Arc::clone(&references), &calls);
    match tokio::join!(trials, whole::all(&client, &references)) {
        (Ok(trials), Ok(whole)) => format!("{trials}\n{whole}"),
        (Ok(trials) | Err(trials), Ok(whole) | Err(whole)) => panic!("{trials}\n{whole}"),
    }
}
