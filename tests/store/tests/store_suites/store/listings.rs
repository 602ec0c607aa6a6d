//! A listing reads only its bucket, and neither reads nor sends values that were not asked for.
//! `LISTING_KEYS` (10,000) is the number of keys in the other buckets.

use std::time::Duration;

use driftkv_harness::cluster::{Cluster, Shape, within};
use driftkv_harness::numbered::Keys;
use driftkv_harness::reaping::keys_stored;
use driftkv_harness::relay::Relay;
use driftkv_proto::v1::ListRequest;

use super::{read_bytes, strict, unscrubbed};
use crate::storm::setting;

const MEBIBYTE: usize = 1 << 20;
/// Compaction and anti-entropy may add to what one listing seems to cost, so the cheapest of these counts.
const TRIALS: usize = 5;

driftkv_harness::in_both_modes!(
    listing_ten_keys_beside_many_in_other_buckets_reads_and_sends_less_than_a_mebibyte(3),
    a_listing_neither_reads_nor_sends_large_values_that_were_not_asked_for(3),
);

/// A cluster whose nodes reach each other through a relay that counts.
struct Metered {
    cluster: Cluster,
    relay: Relay,
}

impl Metered {
    async fn start(shape: Shape) -> Metered {
        let (mut cluster, relay) = (Cluster::launch(unscrubbed(strict(shape))), Relay::default());
        for node in &mut cluster.nodes {
            node.announced = relay.route(node.peer);
        }
        cluster.form().await;
        cluster.all_reach_each_other().await;
        Metered { cluster, relay }
    }

    async fn holds(&self, keys: usize) {
        let has_all = async || (keys_stored(&self.cluster).await? == 3 * keys as u64).then_some(());
        within(Duration::from_secs(300), "all nodes have all keys", has_all).await;
    }

    /// What all nodes have read from their disks, and sent to each other.
    fn used(&self) -> [usize; 2] {
        [self.cluster.nodes.iter().map(read_bytes).sum(), self.relay.bytes() as usize]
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
