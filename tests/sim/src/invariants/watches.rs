//! A watch reports a change exactly if it shows something else than the answer that gave its bookmark. It does not end
//! early with a read that only lags behind that answer, and never reports such a read if it needed fallbacks.
//! Source: docs/design.md, Watching.

use bytes::Bytes;
use driftkv_core::effect::{Reply, Watched};
use driftkv_core::id::Key;
use driftkv_core::map::Entry;

use super::Invariant;
use crate::world::clusters::context_in;

/// Bookmarks leave out a context with more writers.
const WRITERS_MAX: usize = 64;

/// What an application sees of a reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shown {
    /// The values with their expiries, sorted.
    Values(Vec<(Option<Bytes>, Option<u64>)>),
    /// The entries of a map.
    Entries(Vec<Entry>),
}

impl Shown {
    /// Leaves out the context, the ids of the puts and who has answered.
    pub fn of(reply: &Reply) -> Shown {
        match reply {
            Reply::Get { siblings, .. } => {
                let mut values: Vec<_> = siblings.iter().map(|it| (it.value.clone(), it.expires_ms)).collect();
                values.sort();
                Shown::Values(values)
            }
            Reply::Map { entries, .. } => Shown::Entries(entries.clone()),
            Reply::Put { .. } | Reply::Redis { .. } => unreachable!("a read is answered like a put"),
        }
    }
}

/// What is wrong with an answer, if anything. `last` is the reply that came with the bookmark, if the call had one.
pub fn check(key: &Key, last: Option<&Reply>, watched: &Watched, is_time_up: bool) -> Option<(Invariant, String)> {
    if !watched.is_changed && !is_time_up {
        return Some((Invariant::WatchesReportChanges, "it ends without a change before its time".to_owned()));
    }
    let (last, now) = (last?, &*watched.reply);
    let (before, after) = (Shown::of(last), Shown::of(now));
    match (watched.is_changed, before == after) {
        (true, true) => Some((Invariant::WatchesReportChanges, format!("it reports {after:?} again"))),
        (false, false) => Some((Invariant::WatchersLearn, format!("it hides that {before:?} is now {after:?}"))),
        _ if !is_time_up && is_behind(key, last, now) && !may_have_expired(&before, &after) => {
            Some((Invariant::WatchesReportChanges, format!("the older {after:?} ends the wait after {before:?}")))
        }
        (true, _) if !now.achieved().is_strict && is_behind(key, last, now) => {
            Some((Invariant::WatchesReportChanges, format!("fallbacks show the older {after:?} after {before:?}")))
        }
        _ => None,
    }
}

/// Whether all that differs is that values with an expiry are gone.
fn may_have_expired(before: &Shown, after: &Shown) -> bool {
    let (Shown::Values(before), Shown::Values(after)) = (before, after) else { return false };
    after.iter().all(|value| before.contains(value)) && before.iter().all(|it| it.1.is_some() || after.contains(it))
}

/// Only values without a leader have contexts that clients can compare.
fn is_behind(key: &Key, last: &Reply, now: &Reply) -> bool {
    let context = |reply: &Reply| match reply {
        Reply::Get { context, by: None, .. } => context_in(context, key),
        _ => None,
    };
    let (Some(last), Some(now)) = (context(last), context(now)) else { return false };
    let mut both = last.clone();
    both.join(&now);
    both == last && now != last && last.0.len() <= WRITERS_MAX
}
