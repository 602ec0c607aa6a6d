//! What a change would move, and how long that would take.
//! The numbers of partitions are exact. Bytes come from samples, and the time assumes that disks and network
//! keep up with the limit.

use driftkv_admin::view::View;
use driftkv_proto::v1::{Layout, Member};

use crate::style::{self, Paint, bytes, duration};

/// How many partitions move to one node at a time, as in the nodes: so many, or one part in so many.
const BATCH: u64 = 8;
const BATCH_SHARE: u64 = 32;
/// How long the members take to agree on the steps of one batch.
const BATCH_MS: u64 = 500;

/// The partitions of one member on the way to the goal.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Share {
    /// Those that it holds.
    pub has: u64,
    /// Those that it has yet to copy.
    pub gets: u64,
    /// Those that it has yet to give away.
    pub gives: u64,
}

impl Share {
    /// The share of the member with this incarnation.
    pub fn of(layout: &Layout, incarnation: u64) -> Share {
        let Some((index, _)) = (0_u32..).zip(&layout.members).find(|(_, m)| m.incarnation == incarnation) else {
            return Share::default();
        };
        // The heir of a lost member is an owner before it has anything.
        let unfilled = layout.moves.iter().filter(|slot| slot.from == 0 && slot.to == incarnation).count() as u64;
        let owned = layout.owners.iter().filter(|owner| **owner == index).count() as u64;
        let mut share = Share { has: owned.saturating_sub(unfilled), gets: unfilled, gives: 0 };
        let factor = layout.replication_factor.max(1) as usize;
        for (now, goal) in layout.owners.chunks(factor).zip(layout.goal.chunks(factor)) {
            share.gets += u64::from(goal.contains(&index) && !now.contains(&index));
            share.gives += u64::from(now.contains(&index) && !goal.contains(&index));
        }
        share
    }
}

/// What decides how long moves take.
pub struct Pace {
    /// The number of partitions.
    pub partitions: u64,
    /// The size of one of them.
    pub partition_bytes: u64,
    /// The limit of each node that receives them.
    pub bytes_per_second: u64,
}

impl Pace {
    /// The pace of a running cluster.
    pub fn of(view: &View) -> Pace {
        let stored: u64 = view.members().filter_map(|(_, status)| Some(status.moves.as_ref()?.bytes_stored)).sum();
        let built: u64 = view.members().map(|(_, status)| u64::from(status.partitions_built)).sum();
        Pace {
            partitions: view.layout.partitions.into(),
            partition_bytes: stored / built.max(1),
            bytes_per_second: view.layout.move_bytes_per_second,
        }
    }

    /// The estimate for moving `all` copies, of which the busiest node gets `most`.
    pub fn sentence(&self, all: u64, most: u64) -> String {
        if all == 0 {
            return "no partition would move".to_owned();
        }
        let copying_ms = (most * self.partition_bytes).saturating_mul(1_000) / self.bytes_per_second.max(1);
        let time = duration(copying_ms + most.div_ceil(BATCH.max(self.partitions / BATCH_SHARE)) * BATCH_MS);
        let (size, rate) = (bytes(all * self.partition_bytes), bytes(self.bytes_per_second));
        format!("{} would move: about {size}, in about {time} at {rate}/s to each node", copies(all))
    }
}

/// What would move if the cluster had the layout `next`.
pub fn text(paint: Paint, view: &View, next: &Layout) -> String {
    let mut shares: Vec<(&Member, Share)> = next.members.iter().map(|m| (m, Share::of(next, m.incarnation))).collect();
    shares.sort_by_key(|(member, _)| &member.name);
    let row = |(member, Share { has, gets, gives }): &(&Member, Share)| {
        let numbers = [*has, *gets, *gives, has + gets - gives].map(|number| number.to_string());
        [member.name.clone(), member.zone.clone()].into_iter().chain(numbers).collect()
    };
    let rows: Vec<Vec<String>> = shares.iter().map(row).collect();
    let table = style::table(paint, &["NODE", "ZONE", "PARTITIONS", "GETS", "GIVES", "AFTERWARDS"], &rows);
    let gets = || shares.iter().map(|(_, share)| share.gets);
    let pace = Pace { bytes_per_second: next.move_bytes_per_second, ..Pace::of(view) };
    format!("{table}{}\ndry run: nothing was changed\n", pace.sentence(gets().sum(), gets().max().unwrap_or(0)))
}

/// `1 copy of a partition`, `2 copies of partitions`.
pub fn copies(number: u64) -> String {
    if number == 1 { "1 copy of a partition".to_owned() } else { format!("{number} copies of partitions") }
}

#[cfg(test)]
mod tests {
    use super::Pace;

    #[test]
    fn the_busiest_node_decides_how_long_moves_take() {
        let pace = Pace { partitions: 64, partition_bytes: 64 << 20, bytes_per_second: 32 << 20 };
        let expected = "32 copies of partitions would move: about 2.0 GiB, in about 33s at 32.0 MiB/s to each node";
        assert_eq!(pace.sentence(32, 16), expected);
    }
}
