//! Events of a KVCluster, which `kubectl describe` shows. Their reasons come from [`Reason`].
//! Invariant: an event that cannot be written is only logged, and never fails a pass.

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::runtime::events::{Event, EventType, Recorder};
use twox_hash::XxHash3_64;

use super::error::call;
use super::plan::{CHAOS_ACTIVE, SHARED};
use super::reason::Reason;
use super::security::SECURED;

/// The API server refuses longer notes.
const NOTE_BYTES_MAX: usize = 1_000;

/// Something that happened, and becomes an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEvent {
    /// Whether it is a problem.
    pub is_warning: bool,
    /// The reason, one of [`Reason`].
    pub reason: String,
    /// The note that people read.
    pub note: String,
    /// The kind and name of the object that it happened to, if that is not the KVCluster itself.
    /// Events with the same reason, note and object are summed up.
    pub object: Option<(String, String)>,
}

impl NewEvent {
    /// An event that is no problem.
    pub fn normal(reason: Reason, note: impl Into<String>) -> NewEvent {
        NewEvent { is_warning: false, reason: reason.to_string(), note: note.into(), object: None }
    }

    /// An event that somebody should look at.
    pub fn warning(reason: Reason, note: impl Into<String>) -> NewEvent {
        NewEvent { is_warning: true, ..NewEvent::normal(reason, note) }
    }

    /// The same event, about another object than the KVCluster.
    pub fn to(self, kind: impl ToString, name: &str) -> NewEvent {
        NewEvent { object: Some((kind.to_string(), name.to_owned())), ..self }
    }
}

/// The changes of conditions that are worth an event.
///
/// These are a new problem, a new reason or other advice in Degraded, Ready turning true, and each
/// step of an experiment or of security.
pub fn transitions(before: &[Condition], after: &[Condition]) -> Vec<NewEvent> {
    let find = |all: &[Condition], kind: &str| all.iter().find(|condition| condition.type_ == kind).cloned();
    let mut new_events = Vec::new();
    if let Some(now) = find(after, "Degraded") {
        let was = find(before, "Degraded");
        let is_new = was.as_ref().is_none_or(|was| was.status != now.status || is_other_problem(was, &now));
        if is_new && now.status == "True" {
            new_events.push(NewEvent { is_warning: true, reason: now.reason, note: now.message, object: None });
        }
    }
    if let Some(now) = find(after, "Ready") {
        let was_true = find(before, "Ready").is_some_and(|was| was.status == "True");
        if now.status == "True" && !was_true {
            let note = format!("Ready: {}", now.message);
            new_events.push(NewEvent { is_warning: false, reason: now.reason, note, object: None });
        }
    }
    new_events.extend(find(after, CHAOS_ACTIVE).and_then(|now| experiment(find(before, CHAOS_ACTIVE), now)));
    let secured = find(after, SECURED).and_then(|now| security(find(before, SECURED), now));
    new_events.extend(secured.filter(|new| new_events.iter().all(|reported| reported.note != new.note)));
    new_events.extend(find(after, SHARED).and_then(|now| sharing(find(before, SHARED), now)));
    new_events
}

/// The event for a new reason of `Shared` that needs a person, and for its end.
fn sharing(was: Option<Condition>, now: Condition) -> Option<NewEvent> {
    let bad = [Reason::RegionSecretUnusable, Reason::RegionRefused, Reason::RegionUnreachable, Reason::InvalidSpec];
    let is_bad = |condition: &Condition| bad.iter().any(|reason| reason.to_string() == condition.reason);
    let is_new = was.as_ref().is_none_or(|was| was.reason != now.reason);
    let is_warning = is_bad(&now);
    let is_notable = is_new && (is_warning || was.as_ref().is_some_and(is_bad));
    is_notable.then_some(NewEvent { is_warning, reason: now.reason, note: now.message, object: None })
}

/// The event for a new reason of `Secured`. A cluster that has always been unsecured causes none.
fn security(was: Option<Condition>, now: Condition) -> Option<NewEvent> {
    let is_one_of = |reasons: &[Reason]| reasons.iter().any(|reason| reason.to_string() == now.reason);
    let is_warning =
        is_one_of(&[Reason::FolderProblem, Reason::KeysGone, Reason::SecurityDropped, Reason::SecurityOutdated]);
    let is_new = was.map_or(!is_one_of(&[Reason::Open]), |was| was.reason != now.reason);
    is_new.then_some(NewEvent { is_warning, reason: now.reason, note: now.message, object: None })
}

/// Whether the condition names another problem than before.
///
/// The messages of the first three reasons change while the problem stays the same.
fn is_other_problem(was: &Condition, now: &Condition) -> bool {
    let varies = [Reason::ApiUnavailable, Reason::NodesSilent, Reason::NodesNotReady];
    let says_more = !varies.iter().any(|reason| reason.to_string() == now.reason);
    was.reason != now.reason || (says_more && without_times(&was.message) != without_times(&now.message))
}

/// The words of `message` without durations such as `10s` and `2m40s`, by which Kubernetes says how
/// long it waits before it tries again.
fn without_times(message: &str) -> Vec<&str> {
    let is_time = |word: &str| {
        word.starts_with(|c: char| c.is_ascii_digit())
            && word.ends_with(['s', 'm', 'h'])
            && word.chars().all(|c| c.is_ascii_digit() || "hms.".contains(c))
    };
    message.split(' ').filter(|word| !is_time(word)).collect()
}

