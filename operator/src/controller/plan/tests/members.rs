//! Nodes that join, leave, lose their volumes, or are restored.

use driftkv_proto::v1::{Duty, EditLayoutRequest, FormerMember, Layout, Member, Mode, SlotMove, StatusReply};
use serde_json::json;

use super::{World, message, replaced, said};
use crate::controller::kind::Kind;
use crate::controller::observe::PodView;
use crate::controller::plan::Request;

impl World {
    pub(super) fn layout(&mut self) -> &mut Layout {
        self.observed.layout.as_mut().unwrap()
    }

    fn scale(&mut self, replicas: u32) {
        self.cluster.spec.replicas = replicas;
        self.write_objects();
    }

    /// Three members, and empty nodes in the other pods.
    fn growing(replicas: u32) -> World {
        let mut world = World::serving();
        world.scale(replicas);
        for ordinal in 3..replicas {
            let (name, ip) = (format!("demo-{ordinal}"), Some(format!("10.0.0.{ordinal}")));
            let pod = PodView { ordinal, name, ip, is_ready: false, ..world.pod(0).clone() };
            world.observed.pods.insert(ordinal, pod);
            world.wipe(ordinal);
        }
        world
    }

    /// Four members, of which the spec wants three.
    pub(super) fn shrinking() -> World {
        let mut world = World::growing(4);
        let name = "demo-3".to_owned();
        *world.node(3) = StatusReply { incarnation: 103, name: name.clone(), ..world.node(0).clone() };
        world.layout().members.push(Member { incarnation: 103, name, ..Member::default() });
        world.scale(3);
        world.remember();
        world
    }

    fn dismiss_last(&mut self, state: &str) {
        self.layout().members.pop();
        self.layout().former.push(FormerMember { incarnation: 103, version: 1, is_lost: false });
        self.node(3).state = state.to_owned();
    }

    pub(super) fn wipe(&mut self, ordinal: u32) {
        let (incarnation, name) = (900 + u64::from(ordinal), format!("demo-{ordinal}"));
        let node = StatusReply { incarnation, name, state: "empty".to_owned(), ..StatusReply::default() };
        self.observed.nodes.insert(ordinal, node);
    }

    pub(super) fn request(&self) -> Option<Request> {
        Some(self.plan().members?.request?.1)
    }

    pub(super) fn edit(&self) -> EditLayoutRequest {
        let Some(Request::Edit(request)) = self.request() else { panic!("{:?}", self.plan().status.conditions) };
        request
    }
}

#[test]
fn more_replicas_change_the_number_of_pods_and_not_their_template() {
    for lacking in [None, Some(Kind::ConfigMap), Some(Kind::StatefulSet)] {
        let mut world = World::serving();
        let template = world.wanted().pop().unwrap().body["spec"]["template"].clone();
        world.observed.objects.retain(|found| Some(found.kind) != lacking);
        world.cluster.spec.replicas = 5;
        let set = world.plan().apply.pop().unwrap().wanted.body;
        assert_eq!((&set["spec"]["replicas"], &set["spec"]["template"]), (&json!(5), &template));
        assert_eq!(world.request(), None);
    }
}

#[test]
fn the_serving_members_stay_a_majority_while_nodes_join() {
    let mut world = World::growing(9);
    assert_eq!(world.edit().newcomers.iter().map(|new| new.incarnation).collect::<Vec<_>>(), [903, 904]);
    world.pod(8).is_late = true;
    let plan = world.plan();
    assert_eq!([said(&plan, "Ready"), said(&plan, "Degraded")], ["False/Scaling", "False/AsSpecified"]);
    assert_eq!(plan.bootstrap, None);
    world.observed.nodes.remove(&0);
    assert_eq!(world.request(), None);
}

#[test]
fn a_node_of_0_3_0_does_not_join_a_cluster_that_has_ever_declared_regions() {
    let mut world = World::growing(4);
    world.node(3).version = "0.3.0".to_owned();
    assert_eq!(world.edit().newcomers.len(), 1);
    world.layout().regions = Some(Default::default());
    assert_eq!(world.request(), None);
    assert!(
        message(&world.plan(), "Ready").contains("demo-3 runs release 0.3.0, and the cluster has declared regions")
    );
    world.node(3).version = "0.4.0".to_owned();
    assert_eq!(world.edit().newcomers.len(), 1);
}

#[test]
fn newcomers_wait_for_each_other_but_not_for_one_that_is_stuck() {
    let mut world = World::growing(5);
    world.observed.nodes.remove(&4);
    assert_eq!(world.request(), None);
    world.pod(4).stuck = Some("no room".to_owned());
    assert_eq!(world.edit().newcomers.len(), 1);
    world.scale(3);
    assert_eq!(world.shape().pods, 3);
}

