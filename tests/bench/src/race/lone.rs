//! Nodes that each hold all keys, and two measurements of their store: `ONLY=overwrite` and `ONLY=cold`.

use std::fmt::Write;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_core::id::Key;
use driftkv_core::store::{Space, Store as _};
use driftkv_harness::cluster::{Cluster, Shape, within};
use driftkv_harness::reaping::{keys_stored, used};
use driftkv_node::store::dir::DataDir;
use driftkv_node::store::disk;
use driftkv_proto::client::{GetOptions, PutOptions};
use driftkv_proto::v1::{Intent, ListRequest};
use tokio::task::JoinHandle;

use super::laps::{Course, Lap, Until};
use super::routes::Routes;
use super::store::{Store, missing, name};
use crate::bench::moving::record;
use crate::bench::runs::Kind;

pub(super) const BUCKET: &str = "race";
pub(super) const IN_FLIGHT: u64 = 64;
pub(super) const MIB: f64 = (1 << 20) as f64;
pub(super) const PATIENCE: Duration = Duration::from_secs(600);

/// The way to one bucket of a cluster, and the processes of its nodes. Its puts have no context.
pub(super) struct Lone {
    routes: Routes,
    bucket: &'static str,
    pids: Vec<u32>,
}

impl Lone {
    pub(super) async fn connect(cluster: &Cluster, bucket: &'static str) -> Lone {
        Lone { routes: Routes::connect(cluster).await, bucket, pids: cluster.pids() }
    }
}

impl Store for Lone {
    fn settings(&self) -> String {
        format!("{} nodes", self.pids.len())
    }

    fn pids(&self) -> Vec<u32> {
        self.pids.clone()
    }

    async fn put(&self, key: u64, value: Bytes) -> Result<(), String> {
        let (name, options) = (name(key), PutOptions { intent: Intent::OverwriteAll, ..PutOptions::default() });
        let reply = self.routes.session(self.bucket, &name).put(self.bucket, name, value, options).await;
        reply.map(drop).map_err(|error| error.to_string())
    }

    async fn get(&self, key: u64) -> Result<(), String> {
        let name = name(key);
        let reply = self.routes.session(self.bucket, &name).get(self.bucket, name, GetOptions::default()).await;
        if reply.map_err(|error| error.to_string())?.siblings.is_empty() { Err(missing(key)) } else { Ok(()) }
    }
}

/// One node that has the only copy of each key.
pub(super) fn alone() -> Shape {
    Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1")
}

pub(super) async fn start(program: Option<&Path>) -> Cluster {
    Cluster::start(Shape { program: program.map(Path::to_owned), ..alone() }).await
}

pub(super) async fn lap(cluster: &Cluster, course: Course, kind: Kind, until: Until) -> Lap {
    let lap = course.lap(&Arc::new(Lone::connect(cluster, BUCKET).await), kind, IN_FLIGHT, until).await;
    assert_eq!(lap.why, None, "{} requests failed", lap.errors);
    lap
}

pub(super) fn files(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else { return vec![path.to_owned()] };
    entries.flatten().flat_map(|entry| files(&entry.path())).collect()
}

pub(super) fn directory_mib(cluster: &Cluster) -> f64 {
    used(&cluster.nodes[0].data) as f64 / MIB
}

/// Takes the nodes' files out of the system's cache.
pub(super) fn evict(cluster: &Cluster) {
    for file in cluster.nodes.iter().flat_map(|node| files(&node.data)).flat_map(File::open) {
        file.sync_all().expect("a disk that works");
        #[cfg(target_os = "linux")]
        rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).expect("a file that can leave the cache");
    }
}

pub(super) async fn all_serve(cluster: &Cluster) {
    for node in &cluster.nodes {
        within(PATIENCE, "the node serves", async || node.status().await.filter(|status| status.state == "serving"))
            .await;
    }
}

pub(super) async fn trees_built(cluster: &Cluster) {
    within(PATIENCE, "the nodes have built their hash trees", async || keys_stored(cluster).await).await;
}

/// Waits until a node has at least so many keys, and returns how many it has.
async fn has_keys(cluster: &Cluster, node: usize, keys: u64) -> u64 {
    let look = async || {
        // Each look costs the node some time.
        tokio::time::sleep(Duration::from_millis(200)).await;
        cluster.nodes[node].status().await.map(|status| status.keys).filter(|has| *has >= keys)
    };
    within(PATIENCE, "the node has its keys", look).await
}

/// Writes the same records to the directories of the stopped nodes, in the order in which clients would.
fn fill(cluster: &Cluster, course: Course) {
    let dirs: Vec<DataDir> = cluster.nodes.iter().map(|node| DataDir::open(&node.data).expect("a directory")).collect();
    let open = |dir| disk::open(dir, Default::default(), &Default::default()).expect("the store of a stopped node");
    let mut stores: Vec<_> = dirs.iter().map(open).collect();
    for key in 0..course.keys {
        let (place, record) = record(&Key::new(BUCKET, name(key)), course.value_bytes);
        for (store, syncer) in &mut stores {
            store.put(Space::Data, place.clone(), record.clone());
            if key % 2_000 == 0 || key + 1 == course.keys {
                store.commit().and_then(|_| syncer.sync()).expect("a disk that works");
            }
        }
    }
}

