//! Compares the objects that exist with those that the spec asks for.
//! Invariants:
//! - An object that already has everything that is asked for is not written. So a settled cluster
//!   causes no writes.
//! - An object that belongs to somebody else is neither written nor deleted.
//! - Fields that the operator does not set are left alone.
//! - A refused object is not applied, and is no reason to wait. Only its fields that follow the members change.

use serde_json::{Value, json};

use super::conditions::was_formed;
use super::quantity::is_same;
use super::{Change, Deletion, Inputs, volumes};
use crate::controller::kind::Kind;
use crate::controller::observe::{Found, RESTARTED_AT};
use crate::controller::reason::Reason;
use crate::controller::resources::{Objection, Wanted, merge};

/// What differs between the objects that exist and those that the spec asks for.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Drift {
    pub(super) apply: Vec<Change>,
    /// Merge patches for refused objects.
    pub(super) patch: Vec<Wanted>,
    /// Whether the StatefulSet must stay as it is, because it or something that its pods need is refused.
    pub(super) is_set_held: bool,
    pub(super) orphans: Vec<Deletion>,
    /// The StatefulSet, if it cannot be changed to what the spec asks for and must be created again.
    pub(super) outdated: Option<Deletion>,
    /// The first object that must not be written, with the reason and a message.
    pub(super) obstacle: Option<(Reason, String)>,
}

