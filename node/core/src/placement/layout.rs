//! The layout: which nodes own which partition, as one versioned, canonical value. Fixed partitions
//! with equal shares follow Dynamo (SOSP 2007) 6.2, strategy 3. Zones and few moves follow Garage's
//! layout. See `docs/design.md`, Ring and layouts.
//!
//! Invariants: members are sorted by incarnation. Each partition has N slots, which name no node twice.
//! Equal layouts have equal bytes.
//! Not here: how owners are chosen (`layout/assign.rs`), lookup for requests (`ring`), and how the
//! nodes agree on a version (`chain`).

mod assign;
mod caches;
mod edit;
mod regions;
mod restore;
mod slot;
mod step;
mod wire;

pub use caches::{Cache, CacheOrder, Target};
pub use edit::{Edit, Order};
pub use regions::{GreetedBucket, Greeting, Identity, Region, Regions, Sharing, Stage, SyncReasons};
pub use restore::Restored;
pub use slot::{Joiner, Slot};
pub use step::Progress;

use std::collections::{BTreeMap, BTreeSet};

use crate::base::config::{Mode, PARTITIONS_MAX, REPLICAS_MAX, REPLICATION_FACTOR_MAX};
use crate::base::id::{ClusterId, Incarnation, PartitionId, RegionId};

/// The longest name, zone or address of a member.
pub const MEMBER_TEXT_BYTES_MAX: usize = 255;

/// How many bytes a second a node copies when partitions move, unless an operator has set another limit.
pub const MOVE_RATE_DEFAULT: u64 = 32 << 20;
/// The lowest such limit.
pub const MOVE_RATE_MIN: u64 = 1 << 10;
/// How many former members a layout remembers.
const FORMER_MAX: usize = 1_024;

/// What a member is meant to do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Duty {
    /// It takes its share of the partitions.
    #[default]
    Own,
    /// It gives all partitions away, and stays a member.
    Drain,
    /// It gives all partitions and hints away, and is then removed.
    Leave,
}

/// A data directory that was a member, and can never be one again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Former {
    /// Its identity.
    pub incarnation: Incarnation,
    /// The first version without it.
    pub version: u64,
    /// Whether it went without handing over its data.
    pub is_lost: bool,
}

/// One node as the layout knows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Member {
    /// The identity of its data directory.
    pub incarnation: Incarnation,
    /// The name, which is unique in the layout.
    pub name: String,
    /// The zone, whose nodes may all fail together; may be empty.
    pub zone: String,
    /// Its share of partitions relative to other members; at least 1.
    pub capacity: u32,
    /// `host:port` for clients.
    pub client_address: String,
    /// `host:port` for peers.
    pub peer_address: String,
    /// `host:port` for operators.
    pub admin_address: String,
}

/// Why no layout can be made. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LayoutError {
    /// There are fewer members than replicas of a key. Whoever proposed them should add some.
    #[error("{needed} members are needed for a replication factor of {needed}, got {got}")]
    TooFewMembers {
        /// N, the number of owners of each partition.
        needed: u32,
        /// How many members were given.
        got: usize,
    },
    /// There are more members than a layout can have.
    #[error("{got} members, the most is {max}")]
    TooManyMembers {
        /// How many members were given.
        got: usize,
        /// The limit.
        max: u32,
    },
    /// The number of partitions is not a power of two from 1 to `max`.
    #[error("{partitions} partitions; allowed is a power of two from 1 to {max}")]
    BadPartitions {
        /// Q as given.
        partitions: u32,
        /// The limit.
        max: u32,
    },
    /// The replication factor is not from 1 to `max`.
    #[error("replication factor {replication_factor}; allowed is 1 to {max}")]
    BadReplicationFactor {
        /// N as given.
        replication_factor: u32,
        /// The limit.
        max: u32,
    },
    /// A name or address is empty or too long, or the capacity is 0.
    #[error(
        "member {incarnation} ({name:?}): bad {field}; names and addresses have 1 to 255 bytes, zones at most 255, and a capacity is at least 1"
    )]
    BadMember {
        /// The incarnation of the member.
        incarnation: Incarnation,
        /// The name of the member.
        name: String,
        /// The attribute.
        field: &'static str,
    },
    /// Two members share an attribute that must be unique.
    #[error("two members have the {field} {value}")]
    Duplicate {
        /// The attribute.
        field: &'static str,
        /// The value that they share.
        value: String,
    },
    /// A cluster with a leader has members that do not own every key.
    #[error("a cluster with a leader needs as many nodes as copies of each key: {needed} copies, {got} nodes")]
    NotAllOwners {
        /// The copies of each key.
        needed: u32,
        /// How many members were given.
        got: usize,
    },
    /// An edit gives one address to two ports.
    #[error("the address {0} would belong to two ports; each port of each node needs its own")]
    TwoPorts(String),
    /// An edit names a node that is no member.
    #[error("the layout has no member {0}")]
    NoMember(Incarnation),
    /// A newcomer has been a member before.
    #[error(
        "the data directory of {0} has left this cluster for good; that node needs a new one, which `layout add` and `layout replace` give it"
    )]
    WasMember(String),
    /// The change is not possible in this mode.
    #[error(
        "in a cluster with a leader every node has all data, so a lost node can be replaced, but none can be added, drained or removed"
    )]
    FixedByLeader,
    /// Nobody votes in this cluster.
    #[error("the members of a cluster with unsafe leadership cannot change")]
    FixedByUnsafeLeader,
    /// The lost copies need members that are giving their partitions away. It has their names.
    #[error(
        "too few members would be left to own the partitions; first keep more of them with `driftkv layout drain {0} --undo --no-wait`, or replace the lost node by a new one"
    )]
    HeirsLeave(String),
    /// The order about regions is not possible. The text says why, and what to do.
    #[error("{0}")]
    Regions(String),
    /// The same for an order about caches.
    #[error("{0}")]
    Caches(String),
    /// The limit for moves would stop them.
    #[error("a limit of {0} bytes a second is too low; the least is {MOVE_RATE_MIN}")]
    RateTooLow(u64),
    /// There is no version after this one.
    #[error("layout version {0} has no successor")]
    VersionsExhausted(u64),
    /// The search for an assignment failed, which is a bug of ours.
    #[error("no assignment found for partition {0}; this is a bug in driftkv")]
    Unsatisfiable(u32),
}

