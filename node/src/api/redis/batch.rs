//! The commands of a connection that run at the same time, as transactions for single keys.
//!
//! - Reads overlap.
//! - A write waits for the commands before it, and later ones wait for it. Adjacent writes of one key share a
//!   transaction instead. If the database allows `ManyKeys`, commands for different keys overlap too.
//! - The parts of one command or block that have the same key always share a transaction.

use std::collections::HashMap;

use bytes::Bytes;
use driftkv_core::redis::{Call, Combine, Frame, Step, Transaction};
use futures_util::StreamExt;

use super::store::{Fault, Store};
use crate::fairness::ReplyReservation;

/// The most commands of a batch, and the most bytes before its last one.
const CALLS_MAX: usize = 128;
const BYTES_MAX: usize = 1 << 20;
/// About how many bytes its replies may have, by the size of earlier ones.
const REPLY_BYTES_MAX: usize = 32 << 20;
/// How many transactions of a connection are with the engine at a time.
const IN_FLIGHT_MAX: usize = 64;

/// What became of one transaction.
type Done = Result<Vec<Frame>, Fault>;

/// The commands that wait to run together.
#[derive(Debug, Default)]
pub(super) struct Batch {
    transactions: Vec<(Bytes, Transaction)>,
    /// The last transaction of each key.
    by_key: HashMap<Bytes, usize>,
    /// For each command, the transaction and the place in it of each of its steps.
    calls: Vec<(Vec<(usize, usize)>, Combine)>,
    has_writes: bool,
    bytes: usize,
    /// The size of the largest recent reply.
    reply_bytes: usize,
}

impl Batch {
    pub(super) fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    /// Whether `call` may run together with the commands before it.
    pub(super) fn takes(&self, call: &Call, overlaps_keys: bool) -> bool {
        let steps = self.transactions.len().max(self.calls.len()) + call.steps.len();
        if steps > CALLS_MAX || self.bytes > BYTES_MAX || steps * self.reply_bytes > REPLY_BYTES_MAX {
            return false;
        }
        call.steps.iter().all(|(key, step)| {
            match self.by_key.get(key).and_then(|index| self.transactions.get(*index)) {
                _ if !self.has_writes && !step.is_write() => true,
                Some((_, earlier)) if !step.is_write() && !earlier.is_write() => true,
                Some((_, earlier)) => {
                    step.is_brief()
                        && earlier.steps.iter().all(Step::is_brief)
                        && (overlaps_keys || self.by_key.len() == 1)
                }
                None => overlaps_keys,
            }
        })
    }

    /// Adds a command that the batch takes, or the first one.
    pub(super) fn add(&mut self, call: Call) {
        // Reads get transactions of their own, because the replies of one are limited.
        let first_own = if call.steps.iter().any(|(_, step)| step.is_write()) { 0 } else { self.transactions.len() };
        self.add_from(call, first_own);
    }

    /// Adds a command of a block.
    pub(super) fn add_to_block(&mut self, call: Call) {
        self.add_from(call, 0);
    }

    fn add_from(&mut self, Call { steps, combine }: Call, first_shared: usize) {
        let mut places = Vec::with_capacity(steps.len());
        for (key, step) in steps {
            (self.has_writes, self.bytes) = (self.has_writes || step.is_write(), self.bytes + step.size());
            let index = self.transaction_of(key, first_shared);
            if let Some((_, transaction)) = self.transactions.get_mut(index) {
                places.push((index, transaction.steps.len()));
                transaction.steps.push(step);
            }
        }
        self.calls.push((places, combine));
    }

    fn transaction_of(&mut self, key: Bytes, first_shared: usize) -> usize {
        self.by_key.get(&key).copied().filter(|index| *index >= first_shared).unwrap_or_else(|| {
            self.by_key.insert(key.clone(), self.transactions.len());
            self.transactions.push((key, Transaction::default()));
            self.transactions.len() - 1
        })
    }

    /// Lets the block run only if `key` still has this version.
    pub(super) fn watch(&mut self, key: Bytes, version: u128) {
        let index = self.transaction_of(key, 0);
        self.transactions.get_mut(index).into_iter().for_each(|(_, transaction)| transaction.watched = Some(version));
    }

    pub(super) fn key_count(&self) -> usize {
        self.by_key.len()
    }

    pub(super) fn replaces_what_it_reads(&self) -> bool {
        self.transactions.iter().any(|(_, transaction)| transaction.replaces_what_it_reads())
    }

