//! Restores backups that fit and that do not, and fails each call of a restore once.
//! Invariant: a restore that is refused has made no claim.

use std::sync::Arc;

use driftkv_operator::crd::KVClusterStatus;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{DeleteParams, DynamicObject, ListParams, ObjectMeta, PostParams};
use kube::{Client, ResourceExt};
use serde_json::json;

use crate::backups::{self, ask, next_fault, plugin};
use crate::driver::{self, snapshots};
use crate::plane::Plane;
use crate::share::Share;
use crate::site::{IMAGES, Journey, TestCluster};
use crate::storage::{api_of, degraded, settle, until};
use crate::wire::Fault;

/// How many restores with a fault run side by side.
const WORKERS: usize = 4;

/// The snapshots of a new backup `monday`.
async fn monday(plane: &Plane, client: &Client, namespace: &str) -> Vec<DynamicObject> {
    driver::install(plane);
    let site = backups::site(client, namespace).await;
    ask(&site, "monday", "demo", false).await;
    settle(&site).await;
    snapshots(&site).list(&ListParams::default()).await.expect("the snapshots").items
}

/// A namespace into which `copies` were imported, with those of their annotations that `is_kept` chooses.
async fn imported(
    client: &Client,
    namespace: &str,
    copies: &[DynamicObject],
    is_kept: fn(&str) -> bool,
) -> TestCluster {
    let site = TestCluster::new(client, namespace).await;
    site.nodes.expect(IMAGES[0]);
    for copy in copies {
        let ObjectMeta { name, labels, annotations, .. } = copy.metadata.clone();
        let mut copy = DynamicObject {
            metadata: ObjectMeta { name, labels, annotations, ..ObjectMeta::default() },
            ..copy.clone()
        };
        copy.labels_mut().retain(|key, _| is_kept(key));
        copy.annotations_mut().retain(|key, _| is_kept(key));
        snapshots(&site).create(&PostParams::default(), &copy).await.expect("a snapshot");
    }
    site
}

/// The snapshot that each claim was made from, or `-`.
async fn sources(site: &TestCluster) -> String {
    let claims = api_of::<PersistentVolumeClaim>(site).list(&ListParams::default()).await.expect("the claims");
    let source = |claim: PersistentVolumeClaim| claim.spec.unwrap().data_source.map_or("-".to_owned(), |it| it.name);
    claims.into_iter().map(source).collect::<Vec<_>>().join(" ")
}

async fn refused(site: &TestCluster, words: &str) {
    let is_it = |status: &KVClusterStatus| degraded(status, "RestoreRefused").is_some_and(|said| said.contains(words));
    until(site, &site.operator(None), words, is_it).await;
}

const ALL: &str = "monday-0 monday-1 monday-2";

/// Tries all of it. Panics if something is wrong.
pub async fn all(plane: &Plane) -> String {
    let client = plane.client().await;
    let copies = monday(plane, &client, "original").await;
    tokio::join!(
        unfit(&client, &copies),
        with_less_facts(&client, &copies),
        by_plugin(plane, &client, &copies),
        closed(&client)
    );
    "restores named what did not fit, took imported snapshots, and lost a copy only with consent".to_owned()
}

/// Follows each message.
async fn unfit(client: &Client, copies: &[DynamicObject]) {
    let mut site = imported(client, "unfit", copies, |_| true).await;
    site.create_with(IMAGES[0], json!({"restoreFrom": "monday", "partitions": 256})).await;
    refused(&site, "it has partitions: 4").await;
    site.delete().await;
    site.create_with(IMAGES[0], json!({"restoreFrom": "monday", "storage": {"size": "512Mi"}})).await;
    site.machines.forget_all_but(site.get().await.unwrap().uid().as_deref()).await;
    refused(&site, "Set spec.storage.size to 10Gi or more").await;
    assert_eq!(sources(&site).await, "");
    site.change(json!({"spec": {"storage": {"size": "10Gi", "className": "mistyped"}}})).await;
    refused(&site, "StorageClass mistyped does not exist").await;
    assert_eq!(sources(&site).await, "");
    site.change(json!({"spec": {"storage": {"className": driver::CLASS}}})).await;
    settle(&site).await;
    assert_eq!(sources(&site).await, ALL);

    site.delete().await;
    site.machines.forget_all_but(None).await;
    site.create_with(IMAGES[0], json!({"restoreFrom": "sunday"})).await;
    refused(&site, "To go on with the data on the claims, remove spec.restoreFrom").await;
    site.change(json!({"spec": {"restoreFrom": null}})).await;
    settle(&site).await;
    assert_eq!(sources(&site).await, ALL);
}

