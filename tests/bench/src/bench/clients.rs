//! The requests a second of each client, beside those of its bare generated stub. The two take turns on one
//! cluster, so that both meet the same machine. `DRIFTKV_DRIVERS` can choose the clients (clients/README.md).

use std::fmt;
use std::time::Duration;

use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_harness::drivers::{Driver, Program};
use serde::Serialize;
use serde_json::json;

const CALLERS: u32 = 16;
const KEYS: u32 = 1_000;
const ROUNDS: u32 = 5;
const CLIENTS: [&str; 4] = ["rust", "python", "asyncio", "go"];

/// The rates of all clients.
#[derive(Clone, Debug, Serialize)]
pub struct Rates {
    rates: Vec<Rate>,
    /// The clients that have no driver here.
    skipped: Vec<&'static str>,
}

/// The medians of all rounds.
#[derive(Clone, Debug, Serialize)]
struct Rate {
    client: String,
    kind: &'static str,
    client_requests_per_s: f64,
    stub_requests_per_s: f64,
    /// Of the two loops of each round.
    ratio: f64,
}

/// Each client and each stub gets half of `time` for puts, and the other half for gets.
pub async fn rates(value_bytes: usize, time: Duration) -> Rates {
    let (programs, cluster) = (Program::installed(), Cluster::start(Shape::of(3)).await);
    cluster.all_reach_each_other().await;
    let addresses = Vec::from_iter(cluster.nodes.iter().map(|node| node.client.to_string()));
    let value = "v".repeat(value_bytes);
    let pairs = Vec::from_iter((0..KEYS).map(|key| (format!("k{key}"), &value)));
    let mut rates = Vec::new();
    for program in &programs {
        let mut driver = program.start(&[]);
        driver.ok(&json!({"op": "connect", "addresses": addresses})).await;
        driver.ok(&json!({"op": "put_many", "bucket": program.name, "pairs": pairs})).await;
        // Order: puts of two callers that meet leave siblings, which a get would refuse.
        for kind in ["get", "put"] {
            rates.push(compare(&mut driver, &program.name, kind, &value, time / 2 / ROUNDS).await);
        }
    }
    let skipped = CLIENTS.into_iter().filter(|name| programs.iter().all(|program| program.name != *name)).collect();
    Rates { rates, skipped }
}

async fn compare(driver: &mut Driver, name: &str, kind: &'static str, value: &str, time: Duration) -> Rate {
    let mut rate = async |via| {
        let call = json!({
            "op": "bench", "bucket": name, "via": via, "kind": kind, "key_count": KEYS, "value": value,
            "callers": CALLERS, "duration_ms": time.as_millis(),
        });
        let done = driver.ok(&call).await;
        done["requests"].as_f64().expect("a count") * 1e3 / done["elapsed_ms"].as_f64().expect("a time")
    };
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        rounds.push((rate("client").await, rate("stub").await));
    }
    let median = |of: fn(&(f64, f64)) -> f64| {
        let mut all: Vec<f64> = rounds.iter().map(of).collect();
        all.sort_by(f64::total_cmp);
        all[all.len() / 2]
    };
    Rate {
        client: name.to_owned(),
        kind,
        client_requests_per_s: median(|round| round.0),
        stub_requests_per_s: median(|round| round.1),
        ratio: median(|round| round.0 / round.1),
    }
}

impl fmt::Display for Rates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Requests a second of each client and its bare stub, {CALLERS} callers, medians of {ROUNDS} rounds")?;
        for Rate { client, kind, client_requests_per_s: own, stub_requests_per_s: stub, ratio } in &self.rates {
            write!(f, "\n  {client:<10} {kind}s: client {own:>6.0}, stub {stub:>6.0}, ratio {ratio:.2}")?;
        }
        self.skipped
            .iter()
            .try_for_each(|name| write!(f, "\n  {name:<10} skipped: it is not installed, or not among DRIFTKV_DRIVERS"))
    }
}
