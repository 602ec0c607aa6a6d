//! The order of holds and snapshots, whose snapshots count, and what a restore checks.

use driftkv_proto::v1::BackupHold;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use serde_json::json;

use super::{Inputs, Reason, World};
use crate::controller::kind::Kind;
use crate::controller::plan::backup::{Asked, BackupPlan, WAIT_MAX, abandoned, finish, next, review};
use crate::controller::plan::leftovers::{in_turn, of_deleted, of_failed};
use crate::controller::plan::restore::{copied, unclaimed};
use crate::crd::snapshot::{Snapshot, Snapshots, Stage};
use crate::crd::{KVBackup, KVBackupSpec};

const HOLD: u64 = 7;
const RUNNING: Option<Reason> = Some(Reason::BackupRunning);

fn with<T>(world: &World, decide: impl FnOnce(&Inputs<'_>) -> T) -> T {
    let (cluster, observed) = (&world.cluster, &world.observed);
    decide(&Inputs { cluster, names: &world.names(), wanted: &[], observed, now: Timestamp::UNIX_EPOCH })
}

/// Three snapshots of `demo` that are ready, after `change`.
fn whole(change: impl Fn(&mut Snapshot)) -> Snapshots {
    let mut one = Snapshot {
        created_at: Timestamp::from_second(100).unwrap(),
        nodes: Some(3),
        cluster: Some("demo".to_owned()),
        hold: Some(HOLD),
        is_taken: true,
        is_ready: true,
        ..Snapshot::default()
    };
    change(&mut one);
    (0..3).map(|ordinal| (ordinal, one.clone())).collect()
}

fn next_of(world: &World, stage: Option<Reason>, snapshots: &Snapshots) -> BackupPlan {
    with(world, |inputs| next(inputs, &Asked { name: "b", hold: HOLD, stage, object: None }, snapshots, None))
}

/// The next step, when the first `held` nodes show the hold and these snapshots exist, taken or not.
fn step(mut world: World, held: u32, taken: &[bool]) -> BackupPlan {
    for ordinal in 0..held {
        world.node(ordinal).hold = Some(BackupHold { id: HOLD, until_ms: 1 });
    }
    let snapshots = whole(|_| {}).into_iter().zip(taken);
    let snapshots = snapshots.map(|((at, it), &is_taken)| (at, Snapshot { is_taken, is_ready: false, ..it }));
    next_of(&world, RUNNING, &snapshots.collect())
}

#[test]
fn snapshots_are_taken_only_while_every_member_shows_the_hold() {
    let (running, none) = (Reason::BackupRunning, Vec::new);
    for (held, taken, expected) in [
        (2, vec![], (running, vec![2], none())),
        (3, vec![true], (running, none(), vec![1, 2])),
        (3, vec![true, false, true], (running, none(), none())),
        (3, vec![true; 3], (Reason::BackupTaken, none(), none())),
        (2, vec![true; 3], (Reason::BackupFailed, none(), none())),
    ] {
        let step = step(World::serving(), held, &taken);
        assert_eq!((step.reason, step.hold, step.take), expected);
    }
}

#[test]
fn a_backup_waits_for_silent_members_for_moves_and_for_other_holds() {
    let (mut silent, mut moving, mut held) = (World::serving(), World::serving(), World::serving());
    silent.observed.nodes.remove(&2);
    moving.layout().slots_left = 1;
    held.node(2).hold = Some(BackupHold { id: HOLD + 2, until_ms: 1 });
    assert_eq!(step(silent, 2, &[true; 3]).reason, Reason::BackupRunning);
    assert!(step(moving, 0, &[]).hold.is_empty() && step(held, 0, &[]).hold.is_empty());
}

#[test]
fn a_backup_gives_its_hold_up_for_a_member_that_must_be_replaced() {
    let mut world = World::serving();
    world.node(2).incarnation = 99;
    assert_eq!(next_of(&world, RUNNING, &Snapshots::new()).reason, Reason::BackupRunning);
    assert_eq!(step(world, 2, &[false; 3]).reason, Reason::BackupFailed);
}

#[test]
fn a_restore_waits_for_claims_that_go_and_fills_none_beside_those_of_an_earlier_cluster() {
    let mut world = World::empty();
    world.cluster.metadata.creation_timestamp = Some(Time(Timestamp::from_second(200).unwrap()));
    world.claim("standard", "10Gi", true);
    world.observed.volumes.as_mut().unwrap().retain(|ordinal, _| *ordinal == 0);
    world.volume(0).source = Some("b-0".to_owned());
    assert_eq!(with(&world, |inputs| unclaimed(inputs, "b")), Ok(vec![]));
    world.volume(0).created_at = Timestamp::from_second(200).unwrap();
    assert_eq!(with(&world, |inputs| unclaimed(inputs, "b")), Ok(vec![1, 2]));
    world.volume(0).is_deleting = true;
    assert!(with(&world, |inputs| unclaimed(inputs, "b")).unwrap_err().contains("is still being deleted"));
}

#[test]
fn snapshots_of_another_cluster_or_time_use_the_name_up_at_every_stage() {
    let world = World::serving();
    let others = [
        whole(|it| it.hold = Some(HOLD + 2)),
        whole(|it| (it.hold, it.cluster) = (None, Some("other".to_owned()))),
        whole(|it| (it.hold, it.cluster) = (None, None)),
    ];
    for stage in [None, RUNNING, Some(Reason::BackupTaken)] {
        others.iter().for_each(|other| assert_eq!(next_of(&world, stage, other).reason, Reason::BackupNameUsed));
    }
    let again = next_of(&world, None, &whole(|_| {}));
    assert!(again.reason == Reason::BackupNameUsed && again.message.contains("a whole backup of demo"), "{again:?}");
    assert_eq!(next_of(&world, Some(Reason::BackupTaken), &whole(|it| it.hold = None)).reason, Reason::BackupDone);
}

#[test]
fn a_manifest_that_is_applied_again_finds_its_backup_done_if_it_has_the_same_data() {
    let mut world = World::serving();
    world.cluster.metadata.creation_timestamp = Some(Time(Timestamp::from_second(200).unwrap()));
    let reason = |change: fn(&mut Snapshot)| {
        next_of(
            &world,
            RUNNING,
            &whole(|it| {
                it.hold = Some(HOLD + 2);
                change(it);
            }),
        )
        .reason
    };
    assert_eq!([reason(|_| {}), reason(|it| it.hold = None)], [Reason::BackupDone; 2]);
    assert_eq!(reason(|it| it.cluster_id = Some("other data".to_owned())), Reason::BackupNameUsed);
    assert_eq!(reason(|it| it.is_late = true), Reason::BackupNameUsed);
}

#[test]
fn a_restore_names_what_does_not_fit_and_skips_a_copy_only_with_consent() {
    let mut world = World::empty();
    let restored = |world: &World, copies: &Snapshots| with(world, |inputs| copied(inputs, "b", &[0, 1, 2], copies));
    let (mut lacking, mut mixed) = (whole(|_| {}), whole(|_| {}));
    lacking.remove(&1);
    mixed.get_mut(&1).unwrap().hold = Some(HOLD + 2);
    let unready = whole(|it| it.is_ready = false);
    for (copies, message) in [
        (&whole(|it| it.size = Some("21474836481".to_owned())), "Set spec.storage.size to 20481Mi or more"),
        (&whole(|it| it.nodes = Some(5)), "it has replicas: 5. Set that"),
        (
            &whole(|it| it.spec = json!({"partitions": 2, "mode": "Leader"}).as_object().cloned()),
            "partitions: 2, mode: \"Leader\"",
        ),
        (&unready, "b-0 is not ready to use yet"),
        (&lacking, "b-1 is missing. Put it back"),
        (&mixed, "not all taken under one hold"),
        (&Snapshots::new(), "no VolumeSnapshot b-0"),
    ] {
        let why = restored(&world, copies).unwrap_err();
        assert!(why.contains(message), "{why}");
    }
    let imported = whole(|it| (it.nodes, it.hold, it.cluster) = (None, None, None));
    assert_eq!(restored(&world, &imported), Ok(vec![0, 1, 2]));
    world.cluster.spec.restore_accepts_loss = true;
    assert_eq!((restored(&world, &lacking), restored(&world, &mixed)), (Ok(vec![0, 2]), Ok(vec![0, 1, 2])));
    assert!(restored(&world, &unready).is_err() && restored(&world, &Snapshots::new()).is_err());
}

#[test]
fn only_the_hold_of_a_deleted_kvbackup_is_abandoned() {
    let [kept, deleted] = ["a", "b"].map(|name| KVBackup::new(name, KVBackupSpec { cluster: "demo".to_owned() }));
    let (kept, deleted) = (Asked::by(&kept), Asked::by(&deleted));
    let mut world = World::serving();
    for (ordinal, id) in (0..).zip([kept.hold, deleted.hold, HOLD]) {
        world.node(ordinal).hold = Some(BackupHold { id, until_ms: 1 });
    }
    assert_eq!(with(&world, |inputs| abandoned(inputs, &[kept])), [(1, deleted.hold)]);
    assert_eq!(with(&world, |inputs| abandoned(inputs, &[kept, deleted])), []);
}

#[test]
fn a_backup_behind_another_hold_says_when_and_how_that_ends() {
    let mut world = World::serving();
    world.node(2).hold = Some(BackupHold { id: 9, until_ms: 599_500 });
    let message = step(world, 0, &[]).message;
    assert!(message.contains("at 1970-01-01T00:10:00Z at the latest"), "{message}");
    assert!(message.ends_with("driftkv backup release 0000000000000009"), "{message}");
}

#[test]
fn a_restore_is_refused_only_if_its_class_is_known_to_be_missing() {
    let mut world = World::empty();
    world.cluster.spec.storage.class_name = Some("fsat".to_owned());
    let mut restored = |has_class| {
        world.observed.has_class = has_class;
        with(&world, |inputs| copied(inputs, "b", &[0, 1, 2], &whole(|_| {})))
    };
    assert!(restored(Some(false)).unwrap_err().starts_with("StorageClass fsat does not exist"));
    assert_eq!([restored(Some(true)), restored(None)], [Ok(vec![0, 1, 2]), Ok(vec![0, 1, 2])]);
}

#[test]
fn neither_an_upload_nor_a_turn_is_awaited_for_more_than_a_day() {
    let (uploading, began) = (whole(|it| it.is_ready = false), Timestamp::from_second(100).unwrap());
    let times = [began + WAIT_MAX / 2, began + WAIT_MAX];
    assert_eq!(times.map(|now| finish(&uploading, now).reason), [Reason::BackupTaken, Reason::BackupFailed]);
    let mut object = KVBackup::new("b", KVBackupSpec { cluster: "demo".to_owned() });
    object.metadata.creation_timestamp = Some(Time(began));
    let limited = |now| Asked::by(&object).limit(BackupPlan::say(Reason::BackupRunning, "waits."), now).reason;
    assert_eq!(times.map(limited), [Reason::BackupRunning, Reason::BackupFailed]);
}

#[test]
fn a_backup_is_completed_only_while_a_restore_would_take_its_snapshots() {
    let reviewed = |change: fn(&mut Snapshot)| review(&whole(change), Timestamp::MAX).map(|step| step.reason);
    assert_eq!([reviewed(|_| {}), reviewed(|it| it.is_ready = false)], [Some(Reason::BackupDone), None]);
    let broken = reviewed(|it| (it.is_ready, it.error) = (false, Some("its content is missing".to_owned())));
    assert_eq!([broken, reviewed(|it| it.is_late = true)], [Some(Reason::BackupFailed); 2]);
}

#[test]
fn only_snapshots_that_hold_nothing_usable_are_leftovers() {
    let object = KVBackup::new("b", KVBackupSpec { cluster: "demo".to_owned() });
    let failed = Asked { name: "b", hold: HOLD, stage: Some(Reason::BackupFailed), object: Some(&object) };
    let mut snapshots = whole(|_| {});
    for (at, it) in &mut snapshots {
        (it.claim, it.is_taken, it.is_ready) = (Some(format!("data-demo-{at}")), *at > 0, *at > 1);
    }
    let (world, untaken) = (World::serving(), [snapshots[&0].clone()]);
    let leaving = ["data-demo-1", "data-demo-2"];
    assert_eq!(of_failed(&failed, &snapshots, &leaving, Timestamp::MAX), [0, 1].map(|at| snapshots[&at].clone()));
    assert_eq!(of_failed(&failed, &snapshots, &leaving, Timestamp::UNIX_EPOCH), untaken);
    assert_eq!(of_failed(&failed, &snapshots, &[], Timestamp::MAX), untaken, "a slow upload goes on");
    assert_eq!(in_turn([untaken.clone(), untaken.clone()].concat(), &[]), untaken);
    assert_eq!(with(&world, |inputs| of_deleted(inputs, &[], true, &snapshots)), untaken);
    assert_eq!(with(&world, |inputs| of_deleted(inputs, &[Asked { stage: RUNNING, ..failed }], true, &snapshots)), []);
    snapshots.get_mut(&0).unwrap().claim = Some("of-somebody-else".to_owned());
    assert_eq!(with(&world, |inputs| of_deleted(inputs, &[], true, &snapshots)), []);
}

#[test]
fn a_kvbackup_adopts_no_snapshots_of_a_backup_that_failed_under_its_hold() {
    let object = KVBackup::new("b", KVBackupSpec { cluster: "demo".to_owned() });
    let reason = |stage| {
        let snapshots = whole(|it| (it.stage, it.cluster_id) = (stage, Some("07".repeat(16))));
        with(&World::serving(), |inputs| next(inputs, &Asked::by(&object), &snapshots, None)).reason
    };
    assert_eq!([None, Some(Stage::Taken), Some(Stage::Completed)].map(reason), [Reason::BackupDone; 3]);
    assert_eq!(reason(Some(Stage::Requested)), Reason::BackupNameUsed);
}

#[test]
fn a_backup_leaves_out_a_member_only_if_the_others_have_all_its_writes() {
    let without = |change: fn(&mut World)| {
        let mut world = World::serving();
        world.observed.nodes.remove(&2);
        (world.pod(2).is_ready, world.pod(2).is_late) = (false, true);
        (0..2).for_each(|other| world.peer(other, 2).is_reachable = false);
        change(&mut world);
        step(world, 2, &[])
    };
    let step = without(|_| {});
    assert_eq!((step.take, step.absentee), (vec![0, 1], Some(2)));
    let obstacles: [fn(&mut World); 7] = [
        |world| world.peer(0, 2).is_reachable = true,
        |world| {
            *world.body(Kind::ConfigMap, "/data/node.yaml") = json!("buckets: [{name: a, write-quorum: 1}]");
            world.pod(2).config = Some(world.object(Kind::ConfigMap).name.clone());
        },
        |world| world.pod(2).is_late = false,
        |world| world.cluster.spec.write_quorum = 1,
        |world| world.cluster.spec.buckets = serde_json::from_value(json!([{"name": "a", "writeQuorum": 1}])).unwrap(),
        |world| world.node(0).store.get_or_insert_default().keys_damaged = 1,
        |world| world.layout().slots_left = 1,
    ];
    for step in obstacles.map(without) {
        assert!(
            step.take.is_empty() && step.message.contains("Away: demo-2.") && step.message.contains("export"),
            "{step:?}"
        );
    }
}

#[test]
fn a_member_that_returns_does_not_spoil_the_backup_that_left_it_out() {
    let (mut world, mut snapshots) = (World::serving(), whole(|snapshot| snapshot.absentee = Some(0)));
    snapshots.remove(&0);
    (1..3).for_each(|ordinal| world.node(ordinal).hold = Some(BackupHold { id: HOLD, until_ms: 1 }));
    assert_eq!(next_of(&world, RUNNING, &snapshots).reason, Reason::BackupTaken);
    assert!(finish(&snapshots, Timestamp::UNIX_EPOCH).message.contains("2 VolumeSnapshots. It lacks demo-0"));
    snapshots.remove(&1);
    assert_eq!(finish(&snapshots, Timestamp::UNIX_EPOCH).reason, Reason::BackupFailed);
}
