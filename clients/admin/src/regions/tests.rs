//! The rules for regions, on a cluster `eu` of three members that shares `carts` with `us`.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::time::Duration;

use bytes::Bytes;
use driftkv_proto::v1::{Member, PeerStatus, RegionProgress, RegionReport, RegionStatus, StatusReply, SyncReasons};

use super::*;

const US: &[u8] = &[7; 16];

fn declared() -> Declaration {
    Declaration {
        name: "eu".to_owned(),
        addresses: [("us".to_owned(), "kv:7400".to_owned())].into(),
        buckets: [("carts".to_owned(), ["us".to_owned()].into())].into(),
    }
}

fn linked() -> Layout {
    let mut wire = to_wire(&declared());
    wire.regions[0].cluster_id = Bytes::from_static(US);
    wire.buckets[0].linked = vec!["us".to_owned()];
    wire.buckets[0].committed = vec!["us".to_owned()];
    let members = (0..3).map(|at| Member { incarnation: at, name: format!("n{at}"), ..Member::default() }).collect();
    Layout { version: 4, replication_factor: 3, members, regions: Some(wire), ..Layout::default() }
}

/// Three members with nothing pending, after `change` of what each of them knows of `us`.
fn members(change: impl Fn(u64, &mut RegionStatus)) -> Vec<StatusReply> {
    let member = |at: u64| {
        let idle = |node: String| Some(RegionProgress { node, members: 3, ..RegionProgress::default() });
        let mut us = RegionStatus { name: "us".to_owned(), is_linked: true, is_reachable: true, ..Default::default() };
        us.sending = idle(format!("n{at}"));
        us.receiving = vec![RegionReport { progress: idle(format!("u{at}")), age_ms: 400 }];
        change(at, &mut us);
        let name = format!("n{at}");
        StatusReply { incarnation: at, name, layout_version: 4, regions: vec![us], ..StatusReply::default() }
    };
    (0..3).map(member).collect()
}

fn ours(us: &mut RegionStatus) -> &mut RegionProgress {
    us.sending.as_mut().unwrap()
}

fn theirs(us: &mut RegionStatus) -> &mut RegionProgress {
    us.receiving[0].progress.as_mut().unwrap()
}

fn summary_of(change: impl Fn(u64, &mut RegionStatus)) -> Summary {
    summarize(&members(change).iter().collect::<Vec<_>>(), 3).remove(0)
}

/// The same members when their clocks show this time.
fn at_clock(members: &[StatusReply], clock_ms: u64) -> Vec<StatusReply> {
    let mut members = members.to_vec();
    members.iter_mut().flat_map(|member| &mut member.regions).for_each(|us| us.clock_ms = clock_ms);
    members
}

fn look(arrival: &mut Arrival, layout: &Layout, members: &[StatusReply], second: u64) -> Result<(), Obstacle> {
    arrival.look(layout, &at_clock(members, second * 1_000).iter().collect::<Vec<_>>())
}

fn look_to_give_up(arrival: &mut Arrival, members: &[StatusReply], ms: u64) -> GiveUp {
    let at = Duration::from_millis(ms);
    arrival.look_to_give_up(&linked(), &at_clock(members, ms).iter().collect::<Vec<_>>(), at, at)
}

/// The verdict after five looks.
fn give_up(members: &[StatusReply], waited_ms: u64) -> GiveUp {
    let mut arrival = Arrival::new("us");
    for quarter in 0..4 {
        look_to_give_up(&mut arrival, members, quarter * waited_ms / 4);
    }
    look_to_give_up(&mut arrival, members, waited_ms)
}

/// The members when its address leads to another cluster, and it does not call.
fn refused() -> Vec<StatusReply> {
    members(|_, us| (us.is_reachable, us.is_refused, us.receiving) = (false, true, Vec::new()))
}

/// The members when neither region has reached the other for so long.
fn apart(silent_ms: u64) -> Vec<StatusReply> {
    members(|_, us| (us.is_reachable, us.silent_ms, us.receiving) = (false, silent_ms, Vec::new()))
}

