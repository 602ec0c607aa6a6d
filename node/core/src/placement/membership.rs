//! Which nodes seem to be alive: SWIM (Das, Gupta, Motivala 2002) as `foca` implements it, over our
//! own peer streams. See `docs/design.md`, Membership.
//!
//! - A node that was declared down by mistake rejoins by itself. It renews its identity, and the
//!   higher identity wins.
//! - Configured peers that are not alive are announced to for ever. `foca` alone stops when it
//!   believes everyone dead, so a cluster that was cut into single nodes would never heal.
//!
//! Invariants: what a peer sends can neither cause a panic nor let memory grow past `members_max`.
//! Only `now` drives time.
//! Not here: ownership (`layout`), which never depends on rumours, and routing (`peers`), which
//! puts its own evidence first.

mod timers;
mod wire;

use std::collections::BTreeSet;
use std::num::{NonZeroU8, NonZeroUsize};
use std::time::Duration;

use bytes::Bytes;
use foca::{Foca, NoCustomBroadcast, PeriodicParams, State};
use rand::SeedableRng;
use rand::rngs::Xoshiro256PlusPlus;

use crate::base::codec::Malformed;
use crate::base::id::Incarnation;
use crate::base::time::Time;
use timers::Runtime;
use wire::Wire;

/// The largest message, in bytes. Peer streams carry any size, so this leaves room for a full list
/// of members.
pub const SWIM_BYTES_MAX: usize = 64 << 10;
/// The most peers announced to in one interval.
const ANNOUNCEMENTS_MAX: usize = 8;

/// A node as SWIM knows it. If two have the same incarnation, the one with the higher (boot,
/// renewals) is current.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerIdentity {
    /// The data directory.
    pub incarnation: Incarnation,
    /// The boot count; 0 if it is not known, which is enough to announce to the node.
    pub boot: u32,
    /// Grows whenever the node rejoins, from 0 when it boots.
    pub renewals: u32,
    /// The address where peers reach the node; at most 255 bytes, as the layout requires.
    pub address: String,
}

impl PeerIdentity {
    /// A node that has just booted.
    pub fn new(incarnation: Incarnation, boot: u32, address: impl Into<String>) -> Self {
        PeerIdentity { incarnation, boot, renewals: 0, address: address.into() }
    }
}

impl foca::Identity for PeerIdentity {
    type Addr = Incarnation;

    fn renew(&self) -> Option<Self> {
        // A damaged message can name a renewal that is millions ahead. Steps that grow get past it soon, and
        // so end the exchange with those who believe it.
        let step = 1 + self.renewals / 256;
        Some(PeerIdentity { renewals: self.renewals.checked_add(step)?, ..self.clone() })
    }

    fn addr(&self) -> Incarnation {
        self.incarnation
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self > adversary
    }
}

/// The pace of SWIM, in milliseconds, and its limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SwimConfig {
    /// How often the node probes one member.
    pub probe_interval_ms: u64,
    /// How long a direct answer may take before others are asked to probe; less than the probe
    /// interval.
    pub probe_timeout_ms: u64,
    /// How long a suspect has to answer before it is declared down.
    pub suspicion_ms: u64,
    /// How often an update is passed on.
    pub gossip_interval_ms: u64,
    /// How often the node announces itself to peers that are not alive.
    pub announce_interval_ms: u64,
    /// How many members are asked to probe for us, and how many are gossiped to at once.
    pub indirect_probes: usize,
    /// How many times one update is passed on.
    pub transmissions: u8,
    /// The most members, dead ones included.
    pub members_max: usize,
}

impl Default for SwimConfig {
    fn default() -> Self {
        SwimConfig {
            probe_interval_ms: 1000,
            probe_timeout_ms: 400,
            suspicion_ms: 3000,
            gossip_interval_ms: 200,
            announce_interval_ms: 2000,
            indirect_probes: 3,
            transmissions: 10,
            members_max: 2048,
        }
    }
}

