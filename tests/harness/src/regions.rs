//! Links two clusters as the regions `eu` and `us`. Each is reached through a load balancer, which counts what crosses
//! and can be cut. `trials` are the stories that tests tell briefly and benchmarks at length.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use driftkv_proto::v1::{EditLayoutRequest, Region, RegionDeclaration, RegionStatus, SharedBucket};
use tokio::time::Instant;

use crate::cluster::{Cluster, SOON, Shape, eventually, within};
use crate::relay::{Action, Event, Flow, Relay};

pub mod trials;

/// The name of a bucket that no test shares. The link notices it in clear text.
pub const PRIVATE: &str = "private";

/// The names of the two regions.
pub const NAMES: [&str; 2] = ["eu", "us"];

/// The way between two regions.
pub struct Link {
    relay: Relay,
    /// The addresses of `eu` and of `us`.
    addresses: [SocketAddr; 2],
    has_leaked: Arc<AtomicBool>,
}

/// Starts two clusters of this shape, and links them.
pub async fn start(shape: &Shape, bucket: &str) -> ([Cluster; 2], Link) {
    let clusters = [Cluster::start(shape.clone()).await, Cluster::start(shape.clone()).await];
    let link = Link::declare(clusters.each_ref(), bucket).await;
    delivered(&clusters).await;
    (clusters, link)
}

impl Link {
    /// Has both clusters declare each other, and share `bucket`.
    pub async fn declare(clusters: [&Cluster; 2], bucket: &str) -> Link {
        Link::declare_all(clusters, &[bucket]).await
    }

    /// Does the same for several buckets.
    pub async fn declare_all(clusters: [&Cluster; 2], buckets: &[&str]) -> Link {
        let link = Link::before(clusters);
        link.balance(clusters);
        link.introduce(clusters, buckets).await
    }

    /// Does the same, but all streams lead to the first nodes until [`Link::follow`] is called.
    pub async fn declare_through_first_nodes(clusters: &[Cluster; 2], bucket: &str) -> Link {
        Link::before(clusters.each_ref()).introduce(clusters.each_ref(), &[bucket]).await
    }

    async fn introduce(self, clusters: [&Cluster; 2], buckets: &[&str]) -> Link {
        for (own, other) in [(0, 1), (1, 0)] {
            let (name, address) = (NAMES[other].to_owned(), self.addresses[other].to_string());
            let shared = |bucket: &&str| SharedBucket {
                name: (*bucket).to_owned(),
                regions: vec![name.clone()],
                ..SharedBucket::default()
            };
            let regions = RegionDeclaration {
                name: NAMES[own].to_owned(),
                regions: vec![Region { name: name.clone(), address, ..Region::default() }],
                buckets: buckets.iter().map(shared).collect(),
            };
            clusters[own].all_reach_each_other().await;
            clusters[own].change(EditLayoutRequest { regions: Some(regions), ..EditLayoutRequest::default() }).await;
        }
        self
    }

    fn before(clusters: [&Cluster; 2]) -> Link {
        let has_leaked = Arc::<AtomicBool>::default();
        let noticed = Arc::clone(&has_leaked);
        let relay = Relay::with_filter(move |event| {
            if let Event::Request(bytes) | Event::Answer(bytes) = event {
                noticed.fetch_or(String::from_utf8_lossy(bytes).contains(PRIVATE), Relaxed);
            }
            Action::Pass
        });
        Link { addresses: clusters.map(|cluster| relay.route(cluster.nodes[0].client)), relay, has_leaked }
    }

    /// Breaks all connections and refuses new ones, or ends that.
    pub fn set_cut(&self, is_cut: bool) {
        self.relay.set_flow(if is_cut { Flow::Cut } else { Flow::Open });
    }

    /// Tells the balancers of nodes that have been added.
    pub fn follow(&self, clusters: &[Cluster; 2]) {
        self.balance(clusters.each_ref());
    }

    fn balance(&self, clusters: [&Cluster; 2]) {
        for (address, cluster) in self.addresses.into_iter().zip(clusters) {
            self.relay.balance(address, cluster.nodes.iter().map(|node| node.client).collect());
        }
    }

    /// All bytes that have crossed in either direction.
    pub fn bytes(&self) -> u64 {
        self.relay.bytes()
    }

    /// Whether [`PRIVATE`] has crossed.
    pub fn has_leaked(&self) -> bool {
        self.has_leaked.load(Relaxed)
    }
}

/// What each running node knows of the other region, or `None` if one does not say.
pub async fn statuses(cluster: &Cluster) -> Option<Vec<RegionStatus>> {
    let mut statuses = Vec::new();
    for node in cluster.nodes.iter().filter(|node| node.is_running()) {
        statuses.push(node.status().await?.regions.pop()?);
    }
    Some(statuses)
}

/// How many states the running nodes have sent since they started.
pub async fn states_sent(cluster: &Cluster) -> u64 {
    let statuses = eventually("the nodes report on the other region", async || statuses(cluster).await).await;
    statuses.iter().map(|status| status.states_sent).sum()
}

/// Waits until all running nodes are linked and have nothing left to send. It waits for as long as states cross.
pub async fn delivered<'a>(clusters: impl IntoIterator<Item = &'a Cluster>) {
    let clusters: Vec<&Cluster> = clusters.into_iter().collect();
    let (mut sent, mut sent_at) = (0, Instant::now());
    within(120 * SOON, "both regions have all that the other has written", async || {
        let mut all = Vec::new();
        for cluster in &clusters {
            all.extend(statuses(cluster).await.unwrap_or_else(|| vec![RegionStatus::default()]));
        }
        let now = all.iter().map(|status| status.states_sent + status.hashes_sent).sum();
        if std::mem::replace(&mut sent, now) != now {
            sent_at = Instant::now();
        }
        assert!(sent_at.elapsed() < 2 * SOON, "the regions have stopped sending: {all:#?}");
        all.iter().all(is_done).then_some(())
    })
    .await;
}

fn is_done(status: &RegionStatus) -> bool {
    let left = status.sending.as_ref().map(|it| it.keys_pending + u64::from(it.partitions_syncing) + it.hints);
    status.is_linked && status.is_reachable && left == Some(0)
}
