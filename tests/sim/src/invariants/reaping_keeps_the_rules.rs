//! The rules of reaping whose breach revives a value only together with several other accidents.
//! - A member grants once for a mark: after the mark is on its disk, and before any stamp shows it.
//! - It grants only under the layout of the mark, for rows that stand still, and what has expired by its clock.
//! - Its stamps never fall below a mark for which it has granted.
//! - A reader drops only what all members have granted, and no value that lives.
//!
//! Source: docs/design.md, Reaping.

use std::collections::BTreeMap;

use driftkv_core::causality::State;
use driftkv_core::id::Key;
use driftkv_core::layout::Slot;
use driftkv_core::message::{Candidate, Envelope, Mark, Message, Reap};
use driftkv_core::store::Space;

use crate::facts::Facts;
use crate::world::disk::{MARK, Write, read_mark};
use crate::world::{MACHINES_MAX, PARTITIONS, index};

/// What the members were asked, and what they said.
#[derive(Debug, Default)]
pub struct Grants {
    asked: BTreeMap<Mark, Vec<Candidate>>,
    answers: BTreeMap<(Mark, usize), Vec<bool>>,
    /// The highest marks that each node has on disk, has stamped, and has granted for.
    on_disk: [Mark; MACHINES_MAX],
    stamped: [Mark; MACHINES_MAX],
    granted: [Mark; MACHINES_MAX],
}

impl Grants {
    /// These writes are durable.
    pub fn synced(&mut self, node: usize, writes: &[Write]) {
        let marks = writes.iter().filter(|write| write.space == Space::Meta && write.key == MARK);
        for mark in marks.filter_map(|write| read_mark(write.new.as_ref()?)) {
            self.on_disk[node] = mark;
        }
    }

    /// Records a message. Returns what is wrong with it, if anything.
    pub fn sends(&mut self, from: usize, envelope: &Envelope, facts: &Facts) -> Option<String> {
        let what = match &envelope.message {
            Message::Reap(Reap::Ask { mark, keys }) => {
                self.asked.entry(*mark).or_insert_with(|| keys.clone());
                self.answer(from, *mark, &vec![true; keys.len()], envelope, facts)?
            }
            Message::Reap(Reap::Free { mark, granted }) => self.answer(from, *mark, granted, envelope, facts)?,
            message if !message.is_stamped() => return None,
            _ if envelope.stamp > self.on_disk[from] => "stamps a mark that is not synced",
            _ if envelope.stamp < self.granted[from] => "has forgotten its mark",
            _ => {
                self.stamped[from] = envelope.stamp;
                return None;
            }
        };
        Some(format!("n{from} {what}"))
    }

    fn answer(
        &mut self,
        node: usize,
        mark: Mark,
        granted: &[bool],
        envelope: &Envelope,
        facts: &Facts,
    ) -> Option<&'static str> {
        if let Some(before) = self.answers.get(&(mark, node)) {
            return (before != granted && granted.contains(&true)).then_some("changes its answer");
        }
        self.answers.insert((mark, node), granted.to_vec());
        let keys = || self.asked[&mark].iter().zip(granted).filter(|(_, is_granted)| **is_granted).map(|(key, _)| key);
        keys().next()?;
        self.granted[node] = mark;
        let moves = |key: &Key| {
            facts.layouts[&mark.version]
                .row(key.partition(PARTITIONS))
                .iter()
                .any(|slot| !matches!(slot, Slot::Held(_)))
        };
        let (asked, own) = (&facts.layouts[&mark.version], facts.layouts.get(&envelope.layout_version));
        // A layout that only records a level ends no round.
        let has_only_a_level = own.is_some_and(|own| own.version == asked.version + 1 && own.level > asked.level);
        let rules = [
            (self.on_disk[node] < mark, "grants before its mark is synced"),
            (self.stamped[node] >= mark, "grants after it has sent a state with the new stamp"),
            (envelope.layout_version != mark.version && !has_only_a_level, "grants for another version of the layout"),
            (keys().any(|candidate| moves(&candidate.key)), "grants a key whose partition moves"),
            (keys().any(|candidate| candidate.expires_ms > facts.clocks[node].0), "grants what has not expired"),
        ];
        rules.into_iter().find(|(is_broken, _)| *is_broken).map(|(_, what)| what)
    }

    /// What is wrong if `node` drops this part of the state `old`, if anything.
    pub fn reaped(&self, node: usize, key: &Key, old: &State, dropped: &State, facts: &Facts) -> Option<String> {
        // The only member of a cluster sends no question.
        let is_alone = facts.layout_of(node).is_some_and(|layout| layout.members.len() == 1);
        if is_alone && (key.has_items() || dropped.live_count(facts.clocks[node].0) == 0) {
            return None;
        }
        let hash = old.hash();
        let allows = |(mark, keys): (&Mark, &Vec<Candidate>)| {
            let Some(at) = keys.iter().position(|candidate| candidate.hash == hash && candidate.key == *key) else {
                return false;
            };
            let has_granted = |member| {
                self.answers.get(&(*mark, index(member))).is_some_and(|granted| granted.get(at) == Some(&true))
            };
            // Under a leader, beaten values go too. The histories of its clients show whether that is right.
            // The oracles for maps and Redis keys know which of their items live.
            let is_dead =
                facts.layout.leader.is_some() || key.has_items() || dropped.live_count(keys[at].expires_ms) == 0;
            is_dead && facts.layouts[&mark.version].members.iter().all(|member| has_granted(member.incarnation))
        };
        (!self.asked.iter().rev().any(allows))
            .then(|| format!("n{node} drops more of {:?} than all have granted", key.key()))
    }
}
