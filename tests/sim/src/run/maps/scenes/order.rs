//! Scripts for the order of writes: first attempts that come late, and the times by which the last write wins.
//! Source: docs/guarantees.md, Writes, and docs/values.md.

use driftkv_core::effect::{Failure, Get, Intent, Put, ReadMode, Reply, Write};
use driftkv_core::map::Edit;
use driftkv_core::message::Message;

use super::{Invariant, Stage, Wish, cut_off, is_state};

/// The late node has missed the retry, and the others have restarted since.
pub fn a_first_attempt_follows_a_cut_and_restarts(stage: &mut Stage) {
    let delete = Put { write: Write::value(None), ..stage.put() }.with_intent(Intent::OverwriteAll);
    let late = [stage.put(), delete, stage.update(&[(0, Wish::Put)]), stage.update(&[(0, Wish::Remove)])].map(strict);
    let later = [stage.put(), stage.update(&[(0, Wish::Put)])].map(strict);
    cut_off(stage, 0);
    late.iter().for_each(|put| drop(stage.retry(1, put)));
    later.iter().for_each(|put| stage.write(1, put));
    for node in [1, 2] {
        stage.world.restart(node);
    }
    stage.heal();
    late.iter().for_each(|put| stage.write(0, put));
    expect_value(stage, Invariant::RetriesAreRecognised, &later[0]);
}

/// The new leader has missed the retry, and has written the key itself since.
pub fn a_first_attempt_reaches_the_next_leader(stage: &mut Stage) {
    let [late, later @ ..] = [(); 5].map(|()| stage.put().with_intent(Intent::OverwriteAll));
    stage.world.lead(0);
    stage.wait(500);
    cut_off(stage, 2);
    stage.retry(0, &late);
    later[..3].iter().for_each(|put| stage.write(0, put));
    stage.heal();
    stage.world.lead(2);
    stage.wait(500);
    stage.write(2, &later[3]);
    stage.write(2, &late);
    expect_value(stage, Invariant::Linearizable, &later[3]);
}

/// The leader's answers reach it all the time, so only what they say tells it that it is behind.
pub fn a_follower_misses_a_write_but_hears_its_leader(stage: &mut Stage) {
    let put = stage.put();
    let get = Get {
        key: put.key.clone(),
        mode: ReadMode::Eventual,
        max_age_ms: 400,
        r: 0,
        timeout_ms: 0,
        wanted: Default::default(),
    };
    stage.world.lead(0);
    stage.wait(1_500);
    let is_fresh = matches!(stage.get(2, get.clone()), Some(Ok(_)));
    stage.expect(Invariant::EveryRequestEnds, is_fresh, "a follower that lacks nothing answers");
    stage.world.lose(2, is_state);
    stage.write(0, &put);
    stage.wait(800);
    let is_refused = matches!(stage.get(2, get), Some(Err(Failure::TooOld { .. })));
    stage.expect(Invariant::AgesAreTrue, is_refused, "the follower admits its age");
}

/// The coordinator stands still between its question and the answers, which know nothing of the retry.
pub fn a_first_attempt_is_held_up_in_its_read(stage: &mut Stage) {
    let [late, later] = [(); 2].map(|()| strict(stage.put()));
    stage.world.lose(0, is_state);
    stage.post(0, &late);
    stage.wait_until("the put begins", |stage| !stage.world.is_idle());
    stage.world.pause(0);
    stage.wait(20);
    stage.retry(1, &late);
    stage.write(1, &later);
    stage.world.resume(0);
    stage.wait(20);
    stage.heal();
    expect_value(stage, Invariant::LastWriteWins, &later);
}

/// The answers to its read left before the retry. Its coordinator misses the retry, but gets the later write.
pub fn a_later_write_arrives_during_the_read_of_a_first_attempt(stage: &mut Stage) {
    let values = [(); 2].map(|()| stage.put());
    let fields = [Wish::Remove, Wish::Put].map(|wish| stage.update(&[(0, wish)]));
    for [late, later] in [values.clone(), fields].map(|puts| puts.map(strict)) {
        stage.world.lag(0, 90, |message| matches!(message, Message::FetchReply(_) | Message::FetchBatchReply { .. }));
        stage.world.lose(0, is_state);
        stage.post(0, &late);
        stage.wait(10);
        stage.retry(1, &late);
        stage.world.heal();
        stage.write(1, &later);
        stage.wait(100);
        stage.heal();
    }
    expect_value(stage, Invariant::RetriesAreRecognised, &values[1]);
    stage.expect(Invariant::RetriesAreRecognised, stage.contents(1).len() == 1, "the newer field stays");
}

/// One of their fields has a time from a clock that is ahead. The earlier update has the greater dot.
pub fn two_updates_put_the_same_fields(stage: &mut Stage) {
    stage.world.jump_clock(2, 900);
    let old = stage.edit([(0, Edit::Put("old".into()))]);
    stage.write(2, &old);
    cut_off(stage, 0);
    for (node, city) in [(1, "Paris"), (0, "Rome")] {
        let update = stage.edit([0, 1].map(|name| (name, Edit::Put(city.into()))));
        stage.write(node, &Put { r: 1, w: 1, ..update });
    }
    stage.heal();
    let is_whole = matches!(&stage.contents(0)[..], [city, zip] if city == zip);
    stage.expect(Invariant::LastWriteWins, is_whole, "one update wins both fields");
}

pub fn one_side_of_a_cut_puts_very_often(stage: &mut Stage) {
    stage.world.judge_mut().values = None;
    cut_off(stage, 0);
    for _ in 0..300 {
        let put = stage.put();
        stage.post(0, &put);
    }
    stage.wait(50);
    let newest = stage.put();
    stage.write(1, &newest);
    stage.heal();
    expect_value(stage, Invariant::LastWriteWins, &newest);
}

fn strict(put: Put) -> Put {
    Put { r: 2, w: 2, ..put }
}

fn expect_value(stage: &mut Stage, invariant: Invariant, newest: &Put) {
    let read = stage.read(1, &newest.key);
    let shows = matches!(read, Some(Ok(Reply::Get { siblings, .. })) if siblings.iter().map(|p| p.value.as_ref()).eq([newest.write.bytes()]));
    stage.expect(invariant, shows, "the newest write shows");
}
