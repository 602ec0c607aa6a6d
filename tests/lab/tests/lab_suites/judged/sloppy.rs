//! Nodes stand in for owners that are cut off, and several loads write the same keys. Most answers
//! then promise little. The judges must raise no alarm.

use std::path::{Path, PathBuf};

use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_judge::Verdict;
use driftkv_load::plan::Plan;
use tempfile::TempDir;

use super::honest::{alarms_at_end, plan_of, runs};
use super::trial::{audit, clear, inject, judge, load};

/// How many load clients work at the same time.
const LOADS: [u64; 2] = [1, 3];
/// Cuts off one of four nodes. It owns three quarters of the keys.
const CUT: &str = "{kind: partition, groups: [[n0], [n1, n2, n3]]}";

/// The plan of one of several loads on the same keys.
fn plan_of_load(number: u64, loads: u64, load: u64) -> Plan {
    let mut plan = plan_of(number);
    plan.seed += 1_000 * load;
    plan.workload.bucket = format!("sloppy-{number}-{loads}");
    plan
}

/// Runs the loads at the same time, and returns the folders of their histories.
async fn run(plans: &[Plan], endpoints: &[String], home: &Path) -> Vec<PathBuf> {
    let path = |load: usize| home.join(format!("{}-{load}", plans[0].workload.bucket));
    let paths: Vec<PathBuf> = (0..plans.len()).map(path).collect();
    let loads = plans.iter().zip(&paths).map(|(plan, path)| load(plan, endpoints, path));
    futures_util::future::join_all(loads).await;
    paths
}

#[tokio::test(flavor = "multi_thread")]
async fn an_honest_store_raises_no_alarm_with_fallbacks_and_several_loads() {
    let (cluster, home) = (Cluster::start(Shape::of(4)).await, TempDir::new().unwrap());
    cluster.all_reach_each_other().await;
    let endpoints: Vec<String> = cluster.nodes.iter().map(|node| node.client.to_string()).collect();
    let (mut raised, mut sloppy_answers) = (Vec::new(), 0);
    for (number, loads) in (0..runs()).flat_map(|number| LOADS.map(|loads| (number, loads))) {
        let plans: Vec<Plan> = (0..loads).map(|load| plan_of_load(number, loads, load)).collect();
        inject(&cluster, &plans[0].workload.bucket, "2s", CUT).await;
        let paths = run(&plans, &endpoints, home.path()).await;
        clear(&cluster).await;
        cluster.all_reach_each_other().await;
        cluster.hints_drained().await;
        let end = audit(&paths, endpoints.clone()).await;
        let mut alarms = alarms_at_end(&end);
        for path in paths {
            let run = judge(path).await;
            sloppy_answers += run.conditions.sloppy_answers;
            println!(
                "sloppy run {number} of {loads} loads: {} operations, {} sloppy answers, {}",
                run.operations,
                run.conditions.sloppy_answers,
                run.verdict.word()
            );
            // With the values of other loads, a part of the keys cannot be judged.
            if run.verdict == Verdict::Violated || (loads == 1 && run.verdict != Verdict::Holds) {
                alarms.push(run.to_string());
            }
        }
        raised.extend(alarms.into_iter().map(|alarm| format!("run {number} of {loads} loads: {alarm}")));
    }
    assert!(sloppy_answers > 0, "no node stood in for another");
    assert!(raised.is_empty(), "{}", raised.join("\n\n"));
}
