//! Carries out the bugs that concern reads.

use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_proto::v1::session_reply::Reply;
use driftkv_proto::v1::session_request::Request;
use driftkv_proto::v1::{GetReply, GetRequest, Options, ReadMode};

use super::{Bug, Kept, STRICT, Store};

/// How long a cache keeps an answer.
const CACHED: Duration = Duration::from_millis(50);
/// How long the other view lacks a put.
const BEHIND: Duration = Duration::from_millis(20);
/// What is left of a value that was cut off. That is too little to name its write.
const CUT_BYTES: usize = 20;
/// A rare bug affects one read in this many.
const RARE: u64 = 20;
const OFTEN: u64 = 4;

impl Store {
    pub(super) async fn get(&self, bug: Bug, node: usize, mut get: GetRequest) -> Reply {
        let key = get.key.clone();
        if bug == Bug::WritesInMemory {
            let unwritten = self.unwritten(&key);
            let mut writes = unwritten.lock().await;
            self.flush(node, &mut writes).await;
            return self.pass_on(node, Request::Get(get)).await;
        }
        if matches!(bug, Bug::LowersQuorums | Bug::RepairsNothing) {
            get.options = Some(Options { r: 1, ..get.options.unwrap_or_default() });
            get.mode = ReadMode::Eventual.into();
        }
        let is_sloppy = bug == Bug::ReadsFromCacheAfterSloppy && self.is_first();
        if let Some(kept) = self.instead(bug, node, &key) {
            return Reply::Get(kept);
        }
        match self.pass_on(node, Request::Get(get)).await {
            Reply::Get(reply) => {
                let mut reply = self.changed(bug, (node, key), reply);
                reply.achieved.iter_mut().for_each(|achieved| achieved.strict &= !is_sloppy);
                Reply::Get(reply)
            }
            other => other,
        }
    }

    /// The answer that a bug gives without asking a node, if it gives one.
    fn instead(&self, bug: Bug, node: usize, key: &Bytes) -> Option<GetReply> {
        let (kept, place) = (self.kept(), (node, key.clone()));
        let within = |limit: Duration| {
            let (since, answer) = kept.answers.get(&place)?;
            (since.elapsed() < limit).then(|| answer.clone())
        };
        match bug {
            Bug::ReadsFromCache | Bug::ReadsFromCacheAfterSloppy => within(CACHED),
            Bug::ReadsOtherView => within(BEHIND),
            Bug::StepsBack if self.is_turn(OFTEN) => kept.older.get(&place).cloned(),
            _ => None,
        }
    }

    /// A node's answer as the bug changes it.
    fn changed(&self, bug: Bug, place: (usize, Bytes), mut reply: GetReply) -> GetReply {
        let mut kept = self.kept();
        match bug {
            Bug::ReadsFromCache | Bug::ReadsFromCacheAfterSloppy | Bug::StepsBack => kept.remember(place, &reply),
            Bug::HidesSiblings => reply.siblings.truncate(1),
            Bug::GivesOldContexts => {
                let old = kept.contexts.entry(place.1).or_insert_with(|| reply.context.clone());
                let newest = reply.context.clone();
                if self.is_turn(OFTEN) {
                    reply.context = std::mem::replace(old, newest);
                }
            }
            Bug::MixesUpKeys => kept.mix_up(place.1, &mut reply, self.is_turn(RARE)),
            Bug::FlipsBytes if self.is_turn(RARE) => reply.siblings.iter_mut().for_each(|sibling| {
                let mut bytes = sibling.value.to_vec();
                bytes.last_mut().into_iter().for_each(|byte| *byte ^= 1);
                sibling.value = bytes.into();
            }),
            Bug::FindsNothing if self.is_turn(RARE) => reply.siblings.clear(),
            Bug::NamesOthers if self.is_turn(OFTEN) => reply.siblings.iter_mut().for_each(|sibling| {
                let mut id = sibling.request_id.to_vec();
                id.last_mut().into_iter().for_each(|byte| *byte ^= 1);
                sibling.request_id = id.into();
            }),
            Bug::CutsValues if self.is_turn(RARE) => {
                reply.siblings.iter_mut().for_each(|sibling| sibling.value.truncate(CUT_BYTES));
            }
            Bug::DoublesValues if self.is_turn(RARE) => reply.siblings.extend(reply.siblings.first().cloned()),
            Bug::LowersQuorums | Bug::RepairsNothing => reply.achieved = Some(STRICT),
            _ => {}
        }
        reply
    }
}

impl Kept {
    pub(super) fn remember(&mut self, place: (usize, Bytes), reply: &GetReply) {
        if let Some((_, older)) = self.answers.insert(place.clone(), (Instant::now(), reply.clone())) {
            self.older.insert(place, older);
        }
    }

    fn mix_up(&mut self, key: Bytes, reply: &mut GetReply, is_turn: bool) {
        if let Some((_, other)) = self.last.as_ref().filter(|(other, _)| is_turn && *other != key) {
            reply.siblings.clone_from(&other.siblings);
        } else if !reply.siblings.is_empty() {
            self.last = Some((key, reply.clone()));
        }
    }
}
