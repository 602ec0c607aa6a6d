//! Tries the whole product on a real Kubernetes, as a user would.
//! Run it with `make e2e`, or with `make e2e ONLY=word` for the scenarios whose names contain the
//! word. With `--list`, the program only prints the names of the chosen scenarios.
//! Every scenario has a namespace of its own, which enforces the pod security level `restricted`.
//! It prints how long things took, but only a missed deadline fails it.
//!
//! Reading order:
//! - `scenarios` lists all scenarios, and says which of them may run side by side.
//! - `operator` is the installed operator, and `site` a namespace with a cluster.
//! - `load` plays the clients, and `secrets` reads what they need on a secured cluster.
//! - `kube` runs kubectl and helm, and waits.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

use std::panic::catch_unwind;
use std::process::ExitCode;
use std::time::Instant;

use libtest_mimic::{Arguments, Completion, Failed, Trial};

mod anonymous;
mod kube;
mod load;
mod operator;
mod pod;
mod probe;
mod report;
mod scenarios;
mod secrets;
mod service;
mod site;
mod stalls;

use operator::Operator;
use report::Verdict;
use scenarios::Scenario;

/// How many scenarios run side by side, unless E2E_JOBS says otherwise.
const JOBS: usize = 3;

fn main() -> ExitCode {
    // Ignore the flags that Cargo passes.
    let words: Vec<String> = std::env::args().skip(1).filter(|word| !word.starts_with('-')).collect();
    let is_chosen = |name: &str| words.is_empty() || words.iter().any(|word| name.contains(word.as_str()));
    let released = if scenarios::released::folder().is_some() { scenarios::RELEASED } else { &[] };
    let csi = if std::env::var_os("E2E_CSI").is_some() { scenarios::CSI } else { &[] };
    let sick = if csi.is_empty() { &[] } else { scenarios::CSI_SIDE_BY_SIDE };
    let closed = if std::env::var_os("E2E_CLOSED").is_some() { scenarios::CLOSED } else { &[] };
    let apart = if kube::second().is_some() { scenarios::APART } else { &[] };
    let [alone, beside] =
        [[scenarios::ALONE, released, csi, closed, apart].concat(), [scenarios::SIDE_BY_SIDE, sick].concat()]
            .map(|all| all.into_iter().filter(|(name, _)| is_chosen(name)).collect::<Vec<_>>());
    let is_unknown = |word: &&String| !alone.iter().chain(&beside).any(|(name, _)| name.contains(word.as_str()));
    if let Some(word) = words.iter().find(is_unknown) {
        eprintln!("No scenario has {word:?} in its name. tests/e2e/tests/e2e/scenarios.rs lists them.");
        return ExitCode::FAILURE;
    }
    if std::env::args().any(|word| word == "--list") {
        alone.iter().chain(&beside).for_each(|(name, _)| println!("{name}"));
        return ExitCode::SUCCESS;
    }
    let jobs = std::env::var("E2E_JOBS").map_or(JOBS, |jobs| jobs.parse().expect("E2E_JOBS is a number"));
    println!("{}", kube::version());
    Operator.install();
    let is_green = [run(alone, 1), run(beside, jobs.max(1)), run(scenarios::LAST.to_vec(), 1)] == [true; 3];
    report::print();
    if is_green { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs so many scenarios at a time. Returns whether none failed.
fn run(scenarios: Vec<(&'static str, Scenario)>, jobs: usize) -> bool {
    let trial = |(name, scenario)| Trial::ignorable_test(name, move || perform(name, scenario, jobs == 1));
    let arguments = Arguments { test_threads: Some(jobs), ..Arguments::default() };
    scenarios.is_empty() || !libtest_mimic::run(&arguments, scenarios.into_iter().map(trial).collect()).has_failed()
}

fn perform(name: &'static str, scenario: Scenario, is_alone: bool) -> Result<Completion, Failed> {
    let began = Instant::now();
    let failure = catch_unwind(|| scenario(&Operator)).err().map(|panic| words_of(panic.as_ref()));
    let took = began.elapsed();
    if failure.is_some() {
        println!("=== {name}\n{}\n{}", Operator.log(), site::look_back());
        // Only a scenario that runs alone may have changed the operator.
        if is_alone {
            Operator.restore();
        }
    }
    match report::end(name, took, failure) {
        Verdict::Ok => Ok(Completion::Completed),
        Verdict::Skipped(why) => Ok(Completion::ignored_with(why)),
        Verdict::Failed(why) => Err(why.into()),
    }
}

fn words_of(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
    text.unwrap_or("it panicked").to_owned()
}
