//! How a node gets its layout: from one bootstrap, which it adopts once and durably, or from a peer
//! that has it. See `docs/design.md`, Ring and layouts.
//!
//! A bootstrap brings version 1, with the cluster id and all members. A node that has a layout
//! confirms the same bootstrap again, so that it can be retried, and refuses any other.
//! Not here: how the members choose later versions (`chain`).

mod adopt;

use bytes::Bytes;

use crate::base::id::CommitNo;
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::settings::Settings;
use crate::base::store::{Space, Store, StoreError};
use crate::node::Node;
use crate::placement::layout::Layout;
use crate::placement::membership::{Membership, PeerIdentity, SwimConfig};
use crate::placement::ring::Ring;
use crate::shared::effect::{AdminReply, Effect, Event};
use crate::shared::outbox::Release;
use crate::shared::rows::Rows;

const LAYOUT: &[u8] = b"layout";
/// Here the earlier layouts are, by version (u64, big endian).
const HISTORY: &[u8] = b"layouts/";
const HISTORY_END: &[u8] = b"layouts0";
/// How many earlier layouts are kept. The first one always is, because a repeated bootstrap is compared with it.
const HISTORY_MAX: usize = 32;

/// The settings with the mode, the partitions and the replication factor of the stored layout, whatever the
/// driver was told. A node without a layout takes only one that fits its settings. So no protocol ever sees
/// settings that contradict the layout.
pub(crate) fn settings_by_layout(mut settings: Settings, store: &dyn Store) -> Result<Settings, StoreError> {
    if let Some(layout) = Node::stored_layout(store)?.filter(|_| !planted(Bug::ModeFromFlag)) {
        settings.cluster.mode = layout.mode();
        settings.cluster.partitions = layout.partitions;
        settings.cluster.replication_factor = layout.replication_factor;
    }
    Ok(settings)
}

impl Node {
    /// The layout that a node would have if it was opened on `store`. Nothing is changed.
    pub fn stored_layout(store: &dyn Store) -> Result<Option<Layout>, StoreError> {
        let layout = store.get(Space::Meta, LAYOUT)?.map(Layout::decode).transpose();
        layout.map_err(|e| StoreError(format!("damaged layout: {}", e.0)))
    }

    pub(crate) fn load_layout(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        if let Some(layout) = Node::stored_layout(store)? {
            self.shared.outbox.layout_version = layout.version;
            self.use_layout(layout);
        }
        Ok(())
    }

    /// Writes the newest layout, and keeps the one before for people who ask what has changed. Steps of
    /// moves are not kept, because they would crowd out the decisions.
    pub(crate) fn save_layout(&mut self, store: &mut dyn Store, layout: &Layout) -> Result<(), StoreError> {
        if let Some(before) = self.shared.layout.as_ref().filter(|before| before.decided == before.version) {
            let key = [HISTORY, &before.version.to_be_bytes()].concat();
            store.put(Space::Meta, Bytes::from(key), before.encode());
            let kept = store.scan(Space::Meta, HISTORY, Some(HISTORY_END), HISTORY_MAX + 1)?;
            let spare = kept.len().saturating_sub(HISTORY_MAX);
            kept.into_iter().skip(1).take(spare).for_each(|(key, _)| store.delete(Space::Meta, key));
        }
        store.put(Space::Meta, Bytes::from_static(LAYOUT), layout.encode());
        self.shared.layout_commit = CommitNo(store.last_commit().0 + 1);
        Ok(())
    }

    /// The layouts that this node had, the newest one last.
    pub(crate) fn layouts(&self, store: &dyn Store) -> Result<Vec<Layout>, StoreError> {
        let kept = store.scan(Space::Meta, HISTORY, Some(HISTORY_END), HISTORY_MAX)?;
        let earlier = kept.into_iter().map(|(_, bytes)| Layout::decode(bytes));
        let earlier: Result<Vec<Layout>, _> = earlier.collect();
        let earlier = earlier.map_err(|e| StoreError(format!("damaged earlier layout: {}", e.0)))?;
        Ok(earlier.into_iter().chain(self.shared.layout.clone()).collect())
    }

