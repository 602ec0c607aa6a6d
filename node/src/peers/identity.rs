//! What this node tells others about itself in a handshake, and how it judges their handshakes.
//! A handshake has the incarnation, the process and the last synced commit (`docs/design.md`,
//! Identity and the rollback fence).
//! Invariant: a stream is accepted only if the other node belongs to the same cluster and means to
//! reach exactly this incarnation.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_core::effect::Health;
use driftkv_core::feature::LEVEL;
use driftkv_core::id::{ClusterId, CommitNo, Incarnation, Process};
use driftkv_core::layout::{Layout, Member};
use driftkv_proto::PROTOCOL_VERSION;
use driftkv_proto::v1::{Handshake, PeerFrame};
use tokio::sync::{mpsc, watch};
use tonic::Status;

use super::place::Place;
use crate::security::Security;

/// The way back to a node that called us: the replies of the stream that it opened.
pub type Back = mpsc::Sender<Result<PeerFrame, Status>>;

/// How many frames may wait on a stream on which another node called us.
pub const ANSWERS_MAX: usize = 256;
/// A new process counts as working. After so long, it has met its peers or knows that it is cut off.
const FIRST_HANDSHAKES: Duration = Duration::from_secs(60);

/// What this node's handshakes say. All streams share it.
pub struct Identity {
    /// Whether this node runs where its peers look for it.
    pub place: Place,
    /// How it proves that it is a member, unless it is unsecured.
    pub security: Option<Security>,
    incarnation: Incarnation,
    process: Process,
    started: Instant,
    synced: AtomicU64,
    known: RwLock<Option<Arc<Known>>>,
    layouts: watch::Sender<()>,
    /// The newest stream on which each node called us.
    callers: Mutex<BTreeMap<Incarnation, Back>>,
    /// Where peers are now, if an operator said so.
    met: Mutex<BTreeMap<Incarnation, String>>,
}

/// What handshakes need of the layout.
struct Known {
    cluster: ClusterId,
    version: u64,
    members: BTreeMap<Incarnation, Named>,
    former: Vec<Incarnation>,
}

/// A member as the layout names it.
struct Named {
    name: String,
    address: String,
}

/// The node at the other end of an accepted stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// Its name, or `None` if the layout of this node does not have it.
    pub name: Option<String>,
    /// Its boot count and nonce.
    pub process: Process,
    /// Its last synced commit.
    pub synced: CommitNo,
    /// What its program can do with layouts.
    pub level: u32,
}

impl Identity {
    /// The identity of a node that has no layout yet.
    pub fn new(incarnation: Incarnation, process: Process, place: Place, security: Option<Security>) -> Identity {
        Identity {
            place,
            security,
            incarnation,
            process,
            started: Instant::now(),
            synced: AtomicU64::new(0),
            known: RwLock::new(None),
            layouts: watch::Sender::new(()),
            callers: Mutex::new(BTreeMap::new()),
            met: Mutex::new(BTreeMap::new()),
        }
    }

    /// The incarnation of this node.
    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// Where the layout says that the other members listen for peers.
    pub fn peer_addresses(&self) -> Vec<String> {
        let known = self.known();
        let others = known.iter().flat_map(|known| &known.members).filter(|(member, _)| **member != self.incarnation);
        others.map(|(_, named)| named.address.clone()).collect()
    }

    /// The other members of the layout.
    pub fn peers(&self) -> Vec<Incarnation> {
        let known = self.known();
        known.iter().flat_map(|known| known.members.keys().copied()).filter(|peer| *peer != self.incarnation).collect()
    }

    /// Changes with each layout that this node adopts.
    pub fn layouts(&self) -> watch::Receiver<()> {
        self.layouts.subscribe()
    }

    pub(super) fn process(&self) -> Process {
        self.process
    }

    pub(super) fn set_synced(&self, commit: CommitNo) {
        self.synced.fetch_max(commit.0, Ordering::Relaxed);
    }

