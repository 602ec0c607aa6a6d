//! The nodes of a watch. It goes where a get of its key would, so that the watches of one key share their reads.
//!
//! Not here: repeating the call (`Watcher`).

use std::sync::Arc;

use super::{Blame, Node, Nodes, RequestInfo};
use crate::v1::WatchReply;
use crate::v1::watch_reply::Read;
use crate::{KvError, WatchPool, WatchRouter};

/// The way of one watch through the nodes of a cluster.
#[derive(Debug)]
pub(crate) struct WatchRoute {
    pub(crate) nodes: Arc<Nodes>,
    /// The read that the watch repeats.
    pub(crate) info: RequestInfo,
}

impl WatchRoute {
    fn candidates(&self) -> Vec<Arc<Node>> {
        let mut candidates = Vec::new();
        self.nodes.append_nodes(self.info.destination, &mut candidates);
        candidates
    }
}

impl WatchRouter for WatchRoute {
    fn pools(&self) -> Vec<Arc<WatchPool>> {
        self.candidates().iter().map(|node| Arc::clone(&node.watches)).collect()
    }

    fn observe(&self, address: &str, outcome: Result<&WatchReply, &KvError>) {
        match outcome.ok().and_then(|reply| reply.read.as_ref()) {
            Some(Read::Get(reply)) => self.nodes.learn(reply.layout_version, reply.by.as_ref()),
            Some(Read::Map(reply)) => self.nodes.learn(reply.layout_version, reply.by.as_ref()),
            None => {}
        }
        let Some(node) = self.candidates().into_iter().find(|node| node.address == address) else { return };
        match outcome {
            Ok(_) => node.has_answered(),
            Err(error) => {
                // The wait hides how long the read took, so it counts as having used up the time of a first attempt.
                let time = self.info.timeout / 2;
                self.nodes.note_failure(&node, Blame::of(error, time, time, self.nodes.fair_time));
            }
        }
    }
}
