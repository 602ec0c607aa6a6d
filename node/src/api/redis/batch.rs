//! The commands of a connection that run at the same time, as transactions for single keys.
//!
//! - A command waits for those before it. Only adjacent ones of one [`Kind`] overlap, so that what a lock protects stays
//!   between taking and releasing it.
//! - Commands for one key never overlap. Adjacent writes share a transaction instead.
//! - The parts of one command or block that have the same key always share a transaction, which runs in the place of
//!   its first write.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use driftkv_core::redis::{Allowance, Call, Combine, Frame, Step, Transaction};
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
/// The memory for so many commands stays for the next batch.
const CALLS_KEPT: usize = 4;
/// A search among so many keys is cheaper than hashing them.
const SEARCHED_MAX: usize = 16;
/// The commands that remove fields or members, and need no allowance.
const REMOVALS: [&str; 8] =
    ["HDEL", "SREM", "LREM", "LTRIM", "ZREM", "ZREMRANGEBYRANK", "ZREMRANGEBYSCORE", "ZREMRANGEBYLEX"];

/// What became of one transaction.
type Done = Result<Vec<Frame>, Fault>;

/// What a step may overlap with. All but reads overlap only if the database allows `ManyKeys`.
#[derive(Clone, Copy)]
enum Kind {
    Read,
    Write,
    RemoveNames,
    DeleteKey,
    /// A condition or a script, which overlaps with nothing.
    Exclusive,
}

impl Kind {
    fn of(step: &Step) -> Kind {
        match step {
            _ if !step.is_write() => Kind::Read,
            _ if matches!(step.needs(), Some(Allowance::Conditions | Allowance::Scripts)) => Kind::Exclusive,
            Step::Command(command, _) if REMOVALS.contains(&command.name) => Kind::RemoveNames,
            Step::Command(command, _) if matches!(command.name, "DEL" | "UNLINK") => Kind::DeleteKey,
            _ => Kind::Write,
        }
    }

    fn bit(self) -> u8 {
        1 << self as u8
    }
}

/// The steps for two keys may overlap if they have the same kinds. A block can thus replace many sets at a time.
fn may_overlap(earlier: &[Step], later: &[Step]) -> bool {
    let [earlier, later] =
        [earlier, later].map(|steps| steps.iter().fold(0, |kinds, step| kinds | Kind::of(step).bit()));
    earlier == later && later & Kind::Exclusive.bit() == 0
}

/// The commands that wait to run together.
#[derive(Debug, Default)]
pub(super) struct Batch {
    transactions: Vec<(Bytes, Transaction)>,
    /// The transaction of each key beyond the first [`SEARCHED_MAX`].
    by_key: HashMap<Bytes, usize>,
    /// For each command, the transaction and the place in it of each of its steps.
    calls: Vec<(Vec<(usize, usize)>, Combine)>,
    bytes: usize,
    /// The size of the largest recent reply.
    reply_bytes: usize,
}

impl Batch {
    /// The commands between `MULTI` and `EXEC`.
    pub(super) fn of_block(calls: Vec<Call>) -> Batch {
        let mut batch = Batch::default();
        let steps = || calls.iter().flat_map(|call| &call.steps);
        let written: HashSet<&[u8]> = steps().filter(|(_, step)| step.is_write()).map(|(key, _)| &key[..]).collect();
        for (key, _) in steps().filter(|(key, step)| step.is_write() || !written.contains(&key[..])) {
            batch.transaction_of(key.clone());
        }
        calls.into_iter().for_each(|call| batch.add(call));
        batch
    }

