//! A node shows nothing before it is synced. Everything that it shows is on its own synced disk, or
//! came in the answer to a fetch. The sender of that answer had it synced, by this same rule.
//! Source: docs/design.md, Durability. One message is exempt: a coordinator may send the
//! `Replicate` of a new put before its own sync. A leader also mints a new event when it writes a value back.
//! The rule is checked for pushed states, answers to fetches, acknowledgements, listed keys and
//! contexts. It is not checked for the hashes of whole trees.

use std::collections::BTreeMap;

use driftkv_core::causality::{Context, Dot, State, state_hash};
use driftkv_core::config::Mode;
use driftkv_core::decode_forwarded_outcome;
use driftkv_core::effect::{Failure, Put, Reply};
use driftkv_core::id::Key;
use driftkv_core::message::{BatchAnswer, BatchQuestion, Message, Purpose};
use driftkv_core::tree::item_hash;

use super::forwarded_once::Forwards;
use crate::facts::{Facts, covers};
use crate::trace;
use crate::world::clusters::context_in;

/// The states that nodes pushed, the keys that they fetched, and the puts that they forwarded, by
/// sender and operation.
#[derive(Debug, Default)]
pub struct Shown {
    kept: BTreeMap<(usize, u64), (Key, Context)>,
    asked: BTreeMap<(usize, u64), Key>,
    batches: BTreeMap<(usize, u64, usize), Vec<BatchQuestion>>,
    forwarded: BTreeMap<(usize, u64), Put>,
}

/// Whether a node may show this event of this key.
fn may_show(facts: &Facts, node: usize, key: &Key, dot: Dot) -> bool {
    facts.has_on_disk(node, key, dot.actor, dot.counter) || facts.has_fetched(node, key, dot.actor, dot.counter)
}

fn tops(context: &Context) -> impl Iterator<Item = Dot> {
    context.0.iter().map(|(actor, top)| Dot { actor: *actor, counter: *top })
}

impl Shown {
    /// Records a message. Returns what it reveals too early, if anything.
    pub fn sends(&mut self, from: usize, to: usize, message: &Message, facts: &Facts) -> Option<String> {
        let early = |key: &Key, dot: Dot, what: &str| {
            Some(format!("n{from} {what} {} of {:?} before its sync", trace::dot(dot), key.key()))
        };
        match message {
            Message::Replicate(r) => {
                let context = State::decode(r.state.clone()).ok()?.context();
                let shown = tops(&context).find(|dot| !may_show(facts, from, &r.key, *dot));
                self.kept.insert((from, r.op), (r.key.clone(), context));
                let is_write_back = r.purpose == Purpose::Repair && facts.config.mode == Mode::Leader;
                shown
                    .filter(|_| r.purpose != Purpose::Put && !is_write_back)
                    .and_then(|dot| early(&r.key, dot, "pushes"))
            }
            Message::Fetch(fetch) => {
                self.asked.insert((from, fetch.op), fetch.key.clone());
                None
            }
            Message::FetchReply(reply) => {
                let key = self.asked.get(&(to, reply.op))?;
                let context = State::decode(reply.state.clone()?).ok()?.context();
                let shown = tops(&context).find(|dot| !facts.has_on_disk(from, key, dot.actor, dot.counter));
                shown.and_then(|dot| early(key, dot, "shows"))
            }
            Message::FetchBatch { op, questions } => {
                self.batches.insert((from, *op, to), questions.clone());
                None
            }
            Message::FetchBatchReply { op, answers } => {
                let digest = |(question, answer): (&BatchQuestion, &BatchAnswer)| match answer {
                    BatchAnswer::Digest(digest) => *digest,
                    BatchAnswer::State(state) => item_hash(&question.place, state_hash(state)),
                    BatchAnswer::Large | BatchAnswer::Declined => 0,
                };
                let mut digests = self.batches.get(&(to, *op, from))?.iter().zip(answers).map(digest);
                let shown = digests.find(|digest| *digest != 0 && !facts.had_hash(from, *digest));
                shown.map(|digest| format!("n{from} gives the digest {digest:x} before its sync"))
            }
            Message::ReplicateAck { op, .. } => {
                let (key, context) = self.kept.get(&(to, *op))?;
                let shown = tops(context).find(|dot| !facts.has_on_disk(from, key, dot.actor, dot.counter));
                shown.and_then(|dot| early(key, dot, "acknowledges"))
            }
            Message::TreeKeys { keys, .. } => {
                let shown = keys.iter().find(|(key, hash)| !facts.had_hash(from, item_hash(key, *hash)));
                shown.map(|(_, hash)| format!("n{from} lists a key with hash {hash:x}, which it never had synced"))
            }
            Message::Forward { op, put, .. } => {
                self.forwarded.insert((from, *op), driftkv_core::decode_forwarded_put(put.clone()).ok()?);
                None
            }
            Message::ForwardReply { op, outcome, .. } => {
                let outcome = decode_forwarded_outcome(outcome.clone()).ok()?;
                let Reply::Put { context, .. } = outcome.ok()? else { return None };
                check_put(from, self.forwarded.get(&(to, *op))?, &context, facts)
            }
            _ => None,
        }
    }

    /// Checks the answer to a client. Returns what it reveals too early, if anything.
    pub fn replies(
        &self,
        node: usize,
        token: u64,
        outcome: &Result<Reply, Failure>,
        facts: &Facts,
        forwards: &Forwards,
    ) -> Option<String> {
        match outcome.as_ref().ok()? {
            Reply::Get { context, .. } => {
                let key = &facts.get_of(token)?.key;
                let context = context_in(context, key)?;
                let shown = tops(&context).find(|dot| !may_show(facts, node, key, *dot))?;
                Some(format!("n{node} answers a get with {} before its sync", trace::dot(shown)))
            }
            Reply::Put { context, .. } => {
                let put = facts.put_of(token).filter(|put| !forwards.has_forwarded(node, put.request))?;
                check_put(node, put, context, facts)
            }
            Reply::Map { .. } | Reply::Redis { .. } => None,
        }
    }
}

/// Checks the context in the answer to a put. A fallback that has no space for its own hint may
/// still show the new event, because W other nodes have it. It may also show what the client's own
/// context covers.
fn check_put(node: usize, put: &Put, context: &bytes::Bytes, facts: &Facts) -> Option<String> {
    let context = context_in(context, &put.key)?;
    let asked = &facts.sent.get(&put.request)?.context;
    let is_held = |dot: Dot| {
        let is_own = facts.dots_of.get(&put.request).is_some_and(|dots| dots.contains(&dot));
        is_own && facts.holders(&put.key, put.request) != (0, 0) && !facts.is_primary(node, &put.key)
    };
    let may = |dot: &Dot| may_show(facts, node, &put.key, *dot) || covers(asked, *dot) || is_held(*dot);
    let shown = tops(&context).find(|dot| !may(dot))?;
    Some(format!("n{node} answers put {} with {} before its sync", put.request.0 >> 64, trace::dot(shown)))
}
