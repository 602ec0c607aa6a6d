//! Backs two clusters of one namespace up on a schedule and under load, through CSI. Restores one of them into another
//! namespace beside its original, once whole and once without one of its snapshots.

use serde_json::Value;

use super::plugin::plugin;
use crate::kube::{eventually, items, kubectl};
use crate::load::Load;
use crate::operator::Operator;
use crate::report::say;
use crate::site::{PATIENCE, TestCluster, image, name};

const STORAGE: &str = "{size: 1Gi, className: csi}";

pub fn two_clusters(_: &Operator) {
    let site = TestCluster::new("csi-schedule");
    let other = TestCluster { namespace: site.namespace.clone(), cluster: "other".to_owned(), replicas: 3 };
    let both = [&site, &other];
    both.iter().for_each(|site| site.apply_with_storage(&image(), STORAGE, ""));
    for site in both {
        site.ready(PATIENCE);
    }
    Load::run_for(&site, "before", 5, "--bucket before");
    let (pods, loads) =
        (both.map(TestCluster::uids), both.map(|site| Load::start(site, &format!("load-{}", site.cluster))));
    both.iter()
        .for_each(|site| site.apply_with_storage(&image(), STORAGE, "backups: {schedule: '* * * * *', keep: 1}"));
    for site in both {
        let first = only_backup(site, "");
        say(format!("{first} was replaced by {}", only_backup(site, &first)));
        site.apply_with_storage(&image(), STORAGE, "");
    }
    say(plugin(&site, &["backup", "monday", "-c", "demo", "--timeout", "3m"]));
    kubectl(&["wait", "--for=condition=Ready", "kvbackup/monday", "-n", &site.namespace, "--timeout=1s"]);
    say(kubectl(&["get", "kvbackups", "-n", &site.namespace]));

    let restore = |backup: &str, namespace: &str, flags: &[&str]| {
        let copy = TestCluster::new(namespace);
        say(plugin(
            &copy,
            &[&["restore", backup, "--from-namespace", &site.namespace, "--timeout", "3m"], flags].concat(),
        ));
        assert_eq!(copy.ring().0, site.ring().0, "the same data");
        Load::check_in(&site, "before", &copy);
        kubectl(&["delete", "pod", "before-again", "-n", &site.namespace]);
        copy.gone();
    };
    let scheduled = backups(&site).iter().map(name).find(|name| name != "monday").expect("a scheduled backup");
    restore(&scheduled, "csi-drill", &[]);
    // The first drill is gone, and has left the backup alone.
    restore(&scheduled, "csi-second-drill", &[]);
    kubectl(&["delete", "volumesnapshot", "monday-1", "-n", &site.namespace]);
    restore("monday", "csi-lossy-drill", &["--accept-loss"]);
    for load in loads {
        load.finish().must_not_fail("backups and restores must not disturb the originals");
    }
    assert_eq!(both.map(TestCluster::uids), pods, "no pod is replaced");
    site.gone();
}

fn backups(site: &TestCluster) -> Vec<Value> {
    let mut all = items(&format!("/apis/driftkv.io/v1alpha1/namespaces/{}/kvbackups", site.namespace));
    all.retain(|backup| backup["spec"]["cluster"] == site.cluster.as_str());
    all
}

/// Waits until the cluster has one backup, which is complete and not `earlier`, and no snapshots but those of it.
fn only_backup(site: &TestCluster, earlier: &str) -> String {
    let query = format!("volumesnapshots?labelSelector=driftkv.io/cluster%3D{}", site.cluster);
    let look = || {
        let snapshots = items(&format!("/apis/snapshot.storage.k8s.io/v1/namespaces/{}/{query}", site.namespace));
        let (names, backups) = (Value::from_iter(snapshots.iter().map(name)), backups(site));
        match backups.as_slice() {
            [only]
                if only["status"]["phase"] == "Completed"
                    && name(only) != earlier
                    && only["status"]["snapshots"] == names =>
            {
                for (ordinal, snapshot) in snapshots.iter().enumerate() {
                    assert_eq!(
                        snapshot["spec"]["source"]["persistentVolumeClaimName"],
                        format!("data-{}-{ordinal}", site.cluster)
                    );
                }
                assert_eq!(only["status"]["clusterId"], site.ring().0);
                Ok(name(only))
            }
            _ => Err(format!("{names}: {}", Value::from(backups.clone()))),
        }
    };
    eventually("one good backup is left", PATIENCE, look).0
}
