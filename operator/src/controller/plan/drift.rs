//! Compares the objects that exist with those that the spec asks for.
//! Invariants:
//! - An object that already has everything that is asked for is not written. So a settled cluster
//!   causes no writes.
//! - An object that belongs to somebody else is neither written nor deleted.
//! - Fields that the operator does not set are left alone.

use serde_json::{Value, json};

use super::quantity::is_same;
use super::{Change, Doomed, Inputs, volumes};
use crate::controller::kind::Kind;
use crate::controller::observe::Found;
use crate::controller::reason::Reason;
use crate::controller::resources::Wanted;

/// What differs between the objects that exist and those that the spec asks for.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Drift {
    pub(super) apply: Vec<Change>,
    pub(super) orphans: Vec<Doomed>,
    /// The StatefulSet, if it cannot be changed to what the spec asks for and must be created again.
    pub(super) outdated: Option<Doomed>,
    /// The first object that must not be written, with the reason and a message.
    pub(super) obstacle: Option<(Reason, String)>,
}

pub(super) fn compare(inputs: &Inputs<'_>) -> Drift {
    let mut drift = Drift::default();
    let observed = inputs.observed;
    for wanted in inputs.wanted.iter().filter(|wanted| !observed.kinds_absent.contains(&wanted.kind)) {
        match observed.object(wanted.kind, &wanted.name) {
            None => match volumes::left_over(inputs).filter(|_| wanted.kind == Kind::StatefulSet) {
                Some(words) => drift.obstacle = drift.obstacle.or(Some((Reason::OtherVolumes, words))),
                None => drift.apply.push(Change { wanted: wanted.clone(), exists: false }),
            },
            Some(found) => match obstacle(found, inputs.uid()) {
                Some(obstacle) => drift.obstacle = drift.obstacle.or(Some(obstacle)),
                None if volumes::is_outdated(inputs, found) => {
                    let set = doomed(found, "because the spec asks for other volumes");
                    drift.outdated = Some(Doomed { keeps_pods: observed.layout.is_some(), ..set });
                }
                None => drift.apply.extend(change(found, wanted)),
            },
        }
    }
    let is_wanted = |found: &Found| inputs.wanted.iter().any(|w| w.kind == found.kind && w.name == found.name);
    let is_ours = |found: &Found| found.is_labelled && found.owner.as_deref() == Some(inputs.uid());
    let orphans = observed.objects.iter().filter(|found| is_ours(found) && !is_wanted(found) && !found.is_deleting);
    drift.orphans = orphans.map(|found| doomed(found, "which the cluster does not need any more")).collect();
    drift
}

fn doomed(found: &Found, why: &'static str) -> Doomed {
    Doomed { kind: found.kind, name: found.name.clone(), uid: found.uid.clone(), why, keeps_pods: false }
}

/// What to apply to `found`. `None`: it has everything that is asked for.
///
/// The comparison includes the hash of what was asked for. So it also notices a field that is no
/// longer set.
fn change(found: &Found, wanted: &Wanted) -> Option<Change> {
    let wanted = volumes::keep_claims(wanted, found);
    (!holds(&found.body, &wanted.body)).then_some(Change { wanted, exists: true })
}

/// Why an object with a name that we need must not be written.
///
/// An object that lost its owner (`--cascade=orphan`) is no obstacle. The operator takes it back.
fn obstacle(found: &Found, uid: &str) -> Option<(Reason, String)> {
    let Found { kind, name, .. } = found;
    if found.is_deleting && found.owner.as_deref() == Some(uid) {
        let words = format!("{kind} {name} is being deleted. The operator makes it again after that.");
        return Some((Reason::WaitingForDeletion, words));
    }
    if found.is_labelled && (found.is_deleting || found.owner.as_deref().is_some_and(|owner| owner != uid)) {
        let words = format!(
            "{kind} {name} still exists from an earlier KVCluster of this name. The operator waits until it is \
             deleted. If that takes minutes, look at its finalizers."
        );
        return Some((Reason::WaitingForDeletion, words));
    }
    let is_ours = found.is_labelled && found.owner.as_deref().is_none_or(|owner| owner == uid);
    let words = || {
        format!(
            "{kind} {name} exists, but was not made by the operator. Remove it, or create the KVCluster under another name."
        )
    };
    (!is_ours).then(|| (Reason::NameTaken, words()))
}

/// Whether `live` has everything that `wanted` asks for.
///
/// Additional fields do not matter. Neither do additional elements of lists whose elements have a
/// key. All other lists must have the same elements.
pub fn holds(live: &Value, wanted: &Value) -> bool {
    match (live, wanted) {
        (Value::Object(live), Value::Object(wanted)) => wanted.iter().all(|(key, wanted)| match live.get(key) {
            Some(live) if wanted.is_object() && (key == "limits" || key == "requests") => has_amounts(live, wanted),
            Some(live) if key == "sizeLimit" || key == "divisor" => is_same_amount(live, wanted),
            Some(live) => holds(live, wanted),
            None => is_left_out(key, wanted),
        }),
        (Value::Array(live), Value::Array(wanted)) => match wanted.first().and_then(merge_key) {
            Some(key) => wanted
                .iter()
                .all(|wanted| live.iter().any(|live| live.get(key) == wanted.get(key) && holds(live, wanted))),
            None => live.len() == wanted.len() && live.iter().zip(wanted).all(|(live, wanted)| holds(live, wanted)),
        },
        _ => live == wanted,
    }
}

/// Whether `live` has every amount that `wanted` asks for, in whatever words.
fn has_amounts(live: &Value, wanted: &Value) -> bool {
    let is_there = |(name, wanted): (&String, &Value)| live.get(name).is_some_and(|live| is_same_amount(live, wanted));
    wanted.as_object().is_some_and(|wanted| wanted.iter().all(is_there))
}

fn is_same_amount(live: &Value, wanted: &Value) -> bool {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    live == wanted || is_same(&text(live), &text(wanted))
}

/// Whether the API server may leave out this field, because it is empty.
fn is_left_out(key: &str, wanted: &Value) -> bool {
    /// Fields of ours that mean something else when they are missing.
    const EXPLICIT: [&str; 4] =
        ["automountServiceAccountToken", "enableServiceLinks", "allowPrivilegeEscalation", "maxUnavailable"];
    let is_empty = [json!({}), json!([]), json!(""), json!(false), json!(0)].contains(wanted);
    is_empty && !EXPLICIT.contains(&key)
}

/// The field by which server-side apply identifies the elements of a list like this.
fn merge_key(element: &Value) -> Option<&'static str> {
    let keys = ["name", "mountPath", "topologyKey", "uid"];
    keys.into_iter().find(|key| element.get(key).is_some())
}

impl Drift {
    /// Whether every object is as the spec says.
    pub(super) fn is_none(&self) -> bool {
        self.apply.is_empty() && self.obstacle.is_none() && self.outdated.is_none()
    }

    /// Whether the StatefulSet does not exist yet.
    pub(super) fn makes_nodes(&self) -> bool {
        self.apply.iter().any(|change| change.wanted.kind == Kind::StatefulSet && !change.exists)
    }
}
