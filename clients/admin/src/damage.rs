//! The damaged keys of all members, and the order to give some of them up.
//! Invariant: a key counts as lost only if every member that has damaged it says so, and all members have answered.
//! They must also reach the regions that share its bucket, and all nodes of those must report.
//! Not here: which keys to give up, and messages for people (`cli/commands/src/damage.rs`).

use std::collections::{BTreeMap, BTreeSet};

use driftkv_proto::v1::{DamageReply, DamageRequest, GiveUpRequest, KeyName, Layout, Member, RegionStatus};

use crate::buckets::is_unknown_call;
use crate::regions::{Summary, summarize};
use crate::view::View;
use crate::{AdminEndpoint, Error, ask, ask_all};

/// How many positions a node takes in one call.
const POSITIONS_MAX: usize = 1_000;

/// What the members have said about their damaged keys.
#[derive(Debug, Default)]
pub struct Damage {
    /// In the order of the ring.
    pub keys: Vec<DamagedKey>,
    /// How many damaged copies the members have beyond those that they list.
    pub unlisted_count: u64,
    /// The names of the members that have not answered.
    pub silent: Vec<String>,
    /// The names of the members whose release does not know the call. Such a node ends when it finds damage.
    pub old: Vec<String>,
}

/// A key of which at least one copy is damaged.
#[derive(Debug, Default)]
pub struct DamagedKey {
    /// The first 64 bits of its position on the ring.
    pub position: u64,
    /// `None`: no member with a damaged copy knows the name any more.
    pub name: Option<KeyName>,
    /// The members whose copy is damaged.
    pub holders: Vec<AdminEndpoint>,
    /// Whether it cannot heal.
    pub is_lost: bool,
    /// Whether its bucket may be exchanged with another region.
    pub is_shared: bool,
    /// The names of the members that may still have a good copy, and such regions as `region NAME`.
    pub waits_for: BTreeSet<String>,
}

impl Damage {
    /// Asks all members that have answered in `view`.
    ///
    /// Errors: none of them has listed its damaged keys.
    pub async fn find(view: &View) -> Result<Damage, Error> {
        let ports: Vec<AdminEndpoint> = view.members().map(|(at, _)| at.clone()).collect();
        let answers = ask_all(&ports, |mut client| async move { client.damage(DamageRequest {}).await }).await;
        let is_silent = |member: &&Member| view.node(member.incarnation).is_none();
        let mut silent: Vec<String> = view.layout.members.iter().filter(is_silent).map(|it| it.name.clone()).collect();
        let (mut replies, mut old, mut failures) = (Vec::new(), Vec::new(), Vec::new());
        for (node, answer) in answers {
            match answer {
                Ok(reply) => replies.push((node, reply)),
                Err(failure) => {
                    if is_unknown_call(&failure) { &mut old } else { &mut silent }.push(node.name);
                    failures.push(failure);
                }
            }
        }
        if replies.is_empty() {
            failures.extend(ports.is_empty().then(|| Error::OutOfReach { node: silent.join(", ") }));
            return Err(Error::Nobody(failures));
        }
        silent.sort();
        let mut damage = Damage { old, ..Damage::of(&view.layout, replies, silent) };
        let members: Vec<_> = view.members().map(|(_, status)| status).collect();
        let is_partial = |region: &Summary| region.receiving.is_none_or(|theirs| theirs.nodes < theirs.members);
        let regions = summarize(&members, view.layout.replication_factor).into_iter();
        let partial: BTreeSet<String> = regions.filter(is_partial).map(|region| region.name).collect();
        damage.keys.iter_mut().for_each(|key| key.wait_for_regions(view, &partial));
        Ok(damage)
    }

    fn of(layout: &Layout, replies: Vec<(AdminEndpoint, DamageReply)>, silent: Vec<String>) -> Damage {
        let name = |node: u64| {
            let member = layout.members.iter().find(|member| member.incarnation == node);
            member.map_or_else(|| format!("{node:016x}"), |member| member.name.clone())
        };
        let (mut keys, mut unlisted_count) = (BTreeMap::new(), 0_u64);
        for (node, reply) in replies {
            unlisted_count = unlisted_count.saturating_add(reply.count.saturating_sub(reply.keys.len() as u64));
            for reported in reply.keys {
                let position = reported.position;
                let key = keys.entry(position).or_insert(DamagedKey { position, is_lost: true, ..Default::default() });
                key.name = key.name.take().or(reported.name);
                key.holders.push(node.clone());
                key.is_lost &= reported.is_lost && silent.is_empty();
                key.waits_for.extend(reported.waits_for.into_iter().map(name));
                // The node may have heard them long ago, and they may keep a hint of the key.
                key.waits_for.extend(silent.iter().filter(|_| reported.is_lost).cloned());
            }
        }
        Damage { keys: keys.into_values().collect(), unlisted_count, silent, old: Vec::new() }
    }
}