#[test]
fn only_what_the_layout_lacks_is_ordered() {
    assert_eq!(from_wire(&linked().regions.unwrap()), declared());
    assert!(needs_order(&declared(), &Layout::default()) && !needs_order(&Declaration::default(), &Layout::default()));
    assert!(!needs_order(&declared(), &linked()));
    let (mut moved, mut more) = (declared(), declared());
    moved.addresses.insert("us".to_owned(), "other:7400".to_owned());
    more.buckets.insert("users".to_owned(), ["us".to_owned()].into());
    assert!(needs_order(&moved, &linked()) && needs_order(&more, &linked()));
}

#[test]
fn a_missing_entry_is_ordered_only_if_no_cluster_was_accepted_for_it() {
    let alone = Declaration { name: "eu".to_owned(), ..Declaration::default() };
    assert!(!needs_order(&alone, &linked()));
    assert!(needs_order(&alone, &Layout { regions: Some(to_wire(&declared())), ..linked() }));
}

#[test]
fn an_offer_is_withdrawn_although_the_bucket_is_linked_with_another_region() {
    let (mut declared, mut layout) = (declared(), linked());
    declared.addresses.insert("asia".to_owned(), "asia:7400".to_owned());
    let wire = layout.regions.as_mut().unwrap();
    wire.regions.push(Region { name: "asia".to_owned(), address: "asia:7400".to_owned(), ..Region::default() });
    wire.buckets[0].regions.push("asia".to_owned());
    assert!(needs_order(&declared, &layout));
    layout.regions.as_mut().unwrap().buckets[0].committed.push("asia".to_owned());
    assert!(!needs_order(&declared, &layout));
}

#[test]
fn the_worst_state_counts() {
    let state = |change: fn(u64, &mut RegionStatus)| summary_of(change).state;
    assert_eq!(state(|_, _| {}), State::Current);
    assert_eq!(state(|at, us| us.is_reachable = at == 0), State::Current);
    assert_eq!(state(|_, us| ours(us).lag_ms = BEHIND_MS + 1), State::Behind);
    assert_eq!(state(|_, us| theirs(us).partitions_syncing = 1), State::Behind);
    assert_eq!(state(|_, us| us.receiving.clear()), State::Behind);
    assert_eq!(state(|at, us| us.receiving.retain(|_| at == 0)), State::Behind);
    assert_eq!(state(|at, us| theirs(us).is_filling = at == 1), State::Filling);
    assert_eq!(state(|_, us| (us.is_linked, us.is_reachable) = (false, false)), State::Linking);
    assert_eq!(
        state(|_, us| (us.is_linked, us.is_reachable, us.silent_ms) = (false, false, 9_000)),
        State::Unreachable
    );
    assert_eq!(state(|_, us| us.is_reachable = false), State::Unreachable);
    assert_eq!(state(|at, us| us.is_refused = at == 2), State::Refused);
}

#[test]
fn a_key_and_a_node_are_counted_once() {
    let summary = summary_of(|at, us| {
        (ours(us).keys_pending, ours(us).lag_ms) = (100, at);
        (theirs(us).node, theirs(us).keys_pending, us.receiving[0].age_ms) = ("u0".to_owned(), 10 + at, 900 - at);
    });
    assert_eq!((summary.sending.keys, summary.sending.lag_ms), (100, 2));
    assert_eq!(summary.receiving.map(|theirs| (theirs.nodes, theirs.keys)), Some((1, 12)));
}

#[test]
fn ages_count_from_when_the_last_hint_was_gone() {
    let (mut arrival, layout) = (Arrival::new("us"), linked());
    let hinted = |holder: u64| members(move |at, us| ours(us).hints = u64::from(at == holder));
    let busy = members(|_, us| (ours(us).keys_pending, ours(us).oldest_ms) = (5, 3_000));
    assert_eq!(look(&mut arrival, &layout, &hinted(1), 0), Err(Obstacle::Hints { node: "n1".to_owned(), hints: 1 }));
    assert_eq!(look(&mut arrival, &layout, &hinted(2), 10), Err(Obstacle::Unconfirmed));
    assert!(matches!(look(&mut arrival, &layout, &busy, 13), Err(Obstacle::Sending { keys: 5, .. })));
    assert!(matches!(look(&mut arrival, &layout, &busy, 16), Err(Obstacle::Sending { keys: 5, .. })));
    assert_eq!(look(&mut arrival, &layout, &busy, 17), Ok(()));
}