/// The node that takes all writes, in a cluster that has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The node.
    pub incarnation: Incarnation,
    /// The version that named it. A greater term wins.
    pub term: u64,
    /// When it took over, in milliseconds since 1970 by its own clock. It is only for people, and 0 in
    /// version 1.
    pub since_ms: u64,
    /// Whether nobody votes. Then the layout names only the first leader, and each node decides for itself
    /// who follows (`lead/unvoted`).
    pub is_unsafe: bool,
}

/// One version of the assignment of partitions to nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    /// The version. 1 is the bootstrap, and each change adds 1.
    pub version: u64,
    /// When the version was proposed, in milliseconds since 1970 by the clock of that node. It is
    /// only for people, and 0 in version 1.
    pub proposed_at_ms: u64,
    /// The cluster that the layout belongs to.
    pub cluster_id: ClusterId,
    /// Q, the number of partitions: a power of two.
    pub partitions: u32,
    /// N, the number of owners of each partition.
    pub replication_factor: u32,
    /// The leader. `None`: the cluster is leaderless, for life.
    pub leader: Option<Leader>,
    /// The members, sorted by incarnation.
    pub members: Vec<Member>,
    /// The last version that did more than take steps of moves. A change that was meant for it is still good.
    pub decided: u64,
    /// How many bytes a second each node may copy.
    pub move_rate: u64,
    /// The members that have left, the earliest first.
    pub former: Vec<Former>,
    /// The other regions, and what is shared with them.
    pub regions: Regions,
    /// The protocol level that all members had when the data first needed it; 0 while release 0.4.0 can read everything.
    pub level: u32,
    /// The last version that has renewed all rows without changing their owners.
    pub renewed: u64,
    /// The buckets that evict, or once did.
    pub caches: BTreeMap<String, Cache>,
    /// What other regions have last said of these buckets.
    partner_caches: BTreeMap<RegionId, BTreeMap<String, Cache>>,
    /// The duties other than [`Duty::Own`].
    duties: BTreeMap<Incarnation, Duty>,
    /// For each partition its *row* of N slots, the first primary first.
    slots: Vec<Slot>,
    /// For each partition, the N nodes that should own it. Empty once they do.
    goal: Vec<Incarnation>,
    /// For each partition, the version that last changed its owners.
    since: Vec<u64>,
}

impl Layout {
    /// Version 1. The same members in any order give the same bytes.
    ///
    /// The owners of a partition are in distinct zones if there are N zones. If not, the zones are
    /// used as evenly as possible. Within that, tokens and places in the preference list are shared
    /// by capacity.
    pub fn first(
        cluster_id: ClusterId,
        partitions: u32,
        replication_factor: u32,
        members: Vec<Member>,
    ) -> Result<Layout, LayoutError> {
        let members = check(partitions, replication_factor, members)?;
        let owners = assign::assign(partitions, replication_factor, &members, &[])?;
        let since = vec![1; partitions as usize];
        let slots = held(&members, &owners);
        let (version, proposed_at_ms, leader) = (1, 0, None);
        Ok(Layout {
            version,
            proposed_at_ms,
            cluster_id,
            partitions,
            replication_factor,
            leader,
            members,
            decided: version,
            move_rate: MOVE_RATE_DEFAULT,
            former: Vec::new(),
            regions: Regions::default(),
            level: 0,
            renewed: 0,
            caches: BTreeMap::new(),
            partner_caches: BTreeMap::new(),
            duties: BTreeMap::new(),
            slots,
            goal: Vec::new(),
            since,
        })
    }

