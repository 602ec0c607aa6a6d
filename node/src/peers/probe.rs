//! Finds out for an operator whether this node can dial a peer port, and which node answers there.
//! The handshake is meant for no incarnation. Every release refuses it, and names itself in the refusal.
//! Invariant: a probe changes nothing on either side.

use std::sync::Arc;
use std::time::Duration;

use driftkv_core::id::Incarnation;
use driftkv_core::message::Class;
use driftkv_proto::v1::Probed;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Identity;
use super::link::shake_hands;
use super::relocation::check_move;

/// How long a port may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// Probes all addresses at the same time. The results are in their order.
pub async fn all(identity: &Arc<Identity>, addresses: Vec<String>) -> Vec<Probed> {
    let mut tasks = JoinSet::new();
    for (index, address) in addresses.into_iter().enumerate() {
        let identity = Arc::clone(identity);
        tasks.spawn(async move { (index, one(identity, address).await) });
    }
    let mut results = tasks.join_all().await;
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, probed)| probed).collect()
}

async fn one(identity: Arc<Identity>, address: String) -> Probed {
    let handshake = timeout(ANSWER_MAX, shake_hands(&identity, Incarnation(0), &address, Class::Background)).await;
    let incarnation = match handshake {
        Ok(Ok((.., theirs))) => theirs.incarnation,
        Ok(Err(why)) if why.contains("speaks no TLS") => {
            let failure = "the node there is open; it needs --security-dir with this cluster's folder".to_owned();
            return Probed { incarnation: 0, failure };
        }
        Ok(Err(why)) => return Probed { incarnation: 0, failure: format!("no peer port answers ({why})") },
        Err(_) => return Probed { incarnation: 0, failure: format!("no answer in {} s", ANSWER_MAX.as_secs()) },
    };
    let failure = match check_move(identity, Incarnation(incarnation), address).await {
        Ok(()) => "",
        Err(_) => "a copy answers there, and its original still runs",
    };
    Probed { incarnation, failure: failure.to_owned() }
}
