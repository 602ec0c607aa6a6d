//! What can happen to a secured cluster: it is paused, sleeps, loses its credentials, outlives its certificate, meets the
//! Secrets of others, or is made again.
//! Invariant: advice in a message is followed, and must help.

use std::time::{SystemTime, UNIX_EPOCH};

use driftkv_operator::controller::names::Names;
use driftkv_operator::crd::{KVClusterStatus, Phase};
use driftkv_operator::credentials::{ClusterCredentials, KEYS_FILE};
use driftkv_proto::security::Mode;
use driftkv_proto::security::folder::{CA, CERTIFICATE, Files, HOST, TOKEN};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Secret};
use kube::api::{DeleteParams, ListParams, ObjectMeta, Patch, PatchParams, PostParams};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};

use super::rules::secrets;
use super::{names, secured};
use crate::backups::{ask, plugin};
use crate::driver;
use crate::node_model::access;
use crate::nodes::security::{reaches, verify};
use crate::plane::Plane;
use crate::site::{Ended, IMAGES, TestCluster};
use crate::storage::{api_of, degraded, run_advice, run_until, settle, uids};
use crate::wire::Fault;

/// The number of the call in each pass that reads the keys, after the KVCluster and the admin token.
const READS_KEYS: usize = 3;

/// Tries all of it. Panics if something is wrong.
pub async fn all(plane: &Plane) -> String {
    let client = plane.client().await;
    tokio::join!(paused(&client), lost(&client), hindered(&client), made_again(&client), asleep(&client));
    driver::install(plane);
    // The plugin and kubectl block this task, so these take turns.
    all_lost(plane, &client).await;
    restored(plane, &client).await;
    templated(&client).await;
    "secured clusters were paused, slept, lost their keys, expired, met foreign Secrets and were made again".to_owned()
}

fn users(shop: &[u32], others: &[&str]) -> Value {
    let others = others.iter().map(|name| json!({"name": name}));
    let users: Vec<Value> = [json!({"name": "shop", "tokens": shop})].into_iter().chain(others).collect();
    json!({"users": users})
}

async fn closed(client: &Client, namespace: &str) -> TestCluster {
    let mut site = TestCluster::new(client, namespace).await;
    site.nodes.guard();
    site.create_with(IMAGES[0], json!({"security": users(&[1], &[])})).await;
    pass(&site).await;
    let first = secrets(&site).await;
    assert_eq!((names(&first).as_str(), access(&first["node"]).mode), ("admin keys node user-shop", Mode::Required));
    becomes(&site, "True/Closed").await;
    assert_eq!(secrets(&site).await, first, "the first pass has written all that a new cluster needs");
    assert!(site.nodes.exposed().is_empty());
    let (user, node) = (&first["user-shop"], format!("demo-1.demo-nodes.{namespace}.svc.cluster.local"));
    for host in [user.get(HOST).unwrap(), "demo", &node] {
        assert_eq!(verify(user.get(CA).unwrap(), &first["node"], host), Ok(()), "{host}");
    }
    site
}

/// Makes one pass. Returns the status after it.
async fn pass(site: &TestCluster) -> KVClusterStatus {
    site.operator(None).pass(&site.get().await.unwrap()).await;
    site.get().await.unwrap().status.unwrap()
}

/// Runs until Secured says this, and the cluster is at rest.
async fn becomes(site: &TestCluster, said: &str) {
    run_until(site, said, |status| secured(status).0 == said).await;
    settle(site).await;
    assert_eq!(secured(&pass(site).await).0, said);
}

async fn change(site: &TestCluster, security: Value) {
    site.change(json!({"spec": {"security": security}})).await;
}

async fn pause(site: &TestCluster, value: &str) {
    site.change(json!({"metadata": {"annotations": {"driftkv.io/paused": value}}})).await;
}

async fn overwrite(site: &TestCluster, name: &str, files: &Files) {
    let patch = Patch::Merge(json!({"stringData": files.0}));
    api_of::<Secret>(site).patch(name, &PatchParams::default(), &patch).await.expect("a change");
}

async fn delete(site: &TestCluster, name: &str) {
    api_of::<Secret>(site).delete(name, &DeleteParams::default()).await.expect("a deletion");
}

async fn create(site: &TestCluster, secret: &Secret) {
    api_of::<Secret>(site).create(&PostParams::default(), secret).await.expect("a Secret");
}

