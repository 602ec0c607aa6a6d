//! `driftkv-node` is one node of a cluster.
//! Exit codes: 0 means that it stopped in order, 1 that it failed, 2 that the configuration is
//! wrong, and 3 that the disk was rolled back and must not serve.
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::sync::atomic::{AtomicBool, Ordering};

use driftkv_node::config::Config;
use driftkv_node::server::{self, ServeError};
use driftkv_node::store::anew;
use driftkv_node::telemetry;
use driftkv_typed::terminal::ignores_hangup;
use driftkv_typed::workers;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

/// The most threads for connections. More would only wait for the engine, which has one.
const WORKERS_MAX: usize = 4;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // The newest writes are small pieces all over the memory, so whole huge pages would stay in use for a
    // few of them. If the system refuses this, the node only needs more memory.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    let config = Config::load().unwrap_or_else(|error| error.exit());
    if let Err(why) = telemetry::init(config.log_format, &config.log_level) {
        eprintln!("error: {why}");
        return ExitCode::from(2);
    }
    // The engine and the syncs need the other half of the processors.
    let count = workers::asked().unwrap_or((workers::processors() / 2).clamp(1, WORKERS_MAX));
    let runtime = Builder::new_multi_thread().worker_threads(count).enable_all().build();
    let outcome = match runtime {
        Ok(runtime) => runtime.block_on(serve(config)),
        Err(error) => Err(ServeError::Serve(format!("cannot start the async runtime: {error}"))),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::from(if matches!(error, ServeError::Halted(_)) { 3 } else { 1 })
        }
    }
}

async fn serve(config: Config) -> Result<(), ServeError> {
    let failed = |error: std::io::Error| ServeError::Serve(format!("cannot handle signals: {error}"));
    // Order: ask before the signal is caught, because then nobody ignores it any more.
    let hangup = if ignores_hangup() { SignalKind::terminate() } else { SignalKind::hangup() };
    let mut hangup = signal(hangup).map_err(failed)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
    let (data, is_told_to_end) = (config.data.clone(), AtomicBool::new(false));
    let stop = async {
        tokio::select! {
            _ = hangup.recv() => {}
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        is_told_to_end.store(true, Ordering::Relaxed);
    };
    server::serve(config, stop).await?;
    if is_told_to_end.into_inner() || !anew::is_ordered(&data) {
        return Ok(());
    }
    // The process stays the same for whoever supervises it, and nothing of the old incarnation is left in it.
    let again = |program| Command::new(program).args(std::env::args_os().skip(1)).exec();
    let error = std::env::current_exe().map_or_else(|error| error, again);
    Err(ServeError::Serve(format!("cannot start anew by itself ({error}); start the node again")))
}
