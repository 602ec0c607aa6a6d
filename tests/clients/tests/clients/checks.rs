//! Compares the answers of a driver, and what the taps saw of its calls, with what is expected.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use driftkv_admin::ring::{map_position, place_at, position};
use driftkv_client::REQUEST_ID_BYTES;
use driftkv_client::v1::Layout;
use driftkv_harness::cluster::{eventually, within};
use driftkv_harness::drivers::Driver;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::stage::{BUCKET, Stage};
use crate::tap::{Outcome, Seen, Spoil, WatchCall};

/// How long a client lets one call of `Watch` wait.
const WAIT_MS: u32 = 30_000;

/// What the taps must have seen of a call. Attempts that a node failed by itself do not count.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sent {
    writes: Option<usize>,
    retries: Option<usize>,
    nodes: Option<usize>,
    in_session: Option<bool>,
    r: Option<u32>,
    w: Option<u32>,
}

impl Sent {
    pub fn check(&self, call: &Value, seen: &[Seen]) {
        let traceparent = call["traceparent"].as_str().unwrap_or_default();
        assert!(seen.iter().all(|seen| seen.traceparent == traceparent), "{call} has another trace in {seen:#?}");
        // A watch makes its calls later, so the step `watching` checks their trace.
        assert!(traceparent.is_empty() || !seen.is_empty() || call["op"] == "watch", "no tap saw {call}");
        let writes = Vec::from_iter(seen.iter().filter(|seen| seen.is_write));
        assert!(are_retries_safe(&writes), "{call} loses its request id or `is_retry` in {writes:#?}");
        let counted = || writes.iter().filter(|write| !write.has_node_failed);
        let has_failure = writes.iter().any(|write| write.has_node_failed);
        let nodes = BTreeSet::from_iter(writes.iter().map(|write| write.tap)).len();
        let is_right = self.writes.is_none_or(|count| counted().count() == count)
            && self.retries.is_none_or(|count| has_failure || counted().filter(|it| it.is_retry).count() == count)
            && self.nodes.is_none_or(|count| nodes >= count)
            && self.in_session.is_none_or(|is| seen.first().is_some_and(|first| first.in_session == is))
            && self.r.is_none_or(|r| seen.last().is_some_and(|last| last.options.r == r))
            && self.w.is_none_or(|w| seen.last().is_some_and(|last| last.options.w == w));
        assert!(is_right, "{call} should send {self:?}, but sent {seen:#?}");
    }
}

/// Whether each write that follows a failed one of its key has the same id, and `is_retry` after an unknown outcome.
fn are_retries_safe(writes: &[&Seen]) -> bool {
    writes.iter().enumerate().all(|(place, write)| {
        let mut earlier = writes[..place].iter().filter(|other| other.key == write.key && other.is_map == write.is_map);
        let last = earlier.clone().next_back().filter(|last| last.outcome != Outcome::Final);
        let is_in_doubt = earlier.any(|it| it.request_id == write.request_id && it.outcome == Outcome::Unknown);
        write.request_id.len() == REQUEST_ID_BYTES
            && last.is_none_or(|last| last.request_id == write.request_id)
            && (write.is_retry || !is_in_doubt)
    })
}

/// The answer to `call`, with its lists of keys, members and siblings in order.
pub fn sorted(call: &Value, mut answer: Value) -> Value {
    let is_list = matches!(call["op"].as_str(), Some("keys" | "maps" | "set_get"));
    let places = ["/ok/values", "/ok/state", "/error/values", "/ok/0/error/values"];
    for place in places.into_iter().chain(is_list.then_some("/ok")) {
        if let Some(Value::Array(list)) = answer.pointer_mut(place) {
            list.sort_by(|a, b| a.as_str().cmp(&b.as_str()));
        }
    }
    answer
}

/// The same answer, in which each time of expiry is a text such as `in 2 h`. No count of a scenario is as large.
pub fn with_hours(answer: Value) -> Value {
    let now_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64() * 1e3;
    let time_ms = answer.as_f64().filter(|number| *number > now_ms);
    match (answer, time_ms) {
        (Value::Object(fields), _) => fields.into_iter().map(|(name, value)| (name, with_hours(value))).collect(),
        (_, Some(time_ms)) => format!("in {:.0} h", (time_ms - now_ms) / 3.6e6).into(),
        (other, None) => other,
    }
}

/// Whether two answers are equal. An expected error need not have all fields, nor all of its message.
pub fn agrees(answer: &Value, expected: &Value) -> bool {
    if let Some(Value::Object(fields)) = expected.get("error") {
        return fields.iter().all(|(name, value)| match (name.as_str(), answer["error"][name].as_str()) {
            ("message", Some(message)) => message.to_lowercase().contains(value.as_str().unwrap()),
            _ => answer["error"][name] == *value,
        });
    }
    match (&answer["ok"], &expected["ok"]) {
        (Value::Array(got), Value::Array(wanted)) if wanted.iter().all(Value::is_object) => {
            got.len() == wanted.len() && got.iter().zip(wanted).all(|(got, wanted)| agrees(got, wanted))
        }
        _ => answer == expected,
    }
}

