//! Starts logging and writes what core observes as log lines. The lines are text for people, or
//! JSON for machines.
//! Core itself does not log. It counts its events, which `Status` reports, and hands them to
//! `event` here.

use driftkv_core::effect::Event;
use driftkv_core::id::Incarnation;
use driftkv_user_io::terminal::has_colours;
use driftkv_wire::health::to_wire;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::EnvFilter;

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, clap::ValueEnum, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Text for people.
    #[default]
    Text,
    /// One JSON object a line.
    Json,
}

/// The filter `level`. Of the storage engine it lets only warnings and errors through, unless `level`
/// names `fjall` or `lsm_tree` itself. The engine's other lines help only its own developers.
///
/// Errors: `level` cannot be read.
fn filter(level: &str) -> Result<EnvFilter, String> {
    let read = |text: &str| EnvFilter::try_new(text).map_err(|error| format!("log level `{level}`: {error}"));
    let asked = read(level)?;
    if asked.max_level_hint().is_some_and(|most| most < LevelFilter::WARN) {
        return Ok(asked);
    }
    // Order: of two entries for one name, the last one holds.
    read(&format!("fjall=warn,lsm_tree=warn,{level}"))
}

/// Starts logging to stderr. `level` is a filter such as `info` or `driftkv_node=debug,info`.
///
/// Errors: the filter cannot be read, and nothing is logged.
pub fn init(format: LogFormat, level: &str) -> Result<(), String> {
    // A word such as `warning` is a filter too: it chooses a module of that name, and so silences the node.
    let is_mistaken = level.bytes().all(|byte| byte.is_ascii_alphabetic())
        && level.parse::<LevelFilter>().is_err()
        && level != "driftkv";
    let filter = if is_mistaken { filter(&format!("info,{level}")) } else { filter(level) }?;
    let colours = has_colours(&std::io::stderr());
    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).with_ansi(colours);
    let started = match format {
        LogFormat::Text => lines.with_target(false).try_init(),
        LogFormat::Json => lines.json().flatten_event(true).try_init(),
    };
    if is_mistaken {
        tracing::warn!(given = level, "--log-level is none of off, error, warn, info, debug and trace; info applies");
    }
    started.map_err(|error| format!("logging cannot start: {error}"))
}

/// Logs what core observed. `name` returns the name of a peer.
pub fn event(event: Event, name: impl Fn(Incarnation) -> String) {
    match event {
        Event::PeerUp(peer) => tracing::info!(peer = name(peer), "peer is up, says the gossip"),
        Event::PeerDown(peer) => tracing::warn!(peer = name(peer), "peer is down, says the gossip"),
        Event::PeerSuspected(peer) => tracing::warn!(peer = name(peer), "peer missed a deadline; others are asked"),
        Event::HealthChanged(health) if health.is_sick() => {
            tracing::warn!(health = to_wire(health).word(), "this node is sick, so healthier ones get its jobs");
        }
        Event::HealthChanged(health) => tracing::info!(health = to_wire(health).word(), "this node can work"),
        Event::FencePassed => tracing::info!("a majority knows no newer state of this disk: serving"),
        Event::LayoutAdopted(version) => tracing::info!(version, "layout adopted"),
        Event::Retired => tracing::warn!("this node has left its cluster for good, and may be switched off"),
        Event::HintsDrained(peer) => tracing::info!(peer = name(peer), "all hints for the peer are delivered"),
        Event::HintDropped(peer) => {
            tracing::warn!(peer = name(peer), "a surplus hint was dropped; anti-entropy will repair it")
        }
        Event::HintRefused(peer) => tracing::debug!(peer = name(peer), "no room for a hint"),
        Event::DotCorrupt(partition) => {
            tracing::error!(partition = partition.0, "one dot names two values: both are kept; report this");
        }
        Event::TreeMismatch(partition) => {
            tracing::warn!(partition = partition.0, "a hash tree differed from its records and was rebuilt");
        }
        Event::KeyNearLimit(limit) => tracing::warn!(limit, "a key is near a limit; `driftkv status` names it"),
        Event::MalformedMessage(peer) => tracing::warn!(peer = name(peer), "a message of the peer made no sense"),
        Event::RecordMerged(at) => {
            tracing::warn!(
                position = format!("{at:016x}"),
                "a damaged record was replaced by what the other owners have"
            );
        }
        Event::RecordGivenUp(at) => tracing::warn!(position = format!("{at:016x}"), "a damaged record was given up"),
        other => tracing::trace!(event = other.counter()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::Write;
    use std::sync::{Arc, Mutex};

    use super::filter;

    /// A log in memory. Clones share it.
    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<u8>>>);

    impl Write for Lines {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    /// Which of four lines pass the filter `level`.
    fn passed(level: &str) -> Vec<&'static str> {
        let lines = Lines::default();
        let writer = lines.clone();
        let log = tracing_subscriber::fmt().with_env_filter(filter(level).unwrap()).with_writer(move || writer.clone());
        tracing::subscriber::with_default(log.finish(), || {
            tracing::info!(target: "driftkv_node::server", "our info");
            tracing::error!(target: "fjall::flush::worker", "its error");
            tracing::warn!(target: "lsm_tree::tree", "its warning");
            tracing::info!(target: "fjall::db", "its info");
        });
        let text = String::from_utf8(lines.0.lock().unwrap().clone()).unwrap();
        ["our info", "its error", "its warning", "its info"].into_iter().filter(|line| text.contains(line)).collect()
    }

    #[test]
    fn the_storage_engine_is_heard_when_something_is_wrong() {
        assert_eq!(passed("info"), ["our info", "its error", "its warning"]);
        assert_eq!(passed("driftkv_node=info"), ["our info", "its error", "its warning"]);
        assert_eq!(passed("error"), ["its error"]);
        assert!(passed("off").is_empty());
        assert_eq!(passed("info,fjall=info"), ["our info", "its error", "its warning", "its info"]);
        assert_eq!(passed("info,fjall=off,lsm_tree=off"), ["our info"]);
    }
}
