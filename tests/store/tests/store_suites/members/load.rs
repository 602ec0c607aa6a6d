//! Clients that write new keys and read each one back through another node, and fail the test at any error.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use driftkv_harness::cluster::{Cluster, SOON};
use driftkv_harness::workload::{Progress, Workload};
use driftkv_proto::client::{Client, GetOptions, PutOptions};
use driftkv_proto::v1::ListRequest;

const WRITERS: usize = 4;

/// The acknowledged keys, each with the time that its put took.
type Written = Arc<Mutex<Vec<(String, Duration)>>>;

/// A load that is running.
pub struct Load {
    written: Written,
    writers: Workload,
}

fn value(key: &str) -> String {
    format!("{key:>256}")
}

fn keys(written: &Written) -> BTreeSet<String> {
    written.lock().unwrap().iter().map(|(key, _)| key.clone()).collect()
}

impl Load {
    /// Starts writers that know all nodes.
    pub fn start(cluster: &Cluster) -> Load {
        let written = Written::default();
        let writer = |n, progress: Progress| {
            let (writes, reads, written) = (cluster.client(n), cluster.client(n + 1), written.clone());
            let newest = GetOptions { timeout: Some(SOON), ..cluster.newest() };
            async move {
                for key in (0..).map(|i| format!("{n}-{i}")).take_while(|_| progress.is_running()) {
                    let (began, options) =
                        (Instant::now(), PutOptions { timeout: Some(SOON), ..PutOptions::default() });
                    writes.put("b", key.clone(), value(&key), options).await.unwrap();
                    written.lock().unwrap().push((key.clone(), began.elapsed()));
                    progress.count_success();
                    let read = reads.get("b", key.clone(), newest.clone()).await.unwrap();
                    assert_eq!(read.siblings.len(), 1, "{key} was acknowledged, and is not read");
                }
            }
        };
        Load { writers: Workload::start(WRITERS, writer), written }
    }

    /// The keys that were acknowledged so far.
    pub fn keys(&self) -> BTreeSet<String> {
        keys(&self.written)
    }

    /// Waits for `count` more writes. Returns how many there are then.
    pub async fn more(&self, count: usize) -> usize {
        self.writers.more(count).await;
        self.written.lock().unwrap().len()
    }

    /// The 99th percentile of the times of the puts from this one on.
    pub fn p99(&self, first: usize) -> Duration {
        let mut times: Vec<Duration> = self.written.lock().unwrap()[first..].iter().map(|(_, took)| *took).collect();
        times.sort_unstable();
        times[times.len() * 99 / 100]
    }

    /// Ends the load, and returns all acknowledged keys.
    pub async fn finish(self) -> BTreeSet<String> {
        self.writers.finish().await;
        keys(&self.written)
    }
}

/// All keys of the cluster. Fails the test if one is listed twice, or has another value than the load wrote.
pub async fn listed(client: &Client) -> BTreeSet<String> {
    let mut request = ListRequest { bucket: "b".to_owned(), with_values: true, limit: 300, ..ListRequest::default() };
    let mut keys = BTreeSet::new();
    loop {
        let page = client.list(request.clone()).await.unwrap();
        assert!(page.keys.len() <= 300);
        for listed in page.keys {
            let key = String::from_utf8(listed.key.to_vec()).unwrap();
            assert_eq!(listed.values, [value(&key)]);
            assert!(keys.insert(key));
        }
        if page.next_page_token.is_empty() {
            return keys;
        }
        request.page_token = page.next_page_token;
    }
}
