//! Takes from a killed node what a power failure would take as well, which is the part of its
//! journal that was written but not yet synced.
//! The log of a killed node ends with the last commit whose sync had returned, because
//! `store/disk.rs` logs it before anything is acknowledged. Later commits are in the journal only
//! because the page cache outlives the process.

use std::fs::{self, OpenOptions};

use driftkv_node::store::journal;
use driftkv_tests::cluster::NodeProcess;
use rand::RngExt;
use rand::rngs::SmallRng;

/// Cuts the newest journal of a killed node somewhere behind its last synced commit. Returns how
/// many unsynced bytes there were, and how many of them it removed.
pub fn cut_unsynced(node: &NodeProcess, rng: &mut SmallRng) -> (u64, u64) {
    let journals = journal::journals(&node.data.join("db")).expect("a data directory");
    let (Some(newest), Some(synced)) = (journals.last(), last_synced(&node.log())) else { return (0, 0) };
    let content = fs::read(newest).expect("a journal");
    let used = content.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let (mut from, mut durable) = (&content[..used], 0);
    while let Ok(Some((batch, bytes))) = journal::read_batch(&mut from) {
        if batch.commits.last > synced {
            break;
        }
        durable += bytes as usize;
    }
    // A failing disk keeps some of the unsynced bytes or, just as often, none.
    let cut = if rng.random() { durable } else { rng.random_range(durable..=used) };
    let file = OpenOptions::new().write(true).open(newest).expect("a journal");
    file.set_len(cut as u64).expect("it can be cut");
    ((used - durable) as u64, (used - cut) as u64)
}

/// The newest commit that the log reports as synced.
fn last_synced(log: &str) -> Option<u64> {
    let line = log.lines().rev().find(|line| line.contains("synced commit="))?;
    line.rsplit("commit=").next()?.trim().parse().ok()
}
