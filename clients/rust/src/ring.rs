//! Which nodes a request should go to, by the ring that `GetRing` returns.
//! Position and partition follow Dynamo (SOSP 2007) 4.2, and the routing in the client follows 6.4.
//!
//! Invariant: this is pure, and a damaged ring yields no node instead of a panic.
//! Not here: fetching the ring, and knowing which nodes answer (`nodes`).

use md5::{Digest, Md5};

use crate::BUCKET_DEFAULT;
use crate::v1::RingReply;

/// What decides where a request should go.
#[derive(Clone, Copy, Debug)]
pub struct Destination {
    position: u128,
    is_eventual_read: bool,
}

impl Destination {
    /// A request for the value of a key.
    pub fn of_value(bucket: &str, key: &[u8]) -> Self {
        Self::of(&[], bucket, key)
    }

    /// A request for the map of a key. It lies in the bucket with the byte 0xFF in front.
    pub fn of_map(bucket: &str, key: &[u8]) -> Self {
        Self::of(&[0xFF], bucket, key)
    }

    /// A request for a key of the Redis API. It lies in the bucket with the byte 0xFE in front.
    pub fn of_redis(bucket: &str, key: &[u8]) -> Self {
        Self::of(&[0xFE], bucket, key)
    }

    fn of(mark: &[u8], bucket: &str, key: &[u8]) -> Self {
        let bucket = if bucket.is_empty() { BUCKET_DEFAULT } else { bucket };
        let md5 = Md5::new()
            .chain_update(((mark.len() + bucket.len()) as u32).to_be_bytes())
            .chain_update(mark)
            .chain_update(bucket)
            .chain_update((key.len() as u32).to_be_bytes())
            .chain_update(key);
        Self { position: u128::from_be_bytes(md5.finalize().into()), is_eventual_read: false }
    }

    /// Where the key lies on the ring.
    pub fn position(&self) -> u128 {
        self.position
    }

    /// The same request, with whether it is an eventual read. Under a leader, any node answers those.
    pub fn as_eventual_read(self, is_eventual_read: bool) -> Self {
        Self { is_eventual_read, ..self }
    }

    /// The nodes that serve the request without forwarding it, as indices into `ring.nodes`. The best is first.
    pub fn nodes(&self, ring: &RingReply, zone: Option<&str>) -> Vec<usize> {
        let is_near = |index: &usize| ring.nodes.get(*index).is_some_and(|node| Some(node.zone.as_str()) == zone);
        if ring.leader.is_empty() {
            let mut owners: Vec<usize> = self.owners(ring).collect();
            owners.sort_by_key(|index| !is_near(index));
            return owners;
        }
        let leader = ring.nodes.iter().position(|node| node.name == ring.leader);
        // The leader is never behind, so no follower of its zone is better.
        let wants_follower = self.is_eventual_read && !leader.as_ref().is_some_and(is_near);
        self.owners(ring).filter(|index| wants_follower && is_near(index)).chain(leader).collect()
    }

    fn owners(&self, ring: &RingReply) -> impl Iterator<Item = usize> {
        let partition = self.position.checked_shr(128 - ring.partitions.max(1).ilog2()).unwrap_or(0) as usize;
        let count = ring.replication_factor as usize;
        let owners = ring.owners.chunks(count.max(1)).nth(partition).unwrap_or_default();
        owners.iter().map(|index| *index as usize).filter(|index| *index < ring.nodes.len())
    }
}

#[cfg(test)]
mod tests {
    use super::{Destination, RingReply};
    use crate::v1::RingNode;

    /// Four nodes in two zones. Partition p belongs to nodes p, p + 1 and p + 2.
    fn ring(leader: &str) -> RingReply {
        let node = |i: u32| RingNode { name: format!("n{i}"), zone: format!("z{}", i % 2), address: String::new() };
        let (nodes, owners) =
            ((0..4).map(node).collect(), (0..8).flat_map(|p| [p, p + 1, p + 2]).map(|i| i % 4).collect());
        RingReply {
            partitions: 8,
            replication_factor: 3,
            nodes,
            owners,
            leader: leader.to_owned(),
            ..RingReply::default()
        }
    }

    #[test]
    fn a_key_goes_to_its_owners_and_to_those_of_the_own_zone_first() {
        // printf '\0\0\0\7default\0\0\0\1k' | md5sum
        let key = Destination::of_value("", b"k");
        assert_eq!(key.position, 0xa567_3a3d_de53_0ad8_0ff0_9e48_a01e_cebd);
        assert_eq!(key.nodes(&ring(""), None), [1, 2, 3]);
        assert_eq!(key.nodes(&ring(""), Some("z0")), [2, 1, 3]);
    }

    #[test]
    fn under_a_leader_only_eventual_reads_stay_in_the_zone() {
        let (write, ring) = (Destination::of_value("", b"k"), ring("n3"));
        let read = write.as_eventual_read(true);
        assert_eq!(write.nodes(&ring, Some("z0")), [3]);
        assert_eq!(read.nodes(&ring, Some("z0")), [2, 3]);
        assert_eq!(read.nodes(&ring, Some("z1")), [3]);
        assert_eq!(read.nodes(&ring, None), [3]);
    }

    #[test]
    fn a_damaged_ring_names_no_node() {
        let damaged = [RingReply::default(), RingReply { owners: vec![9; 24], ..ring("") }, ring("nobody")];
        for ring in damaged {
            assert!(Destination::of_map("b", b"k").nodes(&ring, None).is_empty(), "{ring:?}");
        }
    }
}
