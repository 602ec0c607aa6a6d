//! The members of layout version k choose version k+1 by single-decree Paxos (Lamport, Paxos Made
//! Simple, 2001). So the layouts form a chain, and the acceptors always are the members of its newest
//! link. See `docs/design.md`, Changing the layout.
//!
//! - A proposer asks all members to promise a ballot. Once a majority has, it asks them to accept a
//!   layout under it. That must be the newest one that any of them has accepted before, if there is
//!   any. What a majority has accepted is chosen, even if the proposer dies before it learns that.
//! - The next proposer therefore finishes what a dead one has begun.
//!
//! Invariants: a version has one chosen layout. A ballot is used once, and for one layout.
//! Not here: when an answer may leave (`change`). A promise that a crash could undo would let two
//! layouts win.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::codec::{Malformed, Reader};
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};

#[cfg(test)]
mod model;

const RECORD_VERSION: u8 = 1;

/// The number of an attempt. A greater one wins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ballot {
    /// Higher than any that the proposer has used or heard of in this boot.
    pub round: u64,
    /// The random number of the proposer's boot. A disk that was restored repeats the rounds of a boot,
    /// but not its number.
    pub nonce: u64,
    /// The proposer.
    pub proposer: Incarnation,
}

/// A layout that was accepted, and under which ballot.
pub type Vote = (Ballot, Bytes);

/// What one member has promised and accepted for the version after its layout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Acceptor {
    promised: Ballot,
    accepted: Option<Vote>,
}

impl Acceptor {
    /// Promises to accept nothing below `ballot`, and returns what was accepted so far.
    /// Errors: the ballot that was promised to somebody else.
    pub fn prepare(&mut self, ballot: Ballot) -> Result<Option<Vote>, Ballot> {
        if ballot <= self.promised {
            return Err(self.promised);
        }
        if !planted(Bug::PromiseForgotten) {
            self.promised = ballot;
        }
        Ok(self.accepted.clone())
    }

    /// Accepts `layout` under `ballot`.
    /// Errors: the higher ballot that was promised to somebody else.
    pub fn accept(&mut self, ballot: Ballot, layout: Bytes) -> Result<(), Ballot> {
        if ballot < self.promised {
            return Err(self.promised);
        }
        self.promised = ballot;
        self.accepted = Some((ballot, layout));
        Ok(())
    }

    /// Whether it has accepted any layout.
    pub fn has_accepted(&self) -> bool {
        self.accepted.is_some()
    }

    /// The highest ballot that was promised.
    pub fn promised(&self) -> Ballot {
        self.promised
    }

    /// The record on disk. `version` is the one that is being chosen.
    pub(crate) fn encode(&self, version: u64) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u8(RECORD_VERSION);
        out.put_u64(version);
        put_ballot(&mut out, self.promised);
        out.put_u8(u8::from(self.accepted.is_some()));
        if let Some((ballot, layout)) = &self.accepted {
            put_ballot(&mut out, *ballot);
            out.put_slice(layout);
        }
        out.freeze()
    }

    /// Reads a record back, with the version that was being chosen.
    pub fn decode(bytes: Bytes) -> Result<(u64, Acceptor), Malformed> {
        let mut r = Reader::new(bytes);
        if r.u8()? != RECORD_VERSION {
            return Err(Malformed("unknown version of a record of the chain"));
        }
        let (version, promised) = (r.u64()?, read_ballot(&mut r)?);
        let accepted = if r.u8()? == 1 { Some((read_ballot(&mut r)?, r.rest())) } else { None };
        r.end()?;
        Ok((version, Acceptor { promised, accepted }))
    }
}

fn put_ballot(out: &mut BytesMut, ballot: Ballot) {
    out.put_u64(ballot.round);
    out.put_u64(ballot.nonce);
    out.put_u64(ballot.proposer.0);
}

fn read_ballot(r: &mut Reader) -> Result<Ballot, Malformed> {
    Ok(Ballot { round: r.u64()?, nonce: r.u64()?, proposer: Incarnation(r.u64()?) })
}

