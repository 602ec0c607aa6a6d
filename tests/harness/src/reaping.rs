//! Writes and deletes many keys, and watches how their number and the size of the directories fall back. Its
//! processor time stands beside that of the same nodes at rest, and that of the requests.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_proto::client::{PutOptions, Session};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::cluster::{Cluster, within};
use crate::usage::Usage;

const VALUE_BYTES: usize = 1_024;
const WORKERS: u64 = 60;
const PATIENCE: Duration = Duration::from_secs(600);
/// Looking more often would cost more than what is measured.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// A directory counts as back if it has grown by less, or by an eighth of its largest size. Its newest segment stays.
const SLACK_BYTES: u64 = 5 << 20;

/// What happened after the last delete. Sizes and times of the processor are those of all nodes together.
#[derive(Debug)]
pub struct Reaped {
    keys: u64,
    nodes: usize,
    /// The size of the directories at first, after the puts, and in the end.
    pub bytes: [u64; 3],
    keys_gone_after: Duration,
    space_free_after: Duration,
    requests_cpu_s: f64,
    reaping_cpu_s: f64,
}

impl std::fmt::Display for Reaped {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [before, most, after] = self.bytes.map(|bytes| bytes as f64 / f64::from(1 << 20) / self.nodes as f64);
        let (gone_s, free_s, cpu_s) =
            (self.keys_gone_after.as_secs(), self.space_free_after.as_secs_f64(), self.reaping_cpu_s);
        writeln!(f, "{} keys are gone {gone_s} s after the last delete, their space after {free_s:.0} s", self.keys)?;
        writeln!(f, "  MiB/node: {before:.1} at first, {most:.1} after the puts, {after:.1} in the end")?;
        let (share, ratio) = (100.0 * cpu_s / free_s / self.nodes as f64, cpu_s / self.requests_cpu_s);
        write!(
            f,
            "  {cpu_s:.1} s of CPU beyond rest: {share:.2} % of a core per node, {ratio:.2} of the puts and deletes"
        )
    }
}

/// The space that a file or a directory takes. Files may vanish meanwhile.
pub fn used(path: &Path) -> u64 {
    let inside = std::fs::read_dir(path).into_iter().flatten().flatten().map(|entry| used(&entry.path()));
    path.metadata().map_or(0, |file| file.blocks() * 512) + inside.sum::<u64>()
}

/// How many keys all running nodes store together, or `None` if one of them does not know yet.
pub async fn keys_stored(cluster: &Cluster) -> Option<u64> {
    let mut keys = 0;
    for node in cluster.nodes.iter().filter(|node| node.is_running()) {
        keys += node.status().await.filter(|status| status.partitions_built == status.partitions_owned)?.keys;
    }
    Some(keys)
}

fn patient() -> PutOptions {
    PutOptions { timeout: Some(Duration::from_secs(60)), ..PutOptions::default() }
}

/// Returns the session, and each key with the context of its put.
async fn put_all(session: Session, keys: Vec<String>) -> (Session, Vec<(Bytes, String)>) {
    let mut written = Vec::new();
    for key in keys {
        let mut value = vec![0; VALUE_BYTES];
        rand::fill(value.as_mut_slice());
        written.push((session.put("b", key.clone(), value, patient()).await.expect("a put").context, key));
    }
    (session, written)
}

async fn delete_all((session, written): (Session, Vec<(Bytes, String)>)) {
    for (context, key) in written {
        session.delete("b", key, PutOptions { context, ..patient() }).await.expect("a delete");
    }
}

/// Measures an empty cluster for `rest`, and then the life of so many keys.
pub async fn reaped(cluster: &Cluster, keys: u64, rest: Duration) -> Reaped {
    let cpu_s = || Usage::read_all(&cluster.pids()).cpu_us as f64 / 1e6;
    let bytes = || cluster.nodes.iter().map(|node| used(&node.data)).sum::<u64>();
    let (nodes, at_first) = (cluster.nodes.len(), cpu_s());
    sleep(rest).await;
    let (before, rested) = (bytes(), cpu_s());

    let (mut sessions, mut workers) = (Vec::new(), JoinSet::new());
    for node in &cluster.nodes {
        sessions.push(Session::connect(&node.client.to_string(), WORKERS as usize).await.expect("a session"));
    }
    for (worker, session) in (0..WORKERS).zip(sessions.iter().cycle()) {
        let own = (worker..keys).step_by(WORKERS as usize).map(|number| number.to_string());
        workers.spawn(put_all(session.clone(), own.collect()));
    }
    // Compaction frees space while the deletes arrive, so the directories are largest before them.
    let (written, most) = (workers.join_all().await, bytes());
    written.into_iter().map(delete_all).collect::<JoinSet<()>>().join_all().await;
    let (deleted, began) = (cpu_s(), Instant::now());

    let keys_gone_after = within(PATIENCE, "no key is left", async || {
        sleep(LOOK_INTERVAL).await;
        (keys_stored(cluster).await? == 0).then(|| began.elapsed())
    })
    .await;
    let space_free_after = within(PATIENCE, "their space is free", async || {
        sleep(LOOK_INTERVAL).await;
        (bytes() < before + (SLACK_BYTES * nodes as u64).max(most / 8)).then(|| began.elapsed())
    })
    .await;
    let reaping_cpu_s = cpu_s() - deleted - (rested - at_first) * space_free_after.div_duration_f64(rest);
    Reaped {
        keys,
        nodes,
        bytes: [before, most, bytes()],
        keys_gone_after,
        space_free_after,
        requests_cpu_s: deleted - rested,
        reaping_cpu_s,
    }
}
