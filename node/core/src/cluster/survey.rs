//! Members tell each other what they have learned (`shared/learned`), and compare their wall clocks on the way. A
//! survey goes to a member when its link opens, when there are new facts, and otherwise once an interval.
//!
//! Invariant: a member whose release does not know surveys gets none.

use std::collections::BTreeMap;

use crate::base::feature::Feature;
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::Store;
use crate::base::time::Time;
use crate::shared::Shared;
use crate::shared::clocks::ClockReading;
use crate::shared::effect::{Event, SurveyStatus};
use crate::shared::message::{Message, Survey};
use crate::shared::outbox::Release;

/// The interval is at least the first time, and at least the second for each member.
const INTERVAL_MS: u64 = 5_000;
const MEMBER_MS: u64 = 250;

/// The surveys that this node sends.
#[derive(Debug, Default)]
pub(crate) struct Surveys {
    of: BTreeMap<Incarnation, Surveyed>,
    /// When the first one is due.
    due_at: Time,
}

#[derive(Debug, Default)]
struct Surveyed {
    due_at: Time,
    /// The last question, and when it was sent.
    asked: Option<(u64, Time)>,
    clock_offset_ms: Option<i64>,
}

impl Surveys {
    /// Takes a handshake. Returns whether the link may be used.
    pub(crate) fn on_link_up(&mut self, shared: &mut Shared, peer: Incarnation, level: u32) -> bool {
        shared.learned.hear_member(peer, level);
        self.of.remove(&peer);
        self.due_at = Time(0);
        !shared.is_refused(peer)
    }

    pub(crate) fn tick(&mut self, shared: &mut Shared) {
        if self.wake(shared).is_none_or(|at| shared.now() < at) {
            return;
        }
        let (now, members, facts) = (shared.now(), shared.other_members(), shared.learned.encode_facts());
        let next_at = now.plus(INTERVAL_MS.max(MEMBER_MS * members.len() as u64));
        self.of.retain(|member, _| shared.is_member(*member));
        shared.clocks.retain(|member, _| members.contains(member));
        self.due_at = next_at;
        for member in members {
            // It was linked before this node learned what the data needs.
            if shared.is_refused(member) {
                shared.peers.link_down(member);
            }
            if !shared.peers.is_linked(member) || shared.peer_lacks(member, Feature::Surveys) {
                continue;
            }
            let surveyed = self.of.entry(member).or_default();
            if surveyed.due_at <= now {
                let op = shared.mixed(now.0);
                (surveyed.due_at, surveyed.asked) = (next_at, Some((op, now)));
                let survey = Survey { op, wall_ms: None, facts: facts.clone() };
                shared.outbox.send(Release::Now, member, Message::Survey(survey));
            }
            self.due_at = self.due_at.min(surveyed.due_at);
        }
    }

    /// Asks again soon, because somebody waits for the clocks of the others to go on.
    pub(crate) fn hurry(&mut self, shared: &Shared) {
        let at = shared.now().plus(shared.settings.probe_interval_ms);
        for surveyed in self.of.values_mut().filter(|surveyed| surveyed.asked.is_none()) {
            (surveyed.due_at, self.due_at) = (surveyed.due_at.min(at), self.due_at.min(at));
        }
    }

    pub(crate) fn on_survey(&mut self, shared: &mut Shared, from: Incarnation, Survey { op, wall_ms, facts }: Survey) {
        if !shared.is_member(from) {
            return;
        }
        if !planted(Bug::FactsNotPassedOn) && shared.learn_facts(facts).is_err() {
            return shared.outbox.observe(Event::MalformedMessage(from));
        }
        let Some(wall_ms) = wall_ms else {
            let answer = Survey { op, wall_ms: Some(shared.wall_ms()), facts: shared.learned.encode_facts() };
            return shared.outbox.send(Release::Now, from, Message::Survey(answer));
        };
        if let Some(surveyed) = self.of.get_mut(&from)
            && let Some((_, asked_at)) = surveyed.asked.take_if(|(asked, _)| *asked == op)
        {
            shared.clocks.insert(from, ClockReading { wall_ms, at: shared.now() });
            surveyed.clock_offset_ms = Some(shared.clock_offset_ms(asked_at, wall_ms));
        }
    }

    /// Saves what the batch has learned, before its commit.
    pub(crate) fn end_batch(&mut self, store: &mut dyn Store, shared: &mut Shared) {
        if shared.save_learned(store) {
            self.of.values_mut().for_each(|surveyed| surveyed.due_at = Time(0));
            self.due_at = Time(0);
        }
    }

    pub(crate) fn wake(&self, shared: &Shared) -> Option<Time> {
        shared.not_ready().is_none().then(|| self.due_at.max(shared.now()))
    }

    pub(crate) fn status(&self, shared: &Shared) -> SurveyStatus {
        let members = || shared.layout.iter().flat_map(|layout| &layout.members);
        let reached = members().filter(|member| shared.reaches(member.incarnation));
        let offsets = reached.filter_map(|it| Some((it.name.clone(), self.of.get(&it.incarnation)?.clock_offset_ms?)));
        SurveyStatus {
            level: shared.members_level(),
            level_needed: shared.level_needed(),
            refused: members().filter(|it| shared.is_refused(it.incarnation)).map(|it| it.name.clone()).collect(),
            clock_offsets_ms: offsets.collect(),
        }
    }
}
