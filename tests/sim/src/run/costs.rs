//! Counts what a kind of request costs a healthy cluster, so that a test can bound it.

use driftkv_core::effect::{Get, Intent, Put, ReadMode, Write};
use driftkv_core::id::Key;
use driftkv_core::map::{Change, Edit, Update};

use super::Options;
pub use super::stage::Set;
use super::stage::Stage;
use crate::invariants::Invariant;
use crate::invariants::redis::model::transaction;
use crate::world::buckets::BUCKET;

/// So many requests, each for another key, reach one node at a time.
const BATCH: usize = 16;
/// So many rounds pass until the keys repeat.
const KEY_SETS: usize = 31;
const ROUNDS: usize = 120;
const ROUND_MS: u64 = 30;

/// A kind of request, with the usual quorums.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// A get of a plain key.
    Get,
    /// A put that reads no other node.
    Put,
    /// A put that replaces all values.
    Overwrite,
    /// A get of a map.
    MapGet,
    /// A change of one field.
    MapUpdate,
    /// Any read of a Redis key.
    RedisGet,
    /// This command, without its key.
    Redis(&'static str),
}

/// The sums over all nodes for one request, with its share of their background work.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// The messages between nodes.
    pub messages: f64,
    /// The records that core has read from the store.
    pub records_read: f64,
}

/// Sends batches of requests to each node in turn. Errors: one of them has failed.
pub fn measure(kind: Kind, set: Set) -> Result<Cost, String> {
    let options = Options { only: Some(Invariant::EveryRequestEnds), ..Options::default() };
    let mut stage = Stage::with_default_timers(0, set, matches!(kind, Kind::Redis(_) | Kind::RedisGet), options);
    // The oracles cannot tell so many writes apart.
    (stage.world.judge_mut().values, stage.world.judge_mut().redis) = (None, None);
    stage.wait(3_000);
    let write = match kind {
        Kind::Get => Kind::Overwrite,
        Kind::MapGet => Kind::MapUpdate,
        Kind::RedisGet => Kind::Redis("SET s"),
        write => write,
    };
    // A first owner refuses its first transactions, while it asks the others.
    (0..ROUNDS).for_each(|round| _ = send_batch(&mut stage, write, round));
    let read =
        |stage: &Stage| (0..stage.world.count()).map(|node| stage.world.disk(node).records_read.get()).sum::<u64>();
    let (before, requests) = (read(&stage), (ROUNDS * BATCH) as f64);
    stage.world.record(|_| true);
    (0..ROUNDS).try_for_each(|round| send_batch(&mut stage, kind, round))?;
    Ok(Cost {
        messages: stage.world.recorded.len() as f64 / requests,
        records_read: (read(&stage) - before) as f64 / requests,
    })
}

fn send_batch(stage: &mut Stage, kind: Kind, round: usize) -> Result<(), String> {
    let node = round % stage.world.count();
    for name in (0..BATCH).map(|index| format!("k{}-{index}", round % KEY_SETS)) {
        let key = match kind {
            Kind::Get | Kind::Put | Kind::Overwrite => Key::new(BUCKET, name),
            Kind::MapGet | Kind::MapUpdate => Key::map(BUCKET, name),
            Kind::RedisGet | Kind::Redis(_) => Key::redis(BUCKET.as_bytes(), name),
        };
        let put = Put { key: key.clone(), r: 0, w: 0, ..stage.put() };
        match kind {
            Kind::Get | Kind::MapGet | Kind::RedisGet => {
                let mode = if stage.world.facts().layout.leader.is_some() {
                    ReadMode::Linearizable
                } else {
                    ReadMode::Eventual
                };
                stage.post_get(node, Get { key, mode, max_age_ms: 0, r: 0, timeout_ms: 0, wanted: Default::default() })
            }
            Kind::Put => stage.post(node, &put),
            Kind::Overwrite => stage.post(node, &put.with_intent(Intent::OverwriteAll)),
            Kind::MapUpdate => {
                let change = Change { name: "name".into(), edit: Edit::Put("field".into()) };
                stage.post(node, &Put { write: Write::update(&Update::Changes(vec![change])), ..put })
            }
            Kind::Redis(text) => stage.post(node, &Put::of_transaction(key, &transaction(text), put.request)),
        }
    }
    stage.wait(ROUND_MS);
    let replies = std::mem::take(&mut stage.world.replies);
    let succeeded = replies.iter().filter(|(_, outcome)| outcome.is_ok()).count();
    if succeeded == BATCH { Ok(()) } else { Err(format!("{kind:?} in round {round}: {replies:?}")) }
}
