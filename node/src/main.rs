//! `driftkv-node` is one node of a cluster.
//! Exit codes: 0 means that it stopped cleanly, 1 that it failed, 2 that the configuration is
//! wrong, 3 that the disk was rolled back and must not serve, and 4 that the data cannot be converted.
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::sync::atomic::{AtomicBool, Ordering};

use driftkv_node::config::{Config, Salvage};
use driftkv_node::salvage;
use driftkv_node::server::{self, ServeError};
use driftkv_node::store::anew;
use driftkv_node::telemetry;
use driftkv_proto::Opening;
use driftkv_user_io::shell::one_line;
use driftkv_user_io::terminal::ignores_hangup;
use driftkv_user_io::workers;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};

/// The most threads for connections. More would only wait for the engine, which has one.
const WORKERS_MAX: usize = 4;
/// With at most this many processors, the engine and the connections share one thread. Waking each other
/// would cost more than a second thread gains.
const FEW_PROCESSORS: usize = 2;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // The newest writes are small pieces all over the memory, so whole huge pages would stay in use for a
    // few of them. If the system refuses this, the node only needs more memory.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    if std::env::args_os().nth(1).is_some_and(|word| word == "up") {
        return run_up();
    }
    if let Some(flags) = Salvage::asked() {
        return run_salvage(&flags);
    }
    let config = Config::load().unwrap_or_else(|error| error.exit());
    if let Err(why) = telemetry::init(config.log_format, &config.log_level) {
        eprintln!("error: {why}");
        return ExitCode::from(2);
    }
    let outcome = match runtime() {
        Ok(runtime) => runtime.block_on(serve(config)),
        Err(error) => Err(ServeError::Serve(format!("cannot start the async runtime: {error}"))),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::from(match error {
                ServeError::Security(_) => 2,
                ServeError::Halted(_) => 3,
                ServeError::CannotConvert(_) => Opening::EXIT_CANNOT_CONVERT,
                _ => 1,
            })
        }
    }
}

/// This program is the entrypoint of the image, whose command may be `up --single`.
fn run_up() -> ExitCode {
    let run = |me: PathBuf| Command::new(me.with_file_name("driftkv")).args(std::env::args_os().skip(1)).exec();
    let error = std::env::current_exe().map_or_else(|error| error, run);
    eprintln!("error: `up` is a command of the program driftkv, which cannot be started beside this one: {error}");
    ExitCode::from(2)
}

fn run_salvage(flags: &Salvage) -> ExitCode {
    // The file is written also if nobody reads stderr any more.
    let mut report = |line: String| drop(writeln!(std::io::stderr(), "{}", one_line(&line)));
    match salvage::run(flags, &mut report) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            report(format!("error: {error}"));
            ExitCode::from(if error.is_usage() { 2 } else { 1 })
        }
    }
}

fn runtime() -> std::io::Result<Runtime> {
    let count = match (workers::asked(), workers::processors()) {
        (Some(count), _) => count,
        (None, ..=FEW_PROCESSORS) => return Builder::new_current_thread().enable_all().build(),
        // The engine and the syncs need the other half of the processors.
        (None, processors) => (processors / 2).min(WORKERS_MAX),
    };
    Builder::new_multi_thread().worker_threads(count).enable_all().build()
}

async fn serve(config: Config) -> Result<(), ServeError> {
    let failed = |error: std::io::Error| ServeError::Serve(format!("cannot handle signals: {error}"));
    // Order: ask before the signal is caught, because then nobody ignores it any more.
    let hangup = if ignores_hangup() { SignalKind::terminate() } else { SignalKind::hangup() };
    let mut hangup = signal(hangup).map_err(failed)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
    let (data, is_signalled) = (config.data.clone(), AtomicBool::new(false));
    let stop = async {
        tokio::select! {
            _ = hangup.recv() => {}
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        is_signalled.store(true, Ordering::Relaxed);
    };
    server::serve(config, stop).await?;
    if is_signalled.into_inner() || !anew::is_requested(&data) {
        return Ok(());
    }
    // The process stays the same for whoever supervises it, and nothing of the old incarnation is left in it.
    let again = |program| Command::new(program).args(std::env::args_os().skip(1)).exec();
    let error = std::env::current_exe().map_or_else(|error| error, again);
    Err(ServeError::Serve(format!("cannot start anew by itself ({error}); start the node again")))
}
