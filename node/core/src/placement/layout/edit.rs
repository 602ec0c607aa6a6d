//! What operators decide: who is a member, where it is, and what it should own. A decision sets the *goal*,
//! and partitions then move there in steps (`step`). Only the slots of a lost node change at once.
//!
//! Invariant: an order that is repeated changes nothing more.

use std::collections::BTreeMap;

use super::{CacheOrder, Duty, Joiner, Layout, LayoutError, MOVE_RATE_MIN, Member, Slot, check};
use crate::base::config::Mode;
use crate::base::id::{ClusterId, Incarnation};
use crate::base::planted::{Bug, planted};
use crate::base::regions::Declaration;

/// Everything that an operator changes in one version.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Order {
    /// Changes of members.
    pub edits: Vec<Edit>,
    /// New members. One that has the name of a lost member takes its slots.
    pub newcomers: Vec<Member>,
    /// Members whose data is gone.
    pub lost: Vec<Incarnation>,
    /// Whether to go on although acknowledged writes may be gone with them.
    pub accepts_loss: bool,
    /// How many bytes a second each node may copy.
    pub move_rate: Option<u64>,
    /// The clusters of other regions that are given up.
    pub regions_gone: Vec<ClusterId>,
    /// What the cluster declares about regions from now on.
    pub regions: Option<Declaration>,
    /// The buckets whose targets change.
    pub caches: BTreeMap<String, CacheOrder>,
}

impl From<Edit> for Order {
    fn from(edit: Edit) -> Order {
        Order { edits: vec![edit], ..Order::default() }
    }
}

/// What changes about one member. `None` keeps what the layout says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Edit {
    /// The member.
    pub incarnation: Incarnation,
    /// Its zone.
    pub zone: Option<String>,
    /// Its capacity.
    pub capacity: Option<u32>,
    /// Where clients reach it.
    pub client_address: Option<String>,
    /// Where peers reach it.
    pub peer_address: Option<String>,
    /// Where operators reach it.
    pub admin_address: Option<String>,
    /// Whether it owns partitions, or gives them away.
    pub duty: Option<Duty>,
}

impl Layout {
    /// The next version, with this order, proposed at `at_ms`.
    /// Errors: it breaks a rule for members, leaves too few owners, or names an address that belongs to
    /// another port. Addresses are only compared after all edits, so two members can swap theirs.
    pub fn edited(&self, order: &Order, at_ms: u64) -> Result<Layout, LayoutError> {
        let version = self.version.checked_add(1).ok_or(LayoutError::VersionsExhausted(self.version))?;
        let move_rate = order.move_rate.unwrap_or(self.move_rate);
        if move_rate < MOVE_RATE_MIN {
            return Err(LayoutError::RateTooLow(move_rate));
        }
        let mut next = Layout { version, decided: version, proposed_at_ms: at_ms, move_rate, ..self.clone() };
        let mut lost = Vec::new();
        for node in &order.lost {
            if next.former(*node).is_none() {
                lost.push(self.member(*node).ok_or(LayoutError::NoMember(*node))?);
                next.dismiss(*node, true);
            }
        }
        for newcomer in &order.newcomers {
            if next.former(newcomer.incarnation).is_some() {
                return Err(LayoutError::WasMember(newcomer.name.clone()));
            }
            if self.member(newcomer.incarnation).is_none() {
                next.members.push(newcomer.clone());
            }
        }
        order.edits.iter().try_for_each(|edit| next.edit(edit))?;
        next.edit_regions(order).map_err(LayoutError::Regions)?;
        next.edit_caches(&order.caches).map_err(LayoutError::Caches)?;
        next.inherit_targets(self);
        next.check_mode()?;
        next.members = check(self.partitions, self.replication_factor, next.members)?;
        next.check_ports(order)?;
        if !lost.is_empty() && next.takers().count() < next.factor() {
            let giving = next.duties.keys().filter_map(|node| next.member(*node)).map(|member| member.name.as_str());
            return Err(LayoutError::HeirsLeave(giving.collect::<Vec<_>>().join(",")));
        }
        if !lost.is_empty() || next.shares() != self.shares() {
            next.aim(&lost)?;
            next.date_rows(self);
        }
        Ok(next)
    }

    /// Whether both layouts say the same, but for their versions, their horizons and the steps that moves have taken.
    pub fn decides_like(&self, other: &Layout) -> bool {
        (&self.members, &self.duties, self.leader, self.move_rate, &self.regions)
            == (&other.members, &other.duties, other.leader, other.move_rate, &other.regions)
            && self.targets().eq(other.targets())
    }

    fn edit_regions(&mut self, order: &Order) -> Result<(), String> {
        order.regions_gone.iter().try_for_each(|cluster| self.regions.give_up(*cluster))?;
        let Some(declared) = &order.regions else { return Ok(()) };
        let id = self.new_region_id();
        self.regions.declare(declared, id)
    }

