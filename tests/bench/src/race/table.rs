//! The results as ratios: how much driftkv needs of what another store needs. In throughput more is
//! better, in everything else less.

use serde::Serialize;

use super::laps::Lap;
use crate::bench::runs::Kind;

/// What one store did.
#[derive(Clone, Debug, Serialize)]
pub struct Entrant {
    /// The name of the store.
    pub name: String,
    /// How it was set up.
    pub settings: String,
    /// Its loops, in the order in which they ran. They are the same for every store.
    pub laps: Vec<Lap>,
}

const HEAD: &str =
    "kind  in flight      ops/s   p50 ms   p99 ms  p99.9 ms    max ms  nodes us  written B  MiB/node  errors";

/// What a store measured, as lines.
pub fn measured(entrant: &Entrant) -> String {
    let mut lines = vec![entrant.settings.clone(), HEAD.to_owned()];
    lines.extend(entrant.laps.iter().map(row));
    lines.join("\n")
}

/// One loop as a line.
fn row(lap: &Lap) -> String {
    let ms = |us: u64| us as f64 / 1e3;
    let why = lap.why.as_ref().map_or_else(String::new, |why| format!("  {why}"));
    format!(
        "{}  {:>9}  {:>9.0}  {:>7.2}  {:>7.2}  {:>8.2}  {:>8.1}  {:>8.1}  {:>9.0}  {:>8.0}  {:>6}{why}",
        word(lap.kind),
        lap.in_flight,
        lap.ops_per_s,
        ms(lap.p50_us),
        ms(lap.p99_us),
        ms(lap.p999_us),
        ms(lap.slowest_us),
        lap.nodes_cpu_us_per_op,
        lap.written_bytes_per_op,
        lap.resident_bytes_per_node as f64 / f64::from(1 << 20),
        lap.errors,
    )
}

/// How `ours` compares with another store, as lines.
pub fn compared(ours: &Entrant, other: &Entrant) -> String {
    let mut lines = vec![
        format!("{} / {}", ours.name, other.name),
        "kind  in flight  CPU of nodes  throughput   p50   p99  p99.9  memory  written".to_owned(),
    ];
    lines.extend(ours.laps.iter().zip(&other.laps).map(|(ours, other)| ratios(ours, other)));
    lines.join("\n")
}

fn ratios(ours: &Lap, other: &Lap) -> String {
    let ratio = |of: fn(&Lap) -> f64| match (of(ours), of(other)) {
        (_, 0.0) => "-".to_owned(),
        (ours, other) => format!("{:.2}", ours / other),
    };
    // Gets write next to nothing, so there is nothing to compare.
    let written = if ours.kind == Kind::Gets { "-".to_owned() } else { ratio(|lap| lap.written_bytes_per_op) };
    format!(
        "{}  {:>9}  {:>12}  {:>10}  {:>4}  {:>4}  {:>5}  {:>6}  {written:>7}",
        word(ours.kind),
        ours.in_flight,
        ratio(|lap| lap.nodes_cpu_us_per_op),
        ratio(|lap| lap.ops_per_s),
        ratio(|lap| lap.p50_us as f64),
        ratio(|lap| lap.p99_us as f64),
        ratio(|lap| lap.p999_us as f64),
        ratio(|lap| lap.resident_bytes_per_node as f64),
    )
}

fn word(kind: Kind) -> &'static str {
    match kind {
        Kind::Puts => "puts",
        Kind::Gets => "gets",
        Kind::Half => "half",
    }
}
