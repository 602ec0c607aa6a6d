//! What this node knows of its links to other regions, and how protocols call them.
//! Not here: how that knowledge is kept up to date (`repair/regions/greetings`).

use std::collections::{BTreeMap, VecDeque};

use super::Shared;
use super::effect::{Effect, Failure, RegionEffect};
use super::message::{Candidate, FencingToken, RegionCall, RegionRequest};
use super::operation::Owner;
use super::outbox::Release;
use crate::base::flow::Flow;
use crate::base::id::{ClusterId, Key, RegionId};
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::placement::layout::{Greeting, Regions};

/// After so many intervals without an answer, a region is unreachable and a call is late.
pub(crate) const SILENT_INTERVALS: u64 = 5;
/// About what a grant takes besides its key.
const GRANT_BYTES: u64 = 40;

/// The links of one node.
#[derive(Debug, Default)]
pub(crate) struct Links {
    /// One for each declared region, by name.
    pub(crate) of: BTreeMap<String, Link>,
    /// The positions of the shared maps that are being compacted, and until when they are not sent.
    pub(crate) paused: BTreeMap<u64, Time>,
    /// How the puts of foreign states have ended, by call and place in it.
    pub(crate) merged: Vec<(u64, u32, Result<(), Failure>)>,
}

/// The way from this node to one other region.
#[derive(Debug, Default)]
pub(crate) struct Link {
    /// The last greeting, unless there is an objection to it.
    pub(crate) greeting: Option<Box<Greeting>>,
    pub(crate) objection: Option<String>,
    /// Some horizons of ours, and the time before which all writes were then delivered or evicted.
    pub(crate) awaited_horizons: (BTreeMap<String, u64>, Time),
    /// That time for the last such horizons that the region has taken.
    pub(crate) horizons_cover: Time,
    /// Why the last attempt has failed, if it has.
    pub(crate) trouble: Option<String>,
    /// When the region last gave an answer that was no refusal, and since when it has done so without a long break.
    pub(crate) answered_at: Time,
    pub(crate) steady_since: Time,
    pub(crate) round_trip_ms: u64,
    /// How far the clock of its gateway is at least ahead, or behind if negative.
    pub(crate) clock_offset_ms: Option<i64>,
    /// The gateway's newest token, and the newest one that this node may use.
    pub(crate) offered: Option<FencingToken>,
    pub(crate) token: Option<FencingToken>,
    /// Whether this node is working off an old backlog for the region.
    pub(crate) is_behind: bool,
    pub(crate) grants: GrantWindow,
    pub(crate) redial: Redial,
}

/// The search for a better gateway (`repair/regions/redial`).
#[derive(Debug, Default)]
pub(crate) struct Redial {
    /// When the attempts so far will no longer count.
    pub(crate) paid_at: Time,
    /// Whether the driver has yet to report the end of the last stream.
    pub(crate) is_closing: bool,
    /// When the new stream is given up, unless it answers.
    pub(crate) answer_by: Option<Time>,
}

/// Limits the grants that are on their way. Rounds repeat them until the region has granted too, so they would fill a
/// slow link, and hold up the writes behind them.
#[derive(Debug, Default)]
pub(crate) struct GrantWindow {
    /// The calls without an answer, the oldest first. Each has its number, its time and its bytes.
    open: VecDeque<(u64, Time, u64)>,
    flow: Flow,
}

impl GrantWindow {
    /// What the grant of this key counts.
    pub(crate) fn bytes_of(candidate: &Candidate) -> u64 {
        candidate.size() as u64 + GRANT_BYTES
    }

    /// How many bytes may follow.
    pub(crate) fn room(&self) -> u64 {
        self.flow.window().saturating_sub(self.open.iter().map(|(.., bytes)| bytes).sum())
    }

    /// Any call has its answer. Earlier grants that have none count as lost.
    pub(crate) fn on_answer(&mut self, op: u64, now: Time, timeout_ms: u64) {
        while let Some((sent_op, sent_at, bytes)) = self.open.pop_front_if(|(sent_op, ..)| *sent_op <= op) {
            if sent_op == op {
                self.flow.on_answer(sent_at.until(now), bytes, timeout_ms);
            } else {
                self.flow.on_late(sent_at, now);
            }
        }
    }
}

