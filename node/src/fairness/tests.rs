//! Tests of what a greedy user leaves to a modest one, on a paused clock.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::advance;

use super::clients::{BUDGET_BYTES, CONNECTION_BYTES_MAX};
use super::*;
use crate::security::Remote;

const SECOND: Duration = Duration::from_secs(1);

/// A connection, and what tells that it was cut.
fn open(port: &Clients) -> (Client, mpsc::Receiver<()>) {
    let (cut, was_cut) = mpsc::channel(1);
    (port.open(Arc::new(Remote::new(([127, 0, 0, 1], 1).into(), true)), cut), was_cut)
}

fn connect(port: &Clients, user: &str) -> Result<(Client, mpsc::Receiver<()>), String> {
    let (client, was_cut) = open(port);
    client.seat(&user.into()).map(|()| (client, was_cut))
}

fn count_cut(connections: &[(Client, mpsc::Receiver<()>)]) -> usize {
    connections.iter().filter(|(_, cut)| !cut.is_empty()).count()
}

fn take_all(shares: &Shares, user: &str) -> Vec<Lease> {
    std::iter::from_fn(|| shares.take(&Tenant { user: user.into(), user_count: 3 }, 1)).collect()
}

#[tokio::test]
async fn a_user_has_all_connections_until_another_needs_half() {
    let port = Clients::default();
    port.limit(10);
    let greedy: Vec<_> = std::iter::from_fn(|| connect(&port, "greedy").ok()).collect();
    let modest: Vec<_> = std::iter::from_fn(|| connect(&port, "modest").ok()).collect();
    assert_eq!((greedy.len(), count_cut(&greedy), modest.len()), (10, 5, 5));
    assert!(connect(&port, "greedy").unwrap_err().contains("the user greedy has 5 of them"));
    modest[0].0.close();
    connect(&port, "greedy").unwrap();
}

#[tokio::test(start_paused = true)]
async fn only_a_reader_without_progress_is_dropped() {
    let port = Clients::default();
    let [stalled, slow, idle] = [(); 3].map(|()| connect(&port, "").unwrap());
    let held = [&stalled, &slow].map(|(client, _)| client.hold(1));
    for _ in 0..2 {
        assert!(stalled.1.is_empty());
        advance(40 * SECOND).await;
        held[1].note_progress();
        port.sweep(|_| false);
    }
    assert_eq!([&stalled, &slow, &idle].map(|(_, cut)| cut.len()), [1, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_connection_ends_ten_seconds_after_its_tokens() {
    let port = Clients::default();
    let (_client, cut) = connect(&port, "removed").unwrap();
    for cuts in [0, 1] {
        advance(6 * SECOND).await;
        port.sweep(|_| true);
        assert_eq!(cut.len(), cuts);
    }
}

#[tokio::test]
async fn a_connection_holds_so_many_bytes_and_one_reply_of_any_size() {
    let (client, _cut) = connect(&Clients::default(), "").unwrap();
    let large = client.reserve_unary(CONNECTION_BYTES_MAX * 2).unwrap();
    assert!(client.reserve_unary(1).is_err());
    drop(large);
    let [half, _other] = [(); 2].map(|()| client.reserve_unary(CONNECTION_BYTES_MAX / 2).unwrap());
    assert!(client.reserve_unary(1).is_err());
    drop(half);
    assert!(client.reserve_unary(1).is_ok());
}

#[tokio::test(start_paused = true)]
async fn unread_replies_cost_the_user_who_has_most() {
    let port = Clients::default();
    let (greedy, (modest, cut)) =
        ([(); 4].map(|()| connect(&port, "greedy").unwrap()), connect(&port, "modest").unwrap());
    let _held: Vec<_> = greedy.iter().map(|(client, _)| client.reserve(BUDGET_BYTES / 4).unwrap()).collect();
    assert!(greedy[0].0.reserve(1 << 20).unwrap_err().contains("try again"));
    modest.reserve(1 << 20).unwrap();
    assert_eq!((count_cut(&greedy), cut.len()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_reply_costs_its_connection_although_other_replies_are_read() {
    let port = Clients::default();
    let [slow, careless, asking] = [(); 3].map(|()| connect(&port, "").unwrap());
    let (moving, _abandoned) = (slow.0.hold(BUDGET_BYTES * 3 / 4), careless.0.hold(BUDGET_BYTES / 4));
    for has_space in [false, true] {
        advance(6 * SECOND).await;
        moving.note_progress();
        careless.0.hold(1).note_progress();
        assert_eq!(asking.0.reserve(1 << 20).is_ok(), has_space);
    }
    assert_eq!([&slow, &careless].map(|(_, cut)| cut.len()), [0, 1]);
}

#[tokio::test]
async fn requests_that_blocked_sessions_leave_unread_have_a_budget() {
    let (port, window) = (Clients::default(), WINDOW_BYTES as usize);
    let connections: Vec<_> = (0..2 * BUDGET_BYTES / window).map(|_| connect(&port, "").unwrap()).collect();
    connections.iter().for_each(|(client, _)| client.received(window));
    assert_eq!(count_cut(&connections), 0);
    let _blocked: Vec<_> = connections.iter().map(|(client, _)| client.leave_unread()).collect();
    connections.iter().for_each(|(client, _)| client.received(window));
    assert_eq!(count_cut(&connections), connections.len() / 2 + 1);
}

#[tokio::test(start_paused = true)]
async fn a_user_keeps_its_share_and_one_with_a_slow_queue_gets_no_more() {
    let shares = Shares::new(400, 100);
    let (mut greedy, modest) = (take_all(&shares, "greedy"), take_all(&shares, "modest"));
    assert_eq!((greedy.len(), modest.len()), (300, 25));
    assert!(modest[0].has_priority() && !greedy[0].has_priority());
    assert!(!greedy[1].grow(Some(1)));
    greedy.truncate(10);
    advance(SECOND).await;
    assert_eq!(take_all(&shares, "greedy").len(), 40);
    drop((greedy, modest));
    assert_eq!(take_all(&shares, "greedy").len(), 300);
}

#[tokio::test(start_paused = true)]
async fn a_newcomer_waits_for_one_turn_of_a_user_with_a_long_queue() {
    let turns = FairSemaphore::new(1, 256, "listings");
    for _ in 0..=256 {
        let turns = turns.clone();
        tokio::spawn(async move {
            let _place = turns.take(&"greedy".into()).await;
            tokio::time::sleep(SECOND).await;
        });
    }
    let began = tokio::time::Instant::now();
    tokio::time::sleep(SECOND / 2).await;
    assert!(turns.take(&"greedy".into()).await.unwrap_err().contains("256 listings waiting"));
    drop(turns.take(&"modest".into()).await.unwrap());
    assert_eq!(began.elapsed().as_secs(), 2);
}

#[tokio::test]
async fn the_replies_of_a_stranger_give_way_to_the_administrator() {
    let port = Clients::default();
    let (stranger, cut) = open(&port);
    let _held = stranger.hold(BUDGET_BYTES);
    connect(&port, "").unwrap().0.reserve(1 << 20).unwrap();
    assert_eq!(cut.len(), 1);
}
