//! What a write costs, and the one check of that against quotas, the index and the log.
//!
//! A write is judged twice. What its request alone says is judged before its read is stored, and what only its result
//! says is judged before that is saved. Each kind states both costs (`kinds`).

use super::admission::{Basis, Verdict};
use super::quotas::Growth;
use super::replica::Replica;
use crate::shared::effect::{Failure, Put};

/// What a write takes. By default that is nothing.
#[derive(Default)]
pub(super) struct Cost {
    /// What counts against quotas.
    pub(super) growth: Option<Growth>,
    pub(super) space: Option<SpaceFor>,
}

/// What must fit on this node.
pub(super) enum SpaceFor {
    /// The record with what was read.
    Read,
    /// That, and the record with the write.
    Write,
    /// That, and a value that the request did not announce, because a script has written it.
    Value,
    /// The same as a read, but an almost full disk or index takes nothing new.
    Repair,
}

impl Cost {
    pub(super) fn of_space(space: SpaceFor) -> Cost {
        Cost { growth: None, space: Some(space) }
    }

    /// Refuses `put` unless its bucket, its user and this node can bear the cost.
    pub(super) fn admit(&self, replica: &mut Replica, put: &Put, basis: Basis) -> Result<Verdict, Failure> {
        if let Some(growth) = self.growth {
            replica.quotas.check(replica.shared, put, growth)?;
        }
        match self.space {
            Some(SpaceFor::Write) => return replica.admission.check_write(replica.shared, put, basis),
            Some(SpaceFor::Value) => {
                replica.admission.check_value(replica.shared, put)?;
                return replica.admission.check_write(replica.shared, put, basis);
            }
            Some(SpaceFor::Read) => replica.admission.check_merge(&put.key, basis.seen, basis.held)?,
            Some(SpaceFor::Repair) => replica.admission.check_foreign_state(&put.key, basis.seen, basis.held)?,
            None => {}
        }
        Ok(Verdict::Write)
    }
}
