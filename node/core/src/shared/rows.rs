//! By which row of the layout a request goes. The row of a partition names its owners. Nodes whose
//! layouts differ elsewhere, for example in an address, may still talk about its keys.
//!
//! Invariant: a node obeys a request about a partition only if the sender goes by the same row.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::id::{Key, PartitionId};
use crate::placement::layout::Layout;
use crate::shared::forwarded::decode_forwarded_put;
use crate::shared::message::{Message, Move};

/// For each partition, the version of the layout that last changed its owners.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rows {
    since: Vec<u64>,
    /// The version of all partitions if they have the same. Then no message has to be looked into.
    all: Option<u64>,
    /// The term of the leader; 0 if there is none.
    term: u64,
    /// The horizons that hold under these rows, by [`Key::bucket`].
    horizons: BTreeMap<Bytes, u64>,
}

impl Rows {
    pub(crate) fn new(layout: &Layout) -> Rows {
        // A new leader is a new row. So nobody obeys a leader of an older term.
        let term = layout.leader.map_or(0, |leader| leader.term);
        // So is a new horizon. Under the old one, a stale value would win against a dropped tombstone.
        let since = |partition| layout.since(PartitionId(partition)).max(term).max(layout.renewed);
        let since: Vec<u64> = (0..layout.partitions).map(since).collect();
        let all = since.first().copied().filter(|first| since.iter().all(|version| version == first));
        let stored = |bucket: &str| Key::redis(bucket.as_bytes(), "").bucket().clone();
        let horizons = layout.caches.iter().map(|(bucket, cache)| (stored(bucket), cache.horizon)).collect();
        Rows { since, all, term, horizons }
    }

    /// The version for `partition`.
    pub(crate) fn of_partition(&self, partition: PartitionId) -> u64 {
        self.since.get(partition.0 as usize).copied().unwrap_or(1)
    }

    /// The horizon for `key`; 0 if there is none.
    pub(crate) fn horizon_of(&self, key: &Key) -> u64 {
        self.horizons.get(key.bucket()).copied().unwrap_or(0)
    }

    /// The version for the partition that `message` is about. It has no meaning if the message is about
    /// none.
    pub(crate) fn of(&self, message: &Message) -> u64 {
        let is_for_leader = matches!(
            message,
            Message::LeadAsk { .. } | Message::LeadTell(_) | Message::LeadTake | Message::Forward { .. }
        );
        if is_for_leader && self.term > 0 {
            return self.term;
        }
        if let Some(all) = self.all {
            return all;
        }
        let q = self.since.len() as u32;
        if q == 0 {
            return 1;
        }
        let partition = match message {
            Message::Replicate(replicate) => replicate.key.partition(q),
            Message::Fetch(fetch) => fetch.key.partition(q),
            Message::Move(Move::CopyAsk { partition, .. } | Move::HealAsk { partition, .. }) => *partition,
            Message::Move(Move::ListAsk(ask)) => ask.partition,
            Message::Forward { put, .. } => match decode_forwarded_put(put.clone()) {
                Ok(put) => put.key.partition(q),
                Err(_) => return 1,
            },
            Message::TreeRoot { partition, .. }
            | Message::TreeSame { partition, .. }
            | Message::TreeBranches { partition, .. }
            | Message::TreeLeaves { partition, .. }
            | Message::TreeKeys { partition, .. }
            | Message::TreeWant { partition, .. } => *partition,
            _ => return 1,
        };
        self.of_partition(partition)
    }
}
