//! The StatefulSet. Its pods start together, only the operator replaces them, and the volumes of
//! members are always kept.
//! Invariants: the pod template depends on the spec alone, so a newer operator does not restart
//! pods. A test compares it with `golden.yaml`. Nothing runs as root, and nothing needs a shell.

use std::collections::BTreeMap;

use driftkv_proto::{ADMIN_PORT, CLIENT_PORT, PEER_PORT};
use k8s_openapi::api::apps::v1::{
    StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy, StatefulSetSpec, StatefulSetUpdateStrategy,
};
use k8s_openapi::api::core::v1::{
    Capabilities, ConfigMapVolumeSource, Container, ContainerPort, EnvVar, EnvVarSource, GRPCAction, KeyToPath,
    Lifecycle, LifecycleHandler, ObjectFieldSelector, PersistentVolumeClaim, PersistentVolumeClaimSpec,
    PodSecurityContext, PodSpec, PodTemplateSpec, Probe, SeccompProfile, SecretVolumeSource, SecurityContext,
    SleepAction, TopologySpreadConstraint, Volume, VolumeMount, VolumeResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};

use super::super::names::{ANNOTATION_BACKUP_ID, CLAIM, LABEL_ZONE, Names};
use super::super::token::ACCEPTED;
use super::config::{FILE, config_name};
use super::network::{PORTS, redis_port};
use super::{Defaults, Shape, folder};
use crate::crd::KVCluster;
use crate::spec::{PodsSpec, StorageSpec};

/// The user of the image.
const USER: i64 = 65_532;
const CONFIG_DIR: &str = "/etc/driftkv";
const TOKEN_DIR: &str = "/etc/driftkv-admin";
/// Only the owner may read the token. Kubernetes adds read access for the group in `fsGroup`, which
/// is the group of the process.
const TOKEN_MODE: i32 = 0o400;
/// The node uses a directory inside the volume, because a new volume may contain `lost+found`.
pub(super) const VOLUME_DIR: &str = "/var/lib/driftkv";
const DATA_DIR: &str = "/var/lib/driftkv/data";
/// How many seconds a pod keeps serving after its deletion. Clients still reach it until every
/// machine has learned the new endpoints.
const PRE_STOP_S: i64 = 5;
/// Enough for the sleep above, 8 s for requests in flight, and the last sync.
const GRACE_S: i64 = 30;
/// The health service of the process. It checks only the driver's loop, never the disk or the
/// peers.
const ALIVE: &str = "";
/// The health service that says whether the node takes client requests.
const READY: &str = "driftkv.v1.Kv";

/// Builds the StatefulSet of `cluster`.
pub(super) fn stateful_set(cluster: &KVCluster, names: &Names, defaults: &Defaults, shape: Shape) -> StatefulSet {
    let config = config_name(&cluster.spec, names, shape);
    let image = cluster.spec.image.as_ref().unwrap_or(&defaults.image);
    let user = defaults.fixed_user.then_some(USER);
    let selector = LabelSelector { match_labels: Some(names.selector()), ..LabelSelector::default() };
    let PodsSpec { image_pull_secrets, node_selector, tolerations, priority_class_name } = &cluster.spec.pods;
    let folder = shape.has_folder.then(|| folder::volume(&cluster.spec, names, TOKEN_MODE));
    let pod = PodSpec {
        image_pull_secrets: some(image_pull_secrets.iter().map(Into::into).collect()),
        node_selector: Some(node_selector.clone()).filter(|labels| !labels.is_empty()),
        tolerations: some(tolerations.iter().map(Into::into).collect()),
        priority_class_name: priority_class_name.clone(),
        service_account_name: Some(names.cluster.clone()),
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        termination_grace_period_seconds: Some(GRACE_S),
        security_context: Some(PodSecurityContext {
            run_as_non_root: Some(true),
            run_as_user: user,
            run_as_group: user,
            fs_group: user,
            fs_group_change_policy: Some("OnRootMismatch".to_owned()),
            seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".to_owned(), ..SeccompProfile::default() }),
            ..PodSecurityContext::default()
        }),
        topology_spread_constraints: Some(
            [LABEL_ZONE, "kubernetes.io/hostname"].map(|key| spread(key, &selector)).into(),
        ),
        containers: vec![container(cluster, names, image, shape)],
        volumes: Some([config_volume(&config), token_volume(names)].into_iter().chain(folder).collect()),
        ..PodSpec::default()
    };
    let template = PodTemplateSpec {
        metadata: Some(ObjectMeta { labels: Some(names.labels()), ..ObjectMeta::default() }),
        spec: Some(pod),
    };
    // Claims go only with the pods that the operator removes, and not if somebody scales the set by hand.
    let when_scaled = if shape.is_shedding && cluster.spec.storage.delete_when_scaled { "Delete" } else { "Retain" };
    let spec = StatefulSetSpec {
        replicas: Some(i32::try_from(shape.pods).unwrap_or(i32::MAX)),
        service_name: Some(names.nodes_service()),
        pod_management_policy: Some("Parallel".to_owned()),
        update_strategy: Some(StatefulSetUpdateStrategy { type_: Some("OnDelete".to_owned()), rolling_update: None }),
        persistent_volume_claim_retention_policy: Some(StatefulSetPersistentVolumeClaimRetentionPolicy {
            when_deleted: Some("Retain".to_owned()),
            when_scaled: Some(when_scaled.to_owned()),
        }),
        revision_history_limit: Some(5),
        selector,
        template,
        volume_claim_templates: Some(vec![claim(names, &cluster.spec.storage, shape.backup_id)]),
        ..StatefulSetSpec::default()
    };
    let metadata = ObjectMeta { name: Some(names.cluster.clone()), ..ObjectMeta::default() };
    StatefulSet { metadata, spec: Some(spec), ..StatefulSet::default() }
}