/// The keys as a person saves them, without owner and version.
async fn saved_keys(site: &TestCluster) -> Secret {
    let secret = api_of::<Secret>(site).get("demo-keys").await.expect("the keys");
    let ObjectMeta { name, labels, .. } = secret.metadata.clone();
    Secret { metadata: ObjectMeta { name, labels, ..ObjectMeta::default() }, ..secret }
}

fn foreign(name: &str) -> Secret {
    serde_json::from_value(json!({"metadata": {"name": name}, "stringData": {"mine": "yes"}})).unwrap()
}

async fn paused(client: &Client) {
    let site = closed(client, "closed-paused").await;
    let (pods, cluster) = (uids(&site).await, site.get().await.unwrap());
    let operator = site.operator(None);
    operator.pass(&cluster).await;
    assert_eq!(operator.wire.writes(0), [], "a settled cluster");

    pause(&site, "true").await;
    let long_ago = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() - 400 * 86_400;
    let spec = cluster.spec.security.as_ref().unwrap();
    let expired = ClusterCredentials::next(None, spec, &Names::new(&cluster).hosts(), long_ago, &[]).unwrap();
    overwrite(&site, "demo-keys", &Files::from([(KEYS_FILE, expired.to_text())])).await;
    overwrite(&site, "demo-node", &expired.node_files()).await;
    while site.machines.step().await {}
    change(&site, users(&[2], &["guest"])).await;
    let before = secrets(&site).await;
    assert!(reaches(&before["node"], &before["node"]).unwrap_err().contains("expired"));
    let status =
        run_until(&site, "nodes answer", |status| status.nodes.iter().all(|node| node.state == "serving")).await;
    let (said, words) = secured(&status);
    assert!(said == "False/Paused" && words.contains("nodes still accept token 1 of shop"), "{said}: {words}");
    let after = secrets(&site).await;
    assert_ne!(after["node"].get(CERTIFICATE), before["node"].get(CERTIFICATE));
    assert_eq!(access(&after["node"]), access(&before["node"]));
    assert_eq!((names(&after), &after["user-shop"]), (names(&before), &before["user-shop"]));

    pause(&site, "false").await;
    let status = pass(&site).await;
    let (said, words) = secured(&status);
    assert!(said == "False/AwaitingNodes" && words.contains("demo-0, demo-1, demo-2"), "{said}: {words}");
    assert!(words.contains("token 1 of shop"), "{words}");
    becomes(&site, "True/Closed").await;
    assert_eq!(uids(&site).await, pods);

    // The API server returns the first keys that it ever had, which fit this spec, and so need no step.
    change(&site, users(&[1], &[])).await;
    becomes(&site, "True/Closed").await;
    let (before, stale) = (secrets(&site).await, site.operator(Some((READS_KEYS, Fault::Stale))));
    let ended = stale.pass(&site.get().await.unwrap()).await;
    assert!(stale.wire.fired().unwrap().path.ends_with("demo-keys") && matches!(ended, Ended::Done(Err(_))));
    assert_eq!(secrets(&site).await, before, "old keys bring no revoked token back");
}

async fn lost(client: &Client) {
    let site = closed(client, "closed-lost").await;
    let (saved, pods, first) = (saved_keys(&site).await, uids(&site).await, secrets(&site).await);
    delete(&site, "demo-keys").await;
    let (before, status) = (secrets(&site).await, pass(&site).await);
    assert_eq!((secured(&status).0.as_str(), status.phase), ("False/KeysGone", Phase::Degraded));
    assert!(status.nodes.iter().all(|node| node.state == "serving"), "the operator still reaches them: {status:?}");
    assert_eq!(secrets(&site).await, before);
    create(&site, &saved).await;
    becomes(&site, "True/Closed").await;
    assert_eq!(secrets(&site).await, first);

    overwrite(&site, "demo-keys", &Files::from([(KEYS_FILE, "{".to_owned())])).await;
    assert!(degraded(&pass(&site).await, "KeysGone").unwrap().contains("damaged"));
    delete(&site, "demo-keys").await;
    assert!(degraded(&pass(&site).await, "KeysGone").unwrap().contains("set spec.security.caGeneration to 2"));
    change(&site, json!({"caGeneration": 2})).await;
    becomes(&site, "True/Closed").await;
    let new = secrets(&site).await;
    assert_eq!(reaches(&new["user-shop"], &new["node"]), Ok(()));
    assert_ne!(new["user-shop"].get(TOKEN), first["user-shop"].get(TOKEN));
    assert_eq!(uids(&site).await, pods);
}

