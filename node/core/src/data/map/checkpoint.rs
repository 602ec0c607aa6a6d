//! The *checkpoint* that a busy map gets before a round of reaping compacts it.
//!
//! - A *provisional increment* is that of a retry which found no earlier attempt. It is cancelled if that attempt
//!   turns up. Compaction makes it final, which must wait until it is `reapAfter` old.
//! - A *receipt* is an item that changes nothing in the map.
//! - The *granted hash* is the hash of the state that the members agree to compact in a round.
//!
//! In a map that has been idle for `reapAfter`, every provisional increment is old enough. A checkpoint marks a map
//! that has not been idle, and lists the newest increment of each actor that is old enough. It is stored in the
//! state, so the granted hash covers it, and all replicas compact the map in the same way.
//!
//! It is stored as a receipt of a synthetic actor, with the list as its name. The next update covers it like any
//! other receipt.

use bytes::{BufMut, Bytes, BytesMut};
use twox_hash::XxHash3_64;

use super::{items, payload};
use crate::base::codec::Reader;
use crate::base::id::{Incarnation, RequestId};
use crate::data::causality::{Actor, Context, Dot, Epoch, Item, Part, State, put_actor, read_actor};

/// The epoch of the synthetic actor. No node has boot 0, and number 0 is taken by the actors of combined counts.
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
