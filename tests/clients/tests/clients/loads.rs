//! The steps of scenarios that have too many calls, or too large ones, to be written out in clients/scenarios.yaml.

use std::cell::Cell;
use std::collections::BTreeMap;

use driftkv_client::PutOptions;
use driftkv_client::v1::Intent;
use driftkv_harness::cluster::SOON;
use driftkv_harness::drivers::Driver;
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::checks;
use crate::stage::{BUCKET, Stage};

/// How long `watch_next` waits for a state that must come. It is below the wait of a watch, whose last read would
/// otherwise make up for a change that was missed.
pub const NEXT_MS: u64 = 20_000;

/// Puts `count` values of at least so many bytes in one call, and gets them in another.
pub async fn batches(driver: &mut Driver, count: usize, bytes: usize) {
    let keys = Vec::from_iter((0..count).map(|number| format!("batch-{number}")));
    let pairs = Vec::from_iter(keys.iter().map(|key| (key, format!("{key}{}", "v".repeat(bytes)))));
    let puts = driver.ok(&json!({"op": "put_many", "bucket": BUCKET, "pairs": pairs})).await;
    assert_eq!(puts, json!(vec![json!({"ok": null}); count]));
    let gets = driver.ok(&json!({"op": "get_many", "bucket": BUCKET, "keys": keys})).await;
    for (place, (key, value)) in pairs.iter().enumerate() {
        assert!(gets[place]["ok"] == value.as_str(), "{key} has the result {:.500}", gets[place].to_string());
    }
}

/// Puts one value of so many bytes, and gets it.
pub async fn transfer(driver: &mut Driver, bytes: usize, timeout_ms: u64) {
    let value = "v".repeat(bytes);
    let put = json!({"op": "put", "bucket": BUCKET, "key": "large", "value": value, "timeout_ms": timeout_ms});
    let answer = driver.call(&put).await;
    assert_eq!(answer, json!({"ok": null}));
    let answer = driver.call(&json!({"op": "get", "bucket": BUCKET, "key": "large", "timeout_ms": timeout_ms})).await;
    assert!(answer["ok"] == value.as_str(), "the get has the answer {:.500}", answer.to_string());
}

/// Puts a value of so many bytes at each node in one call. The client must know the ring.
pub async fn spread(stage: &Stage, driver: &mut Driver, bytes: usize, timeout_ms: u64) {
    let (count, mut keys) = (stage.cluster.nodes.len(), BTreeMap::new());
    for key in (0..100).map(|number| format!("spread-{number}")) {
        let node = checks::node_of(stage, driver, &key).await;
        keys.insert(node, key);
        if keys.len() == count {
            break;
        }
    }
    assert_eq!(keys.len(), count, "the client uses only these nodes: {keys:?}");
    let pairs = Vec::from_iter(keys.into_values().map(|key| (key, "v".repeat(bytes))));
    let puts = driver.ok(&json!({"op": "put_many", "bucket": BUCKET, "pairs": pairs, "timeout_ms": timeout_ms})).await;
    assert_eq!(puts, json!(vec![json!({"ok": null}); count]));
}

/// A `put_many` sends a repeated key only once, and a driver makes one call at a time. So another client is the crowd.
pub async fn crowd(stage: &Stage, driver: &mut Driver, key: &str, puts: usize) {
    let (client, is_over) = (stage.cluster.client(0), Cell::new(false));
    let options = PutOptions { intent: Intent::OverwriteAll, timeout: Some(SOON), ..PutOptions::default() };
    let others = async {
        let results = join_all((0..puts).map(|_| client.put(BUCKET, key.to_owned(), "other", options.clone()))).await;
        let errors = Vec::from_iter(results.into_iter().filter_map(Result::err));
        assert!(errors.is_empty(), "{} of {puts} puts failed, such as: {}", errors.len(), errors[0]);
        is_over.set(true);
    };
    let own = async {
        while !is_over.get() {
            driver.ok(&json!({"op": "put", "bucket": BUCKET, "key": key, "value": "own"})).await;
        }
    };
    tokio::join!(others, own);
}

/// Watches `count` keys, which may be more than one connection of a tap carries. No other watch may be under way.
pub async fn watches(stage: &Stage, driver: &mut Driver, count: usize) {
    let keys = Vec::from_iter((0..count).map(|number| format!("watched-{number}")));
    for key in &keys {
        driver.ok(&json!({"op": "watch", "bucket": BUCKET, "id": key, "key": key, "kind": "value"})).await;
        assert_eq!(next_state(driver, key).await, json!({"state": []}));
    }
    let connections = Vec::from_iter(checks::watching(stage, count).await.iter().map(|call| call.connection));
    driver.ok(&json!({"op": "get", "bucket": BUCKET, "key": keys[0]})).await;
    assert!(!connections.contains(&stage.taps.last_connection()), "a get shares its connection with watches");

    let pairs = Vec::from_iter(keys.iter().map(|key| (key, key)));
    let puts = driver.ok(&json!({"op": "put_many", "bucket": BUCKET, "pairs": pairs})).await;
    assert_eq!(puts, json!(vec![json!({"ok": null}); count]));
    for key in &keys {
        assert_eq!(next_state(driver, key).await, json!({"state": [key]}));
        driver.ok(&json!({"op": "watch_cancel", "id": key})).await;
    }
    checks::watching(stage, 0).await;
}

async fn next_state(driver: &mut Driver, id: &str) -> Value {
    driver.ok(&json!({"op": "watch_next", "id": id, "wait_ms": NEXT_MS})).await
}
