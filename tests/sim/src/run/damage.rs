//! Damages records, hints and dedup records at random, scrubs now and then, and in the end gives up what is lost.
//!
//! The invariants excuse no lost write for damage. Instead, only such damage happens as the manual promises to
//! outlive (docs/design.md, Damage):
//! - A record or a hint is hit if another slot has all its events. That may leave one copy of three.
//! - If it is the only damage of its key, a record may also have events that no other slot has yet: any under a leader,
//!   and otherwise those that its node has minted for W=2 or more.
//! - Dedup records are hit if the other owners remember the same puts, and every retry asks one of them.
//!
//! It has a generator of its own, so a run is the same as without damage until the first hit.

use std::collections::BTreeSet;

use bytes::Bytes;
use driftkv_core::causality::Dot;
use driftkv_core::effect::AdminRequest;
use driftkv_core::id::{Key, RequestId};
use driftkv_core::store::{Flaw, Space};
use driftkv_core::time::Time;
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};

use super::shape::Shape;
use crate::facts::state_of;
use crate::invariants::Invariant;
use crate::invariants::damage_heals::tops;
use crate::world::{PARTITIONS, World, incarnation, index};

/// The time of the first damage. Clients have written something by then.
const FIRST_MS: u64 = 300;
/// The time between two looks of the operator, once the faults have ended.
const LOOK_MS: u64 = 500;
/// How long nodes may go on to suspect each other after the last fault.
const RECOVERY_MS: u64 = 1_500;

/// The schedule of damage.
#[derive(Debug)]
pub struct Damage {
    shape: Shape,
    rng: SmallRng,
    next: Time,
    calm_ms: u64,
    /// When the operator begins to give up keys.
    calm_at: Option<Time>,
    /// Whether damage may leave a write with fewer copies than before. No disk is lost after that.
    may_thin: bool,
    /// The keys that have lost a hint, which may have been the second copy of a write.
    without_hint: BTreeSet<Key>,
}

impl Damage {
    /// Nothing is damaged yet, and never will be unless `is_on`.
    pub fn new(seed: u64, shape: Shape, is_on: bool) -> Damage {
        let mut rng = SmallRng::seed_from_u64(seed ^ 0xda3a);
        let (calm_ms, may_thin) = (if rng.random() { 30 } else { 150 }, rng.random_ratio(2, 3));
        // A disk that is set back unnoticed is one fault more than the promise allows.
        let next = Time(if is_on && !shape.hides_rollback { FIRST_MS } else { u64::MAX });
        Damage { shape, rng, next, calm_ms, calm_at: None, may_thin, without_hint: BTreeSet::new() }
    }

    /// If it is time, damages something or scrubs a disk. That disk is cold until the next time.
    pub fn act(&mut self, world: &mut World) {
        if world.now < self.next {
            return;
        }
        self.next = world.now.plus(self.rng.random_range(1..self.calm_ms));
        let members = world.members().into_iter().filter(|node| !world.judge_of(*node).facts.is_lost(*node));
        let Some(node) = members.choose(&mut self.rng) else { return };
        world.cool_disk(Some(node));
        let facts = &world.judge_of(node).facts;
        let may_thin = self.may_thin && facts.lost.is_none() && facts.config.write_quorum > 1;
        match self.rng.random_range(0..8) {
            0 => world.disk(node).scrub(),
            1 if may_thin => self.hit_hint(world, node),
            2 if may_thin && !self.shape.has_own_quorums && facts.config.read_quorum > 1 => {
                self.hit_dedup_records(world, node)
            }
            _ => self.hit_record(world, node, may_thin),
        }
    }

    /// Once the faults have ended, scrubs all disks and gives up the keys that are reported as lost.
    pub fn repair(&mut self, world: &mut World) {
        world.cool_disk(None);
        world.clusters.iter_mut().for_each(|cluster| cluster.judge.damage.is_thin = false);
        let calm_at = *self.calm_at.get_or_insert(world.now.plus(RECOVERY_MS));
        for (node, keys) in std::mem::take(&mut world.damage_lists) {
            let lost: Vec<u64> = keys.iter().filter(|key| key.is_lost).map(|key| key.position).collect();
            if let Some(what) =
                lost.iter().find_map(|at| world.judge_of(node).damage.lost(node, *at, &world.judge_of(node).facts))
            {
                world.breach(Invariant::DamageHeals, what);
            }
            if !lost.is_empty() && world.now >= calm_at {
                world.operate(node, AdminRequest::GiveUp(lost));
            }
        }
        if world.now >= self.next {
            self.next = world.now.plus(LOOK_MS);
            for node in world
                .members()
                .into_iter()
                .filter(|node| !world.judge_of(*node).facts.is_lost(*node))
                .collect::<Vec<_>>()
            {
                world.disk(node).scrub();
                world.operate(node, AdminRequest::Damage);
            }
        }
    }

