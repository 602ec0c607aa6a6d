//! What `status.regions` and the condition Shared say. Both exist only while the spec or the layout names a region.
//! Invariant: they do not change while all regions are current, and otherwise only with the order of magnitude of lag
//! and backlog. Each change writes the status, which causes the next pass.

use std::time::Duration;

use driftkv_admin::regions::{BEHIND_MS, Backlog, State, Summary, buckets_with, is_gone, summarize, with_id};
use driftkv_proto::v1::{Layout, Region, StatusReply};

use crate::controller::names::hex;
use crate::controller::plan::conditions::{ConditionDraft, draft};
use crate::controller::plan::members::serving;
use crate::controller::plan::{Inputs, REFUSED, Step};
use crate::controller::reason::Reason;
use crate::crd::{KVClusterStatus, RegionStatus};
use crate::spec::{RegionSpec, SecurityMode};

/// The type of the condition that says whether all other regions are current.
pub const SHARED: &str = "Shared";
/// The states that a status has besides those of [`State`].
const GONE: &str = "gone";
const UNKNOWN: &str = "unknown";
/// When to look again while regions are being changed or linked.
const CHANGING: Duration = Duration::from_secs(2);

/// `status.regions`.
pub(in crate::controller::plan) fn statuses(inputs: &Inputs<'_>) -> Vec<RegionStatus> {
    // A CRD without `region` has no place for them.
    let has_place = inputs.cluster.spec.region.is_some() || !last(inputs).is_empty();
    if has_place { regions(inputs) } else { Vec::new() }
}

fn last<'a>(inputs: &Inputs<'a>) -> &'a [RegionStatus] {
    inputs.cluster.status.as_ref().map(|status| status.regions.as_slice()).unwrap_or_default()
}

fn regions(inputs: &Inputs<'_>) -> Vec<RegionStatus> {
    let Some(layout) = &inputs.observed.layout else {
        let unknown = |RegionStatus { name, address, cluster_id, buckets, .. }| RegionStatus {
            name,
            address,
            cluster_id,
            buckets,
            state: UNKNOWN.to_owned(),
            ..RegionStatus::default()
        };
        return last(inputs).iter().cloned().map(unknown).collect();
    };
    let members: Vec<&StatusReply> = serving(inputs).map(|(_, node)| node).collect();
    let summaries = summarize(&members, layout.replication_factor);
    let status = |region: &Region| {
        let summary = summaries.iter().find(|summary| summary.name == region.name);
        let mut status = status(layout, region, summary);
        let said = last(inputs).iter().find(|last| last.name == status.name && last.address == status.address);
        // A problem may say for how long it has lasted.
        if let Some(said) = said.filter(|said| without_digits(said) == without_digits(&status)) {
            status.problem.clone_from(&said.problem);
        }
        status
    };
    layout.regions.iter().flat_map(|held| &held.regions).map(status).collect()
}

fn without_digits(status: &RegionStatus) -> Option<String> {
    status.problem.as_ref().map(|problem| problem.replace(|letter: char| letter.is_ascii_digit(), ""))
}

fn status(layout: &Layout, region: &Region, summary: Option<&Summary>) -> RegionStatus {
    let has_cluster = !region.cluster_id.is_empty();
    let is_given_up = !has_cluster && layout.regions_gone.iter().any(|gone| gone.name == region.name);
    let state = match summary.map(|summary| summary.state) {
        Some(State::Refused | State::Unreachable) if is_given_up => GONE,
        state => state.map_or(UNKNOWN, State::as_str),
    };
    let both = || summary.into_iter().flat_map(|summary| summary.receiving.into_iter().chain([summary.sending]));
    let sum = |count: fn(Backlog) -> u64| magnitude(both().map(count).fold(0, u64::saturating_add));
    let lag_ms = both().map(|backlog| backlog.lag_ms).max().filter(|lag_ms| *lag_ms > BEHIND_MS);
    let linked = buckets_with(layout, &region.name).into_iter().filter(|(_, is_linked)| *is_linked);
    RegionStatus {
        name: region.name.clone(),
        address: region.address.clone(),
        state: state.to_owned(),
        cluster_id: has_cluster.then(|| hex(&region.cluster_id)),
        buckets: linked.map(|(bucket, _)| bucket.to_owned()).collect(),
        lag_seconds: lag_ms.and_then(|lag_ms| magnitude(lag_ms / 1_000)),
        pending_keys: lag_ms.and(sum(|backlog| backlog.keys)),
        syncing_partitions: sum(|backlog| backlog.partitions_syncing),
        problem: summary.and_then(|summary| Some(format!("{:.500}", summary.problem.as_ref()?))),
    }
}

