//! Without a leader, replies are exact while nothing fails, also during a rollout and a move.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use driftkv_harness::cluster::{SOON, Shape, within};
use driftkv_harness::resp::{Connection, Reply};
use driftkv_harness::workload::{Progress, Workload};
use driftkv_proto::v1::EditLayoutRequest;

use super::{ask, connect, expect, start};

const CONNECTIONS: usize = 64;
const COUNTERS: usize = 8;
/// So many callers in a row get numbers of one round, and race for its keys.
const RACERS: i64 = 4;

#[derive(Default)]
struct Race {
    addresses: Vec<String>,
    counts: Mutex<BTreeMap<String, Vec<i64>>>,
    /// How many callers have won each key.
    locks: Mutex<BTreeMap<String, u32>>,
    deletes: Mutex<BTreeMap<String, u32>>,
}

/// One client behind a balancer.
struct Racer {
    race: Arc<Race>,
    node: usize,
    connection: Option<Connection>,
}

impl Racer {
    /// A stopping node closes its connections between commands, so a command without a reply has not run.
    async fn call(&mut self, words: &[&str]) -> Reply {
        loop {
            if let Some(connection) = &mut self.connection
                && let Ok(reply) = connection.try_call(words).await
            {
                assert!(!matches!(reply, Reply::Error(_)), "{words:?}: {reply}");
                return reply;
            }
            self.node = (self.node + 1) % self.race.addresses.len();
            self.connection = Connection::try_open(&self.race.addresses[self.node]).await.ok();
        }
    }

    async fn run(mut self, counter: String, progress: Progress) {
        while progress.is_running() {
            let Reply::Integer(count) = self.call(&["INCR", &counter]).await else { panic!("no number") };
            self.race.counts.lock().unwrap().entry(counter.clone()).or_default().push(count);
            let [lock, ticket, earlier] = [("lock", 0), ("ticket", 0), ("ticket", 3)]
                .map(|(kind, age)| format!("{kind}-{counter}-{}", count / RACERS - age));
            let has_won = self.call(&["SET", &lock, "1", "NX"]).await != Reply::Nil;
            *self.race.locks.lock().unwrap().entry(lock).or_default() += u32::from(has_won);
            if has_won {
                self.call(&["SETNX", &ticket, "1"]).await;
                self.race.deletes.lock().unwrap().entry(ticket).or_default();
            }
            if self.call(&["DEL", &earlier]).await == Reply::Integer(1) {
                *self.race.deletes.lock().unwrap().entry(earlier).or_default() += 1;
            }
            // Connections come and go, so that a node which has returned gets some again.
            self.connection.take_if(|_| progress.count_success().is_multiple_of(10));
        }
    }
}

async fn go_on(racers: &Workload) {
    let goal = racers.successes() + 4 * CONNECTIONS;
    within(2 * SOON, "the racers go on", async || (racers.successes() >= goal).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn increments_are_distinct_and_locks_and_deletes_have_one_winner_through_a_rollout_and_a_move() {
    let _heavy = crate::HEAVY.lock().await;
    // On a busy machine, the one disk of all nodes can stall for longer than the usual timeout. That would be a fault.
    let mut cluster = start(Shape::of(3).with("--replica-timeout", "5s").with("--request-timeout", "25s")).await;
    let race =
        Arc::new(Race { addresses: (0..3).map(|node| cluster.redis_address(node)).collect(), ..Race::default() });
    let racers = Workload::start(CONNECTIONS, |node, progress| {
        Racer { race: Arc::clone(&race), node, connection: None }.run(format!("n{}", node % COUNTERS), progress)
    });
    for node in 0..3 {
        go_on(&racers).await;
        assert!(cluster.nodes[node].stop().success());
        go_on(&racers).await;
        cluster.nodes[node].start();
        cluster.all_serve().await;
        cluster.all_reach_each_other().await;
    }
    let newcomers = vec![cluster.start_another().await];
    cluster.change(EditLayoutRequest { newcomers, ..EditLayoutRequest::default() }).await;
    assert_eq!(cluster.settled().await.members.len(), 4);
    go_on(&racers).await;
    let turns = racers.successes();
    racers.finish().await;

    let Race { counts, locks, deletes, .. } = Arc::into_inner(race).unwrap();
    let mut connection = connect(&cluster, 3).await;
    for (counter, mut replies) in counts.into_inner().unwrap() {
        replies.sort_unstable();
        let wrong = (1..).zip(&replies).find(|(wanted, reply)| wanted != *reply);
        assert_eq!((wrong, ask(&mut connection, &format!("GET {counter}")).await), (None, replies.len().to_string()));
    }
    let (locks, deletes) = (locks.into_inner().unwrap(), deletes.into_inner().unwrap());
    assert_eq!(locks.iter().find(|(_, winners)| **winners != 1), None);
    assert_eq!(deletes.iter().find(|(_, winners)| **winners > 1), None);
    let tickets: Vec<&str> = deletes.keys().map(String::as_str).collect();
    let left = deletes.values().filter(|winners| **winners == 0).count();
    assert_eq!(connection.call(&[&["EXISTS"], &tickets[..]].concat()).await, Reply::Integer(left as i64));
    println!("{turns} increments, {} locks, {} deletes", locks.len(), deletes.len() - left);
}

#[tokio::test]
async fn blocks_that_read_and_replace_a_key_each_find_another_value() {
    let cluster = start(Shape::of(3)).await;
    let swap = async |node| {
        let (mut connection, mut found) = (connect(&cluster, node).await, Vec::new());
        for turn in 0..30 {
            let set = format!("SET k {node}-{turn}");
            expect(&mut connection, &[("MULTI", "OK"), ("GET k", "QUEUED"), (&set, "QUEUED")]).await;
            found.push(ask(&mut connection, "EXEC").await);
        }
        found
    };
    let found: [Vec<String>; 3] = tokio::join!(swap(0), swap(1), swap(2)).into();
    assert_eq!(BTreeSet::from_iter(found.concat()).len(), 90, "{found:?}");

    // Without an allowance, a plain `SET` at another owner could be missed and still be replaced.
    let mut plain = connect(&cluster, 0).await;
    let refusal = "EXECABORT Transaction discarded because a transaction that reads a key and then sets it needs*";
    expect(&mut plain, &[("SELECT 1", "OK"), ("MULTI", "OK"), ("GET k", "QUEUED"), ("SET k v", "QUEUED")]).await;
    expect(&mut plain, &[("EXEC", refusal), ("MULTI", "OK"), ("SET k w", "QUEUED"), ("GET k", "QUEUED")]).await;
    expect(&mut plain, &[("EXEC", "[OK, w]")]).await;
}