/// Starts a cluster in which every node has all keys of `course`, and waits until it has built its hash trees.
pub(super) async fn prefilled(shape: Shape, course: Course) -> Cluster {
    let mut cluster = Cluster::start(shape).await;
    for node in &mut cluster.nodes {
        node.stop();
    }
    fill(&cluster, course);
    cluster.nodes.iter_mut().for_each(|node| node.start());
    all_serve(&cluster).await;
    trees_built(&cluster).await;
    cluster.all_reach_each_other().await;
    cluster
}

/// Overwrites keys for four times `time` with this program and with `earlier`. The first time is not counted.
pub async fn overwrite(course: Course, time: Duration, earlier: &Path) -> String {
    let (mut out, mut written) = (String::new(), Vec::new());
    for (name, program) in [("this", None), ("earlier", Some(earlier))] {
        let cluster = start(program).await;
        lap(&cluster, course, Kind::Puts, Until::Filled).await;
        let filled = directory_mib(&cluster);
        lap(&cluster, course, Kind::Puts, Until::After(time)).await;
        let (mut largest, mut load) = (0.0_f64, Box::pin(lap(&cluster, course, Kind::Puts, Until::After(3 * time))));
        let lap = loop {
            match tokio::time::timeout(Duration::from_millis(200), &mut load).await {
                Ok(lap) => break lap,
                Err(_) => largest = largest.max(directory_mib(&cluster)),
            }
        };
        let (rate, bytes) = (lap.ops_per_s, lap.written_bytes_per_op);
        let _ = writeln!(
            out,
            "{name}: {rate:.0} puts/s write {bytes:.0} bytes each; {filled:.0} MiB of files when filled, then at most {largest:.0} MiB"
        );
        written.push(bytes);
    }
    out + &format!("this / earlier: written {:.2}", written[0] / written[1])
}

/// A cgroup that limits the cache of one process. Its limit follows what the process itself allocates.
struct Limit {
    path: PathBuf,
    follower: JoinHandle<()>,
}

impl Limit {
    fn new(pid: u32, cache_bytes: u64) -> Limit {
        let (root, file, own) = match Path::new("/sys/fs/cgroup/memory").is_dir() {
            true => ("memory/", "memory.limit_in_bytes", "rss "),
            false => ("", "memory.max", "anon "),
        };
        let path = PathBuf::from(format!("/sys/fs/cgroup/{root}driftkv-race-{pid}"));
        let made = fs::create_dir(&path).and_then(|()| fs::write(path.join("cgroup.procs"), pid.to_string()));
        made.expect("the right to make a cgroup");
        let (stat, limit) = (path.join("memory.stat"), path.join(file));
        let follower = tokio::spawn(async move {
            while let Ok(stat) = fs::read_to_string(&stat) {
                let own: u64 = stat.lines().find_map(|line| line.strip_prefix(own)?.parse().ok()).expect("its memory");
                // The system refuses a limit while it cannot free enough, and the next round tries again.
                let _ = fs::write(&limit, (own + cache_bytes).to_string());
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        });
        Limit { path, follower }
    }
}

impl Drop for Limit {
    fn drop(&mut self) {
        self.follower.abort();
        let _ = fs::remove_dir(&self.path);
    }
}

/// Keys a second in a listing.
async fn listed(cluster: &Cluster, time: Duration) -> f64 {
    let (client, began, mut keys) = (cluster.client(0), Instant::now(), 0);
    let mut request = ListRequest { bucket: BUCKET.to_owned(), limit: 1_000, ..ListRequest::default() };
    while began.elapsed() < time {
        let page = client.list(request.clone()).await.expect("a page");
        (keys, request.page_token) = (keys + page.keys.len(), page.next_page_token);
    }
    keys as f64 / began.elapsed().as_secs_f64()
}

/// Keys a second in a move of all partitions to another node.
async fn moved(cluster: &mut Cluster, keys: u64) -> f64 {
    let request = cluster.start_successor().await;
    let began = Instant::now();
    cluster.change(request).await;
    has_keys(cluster, 1, keys / 2).await as f64 / began.elapsed().as_secs_f64()
}

/// Compares this program with `earlier` while each may cache a fifth of the values.
pub async fn cold(course: Course, time: Duration, earlier: &Path) -> String {
    let mut figures = Vec::new();
    for (name, program) in [("this", None), ("earlier", Some(earlier))] {
        let mut cluster = start(program).await;
        lap(&cluster, course, Kind::Puts, Until::Filled).await;
        evict(&cluster);
        let limit = Limit::new(cluster.nodes[0].pid(), course.keys * course.value_bytes as u64 / 5);
        lap(&cluster, course, Kind::Gets, Until::After(time)).await;
        let gets = lap(&cluster, course, Kind::Gets, Until::After(time)).await.ops_per_s;
        let (listed, moved) = (listed(&cluster, time).await, moved(&mut cluster, course.keys).await);
        println!("{name}: {gets:.0} gets/s, {listed:.0} keys/s listed, {moved:.0} keys/s moved");
        figures.push([gets, listed, moved]);
        drop((cluster, limit));
    }
    let [gets, listed, moved] = [0, 1, 2].map(|at| figures[0][at] / figures[1][at]);
    format!("this / earlier: gets {gets:.2}, listing {listed:.2}, move {moved:.2}")
}
