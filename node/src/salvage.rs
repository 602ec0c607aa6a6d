//! `driftkv-node salvage`: writes what is intact in a data directory as an export.
//! Invariants: the directory is never changed. No file is replaced, and the new one is whole or absent. A stream
//! gets its last mark only after everything was read.
//! Not here: finding the intact records (`store/salvage`), and the form of a line (`driftkv_json`).

use std::fs;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use driftkv_core::effect::Shown;
use driftkv_core::id::Key;
use driftkv_core::redis::without_evicted;
use driftkv_core::store::StoreError;
use driftkv_json::ExportLine;
use driftkv_proto::v1;
use driftkv_user_io::file::Target;
use tokio::signal::unix::{SignalKind, signal};

use crate::config::{Salvage, unix_ms};
use crate::store::salvage::Source;

/// The name of stdout in `--to`.
const STDOUT: &str = "-";

/// Why no file was written. The directory is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum SalvageError {
    /// `--data` is wrong.
    #[error("--data {0}: that is no directory")]
    NoDirectory(PathBuf),
    /// Something has the name of the output already.
    #[error("--to {0}: it exists, and is never replaced; choose another name")]
    Exists(PathBuf),
    /// The output would change the source.
    #[error("--to {0}: it lies within the data directory, which must not change; choose another place")]
    Inside(PathBuf),
    /// The name of the output promises compression.
    #[error("--to {0}: the file is not compressed; use `--to - | gzip`, or end the name with .jsonl")]
    Compressed(PathBuf),
    /// `--mode` is wrong.
    #[error("--mode: the data has a readable layout with the other mode; leave this flag out")]
    OtherMode,
    /// The output cannot be written.
    #[error("--to {path}: {error}")]
    Output {
        /// What `--to` names.
        path: PathBuf,
        /// The system's error.
        error: io::Error,
    },
    /// The directory cannot be read.
    #[error(transparent)]
    Source(#[from] StoreError),
    /// The directory has no live key that is intact.
    #[error("{0} has no intact value, map or Redis key, so nothing was written")]
    Empty(PathBuf),
}

/// Writes the lines of an export.
struct Exporter {
    out: BufWriter<Target>,
    /// A key waits for the next one, because only that shows that it is not the last.
    waiting: Option<v1::ListedKey>,
    key_count: u64,
}

impl SalvageError {
    /// Whether the flags must be corrected.
    pub fn is_usage(&self) -> bool {
        matches!(self, Self::NoDirectory(_) | Self::Exists(_) | Self::Inside(_) | Self::Compressed(_) | Self::OtherMode)
    }
}

/// Runs the command, and gives each line for people to `report`.
pub fn run(flags: &Salvage, report: &mut dyn FnMut(String)) -> Result<(), SalvageError> {
    let Salvage { data, to, .. } = flags;
    let failed = |error| SalvageError::Output { path: to.clone(), error };
    let mut exporter = Exporter { out: BufWriter::new(open(data, to)?), waiting: None, key_count: 0 };
    exporter.out.get_ref().draft().map_or(Ok(()), remove_at_signal).map_err(failed)?;
    let source = Source::open(data)?;
    let is_leader_mode = source.layout().map(|layout| layout.leader.is_some()).or(flags.is_leader_mode());
    if flags.is_leader_mode().is_some_and(|asked| Some(asked) != is_leader_mode) {
        return Err(SalvageError::OtherMode);
    }
    let (wall_ms, layout) = (unix_ms(), source.layout());
    let damaged = source.read(|key, state| {
        let state = without_evicted(&state, layout.as_ref().map_or(0, |layout| layout.horizon_of(&key)));
        exporter.add(&key, Shown::of(&key, &state, is_leader_mode.unwrap_or(false), wall_ms)).map_err(failed)
    })?;
    report_skipped(&source, &damaged, report);
    if exporter.key_count == 0 {
        return Err(SalvageError::Empty(data.clone()));
    }
    if is_leader_mode.is_none() {
        report("the layout is unreadable; if the cluster had a leader, repeat this with --mode leader".to_owned());
    }
    let key_count = exporter.key_count;
    let target = exporter.finish().map_err(failed)?;
    // Reading may have taken hours.
    check_absent(to)?;
    target.finish().map_err(failed)?;
    let (damaged, gaps) = (count(damaged.len() as u64, "damaged key"), count(source.gaps.len() as u64, "gap"));
    report(format!("salvaged {}; skipped {damaged} and {gaps}", count(key_count, "key")));
    Ok(())
}

