//! Tests how the replies of nodes are compared and named.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use driftkv_proto::v1::{self, HeldHint, HeldWrite, SlotMove};
use tonic::Status;

use super::{
    Agreement, Dot, Error, HeldState, InspectReply, InspectRequest, Inspection, Layout, Member, Outcome, Reply, Role,
    concerned,
};

/// Six nodes and one partition, which belongs to n1 and n2. Node i has the incarnation i.
fn layout() -> Layout {
    let member = |i: u64| Member { incarnation: i, name: format!("n{i}"), ..Member::default() };
    let members = (1..=6).map(member).collect();
    Layout { version: 1, partitions: 1, replication_factor: 2, members, owners: vec![0, 1], ..Layout::default() }
}

fn request() -> InspectRequest {
    InspectRequest { key: "k".into(), ..InspectRequest::default() }
}

/// A state with one value for each incarnation, epoch and counter.
fn state(dots: &[(u64, u64, u64)]) -> HeldState {
    let dot = |&(incarnation, epoch_number, counter): &_| v1::Dot {
        incarnation,
        epoch_boot: 1,
        epoch_number,
        counter,
        term: 0,
    };
    let write = |dot| HeldWrite { dot: Some(dot), kind: "value".to_owned(), ..HeldWrite::default() };
    let hash = dots.iter().map(|(node, epoch, counter)| (node * 100 + epoch * 10 + counter).pow(2)).sum();
    let vector: Vec<v1::Dot> = dots.iter().map(dot).collect();
    HeldState { hash, writes: vector.iter().copied().map(write).collect(), vector, ..HeldState::default() }
}

fn holds(dots: &[(u64, u64, u64)]) -> Result<InspectReply, Error> {
    Ok(InspectReply { record: (!dots.is_empty()).then(|| state(dots)), ..InspectReply::default() })
}

fn fails(status: Status) -> Result<InspectReply, Error> {
    Err(Error::Call { node: "n".to_owned(), status })
}

/// The inspection in which n1, n2 and so on give these replies.
fn of(replies: Vec<Result<InspectReply, Error>>) -> Inspection {
    let replies: Vec<Reply> = layout().members.into_iter().zip(replies).collect();
    Inspection::new(&layout(), &request(), &replies)
}

fn texts(dots: &[Dot]) -> Vec<String> {
    dots.iter().map(Dot::to_string).collect()
}

#[test]
fn the_primary_that_lacks_a_write_differs_and_after_a_cut_both_do() {
    let behind = of(vec![holds(&[(1, 5, 1)]), holds(&[(1, 5, 2)])]);
    assert_eq!(behind.agreement, Agreement::Differ);
    assert_eq!([behind.replicas[0].differs, behind.replicas[1].differs], [true, false]);
    assert_eq!(texts(&behind.replicas[0].lacks), ["n1:2"]);
    let cut = of(vec![holds(&[(1, 5, 1)]), holds(&[(2, 5, 1)])]);
    assert!(cut.replicas[0].differs && cut.replicas[1].differs);
    assert_eq!(of(vec![holds(&[(1, 5, 1)]), holds(&[(1, 5, 1)])]).agreement, Agreement::Agree);
    assert_eq!(of(vec![holds(&[]), holds(&[])]).agreement, Agreement::Agree);
}

#[test]
fn a_node_that_shows_a_value_for_a_redis_key_runs_an_older_release() {
    let replies: Vec<Reply> = layout().members.into_iter().zip([holds(&[(1, 5, 1)]), holds(&[])]).collect();
    let seen = Inspection::new(&layout(), &InspectRequest { is_redis: true, ..request() }, &replies);
    assert_eq!([seen.replicas[0].outcome, seen.replicas[1].outcome], [Outcome::Old, Outcome::Answered]);
    assert!(seen.replicas[0].record.is_none() && seen.agreement == Agreement::Unknown);
}

#[test]
fn a_node_that_shows_nothing_is_not_taken_for_one_that_holds_nothing() {
    for (status, outcome) in [
        (Status::unavailable("gone"), Outcome::Silent),
        (Status::unimplemented(""), Outcome::Old),
        (Status::failed_precondition("started without --allow-faults"), Outcome::Forbidden),
        (Status::unauthenticated("who?"), Outcome::Refused),
    ] {
        let seen = of(vec![holds(&[(1, 5, 1)]), fails(status)]);
        let replica = &seen.replicas[1];
        assert_eq!((seen.agreement, replica.outcome, replica.differs), (Agreement::Unknown, outcome, false));
        assert!(replica.problem.is_some() && replica.lacks.is_empty());
    }
}

#[test]
fn a_hint_at_a_far_node_is_shown_and_the_primaries_lack_it() {
    let hint = HeldHint { target: 2, state: Some(state(&[(6, 5, 1)])) };
    let far = Ok(InspectReply { hints: vec![hint], ..InspectReply::default() });
    let seen = of(vec![holds(&[]), holds(&[]), holds(&[]), holds(&[]), fails(Status::unavailable("")), far]);
    let names: Vec<&str> = seen.replicas.iter().map(|replica| replica.node.as_str()).collect();
    assert_eq!((names, &seen.unheard), (vec!["n1", "n2", "n3", "n4", "n6"], &vec!["n5".to_owned()]));
    assert_eq!((seen.replicas[4].role, seen.replicas[4].hints[0].target.as_str()), (Role::Fallback, "n2"));
    assert_eq!((seen.agreement, texts(&seen.replicas[0].lacks)), (Agreement::Differ, vec!["n6:1".to_owned()]));
}

#[test]
fn the_epochs_of_a_node_have_the_same_names_at_all_replicas() {
    let seen = of(vec![holds(&[(1, 7, 1)]), holds(&[(1, 5, 3), (1, 7, 1), (9, 1, 1)])]);
    let vector = |index: usize| texts(&seen.replicas[index].record.as_ref().unwrap().vector);
    assert_eq!(vector(0), ["n1#2:1"]);
    assert_eq!(vector(1), ["former-000000:1", "n1:3", "n1#2:1"]);
    assert_eq!(seen.writers.len(), 3);
}

#[test]
fn both_ends_of_a_move_are_concerned() {
    let moves = vec![SlotMove { partition: 0, from: 2, to: 5, is_copied: false }];
    let layout = Layout { moves, ..layout() };
    let names: Vec<String> = concerned(&layout, &request()).into_iter().map(|member| member.name).collect();
    assert_eq!(names, ["n1", "n2", "n5", "n3", "n4"]);
    assert_eq!(Inspection::new(&layout, &request(), &[]).replicas[2].role, Role::Joining);
}

#[test]
fn text_that_was_cut_within_a_character_is_still_text() {
    let shown = |value: &'static [u8], value_bytes| {
        let mut record = state(&[(1, 5, 1)]);
        record.writes[0] = HeldWrite { value: value.into(), value_bytes, ..record.writes[0].clone() };
        let seen = of(vec![Ok(InspectReply { record: Some(record), ..InspectReply::default() })]);
        let write = seen.replicas[0].record.as_ref().unwrap().writes[0].clone();
        (write.value, write.value_base64, write.is_cut)
    };
    assert_eq!(shown(b"caf\xc3", 5), (Some("caf".to_owned()), None, true));
    assert_eq!(shown(b"caf\xc3", 4), (None, Some("Y2Fmww==".to_owned()), false));
}
