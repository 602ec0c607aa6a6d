//! Tries the whole product on a real Kubernetes, as a user would.
//! Run it with `make e2e`, or with `make e2e ONLY=word` for the scenarios whose names contain the
//! word.
//! Every scenario has a namespace of its own, which enforces the pod security level `restricted`.
//! It prints how long things took, and fails only at four times the wanted time.
//!
//! Reading order:
//! - `scenarios` lists all scenarios.
//! - `site` is the installed operator, and a namespace with a cluster.
//! - `load` plays the clients.
//! - `kube` runs kubectl and helm, and waits.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::time::{Duration, Instant};

mod kube;
mod load;
mod probe;
mod report;
mod scenarios;
mod site;
mod standstill;

use report::Report;

fn main() -> ExitCode {
    // Ignore the flags that Cargo passes.
    let words: Vec<String> = std::env::args().skip(1).filter(|word| !word.starts_with('-')).collect();
    let chosen = |name: &str| words.is_empty() || words.iter().any(|word| name.contains(word.as_str()));
    // Prints where a scenario failed. The reason follows at its end.
    std::panic::set_hook(Box::new(|panic| {
        println!("   at {}", panic.location().map(ToString::to_string).unwrap_or_default())
    }));
    println!("{}", kube::version());
    let operator = site::Operator::install();
    let mut report = Report::default();
    for (name, scenario) in scenarios::ALL.iter().filter(|(name, _)| chosen(name)) {
        println!("\n== {name}");
        let began = Instant::now();
        let outcome = catch_unwind(AssertUnwindSafe(|| scenario(&operator)));
        let why = outcome.err().map(|panic| words_of(panic.as_ref()));
        let (took, has_failed) = (began.elapsed(), why.is_some());
        report.add(name, took, why);
        if has_failed {
            println!("{}", operator.log());
            site::look_back();
            operator.restore();
        }
    }
    site::close();
    print!("{}", report.text());
    report.keep();
    if report.is_green() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn words_of(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
    text.unwrap_or("it panicked").to_owned()
}

/// Reports how long something took, beside the wanted time. Fails the scenario only at four times
/// that, because the machine may be shared.
fn wanted(what: &str, took: Duration, wanted: Duration) {
    report::note(what, took, wanted);
    assert!(took <= 4 * wanted, "{what} took {:.1} s, wanted {} s", took.as_secs_f64(), wanted.as_secs());
}
