//! The *checkpoint* of a busy map says that it has not been idle for `reapAfter`, and which of its
//! provisional increments are old all the same. It is part of the state, so what a round makes of a map
//! still follows from the granted hash alone.
//!
//! It is a receipt of a writer that is no node, and the next update covers it like any other. Its name lists the newest
//! old provisional increment of each actor.

use bytes::{BufMut, Bytes, BytesMut};
use twox_hash::XxHash3_64;

use super::{items, payload};
use crate::base::codec::Reader;
use crate::base::id::{Incarnation, RequestId};
use crate::data::causality::{Actor, Context, Dot, Epoch, Item, Part, State, put_actor, read_actor};

/// No node has a boot 0, and combined counts have the number 0.
const EPOCH: Epoch = Epoch { boot: 0, number: 1 };

/// Gives `state` a new checkpoint. `old` covers what the map knew `reapAfter` ago.
pub(crate) fn write(state: &mut State, old: &Context) {
    let provisionals =
        items(state).filter(|(dot, _, item)| matches!(item.part, Part::Provisional { .. }) && old.covers(*dot));
    let newest = Context(provisionals.map(|(dot, _, _)| (dot.actor, dot.counter)).collect());
    let mut name = BytesMut::new();
    for (actor, counter) in newest.0 {
        put_actor(&mut name, actor);
        name.put_u64(counter);
    }
    let hash = XxHash3_64::oneshot_with_seed(state.hash(), &name);
    let dot = Dot { actor: Actor { incarnation: Incarnation(hash), epoch: EPOCH }, counter: 1 };
    let item = Item { name: name.freeze(), update_hash: 0, part: Part::Receipt };
    state.retain(|dot, _| dot.actor.epoch != EPOCH);
    state.add(dot, payload(RequestId(hash.into()), item, Bytes::new(), None));
}

/// The context that covers the old provisional increments, if `state` has a checkpoint.
pub(crate) fn read(state: &State) -> Option<Context> {
    let (_, _, item) = items(state).find(|(dot, _, item)| dot.actor.epoch == EPOCH && item.part == Part::Receipt)?;
    let mut r = Reader::new(item.name.clone());
    Some(Context(std::iter::from_fn(|| read_actor(&mut r).ok().zip(r.u64().ok())).collect()))
}
