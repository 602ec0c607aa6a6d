//! Finds the segments of a node's log, and damages them. `docs/formats.md` describes the files.
//! It reads the bytes itself and checks no checksum, so a mistake in the log's own code cannot hide here.
//! A running node reuses its segment files, so it must be stopped or frozen while a test damages them.
//! The *manifest* in a segment's header lists the other segments of the log.

use std::fs::{self, File};
use std::io::Read;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The unit in which a disk is damaged.
pub const SECTOR: usize = 512;
/// Frames and both copies of the header begin at multiples of this.
pub const PAGE: usize = 4_096;
const SEGMENT_HEADER: usize = 40;
const MANIFEST_ENTRY: usize = 16;
const FRAME_HEADER: usize = 32;
/// No frame of a test has more commits than this. It tells a frame from what an earlier use left in a file.
const COMMITS_MAX: usize = 100_000;

/// One use of a segment's file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Segment {
    /// Its place in the log. A file gets a new one each time it is used.
    pub sequence: usize,
    /// Its file.
    pub path: PathBuf,
    /// Where its last frame ends, or the length of the file while it is open.
    pub end: usize,
}

/// One write to a segment.
#[derive(Clone, Debug)]
pub struct Frame {
    /// The last commit that is durable with it.
    pub commit: usize,
    /// Its header and its records, without the padding behind them.
    pub bytes: Range<usize>,
}

/// The segment that the node with the directory `data` writes to, or `None` if it has no log yet.
pub fn open(data: &Path) -> Option<Segment> {
    let files = fs::read_dir(data.join("log")).ok()?.filter_map(|entry| Some(entry.ok()?.path()));
    let segments = files.filter(|path| path.extension().is_some_and(|extension| extension == "segment"));
    let described = |path: PathBuf| {
        let end = fs::metadata(&path).ok()?.len() as usize;
        Some(Segment { sequence: sequence(&path)?, path, end })
    };
    segments.filter_map(described).max().filter(|segment| segment.sequence > 0)
}

/// The segments that the open one lists, oldest first. Some may have been compacted since it began.
pub fn sealed(data: &Path) -> Vec<Segment> {
    let header = open(data).map(|open| open.content()).unwrap_or_default();
    let entries = (0..number(&header, 36, 4)).map(|index| {
        let at = SEGMENT_HEADER + index * MANIFEST_ENTRY;
        let path = data.join(format!("log/{:06}.segment", number(&header, at + 12, 4)));
        Segment { sequence: number(&header, at, 8), path, end: number(&header, at + 8, 4) }
    });
    let mut sealed: Vec<_> = entries.filter(|segment| sequence(&segment.path) == Some(segment.sequence)).collect();
    sealed.sort();
    sealed
}

/// Every place at which `text` stands in a sealed segment, oldest first.
pub fn places(data: &Path, text: &str) -> Vec<(Segment, usize)> {
    let within = |segment: Segment| segment.find(text).into_iter().map(move |at| (segment.clone(), at));
    sealed(data).into_iter().flat_map(within).collect()
}

impl Segment {
    /// Its bytes. They are empty if the file is gone.
    pub fn content(&self) -> Vec<u8> {
        let mut content = fs::read(&self.path).unwrap_or_default();
        content.truncate(self.end);
        content
    }

    /// The offsets at which `text` stands.
    pub fn find(&self, text: &str) -> Vec<usize> {
        let content = self.content();
        content.windows(text.len()).enumerate().filter(|(_, here)| *here == text.as_bytes()).map(|(at, _)| at).collect()
    }

    /// The last commit before it.
    pub fn commit_before(&self) -> usize {
        number(&self.content(), 16, 8)
    }

    /// Its frames, in the order of their writes.
    pub fn frames(&self) -> Vec<Frame> {
        let content = self.content();
        let header = (SEGMENT_HEADER + MANIFEST_ENTRY * number(&content, 36, 4)).next_multiple_of(PAGE);
        let (mut at, mut commit, mut frames) = (2 * header, number(&content, 16, 8).max(1), Vec::new());
        while (commit..commit + COMMITS_MAX).contains(&number(&content, at + 8, 8)) {
            commit = number(&content, at + 8, 8);
            let end = (at + FRAME_HEADER + number(&content, at + 16, 4)).min(content.len());
            frames.push(Frame { commit, bytes: at..end });
            at = end.next_multiple_of(PAGE);
        }
        frames
    }

    /// Whether this sealed segment has left the log.
    pub fn is_compacted(&self) -> bool {
        !self.path.with_extension("summary").exists() || sequence(&self.path) != Some(self.sequence)
    }

    /// Flips one bit of the byte at `at`.
    pub fn flip(&self, at: usize) {
        self.change(at..at + 1, |byte| byte ^ 4);
    }

    /// Replaces each of these bytes by what `changed` makes of it.
    pub fn change(&self, bytes: Range<usize>, mut changed: impl FnMut(u8) -> u8) {
        let file = File::options().read(true).write(true).open(&self.path).expect("a segment");
        let mut content = vec![0; bytes.len()];
        file.read_exact_at(&mut content, bytes.start as u64).expect("bytes within the segment");
        content.iter_mut().for_each(|byte| *byte = changed(*byte));
        file.write_all_at(&content, bytes.start as u64).expect("the segment can be written");
    }
}

/// The sequence that the header in this file claims.
fn sequence(path: &Path) -> Option<usize> {
    let mut start = [0; 16];
    File::open(path).and_then(|mut file| file.read_exact(&mut start)).ok()?;
    Some(number(&start, 8, 8))
}

/// The number in `length` bytes from `at` on. Bytes behind the end count as zeros.
fn number(bytes: &[u8], at: usize, length: usize) -> usize {
    bytes.iter().skip(at).take(length).rev().fold(0, |number, byte| number << 8 | usize::from(*byte))
}
