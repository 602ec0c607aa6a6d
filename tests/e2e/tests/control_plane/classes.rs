//! Moves a cluster to another StorageClass and back, while each call of the operator fails once on the
//! way there, and is followed by a crash once on the way back.
//! Invariant: a claim goes only while its volume is kept, and a volume is released only when its successor
//! is complete. `nodes` judges that at each call.

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{Api, ListParams, Patch, PatchParams, PostParams};
use kube::{Client, ResourceExt};
use serde_json::json;

use crate::plane::Plane;
use crate::site::{IMAGES, TestCluster};
use crate::storage::{api_of, degraded, run_advice, run_until, settle};
use crate::wire::Fault;

/// The classes whose claims get PersistentVolumes.
pub const CLASSES: [&str; 2] = ["spinning", "flash"];

/// Tries all of it. Panics if something is wrong.
pub async fn all(plane: &Plane) -> String {
    let client = plane.client().await;
    install(&client).await;
    refuses(plane, "two-copies", 2, CLASSES[1], "at least three copies").await;
    refuses(plane, "mistyped", 3, "flesh", "StorageClass flesh does not exist").await;
    let site = site(&client, "classes", 3).await;
    let mut counts = Vec::new();
    for (class, fault) in [(CLASSES[1], Fault::Refusal(500)), (CLASSES[0], Fault::CrashAfter)] {
        site.change(json!({"spec": {"storage": {"className": class}}})).await;
        let offer = format!("driftkv.io/replace-volumes={class}");
        let is_offered = |words: &str| words.ends_with(&offer);
        let status =
            run_until(&site, "a move is offered", |it| degraded(it, "OtherVolumes").is_some_and(is_offered)).await;
        run_advice(plane, degraded(&status, "OtherVolumes").unwrap());
        let fired = site.stumble(fault).await;
        for (verb, path) in [
            ("PATCH", "/persistentvolumes/demo-2"),
            ("DELETE", "/persistentvolumeclaims/data-demo-2"),
            ("DELETE", "/pods/demo-2"),
        ] {
            assert!(
                fired.iter().any(|call| call.verb == verb && call.path.contains(path)),
                "no {fault} at {verb} {path}"
            );
        }
        assert_eq!((classes(&site).await, site.nodes.census()), (vec![class.to_owned(); 3], (3, 0)));
        counts.push(fired.len());
    }
    let volumes = Api::<PersistentVolume>::all(client).list(&ListParams::default()).await.expect("the volumes");
    let ours = volumes.iter().map(|it| json!(it)).filter(|it| it["spec"]["claimRef"]["namespace"] == "classes");
    let ends: Vec<_> =
        ours.map(|it| json!([it["spec"]["persistentVolumeReclaimPolicy"], it["metadata"]["labels"]])).collect();
    assert_eq!(ends, vec![json!(["Delete", null]); 9], "each node was replaced once in each move, and nothing is kept");
    format!("a cluster moved to another class and back, with so many refusals and crashes: {counts:?}")
}

/// Makes the classes, unless they exist.
pub async fn install(client: &Client) {
    for name in CLASSES {
        let class = json!({"metadata": {"name": name}, "provisioner": "tests.driftkv.io/driver"});
        let class: StorageClass = serde_json::from_value(class).unwrap();
        let api: Api<StorageClass> = Api::all(client.clone());
        api.patch(name, &PatchParams::apply("tests"), &Patch::Apply(class)).await.expect("a class");
    }
}

/// A cluster that serves on the first class.
pub async fn site(client: &Client, namespace: &str, copies: u32) -> TestCluster {
    let mut site = TestCluster::new(client, namespace).await;
    site.create_with(IMAGES[0], json!({"replicationFactor": copies, "storage": {"className": CLASSES[0]}})).await;
    settle(&site).await;
    site
}

async fn refuses(plane: &Plane, namespace: &str, copies: u32, class: &str, why: &str) {
    let site = site(&plane.client().await, namespace, copies).await;
    let metadata = json!({"annotations": {"driftkv.io/replace-volumes": class}});
    site.change(json!({"metadata": metadata, "spec": {"storage": {"className": class}}})).await;
    let is_refused = |status: &_| degraded(status, "OtherVolumes").is_some_and(|words| words.contains(why));
    run_until(&site, why, |status| is_refused(status) && status.conditions[1].status == "False").await;
    site.change(json!({"spec": {"storage": {"className": CLASSES[0]}}})).await;
    settle(&site).await;
    assert_eq!((classes(&site).await, site.nodes.deletions()), (vec![CLASSES[0].to_owned(); 3], vec![]));
}

async fn classes(site: &TestCluster) -> Vec<String> {
    let claims = api_of::<PersistentVolumeClaim>(site).list(&ListParams::default()).await.expect("the claims");
    claims.into_iter().filter_map(|claim| claim.spec?.storage_class_name).collect()
}

/// Binds a new PersistentVolume to the claim of `pod`, if it has one of the classes here. Returns whether it has.
pub async fn provide(client: &Client, claim: &PersistentVolumeClaim, pod: &str) -> bool {
    let spec = json!(claim.spec);
    if !CLASSES.iter().any(|class| spec["storageClassName"] == *class) {
        return false;
    }
    let (name, namespace) = (format!("{pod}.{}", claim.uid().unwrap()), claim.namespace().unwrap());
    let volume = json!({"metadata": {"name": name}, "spec": {
        "capacity": spec["resources"]["requests"], "accessModes": spec["accessModes"],
        "storageClassName": spec["storageClassName"], "persistentVolumeReclaimPolicy": "Delete",
        "csi": {"driver": "tests.driftkv.io", "volumeHandle": name},
        "claimRef": {"namespace": namespace, "name": claim.name_any(), "uid": claim.uid()},
    }});
    let volume: PersistentVolume = serde_json::from_value(volume).unwrap();
    Api::all(client.clone()).create(&PostParams::default(), &volume).await.expect("a volume");
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &namespace);
    let patch = Patch::Merge(json!({"spec": {"volumeName": name}}));
    claims.patch(&claim.name_any(), &PatchParams::default(), &patch).await.expect("a bound claim");
    true
}
