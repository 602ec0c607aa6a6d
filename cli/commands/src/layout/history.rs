//! `layout history`: what people and elections have changed, from version to version.
//! The nodes do not keep versions that only took steps of moves, so the numbers have gaps after such a change.

use driftkv_admin::view::{View, has};
use driftkv_admin::{self as admin, AdminEndpoint};
use driftkv_proto::v1::{Cache, GetLayoutsRequest, Layout, Member};

use super::preview::copies;
use super::progress::is_settled;
use super::{duty, leader_of, named, time};
use crate::error::Failure;
use crate::region;
use crate::style::{bytes, count, one_line};

/// All versions that the nodes remember, the oldest one first. A node that was away may lack some.
pub async fn read(nodes: &[AdminEndpoint]) -> Result<Vec<Layout>, Failure> {
    let question = |mut client: admin::AdminClient| async move { client.get_layouts(GetLayoutsRequest {}).await };
    let (mut layouts, mut failures) = (Vec::new(), Vec::new());
    for (_, answer) in admin::ask_all(nodes, question).await {
        match answer {
            Ok(reply) => layouts.extend(reply.layouts),
            Err(failure) => failures.push(failure),
        }
    }
    layouts.sort_by_key(|layout| layout.version);
    layouts.dedup_by_key(|layout| layout.version);
    if layouts.is_empty() { Err(admin::Error::Nobody(failures).into()) } else { Ok(layouts) }
}

/// A member that has left.
pub struct Departed {
    /// The incarnation that it had.
    pub incarnation: u64,
    /// Whether it was lost, and a newcomer took its place in the same change.
    pub is_replaced: bool,
}

/// The last member of this name, if it has left and the nodes remember it.
pub async fn departed(view: &View, name: &str) -> Option<Departed> {
    if named(&view.layout, name).is_some() {
        return None;
    }
    let layouts = read(&view.members().map(|(at, _)| at.clone()).collect::<Vec<_>>()).await.ok()?;
    layouts.iter().zip(layouts.iter().skip(1)).rev().find_map(|(before, after)| {
        let incarnation = named(before, name)?.incarnation;
        let former = after.former.iter().find(|former| former.incarnation == incarnation)?;
        let has_newcomer = after.members.iter().any(|member| !has(before, member.incarnation));
        Some(Departed { incarnation, is_replaced: former.is_lost && former.version == after.version && has_newcomer })
    })
}

/// One line for each change. What changed is unknown where no node remembers the version before.
pub fn text(layouts: &[Layout]) -> String {
    let line = |version: u64, at_ms, what: &str| format!("{version:>3}  {:20}  {}\n", time(at_ms), one_line(what));
    let members = |layout: &Layout| count(layout.members.len() as u64, "member");
    let mut out =
        layouts.first().map(|first| line(first.version, first.proposed_at_ms, &members(first))).unwrap_or_default();
    for (before, after) in layouts.iter().zip(layouts.iter().skip(1)) {
        let skipped = after.version.saturating_sub(before.version + 1);
        // Only a bootstrap and a restore have no time.
        let changes = if after.proposed_at_ms == 0 {
            [vec![format!("restored with {}", members(after))], region::history::changes(before, after)].concat()
        } else if skipped > 0 && is_settled(before) && before.caches.is_empty() {
            vec![format!("{} before this one are forgotten", count(skipped, "version"))]
        } else {
            for (version, name) in departures(before, after) {
                out += &line(
                    version,
                    if version == after.version { after.proposed_at_ms } else { 0 },
                    &format!("{name}: has left"),
                );
            }
            changes(before, after)
        };
        out.extend(changes.iter().map(|change| line(after.version, after.proposed_at_ms, change)));
    }
    out
}

/// The members that have handed over everything, with the first version without them.
fn departures<'a>(before: &'a Layout, after: &Layout) -> Vec<(u64, &'a str)> {
    let departure = |member: &'a Member| {
        let former = after.former.iter().find(|former| former.incarnation == member.incarnation && !former.is_lost)?;
        Some((former.version, member.name.as_str()))
    };
    let mut departures: Vec<_> = before.members.iter().filter_map(departure).collect();
    departures.sort_unstable();
    departures
}

fn changes(before: &Layout, after: &Layout) -> Vec<String> {
    let is_lost = |member: &Member| after.former.iter().any(|old| old.incarnation == member.incarnation && old.is_lost);
    let lost = before.members.iter().filter(|then| is_lost(then) && named(after, &then.name).is_none());
    let mut changed: Vec<String> = lost.map(|then| format!("{}: removed as lost", then.name)).collect();
    let is_new =
        |now: &&Cache| !before.caches.iter().any(|then| (&then.bucket, then.target) == (&now.bucket, now.target));
    changed.extend(after.caches.iter().filter(is_new).map(|now| crate::cache::describe(&now.bucket, now.target)));
    for now in &after.members {
        let [old, new] = [before, after].map(|layout| duty(layout, now.incarnation));
        changed.extend((old != new).then(|| format!("{}: duty {old} -> {new}", now.name)));
        changed.extend(match named(before, &now.name) {
            Some(then) if has(before, now.incarnation) => (then != now).then(|| difference(then, now)),
            Some(then) if is_lost(then) => Some(format!("{}: replaced", now.name)),
            _ => Some(format!("{}: added", now.name)),
        });
    }
    if after.term > before.term {
        let [old, new] = [before, after].map(leader_of);
        changed.push(format!("leader: {old} -> {new}"));
    }
    if after.move_bytes_per_second != before.move_bytes_per_second {
        let [old, new] = [before, after].map(|layout| bytes(layout.move_bytes_per_second));
        changed.push(format!("limit: {old}/s -> {new}/s"));
    }
    changed.sort_unstable();
    changed.extend(region::history::changes(before, after));
    if after.slots_left > 0 {
        changed.push(format!("{} to move", copies(after.slots_left.into())));
    } else if before.slots_left > 0 {
        changed.push("all partitions are in place".to_owned());
    }
    changed
}

fn difference(then: &Member, now: &Member) -> String {
    let capacity = [then.capacity, now.capacity].map(|capacity| capacity.to_string());
    let fields = [
        ("zone", &then.zone, &now.zone),
        ("capacity", &capacity[0], &capacity[1]),
        ("client address", &then.client_address, &now.client_address),
        ("peer address", &then.peer_address, &now.peer_address),
        ("admin address", &then.admin_address, &now.admin_address),
    ];
    let named = |text: &str| if text.is_empty() { "(none)".to_owned() } else { one_line(text) };
    let changed = fields.into_iter().filter(|(_, then, now)| then != now);
    let changed = changed.map(|(field, then, now)| format!("{field} {} -> {}", named(then), named(now)));
    format!("{}: {}", one_line(&now.name), changed.collect::<Vec<_>>().join(", "))
}
