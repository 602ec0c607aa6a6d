//! Picks out what plans need to know about a pod.
//! Invariant: every pod waits for a machine and for readiness while it starts. That counts as a
//! problem only after [`GRACE_PERIOD_S`].

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ContainerState, ContainerStatus, Pod, PodCondition};
use k8s_openapi::jiff::Timestamp;
use kube::{Client, ResourceExt};

use super::super::names::{LABEL_ZONE, Names};
use super::super::resources::FOLDER;
use super::events::{ObservedEvent, about};

/// The annotation that `kubectl rollout restart` puts into the template of the pods.
pub const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";
/// The name of the container of driftkv.
const NODE: &str = "node";
/// How many seconds a pod may wait for a machine, or for readiness, before a person should look.
const GRACE_PERIOD_S: i64 = 30;

/// A pod of the StatefulSet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodView {
    /// Its ordinal in the StatefulSet.
    pub ordinal: u32,
    /// The name of the pod.
    pub name: String,
    /// The UID, which tells this pod from others of the same name.
    pub uid: String,
    /// When the pod was created, in seconds since 1970.
    pub made_s: i64,
    /// The revision of the StatefulSet that the pod was made from.
    pub revision: String,
    /// The image of its node.
    pub image: Option<String>,
    /// The name of the ConfigMap with its settings.
    pub config: Option<String>,
    /// The IP of the pod, if it has one and is running.
    pub ip: Option<String>,
    /// The machine that the pod runs on.
    pub machine: Option<String>,
    /// The zone in the pod's own label.
    pub zone_label: Option<String>,
    /// Whether the container of the node runs.
    pub is_running: bool,
    /// Whether the pod mounts the folder of a cluster with keys.
    pub has_folder: bool,
    /// Whether the pod is ready.
    pub is_ready: bool,
    /// Whether the pod has been unready for longer than a start takes.
    pub is_late: bool,
    /// Whether the pod is being deleted.
    pub is_deleting: bool,
    /// Whether the pod should have ended long ago, and still exists.
    pub is_overdue: bool,
    /// The value of [`RESTARTED_AT`] in the pod.
    pub restarted_at: Option<String>,
    /// Why the pod cannot start without help, if that is so.
    pub stuck: Option<String>,
    /// The exit code with which the node last ended in this pod.
    pub last_exit_code: Option<i32>,
}

/// The view of `pod`. `None`: it belongs to another StatefulSet of that name, or has no ordinal.
pub(super) fn view(names: &Names, set: Option<&str>, pod: Pod, now: Timestamp) -> Option<(u32, PodView)> {
    let owner = pod.owner_references().iter().find(|owner| owner.controller == Some(true));
    // Pods have no owner while their StatefulSet is made again.
    if owner.is_some_and(|owner| Some(owner.uid.as_str()) != set) {
        return None;
    }
    let name = pod.name_any();
    let ordinal = names.ordinal(&name)?;
    let status = pod.status.clone().unwrap_or_default();
    let holds = |kind: &str| status.conditions.iter().flatten().any(|c| c.type_ == kind && c.status == "True");
    let unready = status.conditions.iter().flatten().find(|c| c.type_ == "Ready" && c.status != "True");
    let is_running = status.phase.as_deref() == Some("Running");
    let node = status.container_statuses.iter().flatten().find(|container| container.name == NODE);
    let volume = |name: &str| pod.spec.as_ref()?.volumes.as_ref()?.iter().find(|volume| volume.name == name);
    let view = PodView {
        ordinal,
        uid: pod.uid().unwrap_or_default(),
        made_s: pod.creation_timestamp().map_or(0, |time| time.0.as_second()),
        revision: pod.labels().get("controller-revision-hash").cloned().unwrap_or_default(),
        image: pod.spec.as_ref().and_then(|spec| spec.containers.iter().find(|it| it.name == NODE)?.image.clone()),
        config: volume("config").and_then(|volume| Some(volume.config_map.as_ref()?.name.clone())),
        ip: status.pod_ip.clone().filter(|_| is_running),
        machine: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
        zone_label: pod.labels().get(LABEL_ZONE).cloned(),
        is_running: node.map_or(is_running, |node| node.state.as_ref().is_some_and(|state| state.running.is_some())),
        has_folder: volume(FOLDER).is_some(),
        is_ready: holds("Ready"),
        is_late: unready.is_some_and(|condition| is_old(condition, now)),
        is_deleting: pod.metadata.deletion_timestamp.is_some(),
        is_overdue: pod.metadata.deletion_timestamp.as_ref().is_some_and(|due| is_long_ago(due.0, now)),
        restarted_at: pod.annotations().get(RESTARTED_AT).cloned(),
        // Containers may fail while they are stopped, and the next pod starts anew anyway.
        stuck: stuck(&pod, now).filter(|_| pod.metadata.deletion_timestamp.is_none()),
        last_exit_code: last_exit_code(&pod),
        name,
    };
    Some((ordinal, view))
}