    pub(super) fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    /// Whether `call` may run together with the commands before it.
    pub(super) fn takes(&self, call: &Call, overlaps_keys: bool) -> bool {
        let steps = self.transactions.len().max(self.calls.len()) + call.steps.len();
        if steps > CALLS_MAX || self.bytes > BYTES_MAX || steps * self.reply_bytes > REPLY_BYTES_MAX {
            return false;
        }
        let Some((_, last)) = self.transactions.last() else { return true };
        call.steps.iter().all(|(key, step)| {
            let overlaps = (overlaps_keys || !step.is_write()) && may_overlap(&last.steps, std::slice::from_ref(step));
            self.index_of(key).and_then(|index| self.transactions.get(index)).map_or(overlaps, |(_, earlier)| {
                step.is_brief() && earlier.steps.iter().all(Step::is_brief) && (overlaps || self.key_count() == 1)
            })
        })
    }

    /// Adds a command that the batch takes, or the first one.
    pub(super) fn add(&mut self, call: Call) {
        let mut places = Vec::with_capacity(call.steps.len());
        for (key, step) in call.steps {
            self.bytes += step.size();
            let index = self.transaction_of(key);
            if let Some((_, transaction)) = self.transactions.get_mut(index) {
                places.push((index, transaction.steps.len()));
                transaction.steps.push(step);
            }
        }
        self.calls.push((places, call.combine));
    }

    fn index_of(&self, key: &Bytes) -> Option<usize> {
        let searched = self.transactions.iter().take(SEARCHED_MAX).position(|(other, _)| other == key);
        searched.or_else(|| self.by_key.get(key).copied())
    }

    fn transaction_of(&mut self, key: Bytes) -> usize {
        self.index_of(&key).unwrap_or_else(|| {
            if self.transactions.len() >= SEARCHED_MAX {
                self.by_key.insert(key.clone(), self.transactions.len());
            }
            self.transactions.push((key, Transaction::default()));
            self.transactions.len() - 1
        })
    }

    /// Lets the block run only if `key` still has this version.
    pub(super) fn watch(&mut self, key: Bytes, version: u128) {
        let index = self.transaction_of(key);
        self.transactions.get_mut(index).into_iter().for_each(|(_, transaction)| transaction.watched = Some(version));
    }

    pub(super) fn key_count(&self) -> usize {
        self.transactions.len()
    }

    pub(super) fn replaces_what_it_reads(&self) -> bool {
        self.transactions.iter().any(|(_, transaction)| transaction.replaces_what_it_reads())
    }

