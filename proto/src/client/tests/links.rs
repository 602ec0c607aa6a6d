//! Links to addresses that answer, refuse, or stay silent.

use std::time::Duration;

use tokio::net::TcpListener;
use tokio::time::timeout;

use super::fake::Fake;
use super::{dead_address, put};
use crate::client::{Connector, Link};

const SOON: Duration = Duration::from_secs(60);

#[tokio::test]
async fn a_silent_connection_is_replaced_and_still_serves_those_who_hold_it() {
    let fake = Fake::start(Vec::new()).await;
    let link = Link::new(&Connector::default(), &fake.address()).unwrap();
    let old = link.connection(SOON).await.unwrap();
    old.retire_if_silent_for(SOON);
    assert_eq!(link.connection(SOON).await.unwrap().heard_at(), old.heard_at());
    old.retire_if_silent_for(Duration::ZERO);
    assert_ne!(link.connection(SOON).await.unwrap().heard_at(), old.heard_at());
    put(old.client()).await.unwrap();
}

#[tokio::test]
async fn an_attempt_to_connect_outlives_its_call() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let link = Link::new(&Connector::default(), &listener.local_addr().unwrap().to_string()).unwrap();
    let error = link.connection(Duration::ZERO).await.unwrap_err();
    assert!(error.is_silence() && !error.maybe_applied, "{error}");
    // A second socket comes from the next round, which begins a second after the call has ended.
    let _first = timeout(SOON, listener.accept()).await.unwrap().unwrap();
    let _second = timeout(SOON, listener.accept()).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_refused_connection_is_worth_a_retry_and_says_why() {
    let link = Link::new(&Connector::default(), &dead_address().await).unwrap();
    let error = link.connection(SOON).await.unwrap_err();
    assert!(error.is_retriable() && !error.maybe_applied && error.message.contains("refused"), "{error}");
}
