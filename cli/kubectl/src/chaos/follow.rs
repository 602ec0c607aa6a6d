//! What one look at a KVCluster says about an experiment that was asked for: a line to print, and
//! the outcome if there is one.
//! Pure: time is an argument.
//! An annotation does not raise `metadata.generation`. So an old refusal differs from a new one
//! only by its text and its time. If the text is the same, it counts only after the operator had
//! the time to change it.

use std::time::Duration;

use driftkv_commands::style::{count, one_line};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use crate::cluster::Cluster;
use crate::status::chaos as picture;

/// How often to look.
pub const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How long the operator may stay silent.
pub const SILENT_MAX: Duration = Duration::from_secs(30);
/// How long until an old refusal counts as the answer. The operator looks again at what it refused
/// every 10 s.
const STALE_MAX: Duration = Duration::from_secs(12);

/// What came of the experiment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Its time is over, and every node has said so.
    Ended,
    /// Something else ended it, for this reason.
    Cleared(String),
    /// Nothing is injected, for this reason.
    Refused(String),
    /// The operator has not reacted.
    Silent,
}

/// Follows one experiment.
#[derive(Debug)]
pub struct Follower {
    text: String,
    id: String,
    before: Option<Condition>,
    reported: String,
}

impl Follower {
    /// Follows the experiment `id` with this `text`. `before` is the KVCluster before the
    /// experiment was asked for.
    pub fn new(before: &Cluster, text: &str, id: &str) -> Follower {
        Follower { text: text.to_owned(), id: id.to_owned(), before: condition(before), reported: String::new() }
    }

    /// The line to print, unless it is the same as the last one, and the outcome if there is one.
    /// `waited` is the time since the experiment was asked for.
    pub fn look(&mut self, now: &Cluster, waited: Duration, at: Timestamp) -> (Option<String>, Option<Outcome>) {
        if now.text("/status/chaos/id") == self.id {
            return self.under_way(now, at);
        }
        let outcome = match refusal(now) {
            Some(why) if condition(now) != self.before || waited >= STALE_MAX => Some(Outcome::Refused(why)),
            _ if now.text(picture::ANNOTATION_POINTER) != self.text => {
                Some(Outcome::Cleared("somebody else changed the annotation before it began".to_owned()))
            }
            _ if waited >= SILENT_MAX => Some(Outcome::Silent),
            _ => None,
        };
        let line = outcome.is_none().then(|| self.if_changed("asked for", "asked for".to_owned())).flatten();
        (line, outcome)
    }

    fn under_way(&mut self, now: &Cluster, at: Timestamp) -> (Option<String>, Option<Outcome>) {
        let phase = picture::phase(now);
        let message = one_line(now.text("/status/chaos/message"));
        let outcome = match phase {
            _ if !is_settled(now) => None,
            "Cleared" => Some(Outcome::Cleared(message.clone())),
            "Refused" => Some(Outcome::Refused(message.clone())),
            _ => Some(Outcome::Ended),
        };
        let steps = steps(now, &message);
        let line = format!("{steps}{}", picture::ending(now, at));
        (self.if_changed(&steps, line), outcome)
    }

    /// Returns `line` if `key` is new.
    fn if_changed(&mut self, key: &str, line: String) -> Option<String> {
        let is_new = self.reported != key;
        key.clone_into(&mut self.reported);
        is_new.then_some(line)
    }
}

/// The operator's condition for experiments.
pub fn condition(cluster: &Cluster) -> Option<Condition> {
    cluster.conditions().into_iter().find(|condition| condition.type_ == "ChaosActive")
}

/// Why nothing is injected, if the operator refuses the annotation.
pub fn refusal(cluster: &Cluster) -> Option<String> {
    let condition = condition(cluster)?;
    let is_end = matches!(condition.reason.as_str(), "ChaosEnded" | "ChaosCleared" | "ChaosRefused");
    let is_refused = condition.status == "False" && !is_end && !picture::annotations(cluster).is_empty();
    is_refused.then(|| format!("{}: {}", one_line(&condition.reason), one_line(&condition.message)))
}

/// Whether no experiment is running.
pub fn is_settled(cluster: &Cluster) -> bool {
    !matches!(picture::phase(cluster), "Requested" | "Active") && open(cluster).is_empty()
}

/// The nodes that have the experiment, or are being asked to take it.
pub fn open(cluster: &Cluster) -> Vec<String> {
    let is_open = |target: &&Value| matches!(state(target), "Requested" | "Injected");
    let name = |target: &Value| one_line(target.get("node").and_then(Value::as_str).unwrap_or_default());
    targets(cluster).iter().filter(is_open).map(name).collect()
}

/// Whether the experiment runs, and every node has answered.
pub fn is_everywhere(cluster: &Cluster) -> bool {
    let targets = targets(cluster);
    let has = |target: &Value| matches!(state(target), "Injected" | "Recovered");
    picture::phase(cluster) == "Active" && !targets.is_empty() && targets.iter().all(has)
}

/// The message of a node that did not take the experiment.
pub fn failed(cluster: &Cluster) -> Option<String> {
    let failed = targets(cluster).iter().find(|target| state(target) == "Failed")?;
    let field = |name: &str| one_line(failed.get(name).and_then(Value::as_str).unwrap_or_default());
    Some(format!("{}: {}", field("node"), field("message")))
}

fn targets(cluster: &Cluster) -> &[Value] {
    cluster.object.pointer("/status/chaos/targets").and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn state(target: &Value) -> &str {
    target.get("state").and_then(Value::as_str).unwrap_or_default()
}

/// `Active: injected at 3 of 3 nodes; 120 seen, 7 dropped; demo-1 killed`.
fn steps(cluster: &Cluster, message: &str) -> String {
    let targets = targets(cluster);
    let at = |wanted: &str| targets.iter().filter(|target| state(target) == wanted).count();
    let mut parts = Vec::new();
    for (wanted, words) in
        [("Requested", "asked"), ("Injected", "injected"), ("Recovered", "recovered"), ("Failed", "failed")]
    {
        match at(wanted) {
            0 => {}
            nodes => parts.push(format!("{words} at {nodes} of {}", count(targets.len() as u64, "node"))),
        }
    }
    let counters = picture::sums(targets);
    parts.extend((!counters.is_empty()).then_some(counters));
    parts.extend(picture::kills(cluster));
    let why = if message.is_empty() { String::new() } else { format!(" ({message})") };
    let parts = if parts.is_empty() { String::new() } else { format!(": {}", parts.join("; ")) };
    format!("{}{why}{parts}", one_line(picture::phase(cluster)))
}

#[cfg(test)]
mod tests;
