//! `driftkv up --single`: one throwaway node for the tests of an application.
//! Invariants: stdout gets one line, the address, and only when the node serves. Neither the node nor its
//! temporary directory outlives the command. If the command is killed, `guard` sees to that.
//! Not here: the choice of the ports (`ports`), and the settings of the node (`plan::single`).

mod ports;

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr};

use driftkv_admin::settle;
use driftkv_operator::manifest::Manifest;
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::group::{Event, Group};
use super::plan::{self, Plan};
use super::process::{self, WHOLE_LOG, log_tail};
use super::{describe, manifest_file};
use crate::args::UpArgs;
use crate::context::is_stdin;
use crate::error::Failure;
use crate::guard::{self, Guard};
use crate::signals::Signals;
use crate::style::{self, Paint};
use ports::Ports;

/// What runs without `--file`. It obeys faults, as the cluster of a plain `up` does.
const MANIFEST_DEFAULT: &str = "\
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata: {name: single}
spec: {replicas: 1, allowFaults: true}
";

/// Runs the command until a signal comes, or stdin ends and the flags make that count.
pub async fn run(args: &UpArgs) -> Result<(), Failure> {
    let manifest = read_manifest(args)?;
    let program = process::find_program()?;
    let mut ports = args.listen.map_or_else(Ports::free, Ports::around)?;
    match (&manifest.spec.redis, args.listen) {
        (None, _) => {}
        (Some(_), None) => ports.add_free_redis()?,
        (Some(_), Some(_)) => ports.add_usual_redis()?,
    }
    // Order: catch signals before there is anything to clean up, and start the guard before the node.
    let mut signals = Signals::new()?;
    let directory = TempDir::with_prefix(guard::SINGLE_PREFIX).map_err(|error| {
        Failure::failed(format!("no temporary directory: {error}"))
            .hint("Set TMPDIR to a directory that this account may write to. Nothing was started.")
    })?;
    let plan = Plan::single(&manifest, directory.path(), ports.numbers, ports.listen, ports.redis)?;
    let guard = Guard::start(["up", "--guard"], directory.path())?;
    let mut group = Group::start(&plan, &program);
    let outcome = tokio::select! {
        outcome = serve(&plan, &mut group, &ports) => outcome.map_err(without_log_path),
        () = signals.next() => Ok(()),
        () = end_of_stdin(), if args.stop_on_eof => Ok(()),
    };
    group.stop(&mut signals).await;
    let deleted = delete(directory);
    guard.disarm();
    outcome.and(deleted)
}

/// The manifest that the flags name. Says what one node cannot do of it.
fn read_manifest(args: &UpArgs) -> Result<Manifest, Failure> {
    let Some(file) = &args.file else { return plan::manifest(MANIFEST_DEFAULT, "the default manifest") };
    if args.stop_on_eof && is_stdin(Some(file.as_os_str())) {
        return Err(Failure::usage("stdin cannot bring the manifest and also stay open for --stop-on-eof")
            .hint("Give -f a file. Nothing was started."));
    }
    let (manifest, warnings) = manifest_file::read(file, None)?;
    if manifest.spec.wants_credentials() {
        return Err(Failure::usage(format!("{} has `security`, but --single runs an unsecured node", file.display()))
            .hint("Give -f a manifest without `security`, or leave out --single. Nothing was started."));
    }
    manifest_file::warn(&warnings);
    let replicas = manifest.spec.replicas;
    if replicas > 1 {
        style::note(&format!(
            "--single runs one node instead of {replicas}, so N, R and W are 1 in all buckets. The other settings apply."
        ));
    }
    Ok(manifest)
}

/// Makes the node a cluster, prints its address, and reports its restarts. Returns only with a failure.
async fn serve(plan: &Plan, group: &mut Group, ports: &Ports) -> Result<(), Failure> {
    let (listen, redis) = (ports.listen, ports.redis.map(reachable));
    let settled = tokio::select! {
        biased;
        (_, failure) = group.next_death(plan, |_| true) => Err(failure),
        settled = form(plan, redis) => settled,
    };
    settled?;
    for (node, pid) in plan.nodes.iter().zip(group.pids()) {
        let (name, admin, pid) = (&node.name, node.admin(), pid.unwrap_or_default());
        style::note(&format!("{name} serves: clients {listen}, admin {admin}, process {pid}"));
        let data = style::name(node.data.as_os_str().as_encoded_bytes());
        style::note(&format!("it is unsecured, and its data in {data} is deleted when it stops"));
    }
    if let Some(redis) = redis {
        style::note(&format!("Redis API: {redis}"));
    }
    style::print(format!("{}\n", reachable(listen)))?;
    loop {
        match group.next().await {
            Event::Ended { name, end, wait: None } => {
                let hint = plan.log(&name).map(log_tail).unwrap_or_default();
                return Err(Failure::failed(format!("{name} ended ({})", end.how)).hint(hint));
            }
            event => style::note(&describe(Paint::stderr(), plan, &event)),
        }
    }
}

/// Makes the node a cluster, and waits until all its ports are open. The one for Redis clients opens last.
async fn form(plan: &Plan, redis: Option<SocketAddr>) -> Result<(), Failure> {
    settle::settle(&plan.nodes, plan.fixed()).await?;
    super::caches::order_or_fail(plan).await?;
    let Some(redis) = redis else { return Ok(()) };
    let (mut ticks, deadline) = (settle::poll_ticks(), Instant::now() + settle::LIVE_MAX);
    while let Err(error) = TcpStream::connect(redis).await {
        if ticks.tick().await >= deadline {
            return Err(Failure::unavailable(format!(
                "the node does not listen for Redis clients at {redis}: {error}"
            )));
        }
    }
    Ok(())
}

/// The address at which this machine reaches a port that listens at `listen`.
fn reachable(listen: SocketAddr) -> SocketAddr {
    if listen.ip().is_unspecified() { SocketAddr::from((Ipv4Addr::LOCALHOST, listen.port())) } else { listen }
}

/// The log is deleted with the directory, so only its quoted end helps.
fn without_log_path(failure: Failure) -> Failure {
    let lines: Vec<&str> = failure.hint.lines().filter(|line| !line.starts_with(WHOLE_LOG)).collect();
    let hint = lines.join("\n");
    failure.hint(hint)
}

/// Waits until stdin ends or cannot be read.
async fn end_of_stdin() {
    let (sender, ended) = oneshot::channel::<()>();
    // A read cannot be cancelled. The runtime would wait for a thread of its own before the process ends.
    std::thread::spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        drop(sender);
    });
    let _ = ended.await;
    style::note("stopping, because stdin has ended");
}

fn delete(directory: TempDir) -> Result<(), Failure> {
    let path = directory.path().to_owned();
    match directory.close() {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Failure::io(&path, &error)),
        _ => Ok(()),
    }
}
