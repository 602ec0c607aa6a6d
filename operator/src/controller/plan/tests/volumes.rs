use std::collections::BTreeMap;

use serde_json::json;

use super::{World, message, replaced, said, touches_nothing};
use crate::controller::kind::Kind;
use crate::controller::observe::VolumeView;
use crate::controller::plan::Plan;
use crate::crd::Phase;

/// How the API server says that a StorageClass lets no volume grow.
pub(super) const RIGID: &str = "the storageclass that provisions the pvc must support resize";

impl World {
    pub(super) fn volume(&mut self, ordinal: u32) -> &mut VolumeView {
        self.observed.volumes.as_mut().unwrap().get_mut(&ordinal).unwrap()
    }

    /// Gives every node a claim of this class and size.
    pub(super) fn claim(&mut self, class: &str, size: &str, is_bound: bool) {
        let claim = |ordinal: u32| VolumeView {
            claim: format!("data-demo-{ordinal}"),
            class: Some(class.to_owned()),
            size: size.to_owned(),
            is_bound,
            asked: size.to_owned(),
            ..VolumeView::default()
        };
        self.observed.volumes = Some((0..3).map(|ordinal| (ordinal, claim(ordinal))).collect());
    }

    /// A cluster whose pods wait for claims to the StorageClass `gp3`, which does not exist.
    pub(super) fn unclaimed() -> World {
        let mut world = World::empty();
        world.cluster.spec.storage.class_name = Some("gp3".to_owned());
        world.write_objects();
        world.claim("gp3", "10Gi", false);
        world.observed.nodes.clear();
        for pod in world.observed.pods.values_mut() {
            (pod.ip, pod.stuck) = (None, Some("it cannot be scheduled: unbound PersistentVolumeClaims.".to_owned()));
        }
        world
    }
}

/// What a plan applies, and what it deletes.
fn kinds(plan: &Plan) -> (Vec<Kind>, Vec<Kind>) {
    let applied = plan.apply.iter().map(|change| change.wanted.kind).collect();
    (applied, plan.sweep.iter().map(|doomed| doomed.kind).collect())
}

#[test]
fn a_claim_without_a_volume_is_named_with_its_class_and_the_messages_of_kubernetes() {
    let mut world = World::unclaimed();
    let volumes = world.observed.volumes.as_mut().unwrap();
    volumes.get_mut(&0).unwrap().last_event = Some("storageclass \"gp3\" not found".to_owned());
    let plan = world.plan();
    assert_eq!(said(&plan, "Degraded"), "True/NodeStuck");
    let expected = "demo-0 cannot run: it cannot be scheduled: unbound PersistentVolumeClaims. PersistentVolumeClaim \
                    data-demo-0 (StorageClass gp3) has no volume: storageclass \"gp3\" not found";
    assert_eq!(message(&plan, "Degraded"), expected);
    assert!(touches_nothing(&plan));
    assert_eq!(plan.status.volume_size, None);
}

#[test]
fn another_storage_class_makes_the_stateful_set_anew_while_no_node_has_a_volume() {
    let mut world = World::unclaimed();
    world.cluster.spec.storage.class_name = Some("standard".to_owned());
    let plan = world.plan();
    assert_eq!(kinds(&plan), (vec![], vec![Kind::StatefulSet]));
    // Old claims are in the way of the next StatefulSet. Only a person deletes claims.
    world.observed.objects.retain(|found| found.kind != Kind::StatefulSet);
    world.observed.pods.clear();
    let plan = world.plan();
    assert!(touches_nothing(&plan));
    assert_eq!((said(&plan, "Degraded").as_str(), plan.status.phase), ("True/OtherVolumes", Phase::Degraded));
    let advice = message(&plan, "Degraded");
    assert!(advice.contains("data-demo-0 has StorageClass gp3 instead of standard"), "{advice}");
    assert!(advice.ends_with("kubectl -n db delete pvc data-demo-0 data-demo-1 data-demo-2"), "{advice}");
    world.observed.volumes = Some(BTreeMap::new());
    assert_eq!(kinds(&world.plan()), (vec![Kind::StatefulSet], vec![]));
}

#[test]
fn without_a_class_in_the_spec_the_way_to_a_new_claim_is_reported() {
    let mut world = World::unclaimed();
    world.cluster.spec.storage.class_name = None;
    world.write_objects();
    let reported = message(&world.plan(), "Degraded");
    assert!(reported.ends_with("run: kubectl -n db delete pvc data-demo-0"), "{reported}");
    world.volume(0).source = Some("monday-0".to_owned());
    let reported = message(&world.plan(), "Degraded");
    assert!(reported.contains("fills it from monday-0") && !reported.contains("delete"), "{reported}");
}

#[test]
fn claims_of_more_nodes_than_the_spec_has_do_not_matter() {
    let mut world = World::serving();
    world.claim("standard", "10Gi", true);
    let small = VolumeView { claim: "data-demo-3".to_owned(), size: "1Gi".to_owned(), ..VolumeView::default() };
    let bound = VolumeView { is_bound: true, ..small.clone() };
    for left in [bound, small] {
        world.observed.volumes.as_mut().unwrap().insert(3, left);
        let plan = world.plan();
        assert_eq!(said(&plan, "Ready"), "True/QuorumServing");
        assert_eq!(plan.status.volume_size.as_deref(), Some("10Gi"));
    }
    world.observed.objects.retain(|found| found.kind != Kind::StatefulSet);
    assert_eq!(kinds(&world.plan()), (vec![Kind::StatefulSet], vec![]));
}

