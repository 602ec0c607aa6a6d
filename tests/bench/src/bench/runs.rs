//! Closed loops against three durable nodes, which measure how long an operation takes and what it
//! costs.
//! Each key belongs to one worker, and a session keeps the contexts of what it wrote, like a client
//! that updates what it knows. Processor time and bytes written are those of whole processes
//! between the first and the last operation.

use std::time::Duration;

use driftkv_client::Connector;
use driftkv_harness::cluster::Cluster;
use driftkv_harness::usage::Usage;
use driftkv_load::client::{self, LoadSummary, Progress, Reading, Sessions};
use driftkv_load::plan::{Action, Distribution, Mix, Pace, Plan, Reads, Request, Routing, Until, Workload, Writes};
use serde::Serialize;

/// Which operations a loop sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Only puts.
    Puts,
    /// Only gets.
    Gets,
    /// As many puts as gets.
    Half,
}

/// Who answers, in the cluster of a loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Answers {
    /// A quorum, without a leader.
    Quorum,
    /// The leader, after a majority has confirmed it.
    Leader,
    /// The leader for writes, and for reads the node that was asked.
    Follower,
}

/// The results of one loop.
#[derive(Clone, Debug, Serialize)]
pub struct Run {
    /// Who answered.
    pub answers: Answers,
    /// Which operations the loop sent.
    pub kind: Kind,
    /// How many operations were in flight.
    pub in_flight: u32,
    /// Operations that succeeded.
    pub ops: u64,
    /// Operations that failed or whose outcome is unknown.
    pub errors: u64,
    /// Operations that succeeded, a second.
    pub ops_per_s: f64,
    /// Median service time. A closed loop cannot say how long a user would have waited.
    pub p50_us: u64,
    /// 99th percentile of the service time.
    pub p99_us: u64,
    /// 99.9th percentile of the service time.
    pub p999_us: u64,
    /// Longest service time.
    pub max_us: u64,
    /// Processor time of all three nodes together for one operation.
    pub nodes_cpu_us_per_op: f64,
    /// Processor time of the load client for one operation.
    pub client_cpu_us_per_op: f64,
    /// Bytes that all three nodes together wrote to disk for one operation.
    pub written_bytes_per_op: f64,
    /// How many records one sync made durable, as the mean over all nodes. It is 0 if there was no
    /// sync.
    pub records_per_sync: f64,
    /// Memory of the largest node at the end of the loop.
    pub resident_bytes_per_node: u64,
}

type Watch = Box<dyn FnMut(&Progress) + Send>;

/// How many syncs and records the nodes have counted since they started.
struct Synced {
    syncs: u64,
    records: u64,
}

/// A cluster, and the contexts that the load client's sessions know.
pub struct Bench {
    cluster: Cluster,
    connector: Connector,
    sessions: Sessions,
    keys: u64,
    value_bytes: usize,
    answers: Answers,
    routing: Routing,
    runs: u64,
}

impl Bench {
    /// A bench for a cluster that is still empty.
    pub fn new(cluster: Cluster, keys: u64, value_bytes: usize) -> Bench {
        let answers = Answers::Quorum;
        Bench {
            cluster,
            connector: Connector::default(),
            sessions: Sessions::new(1),
            keys,
            value_bytes,
            answers,
            routing: Routing::Sticky,
            runs: 0,
        }
    }

    /// Sets who answers from now on. The cluster must have a leader for that.
    pub fn answered_by(&mut self, answers: Answers) {
        self.answers = answers;
    }

    /// Sets which node each request goes to.
    pub fn route(&mut self, routing: Routing) {
        self.routing = routing;
    }

    /// Sets how the load reaches the nodes.
    pub fn call_as(&mut self, connector: Connector) {
        self.connector = connector;
    }

    /// The cluster under test.
    pub fn cluster(&mut self) -> &mut Cluster {
        &mut self.cluster
    }

