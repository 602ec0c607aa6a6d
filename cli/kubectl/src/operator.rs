//! Whether an operator acts on the KVClusters of a namespace. Without one, their status stays as it
//! was, and their pods too.
//! Limit: only operators are found that run as a Deployment with the label of the chart.

use driftkv_commands::error::Failure;
use driftkv_commands::style::one_line;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use super::cluster::age;
use super::site::{Site, call, call_opt};

/// The label of the operator and its pods.
pub const LABEL: &str = "app.kubernetes.io/name=driftkv-operator";
/// The namespace in which docs/install.md installs the operator.
pub const HOME: &str = "driftkv-system";
/// How much the clocks of the operator and of this machine may differ.
const CLOCKS_S: i64 = 60;

/// What is known about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operator {
    /// One acts.
    Acts,
    /// None acts, for this reason.
    Absent(String),
    /// It could not be found out, for this reason.
    Unknown(String),
}

impl Operator {
    /// Looks for the operator of the site's namespace.
    pub async fn look(site: &Site, now: Timestamp) -> Operator {
        let found = match list(site, None).await {
            Ok(found) => found,
            // Not everybody may list all namespaces.
            Err(failure) => {
                let mut nearby = list(site, Some(HOME)).await.unwrap_or_default();
                nearby.extend(list(site, Some(&site.namespace)).await.unwrap_or_default());
                if nearby.is_empty() {
                    return Operator::Unknown(failure.message);
                }
                nearby
            }
        };
        let (mut absent, mut unknown) = (Vec::new(), Vec::new());
        for deployment in &found {
            match of(site, deployment, now).await {
                Operator::Acts => return Operator::Acts,
                Operator::Absent(why) => absent.push(why),
                Operator::Unknown(why) => unknown.push(why),
            }
        }
        match (unknown.is_empty(), absent.is_empty()) {
            (false, _) => Operator::Unknown(unknown.join("; ")),
            (true, false) => Operator::Absent(absent.join("; ")),
            (true, true) => Operator::Absent(format!("no Deployment has the label {LABEL}")),
        }
    }

    /// The same for programs.
    pub fn json(&self) -> Value {
        match self {
            Operator::Acts => json!({"acts": true}),
            Operator::Absent(why) => json!({"acts": false, "why": why}),
            Operator::Unknown(why) => json!({"acts": null, "why": why}),
        }
    }
}

async fn list(site: &Site, namespace: Option<&str>) -> Result<Vec<Deployment>, Failure> {
    let api: Api<Deployment> = match namespace {
        Some(namespace) => Api::namespaced(site.client.clone(), namespace),
        None => Api::all(site.client.clone()),
    };
    let place = namespace.map_or_else(|| "all namespaces".to_owned(), |namespace| format!("namespace {namespace}"));
    let what = format!("look for the operator in {place}");
    call(&what, api.list(&ListParams::default().labels(LABEL))).await.map(|found| found.items)
}

/// Whether the operator of this Deployment acts.
async fn of(site: &Site, deployment: &Deployment, now: Timestamp) -> Operator {
    let home = deployment.namespace().unwrap_or_default();
    let name = one_line(&format!("{home}/{}", deployment.name_any()));
    let watched = variable(deployment, "NAMESPACES").unwrap_or_default();
    if !watched.is_empty() && !watched.split(',').any(|watched| watched == site.namespace) {
        return Operator::Absent(format!("{name} watches other namespaces: {}", one_line(&watched)));
    }
    let lease = variable(deployment, "LEASE_NAME").unwrap_or_else(|| deployment.name_any());
    let place = variable(deployment, "LEASE_NAMESPACE").unwrap_or(home);
    let leases: Api<Lease> = Api::namespaced(site.client.clone(), &place);
    match call_opt(&format!("read the lease of {name}"), leases.get(&lease)).await {
        Ok(lease) => match silence(lease.as_ref(), now) {
            None => Operator::Acts,
            Some(why) => Operator::Absent(format!("{name} {why}")),
        },
        // Not everybody may read leases. Without pods, it is clear all the same.
        Err(_) if ready(deployment) == 0 => Operator::Absent(format!("{name} has no ready pod")),
        Err(failure) => Operator::Unknown(failure.message),
    }
}

