//! `driftkv dashboard` starts the server, and says where it is. `up/dashboard.rs` does so beside the nodes of `up`.
//!
//! Invariants: the address has the secret, so it is never written to a file that others can read. Nodes that do not
//! answer never end the command.
//! Not here: the server and its page (`driftkv_dashboard`), the nodes and faults of this program
//! (`dashboard/direct.rs`) and of the plugin (`cli/kubectl`).

pub(crate) mod direct;

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::Duration;

use driftkv_admin::{AdminEndpoint, GRACE, statuses_soon};
use driftkv_dashboard::{Cluster, Dashboard, Endpoint, Settings, Trouble};
use driftkv_proto::v1::StatusReply;
use tempfile::NamedTempFile;
use tokio::time::timeout;

use crate::args::{Connection, DashboardArgs};
use crate::endpoints::Endpoints;
use crate::error::{Exit, Failure};
use crate::program;
use crate::signals::Signals;
use crate::style::{self, shell};
use direct::Direct;

/// What errors call a fault plan that the page has made.
pub const PLAN: &str = "the plan";
/// How long a command waits for a first answer, before it serves the page all the same.
const FIRST_ANSWER_MAX: Duration = Duration::from_secs(3);

/// A dashboard that runs until this value is dropped.
pub struct Served {
    dashboard: Dashboard,
    /// The file with the address, if stdout must not get it. It is deleted with this value.
    private: Option<NamedTempFile>,
}

/// Runs the command until a signal comes.
pub async fn run(args: &DashboardArgs, connection: &Connection) -> Result<(), Failure> {
    let endpoints = Endpoints::find(connection)?;
    let first = first_answer(&endpoints.admin).await?;
    let name = match &endpoints.file {
        Some(file) => file.name.clone(),
        None => name_of(first.as_ref().map_or("", |status| &status.name), &endpoints.admin),
    };
    let direct = Direct::new(endpoints);
    serve(direct.settings(name, args.port.unwrap_or(0)), Arc::new(direct), &mut Signals::new()?).await
}

/// Serves the page, and prints its address. Returns when a signal comes.
pub async fn serve(settings: Settings, cluster: Arc<dyn Cluster>, signals: &mut Signals) -> Result<(), Failure> {
    let port = settings.port;
    let served = Served::start(settings, cluster).await.map_err(|error| match port {
        0 => Failure::failed(format!("cannot serve the dashboard: {error}")),
        _ => Failure::failed(format!("cannot serve the dashboard on port {port}: {error}"))
            .hint("Without --port, it takes any port that is free."),
    })?;
    style::print_text(&served.line())?;
    style::note("open it in a browser on this machine; Ctrl-C stops it, and faults end by themselves");
    signals.next().await;
    Ok(())
}

/// The status of some node. `None`: none has answered in time, which the page will show.
///
/// Errors: no node answers, and one refuses us or is no admin port. Waiting would not change that.
pub async fn first_answer(nodes: &[AdminEndpoint]) -> Result<Option<StatusReply>, Failure> {
    let mut refusal = None;
    for (_, answer) in timeout(FIRST_ANSWER_MAX, statuses_soon(nodes, GRACE)).await.unwrap_or_default() {
        match answer.map_err(Failure::from) {
            Ok(status) => return Ok(Some(status)),
            Err(failure) if failure.exit == Exit::Unavailable => {}
            Err(failure) => refusal = refusal.or(Some(failure)),
        }
    }
    refusal.map_or(Ok(None), Err)
}

/// The ports of each node. Client addresses belong to admin addresses by their order, if there are as many.
pub fn pairs(endpoints: &Endpoints) -> Vec<Endpoint> {
    let mut clients = endpoints.client.iter().filter(|_| endpoints.client.len() == endpoints.admin.len());
    endpoints.admin.iter().map(|admin| Endpoint { admin: admin.clone(), client: clients.next().cloned() }).collect()
}

/// A failure as the page shows it.
pub fn trouble(failure: Failure) -> Trouble {
    Trouble { message: failure.message, advice: failure.hint }
}

/// The command line that injects `plan`.
pub fn apply_line(plan: &str) -> String {
    format!("echo {} | {}", shell(plan), program::command("chaos apply -f -"))
}

impl Served {
    pub(crate) async fn start(settings: Settings, cluster: Arc<dyn Cluster>) -> io::Result<Served> {
        let dashboard = Dashboard::start(settings, cluster).await?;
        let mut private = None;
        if others_can_read_stdout() {
            let file = private.insert(NamedTempFile::with_prefix("driftkv-dashboard-")?);
            writeln!(file, "{}", dashboard.url())?;
        }
        Ok(Served { dashboard, private })
    }

    pub(crate) fn line(&self) -> String {
        match &self.private {
            Some(file) => {
                format!("dashboard: its address is in {}, because others can read this output\n", file.path().display())
            }
            None => format!("dashboard: {}\n", self.dashboard.url()),
        }
    }
}

/// Whether stdout is a file that its group or anyone may read.
fn others_can_read_stdout() -> bool {
    let metadata = io::stdout().as_fd().try_clone_to_owned().and_then(|stdout| File::from(stdout).metadata());
    metadata.is_ok_and(|metadata| metadata.is_file() && metadata.permissions().mode() & 0o044 != 0)
}

/// What to call a cluster that has the node `demo-0`: `demo`. Nodes do not know the name of their cluster, so the
/// first address stands in if the node's name has another form.
fn name_of(node: &str, named: &[AdminEndpoint]) -> String {
    match node.rsplit_once('-') {
        Some((cluster, ordinal)) if !cluster.is_empty() && ordinal.parse::<u32>().is_ok() => cluster.to_owned(),
        _ => named.first().map(|node| node.address.clone()).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::{AdminEndpoint, name_of};

    #[test]
    fn a_cluster_is_called_after_its_nodes_or_else_after_its_address() {
        let named = [AdminEndpoint::new(&Default::default(), "a:1", "a:1")];
        assert_eq!(
            ["my-shop-12", "oslo", "eu-west", ""].map(|node| name_of(node, &named)),
            ["my-shop", "a:1", "a:1", "a:1"]
        );
    }
}
