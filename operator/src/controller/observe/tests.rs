#![allow(clippy::unwrap_used)]

use driftkv_proto::v1::{StartedWith, StatusReply};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::absent::{foreign_pod, refusal};
use super::events::ObservedEvent;
use super::pods::{PodView, failed_setup, view};
use super::{Known, ResizeProblem, VolumeView, at, meant, volumes, zone};
use crate::controller::names::Names;
use crate::crd::{KVCluster, ZoneSource};

fn names() -> Names {
    Names { cluster: "demo".to_owned(), namespace: "db".to_owned() }
}

/// The view at second 100 of a pod of the StatefulSet that has this status.
fn seen(status: Value) -> PodView {
    let pod: Pod = serde_json::from_value(json!({
        "metadata": {
            "name": "demo-1", "uid": "u", "labels": {"controller-revision-hash": "r1"},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "demo", "uid": "set", "controller": true}],
        },
        "status": status,
    }))
    .unwrap();
    let now = Timestamp::from_second(100).unwrap();
    assert!(view(&names(), Some("another"), pod.clone(), now).is_none());
    view(&names(), Some("set"), pod, now).unwrap().1
}

fn at_second(second: i64) -> String {
    Timestamp::from_second(second).unwrap().to_string()
}

#[test]
fn a_pod_that_waits_for_a_person_is_stuck_and_one_on_its_way_is_not() {
    let waiting = |reason: &str, last: Value| {
        let state = json!({"waiting": {"reason": reason, "message": "words"}});
        let last = json!({"terminated": last});
        let container = json!({"name": "node", "image": "", "imageID": "", "ready": false, "restartCount": 3, "state": state, "lastState": last});
        seen(json!({"phase": "Running", "podIP": "10.0.0.1", "containerStatuses": [container]})).stuck
    };
    let failed = json!({"exitCode": 2, "reason": "Error"});
    assert_eq!(waiting("CrashLoopBackOff", failed.clone()).unwrap(), "CrashLoopBackOff: words (last exit code 2)");
    let killed = waiting("CrashLoopBackOff", json!({"exitCode": 137, "reason": "OOMKilled"})).unwrap();
    assert_eq!(killed, "CrashLoopBackOff: words (last exit code 137, OOMKilled)");
    assert!(waiting("ErrImagePull", failed.clone()).is_some());
    assert_eq!(waiting("ContainerCreating", failed), None);
    let unplaced = |since: i64| {
        let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no room", "lastTransitionTime": at_second(since)});
        seen(json!({"phase": "Pending", "conditions": [condition]})).stuck
    };
    assert_eq!(unplaced(90), None, "its volume may be on its way");
    assert_eq!(unplaced(20).unwrap(), "it cannot be scheduled: no room");
    assert!(seen(json!({"phase": "Failed", "reason": "Evicted"})).stuck.unwrap().contains("Evicted"));
}

#[test]
fn the_last_exit_code_is_the_newest_one_of_the_node() {
    let code = |name: &str, state: Value| {
        let last = json!({"terminated": {"exitCode": 1}});
        let container = json!({"name": name, "image": "", "imageID": "", "ready": false, "restartCount": 3, "state": state, "lastState": last});
        seen(json!({"phase": "Running", "containerStatuses": [container]})).last_exit_code
    };
    let ended = json!({"terminated": {"exitCode": 4}});
    assert_eq!([code("node", ended.clone()), code("node", json!({"running": {}}))], [Some(4), Some(1)]);
    assert_eq!(code("sidecar", ended), None);
}

#[test]
fn a_pod_is_late_only_after_a_while() {
    let pod = |since: i64| {
        let condition = json!({"type": "Ready", "status": "False", "lastTransitionTime": at_second(since)});
        seen(json!({"phase": "Running", "podIP": "10.0.0.1", "conditions": [condition]}))
    };
    assert_eq!([pod(95).is_late, pod(20).is_late, pod(20).is_ready], [false, true, false]);
    assert_eq!(pod(20).ip.as_deref(), Some("10.0.0.1"));
    assert_eq!(seen(json!({"phase": "Pending", "podIP": "10.0.0.1"})).ip, None);
}

