//! Proves on real processes that others take over from a node that is full, cut off, stalled or silent, and that the
//! node reports it. `make test T=sickness` prints how long each takeover has needed.
//! Not here: limits for those times, which the simulator checks (`make sim MODE=sickness`).

use std::time::{Duration, Instant};

use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_harness::numbered::overwriting;
use driftkv_harness::page::Page;
use driftkv_harness::regions;
use driftkv_proto::client::GetOptions;
use driftkv_proto::v1::{Health, LeadRequest, StatusRequest};
use futures_util::future::join_all;

use crate::faults::inject;
use crate::redis::connect;

const BUCKET: &str = "carts";
/// With so many keys, the sick node is the first owner of some.
const KEYS: usize = 24;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Sickness {
    Full,
    CutOff,
    Stalled,
    Silent,
}

impl Sickness {
    /// No volume has this much space. The flag needs a restart, so it comes before the first node gets its jobs.
    async fn prepare(self, cluster: &mut Cluster) {
        if self == Sickness::Full {
            cluster.nodes[0].stop();
            cluster.nodes[0].start_with(&["--disk-bytes-reserved", "1000000000000000"]);
        }
        cluster.all_serve().await;
        cluster.all_reach_each_other().await;
    }

    async fn begin(self, cluster: &Cluster) -> Instant {
        let fault = match self {
            Sickness::Full => return Instant::now(),
            Sickness::CutOff => r#"{kind: partition, groups: [[n0], ["*"]]}"#,
            Sickness::Stalled => "{kind: slow-disk, node: n0, mean: 60s}",
            Sickness::Silent => "{kind: pause, node: n0, down: 5m}",
        };
        inject(cluster, "sick", "10m", fault).await;
        Instant::now()
    }

    /// The nodes whose clients must succeed.
    fn serving(self) -> std::ops::Range<usize> {
        usize::from(self != Sickness::Full)..3
    }

    async fn is_reported(self, cluster: &Cluster) {
        let health = match self {
            Sickness::Full => Health::DiskFull,
            Sickness::CutOff => Health::CutOff,
            Sickness::Stalled => Health::Stalled,
            Sickness::Silent => return,
        };
        eventually("the node reports its sickness", async || {
            match cluster.nodes[0].operator().status(StatusRequest {}).await {
                Ok(status) => status.get_ref().health() == health,
                Err(error) => self == Sickness::Stalled && error.message().starts_with(Health::STALLED_ERROR),
            }
            .then_some(())
        })
        .await;
        assert_eq!(Page::fetch(cluster, 0).await.sum("driftkv_health", &[health.word()]), 1.0);
        assert_eq!(Page::fetch(cluster, 1).await.sum("driftkv_health", &[health.word()]), 0.0);
    }
}

/// Waits until a `SET` of each key succeeds at each node in one round. Returns when that round has ended.
async fn all_sets_succeed(cluster: &Cluster, sickness: Sickness) -> Instant {
    let set = async |(node, key)| connect(cluster, node).await.call(&["SET", &format!("k{key}"), "v"]).await;
    eventually("all writes succeed", async || {
        let replies =
            join_all(sickness.serving().flat_map(|node| (0..KEYS).map(move |key| (node, key))).map(set)).await;
        replies.iter().all(|reply| reply.to_string() == "OK").then(Instant::now)
    })
    .await
}

fn report(job: &str, sickness: Sickness, took: Duration) {
    println!("{job}, {sickness:?}: {:.1} s", took.as_secs_f64());
}

async fn first_owner(sickness: Sickness) {
    let mut cluster = Cluster::start(Shape::of(3).with_redis(&["0,bucket=redis,allow=Conditions"])).await;
    sickness.prepare(&mut cluster).await;
    let began = sickness.begin(&cluster).await;
    report("first owner", sickness, all_sets_succeed(&cluster, sickness).await - began);
    for node in sickness.serving() {
        cluster.client_of(node).put(BUCKET, "k", "v", overwriting()).await.unwrap();
    }
    sickness.is_reported(&cluster).await;
    if sickness == Sickness::Stalled {
        let reply = connect(&cluster, 0).await.call(&["SET", "k", "v"]).await.to_string();
        assert!(reply.starts_with("ERR not applied") && reply.contains("stalled"), "{reply}");
    }
}

async fn leader(sickness: Sickness) {
    let mut cluster = Cluster::start(Shape::led(3).with_redis(&["0,bucket=redis,allow=Conditions"])).await;
    sickness.prepare(&mut cluster).await;
    eventually("the first node is elected", async || {
        let expected_version = cluster.layout().await?.version;
        cluster.nodes[0].operator().lead(LeadRequest { expected_version }).await.ok()
    })
    .await;
    let began = sickness.begin(&cluster).await;
    let leader = async || Some(cluster.nodes[1].status().await?.leadership?.name);
    all_sets_succeed(&cluster, sickness).await;
    eventually("another node leads", async || leader().await.filter(|name| name != "n0")).await;
    report("leader", sickness, all_sets_succeed(&cluster, sickness).await - began);
}

/// The sick node is the gateway of the other region, and the sender of a third of its own keys.
async fn gateway_and_sender(sickness: Sickness) {
    let mut clusters = [
        Cluster::start(Shape::of(3)).await,
        Cluster::start(Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1")).await,
    ];
    sickness.prepare(&mut clusters[0]).await;
    let link = regions::Link::declare_through_first_nodes(&clusters, BUCKET).await;
    regions::delivered(&clusters).await;
    link.follow(&clusters);
    let (began, clients) = (sickness.begin(&clusters[0]).await, [clusters[0].client_of(1), clusters[1].client_of(0)]);
    let cross = async |(job, from): (&str, usize)| {
        let keys = Vec::from_iter((0..KEYS).map(|key| format!("{job}{key}")));
        for key in &keys {
            clients[from].put(BUCKET, key.clone(), "v", overwriting()).await.unwrap();
        }
        for key in &keys {
            let read =
                async || clients[1 - from].get(BUCKET, key.clone(), GetOptions::default()).await.ok()?.siblings.pop();
            eventually("the key has crossed", read).await;
        }
        report(job, sickness, began.elapsed());
    };
    join_all([("sender", 0), ("gateway", 1)].map(cross)).await;
}

macro_rules! trials {
    ($($module:ident: $sickness:ident,)*) => {$(
        mod $module {
            #[tokio::test]
            async fn the_next_owner_runs_its_transactions() {
                super::first_owner(super::Sickness::$sickness).await;
            }

            #[tokio::test]
            async fn another_member_leads() {
                super::leader(super::Sickness::$sickness).await;
            }

            #[tokio::test]
            async fn keys_cross_between_regions_in_both_directions() {
                super::gateway_and_sender(super::Sickness::$sickness).await;
            }
        }
    )*};
}

trials! {
    full: Full,
    cut_off: CutOff,
    stalled: Stalled,
    silent: Silent,
}
