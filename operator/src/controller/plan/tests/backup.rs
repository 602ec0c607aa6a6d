//! The order of holds and snapshots.

use driftkv_proto::v1::BackupHold;
use k8s_openapi::jiff::Timestamp;

use super::{Inputs, Reason, World};
use crate::controller::plan::backup::{BackupPlan, hold_id, next};
use crate::controller::snapshots::Snapshot;

/// The next step, when the first `held` nodes show the hold and these snapshots exist, taken or not.
fn step(mut world: World, held: u32, taken: &[bool]) -> BackupPlan {
    let (names, cluster, nothing) = (world.names(), world.cluster.clone(), Default::default());
    let inputs =
        Inputs { cluster: &cluster, names: &names, wanted: &[], observed: &nothing, now: Timestamp::UNIX_EPOCH };
    for ordinal in 0..held {
        world.node(ordinal).hold = Some(BackupHold { id: hold_id(&inputs, "b"), until_ms: 1 });
    }
    let snapshots = (0..).zip(taken.iter().map(|is_taken| Snapshot { is_taken: *is_taken, ..Snapshot::default() }));
    next(&Inputs { observed: &world.observed, ..inputs }, "b", &snapshots.collect())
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
fn a_backup_waits_for_silent_members_and_for_moves() {
    let (mut silent, mut moving) = (World::serving(), World::serving());
    silent.observed.nodes.remove(&2);
    moving.layout().slots_left = 1;
    assert_eq!(step(silent, 2, &[true; 3]).reason, Reason::BackupRunning);
    assert!(step(moving, 0, &[]).hold.is_empty());
}
