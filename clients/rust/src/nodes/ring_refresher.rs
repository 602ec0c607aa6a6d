//! The tasks that fetch the ring, and that find out who answers at the nodes' own addresses.
//!
//! Invariants: the ring of a cluster is never replaced by an older one, and only a given address can
//! name another cluster. A client whose nodes are all well makes no call here.

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{Known, Node, View};
use crate::v1::RingReply;
use crate::{Bytes, Code};

const ASK_TIMEOUT: Duration = Duration::from_secs(2);
const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The cluster, the name and the address of a node.
type Identity = (Bytes, String, String);

/// The nodes of the ring. Dropping one ends the task that probes it.
type Probed = HashMap<Identity, (Arc<Node>, JoinSet<()>)>;

/// Fetches the ring whenever it may be outdated.
pub(super) async fn run(known: Arc<Known>) {
    let (mut probed, mut pause) = (Probed::new(), PAUSE_FIRST);
    loop {
        let is_done = fetch(&known, &mut probed).await;
        known.awaits_ring.fetch_and(!is_done, Ordering::Relaxed);
        pause = if is_done { PAUSE_FIRST } else { (pause * 2).min(PAUSE_MAX) };
        sleep(jittered(pause)).await;
        if is_done {
            known.outdated.notified().await;
        }
    }
}

/// Asks one node after another until the ring is as new as any reply has said. Returns whether
/// nothing more can be learned for now.
async fn fetch(known: &Known, probed: &mut Probed) -> bool {
    let given = known.given.iter().map(|node| (Arc::clone(node), true));
    let own = probed.values().filter(|(node, _)| node.is_well()).map(|(node, _)| (Arc::clone(node), false));
    let mut sources: Vec<_> = given.chain(own).collect();
    sources.sort_by_key(|(node, _)| !node.is_well());
    let mut are_all_old = true;
    for (node, is_given) in sources {
        let outcome = node.ring(ASK_TIMEOUT).await;
        // The first reply of an upgraded node has a version, which wakes the ring refresher.
        are_all_old &= outcome.as_ref().is_err_and(|error| error.grpc == Code::Unimplemented);
        let Ok(ring) = outcome else { continue };
        if adopt(known, probed, ring, is_given) >= known.version_heard.load(Ordering::Relaxed) {
            return true;
        }
    }
    are_all_old && known.version_heard.load(Ordering::Relaxed) == 0
}

/// Takes `ring` if it is new, and returns the version that is in use then.
fn adopt(known: &Known, probed: &mut Probed, ring: RingReply, is_from_given: bool) -> u64 {
    let mut view = known.view.write().unwrap_or_else(PoisonError::into_inner);
    let is_same_cluster = ring.cluster_id == view.ring.cluster_id;
    if (is_same_cluster && ring.version <= view.ring.version) || (!is_same_cluster && !is_from_given) {
        return view.ring.version;
    }
    if !is_same_cluster && !view.ring.cluster_id.is_empty() {
        known.version_heard.store(ring.version, Ordering::Relaxed);
    }
    let mut before = std::mem::take(probed);
    let own = ring.nodes.iter().map(|node| {
        let identity = (ring.cluster_id.clone(), node.name.clone(), node.address.clone());
        let entry = before.remove(&identity).or_else(|| {
            let (node, mut task) = (Node::own(&known.connector, node.address.clone()).ok()?, JoinSet::new());
            task.spawn(probe(Arc::clone(&node), identity.clone()));
            Some((node, task))
        })?;
        let node = Arc::clone(&entry.0);
        probed.insert(identity, entry);
        Some(node)
    });
    *view = View { own: own.collect(), ring };
    view.ring.version
}

/// Makes `node` well whenever the right node answers at its address, and is not cut off.
async fn probe(node: Arc<Node>, (cluster_id, name, _): Identity) {
    let mut pause = PAUSE_FIRST;
    loop {
        let ring = node.ring(ASK_TIMEOUT).await;
        if ring.is_ok_and(|ring| ring.cluster_id == cluster_id && ring.answered_by == name && !ring.is_cut_off) {
            let confirmed = tokio::time::Instant::now();
            node.confirm().await;
            // A node of an earlier release does not say that it is cut off, so its pauses keep growing.
            if confirmed.elapsed() > PAUSE_MAX {
                pause = PAUSE_FIRST;
            }
        }
        node.end_probe();
        pause = (pause * 2).min(PAUSE_MAX);
        sleep(jittered(pause)).await;
    }
}

fn jittered(pause: Duration) -> Duration {
    pause.mul_f64(rand::random_range(0.5..1.0))
}
