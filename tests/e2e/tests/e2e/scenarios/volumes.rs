//! Keeps the data of a cluster while all its pods, or all its volumes, go.

use serde_json::{Value, json};

use crate::kube::{apply, eventually, kubectl, list, look};
use crate::load::Load;
use crate::operator::Operator;
use crate::report::say;
use crate::site::{PATIENCE, TestCluster, name};

const DEAD: &str = "e2e-dead";

fn change(site: &TestCluster, patch: Value) {
    kubectl(&["patch", "kvcluster", &site.cluster, "-n", &site.namespace, "--type=merge", "-p", &patch.to_string()]);
}

pub fn asleep_and_woken(_: &Operator) {
    let site = TestCluster::with_cluster("sleep");
    let ring = site.ring();
    Load::run_for(&site, "before", 3, "");
    change(&site, json!({"spec": {"asleep": true, "storage": {"deleteWhenScaled": true}}}));
    site.ready(PATIENCE);
    assert_eq!(
        (site.says("Available", "False", PATIENCE).as_str(), site.pods().len(), site.claims()),
        ("Asleep", 0, 3)
    );
    change(&site, json!({"spec": {"asleep": null}}));
    say(format!("awake after {:.1} s", site.ready(PATIENCE).as_secs_f64()));
    assert_eq!(site.ring(), ring, "the same nodes and data");
    Load::check_again(&site, "before");
    site.end();
}

pub fn moved_to_another_class(_: &Operator) {
    let Some(site) = TestCluster::with_roaming_cluster("class") else { return };
    let is_default =
        |class: &Value| class["metadata"]["annotations"]["storageclass.kubernetes.io/is-default-class"] == "true";
    let class =
        list(&["storageclasses"]).into_iter().find(is_default).map(|class| name(&class)).expect("a default class");
    let old = [0, 1, 2].map(|ordinal| name(&site.volume(ordinal)));
    let load = Load::start(&site, "load");
    load.warm_up();
    let move_to = |class: &str| {
        let metadata = json!({"annotations": {"driftkv.io/replace-volumes": class}});
        change(&site, json!({"metadata": metadata, "spec": {"storage": {"className": class}}}));
    };
    // The first choice is a class that provides no volume.
    let dead = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": DEAD},
        "provisioner": "kubernetes.io/no-provisioner"});
    apply(&site.namespace, &dead.to_string());
    move_to(DEAD);
    eventually("a claim waits for that class", PATIENCE, || {
        let claim = look(&format!("/api/v1/namespaces/{}/persistentvolumeclaims/data-demo-2", site.namespace));
        claim.filter(|claim| claim["spec"]["storageClassName"] == DEAD).ok_or_else(|| site.seen()["status"].to_string())
    });
    move_to(&class);
    kubectl(&["delete", "storageclass", DEAD]);
    // Each node has its own deadline.
    for volume in old.iter().rev() {
        let (_, took) = eventually("the old volume is released and deleted", PATIENCE, || {
            look(&format!("/api/v1/persistentvolumes/{volume}"))
                .map_or(Ok(()), |_| Err(site.seen()["status"].to_string()))
        });
        say(format!("a volume was replaced in {:.1} s", took.as_secs_f64()));
    }
    site.ready(PATIENCE);
    assert!((0..3).all(|ordinal| site.volume(ordinal)["spec"]["storageClassName"] == class));
    load.finish().must_not_fail("two nodes serve W=2");
    site.end();
}
