//! The layout of a cluster that is restored from copies of its disks. It has the rows of the newest layout
//! among the copies, with a new incarnation in place of each old one.
//!
//! Invariant: the same nodes give the same layout, so a restore can be repeated at any of them.

use std::collections::BTreeSet;

use super::{Joiner, Layout, Leader, Member, Order, Slot, check};
use crate::base::id::{Incarnation, Mark};
use crate::base::planted::{Bug, planted};

/// By how much a restore raises the version, so that it stands out from those of the original.
const LEAP: u64 = 1_000;

/// One node of a restored cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The node as it is now.
    pub member: Member,
    /// The member whose disk it has a copy of. `None`: it is empty.
    pub from: Option<Incarnation>,
    /// The hold under which the copy was made; 0 if there was none.
    pub hold: u64,
    /// The version of the layout on the copy.
    pub layout_version: u64,
    /// The last round of reaping on the copy.
    pub mark: Mark,
    /// The last one in which it may have forgotten writers of a map.
    pub restore_floor: Mark,
}

impl Restored {
    fn fits(&self, other: &Restored) -> bool {
        let is_one_hold = self.hold != 0 && self.hold == other.hold;
        is_one_hold || (self.mark >= other.restore_floor && other.mark >= self.restore_floor)
    }

    /// This copy, and those that fit it and each other.
    fn of_same_age<'a>(&self, copies: &[&'a Restored]) -> Vec<&'a Restored> {
        let mut group = Vec::new();
        for copy in copies.iter().copied().filter(|copy| copy.fits(self)) {
            if group.iter().all(|other: &&Restored| copy.fits(other)) {
                group.push(copy);
            }
        }
        group
    }
}

impl Layout {
    /// The layout in which these nodes take the places of the members. A member without a copy is lost.
    /// Errors: a sentence for the operator.
    pub fn restored(&self, nodes: &[Restored], accepts_loss: bool) -> Result<Layout, String> {
        let heir = |old| nodes.iter().find(|node| node.from == Some(old));
        let missing: Vec<&Member> = self.members.iter().filter(|member| heir(member.incarnation).is_none()).collect();
        self.check_copies(nodes)?;
        if !accepts_loss {
            check_whole(nodes, &missing)?;
        }
        if self.leader.is_none() && !planted(Bug::OutdatedCopyRestored) {
            self.check_ages(nodes)?;
        }
        let new = |old| heir(old).map_or(old, |node| node.member.incarnation);
        let joiner = |joiner: Joiner| Joiner { node: new(joiner.node), ..joiner };
        let slot = |slot: &Slot| match *slot {
            Slot::Held(reader) => Slot::Held(new(reader)),
            Slot::Joining(reader, other) => Slot::Joining(new(reader), joiner(other)),
            Slot::Leaving(reader, leaver) => Slot::Leaving(new(reader), new(leaver)),
            Slot::Filling(other) => Slot::Filling(joiner(other)),
        };
        let member = |old: &Member| heir(old.incarnation).map_or(old, |node| &node.member).clone();
        let members = check(self.partitions, self.replication_factor, self.members.iter().map(member).collect());
        let renamed = Layout {
            version: self.version.saturating_add(LEAP - 1),
            members: members.map_err(|error| error.to_string())?,
            duties: self.duties.iter().map(|(old, duty)| (new(*old), *duty)).collect(),
            slots: self.slots.iter().map(slot).collect(),
            goal: self.goal.iter().copied().map(new).collect(),
            ..self.clone()
        };
        let order = Order {
            lost: missing.iter().map(|member| member.incarnation).collect(),
            newcomers: nodes.iter().filter(|node| node.from.is_none()).map(|node| node.member.clone()).collect(),
            ..Order::default()
        };
        let mut next = renamed.edited(&order, 0).map_err(|error| error.to_string())?;
        next.since.fill(next.version);
        next.regions = self.regions.restored(next.new_region_id());
        next.inherit_targets(self);
        if let Some(leader) = self.leader {
            let reads_all =
                |node: &Incarnation| next.rows().all(|(_, row)| row.iter().any(|s| s.reader() == Some(*node)));
            let incarnation =
                next.in_order().into_iter().find(reads_all).ok_or("no copy has all partitions, so none can lead")?;
            next.leader = Some(Leader { incarnation, term: next.version, ..leader });
        }
        Ok(next)
    }

