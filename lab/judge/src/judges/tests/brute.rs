//! The oracle tries all orders, with a state of its own. It shares only the account with the
//! judges.

use std::collections::BTreeSet;

use crate::judges::account::{Covers, Key, NEVER, NIL, OpKind, Operation, Seen, Value};
use crate::judges::linearizable::Model;

#[derive(Clone, Debug, PartialEq)]
struct State {
    one: Value,
    text: Vec<u32>,
    set: BTreeSet<Value>,
}

/// Whether some order of `key`'s operations explains all answers. It is slow, so keys must be
/// small.
pub(super) fn is_linearizable(key: &Key, model: Model) -> bool {
    let set = if key.initial == NIL { BTreeSet::new() } else { BTreeSet::from([key.initial]) };
    let state = State { one: key.initial, text: key.texts.symbols(key.initial), set };
    let mut placed = vec![false; key.operations.len()];
    search(key, model, &mut placed, &state)
}

fn search(key: &Key, model: Model, placed: &mut [bool], state: &State) -> bool {
    let left = |placed: &[bool], operation: usize| !placed[operation];
    let known = |operation: &Operation| operation.end < NEVER;
    if key.operations.iter().enumerate().all(|(place, operation)| !left(placed, place) || !known(operation)) {
        return true;
    }
    for place in 0..placed.len() {
        let operation = &key.operations[place];
        let is_first = |placed: &[bool]| {
            let mut others = key.operations.iter().enumerate();
            others.all(|(other, before)| !left(placed, other) || before.end >= operation.start)
        };
        if placed[place] || !is_first(placed) {
            continue;
        }
        if let Some(after) = apply(key, model, state, &operation.did) {
            placed[place] = true;
            let found = search(key, model, placed, &after);
            placed[place] = false;
            if found {
                return true;
            }
        }
    }
    false
}

fn apply(key: &Key, model: Model, state: &State, did: &OpKind) -> Option<State> {
    let mut after = state.clone();
    match did {
        OpKind::Read(Seen::Anything) => {}
        OpKind::Read(Seen::One(value)) if model == Model::Append => {
            (key.texts.symbols(*value) == state.text).then_some(())?;
        }
        OpKind::Read(Seen::One(value)) => (*value == state.one).then_some(())?,
        OpKind::Read(Seen::Many(values)) if model == Model::AnySibling => {
            let is_there = match (state.set.is_empty(), state.one) {
                (true, _) => values.is_empty(),
                (false, NIL) => state.set.iter().any(|held| values.contains(held)),
                (false, newest) => values.contains(&newest),
            };
            is_there.then_some(())?;
        }
        OpKind::Read(Seen::Many(values)) => {
            (values.iter().copied().collect::<BTreeSet<_>>() == state.set).then_some(())?;
        }
        OpKind::Write(value) if model == Model::Append => after.text = key.texts.symbols(*value),
        OpKind::Write(value) => after.one = *value,
        OpKind::Swap { from, to } => {
            (*from == state.one).then_some(())?;
            after.one = *to;
        }
        OpKind::Differs(value) => (*value != state.one).then_some(())?,
        OpKind::Append(symbols) => after.text.extend_from_slice(symbols),
        OpKind::Add(value) => {
            after.set.insert(*value);
        }
        OpKind::Replace { id, is_delete, covers } => {
            after.set.retain(|held| matches!(covers, Covers::These(covers) if !covers.contains(held)));
            after.set.extend((!is_delete).then_some(*id));
            // The newest value, for the lenient model.
            after.one = match is_delete {
                false => *id,
                true if after.set.contains(&state.one) => state.one,
                true => NIL,
            };
        }
    }
    Some(after)
}
