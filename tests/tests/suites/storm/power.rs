//! Takes from a killed node what a power failure would take as well, which is the frame that was
//! written but not yet synced. `docs/formats.md` describes the files.
//! The output of a killed node ends with the last commit whose sync had returned, because
//! `store/disk.rs` logs it before anything is acknowledged. Later commits are in the files only
//! because the page cache outlives the process.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use driftkv_tests::cluster::NodeProcess;
use rand::RngExt;
use rand::rngs::SmallRng;

const SECTOR: usize = 512;

fn number(bytes: &[u8], at: usize, length: usize) -> u64 {
    bytes.iter().skip(at).take(length).rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// The segment with the highest sequence number.
fn head(node: &NodeProcess) -> Option<PathBuf> {
    let files = fs::read_dir(node.data.join("log")).ok()?.map(|entry| entry.expect("a file").path());
    files.filter(|path| path.extension().is_some()).max_by_key(|path| {
        let mut start = [0; 16];
        File::open(path).and_then(|file| file.read_at(&mut start, 0)).expect("a segment");
        number(&start, 8, 8)
    })
}

/// Erases the head of a killed node from somewhere behind its last synced commit. Returns how
/// many unsynced bytes there were, and how many of them it erased.
pub fn cut_unsynced(node: &NodeProcess, rng: &mut SmallRng) -> (u64, u64) {
    let (Some(head), Some(synced)) = (head(node), last_synced(&node.log())) else { return (0, 0) };
    let content = fs::read(&head).expect("a segment");
    let start = (40 + 16 * number(&content, 36, 4) as usize).next_multiple_of(SECTOR);
    let (mut commit, mut durable, mut used) = (number(&content, 16, 8).max(1), start, start);
    // What an earlier use has left behind the last frame has no commit that could follow.
    while (commit..commit + 100_000).contains(&number(&content, used + 8, 8)) {
        commit = number(&content, used + 8, 8);
        used = (used + 32 + number(&content, used + 16, 4) as usize).next_multiple_of(SECTOR).min(content.len());
        durable = if commit <= synced { used } else { durable };
    }
    // A failing disk keeps some of the unsynced bytes or, just as often, none.
    let cut = if rng.random() { durable } else { rng.random_range(durable..=used) };
    let file = File::options().write(true).open(head).expect("a segment");
    file.write_all_at(&vec![0; used - cut], cut as u64).expect("it can be written");
    ((used - durable) as u64, (used - cut) as u64)
}

/// The newest commit that the output reports as synced.
fn last_synced(log: &str) -> Option<u64> {
    let line = log.lines().rev().find(|line| line.contains("synced commit="))?;
    line.rsplit("commit=").next()?.trim().parse().ok()
}
