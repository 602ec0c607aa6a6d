//! Nodes of this project, with the settings that they have by default: N=3, R=W=2. Requests are routed by the ring.

use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use driftkv_client::Bucket;
use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_proto::client::{GetOptions, PutOptions};

use super::routes::Routes;
use super::store::{Store, missing, name};

const BUCKET: &str = "race";

/// How requests are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Calls {
    /// By `Bucket::put` and `Bucket::get` of the Rust client, with its default settings.
    Ordinary,
    /// On one stream for each node. A put carries a context, so it needs no read.
    Sessions,
}

/// A cluster of driftkv.
pub struct Driftkv {
    pub(super) cluster: Cluster,
    /// Set for ordinary calls.
    bucket: Option<Bucket>,
    routes: Routes,
    /// The context of the last put of each key, as a client keeps it that updates what it knows.
    contexts: Vec<Mutex<Bytes>>,
}

impl Driftkv {
    /// Starts the nodes, for keys below `keys`.
    pub async fn start(keys: u64, shape: Shape, calls: Calls) -> Self {
        let cluster = Cluster::start(shape).await;
        cluster.all_reach_each_other().await;
        let routes = Routes::connect(&cluster).await;
        let connect = || driftkv_client::connect(&cluster.nodes[0].client.to_string()).expect("an address");
        let bucket = (calls == Calls::Ordinary).then(|| connect().bucket(BUCKET));
        Self { cluster, bucket, routes, contexts: (0..keys).map(|_| Mutex::default()).collect() }
    }

    /// How many requests the busiest node gets, as a multiple of an equal share.
    pub fn imbalance(&self) -> f64 {
        self.routes.imbalance()
    }
}

impl Store for Driftkv {
    fn settings(&self) -> String {
        let (version, nodes) = (env!("CARGO_PKG_VERSION"), self.cluster.nodes.len());
        format!("driftkv {version}: {nodes} nodes, N=3, R=W=2, every put synced by two nodes")
    }

    fn pids(&self) -> Vec<u32> {
        self.cluster.pids()
    }

    async fn put(&self, key: u64, value: Bytes) -> Result<(), String> {
        if let Some(bucket) = &self.bucket {
            return bucket.put(name(key), value).await.map_err(|error| error.to_string());
        }
        let known = &self.contexts[key as usize];
        let context = known.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let options = PutOptions { context, ..PutOptions::default() };
        let name = name(key);
        let reply = self.routes.session(BUCKET, &name).put(BUCKET, name, value, options).await;
        let reply = reply.map_err(|error| error.to_string())?;
        *known.lock().unwrap_or_else(PoisonError::into_inner) = reply.context;
        Ok(())
    }

    async fn get(&self, key: u64) -> Result<(), String> {
        if let Some(bucket) = &self.bucket {
            return bucket
                .get(name(key))
                .await
                .map_err(|error| error.to_string())?
                .map(drop)
                .ok_or_else(|| missing(key));
        }
        let name = name(key);
        let reply = self.routes.session(BUCKET, &name).get(BUCKET, name, GetOptions::default()).await;
        let reply = reply.map_err(|error| error.to_string())?;
        if reply.siblings.is_empty() { Err(missing(key)) } else { Ok(()) }
    }
}