fn magnitude(number: u64) -> Option<u64> {
    number.checked_ilog10().map(|digits| 10u64.pow(digits))
}

/// The condition Shared. `step`: what the operator does about regions now.
pub(in crate::controller::plan) fn condition(inputs: &Inputs<'_>, step: Option<&Step>) -> Option<ConditionDraft> {
    let regions = regions(inputs);
    if regions.is_empty() && inputs.cluster.spec.regions.is_empty() {
        return None;
    }
    let changing = step.map(|step| match inputs.is_paused() {
        true => {
            (Reason::Paused, "Changes of regions wait while the cluster has the annotation driftkv.io/paused.".into())
        }
        false => (step.reason, step.message.clone()),
    });
    let mut standing: Vec<(Reason, String)> = regions.iter().map(|region| standing(inputs, region)).collect();
    standing.sort_by_key(|(reason, _)| *reason);
    let all = changing
        .into_iter()
        .chain(unusable_secrets(inputs, &regions))
        .chain(unknown_ids(inputs))
        .chain(outdated_entries(inputs))
        .chain(standing);
    let (reasons, sentences): (Vec<Reason>, Vec<String>) = all.unzip();
    Some(match reasons.first() {
        None => draft(SHARED, None, Reason::RegionUnknown, "The nodes have not been told of other regions yet."),
        Some(&reason) => {
            let holds = (reason != Reason::RegionUnknown)
                .then_some(matches!(reason, Reason::RegionsCurrent | Reason::RegionCaOutdated));
            draft(SHARED, holds, reason, sentences.join(" "))
        }
    })
}

/// The reason and the sentence for one region. [`Reason`] lists the more urgent ones first.
fn standing(inputs: &Inputs<'_>, region: &RegionStatus) -> (Reason, String) {
    let RegionStatus { name, state, problem, .. } = region;
    let reasons = [
        (State::Refused.as_str(), Reason::RegionRefused),
        (State::Unreachable.as_str(), Reason::RegionUnreachable),
        (GONE, Reason::RegionGivenUp),
        (State::Linking.as_str(), Reason::RegionLinking),
        (State::Filling.as_str(), Reason::RegionBehind),
        (State::Behind.as_str(), Reason::RegionBehind),
        (State::Current.as_str(), Reason::RegionsCurrent),
    ];
    let reason = reasons.iter().find(|(word, _)| word == state).map_or(Reason::RegionUnknown, |(_, reason)| *reason);
    let mut message = match reason {
        Reason::RegionUnknown => format!("No node reports on {name}."),
        Reason::RegionGivenUp if may_be_given_up_by_restore(inputs, region) => format!(
            "{name} is given up for good, and this cluster was restored from a backup. If {name} ran before that restore \
             and still runs, keep it, because it may have newer data. Export this cluster, which may have writes of its own, \
             and replace it by a new, empty cluster (docs/regions-lost.md). If {name} is lost, or if you gave it up \
             yourself, a new, empty cluster can take its place."
        ),
        Reason::RegionGivenUp => {
            format!("{name} was given up, and waits for a new, empty cluster. Remove it from the spec if none comes.")
        }
        _ => format!("{name} is {state}."),
    };
    if let Some((seconds, keys)) = region.lag_seconds.zip(region.pending_keys) {
        message += &format!(" Its lag is at least {seconds} s, with at least {keys} pending keys.");
    }
    message.extend(problem.iter().map(|problem| format!(" The nodes say: {}.", problem.trim_end_matches('.'))));
    if reason == Reason::RegionsCurrent && inputs.cluster.spec.regions.iter().all(|known| known.name != *name) {
        message += " The spec lacks its entry, which ends no sharing.";
    }
    // Another bucket is linked, so the nodes call the region current.
    let shared = inputs.observed.layout.iter().flat_map(|layout| buckets_with(layout, name));
    match shared.into_iter().find(|(_, is_linked)| !is_linked).filter(|_| reason == Reason::RegionsCurrent) {
        Some((bucket, _)) => (Reason::RegionLinking, format!("{message} The bucket {bucket} is not linked yet.")),
        None if reason == Reason::RegionsCurrent && has_outdated_ca(inputs, name) => {
            (Reason::RegionCaOutdated, message)
        }
        None => (reason, message),
    }
}