    /// Runs the commands and empties the batch. Returns their replies, with the memory that is reserved for them.
    /// Only commands with keys need the `store`.
    pub(super) async fn run(&mut self, store: Option<Store<'_>>) -> (Vec<Frame>, Vec<ReplyReservation>) {
        let (mut done, reserved) = self.run_transactions(store).await;
        let calls = std::mem::take(&mut self.calls);
        let reply = |(places, combine): (Vec<(usize, usize)>, Combine)| match self
            .fault_of(&done, places.iter().map(|(index, _)| *index))
        {
            Some(fault) => fault.into(),
            None => combine.reply(take_replies(&mut done, &places)),
        };
        let replies: Vec<Frame> = calls.into_iter().map(reply).collect();
        let largest = replies.iter().map(Frame::size).max().unwrap_or(0);
        *self = Batch { reply_bytes: largest.max(self.reply_bytes / 2), ..Batch::default() };
        (replies, reserved)
    }

    /// Runs the commands as a block, which has one reply.
    pub(super) async fn run_block(mut self, store: Option<Store<'_>>) -> Frame {
        if !self.transactions.iter().all(|(_, transaction)| transaction.is_within_limits()) {
            return Fault::too_many_steps().into();
        }
        let (mut done, _reserved) = self.run_transactions(store).await;
        if let Some(fault) = self.fault_of(&done, 0..done.len()) {
            return fault.into();
        }
        let calls = std::mem::take(&mut self.calls).into_iter();
        Frame::Array(calls.map(|(places, combine)| combine.reply(take_replies(&mut done, &places))).collect())
    }

    async fn run_transactions(&self, store: Option<Store<'_>>) -> (Vec<Done>, Vec<ReplyReservation>) {
        let Some(store) = store else { return Default::default() };
        let mut outcomes = Vec::with_capacity(self.transactions.len());
        if let [(key, transaction)] = &self.transactions[..] {
            outcomes.push(store.run(key, transaction).await);
        } else {
            // A future takes kilobytes, so those of a command with very many keys are not all made at once.
            for part in self.transactions.chunks(16 * IN_FLIGHT_MAX) {
                let runs: Vec<_> = part.iter().map(|(key, transaction)| store.run(key, transaction)).collect();
                outcomes.extend(futures_util::stream::iter(runs).buffered(IN_FLIGHT_MAX).collect::<Vec<_>>().await);
            }
        }
        let mut reserved = Vec::new();
        let mut keep = |(replies, held): (Vec<Frame>, ReplyReservation)| {
            reserved.push(held);
            replies
        };
        (outcomes.into_iter().map(|outcome| outcome.map(&mut keep)).collect(), reserved)
    }

    /// The first fault among these transactions. If another one has written, the command is applied in part.
    fn fault_of(&self, done: &[Done], indices: impl Iterator<Item = usize> + Clone) -> Option<Fault> {
        let fault = indices.clone().find_map(|index| done.get(index)?.as_ref().err())?.clone();
        let has_written = |index: usize| {
            let is_write = self.transactions.get(index).is_some_and(|(_, transaction)| transaction.is_write());
            is_write && done.get(index).is_some_and(|done| done.as_ref().err().is_none_or(Fault::may_be_applied))
        };
        Some(if indices.into_iter().any(has_written) { fault.with_unknown_outcome() } else { fault })
    }
}

fn take_replies(done: &mut [Done], places: &[(usize, usize)]) -> Vec<Frame> {
    let mut take = |(index, step): (usize, usize)| {
        Some(std::mem::replace(done.get_mut(index)?.as_mut().ok()?.get_mut(step)?, Frame::Nil))
    };
    places
        .iter()
        .map(|place| take(*place).unwrap_or_else(|| Frame::error("a reply is missing; this is a bug in driftkv")))
        .collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use driftkv_core::redis::Command;

    use super::*;

    fn call(line: &str) -> Call {
        let mut words = line.split(' ').map(|word| Bytes::from(word.to_owned()));
        Command::find(&words.next().unwrap()).unwrap().call(words.collect()).unwrap()
    }

    #[test]
    fn only_reads_overlap_unless_the_database_allows_many_keys() {
        for (first, second, alone, with_many_keys) in [
            ("GET a", "GET b", true, true),
            ("GET a", "GET a", true, true),
            ("GET a", "SET a 1", false, false),
            ("SET a 1", "GET a", false, false),
            ("SET a 1", "GET b", false, true),
            ("GET a", "SET b 1", false, true),
            ("SET a 1", "SET b 1", false, true),
            ("INCR a", "EXPIRE a 1", true, true),
            ("INCR a", "GETDEL a", false, false),
            ("DEL a b", "INCR a", false, true),
        ] {
            let mut batch = Batch::default();
            batch.add(call(first));
            let takes = [false, true].map(|overlaps_keys| batch.takes(&call(second), overlaps_keys));
            assert_eq!(takes, [alone, with_many_keys], "{first}, {second}");
        }
    }
}
