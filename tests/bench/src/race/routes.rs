//! Sends each request to the first owner of its key, as the clients do, on one session for each node.
//! Not here: following a ring that changes, or turning to another owner.

use driftkv_client::v1::RingReply;
use driftkv_client::{Connector, Destination, Session};
use driftkv_harness::cluster::{Cluster, SOON};

/// How many requests a session may have in flight.
const IN_FLIGHT: usize = 1_000;

/// The ring, and a session for each of its nodes.
pub struct Routes {
    ring: RingReply,
    sessions: Vec<Session>,
}

impl Routes {
    /// Connects to all nodes of a cluster that serves.
    pub async fn connect(cluster: &Cluster) -> Routes {
        let (ring, mut sessions) = (cluster.client(0).ring(SOON).await.expect("the ring"), Vec::new());
        for node in &ring.nodes {
            sessions.push(Connector::default().session(&node.address, IN_FLIGHT).await.expect("a session"));
        }
        Routes { ring, sessions }
    }

    /// The session that takes the requests for a key.
    pub fn session(&self, bucket: &str, key: &str) -> &Session {
        &self.sessions[Destination::of_value(bucket, key.as_bytes()).nodes(&self.ring, None)[0]]
    }

    /// The share of the ring that the busiest node is asked for, as a multiple of an equal share.
    pub fn imbalance(&self) -> f64 {
        let mut partitions = vec![0_u32; self.sessions.len()];
        for first in self.ring.owners.iter().step_by(self.ring.replication_factor as usize) {
            partitions[*first as usize] += 1;
        }
        let most = partitions.into_iter().max().unwrap_or(0);
        f64::from(most) * self.sessions.len() as f64 / f64::from(self.ring.partitions)
    }
}
