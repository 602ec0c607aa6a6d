//! `kubectl driftkv region secret`: prints what this cluster gives to another region, as a Secret for that Kubernetes.
//! Invariant: the output has only `ca.crt` and the token of that region, and names no namespace, owner or label. So
//! it can be applied anywhere, and no operator takes it for its own.
//! Not here: `region status` and `region wait`, which are those of `driftkv`.

use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::program;
use driftkv_commands::style::{one_line, print};
use driftkv_proto::security::folder::{CA, TOKEN};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::ObjectMeta;

use super::args::{RegionSecretArgs, Which};
use super::cluster::Cluster;
use super::site::{Site, call_opt, check_name};

/// Runs the command.
pub async fn print_secret(which: &Which, args: &RegionSecretArgs) -> Result<(), Failure> {
    let site = Site::open(which).await?;
    let cluster = Cluster::find(&site, which.cluster.as_deref()).await?;
    let secret = secret(&site, &cluster, args).await?;
    print(serde_saphyr::to_string(&secret).map_err(|error| Failure::failed(error.to_string()))?)
}

async fn secret(site: &Site, cluster: &Cluster, args: &RegionSecretArgs) -> Result<Secret, Failure> {
    let region = &args.region;
    check_name("a region", region)?;
    check_declared(cluster, region)?;
    let name = args.name.clone().unwrap_or_else(|| format!("{}-from-{}", cluster.name, cluster.text("/spec/region")));
    check_name("a Secret", &name)?;
    if cluster.security().is_none() {
        let message = format!("{} is unsecured, so other regions need no Secret to call it", cluster.name);
        return Err(Failure::usage(message).hint("Leave `secret` out of its entry there, or set spec.security here."));
    }
    let source = format!("{}-region-{region}", cluster.name);
    let secrets: Api<Secret> = Api::namespaced(site.client.clone(), &site.namespace);
    let what = format!("read the token of {region}, Secret {source} of namespace {}", site.namespace);
    let mut data = call_opt(&what, secrets.get(&source)).await?.and_then(|found| found.data).unwrap_or_default();
    data.retain(|key, _| [CA, TOKEN].contains(&key.as_str()));
    if data.len() < 2 {
        let hint = format!(
            "It does so when all nodes accept the token, which takes about a minute. `{}` shows what the condition \
             Secured waits for.",
            program::command("status")
        );
        return Err(Failure::unavailable(format!("the operator has not made the Secret {source} yet")).hint(hint));
    }
    let metadata = ObjectMeta { name: Some(name), ..ObjectMeta::default() };
    Ok(Secret { metadata, data: Some(data), type_: Some("Opaque".to_owned()), ..Secret::default() })
}

fn check_declared(cluster: &Cluster, region: &str) -> Result<(), Failure> {
    let entries = cluster.object.pointer("/spec/regions").and_then(|regions| regions.as_array()).into_iter().flatten();
    let names: Vec<&str> = entries.filter_map(|entry| entry.get("name")?.as_str()).collect();
    if names.contains(&region) {
        return Ok(());
    }
    let hint = match names.as_slice() {
        _ if cluster.text("/spec/region") == region => {
            "That is its own name. Name the region that gets the Secret, or choose another --context.".to_owned()
        }
        [] => "Add it to spec.regions first.".to_owned(),
        _ => format!("Its spec.regions has: {}.", one_line(&names.join(", "))),
    };
    Err(Failure::new(Exit::NotFound, format!("{} declares no other region {region}", cluster.name)).hint(hint))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::{Cluster, Exit, Failure, RegionSecretArgs, secret};
    use crate::fake::{Fake, path};

    async fn ask(fake: &Fake, mode: &str, region: &str) -> Result<Value, Failure> {
        let spec = json!({"region": "eu", "regions": [{"name": "us"}], "security": {"mode": mode}});
        let cluster = Cluster { name: "demo".to_owned(), object: json!({ "spec": spec }) };
        let args = RegionSecretArgs { region: region.to_owned(), name: None };
        secret(&fake.site(), &cluster, &args).await.map(|secret| json!(secret))
    }

    #[tokio::test]
    async fn the_secret_is_named_after_this_region_and_has_nothing_but_the_ca_and_the_token() {
        let (fake, data) = (Fake::default(), json!({"ca.crt": "Y2E=", "token": "dA=="}));
        let metadata = json!({"name": "demo-region-us", "namespace": "db", "labels": {"driftkv.io/cluster": "demo"}});
        let found = json!({"metadata": metadata, "data": {"ca.crt": "Y2E=", "token": "dA==", "other": "eA=="}});
        fake.put(&path("api/v1", "secrets", "demo-region-us"), found);
        let metadata = json!({"name": "demo-from-eu"});
        let expected =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque", "data": data});
        assert_eq!(ask(&fake, "Required", "us").await.unwrap(), expected);
    }

    #[tokio::test]
    async fn without_a_secret_the_command_says_why() {
        for (mode, region, exit, hint) in [
            ("Required", "eu", Exit::NotFound, "its own name"),
            ("Required", "asia", Exit::NotFound, "has: us."),
            ("Disabled", "us", Exit::Usage, "Leave `secret` out"),
            ("Required", "us", Exit::Unavailable, "Secured"),
        ] {
            let failure = ask(&Fake::default(), mode, region).await.unwrap_err();
            assert!(failure.exit == exit && failure.hint.contains(hint), "{failure:?}");
        }
    }
}
