//! Reads clients/scenarios.yaml, and performs the steps of one scenario.
//! Not here: the cluster and its faults (`stage`), what is compared (`checks`), and steps of many calls (`loads`).

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, SystemTime};

use driftkv_client::v1::{Intent, ReadMode};
use driftkv_client::{GetOptions, PutOptions};
use driftkv_harness::cluster::{SOON, eventually};
use driftkv_harness::drivers::{Driver, Hosts, Program};
use driftkv_harness::relay::Speed;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::checks::{self, Sent};
use crate::front::{self, Front};
use crate::loads;
use crate::stage::{BUCKET, Setting, Stage};
use crate::tap::Spoil;

const HOUR: Duration = Duration::from_secs(3_600);

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    pub name: String,
    #[serde(default = "both_modes")]
    pub modes: Vec<Mode>,
    #[serde(default)]
    cluster: Setting,
    #[serde(default)]
    connect: Connect,
    steps: Vec<Value>,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    Leaderless,
    Leader,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Connect {
    given: Option<usize>,
    environment: BTreeMap<String, String>,
    zone: Option<String>,
    routing: Option<bool>,
}

/// A step with `op`.
#[derive(Deserialize)]
struct Call {
    error: Option<Value>,
    #[serde(default)]
    sent: Sent,
    #[serde(default)]
    soon: bool,
}

/// A step with `do`.
#[derive(Deserialize)]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
enum Act {
    /// The driver makes a new client, which may have another timeout.
    Connect { timeout_ms: Option<u64> },
    /// Another client adds a sibling, which lives so many hours or for ever.
    Sibling { key: String, value: String, hours: Option<u32> },
    /// Another client replaces the value just before the next write arrives.
    Meanwhile { key: String, value: String },
    /// The taps spoil the next writes in these ways, and all later ones as `then` says. They also spoil the next
    /// calls of `Watch`.
    Spoil {
        #[serde(default)]
        writes: Vec<Spoil>,
        then: Option<Spoil>,
        #[serde(default)]
        watches: Vec<Spoil>,
    },
    /// From now on, the nodes' health says that they are alive but do not serve.
    Unready,
    /// From now on, a new connection through the relay takes so long to open, and all together carry so much.
    Network {
        #[serde(default)]
        connect_ms: u64,
        bytes_per_second: Option<u32>,
    },
    /// The connections that are open at the relay go silent. New ones work.
    Silence,
    /// Checks that a put with a very short timeout does not turn the next call away from its node.
    Haste { key: String },
    /// Puts so many values of this size in one call, and gets them in another.
    Batches { keys: usize, bytes: usize },
    /// Puts one value of this size, and gets it.
    Transfer { bytes: usize, timeout_ms: u64 },
    /// Puts values of this size in one call, of which one goes to each node.
    Spread { bytes: usize, timeout_ms: u64 },
    /// The driver keeps putting the key while another client makes so many puts of it at once. All must succeed.
    Crowd { key: String, puts: usize },
    /// Waits until exactly so many calls of `Watch` wait, and checks the timeout and the trace that they carry.
    Watching { calls: usize, timeout_ms: Option<u32>, traceparent: Option<String> },
    /// Watches so many keys beside ordinary calls, changes them all, and cancels the watches.
    Watches { keys: usize },
    /// Checks that the key has one value, which expires in about so many hours.
    Expires { key: String, in_hours: u32 },
    /// Adds large siblings, and checks that the driver reads them singly and in a Session.
    Large { key: String, siblings: u8, bytes: usize },
    /// Kills the node that the client uses for this key. Without a key, it is the one at which the only watch waits.
    Kill { key: Option<String> },
    /// Stops the node at which the only watch waits, which must not wait for that.
    Stop,
    /// Starts the nodes that were killed or stopped.
    Restart,
    /// Cuts the node that the client uses for this key off from its peers. The client still reaches it.
    /// Without a key, it is the last node, whose address is given first.
    Cut { key: Option<String> },
    /// Replaces the user's token and the CA, and restarts the nodes, so that no old connection is left.
    Rotate,
    /// Replaces the user's token at the running nodes, but not in the client's folder.
    Revoke,
    /// Writes the current token into the client's folder.
    HandOut,
    /// Waits until all requests go where the ring says, for a client in this zone.
    Routed { zone: Option<String> },
    /// Checks that all requests go to the first given address, and whether the nodes' own ones were asked for the ring.
    Unrouted {
        #[serde(default)]
        probed: bool,
    },
}