#[test]
fn ages_count_anew_after_the_start_of_a_member_whose_clock_may_have_been_set_back() {
    let (mut arrival, layout) = (Arrival::new("us"), linked());
    let pending = |boot: u64, oldest_ms: u64| {
        let mut members = members(|at, us| (ours(us).keys_pending, ours(us).oldest_ms) = (at / 2, oldest_ms));
        members[2].boot = boot;
        members
    };
    assert_eq!(look(&mut arrival, &layout, &pending(1, 1_000), 0), Err(Obstacle::Unconfirmed));
    assert!(matches!(look(&mut arrival, &layout, &pending(1, 2_000), 1), Err(Obstacle::Sending { .. })));
    assert!(matches!(look(&mut arrival, &layout, &pending(2, 1_000), 10), Err(Obstacle::Sending { .. })));
    assert!(matches!(look(&mut arrival, &layout, &pending(2, 11_000), 20), Err(Obstacle::Sending { keys: 1, .. })));
    assert_eq!(look(&mut arrival, &layout, &pending(2, 1_000), 21), Ok(()));
}

#[test]
fn nothing_arrives_or_drains_because_the_clocks_of_the_members_stand_still() {
    let pending = members(|_, us| (ours(us).keys_pending, ours(us).oldest_ms) = (1, 1_000));
    for (frozen, is_sending) in [(pending, true), (members(|_, _| {}), false)] {
        let (mut arrival, frozen) = (Arrival::new("us"), frozen.iter().collect::<Vec<_>>());
        let mut look = |second| {
            let at = Duration::from_secs(second);
            arrival.look_to_give_up(&linked(), &frozen, at, at)
        };
        assert!([0, 10, 20].into_iter().all(|second| matches!(look(second), GiveUp::Wait(_))));
        assert_eq!(matches!(look(30), GiveUp::Wait(Obstacle::Sending { .. })), is_sending);
    }
}

#[test]
fn nothing_has_arrived_while_a_member_a_move_or_a_link_is_missing() {
    let (mut arrival, idle) = (Arrival::new("us"), members(|_, _| {}));
    assert_eq!(look(&mut arrival, &linked(), &idle, 0), Err(Obstacle::Unconfirmed));
    assert_eq!(look(&mut arrival, &linked(), &idle[..2], 1), Err(Obstacle::MemberSilent { node: "n2".to_owned() }));
    assert_eq!(look(&mut arrival, &linked(), &idle, 1), Ok(()));
    assert_eq!(look(&mut arrival, &Layout { slots_left: 1, ..linked() }, &idle, 2), Err(Obstacle::Moving));
    let newer = Layout { version: 5, ..linked() };
    assert!(matches!(look(&mut arrival, &newer, &idle, 3), Err(Obstacle::MemberSilent { .. })));
    let unlinked = Layout { regions: Some(to_wire(&declared())), ..linked() };
    assert_eq!(look(&mut arrival, &unlinked, &idle, 4), Err(Obstacle::NotLinked { bucket: "carts".to_owned() }));
}

#[test]
fn a_region_that_answers_is_given_up_only_when_both_backlogs_have_drained() {
    assert_eq!(give_up(&members(|_, _| {}), 2_000), GiveUp::Drained);
    assert_eq!(give_up(&members(|_, _| {}), 400), GiveUp::Wait(Obstacle::Unreported { reported: 0 }));
    let one_down = members(|at, us| us.receiving.retain(|_| at > 0));
    assert_eq!(give_up(&one_down, 2_000), GiveUp::Wait(Obstacle::Unreported { reported: 2 }));
    assert!(matches!(give_up(&members(|_, us| theirs(us).hints = 1), 2_000), GiveUp::Wait(Obstacle::Receiving { .. })));
    let busy = members(|_, us| (ours(us).keys_pending, ours(us).oldest_ms) = (5, 3_000));
    assert!(matches!(give_up(&busy, 2_000), GiveUp::Wait(Obstacle::Sending { .. })));
    assert_eq!(give_up(&busy, 8_000), GiveUp::Drained);
}

