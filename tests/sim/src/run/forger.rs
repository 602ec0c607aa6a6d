//! A client that invents writers. Each of its puts has a context with a valid checksum, which names new ones. It
//! has a key of its own.

use std::collections::BTreeSet;

use bytes::Bytes;
use driftkv_core::causality::{Actor, Context, Epoch};
use driftkv_core::effect::{Put, Request, Write};
use driftkv_core::id::{Incarnation, Key, RequestId};
use driftkv_core::time::Time;

use super::shape::Shape;
use crate::world::{MACHINES_MAX, WRITERS_MAX, World};

/// The first token of its requests. Those of all other clients are lower.
pub const FORGED: u64 = 1 << 32;
const INTERVAL_MS: u64 = 150;

/// The forger of a run.
#[derive(Debug)]
pub struct Forger {
    /// When it sends its next put; `None` if the run has no forger.
    next: Option<Time>,
}

impl Forger {
    /// It has sent nothing yet.
    pub fn new(shape: Shape) -> Forger {
        Forger { next: shape.has_forger.then_some(Time(INTERVAL_MS)) }
    }

    /// If it is time, sends a put. Nobody waits for the answer.
    pub fn act(&mut self, world: &mut World) {
        let Some(Time(at)) = self.next.filter(|next| world.now >= *next) else { return };
        self.next = Some(Time(at + INTERVAL_MS));
        let (key, token) = (Key::new("b", "forged"), FORGED + at);
        let incarnation = Incarnation(MACHINES_MAX as u64 + at);
        let writer = |number| (Actor { incarnation, epoch: Epoch { boot: 1, number } }, 1);
        let context = Context((0..WRITERS_MAX as u64 * 3 / 4).map(writer).collect());
        let put = Put {
            key: key.clone(),
            write: Write::value(Some(Bytes::from_static(b"forged"))),
            ttl_ms: None,
            request: RequestId(u128::from(token) << 64),
            is_retry: false,
            user: Bytes::new(),
            r: 0,
            w: 0,
            timeout_ms: 0,
        }
        .with_context(context.to_token(world.layout(0).cluster_id, &key));
        world.announce(&put, &BTreeSet::new());
        let node = world.any_node();
        world.ask(node, token, Request::Put(put));
    }
}
