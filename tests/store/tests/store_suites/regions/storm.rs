//! Clients put, delete and count through the nodes of both regions, with the contexts of either. Meanwhile each region has
//! a storm of its own, and the link between them is cut again and again. `STORM_SECONDS` (15) is the length.

use std::time::Duration;

use driftkv_client::{Client, MapUpdate, PutOptions};
use driftkv_harness::cluster::{Shape, eventually};
use driftkv_harness::regions::{delivered, start};
use driftkv_harness::workload::{Progress, Workload};
use rand::SeedableRng;
use rand::rngs::SmallRng;

use crate::storm::load::{self, BUCKET};
use crate::storm::{chaos, observed, setting};

const WRITERS: usize = 6;

/// Sends each increment once. Returns how many were acknowledged, and how many more may count.
async fn count(nodes: Vec<Client>, progress: Progress) -> (i64, i64) {
    let (mut acknowledged, mut unknown, mut ticks) = (0, 0, tokio::time::interval(Duration::from_millis(20)));
    for node in nodes.iter().cycle().take_while(|_| progress.is_running()) {
        ticks.tick().await;
        let options = PutOptions { timeout: Some(Duration::from_millis(500)), ..PutOptions::default() };
        match node.once().update_map(BUCKET, "hits", MapUpdate::new().add("", 1), options).await {
            Ok(_) => {
                acknowledged += 1;
                progress.count_success();
            }
            Err(error) => unknown += i64::from(error.maybe_applied),
        }
    }
    (acknowledged, unknown)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_write_is_lost_no_value_returns_and_no_count_is_wrong() {
    let _alone = crate::HEAVY.lock().await;
    let (seed, length) = (setting("SEED", 1), Duration::from_secs(setting("STORM_SECONDS", 15)));
    let shape = observed(Shape::of(3)).with("--reap-after", "5s").with("--region-delay", "20ms");
    let (mut clusters, link) = start(&shape, BUCKET).await;
    let (writers, newest) = (load::Writers::start(&clusters, WRITERS, seed), clusters[0].newest());
    let nodes = || clusters.iter().flat_map(|cluster| (0..3).map(|node| cluster.client_of(node))).collect();
    let counter = Workload::start(1, |_, progress| count(nodes(), progress));
    let is_enough = || writers.have_done_enough() && counter.successes() > 10;
    let [eu, us] = &mut clusters;
    let storms = async {
        let rng = SmallRng::seed_from_u64;
        tokio::join!(chaos::storm(eu, rng(seed), length, is_enough), chaos::storm(us, rng(!seed), length, is_enough))
    };
    let cuts = async {
        let mut ticks = tokio::time::interval(Duration::from_millis(2_500));
        for is_cut in [false, false, true].into_iter().cycle() {
            ticks.tick().await;
            link.set_cut(is_cut);
        }
    };
    tokio::select! {
        (eu, us) = storms => println!("SEED={seed}; eu: {eu}; us: {us}"),
        () = cuts => unreachable!("the cuts go on"),
    }
    link.set_cut(false);
    let (history, counts) = tokio::join!(writers.finish(), counter.finish());
    let (least, unknown) = counts[0];
    println!("{}; {least} increments acknowledged, {unknown} of unknown outcome", history.summary());
    assert!(history.acknowledged() > 100 && least > 10, "too little was acknowledged");
    let found = eventually("both regions show the same", async || {
        delivered(&clusters).await;
        let (eu, us) = (load::read_all(&clusters[0], &history).await, load::read_all(&clusters[1], &history).await);
        let mut counts = Vec::new();
        for cluster in &clusters {
            let all = driftkv_client::GetOptions { r: 3, ..newest.clone() };
            counts.push(cluster.client(0).get_map(BUCKET, "hits", all).await.ok()?.count(""));
        }
        (eu == us && counts[0] == counts[1]).then_some((eu, counts[0]))
    });
    let (found, count) = found.await;
    let wrong = history.judge(&found);
    assert!(wrong.is_empty(), "SEED={seed}: {} findings:\n{}", wrong.len(), wrong.join("\n"));
    assert!((least..=least + unknown).contains(&count), "SEED={seed}: the count is {count}");
}
