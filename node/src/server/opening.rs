//! Opens the data directory, the store and core's `Node`. That takes seconds, or up to an hour if the data of
//! an earlier release is converted.
//! It runs on a thread of its own, so that the ports answer meanwhile. Nobody waits for that thread when the
//! process ends, because the opening may be killed at any moment.
//! Invariant: data that cannot be converted is not damaged, so `--start-anew` leaves it alone.

use std::time::{Duration, Instant};

use driftkv_core::node::{Node, Settings};
use driftkv_proto::Opening;
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};

use super::{ServeError, contradictions, dir_failed};
use crate::config::Config;
use crate::driver::{Clock, Liveness, Watchdog};
use crate::store::anew::{self, OldData};
use crate::store::convert::layout_of_old_data;
use crate::store::dir::{DataDir, DirError};
use crate::store::disk::{self, DiskStore, Limits, OpenError, Syncer};
use crate::store::progress::Progress;
use crate::store::restore::{Lineage, failure_of_a_copy, is_pending};

/// How often the progress is read.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);
/// How often it is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// How long a pod that cannot convert its data says so before it ends. The operator cannot read logs.
const REPORT_FOR: Duration = Duration::from_secs(10);
/// Kubernetes sets this variable in every container.
const IN_POD: &str = "KUBERNETES_SERVICE_HOST";

/// The directory comes last, so that its lock is released last.
pub(super) type Opened = (Node, DiskStore, Syncer, Lineage, DataDir);

/// How far the opening is, in words.
pub(super) fn under_way(progress: &Progress) -> Opening {
    Opening::UnderWay(match progress.get() {
        Some((phase, percent)) => format!("{phase}, {percent}%"),
        None => "opening the data".to_owned(),
    })
}

/// Opens the data, and keeps `reported` and the log up to date meanwhile.
pub(super) async fn run(
    config: &Config,
    clock: Clock,
    reported: &watch::Sender<Opening>,
) -> Result<Opened, ServeError> {
    let (progress, (done, mut outcome)) = (Progress::default(), oneshot::channel());
    let (config, shared) = (config.clone(), progress.clone());
    let life = move || {
        let opened = open_or_start_anew(&config, &clock, &shared).map_err(|error| {
            let message = failure_of_a_copy(&config.data, config.restore.as_deref(), &error.to_string());
            message.map_or(error, ServeError::DamagedCopy)
        });
        drop(done.send(opened));
    };
    std::thread::Builder::new().name("driftkv-open".to_owned()).spawn(life).map_err(ServeError::Thread)?;
    let mut logged_at = Instant::now();
    let opened = loop {
        if let Ok(opened) = timeout(LOOK_INTERVAL, &mut outcome).await {
            break opened.map_err(|_| ServeError::Serve("the opening ended without a result".to_owned()))?;
        }
        let now = under_way(&progress);
        if logged_at.elapsed() >= LOG_INTERVAL {
            tracing::info!("{now}");
            logged_at = Instant::now();
        }
        reported.send_replace(now);
    };
    if let Err(ServeError::CannotConvert(why)) = &opened
        && std::env::var_os(IN_POD).is_some()
    {
        reported.send_replace(Opening::CannotConvert(why.clone()));
        sleep(REPORT_FOR).await;
    }
    opened
}

/// Makes the commit of the boot durable. On a full disk, that waits until somebody frees space, and `reported` says so.
/// The thread holds the lock of `dir` for as long as it may write.
pub(super) async fn sync_boot(
    mut syncer: Syncer,
    dir: DataDir,
    reported: watch::Sender<Opening>,
) -> Result<(Syncer, DataDir), ServeError> {
    let ((done, outcome), liveness) = (oneshot::channel(), Liveness::default());
    let _watchdog = Watchdog::start(Liveness::default(), liveness.clone()).map_err(ServeError::Thread)?;
    let life = move || {
        liveness.work();
        let waits = || {
            liveness.work();
            reported.send_replace(Opening::UnderWay("the disk is full; free some space".to_owned()));
        };
        drop(done.send(syncer.sync_held(|| {}, waits).map(|_| (syncer, dir))));
    };
    std::thread::Builder::new().name("driftkv-open".to_owned()).spawn(life).map_err(ServeError::Thread)?;
    Ok(outcome.await.map_err(|_| ServeError::Serve("the first sync ended without a result".to_owned()))??)
}

/// Opens the data. If it cannot serve and the flags allow it, puts it aside and begins without any.
fn open_or_start_anew(config: &Config, clock: &Clock, progress: &Progress) -> Result<Opened, ServeError> {
    let why = match open(config, clock, progress) {
        opened if !config.start_anew => return opened,
        Ok((node, ..)) if node.is_spent() => "it was rolled back, or has left its cluster".to_owned(),
        Err(ServeError::Store(error)) if anew::is_damage(&error) => error.to_string(),
        Err(ServeError::Dir(error @ (DirError::Damaged(_) | DirError::NoIncarnation(_)))) => error.to_string(),
        opened => return opened,
    };
    tracing::warn!(%why, "the data cannot serve");
    anew::order(&config.data, OldData::Keep).map_err(|error| dir_failed(config, error))?;
    open(config, clock, progress)
}

fn open(config: &Config, clock: &Clock, progress: &Progress) -> Result<Opened, ServeError> {
    let dir = DataDir::open(&config.data)?;
    // Order: a start that is refused for its flags must not convert, because the earlier release may have taken them.
    if let Some(layout) = layout_of_old_data(&dir) {
        let lineage = Lineage::of(&dir, Some(&layout), config.restore.as_deref());
        let me = lineage.map_err(|error| dir_failed(config, error))?.incarnation;
        contradictions::check(Some(&layout), me, config)?;
    }
    let checks_all = is_pending(&config.data, config.restore.as_deref());
    let (index_bytes_max, disk_bytes_reserved) = (config.index_bytes_max, config.disk_bytes_reserved);
    let refuses_damage = checks_all && !config.restore_damaged;
    let limits = Limits { index_bytes_max, disk_bytes_reserved, checks_all, refuses_damage };
    let (mut store, syncer) = disk::open(&dir, limits, progress).map_err(|error| match error {
        OpenError::Store(error) => ServeError::Store(error),
        OpenError::CannotConvert(why) => ServeError::CannotConvert(why),
    })?;
    let lineage = Lineage::of(&dir, Node::stored_layout(&store)?.as_ref(), config.restore.as_deref());
    let lineage = lineage.map_err(|error| dir_failed(config, error))?;
    let (settings, now) = (config.settings(lineage.incarnation), clock.time(Instant::now()));
    let (restored_from, wall_at_zero_ms) = (lineage.earlier.clone(), clock.wall_at_zero_ms());
    let node = Node::open(Settings { restored_from, wall_at_zero_ms, ..settings }, &mut store, now)?;
    Ok((node, store, syncer, lineage, dir))
}
