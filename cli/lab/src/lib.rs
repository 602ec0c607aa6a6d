//! `driftkv lab`: load, experiments, and checks of what they recorded.
//! `load` is in this file. It finds the cluster, makes the plan, runs it, and shows its progress
//! and its results.
//! Order: plan, endpoints, experiment and directory are checked before the first request, so that a
//! mistake leaves nothing behind.
//! Ctrl-C ends the run cleanly and reports what was measured so far. Another Ctrl-C ends it at
//! once.
//!
//! The other files:
//! - `plan`: the plan that the flags mean
//! - `progress`: the progress bar
//! - `injection`: an experiment during a load
//! - `target`: the clusters that can be tested
//! - `run`: experiments
//! - `compare`: two results of one experiment
//! - `check`: whether a store still holds what it acknowledged
//! - `offline`: judges runs without a cluster
//! - `history`: judges histories that other tools recorded
//!
//! Not here: sending and measuring (`driftkv_lab`).

#[allow(missing_docs, reason = "clap would print a comment on these types as help")]
pub mod args;
mod check;
mod compare;
mod history;
mod injection;
mod offline;
mod plan;
mod progress;
mod run;
mod target;

use std::io::{BufWriter, ErrorKind, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use driftkv_admin as admin;
use driftkv_commands::args::Output;
use driftkv_commands::connector::connector;
use driftkv_commands::endpoints::Endpoints;
use driftkv_commands::error::{Exit, Failure, Refusal, refusal_hint};
use driftkv_commands::program;
use driftkv_commands::signals::Signals;
use driftkv_commands::style::{self, Paint};
use driftkv_load::client::{self, LoadError, Options, Quorums};
use driftkv_load::plan::{Fingerprint, Plan, lines};
use driftkv_load::results::Results;
use driftkv_load::run_dir::{FileError, RunDir};
use driftkv_load::target::Target;
use tokio::sync::oneshot;

use crate::args::{LabCommand, LoadArgs};
use injection::{Chaos, Injection, alongside};
use progress::Display;
use target::KnownCluster;

/// The number of nodes in a printed plan when there is no cluster.
const PRINT_NODES: usize = 3;
/// How the lines of the summary begin that make its numbers doubtful.
const WARNINGS: [&str; 3] = ["saturated", "failures", "loader-limited"];

/// Runs the command.
pub async fn run(command: &LabCommand) -> Result<(), Failure> {
    match command {
        LabCommand::Load(args) => load(args).await,
        LabCommand::Run(args) => run::run(args).await,
        LabCommand::Explain(args) => run::explain_file(args),
        LabCommand::Report(args) => run::draw(args),
        LabCommand::Compare(args) => compare::run(args),
        LabCommand::Guard(args) => driftkv_commands::guard::watch(&args.directory),
        #[cfg(feature = "kubectl")]
        LabCommand::Job(args) => run::kubernetes::in_pod::job(args).await,
        #[cfg(feature = "kubectl")]
        LabCommand::Pack(args) => run::kubernetes::in_pod::pack(args),
        LabCommand::Check(args) if args.history.format.is_some() => history::run(args),
        LabCommand::Check(args) if offline::is_meant(args) => offline::run(args),
        LabCommand::Check(args) => check::run(args).await,
    }
}

async fn load(args: &LoadArgs) -> Result<(), Failure> {
    let plan = plan::read(args)?;
    if args.print_plan {
        return print_plan(&plan, nodes_of_print(args)?);
    }
    let (endpoints, clients) = addresses(args).await?;
    let cluster = KnownCluster::find(&endpoints, args.chaos.is_some()).await;
    // Replies in RESP do not say whether their quorum was sloppy, so the cluster's quorums would promise too much.
    let mut quorums = if plan.request.redis { Quorums::default() } else { cluster.quorums() };
    refuse_quorums(&plan, quorums)?;
    if quorums.n == 0 && !plan.request.redis && !args.connection.admin.is_empty() {
        // Nodes of version 0.1.0 do not tell clients how many replicas a key has.
        quorums.n = admin::layout(&endpoints.admin).await.map_or(0, |layout| layout.replication_factor);
    }
    let chaos = match &args.chaos {
        Some(file) => Some(Chaos::read(file, args.chaos_at, &endpoints, &cluster).await?),
        None => None,
    };
    let stop = Arc::new(AtomicBool::new(false));
    let mut signals = Signals::new()?;
    let out = args.out.as_ref().map(|path| RunDir::create(path)).transpose().map_err(|error| out_failure(&error))?;
    let display = Display::new(&plan, clients.len());
    let (on_start, started) = oneshot::channel();
    let options = Options {
        connector: endpoints.connector.clone(),
        on_start: Some(on_start),
        ..options(quorums, out.clone(), Arc::clone(&stop), &display)
    };
    let running = alongside(client::run(&plan, &clients, options), chaos, started, out.clone(), &cluster, &display);
    let ended = tokio::select! {
        both = running => Some(both),
        () = twice(&mut signals, &stop, &display) => None,
    };
    display.clear();
    cluster.report_left(program::command);
    let (outcome, injection) = ended.ok_or_else(|| Failure::failed("stopped at once; there are no results"))?;
    let outcome = outcome.map_err(|error| {
        // A run that did not begin leaves no directory. One that did begin has files in it, so it
        // stays.
        let _ = out.as_ref().map(|out| std::fs::remove_dir(out.path()));
        load_failure(&error, args)
    })?;
    let results = Results::new(&plan, clients.len(), &outcome, &injection.records);
    report(&results, out.as_ref(), args.output)?;
    verdict(&results, injection)
}

/// The cluster, and the addresses to which the load goes.
async fn addresses(args: &LoadArgs) -> Result<(Endpoints, Vec<String>), Failure> {
    let redis = &args.request.redis;
    // Only faults need the other ports, so without them any server that speaks RESP will do.
    let endpoints = match redis.is_empty() || args.chaos.is_some() {
        true => Endpoints::find(&args.connection)?,
        false => {
            let connector = connector(&args.connection)?;
            Endpoints { connector, client: Vec::new(), admin: Vec::new(), file: None, data: None }
        }
    };
    let clients = if redis.is_empty() { target::staying(&endpoints).await? } else { redis.clone() };
    Ok((endpoints, clients))
}

fn options(cluster: Quorums, out: Option<RunDir>, stop: Arc<AtomicBool>, display: &Display) -> Options {
    Options { run: rand::random(), cluster, out, stop, on_progress: Some(display.watch()), ..Options::default() }
}

/// Refuses quorums above N, which no node would accept, before anything is sent. Does nothing where
/// N is unknown.
fn refuse_quorums(plan: &Plan, cluster: Quorums) -> Result<(), Failure> {
    let quorums = [("-r", plan.request.r), ("-w", plan.request.w)];
    let too_many = quorums.into_iter().find(|(_, count)| cluster.n > 0 && *count > cluster.n);
    match too_many {
        Some((flag, count)) => {
            Err(Failure::usage(format!("{flag} {count}: this cluster keeps {} replicas of a key", cluster.n))
                .hint("Nothing was sent."))
        }
        None => Ok(()),
    }
}

/// Asks the run to stop at the first signal, and returns at the second.
async fn twice(signals: &mut Signals, stop: &AtomicBool, display: &Display) {
    signals.next().await;
    stop.store(true, Ordering::Relaxed);
    display.say("stopping: waiting for requests in flight; Ctrl-C again ends the run at once");
    signals.next().await;
}

fn report(results: &Results, out: Option<&RunDir>, output: Output) -> Result<(), Failure> {
    let text = results.to_string();
    let kept = out.map(|out| out.write_results(results, &text)).transpose();
    match output {
        Output::Json | Output::Yaml => {
            let json = serde_json::to_value(results).map_err(|error| Failure::failed(error.to_string()))?;
            style::print_value(output, &json)?;
        }
        Output::Text => style::print(painted(&style::lines(&text), Paint::stdout()))?,
    }
    kept.map_err(|error| out_failure(&error))?;
    if let Some(out) = out {
        style::note(&style::one_line(&format!("kept in {}", out.path().display())));
    }
    Ok(())
}

/// Fails if no operation succeeded, or if the experiment did not go as planned.
fn verdict(results: &Results, injection: Injection) -> Result<(), Failure> {
    if let Some(damage) = &injection.damage {
        return Err(out_failure(damage));
    }
    match results.ok {
        0 if results.errors.contains_key("permission_denied") => {
            Err(Failure::new(Exit::Refused, "no operation was permitted").hint(refusal_hint(Refusal::NoRight)))
        }
        0 => Err(Failure::unavailable("no operation succeeded")
            .hint(format!("`{}` shows which nodes answer.", program::command("status")))),
        _ => injection.failure.map_or(Ok(()), Err),
    }
}

fn painted(text: &str, paint: Paint) -> String {
    let paint_line = |line: &str| match line {
        _ if line.contains("COUNT") => paint.bold(line),
        _ if WARNINGS.iter().any(|warning| line.starts_with(warning)) => paint.yellow(line),
        _ if line.starts_with("no evidence") || line.contains(" did not begin: ") => paint.yellow(line),
        _ if line.starts_with("errors") => paint.red(line),
        _ => line.to_owned(),
    };
    text.lines().map(|line| paint_line(line) + "\n").collect()
}

/// How many nodes a printed plan is for: those of the cluster that was named or is here, else
/// [`PRINT_NODES`].
fn nodes_of_print(args: &LoadArgs) -> Result<usize, Failure> {
    if !args.request.redis.is_empty() {
        return Ok(args.request.redis.len());
    }
    match Endpoints::find_any(&args.connection)? {
        Some(endpoints) => Ok(endpoints.clients()?.len()),
        None => Ok(PRINT_NODES),
    }
}

/// Writes the plan to stdout. A reader that went away is not a failure.
fn print_plan(plan: &Plan, targets: usize) -> Result<(), Failure> {
    let mut out = BufWriter::new(std::io::stdout().lock());
    let written =
        lines(plan, targets).try_for_each(|line| writeln!(out, "{}", style::json(&line))).and_then(|()| out.flush());
    match written {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
        Err(error) => return Err(Failure::failed(format!("stdout: {error}"))),
        Ok(()) => {}
    }
    let (nodes, fingerprint) = (style::count(targets as u64, "node"), Fingerprint::new(plan, targets));
    style::note(&format!("seed {}, {nodes}, fingerprint {fingerprint}: nothing was sent", plan.seed));
    Ok(())
}

fn load_failure(error: &LoadError, args: &LoadArgs) -> Failure {
    match error {
        LoadError::Plan(error) => plan::failure(error, args),
        LoadError::Options(why) => Failure::usage(why),
        LoadError::Unreachable { last, .. } if Refusal::of(last).is_some() => Failure::kv(last),
        LoadError::Unreachable { .. } => Failure::unavailable(error.to_string())
            .hint(format!("Is the cluster up? `{}` shows its nodes. Nothing was sent.", program::command("status"))),
        LoadError::Out(error) => out_failure(error),
        LoadError::Broken(_) => Failure::failed(error.to_string()),
    }
}

fn out_failure(error: &FileError) -> Failure {
    match error.error.kind() {
        ErrorKind::AlreadyExists => Failure::usage(format!("{}: it is there already", error.path.display()))
            .hint("A run never overwrites another. Give --out a new directory. Nothing was sent."),
        _ => Failure::new(Exit::Failed, error.to_string()),
    }
}