fn open(data: &Path, to: &Path) -> Result<Target, SalvageError> {
    let failed = |error| SalvageError::Output { path: to.to_owned(), error };
    if !data.is_dir() {
        return Err(SalvageError::NoDirectory(data.to_owned()));
    }
    if to == Path::new(STDOUT) {
        return Target::stdout().map_err(failed);
    }
    check_absent(to)?;
    if to.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("gz")) {
        return Err(SalvageError::Compressed(to.to_owned()));
    }
    if is_inside(data, to).map_err(failed)? {
        return Err(SalvageError::Inside(to.to_owned()));
    }
    Target::open(to, 0o600).map_err(failed)
}

/// Lets Ctrl-C and SIGTERM remove the draft before they end the process.
fn remove_at_signal(draft: &Path) -> io::Result<()> {
    let (draft, runtime) = (draft.to_owned(), tokio::runtime::Builder::new_current_thread().enable_io().build()?);
    let catch = |kind| runtime.block_on(async { signal(kind) });
    let (mut interrupt, mut terminate) = (catch(SignalKind::interrupt())?, catch(SignalKind::terminate())?);
    let end = async move {
        let kind = tokio::select! {
            _ = interrupt.recv() => SignalKind::interrupt(),
            _ = terminate.recv() => SignalKind::terminate(),
        };
        let _ = fs::remove_file(draft);
        128 + kind.as_raw_value()
    };
    std::thread::Builder::new().spawn(move || std::process::exit(runtime.block_on(end))).map(drop)
}

/// A link that leads nowhere exists too, because writing would follow it.
fn check_absent(to: &Path) -> Result<(), SalvageError> {
    let exists = to != Path::new(STDOUT) && to.symlink_metadata().is_ok();
    if exists { Err(SalvageError::Exists(to.to_owned())) } else { Ok(()) }
}

/// It compares inodes, because links and mounts give a directory many names. The log may be a link too.
fn is_inside(data: &Path, to: &Path) -> io::Result<bool> {
    let inode = |path: &Path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    let sources = [inode(data), inode(&data.join("log"))];
    let to = std::path::absolute(to)?;
    let directory = fs::canonicalize(to.parent().unwrap_or(&to))?;
    Ok(directory.ancestors().filter_map(inode).any(|above| sources.contains(&Some(above))))
}

fn report_skipped(Source { gaps, was_closed, .. }: &Source, damaged: &[u64], report: &mut dyn FnMut(String)) {
    for position in damaged {
        report(format!("skipped the key at {position:016x}: its newest record is damaged"));
    }
    for (file, bytes) in gaps {
        report(if bytes.is_empty() {
            format!("the newest writes may be missing: {file} is unreadable, or names more than was found")
        } else {
            format!("skipped bytes {} to {} of {file}: their content is unknown", bytes.start, bytes.end)
        });
    }
    if !was_closed && gaps.is_empty() {
        report(
            "the node did not stop cleanly, so the newest writes may be missing if damage has erased them".to_owned(),
        );
    }
    if !gaps.is_empty() {
        report(
            "because of these gaps, keys may be missing or have older values, and deleted ones may be back".to_owned(),
        );
    }
}

fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

impl Exporter {
    fn add(&mut self, key: &Key, shown: Shown) -> io::Result<()> {
        if !shown.is_empty() {
            self.write_waiting(false)?;
            self.waiting = Some(driftkv_wire::page::listed(key, Some(shown)));
            self.key_count += 1;
        }
        Ok(())
    }

    fn write_waiting(&mut self, is_last: bool) -> io::Result<()> {
        let Some(listed) = self.waiting.take() else { return Ok(()) };
        let redis_type = listed.redis_type();
        let expiries = listed.expires_at_ms.into_iter().chain(std::iter::repeat(0));
        let mut values: Vec<(Bytes, u64)> = listed.values.into_iter().zip(expiries).collect();
        values.sort();
        let line = ExportLine {
            key: driftkv_json::Key::new(&listed.bucket, &listed.key),
            values: &values,
            entries: &listed.entries,
            redis_type,
            is_first: self.key_count == 1,
            key_count: is_last.then_some(self.key_count),
        };
        self.out.write_all(line.text().as_bytes())
    }

    fn finish(mut self) -> io::Result<Target> {
        self.write_waiting(true)?;
        self.out.into_inner().map_err(io::IntoInnerError::into_error)
    }
}
