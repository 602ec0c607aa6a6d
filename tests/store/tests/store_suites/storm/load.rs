//! The writers. Each sends every request to a random node, shares its keys with all others, and
//! covers what it has read.
//! Half of them use clients, which retry what failed. The others use sessions, which send once, so
//! that no late retry can bring a covered value back.
//! Under a leader they never write to a key that they have not read. Otherwise nobody could tell which values
//! a write has replaced.
//! Not here: judging (`history`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use driftkv_harness::cluster::{Cluster, eventually};
use driftkv_harness::workload::{Progress, Workload};
use driftkv_proto::client::{Client, GetOptions, PutOptions, Session};
use driftkv_proto::error::KvError;
use driftkv_proto::v1::{GetReply, PutReply, ReadMode};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{sleep, timeout};

use super::history::{History, Id, Outcome, Write};

const KEYS: u64 = 40;
pub const BUCKET: &str = "storm";
const TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between a writer's requests, because a loaded machine must have time for the cluster
/// as well.
const PAUSE: Duration = Duration::from_millis(1);
static NEXT: AtomicU64 = AtomicU64::new(1);

/// The writers of a storm.
pub struct Writers(Workload<History>);

impl Writers {
    /// Starts `count` writers that know the nodes of all `clusters`.
    pub fn start(clusters: &[Cluster], count: usize, seed: u64) -> Writers {
        let addresses = || clusters.iter().flat_map(|it| &it.nodes).map(|node| node.client.to_string()).collect();
        Writers(Workload::start(count, |writer, progress| {
            write(addresses(), clusters[0].newest(), writer as u64, seed, progress)
        }))
    }

    /// Whether so many writes were acknowledged that a storm has proved something.
    pub fn have_done_enough(&self) -> bool {
        self.0.successes() > 100
    }

    pub async fn finish(self) -> History {
        let mut history = History::default();
        self.0.finish().await.into_iter().for_each(|of_one| history.join(of_one));
        history
    }
}

/// What a writer knows of a key: a context, and the values that the context covers.
#[derive(Clone, Default)]
struct Seen {
    context: Bytes,
    values: BTreeSet<Id>,
}

/// How a writer reaches one node.
struct Node {
    address: String,
    client: Client,
    /// The session of a writer that sends once. A new one is opened after every failure.
    session: Option<Session>,
    sends_once: bool,
}

impl Node {
    fn new(address: &str, sends_once: bool) -> Node {
        let client = Client::connect(vec![address.to_owned()]).expect("an address");
        Node { address: address.to_owned(), client, session: None, sends_once }
    }

    /// Sends a write, or a delete if `value` is `None`. Returns `None` if nothing was sent.
    async fn write(&mut self, key: &str, value: Option<Id>, options: PutOptions) -> Option<Result<PutReply, KvError>> {
        let (key, value) = (key.to_owned(), value.map(|id| id.to_string()));
        if !self.sends_once {
            return Some(match value {
                Some(value) => self.client.put(BUCKET, key, value, options).await,
                None => self.client.delete(BUCKET, key, options).await,
            });
        }
        let session = match self.session.take() {
            Some(session) => session,
            None => timeout(TIMEOUT, Session::connect(&self.address, 1)).await.ok()?.ok()?,
        };
        let answer = match value {
            Some(value) => session.put(BUCKET, key, value, options).await,
            None => session.delete(BUCKET, key, options).await,
        };
        self.session = answer.is_ok().then_some(session);
        Some(answer)
    }
}

/// Writes until it is stopped. Returns what was written.
/// `newest`: how to read what was acknowledged.
async fn write(addresses: Vec<String>, newest: GetOptions, writer: u64, seed: u64, progress: Progress) -> History {
    let is_leader_mode = newest.mode == ReadMode::Linearizable;
    let get = || GetOptions { timeout: Some(TIMEOUT), ..newest.clone() };
    let mut rng = SmallRng::seed_from_u64(seed.wrapping_mul(31).wrapping_add(writer));
    let mut nodes: Vec<Node> = addresses.iter().map(|address| Node::new(address, writer.is_multiple_of(2))).collect();
    let (mut history, mut seen) = (History::default(), BTreeMap::<String, Seen>::new());
    while progress.is_running() {
        let chosen = rng.random_range(0..nodes.len());
        let node = &mut nodes[chosen];
        let key = format!("k{}", rng.random_range(0..KEYS));
        let chosen = rng.random_range(0..10);
        match if is_leader_mode && !seen.contains_key(&key) { 0 } else { chosen } {
            0..=3 => {
                if let Ok(reply) = node.client.get(BUCKET, key.clone(), get()).await {
                    seen.insert(key, Seen { values: values(&reply).collect(), context: reply.context });
                }
            }
            4 => one(node, key, true, &mut seen, &mut history, &progress).await,
            5 if !is_leader_mode => {
                seen.remove(&key);
                one(node, key, false, &mut seen, &mut history, &progress).await;
            }
            _ => one(node, key, false, &mut seen, &mut history, &progress).await,
        }
        sleep(PAUSE).await;
    }
    history
}

/// Sends one put or delete with the context that the writer knows. Without a context it covers
/// nothing.
async fn one(
    node: &mut Node,
    key: String,
    is_delete: bool,
    seen: &mut BTreeMap<String, Seen>,
    history: &mut History,
    progress: &Progress,
) {
    let known = seen.remove(&key).unwrap_or_default();
    let id = NEXT.fetch_add(1, Ordering::Relaxed);
    let options = PutOptions { context: known.context, timeout: Some(TIMEOUT), ..PutOptions::default() };
    let value = (!is_delete).then_some(id);
    let Some(answer) = node.write(&key, value, options).await else { return };
    let outcome = match &answer {
        Ok(_) => {
            progress.count_success();
            Outcome::Acknowledged
        }
        Err(error) if error.maybe_applied => Outcome::MaybeApplied,
        Err(_) => Outcome::Refused,
    };
    if let Ok(reply) = answer
        && !reply.context.is_empty()
    {
        let values = if is_delete { BTreeSet::new() } else { BTreeSet::from([id]) };
        seen.insert(key.clone(), Seen { context: reply.context, values });
    }
    let is_sent_once = node.sends_once;
    history.push(Write { key, id, is_delete, covers: known.values, outcome, is_sent_once });
}

fn values(reply: &GetReply) -> impl Iterator<Item = Id> {
    reply.siblings.iter().map(|sibling| std::str::from_utf8(&sibling.value).expect("text").parse().expect("a number"))
}

/// The values that all owners of each key hold together.
pub async fn read_all(cluster: &Cluster, history: &History) -> BTreeMap<String, BTreeSet<Id>> {
    let client = cluster.client(0);
    let options = GetOptions { r: 3, timeout: Some(TIMEOUT), ..cluster.newest() };
    let mut found = BTreeMap::new();
    for key in history.keys() {
        let read = async || client.get(BUCKET, key.to_owned(), options.clone()).await.ok();
        let reply = eventually(&format!("{key} is read from all its owners"), read).await;
        found.insert(key.to_owned(), values(&reply).collect());
    }
    found
}