#[test]
fn the_claim_of_a_pod_that_never_ran_is_not_deleted() {
    let mut world = World::growing(4);
    world.observed.nodes.remove(&3);
    world.pod(3).stuck = Some("no room".to_owned());
    world.cluster.spec.replicas = 3;
    assert_eq!((world.shape().pods, world.shape().is_shedding), (3, false));
}

#[test]
fn an_old_release_is_rolled_before_members_change() {
    let mut world = World::growing(4);
    world.node(2).moves = None;
    assert!(world.request().is_none() && message(&world.plan(), "Ready").contains("demo-2 runs a release"));
    world.pod(2).revision = "r0".to_owned();
    assert_eq!(replaced(&world.plan()), Some("demo-2"), "a pod that has yet to join holds nothing up");
}

#[test]
fn a_pod_goes_only_after_its_node_has_retired() {
    let mut world = World::shrinking();
    let edit = world.edit().edits.remove(0);
    assert_eq!((edit.incarnation, edit.duty(), world.shape().pods), (103, Duty::Leave, 4));
    world.dismiss_last("retiring");
    assert_eq!((world.shape().pods, said(&world.plan(), "Ready").as_str()), (4, "False/Scaling"));
    world.node(3).state = "retired".to_owned();
    assert_eq!((world.shape().pods, world.shape().is_shedding), (3, true));
    world.node(3).cluster_id = vec![8; 16].into();
    assert!(!world.shape().is_shedding, "the claim holds the data of another cluster");
    world.observed.nodes.remove(&3);
    assert_eq!(world.shape().pods, 4, "silence is no report");
    (world.observed.layout, world.pod(3).ip) = (None, None);
    assert_eq!(world.shape().pods, 4, "nobody says who is a member");
}

#[test]
fn a_node_that_has_left_does_not_count_as_serving() {
    let mut world = World::shrinking();
    world.dismiss_last("retired");
    world.pod(3).is_ready = true;
    assert_eq!(message(&world.plan(), "Available"), "3 of 3 nodes serve.");
}

#[test]
fn a_change_of_mind_keeps_a_leaver_or_has_it_start_anew() {
    let mut world = World::shrinking();
    world.layout().leaving = vec![103];
    assert_eq!(world.request(), None);
    world.scale(4);
    assert_eq!(world.edit().edits[0].duty, Some(Duty::Own.into()));
    world.dismiss_last("retiring");
    assert_eq!(world.request(), None);
    for state in ["empty", "retired"] {
        world.node(3).state = state.to_owned();
        assert_eq!(world.request(), Some(Request::StartAnew(103)), "{state}");
    }
    world.cluster.metadata.annotations = Some([("driftkv.io/paused".to_owned(), "true".to_owned())].into());
    assert_eq!(world.request(), None);
}

#[test]
fn data_with_a_leader_takes_no_other_number_of_nodes() {
    let mut world = World::growing(5);
    world.cluster.spec.mode = crate::spec::Mode::Leader;
    world.layout().set_mode(Mode::Leader);
    assert_eq!(said(&world.plan(), "Degraded"), "True/OtherSize");
}

#[test]
fn an_empty_node_replaces_its_member_only_on_another_claim() {
    let mut world = World::serving();
    world.claim("standard", "10Gi", true);
    world.remember();
    world.wipe(1);
    assert!(world.request().is_none() && message(&world.plan(), "Degraded").ends_with("layout replace demo-1"));
    world.observed.volumes.as_mut().unwrap().get_mut(&1).unwrap().uid = "new".to_owned();
    world.remember();
    let edit = world.edit();
    assert_eq!((edit.lost, edit.newcomers[0].incarnation, edit.accept_loss), (vec![101], 901, false));
    let status = world.cluster.status.take();
    assert_eq!(world.request(), None, "nobody knows the old claim");
    world.cluster.status = status;
    world.layout().replication_factor = 1;
    assert!(world.request().is_none() && message(&world.plan(), "Degraded").ends_with("--accept-loss"));
    world.wipe(2);
    assert!(
        message(&world.plan(), "Degraded").contains("demo-1, demo-2 are empty, and the other members are no majority")
    );
}

#[test]
fn a_replacement_that_lacks_data_stops_rollouts_and_evictions() {
    let mut world = World::outdated();
    world.layout().moves = vec![SlotMove { to: 100, ..SlotMove::default() }];
    world.write_objects();
    assert_eq!(*world.body(Kind::PodDisruptionBudget, "/spec/maxUnavailable"), 0);
    assert!(replaced(&world.plan()).is_none() && message(&world.plan(), "Ready").contains("demo-0 still copies"));
}

