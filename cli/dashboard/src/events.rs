//! Says in words what has changed from one picture to the next.
//!
//! A picture becomes a set of conditions, and an event reports that one has begun or ended.
//! Invariant: a condition that cannot be observed any more does not end. Silence is no good news.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use driftkv_admin::health::{self, Finding, is_settled};
use driftkv_admin::regions::State;
use driftkv_proto::v1::Mode;

use crate::api::{Event, Level};
use crate::differences::Differences;
use crate::phrases::list;
use crate::picture::{ClusterView, NO_ANSWER, WatchedNode};
use crate::{plans, regions};

const EVENTS_MAX: usize = 200;
/// On slow links, hints and differences come and go all the time. Such a change is reported once it has lasted this
/// long.
const STEADY_MS: u64 = 2_500;

#[derive(Debug, Default)]
pub struct Events {
    pub list: VecDeque<Event>,
    /// What held in the last picture. `None`: there was none with a layout.
    holding: Option<BTreeSet<Condition>>,
    /// The changes that have not lasted long enough yet, and when each was first seen.
    unsteady: BTreeMap<Condition, u64>,
}

/// Something that holds for a while, and the name of the node or region that it is about, if there is one.
type Condition = (What, String);

/// Causes come before their effects, because the events of one second are reported in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum What {
    /// A fault plan, by its description. The name is its id.
    Plan(String),
    Member,
    Silent,
    /// A process, by its boot.
    Process(u64),
    /// Any state but `serving` and silence.
    State(String),
    CutOff,
    /// A link to this other node.
    Broken(String),
    Leaderless,
    /// A leader, by its term.
    Leads(u64),
    Full,
    /// Another region that is declared.
    Region,
    /// The state of the link to another region. The next one ends it, so its end is not reported.
    Link(State),
    Moving,
    Hints,
    Differing,
}

impl Events {
    pub fn note(&mut self, picture: &ClusterView, differences: &Differences) {
        let mut now = conditions(picture, differences);
        let before = self.holding.take().unwrap_or_else(|| {
            // These were there before anybody watched.
            let is_usual = |(what, _): &&Condition| {
                matches!(what, What::Member | What::Process(_) | What::Leads(_) | What::Region)
            };
            now.iter().filter(is_usual).cloned().collect()
        });
        now.extend(before.iter().filter(|it| !is_observed(it, picture, differences)).cloned());
        self.hold_back(&before, &mut now, picture.now_ms);
        let mut changes: BTreeMap<_, Vec<&str>> = BTreeMap::new();
        for condition @ (what, name) in now.symmetric_difference(&before) {
            let ran = |(other, of): &Condition| matches!(other, What::Process(_)) && of == name;
            let has_begun = now.contains(condition);
            let is_change = match what {
                What::Process(_) => before.iter().any(ran),
                What::Member | What::Plan(_) | What::Hints | What::Region => true,
                // That a region is current is no news to someone who has seen it in no other state.
                What::Link(State::Current) => before.iter().any(|it| matches!(it.0, What::Link(_)) && it.1 == *name),
                What::Link(_) => true,
                // A cut is noticed link by link, and its end is reported as a whole.
                What::Broken(other)
                    if [name, other].iter().any(|it| before.contains(&(What::CutOff, (*it).clone()))) =>
                {
                    false
                }
                // The troubles of a node that has left do not end well, they just end.
                _ => name.is_empty() || now.contains(&(What::Member, name.clone())),
            };
            // The nodes that restart together share one event, whatever their boots are.
            let what = if matches!(what, What::Process(_)) { &What::Process(0) } else { what };
            // Each region has events of its own.
            let apart = matches!(what, What::Region | What::Link(_)).then_some(name);
            changes.entry((what, has_begun, apart)).or_default().extend(is_change.then_some(name.as_str()));
        }
        for ((what, has_begun, _), names) in changes.into_iter().filter(|(_, names)| !names.is_empty()) {
            let reported = if has_begun { Some(beginning(what, &list(&names))) } else { end(what, &list(&names)) };
            reported.into_iter().for_each(|(level, text)| self.add(picture.now_ms, level, text));
        }
        self.holding = picture.layout.as_ref().map(|_| now);
    }

