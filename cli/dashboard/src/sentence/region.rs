//! The sentences about the other region that is worst off, and about keys that wait for one.

use driftkv_admin::reaping::{blocking_regions, cause};
use driftkv_admin::regions::{State, Summary};

use super::{faults, say};
use crate::api::{Level, Sentence};
use crate::phrases::count;
use crate::picture::ClusterView;
use crate::regions;

const STATUS: &str = "region status";
/// A region that blocks reaping for less than this is probably just restarting a node.
const GRACE_PERIOD_MS: u64 = 10_000;

/// `None`: all regions are current, or there are none.
pub(super) fn of(picture: &ClusterView) -> Option<Sentence> {
    let summaries = regions::summaries(picture);
    let Summary { name, state, sending, .. } = summaries.iter().rev().max_by_key(|it| regions::level(it.state))?;
    let waiting = match sending.keys {
        0 => String::new(),
        keys => format!(", and {} for it", count(keys, "key waits", "keys wait")),
    };
    let (text, advice) = match state {
        State::Current => return None,
        State::Refused => {
            (format!("Nothing is exchanged with the region {name}."), "The reason stands below, with what to do.")
        }
        State::Unreachable => (
            format!("The region {name} does not answer{waiting}."),
            "This region serves meanwhile, and sends its backlog when the link is back.",
        ),
        State::Linking => (
            format!("No bucket is exchanged with the region {name} yet."),
            "The nodes link a bucket when all its regions declare it.",
        ),
        State::Filling => (
            format!("A full sync with the region {name} is running."),
            "It follows a new link or a lost node. Until it ends, a get may miss keys that are on their way.",
        ),
        State::Behind => (
            format!("The exchange with the region {name} is behind."),
            "The nodes catch up by themselves. If the lag keeps growing, check the link.",
        ),
    };
    let sentence = say(regions::level(*state), text);
    let is_injected = matches!(state, State::Unreachable | State::Behind)
        && faults(picture).any(|fault| fault.region() == Some(name));
    Some(if is_injected { sentence.injected() } else { sentence.advise(advice, STATUS) })
}

/// `None`: no deleted or expired key waits for another region.
pub(super) fn reaping(picture: &ClusterView) -> Option<Sentence> {
    let region =
        blocking_regions(picture.answers()).into_iter().find(|it| it.keys > 0 && it.for_ms >= GRACE_PERIOD_MS)?;
    let waiting =
        count(region.keys, "copy of a deleted or expired key waits", "copies of deleted or expired keys wait");
    let advice = format!("It {}. Until that ends, the keys keep their space and quota.", cause(&region));
    Some(say(Level::Warning, format!("{waiting} for the region {}.", region.name)).advise(&advice, super::STATUS))
}
