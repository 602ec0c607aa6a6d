//! Who takes part in the main race, and how one of its rows is measured and printed.

use std::fs::{self, File};
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_harness::page::Page;

use super::laps::{Course, Rounds};
use crate::bench::turns::Turns;

/// The settings of the main race.
pub struct Plan {
    /// The keys and values.
    pub course: Course,
    /// How the stores take turns.
    pub rounds: Rounds,
    /// How many nodes each cluster of driftkv has.
    pub nodes: usize,
    /// The node that is measured, and the earlier one.
    pub programs: [PathBuf; 2],
    /// The names of the other stores.
    pub peers: Vec<String>,
    /// Only the rows whose titles contain one of these texts run.
    pub rows: Vec<String>,
}

/// What one store has done in one turn.
pub(super) struct Measured {
    pub ops_per_s: f64,
    pub cpu_us_per_op: f64,
    /// This is 0 for a store that does not count its messages.
    pub messages_per_op: f64,
}

impl Plan {
    /// The clusters of this build and of the earlier one.
    pub(super) fn shapes(&self) -> [Shape; 2] {
        self.programs.clone().map(|program| Shape { program: Some(program), ..Shape::of(self.nodes) })
    }

    pub(super) fn has_peer(&self, name: &str) -> bool {
        self.peers.iter().any(|peer| peer == name)
    }

    pub(super) fn has_row(&self, title: &str) -> bool {
        self.rows.iter().any(|text| title.contains(text))
    }

    /// Lets all stores take turns, and prints the result. Side 0 is this build, 1 the earlier one, and `peers` follow.
    pub(super) async fn print_row(&self, title: &str, peers: &[&str], measure: impl AsyncFnMut(usize) -> Measured) {
        let turns = Turns::take_among(2 + peers.len(), self.rounds.count, measure).await;
        let own = |figure: fn(&Measured) -> f64| turns.compare(figure).base;
        let (rate, cpu, messages) = (own(|it| it.ops_per_s), own(|it| it.cpu_us_per_op), own(|it| it.messages_per_op));
        println!("{title}\n  {:<16} {rate:>7.0}/s {cpu:>7.1} us   {messages:.2} messages between nodes", "this");
        for (side, name) in (1..).zip(["earlier"].iter().chain(peers)) {
            let rate = turns.compare_sides([side, 0], |it| it.ops_per_s);
            let cpu = turns.compare_sides([side, 0], |it| it.cpu_us_per_op);
            let [rates, times] =
                [rate, cpu].map(|it| format!("{:.2} ({:.2} to {:.2})", it.ratio, it.ratio_min, it.ratio_max));
            println!(
                "  {name:<16} {:>7.0}/s {:>7.1} us   this has {rates} of its rate, {times} of its time",
                rate.base, cpu.base
            );
        }
    }
}

/// How many messages the nodes have sent to each other.
pub(super) async fn messages_of(cluster: &Cluster) -> f64 {
    let mut sum = 0.0;
    for node in 0..cluster.nodes.len() {
        sum += Page::fetch(cluster, node).await.samples("driftkv_peer_messages_total", &[]).iter().sum::<f64>();
    }
    sum
}

/// Reads all files in these folders. The system may have dropped them from its cache while another store had its turn.
pub(super) fn warm_cache<'a>(folders: impl IntoIterator<Item = &'a Path>) {
    let mut paths = Vec::from_iter(folders.into_iter().map(Path::to_owned));
    // Compaction may remove a file meanwhile.
    while let Some(path) = paths.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            paths.extend(entries.flatten().map(|entry| entry.path()));
        } else if let Ok(file) = File::open(path) {
            let _ = io::copy(&mut BufReader::with_capacity(256 << 10, file), &mut io::sink());
        }
    }
}
