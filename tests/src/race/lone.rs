//! The measurements of the store: `ONLY=grow`, `overwrite` and `cold`. Every node holds all keys.

use std::fmt::Write;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_core::id::Key;
use driftkv_core::store::{Space, Store as _};
use driftkv_node::store::dir::DataDir;
use driftkv_node::store::disk;
use driftkv_proto::client::{GetOptions, PutOptions, Session};
use driftkv_proto::v1::{Intent, ListRequest};
use tokio::task::JoinHandle;

use super::laps::{Course, Lap, Until};
use super::store::{Store, missing, name};
use crate::bench::moving::record;
use crate::bench::reaping::used;
use crate::bench::runs::Kind;
use crate::cluster::{Cluster, Shape, within};

const BUCKET: &str = "race";
const IN_FLIGHT: u64 = 64;
const MIB: f64 = (1 << 20) as f64;
const PATIENCE: Duration = Duration::from_secs(120);

/// A connection to each node, and their processes.
struct Lone(Vec<Session>, Vec<u32>);

impl Lone {
    fn session(&self, key: u64) -> &Session {
        &self.0[key as usize % self.0.len()]
    }
}

impl Store for Lone {
    fn settings(&self) -> String {
        format!("{} nodes", self.0.len())
    }

    fn pids(&self) -> Vec<u32> {
        self.1.clone()
    }

    async fn put(&self, key: u64, value: Bytes) -> Result<(), String> {
        let options = PutOptions { intent: Intent::OverwriteAll, ..PutOptions::default() };
        self.session(key).put(BUCKET, name(key), value, options).await.map(drop).map_err(|error| error.to_string())
    }

    async fn get(&self, key: u64) -> Result<(), String> {
        let reply =
            self.session(key).get(BUCKET, name(key), GetOptions::default()).await.map_err(|error| error.to_string())?;
        if reply.siblings.is_empty() { Err(missing(key)) } else { Ok(()) }
    }
}

async fn start(program: Option<&Path>) -> Cluster {
    let shape = Shape { program: program.map(Path::to_owned), ..Shape::of(1).replicated(1) };
    Cluster::start(shape.with("--read-quorum", "1").with("--write-quorum", "1")).await
}

async fn lap(cluster: &Cluster, course: Course, kind: Kind, until: Until) -> Lap {
    let mut sessions = Vec::new();
    for node in &cluster.nodes {
        sessions.push(Session::connect(&node.client.to_string(), 1_000).await.expect("a session"));
    }
    let lap = course.lap(&Arc::new(Lone(sessions, cluster.pids())), kind, IN_FLIGHT, until).await;
    assert_eq!(lap.why, None, "{} requests failed", lap.errors);
    lap
}

fn files(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else { return vec![path.to_owned()] };
    entries.flatten().flat_map(|entry| files(&entry.path())).collect()
}

fn directory_mib(cluster: &Cluster) -> f64 {
    used(&cluster.nodes[0].data) as f64 / MIB
}

/// Takes the node's files out of the system's cache.
fn evict(cluster: &Cluster) {
    for file in files(&cluster.nodes[0].data).into_iter().flat_map(File::open) {
        file.sync_all().expect("a disk that works");
        #[cfg(target_os = "linux")]
        rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).expect("a file that can leave the cache");
    }
}

async fn all_serve(cluster: &Cluster) {
    for node in &cluster.nodes {
        within(PATIENCE, "the node serves", async || node.status().await.filter(|status| status.state == "serving"))
            .await;
    }
}

/// Starts the stopped first node with nothing in the system's cache. Returns how long it takes to serve.
async fn start_cold(cluster: &mut Cluster) -> Duration {
    evict(cluster);
    let began = Instant::now();
    cluster.nodes[0].start();
    all_serve(cluster).await;
    began.elapsed()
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

/// Keeps the files that the nodes have now in the system's cache. Some machines drop unused pages within seconds.
struct Cached(Child);

impl Cached {
    fn new(cluster: &Cluster) -> Cached {
        let mut command = Command::new("stdbuf");
        command.args(["-oL", "vmtouch", "-l"]).args(cluster.nodes.iter().map(|node| &node.data));
        let mut cached = Cached(command.stdout(Stdio::piped()).spawn().expect("stdbuf"));
        let mut lines = cached.0.stdout.take().into_iter().flat_map(|out| BufReader::new(out).lines());
        let is_locked = lines.any(|line| line.is_ok_and(|line| line.starts_with("LOCKED")));
        assert!(is_locked, "this needs vmtouch, and the right to lock the nodes' files in memory");
        cached
    }
}

impl Drop for Cached {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Compares `nodes` nodes of `course.keys` keys with as many of a hundredth of them.
pub async fn grow(course: Course, time: Duration, nodes: usize) -> String {
    let (mut out, mut figures) = (String::new(), Vec::new());
    for course in [Course { keys: course.keys / 100, ..course }, course] {
        let mut cluster = if nodes == 1 { start(None).await } else { Cluster::start(Shape::of(nodes)).await };
        for node in &mut cluster.nodes {
            node.stop();
        }
        fill(&cluster, course);
        cluster.nodes.iter_mut().for_each(|node| node.start());
        all_serve(&cluster).await;
        cluster.nodes[0].stop();
        let after_stop = start_cold(&mut cluster).await;
        let cached = Cached::new(&cluster);
        cluster.all_reach_each_other().await;
        let get = lap(&cluster, course, Kind::Gets, Until::After(time)).await;
        let put = lap(&cluster, course, Kind::Puts, Until::After(time)).await;
        drop(cached);
        cluster.nodes[0].kill();
        let (after_kill, memory) = (start_cold(&mut cluster).await, get.resident_bytes_per_node as f64);
        let (put, get) = (put.nodes_cpu_us_per_op, get.nodes_cpu_us_per_op);
        let _ = writeln!(
            out,
            "{} keys: put {put:.1} us, get {get:.1} us; a node has {:.0} MiB of memory and {:.0} MiB of files, and serves {after_stop:.1?} after a stop and {after_kill:.1?} after a kill",
            course.keys,
            memory / MIB,
            directory_mib(&cluster)
        );
        figures.push([put, get, memory, course.keys as f64]);
    }
    let (small, large) = (figures[0], figures[1]);
    let (put, get, per_key) = (large[0] / small[0], large[1] / small[1], (large[2] - small[2]) / (large[3] - small[3]));
    out + &format!("large / small: put {put:.2}, get {get:.2}; {per_key:.1} bytes of memory for each further key")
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
