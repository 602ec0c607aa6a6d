//! `ONLY=start` measures how long one node takes to serve from a cold cache, beside the node of an earlier release.
//! The earlier node writes the keys, and this one takes over a copy of its directory. Then they take turns.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use driftkv_harness::cluster::{Cluster, within};
use driftkv_harness::segments::{self, Segment};
use driftkv_harness::usage::Usage;

use super::laps::{Course, Until};
use super::lone::{MIB, PATIENCE, all_serve, evict, files, lap, start, trees_built};
use crate::bench::runs::Kind;
use crate::bench::turns::Turns;

/// For so long a node takes puts before it is killed.
const BUSY: Duration = Duration::from_millis(500);

/// What one turn measured.
struct Turn {
    after_stop: Duration,
    after_kill: Duration,
    /// What the node had used after the stop. For this build that includes its hash trees.
    used: Usage,
}

/// A program with its directory. Both sides use the one node of the cluster in turn.
struct Side {
    program: Option<PathBuf>,
    data: PathBuf,
}

impl Side {
    fn enter(&self, cluster: &mut Cluster) {
        fs::rename(&self.data, &cluster.nodes[0].data).expect("a directory");
        cluster.nodes[0].program = self.program.clone();
    }

    fn leave(&self, cluster: &mut Cluster) {
        assert!(cluster.nodes[0].stop().success(), "the node stops cleanly");
        fs::rename(&cluster.nodes[0].data, &self.data).expect("a directory");
    }

    async fn turn(&self, cluster: &mut Cluster, course: Course) -> Turn {
        self.enter(cluster);
        let after_stop = start_cold(cluster).await;
        // An earlier release reads all records again for its trees, which takes a quarter of an hour for ten million.
        if self.program.is_none() {
            trees_built(cluster).await;
            // After the takeover, the summaries are written in the background.
            let is_summarized =
                |segment: &Segment| segment.path.with_extension("summary").exists() || segment.is_compacted();
            let are_summarized =
                async || segments::sealed(&cluster.nodes[0].data).iter().all(is_summarized).then_some(());
            within(PATIENCE, "all sealed segments have a summary", are_summarized).await;
        }
        let used = Usage::read(cluster.nodes[0].pid());
        lap(cluster, course, Kind::Puts, Until::After(BUSY)).await;
        cluster.nodes[0].kill();
        let after_kill = start_cold(cluster).await;
        self.leave(cluster);
        Turn { after_stop, after_kill, used }
    }
}

/// Starts the stopped node with nothing in the system's cache. Returns how long it takes to serve.
async fn start_cold(cluster: &mut Cluster) -> Duration {
    evict(cluster);
    let began = Instant::now();
    cluster.nodes[0].start();
    all_serve(cluster).await;
    began.elapsed()
}

/// The size of all segments that have a summary.
fn sealed_bytes(data: &Path) -> u64 {
    let summaries = files(data).into_iter().filter(|path| path.extension().is_some_and(|end| end == "summary"));
    summaries.flat_map(|summary| summary.with_extension("segment").metadata()).map(|segment| segment.len()).sum()
}

/// Compares the starts of this program with those of `earlier`.
pub async fn starts(course: Course, rounds: u32, earlier: &Path) -> String {
    let mut cluster = start(Some(earlier)).await;
    let side = |program, name| Side { program, data: cluster.nodes[0].data.with_extension(name) };
    let sides = [side(Some(earlier.to_owned()), "earlier"), side(None, "this")];
    lap(&cluster, course, Kind::Puts, Until::Filled).await;
    sides[0].leave(&mut cluster);
    let copied = Command::new("cp").arg("-a").args([&sides[0].data, &sides[1].data]).status();
    assert!(copied.is_ok_and(|status| status.success()), "the directory can be copied");
    let first = sides[1].turn(&mut cluster, course).await.after_stop;
    let sealed = sealed_bytes(&sides[1].data) as f64;
    let turns = Turns::take(rounds, async |side| sides[side].turn(&mut cluster, course).await).await;
    let read = |bytes: fn(&Turn) -> f64| {
        let bytes = turns.compare(bytes).other;
        format!("{:.1} MiB ({:.1} %)", bytes / MIB, 100.0 * bytes / sealed)
    };
    [
        format!("{} keys of {} bytes, earlier and this, medians of {rounds} rounds", course.keys, course.value_bytes),
        format!("seconds to serve after a stop: {:.2}", turns.compare(|turn| turn.after_stop.as_secs_f64())),
        format!("seconds to serve after a kill: {:.2}", turns.compare(|turn| turn.after_kill.as_secs_f64())),
        format!("the first start of this program, which takes over the log: {first:.2?}"),
        format!(
            "with {:.0} MiB of sealed segments, a start and its hash trees ask for {}, and the disk reads {}",
            sealed / MIB,
            read(|turn| turn.used.asked_bytes as f64),
            read(|turn| turn.used.read_bytes as f64),
        ),
    ]
    .join("\n")
}
