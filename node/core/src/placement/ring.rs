//! A layout prepared for requests, so that every question is an array lookup.
//! Follows Dynamo (SOSP 2007) 4.3: the preference list is N primaries, and then the fallbacks that
//! one meets by walking on around the ring.
//!
//! Invariants: the primaries and fallbacks of a partition are disjoint, and name each node once.
//! Equal layouts give equal rings.
//! Not here: who is reachable (`peers`), where a request goes (`coordinator`), choosing owners
//! (`layout`).

use std::collections::BTreeMap;

use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::placement::layout::{Duty, Layout, Slot};

/// The most fallbacks of one partition. The limit keeps the tables of a large cluster small.
pub const FALLBACKS_MAX: usize = 64;

/// The preference lists of all partitions under one layout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ring {
    partitions: u32,
    rows: Vec<Row>,
    owned: BTreeMap<Incarnation, Vec<PartitionId>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Default)]
struct Row {
    primaries: Vec<Incarnation>,
    /// The slots that move.
    moving: Vec<Slot>,
    fallbacks: Vec<Incarnation>,
}

impl Row {
    fn names(&self, node: Incarnation) -> bool {
        self.primaries.contains(&node) || self.moving.iter().any(|slot| slot.names(node))
    }
}

impl Ring {
    /// Computes all preference lists. This takes time in proportion to partitions times members.
    pub fn new(layout: &Layout) -> Ring {
        let mut rows: Vec<Row> = Vec::with_capacity(layout.partitions as usize);
        let mut owned: BTreeMap<_, _> = layout.members.iter().map(|member| (member.incarnation, Vec::new())).collect();
        for (partition, slots) in layout.rows() {
            let reader = |slot: &Slot| slot.other().filter(|_| planted(Bug::JoinerAnswersReads)).or(slot.reader());
            let primaries: Vec<Incarnation> = slots.iter().filter_map(reader).collect();
            for owner in &primaries {
                owned.entry(*owner).or_default().push(partition);
            }
            let moving = slots.iter().copied().filter(|slot| slot.is_moving()).collect();
            rows.push(Row { primaries, moving, fallbacks: Vec::new() });
        }
        walk(&mut rows, layout);
        Ring { partitions: layout.partitions, rows, owned }
    }

    /// Q, the number of partitions.
    pub fn partitions(&self) -> u32 {
        self.partitions
    }

    /// The partition that holds `key`.
    pub fn partition_of(&self, key: &Key) -> PartitionId {
        key.partition(self.partitions)
    }

    /// The owners that answer reads, the first primary first. They are N, unless a lost one is being replaced.
    pub fn primaries(&self, partition: PartitionId) -> &[Incarnation] {
        self.rows.get(partition.0 as usize).map_or(&[], |row| &row.primaries)
    }

    /// The nodes that can stand in for an owner, nearest first. These are the members that the row
    /// does not name and that are not leaving, but at most [`FALLBACKS_MAX`].
    pub fn fallbacks(&self, partition: PartitionId) -> &[Incarnation] {
        self.rows.get(partition.0 as usize).map_or(&[], |row| &row.fallbacks)
    }

    /// Whether `node` is one of the N owners.
    pub fn is_primary(&self, partition: PartitionId, node: Incarnation) -> bool {
        self.primaries(partition).contains(&node)
    }

    /// The slots of a partition that are on their way to another node.
    pub fn moving(&self, partition: PartitionId) -> &[Slot] {
        self.rows.get(partition.0 as usize).map_or(&[], |row| &row.moving)
    }

    /// The nodes that get the writes of a partition: its primaries, and those that join or leave it.
    pub fn named(&self, partition: PartitionId) -> impl Iterator<Item = Incarnation> {
        let others = self.moving(partition).iter().filter_map(|slot| slot.other());
        self.primaries(partition).iter().copied().chain(others)
    }

    /// Whether `node` gets the writes of a partition.
    pub fn is_named(&self, partition: PartitionId, node: Incarnation) -> bool {
        self.rows.get(partition.0 as usize).is_some_and(|row| row.names(node))
    }

    /// The nodes that must get a hint for `target`: those of its slot, or all if it is in none any more.
    pub fn heirs(&self, partition: PartitionId, target: Incarnation) -> Vec<Incarnation> {
        match self.moving(partition).iter().find(|slot| slot.names(target)) {
            Some(slot) => slot.nodes().collect(),
            None if self.is_primary(partition, target) => vec![target],
            None => self.named(partition).collect(),
        }
    }

