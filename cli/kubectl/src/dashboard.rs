//! `kubectl driftkv dashboard`: the dashboard of a KVCluster, through port-forwards that follow its pods.
//!
//! Invariants: faults go through the annotation, so the operator's opt-ins hold and the status shows them. The
//! command does not end while it waits for the operator, because a plan that is refused must be taken back.
//! Not here: serving the page (`driftkv_commands::dashboard`), and the annotation (`chaos/steer.rs`).

use std::path::Path;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use driftkv_admin::AdminEndpoint;
use driftkv_commands::args::DashboardArgs;
use driftkv_commands::chaos::survives;
use driftkv_commands::dashboard::{PLAN, apply_line, first_answer, pairs, serve, trouble};
use driftkv_commands::endpoints::Endpoints;
use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::program;
use driftkv_commands::signals::Signals;
use driftkv_commands::style::{self, shell};
use driftkv_dashboard::{Endpoint, Line, Settings, Work};
use driftkv_proto::faults::Experiment;
use kube::ResourceExt;
use tokio::sync::Mutex;

use super::args::Which;
use super::chaos::{quorums, steer};
use super::cluster::Cluster;
use super::credentials::{self, Port};
use super::forward::Forwards;
use super::site::Site;

/// How long the administrator's Secret is used before it is read again. Its token and its CA can change.
const SECRET_AGE_MAX: Duration = Duration::from_secs(10);

/// A KVCluster.
struct Forwarded {
    site: Site,
    name: String,
    user: Option<String>,
    /// The port-forwards, and when their credentials were read.
    forwards: Mutex<(Forwards, Instant)>,
    /// Their local addresses, for command lines.
    last: std::sync::Mutex<Endpoints>,
    /// It is locked while a plan waits for the operator.
    asking: Arc<Mutex<()>>,
}

/// Runs the command until a signal comes.
pub async fn run(which: &Which, args: &DashboardArgs) -> Result<(), Failure> {
    let (site, cluster, pods, connector) = super::find(which, Port::Admin).await?;
    let forwards = Forwards::open(&site, &pods, connector).await?;
    let endpoints = forwards.endpoints();
    if first_answer(&endpoints.admin).await?.is_none() {
        // The page can wait for pods, but not for a right to reach them.
        match forwards.explain::<()>(Err(Failure::unavailable("no node can be reached"))) {
            Err(failure) if failure.exit != Exit::Unavailable => return Err(failure),
            _ => {}
        }
    }
    let [_, r, w] = quorums(&cluster).map(|count| u32::try_from(count).unwrap_or_default());
    let settings = Settings {
        name: cluster.name.clone(),
        port: args.port.unwrap_or(0),
        others: None,
        quorums: Some([r, w]),
        context_flag: program::context_flag(),
    };
    let (asking, mut signals) = (Arc::<Mutex<()>>::default(), Signals::new()?);
    let forwarded = Forwarded {
        site,
        name: cluster.name,
        user: which.as_user.clone(),
        forwards: Mutex::new((forwards, Instant::now())),
        last: endpoints.into(),
        asking: Arc::clone(&asking),
    };
    serve(settings, Arc::new(forwarded), &mut signals).await?;
    if asking.try_lock().is_ok() {
        return Ok(());
    }
    style::note("waiting for the operator's answer to a fault plan; Ctrl-C again ends now");
    tokio::select! {
        _ = asking.lock() => Ok(()),
        () = signals.next() => Err(Failure::failed("the fault plan may still begin")
            .hint(format!("`{}` prevents that.", program::command("chaos clear")))),
    }
}

impl Forwarded {
    /// Forwards to the pods of now. A member whose pod is being replaced keeps its local ports.
    async fn follow(&self) -> Result<Vec<Endpoint>, Failure> {
        let cluster = self.cluster().await?;
        let mut names = cluster.members();
        let pods = cluster.pods(&self.site).await?;
        let surplus: Vec<String> = pods.iter().map(ResourceExt::name_any).filter(|pod| !names.contains(pod)).collect();
        names.extend(surplus);
        let (forwards, read_at) = &mut *self.forwards.lock().await;
        if read_at.elapsed() > SECRET_AGE_MAX {
            forwards.reach_with(credentials::connector(&self.site, &cluster, Port::Admin, self.user.as_deref()).await?);
            *read_at = Instant::now();
        }
        forwards.keep_to(&self.site, &names).await?;
        let endpoints = forwards.endpoints();
        *self.last.lock().unwrap_or_else(PoisonError::into_inner) = endpoints.clone();
        Ok(pairs(&endpoints))
    }

    async fn cluster(&self) -> Result<Cluster, Failure> {
        Cluster::find(&self.site, Some(&self.name)).await
    }

    async fn inject(&self, text: &str, experiment: &Experiment) -> Result<(), Failure> {
        let cluster = self.cluster().await?;
        survives(experiment, &cluster.members(), quorums(&cluster), Path::new(PLAN))?;
        let asking = Arc::clone(&self.asking).lock_owned().await;
        let (site, text, experiment) = (self.site.clone(), text.to_owned(), experiment.clone());
        // The task goes on if the page is closed, so that it can take a refused plan back.
        let begun = tokio::spawn(async move {
            let _asking = asking;
            steer::begin(&site, &cluster.name, &text, &experiment).await
        });
        begun.await.unwrap_or_else(|error| Err(Failure::failed(error.to_string())))
    }

    /// The plugin has no load. `driftkv` can send one through these port-forwards.
    fn load_line(&self, flags: &str) -> String {
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let credentials = if last.connector.credentials().is_some() { " --credentials FOLDER_OF_A_USER" } else { "" };
        format!("driftkv lab load {flags} --endpoint {}{credentials}", last.client.join(","))
    }
}

impl driftkv_dashboard::Cluster for Forwarded {
    fn nodes(&self) -> Work<'_, Vec<Endpoint>> {
        Box::pin(async { self.follow().await.map_err(trouble) })
    }

    fn apply<'a>(&'a self, _: &'a [AdminEndpoint], text: &'a str, experiment: &'a Experiment) -> Work<'a, ()> {
        Box::pin(async { self.inject(text, experiment).await.map_err(trouble) })
    }

    fn clear<'a>(&'a self, _: &'a [AdminEndpoint], id: &'a str) -> Work<'a, ()> {
        let is_meant = move |asked: &str| id.is_empty() || asked == id;
        Box::pin(async move { steer::end(&self.site, &self.name, is_meant).await.map_err(trouble) })
    }

    fn command(&self, line: Line<'_>) -> String {
        match line {
            // A KVCluster has one plan at a time, so the plugin takes no id.
            Line::Cluster(words) if words.starts_with("chaos clear ") => program::command("chaos clear"),
            Line::Cluster(words) => program::command(words),
            Line::Request(words, node) => program::command(&format!("{words} --via {}", shell(&node.admin.name))),
            Line::Apply(plan) => apply_line(plan),
            Line::Load(flags) => self.load_line(flags),
        }
    }
}