    /// Writes every key once, with `in_flight` puts in flight.
    ///
    /// Every second, `watch` is called with the number of keys written so far.
    pub async fn fill(&mut self, in_flight: u32, mut watch: impl FnMut(u64) + Send + 'static) -> Run {
        let mut plan = self.plan(Kind::Puts, in_flight, Until::Ops(self.keys));
        plan.workload.distribution = Distribution::Sequential;
        plan.workload.own_keys = false;
        // A blind put adds a sibling, which a leader refuses.
        if self.answers == Answers::Quorum {
            plan.workload.writes = Writes::Blind;
        }
        let run = self.measure(Kind::Puts, plan, Some(Box::new(move |progress| watch(progress.ended)))).await;
        assert!(run.errors * 100 <= self.keys, "{} first puts failed, so the loops would miss their keys", run.errors);
        run
    }

    /// Sends operations of one kind for `time`.
    pub async fn run(&mut self, kind: Kind, in_flight: u32, time: Duration) -> Run {
        let plan = self.plan(kind, in_flight, Until::After(time));
        self.measure(kind, plan, None).await
    }

    fn plan(&mut self, kind: Kind, in_flight: u32, until: Until) -> Plan {
        self.runs += 1;
        let (get, put) = match kind {
            Kind::Puts => (0, 1),
            Kind::Gets => (1, 0),
            Kind::Half => (1, 1),
        };
        let workload = Workload {
            keys: self.keys,
            own_keys: true,
            mix: Mix::gets_and_puts(get, put),
            value_bytes: self.value_bytes,
            workers: in_flight,
            sessions: 1,
            routing: self.routing,
            ..Workload::default()
        };
        let read_mode = if self.answers == Answers::Leader { Reads::Linearizable } else { Reads::Eventual };
        let request = Request { read_mode, ..Request::default() };
        Plan { seed: self.runs, workload, pace: Pace::Closed { until }, request }
    }

    async fn measure(&mut self, kind: Kind, plan: Plan, on_progress: Option<Watch>) -> Run {
        let endpoints: Vec<String> = self.cluster.nodes.iter().map(|node| node.client.to_string()).collect();
        let sessions = Some(self.sessions.clone());
        let options = client::Options {
            connector: self.connector.clone(),
            run: self.runs,
            sessions,
            on_progress,
            ..client::Options::default()
        };
        let pids = self.cluster.pids();
        let (nodes, client, synced) = (Usage::read_all(&pids), Usage::read(std::process::id()), self.synced().await);
        let outcome = client::run(&plan, &endpoints, options).await.expect("the load runs");
        let (nodes, client) = (Usage::read_all(&pids) - nodes, Usage::read(std::process::id()) - client);
        let now = self.synced().await;
        let resident = pids.iter().map(|pid| Usage::read(*pid).resident_bytes).max().unwrap_or(0);
        let synced = Synced { syncs: now.syncs - synced.syncs, records: now.records - synced.records };
        row((self.answers, kind), plan.workload.workers, &outcome, [nodes, client], &synced, resident)
    }

    async fn synced(&self) -> Synced {
        let mut sum = Synced { syncs: 0, records: 0 };
        for node in &self.cluster.nodes {
            let status = node.status().await.expect("a node that answers");
            sum.syncs += status.syncs;
            sum.records += status.records_synced;
        }
        sum
    }
}

fn row(
    (answers, kind): (Answers, Kind),
    in_flight: u32,
    outcome: &LoadSummary,
    usage: [Usage; 2],
    synced: &Synced,
    resident: u64,
) -> Run {
    let stats = &outcome.stats;
    let service = stats.all().1;
    let ops = stats.ok();
    let us = |reading: Option<Reading>| reading.map_or(0, |reading| reading.us);
    let each = |sum: u64| sum as f64 / (ops as f64).max(1.0);
    assert_eq!(stats.op(Action::Delete).ok + stats.op(Action::Rmw).ok, 0, "the mix has gets and puts only");
    Run {
        answers,
        kind,
        in_flight,
        ops,
        errors: stats.fail() + stats.info(),
        ops_per_s: outcome.ok_rate(),
        p50_us: us(service.quantile(0.5)),
        p99_us: us(service.quantile(0.99)),
        p999_us: us(service.quantile(0.999)),
        max_us: us(service.max()),
        nodes_cpu_us_per_op: each(usage[0].cpu_us),
        client_cpu_us_per_op: each(usage[1].cpu_us),
        written_bytes_per_op: each(usage[0].written_bytes),
        records_per_sync: if synced.syncs == 0 { 0.0 } else { synced.records as f64 / synced.syncs as f64 },
        resident_bytes_per_node: resident,
    }
}
