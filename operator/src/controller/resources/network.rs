//! Who can reach a cluster, and how many of its pods may be evicted: the Services, the
//! NetworkPolicy, the disruption budget, the ServiceAccount and the ServiceMonitor.
//! Invariant: the headless Service also publishes nodes that are not ready, because nodes must find
//! each other to become ready. The client Service publishes only ready nodes.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Service, ServiceAccount, ServicePort, ServiceSpec};
use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec,
};
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};

use driftkv_proto::{ADMIN_PORT, CLIENT_PORT, METRICS_PORT, PEER_PORT, REDIS_PORT};

use super::super::names::{LABEL_SERVICE, MANAGER, Names};
use crate::crd::{LAB, LABEL_LAB_CLUSTER};
use crate::spec::{KVClusterSpec, Template};

/// The ports of a node by name.
pub(super) const PORTS: [(&str, u16); 4] =
    [("client", CLIENT_PORT), ("peer", PEER_PORT), ("admin", ADMIN_PORT), ("metrics", METRICS_PORT)];

/// The port of the Redis API by name, if the cluster has one.
pub(super) fn redis_port(spec: &KVClusterSpec) -> Option<(&'static str, u16)> {
    spec.redis.as_ref().map(|_| ("redis", REDIS_PORT))
}

fn meta(name: String) -> ObjectMeta {
    ObjectMeta { name: Some(name), ..ObjectMeta::default() }
}

fn service(name: String, names: &Names, ports: &[(&str, u16)], headless: bool, speaks_tls: bool) -> Service {
    // Gateways and meshes would take TLS for broken HTTP/2 in clear text.
    let grpc = (!speaks_tls).then_some("kubernetes.io/h2c");
    let port = |(name, port): &(&str, u16)| ServicePort {
        name: Some((*name).to_owned()),
        port: i32::from(*port),
        target_port: Some(IntOrString::String((*name).to_owned())),
        protocol: Some("TCP".to_owned()),
        app_protocol: match *name {
            "metrics" => Some("http".to_owned()),
            "redis" => None,
            _ => grpc.map(str::to_owned),
        },
        ..ServicePort::default()
    };
    let spec = ServiceSpec {
        selector: Some(names.selector()),
        ports: Some(ports.iter().map(port).collect()),
        cluster_ip: headless.then(|| "None".to_owned()),
        publish_not_ready_addresses: headless.then_some(true),
        ..ServiceSpec::default()
    };
    Service { metadata: meta(name), spec: Some(spec), ..Service::default() }
}

/// The headless Service, which gives each node a DNS name.
pub(super) fn nodes_service(names: &Names, speaks_tls: bool) -> Service {
    let mut service = service(names.nodes_service(), names, &PORTS, true, speaks_tls);
    service.metadata.labels = Some([(LABEL_SERVICE.to_owned(), "nodes".to_owned())].into());
    service
}

/// The Service for clients.
///
/// It finds the ports of pods by their names. So during the rollout that adds the Redis API, that port leads only to
/// the pods that have it.
pub(super) fn client_service(names: &Names, spec: &KVClusterSpec, speaks_tls: bool) -> Service {
    let ports: Vec<(&str, u16)> = PORTS.into_iter().take(1).chain(redis_port(spec)).collect();
    service(names.cluster.clone(), names, &ports, false, speaks_tls)
}

/// Restricts who may connect to each port.
///
/// Client and metrics ports are open to everybody. The peer port is open to nodes of the cluster.
/// The admin port is open to the operator. If faults are allowed, it is also open to runs of the
/// laboratory in the same namespace.
///
/// The rules have the numbers of the ports. Some networks, such as OVN-Kubernetes, do not know their
/// names, and then block or open every port.
pub(super) fn policy(names: &Names, allows_faults: bool) -> NetworkPolicy {
    let labels =
        |labels: BTreeMap<String, String>| LabelSelector { match_labels: Some(labels), ..LabelSelector::default() };
    let nodes = NetworkPolicyPeer { pod_selector: Some(labels(names.selector())), ..NetworkPolicyPeer::default() };
    let operator = NetworkPolicyPeer {
        namespace_selector: Some(LabelSelector::default()),
        pod_selector: Some(labels([("app.kubernetes.io/name".to_owned(), MANAGER.to_owned())].into())),
        ..NetworkPolicyPeer::default()
    };
    let runs = [("app.kubernetes.io/name", LAB), (LABEL_LAB_CLUSTER, names.cluster.as_str())];
    let runs = NetworkPolicyPeer {
        pod_selector: Some(labels(runs.map(|(key, value)| (key.to_owned(), value.to_owned())).into())),
        ..NetworkPolicyPeer::default()
    };
    let admins = if allows_faults { vec![operator, runs] } else { vec![operator] };
    let rule = |port: u16, from: Option<Vec<NetworkPolicyPeer>>| NetworkPolicyIngressRule {
        ports: Some(vec![NetworkPolicyPort {
            port: Some(IntOrString::Int(i32::from(port))),
            protocol: Some("TCP".to_owned()),
            ..NetworkPolicyPort::default()
        }]),
        from,
    };
    let ingress = vec![
        rule(CLIENT_PORT, None),
        rule(PEER_PORT, Some(vec![nodes])),
        rule(ADMIN_PORT, Some(admins)),
        rule(METRICS_PORT, None),
    ];
    let spec = NetworkPolicySpec {
        pod_selector: Some(labels(names.selector())),
        policy_types: Some(vec!["Ingress".to_owned()]),
        ingress: Some(ingress),
        ..NetworkPolicySpec::default()
    };
    NetworkPolicy { metadata: meta(names.cluster.clone()), spec: Some(spec) }
}

