//! Clients that write new keys and read each one back through another node, and fail the test at any error.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use driftkv_harness::cluster::{Cluster, SOON, eventually};
use driftkv_proto::client::{Client, GetOptions, PutOptions};
use driftkv_proto::v1::ListRequest;
use tokio::task::JoinHandle;

const WRITERS: usize = 4;

/// The acknowledged keys, each with the time that its put took.
type Written = Arc<Mutex<Vec<(String, Duration)>>>;

/// A load that is running.
pub struct Load {
    written: Written,
    stop: Arc<AtomicBool>,
    writers: Vec<JoinHandle<()>>,
}

fn value(key: &str) -> String {
    format!("{key:>256}")
}

impl Load {
    /// Starts writers that know all nodes.
    pub fn start(cluster: &Cluster) -> Load {
        let (written, stop) = (Written::default(), Arc::<AtomicBool>::default());
        let writer = |n| {
            let (writes, reads, written, stop) =
                (cluster.client(n), cluster.client(n + 1), written.clone(), stop.clone());
            let newest = GetOptions { timeout: Some(SOON), ..cluster.newest() };
            tokio::spawn(async move {
                for key in (0..).map(|i| format!("{n}-{i}")).take_while(|_| !stop.load(Ordering::Relaxed)) {
                    let (began, options) =
                        (Instant::now(), PutOptions { timeout: Some(SOON), ..PutOptions::default() });
                    writes.put("b", key.clone(), value(&key), options).await.unwrap();
                    written.lock().unwrap().push((key.clone(), began.elapsed()));
                    let read = reads.get("b", key.clone(), newest.clone()).await.unwrap();
                    assert_eq!(read.siblings.len(), 1, "{key} was acknowledged, and is not read");
                }
            })
        };
        Load { writers: (0..WRITERS).map(writer).collect(), written, stop }
    }

    /// The keys that were acknowledged so far.
    pub fn keys(&self) -> BTreeSet<String> {
        self.written.lock().unwrap().iter().map(|(key, _)| key.clone()).collect()
    }

    /// Waits for `count` more writes. Returns how many there are then.
    pub async fn more(&self, count: usize) -> usize {
        let now = || self.written.lock().unwrap().len();
        let wanted = now() + count;
        while now() < wanted {
            let before = now();
            eventually("the load goes on", async || (now() > before).then_some(())).await;
        }
        now()
    }

    /// The 99th percentile of the times of the puts from this one on.
    pub fn p99(&self, first: usize) -> Duration {
        let mut times: Vec<Duration> = self.written.lock().unwrap()[first..].iter().map(|(_, took)| *took).collect();
        times.sort_unstable();
        times[times.len() * 99 / 100]
    }

    /// Ends the load, and returns all acknowledged keys.
    pub async fn finish(mut self) -> BTreeSet<String> {
        self.stop.store(true, Ordering::Relaxed);
        for writer in self.writers.drain(..) {
            writer.await.expect("no request fails");
        }
        self.keys()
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