fn both_modes() -> Vec<Mode> {
    vec![Mode::Leaderless, Mode::Leader]
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Mode::Leader { "leader" } else { "leaderless" })
    }
}

impl Scenario {
    pub fn all() -> Vec<Scenario> {
        let text =
            std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../clients/scenarios.yaml")).unwrap();
        serde_saphyr::from_str(&text).unwrap_or_else(|why| panic!("clients/scenarios.yaml: {why}"))
    }

    pub async fn run(&self, program: &Program, mode: Mode) {
        let hosts = if self.cluster.relay == Some(Front::Name) {
            let Some(hosts) = Hosts::new(front::NAME, &front::ADDRESSES) else { return };
            Some(hosts)
        } else {
            None
        };
        let mut driver = program.start_with(&Vec::from_iter(self.connect.environment.clone()), hosts.as_ref());
        let mut stage = Stage::start(&self.cluster, mode).await;
        self.act(Act::Connect { timeout_ms: None }, &mut stage, &mut driver).await;
        for step in &self.steps {
            match step.get("op") {
                Some(_) => call(step, &stage, &mut driver).await,
                None => self.act(Act::deserialize(step).expect("a known step"), &mut stage, &mut driver).await,
            }
        }
    }

    async fn act(&self, act: Act, stage: &mut Stage, driver: &mut Driver) {
        match act {
            Act::Connect { timeout_ms } => {
                let mut call = stage.connect(self.connect.given);
                self.connect.zone.iter().for_each(|zone| call["zone"] = json!(zone));
                self.connect.routing.iter().for_each(|routing| call["routing"] = json!(routing));
                timeout_ms.iter().for_each(|timeout_ms| call["timeout_ms"] = json!(timeout_ms));
                driver.ok(&call).await;
            }
            Act::Sibling { key, value, hours } => add_sibling(stage, key, value, HOUR * hours.unwrap_or(0)).await,
            Act::Meanwhile { key, value } => stage.taps.script().meanwhile = Some((key, value)),
            Act::Spoil { writes, then, watches } => {
                let mut script = stage.taps.script();
                (script.next, script.then, script.next_watches) = (writes.into(), then, watches.into());
            }
            Act::Unready => stage.taps.script().is_unready = true,
            Act::Network { connect_ms, bytes_per_second } => {
                stage.relay().set_speed(Speed { connect_time: Duration::from_millis(connect_ms), bytes_per_second });
            }
            Act::Silence => stage.relay().silence(),
            Act::Haste { key } => checks::haste(stage, driver, &key).await,
            Act::Batches { keys, bytes } => loads::batches(driver, keys, bytes).await,
            Act::Transfer { bytes, timeout_ms } => loads::transfer(driver, bytes, timeout_ms).await,
            Act::Spread { bytes, timeout_ms } => loads::spread(stage, driver, bytes, timeout_ms).await,
            Act::Crowd { key, puts } => loads::crowd(stage, driver, &key, puts).await,
            Act::Watching { calls, timeout_ms, traceparent } => watching(stage, calls, timeout_ms, traceparent).await,
            Act::Watches { keys } => loads::watches(stage, driver, keys).await,
            Act::Expires { key, in_hours } => expires(stage, key, HOUR * in_hours).await,
            Act::Large { key, siblings, bytes } => large(stage, driver, key, siblings, bytes).await,
            Act::Kill { key } => {
                let node = match key {
                    Some(key) => checks::node_of(stage, driver, &key).await,
                    None => checks::node_of_watch(stage).await,
                };
                stage.cluster.nodes[node].kill();
            }
            Act::Stop => {
                let node = checks::node_of_watch(stage).await;
                stage.stop(node).await;
            }
            Act::Restart => stage.restart().await,
            Act::Cut { key: None } => stage.cut(stage.cluster.nodes.len() - 1).await,
            Act::Cut { key: Some(key) } => stage.cut(checks::node_of(stage, driver, &key).await).await,
            Act::Rotate => stage.rotate().await,
            Act::Revoke => stage.revoke().await,
            Act::HandOut => stage.hand_out_credentials(),
            Act::Routed { zone } => checks::routed(stage, driver, zone.as_deref()).await,
            Act::Unrouted { probed } => checks::unrouted(stage, driver, probed).await,
        }
    }
}

