//! Scripts for `Node::next_wake`. If it omits a timer, the next tick for gossip or housekeeping still does the work,
//! only late. So each script measures its delay many times, at different distances from those ticks.

use bytes::Bytes;
use driftkv_core::effect::{Get, ReadMode, Watch};
use driftkv_core::layout::{Layout, MOVE_RATE_DEFAULT, Order};
use driftkv_core::message::Message;

use crate::invariants::Invariant;
use crate::run::stage::Stage;
use crate::world::incarnation;

/// A few steps, syncs and messages fit into so many milliseconds.
const SLACK_MS: u64 = 15;
/// How often a leader asks its followers.
const HEARTBEAT_MS: u64 = 200;

scenes! {
    a_get_ends_at_its_deadline: Three,
    a_watch_ends_after_its_wait: Three,
    a_change_of_the_layout_needs_the_vote_of_its_proposer: Three,
    each_new_leader_sends_its_heartbeats: Led,
    a_node_halts_while_its_disk_stalls: Three,
}

fn a_get_ends_at_its_deadline(stage: &mut Stage) {
    stage.world.lose(0, |message| matches!(message, Message::FetchReply(_) | Message::FetchBatchReply { .. }));
    for timeout_ms in (30..110).step_by(7) {
        stage.post_get(0, Get { timeout_ms, ..get(stage) });
        within(stage, u64::from(timeout_ms), "a get fails", |stage| matches!(stage.world.replies[..], [(_, Err(_))]));
        stage.world.replies.clear();
    }
}

fn a_watch_ends_after_its_wait(stage: &mut Stage) {
    let mut since = Bytes::new();
    for wait_ms in (300..400).step_by(13) {
        stage.world.watch(0, Watch { get: get(stage), since, wait_ms });
        within(stage, u64::from(wait_ms), "a watch ends", |stage| matches!(stage.world.watchers.answers[..], [Ok(_)]));
        since = stage.world.watchers.answers.pop().and_then(Result::ok).map(|it| it.bookmark).unwrap_or_default();
    }
}

fn a_change_of_the_layout_needs_the_vote_of_its_proposer(stage: &mut Stage) {
    stage.world.stop(2);
    for version in 2..10 {
        stage.wait(137);
        stage.world.propose(0, Order { move_rate: Some(MOVE_RATE_DEFAULT + version), ..Order::default() });
        within(stage, SLACK_MS, "a layout is chosen", |stage| stage.world.layout_version(0) == Some(version));
    }
    stage.world.start(2);
}

/// Gossip has the same interval, so only a new leader is out of step with it.
fn each_new_leader_sends_its_heartbeats(stage: &mut Stage) {
    stage.world.record(|message| matches!(message, Message::LeadAsk { .. }));
    for leader in [1, 2, 0].into_iter().cycle().take(9) {
        stage.wait(137);
        stage.world.lead(leader);
        let leads = |layout: &Layout| layout.leader.is_some_and(|it| it.incarnation == incarnation(leader));
        stage.wait_until("the node leads", |stage| stage.world.layout_of(leader).is_some_and(leads));
        for _ in 0..3 {
            stage.world.recorded.clear();
            within(stage, HEARTBEAT_MS, "a heartbeat leaves", |stage| {
                stage.world.recorded.iter().any(|it| it.from == leader)
            });
        }
    }
}

/// The process ends only when the reason is on the disk. Until then, it must sleep.
fn a_node_halts_while_its_disk_stalls(stage: &mut Stage) {
    stage.world.restart(0);
    stage.wait_until("the boot is known", |stage| (1..3).all(|witness| stage.world.remembers_boot(witness, 0)));
    stage.roll_back(0);
    stage.world.lose(0, |message| matches!(message, Message::FenceAnswer { .. }));
    stage.world.start(0);
    // Gossip sets its timers meanwhile.
    stage.wait(3_000);
    stage.world.heal();
    stage.world.record(|message| matches!(message, Message::FenceAnswer { is_behind: true, .. }));
    stage.wait_until("the fence finds the rollback", |stage| !stage.world.recorded.is_empty());
    stage.world.stall_disk(0);
    stage.wait(1_000);
    for has_halted in [false, true] {
        stage.world.switch_off_spent();
        stage.expect(Invariant::EveryRequestEnds, stage.world.is_up(0) != has_halted, "the node halts with its sync");
        stage.world.end_stall(0);
        stage.wait(SLACK_MS);
    }
}

fn get(stage: &Stage) -> Get {
    Get {
        key: stage.plain.clone(),
        mode: ReadMode::Eventual,
        max_age_ms: 0,
        r: 0,
        timeout_ms: 0,
        wanted: Default::default(),
    }
}

fn within(stage: &mut Stage, ms: u64, what: &str, holds: impl Fn(&Stage) -> bool) {
    let began = stage.world.now;
    stage.wait_until(what, holds);
    let took_ms = began.until(stage.world.now);
    stage.expect(Invariant::WakesAreTimely, took_ms <= ms + SLACK_MS, &format!("{what} in {ms} ms, not {took_ms}"));
}
