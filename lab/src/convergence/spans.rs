//! Finds out when each partition converged, from one poll to the next.

use std::collections::BTreeMap;

use super::{Convergence, PartitionDigest, Poll};

/// What the polls show about one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Span {
    /// It agreed at some moment between these two times, and every later poll that saw all of it
    /// confirmed that. Times are in nanoseconds after the start of the run.
    Converged {
        /// The last poll that saw a difference, or the heal.
        after_ns: u64,
        /// The first poll after that which saw agreement.
        by_ns: u64,
    },
    /// The last poll that could tell saw a difference.
    Differs,
    /// No poll had a finished digest of every owner.
    Unknown,
}

/// What one poll shows about one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Observation {
    Agrees,
    Differs,
    Unknown,
}

/// What the polls after the heal show about each partition.
pub fn spans(convergence: &Convergence) -> BTreeMap<u32, Span> {
    let mut spans: BTreeMap<u32, Span> =
        (0..convergence.partitions).map(|partition| (partition, Span::Unknown)).collect();
    let mut differed: BTreeMap<u32, u64> = BTreeMap::new();
    for poll in convergence.after_heal() {
        for (partition, observation) in observations(poll, convergence.replicas) {
            let span = spans.entry(partition).or_insert(Span::Unknown);
            match (observation, *span) {
                (Observation::Differs, _) => {
                    differed.insert(partition, poll.at_ns);
                    *span = Span::Differs;
                }
                (Observation::Agrees, Span::Differs | Span::Unknown) => {
                    let after_ns = differed.get(&partition).copied().unwrap_or(convergence.heal_ns);
                    *span = Span::Converged { after_ns, by_ns: poll.at_ns };
                }
                (Observation::Agrees, Span::Converged { .. }) | (Observation::Unknown, _) => {}
            }
        }
    }
    spans
}

/// Whether `poll` saw at least one partition, and all owners agree on each that it saw.
pub(crate) fn agrees(poll: &Poll, replicas: usize) -> bool {
    let observations = observations(poll, replicas);
    !observations.is_empty() && observations.values().all(|observation| *observation == Observation::Agrees)
}

/// What `poll` shows about each partition that some node reported.
pub(super) fn observations(poll: &Poll, replicas: usize) -> BTreeMap<u32, Observation> {
    let mut reported: BTreeMap<u32, Vec<PartitionDigest>> = BTreeMap::new();
    for digest in poll.per_replica_digest.iter().flat_map(|(_, digests)| digests) {
        reported.entry(digest.partition).or_default().push(*digest);
    }
    reported.into_iter().map(|(partition, digests)| (partition, observation(&digests, replicas))).collect()
}

fn observation(digests: &[PartitionDigest], replicas: usize) -> Observation {
    let built: Vec<&PartitionDigest> = digests.iter().filter(|digest| digest.is_built).collect();
    let is_alike = built.windows(2).all(|pair| match pair {
        [one, other] => (one.root, one.keys) == (other.root, other.keys),
        _ => true,
    });
    match is_alike {
        // Two different digests are enough, even if others are missing.
        false => Observation::Differs,
        true if built.len() >= replicas && built.len() == digests.len() => Observation::Agrees,
        true => Observation::Unknown,
    }
}