async fn call(step: &Value, stage: &Stage, driver: &mut Driver) {
    let expected = Call::deserialize(step).expect("a known step");
    let mut call = step.clone();
    let fields = call.as_object_mut().unwrap();
    fields.retain(|name, _| !["ok", "error", "sent", "soon"].contains(&name.as_str()));
    match step["op"].as_str() {
        Some("ping" | "watch_cancel") => {}
        Some("watch_next") => _ = fields.entry("wait_ms").or_insert(loads::NEXT_MS.into()),
        _ => _ = fields.entry("bucket").or_insert(BUCKET.into()),
    }
    eventually(&format!("{step} holds"), async || {
        stage.taps.take_calls();
        let answer = checks::with_hours(checks::sorted(&call, driver.call(&call).await));
        let is_right = match (&expected.error, step.get("ok")) {
            (Some(error), _) => checks::agrees(&answer, &json!({"error": error})),
            (None, Some(ok)) => checks::agrees(&answer, &json!({"ok": ok})),
            (None, None) => answer.get("ok").is_some(),
        };
        assert!(is_right || expected.soon, "the step {step}\nhas the answer {answer}");
        is_right.then_some(())
    })
    .await;
    expected.sent.check(&call, &stage.taps.take_calls());
}

/// With a `ttl` of zero, it lives for ever.
async fn add_sibling(stage: &Stage, key: String, value: String, ttl: Duration) {
    let options = PutOptions { intent: Intent::AddSibling, timeout: Some(SOON), ..PutOptions::default() };
    stage.cluster.client(0).with_ttl(ttl).put(BUCKET, key, value, options).await.unwrap();
}

async fn expires(stage: &Stage, key: String, after: Duration) {
    let options = GetOptions { mode: ReadMode::Monotonic, timeout: Some(SOON), ..GetOptions::default() };
    let siblings = stage.cluster.client(0).get(BUCKET, key, options).await.unwrap().siblings;
    let expected = SystemTime::UNIX_EPOCH.elapsed().unwrap() + after;
    let is_near = |end_ms| Duration::from_millis(end_ms).abs_diff(expected) < HOUR / 4;
    assert!(siblings.len() == 1 && is_near(siblings[0].expires_at_ms), "{siblings:?} should expire in {after:?}");
}

async fn watching(stage: &Stage, count: usize, timeout_ms: Option<u32>, traceparent: Option<String>) {
    for call in checks::watching(stage, count).await {
        let options = call.request.get.as_ref().and_then(|get| get.options).unwrap_or_default();
        assert!(timeout_ms.is_none_or(|ms| options.timeout_ms == ms), "{call:#?} should have {timeout_ms:?} ms");
        assert_eq!(call.traceparent, traceparent.as_deref().unwrap_or_default());
    }
}

async fn large(stage: &Stage, driver: &mut Driver, key: String, siblings: u8, bytes: usize) {
    let values =
        Vec::from_iter((b'a'..).take(siblings.into()).map(|letter| char::from(letter).to_string().repeat(bytes)));
    for value in &values {
        add_sibling(stage, key.clone(), value.clone(), Duration::ZERO).await;
    }
    let calls = [
        (json!({"op": "siblings", "bucket": BUCKET, "key": key}), "/ok/values"),
        (json!({"op": "get_many", "bucket": BUCKET, "keys": [key]}), "/ok/0/error/values"),
    ];
    for (call, place) in calls {
        let answer = checks::sorted(&call, driver.call(&call).await);
        assert!(answer.pointer(place) == Some(&json!(values)), "{call} has the answer {:.500}", answer.to_string());
    }
}