    /// Forgets what held, because nobody will see it end.
    pub fn rest(&mut self) {
        (self.holding, self.unsteady) = (None, BTreeMap::new());
    }

    pub fn add(&mut self, at_ms: u64, level: Level, text: String) {
        let id = self.list.back().map_or(1, |last| last.id + 1);
        self.list.push_back(Event { id, at_ms, level, text });
        if self.list.len() > EVENTS_MAX {
            self.list.pop_front();
        }
    }

    /// Takes the changes out of `now` that may be over in a moment. A difference has lasted already when it begins.
    fn hold_back(&mut self, before: &BTreeSet<Condition>, now: &mut BTreeSet<Condition>, now_ms: u64) {
        let is_fickle = |it: &&Condition| it.0 == What::Hints || (it.0 == What::Differing && before.contains(it));
        let since = |it: &Condition| (it.clone(), self.unsteady.get(it).copied().unwrap_or(now_ms));
        let changes = now.symmetric_difference(before).filter(is_fickle).map(since);
        self.unsteady = changes.filter(|(_, since_ms)| now_ms < since_ms + STEADY_MS).collect();
        for condition in self.unsteady.keys() {
            if !now.remove(condition) {
                now.insert(condition.clone());
            }
        }
    }
}

fn conditions(picture: &ClusterView, differences: &Differences) -> BTreeSet<Condition> {
    let mut all = BTreeSet::new();
    let Some(layout) = &picture.layout else { return all };
    let mut add = |holds: bool, what: What, name: &str| all.extend(holds.then(|| (what, name.to_owned())));
    for plan in &picture.plans {
        add(true, What::Plan(plans::describe(&plan.experiment, &picture.member_names())), &plan.id);
    }
    for node in picture.members() {
        add(true, What::Member, &node.name);
        add(node.state() == NO_ANSWER, What::Silent, &node.name);
        let has_state = node.answer().is_some() || (node.has_failed() && node.state() != NO_ANSWER);
        add(has_state && !node.serves(), What::State(node.state().to_owned()), &node.name);
        let Some(status) = node.answer() else { continue };
        add(true, What::Process(status.boot), &node.name);
        let is_full = health::findings(status).any(|it| matches!(it, Finding::DiskFull(_) | Finding::IndexFull(_)));
        add(is_full, What::Full, &node.name);
    }
    let (reach, leaders) = (picture.reach(), picture.leaders());
    reach.cut_off.iter().for_each(|name| add(true, What::CutOff, name));
    reach.broken.iter().for_each(|[a, b]| add(true, What::Broken((*a).to_owned()), b));
    leaders.iter().for_each(|(name, term)| add(true, What::Leads(*term), name));
    let is_seen = picture.answers().next().is_some() && !picture.is_awaited();
    add(layout.mode() != Mode::Leaderless && is_seen && leaders.is_empty(), What::Leaderless, "");
    layout.regions.iter().flat_map(|declared| &declared.regions).for_each(|it| add(true, What::Region, &it.name));
    regions::summaries(picture).iter().for_each(|region| add(true, What::Link(region.state), &region.name));
    add(!is_settled(layout), What::Moving, "");
    picture.hints().keys().for_each(|name| add(true, What::Hints, name));
    add(!differences.differing.is_empty(), What::Differing, "");
    all
}

/// Whether the picture could show that a condition has ended.
fn is_observed((what, name): &Condition, picture: &ClusterView, differences: &Differences) -> bool {
    let is = |name: &str, test: fn(&WatchedNode) -> bool| picture.members().filter(|node| node.name == name).all(test);
    match what {
        What::Plan(_) | What::Member | What::Moving | What::Leaderless | What::Region => true,
        What::Link(_) => picture.answers().next().is_some() && !picture.is_awaited(),
        What::Silent | What::Process(_) | What::Full | What::Leads(_) => is(name, |node| node.answer().is_some()),
        What::State(_) => is(name, |node| node.answer().is_some() || node.has_failed()),
        What::CutOff => is(name, WatchedNode::serves) && picture.answers().count() > 1,
        What::Broken(other) => {
            let ends = picture.node(name).zip(picture.node(other));
            ends.is_none_or(|(a, b)| a.serves() && b.serves() && !a.misses(b))
        }
        What::Hints => picture.members().filter(|node| node.answer().is_none()).all(|node| {
            node.last().is_none_or(|status| status.hints.iter().all(|hint| hint.name != *name || hint.hints == 0))
        }),
        What::Differing => differences.is_complete,
    }
}

