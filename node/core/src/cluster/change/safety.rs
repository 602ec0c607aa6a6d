//! Turns the order of an operator into the next layout, unless that would put data or the majority at risk.
//! Not here: the rules that need no knowledge of who is reachable (`layout/edit`).

use std::collections::BTreeSet;

use crate::base::feature::Feature;
use crate::base::id::{Incarnation, PartitionId};
use crate::base::store::Store;
use crate::placement::layout::{Layout, Leader, Order, Slot};
use crate::shared::Shared;

/// How many partitions a refusal names.
const NAMED_MAX: usize = 8;

/// The layout that `order` asks for.
/// Errors: a sentence for the operator.
pub(crate) fn next_layout(
    store: &dyn Store,
    shared: &Shared,
    layout: &Layout,
    order: &Order,
    at_ms: u64,
) -> Result<Layout, String> {
    if order.lost.contains(&shared.me()) {
        return Err("a node cannot declare itself lost; ask another member".to_owned());
    }
    check_regions(shared, layout, order)?;
    let mut proposal = layout.edited(order, at_ms).map_err(|error| error.to_string())?;
    if shared.hold.is_some() && !proposal.decides_like(layout) {
        let what = if order.caches.is_empty() { "members" } else { "targets of the members" };
        return Err(format!("the {what} cannot change while a backup holds them; wait, or release the hold"));
    }
    super::caches::check(store, shared, layout, order)?;
    check_majority(shared, layout, &proposal)?;
    let lost: Vec<Incarnation> = order.lost.iter().copied().filter(|node| layout.member(*node).is_some()).collect();
    if !order.accepts_loss {
        check_loss(shared, layout, &proposal, &lost)?;
    }
    // What followers know of their age rests on the old members. A new term has them find it out again.
    if let Some(leader) = layout.leader.filter(|_| !lost.is_empty()) {
        let (incarnation, since_ms) = match lost.contains(&leader.incarnation) {
            false => (leader.incarnation, leader.since_ms),
            true => (may_lead(shared).map(|()| shared.me())?, at_ms),
        };
        proposal.leader = Some(Leader { incarnation, since_ms, term: proposal.version, ..leader });
    }
    Ok(proposal)
}

/// Refuses a declaration that breaks a rule, and the first one while a member might not be able to read it.
fn check_regions(shared: &Shared, layout: &Layout, order: &Order) -> Result<(), String> {
    let Some(declared) = &order.regions else { return Ok(()) };
    declared.check(&shared.settings.cluster).map_err(|error| error.to_string())?;
    if !layout.regions.is_empty() || shared.all_members_have(Feature::Regions) {
        return Ok(());
    }
    Err(match shared.member_without(Feature::Regions) {
        Some(old) => format!("{old} runs a release without regions; upgrade all nodes first"),
        None => "the first declaration of regions needs all nodes; repeat this once they are connected".to_owned(),
    })
}

/// Refuses to lead while this node lacks partitions. A leader counts its own disk.
pub(super) fn may_lead(shared: &Shared) -> Result<(), String> {
    let has_all =
        shared.ring.as_ref().is_some_and(|ring| ring.owned_by(shared.me()).len() == ring.partitions() as usize);
    if has_all { Ok(()) } else { Err("this node cannot lead while it copies its data; ask another member".to_owned()) }
}

/// Refuses so many newcomers that the others could not take them out again if they never arrive.
fn check_majority(shared: &Shared, layout: &Layout, proposal: &Layout) -> Result<(), String> {
    let (old, new): (Vec<_>, Vec<_>) =
        proposal.members.iter().partition(|member| layout.member(member.incarnation).is_some());
    let present = old.iter().filter(|member| shared.reaches(member.incarnation)).count();
    // A single node could never grow otherwise.
    if new.is_empty() || present * 2 > proposal.members.len() || proposal.members.len() == 2 {
        return Ok(());
    }
    if present * 2 <= layout.members.len() {
        return Err(format!(
            "only {present} of {} members answer with their data, and a change needs a majority. Start the others, or restore the cluster if their disks are gone",
            layout.members.len()
        ));
    }
    let ways = [
        (present < old.len()).then_some("start or replace those that are down"),
        (new.len() > 1).then_some("add fewer nodes at a time"),
    ];
    Err(format!(
        "the {present} members that answer would be no majority of {}; {}",
        proposal.members.len(),
        ways.into_iter().flatten().collect::<Vec<_>>().join(", or ")
    ))
}

/// Refuses to give up a copy of a partition if acknowledged writes may have no other one.
fn check_loss(shared: &Shared, layout: &Layout, proposal: &Layout, lost: &[Incarnation]) -> Result<(), String> {
    let [_, _, w] = shared.settings.cluster.quorums();
    let is_missing = |slot: &&Slot| slot.reader().is_none_or(|reader| !shared.reaches(reader));
    let (mut partitions, mut names): (Vec<PartitionId>, _) = (Vec::new(), BTreeSet::new());
    for (partition, row) in proposal.rows() {
        let was_read = layout.row(partition).iter().filter_map(|slot| slot.reader()).any(|node| lost.contains(&node));
        if was_read && row.iter().filter(is_missing).count() >= w.min(2) as usize {
            partitions.push(partition);
            let missing = row.iter().zip(layout.row(partition)).filter(|(slot, _)| is_missing(slot));
            names.extend(missing.filter_map(|(_, before)| layout.member(before.owner())).map(|m| m.name.as_str()));
        }
    }
    if partitions.is_empty() {
        return Ok(());
    }
    let named: Vec<String> = partitions.iter().take(NAMED_MAX).map(|partition| partition.0.to_string()).collect();
    Err(format!(
        "acknowledged writes may be lost in {} of {} partitions ({}{}), because their copies on {} are gone or \
         cannot be reached, and W is {w}. Bring these nodes back if you can; otherwise repeat this with --accept-loss",
        partitions.len(),
        proposal.partitions,
        named.join(", "),
        if partitions.len() > NAMED_MAX { " and more" } else { "" },
        names.into_iter().collect::<Vec<_>>().join(" and "),
    ))
}
