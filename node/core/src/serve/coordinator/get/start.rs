//! Checks and begins reads, in a batch or alone. Also begins them again when their partition takes a step, and then
//! drops what was answered under the old row.

use std::collections::BTreeSet;

use super::batch::{Decided, Next};
use super::join::join;
use super::{Phase, large};
use crate::base::id::{Key, PartitionId, RequestId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::node::Node;
use crate::serve::coordinator::checks::check_key;
use crate::serve::coordinator::put::PutStart;
use crate::serve::kinds;
use crate::serve::quorum::Quorum;
use crate::serve::replica::replica;
use crate::shared::Shared;
use crate::shared::effect::{Coordinator, Failure, Get, Origin, ReadMode};
use crate::shared::message::Wanted;
use crate::shared::outbox::Release;

/// A read that has no answers yet.
#[derive(Debug)]
pub(crate) struct Read {
    pub(super) reader: Reader,
    pub(crate) key: Key,
    /// How many replicas must answer.
    pub(super) needed: u32,
    pub(super) deadline: Time,
    /// Whether it asks all owners at once, although fewer may be enough.
    pub(super) asks_all: bool,
}

impl Read {
    pub(super) fn new(reader: Reader, key: Key, needed: u32, deadline: Time) -> Read {
        Read { reader, key, needed, deadline, asks_all: false }
    }

    pub(crate) fn is_ordered(&self) -> bool {
        self.reader.is_ordered()
    }
}

/// Who needs the fold.
#[derive(Debug)]
pub(super) enum Reader {
    Client {
        token: u64,
        is_monotonic: bool,
        wanted: Wanted,
    },
    Put(Box<PutStart>),
    /// What has expired by this time is to be covered.
    Reclaim(u64),
}

impl Reader {
    pub(super) fn origin(&self) -> Origin {
        match self {
            Reader::Client { token, .. } => Origin::Client(*token),
            Reader::Put(start) => start.origin,
            Reader::Reclaim(_) => Origin::Own,
        }
    }

    /// The put that the replicas must look for. A first attempt may arrive after its own retry.
    pub(super) fn request(&self) -> Option<RequestId> {
        let Reader::Put(start) = self else { return None };
        (start.put.is_retry || !planted(Bug::FirstAttemptAsksNobody)).then_some(start.put.request)
    }

    /// Whether fallbacks never count for it.
    pub(super) fn is_strict(&self) -> bool {
        matches!(self, Reader::Client { is_monotonic: true, .. } | Reader::Reclaim(_))
    }

    /// Whether it is a transaction that only the first owner runs.
    pub(super) fn is_ordered(&self) -> bool {
        matches!(self, Reader::Put(start) if start.put.write.coordinator() == Coordinator::FirstOwner)
    }

    pub(super) fn fail(&self, shared: &mut Shared, failure: Failure) {
        if let Reader::Put(start) = self {
            start.joined.iter().for_each(|joined| shared.respond(joined.origin, Release::Now, Err(failure.clone())));
        }
        // This node may know the put as a retry although the client has not said so.
        let is_retry = matches!(self, Reader::Put(start) if start.put.is_retry);
        shared.respond(self.origin(), Release::Now, Err(if is_retry { failure.of_retry() } else { failure }));
    }
}

impl Node {
    pub(crate) fn start_get(
        &mut self,
        store: &mut dyn Store,
        token: u64,
        at: Time,
        get: Get,
    ) -> Result<(), StoreError> {
        let (origin, deadline) = (Origin::Client(token), self.shared.deadline(at, get.timeout_ms));
        match check_get(&self.shared, &get) {
            Err(failure) => self.shared.respond(origin, Release::Now, Err(failure)),
            Ok(_) if self.shared.leader().is_some() => {
                self.lead.get(&mut replica!(self, store), &mut self.forwards, origin, get, deadline)?
            }
            Ok(_) if large::is_refused(store, &mut self.shared, token, &get) => {}
            Ok(needed) => {
                let reader =
                    Reader::Client { token, is_monotonic: get.mode == ReadMode::Monotonic, wanted: get.wanted };
                self.begin_read(store, Read::new(reader, get.key, needed, deadline))?
            }
        }
        Ok(())
    }

    pub(crate) fn fetch_for_put(&mut self, store: &mut dyn Store, start: PutStart) -> Result<(), StoreError> {
        let (key, needed, deadline) = (start.put.key.clone(), start.put.r, start.deadline);
        self.begin_read(store, Read::new(Reader::Put(Box::new(start)), key, needed, deadline))
    }

    fn begin_read(&mut self, store: &mut dyn Store, read: Read) -> Result<(), StoreError> {
        let next = self.read_batches.add(store, (&mut self.shared, &self.covered, &self.hedge), read)?;
        next.map_or(Ok(()), |next| self.continue_read(store, next))
    }

    /// Goes on with the reads that have left their batch.
    pub(crate) fn end_batched(&mut self, store: &mut dyn Store, reads: Vec<Decided>) -> Result<(), StoreError> {
        for read in reads {
            read.next(store, &mut self.shared).map_or(Ok(()), |next| self.continue_read(store, next))?;
        }
        Ok(())
    }

    fn continue_read(&mut self, store: &mut dyn Store, next: Next) -> Result<(), StoreError> {
        match next {
            Next::Write(start, local) => self.put_agreed(store, *start, local)?,
            Next::Restart(read) if self.shared.is_former() => {
                read.reader.fail(&mut self.shared, Quorum::new(read.needed, true).failure(false, false))
            }
            // This node may have another role now.
            Next::Restart(Read { reader: Reader::Put(start), .. }) => start.with_joined().try_for_each(|start| {
                self.route_put(store, (start.origin, None), start.put, start.context, start.deadline)
            })?,
            Next::Alone(read) | Next::Restart(read) => {
                let read = join(&self.shared, &mut self.fetches, self.read_batches.first_op(), read);
                self.read_batches.joined_count += usize::from(read.is_none());
                read.map_or(Ok(()), |read| self.fetch(store, read))?
            }
        }
        Ok(())
    }

    pub(crate) fn restart_fetches(
        &mut self,
        store: &mut dyn Store,
        changed: &BTreeSet<PartitionId>,
    ) -> Result<(), StoreError> {
        let stale = self.fetches.iter().filter(|(_, op)| changed.contains(&op.partition));
        for id in Vec::from_iter(stale.map(|(id, _)| *id)) {
            let Some(op) = self.end_fetch(id).filter(|op| !matches!(op.phase, Phase::Answered)) else { continue };
            self.continue_read(store, Next::Restart(op.into_read()))?;
        }
        Ok(())
    }
}

/// Returns how many replicas must answer `get` in a cluster without a leader.
fn check_get(shared: &Shared, get: &Get) -> Result<u32, Failure> {
    check_key(shared.settings.cluster.limits, &get.key)?;
    kinds::check_get(shared, &get.key)?;
    let r = shared.quorum_of("r", get.r, shared.settings.cluster.read_quorum)?;
    if let Some(why) = needs_leader(get).filter(|_| shared.leader().is_none()) {
        return Err(Failure::InvalidArgument(why.to_owned()));
    }
    Ok(if get.mode == ReadMode::Monotonic { r.max(shared.majority_of_owners()) } else { r })
}

/// Why a leaderless cluster cannot keep what a read asks for, if so.
fn needs_leader(get: &Get) -> Option<&'static str> {
    match (get.mode, get.max_age_ms) {
        (ReadMode::Linearizable, _) => Some(
            "mode: a linearizable read needs a cluster with a leader, and this one has none; the strictest read here is monotonic",
        ),
        (_, 1..) => Some(
            "max_age_ms: only a cluster with a leader knows how old its answers are, and this one has none; a quorum with R + W > N reads the newest value",
        ),
        _ => None,
    }
}
