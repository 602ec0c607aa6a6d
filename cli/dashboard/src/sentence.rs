//! The one sentence that says whether all is well, and if not, what to do.
//!
//! Each rule describes one kind of trouble, most of which `driftkv_admin::health` finds. The most severe one is shown,
//! and of equals the first.
//! Invariant: "All is well" is said only if every member has answered that it serves.

use driftkv_admin::health::{self, Finding, blockers, by_flag, is_settled};
use driftkv_admin::{NodeState, ring};
use driftkv_proto::faults::Fault;
use driftkv_proto::v1::{Layout, Mode, StatusReply};
use driftkv_user_io::shell::quoted;

use crate::api::{Level, Sentence};
use crate::phrases::{count, list, they};
use crate::picture::{ClusterView, NO_ANSWER, WatchedNode};
use crate::{plans, regions, snapshot};

mod region;
mod survey;
#[cfg(test)]
mod tests;

const STATUS: &str = "status";
const DAMAGE: &str = "damage";
pub const HEAL: &str = "chaos clear";

/// What the rules look at.
struct Case<'a> {
    picture: &'a ClusterView,
    layout: &'a Layout,
    differing: usize,
}

/// The sentence about a picture in which so many partitions differ. Its command has only the words after the
/// name of the program.
pub fn of(picture: &ClusterView, differing: usize) -> Sentence {
    if picture.nodes.iter().all(|node| node.answer().is_none()) {
        return nobody(picture);
    }
    let Some(layout) = &picture.layout else {
        if picture.is_awaited() || picture.answers().any(|status| status.layout_version > 0) {
            return asking();
        }
        let advice = "`driftkv up` and the operator form it when all nodes run. Otherwise run `driftkv bootstrap`.";
        return say(Level::Warning, "The nodes have not formed a cluster yet.").advise(advice, STATUS);
    };
    let case = Case { picture, layout, differing };
    let findings = [
        case.other_cluster(),
        survey::refused(picture),
        case.absence(),
        case.network(),
        case.leader(),
        case.space(),
        case.damage(),
        case.credentials(),
        region::of(picture),
        case.moves(),
        case.repair(),
        case.plan(),
        survey::clocks(picture),
        region::reaping(picture),
        case.settings(),
        picture.is_awaited().then(asking),
    ];
    findings
        .into_iter()
        .flatten()
        .rev()
        .max_by_key(|sentence| sentence.level)
        .or_else(|| case.applications())
        .unwrap_or_else(|| case.well())
}

pub fn say(level: Level, text: impl Into<String>) -> Sentence {
    Sentence { level, text: text.into(), advice: None, command: None }
}

impl Sentence {
    fn explain(self, advice: &str) -> Sentence {
        Sentence { advice: Some(advice.to_owned()), ..self }
    }

    fn advise(self, advice: &str, command: &str) -> Sentence {
        Sentence { command: Some(command.to_owned()), ..self.explain(advice) }
    }

    fn injected(self) -> Sentence {
        self.advise("This fault was injected. It ends by itself, or you can heal it now.", HEAL)
    }
}

pub fn silence() -> Sentence {
    let advice = "Start the cluster, or check the way to it. What you see is what the nodes said last.";
    say(Level::Critical, "No node answers.").advise(advice, STATUS)
}

fn asking() -> Sentence {
    say(Level::Busy, "The nodes are being asked.")
}

fn nobody(picture: &ClusterView) -> Sentence {
    let has = |state| picture.nodes.iter().any(|node| node.state() == state);
    if picture.nodes.is_empty() || picture.is_awaited() {
        asking()
    } else if has("refused") {
        let advice = "Start the dashboard again with the administrator's credentials. This command says which.";
        say(Level::Critical, "The nodes do not accept the credentials of the dashboard.").advise(advice, STATUS)
    } else if has("opening") {
        say(Level::Busy, "The nodes are opening their data.").advise("This command shows how far they are.", STATUS)
    } else if picture.nodes.iter().any(|node| is_paused(picture, node)) {
        silence().injected()
    } else {
        silence()
    }
}

fn faults(picture: &ClusterView) -> impl Iterator<Item = &Fault> {
    picture.plans.iter().flat_map(|plan| &plan.experiment.faults)
}