impl SwimConfig {
    fn to_foca(self) -> foca::Config {
        let probe_ms = self.probe_interval_ms.max(2);
        let fanout = NonZeroUsize::new(self.indirect_probes).unwrap_or(NonZeroUsize::MIN);
        let gossip_ms = self.gossip_interval_ms.max(1);
        foca::Config {
            probe_period: Duration::from_millis(probe_ms),
            probe_rtt: Duration::from_millis(self.probe_timeout_ms.clamp(1, probe_ms - 1)),
            num_indirect_probes: fanout,
            max_transmissions: NonZeroU8::new(self.transmissions).unwrap_or(NonZeroU8::MIN),
            suspect_to_down_after: Duration::from_millis(self.suspicion_ms.max(1)),
            // Members that are down are not removed. One that comes back replaces its old identity.
            remove_down_after: None,
            max_packet_size: NonZeroUsize::new(SWIM_BYTES_MAX).unwrap_or(NonZeroUsize::MIN),
            notify_down_members: true,
            periodic_announce: None,
            periodic_announce_to_down_members: None,
            periodic_gossip: Some(PeriodicParams { frequency: Duration::from_millis(gossip_ms), num_members: fanout }),
        }
    }
}

/// What membership asks the node to send, or tells it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SwimOut {
    /// Deliver this to a peer, or drop it if there is no connection.
    Send {
        /// The receiver.
        to: Incarnation,
        /// The bytes for its `on_data`.
        data: Bytes,
    },
    /// This peer is now believed alive.
    Up(Incarnation),
    /// This peer is now believed dead.
    Down(Incarnation),
}

/// What SWIM says of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rumour {
    /// It answers.
    Alive,
    /// It missed a probe and has not answered yet.
    Suspect,
    /// It was declared dead, and has not come back.
    Down,
    /// SWIM has not heard of it.
    Unknown,
}

