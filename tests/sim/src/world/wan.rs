//! The streams between regions. An address leads to any node of a cluster, as through a load balancer.
//! Calls pass through their wire encoding, and overtake each other. Some arrive once more, much later and at any node.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_core::effect::{Input, RegionEffect, RegionInput};
use driftkv_core::message::{FencingToken, RegionAnswer, RegionCall, RegionReply, RegionRequest};
use driftkv_core::planted::{Bug, planted};
use driftkv_core::time::Time;
use driftkv_wire::regions::{call_from_wire, call_to_wire, reply_from_wire, reply_to_wire};
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::network::Cut;
use super::{Due, World};
use crate::trace;

/// The longest time after which a call arrives again.
const LATE_MS: u64 = 2_500;

/// All that lies between the clusters.
#[derive(Debug, Default)]
pub struct Wan {
    /// The cluster to which the address of each region leads.
    pub addresses: BTreeMap<&'static str, usize>,
    /// From one cluster to another.
    pub cuts: BTreeMap<(usize, usize), Cut>,
    /// The nodes that neither reach other regions nor are reached by them.
    pub blind: BTreeSet<usize>,
    /// Tests for the calls of a cluster that a script holds up.
    pub holds: Vec<Selection>,
    /// The calls that were held up.
    pub held: Vec<Held>,
    /// The speed of a slow link, on which calls take time to cross and are lost if their stream ends meanwhile.
    pub bytes_a_ms: Option<u64>,
    /// The open streams, by their node and the region that it has dialled.
    streams: BTreeMap<(usize, String), Stream>,
    /// The last token that each gateway has given.
    tokens: BTreeMap<usize, FencingToken>,
    /// How many streams were opened.
    pub opened: u64,
    /// How many bytes of states and granted keys a slow link was given.
    pub slow_bytes: u64,
    /// Until when each stream of a slow link is busy with earlier calls.
    busy_until: BTreeMap<u64, Time>,
}

impl Wan {
    /// The node to which the first stream of `node` leads.
    pub fn gateway_of(&self, node: usize) -> Option<usize> {
        self.streams.iter().find(|((from, _), _)| *from == node).map(|(_, stream)| stream.gateway)
    }

    /// Ends all cuts, and holds up no further call.
    pub(super) fn heal(&mut self) {
        self.cuts.clear();
        self.blind.clear();
        self.holds.clear();
    }
}

/// A call with its node and its gateway.
pub type Held = (usize, usize, RegionCall);

/// A cluster, and a test for its calls.
type Selection = (usize, fn(&RegionRequest) -> bool);

#[derive(Clone, Copy, Debug)]
struct Stream {
    id: u64,
    gateway: usize,
}

/// Something on its way to another region.
pub(super) enum Crossing {
    /// A stream of 0 is one that has ended.
    Call {
        from: usize,
        to: usize,
        stream: u64,
        call: RegionCall,
    },
    Reply {
        from: usize,
        stream: u64,
        reply: RegionReply,
    },
}

impl World {
    pub(super) fn send_afar(&mut self, node: usize, effect: RegionEffect) {
        let whole = self.patches.as_ref().map(|patches| patches.unfolded_call(&effect));
        self.judge_of_mut(node).sends_afar(node, whole.as_ref().unwrap_or(&effect));
        match effect {
            RegionEffect::Call { region, call } => self.call(node, region, call),
            RegionEffect::Reply { token: stream, reply } => {
                self.wan.tokens.insert(node, reply.token);
                let (reply, delay) = (reply_from_wire(reply_to_wire(reply)).expect("a whole reply"), self.wan_delay());
                self.after(delay, Due::Cross(Crossing::Reply { from: node, stream, reply }));
            }
            RegionEffect::Hangup { region } => {
                if self.wan.streams.remove(&(node, region.clone())).is_some() {
                    self.report_down(node, region, "");
                }
            }
        }
    }

    fn call(&mut self, from: usize, region: String, call: RegionCall) {
        self.oracle.crosses(from, &call.request);
        let Some(stream) = self.open(from, &region) else { return self.report_down(from, region, "no connection") };
        let call = call_from_wire(call_to_wire(call)).expect("a whole call");
        if !matches!(call.request, RegionRequest::Greet(_)) {
            self.note(|| format!("n{from} => n{} {} {}", stream.gateway, call.op & 0xffff, request(&call.request)));
        }
        let cluster = self.cluster_of(from);
        if self.wan.holds.iter().any(|(of, is_held)| *of == cluster && is_held(&call.request)) {
            return self.wan.held.push((from, stream.gateway, call));
        }
        if !self.tuning.is_scripted
            && !matches!(call.request, RegionRequest::Greet(_))
            && self.rng.random_ratio(15, 100)
        {
            let (to, delay) = (self.any_gateway(&region), self.rng.random_range(1..LATE_MS));
            let to = to.filter(|_| self.rng.random_ratio(50, 100)).unwrap_or(stream.gateway);
            self.deliver_late((from, to, call.clone()), delay);
        }
        let delay = self.wan_delay() + self.transit_ms(stream.id, &call.request);
        self.after(delay, Due::Cross(Crossing::Call { from, to: stream.gateway, stream: stream.id, call }));
    }