    fn edit(&mut self, edit: &Edit) -> Result<(), LayoutError> {
        if edit.duty == Some(Duty::Leave) && self.former(edit.incarnation).is_some() {
            return Ok(());
        }
        let member = self.members.iter_mut().find(|member| member.incarnation == edit.incarnation);
        let member = member.ok_or(LayoutError::NoMember(edit.incarnation))?;
        member.capacity = edit.capacity.unwrap_or(member.capacity);
        for (text, new) in [
            (&mut member.zone, &edit.zone),
            (&mut member.client_address, &edit.client_address),
            (&mut member.peer_address, &edit.peer_address),
            (&mut member.admin_address, &edit.admin_address),
        ] {
            new.iter().for_each(|new| text.clone_from(new));
        }
        self.duties.extend(edit.duty.map(|duty| (edit.incarnation, duty)));
        self.duties.retain(|_, duty| *duty != Duty::Own);
        Ok(())
    }

    fn check_mode(&self) -> Result<(), LayoutError> {
        let all_own_all = self.members.len() == self.factor() && self.duties.is_empty();
        match self.mode() {
            Mode::Leader if !all_own_all => Err(LayoutError::FixedByLeader),
            Mode::UnsafeLeader if !all_own_all || !self.former.is_empty() => Err(LayoutError::FixedByUnsafeLeader),
            _ => Ok(()),
        }
    }

    fn check_ports(&self, order: &Order) -> Result<(), LayoutError> {
        fn ports(member: &Member) -> [&String; 3] {
            [&member.client_address, &member.peer_address, &member.admin_address]
        }
        let edited =
            order.edits.iter().flat_map(|edit| [&edit.client_address, &edit.peer_address, &edit.admin_address]);
        for address in edited.flatten().chain(order.newcomers.iter().flat_map(ports)) {
            if self.members.iter().flat_map(ports).filter(|known| *known == address).count() > 1 {
                return Err(LayoutError::TwoPorts(address.clone()));
            }
        }
        Ok(())
    }

    /// The members that should own partitions.
    fn takers(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| self.duty(member.incarnation) == Duty::Own)
    }

    /// All that the goal depends on.
    fn shares(&self) -> Vec<(Incarnation, &str, u32)> {
        self.takers().map(|member| (member.incarnation, member.zone.as_str(), member.capacity)).collect()
    }

    /// Takes the lost members out of their slots, and sets the goal.
    fn aim(&mut self, lost: &[&Member]) -> Result<(), LayoutError> {
        let named_since = self.version;
        let heir = |lost: &&Member| (lost.incarnation, self.member_by_name(&lost.name).map(|heir| heir.incarnation));
        let heirs: BTreeMap<Incarnation, Option<Incarnation>> = lost.iter().map(heir).collect();
        for slot in &mut self.slots {
            for (lost, heir) in &heirs {
                // A slot without an heir keeps the lost name until the goal says who should take it.
                let filled = Slot::Filling(Joiner { node: heir.unwrap_or(*lost), named_since });
                *slot = slot.without(*lost).unwrap_or(filled);
            }
        }
        self.goal = self.next(self.takers().cloned().collect())?.slots.iter().map(|slot| slot.owner()).collect();
        let factor = self.factor();
        for (partition, (row, goal)) in (0..).zip(self.slots.chunks_mut(factor).zip(self.goal.chunks(factor))) {
            while let Some(at) = row.iter().position(|slot| heirs.contains_key(&slot.owner())) {
                let mut wanted = goal.iter().copied().chain(self.members.iter().map(|member| member.incarnation));
                let free = wanted.find(|node| !row.iter().any(|slot| slot.names(*node)));
                let heir = free.map(|node| Joiner { node, named_since }).or_else(|| end_a_move(row));
                let (heir, slot) = heir.zip(row.get_mut(at)).ok_or(LayoutError::Unsatisfiable(partition))?;
                *slot = Slot::Filling(heir);
            }
        }
        self.forget_reached_goal();
        Ok(())
    }
}

/// Frees the second node of a slot that moves. If a row with a lost slot names all members, it has such a slot,
/// because at least N members are left. The reader stays, and it has every write that the slot has counted.
fn end_a_move(row: &mut [Slot]) -> Option<Joiner> {
    row.iter_mut().filter(|_| !planted(Bug::MovesKeepTheirNodes)).find_map(|slot| {
        let (reader, other) = match *slot {
            Slot::Joining(reader, joiner) => (reader, joiner),
            Slot::Leaving(reader, node) => (reader, Joiner { node, named_since: 0 }),
            Slot::Held(_) | Slot::Filling(_) => return None,
        };
        *slot = Slot::Held(reader);
        Some(other)
    })
}
