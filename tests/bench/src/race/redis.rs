//! The race of the Redis API. `valkey-benchmark` sends the same commands to three nodes of driftkv
//! and to Valkey with two replicas, and the two take turns.
//! Operations are counted at the servers, because the benchmark takes each `WAITAOF` for one too.
//!
//! - `servers`: starts the stores, and reads their counts.
//! - `benchmark`: runs the load.

mod benchmark;
mod servers;

use self::benchmark::{Benchmark, Command, Measured, Traffic};
use self::servers::{Durability, Server};
use super::laps::{Course, Rounds};
use crate::bench::turns::Turns;

const HEAD: &str =
    "command  traffic           driftkv/s   Valkey/s  ratio  range         driftkv us  Valkey us  target";

/// Runs the race beside a Valkey that waits for two disks, and beside one with its defaults.
/// Prints each line as soon as it is known.
pub async fn redis(course: Course, rounds: Rounds) -> Result<(), String> {
    let benchmark = Benchmark { programs: servers::programs()?, course };
    let (keys, value_bytes) = (course.keys, course.value_bytes);
    println!("valkey-benchmark: 64 connections, {keys} values of {value_bytes} bytes and as many counters, {rounds}");
    println!("`us` is the processor time of all three servers for one command.");
    let ours = Server::driftkv().await;
    benchmark.fill(&ours).await?;
    println!("{}", ours.settings);
    for durability in [Durability::TwoDisks, Durability::Defaults] {
        let valkey = Server::valkey(&benchmark.programs, durability).await?;
        benchmark.fill(&valkey).await?;
        println!("\n{}\n{HEAD}", valkey.settings);
        for traffic in [Traffic::Plain, Traffic::Pipelined, Traffic::HotKey] {
            for command in [Command::Set, Command::OrderedSet, Command::Incr, Command::Get] {
                let run = async |side: usize| {
                    let measured = benchmark.run([&valkey, &ours][side], command, traffic, rounds.time).await;
                    measured.unwrap_or_else(|why| panic!("{why}"))
                };
                let turns = Turns::take(rounds.count, run).await;
                let has_target = durability == Durability::TwoDisks && traffic == Traffic::Plain;
                println!("{}", row(command, traffic, &turns, has_target));
            }
        }
    }
    Ok(())
}

fn row(command: Command, traffic: Traffic, turns: &Turns<Measured>, has_target: bool) -> String {
    let (rate, cpu) = (turns.compare(|run| run.ops_per_s), turns.compare(|run| run.cpu_us_per_op));
    let least = if command == Command::Set { 0.8 } else { 0.5 };
    let verdict = if rate.ratio >= least { "met" } else { "NOT met" };
    let target = if has_target && command != Command::OrderedSet {
        format!("  at least {least}: {verdict}")
    } else {
        String::new()
    };
    format!(
        "{:<7}  {:<16}  {:>9.0}  {:>9.0}  {:>5.2}  {:.2} to {:.2}  {:>10.1}  {:>9.1}{target}",
        if command == Command::OrderedSet { "SET*" } else { command.name() },
        traffic.name(),
        rate.other,
        rate.base,
        rate.ratio,
        rate.ratio_min,
        rate.ratio_max,
        cpu.other,
        cpu.base,
    )
}