/// A revocation does not wait for Secrets of others, and they do not hold up a rollout.
async fn hindered(client: &Client) {
    let site = closed(client, "closed-hindered").await;
    create(&site, &foreign("demo-user-guest")).await;
    let first = secrets(&site).await;
    change(&site, users(&[2], &["guest"])).await;
    site.update(IMAGES[1]).await;
    let is_done = |status: &KVClusterStatus| status.updated_replicas == 3 && site.nodes.deletions().len() == 3;
    let status = run_until(&site, "all pods are replaced", is_done).await;
    assert!(degraded(&status, "NameTaken").unwrap().contains("Secret demo-user-guest"));
    assert_ne!(secrets(&site).await["user-shop"], first["user-shop"]);
    change(&site, users(&[2], &[])).await;
    becomes(&site, "True/Closed").await;
    assert_eq!(secrets(&site).await["user-guest"], first["user-guest"], "it was neither written nor deleted");

    delete(&site, "demo-admin").await;
    create(&site, &foreign("demo-admin")).await;
    change(&site, json!({"users": []})).await;
    assert!(degraded(&pass(&site).await, "NameTaken").unwrap().contains("Secret demo-admin"));
    let revoked = secrets(&site).await;
    assert_eq!((names(&revoked).as_str(), access(&revoked["node"]).users.len()), ("admin keys node user-guest", 0));

    let mut new = TestCluster::new(client, "closed-taken").await;
    create(&new, &foreign("demo-node")).await;
    new.nodes.guard();
    new.create_with(IMAGES[0], json!({"security": {}})).await;
    assert!(degraded(&pass(&new).await, "NameTaken").unwrap().contains("Secret demo-node"));
    new.machines.settle().await;
    assert_eq!(uids(&new).await, [], "no pod mounts the Secret of somebody else");
    delete(&new, "demo-node").await;
    becomes(&new, "True/Closed").await;
}

async fn made_again(client: &Client) {
    let mut site = closed(client, "closed-again").await;
    let (saved, first) = (saved_keys(&site).await, secrets(&site).await);
    let again = async |site: &mut TestCluster, kept: Option<&Secret>, spec: Value| {
        site.delete().await;
        if let Some(kept) = kept {
            site.machines.forget_all_but(None).await;
            create(site, kept).await;
        }
        site.create_with(IMAGES[0], spec).await;
        pass(site).await;
        site.machines.forget_all_but(site.get().await.unwrap().uid().as_deref()).await;
    };
    again(&mut site, None, json!({"security": users(&[1], &[])})).await;
    becomes(&site, "True/Closed").await;
    let new = secrets(&site).await;
    assert!(reaches(&first["user-shop"], &new["node"]).is_err());
    assert_ne!(new["user-shop"].get(TOKEN), first["user-shop"].get(TOKEN));

    again(&mut site, Some(&saved), json!({"security": users(&[1], &[])})).await;
    becomes(&site, "True/Closed").await;
    assert_eq!(secrets(&site).await["user-shop"], first["user-shop"]);

    again(&mut site, Some(&saved), json!({})).await;
    let status = run_until(&site, "all serve", |status| status.nodes.iter().all(|node| node.state == "serving")).await;
    assert!(degraded(&status, "SecurityDropped").unwrap().contains("set spec.security.mode to Disabled"));
    assert!(site.nodes.mounts().values().all(|mount| mount.is_required()));
    change(&site, json!({"mode": "Optional"})).await;
    assert!(degraded(&pass(&site).await, "SecurityOutdated").unwrap().contains("the user shop"));
    change(&site, json!({"mode": "Disabled"})).await;
    becomes(&site, "False/Open").await;
    assert_eq!(names(&secrets(&site).await), "admin");
}

async fn asleep(client: &Client) {
    let site = closed(client, "closed-asleep").await;
    let first = secrets(&site).await;
    site.nodes.allow_sleep();
    site.change(json!({"spec": {"asleep": true}})).await;
    becomes(&site, "Unknown/Asleep").await;
    change(&site, json!({"caGeneration": 2, "users": [{"name": "guest"}]})).await;
    becomes(&site, "Unknown/Asleep").await;
    let replaced = secrets(&site).await;
    assert!(names(&replaced) == "admin keys node user-guest" && reaches(&replaced["node"], &first["node"]).is_err());

    // The data is closed, so the nodes must wake with their folder.
    change(&site, json!({"mode": "Optional"})).await;
    change(&site, json!({"mode": "Disabled"})).await;
    becomes(&site, "False/Opening").await;
    site.change(json!({"spec": {"asleep": false}})).await;
    becomes(&site, "False/Open").await;
}

