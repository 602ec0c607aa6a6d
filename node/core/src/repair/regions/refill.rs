//! Offers all shared keys to a region again when its old confirmations no longer count. That is so when it has declared
//! a member lost, when a move may have dropped a write, and when either side asks for it.
//!
//! Each greeting repeats these reasons as numbers that only grow, and surveys take them to all members. So no
//! restart and no cut loses one. A layout does not say whether a lost member had the last copy of anything, so every
//! loss counts. If nothing is missing, only hashes cross.
//!
//! Invariant: a node begins its full syncs in the commit in which it learns of their reason.

use bytes::Bytes;
use twox_hash::XxHash3_64;

use super::backlog::clock;
use super::partner::Partner;
use crate::base::config::REPLICAS_MAX;
use crate::base::feature::Feature;
use crate::base::id::RegionId;
use crate::base::planted::{Bug, planted};
use crate::base::recent::Recent;
use crate::base::store::{Space, Store, StoreError};
use crate::placement::layout::Layout;
use crate::shared::Shared;
use crate::shared::effect::AdminReply;
use crate::shared::learned::{Refill, RegionFacts};
use crate::shared::message::{Progress, SyncReasons};

const MISSED_MOVE: &[u8] = b"missed_move";

/// Whether a node that takes a partition over from this one has missed a write of which there is no hint. If that write
/// has failed and has crossed, only the other regions have it after the move.
#[derive(Debug, Default)]
pub(crate) struct MissedMove(bool);

impl MissedMove {
    pub(super) fn load(store: &dyn Store) -> Result<MissedMove, StoreError> {
        Ok(MissedMove(store.get(Space::Meta, MISSED_MOVE)?.is_some()))
    }

    pub(crate) fn note(&mut self, store: &mut dyn Store) {
        if !planted(Bug::MissedMoveForgotten) && !std::mem::replace(&mut self.0, true) {
            store.put(Space::Meta, Bytes::from_static(MISSED_MOVE), Bytes::from_static(&[1]));
        }
    }

    /// Asks for full syncs once this node takes part in no move. Until then it would say that this region has the write.
    pub(super) fn make_up(&mut self, store: &mut dyn Store, shared: &mut Shared) {
        let Some(layout) = shared.layout.as_ref().filter(|_| self.0) else { return };
        if layout.rows().flat_map(|(_, row)| row).any(|slot| slot.is_moving() && slot.names(shared.me())) {
            return;
        }
        for region in Vec::from_iter(layout.regions.partners().map(|(_, region)| region)) {
            ask(shared, region);
        }
        self.0 = false;
        store.delete(Space::Meta, Bytes::from_static(MISSED_MOVE));
    }
}

/// An operator wants full syncs with the region `name`.
pub(crate) fn on_request(shared: &mut Shared, name: &str) -> AdminReply {
    if let Some(why) = shared.not_ready() {
        return AdminReply::Refused(format!("this node cannot begin a full sync: {why}"));
    }
    if let Some(old) = shared.member_without(Feature::Refills) {
        return AdminReply::Refused(format!(
            "{old} runs a release without full syncs on demand; upgrade all nodes first"
        ));
    }
    let Some((_, region)) = shared.regions().and_then(|regions| regions.partners().find(|(it, _)| *it == name)) else {
        return AdminReply::Refused(format!("no bucket is linked with {name:.32}; `driftkv region status` says why"));
    };
    ask(shared, region);
    AdminReply::Syncing { is_mutual: may_refill(shared, name) }
}

/// Has all nodes of both regions begin full syncs.
pub(super) fn ask(shared: &mut Shared, region: RegionId) {
    let asked_ms = shared.wall_ms().max(shared.learned.region(region).syncs.asked_ms.saturating_add(1));
    shared.learned.hear_region(
        region,
        RegionFacts { syncs: SyncReasons { lost_version: 0, asked_ms }, ..RegionFacts::default() },
    );
}

/// Whether the region `name` is not known to be too old to take part.
pub(super) fn may_refill(shared: &Shared, name: &str) -> bool {
    !(1..Feature::Refills.level()).contains(&shared.region_level(name))
}

/// What a greeting to `region` says.
pub(super) fn reasons_for(shared: &Shared, region: RegionId) -> SyncReasons {
    let asked_ms = if planted(Bug::SyncOnDemandIsOneWay) { 0 } else { shared.learned.region(region).syncs.asked_ms };
    SyncReasons { lost_version: if planted(Bug::LossNotReported) { 0 } else { lost_version(shared) }, asked_ms }
}

/// Whether `region` has yet to offer its keys again after the last loss of this one.
pub(super) fn is_open(shared: &Shared, region: RegionId) -> bool {
    !shared.learned.is_refilled(region, lost_version(shared))
}

/// A node of `region` reports. The refill ends for good when fewer of its nodes are missing than each write has copies.
pub(super) fn on_report(shared: &mut Shared, region: RegionId, report: &Progress) {
    let lost_version = lost_version(shared);
    // After a restart, the keys of a refill are pending like any others.
    let is_done = !report.is_filling && report.oldest_ms < shared.region_timeout_ms();
    if !is_done || !is_open(shared, region) || report.syncs.is_none_or(|syncs| syncs.lost_version < lost_version) {
        return;
    }
    let done = [XxHash3_64::oneshot(report.node.as_bytes())].into();
    let count = shared.learned.hear_refill(region, Refill { lost_version, has_ended: false, done });
    let missing = (report.members.min(REPLICAS_MAX) as usize).saturating_sub(count);
    if missing < report.write_quorum.max(1) as usize || planted(Bug::RefillEndsEarly) {
        end(shared, region, lost_version);
    }
}

/// A region that is linked after a loss has confirmed nothing that was lost.
pub(super) fn follow_layout(shared: &mut Shared, before: Option<&Layout>) {
    let Some((before, regions)) = before.zip(shared.regions()) else { return };
    let is_new = |region: &RegionId| before.regions.partners().all(|(_, known)| known != *region);
    for region in regions.partners().map(|(_, region)| region).filter(is_new).collect::<Vec<_>>() {
        end(shared, region, before.lost_version());
    }
}

fn end(shared: &mut Shared, region: RegionId, lost_version: u64) {
    shared.learned.hear_refill(region, Refill { lost_version, has_ended: true, ..Refill::default() });
}

fn lost_version(shared: &Shared) -> u64 {
    shared.layout.as_ref().map_or(0, Layout::lost_version)
}

impl Partner {
    /// Begins the full syncs for the reasons that this batch has learned.
    pub(super) fn refill(&mut self, store: &dyn Store, shared: &Shared) {
        let before = std::mem::replace(&mut self.reasons, shared.learned.region(self.id).syncs);
        if before == self.reasons {
            return;
        }
        // The answers that are on their way may be from before the loss too.
        self.confirmed = Recent::new(shared.mixed(self.id.0));
        self.fail_calls();
        self.fail_checks(store, shared);
        for partition in shared.ring.iter().flat_map(|ring| ring.owned_by(shared.me())) {
            self.syncs.begin(*partition, 0, clock(shared), before.lost_version < self.reasons.lost_version);
        }
        self.syncs.resume(shared.now());
    }
}