/// Leaves out an empty list, so that the template of pods without it does not change.
fn some<T>(list: Vec<T>) -> Option<Vec<T>> {
    Some(list).filter(|list| !list.is_empty())
}

fn config_volume(config: &str) -> Volume {
    Volume {
        name: "config".to_owned(),
        config_map: Some(ConfigMapVolumeSource { name: config.to_owned(), ..ConfigMapVolumeSource::default() }),
        ..Volume::default()
    }
}

/// The Secret with the admin tokens, as a volume.
///
/// It is never optional, because a node without it would let everybody in. Kubernetes updates the
/// file in running pods.
fn token_volume(names: &Names) -> Volume {
    let file = KeyToPath { key: ACCEPTED.to_owned(), path: ACCEPTED.to_owned(), mode: None };
    Volume {
        name: "admin-token".to_owned(),
        secret: Some(SecretVolumeSource {
            secret_name: Some(names.admin_secret()),
            default_mode: Some(TOKEN_MODE),
            items: Some(vec![file]),
            optional: Some(false),
        }),
        ..Volume::default()
    }
}

/// Spreads the pods evenly over the values of the label `key`, if possible.
fn spread(key: &str, selector: &LabelSelector) -> TopologySpreadConstraint {
    TopologySpreadConstraint {
        max_skew: 1,
        topology_key: key.to_owned(),
        when_unsatisfiable: "ScheduleAnyway".to_owned(),
        label_selector: Some(selector.clone()),
        ..TopologySpreadConstraint::default()
    }
}

fn claim(names: &Names, storage: &StorageSpec, backup_id: Option<u64>) -> PersistentVolumeClaim {
    let size = BTreeMap::from([("storage".to_owned(), Quantity(storage.size.clone()))]);
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(CLAIM.to_owned()),
            labels: Some(names.volume_labels()),
            annotations: backup_id.map(|id| [(ANNOTATION_BACKUP_ID.to_owned(), format!("{id:016x}"))].into()),
            ..ObjectMeta::default()
        },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            storage_class_name: storage.class_name.clone(),
            resources: Some(VolumeResourceRequirements { requests: Some(size), limits: None }),
            ..PersistentVolumeClaimSpec::default()
        }),
        ..PersistentVolumeClaim::default()
    }
}

