//! The plan of `up --single`: any manifest as one node, at ports that the caller has chosen.

use std::net::SocketAddr;
use std::path::Path;

use driftkv_operator::manifest::Manifest;
use driftkv_proto::CLIENT_PORT;

use super::Plan;
use super::arguments::arguments;
use crate::error::Failure;

impl Plan {
    /// One node with the settings of `manifest`, except that N and all quorums are 1.
    /// Clients connect to `listen`, which has the first of the `ports`, and Redis clients to `redis`.
    pub fn single(
        manifest: &Manifest,
        data: &Path,
        ports: [u16; 4],
        listen: SocketAddr,
        redis: Option<SocketAddr>,
    ) -> Result<Self, Failure> {
        let mut manifest = manifest.clone();
        let spec = &mut manifest.spec;
        (spec.replicas, spec.replication_factor, spec.read_quorum, spec.write_quorum) = (1, 1, 1, 1);
        for bucket in &mut spec.buckets {
            (bucket.read_quorum, bucket.write_quorum) = (None, None);
        }
        let mut plan = Self::new(&manifest, data, CLIENT_PORT)?;
        plan.base_port = listen.port();
        for node in &mut plan.nodes {
            node.ports = ports;
            node.redis_port = redis.map(|address| address.port());
            node.arguments = arguments(&plan.spec, node, &listen.to_string(), redis.map(|address| address.to_string()));
        }
        Ok(plan)
    }
}
