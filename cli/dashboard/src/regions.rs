//! The other regions in a picture. They are judged by the rules of `driftkv region status` (`driftkv_admin::regions`).
//! Invariant: only members that answer count. A declared region on which none reports is shown as unknown.

use driftkv_admin::regions::{self, State, Summary};
use driftkv_proto::v1::{self, Layout, StatusReply};

use crate::api::{Backlog, Level, Region, RegionState, SharedBucket};
use crate::picture::{ClusterView, WatchedNode};

/// What the members say about each region, in the order of the names.
pub fn summaries(picture: &ClusterView) -> Vec<Summary> {
    let Some(layout) = picture.layout.as_ref().filter(|layout| layout.regions.is_some()) else { return Vec::new() };
    let members: Vec<&StatusReply> = picture.members().filter_map(WatchedNode::answer).collect();
    regions::summarize(&members, layout.replication_factor)
}

/// Each region that the layout declares.
pub fn shown(picture: &ClusterView) -> Vec<Region> {
    let Some(layout) = &picture.layout else { return Vec::new() };
    let (declared, summaries) = (layout.regions.iter().flat_map(|declared| &declared.regions), summaries(picture));
    let mut all: Vec<Region> =
        declared.map(|one| region(layout, one, summaries.iter().find(|summary| summary.name == one.name))).collect();
    all.sort_by(|a, b| a.name.cmp(&b.name));
    all
}

pub fn level(state: State) -> Level {
    match state {
        State::Refused => Level::Critical,
        State::Unreachable | State::Behind => Level::Warning,
        State::Linking | State::Filling => Level::Busy,
        State::Current => Level::Ok,
    }
}

/// Says that the region `name` has come into `state`.
pub fn event(state: State, name: &str) -> String {
    match state {
        State::Refused => format!("The exchange with the region {name} was refused."),
        State::Unreachable => format!("The region {name} stopped answering."),
        State::Linking => format!("The region {name} began to be linked."),
        State::Filling => format!("A full sync with the region {name} began."),
        State::Behind => format!("The exchange with the region {name} was behind."),
        State::Current => format!("The region {name} became current."),
    }
}

fn region(layout: &Layout, declared: &v1::Region, summary: Option<&Summary>) -> Region {
    let bucket = |(name, is_linked): (&str, bool)| SharedBucket { name: name.to_owned(), is_linked };
    let linked = summary.filter(|summary| summary.is_linked);
    Region {
        name: declared.name.clone(),
        address: declared.address.clone(),
        state: summary.map_or(RegionState::Unknown, |summary| match summary.state {
            State::Refused => RegionState::Refused,
            State::Unreachable => RegionState::Unreachable,
            State::Linking => RegionState::Linking,
            State::Filling => RegionState::Filling,
            State::Behind => RegionState::Behind,
            State::Current => RegionState::Current,
        }),
        level: summary.map_or(Level::Busy, |summary| level(summary.state)),
        round_trip_ms: summary.and_then(|summary| summary.round_trip_ms),
        problem: summary.and_then(|summary| summary.problem.clone()),
        unreached_by: summary.map(|summary| summary.unreached_by.clone()).unwrap_or_default(),
        buckets: regions::buckets_with(layout, &declared.name).into_iter().map(bucket).collect(),
        sending: linked.map(|summary| backlog(summary.sending)),
        receiving: linked.and_then(|summary| summary.receiving).map(backlog),
    }
}

fn backlog(regions::Backlog { lag_ms, keys, partitions_syncing, nodes, members, .. }: regions::Backlog) -> Backlog {
    Backlog { lag_ms, keys, partitions_syncing, nodes_unheard: members.saturating_sub(nodes) }
}

#[cfg(test)]
mod tests {
    use super::{RegionState, shown};
    use crate::picture::scene::Scene;

    #[test]
    fn a_region_is_shown_with_what_the_members_that_answer_say() {
        let mut scene = Scene::new(3, 8);
        assert!(shown(&scene.next()).is_empty());
        scene.link("us", |link| link.sending.get_or_insert_default().keys_pending = 5);
        scene.silent = vec![2];
        let us = shown(&scene.next()).remove(0);
        let sending = us.sending.unwrap();
        assert_eq!((us.state, sending.keys, sending.nodes_unheard), (RegionState::Current, 5, 1));
        scene.silent = vec![0, 1, 2];
        let us = shown(&scene.next()).remove(0);
        assert_eq!((us.state, us.sending.is_none(), us.buckets.len()), (RegionState::Unknown, true, 1));
    }
}
