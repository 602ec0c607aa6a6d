//! What a member says when it is asked whether keys may be reaped.
//!
//! Invariant: it judges once for a mark, in the commit that takes the mark. If it judged later, it could have
//! handed an old state on under the new stamp in between.

use std::collections::BTreeSet;

use crate::base::id::{Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::node::Node;
use crate::shared::message::{Candidate, Mark, Message, Reap};
use crate::shared::outbox::Hold;

impl Node {
    pub(super) fn on_reap_ask(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        mark: Mark,
        keys: &[Candidate],
    ) -> Result<(), StoreError> {
        // The question comes again, and the layout is on its way.
        if !self.may_take(mark) && !planted(Bug::OtherVersionGrants) {
            return Ok(());
        }
        let granted = self.grant(store, mark, keys)?;
        let hold = if planted(Bug::FreeBeforeSync) { Hold::Now } else { Hold::Batch };
        self.outbox.send(hold, from, Message::Reap(Reap::Free { mark, granted }));
        Ok(())
    }

    /// Takes the mark, and says for each key whether this node holds no other state of it.
    pub(super) fn grant(
        &mut self,
        store: &mut dyn Store,
        mark: Mark,
        keys: &[Candidate],
    ) -> Result<Vec<bool>, StoreError> {
        if mark < self.outbox.mark {
            return Ok(Vec::new());
        }
        let bug = if self.reaping.granted.is_empty() { Bug::GrantsAfterLearnedMark } else { Bug::JudgedTwice };
        if mark > self.outbox.mark || planted(bug) {
            self.take_mark(store, mark);
            self.reaping.granted = self.judge_keys(store, mark, keys)?;
        }
        Ok(self.reaping.granted.clone())
    }

    fn judge_keys(&mut self, store: &dyn Store, mark: Mark, keys: &[Candidate]) -> Result<Vec<bool>, StoreError> {
        let is_same_version = self.layout.as_ref().is_some_and(|layout| layout.version == mark.version);
        // The stamps of such a member are not checked, and the first member may have newer news of it.
        let hears_unstamped = self.other_members().into_iter().any(|member| self.runs_old_release(member));
        if self.hold.is_some() || hears_unstamped || !(is_same_version || planted(Bug::OtherVersionGrants)) {
            return Ok(Vec::new());
        }
        let (busy, mut granted) = (self.busy_positions(), Vec::with_capacity(keys.len()));
        for Candidate { key, hash, expires_ms } in keys {
            let partition = self.partition_of(key);
            let is_spared = planted(Bug::ReaderNotCompared) && self.primaries(partition).last() == Some(&self.me());
            let compares = self.is_primary(partition, self.me()) && !is_spared;
            let differs = compares && self.stored(store, key)?.is_none_or(|stored| stored.hash != *hash);
            if differs {
                self.antientropy.mark_dirty(partition);
            }
            let is_busy = busy.contains(&key.position()) || self.lists.values().any(|step| step.partition == partition);
            let is_hinted = self.hints.has(store, key)? && !planted(Bug::GrantsWithHints);
            let is_over = *expires_ms <= self.wall_ms() || planted(Bug::GrantsBeforeExpiry);
            granted.push(is_over && self.is_still(key) && !differs && !is_busy && !is_hinted);
        }
        Ok(granted)
    }

    /// Whether no slot of the key's partition moves. A joiner or an old reader holds states that nobody compares.
    pub(super) fn is_still(&self, key: &Key) -> bool {
        self.moving(self.partition_of(key)).is_empty() || planted(Bug::ReapedWhileMoving)
    }

    /// The positions of the keys of which an operation holds a state or a put.
    fn busy_positions(&self) -> BTreeSet<u128> {
        let (puts, fetches) = (self.puts.values().map(|op| &op.key), self.fetches.values().map(|op| &op.key));
        let keys = puts.chain(fetches).chain(self.forwards.values().map(|op| &op.key)).chain(self.lead.keys());
        keys.filter(|_| !planted(Bug::GrantsWithOperations)).map(Key::position).collect()
    }
}
