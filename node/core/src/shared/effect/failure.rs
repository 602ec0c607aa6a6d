//! Why a request failed, and whether its put may have been applied all the same.
//!
//! Invariant: a failure is certain only if no attempt of its put was applied, or ever will be.

use crate::base::script::Interrupt;

/// Why a request failed. It has changed nothing, unless [`Failure::maybe_applied`] says otherwise.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)]
pub enum Failure {
    #[error("quorum not reached: needed {needed} replicas, got {} ({primaries} primaries, {fallbacks} fallbacks)", primaries + fallbacks)]
    QuorumNotReached { needed: u32, primaries: u32, fallbacks: u32, maybe_applied: bool },
    #[error("deadline exceeded: needed {needed} replicas, got {} in time ({primaries} primaries, {fallbacks} fallbacks)", primaries + fallbacks)]
    DeadlineExceeded { needed: u32, primaries: u32, fallbacks: u32, maybe_applied: bool },
    /// The quorum was not reached, and a record that could have counted is damaged.
    #[error(
        "a copy of the key is damaged, and no good copy has been found; `driftkv damage` shows whether the key waits for a node or is lost"
    )]
    Damaged { needed: u32, primaries: u32, fallbacks: u32, maybe_applied: bool },
    #[error(
        "overloaded: {in_flight} requests are in flight on this node, too many to take another; try again later or another node"
    )]
    Overloaded { in_flight: u32 },
    /// The driver keeps its room for other clients. The text says which room, and when to try again.
    #[error("overloaded: {0}")]
    OverShare(String),
    #[error("{0}")]
    InvalidArgument(String),
    #[error("{what} has {bytes} bytes; this cluster takes at most {bytes_max}")]
    TooLarge { what: String, bytes: u64, bytes_max: u64 },
    #[error("bad context: {0}; read the key again and use the context of that answer")]
    BadContext(String),
    #[error(
        "the key has {siblings} siblings, the most this cluster takes ({siblings_max}), and this put covers none; read the key and put with its context"
    )]
    TooManySiblings { siblings: u32, siblings_max: u32 },
    #[error(
        "with this update, the map has {names} names; this cluster takes at most {names_max} (limits.namesMax); remove some, or spread them over several keys"
    )]
    TooManyNames { names: u32, names_max: u32 },
    #[error("the key already has a live value{}; create_only refuses", siblings_of(*siblings))]
    AlreadyExists { siblings: u32 },
    #[error("this node is not ready: {0}")]
    NotReady(String),
    #[error("forwarded to a node that is not on the key's preference list")]
    NotResponsible,
    #[error("this node is stopping")]
    ShuttingDown { maybe_applied: bool },
    #[error("{}", full(*bytes_free, *bytes_reserved))]
    DiskFull { bytes_free: u64, bytes_reserved: u64 },
    /// `node` has no space for a new key. `bytes_max` is its limit, or 0 if that is not known here.
    #[error(
        "index full: {node} has no memory left for new keys{}; delete keys, add nodes, or raise its memory or --index-bytes-max",
        limit_of(*bytes_max)
    )]
    IndexFull { node: String, bytes_max: u64 },
    /// The text says which limit of which bucket or user.
    #[error("quota exceeded: {0}; delete keys, or have the limit raised. Expired keys count for about reapAfter")]
    QuotaExceeded(String),
    #[error("an earlier write with this request id wrote something else; a new write needs a new id")]
    RequestIdReused,
    #[error("the key has changed since its context was read; read it again")]
    Conflict,
    #[error("{}", too_old(*age_ms, *max_age_ms))]
    TooOld { age_ms: Option<u64>, max_age_ms: u32 },
    /// The text names the regions for which the write has waited.
    #[error("this region has the write, but {0} did not confirm it in time; it is still on its way")]
    RegionSilent(String),
    /// This attempt was refused, but another attempt of the same put may be applied.
    #[error("{0}")]
    InDoubt(Box<Failure>),
}