fn beginning(what: &What, names: &str) -> (Level, String) {
    match what {
        What::Plan(words) => (Level::Warning, format!("A fault began: {words}.")),
        What::Member => (Level::Busy, format!("{names} joined the cluster.")),
        What::Silent => (Level::Warning, format!("{names} did not answer.")),
        What::Process(_) => (Level::Busy, format!("{names} restarted.")),
        What::State(state) => (Level::Busy, format!("{names} went into the state \"{state}\".")),
        What::CutOff => (Level::Warning, format!("{names} lost contact with the others.")),
        What::Broken(other) => (Level::Warning, format!("{other} lost contact with {names}.")),
        What::Leaderless => (Level::Critical, "The cluster lost its leader.".to_owned()),
        What::Leads(term) => (Level::Ok, format!("{names} took the lead, in term {term}.")),
        What::Full => (Level::Critical, format!("{names} ran out of room for writes.")),
        What::Region => (Level::Busy, format!("{names} was declared as another region.")),
        What::Link(state) => (regions::level(*state), regions::event(*state, names)),
        What::Moving => (Level::Busy, "Partitions began to move.".to_owned()),
        What::Hints if names.is_empty() => (Level::Busy, "Hints for a former member began to wait.".to_owned()),
        What::Hints => (Level::Busy, format!("Hints for {names} began to wait.")),
        What::Differing => (Level::Busy, "Replicas began to differ.".to_owned()),
    }
}

fn end(what: &What, names: &str) -> Option<(Level, String)> {
    let text = match what {
        What::Plan(words) => format!("A fault ended: {words}."),
        What::Member => format!("{names} left the cluster."),
        What::Silent => format!("{names} answered again."),
        What::State(state) => format!("{names} left the state \"{state}\"."),
        What::CutOff => format!("{names} regained contact with the others."),
        What::Broken(other) => format!("{other} regained contact with {names}."),
        What::Full => format!("{names} had room for writes again."),
        What::Region => format!("{names} was no longer declared as another region."),
        What::Moving => "All partitions were in place.".to_owned(),
        What::Hints if names.is_empty() => "The hints for a former member were gone.".to_owned(),
        What::Hints => format!("The hints for {names} were handed over."),
        What::Differing => "Replicas agreed again.".to_owned(),
        What::Process(_) | What::Leaderless | What::Leads(_) | What::Link(_) => return None,
    };
    Some((Level::Ok, text))
}

#[cfg(test)]
mod tests {
    use driftkv_proto::v1::{HintStatus, Mode};

    use super::{Differences, Events, Level};
    use crate::picture::scene::Scene;

    /// The events of the next second.
    fn reported(events: &mut Events, scene: &mut Scene) -> Vec<String> {
        events.list.clear();
        events.note(&scene.next(), &Differences::default());
        events.list.iter().map(|event| event.text.clone()).collect()
    }

    /// The events of the next four seconds.
    fn reported_soon(events: &mut Events, scene: &mut Scene) -> Vec<String> {
        (0..4).flat_map(|_| reported(events, scene)).collect()
    }

    fn watched(nodes: u32) -> (Events, Scene) {
        let (mut events, mut scene) = (Events::default(), Scene::new(nodes, 8));
        assert_eq!(reported(&mut events, &mut scene), [""; 0], "a cluster that is well is no news");
        (events, scene)
    }

    #[test]
    fn a_cut_is_reported_once_with_its_cause_first() {
        let (mut events, mut scene) = watched(5);
        scene.plans = vec!["{for: 9s, faults: [{kind: partition, groups: [[\"*\"], [n0, n1]]}]}"];
        scene.cut(&["n0", "n1"]);
        let words = "a cut that parts n0 and n1 from n2, n3 and n4.";
        let began = [format!("A fault began: {words}"), "n0 and n1 lost contact with the others.".to_owned()];
        assert_eq!(reported(&mut events, &mut scene), began);
        assert_eq!(reported(&mut events, &mut scene), [""; 0]);
        scene.plans.clear();
        scene.cut(&[]);
        let ended = [format!("A fault ended: {words}"), "n0 and n1 regained contact with the others.".to_owned()];
        assert_eq!(reported(&mut events, &mut scene), ended);
    }

