//! Backups by copies of all disks, which may be taken seconds apart. See `docs/design.md`, Backups.
//!
//! Under a *hold* a node deletes no hint and no partition, and reports no progress of moves. So its disk only
//! grows, and each write that was acknowledged before the hold is on as many copies as it was on disks.
//!
//! A copy has missed what its node did later, so it must never speak for that node. It gets a new incarnation
//! (`Settings::restored_from`), and talks to nobody until a layout names that one (`layout/restore`).

use bytes::Bytes;

use crate::base::codec::{Malformed, Reader};
use crate::base::id::Incarnation;
use crate::base::store::{Space, Store, StoreError};
use crate::node::Node;
use crate::placement::layout::{Layout, Restored};
use crate::shared::Shared;
use crate::shared::effect::{AdminReply, BackupHold};
use crate::shared::message::{Envelope, Message};
use crate::shared::outbox::Release;

const HOLD: &[u8] = b"hold";
/// The longest hold. Hints pile up while it lasts.
const HOLD_MS_MAX: u64 = 24 * 3_600_000;

impl BackupHold {
    pub(crate) fn load(store: &dyn Store) -> Result<Option<BackupHold>, StoreError> {
        let read = |mut r: Reader| Ok::<_, Malformed>(BackupHold { id: r.u64()?, until_ms: r.u64()? });
        let hold = store.get(Space::Meta, HOLD)?.map(Reader::new).map(read).transpose();
        hold.map_err(|_| StoreError("damaged note of a hold".to_owned()))
    }
}

impl Node {
    pub(crate) fn on_restore(
        &mut self,
        store: &mut dyn Store,
        nodes: &[Restored],
        accepts_loss: bool,
    ) -> Result<AdminReply, StoreError> {
        let refused = |why: &str| Ok(AdminReply::Refused(why.to_owned()));
        let Some(layout) = self.shared.layout.as_ref().filter(|_| !self.shared.settings.restored_from.is_empty())
        else {
            return refused("this node has no copy to restore; start it with --restore on a copy of a data directory");
        };
        let done =
            |layout: &Layout, is_new| AdminReply::Proposed { version: layout.version, hash: layout.hash(), is_new };
        if nodes.iter().all(|node| layout.member(node.member.incarnation).is_some())
            && self.shared.restoring().is_none()
        {
            return Ok(done(layout, false));
        }
        if !nodes.iter().any(|node| {
            node.member.incarnation == self.shared.me() && node.from.is_some() && node.from == self.shared.restoring()
        }) {
            return refused("this node is not among those to restore, or was restored with other nodes before");
        }
        match layout.restored(nodes, accepts_loss) {
            Ok(restored) => {
                let reply = done(&restored, true);
                self.adopt(store, restored).map(|()| reply)
            }
            Err(why) => refused(&why),
        }
    }

    /// Takes a message while this node waits for the restore. Only a node that knows the new incarnation can
    /// have sent it.
    pub(crate) fn on_peer_while_restoring(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        envelope: Envelope,
    ) -> Result<(), StoreError> {
        match envelope.message {
            Message::LayoutGive(bytes) => self.on_layout_give(store, from, bytes)?,
            Message::FenceAsk { .. } => self.shared.outbox.send(Release::Now, from, Message::LayoutAsk),
            _ => {}
        }
        Ok(())
    }
}

/// Begins, prolongs or ends a hold.
pub(crate) fn on_hold(store: &mut dyn Store, shared: &mut Shared, id: u64, for_ms: u64) -> AdminReply {
    if let Some(why) = shared.not_ready() {
        return AdminReply::Refused(format!("this node cannot hold: {why}"));
    }
    if id == 0 || for_ms > HOLD_MS_MAX {
        return AdminReply::Refused("a hold needs an id other than 0, and lasts for a day at most".to_owned());
    }
    if let Some(other) = shared.hold.filter(|hold| hold.id != id) {
        let seconds = other.until_ms.saturating_sub(shared.wall_ms()).div_ceil(1_000);
        return AdminReply::Refused(format!("hold {:016x} lasts for {seconds} s more; wait, or release it", other.id));
    }
    set_hold(store, shared, (for_ms > 0).then(|| BackupHold { id, until_ms: shared.wall_ms() + for_ms }));
    AdminReply::Held(shared.hold)
}

/// Order: the marker goes before anything else is deleted. So a copy that shows it lacks nothing, whatever
/// the clock did.
pub(crate) fn tick_hold(store: &mut dyn Store, shared: &mut Shared) {
    if shared.hold.is_some_and(|hold| hold.until_ms <= shared.wall_ms()) {
        set_hold(store, shared, None);
    }
}

pub(crate) fn set_hold(store: &mut dyn Store, shared: &mut Shared, hold: Option<BackupHold>) {
    let place = Bytes::from_static(HOLD);
    match hold {
        Some(hold) => store.put(Space::Meta, place, [hold.id, hold.until_ms].map(u64::to_be_bytes).concat().into()),
        None => store.delete(Space::Meta, place),
    }
    shared.hold = hold;
}