fn has_outdated_ca(inputs: &Inputs<'_>, region: &str) -> bool {
    serving(inputs).flat_map(|(_, node)| &node.regions).any(|view| view.name == region && view.has_outdated_ca)
}

/// Whether the restore of this cluster may have given `region` up. The layout does not record who did.
fn may_be_given_up_by_restore(inputs: &Inputs<'_>, region: &RegionStatus) -> bool {
    let spec = &inputs.cluster.spec;
    let gone = inputs.observed.layout.iter().flat_map(|layout| &layout.regions_gone).rfind(|it| it.name == region.name);
    let is_in_spec = gone.is_some_and(|gone| spec.regions_gone().iter().any(|id| *gone.cluster_id == *id));
    let do_nodes_say_so = region.problem.as_ref().is_some_and(|problem| problem.contains("restored from a backup"));
    !is_in_spec && (spec.restore_from.is_some() || do_nodes_say_so)
}

/// The Secrets of regions that did not reach the nodes.
fn unusable_secrets(inputs: &Inputs<'_>, regions: &[RegionStatus]) -> Vec<(Reason, String)> {
    let spec = &inputs.cluster.spec;
    let is_cut_off = |name: &str| regions.iter().any(|it| it.name == name && it.state == State::Unreachable.as_str());
    let unmounted = spec.regions.iter().filter(|it| it.secret.is_some() && !spec.wants_credentials());
    let unmounted = unmounted.filter(|region| is_cut_off(&region.name)).map(|region| {
        format!("The secret of {} has no effect, because only nodes with spec.security read one.", region.name)
    });
    let is_required = spec.security.as_ref().is_some_and(|security| security.mode == SecurityMode::Required);
    let unnamed = spec.regions.iter().filter(|it| it.secret.is_none() && is_required && is_cut_off(&it.name));
    let unnamed = unnamed.map(|RegionSpec { name, .. }| {
        format!(
            "The entry of {name} in spec.regions has no field secret. Set it to the name of the Secret that `kubectl \
             driftkv region secret` prints in {name}."
        )
    });
    let all = inputs.observed.region_secret_problems.iter().cloned().chain(unmounted).chain(unnamed);
    all.map(|message| (Reason::RegionSecretUnusable, message)).collect()
}

/// The ids in `gone` that the layout has never known.
fn unknown_ids(inputs: &Inputs<'_>) -> Vec<(Reason, String)> {
    let Some(layout) = &inputs.observed.layout else { return Vec::new() };
    let is_unknown = |id: &[u8; 16]| with_id(layout, id).is_none() && !is_gone(layout, id);
    let message = |id: [u8; 16]| {
        format!(
            "Nothing was given up for gone: {}, because no region has had this id. Take it from status.regions, or \
             remove the field.",
            hex(&id)
        )
    };
    let unknown = inputs.cluster.spec.regions_gone().into_iter().filter(is_unknown);
    unknown.map(|id| (Reason::InvalidSpec, message(id))).collect()
}

/// The entries that are not followed, because they are from before their region was given up.
fn outdated_entries(inputs: &Inputs<'_>) -> Vec<(Reason, String)> {
    let Some((layout, mut declared)) = inputs.observed.layout.as_ref().zip(inputs.cluster.spec.declaration()) else {
        return Vec::new();
    };
    let sentences = super::ignore_outdated_entries(inputs.cluster, layout, &mut declared);
    sentences.into_iter().map(|sentence| (Reason::InvalidSpec, format!("{sentence}."))).collect()
}

/// When the condition in `status` needs the next look. `None`: it needs none of its own.
pub(in crate::controller::plan) fn requeue(status: &KVClusterStatus) -> Option<Duration> {
    let shared = status.conditions.iter().find(|it| it.type_ == SHARED && it.status != "True")?;
    let is_changing = shared.reason == Reason::ChangingRegions.to_string();
    Some(if is_changing { CHANGING } else { REFUSED })
}
