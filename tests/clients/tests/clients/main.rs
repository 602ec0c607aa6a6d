//! Proves that the clients have one behaviour. Each driver (clients/README.md) runs the scenarios of
//! clients/scenarios.yaml against real nodes, records histories for the judges, watches keys through faults, and
//! routes by the ring.
//! Run it with `make test T=clients`, and for the other languages with `make test-clients`.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod checks;
mod front;
mod judged;
mod loads;
mod routing;
mod scenario;
mod stage;
mod tap;
mod watchers;

use std::process::ExitCode;

use driftkv_harness::drivers::{Program, rust};
use libtest_mimic::{Arguments, Trial};
use scenario::{Mode, Scenario};
use tokio::runtime::{Builder, Runtime};

fn main() -> ExitCode {
    if std::env::args().nth(1).as_deref() == Some(rust::ARGUMENT) {
        Runtime::new().unwrap().block_on(rust::serve());
        return ExitCode::SUCCESS;
    }
    let mut trials = vec![trial("load::no_put_is_forwarded".to_owned(), routing::the_load_forwards_no_put)];
    trials.extend(Program::all().iter().flat_map(trials_of));
    let mut arguments = Arguments::from_args();
    // The tests mostly wait for their nodes.
    arguments.test_threads.get_or_insert(4);
    libtest_mimic::run(&arguments, trials).exit_code()
}

fn trials_of(program: &Program) -> Vec<Trial> {
    let (name, mut trials) = (&program.name, Vec::new());
    for mode in [Mode::Leaderless, Mode::Leader] {
        let of = program.clone();
        let test = async move || judged::histories_pass_the_judges(&of, mode).await;
        trials.push(trial(format!("{name}::{mode}::histories_pass_the_judges"), test));
        let of = program.clone();
        let test = async move || watchers::end_with_the_final_state(&of, mode).await;
        trials.push(trial(format!("{name}::{mode}::watchers_end_with_the_final_state"), test));
    }
    let of = program.clone();
    let test = async move || routing::no_request_fails_while_members_change(&of).await;
    trials.push(trial(format!("{name}::no_request_fails_while_the_cluster_grows_and_loses_a_node"), test));
    for (kind, fault) in routing::SICKNESSES {
        let of = program.clone();
        let test = async move || routing::a_sick_node_is_left_alone(&of, kind, fault).await;
        trials.push(trial(format!("{name}::{kind}::a_sick_node_is_left_alone"), test));
    }
    for (kind, is_closed) in [("open", false), ("closed", true)] {
        let of = program.clone();
        let test = async move || routing::no_put_is_forwarded(&of, is_closed).await;
        trials.push(trial(format!("{name}::{kind}::no_put_is_forwarded"), test));
    }
    for scenario in Scenario::all() {
        for mode in scenario.modes.clone() {
            let (of, scenario) = (program.clone(), scenario.clone());
            let name = format!("{name}::{mode}::{}", scenario.name);
            trials.push(trial(name, async move || scenario.run(&of, mode).await));
        }
    }
    trials
}

/// Each test has a thread of its own, because its claim on ports ends with that.
fn trial(name: String, test: impl AsyncFnOnce() + Send + 'static) -> Trial {
    let thread = std::thread::Builder::new().name(name.clone());
    let run = move || Builder::new_current_thread().enable_all().build().unwrap().block_on(test());
    Trial::test(name, move || {
        let outcome = thread.spawn(run)?.join();
        outcome.map_err(|panic| panic.downcast_ref::<String>().map_or("it panicked", String::as_str).into())
    })
}