    /// How long a slow link needs for this call and those before it.
    fn transit_ms(&mut self, stream: u64, request: &RegionRequest) -> u64 {
        let Some(bytes_a_ms) = self.wan.bytes_a_ms else { return 0 };
        let bytes = match request {
            RegionRequest::States { states, .. } => states.iter().map(|(_, state)| state.len() as u64).sum(),
            RegionRequest::Grants(grants) => grants.iter().map(|grant| grant.candidate.key.key().len() as u64).sum(),
            _ => 0,
        };
        self.wan.slow_bytes += bytes;
        let until = self.wan.busy_until.entry(stream).or_default();
        *until = self.now.max(*until).plus(bytes / bytes_a_ms);
        self.now.until(*until)
    }

    fn open(&mut self, node: usize, region: &str) -> Option<Stream> {
        if let Some(stream) = self.wan.streams.get(&(node, region.to_owned())) {
            return Some(*stream);
        }
        let gateway = self.any_gateway(region).filter(|gateway| !self.is_broken(node, *gateway))?;
        self.wan.opened += 1;
        let stream = Stream { id: self.wan.opened, gateway };
        self.wan.streams.insert((node, region.to_owned()), stream);
        Some(stream)
    }

    fn any_gateway(&mut self, region: &str) -> Option<usize> {
        let mut nodes = self.present_in(*self.wan.addresses.get(region)?);
        nodes.retain(|node| self.is_up(*node) && !self.wan.blind.contains(node));
        nodes.choose(&mut self.rng).copied()
    }

    fn wan_delay(&mut self) -> u64 {
        let jitter_ms = if self.tuning.is_scripted {
            1
        } else if self.rng.random_ratio(5, 100) {
            200
        } else {
            8
        };
        self.region_tuning().delay_ms + self.rng.random_range(0..jitter_ms)
    }

    fn cut_between(&self, from: usize, to: usize) -> Option<Cut> {
        let is_blind = self.wan.blind.contains(&from) || self.wan.blind.contains(&to);
        self.wan.cuts.get(&(self.cluster_of(from), self.cluster_of(to))).copied().or(is_blind.then_some(Cut::Broken))
    }

    fn is_broken(&self, a: usize, b: usize) -> bool {
        !self.is_up(a)
            || !self.is_up(b)
            || [self.cut_between(a, b), self.cut_between(b, a)].contains(&Some(Cut::Broken))
    }

    /// Ends the streams that a cut or the end of a node has broken, and those for whose node and gateway `ends` holds.
    pub fn break_streams(&mut self, ends: impl Fn(usize, usize) -> bool) {
        for ((node, region), stream) in std::mem::take(&mut self.wan.streams) {
            if ends(node, stream.gateway) || self.is_broken(node, stream.gateway) {
                self.report_down(node, region, "the stream broke");
            } else {
                self.wan.streams.insert((node, region), stream);
            }
        }
    }

    /// Cuts two clusters apart.
    pub fn cut_regions(&mut self, a: usize, b: usize, cut: Cut) {
        self.note(|| format!("clusters {a} and {b} are cut apart, {cut:?}"));
        self.wan.cuts.extend([((a, b), cut), ((b, a), cut)]);
        self.break_streams(|_, _| false);
    }

    fn report_down(&mut self, node: usize, region: String, why: &str) {
        self.input(node, Input::Region(Box::new(RegionInput::Down { region, why: why.to_owned() })));
    }

    /// Lets a call arrive without its stream, so that nobody hears the reply.
    pub fn deliver_late(&mut self, (from, to, call): Held, delay_ms: u64) {
        self.after(delay_ms, Due::Cross(Crossing::Call { from, to, stream: 0, call }));
    }

    pub(super) fn arrive_from_afar(&mut self, crossing: Crossing) {
        match crossing {
            Crossing::Call { from, to, .. } if self.cut_between(from, to).is_some() => {}
            Crossing::Call { stream, .. }
                if self.wan.bytes_a_ms.is_some() && self.wan.streams.values().all(|open| open.id != stream) => {}
            Crossing::Call { from, to, stream, mut call } => {
                if let (RegionRequest::States { token, .. }, Some(newest)) =
                    (&mut call.request, self.wan.tokens.get(&to))
                {
                    *token = if planted(Bug::NewTokenOnOldState) { *newest } else { *token };
                }
                if stream == 0 {
                    self.note(|| format!("late: n{from} => n{to} {}", request(&call.request)));
                }
                let caller = self.clusters[self.cluster_of(from)].region.name.to_owned();
                self.input(to, Input::Region(Box::new(RegionInput::Call { token: stream, caller, call })));
            }
            Crossing::Reply { from, stream, reply } => {
                let Some((node, region)) =
                    self.wan.streams.iter().find(|(_, it)| it.id == stream).map(|(of, _)| of.clone())
                else {
                    return;
                };
                if self.cut_between(from, node).is_none() {
                    if !matches!(reply.answer, RegionAnswer::Greeting(_)) {
                        self.note(|| format!("n{node} <= n{from} {} {:?}", reply.op & 0xffff, reply.answer));
                    }
                    self.input(node, Input::Region(Box::new(RegionInput::Reply { region, reply })));
                }
            }
        }
    }
}

fn request(request: &RegionRequest) -> String {
    let RegionRequest::States { token, states, note } = request else { return format!("{request:?}") };
    let state = trace::state_of;
    let states: Vec<String> = states.iter().map(|(key, bytes)| format!("{:?} {}", key.key(), state(bytes))).collect();
    format!("States {} under {:?} {note:?}", states.join(", "), token.mark)
}
