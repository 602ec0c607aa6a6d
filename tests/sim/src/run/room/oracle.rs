//! Judges the replies of a run that makes room, without knowing what a state means.
//!
//! - What a strict write has replaced shows in no later strict reply of its region, or of a restored copy of that. In the
//!   end it shows nowhere.
//! - While all requests for a key are strict, come one after the other and stay in one region, it has exactly the fields
//!   that they have written. It may only go as a whole, once a new horizon has passed its birth or a clock its expiry.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use driftkv_core::causality::Timestamp;
use driftkv_core::effect::{Failure, Reply};
use driftkv_core::id::Key;
use driftkv_core::redis::{self, Frame, Outcome, without_evicted};

use crate::invariants::Invariant;
use crate::invariants::redis::model::number;
use crate::world::World;
use crate::world::buckets::BUCKET;

/// Names with their values. Each write has a value of its own, and the values of a plain key have no name.
type Fields = BTreeSet<(Bytes, Bytes)>;

/// The one field whose values repeat.
pub const COUNTER: &str = "count";

/// What a request writes. Times to live are in milliseconds.
#[derive(Clone, Copy, Debug)]
pub enum Change {
    Replace(Option<u64>),
    Put(&'static str),
    Remove(&'static str),
    Increment,
    Delete,
    Expire(u64),
}

#[derive(Default)]
pub struct Oracle {
    /// For each cluster, what its writes have replaced.
    replaced: Vec<BTreeMap<Key, Fields>>,
    /// `None` once the content of a key is in doubt.
    models: BTreeMap<Key, Option<Model>>,
    open: BTreeMap<u64, Asked>,
    pub judged: usize,
    pub exact: usize,
}

struct Asked {
    key: Key,
    cluster: usize,
    change: Option<Change>,
    replaced: Fields,
    at_ms: u64,
    /// The lowest horizon of the members.
    horizon: u64,
}

#[derive(Debug, Default)]
struct Model {
    cluster: usize,
    fields: Fields,
    /// The least time of its birth, and the horizon then.
    born: (u64, u64),
    /// It does not expire before this.
    lives_until_ms: u64,
}

impl Oracle {
    /// A copy of a cluster is added at the moment of its backup.
    pub fn follow_backups(&mut self, world: &World) {
        for cluster in self.replaced.len()..world.clusters.len() {
            let original =
                (0..cluster).find(|other| world.layout(*other).cluster_id == world.layout(cluster).cluster_id);
            self.replaced.push(original.map(|original| self.replaced[original].clone()).unwrap_or_default());
        }
    }

    pub fn asked(&mut self, world: &World, node: usize, token: u64, key: Key, change: Option<Change>) {
        self.follow_backups(world);
        let cluster = world.cluster_of(node);
        let is_concurrent = self.open.values().any(|it| it.key == key && (change.is_some() || it.change.is_some()));
        let model = self.models.entry(key.clone()).or_insert(Some(Model { cluster, ..Model::default() }));
        model.take_if(|model| is_concurrent || model.cluster != cluster);
        let horizon_at = |node| world.layout_of(node).map_or(0, |layout| layout.horizon_of(&key));
        let horizon = world.members_of(cluster).into_iter().map(horizon_at).min().unwrap_or(0);
        let replaced = self.replaced[cluster].get(&key).cloned().unwrap_or_default();
        self.open.insert(token, Asked { key, cluster, change, replaced, at_ms: world.now.0, horizon });
    }

    pub fn hear(&mut self, world: &mut World) {
        for (token, outcome) in std::mem::take(&mut world.replies) {
            let Some(asked) = self.open.remove(&token) else { continue };
            // A node that is declared lost while it runs can break any quorum (docs/members.md).
            let has_loss = world.clusters[asked.cluster].judge.facts.lost.is_some();
            match outcome {
                Ok(reply) if reply.achieved().is_strict && !has_loss => {
                    self.judge(world, token, &asked, shown_in(reply))
                }
                other if asked.change.is_some() && other.as_ref().err().is_none_or(Failure::maybe_applied) => {
                    self.models.insert(asked.key, None);
                }
                _ => {}
            }
        }
    }

    fn judge(&mut self, world: &mut World, token: u64, asked: &Asked, shown: Option<Fields>) {
        let (key, model) = (&asked.key, self.models.entry(asked.key.clone()).or_default());
        self.judged += 1;
        if let Some(field) = shown.iter().flatten().find(|field| asked.replaced.contains(field)) {
            world.breach(
                Invariant::ReplacedStaysGone,
                format!("client {token} finds {field:?} in {:?} again", key.key()),
            );
        }
        if let Some((known, shown)) = model.as_ref().zip(shown.as_ref()) {
            self.exact += 1;
            if *shown != known.fields && !(shown.is_empty() && known.may_be_gone(world, key)) {
                let what = format!("client {token} finds {shown:?} in {:?}, and not {known:?}", key.key());
                world.breach(Invariant::OnlyOldKeysGo, what);
            }
        }
        // A key that was about to go may have gone beside this write.
        model.take_if(|it| asked.change.is_some() && it.may_be_gone(world, key));
        let Some(change) = asked.change else { return };
        let before = shown.or_else(|| Some(model.as_ref()?.fields.clone())).unwrap_or_default();
        let after = change.apply(before.clone(), key, token);
        let gone = before.difference(&after).filter(|(name, _)| name != COUNTER);
        self.replaced[asked.cluster].entry(key.clone()).or_default().extend(gone.cloned());
        let Some(model) = model else { return };
        if before.is_empty() || matches!(change, Change::Replace(_)) {
            (model.born, model.lives_until_ms) = ((asked.at_ms, asked.horizon), u64::MAX);
        }
        if let Change::Replace(Some(ttl_ms)) | Change::Expire(ttl_ms) = change {
            // Another region may not hear of a longer life in time.
            let limit_ms = if key.bucket_name() == BUCKET { model.lives_until_ms } else { u64::MAX };
            model.lives_until_ms = limit_ms.min(asked.at_ms + ttl_ms);
        }
        model.fields = after;
    }

    /// The wanted regions have come to rest.
    pub fn judge_end(&self, world: &mut World) {
        for cluster in world.wanted() {
            for (key, replaced) in &self.replaced[cluster] {
                for (node, state) in world.stored(key) {
                    let (horizon, wall_ms) =
                        (world.layout(world.cluster_of(node)).horizon_of(key), world.clock(node).0);
                    let value = redis::read(&without_evicted(&state, horizon), false, wall_ms).value;
                    let mut shown = fields_of(value);
                    shown.extend(state.live(wall_ms).into_iter().filter_map(|it| Some((Bytes::new(), it.value?))));
                    if let Some(field) = shown.intersection(replaced).next() {
                        return world.breach(
                            Invariant::ReplacedStaysGone,
                            format!("n{node} ends with {field:?} in {:?}", key.key()),
                        );
                    }
                }
            }
        }
    }
}

impl Model {
    fn may_be_gone(&self, world: &World, key: &Key) -> bool {
        let (clusters, (born_ms, old_horizon)) = (0..world.clusters.len(), self.born);
        let horizon = world.layout(self.cluster).horizon_of(key);
        let has_passed = |ms: u64, clock_ms: u64| ms < u64::MAX && (ms <= clock_ms || world.has_stopped_clock());
        let is_evicted = horizon > old_horizon && has_passed(born_ms, Timestamp::from_stored(horizon).ms);
        let fastest_ms = clusters.map(|cluster| world.fastest_clock(cluster).0).max().unwrap_or(0);
        !self.fields.is_empty() && (is_evicted || has_passed(self.lives_until_ms, fastest_ms))
    }
}

impl Change {
    fn apply(self, mut fields: Fields, key: &Key, token: u64) -> Fields {
        let field = |name: &'static str| (Bytes::from(name), Bytes::from(token.to_string()));
        match self {
            Change::Replace(_) if key.is_redis() => fields = [field("a"), field("b")].into(),
            Change::Replace(_) => fields = [field("")].into(),
            Change::Put(name) | Change::Remove(name) => fields.retain(|(known, _)| known != name),
            Change::Increment => {
                let old = fields.extract_if(.., |(name, _)| name == COUNTER).find_map(|(_, count)| number(&count));
                fields.insert((COUNTER.into(), (old.unwrap_or(0) + 1).to_string().into()));
            }
            Change::Delete => fields.clear(),
            Change::Expire(_) => {}
        }
        if let Change::Put(name) = self {
            fields.insert(field(name));
        }
        fields
    }
}

/// What the key held before the request; `None` if the reply does not say.
pub fn shown_in(reply: Reply) -> Option<Fields> {
    match reply {
        Reply::Get { siblings, .. } => siblings.into_iter().map(|it| Some((Bytes::new(), it.value?))).collect(),
        Reply::Redis { outcome: Outcome::Read(read), .. } => Some(fields_of(read.value)),
        Reply::Redis { outcome: Outcome::Ran(replies), .. } => {
            let Some(Frame::Map(pairs)) = replies.into_iter().next() else { unreachable!("HGETALL comes first") };
            let bytes = |frame: &Frame| {
                if let Frame::Bulk(bytes) = frame { bytes.clone() } else { unreachable!("a hash has only strings") }
            };
            Some(pairs.chunks(2).map(|pair| (bytes(&pair[0]), bytes(&pair[1]))).collect())
        }
        _ => None,
    }
}

fn fields_of(value: Option<redis::Value>) -> Fields {
    value.iter().flat_map(|it| it.fields.iter()).map(|(name, field)| (name.clone(), field.clone())).collect()
}
