//! Decides whether a backup can do without a member that does not serve.
//! Invariant: it leaves out at most one, and only if the quorums of the spec put every write on another disk too.

use super::members::serving;
use super::{Inputs, lost};
use crate::controller::kind::Kind;
use crate::controller::resources::has_write_quorum_of_one;
use crate::crd::snapshot::{Snapshots, absentee};

/// The ordinal of the member that a backup with these snapshots leaves out, if any.
///
/// Errors: what the backup waits for, as the end of a sentence.
pub(super) fn choose(inputs: &Inputs<'_>, snapshots: &Snapshots) -> Result<Option<u32>, String> {
    let waits = "waits until all members serve and no partition moves.";
    let layout = inputs.observed.layout.as_ref().ok_or(waits)?;
    let is_at_rest = layout.slots_left == 0 && layout.leaving.is_empty();
    // A restore gives the copies to the ordinals from 0 on.
    let is_away = |ordinal: &u32| !serving(inputs).any(|(other, _)| other == *ordinal);
    let wanted = (0..).take(layout.members.len()).filter(|ordinal| Some(*ordinal) != absentee(snapshots));
    let away: Vec<u32> = wanted.filter(is_away).collect();
    let why = match *away.as_slice() {
        [] if is_at_rest => return Ok(absentee(snapshots)),
        [] => return Err(waits.to_owned()),
        [only] if is_at_rest && snapshots.is_empty() => match objection(inputs, only) {
            Some(why) => why,
            None => return Ok(Some(only)),
        },
        _ => "",
    };
    let names: Vec<String> = away.iter().map(|ordinal| inputs.names.node(*ordinal)).collect();
    Err(format!("{waits} Away: {}.{why} `kubectl driftkv export` needs only a read quorum.", names.join(", ")))
}

/// Why the backup cannot leave out this member, which is the only one that is away.
fn objection(inputs: &Inputs<'_>, ordinal: u32) -> Option<&'static str> {
    let (spec, observed) = (&inputs.cluster.spec, inputs.observed);
    let has_single_copies = serving(inputs).any(|(_, node)| {
        node.settings.get("--write-quorum").is_some_and(|quorum| quorum == "1")
            || node.store.as_ref().is_some_and(|store| store.keys_damaged > 0)
    });
    let mut configs = observed.pods.values().filter_map(|pod| observed.object(Kind::ConfigMap, pod.config.as_ref()?));
    let has_weak_bucket = spec.buckets.iter().any(|bucket| bucket.write_quorum == Some(1))
        || configs.any(|map| has_write_quorum_of_one(&map.body));
    if !lost::is_dispensable(inputs, ordinal) || has_single_copies || has_weak_bucket || spec.unsafe_leadership {
        return Some(" The other members may lack writes that it has acknowledged.");
    }
    if lost::successors(inputs).next().is_some() {
        return Some(" Its volume must be replaced or put back first.");
    }
    let stays_away = match observed.pods.get(&ordinal) {
        Some(pod) => {
            let is_fenced = pod.is_late && observed.nodes.contains_key(&ordinal);
            pod.stuck.is_some() || pod.is_overdue || is_fenced || observed.stays_silent(pod)
        }
        None => observed.absent.contains_key(&ordinal),
    };
    (!stays_away).then_some(" If it stays away, the backup is made without it.")
}
