//! A listing reads only its bucket, and neither reads nor sends values that were not asked for.
//! `LISTING_KEYS` (10,000) is the number of keys in the other buckets.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use driftkv_harness::cluster::{Cluster, Shape, free_address, within};
use driftkv_harness::numbered::Keys;
use driftkv_harness::reaping::keys_stored;
use driftkv_proto::v1::ListRequest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

use super::{read_bytes, strict, unscrubbed};
use crate::storm::setting;

const MEBIBYTE: usize = 1 << 20;
/// Compaction and anti-entropy may add to what one listing seems to cost, so the cheapest of these counts.
const TRIALS: usize = 5;

driftkv_harness::in_both_modes!(
    listing_ten_keys_beside_many_in_other_buckets_reads_and_sends_less_than_a_mebibyte(3),
    a_listing_neither_reads_nor_sends_large_values_that_were_not_asked_for(3),
);

/// A cluster whose nodes reach each other through proxies that count.
struct Metered {
    cluster: Cluster,
    sent_bytes: Arc<AtomicUsize>,
}

impl Metered {
    async fn start(shape: Shape) -> Metered {
        let (mut cluster, sent_bytes) = (Cluster::launch(unscrubbed(strict(shape))), Arc::default());
        for node in &mut cluster.nodes {
            node.announced = free_address();
            let listener = TcpListener::bind(node.announced).await.unwrap();
            tokio::spawn(forward(listener, node.peer, Arc::clone(&sent_bytes)));
        }
        cluster.form().await;
        cluster.all_reach_each_other().await;
        Metered { cluster, sent_bytes }
    }

    async fn holds(&self, keys: usize) {
        let has_all = async || (keys_stored(&self.cluster).await? == 3 * keys as u64).then_some(());
        within(Duration::from_secs(300), "all nodes have all keys", has_all).await;
    }

    /// What all nodes have read from their disks, and sent to each other.
    fn used(&self) -> [usize; 2] {
        [self.cluster.nodes.iter().map(read_bytes).sum(), self.sent_bytes.load(Ordering::Relaxed)]
    }

    /// The bytes that are read and sent to list a bucket, which must have the first `count` keys.
    async fn cost(&self, keys: Keys, count: usize, with_values: bool) -> [usize; 2] {
        let mut least = [usize::MAX; 2];
        for _ in 0..TRIALS {
            let before = self.used();
            assert_eq!(self.list(keys, with_values).await, (0..count).map(|n| keys.key(n)).collect::<Vec<_>>());
            let after = self.used();
            least = [0, 1].map(|index| least[index].min(after[index] - before[index]));
        }
        println!("listing {count} keys of {} read {} bytes and sent {}", keys.bucket, least[0], least[1]);
        least
    }

    async fn list(&self, keys: Keys, with_values: bool) -> Vec<String> {
        let mut request = ListRequest { bucket: keys.bucket.to_owned(), with_values, ..ListRequest::default() };
        let (client, mut listed) = (self.cluster.client(0), Vec::new());
        loop {
            let page = client.list(request.clone()).await.unwrap();
            assert!(page.keys.iter().all(|listed| listed.values.len() == usize::from(with_values)));
            listed.extend(page.keys.iter().map(|listed| String::from_utf8(listed.key.to_vec()).unwrap()));
            if page.next_page_token.is_empty() {
                listed.sort();
                return listed;
            }
            request.page_token = page.next_page_token;
        }
    }
}

async fn forward(listener: TcpListener, target: SocketAddr, bytes: Arc<AtomicUsize>) {
    while let Ok((near, _)) = listener.accept().await {
        let Ok(far) = TcpStream::connect(target).await else { continue };
        let _ = (near.set_nodelay(true), far.set_nodelay(true));
        let ((near_in, near_out), (far_in, far_out)) = (near.into_split(), far.into_split());
        tokio::spawn(pump(near_in, far_out, Arc::clone(&bytes)));
        tokio::spawn(pump(far_in, near_out, Arc::clone(&bytes)));
    }
}

async fn pump(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, bytes: Arc<AtomicUsize>) {
    let mut buffer = vec![0; 64 << 10];
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        bytes.fetch_add(count, Ordering::Relaxed);
        if to.write_all(&buffer[..count]).await.is_err() {
            return;
        }
    }
}

async fn listing_ten_keys_beside_many_in_other_buckets_reads_and_sends_less_than_a_mebibyte(shape: Shape) {
    let _alone = crate::HEAVY.lock().await;
    let (metered, each) = (Metered::start(shape).await, setting("LISTING_KEYS", 10_000) as usize / 4);
    let (small, client) = (Keys::of("small", 100), metered.cluster.client(0));
    small.put_all(&client, 0..10, 0).await;
    for bucket in ["a", "smal", "smaller", "z"] {
        Keys::of(bucket, 200).put_all(&client, 0..each, 0).await;
    }
    metered.holds(10 + 4 * each).await;
    for with_values in [false, true] {
        let cost = metered.cost(small, 10, with_values).await;
        assert!(cost.iter().all(|bytes| *bytes < MEBIBYTE), "read and sent: {cost:?}");
    }
}

async fn a_listing_neither_reads_nor_sends_large_values_that_were_not_asked_for(shape: Shape) {
    const COUNT: usize = 100;
    let metered = Metered::start(shape).await;
    let (small, large, client) = (Keys::of("small", 100), Keys::of("large", 100_000), metered.cluster.client(0));
    small.put_all(&client, 0..10, 0).await;
    large.put_all(&client, 0..COUNT, 0).await;
    metered.holds(10 + COUNT).await;
    let values = COUNT * large.value_bytes;

    let cost = metered.cost(small, 10, true).await;
    assert!(cost.iter().all(|bytes| *bytes < values / 20), "another bucket, read and sent: {cost:?}");
    let [read, sent] = metered.cost(large, COUNT, false).await;
    assert!(read < values / 5 && sent < values / 20, "without values, read {read} and sent {sent}");
    let [read, _] = metered.cost(large, COUNT, true).await;
    assert!(read >= values, "the count misses reads: {read}");
}
