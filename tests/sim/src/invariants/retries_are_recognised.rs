//! A put that was applied is recognised when it is sent again, also after restarts and after its
//! value was covered.
//! - An owner whose disk has ever shown the put says so when a retry asks.
//! - If the read of a retry shares an owner with the success that came before, the retry writes
//!   nothing new. Neither does a first attempt that comes late and reads.
//! - A put that has the request id of another put does not succeed, and a retry is never taken for
//!   one.
//!
//! Source: docs/design.md, Put. No run lasts as long as nodes remember covered puts. Where keys are reaped, the
//! first rule holds until the whole record goes, and the second one is not checked. Damage to
//! the record or the dedup record ends the first one too.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_core::effect::{Failure, Input, Reply, Request};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::message::Message;
use driftkv_core::store::Space;

use crate::facts::Facts;
use crate::world::disk::Write;
use crate::world::index;

/// What replicas and coordinators owe to retries.
#[derive(Debug, Default)]
pub struct Retries {
    /// The fetches that ask a replica about a put: asker, operation and replica. The value is the
    /// put if the replica has held it.
    asked: BTreeMap<(usize, u64, usize), Option<(Key, RequestId)>>,
    /// The requests that must be recognised.
    owed: BTreeSet<u64>,
    /// The last put that had been sent when a node removed its record of a key.
    removed: BTreeMap<(usize, Key), RequestId>,
}

impl Retries {
    /// Records a request that a client sends.
    pub fn asked(&mut self, token: u64, request: &Request, facts: &Facts) {
        if let Request::Put(put) = request
            && facts.sent.get(&put.request).is_some_and(|sent| facts.must_recognise(put, sent))
        {
            self.owed.insert(token);
        }
    }

    /// A node is about to step these inputs.
    pub fn steps(&mut self, node: usize, inputs: &[Input], facts: &Facts) {
        for input in inputs {
            if let Input::Peer { from, envelope, .. } = input
                && let Message::Fetch(fetch) = &envelope.message
                && let Some(request) = fetch.request.filter(|_| !fetch.is_first_attempt)
            {
                let held = facts.has_held(node, &fetch.key, request).then(|| (fetch.key.clone(), request));
                // The network may double the question. Only what was true at the first one counts.
                self.asked.entry((index(*from), fetch.op, node)).or_insert(held);
            }
        }
    }

    /// Records a write that is not synced yet.
    pub fn wrote(&mut self, node: usize, write: &Write, facts: &Facts) {
        if (write.space, &write.new) == (Space::Data, &None)
            && let Some(key) = Key::from_storage_key(&write.key)
            && let Some(last) = facts.sent.keys().next_back()
        {
            self.removed.insert((node, key), *last);
        }
    }

    /// Records a message. Returns which put a replica has forgotten, if any.
    pub fn sends(&mut self, from: usize, to: usize, message: &Message, facts: &Facts) -> Option<String> {
        let Message::FetchReply(reply) = message else { return None };
        let (key, request) = self.asked.get(&(to, reply.op, from)).cloned().flatten()?;
        if self.removed.get(&(from, key)).is_some_and(|last| request <= *last)
            || facts.unrecorded.contains(&(from, request))
        {
            return None;
        }
        (!reply.was_applied && !reply.as_fallback).then(|| format!("n{from} has forgotten put {}", request.0 >> 64))
    }

    /// Checks the answer to a client. Returns what is wrong, if anything.
    pub fn replies(&mut self, token: u64, outcome: &Result<Reply, Failure>, facts: &Facts) -> Option<String> {
        let is_owed = self.owed.remove(&token);
        let put = facts.put_of(token)?;
        let is_same = put.write.bytes() == facts.sent.get(&put.request)?.put.write.bytes();
        let number = put.request.0 >> 64;
        match outcome {
            Ok(_) if !is_same => Some(format!("{:?} is answered like a retry of put {number}", put.write.bytes())),
            Ok(Reply::Put { was_applied: false, .. }) if is_owed => Some(format!("put {number} was written again")),
            Err(Failure::RequestIdReused) if is_same => Some(format!("a retry of put {number} is taken for another")),
            _ => None,
        }
    }
}