#[test]
fn only_the_node_that_was_meant_is_listened_to() {
    let reply = |name: &str, peer_address: &str| StatusReply {
        name: name.to_owned(),
        started_with: Some(StartedWith { peer_address: peer_address.to_owned(), ..StartedWith::default() }),
        ..StatusReply::default()
    };
    let ours = "demo-1.demo-nodes.db.svc:7401";
    assert!(meant(&names(), "demo-1", reply("demo-1", ours)).is_ok());
    assert!(meant(&names(), "demo-1", reply("demo-2", ours)).is_err());
    assert!(meant(&names(), "demo-1", reply("demo-1", "demo-1.demo-nodes.other.svc:7401")).is_err());
}

#[test]
fn zones_come_from_the_best_source_there_is() {
    let name = |text: &str| Some(text.to_owned());
    let reported = |by_node, by_pod| {
        let zone = zone(by_node, by_pod, "machine-7");
        (zone.name, zone.source)
    };
    assert_eq!(reported(name("a"), name("b")), ("a".to_owned(), ZoneSource::Nodes));
    assert_eq!(reported(None, name("b")), ("b".to_owned(), ZoneSource::Pods));
    assert_eq!(reported(None, None), ("machine-7".to_owned(), ZoneSource::NodeNames));
}

#[test]
fn addresses_of_both_families_can_be_dialled() {
    assert_eq!([at("10.0.0.1", 7402), at("fd00::1", 7402)], ["10.0.0.1:7402", "[fd00::1]:7402"]);
}

#[test]
fn a_pod_is_refused_until_it_or_a_later_one_was_created() {
    let event = |at_s: i64, reason: &str, message: &str| ObservedEvent {
        at_s,
        reason: reason.to_owned(),
        message: message.to_owned(),
    };
    let message = "create Pod demo-1 in StatefulSet demo failed error: pods \"demo-1\" is forbidden: exceeded quota";
    let refused = event(10, "FailedCreate", message);
    let claimed = event(10, "SuccessfulCreate", "create Claim data-demo-1 Pod demo-1 in StatefulSet demo success");
    let made = event(11, "SuccessfulCreate", "create Pod demo-1 in StatefulSet demo successful");
    let why = "Kubernetes refuses it: pods \"demo-1\" is forbidden: exceeded quota";
    let known = [claimed, refused.clone()];
    assert_eq!(refusal(&known, "demo-1", 10).as_deref(), Some(why));
    assert_eq!(refusal(&known, "demo-1", 11), None, "another pod was created since");
    assert_eq!(refusal(&known, "demo-11", 0), None);
    assert_eq!(refusal(&[refused.clone(), made], "demo-1", 0), None);
    let combined = ObservedEvent { message: format!("(combined from similar events): {message}"), ..refused };
    assert_eq!(refusal(&[combined], "demo-1", 0).as_deref(), Some(why));
}

#[test]
fn a_pod_that_lost_its_labels_is_reported_with_what_it_lacks() {
    let pod =
        |labels: Value| serde_json::from_value(json!({"metadata": {"name": "demo-1", "labels": labels}})).unwrap();
    let ours = json!({"app.kubernetes.io/name": "driftkv", "driftkv.io/cluster": "demo"});
    assert_eq!(foreign_pod(&names(), &pod(ours)), None);
    let why = foreign_pod(&names(), &pod(json!({"app.kubernetes.io/name": "driftkv"}))).unwrap();
    assert!(why.contains("lacks the label driftkv.io/cluster=demo,"), "{why}");
}

#[test]
fn a_claim_is_read_with_the_size_that_it_has_or_asks_for() {
    let claim = |status: Value| {
        let spec = json!({"storageClassName": "slow", "resources": {"requests": {"storage": "1Gi"}}});
        let claim = json!({"metadata": {"name": "data-demo-1"}, "spec": spec, "status": status});
        volumes::view(&serde_json::from_value(claim).unwrap())
    };
    let waiting = VolumeView {
        claim: "data-demo-1".to_owned(),
        class: Some("slow".to_owned()),
        size: "1Gi".to_owned(),
        asked: "1Gi".to_owned(),
        ..VolumeView::default()
    };
    assert_eq!(claim(json!({"phase": "Pending"})), waiting);
    let bound = VolumeView { size: "2Gi".to_owned(), is_bound: true, ..waiting };
    assert_eq!(claim(json!({"phase": "Bound", "capacity": {"storage": "2Gi"}})), bound);
    assert_eq!(names().ordinal_of_claim("data-demo-1"), Some(1));
    assert_eq!([names().ordinal_of_claim("data-demo"), names().ordinal_of_claim("demo-1")], [None, None]);
}

