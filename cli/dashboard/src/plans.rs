//! The fault plans that nodes report as active, and their faults in words.
//! Not here: making plans (`calls/faults`).

use driftkv_proto::faults::{Cut, DropRule, EVERY_NODE, Experiment, Fault, Law, Links};
use driftkv_user_io::duration::written;

use crate::api::PlannedFault;
use crate::phrases::list;

/// A plan that is active at some node.
#[derive(Clone, Debug)]
pub struct Active {
    pub id: String,
    pub remaining_ms: u64,
    pub experiment: Experiment,
}

/// The plan as a person would write it. It has no id, so nodes take it although the original has run.
pub fn text(experiment: &Experiment) -> String {
    let faults: Vec<String> = experiment.faults.iter().map(Fault::to_flow).collect();
    let seed = if experiment.seed == 0 { String::new() } else { format!(" seed: {},", experiment.seed) };
    let consent = if experiment.allow_quorum_loss { " allowQuorumLoss: true," } else { "" };
    format!("{{for: {},{seed}{consent} faults: [{}]}}", written(experiment.for_ms), faults.join(", "))
}

/// All faults of a plan, such as `a cut between a and b, c`.
pub fn describe(experiment: &Experiment, members: &[String]) -> String {
    experiment.faults.iter().map(|fault| planned(fault, members).text).collect::<Vec<_>>().join("; ")
}

/// One fault, with the names of the `members` that it affects.
pub fn planned(fault: &Fault, members: &[String]) -> PlannedFault {
    let (mut sides, mut ends) = (Vec::new(), Vec::new());
    match fault {
        Fault::Partition(Cut::Groups(groups)) => sides = spelt_out(groups, members),
        Fault::Partition(Cut::OneWay { from, to }) => ends = spelt_out(&[from.clone(), to.clone()], members),
        Fault::Delay { links, .. }
        | Fault::Drop { links, .. }
        | Fault::Duplicate { links, .. }
        | Fault::Reorder { links, .. } => {
            let named = match links {
                Links::OneWay { from, to } => [from.clone(), to.clone()],
                Links::Between(a, b) => [vec![a.clone()], vec![b.clone()]],
            };
            ends = spelt_out(&named, members);
        }
        _ => {}
    }
    let nodes: Vec<String> = members.iter().filter(|name| fault.matches_node(name)).cloned().collect();
    let text = match fault {
        Fault::Partition(Cut::Groups(_)) => {
            let smallest_first = {
                let mut sorted: Vec<&Vec<String>> = sides.iter().collect();
                sorted.sort_by_key(|side| side.len());
                sorted.into_iter().map(|side| list(side)).collect::<Vec<_>>()
            };
            format!("a cut that parts {}", smallest_first.join(" from "))
        }
        Fault::Delay { links: Links::Between(a, b), law: Law::Constant { mean_ms } } => {
            format!("a delay of {} {}", written(*mean_ms), between(a, b))
        }
        Fault::Drop { links: Links::Between(a, b), rule: DropRule::Rate(rate) } => {
            format!("a loss of {} % of the messages {}", (rate * 1e8).round() / 1e6, between(a, b))
        }
        Fault::Pause { every_ms: None, .. } => format!("a pause of {}", list(&nodes)),
        Fault::Crash { .. } => format!("a crash of {}", list(&nodes)),
        Fault::RegionCut { region } => format!("a cut of the link to the region {region}"),
        Fault::RegionDelay { region, law: Law::Constant { mean_ms } } => {
            format!("a delay of {} each way on the link to the region {region}", written(*mean_ms))
        }
        other => other.describe(),
    };
    PlannedFault { kind: fault.kind(), text, sides, ends, nodes }
}

fn between(a: &str, b: &str) -> String {
    match (a, b) {
        (EVERY_NODE, EVERY_NODE) => "between all nodes".to_owned(),
        (EVERY_NODE, one) | (one, EVERY_NODE) => format!("between {one} and all others"),
        _ => format!("between {a} and {b}"),
    }
}

/// The groups with the members that no group names in place of `*`.
fn spelt_out(groups: &[Vec<String>], members: &[String]) -> Vec<Vec<String>> {
    let is_named = |name: &String| groups.iter().any(|group| group.contains(name));
    let of = |group: &Vec<String>| {
        let has_rest = group.iter().any(|name| name == EVERY_NODE);
        members.iter().filter(|name| group.contains(name) || (has_rest && !is_named(name))).cloned().collect()
    };
    groups.iter().map(of).collect()
}
