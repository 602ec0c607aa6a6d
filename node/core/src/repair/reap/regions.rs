//! How regions agree to reap a shared key. Rounds, marks and stamps stay inside their region. After a round, its first
//! member tells the other regions what was granted. They keep that in memory, and take it as an offer.
//!
//! A grant means that the region will never again send an older state, and has ended its per-actor counts. So it stays
//! true, and may be repeated or late. A region that cannot grant what another has granted asks for the key, because it
//! may have dropped it while the other forgot its grant.
//!
//! Invariant: a round drops a shared key only if all other regions had granted the same state before it began, and had
//! named the same regions. A fencing token from after that round then proves that a state was read after their grants.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::Reaping;
use crate::base::id::{Key, Mark, RegionId};
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::shared::Shared;
use crate::shared::links::GrantWindow;
use crate::shared::message::{Candidate, Grant, RegionRequest};
use crate::shared::outbox::Release;

/// For how many states the grants are kept.
const STATES_MAX: usize = 1 << 17;
/// The wait before a key is asked for again doubles so often.
const DOUBLINGS_MAX: u32 = 6;

/// The position of a key and the hash of a state.
type StateName = (u128, u64);

/// The grants of all regions, at the first member.
#[derive(Debug, Default)]
pub(super) struct Agreements {
    of: BTreeMap<StateName, Agreement>,
    /// The oldest first.
    order: VecDeque<StateName>,
}

/// The grants of one state. Each has the time by which values count as expired.
#[derive(Debug, Default)]
struct Agreement {
    sharers_hash: u64,
    own: Option<u64>,
    theirs: Vec<(RegionId, u64)>,
    /// The time with which this region has last dropped the state.
    dropped: Option<u64>,
    /// The regions that have asked for the grant of this one since its last round.
    waiting: Vec<RegionId>,
    /// How often this region has asked for the key, and when it may do so again.
    wants: u32,
    want_at: Time,
}

/// What a round knew of a shared key when it began.
#[derive(Debug)]
pub(super) struct Plan {
    candidate: Candidate,
    sharers_hash: u64,
    /// The earliest expiry of all grants; `None` if one was missing.
    drops_by_ms: Option<u64>,
}

impl Agreement {
    fn of(&self, region: RegionId) -> Option<u64> {
        self.theirs.iter().find(|(known, _)| *known == region).map(|(_, expires_ms)| *expires_ms)
    }

    /// The earliest of `own_ms` and the expiries of all partners, if all have granted.
    fn earliest(&self, shared: &Shared, key: &Key, own_ms: u64) -> Option<u64> {
        shared.partners_of(key).try_fold(own_ms, |earliest, region| Some(earliest.min(self.of(region)?)))
    }
}

impl Agreements {
    /// The grants of a state under these sharers. Those under others are forgotten.
    fn entry(&mut self, candidate: &Candidate, sharers_hash: u64) -> &mut Agreement {
        let name = (candidate.key.position(), candidate.hash);
        if !self.of.contains_key(&name) {
            self.order.push_back(name);
            let oldest = (self.order.len() > STATES_MAX).then(|| self.order.pop_front()).flatten();
            oldest.into_iter().for_each(|oldest| drop(self.of.remove(&oldest)));
        }
        let agreement = self.of.entry(name).or_default();
        if agreement.sharers_hash != sharers_hash {
            *agreement = Agreement { sharers_hash, ..Agreement::default() };
        }
        agreement
    }

    /// Decides for each shared key of a round that begins whether it may be dropped.
    pub(super) fn plan(&mut self, shared: &Shared, offered: &[Candidate]) -> BTreeMap<Key, Plan> {
        let plan = |candidate: &Candidate| {
            let sharers_hash = sharers_hash(shared, &candidate.key);
            let agreement = self.entry(candidate, sharers_hash);
            let drops_by_ms = agreement.earliest(shared, &candidate.key, candidate.expires_ms);
            (candidate.key.clone(), Plan { candidate: candidate.clone(), sharers_hash, drops_by_ms })
        };
        offered
            .iter()
            .filter(|candidate| shared.is_shared(&candidate.key) && !planted(Bug::ReapsAlone))
            .map(plan)
            .collect()
    }

    /// Tells the other regions of a round that has `granted` these keys. Returns those that may be dropped.
    pub(super) fn conclude(
        &mut self,
        shared: &mut Shared,
        mut plans: BTreeMap<Key, Plan>,
        granted: Vec<Candidate>,
    ) -> Vec<Candidate> {
        let (mut drops, mut grants) = (Vec::new(), BTreeMap::<RegionId, Vec<Grant>>::new());
        for candidate in granted {
            let Some(Plan { sharers_hash, drops_by_ms, .. }) = plans.remove(&candidate.key) else {
                drops.push(candidate);
                continue;
            };
            let agreement = self.entry(&candidate, sharers_hash);
            let by_now = agreement.earliest(shared, &candidate.key, candidate.expires_ms);
            let drops_by_ms = if planted(Bug::GrantDuringRound) { by_now } else { drops_by_ms };
            agreement.waiting.clear();
            agreement.own = agreement.own.max(Some(candidate.expires_ms));
            agreement.dropped = drops_by_ms.or(agreement.dropped);
            for region in shared.partners_of(&candidate.key) {
                let lacks_yours = agreement.of(region) < Some(candidate.expires_ms);
                grants.entry(region).or_default().push(Grant {
                    candidate: candidate.clone(),
                    sharers_hash,
                    lacks_yours,
                });
            }
            let own_ms = candidate.expires_ms;
            let expires_ms = drops_by_ms.map(|by_ms| if planted(Bug::OwnExpiryCounts) { own_ms } else { by_ms });
            drops.extend(expires_ms.map(|expires_ms| Candidate { expires_ms, ..candidate }));
        }
        // Order: the grant of this very node counts only once its mark is synced.
        for (region, grants) in grants {
            shared.call_region(Release::AfterSync, region, RegionRequest::Grants(grants));
        }
        self.ask_for_keys(shared, plans);
        drops
    }

