//! Volumes of others stay, and those of the laboratory go, whatever happens in between.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use driftkv_commands::error::Exit;
use driftkv_kubectl::fake::{Fake, Objects, path};
use serde_json::{Value, json};

use super::{Ephemeral, check_free};

const CLUSTERS: &str = "apis/driftkv.io/v1alpha1";

fn volume(name: &str) -> String {
    path("api/v1", "persistentvolumeclaims", name)
}

fn set() -> String {
    path("apis/apps/v1", "statefulsets", "lab")
}

fn cluster() -> String {
    path(CLUSTERS, "kvclusters", "lab")
}

fn manifest() -> Value {
    json!({"apiVersion": "driftkv.io/v1alpha1", "kind": "KVCluster", "metadata": {"name": "lab"}, "spec": {"replicas": 3}})
}

fn named(name: &str, uid: &str) -> Value {
    json!({"metadata": {"name": name, "uid": uid}})
}

/// What the operator and the StatefulSet make for the KVCluster.
fn grow(fake: &Fake) {
    fake.put(&set(), named("lab", "set"));
    for name in ["data-lab-0", "data-lab-1"] {
        fake.put(&volume(name), named(name, name));
    }
}

#[tokio::test]
async fn on_volumes_that_an_earlier_cluster_left_nothing_is_made() {
    let fake = Fake::default();
    // A StatefulSet would take it over by its name, even without labels.
    fake.put(&volume("data-lab-2"), named("data-lab-2", "old"));
    let failure = Ephemeral::new(&fake.site(), &manifest()).await.unwrap_err();
    assert_eq!(failure.exit, Exit::Conflict);
    assert!(failure.message.contains("data-lab-2") && failure.hint.contains("cluster.name"), "{failure:?}");
    assert!(fake.writes().is_empty(), "{:?}", fake.writes());
}

#[tokio::test]
async fn a_name_is_free_only_without_a_cluster_and_without_volumes() {
    let fake = Fake::default();
    fake.put(&volume("data-labour-0"), named("data-labour-0", "other"));
    assert_eq!(check_free(&fake.site(), "lab").await, Ok(0));
    fake.put(&cluster(), named("lab", "theirs"));
    let failure = check_free(&fake.site(), "lab").await.unwrap_err();
    assert!(failure.message.contains("already exists"), "{failure}");
}

#[tokio::test(start_paused = true)]
async fn volumes_that_are_being_deleted_are_waited_for() {
    let fake = Fake::default();
    let mut going = named("data-lab-0", "old");
    going["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    fake.put(&volume("data-lab-0"), going);
    assert_eq!(check_free(&fake.site(), "lab").await, Ok(1));
    fake.after_read(volume("").trim_end_matches('/'), |objects| drop(objects.remove(&volume("data-lab-0"))));
    assert_eq!(Ephemeral::new(&fake.site(), &manifest()).await.unwrap().name, "lab");
}

#[tokio::test(start_paused = true)]
async fn a_cluster_goes_with_all_its_volumes_also_the_late_ones() {
    let fake = Fake::default();
    let made = Ephemeral::new(&fake.site(), &manifest()).await.unwrap();
    grow(&fake);
    fake.put(&volume("data-shop-0"), named("data-shop-0", "other"));
    // The StatefulSet makes one more before the garbage collector finds it.
    fake.after_read(&set(), |objects: &mut Objects| {
        objects.remove(&set());
        objects.insert(volume("data-lab-2"), named("data-lab-2", "late"));
    });
    made.remove(&fake.site()).await.unwrap();
    assert_eq!(fake.names("persistentvolumeclaims"), ["data-shop-0"]);
    assert!(fake.names("kvclusters").is_empty());
}

#[tokio::test(start_paused = true)]
async fn without_the_right_to_see_the_stateful_set_the_volumes_go_too() {
    let fake = Fake::default();
    let made = Ephemeral::new(&fake.site(), &manifest()).await.unwrap();
    grow(&fake);
    fake.forbid("statefulsets");
    made.remove(&fake.site()).await.unwrap();
    assert!(fake.names("persistentvolumeclaims").is_empty());
}

#[tokio::test(start_paused = true)]
async fn what_somebody_else_made_in_the_meantime_stays() {
    let fake = Fake::default();
    let made = Ephemeral::new(&fake.site(), &manifest()).await.unwrap();
    grow(&fake);
    fake.put(&cluster(), named("lab", "theirs"));
    made.remove(&fake.site()).await.unwrap();
    assert_eq!((fake.names("kvclusters").len(), fake.names("persistentvolumeclaims").len()), (1, 2));

    let fake = Fake::default();
    let made = Ephemeral::new(&fake.site(), &manifest()).await.unwrap();
    grow(&fake);
    fake.after_read(&set(), |objects: &mut Objects| drop(objects.insert(cluster(), named("lab", "theirs"))));
    made.remove(&fake.site()).await.unwrap();
    assert_eq!((fake.names("kvclusters").len(), fake.names("persistentvolumeclaims").len()), (1, 2));
}