#[test]
fn of_the_keys_that_a_region_passes_on_only_the_old_ones_are_waited_for() {
    let pending = |is_relaying, oldest_ms| {
        members(|_, us| {
            (theirs(us).keys_pending, theirs(us).is_relaying, theirs(us).oldest_ms) = (5, is_relaying, oldest_ms)
        })
    };
    assert_eq!(give_up(&pending(true, 1_000), 8_000), GiveUp::Drained);
    assert!(matches!(give_up(&pending(false, 1_000), 8_000), GiveUp::Wait(Obstacle::Receiving { .. })));
    assert!(matches!(give_up(&pending(true, 9_000), 8_000), GiveUp::Wait(Obstacle::Relaying { .. })));
}

#[test]
fn a_silent_or_refused_region_is_given_up_after_five_seconds_but_not_by_members_that_have_just_started() {
    assert!(matches!(give_up(&refused(), 0), GiveUp::Wait(_)));
    assert_eq!(give_up(&refused(), 5_000), GiveUp::AtOnce);
    assert!(matches!(give_up(&apart(9_000), 0), GiveUp::Wait(_)));
    assert_eq!(give_up(&apart(9_000), 5_000), GiveUp::AtOnce);
    assert!(matches!(give_up(&apart(0), 0), GiveUp::Wait(_)));
    assert!(matches!(give_up(&[], 9_000), GiveUp::Wait(_)));
}

#[test]
fn a_region_is_not_silent_while_a_large_state_crosses() {
    let mut slow = apart(9_000);
    slow[1].regions[0].is_crossing = true;
    assert!(matches!(give_up(&slow, 9_000), GiveUp::Wait(Obstacle::Unreported { .. })));
}

#[test]
fn a_region_is_not_lost_while_it_may_call_a_member_that_has_not_answered() {
    let mut seen = apart(9_000)[..2].to_vec();
    seen[0].peers = vec![PeerStatus { incarnation: 2, is_connected: true, ..PeerStatus::default() }];
    assert_eq!(give_up(&seen, 9_000), GiveUp::Wait(Obstacle::MemberSilent { node: "n2".to_owned() }));
    seen[0].peers[0].is_connected = false;
    assert!(matches!(give_up(&seen, 4_000), GiveUp::Wait(_)), "it needs a moment to find another member");
    assert_eq!(give_up(&seen, 5_000), GiveUp::AtOnce);
}

#[test]
fn a_region_whose_calls_arrive_is_not_lost_between_two_reports() {
    let (mut arrival, mut calling) = (Arrival::new("us"), apart(9_000));
    calling[1].regions[0].called_ms = Some(500);
    assert_eq!(look_to_give_up(&mut arrival, &calling, 1_000), GiveUp::Wait(Obstacle::Unreported { reported: 0 }));
    assert_eq!(look_to_give_up(&mut arrival, &apart(14_000), 6_000), GiveUp::Wait(Obstacle::Interrupted));
}

#[test]
fn a_region_that_cannot_be_called_but_still_calls_sends_its_backlog_first() {
    for is_refused in [false, true] {
        let calling = |keys| {
            members(|_, us| {
                (us.is_reachable, us.is_refused, us.silent_ms) = (false, is_refused, 9_000);
                theirs(us).keys_pending = keys;
            })
        };
        assert!(matches!(give_up(&calling(1), 2_000), GiveUp::Wait(Obstacle::Receiving { .. })));
        assert_eq!(give_up(&calling(0), 2_000), GiveUp::Received);
    }
}

#[test]
fn a_bucket_that_either_side_has_declared_is_linked_before_the_region_goes() {
    assert_eq!(give_up(&members(|at, us| theirs(us).is_linking = at == 1), 2_000), GiveUp::Wait(Obstacle::Linking));
    let (mut layout, idle, at) = (linked(), members(|_, _| {}), Duration::from_secs(2));
    let late = SharedBucket { name: "late".to_owned(), regions: vec!["us".to_owned()], ..SharedBucket::default() };
    layout.regions.as_mut().unwrap().buckets.push(late);
    let verdict = Arrival::new("us").look_to_give_up(&layout, &idle.iter().collect::<Vec<_>>(), at, at);
    assert_eq!(verdict, GiveUp::Wait(Obstacle::NotLinked { bucket: "late".to_owned() }));
}

