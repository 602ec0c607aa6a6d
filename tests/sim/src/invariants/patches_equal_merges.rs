//! Applying a patch equals merging its sender's whole state, and a hash names only one state.
//! Source: docs/design.md, Large keys.
//!
//! So the other invariants need not know patches and slices. They are shown the state behind each.

use std::collections::BTreeMap;

use bytes::Bytes;
use driftkv_core::causality::{Patch, State};
use driftkv_core::effect::{Event, Input, RegionEffect, RegionInput};
use driftkv_core::map::Slice;
use driftkv_core::message::{Envelope, Message, RegionCall, RegionRequest};
use driftkv_core::record::Record;

use crate::facts::state_of;
use crate::trace;
use crate::world::disk::Write;

/// All states that any node has stored, by their hashes.
#[derive(Debug, Default)]
pub struct Patches {
    states: BTreeMap<u64, State>,
    /// How many patches were applied, and how many of them were full ones.
    pub counts: [usize; 2],
}

impl Patches {
    /// A node has committed these writes.
    pub fn wrote(&mut self, writes: &[Write]) -> Option<String> {
        let mut broken = None;
        for write in writes {
            let Some((_, state)) = state_of(write.space, &write.key, write.new.as_ref()) else { continue };
            let hash = write.new.as_deref().map_or(0, Record::hash_of);
            let known = self.states.entry(hash).or_insert_with(|| state.clone());
            if *known != state || state.hash() != hash {
                broken = Some(format!("{} is stored under the hash of another state", trace::state(&state)));
            }
        }
        broken
    }

    /// A node reports an event.
    pub fn observes(&mut self, event: Event) -> Option<String> {
        self.counts[1] += usize::from(event == Event::LargeKeyPassed("full_patch"));
        let Event::Patched { old, sent, new } = event else { return None };
        self.counts[0] += 1;
        let (old, sent) = (self.states.get(&old).cloned().unwrap_or_default(), &self.states[&sent]);
        let mut merged = old.clone();
        merged.merge(sent);
        (merged.hash() != new)
            .then(|| format!("a patch of {} to {} is not their merge", trace::state(sent), trace::state(&old)))
    }

    /// The same message with a whole state.
    pub fn unfolded(&self, envelope: &Envelope) -> Envelope {
        let mut envelope = envelope.clone();
        match &mut envelope.message {
            Message::Replicate(copy) => self.unfold(&mut copy.state),
            Message::FetchReply(reply) => reply.state.iter_mut().for_each(|state| self.unfold(state)),
            _ => {}
        }
        envelope
    }

    /// The same for an input.
    pub fn unfolded_input(&self, input: &Input) -> Input {
        let mut input = input.clone();
        match &mut input {
            Input::Peer { envelope, .. } => *envelope = self.unfolded(envelope),
            Input::Region(input) => {
                if let RegionInput::Call { call, .. } = &mut **input {
                    self.unfold_states(call);
                }
            }
            _ => {}
        }
        input
    }

    /// The same for a call to another region.
    pub fn unfolded_call(&self, effect: &RegionEffect) -> RegionEffect {
        let mut effect = effect.clone();
        if let RegionEffect::Call { call, .. } = &mut effect {
            self.unfold_states(call);
        }
        effect
    }

    fn unfold_states(&self, call: &mut RegionCall) {
        if let RegionRequest::States { states, .. } = &mut call.request {
            states.iter_mut().for_each(|(_, state)| self.unfold(state));
        }
    }

    fn unfold(&self, bytes: &mut Bytes) {
        let of_slice = || Slice::decode(bytes.clone()).map(|slice| slice.hash);
        if let Ok(hash) = Patch::decode(bytes.clone()).map(|patch| patch.hash).or_else(|_| of_slice()) {
            *bytes = self.states[&hash].encode();
        }
    }
}
