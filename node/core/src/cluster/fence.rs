//! The rollback fence: a disk that was set back to an earlier state must not speak for its
//! incarnation again, because it has lost writes that it acknowledged. See `docs/design.md`,
//! Identity and the rollback fence.
//!
//! - Every message carries the boot count and the last synced commit of its sender. Peers durably
//!   remember the newest progress they have seen.
//! - A disk keeps a mark of each of its last boots: the count, a random number, and the newest
//!   commit at its end. The node shows these marks on every new link, and until every linked member
//!   has answered.
//! - A peer that remembers something the marks do not contain answers `is_behind`, and the node
//!   halts for good. The disk has lost a boot, or the last commits of one. Otherwise the peer notes
//!   the new boot. It does either only for the process that its own link leads to, and never for a copy.
//! - Until a majority of members, itself included, has denied that, the node does not coordinate,
//!   answer reads or take handoffs. It does keep other states that it is sent. It also waits a moment
//!   for the other linked members, because any of them may be the one that has seen more.
//! - A new member denies nothing before it has learnt what the others remember (`fence/newcomer`).
//!
//! Invariant: a node stops for good once it learns that its disk lacks anything a peer has seen of
//! it.

mod newcomer;

use std::collections::BTreeSet;

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::codec::{Malformed, Reader};
use crate::base::id::{CommitNo, Incarnation, Process};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store, StoreError};
use crate::base::time::Time;
use crate::shared::Shared;
use crate::shared::effect::{Effect, Event};
use crate::shared::message::{BootMark, Message, Seen};
use crate::shared::outbox::Release;

const BOOTS: &[u8] = b"boots";
const HALTED: &[u8] = b"halted";
const VERSION: u8 = 1;
/// How many boots have their marks kept and shown. It is enough for a peer that was away for many
/// boots.
const BOOTS_KEPT: usize = 16;

/// The boots that this disk knows of, and the peers that have seen nothing beyond them.
#[derive(Debug, Default)]
pub(crate) struct RollbackFence {
    /// The count of this boot, and the newest commit at its start.
    boot: u32,
    commit_at_boot: CommitNo,
    marks: Vec<BootMark>,
    answered: BTreeSet<Incarnation>,
    probe_at: Time,
    /// When a majority had answered.
    majority_at: Option<Time>,
    newcomer: Option<newcomer::Newcomer>,
}

impl RollbackFence {
    /// Notes in the open batch that `boot` begins at `commit`.
    pub(crate) fn open(
        store: &mut dyn Store,
        boot: u32,
        nonce: u64,
        commit: CommitNo,
    ) -> Result<RollbackFence, StoreError> {
        let damaged = |_| StoreError("damaged marks of earlier boots".to_owned());
        let mut marks = store.get(Space::Meta, BOOTS)?.map_or(Ok(Vec::new()), read_marks).map_err(damaged)?;
        if let Some(last) = marks.last_mut() {
            last.end = commit;
        }
        marks.push(BootMark { boot, nonce, end: CommitNo(0) });
        marks.drain(..marks.len().saturating_sub(BOOTS_KEPT));
        store.put(Space::Meta, Bytes::from_static(BOOTS), write_marks(&marks));
        let newcomer = newcomer::Newcomer::open(store)?;
        Ok(RollbackFence { boot, commit_at_boot: commit, marks, newcomer, ..RollbackFence::default() })
    }

    /// Why an earlier boot has halted this incarnation, if one has.
    pub(crate) fn why_halted(store: &dyn Store) -> Result<Option<String>, StoreError> {
        Ok(store.get(Space::Meta, HALTED)?.map(|why| String::from_utf8_lossy(&why).into_owned()))
    }

