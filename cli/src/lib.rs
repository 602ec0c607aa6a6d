//! The commands of driftkv, and the two programs that offer them: `driftkv`, and `kubectl-driftkv`
//! for clusters on Kubernetes.
//! Invariant: exit codes are those of `args::EXIT_CODES`. Results go to stdout, everything else to
//! stderr.
//!
//! Reading order:
//! - `args`: the commands and their flags
//! - `endpoints`: where the nodes are
//! - a file for each command
//! - `up/`: runs a manifest as local processes
//! - `secure/`: keeps the keys of a closed cluster in a directory
//! - `kubectl/`: finds a cluster through the API server, and reaches its nodes by port-forwards

mod args;
mod backup;
mod bootstrap;
mod buckets;
mod chaos;
mod cluster_file;
mod connector;
mod context;
mod damage;
#[cfg_attr(not(feature = "dashboard"), path = "dashboard/absent.rs")]
mod dashboard;
mod demo;
mod endpoints;
mod error;
mod guard;
mod input;
mod inspect;
mod key;
#[cfg(feature = "kubectl")]
mod kubectl;
mod kv;
#[cfg(feature = "lab")]
mod lab;
mod layout;
mod leader;
mod manual;
mod maps;
mod program;
mod ring;
#[cfg(feature = "secure")]
mod secure;
mod show;
mod signals;
mod status;
mod style;
mod token;
mod transfer;
mod up;

use std::process::ExitCode;

use clap::Parser;
use driftkv_typed::workers;
use tokio::runtime::Builder;

use args::{Args, Command};
use endpoints::Endpoints;
use error::{Exit, Failure};
use style::Paint;

/// The program `driftkv`.
pub fn driftkv() -> ExitCode {
    start(|args: Args| run(args.command))
}

/// The program `kubectl-driftkv`, which kubectl runs as `kubectl driftkv`.
#[cfg(feature = "kubectl")]
pub fn kubectl_driftkv() -> ExitCode {
    start(kubectl::run)
}

/// The commands and flags of `driftkv` and of `kubectl driftkv`, from which their reference is written.
#[cfg(feature = "kubectl")]
pub fn command_lines() -> [clap::Command; 2] {
    use clap::CommandFactory;
    [Args::command(), kubectl::Args::command()]
}

/// Reads the command line and runs what it says.
fn start<A: Parser, F: Future<Output = Result<(), Failure>>>(run: impl FnOnce(A) -> F) -> ExitCode {
    let args = match args::mistakes::parse::<A>() {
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
            report(&failure);
            failure.exit.into()
        }
    }
}

/// Prints `failure` on stderr.
fn report(failure: &Failure) {
    let paint = Paint::stderr();
    if !failure.message.is_empty() {
        style::note(&format!("{} {}", paint.red("driftkv:"), failure.message));
    }
    for line in failure.hint.lines() {
        style::note(&format!("  {line}"));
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
        Command::Up(args) => up::run(&args).await,
        Command::Bootstrap(args) => bootstrap::run(&args).await,
        #[cfg(feature = "secure")]
        Command::Secure(args) => secure::run(&args).await,
        #[cfg(not(feature = "secure"))]
        Command::Secure(_) => Err(up::closed::unable()),
        Command::Get { args, connection } => kv::get(&args, &Endpoints::find(&connection)?).await,
        Command::Put { args, connection } => kv::put(&args, &Endpoints::find(&connection)?).await,
        Command::Delete { args, connection } => kv::delete(&args, &Endpoints::find(&connection)?).await,
        Command::Maps(command) => maps::run(&command, &Endpoints::find(command.nodes())?).await,
        Command::Keys { args, connection } => transfer::keys::run(&args, &Endpoints::find(&connection)?).await,
        Command::Export { args, connection } => transfer::export::run(&args, &Endpoints::find(&connection)?).await,
        Command::Import { args, connection } => transfer::import::run(&args, &Endpoints::find(&connection)?).await,
        Command::Status(args) => status::run(&args).await,
        Command::Ring { args, connection } => ring::run(&args, &Endpoints::find(&connection)?).await,
        Command::Inspect { args, connection } => inspect::run(&args, &Endpoints::find(&connection)?).await,
        Command::Buckets { args, connection } => buckets::run(&args, &Endpoints::find(&connection)?).await,
        Command::Damage(args) => damage::run(&args, &Endpoints::find(args.connection())?).await,
        Command::Dashboard { args, connection } => dashboard::run(&args, &connection).await,
        Command::Layout(command) => layout::run(&command, &Endpoints::find(command.connection())?).await,
        Command::Backup(command) => backup::run(&command).await,
        Command::Restore(args) => backup::restore::run(&args).await,
        Command::Chaos(command) => chaos::run(&command).await,
        #[cfg(feature = "lab")]
        Command::Lab(command) => lab::run(&command).await,
        #[cfg(not(feature = "lab"))]
        Command::Lab { .. } => Err(Failure::usage("this driftkv was built without the laboratory")
            .hint("`make up` builds all of it, and so does `cargo build -p driftkv`.")),
        Command::Completions { shell } => manual::completions::<Args>(shell),
        Command::Man { directory } => manual::pages::<Args>(&directory),
        Command::Demo { guard: None } => demo::run().await,
        Command::Demo { guard: Some(directory) } => guard::watch(&directory),
    }
}
