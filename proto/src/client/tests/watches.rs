//! Watches against nodes that answer as they are told.

use std::time::Duration;

use tonic::{Code, Status};

use super::fake::Fake;
use super::{dead_address, refusal};
use crate::client::{Connector, GetOptions, WatchOptions};
use crate::v1::ErrorCode;

fn patient() -> GetOptions {
    GetOptions { timeout: Some(Duration::from_secs(60)), ..GetOptions::default() }
}

#[tokio::test]
async fn a_watcher_keeps_its_bookmark_through_failures_and_begins_anew_after_a_bad_one() {
    let refused = |code| Err(refusal(code, false));
    let (stopping, token) = (refused(ErrorCode::ShuttingDown), refused(ErrorCode::Unauthenticated));
    let fake = Fake::start(vec![Ok(()), stopping, Ok(()), token, Ok(()), refused(ErrorCode::BadContext)]).await;
    let client = Connector::default().client([fake.address()]).unwrap();
    let mut watcher = client.watcher("b", "k", patient(), WatchOptions::default());
    for bookmark in ["+", "+++", "+"] {
        assert_eq!(watcher.next().await.unwrap().bookmark, bookmark);
    }
    assert_eq!(Vec::from_iter(fake.watches().into_iter().map(|watch| watch.since.len())), [0, 1, 1, 2, 2, 3, 0]);
    for watch in fake.watches() {
        assert_eq!((watch.wait_ms, watch.get.unwrap().options.unwrap().timeout_ms), (30_000, 60_000));
    }
}

#[tokio::test]
async fn one_poll_passes_over_nodes_that_are_down_or_old_and_returns_an_unchanged_reply() {
    let (old, new) = (Fake::start(vec![Err(Status::unimplemented(""))]).await, Fake::start(Vec::new()).await);
    let client = Connector::default().client([dead_address().await, old.address(), new.address()]).unwrap();
    let watch = WatchOptions { is_map: true, since: "+".into(), wait: Some(Duration::ZERO) };
    assert!(!client.watch("b", "k", patient(), &watch).await.unwrap().is_changed);
    assert_eq!(Vec::from_iter(new.watches().into_iter().map(|watch| (watch.is_map, watch.wait_ms))), [(true, 1)]);
}

#[tokio::test]
async fn nodes_that_cannot_watch_ask_for_an_upgrade() {
    let old = Fake::start(vec![Err(Status::unimplemented(""))]).await;
    let client = Connector::default().client([old.address()]).unwrap();
    let error = client.watch("b", "k", patient(), &WatchOptions::default()).await.unwrap_err();
    assert_eq!(error.grpc, Code::Unimplemented);
    assert!(error.to_string().ends_with("watching needs an upgrade to 0.4.0"), "{error}");
}
