//! Turns the trace of a lost write into a figure: a lane for each node, the events on them, and a
//! sentence for each step. The lost write is called A, and the one that is there instead B.
//! Invariant: a sentence says only what its records show. It names no cause.

use driftkv_judge::history::{Op, Record, Status};
use driftkv_load::faults::{FaultRecord, Period};

use super::Scene;
use super::trace::{Shown, Trace, Winner, is_read};
use crate::report::model::{Act, Event, Lane, Story, Subject, Wall};
use crate::report::{Axis, Band, Figure, Kind, Scale};

/// In a larger cluster, only the nodes that take part get a lane.
const LANES_MAX: usize = 9;
/// The most faults that a story tells.
const FAULTS_MAX: usize = 2;
/// The most reads of each write that are drawn besides the steps.
const READS_MAX: usize = 20;

pub(super) fn figure<'a>(trace: &Trace<'a>, scene: &Scene<'a>) -> Figure {
    let periods = periods(trace, scene);
    let cut = periods.iter().copied().find(|period| period.sides.len() > 1);
    let builder = StoryBuilder { trace, scene, nodes: nodes(trace, scene, cut) };
    let mut events: Vec<Event> = periods.iter().flat_map(|period| builder.fault(period)).collect();
    events.push(builder.acknowledged());
    events.extend(builder.seen());
    events.extend(trace.winner.iter().flat_map(|winner| builder.winner(winner)));
    events.extend(trace.gone.map(|read| builder.gone(read)));
    events.sort_by(|one, other| one.at.unwrap_or_default().total_cmp(&other.at.unwrap_or_default()));
    let end = events.last().and_then(|event| event.at).unwrap_or_default();
    events.extend(trace.at_the_end.as_ref().map(|shown| builder.at_the_end(shown)));
    let band = |period: &Period| Band {
        label: period.label(),
        from: seconds(period.from_ns),
        to: period.to_ns.map_or(end, seconds),
        is_verified: period.is_verified,
    };
    let walls = cut.map(|cut| builder.walls(cut, &band(cut))).unwrap_or_default();
    let lane = |node: &&str| {
        let led = scene.evidence.led.iter().find(|lane| lane.name == *node).cloned();
        led.unwrap_or_else(|| Lane { name: (*node).to_owned(), ..Lane::default() })
    };
    let axis = |label: &str| Axis { label: label.to_owned(), scale: Scale::Linear };
    Figure {
        id: "lost-write".to_owned(),
        title: "The story of one lost write".to_owned(),
        says: format!(
            "The picture follows one key ({}), and leaves out most other operations on it. Each mark is on the lane of the node that answered.",
            trace.lost.key.rsplit('/').next().unwrap_or_default()
        ),
        x: axis("time since the run began (s)"),
        y: axis(""),
        bands: periods.iter().map(|period| band(period)).collect(),
        kind: Kind::Story(Story { lanes: builder.nodes.iter().map(lane).collect(), walls, events }),
    }
}

/// The first faults that were active between the lost write and the read that misses it.
fn periods<'s>(trace: &Trace<'_>, scene: &'s Scene<'_>) -> Vec<&'s Period> {
    let (from_ns, to_ns) = (trace.lost.sent_ns.unwrap_or_default(), trace.gone.map_or(u64::MAX, |read| read.recv_ns));
    let overlaps = |period: &&Period| period.from_ns <= to_ns && period.to_ns.is_none_or(|end| end >= from_ns);
    scene.periods.iter().filter(overlaps).take(FAULTS_MAX).collect()
}

/// The nodes that get a lane. Those on one side of `cut` stand together.
fn nodes<'a>(trace: &Trace<'a>, scene: &Scene<'a>, cut: Option<&Period>) -> Vec<&'a str> {
    let won = trace.winner.iter().flat_map(|winner| winner.seen.iter().copied().chain([winner.write]));
    let records = trace.seen.iter().copied().chain([trace.lost]).chain(trace.gone).chain(won);
    let mut involved: Vec<&str> = records.map(|record| scene.answerer(record)).collect();
    involved.extend(scene.evidence.led.iter().filter(|lane| !lane.spans.is_empty()).map(|lane| lane.name.as_str()));
    let mut nodes: Vec<&str> = scene.evidence.nodes.iter().map(|(name, _)| name.as_str()).collect();
    if nodes.len() > LANES_MAX {
        nodes.retain(|node| involved.contains(node));
    }
    for node in involved {
        if !nodes.contains(&node) {
            nodes.push(node);
        }
    }
    nodes.sort_by_key(|node| cut.and_then(|cut| side(cut, node)));
    nodes
}