/// The node to which the client sends the writes of `key`.
pub async fn node_of(stage: &Stage, driver: &mut Driver, key: &str) -> usize {
    driver.ok(&json!({"op": "get", "bucket": BUCKET, "key": key, "mode": "monotonic"})).await;
    stage.taps.take_calls().last().expect("a tap saw the get").tap
}

/// Lets a put of `key` run out of a very short time, and checks that the next call goes to the same node.
pub async fn haste(stage: &Stage, driver: &mut Driver, key: &str) {
    let node = node_of(stage, driver, key).await;
    stage.taps.script().then = Some(Spoil::Hold);
    let answer =
        driver.call(&json!({"op": "put", "bucket": BUCKET, "key": key, "value": "v", "timeout_ms": 100})).await;
    assert_eq!(answer["error"]["code"], "NO_ANSWER", "{answer}");
    stage.taps.script().then = None;
    assert_eq!(node_of(stage, driver, key).await, node, "the client avoids a node that had no fair time");
}

/// Waits until exactly `count` calls of `Watch` wait at the taps, and returns them.
pub async fn watching(stage: &Stage, count: usize) -> Vec<Arc<WatchCall>> {
    // The limit is far below the wait, or a call that was never cancelled would pass for one that was.
    let limit = Duration::from_millis(u64::from(WAIT_MS) / 3);
    let look = async || Some(stage.taps.waiting_watches()).filter(|calls| calls.len() == count);
    let calls = within(limit, &format!("{count} watches wait"), look).await;
    assert!(calls.iter().all(|call| [0, WAIT_MS].contains(&call.request.wait_ms)), "another wait is in {calls:#?}");
    calls
}

/// The node at which the client's only watch waits.
pub async fn node_of_watch(stage: &Stage) -> usize {
    watching(stage, 1).await[0].tap
}

/// Makes each kind of call on some keys, and returns what the taps saw.
async fn round(stage: &Stage, driver: &mut Driver) -> Vec<Seen> {
    stage.taps.take_calls();
    let keys = Vec::from_iter((0..8).map(|key| format!("routed-{key}")));
    for key in &keys {
        driver.ok(&json!({"op": "put", "bucket": BUCKET, "key": key, "value": "v"})).await;
        driver.ok(&json!({"op": "get", "bucket": BUCKET, "key": key})).await;
        driver.ok(&json!({"op": "map_add", "bucket": BUCKET, "key": key, "name": "n", "amount": 1})).await;
    }
    driver.ok(&json!({"op": "get_many", "bucket": BUCKET, "keys": keys, "mode": "monotonic"})).await;
    stage.taps.take_calls()
}

pub async fn routed(stage: &Stage, driver: &mut Driver, zone: Option<&str>) {
    eventually("all requests go where the ring says", async || {
        let (seen, layout) = (round(stage, driver).await, stage.cluster.layout().await?);
        let mut nodes = BTreeMap::new();
        let is_steady = seen.iter().all(|it| *nodes.entry((&it.key, it.is_map)).or_insert(it.tap) == it.tap);
        // Where all nodes own all keys, only this tells a client with a ring from one without.
        let is_spread = zone.is_some() || seen.iter().any(|other| other.tap != seen[0].tap);
        let is_right = seen.iter().all(|seen| is_at_its_node(seen, &layout, zone));
        (is_right && (layout.leader != 0 || (is_steady && is_spread))).then_some(())
    })
    .await;
}

fn is_at_its_node(seen: &Seen, layout: &Layout, zone: Option<&str>) -> bool {
    let node = layout.members.iter().find(|member| member.name == format!("n{}", seen.tap)).expect("a member");
    if layout.leader != 0 && !seen.is_eventual_read {
        return node.incarnation == layout.leader;
    }
    let position = if seen.is_map { map_position(BUCKET, &seen.key) } else { position(BUCKET, &seen.key) };
    place_at(layout, position).primaries.contains(node) && zone.is_none_or(|zone| node.zone == zone)
}

pub async fn unrouted(stage: &Stage, driver: &mut Driver, is_probed: bool) {
    let given = stage.cluster.nodes.len() - 1;
    let mut rounds_since = 0;
    eventually("the nodes' own addresses have been asked for the ring", async || {
        let is_ready = !is_probed || (0..=given).all(|node| stage.taps.was_asked_for_ring(stage.own_tap(node)));
        let seen = round(stage, driver).await;
        assert!(seen.iter().all(|seen| seen.tap == given), "some requests went elsewhere: {seen:#?}");
        rounds_since += u32::from(is_ready);
        (rounds_since == 2).then_some(())
    })
    .await;
    assert!(is_probed || !(0..given).any(|node| stage.taps.was_asked_for_ring(node)), "an own address was asked");
}