    /// Refuses a copy whose per-actor counts would count beside those into which another copy has combined them.
    fn check_ages(&self, nodes: &[Restored]) -> Result<(), String> {
        let mut copies: Vec<&Restored> = nodes.iter().filter(|node| node.from.is_some()).collect();
        if copies.iter().all(|a| copies.iter().all(|b| a.fits(b))) {
            return Ok(());
        }
        copies.sort_by_key(|copy| std::cmp::Reverse(copy.mark));
        let groups = || copies.iter().map(|copy| copy.of_same_age(&copies));
        let names = |group: &[&Restored]| Vec::from_iter(group.iter().map(|it| it.member.name.as_str())).join(", ");
        let why = "some copies have missed rounds of reaping, so counters could count twice. Use copies of one age";
        let all = self.partitions_on(&copies);
        Err(match groups().find(|group| self.partitions_on(group) == all) {
            Some(kept) => {
                let others = names(&Vec::from_iter(copies.iter().copied().filter(|copy| !kept.contains(copy))));
                format!(
                    "{why}, or start {others} on an empty directory without --restore, and repeat this with --accept-loss"
                )
            }
            None => format!(
                "{why}. No age has all partitions here, so keep every copy; see Copies of different ages in docs/backup.md"
            ),
        })
    }

    /// How many partitions are on at least one of these copies.
    fn partitions_on(&self, copies: &[&Restored]) -> usize {
        let disks: BTreeSet<Incarnation> = copies.iter().filter_map(|copy| copy.from).collect();
        self.rows().filter(|(_, row)| row.iter().filter_map(|slot| slot.reader()).any(|it| disks.contains(&it))).count()
    }

    fn check_copies(&self, nodes: &[Restored]) -> Result<(), String> {
        let mut seen = BTreeSet::new();
        for (node, from) in nodes.iter().filter_map(|node| Some((node, node.from?))) {
            let name = &node.member.name;
            if node.layout_version > self.version {
                return Err(format!("the copy of {name} has a newer layout than this one; ask that node"));
            }
            if self.member(from).is_none() {
                return Err(format!(
                    "{name} has a copy of a disk that is no member of layout {}; leave it out",
                    self.version
                ));
            }
            if !seen.insert(from) {
                return Err(format!("{name} and another node have copies of the same disk; give each node its own"));
            }
        }
        Ok(())
    }
}

/// Refuses copies that may lack acknowledged writes.
fn check_whole(nodes: &[Restored], missing: &[&Member]) -> Result<(), String> {
    let copies = || nodes.iter().filter(|node| node.from.is_some());
    let holds = copies().map(|node| node.hold).filter(|hold| *hold != 0);
    let usual = holds.max_by_key(|hold| copies().filter(|node| node.hold == *hold).count());
    let unheld: Vec<&str> =
        copies().filter(|node| Some(node.hold) != usual).map(|node| node.member.name.as_str()).collect();
    let missing: Vec<&str> = missing.iter().map(|member| member.name.as_str()).collect();
    let what = match (missing.is_empty(), unheld.is_empty()) {
        (true, true) => return Ok(()),
        (false, _) => format!("there is no copy of {}", missing.join(", ")),
        (true, false) => format!("the copies of {} were not made under one hold with all others", unheld.join(", ")),
    };
    Err(format!("{what}, so acknowledged writes may be missing. Use a whole backup, or repeat this with --accept-loss"))
}
