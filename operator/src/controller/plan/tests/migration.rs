//! Volumes that are replaced with ones of another StorageClass.

use driftkv_proto::v1::{HintStatus, Leadership, Mode, SlotMove};

use super::{World, message, said, touches_nothing};
use crate::controller::kind::Kind;
use crate::controller::plan::Migration;
use crate::controller::retained::{Kept, RetainedVolumes};

impl World {
    /// The volumes have the class `slow`, and a person has asked for `fast`.
    fn migrating() -> World {
        let mut world = World::serving();
        world.cluster.spec.storage.class_name = Some("fast".to_owned());
        world.annotate("fast");
        world.write_objects();
        world.claim("slow", "10Gi", true);
        for ordinal in 0..3 {
            let volume = world.volume(ordinal);
            (volume.uid, volume.volume) = (format!("claim-{ordinal}"), Some(format!("pv-{ordinal}")));
        }
        world.observed.retained = Some(RetainedVolumes::default());
        world.observed.has_class = Some(true);
        world.remember();
        world
    }

    /// Like [`World::migrating`], after the volume of demo-2 was kept.
    fn retained() -> World {
        let mut world = World::migrating();
        let (volume, policy) = ("pv-2".to_owned(), "Delete".to_owned());
        world.kept().kept.push(Kept { volume, ordinal: 2, incarnation: 102, policy, is_retained: true });
        world
    }

    fn kept(&mut self) -> &mut RetainedVolumes {
        self.observed.retained.as_mut().unwrap()
    }

    fn lead(&mut self, mode: Mode, leader: u64) {
        self.cluster.spec.mode = crate::spec::Mode::Leader;
        self.cluster.spec.unsafe_leadership = mode == Mode::UnsafeLeader;
        let layout = self.layout();
        (layout.mode, layout.leader) = (mode.into(), leader);
        self.write_objects();
    }

    /// Gives a node a new claim of the class `fast`.
    fn migrate(&mut self, ordinal: u32) {
        let claim = self.volume(ordinal);
        (claim.uid, claim.volume) = (format!("new-claim-{ordinal}"), Some(format!("new-pv-{ordinal}")));
        claim.class = Some("fast".to_owned());
    }

    fn annotate(&mut self, class: &str) {
        self.cluster.metadata.annotations = Some([("driftkv.io/replace-volumes".to_owned(), class.to_owned())].into());
    }
}

#[test]
fn a_claim_is_deleted_only_after_its_volume_was_kept() {
    let plan = World::migrating().plan();
    assert!(matches!(&plan.migrate, Some(Migration::Keep { claim, incarnation: 102, .. }) if claim.uid == "claim-2"));
    assert_eq!([said(&plan, "Degraded"), said(&plan, "Ready")], ["False/AsSpecified", "False/ReplacingVolumes"]);
    let mut world = World::retained();
    let step = world.plan().migrate;
    assert!(matches!(step, Some(Migration::GiveUp { uid, pod, .. }) if uid == "claim-2" && pod.uid == "pod-2"));
    world.kept().kept[0].is_retained = false;
    assert!(matches!(world.plan().migrate, Some(Migration::Keep { .. })));
}

#[test]
fn no_claim_is_deleted_while_anything_is_in_doubt() {
    let risks: [fn(&mut World); 9] = [
        |world| world.pod(0).is_ready = false,
        |world| drop(world.observed.nodes.remove(&2)),
        |world| world.peer(0, 1).anti_entropy_rounds = 0,
        |world| world.node(2).hints.push(HintStatus { target: 100, hints: 1, ..HintStatus::default() }),
        |world| world.node(0).hold = Some(driftkv_proto::v1::BackupHold { id: 1, until_ms: u64::MAX }),
        |world| world.layout().slots_left = 1,
        |world| world.cluster.status = None,
        |world| *world.body(Kind::StatefulSet, "/spec/volumeClaimTemplates/0/spec/storageClassName") = "slow".into(),
        |world| {
            drop(world.cluster.metadata.annotations.as_mut().unwrap().insert("driftkv.io/paused".into(), "".into()))
        },
    ];
    for (index, risk) in risks.into_iter().enumerate() {
        let mut world = World::retained();
        risk(&mut world);
        assert_eq!(world.plan().migrate, None, "{index}");
    }
}

#[test]
fn a_move_that_is_unsafe_or_cannot_work_is_refused_with_the_reason() {
    type Change = fn(&mut World);
    let cases: [(&str, Change); 8] = [
        ("unsafeLeadership cannot replace a node", |world| world.lead(Mode::UnsafeLeader, 100)),
        ("may not get StorageClass fast", |world| world.observed.has_class = None),
        ("at least three copies", |world| world.cluster.spec.replication_factor = 2),
        ("writeQuorum of at least 2", |world| world.cluster.spec.write_quorum = 1),
        ("StorageClass fast does not exist", |world| world.observed.has_class = Some(false)),
        ("refuse the new claim: quota", |world| world.volume(0).successor_refusal = Some("quota".to_owned())),
        ("replaceVolumes=true", |world| world.kept().denial = Some("cannot list".to_owned())),
        ("driftkv.io/replace-volumes=fast", |world| world.annotate("slow")),
    ];
    for (cause, change) in cases {
        let mut world = World::migrating();
        change(&mut world);
        world.write_objects();
        let plan = world.plan();
        let reported = message(&plan, "Degraded");
        assert!(touches_nothing(&plan) && reported.contains(cause), "{cause}: {reported}");
        assert_eq!(reported.contains("delete pvc"), cause == "replaceVolumes=true", "{reported}");
    }
}

