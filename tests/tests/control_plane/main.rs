//! Tries the operator on a real API server and controller-manager, without kubelets.
//! Run it with `make e2e`, or with `cargo test --workspace --features driftkv-tests/e2e --test
//! control_plane`. The words selftest, kept, storage, refused, templates, members, succession and trials
//! choose single parts.
//!
//! Reading order:
//! - `plane` starts the programs of Kubernetes.
//! - `refusals` applies bad manifests, and `chart` applies what Helm renders.
//! - `selftest` runs the selftest where it must fail.
//! - `kept` runs an experiment where volumes must be kept.
//! - `storage` and `refused` run the operator where volumes and pods are not as the spec says.
//! - `templates` adapts the objects. `members` changes nodes and volumes, with `driver` as the storage.
//! - `succession` runs operators as processes that take turns, with `link` and `audit`.
//! - `trials` runs the operator with one fault at one call, and `whole` runs it with its watches.
//! - `site` is the place of a trial, and `wire` makes the fault happen.
//! - `nodes` and `machines` play the nodes and the machines.
//! - `verdict` says what must hold in the end.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

use std::process::ExitCode;

mod audit;
mod chart;
mod driver;
mod kept;
mod link;
mod machines;
mod members;
mod nodes;
mod plane;
mod refusals;
mod refused;
mod selftest;
mod site;
mod storage;
mod succession;
mod templates;
mod trials;
mod verdict;
mod whole;
mod wire;

fn main() -> ExitCode {
    let programs = match plane::programs() {
        Ok(programs) => programs,
        Err(why) => {
            eprintln!("control_plane: skipped: {why}");
            return if std::env::var_os("REQUIRE_ALL").is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS };
        }
    };
    // Ignore the flags that Cargo passes.
    let words: Vec<String> = std::env::args().skip(1).filter(|word| !word.starts_with('-')).collect();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(all(programs, &|part| words.is_empty() || words.iter().any(|word| word == part)))
}

async fn all(programs: std::path::PathBuf, is_chosen: &dyn Fn(&str) -> bool) -> ExitCode {
    let mut plane = plane::Plane::start(programs).await;
    plane.install();
    plane.start_controllers();
    println!("{}", refusals::all(&plane));
    println!("{}", chart::all(&plane));
    if is_chosen("selftest") {
        println!("{}", selftest::all(&plane).await);
    }
    if is_chosen("kept") {
        println!("{}", kept::all(&plane));
    }
    let client = plane.client().await;
    if ["storage", "refused", "templates", "members", "trials"].into_iter().any(is_chosen) {
        machines::make(&client).await;
        machines::collector_knows_monitors(&client).await;
    }
    if is_chosen("storage") {
        println!("{}", storage::all(&plane).await);
    }
    if is_chosen("refused") {
        println!("{}", refused::all(&plane).await);
    }
    if is_chosen("templates") {
        println!("{}", templates::all(&plane).await);
    }
    if is_chosen("members") {
        println!("{}", members::all(&plane).await);
    }
    if is_chosen("succession") {
        println!("{}", succession::all(&plane).await);
    }
    if !is_chosen("trials") {
        return ExitCode::SUCCESS;
    }
    let (references, calls) = match trials::references(&client).await {
        Ok(known) => known,
        Err(why) => {
            println!("{why}");
            return ExitCode::FAILURE;
        }
    };
    let references = std::sync::Arc::new(references);
    let trials = trials::all(&client, std::sync::Arc::clone(&references), &calls);
    let (trials, whole) = tokio::join!(trials, whole::all(&client, &references));
    for outcome in [&trials, &whole] {
        let (Ok(words) | Err(words)) = outcome;
        println!("{words}");
    }
    if trials.is_ok() && whole.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
