//! A load that overwrites, deletes and reads numbered keys, and knows at each moment what a key may hold.
//! Requests may fail, but a read that succeeds must be right. So quorums must be strict.
//! Each key has one writer. It may hold its last acknowledged version, or one whose write had an unknown outcome.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use driftkv_proto::client::{Client, GetOptions};
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::numbered::{Keys, starts};
use crate::workload::{Progress, Workload};

const WRITERS: usize = 4;
/// One version in so many is a delete.
const DELETE_EVERY: usize = 5;
/// A writer waits so long after a failure, so that it leaves the processor to a node that starts.
const BACKOFF: Duration = Duration::from_millis(50);

/// A load that is running.
pub struct Overwrites(Workload<Vec<History>>);

/// What was written to one key.
#[derive(Clone, Debug)]
pub struct History {
    /// The number of the key.
    pub number: usize,
    keys: Keys,
    sent: usize,
    acknowledged: usize,
    doubtful: Vec<usize>,
}

struct Shared {
    /// One for each node.
    clients: Vec<Client>,
    newest: GetOptions,
    /// The keys that are only read.
    cold: Range<usize>,
}

impl Overwrites {
    /// Writes and reads the keys `hot`, and only reads `cold`. All nodes must have version 0 of all of them.
    pub fn start(cluster: &Cluster, keys: Keys, hot: Range<usize>, cold: Range<usize>) -> Overwrites {
        let clients = (0..cluster.nodes.len()).map(|node| cluster.client_of(node).once()).collect();
        let shared = Arc::new(Shared { clients, newest: cluster.newest(), cold });
        let history = |number| History { number, keys, sent: 0, acknowledged: 0, doubtful: Vec::new() };
        let histories = |index| hot.clone().skip(index).step_by(WRITERS).map(history).collect();
        Overwrites(Workload::start(WRITERS, |index, progress| write_on(shared.clone(), histories(index), progress)))
    }

    /// Waits until `count` more writes are acknowledged. Panics if a read was wrong.
    pub async fn more(&self, count: usize) {
        self.0.more(count).await;
    }

    /// Ends the load, and returns the histories of the keys that it has written. Panics if a read was wrong.
    pub async fn finish(self) -> Vec<History> {
        self.0.finish().await.concat()
    }
}

impl History {
    /// Panics unless the key may hold these values.
    pub fn check(&self, values: &[Bytes]) {
        let versions = self.doubtful.iter().chain([&self.acknowledged]);
        let possible: Vec<_> = versions.map(|version| self.value(*version)).collect();
        let is_right = match values {
            [] => possible.contains(&None),
            _ => values.iter().all(|value| possible.contains(&Some(value.clone()))),
        };
        assert!(is_right, "the key has {:?}, but {self:?}", starts(values));
    }

    /// What this version writes. It is `None` for a delete.
    fn value(&self, version: usize) -> Option<Bytes> {
        (version % DELETE_EVERY != DELETE_EVERY - 1).then(|| self.keys.value(self.number, version))
    }

    /// Writes the next version, and returns whether that was acknowledged.
    async fn write(&mut self, client: &Client) -> bool {
        self.sent += 1;
        let written = match self.value(self.sent) {
            Some(_) => self.keys.put(client, self.number, self.sent).await,
            None => self.keys.delete(client, self.number).await,
        };
        match &written {
            Ok(()) => self.acknowledged = self.sent,
            Err(error) => self.doubtful.extend(error.maybe_applied.then_some(self.sent)),
        }
        written.is_ok()
    }
}

async fn write_on(shared: Arc<Shared>, mut histories: Vec<History>, progress: Progress) -> Vec<History> {
    let any_client = || &shared.clients[rand::random_range(0..shared.clients.len())];
    while progress.is_running() {
        let index = rand::random_range(0..histories.len());
        let (keys, history) = (histories[index].keys, &mut histories[index]);
        if let Ok(values) = keys.get(any_client(), history.number, shared.newest.clone()).await {
            history.check(&values);
        }
        // All copies of a cold key are equal, so a single one must be right.
        let cold = rand::random_range(shared.cold.clone());
        if let Ok(values) = keys.get(any_client(), cold, GetOptions { r: 1, ..GetOptions::default() }).await {
            assert!(values == [keys.value(cold, 0)], "key {cold} was never changed, but has {:?}", starts(&values));
        }
        if history.write(any_client()).await {
            progress.count_success();
        } else {
            sleep(BACKOFF).await;
        }
    }
    histories
}
