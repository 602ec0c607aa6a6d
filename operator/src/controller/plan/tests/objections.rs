//! A field that is refused or dropped stops only itself.

use serde_json::json;

use super::{World, message, said, touches_nothing};
use crate::controller::kind::Kind;
use crate::controller::observe::RESTARTED_AT;
use crate::controller::plan::lacking;
use crate::controller::reason::Reason;
use crate::controller::resources::Objection;

impl World {
    fn object_to(&mut self, kind: Kind, reason: Reason) -> &mut Objection {
        let wanted = self.wanted().into_iter().find(|wanted| wanted.kind == kind).unwrap();
        self.observed.objections.push(Objection::new(&wanted, reason, "the field x".to_owned()));
        self.observed.objections.last_mut().unwrap()
    }
}

#[test]
fn a_stateful_set_whose_successor_is_refused_stays_and_its_claims_grow() {
    let mut world = World::serving();
    world.claim("standard", "10Gi", true);
    world.cluster.spec.storage.size = "20Gi".to_owned();
    world.object_to(Kind::StatefulSet, Reason::ApplyRejected);
    let plan = world.plan();
    assert_eq!((plan.sweep.len(), plan.apply.len(), plan.enlarge.len()), (0, 0, 3));
    assert_eq!([said(&plan, "Available"), said(&plan, "Degraded")], ["True/QuorumServing", "True/ApplyRejected"]);
}

#[test]
fn a_lost_volume_is_replaced_whatever_is_refused_or_dropped() {
    for reason in [Reason::ApplyRejected, Reason::InvalidSpec, Reason::FieldDropped] {
        let mut world = World::serving();
        world.claim("standard", "10Gi", true);
        world.remember();
        world.cluster.spec.image = Some("driftkv:2".to_owned());
        world.object_to(Kind::StatefulSet, reason).is_settled = reason == Reason::FieldDropped;
        assert!(touches_nothing(&world.plan()), "{reason}");
        assert_eq!(said(&world.plan(), "Progressing"), format!("False/{reason}"));
        world.wipe(1);
        world.volume(1).uid = "new".to_owned();
        assert_eq!(world.edit().lost, [101], "{reason}");
        world.pod(2).stuck = Some("no room".to_owned());
        let plan = world.plan();
        assert_eq!([said(&plan, "Degraded"), message(&plan, "Ready")], ["True/NodeStuck", "the field x"]);
    }
}

#[test]
fn a_refused_stateful_set_is_still_scaled() {
    let mut world = World::serving();
    world.cluster.spec.replicas = 5;
    world.object_to(Kind::StatefulSet, Reason::ApplyRejected);
    let plan = world.plan();
    let body = &plan.patch[0].body;
    assert!(plan.apply.is_empty() && body["spec"]["replicas"] == 5 && body["spec"]["template"].is_null(), "{body}");
}

#[test]
fn pods_keep_their_settings_while_the_new_ones_are_refused() {
    let mut world = World::serving();
    world.cluster.spec.read_quorum = 1;
    world.object_to(Kind::ConfigMap, Reason::ApplyRejected);
    assert!(touches_nothing(&world.plan()), "neither is the StatefulSet changed, nor the old ConfigMap deleted");
}

#[test]
fn a_new_cluster_gets_no_pods_without_its_network_policy() {
    let mut world = World::empty();
    world.observed = Default::default();
    world.object_to(Kind::NetworkPolicy, Reason::InvalidSpec);
    let plan = world.plan();
    assert!(plan.apply.iter().all(|it| ![Kind::NetworkPolicy, Kind::StatefulSet].contains(&it.wanted.kind)));
    assert_eq!([said(&plan, "Progressing"), said(&plan, "Degraded")], ["False/InvalidSpec", "True/InvalidSpec"]);
}

#[test]
fn the_field_that_an_object_lacks_is_named() {
    let pod = |node| json!({"spec": {"containers": [{"name": "agent"}, node]}});
    let wanted = pod(json!({"name": "node", "args": ["a"], "rule": {"x": 1}}));
    let lack = |node| lacking(&pod(node), &wanted);
    assert_eq!(lack(json!({"name": "node", "args": ["a"]})).unwrap(), "spec.containers[node].rule");
    assert_eq!(
        lack(json!({"name": "node", "args": ["b"], "rule": {"x": 1}})).unwrap(),
        "spec.containers[node].args[0]"
    );
    assert_eq!(lack(json!({"name": "other"})).unwrap(), "spec.containers[node]");
    assert_eq!(lacking(&wanted, &wanted), None);
}

#[test]
fn a_stateful_set_that_is_made_again_remembers_the_last_restart() {
    let mut world = World::serving();
    world.observed.objects.retain(|found| found.kind != Kind::StatefulSet);
    (0..3).for_each(|ordinal| world.pod(ordinal).restarted_at = Some("noon".to_owned()));
    let set = world.plan().apply.remove(0).wanted.body;
    assert_eq!(set["spec"]["template"]["metadata"]["annotations"][RESTARTED_AT], "noon");
}

#[test]
fn a_corrected_claim_template_replaces_a_stateful_set_that_never_got_a_claim() {
    let mut world = World::empty();
    world.observed.pods.clear();
    world.observed.nodes.clear();
    world.observed.volumes = Some(Default::default());
    world.observed.absent.insert(0, "Kubernetes refuses it: no such label".to_owned());
    assert!(touches_nothing(&world.plan()));
    world.cluster.spec.templates.claim = serde_json::from_value(json!({"metadata": {"labels": {"a": "b"}}})).unwrap();
    assert_eq!(world.plan().sweep[0].kind, Kind::StatefulSet);
    world.claim("standard", "10Gi", false);
    assert!(world.plan().sweep.is_empty());
}
