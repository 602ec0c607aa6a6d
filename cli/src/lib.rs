//! The two programs that offer driftkv's commands: `driftkv`, and `kubectl-driftkv` for clusters on Kubernetes.
//! Invariant: exit codes are those that `--help` lists.
//! Not here: the commands themselves (`cli/commands`, `cli/lab` and `cli/kubectl`).

mod args;

use std::process::ExitCode;

use clap::Parser;
use driftkv_commands::args::mistakes;
use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::{demo, guard, manual, style};
use driftkv_user_io::workers;
use tokio::runtime::Builder;

use args::{Args, Command};

/// The program `driftkv`.
pub fn driftkv() -> ExitCode {
    start(|args: Args| run(args.command))
}

/// The program `kubectl-driftkv`, which kubectl runs as `kubectl driftkv`.
#[cfg(feature = "kubectl")]
pub fn kubectl_driftkv() -> ExitCode {
    start(driftkv_kubectl::run)
}

/// The commands and flags of `driftkv` and of `kubectl driftkv`, from which their reference is written.
#[cfg(feature = "kubectl")]
pub fn command_lines() -> [clap::Command; 2] {
    use clap::CommandFactory;
    [Args::command(), driftkv_kubectl::Args::command()]
}

/// Reads the command line and runs what it says.
fn start<A: Parser, F: Future<Output = Result<(), Failure>>>(run: impl FnOnce(A) -> F) -> ExitCode {
    let args = match mistakes::parse::<A>() {
        Ok(args) => args,
        Err(error) => {
            let _ = error.print();
            return if error.use_stderr() { usage().into() } else { ExitCode::SUCCESS };
        }
    };
    let runtime = Builder::new_multi_thread().worker_threads(workers::count()).enable_all().build();
    let runtime = runtime.map_err(|error| Failure::failed(format!("cannot start: {error}")));
    match runtime.and_then(|runtime| runtime.block_on(run(args))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            style::report(&failure);
            failure.exit.into()
        }
    }
}

/// The exit code for wrong usage. A script that judges histories must not mistake wrong flags for a
/// verdict.
fn usage() -> Exit {
    let words: Vec<String> = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    // For these commands, the codes 0, 1 and 2 are verdicts.
    let is_run = matches!(&words[..], [lab, run, ..] if lab == "lab" && ["run", "explain", "report", "compare"].contains(&run.as_str()));
    let is_check = matches!(&words[..], [lab, check, ..] if lab == "lab" && check == "check");
    let is = |flag: &str| words.iter().any(|word| word.split('=').next() == Some(flag));
    let has_nodes = ["--endpoint", "--admin", "--data", "--credentials"].into_iter().any(is)
        || std::env::var("DRIFTKV_ENDPOINTS").is_ok_and(|words| !words.trim().is_empty());
    if is_run || is_check && (is("--format") || !has_nodes) { Exit::BadInput } else { Exit::Usage }
}

async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Cluster(command) => driftkv_commands::run(*command).await,
        #[cfg(feature = "lab")]
        Command::Lab(command) => driftkv_lab_commands::run(&command).await,
        #[cfg(not(feature = "lab"))]
        Command::Lab { .. } => Err(Failure::usage("this driftkv was built without the laboratory")
            .hint("`make up` builds all of it, and so does `cargo build -p driftkv`.")),
        Command::Completions { shell } => manual::completions::<Args>(shell),
        Command::Man { directory } => manual::pages::<Args>(&directory),
        Command::Demo { guard: None } => demo::run().await,
        Command::Demo { guard: Some(directory) } => guard::watch(&directory),
    }
}
