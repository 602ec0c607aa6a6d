//! The other regions, which accept every declaration one step later and are then current.

use driftkv_proto::v1::{Layout, RegionProgress, RegionReport, RegionStatus};

/// Returns whether anything was left to link.
pub(super) fn link(layout: &mut Layout) -> bool {
    let Some(held) = &mut layout.regions else { return false };
    let before = held.clone();
    held.regions.iter_mut().for_each(|region| region.cluster_id = vec![7; 16].into());
    held.buckets.iter_mut().for_each(|it| (it.linked, it.committed) = (it.regions.clone(), it.regions.clone()));
    *held != before
}

pub(super) fn statuses(layout: &Layout) -> Vec<RegionStatus> {
    let statuses = layout.regions.iter().flat_map(|held| &held.regions).map(|region| RegionStatus {
        name: region.name.clone(),
        is_linked: !region.cluster_id.is_empty(),
        is_reachable: true,
        losses_known_ms: Some(0),
        receiving: vec![RegionReport { progress: Some(RegionProgress::default()), age_ms: 0 }],
        ..RegionStatus::default()
    });
    statuses.collect()
}