    fn hit_record(&mut self, world: &mut World, node: usize, may_thin: bool) {
        let places = world.disk(node).written(Space::Data).keys();
        let Some(key) = places.choose(&mut self.rng).and_then(Key::from_storage_key) else { return };
        let (damage, facts, place) = (&world.judge_of(node).damage, &world.judge_of(node).facts, key.storage_key());
        let others: Vec<usize> = damage.hit_nodes(&key).collect();
        let records = others.iter().chain([&node]).map(|of| world.disk(*of).durable(Space::Data, &place));
        let states = records.filter_map(|record| state_of(Space::Data, &place, record));
        let dots = states.flat_map(|(_, state)| tops(&state).collect::<Vec<_>>());
        let sole: Vec<Dot> = dots.filter(|dot| !damage.has_spare(node, &key, *dot, facts)).collect();
        let is_own = |dot: &Dot| dot.actor.incarnation == incarnation(node) && !self.shape.has_own_quorums;
        let is_only_damage = others.is_empty() && !self.without_hint.contains(&key);
        let may_go = may_thin && is_only_damage && (self.shape.is_leader_mode || sole.iter().all(is_own));
        let flaw = if self.rng.random() { Flaw::Value } else { Flaw::KeyAndValue };
        if others.contains(&node) || !(sole.is_empty() || may_go) || !world.damage_record(node, &key, flaw) {
            return;
        }
        world.judge_of_mut(node).damage.is_thin |= !sole.is_empty();
        world.judge_of_mut(node).facts.sole.extend(sole.into_iter().map(|dot| (key.clone(), dot)));
        if self.rng.random_ratio(1, 3) {
            world.disk(node).scrub();
        }
    }

    fn hit_hint(&mut self, world: &mut World, node: usize) {
        let Some((place, hint)) = world.disk(node).written(Space::Hints).iter().choose(&mut self.rng) else { return };
        let (place, (key, state)) = (place.clone(), state_of(Space::Hints, place, Some(hint)).expect("a hint"));
        let damage = &world.judge_of(node).damage;
        let is_spare = tops(&state).all(|dot| damage.has_spare(usize::MAX, &key, dot, &world.judge_of(node).facts));
        if is_spare && world.damage_other(node, Space::Hints, &place) {
            self.without_hint.insert(key);
            world.judge_of_mut(node).damage.counts[4] += 1;
            world.judge_of_mut(node).damage.is_thin = true;
        }
    }

    fn hit_dedup_records(&mut self, world: &mut World, node: usize) {
        let Some((place, group)) = groups(world, node).choose(&mut self.rng) else { return };
        // The oracle for maps cannot tell a first attempt from its retry if both have one writer.
        if (world.judge_of(node).values.is_some() || world.has_regions())
            && group.windows(8).any(|writer| writer == incarnation(node).0.to_be_bytes())
        {
            return;
        }
        let (place, lost) = (place.clone(), noted(world, group).collect::<BTreeSet<_>>());
        let owners =
            |request: &RequestId| world.judge_of(node).facts.layout.row(world.requests[request].partition(PARTITIONS));
        let remembers = |other: usize, request: &RequestId| {
            let durable = groups(world, other).filter_map(|(place, _)| world.disk(other).durable(Space::Meta, place));
            other == node || durable.flat_map(|group| noted(world, group)).any(|known| known == *request)
        };
        let is_spare =
            |request| owners(request).iter().flat_map(|slot| slot.nodes()).all(|o| remembers(index(o), request));
        if lost.iter().all(is_spare) && world.damage_other(node, Space::Meta, &place) {
            world.judge_of_mut(node).damage.counts[5] += 1;
            world.judge_of_mut(node).damage.is_thin = true;
            world.judge_of_mut(node).facts.unrecorded.extend(lost.into_iter().map(|request| (node, request)));
        }
    }
}

/// The groups of dedup records on a disk.
fn groups(world: &World, node: usize) -> impl Iterator<Item = (&Bytes, &Bytes)> {
    world.disk(node).written(Space::Meta).iter().filter(|(place, _)| place.starts_with(b"note"))
}

/// The puts whose ids stand in a group, as they are or inverted.
fn noted<'a>(world: &'a World, group: &'a [u8]) -> impl Iterator<Item = RequestId> + 'a {
    let ids = group.windows(16).map(|id| RequestId(u128::from_be_bytes(id.try_into().expect("16 bytes"))));
    ids.flat_map(|id| [id, id.inverted()]).filter(|id| world.requests.contains_key(id))
}