    /// Asks for the keys for whose grants other regions wait in vain. It asks less and less often, because a state
    /// that crosses defeats rounds. This region may only have to drop what the others have dropped already.
    fn ask_for_keys(&mut self, shared: &mut Shared, failed: BTreeMap<Key, Plan>) {
        let mut wanted: BTreeMap<RegionId, BTreeSet<u64>> = BTreeMap::new();
        for Plan { candidate, sharers_hash, .. } in failed.into_values().filter(|_| !planted(Bug::StuckKeyNotFetched)) {
            let agreement = self.entry(&candidate, sharers_hash);
            if agreement.waiting.is_empty()
                || (shared.now() < agreement.want_at && !planted(Bug::KeyFetchedWithoutPause))
            {
                continue;
            }
            agreement.want_at = shared.now().plus(shared.region_timeout_ms() << agreement.wants);
            agreement.wants = DOUBLINGS_MAX.min(agreement.wants + 1);
            for region in agreement.waiting.drain(..) {
                wanted.entry(region).or_default().insert((candidate.key.position() >> 64) as u64);
            }
        }
        for (region, positions) in wanted {
            shared.call_region(Release::Now, region, RegionRequest::Want(positions.into_iter().collect()));
        }
    }
}

impl Reaping {
    /// Takes what another region has granted.
    pub(crate) fn on_grants(&mut self, shared: &mut Shared, region: RegionId, grants: Vec<Grant>) {
        // A region that waits longer than the other offers its keys in its own time.
        let their_wait_ms = shared.live_link(region).and_then(|link| Some(link.greeting.as_ref()?.reap_after_ms));
        let is_old_enough = their_wait_ms >= Some(shared.settings.reap_after_ms);
        let (mut offers, mut answers) = (Vec::new(), Vec::new());
        for Grant { candidate, sharers_hash: theirs, lacks_yours } in grants {
            let (key, ours) = (&candidate.key, sharers_hash(shared, &candidate.key));
            if !shared.is_shared_with(key, region) || (theirs != ours && !planted(Bug::GrantOfOtherSharers)) {
                continue;
            }
            let agreement = self.agreements.entry(&candidate, ours);
            let expires_ms = agreement.of(region).unwrap_or(0).max(candidate.expires_ms);
            agreement.theirs.retain(|(known, _)| *known != region);
            agreement.theirs.push((region, expires_ms));
            let has_granted = agreement.own >= Some(candidate.expires_ms);
            if has_granted && lacks_yours {
                answers.push(Grant { candidate: candidate.clone(), sharers_hash: ours, lacks_yours: false });
            } else if lacks_yours && !agreement.waiting.contains(&region) {
                agreement.waiting.push(region);
            }
            let may_drop_more = agreement.earliest(shared, key, candidate.expires_ms) > agreement.dropped;
            if if has_granted { may_drop_more } else { is_old_enough || self.pauses.has(key) } {
                offers.push(candidate);
            }
        }
        if !answers.is_empty() {
            shared.call_region(Release::AfterSync, region, RegionRequest::Grants(answers));
        }
        self.take_offer(offers);
    }

    /// Leaves out of a round the shared keys whose grants have no room on a link. They are offered again. A busy map
    /// stays, because it is paused for this round.
    pub(super) fn fit_to_links(&self, shared: &Shared, offered: &mut Vec<Candidate>) {
        let mut rooms: BTreeMap<RegionId, u64> = BTreeMap::new();
        offered.retain(|candidate| {
            let has_room = |region| *rooms.entry(region).or_insert_with(|| shared.room_for_grants(region)) > 0;
            if !shared.partners_of(&candidate.key).all(has_room) {
                return self.pauses.has(&candidate.key);
            }
            for region in shared.partners_of(&candidate.key) {
                rooms.entry(region).and_modify(|room| *room = room.saturating_sub(GrantWindow::bytes_of(candidate)));
            }
            true
        });
    }

    /// Whether a foreign state of `key` that was read under this `mark` could bring back what was reaped. If so, the key
    /// is not granted for a while. During mass deletes, tokens could otherwise go stale faster than states travel.
    pub(crate) fn refuses_token(&mut self, shared: &Shared, key: &Key, mark: Mark) -> bool {
        let is_stale = mark < self.grants.oldest_stamp(key) && !planted(Bug::StaleTokenTaken);
        if is_stale {
            self.grants.pause(key, shared.now(), shared.settings.hint_interval_ms, true);
        } else {
            self.grants.end_foreign_pause(key);
        }
        is_stale
    }
}

fn sharers_hash(shared: &Shared, key: &Key) -> u64 {
    shared.regions().map_or(0, |regions| regions.sharers_hash(&key.bucket_name()))
}