    #[test]
    fn a_link_that_became_part_of_a_cut_ends_with_it() {
        let (mut events, mut scene) = watched(5);
        scene.statuses[0].peers[3].is_reachable = false;
        assert_eq!(reported(&mut events, &mut scene), ["n0 lost contact with n4."]);
        scene.cut(&["n0"]);
        assert_eq!(reported(&mut events, &mut scene), ["n0 lost contact with the others."]);
        scene.cut(&[]);
        assert_eq!(reported(&mut events, &mut scene), ["n0 regained contact with the others."]);
    }

    #[test]
    fn hints_that_come_and_go_are_not_reported() {
        let (mut events, mut scene) = watched(3);
        for hints in [1, 1, 0, 1, 0, 1, 1, 0] {
            scene.statuses[0].hints = vec![HintStatus { name: "n1".to_owned(), hints, ..HintStatus::default() }];
            assert_eq!(reported(&mut events, &mut scene), [""; 0]);
        }
    }

    #[test]
    fn silence_ends_no_trouble() {
        let (mut events, mut scene) = watched(5);
        scene.cut(&["n0"]);
        scene.statuses[0].hints = vec![HintStatus { name: "n1".to_owned(), hints: 2, ..HintStatus::default() }];
        assert_eq!(
            reported_soon(&mut events, &mut scene),
            ["n0 lost contact with the others.", "Hints for n1 began to wait."]
        );
        scene.silent = vec![0];
        assert_eq!(reported_soon(&mut events, &mut scene), ["n0 did not answer."]);
        scene.silent.clear();
        scene.statuses[0].boot = 2;
        assert_eq!(reported(&mut events, &mut scene), ["n0 answered again.", "n0 restarted."]);
        scene.statuses[0].hints.clear();
        assert_eq!(reported_soon(&mut events, &mut scene), ["The hints for n1 were handed over."]);
    }

    #[test]
    fn members_and_leaders_come_and_go() {
        let (mut events, _) = watched(3);
        let mut scene = Scene::new(5, 8);
        scene.layout.slots_left = 9;
        assert_eq!(reported(&mut events, &mut scene), ["n3 and n4 joined the cluster.", "Partitions began to move."]);
        scene.lead(Mode::Leader, &[], 1);
        assert_eq!(reported(&mut events, &mut scene), ["The cluster lost its leader."]);
        scene.lead(Mode::Leader, &[2], 7);
        scene.silent = vec![4];
        assert_eq!(reported(&mut events, &mut scene), ["n4 did not answer.", "n2 took the lead, in term 7."]);
        scene.layout.members.pop();
        assert_eq!(reported(&mut events, &mut scene), ["n4 left the cluster."]);
    }

    #[test]
    fn each_change_of_a_link_is_reported_and_silence_changes_none() {
        let (mut events, mut scene) = (Events::default(), Scene::new(3, 8));
        scene.link("us", |_| {});
        assert_eq!(reported(&mut events, &mut scene), [""; 0], "a region that is current is no news");
        scene.link("us", |link| link.is_reachable = false);
        assert_eq!(reported(&mut events, &mut scene), ["The region us stopped answering."]);
        scene.silent = vec![0, 1, 2];
        assert_eq!(reported(&mut events, &mut scene), ["n0, n1 and n2 did not answer."]);
        scene.silent.clear();
        assert_eq!(reported(&mut events, &mut scene), ["n0, n1 and n2 answered again."]);
        scene.link("us", |_| {});
        assert_eq!(reported(&mut events, &mut scene), ["The region us became current."]);
    }

    #[test]
    fn only_the_last_events_are_kept() {
        let mut events = Events::default();
        (0..250).for_each(|at_ms| events.add(at_ms, Level::Ok, String::new()));
        assert_eq!((events.list.len(), events.list[0].id), (200, 51));
    }
}
