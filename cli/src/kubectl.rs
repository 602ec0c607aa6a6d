//! `kubectl driftkv`: shows a cluster on Kubernetes by its status, its pods and, through
//! port-forwards, its nodes. The answers of nodes are shown by the code of `driftkv status`,
//! `ring`, `get` and `put`.
//! Invariants: every call has a deadline, except those that follow a log. The only Secret that is
//! read is the one with the cluster's admin token, and it is never shown. Only `chaos`, `backup` and
//! `restore` write through the API server, and they delete nothing.
//!
//! Reading order:
//! - `args`: the command line
//! - `site`: the API server, with `kubeconfig`, `bearer`, `login` and `proxy` on the way to it
//! - `cluster`: the KVCluster and its pods
//! - `forward`: the nodes
//! - `operator`: whether an operator acts
//! - a file for each command

use driftkv_client::Connector;
use k8s_openapi::api::core::v1::Pod;

use crate::error::Failure;
use crate::program;
use crate::{kv, layout, manual, ring, transfer};

mod args;
mod backup;
mod bearer;
pub mod chaos;
pub mod cluster;
mod complete;
#[cfg(test)]
pub mod fake;
mod forward;
mod kubeconfig;
mod login;
pub mod logs;
mod operator;
mod proxy;
mod report;
mod restore;
pub mod site;
mod status;
pub mod token;

pub use args::{Args, Which};
use args::{Command, Shell};
use cluster::Cluster;
use forward::Forwards;
use site::Site;

/// The script that kubectl runs as `kubectl_complete-driftkv` from the PATH.
const KUBECTL_COMPLETE: &str = include_str!("../../packaging/krew/kubectl_complete-driftkv");

/// Runs the command.
pub async fn run(args: Args) -> Result<(), Failure> {
    let Args { which, command } = args;
    program::become_plugin(which.words());
    match command {
        Command::Status(args) => status::run(&named(which, args.name.as_ref())?, &args).await,
        Command::Ring(args) => {
            let nodes = reach(&which, true).await?;
            nodes.explain(ring::run(&args, &nodes.endpoints()).await)
        }
        Command::Layout(command) => {
            let nodes = reach_also(&which, true, cluster::is_running).await?;
            nodes.explain(layout::run(&command, &nodes.endpoints()).await)
        }
        Command::Chaos(command) => chaos::run(&which, &command).await,
        Command::Backup(args) => backup::run(&which, &args).await,
        Command::Restore(args) => restore::run(&which, &args).await,
        Command::Logs(args) => logs::run(&which, &args).await,
        Command::Report(args) => report::run(&which, &args).await,
        Command::Get(args) => {
            let nodes = reach(&which, false).await?;
            nodes.explain(kv::get(&args, &nodes.endpoints()).await)
        }
        Command::Put(args) => {
            let nodes = reach(&which, false).await?;
            nodes.explain(kv::put(&args, &nodes.endpoints()).await)
        }
        Command::Delete(args) => {
            let nodes = reach(&which, false).await?;
            nodes.explain(kv::delete(&args, &nodes.endpoints()).await)
        }
        Command::Keys(args) => {
            let nodes = reach_also(&which, false, |pod| args.list.node == pod.metadata.name).await?;
            nodes.explain(transfer::keys::run(&args, &nodes.endpoints()).await)
        }
        Command::Export(args) => {
            let nodes = reach_also(&which, false, |pod| args.list.node == pod.metadata.name).await?;
            nodes.explain(transfer::export::run(&args, &nodes.endpoints()).await)
        }
        Command::Import(args) => {
            let nodes = reach(&which, false).await?;
            nodes.explain(transfer::import::run(&args, &nodes.endpoints()).await)
        }
        Command::Completion { shell } => completion(shell),
        Command::Man { directory } => manual::pages::<Args>(&directory),
        Command::Complete { words } => complete::run(words),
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

/// Opens port-forwards to the ready nodes of a cluster. Reads its admin token if the command
/// `needs_token`.
async fn reach(which: &Which, needs_token: bool) -> Result<Forwards, Failure> {
    reach_also(which, needs_token, |_| false).await
}

/// Like `reach`, and also to the pods that `is_needed` chooses. A node that is empty or alone is not ready.
async fn reach_also(which: &Which, needs_token: bool, is_needed: impl Fn(&Pod) -> bool) -> Result<Forwards, Failure> {
    let site = Site::open(which).await?;
    let cluster = Cluster::find(&site, which.cluster.as_deref()).await?;
    let pods = cluster.pods(&site).await?;
    let connector = if needs_token { token::connector(&site, &cluster.name).await? } else { Connector::default() };
    let pods = match pods.iter().any(&is_needed) {
        true => pods.into_iter().filter(|pod| cluster::is_ready(pod) || is_needed(pod)).collect(),
        false => cluster::ready(&cluster.name, &pods)?,
    };
    Forwards::open(&site, &pods, connector).await
}

fn completion(shell: Shell) -> Result<(), Failure> {
    match shell {
        Shell::Bash => manual::completions::<Args>(clap_complete::Shell::Bash),
        Shell::Zsh => manual::completions::<Args>(clap_complete::Shell::Zsh),
        Shell::Fish => manual::completions::<Args>(clap_complete::Shell::Fish),
        Shell::Kubectl => crate::style::print(KUBECTL_COMPLETE),
    }
}