    /// Whether `node` is a member.
    pub fn has_member(&self, node: Incarnation) -> bool {
        self.owned.contains_key(&node)
    }

    /// The partitions that `node` owns, ascending.
    pub fn owned_by(&self, node: Incarnation) -> &[PartitionId] {
        self.owned.get(&node).map_or(&[], Vec::as_slice)
    }
}

/// Fills in the fallbacks. `next` has all members, kept in the order in which a walk from here meets
/// them.
///
/// The loop goes backwards around the ring. That way the order changes only in one respect: the
/// owners of each partition move to the front. The first turn puts the members in order, and those
/// without tokens stay behind the others. The second turn uses the order.
fn walk(rows: &mut [Row], layout: &Layout) {
    let mut next: Vec<Incarnation> = layout.members.iter().map(|member| member.incarnation).collect();
    for turn in 0..2 {
        for row in rows.iter_mut().rev() {
            if turn == 1 {
                let others = next.iter().filter(|m| !row.names(**m) && layout.duty(**m) != Duty::Leave);
                row.fallbacks = others.take(FALLBACKS_MAX).copied().collect();
            }
            next.retain(|m| !row.primaries.contains(m));
            next.splice(0..0, row.primaries.iter().copied());
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]

    use std::collections::BTreeSet;

    use super::Ring;
    use crate::base::id::{ClusterId, Incarnation, Key, PartitionId};
    use crate::placement::layout::{Layout, Member};

    fn layout(members: u64, capacity_of_last: u32) -> Layout {
        let member = |i: u64| Member {
            incarnation: Incarnation(i),
            name: format!("demo-{i}"),
            zone: format!("z{}", i % 3),
            capacity: if i == members { capacity_of_last } else { 1000 },
            client_address: format!("c{i}"),
            peer_address: format!("p{i}"),
            admin_address: format!("a{i}"),
        };
        Layout::first(ClusterId(1), 64, 3, (1..=members).map(member).collect()).unwrap()
    }

    /// The definition of the fallbacks: the owners of the following partitions in order, each once,
    /// and then the members that own nothing.
    fn walked(layout: &Layout, partition: u32) -> Vec<Incarnation> {
        let own: Vec<Incarnation> = layout.owners_of(PartitionId(partition)).map(|m| m.incarnation).collect();
        let following = (1..=layout.partitions).map(|step| PartitionId((partition + step) % layout.partitions));
        let met = following.flat_map(|p| layout.owners_of(p)).chain(&layout.members).map(|m| m.incarnation);
        let mut seen: BTreeSet<Incarnation> = own.into_iter().collect();
        met.filter(|m| seen.insert(*m)).collect()
    }

    #[test]
    fn fallbacks_are_met_by_walking_on_around_the_ring() {
        for layout in [layout(3, 1000), layout(7, 1000), layout(12, 300)] {
            let ring = Ring::new(&layout);
            for partition in 0..64 {
                assert_eq!(ring.fallbacks(PartitionId(partition)), walked(&layout, partition));
            }
        }
    }

    #[test]
    fn fallbacks_differ_between_partitions() {
        let ring = Ring::new(&layout(12, 1000));
        let firsts: BTreeSet<_> = (0..64).map(|p| ring.fallbacks(PartitionId(p))[0]).collect();
        assert!(firsts.len() > 8, "{firsts:?}");
    }

    #[test]
    fn a_member_without_tokens_is_still_the_last_fallback() {
        let layout = layout(6, 1);
        let ring = Ring::new(&layout);
        assert!(ring.owned_by(Incarnation(6)).is_empty());
        assert!((0..64).all(|p| ring.fallbacks(PartitionId(p)).last() == Some(&Incarnation(6))));
    }

    #[test]
    fn ownership_reads_the_same_from_both_sides() {
        let ring = Ring::new(&layout(5, 1000));
        for (node, partition) in (1..=5).flat_map(|m| (0..64).map(move |p| (Incarnation(m), PartitionId(p)))) {
            assert_eq!(ring.is_primary(partition, node), ring.owned_by(node).contains(&partition));
        }
    }

    #[test]
    fn a_key_finds_its_partition_and_a_wrong_partition_nobody() {
        let ring = Ring::new(&layout(5, 1000));
        let key = Key::new("bucket", "key");
        assert_eq!(ring.partition_of(&key), key.partition(64));
        assert!(ring.primaries(PartitionId(64)).is_empty());
        assert!(ring.fallbacks(PartitionId(u32::MAX)).is_empty());
    }
}
