//! What the rules of all conditions share.
//! Not here: which conditions a status has, and their transition times (`status`).

use super::Inputs;
use crate::controller::reason::Reason;

/// What a condition says, before it gets its transition time.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ConditionDraft {
    pub(super) kind: &'static str,
    pub(super) holds: Option<bool>,
    pub(super) reason: Reason,
    pub(super) message: String,
}

pub(super) fn draft(
    kind: &'static str,
    holds: impl Into<Option<bool>>,
    reason: Reason,
    message: impl Into<String>,
) -> ConditionDraft {
    ConditionDraft { kind, holds: holds.into(), reason, message: message.into() }
}

pub(super) fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// Whether the nodes formed one cluster when they were last seen.
pub(super) fn was_formed(inputs: &Inputs<'_>) -> bool {
    inputs.cluster.status.as_ref().is_some_and(|last| last.layout_version > 0)
}
