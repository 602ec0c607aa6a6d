//! Moves keep the copies of a write. If a client was told that so many primaries have it, as many readers of
//! the newest layout have it on their synced disks, then and after every later step. So R + W > N holds.
//! The excuses are a lost disk that had the write, until its slot has a reader again, and damage to its only primary.
//! Source: docs/design.md, Moving partitions.

use driftkv_core::causality::Dot;
use driftkv_core::id::{Incarnation, RequestId};
use driftkv_core::layout::Slot;

use crate::facts::Facts;
use crate::world::{PARTITIONS, index};

/// What is wrong with the copies of a put, if anything.
pub fn check(request: RequestId, facts: &Facts) -> Option<String> {
    let (sent, dots) = (facts.sent.get(&request)?, facts.dots_of.get(&request)?);
    let key = &sent.put.key;
    if dots.iter().any(|dot| facts.is_reaped(key, *dot)) {
        return None;
    }
    let had_it = |lost: &usize| dots.iter().any(|dot| facts.has_on_disk(*lost, key, dot.actor, dot.counter));
    let was_lost = facts.lost.iter().chain(&facts.also_lost).any(had_it);
    let has = |node: Incarnation| match facts.is_lost(index(node)) {
        true => was_lost,
        false => dots.iter().any(|dot| facts.stores_now(index(node), key, *dot)),
    };
    let counts = |slot: &&Slot| match **slot {
        Slot::Held(reader) | Slot::Joining(reader, _) => has(reader),
        Slot::Leaving(reader, leaver) => has(reader) && has(leaver),
        Slot::Filling(_) => was_lost,
    };
    let row = facts.layout.row(key.partition(PARTITIONS));
    let (copies, reported) = (row.iter().filter(counts).count() as u32, sent.primaries);
    let was_damaged = |dot: &Dot| facts.sole.iter().any(|(of, top)| of == key && top.actor == dot.actor && top >= dot);
    (copies < reported && !(reported == 1 && (was_lost || dots.iter().any(was_damaged)))).then(|| {
        let (number, version) = (request.0 >> 64, facts.layout.version);
        format!("put {number} was on {reported} primaries, and is on {copies} in layout {version}: {row:?}")
    })
}