/// The event for a new step of an experiment. A refusal is also new if only its message changed.
fn experiment(was: Option<Condition>, now: Condition) -> Option<NewEvent> {
    let is_bad = [
        Reason::ChaosInvalid,
        Reason::ChaosNotPermitted,
        Reason::ChaosBlastRadius,
        Reason::ChaosRefused,
        Reason::ChaosIdUsed,
    ]
    .iter()
    .any(|reason| reason.to_string() == now.reason);
    let is_new = was.is_none_or(|was| {
        was.status != now.status || was.reason != now.reason || (is_bad && was.message != now.message)
    });
    is_new.then_some(NewEvent { is_warning: is_bad, reason: now.reason, note: now.message, object: None })
}

/// Writes the events, in order.
pub async fn publish(recorder: &Recorder, about: &ObjectReference, new_events: &[NewEvent]) {
    for new_event in new_events {
        let event = Event {
            type_: if new_event.is_warning { EventType::Warning } else { EventType::Normal },
            reason: new_event.reason.clone(),
            note: Some(cut(&new_event.note)),
            action: action(&new_event.note),
            secondary: new_event.object.as_ref().map(|(kind, name)| ObjectReference {
                kind: Some(kind.clone()),
                name: Some(name.clone()),
                namespace: about.namespace.clone(),
                ..ObjectReference::default()
            }),
        };
        if let Err(error) = call("write an event", recorder.publish(&event, about)).await {
            tracing::warn!(%error, reason = %new_event.reason, "an event was not written");
        }
    }
}

/// The action of an event, with a hash of its note.
///
/// Events that agree in everything but their notes are summed up under the first note. The hash
/// makes another note another event.
fn action(note: &str) -> String {
    let words = without_times(note).join(" ");
    format!("Reconcile-{:08x}", XxHash3_64::oneshot(words.as_bytes()) >> 32)
}

fn cut(note: &str) -> String {
    let end = (0..=note.len().min(NOTE_BYTES_MAX)).rev().find(|at| note.is_char_boundary(*at)).unwrap_or(0);
    note.get(..end).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::indexing_slicing)]
    use k8s_openapi::jiff::Timestamp;

    use super::{Condition, Reason, action, cut, transitions};
    use crate::controller::plan;

    fn condition(kind: &str, value: &str, reason: Reason) -> Condition {
        plan::condition(&[], Some(1), kind, value, reason, "words".to_owned(), Timestamp::UNIX_EPOCH)
    }

    #[test]
    fn only_changes_are_reported() {
        let well =
            [condition("Degraded", "False", Reason::AsSpecified), condition("Ready", "True", Reason::QuorumServing)];
        let ill = [condition("Degraded", "True", Reason::NodeStuck), condition("Ready", "False", Reason::NodeStuck)];
        let worse =
            [condition("Degraded", "True", Reason::MixedClusters), condition("Ready", "False", Reason::MixedClusters)];
        assert!(transitions(&well, &well).is_empty() && transitions(&ill, &ill).is_empty());
        assert_eq!(transitions(&well, &ill)[0].reason, "NodeStuck");
        assert_eq!(transitions(&ill, &worse)[0].reason, "MixedClusters");
        let again = transitions(&ill, &well);
        assert_eq!((again.len(), again[0].is_warning), (1, false));
    }

    #[test]
    fn each_step_of_an_experiment_is_reported_once_and_a_refusal_is_a_warning() {
        let said = |value: &str, reason: Reason, message: &str| {
            [Condition { message: message.to_owned(), ..condition("ChaosActive", value, reason) }]
        };
        let active = said("True", Reason::ChaosInjected, "at 4 of 5 nodes");
        let more = said("True", Reason::ChaosInjected, "at 5 of 5 nodes");
        let refused = said("False", Reason::ChaosInvalid, "line 3");
        let otherwise = said("False", Reason::ChaosInvalid, "line 4");
        let reported = |before: &[Condition], after: &[Condition]| -> Vec<bool> {
            transitions(before, after).iter().map(|new_event| new_event.is_warning).collect()
        };
        assert_eq!(reported(&[], &active), [false]);
        assert!(reported(&active, &more).is_empty() && reported(&refused, &refused).is_empty());
        assert_eq!((reported(&active, &refused), reported(&refused, &otherwise)), (vec![true], vec![true]));
    }

    #[test]
    fn another_problem_is_another_event_even_if_its_reason_is_the_same() {
        let said = |reason: Reason, message: &str| {
            [Condition { message: message.to_owned(), ..condition("Degraded", "True", reason) }]
        };
        let count =
            |reason: Reason, before: &str, after: &str| transitions(&said(reason, before), &said(reason, after)).len();
        assert_eq!(count(Reason::ApplyRejected, "no room for x", "no room for y"), 1);
        assert_eq!(count(Reason::NodeStuck, "back-off 10s restarting", "back-off 2m40s restarting"), 0);
        assert_eq!(count(Reason::ApiUnavailable, "list pods: 503", "list Services: 503"), 0);
        assert_ne!(action("cannot pull driftkv:0.1.O"), action("cannot pull driftkv:1.1.0"));
        assert_eq!(action("back-off 10s restarting"), action("back-off 20s restarting"));
    }

    #[test]
    fn long_notes_end_between_characters() {
        assert!(cut(&"ä".repeat(900)).len() <= 1_000);
    }
}
