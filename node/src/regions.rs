//! The streams between this node and other regions. It keeps one to each declared region, whose address leads to any
//! node there (`link`). The streams that others open are served by `api/regions`. Both kinds carry `frames`.
//!
//! Invariant: the engine never waits here. A call that finds its queue full is lost, and core repeats it.
//! Not here: what is sent, and when a region counts as unreachable, which core decides.

pub(crate) mod frames;
mod link;
mod outdated_ca;

use std::collections::HashMap;
use std::path::PathBuf;
use std::time::Duration;

use driftkv_core::effect::RegionEffect;
use driftkv_core::layout::Layout;
use driftkv_core::message::{RegionCall, RegionReply};
use driftkv_proto::faults::region_end;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::Instant;

use crate::driver::Handle;
use crate::faults::{Fate, Faults};
use crate::security::Security;
use link::Link;

/// How many calls may wait for the stream to one region.
const CALLS_MAX: usize = 1_024;

/// The engine's end of all streams.
pub struct Regions {
    handle: Handle,
    network: Network,
    /// The certificates of a secured node, and its folder.
    security: Option<(Security, PathBuf)>,
    links: HashMap<String, Outlet>,
    callers: HashMap<u64, Caller>,
}

/// The delays and cuts that are injected between regions.
#[derive(Clone, Debug)]
pub struct Network {
    /// Those of fault plans.
    pub faults: Faults,
    /// What `--region-delay` adds to all that leaves.
    pub delay: Duration,
}

/// Another region that waits for the reply to its call.
#[derive(Debug)]
pub struct Caller {
    pub(crate) region: String,
    pub(crate) to: mpsc::OwnedPermit<(Instant, RegionReply)>,
    /// The call's share of the bytes that may wait.
    pub(crate) _budget: OwnedSemaphorePermit,
}

struct Outlet {
    /// The name of this region and the address of the other, with which the link was made.
    ends: (String, String),
    /// `None` closes the stream.
    calls: mpsc::Sender<Option<RegionCall>>,
}

impl Network {
    /// When a message that comes from `region` now arrives; `None` if it is lost.
    pub(crate) fn arrival(&self, region: &str) -> Option<Instant> {
        match self.faults.outgoing(&region_end(region)) {
            Fate::Pass => Some(Instant::now()),
            Fate::Drop => None,
            Fate::Deliver(copies) => copies.first().map(|copy| Instant::now() + copy.delay),
        }
    }

    /// The same for one that goes there.
    pub(crate) fn departure(&self, region: &str) -> Option<Instant> {
        self.arrival(region).map(|at| at + self.delay)
    }
}

impl Regions {
    /// No stream yet. What comes back goes to the engine behind `handle`.
    pub fn new(handle: Handle, network: Network, security: Option<(Security, PathBuf)>) -> Regions {
        Regions { handle, network, security, links: HashMap::new(), callers: HashMap::new() }
    }

    /// Keeps a link for each region of `layout`. A link dials when it has a call.
    pub fn connect(&mut self, layout: &Layout) {
        let regions = &layout.regions;
        let ends = |name: &String| regions.others.get(name).map(|other| (regions.name.clone(), other.address.clone()));
        self.network.faults.set_regions(regions.others.keys().cloned().collect());
        self.links.retain(|name, outlet| ends(name).as_ref() == Some(&outlet.ends));
        for (name, other) in &regions.others {
            self.links.entry(name.clone()).or_insert_with(|| {
                let (calls, waiting) = mpsc::channel(CALLS_MAX);
                let link = Link {
                    own: regions.name.clone(),
                    region: name.clone(),
                    address: other.address.clone(),
                    handle: self.handle.clone(),
                    network: self.network.clone(),
                    security: self.security.clone(),
                };
                let watch = outdated_ca::watch(self.security.clone(), name.clone(), other.address.clone());
                tokio::spawn(async move {
                    tokio::select! {
                        () = link.run(waiting) => {}
                        () = watch => {}
                    }
                });
                Outlet { ends: (regions.name.clone(), other.address.clone()), calls }
            });
        }
    }

    /// Core will answer `caller` under `token`.
    pub fn expect(&mut self, token: u64, caller: Caller) {
        self.callers.insert(token, caller);
    }

    /// Carries out what core asks for.
    pub fn deliver(&mut self, effect: RegionEffect) {
        let (region, call) = match effect {
            RegionEffect::Call { region, call } => (region, Some(call)),
            RegionEffect::Hangup { region } => (region, None),
            RegionEffect::Reply { token, reply } => {
                if let Some(caller) = self.callers.remove(&token)
                    && let Some(at) = self.network.departure(&caller.region)
                {
                    caller.to.send((at, reply));
                }
                return;
            }
        };
        if let Some(outlet) = self.links.get(&region) {
            drop(outlet.calls.try_send(call));
        }
    }
}
