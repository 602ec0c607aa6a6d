//! Runs the whole controller with its watches (`run`). It crashes at a random call, and a new one
//! takes over.
//! The result must be the same as in `trials`. `SEED` (1) chooses the number of the call, which the
//! table shows. The order of watches varies all the same.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use driftkv_operator::controller::run::run;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::watch;

use crate::site::{IMAGES, Operator, TestCluster};
use crate::trials::{Operation, References};
use crate::verdict;
use crate::wire::Fault;

/// How long an operation may take. The controller looks again every second while nodes are
/// starting.
const WITHIN: Duration = Duration::from_secs(120);
/// How long to wait between two stages of the machines.
const STAGE: Duration = Duration::from_millis(200);
/// The calls at which a crash may happen. The watches start with about twenty calls, and every
/// operation takes at least this many.
const CALLS: std::ops::Range<usize> = 5..60;

/// Creates, updates and deletes a KVCluster. Each operation must end as in `references`.
///
/// Errors: what went wrong, one line for each operation.
pub async fn all(client: &kube::Client, references: &References) -> Result<String, String> {
    let mut site = TestCluster::new(client, "whole").await;
    let mut lines = Vec::new();
    site.create(IMAGES[0]).await;
    lines.push(converge(&site, references, Operation::Create, 0).await?);
    site.update(IMAGES[1]).await;
    lines.push(converge(&site, references, Operation::Update, 1).await?);
    site.delete().await;
    site.create(IMAGES[1]).await;
    lines.push(converge(&site, references, Operation::Delete, 1).await?);
    Ok(lines.join("\n"))
}

async fn converge(
    site: &TestCluster,
    references: &References,
    operation: Operation,
    image: usize,
) -> Result<String, String> {
    let expected = references.get(&(operation, image)).ok_or("no run without faults to compare with")?;
    let seed: u64 = std::env::var("SEED").map_or(1, |seed| seed.parse().expect("SEED is a number"));
    let mut rng = SmallRng::seed_from_u64(seed.wrapping_add(operation as u64));
    let at = rng.random_range(CALLS);
    let fault = if rng.random() { Fault::CrashBefore } else { Fault::CrashAfter };
    let began = Instant::now();
    let first = site.operator(Some((at, fault)));
    let calls = until(site, &first, began, None).await;
    let second = site.operator(None);
    let calls = calls + until(site, &second, began, Some(expected)).await;
    let words = format!("the whole controller, {operation:?}, {fault} at call {at}");
    let mut wrong = verdict::wrong(site, expected, operation.replaced()).await;
    if first.wire.fired().is_none() {
        wrong.push("the first controller never made that call".to_owned());
    }
    if !site.is_ready().await {
        wrong.push(format!("not ready within {} s", WITHIN.as_secs()));
    }
    match wrong.is_empty() {
        true => Ok(format!("{words}: {calls} calls, {:.1} s", began.elapsed().as_secs_f64())),
        false => Err(format!("{words}: {}", wrong.join("; "))),
    }
}

/// Runs a controller until it crashes, or until all objects are as `expected`. Returns the number
/// of its calls.
async fn until(site: &TestCluster, operator: &Operator, began: Instant, expected: Option<&Vec<String>>) -> usize {
    let (stop, stopped) = watch::channel(false);
    let (context, namespaces) = (Arc::clone(&operator.context), vec![site.namespace.clone()]);
    let controller = tokio::spawn(async move { run(context, &namespaces, stopped).await });
    let mut crash = pin!(operator.wire.crashed());
    while began.elapsed() < WITHIN {
        // A step is never cut off, because its pod would have a process but no address for good.
        let moved = site.machines.step().await;
        // The operator may still write after the cluster became ready.
        if let (false, Some(expected)) = (moved, expected)
            && site.is_ready().await
            && site.is_rolled_out().await
            && verdict::end_state(site).await == *expected
        {
            break;
        }
        if tokio::time::timeout(STAGE, &mut crash).await.is_ok() {
            break;
        }
    }
    controller.abort();
    let _ = controller.await;
    drop(stop);
    operator.wire.calls().len()
}