    /// The members in the order of their names, where `n-2` comes before `n-10`.
    pub(crate) fn in_order(&self) -> Vec<Incarnation> {
        let mut members: Vec<&Member> = self.members.iter().collect();
        members.sort_by_key(|member| (member.name.len(), &member.name));
        members.into_iter().map(|member| member.incarnation).collect()
    }

    /// Version 1 in this mode. The first leader is the first member by name.
    /// Errors: there is a leader, and not every member owns every key. A leader could lose its quorum
    /// otherwise.
    pub fn in_mode(self, mode: Mode) -> Result<Layout, LayoutError> {
        if mode == Mode::Leaderless {
            return Ok(self);
        }
        let (needed, got) = (self.replication_factor, self.members.len());
        if got != needed as usize {
            return Err(LayoutError::NotAllOwners { needed, got });
        }
        let leader = self.in_order().first().map(|first| Leader {
            incarnation: *first,
            term: self.version,
            since_ms: 0,
            is_unsafe: mode == Mode::UnsafeLeader,
        });
        Ok(Layout { leader, ..self })
    }

    /// The mode of the cluster.
    pub fn mode(&self) -> Mode {
        match self.leader {
            None => Mode::Leaderless,
            Some(leader) if leader.is_unsafe => Mode::UnsafeLeader,
            Some(_) => Mode::Leader,
        }
    }

    /// The next version, in which `incarnation` leads. It was proposed at `at_ms`.
    pub(crate) fn led_by(&self, incarnation: Incarnation, at_ms: u64) -> Result<Layout, LayoutError> {
        let version = self.version.checked_add(1).ok_or(LayoutError::VersionsExhausted(self.version))?;
        let leader = Some(Leader { incarnation, term: version, since_ms: at_ms, is_unsafe: false });
        Ok(Layout { version, decided: version, proposed_at_ms: at_ms, leader, ..self.clone() })
    }

    /// The next version, with these regions. It was proposed at `at_ms`.
    pub(crate) fn with_regions(&self, regions: Regions, at_ms: u64) -> Result<Layout, LayoutError> {
        let version = self.version.checked_add(1).ok_or(LayoutError::VersionsExhausted(self.version))?;
        let mut next = Layout { version, decided: version, proposed_at_ms: at_ms, regions, ..self.clone() };
        next.inherit_targets(self);
        Ok(next)
    }

    /// An id for this region. A restore gives new incarnations, so no copy of the cluster gets the same one.
    fn new_region_id(&self) -> RegionId {
        RegionId((self.hash() as u64 >> 1).max(1))
    }

    /// The layout in which `members` have their shares, as if partitions could move at once. It moves few
    /// tokens: an owner that still fits stays, and keeps its place in the preference list if it can.
    pub fn next(&self, members: Vec<Member>) -> Result<Layout, LayoutError> {
        let version = self.version.checked_add(1).ok_or(LayoutError::VersionsExhausted(self.version))?;
        let members = check(self.partitions, self.replication_factor, members)?;
        let index = |slot: &Slot| members.binary_search_by_key(&slot.owner(), |m| m.incarnation).ok();
        let old: Vec<Option<usize>> = self.slots.iter().map(index).collect();
        let slots = held(&members, &assign::assign(self.partitions, self.replication_factor, &members, &old)?);
        let (duties, goal) = (BTreeMap::new(), Vec::new());
        let mut next = Layout { version, decided: version, members, slots, duties, goal, ..self.clone() };
        next.date_rows(self);
        Ok(next)
    }

    /// Gives this version to the rows that differ from those `before`.
    fn date_rows(&mut self, before: &Layout) {
        let since =
            |(partition, row)| if before.row(partition) == row { before.since(partition) } else { self.version };
        self.since = self.rows().map(since).collect();
    }

    /// The version that last changed the owners of a partition. Two nodes may talk about its keys only
    /// if they agree on this, whatever else their layouts say.
    pub fn since(&self, partition: PartitionId) -> u64 {
        self.since.get(partition.0 as usize).copied().unwrap_or_default()
    }

    /// The owners of a partition, the first primary first. There are none if the partition does not
    /// exist.
    pub fn owners_of(&self, partition: PartitionId) -> impl Iterator<Item = &Member> {
        self.row(partition).iter().filter_map(|slot| self.member(slot.owner()))
    }