/// Opens the Redis port to the callers of the client port, unless a template has a rule of its own for it.
///
/// Order: this follows the templates, or the Redis port would let in callers that they keep from the same data.
pub(super) fn admit_redis_clients(policy: &mut Value) {
    let Some(rules) = policy.pointer_mut("/spec/ingress").and_then(Value::as_array_mut) else { return };
    let mut lists: Vec<&mut Vec<Value>> =
        rules.iter_mut().filter_map(|rule| rule.get_mut("ports")?.as_array_mut()).collect();
    if lists.iter().any(|ports| ports.iter().any(is_redis)) {
        return;
    }
    for ports in lists.iter_mut().filter(|ports| ports.iter().any(is_client)) {
        ports.push(json!({"port": REDIS_PORT, "protocol": "TCP"}));
    }
}

/// Whether `rule` begins with a port for clients and has both of them, each by its number or its name.
pub(super) fn is_for_all_clients(rule: &Value) -> bool {
    let Some(ports @ [first, ..]) = rule.get("ports").and_then(Value::as_array).map(Vec::as_slice) else {
        return false;
    };
    let is_native = |port: &Value| is_client(port) || port.get("port").is_some_and(|port| port == "client");
    (is_redis(first) || is_native(first)) && ports.iter().any(is_redis) && ports.iter().any(is_native)
}

/// Whether this port of a rule is the client port.
pub(super) fn is_client(port: &Value) -> bool {
    port.get("port").is_some_and(|port| port == CLIENT_PORT)
}

fn is_redis(port: &Value) -> bool {
    port.get("port").is_some_and(|port| port == REDIS_PORT || port == "redis")
}

/// Allows the eviction of one node at a time.
///
/// A node that is not ready may always be evicted, because no quorum depends on it.
pub(super) fn disruption_budget(names: &Names) -> PodDisruptionBudget {
    let spec = PodDisruptionBudgetSpec {
        max_unavailable: Some(IntOrString::Int(1)),
        selector: Some(LabelSelector { match_labels: Some(names.selector()), ..LabelSelector::default() }),
        unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
        ..PodDisruptionBudgetSpec::default()
    };
    PodDisruptionBudget { metadata: meta(names.cluster.clone()), spec: Some(spec), ..PodDisruptionBudget::default() }
}

/// Leaves one limit in a budget with a template, which is zero if evictions are forbidden.
///
/// The limit of `template` counts even if another of its fields is refused.
pub(super) fn settle_budget(budget: &mut Value, template: &Template, forbids_evictions: bool) {
    let Some(spec) = budget.get_mut("spec").and_then(Value::as_object_mut) else { return };
    for field in ["minAvailable", "maxUnavailable"] {
        let limit = template.get("spec").and_then(|spec| spec.get(field)).filter(|limit| !limit.is_null());
        spec.extend(limit.map(|limit| (field.to_owned(), limit.clone())));
    }
    if forbids_evictions {
        spec.remove("minAvailable");
        spec.insert("maxUnavailable".to_owned(), json!(0));
    } else if spec.contains_key("minAvailable") {
        spec.remove("maxUnavailable");
    }
}

/// A ServiceAccount without any rights and without a token.
pub(super) fn service_account(names: &Names) -> ServiceAccount {
    ServiceAccount {
        metadata: meta(names.cluster.clone()),
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    }
}

/// Makes Prometheus scrape every node once, through the headless Service.
///
/// `labels`: those by which Prometheus selects its ServiceMonitors.
pub(super) fn monitor(names: &Names, labels: &BTreeMap<String, String>) -> Value {
    let mut selector = names.selector();
    selector.insert(LABEL_SERVICE.to_owned(), "nodes".to_owned());
    json!({
        "metadata": {"name": names.cluster, "labels": labels},
        "spec": {
            "selector": {"matchLabels": selector},
            "endpoints": [{"port": "metrics", "path": "/metrics"}],
        },
    })
}
