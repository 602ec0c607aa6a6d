//! Scripts for watches. Source: docs/design.md, Watching.

use bytes::Bytes;
use driftkv_core::effect::{Get, Put, ReadMode, Watch};
use driftkv_core::message::{Message, Purpose};

use super::{Stage, Wish};
use crate::invariants::Invariant;

/// Each change reaches one owner, and only read repair takes it further. So that owner must notify the watch.
pub(super) fn a_watched_change_reaches_only_one_owner(stage: &mut Stage) {
    let (owners, watching) = stage.roles();
    let is_no_repair = |message: &Message| matches!(message, Message::Replicate(it) if it.purpose != Purpose::Repair);
    (0..4).for_each(|node| stage.world.lose(node, is_no_repair));
    let mut since = Bytes::new();
    for owner in owners.into_iter().cycle().take(6) {
        watch(stage, watching, ReadMode::Eventual, since);
        stage.wait(100);
        stage.change(owner, Wish::Put);
        stage.wait(300);
        let answer = stage.world.watchers.answers.pop().and_then(Result::ok);
        stage.expect(Invariant::WatchersLearn, answer.is_some(), "the watch ends long before its next poll");
        watch(stage, watching, ReadMode::Eventual, Bytes::new());
        stage.wait(100);
        since = stage.world.watchers.answers.pop().and_then(Result::ok).map(|it| it.bookmark).unwrap_or_default();
    }
}

/// The answers to one read are held up while a write is acknowledged and a second watch arrives.
pub(super) fn a_watch_arrives_during_a_slow_read(stage: &mut Stage) {
    let ([owner, ..], watching) = stage.roles();
    stage.world.lag(watching, 100, |message| matches!(message, Message::FetchReply(_)));
    watch(stage, watching, ReadMode::Monotonic, Bytes::new());
    stage.wait(10);
    let update = Put { w: 3, ..stage.update(&[(0, Wish::Put)]) };
    stage.write(owner, &update);
    watch(stage, watching, ReadMode::Monotonic, Bytes::new());
    stage.wait_until("both watches end", |stage| stage.world.watchers.answers.len() == 2);
}

fn watch(stage: &mut Stage, node: usize, mode: ReadMode, since: Bytes) {
    let get = Get { key: stage.map.clone(), mode, max_age_ms: 0, r: 0, timeout_ms: 0, wanted: Default::default() };
    stage.world.watch(node, Watch { get, since, wait_ms: 60_000 });
}
