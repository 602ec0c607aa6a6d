//! Keeps the dedup records of a key valid when reaping drops their writers and the key lives on.
//!
//! A dedup record counts only with a state that knows its dot, and the state no longer does. So each dropped writer
//! gets a *receipt* with its last dot. A key may have a million dedup records, and none of them has to
//! be written again.
//!
//! A receipt is stored like a dedup record, under an id that is made from the writer. It therefore lasts at least as
//! long as the dedup records before it, and moves with its partition.

use std::collections::BTreeSet;

use bytes::BytesMut;
use twox_hash::XxHash3_128;

use super::Covered;
use crate::base::id::{Key, RequestId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::data::applied::{AppliedPut, PUTS_MAX};
use crate::data::causality::{Actor, Dot, State, put_actor};

impl Covered {
    /// The covered put of `key` with this id, if it is remembered and counts together with `state`. If its writer
    /// was reaped, it has the counter 0, which every state knows. So it also counts at the nodes that it is sent to.
    pub(crate) fn find_in(
        &self,
        store: &dyn Store,
        key: &Key,
        state: &State,
        request: RequestId,
    ) -> Result<Option<AppliedPut>, StoreError> {
        let Some(put) =
            self.find(store, key, request)?.filter(|_| !state.is_empty() || planted(Bug::DedupRecordWithoutItsDot))
        else {
            return Ok(None);
        };
        if state.knows(put.dot) || planted(Bug::DedupRecordWithoutItsDot) {
            return Ok(Some(put));
        }
        Ok(self.was_reaped(store, key, put.dot)?.then_some(AppliedPut { dot: Dot { counter: 0, ..put.dot }, ..put }))
    }

    /// Reaping drops the `dead` writers from `state`, and keeps others.
    pub(crate) fn keep_receipts(
        &mut self,
        store: &mut dyn Store,
        key: &Key,
        state: &State,
        dead: &[Actor],
    ) -> Result<(), StoreError> {
        if planted(Bug::DedupRecordsEndWithTheirWriter) {
            return Ok(());
        }
        let records = self.puts_of(store, key)?;
        let noted: BTreeSet<Actor> = records.iter().map(|put| put.dot.actor).collect();
        for actor in dead.iter().copied().filter(|actor| records.len() == PUTS_MAX || noted.contains(actor)) {
            // An old context may have brought back a part of a writer that was reaped before.
            let counter = state.top(actor).max(self.reaped_up_to(store, key, actor)?);
            self.keep(store, key, &AppliedPut { request: id_of(actor), value_hash: 0, dot: Dot { actor, counter } });
        }
        Ok(())
    }

    /// Keeps the dedup records that have come with `state`, which replaces a damaged record. It may have lost writers
    /// in a round that this node has missed, so its receipts are needed too.
    pub(crate) fn keep_healed(
        &mut self,
        store: &mut dyn Store,
        key: &Key,
        state: &State,
        puts: &[AppliedPut],
    ) -> Result<(), StoreError> {
        let is_receipt = |put: &&AppliedPut| put.request == id_of(put.dot.actor);
        for receipt in puts.iter().filter(is_receipt).filter(|_| !planted(Bug::HealingDropsReceipts)) {
            if !self.was_reaped(store, key, receipt.dot)? {
                self.keep(store, key, receipt);
            }
        }
        for put in puts.iter().filter(|put| !is_receipt(put)) {
            if state.knows(put.dot) || self.was_reaped(store, key, put.dot)? {
                self.keep(store, key, put);
            }
        }
        Ok(())
    }

    pub(super) fn was_reaped(&self, store: &dyn Store, key: &Key, dot: Dot) -> Result<bool, StoreError> {
        Ok(dot.counter <= self.reaped_up_to(store, key, dot.actor)?)
    }

    fn reaped_up_to(&self, store: &dyn Store, key: &Key, actor: Actor) -> Result<u64, StoreError> {
        let receipt = self.find(store, key, id_of(actor))?.filter(|receipt| receipt.dot.actor == actor);
        Ok(receipt.map_or(0, |receipt| receipt.dot.counter))
    }
}

fn id_of(actor: Actor) -> RequestId {
    let mut name = BytesMut::new();
    put_actor(&mut name, actor);
    RequestId(XxHash3_128::oneshot(&name))
}