    pub(super) fn set_layout(&self, layout: &Layout) {
        let named = |member: &Member| Named { name: member.name.clone(), address: member.peer_address.clone() };
        let members = layout.members.iter().map(|member| (member.incarnation, named(member))).collect();
        let former = layout.former.iter().map(|former| former.incarnation).collect();
        let known = Known { cluster: layout.cluster_id, version: layout.version, members, former };
        // A newer address in the layout replaces the one that an operator gave before.
        let before = self.known();
        let is_same = |peer: &Incarnation| {
            let old = before.as_ref().and_then(|old| old.members.get(peer));
            old.is_none_or(|old| known.members.get(peer).is_some_and(|new| new.address == old.address))
        };
        self.met.lock().unwrap_or_else(PoisonError::into_inner).retain(|peer, _| is_same(peer));
        *self.known.write().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(known));
        self.layouts.send_replace(());
    }

    /// Notes where a peer is now. This counts until the process ends.
    pub(super) fn meet(&self, peer: Incarnation, address: String) {
        self.met.lock().unwrap_or_else(PoisonError::into_inner).insert(peer, address);
    }

    /// Looks for a peer at its address in the layout again.
    pub(super) fn forget_move(&self, peer: Incarnation) {
        self.met.lock().unwrap_or_else(PoisonError::into_inner).remove(&peer);
    }

    /// The name of a member, or else its incarnation.
    pub fn name(&self, member: Incarnation) -> String {
        let named = self.known().and_then(|known| Some(known.members.get(&member)?.name.clone()));
        named.unwrap_or_else(|| member.to_string())
    }

    /// Where to dial a peer; `None` if it is no member.
    pub fn address(&self, peer: Incarnation) -> Option<String> {
        let met = self.met.lock().unwrap_or_else(PoisonError::into_inner).get(&peer).cloned();
        met.or_else(|| self.known()?.members.get(&peer).map(|member| member.address.clone()))
    }

    fn known(&self) -> Option<Arc<Known>> {
        self.known.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// This node's half of a handshake. `to` is the incarnation that we mean to reach. `refusal`
    /// says why the stream ends here, and is empty if it goes on.
    pub fn handshake(&self, to: Incarnation, refusal: String) -> Handshake {
        let known = self.known();
        let cluster = known.as_ref().map(|known| known.cluster);
        Handshake {
            protocol: PROTOCOL_VERSION,
            incarnation: self.incarnation.0,
            cluster_id: cluster.map_or_else(Bytes::new, |id| Bytes::copy_from_slice(&id.0.to_be_bytes())),
            boot: self.process.boot.into(),
            nonce: self.process.nonce,
            dialled: String::new(),
            synced_commit: self.synced.load(Ordering::Relaxed),
            layout_version: known.map_or(0, |known| known.version),
            to: to.0,
            refusal,
            level: LEVEL,
            revoked: self.security.as_ref().map(Security::revoked).unwrap_or_default(),
        }
    }

    /// Takes the revocations in an accepted handshake if this node was away, and so may have missed them.
    /// Any other node trusts its own files more than those of a peer.
    pub fn hear_revocations(&self, theirs: &Handshake, own_health: Health) {
        let was_away = own_health != Health::Working || self.started.elapsed() < FIRST_HANDSHAKES;
        self.security.iter().for_each(|security| security.suspend(theirs.nonce, &theirs.revoked, was_away));
    }

    /// Judges the other side's half of a handshake.
    ///
    /// Errors: why this stream must not be used. Nothing has changed on either side.
    pub fn judge(&self, theirs: &Handshake) -> Result<Caller, String> {
        if theirs.protocol != PROTOCOL_VERSION {
            return Err(format!(
                "the other node speaks protocol {}, this one speaks {PROTOCOL_VERSION}",
                theirs.protocol
            ));
        }
        if theirs.to != self.incarnation.0 {
            let meant = Incarnation(theirs.to);
            return Err(format!("the stream is for incarnation {meant}, but this node is {}", self.incarnation));
        }
        let boot = u32::try_from(theirs.boot).map_err(|_| "the boot count is out of range".to_owned())?;
        let incarnation = Incarnation(theirs.incarnation);
        let name = match self.known() {
            None => None,
            Some(known) => {
                let is_ours = theirs.cluster_id.as_ref() == known.cluster.0.to_be_bytes();
                if !theirs.cluster_id.is_empty() && !is_ours {
                    return Err("the other node belongs to another cluster".to_owned());
                }
                let name = known.members.get(&incarnation).map(|member| member.name.clone());
                // A former member must learn that it is one, and a newer member can tell this node of itself.
                let may_call =
                    known.former.contains(&incarnation) || (is_ours && theirs.layout_version > known.version);
                if name.is_none() && !may_call {
                    return Err(format!("incarnation {incarnation} is not a member of this cluster"));
                }
                name
            }
        };
        let (synced, level) = (CommitNo(theirs.synced_commit), theirs.level);
        Ok(Caller { incarnation, name, process: Process { boot, nonce: theirs.nonce }, synced, level })
    }

    /// The same for the answer to a stream that this node has opened to `peer`.
    pub fn judge_callee(&self, peer: Incarnation, theirs: &Handshake) -> Result<Caller, String> {
        if !theirs.refusal.is_empty() {
            return Err(format!("the peer refuses the stream: {}", theirs.refusal));
        }
        let callee = self.judge(theirs)?;
        if callee.incarnation != peer {
            return Err(format!("incarnation {} answers at this address, not {peer}", callee.incarnation));
        }
        Ok(callee)
    }

    /// Remembers the way back to a caller.
    pub fn called_by(&self, caller: Incarnation, back: Back) {
        self.callers().insert(caller, back);
    }

    /// Forgets the way back on a stream that has ended, unless a newer stream has taken its place.
    pub fn gone(&self, caller: Incarnation, back: &Back) {
        let mut callers = self.callers();
        if callers.get(&caller).is_some_and(|known| known.same_channel(back)) {
            callers.remove(&caller);
        }
    }

    /// Answers on the stream on which `to` called. Drops the frame if there is no such stream or
    /// its queue is full.
    pub(super) fn answer(&self, to: Incarnation, frame: impl FnOnce() -> PeerFrame) {
        if let Some(back) = self.callers().get(&to) {
            let _ = back.try_send(Ok(frame()));
        }
    }

    fn callers(&self) -> MutexGuard<'_, BTreeMap<Incarnation, Back>> {
        self.callers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use driftkv_core::layout::Edit;

    use super::*;

    fn member(number: u64) -> Member {
        Member {
            incarnation: Incarnation(number),
            name: format!("n{number}"),
            zone: String::new(),
            capacity: 1,
            client_address: format!("c{number}:1"),
            peer_address: format!("p{number}:1"),
            admin_address: format!("a{number}:1"),
        }
    }

    #[test]
    fn an_address_that_an_operator_gave_holds_until_the_layout_has_a_newer_one() {
        let first = Layout::first(ClusterId(7), 2, 2, vec![member(1), member(2)]).unwrap();
        let (identity, peer) =
            (Identity::new(Incarnation(1), Process::default(), Place::default(), None), Incarnation(2));
        let address = || identity.address(peer).unwrap();
        identity.set_layout(&first);
        identity.meet(peer, "met:1".to_owned());
        let edit = |zone: Option<&str>, address: Option<&str>| {
            let (zone, peer_address) = (zone.map(str::to_owned), address.map(str::to_owned));
            Edit { incarnation: peer, zone, peer_address, ..Edit::default() }
        };
        let second = first.edited(&edit(Some("z"), None).into(), 0).unwrap();
        identity.set_layout(&second);
        assert_eq!(address(), "met:1", "another change says nothing about the address");
        identity.set_layout(&second.edited(&edit(None, Some("new:1")).into(), 0).unwrap());
        assert_eq!(address(), "new:1");
    }
}
