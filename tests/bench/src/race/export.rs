//! `ONLY=export` measures how much an export from a cold cache delays puts, on three nodes.
//! Loops with and without an export take turns. The puts have a bucket of their own, whose records are cached.

use std::fmt::Write;
use std::sync::Arc;

use driftkv_client::v1::ListRequest;
use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_harness::usage::Usage;

use super::laps::{Course, Lap, Rounds, Until};
use super::lone::{BUCKET, IN_FLIGHT, Lone, MIB, evict, prefilled};
use crate::bench::runs::Kind;
use crate::bench::turns::Turns;

/// How many keys the puts write.
const HOT_KEYS: u64 = 1_000;

/// What one loop measured.
struct Turn {
    puts: Lap,
    exported_keys: u64,
    read_bytes: u64,
}

/// Asks for the pages that `driftkv export` asks for, and counts their keys. It never returns.
async fn export_pages(cluster: &Cluster, keys: &mut u64) -> Lap {
    let client = cluster.client(0);
    let mut request =
        ListRequest { bucket: BUCKET.to_owned(), with_values: true, with_maps: true, ..ListRequest::default() };
    loop {
        let page = client.list(request.clone()).await.expect("a page");
        assert!(!page.next_page_token.is_empty(), "the export ended early: raise RACE_KEYS, or lower RACE_SECONDS");
        *keys += page.keys.len() as u64;
        request.page_token = page.next_page_token;
    }
}

/// Compares the puts during an export of `course.keys` keys with those without one, for each number in flight.
pub async fn export(course: Course, rounds: Rounds, in_flight: &[u64]) -> String {
    let cluster = prefilled(Shape::of(3), course).await;
    let (hot, store) = (Course { keys: HOT_KEYS, ..course }, Arc::new(Lone::connect(&cluster, "hot").await));
    let mut out = format!("{} keys of {} bytes, without and with an export, {rounds}", course.keys, course.value_bytes);
    for &in_flight in in_flight {
        let turn = async |side: usize| {
            evict(&cluster);
            hot.lap(&store, Kind::Puts, IN_FLIGHT, Until::Filled).await;
            let (before, mut exported_keys) = (Usage::read_all(&cluster.pids()), 0);
            let puts = tokio::select! {
                puts = hot.lap(&store, Kind::Puts, in_flight, rounds.until()) => puts,
                never = export_pages(&cluster, &mut exported_keys), if side == 1 => never,
            };
            assert_eq!(puts.why, None, "{} puts failed", puts.errors);
            Turn { puts, exported_keys, read_bytes: (Usage::read_all(&cluster.pids()) - before).read_bytes }
        };
        let (turns, seconds) = (Turns::take(rounds.count, turn).await, rounds.time.as_secs_f64());
        let p99 = turns.compare(|turn| turn.puts.p99_us as f64 / 1e3);
        let rate = turns.compare(|turn| turn.puts.ops_per_s);
        let exported = turns.compare(|turn| turn.exported_keys as f64 / seconds).other;
        let read = turns.compare(|turn| turn.read_bytes as f64 / MIB / seconds).other;
        let _ = write!(out, "\n{in_flight} in flight\n  p99 of puts in ms: {p99:.2}\n  puts a second: {rate:.0}");
        let _ = write!(out, "\n  the export: {exported:.0} keys a second, while the disks read {read:.0} MiB a second");
    }
    out
}
