//! Converts the data of formats 1 and 2 into a log. See `docs/upgrade.md`.
//!
//! The steps are: measure, copy, compare, shut out earlier releases, put the log in force, delete the old data.
//! Invariants: until they are shut out, earlier releases can go on with the old data, and the next conversion begins
//! anew. The old data goes only when the log is in force, and the log has no commit of its own before that.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use driftkv_core::layout::Layout;
use driftkv_core::store::Space;
use driftkv_log::{BYTES_PER_KEY, Disk, Error, Folder, Pass, Visit, stored_bytes};

use super::dir::{self, DataDir};
use super::disk::{Limits, OpenError, keyspace, options, unopened, unseen};
use super::files::{self, CONVERTED, DB, LOG};
use super::old::{self, Old};
use super::progress::{Phase, Progress};
use super::volume;

/// Besides its records, a log has a head, spares, ballast and the ends of its segments.
const SPARE_SEGMENTS: u64 = 5;
const OVERHEAD_SHARE: u64 = 8;
const FOR_SPACE: &str = "Free some space or enlarge the volume, and start the node again. If the other nodes are well \
    and have copies of all its keys, you can instead delete the data directory, start the node, and run \
    `driftkv layout replace` for it. On Kubernetes, delete its claim and its pod";
const FOR_MEMORY: &str = "Give the node at least twice as much memory as its index needs, or raise --index-bytes-max \
    (DRIFTKV_INDEX_BYTES_MAX)";

/// What the old data amounts to in a log.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    keys: u64,
    bytes: u64,
}

/// Converts the old data in `dir`, or finishes that. Does nothing if there is none.
pub(super) fn if_old(dir: &DataDir, limits: Limits, progress: &Progress) -> Result<(), OpenError> {
    let (data, unseen) = (dir.path(), unseen(dir.path()));
    let (db, log) = (data.join(DB), data.join(LOG));
    if old::exists(&db).map_err(&unseen)? {
        if log.exists() && !log.is_dir() {
            return Err(refusal(data, "The name `log` is needed for that", "Move that file out of the directory"));
        }
        let disk: Arc<dyn Disk> = Arc::new(Folder::new(&log));
        let has_folder = log.try_exists().map_err(&unseen)?;
        if has_folder && driftkv_log::is_in_force(&*disk).map_err(|error| unopened(data, error))? {
            check_is_leftover(data, disk)?;
        } else {
            discard(data, &*disk)?;
            let Some(old) = Old::open(dir)? else { return Ok(()) };
            convert(dir, &old, &disk, limits, progress)?;
        }
        fs::rename(&db, data.join(CONVERTED)).and_then(|()| File::open(data)?.sync_all()).map_err(&unseen)?;
    }
    match fs::remove_dir_all(data.join(CONVERTED)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(unseen(error).into()),
        _ => Ok(()),
    }
}

/// The layout in data that is still to be converted, so that a start can be refused before that. Whatever keeps it
/// from being read is left for the opening to report.
pub fn layout_of_old_data(dir: &DataDir) -> Option<Layout> {
    let is_old = !dir::is_shut(dir.path()) && old::exists(&dir.path().join(DB)).ok()?;
    is_old.then(|| Old::open(dir).ok()??.layout())?
}

/// Refuses old data beside a log, unless a crash has left it there.
fn check_is_leftover(data: &Path, disk: Arc<dyn Disk>) -> Result<(), OpenError> {
    let (log, _) = driftkv_log::open(disk, options(data), &|_, _| {}).map_err(|error| unopened(data, error))?;
    if log.is_as_converted() {
        return Ok(());
    }
    Err(OpenError::CannotConvert(format!(
        "data directory {} has a `log` that is in use, and beside it a `db` of an earlier release. Nothing was changed. Move `db` out of the directory. To restore a backup, replace the whole directory",
        data.display()
    )))
}

/// Removes an unfinished log.
fn discard(data: &Path, disk: &dyn Disk) -> Result<(), OpenError> {
    if data.join(LOG).exists() {
        driftkv_log::discard(disk).map_err(|error| unopened(data, error))?;
        // It may stay if it holds somebody else's files.
        let _ = fs::remove_dir(data.join(LOG));
    }
    Ok(())
}