#[test]
fn a_hint_that_is_handed_over_between_two_reports_is_waited_for() {
    let (mut arrival, idle) = (Arrival::new("us"), members(|_, _| {}));
    look_to_give_up(&mut arrival, &idle, 0);
    assert_eq!(look_to_give_up(&mut arrival, &idle, 1_000), GiveUp::Wait(Obstacle::Unconfirmed));
    assert!(matches!(look_to_give_up(&mut arrival, &idle, 1_100), GiveUp::Wait(Obstacle::Unreported { .. })));
    for ms in [2_000, 3_000] {
        assert_eq!(look_to_give_up(&mut arrival, &idle, ms), GiveUp::Wait(Obstacle::Unconfirmed), "they may be old");
    }
    let pending = members(|at, us| theirs(us).keys_pending = u64::from(at == 1));
    assert!(matches!(look_to_give_up(&mut arrival, &pending, 4_000), GiveUp::Wait(Obstacle::Receiving { .. })));
    assert_eq!(look_to_give_up(&mut arrival, &idle, 5_000), GiveUp::Wait(Obstacle::Unconfirmed));
}

#[test]
fn a_region_that_has_answered_during_its_drain_is_lost_only_after_a_long_silence() {
    let mut arrival = Arrival::new("us");
    let last_heard = |age_ms| members(|_, us| (us.silent_ms, us.receiving[0].age_ms) = (age_ms, age_ms));
    look_to_give_up(&mut arrival, &last_heard(3_000), 2_000);
    assert_eq!(look_to_give_up(&mut arrival, &apart(6_000), 5_000), GiveUp::AtOnce, "it answered before the drain");
    look_to_give_up(&mut arrival, &last_heard(500), 10_000);
    assert_eq!(look_to_give_up(&mut arrival, &apart(6_500), 16_000), GiveUp::Wait(Obstacle::Interrupted));
    assert_eq!(look_to_give_up(&mut arrival, &refused(), 17_000), GiveUp::Wait(Obstacle::Interrupted));
    assert_eq!(look_to_give_up(&mut arrival, &apart(601_000), 610_500), GiveUp::AtOnce);
}

#[test]
fn a_wait_needs_a_new_answer_and_covers_the_full_sync_that_it_brings() {
    let heard = |age_ms, lost_version, keys| {
        members(|_, us| {
            us.losses_known_ms = Some(age_ms);
            (ours(us).syncs, ours(us).keys_pending) = (Some(SyncReasons { lost_version, asked_ms: 0 }), keys);
            ours(us).oldest_ms = 1_500;
        })
    };
    let (mut arrival, layout) = (Arrival::new("us"), linked());
    assert_eq!(look(&mut arrival, &layout, &heard(500, 0, 0), 0), Err(Obstacle::Unconfirmed));
    for second in 1..9 {
        assert_eq!(look(&mut arrival, &layout, &heard(second * 1_000, 0, 0), second), Err(Obstacle::LossesUnknown));
    }
    assert_eq!(look(&mut arrival, &layout, &heard(100, 7, 5), 9), Err(Obstacle::Unconfirmed));
    assert!(matches!(look(&mut arrival, &layout, &heard(100, 7, 5), 10), Err(Obstacle::Sending { .. })));
    assert_eq!(look(&mut arrival, &layout, &heard(100, 7, 0), 11), Ok(()));
}

#[test]
fn a_region_with_a_loss_waits_for_its_refill_unless_the_other_is_too_old() {
    let verdict = |losses_known_ms, owes_refill| {
        let mut members = members(|_, us| (us.losses_known_ms, us.owes_refill) = (losses_known_ms, owes_refill));
        members.iter_mut().for_each(|member| member.survey = Some(Default::default()));
        let mut arrival = Arrival::new("us");
        let [.., last] = [0, 1, 2].map(|second| look(&mut arrival, &linked(), &members, second));
        let summary = summarize(&members.iter().collect::<Vec<_>>(), 3).remove(0);
        (last, give_up(&members, 8_000), summary.state, summary.problem.is_some())
    };
    assert_eq!(
        verdict(Some(0), true),
        (Err(Obstacle::Refilling), GiveUp::Wait(Obstacle::Refilling), State::Filling, false)
    );
    assert_eq!(verdict(Some(0), false), (Ok(()), GiveUp::Drained, State::Current, false));
    assert_eq!(verdict(None, true), (Ok(()), GiveUp::Unrefilled, State::Current, true));
}
