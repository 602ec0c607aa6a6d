//! The rules for moves and members whose breach harms a client only together with several other accidents.
//! They are checked on what nodes write and send.
//! - A row takes a step only when all its nodes have the last one on disk, and no reader goes in one step.
//! - A joiner mints nothing. Neither a joiner nor a member that leaves finishes while it holds hints.
//! - A former member neither asks nor is answered, and retires only when a majority knows that it is one.
//! - A disk that was rolled back never serves, and no newcomer vouches for it.
//!
//! Source: docs/design.md, Moving partitions.

use driftkv_core::effect::Event;
use driftkv_core::id::{Key, PartitionId};
use driftkv_core::layout::{Layout, Slot};
use driftkv_core::message::{Envelope, Message, Move};
use driftkv_core::record::Stored;
use driftkv_core::store::Space;

use crate::facts::Facts;
use crate::world::disk::Write;
use crate::world::{PARTITIONS, incarnation, index};

/// Checks the newest layout against the one before.
pub fn chosen(facts: &Facts) -> Option<String> {
    let (layout, version) = (&facts.layout, facts.layout.version);
    let before = facts.layouts.get(&(version - 1))?;
    match layout.former.last().filter(|former| former.version == version) {
        Some(former) if former.is_lost => return None,
        Some(former) if facts.hinted(index(former.incarnation)).next().is_some() => {
            return Some(format!("n{} is removed with hints", index(former.incarnation)));
        }
        _ => {}
    }
    layout.rows().find_map(|(partition, row)| step(before, partition, row, facts))
}

fn step(before: &Layout, partition: PartitionId, row: &[Slot], facts: &Facts) -> Option<String> {
    let old = before.row(partition);
    let is_given_up = |old: Slot, new: Slot| matches!(old, Slot::Joining(reader, _) if new == Slot::Held(reader));
    let (from, to) = old.iter().zip(row).find(|(old, new)| old != new && !is_given_up(**old, **new))?;
    if from.reader().is_some_and(|reader| !to.names(reader)) {
        return Some(format!("a reader goes in one step: {from:?} becomes {to:?}"));
    }
    let mut nodes = old.iter().flat_map(|slot| slot.nodes()).map(index);
    let late = nodes.find(|node| facts.version_on_disk(*node) < before.since(partition))?;
    Some(format!("partition {} takes a step before n{late} has the last one", partition.0))
}

/// Checks a write that is not synced yet.
pub fn wrote(node: usize, write: &Write, facts: &Facts) -> Option<String> {
    let record = write.new.clone().filter(|_| write.space == Space::Data)?;
    let row = facts.layout_of(node)?.row(Key::from_storage_key(&write.key)?.partition(PARTITIONS));
    row.iter()
        .filter_map(|slot| slot.joiner())
        .find(|joiner| joiner.node == incarnation(node) && joiner.named_since > 0)?;
    Stored::read(&write.key, record).ok()?.own_epoch.map(|_| format!("n{node} mints as a joiner"))
}

/// Checks a message.
pub fn sends(from: usize, to: usize, envelope: &Envelope, facts: &Facts) -> Option<String> {
    let has_left =
        |node| facts.layouts.get(&envelope.layout_version).is_some_and(|l| l.former(incarnation(node)).is_some());
    let what = match &envelope.message {
        Message::Move(Move::Tell { version, .. }) if *version > facts.version_on_disk(from) => {
            "reports what is not synced"
        }
        Message::Move(Move::Tell { version, progress })
            if *version == facts.version_on_disk(from)
                && facts.hinted(from).any(|partition| progress.copied.contains(&partition)) =>
        {
            "reports a partition of which it holds hints"
        }
        Message::Fetch(_) | Message::FetchBatch { .. } | Message::Forward { .. } | Message::Replicate(_)
            if has_left(from) =>
        {
            "has left, and sends a request"
        }
        Message::FenceAnswer { is_behind: false, .. }
            if facts.rolled_back.is_some_and(|(node, first_newcomer)| node == to && from >= first_newcomer) =>
        {
            "vouches for a disk that was rolled back"
        }
        // The put may have begun while its sender was a member.
        Message::ForwardReply { .. } => return None,
        message if message.is_answer() && has_left(to) => "answers a former member",
        _ => return None,
    };
    Some(format!("n{from} {what} (to n{to})"))
}

/// Checks what a node says of itself.
pub fn observes(node: usize, event: Event, facts: &Facts) -> Option<String> {
    match event {
        Event::FencePassed if facts.rolled_back.is_some_and(|(lost, _)| lost == node) => {
            Some(format!("n{node} serves from a disk that was rolled back"))
        }
        Event::Retired => {
            // The node may have learnt of its removal in this very step.
            let removal = facts.layout.former(incarnation(node)).map_or(u64::MAX, |former| former.version);
            let is_known = |layout: &Layout| {
                let knowing =
                    layout.members.iter().filter(|member| facts.version_on_disk(index(member.incarnation)) >= removal);
                knowing.count() * 2 > layout.members.len()
            };
            let is_safe = facts.layouts.range(removal..).any(|(_, layout)| is_known(layout));
            (!is_safe).then(|| format!("n{node} retires before a majority knows of its removal"))
        }
        _ => None,
    }
}