/// Why the lease shows that nobody acts. `None` if somebody does.
fn silence(lease: Option<&Lease>, now: Timestamp) -> Option<String> {
    let spec = lease.and_then(|lease| lease.spec.clone()).unwrap_or_default();
    let renewed = spec.renew_time.map(|time| time.0);
    let since = renewed.map_or_else(String::new, |time| format!(" since {}", age(Some(&Time(time)), now)));
    if spec.holder_identity.is_none_or(|holder| holder.is_empty()) {
        return Some(format!("has no acting pod{since}"));
    }
    let end = renewed.map_or(0, |time| time.as_second()) + i64::from(spec.lease_duration_seconds.unwrap_or(0));
    (end + CLOCKS_S < now.as_second()).then(|| format!("has been silent{since}"))
}

fn ready(deployment: &Deployment) -> i32 {
    deployment.status.as_ref().and_then(|status| status.ready_replicas).unwrap_or(0)
}

/// The value of `DRIFTKV_OPERATOR_NAME` for the operator.
fn variable(deployment: &Deployment, name: &str) -> Option<String> {
    let pod = deployment.spec.as_ref()?.template.spec.as_ref()?;
    let mut variables = pod.containers.iter().flat_map(|container| container.env.iter().flatten());
    variables.find(|variable| variable.name == format!("DRIFTKV_OPERATOR_{name}"))?.value.clone()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::{Operator, Timestamp};
    use crate::fake::Fake;

    const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/ops/deployments/kv";
    const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/ops/leases/kv";

    fn deployment(namespaces: &str, ready: u32) -> Value {
        let env = json!([{"name": "DRIFTKV_OPERATOR_NAMESPACES", "value": namespaces},
            {"name": "DRIFTKV_OPERATOR_LEASE_NAME", "value": "kv"}]);
        let containers = json!([{"name": "operator", "env": env}]);
        json!({"metadata": {"name": "kv", "namespace": "ops", "labels": {"app.kubernetes.io/name": "driftkv-operator"}},
            "spec": {"selector": {}, "template": {"spec": {"containers": containers}}}, "status": {"readyReplicas": ready}})
    }

    /// A lease that was renewed at noon.
    fn lease(holder: &str) -> Value {
        json!({"metadata": {"name": "kv"}, "spec": {"holderIdentity": holder, "leaseDurationSeconds": 15,
            "renewTime": "2026-01-01T12:00:00.000000Z"}})
    }

    async fn seen(fake: &Fake, time: &str) -> Operator {
        Operator::look(&fake.site(), format!("2026-01-01T{time}Z").parse::<Timestamp>().unwrap()).await
    }

    fn why(operator: Operator) -> String {
        let Operator::Absent(why) = operator else { return format!("{operator:?}") };
        why
    }

    #[tokio::test]
    async fn an_operator_acts_as_long_as_it_renews_its_lease() {
        let fake = Fake::default();
        assert!(why(seen(&fake, "12:00:05").await).contains("no Deployment"));
        fake.put(DEPLOYMENT, deployment("", 2));
        assert_eq!(why(seen(&fake, "12:00:05").await), "ops/kv has no acting pod");
        fake.put(LEASE, lease("kv-1"));
        assert_eq!(seen(&fake, "12:00:05").await, Operator::Acts);
        assert_eq!(seen(&fake, "11:00:00").await, Operator::Acts, "this clock is slow");
        assert_eq!(why(seen(&fake, "12:05:00").await), "ops/kv has been silent since 5m");
        fake.put(LEASE, lease(""));
        assert_eq!(why(seen(&fake, "12:00:30").await), "ops/kv has no acting pod since 30s");
    }

    #[tokio::test]
    async fn an_operator_of_other_namespaces_does_not_count() {
        let fake = Fake::default();
        fake.put(LEASE, lease("kv-1"));
        fake.put(DEPLOYMENT, deployment("db,shop", 2));
        assert_eq!(seen(&fake, "12:00:05").await, Operator::Acts);
        fake.put(DEPLOYMENT, deployment("db,shopping", 2));
        assert_eq!(why(seen(&fake, "12:00:05").await), "ops/kv watches other namespaces: db,shopping");
    }

    #[tokio::test]
    async fn what_may_not_be_read_is_not_guessed() {
        let fake = Fake::default();
        fake.forbid("leases");
        fake.put(DEPLOYMENT, deployment("", 2));
        assert!(matches!(seen(&fake, "12:00:05").await, Operator::Unknown(_)));
        fake.put(DEPLOYMENT, deployment("", 0));
        assert_eq!(why(seen(&fake, "12:00:05").await), "ops/kv has no ready pod");
        fake.forbid("deployments");
        assert!(matches!(seen(&fake, "12:00:05").await, Operator::Unknown(_)));
    }
}