impl Failure {
    /// Whether the put may be visible despite this failure, or become visible later.
    pub fn maybe_applied(&self) -> bool {
        match self {
            Failure::QuorumNotReached { maybe_applied, .. }
            | Failure::DeadlineExceeded { maybe_applied, .. }
            | Failure::Damaged { maybe_applied, .. }
            | Failure::ShuttingDown { maybe_applied } => *maybe_applied,
            other => matches!(other, Failure::InDoubt(_) | Failure::RegionSilent(_)),
        }
    }

    /// Why the last attempt failed.
    pub fn cause(&self) -> &Failure {
        match self {
            Failure::InDoubt(cause) => cause,
            other => other,
        }
    }

    /// The same failure for a put that was sent before, with an unknown outcome. Two refusals speak for all
    /// attempts: the id belongs to another put, or the leader has found a conflict that leaves no doubt.
    pub fn of_retry(self) -> Failure {
        if matches!(self, Failure::RequestIdReused | Failure::Conflict) { self } else { self.with_unknown_outcome() }
    }

    /// The same lack of a quorum, which names damage as its cause if `is_damaged`.
    pub(crate) fn blaming_damage(self, is_damaged: bool) -> Failure {
        match self {
            Failure::QuorumNotReached { needed, primaries, fallbacks, maybe_applied }
            | Failure::DeadlineExceeded { needed, primaries, fallbacks, maybe_applied }
                if is_damaged =>
            {
                Failure::Damaged { needed, primaries, fallbacks, maybe_applied }
            }
            other => other,
        }
    }

    /// The same failure for a put that may have been applied.
    pub(crate) fn with_unknown_outcome(mut self) -> Failure {
        match &mut self {
            Failure::QuorumNotReached { maybe_applied, .. }
            | Failure::DeadlineExceeded { maybe_applied, .. }
            | Failure::Damaged { maybe_applied, .. }
            | Failure::ShuttingDown { maybe_applied } => *maybe_applied = true,
            Failure::InDoubt(_) | Failure::RegionSilent(_) => {}
            _ => return Failure::InDoubt(Box::new(self)),
        }
        self
    }

    /// The same failure for a put that only reads, and so has had no effect.
    pub fn without_effect(mut self) -> Failure {
        match &mut self {
            Failure::QuorumNotReached { maybe_applied, .. }
            | Failure::DeadlineExceeded { maybe_applied, .. }
            | Failure::Damaged { maybe_applied, .. }
            | Failure::ShuttingDown { maybe_applied } => *maybe_applied = false,
            Failure::InDoubt(cause) => return Failure::clone(cause).without_effect(),
            _ => {}
        }
        self
    }
}

impl From<Interrupt> for Failure {
    fn from(interrupt: Interrupt) -> Failure {
        match interrupt {
            Interrupt::Limit(why) => Failure::InvalidArgument(why),
            Interrupt::Busy => Failure::OverShare("scripts have had their share of this node's time".to_owned()),
        }
    }
}

fn siblings_of(siblings: u32) -> String {
    if siblings > 1 { format!(" ({siblings} siblings)") } else { String::new() }
}

fn limit_of(bytes_max: u64) -> String {
    if bytes_max > 0 { format!(" (its limit is {bytes_max} bytes)") } else { String::new() }
}

fn too_old(age_ms: Option<u64>, max_age_ms: u32) -> String {
    let age = match age_ms {
        Some(age_ms) => format!("may miss what was written in the last {age_ms} ms"),
        None => "does not know how old its data is".to_owned(),
    };
    format!("this node {age}, and the read allows {max_age_ms} ms; a linearizable read is always new")
}

fn full(bytes_free: u64, bytes_reserved: u64) -> String {
    match bytes_reserved {
        0 => "the disks of too many nodes that should keep the value are full".to_owned(),
        _ => format!("the disk has {bytes_free} bytes left, and this write needs {bytes_reserved}"),
    }
}
