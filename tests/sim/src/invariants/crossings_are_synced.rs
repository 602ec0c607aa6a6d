//! The rules of durability between regions. They belong to `NothingUnsyncedShows` and `RepliesAreDurable`.
//! - A state or a fingerprint leaves for another region only when its sender has it synced.
//! - A gateway calls either one stored only when W disks of its region have had it.
//!
//! Source: docs/design.md, Regions.

use std::collections::BTreeMap;

use driftkv_core::causality::State;
use driftkv_core::effect::{Input, RegionEffect, RegionInput};
use driftkv_core::id::Key;
use driftkv_core::message::{Delivery, RegionAnswer, RegionRequest};

use super::Invariant;
use super::damage_heals::tops;
use super::values::Broken;
use crate::facts::Facts;
use crate::world::MACHINES_MAX;

/// A record as a call names it.
#[derive(Debug)]
enum Named {
    State(Key, State),
    Hash(u64),
}

impl Named {
    fn all_in(request: &RegionRequest) -> Vec<Named> {
        let decode = |state: &bytes::Bytes| State::decode(state.clone()).expect("a node sends whole states");
        match request {
            RegionRequest::States { states, .. } => {
                states.iter().map(|(key, it)| Named::State(key.clone(), decode(it))).collect()
            }
            RegionRequest::Offer(records) => records.iter().map(|record| Named::Hash(record.item_hash)).collect(),
            _ => Vec::new(),
        }
    }

    fn was_synced_on(&self, node: usize, facts: &Facts) -> bool {
        match self {
            Named::State(key, state) => tops(state).all(|dot| facts.has_on_disk(node, key, dot.actor, dot.counter)),
            Named::Hash(hash) => facts.had_hash(node, *hash),
        }
    }
}

/// The calls that gateways have not answered yet, by their stream and number.
#[derive(Debug, Default)]
pub struct Crossings(BTreeMap<(u64, u64), Vec<Named>>);

impl Crossings {
    /// A node is about to step these inputs. Nobody hears the answers on stream 0.
    pub fn steps(&mut self, inputs: &[Input]) {
        for input in inputs {
            if let Input::Region(input) = input
                && let RegionInput::Call { token: stream @ 1.., call, .. } = &**input
            {
                self.0.insert((*stream, call.op), Named::all_in(&call.request));
            }
        }
    }

    /// What is wrong with a call or an answer that leaves `node`, if anything.
    pub fn sends(&mut self, node: usize, effect: &RegionEffect, facts: &Facts) -> Option<Broken> {
        match effect {
            RegionEffect::Call { call, .. } => {
                let early = Named::all_in(&call.request).into_iter().find(|it| !it.was_synced_on(node, facts))?;
                Some((Invariant::NothingUnsyncedShows, format!("n{node} sends a region before its sync: {early:?}")))
            }
            RegionEffect::Reply { token, reply } => {
                let named = self.0.remove(&(*token, reply.op))?;
                let RegionAnswer::Outcomes(outcomes, _) = &reply.answer else { return None };
                let copies = |it: &Named| (0..MACHINES_MAX).filter(|holder| it.was_synced_on(*holder, facts)).count();
                let mut stored = named.iter().zip(outcomes).filter(|(_, outcome)| **outcome == Delivery::Stored);
                let (thin, _) = stored.find(|(it, _)| copies(it) < facts.config.write_quorum as usize)?;
                Some((Invariant::RepliesAreDurable, format!("n{node} confirms what fewer than W disks have: {thin:?}")))
            }
            RegionEffect::Hangup { .. } => None,
        }
    }
}