impl Shared {
    /// What the layout says about regions, unless this cluster has never declared any.
    pub(crate) fn regions(&self) -> Option<&Regions> {
        self.layout.as_ref().map(|layout| &layout.regions).filter(|regions| !regions.is_empty())
    }

    /// The regions with which `key` is exchanged.
    pub(crate) fn partners_of(&self, key: &Key) -> impl Iterator<Item = RegionId> + use<'_> {
        let partners = self.regions().map(|regions| regions.partners_of(&key.bucket_name()));
        partners.into_iter().flatten().map(|partner| partner.id)
    }

    pub(crate) fn is_shared(&self, key: &Key) -> bool {
        self.partners_of(key).next().is_some()
    }

    pub(crate) fn is_shared_with(&self, key: &Key, region: RegionId) -> bool {
        self.partners_of(key).any(|partner| partner == region)
    }

    /// Reads a client's token for `key` as one of this cluster, or else as one of another region of its bucket.
    pub(crate) fn read_token<T, E>(&self, key: &Key, read: impl Fn(ClusterId) -> Result<T, E>) -> Result<T, E> {
        read(self.cluster_id()).or_else(|error| {
            let others = self.regions().filter(|_| !planted(Bug::ForeignContextRefused)).map(|regions| {
                let inherits = regions.has_begun(&key.bucket_name());
                regions.clusters_of(&key.bucket_name()).chain(self.learned.predecessors().filter(move |_| inherits))
            });
            others.into_iter().flatten().find_map(|cluster| read(cluster).ok()).ok_or(error)
        })
    }

    /// The link to a region, if that has answered lately and there is no objection to it.
    pub(crate) fn live_link(&self, region: RegionId) -> Option<&Link> {
        self.links.of.get(self.regions()?.name_of(region)?).filter(|link| self.is_live(link))
    }

    /// How many bytes of grants may go to a region now.
    pub(crate) fn room_for_grants(&self, region: RegionId) -> u64 {
        let link = self.regions().and_then(|regions| self.links.of.get(regions.name_of(region)?));
        link.map_or(0, |link| link.grants.room())
    }

    pub(crate) fn is_live(&self, link: &Link) -> bool {
        link.greeting.is_some() && link.answered_at.until(self.now()) < self.region_timeout_ms()
    }

    pub(crate) fn region_timeout_ms(&self) -> u64 {
        self.settings.region_interval_ms * SILENT_INTERVALS
    }

    /// Calls a region that was accepted. Returns the number of the operation.
    pub(crate) fn call_region(&mut self, release: Release, region: RegionId, request: RegionRequest) -> u64 {
        let name = self.regions().and_then(|regions| regions.name_of(region)).cloned().unwrap_or_default();
        self.call_region_by_name(release, name, request)
    }

    /// The same for any declared region.
    pub(crate) fn call_region_by_name(&mut self, release: Release, region: String, request: RegionRequest) -> u64 {
        let (op, now) = (self.outbox.new_op(Owner::Region).number, self.now());
        if let (RegionRequest::Grants(grants), Some(link)) = (&request, self.links.of.get_mut(&region)) {
            let bytes = grants.iter().map(|grant| GrantWindow::bytes_of(&grant.candidate)).sum();
            link.grants.open.push_back((op, now, bytes));
        }
        if let Some((regions, other)) = self.regions().and_then(|regions| Some((regions, regions.others.get(&region)?)))
        {
            let call = RegionCall {
                op,
                from: regions.id,
                to: other.identity.map(|it| it.id).unwrap_or_default(),
                level: self.members_level(),
                request,
            };
            self.tell_driver(release, RegionEffect::Call { region, call });
        }
        op
    }

    pub(crate) fn tell_driver(&mut self, release: Release, effect: RegionEffect) {
        self.outbox.push(release, Effect::Region(Box::new(effect)));
    }
}
