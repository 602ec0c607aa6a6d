//! The short annotations, such as `chaos.driftkv.io/latency`, which stand for an experiment on all links.
//! Invariant: only an annotation that is new or has a new value starts one. The record has a hash of each annotation
//! that has run, and forgets it when that annotation goes. So setting it again repeats the experiment.

use std::collections::BTreeMap;

use driftkv_proto::faults::{DropRule, Experiment, Fault};
use serde_json::{Value, json};
use twox_hash::XxHash3_64;

use super::{ChaosPlan, Scene, Verdict};
use crate::controller::names::ANNOTATION_EXPERIMENT;
use crate::controller::reason::Reason;
use crate::crd::{CHAOS_PREFIX, ChaosStatus};

/// How the hash of such an experiment begins.
const MARK: &str = "short";
const DEFAULT_DURATION: &str = "5m";
const USAGE: &str = "The short annotations are chaos.driftkv.io/latency=100ms, chaos.driftkv.io/drop=5% and \
                     chaos.driftkv.io/for=2m. Other faults need chaos.driftkv.io/experiment instead.";

/// The values of the annotations by their names without the prefix.
struct Short<'a>(BTreeMap<&'a str, &'a str>);

/// Whether short annotations have started this experiment.
pub(super) fn is_short(recorded: &ChaosStatus) -> bool {
    recorded.hash.starts_with(MARK)
}

/// Like [`super::plan`], for a KVCluster with these annotations.
pub fn plan_annotated(scene: &Scene<'_>, annotations: &BTreeMap<String, String>) -> ChaosPlan {
    let others = annotations.iter().filter(|(name, _)| *name != ANNOTATION_EXPERIMENT);
    let short =
        Short(others.filter_map(|(name, value)| Some((name.strip_prefix(CHAOS_PREFIX)?, value.trim()))).collect());
    let recorded = scene.recorded.filter(|recorded| is_short(recorded));
    let with = |annotation: Option<&str>| super::plan(&Scene { annotation, ..scene.clone() });
    if scene.annotation.is_some() {
        return short.mention_in(with(scene.annotation));
    }
    match recorded {
        Some(recorded) if !recorded.is_settled() && recorded.hash == short.hash() => {
            with(short.experiment(&recorded.id).ok().as_deref())
        }
        Some(recorded) if !recorded.phase.is_over() => with_hash(with(None), &recorded.id, MARK.to_owned()),
        Some(recorded) if short.has_run_in(recorded) => with_hash(with(None), &recorded.id, short.hash()),
        _ if short.0.is_empty() || scene.recorded.is_some_and(|recorded| !recorded.is_settled()) => with(None),
        _ => {
            let id = format!("links-{}", scene.now.as_millisecond());
            match short.experiment(&id) {
                Ok(text) => with_hash(with(Some(&text)), &id, short.hash()),
                Err(why) => {
                    let message = format!("Nothing was injected: {why:.400}. {USAGE}");
                    let verdict = Verdict { holds: Some(false), reason: Reason::ChaosInvalid, message };
                    ChaosPlan { verdict: Some(verdict), ..with(None) }
                }
            }
        }
    }
}

fn with_hash(mut plan: ChaosPlan, id: &str, hash: String) -> ChaosPlan {
    if let Some(status) = plan.status.as_mut().filter(|status| status.id == id) {
        status.hash = hash;
    }
    plan
}

impl Short<'_> {
    fn hashes(&self) -> impl Iterator<Item = String> {
        self.0
            .iter()
            .map(|(name, value)| format!("-{:016x}", XxHash3_64::oneshot(format!("{name}={value}").as_bytes())))
    }

    fn hash(&self) -> String {
        [MARK.to_owned()].into_iter().chain(self.hashes()).collect()
    }

    /// Whether nothing here is new since `recorded`. A duration that was left behind asks for nothing.
    fn has_run_in(&self, recorded: &ChaosStatus) -> bool {
        self.hashes().all(|hash| recorded.hash.contains(&hash)) || self.0.keys().eq(&["for"])
    }

    /// Says that these annotations do not count beside a whole experiment.
    fn mention_in(&self, mut plan: ChaosPlan) -> ChaosPlan {
        let names: Vec<String> = self.0.keys().map(|name| format!("{CHAOS_PREFIX}{name}")).collect();
        if let Some(verdict) = plan.verdict.as_mut().filter(|_| !names.is_empty()) {
            verdict.message = format!(
                "{}. Ignored: {:.300}. Use either {ANNOTATION_EXPERIMENT} or the short annotations, and remove the \
                 other form. {USAGE}",
                verdict.message.trim_end_matches('.'),
                names.join(", ")
            );
        }
        plan
    }

    /// The text of the experiment. Errors: which annotation is wrong, and why.
    fn experiment(&self, id: &str) -> Result<String, String> {
        let (mut duration, mut faults) = (DEFAULT_DURATION, Vec::new());
        for (&name, &value) in &self.0 {
            match name {
                "latency" => faults.push(delay(value)),
                "drop" => faults.push(json!({"kind": "drop", "from": "*", "to": "*", "rate": value})),
                "for" => duration = value,
                _ => return Err(format!("there is no annotation {CHAOS_PREFIX}{name}")),
            }
            // The parser judges each value as it comes, and needs at least one fault for that.
            let so_far = text(id, duration, &[faults.clone(), vec![delay("1ms")]].concat());
            check(&so_far).map_err(|why| format!("{CHAOS_PREFIX}{name} is wrong: {why}"))?;
        }
        match faults.is_empty() {
            true => Err(format!("{CHAOS_PREFIX}for needs a latency or a drop beside it")),
            false => Ok(text(id, duration, &faults)),
        }
    }
}

fn delay(mean: &str) -> Value {
    json!({"kind": "delay", "from": "*", "to": "*", "mean": mean})
}

/// JSON keeps a value from adding fields. Any loss on all links counts as a loss of the quorum, so that is allowed.
fn text(id: &str, duration: &str, faults: &[Value]) -> String {
    json!({"id": id, "for": duration, "allowQuorumLoss": true, "faults": faults}).to_string()
}

fn check(text: &str) -> Result<(), String> {
    let loses_all = |fault: &Fault| matches!(fault, Fault::Drop { rule: DropRule::Rate(rate), .. } if *rate >= 1.0);
    match Experiment::parse(text).map_err(|error| error.message)?.faults.iter().any(loses_all) {
        true => Err("it would lose every message, which needs an experiment with allowQuorumLoss: true".to_owned()),
        false => Ok(()),
    }
}