    /// At regular intervals asks the members that have not answered yet, and probes the peers that
    /// may not hear us.
    ///
    /// Members are asked until all have answered, even after a majority has. Any of them may be the
    /// one that has seen more.
    pub(crate) fn tick(&mut self, shared: &mut Shared) {
        if shared.now() < self.probe_at {
            return;
        }
        self.probe_at = shared.now().plus(shared.settings.probe_interval_ms);
        for peer in shared.peers.to_probe(&self.answered) {
            self.ask(shared, peer);
        }
        self.ask_for_memories(shared);
        self.pass_by_majority(shared);
    }

    pub(crate) fn ask(&self, shared: &mut Shared, peer: Incarnation) {
        let boots = self.marks.clone();
        shared.outbox.send(Release::Now, peer, Message::FenceAsk { boots });
    }

    pub(crate) fn on_ask(
        &self,
        shared: &mut Shared,
        from: Incarnation,
        boot: u32,
        synced: CommitNo,
        boots: &[BootMark],
    ) {
        let last = boots.last().copied().filter(|last| last.boot == boot && boots.len() <= BOOTS_KEPT);
        let Some(last) = last else {
            shared.outbox.observe(Event::MalformedMessage(from));
            return;
        };
        // The answer goes to the process at the member's address, which must not be judged by the marks of a copy.
        let is_dialled = shared.peers.is_linked_to(from, Process { boot, nonce: last.nonce });
        let seen = shared.peers.seen(from).filter(|_| is_dialled || planted(Bug::CopyFenced));
        let Some(seen) = seen else { return };
        let is_behind = has_lost(boots, seen);
        if !is_behind && !self.may_vouch_for(shared, from) {
            return;
        }
        if !is_behind && seen.boot < boot {
            shared.peers.see(from, Seen { boot, nonce: last.nonce, commit: synced });
        }
        let answer = Message::FenceAnswer {
            asked_boot: boot,
            asked_nonce: Some(last.nonce),
            is_behind,
            seen_boot: seen.boot,
            seen_commit: seen.commit,
        };
        shared.outbox.send(Release::Now, from, answer);
    }

    pub(crate) fn on_answer(
        &mut self,
        store: &mut dyn Store,
        shared: &mut Shared,
        from: Incarnation,
        (asked_boot, asked_nonce): (u32, Option<u64>),
        is_behind: bool,
        seen: (u32, CommitNo),
    ) {
        let boot = self.boot;
        if asked_boot != boot || shared.peers.seen(from).is_none() {
            return;
        }
        // A disk that was set back counts a lost boot again, and a late answer to that one says nothing of it.
        let is_for_this_boot = asked_nonce.is_none() || asked_nonce == self.marks.last().map(|mark| mark.nonce);
        if is_behind {
            let why = format!(
                "this disk was rolled back: {from} has seen this incarnation at boot {}, commit {}, which the disk does not \
                 know. It began boot {boot} at commit {}. If this is a copy and its original is intact, start that \
                 instead. Otherwise use no copy of this disk. This node is then lost to its cluster; \
                 keep the others running. Start it with --start-anew, and run `driftkv layout replace` for it",
                seen.0, seen.1.0, self.commit_at_boot.0
            );
            halt(store, shared, why);
        } else if is_for_this_boot || planted(Bug::LostBootVouchedFor) {
            self.answered.insert(from);
            self.pass_by_majority(shared);
        }
    }

    fn pass_by_majority(&mut self, shared: &mut Shared) {
        let Some(layout) = &shared.layout else { return };
        let members = layout.members.len();
        let answers = 1 + self.answered.iter().filter(|n| layout.member(**n).is_some()).count();
        if shared.has_passed_fence || answers <= members / 2 {
            return;
        }
        let now = shared.now();
        let are_late = now >= self.majority_at.get_or_insert(now).plus(shared.settings.replica_timeout_ms);
        let is_awaited = |node: &Incarnation| shared.peers.is_linked(*node) && !self.answered.contains(node);
        if are_late || !shared.other_members().iter().any(is_awaited) {
            shared.has_passed_fence = true;
            shared.outbox.observe(Event::FencePassed);
        }
    }
}