impl DamagedKey {
    /// Adds the regions that may have a good copy, and that a holder cannot ask. A key without a name may be in any bucket.
    /// `partial`: the regions in which a node is silent, which may be the one with the copy.
    fn wait_for_regions(&mut self, view: &View, partial: &BTreeSet<String>) {
        let buckets = view.layout.regions.iter().flat_map(|regions| &regions.buckets);
        let buckets = buckets.filter(|bucket| self.name.as_ref().is_none_or(|name| name.bucket == bucket.name));
        let linked: BTreeSet<&String> = buckets.flat_map(|bucket| &bucket.linked).collect();
        self.is_shared = !linked.is_empty();
        let holders = view.members().filter(|(at, _)| self.holders.iter().any(|holder| holder.address == at.address));
        let is_away = |region: &&RegionStatus| {
            linked.contains(&region.name)
                && (!region.is_reachable || region.is_refused || partial.contains(&region.name))
        };
        for region in holders.flat_map(|(_, status)| &status.regions).filter(is_away) {
            self.is_lost = false;
            self.waits_for.insert(format!("region {}", region.name));
        }
    }
}

/// Has each holder give up its copies of `keys`, and returns how many copies that were. Without `force`, a node
/// passes over a key that is not lost at that moment.
///
/// Errors: a holder did not answer or refused. Earlier holders have given up their copies.
pub async fn give_up(keys: &[&DamagedKey], force: bool) -> Result<u64, Error> {
    let mut orders: BTreeMap<&str, (&AdminEndpoint, Vec<u64>)> = BTreeMap::new();
    for key in keys {
        for holder in &key.holders {
            orders.entry(&holder.address).or_insert((holder, Vec::new())).1.push(key.position);
        }
    }
    let mut copies = 0;
    for (holder, positions) in orders.into_values() {
        for positions in positions.chunks(POSITIONS_MAX) {
            let request = GiveUpRequest { positions: positions.to_vec(), force };
            copies += ask(holder, |mut client| async move { client.give_up(request).await }).await?.keys;
        }
    }
    Ok(copies)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::indexing_slicing)]
    use driftkv_proto::v1::{DamageReply, DamagedKey, KeyName, Layout, Member};

    use super::{AdminEndpoint, Damage};

    fn damage(reported: [DamagedKey; 2], silent: &[&str]) -> Damage {
        let member = Member { incarnation: 3, name: "n3".to_owned(), ..Member::default() };
        let node = AdminEndpoint::new(&Default::default(), "n", "a:1");
        let replies = reported.map(|key| (node.clone(), DamageReply { keys: vec![key], count: 3 }));
        let silent = silent.iter().map(ToString::to_string).collect();
        Damage::of(&Layout { members: vec![member], ..Layout::default() }, replies.into(), silent)
    }

    fn lost() -> DamagedKey {
        DamagedKey { position: 7, is_lost: true, ..DamagedKey::default() }
    }

    #[test]
    fn copies_of_one_key_are_listed_once_with_the_name_that_any_holder_knows() {
        let name = Some(KeyName { key: "k".into(), ..KeyName::default() });
        let found = damage([DamagedKey { name: name.clone(), ..lost() }, lost()], &[]);
        assert_eq!((found.keys.len(), found.unlisted_count), (1, 4));
        assert_eq!((&found.keys[0].name, found.keys[0].holders.len(), found.keys[0].is_lost), (&name, 2, true));
    }

    #[test]
    fn a_key_is_not_lost_while_a_holder_waits_or_a_member_is_silent() {
        let waiting = DamagedKey { is_lost: false, waits_for: vec![3], ..lost() };
        for found in [damage([waiting, lost()], &[]), damage([lost(), lost()], &["n3"])] {
            assert!(!found.keys[0].is_lost);
            assert_eq!(Vec::from_iter(&found.keys[0].waits_for), ["n3"]);
        }
    }
}
