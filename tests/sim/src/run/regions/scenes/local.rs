//! Scripts for the rules within one region, with the sizes and settings that only runs with regions have.

use driftkv_core::buckets::Conflicts;
use driftkv_core::layout::Order;
use driftkv_core::message::{Message, Move};

use super::{ONE, plain, shared_keys};
use crate::invariants::Invariant;
use crate::run::scenes::scenes;
use crate::run::stage::Stage;
use crate::world::member;
use crate::world::network::Cut;

scenes! {
    a_region_keeps_siblings_again_after_a_conflict_of_times: Regions(ONE, ONE),
    only_a_fallback_hears_a_read_of_a_shared_redis_key: Regions((2, 1), ONE),
    a_put_with_a_time_reads_a_fallback_and_writes_the_owners: Regions((4, 3), ONE),
    a_newcomer_vouches_for_the_only_other_member: Regions(ONE, ONE),
}

fn restart_with(stage: &mut Stage, cluster: usize, conflicts: Conflicts) {
    stage.world.clusters[cluster].region.conflicts = conflicts;
    stage.world.members_of(cluster).into_iter().for_each(|node| stage.world.restart(node));
    stage.rest();
}

/// The setting decides how a value is written, and not how it is read.
fn a_region_keeps_siblings_again_after_a_conflict_of_times(stage: &mut Stage) {
    (0..2).for_each(|cluster| restart_with(stage, cluster, Conflicts::LastWriteWins));
    stage.world.cut_regions(0, 1, Cut::Broken);
    (0..2).for_each(|node| stage.put_shared(node, &plain()));
    restart_with(stage, 0, Conflicts::default());
    let is_read = matches!(stage.read_some(0, &plain(), 1), Some(Ok(_)));
    let has_both = stage.world.state(0, &plain()).dots().count() == 2;
    stage.expect(Invariant::EveryRequestEnds, is_read && has_both, "a record with both values is read");
}

fn only_a_fallback_hears_a_read_of_a_shared_redis_key(stage: &mut Stage) {
    let key = shared_keys()[3].clone();
    let fallback = 1 - stage.world.owners(0, &key)[0];
    stage.world.isolate(fallback, Cut::Broken);
    stage.wait(20);
    let is_refused = matches!(stage.read_some(fallback, &key, 1), Some(Err(_)));
    stage.expect(Invariant::EveryRequestEnds, is_refused, "the read fails");
}

fn a_put_with_a_time_reads_a_fallback_and_writes_the_owners(stage: &mut Stage) {
    restart_with(stage, 0, Conflicts::LastWriteWins);
    let owners = stage.world.owners(0, &plain());
    let (owner, fallback) =
        (owners[0], (0..4).find(|node| !owners.contains(node)).expect("four nodes and three copies"));
    stage.world.lose(fallback, |message| matches!(message, Message::Replicate(_)));
    stage.world.lose(owner, |message| matches!(message, Message::FetchReply(it) if !it.as_fallback));
    stage.world.lose(owner, |message| matches!(message, Message::FetchBatchReply { .. }));
    stage.put_shared(owner, &plain());
    let achieved = stage.world.replies.pop().and_then(|(_, outcome)| Some(outcome.ok()?.achieved().clone()));
    let is_sloppy = achieved.as_ref().is_some_and(|it| it.primaries >= 2 && !it.is_strict);
    stage.expect(Invariant::HonestQuorums, is_sloppy, &format!("enough owners are not called strict: {achieved:?}"));
}

/// It gets its first layout and the question in one batch, and has no third member to learn from.
fn a_newcomer_vouches_for_the_only_other_member(stage: &mut Stage) {
    let newcomer = stage.world.add_machine();
    stage.world.lose(0, |message| matches!(message, Message::Move(Move::MemoryAsk)));
    stage.world.propose(0, Order { newcomers: vec![member(newcomer)], ..Order::default() });
    stage.wait_until("the layout is chosen", |stage| stage.world.members().contains(&newcomer));
    stage.world.pause(newcomer);
    stage.wait(1_000);
    stage.expect(Invariant::EveryRequestEnds, stage.world.layout_of(newcomer).is_none(), "it has no layout yet");
    stage.world.record(|message| matches!(message, Message::FenceAnswer { is_behind: false, .. }));
    stage.world.resume(newcomer);
    stage.wait_until("it has the layout", |stage| stage.world.layout_of(newcomer).is_some());
    let has_vouched = stage.world.recorded.iter().any(|it| it.from == newcomer);
    stage.expect(Invariant::EveryRequestEnds, has_vouched, "it vouches in the same batch");
}