fn side(cut: &Period, node: &str) -> Option<usize> {
    cut.sides.iter().position(|side| side.nodes.iter().any(|other| other == node))
}

struct StoryBuilder<'t, 'a> {
    trace: &'t Trace<'a>,
    scene: &'t Scene<'a>,
    nodes: Vec<&'a str>,
}

impl<'a> StoryBuilder<'_, 'a> {
    /// The start of a fault, and its end if that was recorded.
    fn fault(&self, period: &Period) -> Vec<Event> {
        let (began, ended, what, over) = match period.sides.as_slice() {
            [] | [_] => {
                let what = self.scene.faults.iter().find_map(|record| match record {
                    FaultRecord::Began { id, faults, .. } if *id == period.id => Some(faults.join("; ")),
                    _ => None,
                });
                let (kinds, what) = (period.kinds.join(", "), what.unwrap_or_default());
                let over = format!("the fault ({kinds}) is over");
                (format!("{kinds} begins"), format!("{kinds} ends"), format!("a fault begins: {what}"), over)
            }
            sides => {
                let sides: Vec<String> = sides.iter().map(|side| side.nodes.join(", ")).collect();
                let what = format!("the network is cut, with {} on another", sides.join(" on one side and "));
                let over = "the cut heals, and messages can cross again".to_owned();
                ("the network is cut".to_owned(), "the cut heals".to_owned(), what, over)
            }
        };
        let caveat = if period.is_verified { "" } else { " There is no evidence that this took effect." };
        let event = |at_ns: u64, label: String, says: String| Event {
            at: Some(seconds(at_ns)),
            lane: None,
            act: Act::Fault,
            subject: None,
            label,
            says: format!("At {}, {says}", time(at_ns)),
        };
        let end = period.to_ns.map(|to_ns| event(to_ns, ended, format!("{over}.")));
        [event(period.from_ns, began, format!("{what}.{caveat}"))].into_iter().chain(end).collect()
    }

    fn walls(&self, cut: &Period, band: &Band) -> Vec<Wall> {
        let pairs = self.nodes.iter().zip(self.nodes.iter().skip(1)).enumerate();
        let apart = pairs.filter(|(_, (one, next))| side(cut, one).is_some() && side(cut, one) != side(cut, next));
        apart.map(|(below, _)| Wall { below, from: band.from, to: band.to }).collect()
    }

    fn acknowledged(&self) -> Event {
        let Trace { lost, seen, descendants, .. } = self.trace;
        let node = self.scene.answerer(lost);
        let mut says = format!("At {}, {node} tells a client that write A{} is safe.", time(lost.recv_ns), what(lost));
        if let (Some(replicas), Some(n)) = (lost.replicas, lost.n) {
            says += &format!(" It has waited for {} of the key's {n} copies.", replicas.primaries + replicas.fallbacks);
        }
        says += &self.leaders(lost);
        says += &self.beside(lost);
        says += match (seen.is_empty(), descendants) {
            (true, 0) => " No read ever shows A.",
            (_, 0) => "",
            (_, 1) => " One later write builds on A, and is lost with it.",
            _ => " Later writes build on A, and are lost with it.",
        };
        self.step(lost, Some(Subject::Lost), "A is acknowledged", says)
    }

    /// Who led when `write` was acknowledged, as a sentence. Empty if the cluster has no leader.
    fn leaders(&self, write: &'a Record) -> String {
        let (node, at) = (self.scene.answerer(write), seconds(write.recv_ns));
        let leads =
            |lane: &&Lane| lane.name != node && lane.spans.iter().any(|span| (span.from..=span.to).contains(&at));
        let others: Vec<&str> = self.scene.evidence.led.iter().filter(leads).map(|lane| lane.name.as_str()).collect();
        match (write.term, others.as_slice()) {
            (None, _) => String::new(),
            (Some(_), []) => " It answers as the leader.".to_owned(),
            (Some(_), [other]) => format!(" It answers as the leader, but {other} also says that it leads."),
            (Some(_), others) => {
                format!(" It answers as the leader, but {} also say that they lead.", others.join(" and "))
            }
        }
    }

    fn seen(&self) -> Vec<Event> {
        let Some((last, earlier)) = self.trace.seen.split_last() else { return Vec::new() };
        let (node, at) = (self.scene.answerer(last), time(last.recv_ns));
        let (label, says) = match earlier.len() + 1 {
            1 => ("A is read".to_owned(), format!("At {at}, {node} answers a read with A. No other read shows it.")),
            count => (
                format!("A was read {count} times"),
                format!("Clients see A in {count} reads. {node} answers the last of them at {at}."),
            ),
        };
        let step = self.step(last, Some(Subject::Lost), &label, says);
        self.reads(earlier, Subject::Lost).into_iter().chain([step]).collect()
    }

    fn winner(&self, Winner { write, seen, .. }: &Winner<'a>) -> Vec<Event> {
        let (node, at) = (self.scene.answerer(write), time(write.recv_ns));
        let (label, says) = match write.status {
            Status::Ok => {
                ("B is acknowledged", format!("At {at}, {node} tells a client that write B{} is safe.", what(write)))
            }
            _ => (
                "B is sent",
                format!("At {at}, a client that sent write B to {node} does not learn what became of it."),
            ),
        };
        let step = self.step(write, Some(Subject::Winner), label, says + &self.beside(write));
        [step].into_iter().chain(self.reads(seen, Subject::Winner)).collect()
    }

    /// How the two writes are related, as a sentence. Empty unless `write` is the later one.
    fn beside(&self, write: &'a Record) -> String {
        let Trace { lost, winner: Some(winner), .. } = self.trace else { return String::new() };
        let is_lost_later = lost.recv_ns > winner.write.recv_ns;
        let (later, earlier, names) =
            if is_lost_later { (*lost, winner.write, ("A", "B")) } else { (winner.write, *lost, ("B", "A")) };
        let side = |cut: &Period, write| side(cut, self.scene.answerer(write));
        let is_across = self.scene.cut_at(later.recv_ns).is_some_and(|cut| side(cut, later) != side(cut, earlier));
        let (this, other) = names;
        let place = if is_across { " is on the other side of the cut, and" } else { "" };
        match (winner.is_older, &lost.change) {
            _ if !std::ptr::eq(write, later) => String::new(),
            (true, _) => " A replaces B.".to_owned(),
            (false, None) => format!(" {this}{place} knows nothing of {other}."),
            (false, Some(_)) => format!(" {this}{place} is never read together with {other}."),
        }
    }

    fn gone(&self, read: &'a Record) -> Event {
        let (subject, shows) = self.instead(&Shown::of(read));
        let (node, at) = (self.scene.answerer(read), time(read.recv_ns));
        let says = format!("At {at}, {node} answers a read {shows}. No later read shows A.");
        self.step(read, subject, "a read misses A", says)
    }

    fn at_the_end(&self, shown: &Shown<'_>) -> Event {
        let (subject, shows) = self.instead(shown);
        let says = match self.trace.gone {
            Some(_) => "After the run, the key is read once more, and A is still missing.".to_owned(),
            None => format!("After the run, the key is read once more. The answer comes {shows}."),
        };
        Event { at: None, lane: None, act: Act::Read, subject, label: "A is lost".to_owned(), says }
    }

    /// What an answer has in place of the lost write, for its mark and as the end of a sentence.
    fn instead(&self, shown: &Shown<'_>) -> (Option<Subject>, &'static str) {
        match (self.trace.winner.as_ref().filter(|winner| shown.has(winner.write)), shown) {
            (Some(Winner { is_older: true, .. }), _) => {
                (Some(Subject::Winner), "with the older B again, and without A")
            }
            (Some(_), _) => (Some(Subject::Winner), "with B and without A, so B has won"),
            (None, Shown::Values(names)) if names.is_empty() => (None, "without any value"),
            (None, _) => (None, "without A"),
        }
    }

    /// Marks without a sentence. Many reads are thinned out evenly.
    fn reads(&self, reads: &[&'a Record], subject: Subject) -> Vec<Event> {
        let some = reads.iter().step_by(reads.len().div_ceil(READS_MAX).max(1));
        some.map(|read| self.step(read, Some(subject), "", String::new())).collect()
    }

    fn step(&self, record: &'a Record, subject: Option<Subject>, label: &str, says: String) -> Event {
        Event {
            at: Some(seconds(record.recv_ns)),
            lane: self.nodes.iter().position(|node| *node == self.scene.answerer(record)),
            act: if is_read(record) { Act::Read } else { Act::Write },
            subject,
            label: label.to_owned(),
            says,
        }
    }
}

/// What a change of a map does, as a remark in a sentence.
fn what(write: &Record) -> &'static str {
    match write.op {
        Op::Add => " (a new item)",
        Op::Count => " (an increment)",
        _ => "",
    }
}

fn time(ns: u64) -> String {
    format!("{:.2} s", seconds(ns))
}

fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}
