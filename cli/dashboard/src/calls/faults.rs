//! Makes a fault plan of what a person has chosen, says what it would do, and has the program inject or end it.
//! Invariant: a plan has `allowQuorumLoss` only if the call has. The program and the nodes check it again.

use driftkv_admin::regions;
use driftkv_proto::faults::{self, Cut, DropRule, EXPERIMENT_MS_MAX, Experiment, Law, Links, Places, Refusal};
use driftkv_user_io::shell::quoted;

use super::check_faults_are_allowed;
use crate::api::{Applied, Disturbance, Fault, Heal, Healed, Preview, Problem};
use crate::phrases::{count, list};
use crate::picture::ClusterView;
use crate::sentence::HEAL;
use crate::watch::Watcher;
use crate::{Line, plans};

pub fn preview(watcher: &Watcher, picture: &ClusterView, wish: &Disturbance) -> Result<Preview, Problem> {
    Ok(previewed(watcher, picture, &plan(picture, wish)?))
}

pub async fn apply(watcher: &Watcher, picture: ClusterView, wish: Disturbance) -> Result<Applied, Problem> {
    let plan = plan(&picture, &wish)?;
    let Preview { text, command, quorum_loss, .. } = previewed(watcher, &picture, &plan);
    if let Some(why) = quorum_loss.filter(|_| !plan.allow_quorum_loss) {
        let advice = "Allow the loss of the quorum, or disturb fewer nodes.";
        return Err(Problem::new("QUORUM_LOSS", why).advise(advice).of_command(&command));
    }
    let applied = watcher.cluster.apply(&picture.member_ports(), &plan.to_flow(), &plan).await;
    applied.map_err(|trouble| Problem::from(trouble).of_command(&command))?;
    Ok(Applied { id: plan.id, text, command })
}

pub async fn heal(watcher: &Watcher, picture: ClusterView, Heal { id }: Heal) -> Result<Healed, Problem> {
    let id = id.unwrap_or_default();
    let words = if id.is_empty() { HEAL.to_owned() } else { format!("{HEAL} {}", quoted(&id)) };
    let command = watcher.cluster.command(Line::Cluster(&words));
    let cleared = watcher.cluster.clear(&picture.member_ports(), &id).await;
    cleared.map_err(|trouble| Problem::from(trouble).of_command(&command))?;
    Ok(Healed { command })
}

/// A plan with a new id, which names only members and declared regions, and which nodes can read.
fn plan(picture: &ClusterView, wish: &Disturbance) -> Result<Experiment, Problem> {
    check_faults_are_allowed(picture)?;
    let for_ms = u64::from(wish.seconds) * 1_000;
    if !(1..=EXPERIMENT_MS_MAX).contains(&for_ms) {
        return Err(Problem::invalid("A fault lasts from 1 to 3,600 seconds."));
    }
    let fault = fault(&wish.fault, for_ms)?;
    let is_declared = |name: &&str| picture.layout.as_ref().is_some_and(|it| regions::named(it, name).is_some());
    if let Some(name) = fault.region().filter(|name| !is_declared(name)) {
        return Err(Problem::invalid(format!("This cluster has no other region with the name {name:?}.")));
    }
    let id = format!("{}-{:08x}", fault.kind(), rand::random::<u32>());
    let plan =
        Experiment { id, for_ms, seed: 0, allow_quorum_loss: true, faults: vec![fault], places: Places::default() };
    // Order: names are checked before they become part of a text.
    plan.quorum_check(&picture.member_names(), 0, 0, 0).map_err(|refusal| Problem::invalid(refusal.to_string()))?;
    let plan = Experiment { allow_quorum_loss: wish.allow_quorum_loss, ..plan };
    Experiment::parse(&plan.to_flow()).map_err(|error| Problem::invalid(error.message))
}

fn fault(wish: &Fault, for_ms: u64) -> Result<faults::Fault, Problem> {
    let links = |between: &[String]| match between {
        [a, b] => Ok(Links::Between(a.clone(), b.clone())),
        _ => Err(Problem::invalid("A link has two ends.")),
    };
    Ok(match wish {
        Fault::Cut { sides } => faults::Fault::Partition(Cut::Groups(sides.clone())),
        Fault::Delay { between, ms } => {
            faults::Fault::Delay { links: links(between)?, law: Law::Constant { mean_ms: (*ms).into() } }
        }
        Fault::Drop { between, percent } if *percent > 0.0 && *percent <= 100.0 => {
            faults::Fault::Drop { links: links(between)?, rule: DropRule::Rate(percent / 100.0) }
        }
        Fault::Drop { .. } => return Err(Problem::invalid("The share of lost messages is above 0 and at most 100 %.")),
        Fault::Pause { node } => faults::Fault::Pause { node: node.clone(), down_ms: for_ms, every_ms: None },
        Fault::Crash { node } => faults::Fault::Crash { node: node.clone(), after_ms: 0 },
        Fault::RegionCut { region } => faults::Fault::RegionCut { region: region.clone() },
        Fault::RegionDelay { region, ms } => {
            faults::Fault::RegionDelay { region: region.clone(), law: Law::Constant { mean_ms: (*ms).into() } }
        }
    })
}

