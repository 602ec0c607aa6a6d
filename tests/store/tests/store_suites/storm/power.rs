//! Takes from a killed node what a power failure would take as well, which is the frame that was
//! written but not yet synced. `docs/formats.md` describes the files.
//! The output of a killed node ends with the last commit whose sync had returned, because
//! `store/syncer.rs` logs it before anything is acknowledged. Later commits are in the files only
//! because the page cache outlives the process.

use driftkv_harness::cluster::NodeProcess;
use driftkv_harness::segments;
use rand::RngExt;
use rand::rngs::SmallRng;

/// Erases the head of a killed node from somewhere behind its last synced commit. Returns how
/// many unsynced bytes there were, and how many of them it erased.
pub fn cut_unsynced(node: &NodeProcess, rng: &mut SmallRng) -> (u64, u64) {
    let (Some(head), Some(synced)) = (segments::open(&node.data), last_synced(&node.log())) else { return (0, 0) };
    // A start makes its copy of the last frame durable before it reports anything.
    let durable = (synced as usize).max(head.commit_before());
    let Some(unsynced) = head.frames().into_iter().find(|frame| frame.commit > durable) else { return (0, 0) };
    let (start, end) = (unsynced.bytes.start, unsynced.bytes.end);
    // A failing disk keeps some of the unsynced bytes or, just as often, none.
    let cut = if rng.random() { start } else { rng.random_range(start..=end) };
    head.change(cut..end, |_| 0);
    ((end - start) as u64, (end - cut) as u64)
}

/// The newest commit that the output reports as synced.
fn last_synced(log: &str) -> Option<u64> {
    let line = log.lines().rev().find(|line| line.contains("synced commit="))?;
    line.rsplit("commit=").next()?.trim().parse().ok()
}
