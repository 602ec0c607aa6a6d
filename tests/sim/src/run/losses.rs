//! Two disks are lost at the same moment, and one order removes or replaces both. The cluster was at rest, so
//! each key has a third copy. It needs five members, so that a majority is left.

use driftkv_core::layout::{Member, Order};
use driftkv_core::time::Time;
use rand::RngExt;

use super::sequel::{ACT_MS, Cast};
use crate::invariants::Invariant;
use crate::world::{World, incarnation, member};

/// How often the order is given until it has happened.
const AGAIN_MS: u64 = 200;

/// Loses two disks, and returns when their nodes are no members any more.
pub fn lose_two(cast: &mut Cast<'_>, world: &mut World) {
    let mut members = world.members();
    if members.len() < 5 {
        return;
    }
    let owners = members.iter().filter(|node| world.facts().layout.duty(incarnation(**node)) == Default::default());
    let needs_heirs = cast.shape.is_leader_mode || owners.count() < 5;
    let lost = [(); 2].map(|()| members.swap_remove(world.rng.random_range(0..members.len())));
    let order = destroy(world, lost, needs_heirs);
    let mut again_at = Time(0);
    let mut is_obeyed = |world: &mut World| {
        let is_known = |node| world.layout_of(node).is_some_and(|layout| layout.former(order.lost[0]).is_some());
        let is_obeyed = members.iter().copied().all(is_known);
        if !is_obeyed && world.now >= again_at {
            again_at = world.now.plus(AGAIN_MS);
            let asked = members[world.rng.random_range(0..members.len())];
            world.propose(asked, order.clone());
        }
        is_obeyed
    };
    cast.go_on(world, ACT_MS, |world, _| _ = is_obeyed(world));
    if !cast.calm_until(world, is_obeyed) && world.is_sound() {
        world.breach(Invariant::MovesEnd, format!("two lost nodes stay members: {:?}", order.lost));
    }
}

/// Destroys machines. Returns the order that replaces them, or that may just remove them unless it `needs_heirs`.
pub fn destroy(world: &mut World, nodes: impl IntoIterator<Item = usize>, needs_heirs: bool) -> Order {
    let judge = world.judge_mut();
    judge.has_moves = true;
    judge.facts.forgotten_up_to = judge.facts.sent.keys().next_back().copied();
    let mut order = Order { accepts_loss: true, ..Order::default() };
    for lost in nodes {
        world.destroy(lost);
        world.judge_mut().facts.also_lost.insert(lost);
        order.lost.push(incarnation(lost));
        if needs_heirs || world.rng.random_range(0..2) == 0 {
            order.newcomers.push(Member { incarnation: incarnation(world.add_machine()), ..member(lost) });
        }
    }
    order
}
