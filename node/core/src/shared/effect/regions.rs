//! The inputs and effects by which a node talks to other regions, and what it reports about them.

use crate::base::id::{ClusterId, Incarnation, Key, RegionId};
use crate::shared::message::{Progress, RegionCall, RegionReply};

/// Something that has come from another region.
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub enum RegionInput {
    /// The region `caller` asks something. The driver has checked its right to that name. The reply carries `token`.
    Call { token: u64, caller: String, call: RegionCall },
    /// A part of a call has come, on a stream whose earlier calls were from `from`.
    Calling { caller: String, from: RegionId },
    /// The cluster at the address of `region` has answered.
    Reply { region: String, reply: RegionReply },
    /// The stream to `region` is gone or did not open. No earlier call will be answered. `why` is empty if
    /// the driver has closed it.
    Down { region: String, why: String },
}

/// Something that the driver has to do for another region.
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub enum RegionEffect {
    /// Send this on the stream to `region`, and open one if there is none.
    Call { region: String, call: RegionCall },
    /// Answer the call with this token.
    Reply { token: u64, reply: RegionReply },
    /// Close the stream to `region`, so that the next one may reach another gateway.
    Hangup { region: String },
}

/// What one node knows of another region.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct RegionStatus {
    pub name: String,
    pub address: String,
    /// The cluster that was accepted under this name.
    pub cluster: Option<ClusterId>,
    /// Whether any bucket is exchanged with it.
    pub is_linked: bool,
    pub is_reachable: bool,
    /// Whether it answers, but nothing may be exchanged with it.
    pub is_refused: bool,
    /// What is wrong, and what to do; empty if nothing is.
    pub problem: String,
    pub silent_ms: u64,
    pub round_trip_ms: u64,
    pub sending: Progress,
    /// What its nodes have reported lately, each with the age of the report in milliseconds.
    pub receiving: Vec<(Progress, u64)>,
    pub states_sent: u64,
    pub state_bytes_sent: u64,
    pub hashes_sent: u64,
    /// The clock by which all ages here are measured.
    pub clock_ms: u64,
    /// Whether keys are on their way, or just were. On a slow link they hold up all answers.
    pub is_crossing: bool,
    /// The time since it last sent a call or a part of one, if that was lately.
    pub called_ms: Option<u64>,
    /// The lowest protocol level of its members; 0 if it is not known.
    pub level: u32,
    /// How far its clock is at least ahead, or behind if negative.
    pub clock_offset_ms: Option<i64>,
    /// This node knows of the losses that it had so long ago. `None` if its release reports none.
    pub losses_known_ms: Option<u64>,
    /// Whether it has yet to offer its keys again after the last loss of this region.
    pub owes_refill: bool,
}

/// Asks to be answered when other regions have a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegionWait {
    /// The key that was written.
    pub key: Key,
    /// The names of the regions.
    pub regions: Vec<String>,
    /// The nodes that have the write. With `None` it is yet to be made, and only the names are checked.
    pub holders: Option<Vec<Incarnation>>,
    /// The time left; 0 means the cluster's default.
    pub timeout_ms: u32,
}
