//! The other regions of a cluster. The command, the dashboard and the operator share these rules, so that they agree.
//! - [`to_wire`], [`from_wire`] and [`needs_order`]: what is declared, and whether the layout has it
//! - [`summarize`]: the state, lag and backlog of each region
//! - [`Arrival`]: whether writes have arrived, and whether a region can go without loss
//!
//! Invariant: all functions are pure. Time is an argument.
//! Not here: asking the nodes, and advice for people (`cli/commands/src/region/`).

mod drain;
mod summary;
#[cfg(test)]
mod tests;

pub use drain::{Arrival, GiveUp, Obstacle};
pub use driftkv_config::regions::{Declaration, RegionError, check_name};
use driftkv_proto::v1::{Layout, Region, RegionDeclaration, SharedBucket};
pub use summary::{BEHIND_MS, Backlog, State, Summary, summarize};

/// The declaration as `EditLayoutRequest.regions` takes it. Buckets without regions are left out.
pub fn to_wire(declared: &Declaration) -> RegionDeclaration {
    let regions = declared.addresses.iter().map(|(name, address)| Region {
        name: name.clone(),
        address: address.clone(),
        ..Region::default()
    });
    let buckets = declared.buckets.iter().filter(|(_, regions)| !regions.is_empty()).map(|(name, regions)| {
        SharedBucket { name: name.clone(), regions: regions.iter().cloned().collect(), linked: Vec::new() }
    });
    RegionDeclaration { name: declared.name.clone(), regions: regions.collect(), buckets: buckets.collect() }
}

/// What a layout declares, without the cluster ids and links that the nodes have added.
pub fn from_wire(wire: &RegionDeclaration) -> Declaration {
    let buckets = wire.buckets.iter().map(|bucket| (bucket.name.clone(), bucket.regions.iter().cloned().collect()));
    Declaration {
        name: wire.name.clone(),
        addresses: wire.regions.iter().map(|region| (region.name.clone(), region.address.clone())).collect(),
        buckets: buckets.collect(),
    }
}

/// Whether ordering `declared` would change `layout`. A layout keeps regions and buckets that a declaration leaves
/// out, unless no cluster was ever accepted for them.
pub fn needs_order(declared: &Declaration, layout: &Layout) -> bool {
    let Some(wire) = &layout.regions else { return !declared.name.is_empty() };
    let held = from_wire(wire);
    let has_bucket = |name: &String, region: &String| held.buckets.get(name).is_some_and(|held| held.contains(region));
    let is_dropped = |region: &Region| region.cluster_id.is_empty() && !declared.addresses.contains_key(&region.name);
    declared.name != held.name
        || declared.addresses.iter().any(|(name, address)| held.addresses.get(name) != Some(address))
        || declared.buckets.iter().any(|(name, regions)| regions.iter().any(|region| !has_bucket(name, region)))
        || wire.regions.iter().any(is_dropped)
}

/// The entry of the region `name`.
pub fn named<'a>(layout: &'a Layout, name: &str) -> Option<&'a Region> {
    layout.regions.as_ref()?.regions.iter().find(|region| region.name == name)
}

/// The region as which the cluster with this id is accepted now.
pub fn with_id<'a>(layout: &'a Layout, cluster_id: &[u8]) -> Option<&'a Region> {
    let is_it = |region: &&Region| !cluster_id.is_empty() && *region.cluster_id == *cluster_id;
    layout.regions.as_ref()?.regions.iter().find(is_it)
}

/// Whether the cluster with this id was given up.
pub fn is_gone(layout: &Layout, cluster_id: &[u8]) -> bool {
    layout.regions_gone.iter().any(|region| *region.cluster_id == *cluster_id)
}

/// The buckets that are declared with `region`, each with whether it is linked yet.
pub fn buckets_with<'a>(layout: &'a Layout, region: &str) -> Vec<(&'a str, bool)> {
    let has = |names: &[String]| names.iter().any(|name| name == region);
    let buckets = layout.regions.iter().flat_map(|wire| &wire.buckets).filter(|bucket| has(&bucket.regions));
    buckets.map(|bucket| (bucket.name.as_str(), has(&bucket.linked))).collect()
}
