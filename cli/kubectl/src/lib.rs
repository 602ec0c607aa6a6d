//! `kubectl driftkv`: shows a cluster on Kubernetes by its status, its pods and, through
//! port-forwards, its nodes. The answers of nodes are shown by the code of `driftkv status`,
//! `ring`, `get` and `put`.
//! Invariants: every call has a deadline, except those that follow a log. The only Secrets that are
//! read are those of the administrator and of the user that a flag names, and they are never shown.
//! The exception is `region secret`, whose job it is to print the Secret for another region.
//! Only `chaos`, `dashboard`, `backup` and `restore` write through the API server, and they delete nothing.
//!
//! Reading order:
//! - `args`: the command line
//! - `site`: the API server, with `kubeconfig`, `bearer`, `login` and `proxy` on the way to it
//! - `cluster`: the KVCluster and its pods
//! - `forward`: the nodes, with `credentials` for them
//! - `operator`: whether an operator acts
//! - a file for each command

use driftkv_client::Connector;
use driftkv_commands::error::Failure;
use driftkv_commands::program;
use driftkv_commands::style::one_line;
use driftkv_commands::{buckets, damage, inspect, kv, layout, manual, maps, ring, transfer, watch};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

#[allow(missing_docs, reason = "clap would print a comment on these types as help")]
mod args;
mod backup;
mod bearer;
pub mod chaos;
pub mod cluster;
mod complete;
pub mod credentials;
mod dashboard;
mod error;
#[cfg(any(test, feature = "fake"))]
pub mod fake;
mod forward;
mod kubeconfig;
mod login;
pub mod logs;
mod operator;
mod proxy;
mod region;
mod report;
mod restore;
pub mod site;
mod status;

pub use args::{Args, Which};
use args::{Command, RegionCommand, Shell, Via};
use cluster::Cluster;
use credentials::Port;
use forward::Forwards;
use site::Site;

/// The script that kubectl runs as `kubectl_complete-driftkv` from the PATH.
const KUBECTL_COMPLETE: &str = include_str!("../../../packaging/krew/kubectl_complete-driftkv");

/// Runs the command.
pub async fn run(args: Args) -> Result<(), Failure> {
    let Args { which, command } = args;
    program::become_plugin(which.words());
    match command {
        Command::Status(args) => status::run(&named(which, args.name.as_ref())?, &args).await,
        Command::Ring(args) => {
            let nodes = reach(&which, Port::Admin).await?;
            nodes.explain(ring::run(&args, &nodes.endpoints()).await)
        }
        Command::Inspect(args) => {
            let nodes = reach_also(&which, Port::Admin, cluster::is_running).await?;
            nodes.explain(inspect::run(&args, &nodes.endpoints()).await)
        }
        Command::Buckets(args) => {
            let nodes = reach_also(&which, Port::Admin, cluster::is_running).await?;
            nodes.explain(buckets::run(&args, &nodes.endpoints()).await)
        }
        Command::Damage(args) => {
            let nodes = reach_also(&which, Port::Admin, cluster::is_running).await?;
            nodes.explain(damage::run(&args, &nodes.endpoints()).await)
        }
        Command::Dashboard(args) => dashboard::run(&which, &args).await,
        Command::Layout(command) => {
            let nodes = reach_also(&which, Port::Admin, cluster::is_running).await?;
            nodes.explain(layout::run(&command, &nodes.endpoints()).await)
        }
        Command::Region(command) => regions(&which, &command).await,
        Command::Chaos(command) => chaos::run(&which, &command).await,
        Command::Backup(args) => backup::run(&which, &args).await,
        Command::Restore(args) => restore::run(&which, &args).await,
        Command::Logs(args) => logs::run(&which, &args).await,
        Command::Report(args) => report::run(&which, &args).await,
        Command::Get { args, via } => {
            let nodes = reach_via(&which, &via).await?;
            nodes.explain(kv::get(&args, &nodes.endpoints()).await)
        }
        Command::Watch { args, via } => {
            let nodes = reach_via(&which, &via).await?;
            nodes.explain(watch::run(&args, &nodes.endpoints()).await)
        }
        Command::Put { args, via } => {
            let nodes = reach_via(&which, &via).await?;
            nodes.explain(kv::put(&args, &nodes.endpoints()).await)
        }
        Command::Delete { args, via } => {
            let nodes = reach_via(&which, &via).await?;
            nodes.explain(kv::delete(&args, &nodes.endpoints()).await)
        }
        Command::Maps(command) => {
            let nodes = reach_via(&which, command.nodes()).await?;
            nodes.explain(maps::run(&command, &nodes.endpoints()).await)
        }
        Command::Keys(args) => {
            let nodes = reach_also(&which, Port::Client, |pod| args.list.node == pod.metadata.name).await?;
            nodes.explain(transfer::keys::run(&args, &nodes.endpoints()).await)
        }
        Command::Export(args) => {
            let nodes = reach_also(&which, Port::Client, |pod| args.list.node == pod.metadata.name).await?;
            nodes.explain(transfer::export::run(&args, &nodes.endpoints()).await)
        }
        Command::Import(args) => {
            let nodes = reach(&which, Port::Client).await?;
            nodes.explain(transfer::import::run(&args, &nodes.endpoints()).await)
        }
        Command::Completion { shell } => completion(shell),
        Command::Man { directory } => manual::pages::<Args>(&directory),
        Command::Complete { words } => complete::run(words),
    }
}

