//! How the requests of a plan are made. These settings do not change the operations, but what the
//! store has to do for them.

use std::fmt;
use std::time::Duration;

use driftkv_proto::v1::ReadMode;
use serde::{Deserialize, Serialize};

use super::{DURATION_MAX, PlanError, whole_ms};

const CONNECTIONS_MAX: usize = 1_000;

/// Settings that all requests of a plan share.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    /// What a get guarantees.
    pub read_mode: Reads,
    /// How many replicas a read needs. 0 stands for the cluster's default.
    pub r: u32,
    /// How many replicas must have a write on disk. 0 stands for the cluster's default.
    pub w: u32,
    /// How long an operation may take after it is sent.
    #[serde(rename = "timeout_ms", with = "whole_ms")]
    pub timeout: Duration,
    /// How long a failed operation is retried, counted from its first attempt. Retries go to other
    /// nodes and keep the request id. 0 turns retries off. With retries, `timeout` limits each
    /// attempt.
    #[serde(rename = "retry_ms", with = "whole_ms", default)]
    pub retry: Duration,
    /// The number of streams to each node.
    pub connections: usize,
    /// Whether the requests go to the Redis API, as `GET`, `SET` and `DEL`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub redis: bool,
}

/// What a get guarantees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reads {
    /// R replicas answered.
    #[default]
    Eventual,
    /// The result is never older than that of an earlier monotonic get.
    Monotonic,
    /// The result is the newest value. Only clusters with a leader take such reads.
    Linearizable,
}

impl Default for Request {
    fn default() -> Self {
        Self {
            read_mode: Reads::Eventual,
            r: 0,
            w: 0,
            timeout: Duration::from_secs(5),
            retry: Duration::ZERO,
            connections: 1,
            redis: false,
        }
    }
}

impl Request {
    pub(super) fn check(&self) -> Result<(), PlanError> {
        match self {
            Self { timeout, .. } if !(Duration::from_millis(1)..=DURATION_MAX).contains(timeout) => {
                Err(PlanError::new("timeout", "it must be a millisecond or more, and a year or less"))
            }
            Self { retry, .. } if *retry > DURATION_MAX => Err(PlanError::new("retry", "it must be a year or less")),
            Self { connections, .. } if !(1..=CONNECTIONS_MAX).contains(connections) => {
                Err(PlanError::new("connections", format!("there must be 1 to {CONNECTIONS_MAX}, not {connections}")))
            }
            _ => Ok(()),
        }
    }

    fn streams(&self) -> String {
        if self.connections == 1 { "1 stream".to_owned() } else { format!("{} streams", self.connections) }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quorum = |count: u32| if count == 0 { "the cluster's".to_owned() } else { count.to_string() };
        let (r, w, seconds) = (quorum(self.r), quorum(self.w), self.timeout.as_secs_f64());
        if self.redis {
            write!(out, "Redis API, timeout {seconds} s")?;
        } else {
            write!(out, "{} reads, R {r}, W {w}, timeout {seconds} s, {} a node", self.read_mode, self.streams())?;
        }
        match self.retry.as_secs_f64() {
            0.0 => Ok(()),
            seconds => write!(out, ", tried again for {seconds} s"),
        }
    }
}

/// Prints the name that files and the command line use.
impl fmt::Display for Reads {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Eventual => "eventual",
            Self::Monotonic => "monotonic",
            Self::Linearizable => "linearizable",
        })
    }
}

impl From<Reads> for ReadMode {
    fn from(reads: Reads) -> Self {
        match reads {
            Reads::Eventual => Self::Eventual,
            Reads::Monotonic => Self::Monotonic,
            Reads::Linearizable => Self::Linearizable,
        }
    }
}
