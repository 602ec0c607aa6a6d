//! No deleted value returns. If a put took effect, the values that it covered are not among the
//! final siblings.
//! Source: docs/design.md, Causality and Put. A covered dot never returns. Its value may return
//! under another dot if the client had retried the put that wrote it, because a retry through a
//! second coordinator can write once more. Such values are counted. A value that was sent only once
//! must not return.

use driftkv_core::causality::{Dot, State};
use driftkv_core::effect::Intent;
use driftkv_core::id::{Key, RequestId};

use crate::facts::{Facts, Sent, covers, hides};
use crate::trace;

/// The values that returned although they must not, and the number of values that a retry wrote
/// again.
pub fn check(key: &Key, last: &State, facts: &Facts) -> (Vec<String>, usize) {
    let (mut broken, mut by_retry) = (Vec::new(), 0);
    let took_effect = |request: &RequestId| facts.mints_of(key, *request).any(|(dot, _)| last.knows(dot));
    let puts =
        facts.sent.iter().filter(|(request, s)| s.put.key == *key && (s.is_acknowledged || took_effect(request)));
    for (request, sent) in puts {
        for (dot, payload) in last.dots().filter(|(_, p)| p.value.is_some() && p.request != *request) {
            if has_covered(facts, key, last, *request, sent, dot) {
                broken.push(format!("{:?} is back, covered by put {}", payload.value, request.0 >> 64));
            } else if sent.put.write.intent() == Some(Intent::WithContext) && sent.seen.contains(&payload.request) {
                let is_retried = facts.sent.get(&payload.request).is_some_and(|s| s.attempts > 1);
                by_retry += usize::from(is_retried);
                if !is_retried {
                    broken.push(format!("{:?} is back as {}, though it was sent once", payload.value, trace::dot(dot)));
                }
            }
        }
    }
    (broken, by_retry)
}

/// Whether this put must have covered `dot`, judging by its context and by the events that are left
/// of it.
fn has_covered(facts: &Facts, key: &Key, last: &State, request: RequestId, sent: &Sent, dot: Dot) -> bool {
    let by_context = sent.put.write.intent() == Some(Intent::WithContext) && covers(&sent.context, dot);
    by_context || facts.mints_of(key, request).any(|(own, mint)| last.knows(own) && hides(&mint.after, dot))
}