async fn regions(which: &Which, command: &RegionCommand) -> Result<(), Failure> {
    let reach = || reach_also(which, Port::Admin, cluster::is_running);
    match command {
        RegionCommand::Secret(args) => region::print_secret(which, args).await,
        RegionCommand::Status { output } => {
            let nodes = reach().await?;
            nodes.explain(driftkv_commands::region::status::run(*output, &nodes.endpoints()).await)
        }
        RegionCommand::Wait(args) => {
            let nodes = reach().await?;
            nodes.explain(driftkv_commands::region::wait::run(args, &nodes.endpoints()).await)
        }
        RegionCommand::Sync(args) => {
            let nodes = reach().await?;
            nodes.explain(driftkv_commands::region::sync::run(args, &nodes.endpoints()).await)
        }
    }
}

/// The cluster that is meant, where its name may also be an argument.
fn named(which: Which, name: Option<&String>) -> Result<Which, Failure> {
    match (&which.cluster, name) {
        (Some(flag), Some(name)) if flag != name => {
            Err(Failure::usage(format!("--cluster {flag} and {name} are different clusters; name only one")))
        }
        (None, Some(name)) => Ok(Which { cluster: Some(name.clone()), ..which }),
        _ => Ok(which),
    }
}

/// Opens port-forwards to the ready nodes of a cluster, for a command that needs `port`.
async fn reach(which: &Which, port: Port) -> Result<Forwards, Failure> {
    reach_also(which, port, |_| false).await
}

/// Like `reach`, and also to the pods that `is_needed` chooses. A node that is empty or alone is not ready.
async fn reach_also(which: &Which, port: Port, is_needed: impl Fn(&Pod) -> bool) -> Result<Forwards, Failure> {
    let (site, cluster, pods, connector) = find(which, port).await?;
    let pods = match pods.iter().any(&is_needed) {
        true => pods.into_iter().filter(|pod| cluster::is_ready(pod) || is_needed(pod)).collect(),
        false => cluster::ready(&cluster.name, &pods)?,
    };
    Forwards::open(&site, &pods, connector).await
}

/// Like `reach` for the client port, but only to the pod that `via` names, if it names one.
async fn reach_via(which: &Which, via: &Via) -> Result<Forwards, Failure> {
    let Some(name) = &via.via else { return reach(which, Port::Client).await };
    let (site, cluster, pods, connector) = find(which, Port::Client).await?;
    let Some(pod) = pods.iter().find(|pod| pod.name_any() == *name) else {
        let names: Vec<String> = pods.iter().map(ResourceExt::name_any).collect();
        let hint =
            if names.is_empty() { "It has no pods.".to_owned() } else { format!("There are: {}.", names.join(", ")) };
        return Err(Failure::usage(format!("{} has no pod {}", cluster.name, one_line(name))).hint(hint));
    };
    Forwards::open(&site, std::slice::from_ref(pod), connector).await
}

async fn find(which: &Which, port: Port) -> Result<(Site, Cluster, Vec<Pod>, Connector), Failure> {
    let site = Site::open(which).await?;
    let cluster = Cluster::find(&site, which.cluster.as_deref()).await?;
    let pods = cluster.pods(&site).await?;
    let connector = credentials::connector(&site, &cluster, port, which.as_user.as_deref()).await?;
    Ok((site, cluster, pods, connector))
}

fn completion(shell: Shell) -> Result<(), Failure> {
    match shell {
        Shell::Bash => manual::completions::<Args>(clap_complete::Shell::Bash),
        Shell::Zsh => manual::completions::<Args>(clap_complete::Shell::Zsh),
        Shell::Fish => manual::completions::<Args>(clap_complete::Shell::Fish),
        Shell::Kubectl => driftkv_commands::style::print(KUBECTL_COMPLETE),
    }
}
