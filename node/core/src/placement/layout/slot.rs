//! One of the N places for a copy of a partition, and the steps by which it passes from node C to node D.
//! See `docs/design.md`, Moving partitions.
//!
//! ```text
//!          begin                 swap (D has copied)                 end
//! Held(C) -------> Joining(C, D) -------------------> Leaving(D, C) -----> Held(D)
//!    |  C is lost                D has copied from all other readers
//!    `-----------> Filling(D) ---------------------------------------> Held(D)
//! ```
//!
//! Invariant: a write counts for a slot only if the readers before and after its next step both have it.

use crate::base::id::Incarnation;

/// A node that is to get a copy of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Joiner {
    /// The node.
    pub node: Incarnation,
    /// The version from which on the row names it. What it stored of the partition before is left over.
    /// 0: it has been a reader, and the row has named it ever since.
    pub named_since: u64,
}

/// Who has one copy of a partition. Only the *reader* answers reads and coordinates puts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slot {
    /// Nothing moves.
    Held(Incarnation),
    /// The joiner copies from the reader. A write counts if both have it.
    Joining(Incarnation, Joiner),
    /// The first node reads now. The second one did before, and still does for nodes that have not heard of
    /// this. A write counts if both have it.
    Leaving(Incarnation, Incarnation),
    /// The reader was lost. The joiner copies from all other readers, and counts like a fallback until then.
    Filling(Joiner),
}

impl Slot {
    /// The node that answers reads.
    pub fn reader(self) -> Option<Incarnation> {
        match self {
            Slot::Held(reader) | Slot::Joining(reader, _) | Slot::Leaving(reader, _) => Some(reader),
            Slot::Filling(_) => None,
        }
    }

    /// The node that gets writes, but answers no reads.
    pub fn other(self) -> Option<Incarnation> {
        match self {
            Slot::Held(_) => None,
            Slot::Joining(_, joiner) | Slot::Filling(joiner) => Some(joiner.node),
            Slot::Leaving(_, leaver) => Some(leaver),
        }
    }

    /// The node that has to copy.
    pub fn joiner(self) -> Option<Joiner> {
        match self {
            Slot::Joining(_, joiner) | Slot::Filling(joiner) => Some(joiner),
            Slot::Held(_) | Slot::Leaving(..) => None,
        }
    }

    /// The reader, or the next one if it was lost.
    pub fn owner(self) -> Incarnation {
        match self {
            Slot::Held(reader) | Slot::Joining(reader, _) | Slot::Leaving(reader, _) => reader,
            Slot::Filling(joiner) => joiner.node,
        }
    }

    /// The one or two nodes of this slot.
    pub fn nodes(self) -> impl Iterator<Item = Incarnation> {
        self.reader().into_iter().chain(self.other())
    }

    /// Whether `node` is in this slot.
    pub fn names(self, node: Incarnation) -> bool {
        self.nodes().any(|named| named == node)
    }

    /// Whether the slot is on its way to another node.
    pub fn is_moving(self) -> bool {
        !matches!(self, Slot::Held(_))
    }

    /// The slot without a node that was lost; `None` if nobody is left in it.
    pub(super) fn without(self, lost: Incarnation) -> Option<Slot> {
        match self {
            _ if !self.names(lost) => Some(self),
            Slot::Held(_) | Slot::Filling(_) => None,
            Slot::Joining(reader, _) | Slot::Leaving(reader, _) if reader != lost => Some(Slot::Held(reader)),
            Slot::Joining(_, joiner) => Some(Slot::Filling(joiner)),
            Slot::Leaving(_, node) => Some(Slot::Filling(Joiner { node, named_since: 0 })),
        }
    }
}
