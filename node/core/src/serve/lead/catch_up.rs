//! What followers still lack of the writes that clients were told of. The leader keeps this list, so that a
//! follower can say how old its data is (`heartbeat`).
//!
//! - A *catch-up* follows up one write that some followers have not acknowledged. They are sent the key
//!   again until they have it, and less often each time, so that the repeats cannot fill a slow link.
//! - If a follower cannot be reached, or if there are too many catch-ups, the leader loses track of it. It then
//!   opens new *books* for the follower, which has to compare all its data with others once.

use std::collections::{BTreeMap, BTreeSet};

use super::Lead;
use crate::base::flow::{STRETCH_MAX, transit_ms};
use crate::base::id::{Incarnation, Key};
use crate::base::store::StoreError;
use crate::base::time::Time;
use crate::data::applied;
use crate::serve::replica::{Replica, load};
use crate::shared::Shared;
use crate::shared::message::{Message, Purpose, Replicate};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

/// How many writes the leader follows up at once.
const CATCH_UPS_MAX: usize = 4_096;

#[derive(Debug)]
struct CatchUp {
    key: Key,
    missing: BTreeSet<Incarnation>,
    /// When the client was told.
    since: Time,
}

/// All catch-ups of a leader.
#[derive(Debug, Default)]
pub(super) struct CatchUps {
    catch_ups: BTreeMap<u64, CatchUp>,
    /// How often the leader has lost track of each follower.
    losses: BTreeMap<Incarnation, u64>,
}

impl CatchUps {
    pub(super) fn has(&self, id: u64) -> bool {
        self.catch_ups.contains_key(&id)
    }

    /// Notes that `from` has the write. Returns whether all have it now.
    pub(super) fn on_ack(&mut self, from: Incarnation, id: u64) -> bool {
        let Some(catch_up) = self.catch_ups.get_mut(&id) else { return false };
        catch_up.missing.remove(&from);
        let is_over = catch_up.missing.is_empty();
        if is_over {
            self.catch_ups.remove(&id);
        }
        is_over
    }

    /// When the oldest write was acknowledged that `follower` may lack; `None` if it lacks none.
    pub(super) fn oldest(&self, follower: Incarnation) -> Option<Time> {
        self.catch_ups
            .values()
            .filter(|catch_up| catch_up.missing.contains(&follower))
            .map(|catch_up| catch_up.since)
            .min()
    }

    pub(super) fn losses(&self, follower: Incarnation) -> u64 {
        self.losses.get(&follower).copied().unwrap_or(0)
    }

    /// Begins anew with a term. Returns the operations that end.
    pub(super) fn clear(&mut self) -> Vec<u64> {
        self.losses.clear();
        std::mem::take(&mut self.catch_ups).into_keys().collect()
    }
}

impl Lead {
    /// The client knows of a write that these members have not acknowledged. Its state has so many `bytes`.
    pub(super) fn begin_catch_up(
        &mut self,
        replica: &mut Replica,
        id: u64,
        key: &Key,
        bytes: usize,
        mut missing: BTreeSet<Incarnation>,
    ) {
        let has_space = self.catch_ups.catch_ups.len() < CATCH_UPS_MAX;
        let lost: Vec<Incarnation> =
            missing.extract_if(.., |node| !has_space || !replica.shared.peers.is_reachable(*node)).collect();
        self.lose_track(replica, key, &lost);
        if !missing.is_empty() {
            let since = replica.shared.now();
            self.catch_ups.catch_ups.insert(id, CatchUp { key: key.clone(), missing, since });
            arm_catch_up(replica.shared, id, since, bytes);
        }
    }

    fn lose_track(&mut self, replica: &mut Replica, key: &Key, followers: &[Incarnation]) {
        for follower in followers {
            *self.catch_ups.losses.entry(*follower).or_default() += 1;
        }
        if !followers.is_empty() {
            replica.mark_dirty(replica.shared.partition_of(key));
        }
    }

    /// Sends the key again to those who lack it.
    pub(super) fn on_catch_up_timer(&mut self, replica: &mut Replica, id: u64) -> Result<(), StoreError> {
        let Some(mut catch_up) = self.catch_ups.catch_ups.remove(&id) else { return Ok(()) };
        let lost: Vec<Incarnation> =
            catch_up.missing.extract_if(.., |node| !replica.shared.peers.is_reachable(*node)).collect();
        self.lose_track(replica, &catch_up.key, &lost);
        if catch_up.missing.is_empty() || replica.shared.is_stopping {
            return Ok(());
        }
        let Ok(local) = load(replica.store, &catch_up.key)? else {
            self.lose_track(replica, &catch_up.key, &Vec::from_iter(catch_up.missing));
            return Ok(());
        };
        let (key, state) = (catch_up.key.clone(), local.record.state.encode());
        let (purpose, applied) =
            (Purpose::AntiEntropy, applied::encode(&replica.covered.newest_of(replica.store, &key)?));
        let replicate = Replicate { op: id, key, state, hint_for: None, remaining_ms: 0, purpose, applied };
        for to in &catch_up.missing {
            replica.shared.outbox.send(Release::AfterSync, *to, Message::Replicate(replicate.clone()));
        }
        arm_catch_up(replica.shared, id, catch_up.since, replicate.state.len());
        self.catch_ups.catch_ups.insert(id, catch_up);
        Ok(())
    }
}

fn arm_catch_up(shared: &mut Shared, id: u64, since: Time, bytes: usize) {
    let (now, least_ms) = (shared.now(), shared.settings.replica_timeout_ms);
    let wait_ms = since.until(now).clamp(least_ms, least_ms.saturating_mul(STRETCH_MAX));
    shared.timers.set(Owner::Lead.op(id), now.plus(wait_ms).plus(transit_ms(bytes)));
}