#[test]
fn giving_up_the_volume_of_a_dead_machine_is_suggested_only_while_all_others_serve() {
    let mut world = World::serving();
    world.observed.nodes.remove(&1);
    world.observed.silent.insert(1, "no route".to_owned());
    (world.pod(1).is_ready, world.pod(1).is_late) = (false, true);
    assert!(message(&world.plan(), "Degraded").ends_with("kubectl -n db delete pod demo-1 --ignore-not-found --force"));
    world.observed.nodes.remove(&2);
    assert!(!message(&world.plan(), "Degraded").contains("delete"));
}

#[test]
fn a_restore_asks_the_newest_copy_when_all_answer_and_never_bootstraps() {
    let mut world = World::empty();
    world.cluster.spec.restore_from = Some("monday".to_owned());
    world.write_objects();
    assert_eq!((world.plan().bootstrap, said(&world.plan(), "Degraded").as_str()), (None, "True/RestoreRefused"));
    world.observed.nodes.values_mut().for_each(|node| node.state = "restoring".to_owned());
    world.node(1).layout_version = 7;
    let Some((ip, Request::Restore(request))) = world.plan().members.unwrap().request else { panic!() };
    assert_eq!((ip.as_str(), request.members.len(), request.accept_loss), ("10.0.0.1", 3, false));
    world.observed.nodes.remove(&0);
    assert_eq!(world.request(), None);
}

#[test]
fn a_restore_goes_on_with_an_empty_volume_only_if_the_spec_accepts_the_loss() {
    let mut world = World::empty();
    world.cluster.spec.restore_from = Some("monday".to_owned());
    world.write_objects();
    (1..3).for_each(|ordinal| world.node(ordinal).state = "restoring".to_owned());
    assert_eq!((world.request(), said(&world.plan(), "Degraded").as_str()), (None, "True/RestoreRefused"));
    assert!(message(&world.plan(), "Degraded").contains("restoreAcceptsLoss"));
    world.cluster.spec.restore_accepts_loss = true;
    assert!(matches!(world.request(), Some(Request::Restore(request)) if request.accept_loss));
}

#[test]
fn a_status_for_an_older_crd_has_no_new_fields() {
    let mut world = World::serving();
    world.claim("standard", "10Gi", true);
    let mut status = world.plan().status;
    status.fit(&Default::default());
    let text = json!(status).to_string();
    assert!(!["\"replicas\"", "selector", "claimUid"].iter().any(|field| text.contains(field)), "{text}");
}

#[test]
fn copied_volumes_wait_until_a_person_declares_the_move_to_this_namespace() {
    let mut world = World::serving();
    let member_address = "demo-0.demo-nodes.old.svc:7401".to_owned();
    world.layout().members[0].peer_address = member_address.clone();
    world.node(0).state = "displaced".to_owned();
    world.node(0).displacement = Some(driftkv_proto::v1::Displacement { member_address, is_original_running: false });
    let declare = |world: &mut World, namespace: &str| {
        world.cluster.metadata.annotations = Some([("driftkv.io/moved-to".to_owned(), namespace.to_owned())].into());
    };
    declare(&mut world, "old");
    let conditions = world.plan().status.conditions;
    let ready = conditions.iter().find(|condition| condition.type_ == "Ready").unwrap();
    assert!(ready.reason == "CopiedVolumes" && ready.message.contains("demo-nodes.old.svc"), "{ready:?}");
    assert_eq!(world.request(), None);

    let namespace = world.cluster.metadata.namespace.clone().unwrap();
    declare(&mut world, &namespace);
    let Some(Request::Meet(meet)) = world.request() else { panic!("{:?}", world.plan().status.conditions) };
    let here = format!("demo-0.demo-nodes.{namespace}.svc:7401");
    assert_eq!((meet.peers.len(), &meet.peers[0].peer_address), (3, &here));
    (world.node(0).state, world.node(0).displacement) = ("serving".to_owned(), None);
    assert_eq!(world.edit().edits[0].peer_address, Some(here));
}

#[test]
fn the_copy_of_a_single_node_gets_its_own_address_before_another_node_joins() {
    let mut world = World::serving();
    world.layout().members.truncate(1);
    world.layout().replication_factor = 1;
    world.layout().members[0].peer_address = "demo-0.demo-nodes.old.svc:7401".to_owned();
    world.node(0).peers.clear();
    (1..3).for_each(|ordinal| world.wipe(ordinal));
    let (edit, here) = (world.edit(), world.names().peer_address("demo-0"));
    assert_eq!((edit.edits[0].peer_address.as_ref(), edit.newcomers.len()), (Some(&here), 0));
    world.layout().members[0].peer_address = here;
    assert_eq!(world.edit().newcomers.len(), 1);
}
