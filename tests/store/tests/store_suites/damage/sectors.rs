//! Random sectors go bad on all nodes of a cluster under load, and the nodes are restarted in turn.
//! No key loses its last good copy, because sectors near the values of some keys are spared. A key that is only read
//! may be hit on two nodes. One that is written may be hit on one, because its newest version may have only two copies.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::process::Command;

use driftkv_harness::cluster::{Cluster, NodeProcess, Shape, eventually};
use driftkv_harness::numbered::{Keys, marked};
use driftkv_harness::overwrites::Overwrites;
use driftkv_harness::segments::{self, SECTOR, Segment};
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use super::{are_compacted, held_by, scrubbed};
use crate::store::strict;

const KEYS: Keys = Keys::of("b", 2_000);
const HOT: Range<usize> = 0..300;
const COLD: Range<usize> = 300..2_000;
const SECTORS: usize = 100;
/// How many writes the load makes in each state of the cluster.
const WRITES: usize = 100;

driftkv_harness::in_both_modes!(a_hundred_bad_sectors_on_each_node_are_healed_under_load(3));

async fn a_hundred_bad_sectors_on_each_node_are_healed_under_load(shape: Shape) {
    let _alone = crate::HEAVY.lock().await;
    let mut cluster = Cluster::start(scrubbed(strict(shape))).await;
    cluster.all_reach_each_other().await;
    KEYS.put_all(&cluster.client(0), HOT.chain(COLD), 0).await;
    cluster.replicas_identical().await;
    let load = Overwrites::start(&cluster, KEYS, HOT, COLD);
    load.more(3 * WRITES).await;

    let (mut damaged, mut healed) = (BTreeSet::new(), 0);
    for (index, node) in cluster.nodes.iter().enumerate() {
        freeze(node).await;
        damaged.extend(damage(node, index));
        signal(node, "-CONT");
    }
    for index in 0..3 {
        load.more(WRITES).await;
        healed += records_healed(&cluster.nodes[index]).await;
        let node = &mut cluster.nodes[index];
        if index == 1 {
            assert!(node.stop().success())
        } else {
            node.kill()
        }
        load.more(WRITES / 4).await;
        cluster.nodes[index].start();
        cluster.all_serve().await;
        cluster.all_reach_each_other().await;
    }
    load.more(WRITES).await;
    let histories = load.finish().await;

    are_compacted(&Vec::from_iter(damaged)).await;
    cluster.replicas_identical().await;
    for (index, node) in cluster.nodes.iter().enumerate() {
        let held: BTreeMap<_, _> =
            held_by(&cluster, index, "b").await.into_iter().map(|it| (it.key, it.values)).collect();
        let values = |number| held.get(KEYS.key(number).as_bytes()).cloned().unwrap_or_default();
        histories.iter().for_each(|history| history.check(&values(history.number)));
        COLD.for_each(|number| assert!(values(number) == [KEYS.value(number, 0)], "key {number} on {}", node.name));
        assert_eq!(node.status().await.unwrap().boot, 2);
        healed += records_healed(node).await;
    }
    println!("{healed} records were healed");
    assert!(healed >= SECTORS as u64, "most sectors have live records, but only {healed} were healed");
}

async fn records_healed(node: &NodeProcess) -> u64 {
    let counters = eventually("the node still runs", async || node.status().await).await.counters;
    ["records_healed", "records_merged"].iter().filter_map(|name| counters.get(*name)).sum()
}

fn signal(node: &NodeProcess, signal: &str) {
    assert!(Command::new("kill").args([signal, &node.pid().to_string()]).status().unwrap().success());
}

/// Stops all threads of the node, so that it cannot reuse a file between the choice of a sector and its damage.
async fn freeze(node: &NodeProcess) {
    signal(node, "-STOP");
    eventually("the node stands still", async || {
        let threads = fs::read_dir(format!("/proc/{}/task", node.pid())).unwrap();
        let mut states = threads.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("status")).ok());
        states.all(|state| state.contains("(stopped)")).then_some(())
    })
    .await;
}

/// Overwrites random sectors of the node's frames with noise or with zeros. Returns the segments that it has hit.
fn damage(node: &NodeProcess, index: usize) -> Vec<Segment> {
    let sealed: Vec<_> = segments::sealed(&node.data).into_iter().filter(|it| !it.is_compacted()).collect();
    let contents: Vec<_> = sealed.iter().map(Segment::content).collect();
    let mut sectors = Vec::new();
    for (segment, content) in sealed.iter().zip(&contents) {
        let starts = segment.frames().into_iter().flat_map(|frame| frame.bytes.step_by(SECTOR));
        sectors.extend(starts.map(|at| (segment, content, at)));
    }
    let mut rng = SmallRng::seed_from_u64(crate::storm::setting("SEED", 1) + index as u64);
    sectors.shuffle(&mut rng);
    let may_be_hit = |number: usize| if HOT.contains(&number) { number % 3 == index } else { number % 3 != index };
    let allowed = sectors.into_iter().filter(|(_, content, at)| {
        // A record has less than a sector around its value. A tombstone has no value, but its key has the number.
        let near = &content[at - SECTOR..(at + 2 * SECTOR).min(content.len())];
        let names = near.windows(8).filter_map(|name| str::from_utf8(name.strip_prefix(b"k")?).ok()?.parse().ok());
        marked(near).chain(names).all(may_be_hit) && content[*at..].iter().take(SECTOR).any(|byte| *byte != 0)
    });
    let chosen: Vec<_> = allowed.take(SECTORS).collect();
    assert_eq!(chosen.len(), SECTORS);
    for (segment, _, at) in &chosen {
        let is_erased: bool = rng.random();
        segment.change(*at..at + SECTOR, |_| if is_erased { 0 } else { rng.random() });
    }
    chosen.into_iter().map(|(segment, _, _)| segment.clone()).collect()
}
