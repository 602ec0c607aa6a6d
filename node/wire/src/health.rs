//! The health of a node, as its messages and its status name it.

use driftkv_core::effect::{Health, HealthReport};
use driftkv_proto::v1;

/// The wire form of a health.
pub fn to_wire(health: Health) -> v1::Health {
    match health {
        Health::Working => v1::Health::Working,
        Health::Recovering => v1::Health::Recovering,
        Health::InMinority => v1::Health::InMinority,
        Health::IndexFull => v1::Health::IndexFull,
        Health::DiskFull => v1::Health::DiskFull,
        Health::CutOff => v1::Health::CutOff,
        Health::Stalled => v1::Health::Stalled,
    }
}

/// Reads a report. A sickness of a later release counts as the worst one.
pub(crate) fn report_from_wire(health: i32, changes: u64) -> HealthReport {
    let health = match v1::Health::try_from(health).unwrap_or(v1::Health::Stalled) {
        v1::Health::Working => Health::Working,
        v1::Health::Recovering => Health::Recovering,
        v1::Health::InMinority => Health::InMinority,
        v1::Health::IndexFull => Health::IndexFull,
        v1::Health::DiskFull => Health::DiskFull,
        v1::Health::CutOff => Health::CutOff,
        v1::Health::Stalled => Health::Stalled,
    };
    HealthReport { changes, health }
}