fn convert(
    dir: &DataDir,
    old: &Old,
    disk: &Arc<dyn Disk>,
    limits: Limits,
    progress: &Progress,
) -> Result<(), OpenError> {
    let (data, options) = (dir.path(), options(dir.path()));
    let size = measure(old, progress).map_err(|error| unopened(data, error))?;
    // A node takes new keys for certain only below seven eighths of its limit.
    let index_bytes = (size.keys * BYTES_PER_KEY * 8).div_ceil(7);
    if index_bytes > limits.index_bytes_max {
        let (keys, needed, limit) = (size.keys, amount(index_bytes), amount(limits.index_bytes_max));
        let what = format!("The index of its {keys} keys needs {needed} of memory, and may take {limit}");
        return Err(refusal(data, &what, FOR_MEMORY));
    }
    let segment_bytes = (size.bytes / 8).clamp(options.segment_bytes_min, options.segment_bytes);
    let log_bytes = size.bytes + size.bytes / OVERHEAD_SHARE + SPARE_SEGMENTS * segment_bytes;
    let free = || volume::size(data).map_or(u64::MAX, |(_, free)| free);
    let reserved = volume::size(data).map_or(0, |(total, _)| volume::limit_of(total, limits.disk_bytes_reserved));
    let needed = free_bytes_needed(log_bytes, volume::bytes_in(&data.join(DB)), free(), reserved);
    let lacks_space = |free: u64| {
        refusal(data, &format!("That needs {} of free space, and {} are free", amount(needed), amount(free)), FOR_SPACE)
    };
    if free() < needed {
        return Err(lacks_space(free()));
    }
    tracing::info!(keys = size.keys, bytes = size.bytes, "converting the data of an earlier release");
    files::make(&data.join(LOG)).map_err(unseen(data))?;
    match driftkv_log::convert(disk, options, old.commit(), &mut |pass, visit| {
        visit_all(old, size, pass, visit, progress)
    }) {
        Ok(converted) => {
            dir.shut_out_earlier_releases().map_err(unseen(data))?;
            converted.finish().map_err(|error| unopened(data, error))?;
            tracing::info!("the data is converted and equals the old data, which is deleted now");
            Ok(())
        }
        Err(error) => {
            let left = free();
            discard(data, &**disk)?;
            Err(match error {
                Error::Full { .. } => lacks_space(left),
                // The old data was read whole a moment ago, so this is no reason to take it for damaged.
                error => refusal(data, &format!("That failed: {error}"), "Check the disk, and start the node again"),
            })
        }
    }
}

/// The log must fit beside the old data. A node that takes puts must also do so once the old data is gone.
fn free_bytes_needed(log_bytes: u64, old_bytes: u64, free: u64, reserved: u64) -> u64 {
    log_bytes + if free >= reserved { reserved.saturating_sub(old_bytes) } else { 0 }
}

fn amount(bytes: u64) -> String {
    if bytes < 10 << 20 {
        format!("{} KiB", bytes.div_ceil(1 << 10))
    } else {
        format!("{} MiB", bytes.div_ceil(1 << 20))
    }
}

fn refusal(data: &Path, what: &str, advice: &str) -> OpenError {
    let earlier = if dir::is_shut(data) { "" } else { ", and the earlier release still runs on it" };
    let data = data.display();
    OpenError::CannotConvert(format!(
        "the data in {data} must be converted to a new format. {what}. This node's data is as it was{earlier}. {advice}"
    ))
}

fn measure(old: &Old, progress: &Progress) -> Result<Size, Error> {
    let mut size = Size::default();
    old.each(&mut |space, key, value| {
        size = Size { keys: size.keys + 1, bytes: size.bytes + stored_bytes(key.len(), value.len()) };
        // The keys of records begin with their hash, so their first byte shows how far this is.
        if space == Space::Data {
            progress.set(Phase::Measuring, key.first().copied().unwrap_or(0).into(), 256);
        }
        Ok(())
    })?;
    Ok(size)
}

fn visit_all(old: &Old, size: Size, pass: Pass, visit: Visit, progress: &Progress) -> Result<(), Error> {
    let (phase, mut done) = (if pass == Pass::Copy { Phase::Copying } else { Phase::Comparing }, 0);
    old.each(&mut |space, key, value| {
        done += stored_bytes(key.len(), value.len());
        progress.set(phase, done, size.bytes);
        visit(keyspace(space), key, value)
    })
}

#[cfg(test)]
mod tests {
    use super::free_bytes_needed;

    #[test]
    fn a_conversion_leaves_the_reserve_free_if_it_was_free_before() {
        let (log, free) = (50, 100);
        assert_eq!(free_bytes_needed(log, 10, free, 80), 120, "only 60 would be free afterwards");
        assert_eq!(free_bytes_needed(log, 90, free, 80), log, "the old data gives the reserve back");
        assert_eq!(free_bytes_needed(log, 10, free, 101), log, "the node refuses puts already");
    }
}
