//! Clusters for tests, which are well until a test changes them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use driftkv_admin::AdminEndpoint;
use driftkv_proto::faults::Experiment;
use driftkv_proto::v1::{
    ActiveExperiment, FaultStatus, Layout, Member, Mode, PeerStatus, Region, RegionDeclaration, RegionProgress,
    RegionReport, RegionStatus, SharedBucket, StatusReply,
};

use super::{ClusterView, Dated, Poll, WatchedNode};
use crate::{Cluster, Endpoint, Line, Settings, Trouble, Work};

/// Nodes `n0`, `n1` and so on, with N=3, R=2 and W=2. Partition p belongs to the nodes from p on.
pub struct Scene {
    pub now_ms: u64,
    pub layout: Layout,
    pub statuses: Vec<StatusReply>,
    pub silent: Vec<usize>,
    pub plans: Vec<&'static str>,
}

impl Scene {
    pub fn new(nodes: u32, partitions: u32) -> Scene {
        let member =
            |i: u32| Member { incarnation: u64::MAX - u64::from(i), name: format!("n{i}"), ..Member::default() };
        let members: Vec<Member> = (0..nodes).map(member).collect();
        let peer = |it: &Member| PeerStatus { name: it.name.clone(), is_reachable: true, ..PeerStatus::default() };
        let settings = [("--read-quorum", "2"), ("--write-quorum", "2"), ("--sloppy", "true")];
        let status = |me: &Member| StatusReply {
            incarnation: me.incarnation,
            name: me.name.clone(),
            state: "serving".to_owned(),
            boot: 1,
            layout_version: 1,
            peers: members.iter().filter(|it| it.name != me.name).map(peer).collect(),
            settings: settings.iter().map(|(flag, value)| (flag.to_string(), value.to_string())).collect(),
            ..StatusReply::default()
        };
        let statuses = members.iter().map(status).collect();
        let owners = (0..partitions).flat_map(|p| [p % nodes, (p + 1) % nodes, (p + 2) % nodes]).collect();
        let layout = Layout { version: 1, partitions, replication_factor: 3, members, owners, ..Layout::default() };
        Scene { now_ms: 1_000_000, layout, statuses, silent: Vec::new(), plans: Vec::new() }
    }

    /// Cuts these nodes off from the others, and mends all other links.
    pub fn cut(&mut self, side: &[&str]) {
        for status in &mut self.statuses {
            for peer in &mut status.peers {
                peer.is_reachable = side.contains(&status.name.as_str()) == side.contains(&peer.name.as_str());
            }
        }
    }

    /// Lets these nodes say that they lead in this term.
    pub fn lead(&mut self, mode: Mode, leaders: &[usize], term: u64) {
        self.layout.set_mode(mode);
        for (index, status) in self.statuses.iter_mut().enumerate() {
            let leadership = status.leadership.get_or_insert_default();
            (leadership.leads, leadership.term) = (leaders.contains(&index), term);
        }
    }

    /// Makes this cluster the region `eu`, which shares the bucket `carts` with one other. Every node reports that
    /// link as current, with what `change` does to it.
    pub fn link(&mut self, name: &str, change: impl FnOnce(&mut RegionStatus)) {
        let (name, address) = (name.to_owned(), "far:7400".to_owned());
        let names = vec![name.clone()];
        self.layout.regions = Some(RegionDeclaration {
            name: "eu".to_owned(),
            regions: vec![Region { name: name.clone(), address: address.clone(), ..Region::default() }],
            buckets: vec![SharedBucket {
                name: "carts".to_owned(),
                regions: names.clone(),
                linked: names.clone(),
                committed: names,
            }],
        });
        let progress = |members| Some(RegionProgress { members, ..RegionProgress::default() });
        let mut link = RegionStatus {
            name,
            address,
            is_linked: true,
            is_reachable: true,
            sending: progress(self.statuses.len() as u32),
            receiving: vec![RegionReport { progress: progress(1), age_ms: 0 }],
            ..RegionStatus::default()
        };
        change(&mut link);
        self.statuses.iter_mut().for_each(|status| status.regions = vec![link.clone()]);
    }

    /// The picture of the next second.
    pub fn next(&mut self) -> ClusterView {
        self.now_ms += 1_000;
        let experiment = |text: &&str| ActiveExperiment {
            id: Experiment::parse(text).unwrap().id,
            text: text.to_string(),
            state: "active".to_owned(),
            remaining_ms: 9_000,
            ..ActiveExperiment::default()
        };
        let faults = FaultStatus { is_allowed: true, experiments: self.plans.iter().map(experiment).collect() };
        let watched_node = |(index, status): (usize, &StatusReply)| WatchedNode {
            name: status.name.clone(),
            poll: match self.silent.contains(&index) {
                true => Poll::out_of_reach(&status.name),
                false => Poll::Answered,
            },
            status: Some(Dated::new(self.now_ms, status.clone())),
            faults: Some(Dated::new(self.now_ms, faults.clone())),
            ..WatchedNode::default()
        };
        let watched_nodes = self.statuses.iter().enumerate().map(watched_node).collect();
        ClusterView::new(self.now_ms, Some(Arc::new(self.layout.clone())), watched_nodes)
    }
}

/// A program that finds no node, and counts how often it has searched.
#[derive(Default)]
pub struct Nowhere(pub AtomicU32);

pub fn settings() -> Settings {
    Settings { name: "demo".to_owned(), port: 0, others: None, quorums: None, context_flag: String::new() }
}

impl Cluster for Nowhere {
    fn nodes(&self) -> Work<'_, Vec<Endpoint>> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Box::pin(async { Err(Trouble { message: "no pod runs".to_owned(), advice: "Wake it.".to_owned() }) })
    }

    fn apply<'a>(&'a self, _: &'a [AdminEndpoint], _: &'a str, _: &'a Experiment) -> Work<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    fn clear<'a>(&'a self, _: &'a [AdminEndpoint], _: &'a str) -> Work<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    fn command(&self, line: Line<'_>) -> String {
        let (Line::Cluster(words) | Line::Request(words, _) | Line::Apply(words) | Line::Load(words)) = line;
        words.to_owned()
    }
}