pub(super) fn compare(inputs: &Inputs<'_>) -> Drift {
    let mut drift = Drift { is_set_held: is_set_held(inputs), ..Drift::default() };
    let observed = inputs.observed;
    // A cluster with data needs its StatefulSet, whatever one of its claims waits for.
    let is_new = observed.layout.is_none() && !was_formed(inputs);
    for wanted in inputs.wanted.iter().filter(|wanted| !observed.kinds_absent.contains(&wanted.kind)) {
        let objection = observed.objections.iter().find(|it| it.kind == wanted.kind && it.name == wanted.name);
        let is_held =
            objection.is_some_and(Objection::is_refusal) || (wanted.kind == Kind::StatefulSet && drift.is_set_held);
        let wanted = &keep_restart(inputs, wanted);
        match observed.object(wanted.kind, &wanted.name) {
            None if is_held => {}
            None => match volumes::left_over(inputs).filter(|_| wanted.kind == Kind::StatefulSet && is_new) {
                Some(message) => drift.obstacle = drift.obstacle.or(Some((Reason::OtherVolumes, message))),
                None => drift.apply.push(Change { wanted: wanted.clone(), exists: false }),
            },
            Some(found) => match obstacle(found, inputs.uid()) {
                Some(obstacle) => drift.obstacle = drift.obstacle.or(Some(obstacle)),
                None if is_held => drift.patch.extend(patch(found, wanted)),
                None if volumes::is_outdated(inputs, found) => {
                    let set = doomed(found, "because the spec asks for other volumes");
                    drift.outdated = Some(Deletion { keeps_pods: observed.layout.is_some(), ..set });
                }
                None if objection.is_some_and(|objection| objection.is_settled) => {}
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

/// Whether the StatefulSet is refused, or an object that is missing and that its pods need.
///
/// A new cluster needs every object. Without its NetworkPolicy, for example, it would be open to everybody.
fn is_set_held(inputs: &Inputs<'_>) -> bool {
    let observed = inputs.observed;
    let is_new = !was_formed(inputs) && observed.object(Kind::StatefulSet, &inputs.names.cluster).is_none();
    observed.objections.iter().filter(|objection| objection.is_refusal()).any(|Objection { kind, name, .. }| {
        let is_needed = is_new || matches!(kind, Kind::ConfigMap | Kind::ServiceAccount);
        *kind == Kind::StatefulSet || (is_needed && observed.object(*kind, name).is_none())
    })
}

/// The fields of a refused object that follow the members, if any of them differs.
fn patch(found: &Found, wanted: &Wanted) -> Option<Wanted> {
    let fields = match wanted.kind {
        Kind::StatefulSet => ["replicas", "persistentVolumeClaimRetentionPolicy"],
        Kind::PodDisruptionBudget => ["maxUnavailable", "minAvailable"],
        _ => return None,
    };
    let part = |body: &Value| {
        let value = |field: &str| body.pointer(&format!("/spec/{field}")).cloned().unwrap_or_default();
        json!({"spec": Value::from_iter(fields.map(|field| (field, value(field))))})
    };
    let body = part(&wanted.body);
    (body != part(&found.body)).then(|| Wanted { body, ..wanted.clone() })
}

/// `wanted` with the mark of the last `kubectl rollout restart`. Without it, a StatefulSet that is created
/// again would have another template than its pods.
fn keep_restart(inputs: &Inputs<'_>, wanted: &Wanted) -> Wanted {
    let mark = |set: &Value| Some(set.pointer("/spec/template/metadata/annotations")?.get(RESTARTED_AT)?.clone());
    let mut wanted = wanted.clone();
    if wanted.kind != Kind::StatefulSet || mark(&wanted.body).is_some() {
        return wanted;
    }
    let newest = inputs.observed.pods.values().max_by_key(|pod| pod.made_s);
    let known = match inputs.observed.object(wanted.kind, &wanted.name) {
        Some(found) => mark(&found.body),
        None => newest.and_then(|pod| pod.restarted_at.clone()).map(Value::from),
    };
    if let Some(time) = known {
        merge(&mut wanted.body, json!({"spec": {"template": {"metadata": {"annotations": {RESTARTED_AT: time}}}}}));
    }
    wanted
}

fn doomed(found: &Found, why: &'static str) -> Deletion {
    Deletion { kind: found.kind, name: found.name.clone(), uid: found.uid.clone(), why, keeps_pods: false }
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
        let message = format!("{kind} {name} is being deleted. The operator makes it again after that.");
        return Some((Reason::WaitingForDeletion, message));
    }
    if found.is_labelled && (found.is_deleting || found.owner.as_deref().is_some_and(|owner| owner != uid)) {
        let message = format!(
            "{kind} {name} still exists from an earlier KVCluster of this name. The operator waits until it is \
             deleted. If that takes minutes, look at its finalizers."
        );
        return Some((Reason::WaitingForDeletion, message));
    }
    let is_ours = found.is_labelled && found.owner.as_deref().is_none_or(|owner| owner == uid);
    let message = || {
        format!(
            "{kind} {name} exists, but was not made by the operator. Create the KVCluster under another name, or \
             remove that object if nobody needs it."
        )
    };
    (!is_ours).then(|| (Reason::NameTaken, message()))
}

/// Whether `live` has everything that `wanted` asks for.
///
/// Additional fields do not matter. Neither do additional elements of lists whose elements have a
/// key. All other lists must have the same elements.
pub fn holds(live: &Value, wanted: &Value) -> bool {
    lacking(live, wanted).is_none()
}

/// The first field that keeps [`holds`] from being true, such as `spec.containers[node].image`.
pub fn lacking(live: &Value, wanted: &Value) -> Option<String> {
    path_to_lack(live, wanted).map(|path| path.trim_start_matches('.').to_owned())
}

fn path_to_lack(live: &Value, wanted: &Value) -> Option<String> {
    let here = |holds: bool| (!holds).then(String::new);
    match (live, wanted) {
        (Value::Object(live), Value::Object(wanted)) => wanted.iter().find_map(|(key, wanted)| {
            let rest = match live.get(key) {
                Some(live) if wanted.is_object() && (key == "limits" || key == "requests") => {
                    here(has_amounts(live, wanted))
                }
                Some(live) if key == "sizeLimit" || key == "divisor" => here(is_same_amount(live, wanted)),
                Some(live) => path_to_lack(live, wanted),
                None => here(is_left_out(key, wanted)),
            };
            Some(format!(".{key}{}", rest?))
        }),
        (Value::Array(live), Value::Array(wanted)) => match wanted.first().and_then(merge_key) {
            Some(key) => wanted.iter().find_map(|wanted| {
                let namesakes = live.iter().filter(|live| live.get(key) == wanted.get(key));
                let rests: Vec<String> = namesakes.map(|live| path_to_lack(live, wanted)).collect::<Option<_>>()?;
                let name = wanted.get(key).and_then(Value::as_str).unwrap_or_default();
                Some(format!("[{name}]{}", rests.first().map_or("", String::as_str)))
            }),
            None => here(live.len() == wanted.len()).or_else(|| {
                let mut pairs = live.iter().zip(wanted).enumerate();
                pairs.find_map(|(index, (live, wanted))| Some(format!("[{index}]{}", path_to_lack(live, wanted)?)))
            }),
        },
        _ => here(live == wanted),
    }
}

/// Whether `live` has every amount that `wanted` asks for, in whatever notation.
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
    /// Whether every object is as the spec says, as far as it can be.
    pub(super) fn is_none(&self) -> bool {
        self.apply.is_empty() && self.obstacle.is_none() && self.outdated.is_none()
    }

    /// Whether the StatefulSet does not exist yet.
    pub(super) fn makes_nodes(&self) -> bool {
        self.apply.iter().any(|change| change.wanted.kind == Kind::StatefulSet && !change.exists)
    }
}
