//! No acknowledged write is lost. At the end it is among the siblings, or a put that was allowed to
//! cover it has covered it.
//! Source: docs/guarantees.md, Writes. Crashes, cuts and the loss of unsynced data are
//! unlimited in these runs, and in some data directories are wiped, rolled back or declared lost. All
//! writes of those have W=2 or more, so no loss is excused. A restore excuses the writes after its hold.
//! A tombstone counts as lost only if no trace of it is left. Clients never see tombstones, so any
//! put may cover one.

use driftkv_core::causality::{Dot, State};
use driftkv_core::id::{Key, RequestId};

use crate::facts::{Facts, Sent, hides};
use crate::trace;

/// The acknowledged puts that are missing from `last`, the final state of the replicas.
pub fn check(key: &Key, last: &State, facts: &Facts) -> Vec<String> {
    let acknowledged = facts.sent.iter().filter(|(_, s)| s.is_acknowledged && s.put.key == *key);
    let lost = acknowledged.filter(|(request, sent)| {
        let is_shown = last.dots().any(|(_, payload)| payload.request == **request);
        !is_shown && !facts.mints_of(key, **request).any(|(dot, _)| is_covered(key, last, facts, dot, **request, sent))
    });
    lost.map(|(request, sent)| {
        let dots: Vec<String> = facts.dots_of.get(request).into_iter().flatten().map(|dot| trace::dot(*dot)).collect();
        let number = request.0 >> 64;
        format!(
            "put {number} of {:?}, acknowledged, is neither shown nor covered; its dots were {dots:?}",
            sent.put.write.bytes()
        )
    })
    .collect()
}

fn is_covered(key: &Key, last: &State, facts: &Facts, dot: Dot, request: RequestId, sent: &Sent) -> bool {
    let is_allowed = || facts.sent.keys().any(|by| facts.may_cover(key, *by, dot, request));
    hides(last, dot) && (sent.put.write.is_delete() || is_allowed())
}