    /// Runs the commands and empties the batch. Returns their replies, with the memory that is reserved for them.
    /// Only commands with keys need the `store`.
    pub(super) async fn run(&mut self, store: Option<Store<'_>>) -> (Vec<Frame>, Vec<ReplyReservation>) {
        let (mut done, reserved) = self.run_transactions(store).await;
        let mut calls = std::mem::take(&mut self.calls);
        let reply = |(places, combine): (Vec<(usize, usize)>, Combine)| match self
            .fault_of(&done, places.iter().map(|(index, _)| *index))
        {
            Some(fault) => fault.into(),
            None => combine.reply(take_replies(&mut done, &places)),
        };
        let replies: Vec<Frame> = calls.drain(..).map(reply).collect();
        let largest = replies.iter().map(Frame::size).max().unwrap_or(0);
        let mut transactions = std::mem::take(&mut self.transactions);
        transactions.clear();
        transactions.shrink_to(CALLS_KEPT);
        calls.shrink_to(CALLS_KEPT);
        *self = Batch { transactions, calls, reply_bytes: largest.max(self.reply_bytes / 2), ..Batch::default() };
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

    /// The groups of transactions that overlap. Only a block has several.
    fn stages(&self) -> impl Iterator<Item = &[(Bytes, Transaction)]> {
        self.transactions.chunk_by(|(_, earlier), (_, later)| may_overlap(&earlier.steps, &later.steps))
    }

    /// The stages after a fault do not run, and have no outcomes.
    async fn run_transactions(&self, store: Option<Store<'_>>) -> (Vec<Done>, Vec<ReplyReservation>) {
        let Some(store) = store else { return Default::default() };
        let (mut outcomes, mut reserved) = (Vec::with_capacity(self.transactions.len()), Vec::new());
        let mut keep = |outcome: Result<(Vec<Frame>, ReplyReservation), Fault>| {
            let (replies, held) = outcome?;
            reserved.push(held);
            Ok(replies)
        };
        if let [(key, transaction)] = &self.transactions[..] {
            outcomes.push(keep(store.run(key, transaction).await));
        } else {
            for stage in self.stages() {
                let start = outcomes.len();
                // A future takes kilobytes, so those of a command with very many keys are not all made at once.
                for part in stage.chunks(16 * IN_FLIGHT_MAX) {
                    let runs: Vec<_> =
                        part.iter().map(|(key, transaction)| store.run_unless_stopping(key, transaction)).collect();
                    let ended: Vec<_> = match runs.len() {
                        ..=IN_FLIGHT_MAX => futures_util::future::join_all(runs).await,
                        _ => futures_util::stream::iter(runs).buffered(IN_FLIGHT_MAX).collect().await,
                    };
                    outcomes.extend(ended.into_iter().map(&mut keep));
                }
                if outcomes.iter().skip(start).any(Result::is_err) {
                    break;
                }
            }
        }
        store.publish_messages().await;
        (outcomes, reserved)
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
    if let [(index, 0)] = places
        && let Some(Ok(only)) = done.get_mut(*index)
        && only.len() == 1
    {
        return std::mem::take(only);
    }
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

    fn batch(lines: &str) -> Batch {
        Batch::of_block(lines.split(", ").map(call).collect())
    }

    #[test]
    fn a_block_waits_wherever_the_kind_of_its_commands_changes() {
        for (lines, wanted) in [
            ("SETNX L 1, GET a, TTL a, GET b, MSET c 1 d 1, SET e 1, DEL f g", "L ab cde fg"),
            ("DEL a, SADD a 1, DEL b, SADD b 1, DEL L", "ab L"),
            ("HSET a f 1, HDEL a g, SREM L m", "a L"),
            ("GET L, SET a 1, DEL L", "a L"),
            ("SETNX L 1, GET a, EXPIRE L 9", "L a"),
        ] {
            let keys =
                |stage: &[(Bytes, Transaction)]| stage.iter().map(|(key, _)| key.escape_ascii().to_string()).collect();
            assert_eq!(batch(lines).stages().map(keys).collect::<Vec<String>>().join(" "), wanted, "{lines}");
        }
    }

    #[test]
    fn only_commands_of_one_kind_overlap_and_writes_only_with_many_keys() {
        for (first, second, alone, with_many_keys) in [
            ("GET a", "GET b", true, true),
            ("GET a", "GET a", false, false),
            ("EXISTS a", "TTL a", false, false),
            ("GET a", "SET a 1", false, false),
            ("SET a 1", "GET a", false, false),
            ("SET a 1", "GET b", false, false),
            ("GET a", "SET b 1", false, false),
            ("SET a 1", "SET b 1", false, true),
            ("INCR a", "EXPIRE a 1", true, true),
            ("INCR a", "GETDEL a", false, false),
            ("MSET a 1 b 1", "INCR a", false, true),
            ("INCR a, EXPIRE a 1", "INCR b", false, true),
            ("DEL a", "UNLINK b", false, true),
            ("SET a 1", "DEL lock", false, false),
            ("HSET a f 1, HDEL a g", "SREM b m", false, false),
            ("HDEL a f, EXPIRE a 9", "PEXPIRE b 0", false, false),
            ("HDEL a f", "DEL lock", false, false),
            ("DEL a, SADD a 1", "DEL lock", false, false),
            ("EXPIRE lock 9, SET a 1", "DEL lock", false, false),
            ("SET lock 1 NX", "INCR a", false, false),
            ("SET lock 1 NX", "GETDEL a", false, false),
        ] {
            let batch = batch(first);
            let takes = [false, true].map(|overlaps_keys| batch.takes(&call(second), overlaps_keys));
            assert_eq!(takes, [alone, with_many_keys], "{first}, {second}");
        }
    }
}