/// Why a peer's message was dropped. The sender is at fault. Only after `Rejected` may parts of the
/// message have been applied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SwimError {
    /// The message is larger than any that we would send.
    #[error("swim message of {bytes} bytes; the most is {bytes_max}")]
    TooLarge {
        /// The size of the message.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// The bytes are no SWIM message of ours.
    #[error("swim: {0}")]
    Malformed(#[from] Malformed),
    /// The message names another sender than the node whose stream it came on, or it names this
    /// node.
    #[error("swim message of {claimed} came from {from}")]
    WrongSender {
        /// The sender that the message names.
        claimed: Incarnation,
        /// The node whose stream it came on.
        from: Incarnation,
    },
    /// The message names so many unknown nodes that the limit would be exceeded.
    #[error("swim message would raise the members to {got}; the most is {max}")]
    TooManyMembers {
        /// How many members there would be.
        got: usize,
        /// The limit.
        max: usize,
    },
    /// `foca` found the message inconsistent.
    #[error("swim message rejected: {0}")]
    Rejected(String),
}

/// The membership of one node.
pub struct Membership {
    foca: Foca<PeerIdentity, Wire, Xoshiro256PlusPlus, NoCustomBroadcast>,
    config: SwimConfig,
    runtime: Runtime,
    peers: Vec<PeerIdentity>,
    /// The next peer to announce to, and when.
    announce_next: usize,
    announce_at: Option<Time>,
}

impl Membership {
    /// A node that knows no other. `seed`: from the node's generator. The same seed makes the same
    /// choices.
    pub fn new(me: PeerIdentity, seed: u64, config: SwimConfig) -> Self {
        let rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        Membership {
            runtime: Runtime::new(me.incarnation),
            foca: Foca::new(me, config.to_foca(), rng, Wire),
            config,
            peers: Vec::new(),
            announce_next: 0,
            announce_at: None,
        }
    }

    /// Sets the peers to stay in touch with, as the layout names them, and announces to the first
    /// of them.
    ///
    /// Call this again when the layout or an address changes.
    pub fn start(&mut self, now: Time, announce_to: &[PeerIdentity]) {
        self.runtime.now = now;
        let me = self.foca.identity().incarnation;
        self.peers = announce_to.iter().filter(|peer| peer.incarnation != me).cloned().collect();
        self.announce(now);
    }

    /// Takes a message from `from`, the node that the handshake of the stream named.
    pub fn on_data(&mut self, now: Time, from: Incarnation, data: Bytes) -> Result<(), SwimError> {
        self.runtime.now = now;
        if data.len() > SWIM_BYTES_MAX {
            return Err(SwimError::TooLarge { bytes: data.len(), bytes_max: SWIM_BYTES_MAX });
        }
        let named = wire::named(data.clone())?;
        if named.sender != from || from == self.foca.identity().incarnation {
            return Err(SwimError::WrongSender { claimed: named.sender, from });
        }
        let known: BTreeSet<Incarnation> = self.foca.iter_membership_state().map(|m| m.id().incarnation).collect();
        let got = known.union(&named.all).count();
        if got > self.config.members_max {
            return Err(SwimError::TooManyMembers { got, max: self.config.members_max });
        }
        self.foca.handle_data(&data, &mut self.runtime).map_err(|error| SwimError::Rejected(error.to_string()))
    }

    /// Lets time pass until `now`: probes, suspects, gossips, announces.
    pub fn tick(&mut self, now: Time) {
        self.runtime.now = now;
        while let Some(timer) = self.runtime.pop_due() {
            // An error means that a timer came out of order. `foca` recovers from that by itself.
            let _ = self.foca.handle_timer(timer, &mut self.runtime);
        }
        if self.announce_at.is_some_and(|at| at <= now) {
            self.announce(now);
        }
    }

    /// When `tick` next has something to do.
    pub fn next_timer(&self) -> Option<Time> {
        self.runtime.next_due().into_iter().chain(self.announce_at).min()
    }

    /// What came up since the last call. Changes come first, in key order and only the last one for
    /// each peer. Messages follow.
    pub fn take_output(&mut self) -> Vec<SwimOut> {
        self.runtime.take()
    }

    /// What SWIM says of `peer`. This node itself is alive.
    pub fn rumour(&self, peer: Incarnation) -> Rumour {
        if peer == self.foca.identity().incarnation {
            return Rumour::Alive;
        }
        match self.foca.iter_membership_state().find(|m| m.id().incarnation == peer).map(foca::Member::state) {
            Some(State::Alive) => Rumour::Alive,
            Some(State::Suspect) => Rumour::Suspect,
            Some(State::Down) => Rumour::Down,
            None => Rumour::Unknown,
        }
    }

    /// The current identity of this node.
    pub fn identity(&self) -> &PeerIdentity {
        self.foca.identity()
    }

    /// The current identity of `peer`, with the address that the peer gave.
    pub fn peer(&self, peer: Incarnation) -> Option<&PeerIdentity> {
        self.foca.iter_membership_state().map(foca::Member::id).find(|id| id.incarnation == peer)
    }

    /// Announces to a few of the peers that are not alive, in turn.
    ///
    /// `foca` stops all its timers when it believes everyone dead, so this must not be one of them.
    fn announce(&mut self, now: Time) {
        let alive: BTreeSet<Incarnation> = self.foca.iter_members().map(|m| m.id().incarnation).collect();
        let turn = self.peers.iter().enumerate().cycle().skip(self.announce_next).take(self.peers.len());
        let absent = turn.filter(|(_, peer)| !alive.contains(&peer.incarnation));
        let chosen: Vec<(usize, PeerIdentity)> =
            absent.take(ANNOUNCEMENTS_MAX).map(|(index, peer)| (index, peer.clone())).collect();
        self.announce_next = chosen.last().map_or(0, |(index, _)| (index + 1) % self.peers.len().max(1));
        for (_, peer) in chosen {
            // This fails only if the identities do not fit a message. The layout limits addresses,
            // so they do fit.
            let _ = self.foca.announce(peer, &mut self.runtime);
        }
        self.announce_at = (!self.peers.is_empty()).then(|| now.plus(self.config.announce_interval_ms.max(1)));
    }
}

#[cfg(test)]
mod tests;
