//! A cluster never refuses a context or a bookmark that it has given, or that a region has given which it has linked.
//! Source: docs/design.md, Causality and Regions.

use std::collections::BTreeMap;

use bytes::Bytes;
use driftkv_core::effect::{Failure, Reply};
use driftkv_core::id::{ClusterId, Key};
use driftkv_core::layout::Layout;

use crate::facts::Facts;
use crate::run::FORGED;
use crate::world::clusters::issuer_of;
use crate::world::index;

/// A bookmark has so many bytes before its context.
const BOOKMARK_HEAD_BYTES: usize = 9;

/// For each request with the context of another cluster: its key, that cluster, and the oldest layout that it may meet.
#[derive(Debug, Default)]
pub struct Contexts(BTreeMap<u64, (Key, ClusterId, u64)>);

impl Contexts {
    /// A client sends a context or a bookmark to `node`.
    pub fn presented(&mut self, node: usize, token: u64, (key, context): (&Key, &Bytes), facts: &Facts) {
        let in_bookmark = || issuer_of(&context.slice(BOOKMARK_HEAD_BYTES.min(context.len())..), key);
        if let Some(issuer) = issuer_of(context, key).or_else(in_bookmark).filter(|it| *it != facts.layout.cluster_id) {
            let versions = facts.layout.members.iter().map(|member| facts.version_on_disk(index(member.incarnation)));
            self.0.insert(token, (key.clone(), issuer, versions.fold(facts.version_on_disk(node), u64::min)));
        }
    }

    /// What is wrong with the answer to a client, if anything.
    pub fn replies(&self, node: usize, token: u64, outcome: &Result<Reply, Failure>, facts: &Facts) -> Option<String> {
        let Failure::BadContext(why) = outcome.as_ref().err()?.cause() else { return None };
        let is_known = self.0.get(&token).is_none_or(|(key, issuer, oldest)| {
            let has_linked =
                |layout: &Layout| layout.regions.partners_of(&key.bucket_name()).any(|it| it.cluster == *issuer);
            facts.layouts.range(oldest..).all(|(_, layout)| has_linked(layout))
        });
        (is_known && token < FORGED).then(|| format!("n{node} refuses a context: {why}"))
    }
}