#[test]
fn volumes_are_read_only_while_the_spec_is_not_known_to_be_true() {
    let known = |ready: &str, generation: i64, size: Option<&str>| {
        let condition = json!({"type": "Ready", "status": ready, "reason": "R", "message": "m",
            "observedGeneration": generation, "lastTransitionTime": at_second(1)});
        let cluster = json!({
            "apiVersion": "driftkv.io/v1alpha1", "kind": "KVCluster", "metadata": {"name": "demo", "generation": 2},
            "spec": {"replicas": 3}, "status": {"conditions": [condition], "volumeSize": size},
        });
        Known::of(&serde_json::from_value::<KVCluster>(cluster).unwrap()).volumes
    };
    assert!(known("True", 2, Some("1Gi")));
    assert!(!known("True", 1, Some("1Gi")) && !known("False", 2, Some("1Gi")) && !known("True", 2, None));
}

#[test]
fn a_sidecar_is_named_and_a_pod_that_is_being_deleted_is_not_stuck() {
    let state = json!({"waiting": {"reason": "ImagePullBackOff", "message": "words"}});
    let agent =
        json!([{"name": "agent", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state}]);
    for list in ["initContainerStatuses", "containerStatuses"] {
        assert_eq!(seen(json!({list: agent})).stuck.unwrap(), "container agent: ImagePullBackOff: words");
    }
    let ending = |due: i64| {
        let pod =
            json!({"metadata": {"name": "demo-1", "deletionTimestamp": at_second(due)}, "status": {"phase": "Failed"}});
        let now = Timestamp::from_second(100).unwrap();
        let (_, pod) = view(&names(), None, serde_json::from_value(pod).unwrap(), now).unwrap();
        (pod.stuck, pod.is_overdue)
    };
    assert_eq!([ending(110), ending(20)], [(None, false), (None, true)]);
}

#[test]
fn a_mount_that_failed_counts_until_something_else_happens() {
    let event =
        |at_s: i64, reason: &str| ObservedEvent { at_s, reason: reason.to_owned(), message: "words".to_owned() };
    assert_eq!(failed_setup(&[event(1, "FailedMount"), event(1, "Scheduled")]).unwrap(), "FailedMount: words");
    assert_eq!(failed_setup(&[event(1, "FailedMount"), event(2, "Pulling")]), None);
}

#[test]
fn a_growth_has_a_hitch_if_it_is_infeasible_or_has_waited_for_long() {
    let resize_problem = |kind: &str, since: i64, stage: &str| {
        let condition =
            json!({"type": kind, "status": "True", "message": "words", "lastTransitionTime": at_second(since)});
        let claim = json!({"status": {"conditions": [condition], "allocatedResourceStatuses": {"storage": stage}}});
        volumes::resize_problem(&serde_json::from_value(claim).unwrap(), Timestamp::from_second(200).unwrap())
    };
    let failed = Some(ResizeProblem::Failed("words".to_owned()));
    assert_eq!(resize_problem("ControllerResizeError", 199, "ControllerResizeInfeasible"), failed);
    assert_eq!(resize_problem("ControllerResizeError", 199, "ControllerResizeInProgress"), None);
    assert_eq!(resize_problem("NodeResizeError", 1, "NodeResizeInProgress"), failed);
    assert_eq!(resize_problem("FileSystemResizePending", 150, "NodeResizePending"), None);
    assert_eq!(resize_problem("FileSystemResizePending", 1, "NodeResizePending"), Some(ResizeProblem::NeedsRestart));
    assert_eq!(resize_problem("Resizing", 1, "ControllerResizeInProgress"), None);
}
