//! Installs a chart that holds a KVCluster, as the owner of an application would.
//! Invariant: `--wait` ends well only when the cluster is Ready, even if no operator has looked yet.

use std::fs;

use serde_json::json;
use tempfile::TempDir;

use crate::plane::Plane;
use crate::site::{IMAGES, TestCluster};
use crate::storage::settle;

/// Tries it. Panics if something is wrong.
pub async fn all(plane: &Plane) -> String {
    let site = TestCluster::new(&plane.client().await, "helm").await;
    site.nodes.expect(IMAGES[0]);
    let chart = TempDir::new().expect("a directory");
    let cluster = json!({"apiVersion": "driftkv.io/v1alpha1", "kind": "KVCluster", "metadata": {"name": "demo"},
        "spec": {"replicas": 3, "partitions": 4}});
    fs::create_dir(chart.path().join("templates")).expect("a directory");
    fs::write(chart.path().join("Chart.yaml"), "{apiVersion: v2, name: shop, version: 0.1.0}").expect("a file");
    fs::write(chart.path().join("templates/store.yaml"), format!("{cluster:#}")).expect("a file");
    let deploy = |flags: &[&str]| {
        let words = ["upgrade", "--install", "-n", &site.namespace, "shop"];
        let output = plane.helm().args(words).arg(chart.path()).args(flags).output().expect("helm");
        output.status.success().then_some(()).ok_or_else(|| String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let said = deploy(&["--wait", "--timeout=3s"]).expect_err("no operator has looked");
    assert!(said.contains("deadline exceeded"), "{said}");
    settle(&site).await;
    deploy(&["--wait", "--timeout=60s"]).expect("the cluster is Ready");

    let scaled = plane.kubectl().args(["scale", "-n", &site.namespace, "kvcluster/demo", "--replicas=4"]).output();
    assert!(scaled.expect("kubectl").status.success());
    let said = deploy(&[]).expect_err("kubectl owns the field now");
    assert!(said.contains(".spec.replicas"), "{said}");
    deploy(&["--force-conflicts"]).expect("the manual's way out");
    "Helm waited for a KVCluster, and took its replicas back from kubectl".to_owned()
}