/// The backup of a secured cluster is not opened by a manifest that forgets to say so.
async fn closed(client: &Client) {
    let mut original = TestCluster::new(client, "closed-original").await;
    original.nodes.guard();
    original.create_with(IMAGES[0], json!({"security": {}})).await;
    settle(&original).await;
    original.has_driver = true;
    ask(&original, "monday", "demo", false).await;
    settle(&original).await;
    let copies = snapshots(&original).list(&ListParams::default()).await.expect("the snapshots").items;
    for (namespace, stays_closed) in [("closed-copy", true), ("opened-copy", false)] {
        let mut site = imported(client, namespace, &copies, |_| true).await;
        site.nodes.guard();
        site.create_with(IMAGES[0], json!({"restoreFrom": "monday"})).await;
        refused(&site, "its cluster was secured").await;
        assert_eq!(sources(&site).await, "");
        if stays_closed {
            site.delete().await;
            site.machines.forget_all_but(None).await;
            site.create_with(IMAGES[0], json!({"restoreFrom": "monday", "security": {}})).await;
        } else {
            site.change(json!({"spec": {"security": {"mode": "Optional"}}})).await;
            settle(&site).await;
            site.change(json!({"spec": {"security": {"mode": "Disabled"}}})).await;
        }
        settle(&site).await;
        assert_eq!(sources(&site).await, ALL);
        let mounts = site.nodes.mounts();
        assert!(mounts.values().all(|it| it.is_required() == stays_closed && it.folder.is_some() == stays_closed));
    }
}

/// Snapshots of release 0.2.0, and those that somebody imported without any of our words.
async fn with_less_facts(client: &Client, copies: &[DynamicObject]) {
    let released = |key: &str| ["driftkv.io/backup", "driftkv.io/cluster", "driftkv.io/nodes"].contains(&key);
    for (namespace, is_kept) in [("released-snapshots", released as fn(&str) -> bool), ("bare-snapshots", |_| false)] {
        let mut site = imported(client, namespace, copies, is_kept).await;
        site.create_with(IMAGES[0], json!({"restoreFrom": "monday"})).await;
        settle(&site).await;
        assert_eq!(sources(&site).await, ALL);
    }
}

async fn by_plugin(plane: &Plane, client: &Client, copies: &[DynamicObject]) {
    let site = imported(client, "by-plugin", copies, |_| true).await;
    let ends = |words: &str, code: i32, part: &str| {
        let (ended, reported) = plugin(plane, &site, words);
        assert!(ended == code && reported.contains(part), "{words}: {ended}: {reported}");
    };
    ends("restore mondya", 3, "There are: monday.");
    ends("restore monday --print", 0, "partitions: 4");
    ends("restore monday --cluster 1st", 1, "start with a letter");
    snapshots(&site).delete("monday-1", &DeleteParams::default()).await.expect("no snapshot");
    ends("restore monday", 1, "monday-1 is missing");
    assert!(site.get().await.is_none(), "nothing is created so far");
    ends("restore monday --accept-loss --no-wait", 0, "Created the KVCluster demo");
    site.change(json!({"spec": {"restoreAcceptsLoss": null}})).await;
    refused(&site, "set spec.restoreAcceptsLoss to true").await;
    ends("restore monday", 1, "monday-1 is missing. Put it back");
    ends("restore monday --accept-loss --no-wait", 0, "");
    settle(&site).await;
    assert_eq!((sources(&site).await.as_str(), site.nodes.census()), ("monday-0 - monday-2", (3, 0)));
    ends("restore monday", 0, "keeps the data that it has now");
    site.change(json!({"spec": {"restoreFrom": null}})).await;
    ends("restore monday", 5, "is never overwritten");
    site.delete().await;
    ends("restore monday --accept-loss", 5, "data-demo-0 is left from an earlier cluster");
}

/// Fails each call of a restore once.
pub async fn fail_each_call(plane: &Plane) -> String {
    let client = plane.client().await;
    let copies = monday(plane, &client, "original-of-trials").await;
    let workers = (0..WORKERS).map(|worker| Share::chosen().part(worker, WORKERS));
    let workers = workers.map(|share| tokio::spawn(fail_some_calls(client.clone(), copies.clone(), share)));
    let mut count = 0;
    for worker in workers.collect::<Vec<_>>() {
        count += worker.await.expect("trials that converge");
    }
    format!("restores converged after {count} faults, one at a time")
}

async fn fail_some_calls(client: Client, copies: Vec<DynamicObject>, share: Share) -> usize {
    let mut armed = (share.first, Fault::Refusal(500));
    for count in 0.. {
        let mut site = imported(&client, &format!("restore-{}-{count}", share.first), &copies, |_| true).await;
        site.create_with(IMAGES[0], json!({"restoreFrom": "monday"})).await;
        let (operator, mut journey) = (site.operator(Some(armed)), Journey::default());
        let wire = Arc::clone(&operator.wire);
        site.converge(operator, &mut journey).await;
        let trial = format!("{armed:?} at {:?}", wire.fired());
        let wrong = [journey.wrong, site.nodes.breaches(), site.nodes.deletions()].concat();
        assert!(wrong.is_empty(), "{trial}: {}", wrong.join("; "));
        let seen = (sources(&site).await, site.nodes.census(), site.nodes.formation().0);
        assert_eq!(seen, (ALL.to_owned(), (3, 0), vec![0; 3]), "{trial}");
        let Some(call) = wire.fired() else { return count };
        armed = next_fault(armed, &call, share);
    }
    unreachable!("the calls end")
}
