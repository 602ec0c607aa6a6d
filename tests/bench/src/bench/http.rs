//! What a get over HTTP costs the nodes, beside a unary get over gRPC. The ways take turns on one cluster, so that
//! all meet the same machine. Each caller has a connection of its own, because HTTP/1.1 allows nothing else.

use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use driftkv_client::PutOptions;
use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_harness::http::{Http, Version};
use driftkv_harness::usage::Usage;
use driftkv_proto::v1::GetRequest;
use driftkv_proto::v1::kv_client::KvClient;
use futures_util::future::join_all;
use serde::Serialize;
use tonic::transport::Channel;

const IN_FLIGHT: usize = 64;
const KEYS: usize = 1_000;
const ROUNDS: u32 = 15;
/// How much more processor time a get over HTTP may need.
const RATIO_MAX: f64 = 1.3;

/// The medians of all rounds. Processor time is that of all nodes for one get.
#[derive(Clone, Debug, Serialize)]
pub struct HttpCosts {
    grpc_cpu_us_per_op: f64,
    http: Vec<Cost>,
}

#[derive(Clone, Debug, Serialize)]
struct Cost {
    version: &'static str,
    cpu_us_per_op: f64,
    /// Over gRPC in the same round.
    ratio: f64,
}

enum Caller {
    Grpc(KvClient<Channel>),
    Http(Http),
}

/// Each way gets three times `time`.
pub async fn http_costs(value_bytes: usize, time: Duration) -> HttpCosts {
    let cluster = Cluster::start(Shape::of(3)).await;
    cluster.all_reach_each_other().await;
    let (client, all) = (cluster.client(0), PutOptions { w: 3, ..PutOptions::default() });
    for key in 0..KEYS {
        client.put("bench", format!("key-{key}"), vec![7; value_bytes], all.clone()).await.expect("a put");
    }
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        let cost = |version| cpu_us_per_get(&cluster, version, value_bytes, time * 3 / ROUNDS);
        rounds.push([cost(None).await, cost(Some(Version::HTTP_11)).await, cost(Some(Version::HTTP_2)).await]);
    }
    let median = |of: &dyn Fn(&[f64; 3]) -> f64| {
        let mut all: Vec<f64> = rounds.iter().map(of).collect();
        all.sort_by(f64::total_cmp);
        all[all.len() / 2]
    };
    let cost = |(way, version): (usize, &'static str)| Cost {
        version,
        cpu_us_per_op: median(&|round| round[way]),
        ratio: median(&|round| round[way] / round[0]),
    };
    HttpCosts { grpc_cpu_us_per_op: median(&|round| round[0]), http: [(1, "HTTP/1.1"), (2, "HTTP/2")].map(cost).into() }
}

/// `version`: `None` stands for gRPC.
async fn cpu_us_per_get(cluster: &Cluster, version: Option<Version>, value_bytes: usize, time: Duration) -> f64 {
    let addresses = cluster.nodes.iter().map(|node| node.client).cycle().take(IN_FLIGHT);
    let callers = join_all(addresses.map(|address| Caller::connect(address, version))).await;
    let (before, until) = (Usage::read_all(&cluster.pids()), Instant::now() + time);
    let work = |mut caller: Caller| {
        tokio::spawn(async move {
            let mut gets = 0_u64;
            while gets == 0 || Instant::now() < until {
                assert_eq!(caller.get(rand::random_range(0..KEYS)).await, value_bytes);
                gets += 1;
            }
            gets
        })
    };
    let done = join_all(callers.into_iter().map(work)).await;
    let gets: u64 = done.into_iter().map(|gets| gets.expect("every get succeeds")).sum();
    (Usage::read_all(&cluster.pids()) - before).cpu_us as f64 / gets as f64
}

impl Caller {
    /// It has made one get, so that its connection is no part of what is measured.
    async fn connect(address: SocketAddr, version: Option<Version>) -> Caller {
        let mut caller = match version {
            Some(version) => Caller::Http(Http::open(address, version).await),
            None => Caller::Grpc(KvClient::connect(format!("http://{address}")).await.expect("a node listens")),
        };
        caller.get(0).await;
        caller
    }

    /// The size of the value.
    async fn get(&mut self, key: usize) -> usize {
        match self {
            Caller::Grpc(kv) => {
                let get = GetRequest { bucket: "bench".into(), key: format!("key-{key}").into(), ..Default::default() };
                kv.get(get).await.expect("a value").into_inner().siblings[0].value.len()
            }
            Caller::Http(http) => {
                let headers = [("accept", "*/*"), ("user-agent", "bench")];
                http.send(&format!("GET /v1/buckets/bench/keys/key-{key}"), &headers, "").await.is(200).body.len()
            }
        }
    }
}

impl fmt::Display for HttpCosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CPU of all nodes for a get, {IN_FLIGHT} connections, medians of {ROUNDS} rounds")?;
        write!(f, "\n  unary gRPC: {:.1} us", self.grpc_cpu_us_per_op)?;
        for Cost { version, cpu_us_per_op, ratio } in &self.http {
            let met = if *ratio <= RATIO_MAX { "met" } else { "NOT met" };
            write!(f, "\n  {version}: {cpu_us_per_op:.1} us, ratio {ratio:.2} (at most {RATIO_MAX}, {met})")?;
        }
        Ok(())
    }
}