    /// Goes by `layout` from now on, and returns the one before.
    pub(crate) fn use_layout(&mut self, layout: Layout) -> Option<Layout> {
        let (me, now) = (self.shared.me(), self.shared.now());
        // Most changes move nothing. With many partitions, a new ring is work that requests would wait for.
        let rows = Rows::new(&layout);
        let nodes = |layout: &Layout| {
            layout.members.iter().map(|m| (m.incarnation, layout.duty(m.incarnation))).collect::<Vec<_>>()
        };
        let has_same_members = self.shared.layout.as_ref().is_some_and(|old| nodes(old) == nodes(&layout));
        if !has_same_members || rows != self.shared.outbox.rows {
            let ring = self.shared.ring.insert(Ring::new(&layout));
            let first = ring.owned_by(me).iter().filter(|partition| ring.primaries(**partition).first() == Some(&me));
            self.reaping.set_first_reader_of(first.copied().collect());
        }
        self.shared.peers.set_members(&layout, me);
        // SWIM goes on through a change. It knows members by their incarnations, not by addresses.
        if let Some(member) = layout.member(me).filter(|_| !has_same_members) {
            let identity = PeerIdentity::new(me, self.minting.boot, member.peer_address.clone());
            let others = layout.members.iter().filter(|m| m.incarnation != me);
            let others: Vec<PeerIdentity> =
                others.map(|m| PeerIdentity::new(m.incarnation, 0, m.peer_address.clone())).collect();
            let first = || Membership::new(identity, self.shared.settings.seed, SwimConfig::default());
            self.shared.peers.membership.get_or_insert_with(first).start(now, &others);
        }
        (self.shared.outbox.rows, self.shared.ring_version) = (rows, layout.ring_version());
        // A copy of a disk must not call the cluster that it was taken from.
        if self.shared.settings.restored_from.iter().all(|old| layout.member(*old).is_none()) {
            self.shared.outbox.push(Release::AfterSync, Effect::Connect(layout.clone()));
        }
        let (leader, before) = (self.shared.leader(), self.shared.layout.replace(layout));
        self.shared.follow_caches();
        self.quotas.add_caches(self.shared.caches.keys());
        self.lead.begin_term(&mut self.shared, &mut self.minting, &mut self.forwards, leader);
        before
    }

    pub(crate) fn bootstrap(&mut self, store: &mut dyn Store, layout: Layout) -> Result<AdminReply, StoreError> {
        let (version, hash) = (layout.version, layout.hash());
        if self.shared.layout.is_some() {
            // The bootstrap can be repeated after the layout has changed.
            if self.layouts(store)?.first().is_some_and(|first| first.hash() == hash) {
                return Ok(AdminReply::Bootstrapped { version, hash, was_adopted: false });
            }
            let why = "this node already belongs to another layout; an empty data directory is needed to start anew";
            return Ok(AdminReply::Refused(why.to_owned()));
        }
        if version != 1 {
            return Ok(AdminReply::Refused(format!("a bootstrap is version 1, not {version}")));
        }
        if layout.member(self.shared.me()).is_none() {
            return Ok(AdminReply::Refused(format!(
                "the layout does not name this node, incarnation {}",
                self.shared.me()
            )));
        }
        let cluster = &self.shared.settings.cluster;
        if !self.shared.fits_settings(&layout) {
            return Ok(AdminReply::Refused(format!(
                "the layout is {}, with {} partitions and {} replicas of each key; this node is configured for {}, {} and {}",
                layout.mode().name(),
                layout.partitions,
                layout.replication_factor,
                cluster.mode.name(),
                cluster.partitions,
                cluster.replication_factor
            )));
        }
        self.adopt(store, layout)?;
        Ok(AdminReply::Bootstrapped { version, hash, was_adopted: true })
    }

    /// Takes a layout from a member if this node is new, or missed the bootstrap or a change. If it has
    /// none yet, the layout must name both nodes. It must always fit the settings of this one.
    pub(crate) fn on_layout_give(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        bytes: Bytes,
    ) -> Result<(), StoreError> {
        let names_both = |layout: &Layout| [self.shared.me(), from].iter().all(|node| layout.member(*node).is_some());
        match Layout::decode(bytes) {
            Ok(layout) if layout.version == 1 && self.shared.peers.seen(from).is_none() => Ok(()),
            Ok(layout) if self.shared.fits_settings(&layout) && self.shared.layout.is_some() => {
                let newer = self.changes.on_give(store, &mut self.shared, from, layout);
                newer.map_or(Ok(()), |layout| self.adopt(store, layout))
            }
            Ok(layout) if self.shared.fits_settings(&layout) && names_both(&layout) => self.adopt(store, layout),
            _ => {
                self.shared.outbox.observe(Event::MalformedMessage(from));
                Ok(())
            }
        }
    }
}