fn previewed(watcher: &Watcher, picture: &ClusterView, plan: &Experiment) -> Preview {
    let (disturbed, quorum_loss) = harm(picture, plan);
    let command = watcher.cluster.command(Line::Apply(&plans::text(plan)));
    Preview { text: plans::describe(plan, &picture.member_names()), command, disturbed, quorum_loss }
}

/// The nodes that are disturbed with this plan, and why that needs consent. The active plans count as nodes count them.
fn harm(picture: &ClusterView, plan: &Experiment) -> (Vec<String>, Option<String>) {
    let members = picture.member_names();
    if plan.disturbed(&members).is_empty() {
        return (Vec::new(), None);
    }
    let faults =
        picture.plans.iter().flat_map(|active| &active.experiment.faults).chain(&plan.faults).cloned().collect();
    let together = Experiment { faults, allow_quorum_loss: false, ..plan.clone() };
    let disturbed = together.disturbed(&members);
    let disturbed: Vec<String> = members.iter().filter(|name| disturbed.contains(*name)).cloned().collect();
    let Some([n, r, w]) = picture.quorums().map(|all| all.map(|number| number as usize)) else {
        let why = "These nodes run an older release and do not report R and W, so keys may lose their quorum.";
        return (disturbed, Some(why.to_owned()));
    };
    let Err(Refusal::QuorumLoss { allowed, .. }) = together.quorum_check(&members, n, r, w) else {
        return (disturbed, None);
    };
    let subject = if picture.plans.is_empty() { "This" } else { "Together with the active faults, this" };
    let (names, allowed) = (list(&disturbed), count(allowed as u64, "node is", "nodes are"));
    let why = format!(
        "{subject} disturbs {names}. With N={n}, R={r} and W={w}, keys keep their quorum if at most {allowed} disturbed."
    );
    (disturbed, Some(why))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{Experiment, Problem, harm, plan, plans};
    use crate::picture::scene::Scene;

    fn planned(scene: &mut Scene, fault: &Value, seconds: u32) -> Result<Experiment, Problem> {
        plan(&scene.next(), &serde_json::from_value(json!({"fault": fault, "seconds": seconds})).unwrap())
    }

    #[test]
    fn the_text_of_a_plan_reads_as_the_same_faults() {
        let drop = json!({"kind": "drop", "between": ["n0", "*"], "percent": 7});
        let plan = planned(&mut Scene::new(5, 8), &drop, 90).unwrap();
        let read = Experiment::parse(&plans::text(&plan)).unwrap();
        assert_eq!((&read.faults, read.for_ms, read.allow_quorum_loss), (&plan.faults, 90_000, false));
        assert_eq!(plans::describe(&plan, &[]), "a loss of 7 % of the messages between n0 and all others");
    }

    #[test]
    fn consent_is_needed_where_all_plans_together_take_a_quorum() {
        let mut scene = Scene::new(5, 8);
        let needs_consent = |scene: &mut Scene, fault: Value| {
            let plan = planned(scene, &fault, 9).unwrap();
            harm(&scene.next(), &plan).1.is_some()
        };
        assert!(needs_consent(&mut scene, json!({"kind": "cut", "sides": [["n0", "n1"], ["*"]]})));
        assert!(!needs_consent(&mut scene, json!({"kind": "crash", "node": "n0"})));
        scene.plans = vec!["{for: 9s, faults: [{kind: pause, node: n1, down: 9s}]}"];
        assert!(needs_consent(&mut scene, json!({"kind": "crash", "node": "n0"})));
        assert!(!needs_consent(&mut scene, json!({"kind": "delay", "between": ["n0", "n2"], "ms": 50})));
        scene.plans.clear();
        scene.statuses.iter_mut().for_each(|status| status.settings.clear());
        assert!(needs_consent(&mut scene, json!({"kind": "crash", "node": "n0"})), "R and W are unknown");
    }

    #[test]
    fn a_wish_that_makes_no_plan_is_refused() {
        let pause = json!({"kind": "pause", "node": "n0"});
        for (fault, seconds) in [
            (pause.clone(), 0),
            (pause, 3_601),
            (json!({"kind": "crash", "node": "n0}], allowQuorumLoss: true, faults: [{kind: crash, node: n1"}), 9),
            (json!({"kind": "regionCut", "region": "us"}), 9),
            (json!({"kind": "cut", "sides": [["n0"]]}), 9),
            (json!({"kind": "cut", "sides": [["n0"], []]}), 9),
            (json!({"kind": "delay", "between": ["n0"], "ms": 5}), 9),
            (json!({"kind": "drop", "between": ["n0", "n1"], "percent": 101}), 9),
        ] {
            assert_eq!(
                planned(&mut Scene::new(5, 8), &fault, seconds).unwrap_err().code,
                "INVALID_ARGUMENT",
                "{fault}"
            );
        }
    }
}
