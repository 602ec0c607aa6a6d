//! One run as a Job: makes it, follows its log, fetches its files, and deletes it.
//! Order: the Job is made first, because all other objects belong to it, and it starts last. Its
//! pod keeps the files until it is told to stop.
//! Not here: the content of the objects (`objects`), the work of the pod (`in_pod`).

use std::io::{Seek, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use driftkv_commands::error::{Exit, Failure};
use driftkv_kubectl::cluster::state;
use driftkv_kubectl::logs::source::Source;
use driftkv_kubectl::site::{Site, call, call_opt};
use flate2::read::GzDecoder;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, ServiceAccount};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::api::{AttachParams, DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::lines::PodEvent;
use super::objects::{CONTAINER, KEPT_S, OUT, PROGRAM, Run};

/// How long a pod may take until it runs. Its image may have to be fetched first.
const START_MAX: Duration = Duration::from_secs(180);
/// How long one attempt to fetch the files may take.
const FETCH_MAX: Duration = Duration::from_secs(600);
/// How many attempts there are. The pod keeps the files meanwhile.
const FETCHES: u32 = 3;
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The time between two looks at the pod itself, which shows why its log has ended. It is longer
/// than a log takes to be requested again.
const POD_EVERY: Duration = Duration::from_secs(3);
/// How many lines of the log may wait.
const LINES_MAX: usize = 256;
/// How much of the files is in memory at a time.
const PART_BYTES: usize = 64 << 10;
/// A pod in one of these states will not run.
const HOPELESS: [&str; 4] = ["InvalidImageName", "ErrImageNeverPull", "ImagePullBackOff", "CreateContainerConfigError"];

/// A run whose Job exists.
pub struct Started<'a> {
    site: &'a Site,
    name: String,
}

impl<'a> Started<'a> {
    /// A run whose Job was made before.
    pub fn existing(site: &'a Site, name: &str) -> Self {
        Self { site, name: name.to_owned() }
    }

    /// Makes the objects of `run` and starts the Job.
    pub async fn new(site: &'a Site, run: &Run<'_>) -> Result<Self, Failure> {
        let job: Job = create(site, run.job()).await?;
        let started = Self::existing(site, run.name);
        let made = started.complete(run, &job.uid().unwrap_or_default()).await;
        match made {
            Ok(()) => Ok(started),
            Err(failure) => {
                let _ = started.delete().await;
                Err(failure)
            }
        }
    }

    async fn complete(&self, run: &Run<'_>, uid: &str) -> Result<(), Failure> {
        let [config, account, role, binding] = run.belongings(uid);
        create::<ConfigMap>(self.site, config).await?;
        create::<ServiceAccount>(self.site, account).await?;
        create::<Role>(self.site, role).await?;
        create::<RoleBinding>(self.site, binding).await?;
        let start = Patch::Merge(json!({"spec": {"suspend": false}}));
        let (jobs, params) = (self.jobs(), PatchParams::default());
        call(&format!("start the Job {}", self.name), jobs.patch(&self.name, &params, &start)).await.map(drop)
    }

    fn jobs(&self) -> Api<Job> {
        Api::namespaced(self.site.client.clone(), &self.site.namespace)
    }

    fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.site.client.clone(), &self.site.namespace)
    }

    /// Deletes the Job and everything that belongs to it. A current run first heals what it
    /// injected.
    pub async fn delete(&self) -> Result<(), Failure> {
        let what = format!("delete the Job {}", self.name);
        call_opt(&what, self.jobs().delete(&self.name, &DeleteParams::background())).await.map(drop)
    }

    /// Follows the run to its end, and puts its files into `dir`. Returns `false` if the run was
    /// stopped. `on_event` gets everything that the pod reports on the way.
    pub async fn follow(
        &self,
        dir: &Path,
        stop: &AtomicBool,
        mut on_event: impl FnMut(&PodEvent),
    ) -> Result<bool, Failure> {
        let Some(pod) = self.running(stop).await? else { return Ok(false) };
        let (sender, mut lines) = mpsc::channel(LINES_MAX);
        // While the pod runs, nobody needs to know why its log was requested again.
        let (troubles, _) = mpsc::channel(1);
        let source =
            Source { pod: pod.clone(), container: CONTAINER, tail: None, since: None, previous: false, follow: true };
        let reading = tokio::spawn(source.read(self.site.clone(), sender, troubles));
        let (mut looked, mut is_gone) = (Instant::now(), false);
        let outcome = loop {
            if stop.load(Ordering::Relaxed) {
                break Ok(false);
            }
            match timeout(LOOK_EVERY, lines.recv()).await {
                Ok(Some((_, line))) => match PodEvent::parse(&line.text) {
                    PodEvent::Over => break self.fetch(&pod, dir).await.map(|()| true),
                    PodEvent::Failed { message, hint } => break Err(Failure::failed(message).hint(hint)),
                    reported => on_event(&reported),
                },
                _ if looked.elapsed() > POD_EVERY => {
                    looked = Instant::now();
                    match self.gone(&pod).await {
                        // Its last lines say more. They may come when the log is requested again.
                        Some(failure) if is_gone => break Err(failure),
                        gone => is_gone = gone.is_some(),
                    }
                }
                // The log has ended, and the next look at the pod is not due yet.
                Ok(None) => sleep(LOOK_EVERY).await,
                Err(_) => {}
            }
        };
        reading.abort();
        outcome
    }

    /// Waits until the pod runs or has run, and returns its name. `None` if the run was stopped.
    async fn running(&self, stop: &AtomicBool) -> Result<Option<String>, Failure> {
        let began = Instant::now();
        let mut seen = "its Job has no pod".to_owned();
        while !stop.load(Ordering::Relaxed) {
            let pods = match call("list the pods of the run's Job", self.pods().list(&self.ours())).await {
                Ok(pods) => pods.items,
                // The API server may be unavailable for a while. The run goes on.
                Err(failure) if failure.exit == Exit::Unavailable && began.elapsed() < START_MAX => {
                    sleep(LOOK_EVERY).await;
                    continue;
                }
                Err(failure) => return Err(failure),
            };
            if let Some(pod) = pods.first() {
                let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref()).unwrap_or_default();
                if ["Running", "Succeeded", "Failed"].contains(&phase) {
                    return Ok(Some(pod.name_any()));
                }
                seen = format!("{} is {}", pod.name_any(), state(pod));
            }
            let is_hopeless = HOPELESS.iter().any(|word| seen.ends_with(word));
            if is_hopeless || began.elapsed() > START_MAX {
                let after = began.elapsed().as_secs();
                return Err(Failure::unavailable(format!("the pod of the run does not start: {seen} after {after} s"))
                    .hint(format!("`kubectl get events -n {}` shows why.", self.site.namespace)));
            }
            sleep(LOOK_EVERY).await;
        }
        Ok(None)
    }

    /// Whether the pod has ended. `false` if that is unknown.
    pub async fn has_ended(&self) -> bool {
        let pods = call("list the pods of the run's Job", self.pods().list(&self.ours())).await;
        let phase = |pod: &Pod| pod.status.as_ref().and_then(|status| status.phase.clone()).unwrap_or_default();
        pods.is_ok_and(|pods| pods.items.iter().any(|pod| ["Succeeded", "Failed"].contains(&phase(pod).as_str())))
    }

    fn ours(&self) -> ListParams {
        ListParams::default().labels(&format!("batch.kubernetes.io/job-name={}", self.name))
    }

    /// Why the pod will report nothing more. `None` if it may still report.
    async fn gone(&self, pod: &str) -> Option<Failure> {
        let found = match call_opt("look at the pod of the run", self.pods().get(pod)).await {
            Ok(found) => found,
            // The API server may be unavailable for a while. The run goes on.
            Err(_) => return None,
        };
        let reported = match found {
            None => format!("{pod} was deleted"),
            Some(pod) => {
                let status = pod.status.clone().unwrap_or_default();
                if !matches!(status.phase.as_deref(), Some("Failed" | "Succeeded")) {
                    return None;
                }
                format!("{} ended: {} {}", pod.name_any(), state(&pod), status.message.unwrap_or_default())
            }
        };
        Some(Failure::failed(format!("the run did not finish: {}", reported.trim_end())).hint(self.look()))
    }

    fn look(&self) -> String {
        let namespace = &self.site.namespace;
        format!(
            "`kubectl describe job/{0} -n {namespace}` and `kubectl logs job/{0} -n {namespace}` show why, for {KEPT_S} s.",
            self.name
        )
    }

    async fn fetch(&self, pod: &str, dir: &Path) -> Result<(), Failure> {
        let mut last = None;
        for _ in 0..FETCHES {
            match timeout(FETCH_MAX, self.fetch_once(pod, dir)).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(failure)) => last = Some(failure),
                Err(_) => last = Some(Failure::unavailable(format!("not finished in {} s", FETCH_MAX.as_secs()))),
            }
        }
        let why = last.map_or_else(String::new, |failure| failure.message);
        Err(Failure::failed(format!("the files of the run cannot be fetched from {pod}: {why}")))
    }

    /// Receives the whole archive before unpacking any of it, so that half an answer leaves
    /// nothing.
    async fn fetch_once(&self, pod: &str, dir: &Path) -> Result<(), Failure> {
        let wrong = |error: std::io::Error| Failure::failed(error.to_string());
        let params = AttachParams::default().container(CONTAINER).stderr(false);
        let words = [PROGRAM, "lab", "pack", OUT];
        let mut process = call("exec", self.pods().exec(pod, words, &params)).await?;
        let mut from = process.stdout().ok_or_else(|| Failure::failed("the API server gave no stream"))?;
        let mut file = tempfile::tempfile().map_err(wrong)?;
        let mut part = vec![0; PART_BYTES];
        loop {
            let count = from.read(&mut part).await.map_err(wrong)?;
            match part.get(..count) {
                None | Some([]) => break,
                Some(bytes) => file.write_all(bytes).map_err(wrong)?,
            }
        }
        tokio::task::block_in_place(|| unpack(file, dir)).map_err(wrong)
    }
}

/// Unpacks everything or nothing. After an interruption, the run counts as unfinished.
fn unpack(mut file: std::fs::File, dir: &Path) -> std::io::Result<()> {
    file.rewind()?;
    let parent = dir.parent().unwrap_or(dir);
    let all = tempfile::tempdir_in(parent)?;
    tar::Archive::new(GzDecoder::new(file)).unpack(all.path())?;
    std::fs::remove_dir(dir)?;
    std::fs::rename(all.keep(), dir)
}

/// Creates one object.
async fn create<K>(site: &Site, object: Value) -> Result<K, Failure>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + Serialize
        + DeserializeOwned
        + std::fmt::Debug,
{
    let object: K = serde_json::from_value(object).map_err(|error| Failure::failed(error.to_string()))?;
    let what = format!("make the {} {} in namespace {}", K::kind(&()), object.name_any(), site.namespace);
    let api: Api<K> = Api::namespaced(site.client.clone(), &site.namespace);
    call(&what, api.create(&PostParams::default(), &object)).await
}
