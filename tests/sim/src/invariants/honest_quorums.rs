//! The counts in replies are honest, and count primaries and fallbacks separately.
//! - A successful put names no more replicas than have it on their synced disks.
//! - A get names no more replicas than answered, and counts each node once.
//! - No request succeeds with fewer replicas than it asked for.
//!
//! Source: docs/design.md, Get and delete, and Hints.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_core::causality::{Kind, State};
use driftkv_core::decode_forwarded_outcome;
use driftkv_core::effect::{Achieved, Failure, Get, Input, Intent, Put, ReadMode, Reply, Request};
use driftkv_core::id::Key;
use driftkv_core::message::{BatchAnswer, Message};

use super::forwarded_once::Forwards;
use crate::facts::Facts;
use crate::world::index;

/// A node, and the number of one of its operations.
type Op = (usize, u64);

/// Which fetches belong to which get, and which nodes answered each fetch.
#[derive(Debug, Default)]
pub struct Quorums {
    /// The node that is stepping now, and the gets among its inputs.
    stepping: Option<(usize, Vec<(u64, Key)>)>,
    /// The fetches that may belong to a get. They were sent in the step that received it.
    fetches: BTreeMap<u64, BTreeSet<Op>>,
    /// The node and the key of each watch that has no answer. Any later fetch for watches may belong to it.
    watches: BTreeMap<u64, (usize, Key)>,
    /// The same for the gets that have joined a batch. Any later fetch of their key may belong to them.
    batched: BTreeMap<u64, (usize, Key)>,
    /// The keys for which an operation has asked a node, and the nodes that have answered for each key.
    keys: BTreeMap<(Op, usize), Vec<Key>>,
    answered: BTreeMap<(Op, Key), BTreeSet<usize>>,
}

impl Quorums {
    /// A node is about to step these inputs.
    pub fn steps(&mut self, node: usize, inputs: &[Input], facts: &mut Facts) {
        let mut gets = Vec::new();
        for input in inputs {
            match input {
                Input::Client { token, request: Request::Get(get), .. } => gets.push((*token, get.key.clone())),
                Input::Watch { token, watch, .. } => _ = self.watches.insert(*token, (node, watch.get.key.clone())),
                Input::Peer { from, envelope, .. } => self.hears(node, index(*from), &envelope.message, facts),
                _ => {}
            }
        }
        self.stepping = Some((node, gets));
    }

    /// The step is over.
    pub fn stepped(&mut self) {
        self.stepping = None;
    }

    /// Records a message that leaves `from`.
    pub fn sends(&mut self, from: usize, to: usize, message: &Message) {
        let (op, keys, is_watched) = match message {
            Message::Fetch(fetch) => ((from, fetch.op), vec![fetch.key.clone()], fetch.is_watched),
            Message::FetchBatch { op, questions } => {
                ((from, *op), questions.iter().filter_map(|it| Key::from_storage_key(&it.place)).collect(), false)
            }
            _ => return,
        };
        let earlier = if is_watched { &self.watches } else { &self.batched };
        for (token, _) in earlier.iter().filter(|(_, (node, key))| *node == from && keys.contains(key)) {
            self.fetches.entry(*token).or_default().insert(op);
        }
        let gets = self.stepping.iter().filter(|(node, _)| *node == from).flat_map(|(_, gets)| gets);
        for (token, key) in gets.filter(|(_, key)| keys.contains(key)) {
            self.fetches.entry(*token).or_default().insert(op);
            self.batched.extend(matches!(message, Message::FetchBatch { .. }).then(|| (*token, (from, key.clone()))));
        }
        self.keys.insert((op, to), keys);
    }

    /// Records a message that reaches `node`.
    fn hears(&mut self, node: usize, from: usize, message: &Message, facts: &mut Facts) {
        let (op, answers) = match message {
            Message::FetchReply(it) => {
                (it.op, vec![it.state.clone().map_or(BatchAnswer::Digest(0), BatchAnswer::State)])
            }
            Message::FetchBatchReply { op, answers } => (*op, answers.clone()),
            _ => return,
        };
        for (key, answer) in self.keys.get(&((node, op), from)).into_iter().flatten().zip(answers) {
            match answer {
                BatchAnswer::Large | BatchAnswer::Declined => continue,
                BatchAnswer::State(state) => {
                    State::decode(state).iter().for_each(|it| facts.note_fetched(node, key, it))
                }
                BatchAnswer::Digest(_) => {}
            }
            self.answered.entry(((node, op), key.clone())).or_default().insert(from);
        }
    }

