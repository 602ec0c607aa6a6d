//! The other regions of a cluster. The command, the dashboard and the operator share these rules, so that they agree.
//! - [`to_wire`], [`from_wire`], [`ignore_outdated`] and [`needs_order`]: what is declared, and whether the layout has it
//! - [`summarize`]: the state, lag and backlog of each region
//! - [`Arrival`]: whether writes have arrived, and whether a region can go without loss
//!
//! Invariant: all functions are pure. Time is an argument.
//! Not here: asking the nodes, and advice for people (`cli/commands/src/region/`).

mod drain;
mod refill;
mod summary;
#[cfg(test)]
mod tests;

pub use drain::{Arrival, GiveUp, Obstacle};
pub use driftkv_config::regions::{Declaration, RegionError, check_name};
use driftkv_proto::v1::{Layout, Region, RegionDeclaration, SharedBucket};
pub use refill::{has_old_nodes, missed_refill};
pub use summary::{BEHIND_MS, Backlog, State, Summary, summarize};

/// The declaration as `EditLayoutRequest.regions` takes it. Buckets without regions are left out.
pub fn to_wire(declared: &Declaration) -> RegionDeclaration {
    let regions = declared.addresses.iter().map(|(name, address)| Region {
        name: name.clone(),
        address: address.clone(),
        ..Region::default()
    });
    let buckets = declared.buckets.iter().filter(|(_, regions)| !regions.is_empty()).map(|(name, regions)| {
        SharedBucket { name: name.clone(), regions: regions.iter().cloned().collect(), ..SharedBucket::default() }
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

/// The buckets that `layout` exchanges, with their regions.
pub fn linked_buckets(layout: &Layout) -> Declaration {
    let buckets = layout.regions.iter().flat_map(|wire| &wire.buckets);
    let buckets = buckets.map(|bucket| (bucket.name.clone(), bucket.linked.iter().cloned().collect()));
    Declaration { buckets: buckets.collect(), ..Declaration::default() }
}

/// Whether ordering `declared` would change `layout`. Of what a declaration leaves out, a layout keeps the regions
/// for which a cluster was accepted, and the buckets to which it has committed itself.
pub fn needs_order(declared: &Declaration, layout: &Layout) -> bool {
    let Some(wire) = &layout.regions else { return !declared.name.is_empty() };
    let held = from_wire(wire);
    let has_bucket = |name: &String, region: &String| held.buckets.get(name).is_some_and(|held| held.contains(region));
    let is_dropped = |region: &Region| region.cluster_id.is_empty() && !declared.addresses.contains_key(&region.name);
    let is_withdrawn = |SharedBucket { name, regions, committed, .. }: &SharedBucket| {
        let is_declared = |region| declared.buckets.get(name).is_some_and(|regions| regions.contains(region));
        regions.iter().any(|region| !committed.contains(region) && !is_declared(region))
    };
    declared.name != held.name
        || declared.addresses.iter().any(|(name, address)| held.addresses.get(name) != Some(address))
        || declared.buckets.iter().any(|(name, regions)| regions.iter().any(|region| !has_bucket(name, region)))
        || wire.regions.iter().any(is_dropped)
        || wire.buckets.iter().any(is_withdrawn)
}

/// Keeps an old manifest from declaring a region again that was given up, also by a restore, and from turning the nodes
/// away from its successor. From then on, the entry `name` counts only if its `gone` names the last cluster that
/// was given up, or the present one.
///
/// Returns a sentence if it has changed `declared`.
pub fn ignore_outdated(
    declared: &mut Declaration,
    layout: &Layout,
    name: &str,
    gone: Option<[u8; 16]>,
) -> Option<String> {
    let (held, former) = (named(layout, name), || layout.regions_gone.iter().filter(|region| region.name == name));
    if former().next_back().into_iter().chain(held).any(|region| gone.is_some_and(|id| id == *region.cluster_id)) {
        return None;
    }
    let id: String = former().next_back()?.cluster_id.iter().map(|byte| format!("{byte:02x}")).collect();
    let consent = format!("add `gone: {id}` to its entry");
    let Some(Region { address, .. }) = held else {
        declared.addresses.remove(name);
        declared.buckets.values_mut().for_each(|regions| regions.retain(|region| region != name));
        return Some(format!("{name} was given up. To share with a new cluster of that name, {consent}"));
    };
    declared.addresses.insert(name.to_owned(), address.clone()).filter(|old| old != address)?;
    Some(format!("{name} was given up, so its address stays {address}. To change that, {consent}"))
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
