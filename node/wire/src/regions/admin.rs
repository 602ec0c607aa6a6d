//! Converts what operators declare about regions, and what they see of them.

use driftkv_core::effect::RegionStatus;
use driftkv_core::layout::{Identity, Regions, Sharing, Stage};
use driftkv_core::regions::Declaration;
use driftkv_proto::v1;

use super::{cluster_to_wire, progress_to_wire};

/// Reads a declaration. Core checks its rules.
///
/// Errors: a sentence for the operator.
pub fn declaration(m: v1::RegionDeclaration) -> Result<Declaration, String> {
    let mut declared = Declaration { name: m.name, ..Declaration::default() };
    for v1::Region { name, address, .. } in m.regions {
        if declared.addresses.insert(name.clone(), address).is_some() {
            return Err(format!("the region {name:.32} is declared twice"));
        }
    }
    for v1::SharedBucket { name, regions, .. } in m.buckets {
        declared.buckets.entry(name).or_default().extend(regions);
    }
    Ok(declared)
}

/// What a layout says about the regions that are not given up.
pub(crate) fn declared(regions: &Regions) -> Option<v1::RegionDeclaration> {
    let bucket = |(name, sharing): (&String, &Sharing)| {
        let from = |least| sharing.stages.iter().filter(|(_, it)| **it >= least).map(|(it, _)| it.clone()).collect();
        v1::SharedBucket {
            name: name.clone(),
            regions: from(Stage::Declared),
            linked: from(Stage::Linked),
            committed: from(regions.committed_from(sharing)),
        }
    };
    (!regions.is_empty()).then(|| v1::RegionDeclaration {
        name: regions.name.clone(),
        regions: regions.others.iter().map(|(name, it)| region(name, &it.address, it.identity)).collect(),
        buckets: regions.buckets.iter().filter(|(_, sharing)| !sharing.stages.is_empty()).map(bucket).collect(),
    })
}

/// The regions that were given up.
pub(crate) fn gone(regions: &Regions) -> Vec<v1::Region> {
    regions.gone.iter().map(|(name, identity)| region(name, "", Some(*identity))).collect()
}

fn region(name: &str, address: &str, identity: Option<Identity>) -> v1::Region {
    let cluster_id = identity.map(|identity| cluster_to_wire(identity.cluster)).unwrap_or_default();
    v1::Region { name: name.to_owned(), address: address.to_owned(), cluster_id }
}

pub(crate) fn status(status: RegionStatus) -> v1::RegionStatus {
    let report = |(progress, age_ms)| v1::RegionReport { progress: Some(progress_to_wire(progress)), age_ms };
    v1::RegionStatus {
        name: status.name,
        address: status.address,
        cluster_id: status.cluster.map(cluster_to_wire).unwrap_or_default(),
        is_linked: status.is_linked,
        has_outdated_ca: false,
        is_reachable: status.is_reachable,
        is_refused: status.is_refused,
        problem: status.problem,
        silent_ms: status.silent_ms,
        round_trip_ms: status.round_trip_ms,
        sending: Some(progress_to_wire(status.sending)),
        receiving: status.receiving.into_iter().map(report).collect(),
        states_sent: status.states_sent,
        state_bytes_sent: status.state_bytes_sent,
        hashes_sent: status.hashes_sent,
        clock_ms: status.clock_ms,
        is_crossing: status.is_crossing,
        called_ms: status.called_ms,
        level: status.level,
        clock_offset_ms: status.clock_offset_ms,
        losses_known_ms: status.losses_known_ms,
        owes_refill: status.owes_refill,
    }
}
