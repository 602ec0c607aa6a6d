//! Where a key lives under a layout.
//! Position and partition follow Dynamo (SOSP 2007) 4.2 with strategy 3 of 6.2: the top bits of an
//! MD5. The owners come from the nodes' layout. The fallbacks are the owners that one meets by
//! walking on around the ring, as the nodes do.
//! Not here: which nodes are reachable (`view`).

use driftkv_client::Destination;
use driftkv_proto::v1::{Layout, Member};

/// Longest list of fallbacks, as in the nodes.
const FALLBACKS_MAX: usize = 64;

/// Where a key lives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// Position on the ring: the MD5 of bucket and key, each preceded by its length.
    pub position: u128,
    /// The partition that holds the key.
    pub partition: u32,
    /// The owners, first primary first.
    pub primaries: Vec<Member>,
    /// The nodes that stand in, nearest first.
    pub fallbacks: Vec<Member>,
}

/// The position of a key on the ring.
pub fn position(bucket: &str, key: &[u8]) -> u128 {
    Destination::of_value(bucket, key).position()
}

/// The position of the map of a key. It lies in the bucket with the byte 0xFF in front.
pub fn map_position(bucket: &str, key: &[u8]) -> u128 {
    Destination::of_map(bucket, key).position()
}

/// Where `key` lives under `layout`.
pub fn place(layout: &Layout, bucket: &str, key: impl AsRef<[u8]>) -> Place {
    place_at(layout, position(bucket, key.as_ref()))
}

/// Where the record at `position` lives under `layout`.
pub fn place_at(layout: &Layout, position: u128) -> Place {
    let bits = layout.partitions.max(1).ilog2();
    let partition = if bits == 0 { 0 } else { (position >> (128 - bits)) as u32 };
    let primaries = owners(layout, partition).to_vec();
    Place {
        position,
        partition,
        fallbacks: fallbacks(layout, partition, &primaries),
        primaries: primaries.into_iter().filter_map(|index| member(layout, index)).cloned().collect(),
    }
}

/// Indices of the owners of `partition`; empty if there is no such partition.
pub fn owners(layout: &Layout, partition: u32) -> &[u32] {
    let count = layout.replication_factor as usize;
    let start = partition as usize * count;
    layout.owners.get(start..start + count).unwrap_or_default()
}

fn member(layout: &Layout, index: u32) -> Option<&Member> {
    layout.members.get(index as usize)
}

fn fallbacks(layout: &Layout, partition: u32, primaries: &[u32]) -> Vec<Member> {
    let count = layout.partitions.max(1);
    let walk = (1..=count).flat_map(|step| owners(layout, (partition + step) % count)).copied();
    let movers = layout.moves.iter().filter(|slot| slot.partition == partition).flat_map(|slot| [slot.from, slot.to]);
    let busy: Vec<u64> = movers.chain(layout.leaving.iter().copied()).collect();
    let is_free = |index| member(layout, index).is_some_and(|member| !busy.contains(&member.incarnation));
    let mut met: Vec<u32> = Vec::new();
    for index in walk.chain(0..layout.members.len() as u32) {
        if met.len() == FALLBACKS_MAX.min(layout.members.len()) {
            break;
        }
        if !primaries.contains(&index) && !met.contains(&index) && is_free(index) {
            met.push(index);
        }
    }
    met.into_iter().filter_map(|index| member(layout, index)).cloned().collect()
}

/// How many tokens (copies of partitions) a member has, and of how many partitions it is the first
/// primary.
pub fn tokens(layout: &Layout, index: u32) -> (u64, u64) {
    let all = layout.owners.iter().filter(|owner| **owner == index).count();
    let first = (0..layout.partitions).filter(|partition| owners(layout, *partition).first() == Some(&index)).count();
    (all as u64, first as u64)
}

#[cfg(test)]
mod tests {
    use super::{Layout, Member, place};

    /// Four nodes in a row: partition p belongs to nodes p and p + 1.
    fn layout() -> Layout {
        let member = |i: u32| Member { incarnation: i.into(), name: format!("n{i}"), ..Member::default() };
        let owners = (0..8).flat_map(|p| [p % 4, (p + 1) % 4]).collect();
        let members = (0..4).map(member).collect();
        Layout { version: 1, partitions: 8, replication_factor: 2, members, owners, ..Layout::default() }
    }

    #[test]
    fn a_key_lies_where_its_md5_says() {
        // printf '\0\0\0\7default\0\0\0\1k' | md5sum
        let place = place(&layout(), "default", "k");
        assert_eq!(format!("{:032x}", place.position), "a5673a3dde530ad80ff09e48a01ecebd");
        assert_eq!(u128::from(place.partition), place.position >> 125);
    }

    #[test]
    fn fallbacks_are_met_by_walking_on_from_the_owners() {
        let place = place(&layout(), "default", "k");
        let p = place.partition;
        let names = |members: &[Member]| members.iter().map(|m| m.name.clone()).collect::<Vec<_>>();
        assert_eq!(names(&place.primaries), [format!("n{}", p % 4), format!("n{}", (p + 1) % 4)]);
        assert_eq!(names(&place.fallbacks), [format!("n{}", (p + 2) % 4), format!("n{}", (p + 3) % 4)]);
    }
}
