//! Decides which keys are plain registers, so that zones can judge them: no delete was sent, and no
//! read returned more than one value.
//!
//! This is sound. Take any order of puts and reads in which siblings explain all answers. At each
//! read the last put is in the state, and the state has one value, so it is what the last put left.
//! A key that is not linearizable as a register is therefore not linearizable with siblings either.
//! Deletes break this: a delete that had not seen everything leaves an older value, and an empty
//! answer does not name its delete.
//!
//! The converse is false. Zones do not notice a lost sibling that nobody had read. `sessions` and
//! the final read of the laboratory do.

use crate::judges::account::{Key, NIL, OpKind, Operation, Seen};

/// Whether `key` is a plain register.
pub(super) fn is_register(key: &Key) -> bool {
    let does_fit = |operation: &Operation| match &operation.did {
        OpKind::Replace { is_delete, .. } => !is_delete,
        OpKind::Read(Seen::Many(values)) => values.len() <= 1,
        _ => false,
    };
    key.foreign.is_empty() && key.operations.iter().all(does_fit)
}

/// Converts a plain register into the form that zones take.
pub(super) fn as_register(key: Key) -> Key {
    let operations = key.operations.into_iter().map(plain).collect();
    // A register does not depend on what a put covers.
    Key { operations, has_unknown_contexts: false, ..key }
}

fn plain(operation: Operation) -> Operation {
    let did = match operation.did {
        OpKind::Replace { id, .. } => OpKind::Write(id),
        OpKind::Read(Seen::Many(values)) => OpKind::Read(Seen::One(values.first().copied().unwrap_or(NIL))),
        other => other,
    };
    Operation { did, ..operation }
}