#[test]
fn a_stateful_set_with_volumes_keeps_its_claims_until_the_members_are_known() {
    let template = "/spec/volumeClaimTemplates/0";
    let spoil: [fn(&mut World); 3] = [
        |world| world.claim("gp3", "10Gi", true),
        |world| world.observed.volumes = None,
        |world| world.pod(1).machine = Some("machine-1".to_owned()),
    ];
    for spoil in spoil {
        let mut world = World::unclaimed();
        world.cluster.spec.storage.class_name = Some("standard".to_owned());
        spoil(&mut world);
        let plan = world.plan();
        assert_eq!(kinds(&plan), (vec![Kind::StatefulSet], vec![]), "its other fields are applied");
        let claim = plan.apply[0].wanted.body.pointer(template).unwrap();
        assert_eq!(claim["spec"]["storageClassName"], "gp3", "Kubernetes refuses any other");
    }
}

/// Earlier versions gave the claims one more label. Kubernetes lets nobody remove it.
#[test]
fn a_stateful_set_of_an_earlier_version_is_written_only_as_kubernetes_allows() {
    let label = "/spec/volumeClaimTemplates/0/metadata/labels";
    let mut world = World::serving();
    world.body(Kind::StatefulSet, label)["app.kubernetes.io/instance"] = json!("demo");
    assert!(touches_nothing(&world.plan()));
    *world.body(Kind::StatefulSet, "/metadata/annotations/driftkv.io~1applied") = json!("earlier");
    let plan = world.plan();
    assert_eq!(kinds(&plan), (vec![Kind::StatefulSet], vec![]));
    let labels = plan.apply[0].wanted.body.pointer(label).unwrap();
    assert_eq!(labels["app.kubernetes.io/instance"], "demo");
}

#[test]
fn ready_is_not_claimed_for_volumes_that_are_smaller_or_of_another_class() {
    for (class, size, difference) in [
        ("standard", "1Gi", "data-demo-2 has 1Gi instead of 10Gi"),
        ("slow", "10Gi", "data-demo-2 has StorageClass slow instead of standard"),
    ] {
        let mut world = World::serving();
        world.cluster.spec.storage.class_name = Some("standard".to_owned());
        world.write_objects();
        world.claim(class, size, true);
        let volumes = world.observed.volumes.as_mut().unwrap();
        volumes.values_mut().for_each(|volume| volume.refusal = Some(RIGID.to_owned()));
        let end = match class {
            "slow" => "kubectl -n db annotate --overwrite kvcluster/demo driftkv.io/replace-volumes=standard",
            _ => "kubectl -n db delete pod demo-0 --ignore-not-found",
        };
        assert!(message(&world.plan(), "Ready").ends_with(end));
        let plan = world.plan();
        let reported = ["Available", "Progressing", "Degraded", "Ready"].map(|kind| said(&plan, kind));
        assert_eq!(reported, ["True/QuorumServing", "False/OtherVolumes", "True/OtherVolumes", "False/OtherVolumes"]);
        assert!(message(&plan, "Ready").contains(difference), "{}", message(&plan, "Ready"));
        assert_eq!(plan.status.volume_size.as_deref(), Some(size));
        assert_eq!(message(&plan, "Ready").contains("delete"), class != "slow");
        assert!(touches_nothing(&plan));
    }
    for size in ["10Gi", "10240Mi", "11Gi"] {
        let mut world = World::serving();
        world.claim("any", size, true);
        assert_eq!(said(&world.plan(), "Ready"), "True/QuorumServing", "{size}");
    }
}

#[test]
fn the_size_of_the_smallest_volume_is_remembered() {
    let mut world = World::serving();
    world.claim("standard", "20Gi", true);
    world.observed.volumes.as_mut().unwrap().get_mut(&1).unwrap().size = "12Gi".to_owned();
    world.remember();
    world.observed.volumes = None;
    assert_eq!(world.plan().status.volume_size.as_deref(), Some("12Gi"));
}

#[test]
fn a_pod_whose_claim_was_deleted_is_replaced_so_that_it_gets_a_new_one() {
    let mut world = World::unclaimed();
    world.observed.volumes.as_mut().unwrap().remove(&1);
    assert_eq!(replaced(&world.plan()), Some("demo-1"));
    world.pod(1).machine = Some("machine-1".to_owned());
    assert_eq!(replaced(&world.plan()), None, "it has a machine, so it had its claim");
}

#[test]
fn a_larger_size_enlarges_the_claims_and_makes_the_stateful_set_anew_around_its_pods() {
    let mut world = World::serving();
    world.claim("standard", "10Gi", true);
    world.cluster.spec.storage.size = "20Gi".to_owned();
    let plan = world.plan();
    assert_eq!((plan.enlarge.len(), plan.sweep[0].kind, plan.sweep[0].keeps_pods), (3, Kind::StatefulSet, true));
    world.write_objects();
    world.observed.volumes.as_mut().unwrap().values_mut().for_each(|volume| volume.asked = "20Gi".to_owned());
    assert!(touches_nothing(&world.plan()));
    assert_eq!(said(&world.plan(), "Ready"), "False/GrowingVolumes");
}

#[test]
fn a_claim_that_still_asks_for_a_size_that_was_taken_back_is_named() {
    let mut world = World::serving();
    world.claim("any", "10Gi", true);
    world.observed.volumes.as_mut().unwrap().get_mut(&1).unwrap().asked = "300Gi".to_owned();
    assert!(message(&world.plan(), "Ready").contains("data-demo-1 is being enlarged to 300Gi"));
}
