//! Shows that the trials notice each planted bug.

use super::{Finding, crashes, damage, reads, space};
use crate::planted::{Bug, PLANTED};

#[test]
fn each_planted_bug_is_caught() {
    let crashes: fn() -> Finding = || crashes::trial(20_000);
    let catchers = [
        (Bug::FrameNotSynced, crashes),
        (Bug::NameNotSynced, crashes),
        (Bug::RecoveryNotSynced, crashes),
        (Bug::LastFrameOnlySynced, crashes),
        (Bug::LastFrameRewrittenInPlace, crashes),
        (Bug::OnlyGoodAnchorOverwritten, crashes),
        (Bug::FramesSharePages, crashes),
        (Bug::OldContentsCount, crashes),
        (Bug::DeletionMarkersDropped, crashes),
        (Bug::DeletionMarkersOutliveTheirKey, crashes),
        (Bug::PrefixIsKey, reads::trial),
        (Bug::LastSpareTaken, space::full_trial),
        (Bug::RecordsUnchecked, damage::running_trial),
        (Bug::ScrubSkipped, damage::running_trial),
        (Bug::ReservesTwice, space::spares_trial),
        (Bug::SmallGainsIgnored, space::full_trial),
        (Bug::BallastKept, space::ballast_trial),
        (Bug::LossForgotten, damage::running_trial),
        (Bug::DamageRevealsOlder, damage::trial),
        (Bug::GapsIgnored, damage::trial),
        (Bug::MirrorsSharePages, damage::trial),
        (Bug::MirrorsShareSegments, damage::erased_segment_trial),
        (Bug::LaterFrameIgnored, damage::trial),
        (Bug::AnchorIgnored, damage::trial),
        (Bug::ComparisonSkipped, crashes::comparison_trial),
    ];
    let mut missed = Vec::new();
    for (bug, trial) in catchers {
        PLANTED.set(Some(bug));
        match trial() {
            Err(why) => println!("{bug:?}: {why}"),
            Ok(()) => missed.push(bug),
        }
    }
    assert_eq!(missed, []);
}