    /// The slots of a partition; empty if the partition does not exist.
    pub fn row(&self, partition: PartitionId) -> &[Slot] {
        self.slots.chunks(self.factor()).nth(partition.0 as usize).unwrap_or_default()
    }

    /// All partitions with their slots.
    pub fn rows(&self) -> impl Iterator<Item = (PartitionId, &[Slot])> {
        (0..).map(PartitionId).zip(self.slots.chunks(self.factor()))
    }

    fn factor(&self) -> usize {
        self.replication_factor.max(1) as usize
    }

    /// What a member is meant to do.
    pub fn duty(&self, member: Incarnation) -> Duty {
        self.duties.get(&member).copied().unwrap_or_default()
    }

    /// What is known of a data directory that has left the cluster.
    pub fn former(&self, incarnation: Incarnation) -> Option<&Former> {
        self.former.iter().find(|former| former.incarnation == incarnation)
    }

    /// The last version that has declared a member lost; 0 if none has.
    pub(crate) fn lost_version(&self) -> u64 {
        self.former.iter().rfind(|former| former.is_lost).map_or(0, |former| former.version)
    }

    /// Takes a member out for good.
    fn dismiss(&mut self, incarnation: Incarnation, is_lost: bool) {
        self.members.retain(|member| member.incarnation != incarnation);
        self.duties.remove(&incarnation);
        self.former.push(Former { incarnation, version: self.version, is_lost });
        self.former.drain(..self.former.len().saturating_sub(FORMER_MAX));
        self.decided = self.version;
    }

    /// The member with this data directory.
    pub fn member(&self, incarnation: Incarnation) -> Option<&Member> {
        let index = self.members.binary_search_by_key(&incarnation, |m| m.incarnation).ok()?;
        self.members.get(index)
    }

    /// The member with this name.
    pub fn member_by_name(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|m| m.name == name)
    }

    /// The hash of the encoding. Two nodes with the same hash have the same layout.
    pub fn hash(&self) -> u128 {
        twox_hash::XxHash3_128::oneshot(&self.encode())
    }
}

/// The slots of these owners, which are indices into `members`.
fn held(members: &[Member], owners: &[u16]) -> Vec<Slot> {
    owners.iter().filter_map(|index| members.get(usize::from(*index))).map(|m| Slot::Held(m.incarnation)).collect()
}

/// Checks the parameters and returns the members sorted.
fn check(partitions: u32, replication_factor: u32, mut members: Vec<Member>) -> Result<Vec<Member>, LayoutError> {
    if !partitions.is_power_of_two() || partitions > PARTITIONS_MAX {
        return Err(LayoutError::BadPartitions { partitions, max: PARTITIONS_MAX });
    }
    if !(1..=REPLICATION_FACTOR_MAX).contains(&replication_factor) {
        return Err(LayoutError::BadReplicationFactor { replication_factor, max: REPLICATION_FACTOR_MAX });
    }
    if members.len() < replication_factor as usize {
        return Err(LayoutError::TooFewMembers { needed: replication_factor, got: members.len() });
    }
    if members.len() > REPLICAS_MAX as usize {
        return Err(LayoutError::TooManyMembers { got: members.len(), max: REPLICAS_MAX });
    }
    members.iter().try_for_each(check_member)?;
    check_distinct(&members)?;
    members.sort();
    Ok(members)
}

fn check_member(member: &Member) -> Result<(), LayoutError> {
    let bad = |field| LayoutError::BadMember { incarnation: member.incarnation, name: member.name.clone(), field };
    for (field, text) in [
        ("name", &member.name),
        ("client_address", &member.client_address),
        ("peer_address", &member.peer_address),
        ("admin_address", &member.admin_address),
    ] {
        if text.is_empty() || text.len() > MEMBER_TEXT_BYTES_MAX {
            return Err(bad(field));
        }
    }
    if member.zone.len() > MEMBER_TEXT_BYTES_MAX {
        return Err(bad("zone"));
    }
    if member.capacity == 0 { Err(bad("capacity")) } else { Ok(()) }
}

fn check_distinct(members: &[Member]) -> Result<(), LayoutError> {
    distinct("incarnation", members.iter().map(|m| m.incarnation.to_string()))?;
    distinct("name", members.iter().map(|m| m.name.clone()))?;
    distinct("client_address", members.iter().map(|m| m.client_address.clone()))?;
    distinct("peer_address", members.iter().map(|m| m.peer_address.clone()))?;
    distinct("admin_address", members.iter().map(|m| m.admin_address.clone()))
}

fn distinct(field: &'static str, values: impl Iterator<Item = String>) -> Result<(), LayoutError> {
    let mut seen = BTreeSet::new();
    for value in values {
        if let Some(value) = seen.replace(value) {
            return Err(LayoutError::Duplicate { field, value });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