#[test]
fn an_old_volume_is_released_only_when_its_successor_has_all_data() {
    let mut world = World::retained();
    let volume = world.volume(2);
    (volume.uid, volume.volume, volume.class) = ("new".to_owned(), Some("pv-3".to_owned()), Some("fast".to_owned()));
    world.observed.nodes.remove(&2);
    assert_eq!(world.plan().migrate, None);
    world.wipe(2);
    assert_eq!((world.plan().migrate, world.edit().lost), (None, vec![102]));
    *world.node(2) = driftkv_proto::v1::StatusReply { incarnation: 902, ..world.node(0).clone() };
    world.layout().members[2].incarnation = 902;
    world.layout().moves = vec![SlotMove { to: 902, ..SlotMove::default() }];
    world.write_objects();
    assert_eq!(world.plan().migrate, None);
    world.layout().moves.clear();
    world.write_objects();
    assert!(matches!(world.plan().migrate, Some(Migration::Release(kept)) if kept.volume == "pv-2"));
}

#[test]
fn a_change_of_mind_releases_a_volume_in_use_and_replaces_a_claim_that_never_got_one() {
    let mut world = World::retained();
    world.cluster.spec.storage.class_name = Some("slow".to_owned());
    world.annotate("slow");
    world.write_objects();
    assert!(matches!(world.plan().migrate, Some(Migration::Release(_))));
    let volume = world.volume(2);
    (volume.is_bound, volume.volume, volume.class) = (false, None, Some("fast".to_owned()));
    world.observed.nodes.remove(&2);
    assert!(matches!(world.plan().migrate, Some(Migration::GiveUp { claim, .. }) if claim == "data-demo-2"));
}

#[test]
fn nothing_is_offered_for_a_class_that_is_known_to_be_missing() {
    let mut world = World::migrating();
    (world.observed.has_class, world.kept().denial) = (Some(false), Some("cannot list".to_owned()));
    let asked = message(&world.plan(), "Degraded");
    (world.cluster.metadata.annotations, world.observed.retained) = (None, None);
    for reported in [asked, message(&world.plan(), "Degraded")] {
        assert!(reported.ends_with("because StorageClass fast does not exist."), "{reported}");
    }
    world.observed.has_class = None;
    assert!(message(&world.plan(), "Degraded").ends_with("driftkv.io/replace-volumes=fast"));
}

#[test]
fn the_volume_of_a_leader_goes_last_and_after_a_hand_over() {
    let mut world = World::migrating();
    world.lead(Mode::Leader, 102);
    assert!(matches!(world.plan().migrate, Some(Migration::Keep { incarnation: 101, .. })));
    (0..2).for_each(|ordinal| world.migrate(ordinal));
    assert!(matches!(world.plan().migrate, Some(Migration::Keep { incarnation: 102, .. })));
    world.observed.retained = World::retained().observed.retained;
    let plan = world.plan();
    assert_eq!((plan.migrate, plan.hand_over.map(|next| next.to)), (None, Some("demo-0".to_owned())));
    world.node(0).leadership = Some(Leadership { leader: 100, term: 2, ..Leadership::default() });
    assert!(matches!(world.plan().migrate, Some(Migration::GiveUp { uid, .. }) if uid == "claim-2"));
    world.remember();
    world.migrate(2);
    world.wipe(2);
    assert_eq!((world.plan().migrate, world.edit().lost), (None, vec![102]));
}

#[test]
fn a_cluster_sleeps_only_after_its_move_and_says_so() {
    let (mut podless, mut last) = (World::retained(), World::retained());
    podless.observed.volumes.as_mut().unwrap().remove(&2);
    podless.observed.pods.remove(&2);
    podless.observed.nodes.remove(&2);
    (0..3).for_each(|ordinal| last.migrate(ordinal));
    last.wipe(2);
    for mut world in [World::migrating(), World::retained(), podless, last] {
        let awake = world.plan();
        world.cluster.spec.asleep = true;
        let plan = world.plan();
        assert_eq!((world.shape().pods, &plan.migrate, &plan.members), (3, &awake.migrate, &awake.members));
        let reported = message(&plan, "Progressing");
        assert!(reported.ends_with(" The cluster goes to sleep after the move to another StorageClass."), "{reported}");
    }
    let (mut done, mut refused) = (World::migrating(), World::migrating());
    (0..3).for_each(|ordinal| done.migrate(ordinal));
    refused.observed.has_class = Some(false);
    for mut world in [done, refused] {
        world.cluster.spec.asleep = true;
        assert_eq!(world.shape().pods, 0);
    }
}
