//! The words for the reasons of Redis errors, which metrics and commands share.

use crate::v1::RedisErrorReason;

impl RedisErrorReason {
    /// Its name in metrics and in JSON.
    pub fn label(self) -> &'static str {
        match self {
            RedisErrorReason::Unspecified => "unspecified",
            RedisErrorReason::Unsupported => "unsupported",
            RedisErrorReason::Limit => "limit",
            RedisErrorReason::Allowance => "allowance",
            RedisErrorReason::Probe => "probe",
            RedisErrorReason::Unknown => "unknown",
        }
    }
}
