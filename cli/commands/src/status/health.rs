//! The lines of `driftkv status` about nodes that answer, but cannot work.

use driftkv_proto::v1::{Health, PeerStatus, StatusReply};

/// One line for each node that lacks its peers, and for each full one that has a peer to turn to.
pub fn lines(known: &[&StatusReply]) -> Vec<String> {
    let line = |status: &&StatusReply| {
        let name = &status.name;
        let works = |peer: &&PeerStatus| peer.is_reachable && !peer.health().is_sick();
        let has_help = status.peers.iter().filter(works).count() * 2 > status.peers.len() + 1;
        match status.health() {
            Health::CutOff => Some(format!(
                "{name} is cut off: it reaches too few nodes for a quorum; check that they run, and the network between their peer ports"
            )),
            Health::InMinority => Some(format!("{name} reaches no majority of the nodes")),
            Health::DiskFull | Health::IndexFull if has_help => {
                Some(format!("the other nodes store what {name} has no room for, so its clients notice nothing"))
            }
            _ => None,
        }
    };
    known.iter().filter_map(line).collect()
}
