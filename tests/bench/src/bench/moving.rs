//! How fast one large partition moves from one node to another, beside how fast the storage engine alone writes
//! the same records in the same order.

use std::path::Path;
use std::time::{Duration, Instant};

use driftkv_core::causality::{Actor, Dot, Epoch, Kind, Payload, State};
use driftkv_core::id::{Incarnation, Key, RequestId};
use driftkv_core::record::Record;
use driftkv_core::store::{Pair, Space, Store};
use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_node::store::{dir::DataDir, disk};
use serde::Serialize;

const VALUE_BYTES: usize = 1_024;
/// How many records the engine alone writes for one sync.
const BATCH: usize = 1_024;

/// Looking more often would take time from the move.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// The rates in MiB of values a second.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Moved {
    /// The size of all values.
    pub partition_mib: u64,
    /// The engine alone.
    pub engine_mib_per_s: f64,
    /// From the order to move until the new node owns the partition.
    pub moved_mib_per_s: f64,
}

impl std::fmt::Display for Moved {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Moved { partition_mib, engine_mib_per_s: engine, moved_mib_per_s: moved } = self;
        write!(
            f,
            "a partition of {partition_mib} MiB moves at {moved:.0} MiB/s, {:.2} of the {engine:.0} MiB/s at which the engine alone writes it",
            moved / engine
        )
    }
}

/// A key's place, and a record with one random value.
pub fn record(key: &Key, value_bytes: usize) -> Pair {
    let (place, mut value, mut state) = (key.storage_key(), vec![0; value_bytes], State::default());
    rand::fill(value.as_mut_slice());
    let actor = Actor { incarnation: Incarnation(1), epoch: Epoch { boot: 1, number: 1 } };
    state.add(
        Dot { actor, counter: 1 },
        Payload { request: RequestId(key.position()), value: Some(value.into()), expires_ms: None, kind: Kind::Plain },
    );
    (place.clone(), Record { own_epoch: None, state }.encode(&place).record)
}

/// Writes `count` records to the directory of a stopped node. Making them is not part of the time.
fn write(data: &Path, count: u64) -> Duration {
    let mut keys: Vec<Key> = (0..count).map(|n| Key::new("b", n.to_string())).collect();
    keys.sort_unstable();
    let records: Vec<Pair> = keys.iter().map(|key| record(key, VALUE_BYTES)).collect();
    let dir = DataDir::open(data).expect("the directory of a stopped node");
    let (mut store, mut syncer) = disk::open(&dir, Default::default(), &Default::default()).expect("its store");
    let began = Instant::now();
    for batch in records.chunks(BATCH) {
        batch.iter().cloned().for_each(|(place, record)| store.put(Space::Data, place, record));
        store.commit().and_then(|_| syncer.sync()).expect("a disk that works");
    }
    began.elapsed()
}

/// Moves a partition with so many MiB of values, without a limit and without clients.
pub async fn moved(partition_mib: u64) -> Moved {
    let shape = Shape { partitions: 1, ..Shape::of(1) }.replicated(1);
    let mut cluster = Cluster::start(shape.with("--read-quorum", "1").with("--write-quorum", "1")).await;
    let count = (partition_mib << 20) / VALUE_BYTES as u64;
    cluster.nodes[0].stop();
    let engine = write(&cluster.nodes[0].data, count);
    cluster.nodes[0].start();
    cluster.all_serve().await;
    let request = cluster.start_successor().await;
    let began = Instant::now();
    cluster.change(request).await;
    let mut keys = 0;
    while keys < count {
        let more = async || cluster.nodes[1].status().await.map(|status| status.keys).filter(|now| *now > keys);
        keys = eventually("more keys arrive", more).await;
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
    cluster.settled().await;
    let rate = |time: Duration| partition_mib as f64 / time.as_secs_f64();
    Moved { partition_mib, engine_mib_per_s: rate(engine), moved_mib_per_s: rate(began.elapsed()) }
}