async fn all_lost(plane: &Plane, client: &Client) {
    let site = closed(client, "closed-all-lost").await;
    let (saved, pods) = (saved_keys(&site).await, uids(&site).await);
    delete(&site, "demo-keys").await;
    delete(&site, "demo-node").await;
    site.update(IMAGES[1]).await;
    let waits =
        |status: &KVClusterStatus| status.conditions.iter().any(|it| it.message.contains("no new pod could start"));
    run_until(&site, "the rollout waits", waits).await;
    delete(&site, "demo-admin").await;
    assert!(degraded(&pass(&site).await, "KeysGone").unwrap().contains("Do not restart any pod"));
    let (code, reported) = plugin(plane, &site, "get k");
    assert!(code == 4 && reported.contains("no node was asked"), "{code}: {reported}");
    assert!(uids(&site).await == pods && site.nodes.exposed().is_empty());
    create(&site, &saved).await;
    becomes(&site, "True/Closed").await;
}

/// The keys are newer than the backup, and than the manifest.
async fn restored(plane: &Plane, client: &Client) {
    let mut site = closed(client, "closed-restored").await;
    site.has_driver = true;
    ask(&site, "monday", "demo", false).await;
    settle(&site).await;
    change(&site, json!({"caGeneration": 2, "users": users(&[2], &["report"])["users"]})).await;
    becomes(&site, "True/Closed").await;
    let (saved, newest) = (saved_keys(&site).await, secrets(&site).await);
    let keep_only_keys = async |site: &TestCluster| {
        site.delete().await;
        site.machines.forget_all_but(None).await;
        create(site, &saved).await;
    };
    keep_only_keys(&site).await;
    let claims = api_of::<PersistentVolumeClaim>(&site);
    claims.delete_collection(&DeleteParams::default(), &ListParams::default()).await.expect("no claims");
    let (code, reported) = plugin(plane, &site, "restore monday --no-wait");
    assert!(code == 0 && reported.contains("the users of the Secret demo-keys: shop (tokens [2]"), "{reported}");
    becomes(&site, "True/Closed").await;
    let now = secrets(&site).await;
    assert!(["keys", "user-shop", "user-report"].iter().all(|name| now[*name] == newest[*name]));

    keep_only_keys(&site).await;
    site.create_with(IMAGES[0], json!({"security": users(&[1], &[])})).await;
    let status = pass(&site).await;
    let words = degraded(&status, "SecurityOutdated").unwrap();
    assert!(words.contains("token 2 of shop, the user report"), "{words}");
    assert_eq!(secrets(&site).await["keys"], newest["keys"]);
    run_advice(plane, words);
    becomes(&site, "False/SecurityOutdated").await;
    assert!(secured(&pass(&site).await).1.contains("Only 3 or more replaces it"));
    change(&site, json!({"caGeneration": 3})).await;
    becomes(&site, "True/Closed").await;
    let now = secrets(&site).await;
    assert!(names(&now) == "admin keys node user-shop" && reaches(&now["node"], &newest["node"]).is_err());
}

async fn templated(client: &Client) {
    let site = closed(client, "closed-templated").await;
    let apply = async |templates: Value| {
        site.change(json!({"spec": {"templates": {"userSecrets": templates}}})).await;
        (pass(&site).await, api_of::<Secret>(&site).get("demo-user-shop").await.expect("the Secret"))
    };
    let (_, plain) = apply(Value::Null).await;
    let (_, secret) = apply(json!({"shop": {"labels": {"team": "web"}, "annotations": {"copy-to": "shop"}}})).await;
    assert_eq!([&secret.labels()["team"], &secret.annotations()["copy-to"]], ["web", "shop"]);
    change(&site, users(&[2], &[])).await;
    let (status, secret) = apply(json!({"shop": {"labels": {"driftkv.io/cluster": "other"}}})).await;
    assert!(degraded(&status, "InvalidSpec").unwrap().contains("driftkv.io/cluster belongs to the operator"));
    let (status, _) = apply(json!({"shop": {"labels": {"driftkv.io/cluster": null, "team": "a,b"}}})).await;
    assert!(degraded(&status, "InvalidSpec").unwrap().contains("does not allow"));
    assert_ne!(secret.data, plain.data, "the new token does not wait for the template");
    let (_, secret) = apply(Value::Null).await;
    assert_eq!((secret.labels(), secret.annotations()), (plain.labels(), plain.annotations()));
}
