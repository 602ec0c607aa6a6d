//! `driftkv-operator` watches KVClusters and keeps a running cluster for each. `driftkv-operator
//! selftest` tries one out.
//! Exit codes: 0 after an orderly stop, 1 after a failure or a lost lease, 2 for wrong flags.
//! Order on SIGTERM: the passes under way finish, and then the lease is given back.
//! A process that loses its lease ends at once, because another operator may act from then on.
use std::process::ExitCode;
use std::sync::Arc;

use driftkv_client::Connector;
use driftkv_operator::controller::args::{Args, Command, Selftest};
use driftkv_operator::controller::context::Context;
use driftkv_operator::controller::election::{Election, Term, Times};
use driftkv_operator::controller::fence;
use driftkv_operator::controller::logs::is_wanted;
use driftkv_operator::controller::metrics::Metrics;
use driftkv_operator::controller::nodes::Grpc;
use driftkv_operator::controller::resources::Defaults;
use driftkv_operator::controller::traces::Traces;
use driftkv_operator::controller::{run, selftest, web};
use driftkv_user_io::terminal::{has_colours, ignores_hangup};
use driftkv_user_io::workers;
use kube::{Api, Client};
use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

type Failure = Box<dyn std::error::Error>;

fn main() -> ExitCode {
    let args = Args::read();
    if let Err(why) = start_logs(&args) {
        eprintln!("error: {why}");
        return ExitCode::from(2);
    }
    match execute(args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn execute(args: Args) -> Result<(), Failure> {
    let runtime = Builder::new_multi_thread().worker_threads(workers::count()).enable_all().build()?;
    runtime.block_on(async {
        match args.command.clone() {
            None => serve(args).await,
            Some(Command::Selftest(args)) => test(&args).await,
        }
    })
}

fn start_logs(args: &Args) -> Result<(), String> {
    let filter = tracing_subscriber::EnvFilter::try_new(&args.log_level)
        .map_err(|error| format!("--log-level is {:?}: {error}", args.log_level))?;
    // Below this level, the client logs answers of the API server, which may quote a Secret.
    let filter = filter.add_directive("kube_client::client=error".parse().map_err(|error| format!("{error}"))?);
    let logs = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr);
    let logs = logs.with_ansi(has_colours(&std::io::stderr()));
    match args.log_format.as_str() {
        "json" => logs.json().finish().with(filter_fn(is_wanted)).init(),
        _ => logs.finish().with(filter_fn(is_wanted)).init(),
    }
    Ok(())
}

async fn serve(args: Args) -> Result<(), Failure> {
    let mut stop = stop_signal()?;
    let (metrics, traces) = (Metrics::default(), Traces::start(args.otlp_endpoint.as_deref()));
    let listener =
        TcpListener::bind(args.listen).await.map_err(|error| format!("cannot listen on {}: {error}", args.listen))?;
    let (obstacle, reported) = watch::channel("it is starting".to_owned());
    tokio::spawn(web::serve(listener, metrics.clone(), reported));
    let client = run::client().await?;
    tokio::select! {
        () = run::wait_until_listed(&client, &args.namespaces, &obstacle) => {}
        _ = stop.wait_for(|stop| *stop) => return Ok(()),
    }
    let defaults = Defaults {
        image: args.image.clone(),
        fixed_user: args.fixed_user,
        monitor_labels: args.monitor_labels.iter().cloned().collect(),
    };
    let term = Term::default();
    let writer = if args.election { fence::client(client, term.clone()) } else { client };
    let mut context = Context::new(writer, Arc::new(Grpc::new(Connector::default())), defaults);
    (context.metrics, context.traces, context.term) = (metrics, traces.clone(), term);
    context.allows_chaos = args.allow_chaos;
    // The election has connections of its own. If a request gets no answer, the next one opens a new
    // connection, and cannot end up on another one to the same dead server.
    let outcome = lead(&args, run::client().await?, Arc::new(context), stop).await;
    // Ending the traces blocks this thread, and needs the runtime to go on meanwhile.
    tokio::task::spawn_blocking(move || traces.end()).await?;
    outcome
}

async fn test(args: &Selftest) -> Result<(), Failure> {
    let mut stop = stop_signal()?;
    let stopped = async move { drop(stop.wait_for(|stop| *stop).await) };
    Ok(selftest::run(run::client().await?, args, stopped).await?)
}

/// Runs the passes while this process holds the lease, until `stop` turns true.
async fn lead(
    args: &Args,
    client: Client,
    context: Arc<Context>,
    mut stop: watch::Receiver<bool>,
) -> Result<(), Failure> {
    let metrics = context.metrics.clone();
    let scope = if args.namespaces.is_empty() { "all namespaces".to_owned() } else { args.namespaces.join(", ") };
    if !args.election {
        tracing::info!(version = env!("CARGO_PKG_VERSION"), %scope, "watching KVClusters, without an election");
        metrics.lead(true);
        run::run(context, &args.namespaces, stop).await;
        return Ok(());
    }
    let mut election = election(args, &client).with_term(context.term.clone());
    if !election.win(&mut stop).await {
        return Ok(());
    }
    metrics.lead(true);
    tracing::info!(version = env!("CARGO_PKG_VERSION"), %scope, "watching KVClusters");
    tokio::select! {
        // Order: a process that stood still for longer than its lease must notice that before it
        // does anything else.
        biased;
        () = election.hold() => return Err("lost the lease; another operator may act now".into()),
        () = run::run(context, &args.namespaces, stop) => {}
    }
    election.release().await;
    Ok(())
}

/// Turns true when the process is asked to end.
fn stop_signal() -> Result<watch::Receiver<bool>, std::io::Error> {
    let (stopping, stop) = watch::channel(false);
    // Order: ask before the signal is caught, because then nobody ignores it any more.
    let mut hangup = signal(if ignores_hangup() { SignalKind::terminate() } else { SignalKind::hangup() })?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::spawn(async move {
        tokio::select! {
            _ = hangup.recv() => {}
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        // Order: a log that nobody reads any more must not keep the process from ending.
        stopping.send_replace(true);
        tracing::info!("stopping after the passes under way");
    });
    Ok(stop)
}

fn election(args: &Args, client: &Client) -> Election {
    let host = || std::env::var("HOSTNAME").unwrap_or_else(|_| "operator".to_owned());
    let identity = args.identity.clone().unwrap_or_else(|| format!("{}-{}", host(), std::process::id()));
    let namespace = args.lease_namespace.clone().unwrap_or_else(|| client.default_namespace().to_owned());
    tracing::info!(%identity, %namespace, lease = %args.lease_name, "taking part in the election");
    Election::new(Api::namespaced(client.clone(), &namespace), args.lease_name.clone(), identity, Times::default())
}
