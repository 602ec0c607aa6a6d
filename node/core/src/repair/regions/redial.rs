//! Looks for another gateway when the present one is silent, sick or takes no states. The address of a region leads to
//! any of its nodes, so this node closes its stream and dials again, until a gateway answers that works.
//!
//! Invariant: the attempts are limited, so a region without a better node keeps its streams for seconds at a time.
//! Not here: when a call is late (`sender`, `greetings`).

use crate::base::planted::{Bug, planted};
use crate::shared::Shared;
use crate::shared::effect::{Health, RegionEffect};
use crate::shared::outbox::Release;

/// So many attempts may follow each other at once. After that, there is one in each timeout.
const BURST: u64 = 12;
/// A new stream has so many round trips for its first answer. A further part of an interval is for resolving
/// the name, and grows with each attempt.
const ROUND_TRIPS: u64 = 6;

/// Whether this node advises the senders of other regions to look for another gateway.
pub(super) fn is_poor_gateway(shared: &Shared) -> bool {
    // A minority may have its quorums, but it lacks the owners of some keys, and the others would see nothing.
    let is_sick = !shared.health().can_serve() || shared.count_present() < shared.majority_of_members();
    // A node that is sick again and again would otherwise keep the senders that reach it between two episodes.
    let is_recovering = shared.health_of(shared.me()) == Health::Recovering && !planted(Bug::RecoveringGatewayKept);
    let works = |member| shared.is_present(member) && shared.health_of(member) == Health::Working;
    is_sick || (is_recovering && shared.other_members().into_iter().any(works))
}

/// Closes the stream to a region. The next one may reach another gateway, which has tokens of its own.
pub(super) fn hang_up(shared: &mut Shared, name: &str) {
    if let Some(link) = shared.links.of.get_mut(name) {
        (link.offered, link.token) = (None, None);
    }
    shared.tell_driver(Release::Now, RegionEffect::Hangup { region: name.to_owned() });
}

/// Closes a stream that is of no use, and dials again at once if an attempt is left.
pub(super) fn give_up(shared: &mut Shared, name: &str) {
    if !try_another(shared, name, BURST) {
        hang_up(shared, name);
    }
}

/// The gateway has refused states. Its whole region may do so, and half of the attempts are kept for clearer cases.
pub(super) fn on_refusals(shared: &mut Shared, name: &str) {
    try_another(shared, name, BURST / 2);
}

/// Replaces the stream if one of `burst` attempts is left. Returns whether it is being replaced.
fn try_another(shared: &mut Shared, name: &str, burst: u64) -> bool {
    let (now, cost_ms, interval_ms) = (shared.now(), shared.region_timeout_ms(), shared.settings.region_interval_ms);
    // Without a greeting, nobody knows how long an answer takes.
    let Some(link) = shared.links.of.get_mut(name).filter(|link| link.greeting.is_some()) else { return false };
    let redial = &mut link.redial;
    let attempts = now.until(redial.paid_at).div_ceil(cost_ms);
    let is_spent = attempts >= burst && !planted(Bug::RedialsForEver);
    if redial.is_closing || is_spent {
        return redial.is_closing;
    }
    (redial.is_closing, redial.paid_at) = (true, redial.paid_at.max(now).plus(cost_ms));
    redial.answer_by = Some(now.plus(interval_ms * (attempts + 3) / BURST + ROUND_TRIPS * link.round_trip_ms));
    hang_up(shared, name);
    true
}

/// A gateway has answered, and has said whether it is sick.
pub(super) fn on_answer(shared: &mut Shared, name: &str, is_sick: bool) {
    if let Some(link) = shared.links.of.get_mut(name).filter(|link| !link.redial.is_closing) {
        link.redial.answer_by = None;
    }
    if is_sick && !planted(Bug::SickGatewayKept) {
        try_another(shared, name, BURST);
    }
}

/// Replaces the new streams that have not answered in time.
pub(super) fn tick(shared: &mut Shared) {
    let (now, mut silent) = (shared.now(), Vec::new());
    for (name, link) in &mut shared.links.of {
        if link.redial.answer_by.take_if(|at| *at <= now).is_some() {
            link.redial.is_closing = false;
            silent.push(name.clone());
        }
    }
    for name in silent.iter().filter(|_| !planted(Bug::SilentGatewayAwaited)) {
        try_another(shared, name, BURST);
    }
}