/// One attempt to have a layout chosen.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Proposer {
    ballot: Ballot,
    proposal: Bytes,
    voters: BTreeSet<Incarnation>,
    phase: Phase,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Phase {
    /// Who has promised, and what each had accepted before.
    Preparing(BTreeMap<Incarnation, Option<Vote>>),
    /// Who has accepted this layout.
    Accepting(Bytes, BTreeSet<Incarnation>),
}

impl Proposer {
    /// An attempt to have `proposal` chosen by `voters`, the members of the newest layout.
    pub fn new(ballot: Ballot, proposal: Bytes, voters: BTreeSet<Incarnation>) -> Proposer {
        Proposer { ballot, proposal, voters, phase: Phase::Preparing(BTreeMap::new()) }
    }

    /// The ballot of this attempt.
    pub fn ballot(&self) -> Ballot {
        self.ballot
    }

    fn is_majority(&self, count: usize) -> bool {
        count > self.voters.len() / 2
    }

    /// Takes the promise of `from`. Once a majority has promised, returns the layout that all voters
    /// must now be asked to accept.
    pub fn promised(&mut self, from: Incarnation, ballot: Ballot, accepted: Option<Vote>) -> Option<Bytes> {
        let Phase::Preparing(promises) = &mut self.phase else { return None };
        if ballot != self.ballot || !self.voters.contains(&from) {
            return None;
        }
        promises.insert(from, accepted);
        let newest = promises.values().flatten().max_by_key(|(ballot, _)| *ballot);
        let newest = newest.filter(|_| !planted(Bug::AcceptedLayoutIgnored));
        let layout = newest.map_or_else(|| self.proposal.clone(), |(_, layout)| layout.clone());
        let count = promises.len();
        self.is_majority(count).then(|| {
            self.phase = Phase::Accepting(layout.clone(), BTreeSet::new());
            layout
        })
    }

    /// Takes the vote of `from`. Returns the layout if it is chosen with that.
    pub fn accepted(&mut self, from: Incarnation, ballot: Ballot) -> Option<Bytes> {
        let Phase::Accepting(layout, votes) = &mut self.phase else { return None };
        if ballot != self.ballot || !self.voters.contains(&from) {
            return None;
        }
        let is_again = !votes.insert(from) && planted(Bug::AnswersCountedTwice);
        let (layout, count) = (layout.clone(), votes.len() + usize::from(is_again));
        self.is_majority(count).then_some(layout)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn ballot(round: u64, proposer: u64) -> Ballot {
        Ballot { round, nonce: 7, proposer: Incarnation(proposer) }
    }

    #[test]
    fn a_record_is_read_back() {
        let mut acceptor = Acceptor::default();
        assert_eq!(Acceptor::decode(acceptor.encode(2)), Ok((2, acceptor.clone())));
        acceptor.accept(ballot(3, 1), Bytes::from_static(b"layout")).unwrap();
        assert_eq!(Acceptor::decode(acceptor.encode(9)), Ok((9, acceptor)));
        assert!(Acceptor::decode(Bytes::from_static(&[RECORD_VERSION + 1])).is_err());
    }

    #[test]
    fn who_comes_later_finishes_what_was_accepted() {
        let voters: BTreeSet<Incarnation> = (1..=3).map(Incarnation).collect();
        let mut acceptors = vec![Acceptor::default(); 3];
        acceptors.first_mut().unwrap().accept(ballot(1, 1), Bytes::from_static(b"first")).unwrap();
        let mut second = Proposer::new(ballot(2, 2), Bytes::from_static(b"second"), voters);
        let promise = acceptors.first_mut().unwrap().prepare(second.ballot()).unwrap();
        assert_eq!(second.promised(Incarnation(1), second.ballot(), promise), None);
        assert_eq!(second.promised(Incarnation(9), second.ballot(), None), None, "no voter");
        let asked = second.promised(Incarnation(2), second.ballot(), None).unwrap();
        assert_eq!(asked, "first");
        assert_eq!(second.accepted(Incarnation(1), ballot(2, 2)), None);
        assert_eq!(second.accepted(Incarnation(1), ballot(2, 2)), None, "it counts once");
        assert_eq!(second.accepted(Incarnation(3), ballot(2, 2)), Some(asked));
    }
}