fn is_paused(picture: &ClusterView, node: &WatchedNode) -> bool {
    faults(picture).any(|fault| matches!(fault, Fault::Pause { .. }) && fault.matches_node(&node.name))
}

impl Case<'_> {
    /// The names of the nodes that answer, and of which `test` holds.
    fn those(&self, test: impl Fn(&StatusReply) -> bool) -> Option<Vec<&str>> {
        let names: Vec<&str> = self.picture.answers().filter(|it| test(it)).map(|it| it.name.as_str()).collect();
        Some(names).filter(|names| !names.is_empty())
    }

    /// The names of the nodes that answer, and have such a finding.
    fn affected(&self, test: fn(Finding<'_>) -> bool) -> Option<Vec<&str>> {
        self.those(|status| health::findings(status).any(test))
    }

    fn other_cluster(&self) -> Option<Sentence> {
        let names = self.those(|it| health::is_foreign(it, &self.layout.cluster_id))?;
        let text = format!("{} to another cluster.", they(&names, "belongs", "belong"));
        Some(say(Level::Critical, text).advise("Check the addresses and the data directories.", STATUS))
    }

    /// Members that do not serve.
    fn absence(&self) -> Option<Sentence> {
        let away: Vec<&WatchedNode> =
            self.picture.members().filter(|node| !node.serves() && !node.is_awaited()).collect();
        let is_silent = away.iter().all(|node| node.has_failed());
        let names: Vec<&str> = away.iter().map(|node| node.name.as_str()).collect();
        if !away.is_empty() && away.iter().all(|node| self.is_joining(node)) {
            let text = they(&names, "is", "are") + " joining the cluster.";
            return Some(say(Level::Busy, text).advise("If that takes long, this command says why.", STATUS));
        }
        let short = self.short_of_owners(&names);
        let level = if short > 0 { Level::Critical } else { Level::Warning };
        let who = they(&names, "does not", "do not") + if is_silent { " answer" } else { " serve" };
        let hints: u64 = self.picture.hints().iter().filter(|(name, _)| names.contains(name)).map(|(_, n)| n).sum();
        let whom = if names.len() == 1 { "it" } else { "them" };
        let text = match (short, hints) {
            (0, 0) => format!("{who}, but every key still has a quorum."),
            (0, _) => format!("{who}, and {} for {whom}.", count(hints, "hint waits", "hints wait")),
            _ => format!("{who}, so too few owners are left for {short} of {} partitions.", self.layout.partitions),
        };
        let text = if self.picture.quorums().is_none() && hints == 0 { format!("{who}.") } else { text };
        let (sentence, first) = (say(level, text), away.first()?);
        let has_lost_its_data = first.answer().is_some_and(|status| health::has_lost_its_data(self.layout, status));
        Some(if away.iter().any(|node| is_paused(self.picture, node)) {
            sentence.injected()
        } else if has_lost_its_data && away.len() * 2 < self.layout.members.len() {
            let advice = format!("{} has lost its data. Replace it, and it copies them from the others.", first.name);
            sentence.advise(&advice, &format!("layout replace {}", quoted(&first.name)))
        } else if first.state() == NO_ANSWER {
            let advice = "`driftkv up` and Kubernetes start a crashed node again. If it stays away, read its log.";
            sentence.advise(advice, STATUS)
        } else {
            sentence.advise(
                &format!("The state of {} is \"{}\". This command says more.", first.name, first.state()),
                STATUS,
            )
        })
    }

    /// Whether a member is on its way to serving, and no partition depends on it yet.
    fn is_joining(&self, node: &WatchedNode) -> bool {
        let Some(status) = node.answer() else { return false };
        let index = self.layout.members.iter().position(|member| member.incarnation == status.incarnation);
        matches!(status.state(), NodeState::Empty | NodeState::Fencing)
            && index.is_some_and(|index| !self.layout.owners.contains(&(index as u32)))
    }

    /// How many partitions have fewer owners than a quorum without these members.
    fn short_of_owners(&self, away: &[&str]) -> usize {
        let Some([_, r, w]) = self.picture.quorums() else { return 0 };
        let is_there =
            |index: &&u32| self.layout.members.get(**index as usize).is_some_and(|it| !away.contains(&&*it.name));
        let owners = |partition| ring::owners(self.layout, partition).iter().filter(is_there).count();
        (0..self.layout.partitions).filter(|partition| owners(*partition) < r.max(w) as usize).count()
    }

    fn network(&self) -> Option<Sentence> {
        let reach = self.picture.reach();
        let text = match (reach.cut_off.as_slice(), reach.broken.as_slice()) {
            ([], []) => return None,
            ([], [[a, b]]) => format!("{a} and {b} do not reach each other."),
            ([], all @ [[a, b], ..]) => {
                format!("{} pairs of nodes do not reach each other, such as {a} and {b}.", all.len())
            }
            (names, _) => format!("{} cut off from the other nodes.", they(names, "is", "are")),
        };
        let sentence = say(Level::Warning, text);
        let is_injected =
            faults(self.picture).any(|it| matches!(it, Fault::Partition(_) | Fault::Drop { .. } | Fault::Delay { .. }));
        Some(match is_injected {
            true => sentence.injected(),
            false => sentence.advise(
                "After a fault or a restart, nodes need a few seconds to meet. Otherwise check the network between their peer ports.",
                STATUS,
            ),
        })
    }

    fn leader(&self) -> Option<Sentence> {
        let leaders: Vec<&str> = self.picture.leaders().into_iter().map(|(name, _)| name).collect();
        let sentence = match (self.layout.mode(), leaders.len()) {
            (Mode::Leaderless, _) => return None,
            (_, 0) if !self.picture.is_awaited() => say(Level::Critical, "No node leads, so writes wait or fail.")
                .advise("A majority of the members must run and reach each other. They then choose a leader.", STATUS),
            (Mode::UnsafeLeader, 2..) => {
                say(Level::Critical, format!("{} lead at the same time, so writes will be lost.", list(&leaders)))
                    .advise("Mend the network between them.", STATUS)
            }
            (Mode::UnsafeLeader, _) => {
                let advice = "Use this mode only for experiments.";
                return Some(
                    say(Level::Busy, "Nobody votes for the leader, so a cut can lose writes.").explain(advice),
                );
            }
            _ => return None,
        };
        Some(if self.picture.plans.is_empty() { sentence } else { sentence.injected() })
    }

    fn space(&self) -> Option<Sentence> {
        if let Some(names) = self.affected(|it| matches!(it, Finding::DiskFull(_))) {
            let text = format!("{} puts for want of disk space.", they(&names, "refuses", "refuse"));
            return Some(say(Level::Critical, text).advise("Give the volume more space, or add nodes.", STATUS));
        }
        let sentence = match self.affected(|it| matches!(it, Finding::IndexFull(_))) {
            Some(names) => say(Level::Critical, they(&names, "refuses", "refuse") + " new keys for want of memory."),
            None => {
                let names = self.affected(|it| matches!(it, Finding::IndexNearlyFull(_)))?;
                say(Level::Warning, list(&names) + " will soon refuse new keys for want of memory.")
            }
        };
        Some(sentence.advise("Raise the limit of the index, or add nodes.", STATUS))
    }

    fn damage(&self) -> Option<Sentence> {
        if let Some(names) = self.affected(|it| matches!(it, Finding::KeysLost)) {
            let text = they(&names, "has", "have") + " damaged keys that cannot heal.";
            return Some(say(Level::Critical, text).advise("This command lists them, and says what to do.", DAMAGE));
        }
        let names = self.affected(|it| matches!(it, Finding::KeysDamaged(_)))?;
        let text = they(&names, "has", "have") + " damaged keys.";
        Some(say(Level::Warning, text).advise("They heal when their other owners answer.", DAMAGE))
    }

    fn credentials(&self) -> Option<Sentence> {
        let mut secured = self.picture.answers().filter_map(|it| it.security.as_ref());
        if secured.any(|it| health::is_renewal_overdue(it.certificate_ends_ms, self.picture.now_ms)) {
            let advice = "`driftkv secure` or the operator renews it. After its end, new connections fail.";
            return Some(say(Level::Warning, "The certificate is overdue for renewal.").advise(advice, STATUS));
        }
        let names = self.affected(|it| matches!(it, Finding::CredentialsUnusable(_)))?;
        let text = format!("{} cannot use the newest certificates or tokens.", list(&names));
        Some(say(Level::Warning, text).advise("This command says why.", STATUS))
    }

    fn moves(&self) -> Option<Sentence> {
        if is_settled(self.layout) {
            return None;
        }
        let answers: Vec<&StatusReply> = self.picture.answers().collect();
        let (blockers, left) = (blockers(&answers), self.layout.slots_left.into());
        Some(if !blockers.is_empty() {
            let text = format!("Moving partitions wait for {}.", list(&blockers));
            say(Level::Warning, text).advise("They go on when all members are reached.", STATUS)
        } else if answers.iter().any(|status| status.hold.is_some()) {
            say(Level::Busy, "Moving partitions wait for a backup.").explain("They go on when its hold ends.")
        } else {
            let text = match left {
                0 => "The members that leave are handing over their last data.".to_owned(),
                _ => format!("Partitions are moving, with {} to go.", count(left, "copy", "copies")),
            };
            say(Level::Busy, text).explain("The cluster serves meanwhile.")
        })
    }

    fn repair(&self) -> Option<Sentence> {
        let hints = self.picture.hints();
        let (text, advice) = if !hints.is_empty() {
            let names: Vec<&str> =
                hints.keys().map(|name| if name.is_empty() { "a former member" } else { name }).collect();
            let waiting = count(hints.values().sum(), "hint waits", "hints wait");
            (format!("{waiting} for {}.", list(&names)), "The nodes hand hints over by themselves.")
        } else if self.differing > 0 {
            let text = format!("Replicas differ in {} of {} partitions.", self.differing, self.layout.partitions);
            (text, "Anti-entropy repairs them by itself.")
        } else {
            let names = self.affected(|it| matches!(it, Finding::BuildingTrees))?;
            (they(&names, "is", "are") + " building hash trees.", "Replicas are compared when that is done.")
        };
        Some(say(Level::Busy, text).explain(advice))
    }

    fn plan(&self) -> Option<Sentence> {
        let members = self.picture.member_names();
        // A crash has happened at once, and nothing of it is left to heal.
        let lasting = faults(self.picture).filter(|fault| !matches!(fault, Fault::Crash { after_ms: 0, .. }));
        let text = match lasting.collect::<Vec<_>>().as_slice() {
            [] => return None,
            [fault] => format!("A fault is active: {}.", plans::planned(fault, &members).text),
            all => format!("{} faults are active.", all.len()),
        };
        Some(say(Level::Warning, text).injected())
    }

    fn settings(&self) -> Option<Sentence> {
        let members: Vec<&StatusReply> = self.picture.members().filter_map(WatchedNode::answer).collect();
        let (flag, _) = by_flag(&members).into_iter().find(|(_, values)| values.len() > 1)?;
        let advice = "That is usual during a rolling update. Otherwise start all nodes with the same value.";
        Some(say(Level::Busy, format!("The nodes differ in their setting {flag}.")).advise(advice, STATUS))
    }

    /// This can last for days, so it is said only if nothing else is.
    fn applications(&self) -> Option<Sentence> {
        let text = "The nodes are well, but commands are refused or keys are near a limit.";
        let is_urgent = snapshot::notices(self.picture).iter().any(|notice| notice.is_urgent);
        is_urgent.then(|| say(Level::Warning, text).advise("The tab Limits names them.", STATUS))
    }

    fn well(&self) -> Sentence {
        let nodes = count(self.layout.members.len() as u64, "node serves", "nodes serve and reach each other");
        let leader = self.picture.leaders().into_iter().max_by_key(|(_, term)| *term);
        let leader = leader.map(|(name, _)| format!(", and {name} leads")).unwrap_or_default();
        let others: Vec<String> = regions::summaries(self.picture).into_iter().map(|region| region.name).collect();
        let regions = match others.len() {
            0 => String::new(),
            1 => format!(", and the region {} is current", list(&others)),
            _ => format!(", and the regions {} are current", list(&others)),
        };
        say(Level::Ok, format!("All is well: {nodes}{leader}{regions}."))
    }
}
