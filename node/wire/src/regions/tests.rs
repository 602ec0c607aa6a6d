//! The simulator sends every kind of call and reply through these conversions. Here is what it never sends.
#![allow(clippy::unwrap_used)]

use super::*;

fn call(request: Request) -> Result<RegionCall, Malformed> {
    call_from_wire(v1::RegionCall { op: 1, from: 2, to: 3, level: None, request: Some(request) })
}

#[test]
fn a_call_with_impossible_fields_is_refused() {
    assert!(call(Request::Offer(v1::RegionHashes { positions: vec![1], item_hashes: vec![] })).is_err());
    assert!(call(Request::Want(v1::RegionHashes { positions: vec![1; ITEMS_MAX + 1], item_hashes: vec![] })).is_err());
    let state = v1::RegionState { key: vec![0; 1 << 20].into(), ..v1::RegionState::default() };
    assert!(call(Request::States(v1::RegionStates { states: vec![state], ..v1::RegionStates::default() })).is_err());
    assert!(call_from_wire(v1::RegionCall::default()).is_err());
}

#[test]
fn the_reply_of_a_later_release_confirms_only_what_this_one_understands() {
    let reply = |answer| reply_from_wire(v1::RegionReply { op: 1, token: None, is_sick: false, answer: Some(answer) });
    let outcomes = Answer::Outcomes(v1::RegionOutcomes { outcomes: vec![9, 1].into(), problem: String::new() });
    assert_eq!(
        reply(outcomes).unwrap().answer,
        RegionAnswer::Outcomes(vec![Delivery::Missing, Delivery::Stored], String::new())
    );
    let greeting = |protocol| v1::RegionGreeting { cluster_id: vec![1; 16].into(), protocol, ..Default::default() };
    assert!(
        reply(Answer::Greeting(greeting(PROTOCOL))).is_ok() && reply(Answer::Greeting(greeting(PROTOCOL + 1))).is_err()
    );
}

#[test]
fn a_region_that_names_no_level_has_that_of_0_4_0() {
    assert_eq!(call(Request::Greet(v1::RegionProgress::default())).unwrap().level, 5);
    let greeting = v1::RegionGreeting { cluster_id: vec![1; 16].into(), protocol: PROTOCOL, ..Default::default() };
    let read = |level| greeting_from_wire(v1::RegionGreeting { level, ..greeting.clone() }).unwrap().level;
    assert_eq!([None, Some(0), Some(6)].map(read), [5, 0, 6]);
}