/// States that end only when a person or the operator changes something.
const STUCK: [&str; 8] = [
    "CrashLoopBackOff",
    "ImagePullBackOff",
    "ErrImagePull",
    "ErrImageNeverPull",
    "InvalidImageName",
    "CreateContainerConfigError",
    "CreateContainerError",
    "RunContainerError",
];

fn is_old(condition: &PodCondition, now: Timestamp) -> bool {
    condition.last_transition_time.as_ref().is_some_and(|since| is_long_ago(since.0, now))
}

fn is_long_ago(time: Timestamp, now: Timestamp) -> bool {
    now.as_second().saturating_sub(time.as_second()) >= GRACE_PERIOD_S
}

fn stuck(pod: &Pod, now: Timestamp) -> Option<String> {
    let status = pod.status.as_ref()?;
    if status.phase.as_deref() == Some("Failed") {
        let why = status.reason.as_deref().or(status.message.as_deref()).unwrap_or("its container ended");
        return Some(format!("the pod failed: {why}"));
    }
    let unschedulable = status.conditions.iter().flatten().find(|condition| {
        condition.type_ == "PodScheduled"
            && condition.reason.as_deref() == Some("Unschedulable")
            && is_old(condition, now)
    });
    if let Some(condition) = unschedulable {
        return Some(format!("it cannot be scheduled: {}", condition.message.as_deref().unwrap_or_default()));
    }
    let containers = status.container_statuses.iter().chain(&status.init_container_statuses).flatten();
    let (node, others): (Vec<&ContainerStatus>, Vec<&ContainerStatus>) = containers.partition(|it| it.name == NODE);
    node.into_iter().chain(others).find_map(|container| {
        let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref())?;
        let reason = waiting.reason.as_deref().filter(|reason| STUCK.contains(reason))?;
        let message = waiting.message.as_deref().unwrap_or_default();
        let last = container.last_state.as_ref().map(ended).unwrap_or_default();
        let whose = if container.name == NODE { String::new() } else { format!("container {}: ", container.name) };
        Some(format!("{whose}{reason}: {message}{last}"))
    })
}

/// Marks the pods as stuck that their machine cannot set up, as with a Secret that is missing. Only
/// events say that.
pub(super) async fn explain_waits(client: &Client, names: &Names, pods: &mut BTreeMap<u32, PodView>) {
    /// For how many pods to read events in one pass.
    const PODS_MAX: usize = 3;
    let is_waiting = |pod: &&mut PodView| {
        pod.is_late && pod.machine.is_some() && pod.ip.is_none() && pod.stuck.is_none() && !pod.is_deleting
    };
    let waiting: Vec<&mut PodView> = pods.values_mut().filter(is_waiting).take(PODS_MAX).collect();
    for pod in waiting {
        pod.stuck = failed_setup(&about(client, names, &pod.uid).await);
    }
}

/// What the newest event says, if it reports that a pod cannot be set up. An older one was overcome.
pub(super) fn failed_setup(events: &[ObservedEvent]) -> Option<String> {
    let is_failure = |event: &ObservedEvent| {
        ["FailedMount", "FailedAttachVolume", "FailedCreatePodSandBox"].contains(&event.reason.as_str())
    };
    let last = events.iter().max_by_key(|event| (event.at_s, is_failure(event)))?;
    is_failure(last).then(|| format!("{}: {}", last.reason, last.message))
}

fn last_exit_code(pod: &Pod) -> Option<i32> {
    let node = pod.status.as_ref()?.container_statuses.iter().flatten().find(|container| container.name == NODE)?;
    [&node.state, &node.last_state].into_iter().find_map(|state| Some(state.as_ref()?.terminated.as_ref()?.exit_code))
}

/// How the last run ended: its exit code, and the reason if Kubernetes knows more than that.
fn ended(state: &ContainerState) -> String {
    let Some(ended) = &state.terminated else { return String::new() };
    let reason = ended.reason.as_deref().filter(|reason| !["", "Error", "Completed"].contains(reason));
    format!(" (last exit code {}{})", ended.exit_code, reason.map(|reason| format!(", {reason}")).unwrap_or_default())
}