fn container(cluster: &KVCluster, names: &Names, image: &str, shape: Shape) -> Container {
    let (has_folder, restore) = (shape.has_folder, restore(cluster, names, shape.backup_id));
    let port = |(name, port): (&str, u16)| ContainerPort {
        name: Some(name.to_owned()),
        container_port: i32::from(port),
        protocol: Some("TCP".to_owned()),
        ..ContainerPort::default()
    };
    let mount = |name: &str, path: &str, read_only: bool| VolumeMount {
        name: name.to_owned(),
        mount_path: path.to_owned(),
        read_only: read_only.then_some(true),
        ..VolumeMount::default()
    };
    let mounts =
        [mount("config", CONFIG_DIR, true), mount("admin-token", TOKEN_DIR, true), mount(CLAIM, VOLUME_DIR, false)];
    let folder = has_folder.then(|| mount(folder::FOLDER, folder::DIRECTORY, true));
    // Unauthenticated clients can crowd the client port, where a probe is one of them. The NetworkPolicy guards the
    // admin port.
    let ready_port = if has_folder { ADMIN_PORT } else { CLIENT_PORT };
    Container {
        name: "node".to_owned(),
        image: Some(image.to_owned()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        command: Some(vec!["/usr/local/bin/driftkv-node".to_owned()]),
        env: Some(
            environment(names)
                .into_iter()
                .chain(restore)
                .chain(http_hosts(cluster))
                .chain(error_codes(cluster))
                .collect(),
        ),
        ports: Some(PORTS.into_iter().chain(redis_port(&cluster.spec)).map(port).collect()),
        resources: cluster.spec.resources.as_ref().map(Into::into),
        volume_mounts: Some(mounts.into_iter().chain(folder).collect()),
        // Order: the liveness probe starts only after the startup probe has succeeded. Reading a
        // large journal may take minutes, and must not count as a failure.
        startup_probe: Some(probe(i32::from(ADMIN_PORT), ALIVE, 1, 5, 600)),
        liveness_probe: Some(probe(i32::from(ADMIN_PORT), ALIVE, 10, 5, 6)),
        readiness_probe: Some(probe(i32::from(ready_port), READY, 2, 2, 3)),
        lifecycle: Some(Lifecycle {
            pre_stop: Some(LifecycleHandler {
                sleep: Some(SleepAction { seconds: PRE_STOP_S }),
                ..LifecycleHandler::default()
            }),
            ..Lifecycle::default()
        }),
        security_context: Some(SecurityContext {
            allow_privilege_escalation: Some(false),
            read_only_root_filesystem: Some(true),
            run_as_non_root: Some(true),
            capabilities: Some(Capabilities { drop: Some(vec!["ALL".to_owned()]), add: None }),
            ..SecurityContext::default()
        }),
        ..Container::default()
    }
}

fn environment(names: &Names) -> Vec<EnvVar> {
    let plain = |name: &str, value: String| EnvVar { name: name.to_owned(), value: Some(value), value_from: None };
    let field = ObjectFieldSelector { field_path: "metadata.name".to_owned(), api_version: None };
    let name = EnvVar {
        name: "DRIFTKV_NAME".to_owned(),
        value: None,
        value_from: Some(EnvVarSource { field_ref: Some(field), ..EnvVarSource::default() }),
    };
    // Kubernetes replaces `$(DRIFTKV_NAME)`, so that variable must come first.
    let address = |port| names.address("$(DRIFTKV_NAME)", port);
    vec![
        name,
        plain("DRIFTKV_CONFIG", format!("{CONFIG_DIR}/{FILE}")),
        plain("DRIFTKV_DATA", DATA_DIR.to_owned()),
        // This setting is not in the file, because an older image would refuse the unknown key. It
        // ignores an unknown variable.
        plain("DRIFTKV_ADMIN_TOKEN_FILE", format!("{TOKEN_DIR}/{ACCEPTED}")),
        plain("DRIFTKV_ADVERTISE_CLIENT", address(CLIENT_PORT)),
        plain("DRIFTKV_ADVERTISE_PEER", address(PEER_PORT)),
        plain("DRIFTKV_ADVERTISE_ADMIN", address(ADMIN_PORT)),
    ]
}

/// A node acts once on each value. It is not the UID, so a KVCluster that is applied again goes on with
/// its data. It has the id of the backup, because the copies may remember an earlier backup of the same name.
fn restore(cluster: &KVCluster, names: &Names, backup_id: Option<u64>) -> Option<EnvVar> {
    let id = backup_id.map(|id| format!(".{id:016x}")).unwrap_or_default();
    let value = format!("{}.{}.{}{id}", names.namespace, names.cluster, cluster.spec.restore_from.as_ref()?);
    Some(EnvVar { name: "DRIFTKV_RESTORE".to_owned(), value: Some(value), value_from: None })
}

/// This setting is not in the file, because an older image would refuse the unknown key.
fn http_hosts(cluster: &KVCluster) -> Option<EnvVar> {
    let value = Some(cluster.spec.http_hosts.join(",")).filter(|hosts| !hosts.is_empty())?;
    Some(EnvVar { name: "DRIFTKV_HTTP_HOSTS".to_owned(), value: Some(value), value_from: None })
}

/// This is a variable for the same reason. The tag of an image does not say which release it has.
fn error_codes(cluster: &KVCluster) -> Option<EnvVar> {
    let value = cluster.spec.has_redis_error_codes().then(|| true.to_string())?;
    Some(EnvVar { name: "DRIFTKV_REDIS_ERROR_CODES".to_owned(), value: Some(value), value_from: None })
}

fn probe(port: i32, service: &str, period: i32, timeout: i32, failures: i32) -> Probe {
    Probe {
        grpc: Some(GRPCAction { port, service: Some(service.to_owned()) }),
        period_seconds: Some(period),
        timeout_seconds: Some(timeout),
        failure_threshold: Some(failures),
        ..Probe::default()
    }
}