/// Stops this incarnation for good. The reason is written to disk, because a restart must not
/// get ahead of what the peers remember. Nothing that waits for a sync leaves any more.
pub(crate) fn halt(store: &mut dyn Store, shared: &mut Shared, why: String) {
    store.put(Space::Meta, Bytes::from_static(HALTED), Bytes::from(why.clone().into_bytes()));
    shared.outbox.push(Release::AfterSync, Effect::Halt(why.clone()));
    shared.halted = Some(why);
}

/// Forgets that the fence has halted the incarnation of which this disk is a copy.
pub(crate) fn forget_halt(store: &mut dyn Store, shared: &mut Shared) {
    store.delete(Space::Meta, Bytes::from_static(HALTED));
    shared.halted = None;
}

/// Whether a disk with these marks has lost something that was `seen`.
fn has_lost(marks: &[BootMark], seen: Seen) -> bool {
    let (Some(first), Some(last)) = (marks.first(), marks.last()) else { return true };
    match marks.iter().find(|mark| mark.boot == seen.boot) {
        Some(mark) => mark.nonce != seen.nonce || (seen.boot < last.boot && seen.commit > mark.end),
        None => seen.boot > first.boot || (seen.boot > 0 && seen.commit > first.end),
    }
}

fn write_marks(marks: &[BootMark]) -> Bytes {
    let mut out = BytesMut::with_capacity(5 + marks.len() * 20);
    out.put_u8(VERSION);
    out.put_u32(marks.len() as u32);
    for mark in marks {
        out.put_u32(mark.boot);
        out.put_u64(mark.nonce);
        out.put_u64(mark.end.0);
    }
    out.freeze()
}

fn read_marks(bytes: Bytes) -> Result<Vec<BootMark>, Malformed> {
    let mut r = Reader::new(bytes);
    if r.u8()? != VERSION {
        return Err(Malformed("unknown version of boot marks"));
    }
    let count = r.count(20)?;
    let mark = |r: &mut Reader| Ok(BootMark { boot: r.u32()?, nonce: r.u64()?, end: CommitNo(r.u64()?) });
    let marks = (0..count).map(|_| mark(&mut r)).collect::<Result<_, _>>()?;
    r.end()?;
    Ok(marks)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::data::store::MemStore;

    fn mark(boot: u32, nonce: u64, end: u64) -> BootMark {
        BootMark { boot, nonce, end: CommitNo(end) }
    }

    fn seen(boot: u32, nonce: u64, commit: u64) -> Seen {
        Seen { boot, nonce, commit: CommitNo(commit) }
    }

    #[test]
    fn what_was_seen_is_compared_with_the_boot_it_was_seen_in() {
        let marks = [mark(3, 30, 100), mark(4, 40, 200), mark(5, 50, 0)];
        for known in [seen(0, 0, 0), seen(2, 9, 100), seen(3, 30, 100), seen(4, 40, 200), seen(5, 50, 999)] {
            assert!(!has_lost(&marks, known), "{known:?}");
        }
        for lost in [seen(2, 9, 101), seen(3, 30, 101), seen(4, 41, 1), seen(5, 51, 1), seen(6, 60, 1)] {
            assert!(has_lost(&marks, lost), "{lost:?}");
        }
        assert!(has_lost(&[], seen(1, 1, 1)));
    }

    #[test]
    fn a_boot_closes_the_mark_of_the_one_before_and_old_marks_are_dropped() {
        let mut store = MemStore::default();
        for boot in 1..=20 {
            RollbackFence::open(&mut store, boot, u64::from(boot) * 10, CommitNo(u64::from(boot) * 100)).unwrap();
        }
        let fence = RollbackFence::open(&mut store, 21, 210, CommitNo(2100)).unwrap();
        assert_eq!(fence.marks.len(), BOOTS_KEPT);
        let (first, last) = (fence.marks.first().copied(), fence.marks.last().copied());
        assert_eq!((first, last), (Some(mark(6, 60, 700)), Some(mark(21, 210, 0))));
    }
}