    /// Checks the counts in a coordinator's answer to the node that forwarded the put. Returns what
    /// is wrong, if anything.
    pub fn forward_reply(
        &self,
        from: usize,
        to: usize,
        message: &Message,
        facts: &Facts,
        forwards: &Forwards,
    ) -> Option<String> {
        let Message::ForwardReply { op, outcome, .. } = message else { return None };
        let put = forwards.put(to, *op)?;
        match decode_forwarded_outcome(outcome.clone()) {
            Ok(Ok(Reply::Put { achieved, .. })) => check_put(from, put, &achieved, facts),
            Ok(_) => None,
            Err(e) => Some(format!("n{from} answers n{to} with something that is not an outcome: {e}")),
        }
    }

    /// Checks the counts in the answer to a client. Returns what is wrong, if anything.
    pub fn replies(
        &mut self,
        node: usize,
        token: u64,
        outcome: &Result<Reply, Failure>,
        facts: &Facts,
        forwards: &Forwards,
    ) -> Option<String> {
        self.watches.remove(&token);
        self.batched.remove(&token);
        let reply = outcome.as_ref().ok()?;
        let achieved = reply.achieved();
        if achieved.nodes.len() < (achieved.primaries + achieved.fallbacks) as usize {
            return Some(format!("n{node} counts nodes that it does not name: {achieved:?}"));
        }
        match reply {
            Reply::Put { achieved, .. } => {
                let put = facts.put_of(token).filter(|put| !forwards.has_forwarded(node, put.request))?;
                check_put(node, put, achieved, facts)
            }
            Reply::Get { achieved, .. } => self.check_get(node, token, facts.get_of(token)?, achieved, facts),
            Reply::Map { .. } | Reply::Redis { .. } => None,
        }
    }

    fn check_get(&self, node: usize, token: u64, get: &Get, achieved: &Achieved, facts: &Facts) -> Option<String> {
        let majority = facts.config.replication_factor / 2 + 1;
        let r = if get.r == 0 { facts.config.read_quorum } else { get.r };
        let needed = if get.mode == ReadMode::Monotonic { r.max(majority) } else { r };
        let none = BTreeSet::new();
        let ops = self
            .fetches
            .get(&token)
            .into_iter()
            .flatten()
            .map(|op| self.answered.get(&(*op, get.key.clone())).unwrap_or(&none));
        let is_backed = |peers: &BTreeSet<usize>| {
            let nodes = peers.iter().chain([&node]).collect::<BTreeSet<_>>();
            let primaries = nodes.iter().filter(|n| facts.is_primary(***n, &get.key)).count();
            achieved.primaries as usize <= primaries && achieved.fallbacks as usize <= nodes.len() - primaries
        };
        let is_honest = ops.chain([&none]).any(is_backed);
        let counted = if get.mode == ReadMode::Monotonic { achieved.primaries } else { counted(achieved, facts) };
        (!is_honest || counted < needed || achieved.is_strict != (achieved.primaries >= needed))
            .then(|| format!("n{node} answers a get of {:?} with R={needed}: {achieved:?} is wrong", get.key.key()))
    }
}

fn counted(achieved: &Achieved, facts: &Facts) -> u32 {
    achieved.primaries + if facts.config.sloppy { achieved.fallbacks } else { 0 }
}

fn check_put(node: usize, put: &Put, achieved: &Achieved, facts: &Facts) -> Option<String> {
    let w = if put.w == 0 { facts.config.write_quorum } else { put.w };
    let (primaries, fallbacks) = facts.holders(&put.key, put.request);
    // A retry whose writer was reaped is confirmed with the present state, which no longer names its dot.
    let is_reaped = |reaped: &State| facts.mints_of(&put.key, put.request).any(|(dot, _)| reaped.knows(dot));
    let is_backed = achieved.primaries <= primaries && achieved.fallbacks <= fallbacks
        || facts.reaped.get(&put.key).is_some_and(is_reaped);
    // A put that replaces what it finds may have read a sloppy quorum before. Each does that if the last write wins.
    let replaces = matches!(put.write.intent(), Some(Intent::CreateOnly | Intent::OverwriteAll))
        || facts.mints_of(&put.key, put.request).any(|(_, mint)| matches!(mint.payload.kind, Kind::Timed(_)));
    let may_have_read = facts.config.sloppy && replaces;
    let is_strict = achieved.primaries >= w && (achieved.is_strict || !may_have_read);
    (!is_backed || counted(achieved, facts) < w || achieved.is_strict != is_strict).then(|| {
        let number = put.request.0 >> 64;
        format!("n{node} reports {achieved:?} for put {number} with W={w}; {primaries} primaries and {fallbacks} fallbacks have it")
    })
}
