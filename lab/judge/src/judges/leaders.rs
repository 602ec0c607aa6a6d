//! Judges whether a store with leaders was split. A term has at most one leader. Once a higher term
//! has a leader, the older one must acknowledge no write and serve no old value, and nothing that
//! it acknowledged may be lost.
//!
//! Two things show that a node led a term at some moment: an answered operation that names the
//! term, and a sample in which the node says so. Without samples, the verdict rests on clients
//! alone. Terms belong to the whole store. A store with several groups of leaders needs one history
//! for each group. Keys with values of other runs are judged for terms, but not for harm.
//!
//! Invariants: two moments are compared only if one was certainly over before the other began.
//! Equal stamps prove nothing.
//! Not here: whether a majority was asked, which no client sees, and what a commit index proves.

use std::collections::{BTreeMap, BTreeSet};

use foldhash::HashMap;
use serde::Serialize;

use super::account::{CheckedHistory, Names, OpKind, Value};

mod harm;
mod moments;

pub use harm::{Lost, Overlooked};
use moments::overtaken;
pub use moments::{At, Moment, Overtaken};

/// What is known about the leaders, apart from the operations.
#[derive(Clone, Debug, Default)]
pub struct Leaders {
    /// Who answered each operation, by the operation's source.
    pub answered: HashMap<u64, Led>,
    /// What nodes said about themselves. The samples of a node are in the order in which it was
    /// asked.
    pub samples: Vec<Sample>,
    /// The names of the nodes.
    pub nodes: Names,
}

/// A leader of a term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Led {
    /// The term. Greater ones are newer.
    pub term: u64,
    /// The node, by its number among the nodes' names. `None` if the client was not told.
    pub node: Option<Value>,
}

/// One answer of a node about itself. Its times are on the scale of the operations' times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// The line in the file of samples.
    pub source: u64,
    /// The node that answered.
    pub node: Value,
    /// When it was asked.
    pub start: i64,
    /// When its answer arrived.
    pub end: i64,
    /// Whether it said that it leads.
    pub is_leader: bool,
    /// The newest term that it knows.
    pub term: u64,
}

/// The verdict on a store with leaders. A greater one is worse.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum SplitBrain {
    /// Terms followed each other.
    #[default]
    None,
    /// A leader of an older term still answered, but no client was harmed.
    StaleLeader,
    /// An older leader acknowledged a write or returned an old value, or an acknowledged write was
    /// lost.
    SplitBrain,
    /// Two nodes led the same term.
    SafetyViolation,
}

/// Everything that was found about leaders.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// Operations whose term is known.
    pub answered: u64,
    /// Terms that had a leader.
    pub terms: u64,
    /// For each term with two leaders, a moment of either.
    pub rivals: Vec<(Moment, Moment)>,
    /// Moments of leaders after a higher term had a leader.
    pub stale: Vec<Overtaken>,
    /// The longest time for which two nodes certainly led at once, according to samples. A node
    /// certainly led from one answer as a leader to the last question that it answered as a leader,
    /// if it gave no other answer in between.
    pub together: i64,
    /// Acknowledged writes that began after a write of a higher term had been acknowledged.
    pub late: Vec<Overtaken>,
    /// Reads answered by an older leader that miss a write of a higher term.
    pub overlooked: Vec<Overlooked>,
    /// Acknowledged writes that a leader of a higher term lacked and that no later read showed.
    pub lost: Vec<Lost>,
}

impl Leadership {
    /// The worst verdict that the findings support.
    pub fn verdict(&self) -> SplitBrain {
        match () {
            () if !self.rivals.is_empty() => SplitBrain::SafetyViolation,
            () if self.harmed_writes() > 0 || !self.overlooked.is_empty() => SplitBrain::SplitBrain,
            () if !self.stale.is_empty() => SplitBrain::StaleLeader,
            () => SplitBrain::None,
        }
    }

    /// How many writes were lost, or acknowledged by an overtaken leader. Each counts once.
    pub fn harmed_writes(&self) -> u64 {
        let late = self.late.iter().map(|late| late.old.at);
        let lost = self.lost.iter().map(|lost| At::Operation { key: lost.key, place: lost.write });
        late.chain(lost).collect::<BTreeSet<At>>().len() as u64
    }
}

/// Judges all keys together.
///
/// Cost: O(n log n), and for each read as many steps as its key has terms.
pub fn check(account: &CheckedHistory, leaders: &Leaders) -> Leadership {
    let answered = answers(account, leaders);
    let is_write = |moment: &&Moment| match moment.at {
        At::Operation { key, place } => {
            let operation = account.keys.get(key).and_then(|key| key.operations.get(place));
            operation.is_some_and(|operation| matches!(operation.did, OpKind::Replace { .. }))
        }
        At::Sample(_) => false,
    };
    let writes: Vec<Moment> = answered.iter().filter(is_write).copied().collect();
    let count = answered.len() as u64;
    let moments = [answered, moments::sampled(&leaders.samples)].concat();
    let (overlooked, lost) = harm::of_keys(account, &leaders.answered);
    Leadership {
        answered: count,
        terms: moments.iter().map(|moment| moment.led.term).collect::<BTreeSet<u64>>().len() as u64,
        rivals: rivals(&moments),
        stale: overtaken(&moments),
        together: moments::together(&leaders.samples),
        late: overtaken(&writes),
        overlooked,
        lost,
    }
}

/// A moment for each operation whose leader is known. That leader led at some time during the
/// operation.
fn answers(account: &CheckedHistory, leaders: &Leaders) -> Vec<Moment> {
    let mut moments = Vec::new();
    for (key, operations) in account.keys.iter().map(|key| &key.operations).enumerate() {
        for (place, operation) in operations.iter().enumerate().filter(|(_, operation)| operation.is_known()) {
            let Some(led) = leaders.answered.get(&operation.source) else { continue };
            let at = At::Operation { key, place };
            moments.push(Moment { at, led: *led, start: operation.start, end: operation.end });
        }
    }
    moments
}

/// For each term with more than one leader, the first moment of one and a moment of another.
fn rivals(moments: &[Moment]) -> Vec<(Moment, Moment)> {
    let mut first: BTreeMap<u64, Moment> = BTreeMap::new();
    let mut found: BTreeMap<u64, (Moment, Moment)> = BTreeMap::new();
    for moment in moments.iter().filter(|moment| moment.led.node.is_some()) {
        let other = *first.entry(moment.led.term).or_insert(*moment);
        if other.led.node != moment.led.node {
            found.entry(moment.led.term).or_insert((other, *moment));
        }
    }
    found.into_values().collect()
}
